"""A declared cache gives way before the disk of any member is full, and raises an alarm if that leaves it no space."""

import itertools

import pytest
from cluster import wait_for, words_ok
from namespaces.hosts import HostsCluster
from operating.applications import app, fails, listed

MIB = 1 << 20
PAGE = b"x" * (MIB // 4)
SMALL_SEGMENTS = {"segment_size": "4MiB"}
PAGE_NUMBERS = itertools.count()


def mount_disk(cluster, k, limit_mib):
    """Gives the member a disk that holds eight segments, and four times a store of this size."""
    cluster.on(k, f"mount -t tmpfs -o size={8 * 4 + 4 * limit_mib}m none {cluster.data(k)}")


def write_pages(cluster, total_mib):
    with cluster.connect() as client:
        for _ in range(total_mib * MIB // len(PAGE)):
            words_ok(client.ask("put", f".raft-http/db/shop/@1/{next(PAGE_NUMBERS)}", PAGE))


def cache_mib(cluster):
    return listed(cluster)["shop"]["cache_bytes"] / MIB


def wait_limiting_disk(cluster, ids, expected):
    def is_known():
        statuses = cluster.member_status()
        return all(statuses.get(k, {}).get("limiting_disk") == expected for k in ids)

    wait_for(is_known, f"the members {ids} to name the disk {expected}")


def has_alarm(cluster):
    return b"[!]cache_no_room" in cluster.raftctl("health").stdout


@pytest.mark.elections
def test_a_cache_gives_way_to_the_disk_of_a_follower(env):
    """The limit holds under the next leader too, while that follower is down. It ends when the follower is removed."""
    cluster = HostsCluster(env, raft=SMALL_SEGMENTS)
    mount_disk(cluster, 3, limit_mib=6)
    with cluster:
        cluster.make_leader(1)
        app(cluster, "add", "shop", "--cache", "1GiB")
        wait_limiting_disk(cluster, [1, 2, 3], 3)
        write_pages(cluster, 64)
        cluster.wait_caught_up(3)
        wait_for(lambda: cache_mib(cluster) <= 6.5 and not has_alarm(cluster), "the cache to fit")

        cluster.members[3].stop()
        cluster.make_leader(2)
        write_pages(cluster, 8)
        wait_for(lambda: 0 < cache_mib(cluster) <= 6.5, "the cache to fit again")

        assert cluster.raftctl("member", "remove", 3).returncode == 0
        wait_limiting_disk(cluster, [1, 2], 0)
        write_pages(cluster, 8)
        assert cache_mib(cluster) > 8


def test_other_data_leave_a_cache_no_disk_space(env):
    """The cache shrinks without any write, other keys are still accepted, and the advice of the journal ends the alarm."""
    cluster = HostsCluster(env, n_members=1, raft=SMALL_SEGMENTS)
    mount_disk(cluster, 1, limit_mib=16)
    with cluster, cluster.connect() as client:
        app(cluster, "add", "shop", "--cache", "4MiB")
        write_pages(cluster, 2)
        cluster.on(1, f"fallocate -l 66MiB {cluster.data(1)}/other-data")
        wait_for(lambda: has_alarm(cluster) and cache_mib(cluster) == 0, "the alarm for an empty cache")
        wait_for(lambda: "the disk of member 1 is too full" in cluster.members[1].log_since_start(), "the journal to name the disk")
        fails(cluster, 0, "free some disk space on the host of member 1", "app", "list")
        words_ok(client.ask("put", "setting", "1"))

        cluster.on(1, f"rm {cluster.data(1)}/other-data")
        wait_for(lambda: "the caches keep keys again" in cluster.members[1].log_since_start(), "the end of the alarm")
        write_pages(cluster, 2)
        assert cache_mib(cluster) >= 2 and not has_alarm(cluster)


def test_a_cache_gives_way_to_a_new_learner(env):
    """The leader's snapshot does not fit on the learner's disk, so the learner has no data when it reports its space."""
    with HostsCluster(env, n_members=1, raft={**SMALL_SEGMENTS, "snapshot_log_size": "4MiB", "snapshot_log_percent": 10}) as cluster:
        app(cluster, "add", "shop", "--cache", "1GiB")
        write_pages(cluster, 56)
        wait_for(lambda: cluster.member_status()[1]["snapshot_bytes"] > 48 * MIB, "a snapshot that is larger than the new disk")
        learner = cluster.new_member(2)
        cluster.write_names(1, cluster.names())
        mount_disk(cluster, 2, limit_mib=4)
        learner.start()
        assert cluster.raftctl("member", "add", "--learner", 2, *cluster.endpoints[2]).returncode == 0
        cluster.wait_caught_up(2)
        wait_for(lambda: cache_mib(cluster) <= 4.5, "the cache to fit")
