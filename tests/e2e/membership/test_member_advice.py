"""Provokes the states in which `raftctl member` gives advice, follows that advice, and checks who votes afterwards."""

import pytest
from cluster import wait_for
from namespaces.fresh_hosts import FreshHosts
from namespaces.repairs import FAILED, agree, expect_complete, follow, form, quoted, refuses, start, stop
from namespaces.terminal import terminal

pytestmark = pytest.mark.expensive


def endpoints(k, port=1):
    return f"tcp://10.0.0.{k}:740{port}", f"tcp://10.0.0.{k}:750{port}"


def test_a_member_gets_other_ports(env):
    """`member add` and `member replace` both advise a move, and the move says what the member's host needs."""
    with FreshHosts(env) as world:
        hosts = first, _, third = form(world)
        for mistake, new in ((("add", 3), endpoints(3, 2)), (("replace", "--keep-credentials", 2, 3), (endpoints(3, 3)[0], endpoints(3, 2)[1]))):
            first.expect("transfer", 1)
            move = quoted(refuses(first, FAILED, "already", "member", *mistake, *new), "move")
            assert "'raftctl init --from-cluster'" in follow(first, " ".join((move, "3", *new)))
            terminal(third, "raftctl init --from-cluster; systemctl restart raft@3")
            expect_complete(hosts, "new")


def test_a_replacement_that_is_a_learner(env):
    """`member replace` does not remove a voter for a learner, and finishes after the advised promotion."""
    with FreshHosts(env) as world:
        first, _, third = form(world)
        stop(third)
        first.expect("member", "remove", 3, "--keep-credentials")
        first.expect("member", "add", "--learner", 3, *endpoints(3))
        assert "is a learner" in agree(third, "rejoin")
        replace = ("--timeout", 30000, "member", "replace", 2, 3, *endpoints(3), "--keep-credentials")
        follow(first, quoted(refuses(first, FAILED, "is a learner", *replace), "promote") + " 3")
        first.expect(*replace)
        assert first.roles() == {1: "voter", 3: "voter"}


def test_rejoin_under_a_leader_that_has_moved(env):
    """The leader's new port is only in its raft.conf. `rejoin` works once the log has it too."""
    with FreshHosts(env) as world:
        hosts = first, second, third = form(world)
        for host in hosts:
            host.expect("init", "--from-cluster")
        stop(*hosts)
        for host in (first, second):
            terminal(host, r"sed -i -E 's/(10.0.0.[12]):7401/\1:7402/' /etc/raft/raft.conf")
        start(first, second)
        wait_for(lambda: first.raftctl("get", "k").returncode == 0, "a leader")
        move = quoted(refuses(third, FAILED, "the leader's address differs", "rejoin"), "move")
        for k in (1, 2):
            follow(first, f"{move} {k} {endpoints(k, 2)[0]} {endpoints(k)[1]}")
        agree(third, "rejoin")
        expect_complete(hosts, "new")
