"""`raftctl restart --rolling` on several hosts at once, as parallel package upgrades run it. Each member has a systemd of its own."""

import json
import os
import signal
import threading
import time

import pytest
from cluster import Cluster, wait_for, words_ok
from deadline import DEADLINE_S
from manual import block
from operating.fake_systemctl import Systemd
from operating.full_store import fill_with_pages
from operating.keyed_cluster import WithKeys
from operating.mixed_cluster import previous_environment
from operating.releases import NEWEST_LEVEL, PREVIOUS

NEGATIVE = 1
FAILED = 4
TURN = ".raft-http/sync/restart"
WAITING = "waiting, because the restart of"
OTHERS = ["raft-bridge.service", "raft-http.service", "raft-http@shop.service", "raft-agent.service", "raft-sync@web.service", "raft-monitor.service"]
WHOLE_HOST = ("restart", "--rolling", "--bridge")
RISE = f"the feature level rises from {PREVIOUS.level} to {NEWEST_LEVEL}"


def make_hosts(cluster):
    cluster.wait_voters(cluster.ids)
    return {k: Systemd(cluster, only=k) for k in cluster.ids}


def launch(host, *arguments):
    process = host.cluster.launch(f"raftctl of {host.dir.name}", host.raftctl_command("restart", "--rolling", *arguments))
    process.may_exit = True
    return process


def launch_with_late_leader(host):
    """Restarts a whole host whose member is down. The leader is paused until raftctl's first poll of the members has ended."""
    leader = host.cluster.members[host.cluster.wait_followed_leader()]
    leader.pause()
    command = launch(host, "--bridge")
    wait_for(lambda: "is down" in command.log_since_start(), "raftctl to find the member that is down")
    leader.resume()
    return command


def restarted(hosts):
    return [k for host in hosts.values() for k in host.restarted()]


def expect_held_back(host, failed_member):
    host.expect_failure(NEGATIVE, f"the restart of member {failed_member} has failed")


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
    """Only one member goes down, although the quorum could spare two. The same command repairs it, and frees the other hosts."""
    hosts = make_hosts(cluster)

    def fail(host, unit):
        cluster.members[host.restarted()[0]].stop()
        host.units[unit] = "failed"
        return 1

    statuses, outputs = restart_together(hosts, fail)
    (broken,) = restarted(hosts)
    assert sorted(statuses) == [NEGATIVE] * 4 + [FAILED], outputs
    for host, output in zip(hosts.values(), outputs):
        if host is not hosts[broken] and f"the restart of member {broken} has failed" not in output:
            expect_held_back(host, broken)
    assert restarted(hosts) == [broken]

    assert cluster.raftctl("get", TURN).returncode == 0 and TURN.encode() not in cluster.raftctl("export", "").stdout
    assert f"restart: [!]unfinished: the restart of member {broken} has failed" in cluster.raftctl("health").stdout.decode()

    hosts[broken].restart = lambda _unit: 1
    assert hosts[broken].raftctl(*WHOLE_HOST).returncode == FAILED and "restart raft-bridge.service" not in hosts[broken].asked
    hosts[broken].restart = hosts[broken].restart_member
    result = hosts[broken].raftctl(*WHOLE_HOST)
    assert result.returncode == 0 and f"member {broken}: back" in result.stdout and f"reset-failed raft@{broken}.service" in hosts[broken].asked, result
    assert b"restart: " not in cluster.raftctl("health").stdout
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
    """Its turn holds the other hosts back, but not its own. A turn that is deleted, or whose member is removed, holds back nobody."""
    hosts = make_hosts(cluster)
    hosts[1].restart = lambda _unit: None
    command = launch(hosts[1])
    wait_for(hosts[1].restarted, "the request to systemd")
    os.killpg(command.pid, signal.SIGKILL)  # Its systemctl would otherwise wait for ever.
    command.reap()
    hosts[2].expect_failure(NEGATIVE, "the restart of member 1 has not finished")
    assert restarted(hosts) == [1]

    hosts[1].restart = hosts[1].restart_member
    result = hosts[1].raftctl("restart", "--rolling")
    assert result.returncode == 0 and WAITING not in result.stderr and cluster.raftctl("get", TURN).returncode == NEGATIVE, result

    assert cluster.raftctl("put", TURN, "0:failed:retired/1234/").returncode == 0
    hosts[2].expect_failure(NEGATIVE, "the restart of the host retired has failed", "--bridge")
    assert cluster.raftctl(*block("upgrading", "If a restart fails", "raftctl delete").split()[1:]).returncode == 0
    assert hosts[2].raftctl(*WHOLE_HOST).returncode == 0

    assert cluster.raftctl("put", TURN, "9:failed").returncode == 0
    assert hosts[3].raftctl(*WHOLE_HOST).returncode == 0 and cluster.raftctl("get", TURN).returncode == NEGATIVE


