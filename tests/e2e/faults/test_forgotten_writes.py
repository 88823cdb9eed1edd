"""Tests a member that loses acknowledged writes while it is stopped, and then starts together with a member that never had them."""

import json
import pathlib

import pytest
from cluster import GENEROUS_TIMEOUT_MS, Cluster, wait_for, words_value
from namespaces.manual_hosts import MOVE_ASIDE, RESTORE, World, carry_out, procedure


def put(cluster, value):
    with cluster.connect() as client:
        wait_for(lambda: client.ask("put", "key", value)[0] == b"OK", "a write")


def get(cluster):
    with cluster.connect() as client:
        wait_for(lambda: client.ask("get", "key")[0] != b"ERR", "a read")
        return words_value(client.ask("get", "key"))[1]


@pytest.mark.elections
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
        wait_for(lambda: (cluster.voters() or before).get(2, before[2]) != before[2], "the member to rejoin as new")


def run_until_done(host, line):
    wait_for(lambda: host.attempt(line).returncode == 0, line, interval=0.1)


def fork_history(world):
    """Members 1 and 2 acknowledge a write. Then the disk of member 2 is rolled back, and it serves together with member 3."""
    wait_for(lambda: world[1].keys()["in_log"], "the credentials to reach the log", interval=0.1)
    run_until_done(world[1], "raftctl put key old")
    for k in (2, 3):
        run_until_done(world[k], f"raftctl --id {k} get -s key")
    world[2].run("systemctl stop raft@2 && cp -a /var/lib/raft/2 /var/lib/raft/earlier && systemctl start raft@2")
    world.wait_healthy()
    world[3].member.stop()
    for _ in range(8):  # Each record of the log says that the earlier ones are committed.
        run_until_done(world[1], "raftctl put key new")
    world[2].member.kill()
    world[1].member.kill()
    world[2].run("rm -r /var/lib/raft/2 && mv /var/lib/raft/earlier /var/lib/raft/2 && systemctl start raft@2")
    world[3].member.start()
    run_until_done(world[2], "raftctl put later 1")


@pytest.mark.elections
def test_disk_rolled_back(env):
    """The member with the only copy of acknowledged writes raises an alarm that survives a restart. The manual's steps bring the writes back."""
    with World(env, "segment_size = 4MiB\nelection_timeout_min_ms = 3000\nelection_timeout_max_ms = 6000\n") as world:
        fork_history(world)
        kept = world[1]
        kept.member.start()
        wait_for(lambda: "Keep this member's copy" in kept.member.log_since_start(), "the alarm")
        with world.network.partitioned([1]):
            kept.run("systemctl restart raft@1")
            wait_for(lambda: "Keep this member's copy" in kept.member.log_since_start(), "the alarm without a leader")
        health = kept.attempt(f"raftctl --timeout {GENEROUS_TIMEOUT_MS} health")
        assert health.returncode == 1 and health.stdout.count("[-]log:") == 1 and "too far behind" not in health.stdout, health
        status = json.loads(kept.attempt(f"raftctl --timeout {GENEROUS_TIMEOUT_MS} status --json").stdout)["members"][0]
        assert "log_conflict" in status["alarms"] and status["conflict_index"] == status["commit"], status

        *_, kept_dump, leader_dump, _, log = (kept.run(line if line.startswith("systemctl") else f"cd /run; {line}")
                                              for line in procedure("troubleshooting", "`[-]log`, `[!]log_conflict`")[:-2])
        assert (kept_dump, leader_dump) == ("put key new\n", "put key old\nput later 1\n") and "new" in log, log
        restore, start = RESTORE
        for k in (1, 2, 3):
            carry_out(world, [line.replace("1", str(k)) for line in MOVE_ASIDE], [k] * 4)
        carry_out(world, [restore.replace("FILE", "/run/kept.backup"), start, "systemctl start raft@2", "systemctl start raft@3"], [1, 1, 2, 3])
        world.wait_healthy()
        assert world[3].run("raftctl get key").strip() == "new"
