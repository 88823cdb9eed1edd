"""Tests the cluster time on hosts with wrong clocks: a minority cannot change it, and operators can see and correct errors."""

import pathlib
import re
import time

import pytest
from cluster import wait_for, words_error, words_ok
from injection.wall_clocks import WallClocks
from scrape import Metrics
from operating.membership_commands import done, refused
from prerequisites import ROOT

HOUR_S = 3600
DAY_S = 24 * HOUR_S


class Hosts(WallClocks):
    def wait_alarms(self, *wanted):
        def raised():
            members = self.member_status()
            heard = all(members[k].get("majority_heard") for k in self.ids)
            return heard and [members[k]["alarms"] for k in self.ids] == list(wanted)

        wait_for(raised, f"the alarms {wanted}", interval=0.1)

    def left_s(self, key):
        """Returns the key's remaining TTL in seconds, or None if the key is gone."""
        with self.connect() as connection:
            words = connection.ask("ttl", key)
        return int(words[2]) / 1000 if words[0] == b"TTL" else None

    def put(self, key, ttl):
        with self.connect() as connection:
            words_ok(connection.ask("put", "-t", ttl, key, "1"))

    def expect_date(self, offset):
        """Checks that the cluster time is the real time plus `offset` seconds, using a key with an absolute expiry time."""
        self.put("date", f"@{int((time.time() + offset + HOUR_S) * 1000)}")
        assert abs(self.left_s("date") - HOUR_S) < 60, self.left_s("date")

    def stop_all(self):
        for member in self.members.values():
            member.stop()


def test_one_wrong_clock_moves_nothing_and_is_named(env):
    """A leader whose clock is a day ahead does not affect the cluster time.
    Status, health, `raftctl time` and a metric report the wrong clock."""
    with Hosts(env, (DAY_S, 0, 0), raft={"metrics_listen": "{dir}/metrics-%i"}) as cluster:
        cluster.wait_voters([1, 2, 3])
        cluster.put("session", "2h")
        cluster.expect_date(0)
        cluster.wait_alarms(["host_clock"], [], [])
        assert abs(cluster.member_status()[1]["clock_ahead_ms"] - DAY_S * 1000) < 5000
        assert b"cluster's time: member 1 +" in cluster.raftctl("status").stdout
        assert b"[!]host_clock" in cluster.raftctl("health").stdout
        shown = cluster.raftctl("time")
        wrong = [line.split()[0] for line in shown.stdout.splitlines() if b"WRONG" in line]
        assert (shown.returncode, wrong) == (1, [b"1"]), shown
        assert b"nothing was changed" in cluster.raftctl("time", "passed", "--yes").stdout

        cluster.stop_all()
        cluster.set_clocks(0, -HOUR_S, DAY_S)
        for member in cluster.members.values():
            member.start(wait=False)
        cluster.wait_alarms([], ["host_clock"], ["host_clock"])
        cluster.expect_date(0)
        assert cluster.left_s("session") > HOUR_S
        assert abs(Metrics(f"{cluster.dir}/metrics-2").value("raftkv_clock_ahead_seconds") + HOUR_S) < 5


@pytest.mark.elections
def test_a_hang_and_a_later_restart_shorten_no_lock(cluster, client):
    """The followers hang while the leader dies, and then read its last appends late. A restart of all members still ends no lock early."""
    ttl_s = 4
    cluster.wait_voters(cluster.ids)
    words_ok(client.ask("put", "-t", "1h", "cache", "1"))
    leader, paused = cluster.isolate_leader()
    followers = [cluster.members[k] for k in paused]
    time.sleep(0.4)  # the leader's heartbeats collect in the followers' sockets
    cluster.members[leader].kill()
    time.sleep(ttl_s)  # this is the length of the hang
    for member in followers:
        member.resume()
    cluster.wait_leader(other_than=leader)
    wait_for(lambda: client.ask("put", "k", "v")[0] == b"OK", "a write after the hang")

    sent = time.monotonic()
    words_ok(client.ask("hold", "-t", f"{ttl_s}s", "lock", "holder"))
    for member in followers:
        member.kill()
    for member in cluster.members.values():
        member.start(wait=False)
    with cluster.connect() as rival:
        wait_for(lambda: rival.ask("get", "lock")[0] == b"NOT_FOUND", "the lock to expire")
    assert time.monotonic() - sent >= ttl_s
    for member in cluster.members.values():
        member.wait_ready()


