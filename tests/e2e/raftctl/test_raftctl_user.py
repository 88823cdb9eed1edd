"""Tests raftctl as a user who cannot read the host's credentials. Its data commands then go through the bridge's socket."""

import concurrent.futures
import contextlib
import json
import os
import re
import socket
import subprocess
import threading

import pytest
from cluster import Cluster, wait_for, words_ok
from deadline import DEADLINE_S
from injection.held_socket import held_bridge
from operating.unprivileged_user import User

NOT_FOUND, USAGE, UNREACHABLE, FAILED, TIMEOUT = 1, 2, 3, 4, 5
SHORT_TIMEOUT_MS = 5000  # This timeout is meant to expire, but not because of a stall.


def operator(cluster, *words, data=b""):
    return subprocess.run(cluster.raftctl_command(*words), input=data, capture_output=True, timeout=DEADLINE_S, check=False)


READS = [
    ["get", "text"], ["get", "--json", "text"], ["get", "binary"], ["get", "--json", "binary"], ["get", "-s", "empty"], ["get", "--", "-s"],
    ["get", "none"], ["get", ""], ["get", "k" * 1025], ["get", "--json", "none"],
    ["scan", ""], ["scan", "--json", ""], ["scan", "-k", "--revisions", "many/"], ["scan", "--json", "-k", "-s", "b"], ["scan", "none"], ["scan", "--json", "none"],
    ["range", "--revisions", "a", "c"], ["range", "--", "-s", ""], ["count", "many/"], ["count", "--json", ""], ["count", "--", "-"],
    ["ttl", "text"], ["ttl", "--json", "text"], ["ttl", "none"], ["ttl", "--", "--"],
    ["txn", "get", "text", "get", "binary", "get", "none"], ["txn", "--json", "get", "text", "get", "binary", "get", "none"],
    ["txn", "if", "text", "1", "get", "text"], ["txn", "--json", "equal", "text", "x", "get", "text"], ["txn", "get", "text", "put", "k"], ["txn", "--json", "if", "none", "0"],
]
WRITES = [
    ["put", "k", "a value"], ["put", "--json", "k", "-"], ["put", "-t", "1h", "k", ""], ["put", "-t", "5x", "k", "v"], ["put", "", "v"],
    ["expire", "k", "10m"], ["expire", "--json", "k", "never"], ["expire", "k", "0"], ["expire", "none", "1h"],
    ["txn", "put", "k", "2", "delete", "none"], ["txn", "--json", "put", "k", "2", "get", "k"], ["delete", "k"], ["delete", "k"],
    ["delete", "-p", ""], ["delete", "--yes", "text"], ["delete", "-p", "--json", "none"],
]


def fill(cluster):
    """Writes binary keys and values, and more data than fits a single page of a scan."""
    values = {b"text": "two\nlines, é".encode(), b"binary": bytes(range(256)), b"empty": b"", b"-s": b"an option?", b"\xff": b"odd"}
    with cluster.connect() as client:
        wait_for(lambda: client.ask_lines("count", b"")[0][0] == b"COUNT", "the level to rise")
        for key, value in {**values, **{b"many/%d" % k: b"v" * 4000 for k in range(200)}}.items():
            words_ok(client.ask("put", key, value))


def test_a_user_without_an_access_key(cluster):
    """Every data command gives an unprivileged user the same output and exit status as an operator."""
    fill(cluster)
    user = User(cluster)
    for words in READS:
        expected, result = operator(cluster, *words), user.run(*words)
        assert (result.returncode, result.stdout) == (expected.returncode, expected.stdout), f"{words}: {result}, and not {expected}"
        assert (result.stderr == b"") == (expected.stderr == b""), f"{words}: {result}, and not {expected}"
    for words in WRITES:
        expected, result = (run(*words, data=b"from\0a pipe") for run in (lambda *w, data: operator(cluster, *w, data=data), user.run))
        if words == ["delete", "k"] and expected.returncode == 0:
            assert result.returncode == NOT_FOUND, result  # The operator's run has already deleted the key.
            continue
        shown = [re.sub(rb"\d+", b"N", one.stdout) for one in (result, expected)]
        assert result.returncode == expected.returncode and shown[0] == shown[1], f"{words}: {result}, and not {expected}"
        if words[:2] == ["put", "--json"]:
            assert user.run("get", "k").stdout == b"from\0a pipe"
    assert user.run("delete", "-p", "many/").stdout == b"200\n"


