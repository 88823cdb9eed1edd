"""A follower that stores nothing, or still applies its log, harms neither the leader nor the clients."""

import random
import time

import pytest
from cluster import Cluster, wait_for, words_ok
from environment import SLOW_ELECTIONS
from kvclient import ask_all
from namespaces.hosts import HostsCluster
from scrape import Metrics

MIB = 1 << 20
METRICS = {"metrics_listen": "{dir}/%i.metrics"}
LARGE = b"x" * 1_000_000


def metric(cluster, k, name):
    return Metrics(f"{cluster.dir}/{k}.metrics").value(name)


@pytest.mark.elections
def test_a_follower_with_a_full_disk_gets_only_probes(env):
    """Its link is slow, so copies of the entries that it drops would pile up in the leader's memory, and delay it when it has space again."""
    cluster = HostsCluster(env, raft={**METRICS, **SLOW_ELECTIONS, "segment_size": "4MiB"})
    cluster.on(3, f"mount -t tmpfs -o size=100m none {cluster.data(3)}")
    with cluster, cluster.connect() as client:
        cluster.make_leader(1)
        leader = cluster.members[1]
        cluster.on(3, f"! cat /dev/zero >{cluster.data(3)}/filling")

        def has_used_up_its_files():
            words_ok(client.ask("put", "key", LARGE))
            return "the disk is full" in cluster.members[3].log_since_start()

        wait_for(has_used_up_its_files, "the follower's disk to be full", interval=0.2)
        cluster.network.limit_towards(3, mbit=24)
        memory, received, began = leader.rss(), cluster.network[3].received_bytes(), time.monotonic()
        for k in range(80):  # The follower drops the large entries, and rejects the small ones behind them.
            words_ok(client.ask("put", "key", LARGE if k % 10 == 0 else b"small"))
            time.sleep(0.1)
        growth, received = leader.rss() - memory, cluster.network[3].received_bytes() - received
        n_probes_max = (time.monotonic() - began) * 1000 / SLOW_ELECTIONS["election_timeout_min_ms"] + 3
        env.note(f"the leader grew by {growth / MIB:.0f} MiB, and the follower received {received / MIB:.0f} MiB")
        assert growth < 40 * MIB or env.sanitized(cluster.bin)
        assert received < n_probes_max * 1.2 * len(LARGE)
        cluster.on(3, f"rm {cluster.data(3)}/filling")
        cluster.wait_agreement()


def write_long_log(cluster):
    """A member needs more than a second to apply these 1.2 million operations. Returns the index of the last entry."""
    chance = random.Random(1)
    transactions = [b"txn" + b"".join(b" put %x 1" % chance.getrandbits(20) for _ in range(4000)) + b"\n" for _ in range(75)]
    return max(map(words_ok, ask_all(cluster.socket, 4 * transactions, connections=1, depth=2)))


def restart(cluster, k):
    cluster.wait_agreement()
    cluster.members[k].stop()
    cluster.members[k].start()
    wait_for(lambda: "follows member" in cluster.members[k].log_since_start(), "the member to hear its leader")


@pytest.mark.elections
@pytest.mark.expensive
def test_a_member_that_replays_its_log_leaves_the_leadership_to_another(env):
    """The leader is stopped or killed just after a follower's restart. A transfer to such a follower waits for it.

    Afterwards all members restart, and still elect a leader."""
    with Cluster(env, n_members=3, raft={**METRICS, "snapshot_log_size": "1GiB"}) as cluster, cluster.connect() as client:
        last = write_long_log(cluster)
        for end in ("stop", "kill"):
            leader = cluster.wait_leader()
            restarted, other = cluster.followers(leader)  # A leader first asks the follower with the lowest id.
            restart(cluster, restarted)
            getattr(cluster.members[leader], end)()
            successor = cluster.wait_leader(other_than=leader)
            applied = metric(cluster, restarted, "raftkv_applied_index")
            env.note(f"{end}: {applied:.0f} of {last} entries were applied")
            assert successor == other or applied >= last
            cluster.members[leader].start()
        target = cluster.followers(cluster.wait_leader())[0]
        restart(cluster, target)
        assert cluster.raftctl("--timeout", 60_000, "transfer", target, timeout=120).stdout.startswith(b"leader %d," % target)
        assert metric(cluster, target, "raftkv_applied_index") >= last
        revision = words_ok(client.ask("put", "newest", "1"))
        for member in cluster.members.values():
            member.kill()
        for member in cluster.members.values():
            member.start(wait=False)
        assert client.ask("get", "newest") == [b"VALUE", b"%d" % revision, b"1"]
        cluster.wait_agreement()