def set_and_wait(cluster, offset):
    """Sets all clocks, and waits until the cluster time has followed them by itself."""
    def has_followed():
        before = time.time()
        time_s = cluster.member_status()[1].get("time_ms", 0) / 1000 - offset
        return before - 0.1 < time_s < time.time() + 5  # a step back can end a round trip ahead

    cluster.set_clocks(offset, offset, offset)
    wait_for(has_followed, f"the cluster time to be {offset} s ahead", interval=0.05)
    cluster.put("stepped", "1h")  # this write commits after the step


def test_a_brief_wrong_time_leaves_no_trace(env):
    """All clocks are a minute ahead for a moment. The time follows them there and back, and absolute expiry times work again."""
    with Hosts(env) as cluster:
        cluster.wait_voters([1, 2, 3])
        cluster.put("before", f"@{int((time.time() + HOUR_S) * 1000)}")
        set_and_wait(cluster, 60)
        set_and_wait(cluster, 0)
        assert HOUR_S - 50 < cluster.left_s("before") <= HOUR_S
        cluster.put("after", f"@{int((time.time() + 50) * 1000)}")
        assert cluster.left_s("after") is not None


def test_steps_of_the_time_neither_age_nor_stop_a_lease(env):
    """The clocks are set forward three times. An entry before each step counts the time that has really passed."""
    with Hosts(env) as cluster, cluster.connect() as client:
        cluster.wait_voters([1, 2, 3])
        cluster.put("cache", "1h")
        sent = time.monotonic()
        words_ok(client.ask("lease", "grant", "lease", "1h"))
        for offset in (10, 20, 30):
            set_and_wait(cluster, offset)
        left_s = int(client.ask("lease", "ttl", "lease")[2]) / 1000
        assert HOUR_S - left_s <= time.monotonic() - sent + 0.1
        lines = cluster.raftctl("log", "--id", cluster.wait_leader()).stdout.splitlines()
        before_steps = [before for before, line in zip(lines, lines[1:]) if b"move-deadlines" in line]
        assert len(before_steps) >= 3 and all(b"expire" in line for line in before_steps), lines


def test_exports_bear_steps_of_the_time(env):
    """A small step does not make the keys of an export look changed, and `--at` finds entries that follow a step back."""
    with Hosts(env) as cluster:
        cluster.wait_voters([1, 2, 3])
        cluster.put("app/session", "1h")
        exported = pathlib.Path(cluster.dir, "export")
        exported.write_bytes(cluster.raftctl("export", "app/").stdout)
        set_and_wait(cluster, 0.3)
        assert b"1 unchanged" in cluster.raftctl("import", "--yes", exported).stdout

        set_and_wait(cluster, 60)
        set_and_wait(cluster, 0)
        cluster.put("app/later", "1h")
        now_ms = max(status.get("time_ms", 0) for status in cluster.member_status().values())
        assert b"app/later" in cluster.raftctl("export", "--at", f"@{now_ms + 1000}", "app/").stdout


def test_a_step_that_cannot_be_written_does_not_hide_the_cause(env):
    """Writes wait for a step of the time. If the disk rejects that step, the writes get the disk's error."""
    with Hosts(env, (0,), patient=False) as cluster, cluster.connect() as client:
        cluster.put("k", "1h")
        cluster.delete_data_while_running(1)
        wait_for(lambda: "data_deleted" in cluster.member_status()[1]["alarms"], "the alarm", interval=0.1)
        cluster.set_clocks(30)
        wait_for(lambda: cluster.member_status()[1]["majority_ahead_ms"] > 1000, "the lag", interval=0.1)
        words_error(client.ask("put", "k", "v"), "disk_full")


