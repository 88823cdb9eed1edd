"""Tests a bridge whose link to the cluster is slow or broken. Its clients share the link, nothing is sent twice, and a stuck bridge reports that."""

import contextlib
import json
import threading

import pytest
from cluster import wait_for, words_error, words_ok, words_value
from namespaces.hosts import HostsCluster
from scrape import Metrics
from store_clients.watcher import Watcher

LARGE = b"x" * 1000000
NEGATIVE = 1


class RemoteBridge(HostsCluster):
    """A cluster with one member on host 1, and the bridge on a separate host."""

    def __init__(self, env, **more):
        super().__init__(env, n_members=1, bridge_host=2, **more)


def test_a_value_crosses_a_link_of_2_mbit_once(env):
    """A put, its watch page and a get each take four seconds, and cost little more than their size. A lock survives all three."""
    with RemoteBridge(env) as cluster, cluster.connect() as client, cluster.connect() as holder:
        wait_for(lambda: holder.ask("hold", b"lock", b"me")[0] == b"OK", "the lock")
        with Watcher(cluster.socket, "watch", b"config/") as watcher:
            watcher.wait_at()
            cluster.network.limit([1, 2], mbit=2)
            before = {k: cluster.network[k].sent_bytes() for k in (1, 2)}
            words_ok(client.ask("put", b"config/large", LARGE))
            assert watcher.changes(1)[0][3] == LARGE
            assert client.ask("get", b"config/large")[2] == LARGE
            up, down = (cluster.network[2].sent_bytes() - before[2]) / len(LARGE), (cluster.network[1].sent_bytes() - before[1]) / len(LARGE) / 2
        env.note(f"the put cost {up:.2f} times its size, and the page and the get {down:.2f} times")
        assert up < 1.2 and down < 1.2
        words_ok(holder.ask("release", b"lock"))


def test_small_requests_pass_large_reads_at_10_mbit(env):
    """While 20 connections read a value of 1 MB, another connection's requests succeed, and its lock stays."""
    with RemoteBridge(env) as cluster, cluster.connect() as client, contextlib.ExitStack() as stack:
        wait_for(lambda: client.ask("hold", b"lock", b"me")[0] == b"OK", "the lock")
        words_ok(client.ask("put", b"large", LARGE))
        for _ in range(1000):  # the bridge learns to expect small values
            client.ask("get", b"small")
        cluster.network.limit([1], mbit=10)
        done, replies = threading.Event(), []

        def read(connection):
            while not done.is_set():
                replies.append(connection.ask("get", b"large")[0])

        readers = [threading.Thread(target=read, args=(stack.enter_context(cluster.connect()),)) for _ in range(20)]
        for reader in readers:
            reader.start()
        try:
            while replies.count(b"VALUE") < 12:  # that takes longer than the lock would last without renewals
                words_ok(client.ask("put", b"small", b"1"))
                words_value(client.ask("get", b"small"))
            words_ok(client.ask("release", b"lock"))
        finally:
            done.set()
            cluster.network.limit([1], mbit=1000)
            for reader in readers:
                reader.join()


@pytest.mark.faults
def test_a_stuck_bridge_says_so(env):
    """If the link drops large packets, the bridge's log, metrics and health name the problem, although the member is ready."""
    with RemoteBridge(env, bridge={"request_timeout_ms": 500, "metrics_listen": "{dir}/bridge.metrics"}) as cluster, cluster.connect() as client:
        wait_for(lambda: client.ask("put", b"k", b"v")[0] == b"OK", "the first write")
        assert client.ask("health") == [b"OK"]
        with cluster.network.losing_large_packets([2]):
            words_error(client.ask("put", b"k", b"v" * 5000), "unknown")
            wait_for(lambda: client.ask("put", b"k", b"v" * 5000)[0] == b"ERR" and client.ask("health")[0] == b"STUCK", "the bridge to notice")
            health = cluster.raftctl("health")
            assert health.returncode == NEGATIVE and b"[-]stuck: writes have failed" in health.stdout and b"MTU" in health.stdout, f"{health}"
            assert "bridge_stuck" in json.loads(cluster.raftctl("health", "--json").stdout)
            assert cluster.raftctl("health", "--ready").returncode == cluster.raftctl("health", "--id", 1).returncode == 0
            metrics = Metrics(f"{cluster.dir}/bridge.metrics")
            assert metrics.value("raftkv_bridge_stuck", cause="slow") + metrics.value("raftkv_bridge_stuck", cause="connection") == 1
            assert wait_for(lambda: cluster.bridge.log_since_start().count("writes have failed"), "the bridge to log the failures") == 1

        wait_for(lambda: client.ask("put", b"k", b"v")[0] == b"OK", "a write to succeed")
        assert cluster.raftctl("health").returncode == 0
        wait_for(lambda: "no longer stuck" in cluster.bridge.log_since_start(), "the log line")
