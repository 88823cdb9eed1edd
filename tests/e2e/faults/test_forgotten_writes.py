"""Tests a member that loses acknowledged writes while it is stopped, and then starts together with a member that never had them."""

import os
import pathlib
import shutil

import pytest
from cluster import Cluster, wait_for, words_value
from membership_commands import done, refused


def put(cluster, value):
    with cluster.connect() as client:
        wait_for(lambda: client.ask("put", "key", value)[0] == b"OK", 60, "a write")


def get(cluster):
    with cluster.connect() as client:
        wait_for(lambda: client.ask("get", "key")[0] != b"ERR", 60, "a read")
        return words_value(client.ask("get", "key"))[1]


@pytest.mark.quick
def test_newest_segment_deleted_while_stopped(env):
    """A member without its newest log file quarantines the rest and copies the data again, instead of voting with a shorter log."""
    with Cluster(env, n_members=3, raft={"segment_size": "4MiB"}) as cluster:
        before = cluster.wait_voters([1, 2, 3])
        put(cluster, "old")
        cluster.wait_agreement()
        cluster.members[3].stop()
        for _ in range(5):
            put(cluster, "x" * 1000000)
        put(cluster, "new")
        cluster.members[1].kill()
        cluster.members[2].kill()
        _, *_, newest = sorted(pathlib.Path(cluster.data(2)).glob("segment-*"))
        newest.unlink()
        check = cluster.raftctl("check", "--data", cluster.data(2))
        assert check.returncode == 1 and f"DAMAGED {newest.name}".encode() in check.stdout, check

        cluster.members[2].start()
        cluster.members[3].start()
        assert f"{newest.name} offset 0: is missing" in cluster.members[2].log_since_start()
        cluster.members[1].start()
        assert get(cluster) == b"new"
        wait_for(lambda: (cluster.voters() or before).get(2, before[2]) != before[2], 60, "the member to rejoin as new")


def test_disk_rolled_back(env):
    """The member with the only copy of acknowledged writes raises an alarm that says to keep it, and its backup has these writes."""
    # A needless election would let the two histories use the same term.
    with Cluster(env, n_members=3, raft={"election_timeout_min_ms": 3000, "election_timeout_max_ms": 6000}) as cluster:
        cluster.wait_voters([1, 2, 3])
        put(cluster, "old")
        cluster.wait_agreement()
        kept = cluster.wait_leader()
        reverted, absent = cluster.followers(kept)
        cluster.members[reverted].stop()
        shutil.copytree(cluster.data(reverted), f"{cluster.dir}/disk-snapshot")
        cluster.members[reverted].start()
        cluster.wait_agreement()
        cluster.members[absent].stop()
        for _ in range(3):  # Each record of the log says that the earlier ones are committed.
            put(cluster, "new")
        cluster.members[reverted].kill()
        cluster.members[kept].kill()
        shutil.rmtree(cluster.data(reverted))
        os.rename(f"{cluster.dir}/disk-snapshot", cluster.data(reverted))
        cluster.members[reverted].start()
        cluster.members[absent].start()
        assert get(cluster) == b"old"

        cluster.members[kept].start()
        wait_for(lambda: "Keep this member's copy" in cluster.members[kept].log_since_start(), 60, "the alarm")
        health = cluster.raftctl("health")
        assert health.returncode == 1 and health.stdout.count(b"[-]log:") == 1 and b"too far behind" not in health.stdout, health
        status = cluster.member_status()[kept]
        assert "log_conflict" in status["alarms"] and status["conflict_index"] == status["commit"], status
        refused(cluster.raftctl("--id", kept, "backup", f"{cluster.dir}/kept"), f"--key /etc/raft/private/member-{kept}.key")
        done(cluster.raftctl("--id", kept, "--key", f"{cluster.dir}/private/member-{kept}.key", "backup", f"{cluster.dir}/kept"))
        done(cluster.raftctl("backup", f"{cluster.dir}/leader"))
        assert cluster.raftctl("dump", f"{cluster.dir}/kept").stdout == b"put key new\n"
        assert cluster.raftctl("dump", f"{cluster.dir}/leader").stdout == b"put key old\n"
        for member in cluster.members.values():
            member.kill()