def test_a_deadline_in_the_past(env):
    """An expiry time in the past deletes the key, and raftctl reports "not found" to both operators and unprivileged users."""
    with Cluster(env, n_members=1) as cluster:
        fill(cluster)
        user = User(cluster)
        for run in (lambda *words: operator(cluster, *words), user.run):
            for words in (["expire", "k", "@1000"], ["put", "-t", "@1000", "k", "new"]):
                assert run("put", "k", "v").returncode == 0
                result = run(*words)
                assert result.returncode == NOT_FOUND and result.stdout == b"" and b"not found: k" in result.stderr, result
                assert run("get", "k").returncode == NOT_FOUND


def test_a_step_in_quotes(env):
    """A transaction operation that is quoted as a single argument is rejected, and the message explains how to write it."""
    with Cluster(env, n_members=1) as cluster:
        fill(cluster)
        user = User(cluster)
        for run in (lambda *words: operator(cluster, *words), user.run):
            result = run("txn", 'put a "b c"')
            assert result.returncode == USAGE and b"Pass each word of an operation as a separate argument" in result.stderr, result
            result = run("txn", "put", "a", "put b", "d")
            assert result.returncode == USAGE and b"step 2: an operation begins with" in result.stderr, result
            assert run("txn", "put", "a", "put b").returncode == 0, "a value may look like a step"


def test_a_value_of_a_step_from_standard_input(env):
    """In `txn`, as in `put`, the value "-" is read from standard input. Only one value may be "-"."""
    with Cluster(env, n_members=1) as cluster:
        fill(cluster)
        user = User(cluster)
        for run in (lambda *words, data=b"": operator(cluster, *words, data=data), user.run):
            for data in (b"from\0a \"pipe\"\n", b"", b"-"):
                for step in (["put", "k", "-"], ["put", "-t", "1h", "--", "k", "-"], ["put", "-", "x", "put", "k", "-", "put", "l", "x"]):
                    assert run("put", "k", "before").returncode == 0
                    result = run("txn", "if", "none", 0, *step, data=data)
                    assert result.returncode == 0 and run("get", "k").stdout == data, f"{step}: {result}"
                assert run("txn", "equal", "k", "-", "get", "k", data=data).returncode == 0
            assert run("txn", "equal", "k", "-", "get", "k", data=b"other").returncode == NOT_FOUND
            result = run("txn", "put", "k", "-", "put", "l", "-", data=b"once")
            assert result.returncode == USAGE and b"only one value" in result.stderr and run("get", "k").stdout == b"-", result
            assert run("txn", "get", "-", "delete", "-").returncode == 0, "a key may be a dash"
            result = run("txn", "put", "k", "-", "put", "l", "v" * 100_000, data=b"v" * 2**20)
            assert result.returncode == USAGE and b"1 MiB" in result.stderr, result


def test_steps_that_a_user_gets_no_answer_for(env):
    """If a transaction's reply is too large, raftctl names the operations that were left out."""
    with Cluster(env, n_members=1) as cluster:
        fill(cluster)
        user = User(cluster)
        for key in ("big/1", "big/2"):
            assert user.run("put", key, "-", data=b"v" * 600_000).returncode == 0
        words = ["txn", "--json", "get", "big/1", "get", "big/2", "put", "k", "x"]
        expected, result = operator(cluster, *words), user.run(*words)
        # Remove the "revision" field from the operator's output, because the bridge does not report that field.
        shown = re.sub(rb'"revision":\d+,"keys"', b'"keys"', expected.stdout, count=1)
        assert (result.returncode, result.stdout, result.stderr) == (expected.returncode, shown, expected.stderr), (result.stderr, expected.stderr)


