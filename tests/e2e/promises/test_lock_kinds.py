"""Checks "Choose a kind of lock" in docs/guides/locks.md for every kind, and every pair of kinds."""

import contextlib
import itertools
import time

import pytest
from cluster import Cluster, wait_for
from gateway import Gateway
from store_clients.protocol_clients import Http, Line, Redis

HELD_KEYS = ["hold", "RAFT.HOLD"]
KINDS = [*HELD_KEYS, "lease", "session", "SET-NX"]


class Contender(contextlib.ExitStack):
    """Takes locks of every kind through one socket, with its name as their value."""

    def __init__(self, cluster, name, path):
        super().__init__()
        self.name = name
        self.line, self.redis = self.enter_context(Line(path)), self.enter_context(Redis(path))
        self.http = Gateway(cluster, f"{name}-http", path)
        self.session = self.http.session(LockDelay="60s")
        self.line.call("lease grant", name, "1h")

    def acquire(self, kind, key):
        if kind == "lease":
            return self.line.call("lease lock", self.name, key, self.name)[0] == b"OK"
        if kind == "session":
            return self.http.put(f"{key}?acquire={self.session}", self.name)
        if kind == "SET-NX":
            return self.redis.call("SET", key, self.name, "NX", "PX", 3600000) == b"OK"
        return (self.line if kind == "hold" else self.redis).hold(key, self.name) is not None


@pytest.mark.elections
def test_locks_exclude_each_other_through_an_election(env):
    """Every lock survives an election, and excludes every kind on another bridge and socket."""
    with Cluster(env, n_members=3, sockets={"app": {"prefix": "app/", "path": "{dir}/app.sock"}}) as cluster:
        cluster.sockets = {}
        with Contender(cluster, "holder", f"{cluster.dir}/app.sock") as holder, Contender(cluster, "rival", cluster.add_bridge("other")[1]) as rival:
            pairs = {f"{first}/{second}": (first, second) for first, second in itertools.product(KINDS, KINDS)}
            assert all(holder.acquire(first, key) for key, (first, _) in pairs.items())
            cluster.members[cluster.wait_leader()].kill()
            rival.line.put("elected", "yes")
            assert [key for key, (_, second) in pairs.items() if rival.acquire(second, f"app/{key}")] == []
            assert holder.line.get("hold/hold") == holder.redis.get("RAFT.HOLD/hold") == b"holder"


def test_what_outlives_a_connection_and_a_bridge(env):
    """Only held keys end with their connection. The other locks also outlast a restart of everything, during which a Redis TTL keeps running."""
    with Cluster(env, n_members=1) as cluster:
        with Contender(cluster, "holder", cluster.socket) as holder, Line(cluster.socket) as reader:
            assert all(holder.acquire(kind, kind) for kind in KINDS)
            holder.close()
            reader.hold("keeps-the-lease-of-the-bridge", "alive")
            wait_for(lambda: not any(map(reader.get, HELD_KEYS)), "the held keys to be deleted")
        processes = [cluster.members[1], cluster.bridge, holder.http.process]
        for process in reversed(processes):
            process.stop()
        time.sleep(4)
        for process in processes:
            process.start()
        with Contender(cluster, "rival", cluster.socket) as rival:
            assert [kind for kind in KINDS if rival.acquire(kind, kind)] == HELD_KEYS
            assert int(rival.redis.call("PTTL", "SET-NX")) < 3600000 - 3900


def test_released_locks(env):
    """Held keys and leases take a session's released lock despite its lock-delay, and delete it at their end. They take no other key."""
    kinds = [*HELD_KEYS, "lease"]
    with Cluster(env, n_members=1) as cluster, Contender(cluster, "former", cluster.socket) as former:
        assert all(former.acquire("session", key) for key in [*kinds, "session", "SET-NX", "rewritten"])
        assert former.http.put("rewritten", "data") and former.http.put("plain", "data")
        assert former.http.destroy(former.session)
        with Contender(cluster, "next", cluster.socket) as successor:
            assert [kind for kind in KINDS if successor.acquire(kind, kind)] == kinds
            assert {former.line.get(key) for key in kinds} == {b"next"}
            assert not any(successor.acquire(kind, "plain") for kind in kinds) and successor.acquire("lease", "rewritten")
            successor.line.call("lease revoke next")
        wait_for(lambda: not any(map(former.line.get, kinds)), "the locks to be deleted")


def test_a_broken_lock_rejects_its_token(env):
    """After a lock was broken and acquired again, every protocol rejects the old token. `raftctl locks` lists all but Redis locks."""
    with Cluster(env, n_members=1) as cluster, Contender(cluster, "holder", cluster.socket) as holder:
        for kind in "lease", "session":
            assert holder.acquire(kind, kind)
            token = holder.line.revision(kind)
            writers = holder.line, holder.redis, Http(holder.http)
            assert all(writer.put_fenced(kind, token, ["data"]) for writer in writers)
            holder.line.call("txn if", kind, str(token), "delete", kind)
            assert holder.line.get(kind) is None and holder.acquire(kind, kind)
            assert not any(writer.put_fenced(kind, token, ["data"]) for writer in writers)
        assert holder.acquire("SET-NX", "unlisted")
        assert [line.split()[0] for line in cluster.raftctl("locks").stdout.splitlines()[1:]] == [b"lease", b"session"]
