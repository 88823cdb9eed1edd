"""Runs redis-cli and redis-benchmark against the bridge."""

import re
import subprocess

import manual
import pytest
from cluster import Cluster, free_ports, wait_for
from deadline import DEADLINE_S
from shown_output import expect_shown
from store_clients.example_shell import run_example

AS_IN_A_TERMINAL = {"redis-cli": "redis-cli --no-raw"}


def cli(path, *arguments, text=None, status=0, errors=""):
    """Runs redis-cli, checks its exit status and error output, and returns its standard output."""
    command = ["redis-cli", "-s", path, *map(str, arguments)]
    result = subprocess.run(command, input=text or "", capture_output=True, text=True, timeout=DEADLINE_S, check=False)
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
    result = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    tests = [line.split('"')[1] for line in result.stdout.splitlines()[1:]]
    assert result.returncode == 0 and tests == ["PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "MSET (10 keys)"], result


@pytest.mark.elections
def test_redis_cli(cluster):
    """redis-cli works as with Redis, including --pipe, --scan and --bigkeys. It sees no error when the leader dies."""
    check_commands(cluster.socket)
    check_many_keys(cluster.socket)
    command = ["redis-cli", "-s", cluster.socket, "-r", "1000", "incr", "count"]
    with open(f"{cluster.dir}/count", "w+", encoding="ascii") as output:
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT) as counting:
            wait_for(lambda: cli(cluster.socket, "get", "count").strip().isdigit(), "the first count")
            cluster.members[cluster.wait_leader()].kill()
            assert counting.wait(2 * DEADLINE_S) == 0  # Each of the increments waits for a sync of its own.
        output.seek(0)
        assert output.read().split() == [str(number) for number in range(1, 1001)]


def type_guarded_write(path):
    """Types the example of RAFT.HELD into redis-cli, with the token that its first command returns. Returns all that redis-cli prints."""
    hold, transaction = manual.block("redis", "Commands of raft-kv", "RAFT.HELD").split("\n", 1)
    with subprocess.Popen(["redis-cli", "--no-raw", "-s", path], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as typed:
        print(hold, file=typed.stdin, flush=True)
        reply = typed.stdout.readline()
        assert reply == "1) (integer) 1\n", reply
        reply += typed.stdout.readline()
        output = reply + typed.communicate(transaction.replace("902", reply.split()[-1]) + "\n", timeout=DEADLINE_S)[0]
    return re.sub(r"^\([\d.]+s\)\n", "", output, flags=re.M)  # redis-cli adds the duration of a command that was slow.


def test_the_redis_cli_examples_of_the_manual(env):
    """The examples of raft-redis(7) that use redis-cli print what the manual shows, on the Unix socket and on a TCP port with a password."""
    port = free_ports(1)[0]
    with Cluster(env, n_members=1, bridge={"redis_listen": f"tcp://127.0.0.1:{port}"}) as cluster:
        expect_shown("redis-greeting", run_example(cluster, manual.block("redis", "Connecting", "SET greeting"), AS_IN_A_TERMINAL))
        expect_shown("redis-unsupported", run_example(cluster, manual.block("redis", "Which programs can move", "redis-cli"), AS_IN_A_TERMINAL))
        expect_shown("redis-guarded-write", type_guarded_write(cluster.socket))

        set_password = [line for line in manual.commands("redis", "Connect over TCP") if line.startswith(("mkdir", "(umask"))]
        run_example(cluster, "\n".join(set_password), {"/etc/raft": cluster.dir})
        cluster.restart_bridge()
        ping = manual.block("redis", "Connect over TCP", "PING")
        expect_shown("redis-tcp-ping", run_example(cluster, ping, {"6380": str(port), "/etc/raft": cluster.dir} | AS_IN_A_TERMINAL))


def test_redis_benchmark(cluster):
    """redis-benchmark's string tests get no error, with and without pipelining."""
    check_benchmark(cluster.socket)
    check_benchmark(cluster.socket, "-P", "16", "-c", "20")