def test_a_user_is_told_about_the_socket(env):
    """Errors tell an unprivileged user that an option needs a credential, or why the bridge's socket cannot be used."""
    with Cluster(env, n_members=1) as cluster:
        user = User(cluster)
        result = user.run("--id", 1, "get", "-s", "k")
        assert result.returncode == USAGE and b"cannot read a credential" in result.stderr and b"use the bridge" in result.stderr, result
        if os.geteuid() == 0:
            os.chmod(cluster.socket, 0o600)
            result = user.run("get", "k")
            assert result.returncode == UNREACHABLE and b"can read and write all data" in result.stderr, result
            result = user.run("lock", "k", "--", "true")
            assert result.returncode == UNREACHABLE and b"group raft-client" in result.stderr, result
            user.open_socket()
        cluster.bridge.stop()
        result = user.run("get", "k")
        assert result.returncode == UNREACHABLE and f"cannot connect to {cluster.socket}".encode() in result.stderr, result
        cluster.bridge.start()
        user.open_socket()
        assert user.run("get", "k").returncode == NOT_FOUND


def test_a_user_of_one_application(env):
    """With --socket or a configuration that names it, raftctl uses an application's socket and sees only that application's keys."""
    with Cluster(env, n_members=1, sockets={"billing": {"prefix": "billing/", "path": "{dir}/billing.sock", "mode": "0666"}}) as cluster:
        fill(cluster)
        user = User(cluster)
        example = "[cluster]\nname = shop\nkeyed_ports = all\n[member 1]\npeer = tcp://127.0.0.1:7401\nclient = tcp://127.0.0.1:7501\n"
        with open(f"{user.dir}/raft.conf", "w", encoding="ascii") as file:
            file.write(f"{example}[bridge]\nsocket = {cluster.dir}/billing.sock\n")
        assert user.run("put", "a", "1").returncode == 0
        assert [(item["key"], item["value"]) for item in json.loads(user.run("scan", "--json", "").stdout)] == [("a", "1")]
        assert user.run("lock", "job", "--", "sh", "-c", "echo $RAFT_LOCK_KEY").stdout == b"job\n"
        assert user.run("watch", "-i", "--count", 1, "").stdout.split()[::2] == [b"PUT", b"a"]
        assert operator(cluster, "get", "billing/a").stdout == operator(cluster, "--socket", f"{cluster.dir}/billing.sock", "get", "a").stdout == b"1"


def test_scripts_do_not_see_a_restart_of_the_bridge(env):
    """With socket activation, no raftctl command fails or runs twice while the bridge restarts."""
    with Cluster(env, n_members=1) as cluster:
        bridge, path = held_bridge(cluster)
        user = User(cluster)
        user.use_socket(path)
        results, stopped = [], threading.Event()

        def count():
            while not stopped.is_set():
                results.append(user.run("txn", "if", "k", results[-1].stdout.split()[1].decode() if results else 0, "put", "k", len(results)))

        counter = threading.Thread(target=count)
        counter.start()
        try:
            for _ in range(5):
                wanted = len(results) + 5
                wait_for(lambda n=wanted: len(results) >= n, "some writes")
                bridge.stop()
                bridge.start()
        finally:
            stopped.set()
            counter.join()
        assert all(result.returncode == 0 for result in results), next(result for result in results if result.returncode != 0)
        assert user.run("get", "k").stdout == b"%d" % (len(results) - 1)


def test_a_request_that_a_stopping_bridge_has_not_read(env):
    """raftctl retries a request that a stopping bridge has not read.
    If the bridge read it without replying, raftctl reports an unknown outcome."""
    with Cluster(env, n_members=1) as cluster, socket.socket(socket.AF_UNIX) as listener:
        path = f"{cluster.dir}/stopping.sock"
        listener.bind(path)
        listener.listen()
        listener.settimeout(DEADLINE_S)
        user = User(cluster)
        user.use_socket(path)
        for reads in (False, True):
            with subprocess.Popen(user.command("put", "k", "v"), stdout=subprocess.PIPE, stderr=subprocess.PIPE) as command:
                with listener.accept()[0] as first:
                    assert first.recv(100, 0 if reads else socket.MSG_PEEK) == b"put k v\n"
                if not reads:
                    with listener.accept()[0] as second:
                        assert second.recv(100) == b"put k v\n"
                        second.sendall(b"OK 7\n")
                shown, error = command.communicate(timeout=DEADLINE_S)
            if reads:
                assert command.returncode == TIMEOUT and b"may or may not have taken effect" in error, error
            else:
                assert command.returncode == 0 and shown == b"OK 7\n", error


