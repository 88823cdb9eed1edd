"""Provokes the states in which `restore`, `recover` and `rejoin` give advice, follows that advice, and checks the members and their data."""

import re

import manual
import pytest
from cluster import wait_for
from environment import SLOW_ELECTIONS
from namespaces.advice import wait_reading
from namespaces.fresh_hosts import FreshHosts
from namespaces.repairs import (FAILED, LOCKED_OUT, RECOVER, REJOIN, RESTORE, UNREACHABLE, USAGE, add_again, agree, expect_complete, follow, form,
                                quoted, refuses, start, stop, wait_fenced, wait_value)
from namespaces.terminal import terminal

pytestmark = pytest.mark.expensive


def wait_writing(host, key, value):
    wait_for(lambda: host.raftctl("put", key, value).returncode == 0, "a leader")


@pytest.mark.elections
def test_replaced_hosts_come_back(env):
    """As the manual warns, they serve unnoticed. No repair command succeeds there, and the section that the errors name adds them again."""
    with FreshHosts(env, timing=SLOW_ELECTIONS) as world:
        first, second, third = form(world)
        first.kill()
        third.kill()
        stop(second)
        agree(second, *RECOVER)
        for lost, k in ((1, 4), (3, 5)):
            world[k].expect("join", second.invite("--replace", lost)["token"])
        second.expect("put", "k", "recovered")
        for host in (first, third):
            terminal(host, f"systemctl start raft@{host.k} raft-bridge")
        wait_writing(third, "k", "lost")
        assert second.expect("get", "k") == "recovered"

        refuses(third, UNREACHABLE, LOCKED_OUT, *REJOIN)
        stop(first, third)
        refuses(first, UNREACHABLE, LOCKED_OUT, *REJOIN)
        assert "Stop it" not in refuses(first, FAILED, LOCKED_OUT, *RECOVER).stderr
        for host, new_id in ((first, 6), (third, 7)):
            add_again(second, host, f"--id {new_id}")
            wait_reading(host, "k", "recovered")
            assert host.enabled_members() == [f"raft@{new_id}.service"]
        assert second.roles() == dict.fromkeys((2, 4, 5, 6, 7), "voter")


def test_join_does_not_succeed_in_the_replaced_cluster(env):
    """The replaced hosts have their old quorum, which has the token's name and cluster key. `join` succeeds only in the token's cluster."""
    with FreshHosts(env) as world:
        first, second, third = form(world)
        stop(first, second, third)
        agree(second, *RECOVER)
        for lost, k in ((1, 4), (3, 5)):
            world[k].expect("join", second.invite("--replace", lost)["token"])
        second.expect("put", "k", "recovered")
        start(first, third)
        wait_writing(third, "k", "lost")
        assert "does not use the token" not in first.expect("join", "--force", second.invite("--id", 6)["token"])
        wait_reading(first, "k", "recovered")
        assert second.roles() == dict.fromkeys((2, 4, 5, 6), "voter")


def test_rejoin_does_not_join_the_replaced_cluster(env):
    """Three of four replaced members have a leader again. Without the recovered member, nothing reveals that their cluster is the old one."""
    with FreshHosts(env) as world:
        first, *lost, last = form(world, 5)
        stop(first, *lost, last)
        agree(first, *RECOVER)
        for host in (*lost, last):
            first.invite("--replace", host.k)
        start(*lost)
        wait_writing(last, "k", "lost")
        refuses(last, UNREACHABLE, LOCKED_OUT, "rejoin")
        stop(first)
        agree(last, "rejoin")


@pytest.mark.faults
def test_another_cluster_at_a_former_address(env):
    """raft.conf still lists a removed member, whose host now rejects this cluster's credentials. That does not concern `rejoin`."""
    with FreshHosts(env) as world:
        first, second, third = form(world)
        second.expect("member", "remove", 1, "--keep-credentials")
        first.kill()
        first.install()
        first.expect("init", "--name", "staging", "--start", "--ignore-peers", first.address)
        assert "already belongs" in agree(third, "rejoin")


def test_lost_hosts_come_back_before_their_replacement(env):
    """They are fenced, and rejoin. `recover --data` advises the same."""
    with FreshHosts(env) as world:
        hosts = first, second, third = form(world)
        stop(*hosts)
        recovered = third.raftctl(*RECOVER, "--yes", "--data", "/var/lib/raft/3")
        start(third, first, second)
        wait_fenced(first, second)
        assert "If a lost host comes back" in first.log("raft@1")
        stop(first, second)
        follow(first, quoted(recovered, "rejoin"))
        follow(second, quoted(refuses(second, FAILED, "To keep that cluster", *RECOVER, "--yes", "--data", "/var/lib/raft/2"), "rejoin"))
        expect_complete(hosts, "new")


