"""Tests that watches and `import --if-unchanged` reach as far back as `raftctl status` says."""

import pytest
from cluster import Cluster, wait_for, words_ok
from environment import SLOW_ELECTIONS
from operating.exports import NEGATIVE, ctl, load, put, snapshot, start
from shown_output import expect_shown

MIB = 2**20
SHORTER_REACH = b"reach back only to revision"


def resumes(cluster, after, prefix="q/"):
    with cluster.connect() as client:
        client.send(f"watch {prefix} {after}\n".encode())
        line = client.receive_line()
    assert line.startswith((b"AT ", b"PUT ", b"ERR compacted ")), line[:200]
    return not line.startswith(b"ERR")


def imports(cluster, exported):
    """Returns True if `import --if-unchanged` can rule out that somebody has deleted a key after the export."""
    result = load(cluster, exported + b"put q/new 1\n", "--if-unchanged", code=None)
    assert result.returncode == 0 or (result.returncode == NEGATIVE and b"no longer shows" in result.stderr), result
    if result.returncode == 0:
        ctl(cluster, "delete", "q/new")
    return result.returncode == 0


def expect_reach(cluster, prefix="q/"):
    """Checks that `status` names exactly the oldest revision after which a watch can start, and returns that revision."""

    def exact_reach():
        reach = cluster.status()["oldest_watch_revision"]
        is_printed = b"%s %d;" % (SHORTER_REACH, reach) in ctl(cluster, "status").stdout
        return is_printed and resumes(cluster, reach, prefix) and not resumes(cluster, reach - 1, prefix) and reach

    # Any new log entry can shorten a history that has reached its memory limit.
    return wait_for(exact_reach, "status to name the reach of watches", interval=0.2)


def expire_keys(client, n_mib):
    """Lets keys expire whose names have this size in all. Their expiry is not in the log, so the members keep the names in memory."""
    for batch in range(n_mib * 8):
        words_ok(client.ask("txn", *(word for k in range(128) for word in ("put", "-t", "1ms", f"n/{batch}/{k}/".ljust(1024, "x"), "1"))))
    wait_for(lambda: client.ask("count", "n/")[-1] == b"0", "the keys to expire")


def set_log_size(cluster, size):
    cluster.settings["raft"]["snapshot_log_size"] = size
    cluster.write_config()
    ctl(cluster, "reload", "--id", 1)


def test_snapshot_log_size_extends_the_history_of_watches(env):
    """A reload raises and lowers the memory for expired keys. `status` says when that memory ends the history before the log does."""
    with Cluster(env, n_members=1) as cluster, start(cluster) as client:
        set_log_size(cluster, "2GiB")
        first = put(cluster, "q/setting", "1")
        exported = ctl(cluster, "export", "q/").stdout
        expire_keys(client, 40)
        assert resumes(cluster, first) and imports(cluster, exported)
        assert SHORTER_REACH not in ctl(cluster, "status").stdout and cluster.status()["oldest_watch_revision"] == 0

        set_log_size(cluster, "128MiB")
        wait_for(lambda: (cluster.status()["oldest_watch_revision"] or 0) > first, "the history to shrink")
        wait_for(lambda: cluster.member_status()[1]["keys"] == 1, "the member to remove the expired keys")
        expect_reach(cluster)
        assert not imports(cluster, exported)
        expect_shown("history-reach-of-watches", ctl(cluster, "status").stdout.decode())


def test_status_counts_the_values_that_transactions_computed(env):
    """A dropped value ends the history only for the watches of its key, and `status` names the revision that holds for all watches."""
    with Cluster(env, n_members=1) as cluster, start(cluster) as client, cluster.connect() as redis:
        first = int(client.ask("put", "large", "x" * (MIB - 100))[1])
        for _ in range(40):
            redis.send(b"APPEND large x\r\n")
            assert redis.receive_line().startswith(b":")
        assert expect_reach(cluster, "large") > first
        assert resumes(cluster, first)


@pytest.mark.elections
def test_the_history_of_watches_after_restarts(env):
    """A restarted member knows only the changes after its newest snapshot. Watches and imports then ask the members that know more."""
    with Cluster(env, n_members=3, raft=SLOW_ELECTIONS) as cluster, start(cluster):
        def restart(k):
            snapshot(cluster, k)
            cluster.members[k].stop()
            cluster.members[k].start()
            cluster.wait_caught_up(k)

        cluster.wait_voters(cluster.ids)
        first = put(cluster, "q/setting", "1")
        exported = ctl(cluster, "export", "q/").stdout
        restart(1)
        cluster.make_leader(1)
        assert resumes(cluster, first) and imports(cluster, exported)
        assert b"would revert" in load(cluster, exported + b"put q/new 1\n", "--if-unchanged", code=NEGATIVE).stderr
        assert cluster.status()["oldest_watch_revision"] == 0

        restart(2)
        restart(3)
        cluster.make_leader(3)
        reach = cluster.member_status()[1]["snapshot_index"]
        assert cluster.status()["oldest_watch_revision"] == reach
        assert resumes(cluster, reach) and not resumes(cluster, first)
        assert b"no longer shows" in load(cluster, exported + b"put q/other 1\n", "--if-unchanged", code=NEGATIVE).stderr