@pytest.mark.parametrize("has_member", [True, False], ids=["member-host", "client-host"])
@pytest.mark.parametrize("fault", ["start", "trial"])
def test_any_program_stops_the_other_hosts(cluster, has_member, fault):
    """Whichever program does not start, or ends during its trial, its host keeps the turn until a restart there succeeds."""
    hosts = make_hosts(cluster)
    host = hosts[1]
    if not has_member:
        del host.units["raft@1.service"]

    def break_on(broken):
        def restart(unit):
            if unit == broken and fault == "start":
                host.units[unit] = "failed"
                return 1
            if unit == OTHERS[-1] and fault == "trial":
                host.mark_started(broken)  # This is how a crash looks once systemd has restarted the unit.
            return host.mark_started(unit)
        return restart

    for broken in OTHERS[:-1]:
        host.units |= dict.fromkeys(OTHERS, "active")
        host.restart_other = break_on(broken)
        result = host.raftctl(*WHOLE_HOST)
        assert result.returncode == FAILED and f"{broken} {'did not start' if fault == 'start' else 'has ended'}" in result.stderr, result
        hosts[2].expect_failure(NEGATIVE, "has failed")
    health = cluster.raftctl("health", "--json")
    assert health.returncode == NEGATIVE and "has failed" in json.loads(health.stdout)["restart_failed"], health
    # The unit that is down now must not be taken for one that was broken before.
    assert host.raftctl(*WHOLE_HOST).returncode == FAILED and cluster.raftctl("ttl", TURN).stdout == cluster.raftctl("ttl", put_plain(cluster)).stdout
    host.restart_other = host.mark_started
    assert host.raftctl(*WHOLE_HOST).returncode == 0 and set(host.units.values()) == {"active"}
    assert hosts[2].restarted() == [] and hosts[2].raftctl(*WHOLE_HOST).returncode == 0


@pytest.mark.faults
def test_a_repair_whose_first_poll_misses_the_leader(cluster):
    """The host still finds its own failed turn, and does not give it back while the program that has failed stays down."""
    host = make_hosts(cluster)[1]
    assert cluster.raftctl("put", TURN, "1:failed").returncode == 0
    cluster.members[1].stop()
    host.units |= {"raft@1.service": "failed", "raft-bridge.service": "failed"}
    host.restart_other = lambda _unit: 1
    command = launch_with_late_leader(host)
    assert command.process.wait(DEADLINE_S) == FAILED and "raft-bridge.service did not start" in command.log_since_start(), command.log_since_start()
    assert b":failed" in cluster.raftctl("get", TURN).stdout


def test_a_member_that_has_recovered(cluster):
    """Its failed turn frees the other hosts once it has run for a trial, as after a repair with systemctl, or without a leader."""
    hosts = make_hosts(cluster)
    assert cluster.raftctl("put", TURN, "1:failed").returncode == 0
    hosts[2].expect_failure(NEGATIVE, "the restart of member 1 has failed", "--trial", "1h")
    assert hosts[2].raftctl(*WHOLE_HOST).returncode == 0 and cluster.raftctl("get", TURN).returncode == NEGATIVE


def test_force_gives_back_only_the_hosts_own_turn(cluster):
    """A forced restart repairs a host too, but does not vouch for another host."""
    hosts = make_hosts(cluster)
    assert cluster.raftctl("put", TURN, "1:failed").returncode == 0
    for k, status in (2, 0), (1, NEGATIVE):
        cluster.wait_followed_leader()
        assert hosts[k].raftctl(*WHOLE_HOST, "--force").returncode == 0 and cluster.raftctl("get", TURN).returncode == status


@pytest.mark.faults
@pytest.mark.parametrize("is_leader_late", [False, True], ids=["prompt-leader", "late-leader"])
def test_the_last_old_member_is_down(env, is_leader_late):
    """Its host takes the turn before it starts that member, so a bridge that fails there still finds the old level."""
    with Cluster(previous_environment(env), n_members=3) as cluster:
        hosts, turns = make_hosts(cluster), []
        cluster.bin = env.bin
        for member in cluster.members.values():
            member.command[0] = cluster.program("raftd")
        assert hosts[1].raftctl(*WHOLE_HOST).returncode == hosts[2].raftctl(*WHOLE_HOST).returncode == 0
        cluster.members[3].stop()
        cluster.wait_followed_leader()
        hosts[3].units["raft@3.service"] = "failed"
        hosts[3].restart = lambda unit: turns.append(cluster.raftctl("get", TURN).stdout) or hosts[3].restart_member(unit)
        hosts[3].restart_other = lambda _unit: 1
        command = launch_with_late_leader(hosts[3]) if is_leader_late else launch(hosts[3], "--bridge")
        assert command.process.wait(DEADLINE_S) == FAILED and turns == [b"3"], command.log_since_start()
        assert json.loads(cluster.raftctl("status", "--json").stdout)["feature_level"] == PREVIOUS.level