def test_a_recovery_at_a_new_address(env):
    """With the manual's change of raft.conf, the survivor recovers, a second survivor rejoins, and a client host finds the cluster."""
    with FreshHosts(env) as world:
        *lost, moved, other = form(world, 4)
        client = world[9]
        client.expect("join", moved.invite("--client")["token"])
        stop(*lost, moved, other)
        moved.set_address("10.0.0.13")
        refuses(moved, USAGE, "this host has no member", *RECOVER)
        for host in (moved, other, client):
            terminal(host, "sed -i s/10.0.0.3:/10.0.0.13:/ /etc/raft/raft.conf; systemctl restart raft-bridge")
        agree(moved, *RECOVER)
        agree(other, "rejoin")
        moved.expect("put", "k", "recovered")
        for host in (moved, other, client):
            wait_reading(host, "k", "recovered")


def test_a_client_host_that_joined_after_the_backup(env):
    """`restore` warns that the host will be locked out, and the manual's steps let it in again."""
    with FreshHosts(env) as world:
        hosts = first, second = form(world, 2)
        client = world[9]
        client.expect("join", second.invite("--client")["token"])
        stop(*hosts)
        terminal(first, "rm -r /var/lib/raft/1")
        assert LOCKED_OUT in first.raftctl(*RESTORE, text="y\n").stderr
        agree(second, "rejoin")
        assert client.raftctl("get", "k").returncode != 0
        add_again(first, client, "--client")
        wait_reading(client, "k", "old")


def revert_the_others(first, *others):
    for host in others:
        stop(host)
        terminal(host, f"cp -a /var/lib/raft/{host.k} /run/snapshot")
        start(host)
    for k in range(30):
        wait_writing(first, "k", k)
    wait_value(first, "29")
    stop(first, *others)
    for host in others:
        terminal(host, f"rm -r /var/lib/raft/{host.k}; mv /run/snapshot /var/lib/raft/{host.k}")
    return "29"


def restore_without_the_others(first, *others):
    stop(first, *others)
    agree(first, *RESTORE)
    stop(first)
    return "old"


@pytest.mark.parametrize("provoke", [revert_the_others, restore_without_the_others])
def test_the_only_good_copy(env, provoke):
    """`rejoin` refuses to give the copy up, and its advice brings these data to all members."""
    with FreshHosts(env) as world:
        hosts = first, second, third = form(world)
        value = provoke(*hosts)
        start(second, third)
        refusal = refuses(first, FAILED, "stop all other members", "--timeout", 30000, "rejoin")
        stop(second, third)
        next_step = re.search(r"survivor, run on its host: (.*)", follow(first, quoted(refusal, "raftctl")))[1]
        for host in (second, third):
            follow(host, next_step)
        expect_complete(hosts, value)


@pytest.mark.parametrize("stage", ["at_once", "bridge_moved", "fenced", "rejoined", "invited"])
def test_the_wrong_member_was_recovered(env, stage):
    """"Return to the old data" works at each stage that the host with the newest write can have reached."""
    recover, rejoin = manual.commands("recovery", "Return to the old data")
    with FreshHosts(env) as world:
        hosts = first, second, third = form(world)
        stop(first)
        wait_writing(second, "k", "newest")
        stop(second, third)
        agree(first, *RECOVER)
        for k in range(30):
            first.expect("put", "unwanted", k)
        if stage == "bridge_moved":
            wait_reading(second, "k", "new")
            second.wait_saved_members(2)
        elif stage == "fenced":
            start(second)
            wait_fenced(second)
        elif stage == "rejoined":
            agree(second, "rejoin")
        elif stage == "invited":
            world[4].expect("join", first.invite("--replace", 3)["token"])
        stop(*world.all.values())
        if stage == "bridge_moved":
            assert "member 1" not in refuses(second, FAILED, "add --force", *RECOVER).stderr
        follow(second, recover.replace("/var/lib/raft/1.old-1", "/var/lib/raft/2.old-1" if stage == "rejoined" else ""))
        for host in (first, third):
            follow(host, rejoin.replace("10.0.0.1", second.address))
        if stage == "invited":
            add_again(second, world[4], "--id 5")
            assert second.roles()[5] == "voter"
            second.expect("member", "remove", 5, "--keep-credentials")
        expect_complete(hosts, "newest")
        for host in hosts:
            wait_reading(host, "k", "newest")


def test_a_member_whose_key_was_revoked(env):
    """The host is still an operator, and its member was removed."""
    with FreshHosts(env) as world:
        first, _, third = form(world)
        stop(third)
        first.expect("member", "remove", 3, "--keep-credentials")
        first.expect("key", "remove", next(key["key"] for key in first.keys() if key["role"] == "member" and key["host"] == third.address))
        refuses(third, FAILED, LOCKED_OUT, "rejoin")
        add_again(first, third)
        assert list(first.roles().values()) == ["voter"] * 3


