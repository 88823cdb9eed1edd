"""This tree is upgraded under load to a later release, which prepare.py builds from the same sources. No request may fail."""

import os

import pytest
from operating.mixed_cluster import MixedCluster, use
from operating.releases import LATER_VERSION, NEWEST_LEVEL, release
from store_clients.bursts import SMALL_LOG, Bursts

pytestmark = [pytest.mark.elections, pytest.mark.expensive]


def test_later_version_without_new_formats_rolls_back_freely(env):
    """A later major version with the same feature level replaces all programs under load, and is then replaced again, without a pinned level."""
    with MixedCluster(env, env.bin, release("later-version"), raft=SMALL_LOG) as cluster:
        own_version = cluster.member_status()[1]["version"]
        cluster.wait_feature_level(NEWEST_LEVEL)
        with Bursts(cluster) as load:
            for programs, version in (cluster.new, LATER_VERSION), (cluster.old, own_version):
                for k in cluster.ids:
                    cluster.replace(k, programs)
                    load.wait_progress(200)
                load.replace_bridge(programs)
                cluster.replace_disk(3, leader=1)  # Member 3 gets a directory that only this version has written.
                assert {(member["version"], member["feature_level_known"]) for member in cluster.status()["members"]} == {(version, NEWEST_LEVEL)}
                assert cluster.level() == NEWEST_LEVEL
                cluster.compare_copies()
        cluster.expect_equal_dumps()
        load.check_history(env)


def test_later_release_is_an_upgrade_like_any_other(env):
    """The later release supports one more level, which the cluster reaches with the last member. This tree then says why it can neither
    return nor join."""
    later_level = NEWEST_LEVEL + 1
    with MixedCluster(env, env.bin, release("later-level")) as cluster:
        cluster.wait_feature_level(NEWEST_LEVEL)
        with Bursts(cluster) as load:
            for k in cluster.ids:
                assert cluster.level() == NEWEST_LEVEL
                cluster.replace(k, cluster.new)
                load.wait_progress(200)
            cluster.wait_feature_level(later_level)
            cluster.expect_no_rollback(2, later_level)
            late = cluster.new_member(4)
            use(late, cluster.old)
            late.start()
            added = cluster.raftctl("member", "add", "4", *cluster.endpoints[4])
            assert added.returncode in (0, 1), added
            late.wait_exit(os.EX_CONFIG)
            assert f"the cluster is at feature level {later_level}" in late.log_since_start(), late.log_since_start()
            load.wait_progress(200)
            use(late, cluster.new)
            late.start()
            cluster.wait_voters([1, 2, 3, 4])
            load.wait_progress(200)
        cluster.expect_equal_dumps()
        load.check_history(env)
