"""Tests that the commands for an emergency end although a disk of their host hangs."""

import json

import pytest
from cluster import wait_for
from injection.hung_disk import run_with_hung_disk
from operating.membership_commands import done

NEGATIVE, UNREACHABLE = 1, 3
SHORT_TIMEOUT = ("--timeout", 8000)  # `status` and `health` give a member half of this time, which no stall outlasts.


def raftctl(cluster, directory, *words, **more):
    return run_with_hung_disk(directory, cluster.raftctl_command(*words), **more)


def compact_log(cluster):
    """Makes the history begin at a snapshot, whose time only the data directory has."""

    def has_time():
        cluster.raftctl("put", "key", "value")
        cluster.raftctl("snapshot", "--id", 1)
        return cluster.status()["history"]["oldest_time_ms"]

    wait_for(has_time, "the log to be compacted")


@pytest.mark.cluster(n_members=1)
def test_status_does_without_the_data_directory(cluster):
    """While the member still replies, status lacks only the time of the oldest snapshot, and says why."""
    compact_log(cluster)
    text = raftctl(cluster, cluster.data(1), *SHORT_TIMEOUT, "status")
    assert text.returncode == 0 and "leader 1" in text.stdout, text
    assert "a data directory on this host does not respond" in text.stderr, text
    history = json.loads(raftctl(cluster, cluster.data(1), *SHORT_TIMEOUT, "status", "--json").stdout)["history"]
    assert history["oldest_revision"] > 0 and history["oldest_time_ms"] is None, history


@pytest.mark.faults
def test_health_names_the_directory_that_hangs(cluster):
    """Only the member with that directory fails, whether it still replies or not, and the cluster can be repaired from its host."""
    cluster.wait_voters(cluster.ids)
    done(cluster.raftctl("put", "key", "value"))
    hung, other = cluster.followers(cluster.wait_leader())
    directory = cluster.data(hung)
    members = json.loads(raftctl(cluster, directory, *SHORT_TIMEOUT, "health", "--json").stdout)["members"]
    assert [member["id"] for member in members if "next start" in member["failed"]] == [hung], members
    cluster.members[hung].pause()
    health = raftctl(cluster, directory, *SHORT_TIMEOUT, "health")
    assert health.returncode == NEGATIVE and f"[-]next start: its data directory {directory} does not respond" in health.stdout, health
    for words in ["status"], ["backup", f"{cluster.dir}/backup"], ["transfer", other], ["member", "remove", hung]:
        result = raftctl(cluster, directory, *SHORT_TIMEOUT, *words)
        assert result.returncode == 0, result
    cluster.members[hung].kill()


@pytest.mark.faults
@pytest.mark.cluster(n_members=1)
@pytest.mark.parametrize("command", ["status", "health", "time", "member list"])
def test_the_saved_members_are_skipped(cluster, command):
    """If no member replies, raftctl looks for others in the data directories, but does not wait for one that hangs."""
    cluster.members[1].kill()
    result = raftctl(cluster, cluster.data(1), "--timeout", 500, *command.split())
    assert result.returncode == UNREACHABLE and f"{cluster.data(1)}/members does not respond" in result.stderr, result


@pytest.mark.cluster(n_members=1)
def test_health_reports_a_backup_directory_that_hangs(cluster):
    """The backups are often on a file server."""
    timers = "/etc/systemd/system/timers.target.wants"
    prepare = (f"mount -t tmpfs none /var/lib; mkdir /var/lib/raft-backup; mount -t tmpfs none /etc/systemd; mkdir -p {timers}; "
               f"touch {timers}/raft-backup.timer")
    text = raftctl(cluster, "/var/lib/raft-backup", *SHORT_TIMEOUT, "health", prepare=prepare)
    assert text.returncode == NEGATIVE and "backups: [-]unknown: /var/lib/raft-backup does not respond" in text.stdout, text
    report = json.loads(raftctl(cluster, "/var/lib/raft-backup", *SHORT_TIMEOUT, "health", "--json", prepare=prepare).stdout)
    assert report["backups"] == {"fresh": False, "age_seconds": None}, report
