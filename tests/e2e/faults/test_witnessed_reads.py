"""Tests the reads for which a bridge confirms the leadership itself, so that they take one round trip."""

import itertools

import pytest
from cluster import Cluster, wait_for, words_value
from gateway import Gateway
from injection.timeouts import ask_until_served
from namespaces.hosts import HostsCluster
from operating.mixed_cluster import MixedCluster, previous_programs, restart_with
from scrape import Metrics
from store_clients.protocol_clients import Http, Line, Redis

BATCH = 5
NUMBERS = itertools.count()


@pytest.fixture
def settings():
    return {"raft": {"metrics_listen": "{dir}/%i.metrics"}, "bridge": {"metrics_listen": "{dir}/bridge.metrics"}}


def witnessed(cluster, leader):
    return Metrics(f"{cluster.dir}/{leader}.metrics").value("raftkv_witnessed_reads_total")


def bridge_metric(cluster, name, **labels):
    return Metrics(f"{cluster.dir}/bridge.metrics").value(f"raftkv_bridge_{name}", **labels)


def read_own_writes(cluster, client):
    """Reads a batch of values that the client has just written. Returns how many reads the bridge has left to the leader meanwhile."""

    def sent_reads():
        metrics = Metrics(f"{cluster.dir}/bridge.metrics")
        return [metrics.value("raftkv_bridge_sent_reads_total", confirmed_by=who) for who in ("bridge", "leader")]

    before = sent_reads()
    for number in itertools.islice(NUMBERS, BATCH):
        client.put("key", str(number))
        assert client.get("key") == b"%d" % number
    wait_for(lambda: sum(sent_reads()) >= sum(before) + BATCH, "the metrics to include the batch")
    return sent_reads()[1] - before[1]


def wait_witnessed(cluster, leader, client):
    """Waits for a batch of reads that the bridge confirms, and for which the leader sends no heartbeats."""
    before = witnessed(cluster, leader)
    wait_for(lambda: read_own_writes(cluster, client) == 0 and witnessed(cluster, leader) >= before + BATCH, "reads that the bridge confirms")


@pytest.mark.parametrize("n_members", [3, 5])
def test_all_protocols(env, settings, n_members):
    """With default settings, the leader needs no heartbeats for the reads of any protocol, also after a transfer."""
    with Cluster(env, n_members, **settings) as cluster, Line(cluster.socket) as line, Redis(cluster.socket) as redis:
        cluster.wait_voters(cluster.ids)
        http = Http(Gateway(cluster))
        for leader in (1, 2):
            cluster.make_leader(leader)
            for client in (line, redis, http):
                wait_witnessed(cluster, leader, client)
        wait_for(lambda: bridge_metric(cluster, "queue_bytes", queue="held_replies") == 0, "the held replies to be freed")


@pytest.mark.faults
@pytest.mark.parametrize("k", [2, 3])
def test_hung_and_wiped_follower(env, settings, k):
    """Whichever follower fails, reads return the latest value, and the other follower becomes the witness."""
    with Cluster(env, 3, **settings) as cluster, Line(cluster.socket) as line:
        cluster.wait_voters(cluster.ids)
        cluster.make_leader(1)
        wait_witnessed(cluster, 1, line)
        cluster.members[k].pause()
        wait_witnessed(cluster, 1, line)
        cluster.members[k].kill()
        cluster.wipe(k)
        cluster.members[k].start()
        wait_witnessed(cluster, 1, line)


def test_members_of_the_previous_release(env, settings):
    """One upgraded follower is enough as a witness. With none, the leader confirms the reads."""
    with MixedCluster(env, previous_programs(), env.bin, n_members=3, **settings) as cluster:
        cluster.wait_voters(cluster.ids)
        restart_with(env.bin, cluster.bridge)
        restart_with(env.bin, cluster.members[1])
        cluster.make_leader(1)
        with Line(cluster.socket) as line:
            assert read_own_writes(cluster, line) >= BATCH and witnessed(cluster, 1) == 0
            restart_with(env.bin, cluster.members[2])
            wait_witnessed(cluster, 1, line)


@pytest.mark.faults
@pytest.mark.parametrize("cut_off", ["the bridge", "the bridge and the leader"])
def test_partitions(env, settings, cut_off):
    """A bridge that reaches only the leader leaves the confirmation to it. If the leader has no quorum either, no read succeeds."""
    client_host = 4
    settings["bridge"]["request_timeout_ms"] = 2000
    with HostsCluster(env, bridge_host=client_host, **settings) as cluster, Line(cluster.socket) as line:
        cluster.wait_voters(cluster.ids)
        cluster.make_leader(1)

        def reads_are_witnessed():
            before = witnessed(cluster, 1)
            return words_value(ask_until_served(line, "get", "key")) and witnessed(cluster, 1) > before

        assert ask_until_served(line, "put", "key", "value")[0] == b"OK"
        wait_for(reads_are_witnessed, "a read that the bridge confirms")
        by_leader = bridge_metric(cluster, "sent_reads_total", confirmed_by="leader")
        with cluster.network.partitioned([client_host] if cut_off == "the bridge" else [client_host, 1], [2, 3]):
            if cut_off == "the bridge":
                assert ask_until_served(line, "get", "key")[2] == b"value"
                wait_for(lambda: bridge_metric(cluster, "sent_reads_total", confirmed_by="leader") > by_leader, "a read that the leader confirms")
            else:
                assert line.ask("get", "key")[0] == b"ERR"
        assert ask_until_served(line, "get", "key")[2] == b"value"
