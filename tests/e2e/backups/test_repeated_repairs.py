"""A repeated `rejoin` succeeds only once the member is ready, and a repeated `recover` keeps the fence."""

import contextlib

import pytest
from cluster import wait_for
from environment import SLOW_ELECTIONS
from namespaces.fresh_hosts import FreshHosts
from namespaces.hosts import PEER_PORT
from namespaces.repairs import FAILED, RECOVER, REJOIN, agree, data_folders, form, refuses, start, stop, wait_fenced, wait_value
from namespaces.terminal import terminal

TIMEOUT = 5
EXPENSIVE = pytest.mark.expensive


def wait_giving_up(host, reason):
    """`rejoin` must fail, and change nothing. On a busy machine, its short timeout can end the search for the leader, and then it is repeated."""
    before = host.files(), data_folders(host)

    def has_given_up():
        result = host.raftctl(*REJOIN, text="y\n")
        assert result.returncode != 0 and (host.files(), data_folders(host)) == before, result
        return result.returncode == TIMEOUT and reason in result.stderr

    wait_for(has_given_up, f"rejoin to give up, and to say: {reason}")


@contextlib.contextmanager
def stalled_copy(world):
    """The first `rejoin` ends while the member's disk has no room for the data."""
    third = world[3]
    stop(third)
    for k in range(24):
        world[1].expect("put", f"large/{k}", "-", text="x" * 1000000)
    third.shell("mount -n -t tmpfs -o size=20m disk /var/lib/raft/3")
    assert third.raftctl("--timeout", 3000, "rejoin", "--yes").returncode == TIMEOUT
    yield
    third.shell("mount -n -o remount,size=1g /var/lib/raft/3")


@contextlib.contextmanager
def deleted_data(world):
    """The member is a voter, and has applied every entry, but can store no further one."""
    third = world[3]
    terminal(third, "rm /var/lib/raft/3/segment-*")
    wait_for(lambda: "data_deleted" in third.raftctl("health").stdout, "the alarm", interval=0.2)
    yield
    stop(third)


@pytest.mark.elections
@pytest.mark.parametrize("obstacle", [pytest.param(stalled_copy, marks=EXPENSIVE), deleted_data])
def test_rejoin_of_a_running_member_that_is_not_ready(env, obstacle):
    """The member follows the leader. Once `rejoin` has succeeded, the cluster survives the stop of the next member."""
    with FreshHosts(env, timing=SLOW_ELECTIONS) as world:
        first, second, third = form(world)
        first.expect("transfer", 1)
        with obstacle(world):
            wait_giving_up(third, "member 3 is not ready")
        agree(third, "rejoin")
        stop(second)
        first.expect("put", "k", "newer")


@pytest.mark.faults
def test_rejoin_waits_for_the_leaders_commit_index(env):
    """The member is a healthy voter that follows the leader, and lacks only the last write. `rejoin` succeeds once it has that write."""
    with FreshHosts(env) as world:
        # With these timeouts, member 3 goes on following the leader while it hears nothing.
        world[3].set_timing({"heartbeat_ms": 100, "election_timeout_min_ms": 300000, "election_timeout_max_ms": 600000})
        first, _, third = form(world)
        assert "election_timeout_min_ms = 300000" in third.path("/etc/raft/raft.conf").read_text(encoding="utf-8")
        first.expect("transfer", 1)
        assert "Nothing was changed" in third.expect("rejoin")
        with world.network.dropping([(1, 3), (2, 3)], f"tcp dport {PEER_PORT}"):
            first.expect("put", "k", "newer")
            wait_giving_up(third, "it makes no progress in copying the data")
        assert "Nothing was changed" in third.expect("rejoin")


def recover_directory(host):
    terminal(host, "rm -rf /var/lib/raft/1.before-recovery; raftctl recover --no-wait --yes --data /var/lib/raft/1")
    start(host)


def recover_member(host):
    assert "For each lost member" in agree(host, *RECOVER)


def recover_old_directory(host):
    assert "For each lost member" in agree(host, *RECOVER, "/var/lib/raft/1.old-1")


@pytest.mark.parametrize("n, repeat", [(3, recover_member), *(pytest.param(*case, marks=EXPENSIVE) for case in
                                                              [(3, recover_directory), (3, recover_old_directory), (5, recover_member)])])
def test_a_repeated_recovery_still_fences(env, n, repeat):
    """The procedure runs three times before the lost quorum returns. Of five members, a second survivor rejoins each time."""
    with FreshHosts(env) as world:
        hosts = form(world, n)
        first, survivors, lost = hosts[0], hosts[1:n // 2], hosts[n // 2:]
        for recover in (recover_member, repeat, repeat):
            stop(*hosts)
            recover(first)
            for host in survivors:
                agree(host, "rejoin")
                first.invite("--client")  # This deletes the lost members from raft.conf.
            # The bridge would learn the smaller membership after ten seconds. Without its files, it does so at once.
            first.kill("bridge")
            terminal(first, "rm /var/lib/raft-bridge/*; systemctl start raft-bridge")
            wait_for(first.path("/var/lib/raft-bridge/members").exists, "the bridge to save the members")
            refuses(first, FAILED, "check whether it already has the data", *RECOVER)
        start(*lost)
        wait_for(lambda: any(host.path(f"/var/lib/raft/{host.k}/fenced").exists() for host in lost), "the lost members to lose their quorum")
        first.expect("put", "k", "recovered")


@EXPENSIVE
def test_a_recovery_that_is_repeated_on_another_survivor(env):
    """That member cannot fence the lost ones, so its cluster must suspend itself when it hears from their leader."""
    with FreshHosts(env) as world:
        first, second, *lost = form(world, 5)
        stop(first, second, *lost)
        agree(first, *RECOVER)
        agree(second, "rejoin")
        stop(first, second)
        agree(second, *RECOVER)
        start(*lost)
        wait_for(lambda: "rejects writes and reads while it hears" in second.log("raft@2"), "the suspension")


@EXPENSIVE
@pytest.mark.parametrize("n", [2, 3])
def test_a_later_recovery_fences_the_recovered_cluster(env, n):
    """After the cluster has grown back, a further recovery is no repetition."""
    with FreshHosts(env) as world:
        first, *others = form(world, n)
        stop(first, *others)
        agree(first, *RECOVER)
        for host in others:
            agree(host, "rejoin")
        first.expect("put", "k", "complete")
        wait_value(first, "complete")
        stop(first, *others)
        agree(first, *RECOVER)
        start(*others)
        wait_fenced(*others)
