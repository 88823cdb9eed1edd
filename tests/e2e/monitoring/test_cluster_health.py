"""Tests the warnings of `raftctl health` about a missing backup, and about members that differ in store_max."""

import json
import pathlib
import time

import pytest

NO_BACKUP = ("backups: [!]none: ", "backup_missing")
LIMITS_DIFFER = ("cluster: [!]store_max differs: ", "store_max_differs")


def warning(cluster, beginning, key):
    """Returns the warning's line in the output of a `health` that has passed, or "". The JSON must agree."""
    def passed(*words):
        return cluster.wait("health to pass", lambda: (result := cluster.raftctl("health", *words)).returncode == 0 and result).stdout.decode()

    line = "".join(line for line in passed().splitlines() if line.startswith(beginning))
    assert json.loads(passed("--json")).get(key, False) == bool(line), line
    return line


def restart(cluster, k):
    cluster.members[k].stop()
    cluster.members[k].start()


def record_of(cluster, k):
    return pathlib.Path(cluster.data(k), "last-backup")


@pytest.mark.elections
def test_health_warns_until_a_backup_is_taken(cluster):
    """All members learn of a backup, and remember it. So the warning stays away after a restart of all, and after the loss of the source's disk."""
    assert not warning(cluster, *NO_BACKUP)
    assert cluster.raftctl("put", "a", "1").returncode == 0
    assert cluster.raftctl("backup", "/dev/full").returncode != 0
    for k in cluster.ids:
        restart(cluster, k)
    assert "run 'raftctl backup FILE'" in warning(cluster, *NO_BACKUP)
    assert b"backups" not in cluster.raftctl("health", "--ready").stdout

    # The command does not wait long for the other members, so a busy one may miss a report.
    cluster.wait("all members to know of a backup", lambda: cluster.raftctl("--id", 1, "backup", "-").returncode == 0 and
                 all(member.get("last_backup_s") for member in cluster.status()["members"]))
    assert not warning(cluster, *NO_BACKUP)
    for k in 2, 3:
        restart(cluster, k)
    cluster.members[1].stop()
    cluster.wipe(1)
    cluster.members[1].start()
    cluster.wait_voters(cluster.ids)
    assert not warning(cluster, *NO_BACKUP)
    assert [member["lacks_backup"] for member in cluster.status()["members"]] == [1, 0, 0]


@pytest.mark.cluster(n_members=1)
def test_members_that_cannot_tell_cause_no_warning(cluster):
    """The directories of 1.0 have no time of a backup. So a member that finds none is silent for eight days."""
    member = cluster.members[1]
    assert cluster.raftctl("put", "a", "1").returncode == 0
    member.stop()
    record_of(cluster, 1).unlink()
    member.start()
    assert not warning(cluster, *NO_BACKUP)
    member.stop()
    last, complete_from = map(int, record_of(cluster, 1).read_text(encoding="ascii").split())
    assert last == 0 and round((complete_from - time.time()) / 86400) == 8
    record_of(cluster, 1).write_text(f"0 {complete_from - 8 * 86400}\n", encoding="ascii")
    member.start()
    assert warning(cluster, *NO_BACKUP)


@pytest.mark.cluster(n_members=1)
def test_an_old_backup_counts_as_none(cluster):
    """A weekly backup causes no warning, but one that is nine days old does, until the next one is taken."""
    member = cluster.members[1]
    assert cluster.raftctl("put", "a", "1").returncode == 0
    for days, is_old in (7, False), (9, True):
        member.stop()
        record_of(cluster, 1).write_text(f"{int(time.time()) - days * 86400} 0\n", encoding="ascii")
        member.start()
        assert ("in the last eight days" in warning(cluster, *NO_BACKUP)) == is_old
    assert cluster.raftctl("backup", "-").returncode == 0
    assert not warning(cluster, *NO_BACKUP)


@pytest.mark.cluster(n_members=2)
def test_health_warns_of_different_limits(cluster):
    """Only one member has loaded a new store_max, as on a host that has joined without the setting."""
    assert not warning(cluster, *LIMITS_DIFFER)
    cluster.settings["raft"]["store_max"] = "8MiB"
    cluster.write_config()
    assert cluster.raftctl("reload", "--id", 2).returncode == 0
    line = warning(cluster, *LIMITS_DIFFER)
    assert ", member 2 has 8.0 MiB; " in line and "'raftctl reload --id N'" in line, line
    assert cluster.raftctl("reload", "--id", 1).returncode == 0
    assert not warning(cluster, *LIMITS_DIFFER)
