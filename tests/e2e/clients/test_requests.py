"""Tests transactions, ranges and TTLs on a real cluster."""

import json
import random
import time

import pytest
from cluster import Cluster, wait_for
from history import History
from kvclient import Connection
from load import Load, Worker
from scrape import Metrics
from injection.cluster_faults import kill_all, kill_leader, lose_majority, pause_leader, restart_follower

KEYS = [b"account/%d" % k for k in range(5)]
CLIENTS = 6
SEED = 21


def lines(client, *words):
    """Sends a request, and returns the reply lines as text without their revisions."""
    return [b" ".join([reply[0], *reply[2:]]).decode() for reply in client.ask_lines(*words)]


def test_requests_of_several_keys(env):
    """scan, range, count, txn, put -t, expire, ttl and delete -p work through the bridge and a cluster of three members."""
    with Cluster(env, n_members=3) as cluster, Connection(cluster.socket) as client:
        assert lines(client, "txn", "put", b"a/1", b"x", "put", b"a/2", b"y z", "get", b"a/1") == ["KEY a/1 x", "OK"]
        assert lines(client, "scan", b"a/", 1) == ["KEY a/1 x", "MORE a/1"]
        assert lines(client, "scan", "-a", b"a/1", b"a/") == ["KEY a/2 y z", "OK"]
        cluster.wait_agreement()  # Any member may reply to a stale read.
        assert lines(client, "scan", "-s", "-k", b"a/")[-1] == "OK"
        assert lines(client, "range", b"a/2", b"") == ["KEY a/2 y z", "OK"]
        assert lines(client, "txn", "if", b"a/1", 0, "put", b"a/1", b"z") == ["MISMATCH a/1"]
        assert lines(client, "put", "-t", "200ms", b"a/3", b"soon gone") == ["OK"]
        wait_for(lambda: lines(client, "count", b"a/") == ["COUNT 2"], "a/3 to expire")
        assert client.ask("expire", b"a/1", "10m")[0] == b"OK"
        assert 500_000 < int(client.ask("ttl", b"a/1")[2]) <= 600_000
        assert cluster.raftctl("scan", "a/").stdout == b'a/1 x\na/2 "y z"\n'
        cluster.wait_agreement()
        shown = json.loads(cluster.raftctl("scan", "-s", "--json", "a/").stdout)
        assert [(key["key"], key["value"]) for key in shown] == [("a/1", "x"), ("a/2", "y z")]
        assert cluster.raftctl("count", "a/").stdout == b"2\n"
        assert lines(client, "delete", "-p", b"a/") == ["COUNT 2"]
        assert lines(client, "scan", b"") == ["OK"]
        cluster.wait_agreement()


def turns(cluster, k):
    """Returns, for each histogram bucket bound, how many of the member's event loop iterations took longer."""
    samples = Metrics(f"{cluster.dir}/{k}.metrics").samples
    counts = {float(dict(labels)["le"]): n for (name, labels), n in samples.items() if name == "raftkv_loop_turn_duration_seconds_bucket"}
    return {bound: counts[max(counts)] - n for bound, n in counts.items()}


@pytest.mark.alone
def test_many_keys_due_in_one_second(env):
    """Hundreds of thousands of keys expire within one second. All members delete them, and other clients are served in the meantime."""
    keys, step, ahead_s = 1_000_000 if env.full else 200_000, 200, 40 if env.full else 15
    window = 16 * step
    with Cluster(env, n_members=3, raft={"metrics_listen": "{dir}/%i.metrics"}) as cluster, Connection(cluster.socket) as client:
        due = time.time() + ahead_s
        for first in range(0, keys + window, step):
            if first < keys:
                puts = (b"put -t @%d due/%07d v" % (due * 1000 + k * 7919 % 1000, k) for k in range(first, first + step))
                client.send(b"txn " + b" ".join(puts) + b"\n")
            if first >= window:
                assert client.receive()[0] == b"OK"
        loaded = time.time()
        wait_for(lambda: time.time() >= due or int(client.ask("count", b"due/")[2]) < keys, "the deadlines", interval=0.1)
        before = {k: turns(cluster, k) for k in cluster.ids}
        longest = 0.0

        def gone():
            nonlocal longest
            began = time.monotonic()
            assert client.ask("get", b"other")[0] == b"NOT_FOUND"
            longest = max(longest, time.monotonic() - began)
            return all(member["deadline_keys"] == 0 for member in cluster.status()["members"])

        wait_for(gone, "all keys to be removed")
        took = time.time() - due - 1
        slowest = max(bound for k in cluster.ids for bound, n in turns(cluster, k).items() if n > before[k][bound])
        env.note(f"{keys} keys, written {due - loaded:.0f} s before; the last was gone {took:.1f} s after its deadline")
        env.note(f"a turn took more than {slowest * 1000:.0f} ms, a get at most {longest * 1000:.0f} ms")
        cluster.wait_agreement()


class Client(Worker):
    """A client that mixes transactions, scans, counts, writes with TTLs, gets and deletes on a few keys."""

    def __init__(self, path, number, history):
        super().__init__(path, number, history)
        self.random = random.Random(SEED * 1000 + number)
        self.kinds = {}

    def move(self, client, value):
        """Reads two keys, and writes both if they have not changed since."""
        one, two = self.random.sample(KEYS, 2)
        replies = client.ask_lines("txn", "get", one, "get", two)
        if replies[-1][0] != b"OK":
            return replies
        checks = [word for reply in replies[:2] for word in ("if", reply[2], int(reply[1]))]
        return client.ask_lines("txn", *checks, "put", one, value, "put", two, value, "get", one)

    def round(self, client):
        key = self.random.choice(KEYS)
        value = b"%d.%d" % (self.number, self.requests)
        chance = self.random.random()
        if chance < 0.4:
            replies = self.move(client, value)
        elif chance < 0.6:
            replies = client.ask_lines("scan", b"account/", self.random.choice([2, 9]))
        elif chance < 0.7:
            replies = client.ask_lines("count", b"account/")
        elif chance < 0.8:
            replies = client.ask_lines("put", "-t", b"1500ms", key, value)
        elif chance < 0.9:
            replies = [client.ask("get", key)]
        else:
            replies = [client.ask("delete", key)]
        self.requests += 1
        kind = replies[-1][0].decode()
        self.kinds[kind] = self.kinds.get(kind, 0) + 1


@pytest.mark.elections
def test_transactions_and_ranges_are_linearizable_while_members_die(env):
    """Transactions, scans, counts and TTLs on a few keys stay linearizable while members are killed and paused."""
    history = History()
    with Cluster(env, bridge={"request_timeout_ms": 1000}) as cluster:
        with Load(Client, CLIENTS, cluster.socket, history) as load:
            load.wait_progress(500)
            for fault in (kill_leader, pause_leader, restart_follower, lose_majority, kill_all):
                fault(cluster, load)
                load.wait_progress(500)
        cluster.wait_agreement()
        kinds = {}
        for client in load.workers:
            for kind, count in client.kinds.items():
                kinds[kind] = kinds.get(kind, 0) + count
        for kind in ("OK", "MORE", "COUNT", "MISMATCH", "VALUE"):
            assert kinds.get(kind, 0) > 20, f"too few answers of a kind: {kinds}"
    env.note(history.check(env))