@pytest.mark.parametrize("command", ["watch", "lock"])
@pytest.mark.parametrize("code", ["unknown_command", "bad_request"])
def test_the_error_of_a_bridge_is_shown(env, tmp_path, command, code):
    """A stand-in for the bridge rejects the request. Only a malformed watch is the user's error."""
    with socket.create_server(f"{tmp_path}/s", family=socket.AF_UNIX) as listener:
        listener.settimeout(DEADLINE_S)
        with subprocess.Popen([f"{env.bin}/raftctl", "--socket", f"{tmp_path}/s", command, "k"], stderr=subprocess.PIPE) as process:
            with listener.accept()[0] as connection, connection.makefile() as requests:
                assert requests.readline()
                connection.sendall(f"ERR {code} first\n".encode())
            error = process.communicate(timeout=DEADLINE_S)[1].decode()
    assert f"ERR {code} first" in error, error
    assert process.returncode == (USAGE if (command, code) == ("watch", "bad_request") else FAILED)


def test_a_bridge_that_hangs(env):
    """--timeout ends a request to a hung bridge, even if the request overflows the socket buffer.
    The error says "may or may not have taken effect" for a write, but not for a read."""
    with Cluster(env, n_members=1) as cluster:
        user = User(cluster)
        cluster.bridge.pause()
        for words, writes in ((["put", "k", "-"], True), (["get", "k"], False)):
            result = user.run("--timeout", 500, *words, data=b"v" * 1_000_000)
            assert result.returncode == TIMEOUT and b"has not replied in time" in result.stderr, result
            assert (b"may or may not have taken effect" in result.stderr) == writes, result


@pytest.mark.elections
def test_timeouts_are_worded_for_raftctl(env):
    """With a credential, --timeout applies instead of the bridge's request_timeout_ms, so the error does not name that setting."""
    with Cluster(env, n_members=3) as cluster:
        assert operator(cluster, "put", "k", "v").returncode == 0
        survivor, others = cluster.isolate_leader()
        for member in others:
            cluster.members[member].kill()
        wait_for(lambda: cluster.role(survivor) not in (None, "leader"), "the loss of the leader")
        for words, text in (["get", "k"], b"no leader replied in time. Run"), (["put", "k", "w"], b"in time. Nothing was changed."):
            result = operator(cluster, "--timeout", SHORT_TIMEOUT_MS, *words)
            assert result.returncode == TIMEOUT and text in result.stderr, result


@pytest.mark.faults
def test_a_list_that_is_cut_short_does_not_look_complete(env):
    """If the member stops during a scan or log listing, JSON output is left invalid, and text output ends with an "incomplete" line."""
    with Cluster(env, n_members=1, bridge={"request_timeout_ms": SHORT_TIMEOUT_MS}) as cluster:
        with cluster.connect() as client:
            for number in range(12):
                words_ok(client.ask("put", f"k{number}", b"v" * 400_000))
        user = User(cluster)
        scans = ("scan", "--json", ""), ("scan", "")
        commands = [cluster.raftctl_command("--timeout", SHORT_TIMEOUT_MS, *words) for words in (*scans, ("log", "--id", 1, "--values"))]
        commands += [user.command(*words) for words in scans]  # For these, the bridge's timeout expires.
        with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(len(commands)) as pool:
            processes = [stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)) for command in commands]
            for process in processes:
                assert process.stdout.peek(1), process.args  # raftctl now has its first page, and blocks on the full pipe.
            cluster.members[1].pause()
            outputs = list(pool.map(lambda process: process.stdout.read(), processes))
        cluster.members[1].resume()
        for process, output in zip(processes, outputs):
            assert process.returncode == TIMEOUT and len(output) > 400_000, f"{process.args}: {process.returncode}, {len(output)} bytes"
            assert output.endswith(b"}\n" if "--json" in process.args else b'\n"incomplete: raftctl failed here'), output[-80:]
        wait_for(lambda: user.run("count", "").returncode == 0, "the member to answer again")
        cluster.members[1].stop()
        assert operator(cluster, "scan", "--json", "").stdout == user.run("scan", "--json", "").stdout == b"[\n"
