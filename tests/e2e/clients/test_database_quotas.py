"""Tests that quotas count an application's Redis databases, and that a declared cache does not count against them."""

import json

import pytest
from cluster import words_error
from kvclient import Connection
from operating.app_port import PortCluster, ask, error_of
from operating.applications import app, listed
from resp import encode
from scrape import Metrics

KIB = 1024
VALUE = b"v" * 1000
METRICS = {"metrics_listen": "{dir}/%i.metrics"}


def fill(connection, count=400):
    """Writes new keys in a pipeline. Returns the number of those that were accepted, and the only error, which may be empty."""
    connection.send(b"".join(encode([b"SET", b"k%d" % k, VALUE]) for k in range(count)))
    replies = [connection.receive() for _ in range(count)]
    error, = set(replies) - {b"+OK\r\n"} or [b""]
    return replies.count(b"+OK\r\n"), error.decode()


def full_quotas(cluster):
    return json.loads(cluster.raftctl("health", "--json").stdout)["quotas_full"]


def test_a_full_cache_leaves_the_quota_to_the_sessions(env):
    """The usage that operators see is that of the quota. An undeclared cache counts against it again."""
    with PortCluster(env, n_members=1, raft=METRICS) as cluster:
        shop = cluster.add_application("shop", "--quota", "64KiB", "--cache", "128KiB")
        with shop.connect(1) as cache, shop.connect(2) as sessions, shop.connect(0) as home:
            assert fill(cache) == (400, "")
            assert listed(cluster)["shop"]["keys"] == 0 and full_quotas(cluster) == []

            ask(home, "SET", "lock", VALUE)
            n_sessions, quota_error = fill(sessions)
            assert quota_error.startswith("-QUOTA the write exceeds the quota") and 55 < n_sessions < 63, (n_sessions, quota_error)
            assert "exceeds the quota" in error_of(home, "SET", "other", VALUE * 2)
            assert listed(cluster)["shop"]["keys"] == n_sessions + 1 and full_quotas(cluster) == ["shop"]

            metrics = Metrics(f"{cluster.dir}/1.metrics")
            keys, used, most = (metrics.value(f"raftkv_application_{name}", socket="shop") for name in ("keys", "bytes", "limit_bytes"))
            assert keys == n_sessions + 1 and 62 * KIB < used <= most == 64 * KIB, (keys, used, most)
            assert fill(cache) == (400, "")

            app(cluster, "set", "shop", "--cache", "none", "--quota", "1MiB")
            app(cluster, "set", "shop", "--quota", "64KiB")
            ask(sessions, "FLUSHDB")
            assert "exceeds the quota" in error_of(sessions, "SET", "k", "1")
            ask(cache, "FLUSHDB")
            ask(sessions, "SET", "k", "1")


@pytest.mark.elections
def test_a_quota_counts_the_databases_of_nested_applications(env):
    """A [socket] section limits the databases of the longer prefixes too, except for their caches, on whichever member leads."""
    sockets = {"team": {"prefix": "team/", "max": "64KiB", "path": "{dir}/team.sock"}}
    with PortCluster(env, n_members=3, sockets=sockets) as cluster:
        shop = cluster.add_application("shop", "--prefix", "team/shop/", "--cache", "128KiB")
        leader = cluster.wait_leader()
        cluster.members[leader].kill()
        cluster.wait_leader(other_than=leader)
        with shop.connect(1) as cache, shop.connect(15) as other, Connection(f"{cluster.dir}/team.sock") as team:
            assert fill(cache)[0] == 400 and 55 < fill(other)[0] < 64
            words_error(team.ask("put", "k", VALUE * 2), "quota")
