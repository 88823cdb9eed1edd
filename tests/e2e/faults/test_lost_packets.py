"""Tests a cluster in which one host drops large packets, as behind a tunnel with a wrong MTU."""

import pytest
from cluster import wait_for
from environment import SLOW_ELECTIONS
from namespaces.hosts import LARGE_PACKETS, HostsCluster


@pytest.mark.elections
def test_a_leader_that_loses_large_packets_steps_down(env):
    """The leader's heartbeats arrive, but its entries do not. It says so and steps down, writes resume, and it catches up afterwards."""
    with HostsCluster(env, n_members=3, bridge_host=4, raft=SLOW_ELECTIONS, patient=False) as cluster, cluster.connect() as client:
        cluster.wait_voters([1, 2, 3])
        leader = cluster.wait_leader()
        with cluster.network.losing_large_packets([leader], cluster.followers(leader)):
            wait_for(lambda: client.ask("put", "large", "x" * 100000)[0] == b"OK", "a large write to succeed")
            assert cluster.wait_leader() != leader
            wait_for(lambda: "drops large packets (MTU)" in cluster.members[leader].log_since_start(), "the leader to name the cause")
        cluster.wait_agreement()


@pytest.mark.faults
def test_a_leader_that_receives_no_large_packets_hands_over(env):
    """The leader can replicate, but the large writes of a bridge reach only the other members. One of them takes over.
    The leader stays if the fault is on the bridge's own host."""
    with HostsCluster(env, n_members=3, bridge_host=4, patient=False) as cluster, cluster.connect() as client:
        cluster.wait_voters([1, 2, 3])
        leader = cluster.wait_leader()
        with cluster.network.dropping([(k, leader) for k in (*cluster.followers(leader), 4)], LARGE_PACKETS):
            wait_for(lambda: client.ask("put", "large", "x" * 100000)[0] == b"OK", "a large write to succeed")
            assert cluster.wait_leader() != leader
        cluster.wait_agreement()

        leader = cluster.wait_leader()
        n_found = cluster.bridge.log_since_start().count("is the leader")
        with cluster.network.dropping([(4, k) for k in (1, 2, 3)], LARGE_PACKETS):
            assert client.ask("put", "large", "x" * 100000)[0] == b"ERR"
            wait_for(lambda: cluster.bridge.log_since_start().count("is the leader") > n_found, "the bridge to reconnect")
            wait_for(lambda: client.ask("put", "small", "x")[0] == b"OK", "a small write to succeed")
            assert "a bridge can exchange" not in cluster.members[leader].log_since_start()
