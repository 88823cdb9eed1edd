"""Tests per-application sockets ([socket NAME] in raft.conf), both opened by the bridge and passed by systemd."""

import contextlib
import os
import sys

import pytest
from cluster import Cluster, wait_for
from kvclient import Connection
from scrape import Metrics

SOCKETS = {
    "billing": {"prefix": "billing/", "path": "{dir}/billing.sock", "connections_max": 3},
    "reports": {"prefix": "billing/", "access": "read", "path": "{dir}/reports.sock", "mode": "0600"},
    "monitor": {"prefix": "*", "access": "read", "path": "{dir}/monitor.sock"},
}


def answers(client, *words):
    """Sends a request, and returns the reply lines as text without their revisions."""
    return [b" ".join([reply[0], *reply[2:]]).decode() for reply in client.ask_lines(*words)]


def expect_error(reply, code, *words):
    assert reply[:2] == [b"ERR", code.encode()] and all(word.encode() in reply[2] for word in words), f"{reply}"


def check_own_keys(application, everything):
    """Tries every request type on an application's socket, while other keys exist that sort before and after its prefix."""
    for key in (b"aaa", b"billing", b"billing0", b"zzz"):
        assert everything.ask("put", key, b"other")[0] == b"OK"
    assert application.ask("put", b"a", b"1")[0] == b"OK"
    assert everything.ask("get", b"billing/a")[2] == b"1"
    assert application.ask("get", b"a")[2] == b"1"
    wait_for(lambda: application.ask("get", "-s", b"a")[2:] == [b"1"], "a stale read to find the key")
    assert application.ask("get", b"aaa") == application.ask("get", b"billing/a") == [b"NOT_FOUND"]
    assert application.ask("cas", b"b", 0, b"2")[0] == b"OK"
    assert answers(application, "txn", "if", b"c", 0, "put", b"c", b"3", "get", b"a") == ["KEY a 1", "OK"]
    assert answers(application, "txn", "if", b"c", 0, "put", b"c", b"4") == ["MISMATCH c"]
    assert answers(application, "scan", b"") == ["KEY a 1", "KEY b 2", "KEY c 3", "OK"]
    assert answers(application, "scan", b"", 1) == ["KEY a 1", "MORE a"]
    assert answers(application, "scan", "-k", "-a", b"a", b"") == ["KEY b", "KEY c", "OK"]
    # A key that equals the prefix is shown as "", and paging must continue after it.
    assert everything.ask("put", b"billing/", b"0")[0] == b"OK"
    assert answers(application, "scan", "-k", b"", 1) == ["KEY ", "MORE "]
    assert answers(application, "scan", "-k", "-a", b"", b"", 1) == ["KEY a", "MORE a"]
    assert everything.ask("delete", b"billing/")[0] == b"OK"
    assert answers(application, "range", b"b", b"") == ["KEY b 2", "KEY c 3", "OK"]
    assert answers(application, "count", b"") == ["COUNT 3"]
    assert application.ask("put", "-t", "1h", b"d", b"4")[0] == b"OK"
    assert application.ask("expire", b"d", "never")[0] == b"OK"
    assert application.ask("ttl", b"d")[2] == b"never"
    assert application.ask("delete", b"d")[0] == b"OK"
    assert application.ask("hold", b"h", b"5")[0] == b"OK" and everything.ask("get", b"billing/h")[2] == b"5"
    assert everything.ask("hold", b"billing/h", b"6")[0] == b"HELD"
    assert application.ask("release", b"h")[0] == b"OK" and everything.ask("get", b"billing/h") == [b"NOT_FOUND"]
    expect_error(application.ask("get", b"k" * 1017), "too_big", "1016")
    assert application.ask("get", b"k" * 1016) == [b"NOT_FOUND"]
    expect_error(application.ask("status"), "denied")
    assert application.ask("ping") == [b"PONG"]


@pytest.mark.quick
def test_an_application_sees_only_its_keys(env):
    """An application uses key names without its prefix, and cannot see, change or delete keys outside the prefix."""
    with Cluster(env, n_members=3, sockets=SOCKETS) as cluster, Connection(cluster.socket) as everything:
        with Connection(f"{cluster.dir}/billing.sock") as application, Connection(f"{cluster.dir}/reports.sock") as reports:
            check_own_keys(application, everything)
            assert answers(reports, "scan", b"b") == ["KEY b 2", "OK"]
            for words in (("put", b"a", b"9"), ("delete", b"a"), ("cas", b"a", 0, b"9"), ("delete", "-p", "--yes", b""), ("txn", "delete", b"a")):
                expect_error(reports.ask(*words), "denied", "read-only")
            assert application.ask("delete", "-p", b"")[:2] == [b"ERR", b"bad_request"]
            assert answers(application, "delete", "-p", "--yes", b"") == ["COUNT 3"]
        with Connection(f"{cluster.dir}/monitor.sock") as monitor:
            assert answers(monitor, "scan", "-k", b"") == ["KEY aaa", "KEY billing", "KEY billing0", "KEY zzz", "OK"]
            expect_error(monitor.ask("delete", b"aaa"), "denied", "read-only")
            monitor.send(b"status\n")
            assert monitor.receive()[0] == b"member"
        refused = f"rejected a request from user {os.geteuid()}, process {os.getpid()} at [socket "
        wait_for(lambda: f"{refused}monitor]" in cluster.bridge.log_since_start(), "the journal to name the last rejection")
        assert cluster.bridge.log_since_start().count(f"{refused}reports]: this socket is read-only") == 1, "the journal names who was refused, once"
        assert os.stat(f"{cluster.dir}/reports.sock").st_mode & 0o777 == 0o600
        cluster.bridge.stop()
        assert not [name for name in os.listdir(cluster.dir) if name.endswith(".sock")]


