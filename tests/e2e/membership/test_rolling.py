"""raftctl restart --rolling, with a systemctl of the test's own that starts and stops this cluster's members."""

import json

import pytest
from cluster import Cluster, wait_for, words_ok
from environment import SLOW_ELECTIONS
from load import Counting
from operating.fake_systemctl import Systemd
from shown_output import expect_shown

NEGATIVE = 1
USAGE = 2
FAILED = 4
TIMEOUT = 5


def pids(cluster):
    return {k: member.pid for k, member in cluster.members.items() if member.running()}


@pytest.mark.quick
def test_one_after_another_and_the_leader_last(env):
    """All members are restarted under load, the leader last and the bridge after it: no failed request."""
    # A restarted member may need an election timeout to catch up, and five steady ones would be too long.
    with Cluster(env, raft=SLOW_ELECTIONS) as cluster:
        systemd = Systemd(cluster)
        leader = cluster.wait_leader()
        before = pids(cluster)
        with Counting(cluster.socket) as load:
            result = systemd.raftctl("restart", "--rolling", "--bridge")
            load.wait_progress()
        assert result.returncode == 0, f"{result}"
        assert sorted(systemd.restarted()) == cluster.ids and systemd.restarted()[-1] == leader, f"{systemd.asked}"
        assert systemd.asked[-1] == "restart raft-bridge.service", f"{systemd.asked}"
        assert not set(before.values()) & set(pids(cluster).values())
        assert result.stdout.count(": back, ") == 5, f"{result.stdout}"
        assert result.stdout.count("trial: passed") == 2 and result.stdout.split("trial: passed")[0].count(": back, ") == 1, f"{result.stdout}"
        cluster.wait_agreement()
        load.history.check(env)
        env.note(f"{load.requests()} requests, the longest {load.longest() * 1000:.0f} ms")


def test_output_on_a_host_with_one_member(env):
    """The manual shows what the command prints on a host whose only member is a follower."""
    with Cluster(env, n_members=3) as cluster:
        cluster.wait_voters(cluster.ids)
        systemd = Systemd(cluster)
        systemd.units = {"raft@1.service": "active", "raft-bridge.service": "active"}
        cluster.raftctl("transfer", 2)
        result = systemd.raftctl("restart", "--rolling", "--bridge", "--trial", "1s")
        assert result.returncode == 0, f"{result}"
        # An election can make member 1 the leader again, before or after its restart.
        said = result.stdout.replace(", the leader; it transfers the leadership first", "").replace("back, leader", "back, follower")
        expect_shown("operations-restart", said)


def test_dry_run_and_one_member(env):
    """--dry-run restarts nobody and says whom it would; --id restarts that one; a failed unit is named, too."""
    with Cluster(env, n_members=3) as cluster:
        systemd = Systemd(cluster)
        cluster.wait_leader()
        before = pids(cluster)
        result = systemd.raftctl("restart", "--rolling", "--bridge", "--dry-run")
        assert result.returncode == 0 and result.stdout.count("would restart") == 4, f"{result}"
        assert systemd.restarted() == [] and pids(cluster) == before
        result = systemd.raftctl("--id", "2", "restart", "--rolling")
        assert result.returncode == 0 and systemd.restarted() == [2], f"{result}"
        systemd.units["raft@3.service"] = "failed"
        result = systemd.raftctl("restart", "--rolling", "--dry-run")
        assert result.returncode == 0 and "raft@3.service: is down, would start it" in result.stdout and systemd.restarted() == [2], f"{result}"
        systemd.units = {}
        assert "no member is running" in systemd.raftctl("restart", "--rolling").stdout
        assert systemd.raftctl("restart").returncode == USAGE


def test_a_restart_that_fills_the_store_stops_the_rest(env):
    """If a restarted member finds its store full, no other is restarted. Once such a member leads, plain health fails, but no other form."""
    with Cluster(env, n_members=3, raft={"store_max": "4MiB"}) as cluster, cluster.connect() as client:
        systemd = Systemd(cluster)
        cluster.wait_voters(cluster.ids)
        for n in range(30):
            words_ok(client.ask("put", b"k%d" % n, b"v" * 50_000))
        cluster.settings["raft"]["store_max"] = "1MiB"
        cluster.write_config()
        result = systemd.raftctl("restart", "--rolling")
        assert result.returncode == NEGATIVE and "alarm store_full" in result.stderr and len(systemd.restarted()) == 1, f"{result}"
        wait_for(lambda: cluster.raftctl("health").returncode == 0, "a healthy cluster, whose leader still takes writes")

        assert systemd.raftctl("restart", "--rolling", "--force").returncode == 0
        wait_for(lambda: cluster.raftctl("health", "--ready").returncode == 0, "all members to be ready")
        health = cluster.raftctl("health")
        assert health.returncode == NEGATIVE and b"cluster: [-]writes: " in health.stdout, f"{health}"
        assert json.loads(cluster.raftctl("health", "--json").stdout)["writes_rejected"] == "store_full"
        assert cluster.raftctl("health", "--id", cluster.wait_leader()).returncode == 0

        cluster.settings["raft"]["store_max"] = "4MiB"
        cluster.write_config()
        result = systemd.raftctl("restart", "--rolling")
        assert result.returncode == 0, f"a store that was full before must not stop its own repair: {result}"
        wait_for(lambda: cluster.raftctl("health").returncode == 0, "a healthy cluster")


