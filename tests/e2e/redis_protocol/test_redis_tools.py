"""Runs redis-cli and redis-benchmark against the bridge."""

import re
import subprocess

from cluster import wait_for

TIMEOUT_S = 60


def cli(path, *arguments, text=None, status=0, errors=""):
    """Runs redis-cli, checks its exit status and error output, and returns its standard output."""
    command = ["redis-cli", "-s", path, *map(str, arguments)]
    result = subprocess.run(command, input=text or "", capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert result.returncode == status and result.stderr == errors, f"{command}: {result}"
    return result.stdout


def check_commands(path):
    """Sends commands as arguments and on standard input, in both RESP2 and RESP3."""
    assert cli(path, "set", "greeting", "hello world") == "OK\n"
    assert cli(path, "GET", "greeting") == "hello world\n"
    assert cli(path, "-3", "--json", "mget", "greeting", "none") == '["hello world",null]\n'
    assert cli(path, "--no-raw", "get", "none") == "(nil)\n"
    assert cli(path, "-x", "set", "binary", text="\0\r\nü") == "OK\n"
    assert cli(path, "--no-raw", "get", "binary") == '"\\x00\\r\\n\\xc3\\xbc"\n'
    typed = 'MULTI\nINCR visits\nEXPIRE visits 100\nEXEC\nset greeting "two words" EX 100\nget greeting\nnonsense\n'
    assert cli(path, "-3", text=typed).split("\n")[:8] == ["OK", "QUEUED", "QUEUED", "1", "1", "OK", "two words", "ERR unknown command 'nonsense', "
                                                           "with args beginning with: "]
    assert cli(path, "del", "greeting", "binary", "visits") == "3\n"


def check_many_keys(path):
    """Writes many keys with --pipe, and finds them with --scan and --bigkeys."""
    requests = "".join(f"*3\r\n$3\r\nSET\r\n$9\r\nkey:{k:05}\r\n$5\r\n{k:05}\r\n" for k in range(5000))
    said = cli(path, "--pipe", text=requests + "SET big " + "x" * 60000 + "\r\n")
    assert "errors: 0, replies: 5001" in said, said
    errors = "ERR value is not an integer or out of range\n"
    assert "errors: 1, replies: 2" in cli(path, "--pipe", text="PING\r\nINCR big\r\n", status=1, errors=errors)
    keys = cli(path, "--scan", "--pattern", "key:*").split()
    assert sorted(set(keys)) == [f"key:{k:05}" for k in range(5000)], len(keys)
    said = cli(path, "--bigkeys")
    assert re.search(r'Biggest string found .*"big.* has 60000 bytes', said) and "Sampled 5001 keys" in said, said


def check_benchmark(path, *options):
    """Checks that redis-benchmark completes all tests. It would stop at the first error reply."""
    command = ["redis-benchmark", "-s", path, "-t", "ping,set,get,incr,mset", "-n", "5000", "-r", "1000", "--csv", *options]
    result = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    tests = [line.split('"')[1] for line in result.stdout.splitlines()[1:]]
    assert result.returncode == 0 and tests == ["PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "MSET (10 keys)"], result


def test_redis_cli(cluster):
    """redis-cli works as with Redis, including --pipe, --scan and --bigkeys. It sees no error when the leader dies."""
    check_commands(cluster.socket)
    check_many_keys(cluster.socket)
    command = ["redis-cli", "-s", cluster.socket, "-r", "1000", "incr", "count"]
    with open(f"{cluster.dir}/count", "w+", encoding="ascii") as output:
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT) as counting:
            wait_for(lambda: cli(cluster.socket, "get", "count").strip().isdigit(), TIMEOUT_S, "the first count")
            cluster.members[cluster.wait_leader()].kill()
            assert counting.wait(TIMEOUT_S) == 0
        output.seek(0)
        assert output.read().split() == [str(number) for number in range(1, 1001)]


def test_redis_benchmark(cluster):
    """redis-benchmark's string tests get no error, with and without pipelining."""
    check_benchmark(cluster.socket)
    # With the default of 50 clients, a busy machine would exceed the bridge's timeout of 1.5 s.
    check_benchmark(cluster.socket, "-P", "16", "-c", "20")