def test_one_application_cannot_take_all_connections(env):
    """A socket's connections_max counts its open connections, and does not affect clients of other sockets."""
    with Cluster(env, n_members=1, sockets=SOCKETS, bridge={"metrics_listen": "{dir}/bridge.metrics"}) as cluster:
        path = f"{cluster.dir}/billing.sock"
        clients = [Connection(path) for _ in range(3)]
        assert all(client.ask("ping") == [b"PONG"] for client in clients)
        metrics = Metrics(f"{cluster.dir}/bridge.metrics")
        assert [metrics.value("raftkv_bridge_socket_connections", socket=name) for name in SOCKETS] == [3, 0, 0]
        with Connection(path) as refused:
            expect_error(refused.receive(), "busy", "connections_max")
        with cluster.connect() as other:
            assert other.ask("ping") == [b"PONG"]
        clients.pop().close()

        def served():
            # The bridge may close a rejected connection before or after the request is sent.
            with Connection(path) as client, contextlib.suppress(ConnectionError):
                return client.ask("ping") == [b"PONG"]
            return False

        wait_for(served, "a place to be free")
        for client in clients:
            client.close()


def test_a_watch_has_the_names_of_the_application(env):
    """A watch on an application's socket reports only that application's keys, and also works on a read-only socket."""
    with Cluster(env, n_members=3, sockets=SOCKETS) as cluster, Connection(cluster.socket) as everything:
        with Connection(f"{cluster.dir}/reports.sock") as watcher:
            watcher.send(b'watch ""\n')
            assert watcher.receive()[0] == b"AT"
            for key in (b"aaa", b"billing", b"billing/a", b"billing0"):
                assert everything.ask("put", key, b"1")[0] == b"OK"
            assert everything.ask("delete", b"billing/a")[0] == b"OK"
            told = []
            while told[-1:] != [[b"DELETE", b"a"]]:
                line = watcher.receive()
                told += [[line[0], *line[2:]]] if line[0] != b"AT" else []
            assert told == [[b"PUT", b"a", b"1"], [b"DELETE", b"a"]], told


class RedisClient(Connection):
    """A minimal RESP2 client."""

    def read(self):
        line = self.receive_line()
        kind, rest = line[:1], line[1:].rstrip(b"\r")
        if kind == b"*":
            return [self.read() for _ in range(int(rest))]
        if kind == b"$":
            return None if int(rest) < 0 else self.receive_line().rstrip(b"\r")  # No value in these tests contains a newline.
        return int(rest) if kind == b":" else rest

    def command(self, *words):
        parts = [b"$%d\r\n%s\r\n" % (len(word), word) for word in (str(word).encode() for word in words)]
        self.send(b"*%d\r\n%s" % (len(parts), b"".join(parts)))
        return self.read()


@pytest.mark.quick
def test_a_redis_client_sees_only_its_keys(env):
    """A Redis client on an application's socket uses key names without the prefix. KEYS, SCAN and DBSIZE find only its own keys."""
    with Cluster(env, n_members=3, sockets=SOCKETS) as cluster, Connection(cluster.socket) as everything:
        for key in (b"aaa", b"billing", b"billing0", b"zzz"):
            assert everything.ask("put", key, b"other")[0] == b"OK"
        with RedisClient(f"{cluster.dir}/billing.sock") as client, RedisClient(f"{cluster.dir}/reports.sock") as reports:
            assert client.command("MSET", "a", 1, "b", 2) == b"OK"
            assert client.command("MGET", "a", "aaa", "billing/a", "b") == [b"1", None, None, b"2"]
            assert client.command("KEYS", "*") == [b"a", b"b"] == client.command("SCAN", 0)[1]
            assert client.command("DBSIZE") == 2 and client.command("RANDOMKEY") in (b"a", b"b")
            assert client.command("RENAME", "b", "c") == b"OK" and everything.ask("get", b"billing/c")[2] == b"2"
            assert client.command("WATCH", "a") == client.command("MULTI") == b"OK"
            assert client.command("DEL", "a", "aaa") == b"QUEUED" and client.command("EXEC") == [1]
            assert reports.command("GET", "c") == b"2" and reports.command("SET", "c", 3).startswith(b"NOPERM")
        assert answers(everything, "scan", "-k", b"") == ["KEY aaa", "KEY billing", "KEY billing/c", "KEY billing0", "KEY zzz", "OK"]


