"""Tests a cluster in which one host drops large packets, as behind a tunnel with a wrong MTU."""

from cluster import wait_for
from hosts import HostsCluster


def test_a_leader_that_loses_large_packets_steps_down(env):
    """The leader's heartbeats arrive, but its entries do not. It says so and steps down, writes resume, and it catches up afterwards."""
    with HostsCluster(env, n_members=3, bridge_host=4) as cluster, cluster.connect() as client:
        cluster.wait_voters([1, 2, 3])
        leader = cluster.wait_leader()
        with cluster.network.losing_large_packets([leader], cluster.followers(leader)):
            wait_for(lambda: client.ask("put", "large", "x" * 100000)[0] == b"OK", 60, "a large write to succeed")
            assert cluster.wait_leader() != leader
            assert "drops large packets (MTU)" in cluster.members[leader].log_since_start()
        cluster.wait_agreement()