@pytest.mark.faults
def test_not_while_a_majority_would_be_lost(env):
    """With one of three members down nobody else is restarted; --force does it."""
    with Cluster(env, n_members=3) as cluster:
        systemd = Systemd(cluster)
        leader = cluster.wait_leader()
        victim, other = cluster.followers(leader)
        cluster.members[victim].kill()
        del systemd.units[f"raft@{victim}.service"]
        result = systemd.expect_failure(NEGATIVE, "1 do not reply", "--bridge")
        assert "was not restarted" in result.stderr, f"{result}"
        assert systemd.restarted() == [] and not any("bridge" in words for words in systemd.asked)
        result = systemd.raftctl("--id", other, "restart", "--rolling", "--force")
        assert result.returncode == 0 and systemd.restarted() == [other], f"{result}"


@pytest.mark.faults
def test_stops_at_the_first_that_does_not_come_back(env):
    """A member that does not start, did not become ready in time or does not catch up ends the restart; the others are untouched."""
    with Cluster(env, n_members=3) as cluster:
        systemd = Systemd(cluster)
        cluster.wait_leader()
        systemd.restart = lambda unit: 1
        systemd.shown = ["activating", "failed"]
        result = systemd.raftctl("restart", "--rolling", "--bridge")
        assert result.returncode == FAILED and "did not start again" in result.stderr, f"{result}"
        assert len(systemd.restarted()) == 1 and systemd.shown == []
        systemd.restart = lambda unit: None  # never ends
        result = systemd.raftctl("--timeout", "5000", "restart", "--rolling")
        assert result.returncode == TIMEOUT and "did not become ready in time" in result.stderr, f"{result}"
        assert len(systemd.restarted()) == 2

        def pause(unit):
            """A real restart could outlast the timeout. raftctl sees only that systemd has finished, and that the member is silent."""
            cluster.members[int(unit[5:-8])].pause()
            return 0

        systemd.restart = pause
        result = systemd.raftctl("--timeout", "5000", "restart", "--rolling")
        assert result.returncode == TIMEOUT and "has not reached entry" in result.stderr, f"{result}"
        assert len(systemd.restarted()) == 3 and not any("bridge" in words for words in systemd.asked)
        for member in cluster.members.values():
            member.resume()
        cluster.wait_leader()


def test_a_unit_that_starts_at_the_second_attempt(env):
    """systemd starts a member again that did not come up at once: the restart waits for that, and goes on."""
    with Cluster(env, n_members=3) as cluster:
        systemd = Systemd(cluster)
        cluster.wait_leader()

        def restart_late(unit):
            systemd.restart_member(unit)
            systemd.shown = ["activating", "active"]
            return 1

        systemd.restart = restart_late
        result = systemd.raftctl("restart", "--rolling")
        assert result.returncode == 0 and result.stdout.count(": back, ") == 3, f"{result}"
        assert sorted(systemd.restarted()) == cluster.ids


def test_a_restart_that_systemd_refuses_is_none(env):
    """Who may not restart units, or whose job is cancelled, is told so: that the member runs as before is no restart."""
    with Cluster(env, n_members=3) as cluster:
        systemd = Systemd(cluster)
        cluster.wait_leader()
        before = pids(cluster)
        systemd.restart = lambda unit: 4
        result = systemd.raftctl("restart", "--rolling")
        assert pids(cluster) == before
        assert result.returncode == FAILED and ": back, " not in result.stdout, f"{result}"
        assert len(systemd.restarted()) == 1


def test_a_bridge_that_does_not_run_is_not_restarted(env):
    """Where the operator masked the bridge, which systemd refuses to restart, --bridge is content with the members."""
    with Cluster(env, n_members=1) as cluster:
        systemd = Systemd(cluster)
        systemd.units["raft-bridge.service"] = "inactive"
        result = systemd.raftctl("restart", "--rolling", "--bridge")
        assert result.returncode == 0 and systemd.restarted() == [1], f"{result}"
        assert not any("bridge" in words for words in systemd.asked), f"{systemd.asked}"


def test_not_with_a_pause_while_somebody_joins(env):
    """Two voters are not restarted as a cluster of two while a third is about to vote: then nobody has to wait."""
    with Cluster(env, n_members=2) as cluster:
        systemd = Systemd(cluster)
        member = cluster.new_member(3)
        member.start()
        nowhere = f"ipc://{cluster.dir}/nowhere"  # what the leader sends does not arrive: it goes on joining
        result = cluster.raftctl("member", "add", 3, nowhere, cluster.endpoints[3][1])
        assert result.returncode == 0, f"{result}"
        systemd.expect_failure(NEGATIVE, "another member is joining")
        assert systemd.restarted() == []