def test_flush_is_allowed_for_each_socket(env):
    """A socket's redis_flush overrides the setting in [bridge]. FLUSHDB deletes only the keys that the socket can see."""
    sockets = {name: {"prefix": f"{name}/", "path": f"{{dir}}/{name}.sock", **more} for name, more in (
        ("cache", {"redis_flush": "yes"}), ("billing", {"redis_flush": "no"}), ("other", {}))}
    for everywhere in ("no", "yes"):
        with Cluster(env, n_members=1, sockets=sockets, bridge={"redis_flush": everywhere}) as cluster, Connection(cluster.socket) as everything:
            for key in (b"a", b"billing/a", b"cache/a", b"cache/b", b"other/a"):
                assert everything.ask("put", key, b"1")[0] == b"OK"
            with RedisClient(f"{cluster.dir}/cache.sock") as cache, RedisClient(f"{cluster.dir}/billing.sock") as billing:
                assert cache.command("FLUSHDB") == b"OK"
                assert b"[socket billing]" in billing.command("FLUSHALL")
                assert [client.command("CONFIG", "GET", "redis_flush") for client in (cache, billing)] == [[b"redis_flush", b"yes"], [b"redis_flush", b"no"]]
            assert answers(everything, "scan", "-k", b"") == ["KEY a", "KEY billing/a", "KEY other/a", "OK"]
            with RedisClient(f"{cluster.dir}/other.sock") as other, RedisClient(cluster.socket) as main:
                if everywhere == "no":
                    assert b"[socket other]" in other.command("FLUSHDB") and b"all keys of the cluster" in main.command("FLUSHDB")
                    continue
                assert other.command("FLUSHDB") == b"OK"
                assert answers(everything, "scan", "-k", b"") == ["KEY a", "KEY billing/a", "OK"]
                assert main.command("FLUSHDB") == b"OK" and answers(everything, "scan", "-k", b"") == ["OK"]


# Emulates socket activation: listens on the paths, then execs the bridge with the sockets as descriptors 3 and up.
ACTIVATE = """
import os, socket, sys
names, folder, command = sys.argv[1], sys.argv[2], sys.argv[3:]
listeners = [socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) for _ in names.split(":")]
for fd, listener in enumerate(listeners, 3):
    assert listener.fileno() == fd
    listener.bind(f"{folder}/passed-{fd - 3}")
    listener.listen(16)
    listener.set_inheritable(True)
os.environ |= {"LISTEN_PID": str(os.getpid()), "LISTEN_FDS": str(len(listeners)), "LISTEN_FDNAMES": names}
os.execv(command[0], command)
"""


def activate(cluster, *names):
    """Starts the bridge with sockets of these names. Returns their paths."""
    if cluster.bridge.running():
        cluster.bridge.stop()
    paths = [f"{cluster.dir}/passed-{k}" for k in range(len(names))]
    for path in paths:
        if os.path.exists(path):
            os.unlink(path)
    command = [cluster.program("raft-bridge"), "--config", cluster.config]
    cluster.bridge.command = [sys.executable, "-c", ACTIVATE, ":".join(names), cluster.dir, *command]
    cluster.bridge.ready = lambda process: "serving clients" in process.log_since_start()
    cluster.bridge.start()
    return paths


def sees_everything(path):
    with Connection(path) as client:
        return client.ask("get", b"billing/a")[0] == b"VALUE"


def expect_refused(path, *words):
    with Connection(path) as client:
        expect_error(client.receive(), "denied", *words)
        assert client.receive_line() is None


def test_sockets_of_systemd_get_the_keys_of_their_section(env):
    """A socket from systemd gets the permissions of its [socket NAME] section.
    If the section is missing or misspelled, all access is denied."""
    with Cluster(env, n_members=1, sockets=SOCKETS) as cluster:
        with cluster.connect() as client:
            assert client.ask("put", b"billing/a", b"1")[0] == b"OK"
        main, billing, typo, unnamed = activate(cluster, "raft-bridge.socket", "Billing", "biling", "raft-billing.socket")
        assert sees_everything(main)
        with Connection(billing) as client:
            assert client.ask("get", b"a")[2] == b"1"
        expect_refused(typo, "[socket biling]", "raft.conf")
        expect_refused(unnamed, "[socket raft-billing.socket]")
        log = cluster.bridge.log_since_start()
        assert "the socket 'biling'" in log and "the socket 'Billing'" not in log, log
        expect_refused(activate(cluster, "raft-billing.socket")[0], "[socket raft-billing.socket]")
        assert sees_everything(activate(cluster, "unknown")[0])

        cluster.sockets = {}
        cluster.write_config()
        assert sees_everything(activate(cluster, "my-own.socket")[0])
        expect_refused(activate(cluster, "billing")[0], "[socket billing]")