def test_time_has_passed(env):
    """After all hosts were suspended for 8 hours, no key expires until the operator confirms the jump. Then only overdue keys expire."""
    with Hosts(env) as cluster:
        cluster.wait_voters([1, 2, 3])
        cluster.put("short", "1h")
        cluster.put("long", "10h")
        cluster.set_clocks(*[8 * HOUR_S] * 3)
        cluster.wait_alarms(*[["cluster_time"]] * 3)
        assert b"8h00m behind" in cluster.raftctl("time").stdout
        asked = cluster.raftctl("time", "passed")
        assert asked.returncode == 2 and b"TTL: 2." in asked.stdout and b"DELETED" in asked.stdout, asked
        assert cluster.left_s("short") is not None
        done(cluster.raftctl("time", "passed", "--yes"))
        wait_for(lambda: cluster.left_s("short") is None, "the key to go")
        assert abs(cluster.left_s("long") - 2 * HOUR_S) < 60
        cluster.wait_alarms([], [], [])
        cluster.expect_date(8 * HOUR_S)
        done(cluster.raftctl("time"))


def test_restarts_after_a_suspension_count_only_the_downtime(env):
    """A key is written after all hosts were suspended for 8 hours. A restart of all members and a restore age it only by their downtime."""
    with Hosts(env) as cluster:
        def start_later(hours):
            cluster.set_clocks(*[hours * HOUR_S] * 3)
            for member in cluster.members.values():
                member.start(wait=False)
            cluster.wait_voters([1, 2, 3])
            cluster.restart_bridge()
            cluster.wait_alarms(*[["cluster_time"]] * 3)
            cluster.put("later", "1h")

        cluster.wait_voters([1, 2, 3])
        cluster.put("older", "30d")
        cluster.set_clocks(*[8 * HOUR_S] * 3)
        cluster.put("session", "3h")
        done(cluster.raftctl("backup", f"{cluster.dir}/backup"))
        cluster.stop_all()
        start_later(9)
        assert abs(cluster.left_s("session") - 2 * HOUR_S) < 600

        cluster.stop_all()
        for k in cluster.ids:
            cluster.wipe(k)
        done(cluster.raftctl("--id", 1, "restore", "--no-wait", "--data", cluster.data(1), f"{cluster.dir}/backup"))
        start_later(10)
        assert abs(cluster.left_s("session") - HOUR_S) < 600


@pytest.mark.parametrize("correction, spares_locks", [("was-wrong", True), ("passed", False)])
def test_a_lock_that_is_acquired_after_a_suspend(env, correction, spares_locks):
    """`raftctl time` and guarantees.md say truly which correction ends such a lock. A lease survives both."""
    with Hosts(env, [0]) as cluster:
        cluster.wait_voters([1])
        cluster.put("older", "10h")
        cluster.set_clocks(8 * HOUR_S)
        cluster.wait_alarms(["cluster_time"])
        cluster.put("lock", "1h")
        done(cluster.raftctl("lease", "grant", "job", "1h"))
        done(cluster.raftctl("put", "-l", "job", "leased", "yes"))
        assert (f"'time {correction}' spares them".encode() in cluster.raftctl("time").stdout) == spares_locks
        done(cluster.raftctl("time", correction, "--yes"))
        cluster.expect_date(8 * HOUR_S)
        wait_for(lambda: (cluster.left_s("lock") is not None) == spares_locks, "the expiry")
        assert cluster.raftctl("get", "leased").stdout == b"yes"


def test_date_was_wrong(env):
    """When a cluster that was a year ahead is set back, keys keep their remaining TTL, even after a restart and a recovery."""
    with Hosts(env, [365 * DAY_S] * 3) as cluster:
        cluster.wait_voters([1, 2, 3])
        cluster.put("session", "2h")
        cluster.set_clocks(0, 0, 0)
        cluster.wait_alarms(*[["cluster_time"]] * 3)
        refused(cluster.raftctl("time", "passed", "--yes"), "was-wrong")
        done(cluster.raftctl("time", "was-wrong", "--yes"))
        cluster.expect_date(0)
        cluster.wait_agreement()
        assert b" move-deadlines -" in cluster.raftctl("log", "--id", 2).stdout

        cluster.stop_all()
        recovered = cluster.raftctl("--id", 2, "recover", "--no-wait", "--data", cluster.data(2), "--yes")
        assert done(recovered) and b"clock of this host" in recovered.stdout + recovered.stderr
        cluster.members[2].start()
        cluster.wait_leader()
        cluster.restart_bridge()
        cluster.expect_date(0)
        assert abs(cluster.left_s("session") - 2 * HOUR_S) < 120