def put_plain(cluster):
    """Returns a key that has no TTL."""
    assert cluster.raftctl("put", "plain", 1).returncode == 0
    return "plain"


def test_a_unit_that_was_broken_before(cluster):
    """It is started, but does not keep the host's other programs from their restart, or other hosts from theirs."""
    host = make_hosts(cluster)[1]
    host.units |= {"raft@9.service": "failed", "raft-agent.service": "failed"}
    host.restart = lambda unit: 1 if unit == "raft@9.service" else host.restart_member(unit)
    host.restart_other = lambda unit: 1 if unit == "raft-agent.service" else host.mark_started(unit)
    result = host.raftctl(*WHOLE_HOST)
    assert result.returncode == 0 and host.restarted() == [9, 1] and "--no-block restart raft-agent.service" in host.asked, result
    assert cluster.raftctl("get", TURN).returncode == NEGATIVE


def test_repair_without_a_quorum(env):
    """Members that are down are started although no leader can grant the turn. A client host keeps its running programs, unless it is forced."""
    with Cluster(env, n_members=2) as cluster:
        hosts = make_hosts(cluster)
        for k, host in hosts.items():
            cluster.members[k].stop()
            host.units[f"raft@{k}.service"] = "failed"
        client_host = Systemd(cluster, only=9)
        client_host.units["raft-agent.service"] = "failed"
        result = client_host.raftctl("--timeout", 2000, *WHOLE_HOST)
        assert result.returncode == NEGATIVE and "reaches no leader" in result.stderr, result
        assert "--no-block restart raft-agent.service" in client_host.asked and "restart raft-bridge.service" not in client_host.asked
        assert client_host.raftctl(*WHOLE_HOST, "--force").returncode == 0 and "restart raft-bridge.service" in client_host.asked
        for k, host in hosts.items():
            result = host.raftctl("--timeout", 30000, *WHOLE_HOST)
            assert result.returncode == 0 and host.restarted() == [k], result
        cluster.wait_leader()


@pytest.mark.parametrize("n_members", [1, 3])
def test_the_level_waits_for_the_last_trial(env, n_members):
    """With all members upgraded, the level stays while a host's bridge has failed, also under a new leader. It rises after the repair."""
    with Cluster(previous_environment(env), n_members=n_members) as cluster:
        host = Systemd(cluster)
        cluster.wait_voters(cluster.ids)
        cluster.bin = env.bin
        for member in cluster.members.values():
            member.command[0] = cluster.program("raftd")
        host.restart_other = lambda _unit: 1
        assert host.raftctl(*WHOLE_HOST).returncode == FAILED and sorted(host.restarted()) == cluster.ids
        host.restart_member(f"raft@{cluster.wait_leader()}.service")
        held = f"feature level {PREVIOUS.level}; held because the restart of the host"
        wait_for(lambda: held in cluster.raftctl("status").stdout.decode(), "status to explain the level")

        levels = []

        def restart(unit):
            levels.append(json.loads(cluster.raftctl("status", "--json").stdout)["feature_level"])
            return host.mark_started(unit)

        host.restart_other = restart
        assert host.raftctl(*WHOLE_HOST, "--trial", "2s").returncode == 0 and levels == [PREVIOUS.level]
        cluster.wait_feature_level(NEWEST_LEVEL)


def test_the_only_member_gets_a_new_cluster_key(env):
    """While systemctl is slow to return, raftctl's handshakes with the old key fail so often that they look like a rejection."""
    with WithKeys(env, n_members=1) as cluster:
        host = Systemd(cluster)
        cluster.expect("key", "new", "cluster")
        os.replace(f"{cluster.dir}/private/cluster.key.new", f"{cluster.dir}/private/cluster.key")

        def restart(unit):
            code = host.restart_member(unit)
            time.sleep(1)
            return code

        host.restart = restart
        result = host.raftctl("--timeout", 30000, "restart", "--rolling")
        assert result.returncode == 0 and "member 1: back" in result.stdout, result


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