@pytest.mark.elections
def test_the_cluster_has_other_addresses(env):
    """First the cluster has the member at another address, and then it has another member at this address."""
    here, elsewhere = ([f"tcp://10.0.0.{k}:7401", f"tcp://10.0.0.{k}:7501"] for k in (3, 13))
    with FreshHosts(env, timing=SLOW_ELECTIONS) as world:
        hosts = first, _, third = form(world)
        stop(third)
        first.expect("member", "move", 3, *elsewhere)
        follow(third, " ".join([quoted(refuses(third, FAILED, "has moved to this host", "rejoin"), "move"), "3", *here]))
        agree(third, "rejoin")
        expect_complete(hosts, "new")

        stop(third)
        first.expect("member", "remove", 3, "--keep-credentials")
        first.expect("member", "add", 4, *here)
        invitation = follow(first, quoted(refuses(third, FAILED, "with --force", "rejoin"), "invite"))
        third.expect("join", "--force", invitation.split()[-1])
        assert list(first.roles().values()) == ["voter"] * 3


def test_a_restore_with_outdated_files(env):
    """`restore` sends the operator to the host that joined last, which has all keys even without its data."""
    with FreshHosts(env) as world:
        hosts = first, second, third = form(world)
        stop(*hosts)
        for host in hosts:
            terminal(host, f"rm -r /var/lib/raft/{host.k}")
        refuses(second, FAILED, "the host that joined last", *RESTORE)
        agree(third, *RESTORE)
        for host in (first, second):
            agree(host, "rejoin")
        expect_complete(hosts, "old")


@pytest.mark.parametrize("lists_all", [True, False], ids=["a_key_is_missing", "a_section_is_missing"])
def test_a_restore_into_a_directory(env, lists_all):
    """The files of the second host are from before the third one joined. Each warning's advice lets that member back in."""
    restore = (*RESTORE, "--data", "/var/lib/raft/2")
    with FreshHosts(env) as world:
        hosts = first, second, third = form(world)
        stop(*hosts)
        terminal(second, "mv /var/lib/raft/2 /var/lib/raft/old; mkdir /var/lib/raft/2")
        sections = refuses(second, FAILED, "give the file exactly the following ones", *restore).stderr
        if lists_all:
            terminal(second, "cat >>/etc/raft/raft.conf", typed=sections[sections.index("\n[member 3]"):])
            follow(second, quoted(second.raftctl(*restore), "key save").replace(" N ", " 2 ").replace("OLD-DIRECTORY", "/var/lib/raft/old"))
            rejoin = "raftctl rejoin"
        else:
            second.expect("--id", 2, "key", "save", "--data", "/var/lib/raft/old")
            rejoin = quoted(second.raftctl(*restore, "--force"), "rejoin")
        start(second)
        for host in (first, third):
            follow(host, rejoin)
        expect_complete(hosts, "old")


def test_a_restored_cluster_whose_other_hosts_are_gone(env):
    """The operator ends an outdated lease as `restore` says, and gives up the lost members as the section that `time` names says."""
    with FreshHosts(env) as world:
        hosts = first, _, _ = form(world)
        terminal(first, "raftctl lease grant owner never; raftctl lease lock owner lock old; raftctl backup --force /run/backup")
        stop(*hosts)
        follow(first, quoted(first.raftctl(*RESTORE, text="y\n"), "lease").replace("NAME", "owner"))
        assert first.expect("count", "lock") == "0\n"
        assert "What differs in the new cluster" in first.raftctl("time").stdout
        remove = manual.commands("operations", "Remove a member")[0]
        for k in "23":
            follow(first, remove.replace("3", k))
        wait_for(lambda: first.raftctl("put", "-t", "1h", "k", "expiring").returncode == 0, "the leader to count the clocks again")
        expect_complete([first], "expiring")


def test_recover_after_an_interrupted_rejoin(env):
    """The rejoin was emptying a mount point. Finishing that is no recovery, and the errors lead to the old files."""
    with FreshHosts(env) as world:
        (host,) = form(world, 1)
        stop(host)
        host.shell("mount -n --bind /var/lib/raft/1 /var/lib/raft/1; mkdir /var/lib/raft/1/recovering /var/lib/raft/1/segment-ffffffffffffffff")
        result = host.raftctl(*RECOVER, "--yes", "--data", "/var/lib/raft/1")
        assert result.returncode == FAILED, result
        agree(host, *RECOVER, result.stderr.split()[-1])
        expect_complete([host], "new")