def test_without_deadlines_the_time_steps_forward_by_itself(env):
    """A cluster that starts in 1970, on boards without a real-time clock, gets the right time once the hosts' clocks are set."""
    with Hosts(env, [60 - int(time.time())] * 3) as cluster:
        cluster.wait_voters([1, 2, 3])
        cluster.set_clocks(0, 0, 0)
        wait_for(lambda: cluster.member_status()[1]["time_ms"] > (time.time() - 60) * 1000, "the right time", interval=0.1)
        cluster.expect_date(0)


def restore_without_time(cluster):
    """Restores member 1 alone from the backup of 0.4, which has no cluster time. Returns the Unix time at which its key "before/late" expires."""
    stored = ROOT / "tests/data/0.4"
    assert (stored / "backup").read_bytes()[48:56] == bytes(8)
    cluster.stop_all()
    for k in cluster.ids:
        cluster.wipe(k)
    done(cluster.raftctl("--id", 1, "restore", "--no-wait", "--data", cluster.data(1), stored / "backup"))
    cluster.members[1].start()
    cluster.wait_leader()
    cluster.restart_bridge()
    return int(re.search(rb"@(\d+) before/late ", (stored / "dump").read_bytes())[1]) / 1000


def test_time_to_live_needs_a_majority_of_clocks(env):
    """After a restore, writes with a TTL are rejected until a quorum's clocks are known, because the time could still jump.
    Other writes succeed."""
    with Hosts(env, name="stored") as cluster:
        expiry = restore_without_time(cluster)
        with cluster.connect() as connection:
            wait_for(lambda: connection.ask("put", "plain", "1")[0] == b"OK", "a write")
            for request in (("put", "-t", "1h", "early", "1"), ("expire", "plain", "1h")):
                words = connection.ask(*request)
                assert words[:2] == [b"ERR", b"busy"] and b"clocks" in b" ".join(words), words
            cluster.put("date", f"@{int((time.time() + HOUR_S) * 1000)}")
            words_ok(connection.ask("hold", "held", "1"))
            cluster.members[2].start()
            wait_for(lambda: connection.ask("put", "-t", "1h", "hour", "1")[0] == b"OK", "a time to live", interval=0.1)
            for key, left_s in (("hour", HOUR_S), ("date", HOUR_S), ("before/late", expiry - time.time())):
                assert abs(cluster.left_s(key) - left_s) < 120, key
            assert cluster.left_s("early") is None


def test_restored_cluster_that_stays_small_finds_the_time(env):
    """A single member that is restored from a backup without a cluster time sets the time once raft.conf lists no other members."""
    with Hosts(env, name="stored") as cluster:
        expiry = restore_without_time(cluster)
        with cluster.connect() as connection:
            for value in "123":
                wait_for(lambda v=value: connection.ask("put", "plain", v)[0] == b"OK", "a write")
        cluster.members[1].stop()
        cluster.write_config(ids=[1])
        cluster.members[1].start()
        wait_for(lambda: abs((cluster.left_s("before/late") or 0) + time.time() - expiry) < 120, "the time to step", interval=0.1)


def test_restored_member_waits_for_the_clocks_of_others(env):
    """The first member of a restored cluster has a clock that is ten days ahead. Keys expire only by the clocks of a quorum."""
    with Hosts(env) as cluster:
        cluster.wait_voters([1, 2, 3])
        cluster.put("hour", "1h")
        cluster.put("week", "7d")
        done(cluster.raftctl("backup", f"{cluster.dir}/backup"))
        cluster.stop_all()
        for k in cluster.ids:
            cluster.wipe(k)
        cluster.set_clocks(10 * DAY_S, DAY_S, DAY_S)
        done(cluster.raftctl("--id", 1, "restore", "--no-wait", "--data", cluster.data(1), f"{cluster.dir}/backup"))
        cluster.members[1].start()
        cluster.wait_leader()
        cluster.restart_bridge()
        assert cluster.left_s("hour") is not None
        cluster.members[2].start()
        cluster.members[3].start()
        wait_for(lambda: cluster.left_s("hour") is None, "the key to go", interval=0.1)
        assert abs(cluster.left_s("week") - 6 * DAY_S) < 120
