"""`raftctl restart --rolling` on several hosts at once, as parallel package upgrades run it. Each member has a systemd of its own."""

import os
import signal
import threading

import pytest
from cluster import Cluster, wait_for, words_ok
from deadline import DEADLINE_S
from operating.fake_systemctl import Systemd
from operating.full_store import fill_with_pages
from operating.mixed_cluster import previous_environment
from operating.releases import NEWEST_LEVEL, PREVIOUS

NEGATIVE = 1
FAILED = 4
TURN = ".raft-http/sync/restart"
WAITING = "waiting for the restart of member"
RISE = f"the feature level rises from {PREVIOUS.level} to {NEWEST_LEVEL}"


def make_hosts(cluster):
    cluster.wait_voters(cluster.ids)
    return {k: Systemd(cluster, only=k) for k in cluster.ids}


def launch(host):
    process = host.cluster.launch(f"raftctl of {host.dir.name}", host.raftctl_command("restart", "--rolling"))
    process.may_exit = True
    return process


def restarted(hosts):
    return [k for host in hosts.values() for k in host.restarted()]


def expect_held_back(host, failed_member):
    """The command names another reason if a member was late for its last survey, so it is repeated."""
    wait_for(lambda: f"the restart of member {failed_member} has failed" in host.raftctl("restart", "--rolling").stderr, "the reason")


def restart_together(hosts, restart):
    """Runs the command on all hosts. The first restart is held back, with its member running, until all other hosts wait for it.

    Returns the exit statuses and the outputs."""
    may_restart = threading.Event()
    for host in hosts.values():
        host.restart = lambda unit, host=host: restart(host, unit) if may_restart.wait(DEADLINE_S) else 1
    commands = [launch(host) for host in hosts.values()]

    def all_have_arrived():
        n_restarts = len(restarted(hosts))
        return n_restarts > 0 and n_restarts + sum(WAITING in command.log_since_start() for command in commands) >= len(hosts)

    wait_for(all_have_arrived, "each host to restart its member or to wait")
    assert len(restarted(hosts)) == 1
    may_restart.set()
    return [command.process.wait(DEADLINE_S) for command in commands], [command.log_since_start() for command in commands]


def test_upgrade_on_all_hosts_at_once(env):
    """The members of the previous release are restarted one at a time without a bridge. Each host warns that the level will rise."""
    with Cluster(previous_environment(env), n_members=3) as cluster:
        hosts, overlaps, restarting = make_hosts(cluster), [], set()
        cluster.bin = env.bin

        def upgrade(host, unit):
            overlaps.extend(restarting)
            restarting.add(unit)
            (k,) = host.restarted()
            cluster.members[k].command[0] = cluster.program("raftd")
            host.restart_member(unit)
            restarting.remove(unit)
            return 0

        cluster.settings["raft"]["feature_level_max"] = PREVIOUS.level
        cluster.write_config()
        pinned = hosts[1].raftctl("restart", "--rolling", "--dry-run")
        assert pinned.returncode == 0 and RISE not in pinned.stderr, pinned
        del cluster.settings["raft"]["feature_level_max"]
        cluster.write_config()
        cluster.members[1].stop()
        wait_for(lambda: RISE in hosts[1].raftctl("restart", "--rolling", "--dry-run").stderr, "the warning for a member that does not reply")
        cluster.members[1].start()
        cluster.wait_caught_up(1)

        cluster.bridge.stop()
        statuses, outputs = restart_together(hosts, upgrade)
        assert statuses == [0, 0, 0] and overlaps == [] and sorted(restarted(hosts)) == cluster.ids, outputs
        assert all(RISE in output and f"feature_level_max = {PREVIOUS.level}" in output for output in outputs), outputs
        cluster.wait_feature_level(NEWEST_LEVEL)
        assert cluster.raftctl("count", "").stdout == b"0\n"
        cluster.wait_agreement()
        assert RISE not in hosts[1].raftctl("restart", "--rolling", "--dry-run").stderr


@pytest.mark.cluster(n_members=5)
def test_a_release_that_cannot_start(cluster):
    """Only one member goes down, although the quorum could spare two. When it is repaired, the other hosts can restart theirs."""
    hosts = make_hosts(cluster)

    def fail(host, _unit):
        cluster.members[host.restarted()[0]].stop()
        host.shown = ["failed"]
        return 1

    statuses, outputs = restart_together(hosts, fail)
    (broken,) = restarted(hosts)
    assert sorted(statuses) == [NEGATIVE] * 4 + [FAILED], outputs
    for host, output in zip(hosts.values(), outputs):
        if host is not hosts[broken] and f"the restart of member {broken} has failed" not in output:
            expect_held_back(host, broken)
    assert restarted(hosts) == [broken]

    cluster.members[broken].start()
    cluster.wait_caught_up(broken)
    assert cluster.raftctl("get", TURN).returncode == 0 and TURN.encode() not in cluster.raftctl("export", "").stdout
    other = hosts[broken % 5 + 1]
    other.restart = other.restart_member
    result = other.raftctl("--timeout", DEADLINE_S * 1000, "restart", "--rolling")
    assert result.returncode == 0 and len(other.restarted()) == 1, result


@pytest.mark.cluster(raft={"store_max": "4MiB"})
def test_a_member_that_comes_back_with_a_full_store(cluster):
    """A restart after which the member would reject writes as leader has failed too, so the other hosts restart nothing."""
    hosts = make_hosts(cluster)
    first, second = cluster.followers(cluster.wait_leader())
    with cluster.connect() as client:
        for n in range(30):
            words_ok(client.ask("put", f"k{n}", b"v" * 50_000))
    cluster.settings["raft"]["store_max"] = "1MiB"
    cluster.write_config()
    assert "alarm store_full" in hosts[first].raftctl("restart", "--rolling").stderr
    expect_held_back(hosts[second], first)
    assert restarted(hosts) == [first]


def test_a_killed_raftctl(cluster):
    """Its turn holds the other hosts back while systemd may still stop the member, but not its own host, and not for ever."""
    hosts = make_hosts(cluster)
    hosts[1].restart = lambda _unit: None
    command = launch(hosts[1])
    wait_for(hosts[1].restarted, "the request to systemd")
    os.killpg(command.pid, signal.SIGKILL)  # Its systemctl would otherwise wait for ever.
    command.reap()
    hosts[2].expect_failure(NEGATIVE, "the restart of member 1 has not finished")
    assert restarted(hosts) == [1]

    # This is what the store holds two minutes later.
    assert cluster.raftctl("expire", TURN, f"{86400 - 120}s").returncode == 0
    result = hosts[2].raftctl("--id", 2, "restart", "--rolling")
    assert result.returncode == 0 and WAITING not in result.stderr, result

    assert cluster.raftctl("put", "-t", "24h", TURN, 3).returncode == 0
    result = hosts[3].raftctl("restart", "--rolling")
    assert result.returncode == 0 and WAITING not in result.stderr and cluster.raftctl("get", TURN).returncode == NEGATIVE, result


def test_a_full_store(env):
    """The reserve has space for the turn."""
    with Cluster(env, n_members=2, raft={"store_max": "2MiB"}) as cluster:
        host, turns = make_hosts(cluster)[1], []
        fill_with_pages(cluster)

        def restart(unit):
            turns.append(cluster.raftctl("get", TURN).stdout)
            return host.restart_member(unit)

        host.restart = restart
        result = host.raftctl("restart", "--rolling")
        assert result.returncode == 0 and turns == [b"1"], result
