"""Provokes the messages about credentials, follows their advice, and checks that the operator gets what they wanted."""

import re
import shutil

import manual
import pytest
from cluster import wait_for
from namespaces.advice import follow_key_steps, printed_commands, wait_reading
from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import terminal

LOST = "Replace a lost credential"


def with_client_host(hosts):
    first = hosts.form(1)
    first.expect("put", "where", "production")
    hosts[9].expect("join", first.invite("--client")["token"])
    return first, hosts[9]


def wait_healthy(host):
    wait_for(lambda: host.raftctl("health").returncode == 0, "all members to be ready", interval=0.2)


def lose_key_of_member(host, k, name):
    terminal(host, f"rm /etc/raft/private/{name}; systemctl restart raft@{k}")
    wait_for(lambda: LOST in host.log(f"raft@{k}"), "the member to name the manual's section")
    host.kill(f"raft@{k}")  # The member is exiting by itself, and this waits for its end.


@pytest.mark.parametrize("command", ["health", "get where", "--id 1 get -s where"])
def test_a_lost_bridge_key(env, command):
    """The client host serves again, and has not become an operator."""
    with FreshHosts(env) as hosts:
        first, host = with_client_host(hosts)
        terminal(host, "rm /etc/raft/private/bridge.key; systemctl restart raft-bridge")
        advice = re.search(r"raftctl key new \w+", terminal(host, f"raftctl {command}", status=None))[0]
        wait_for(lambda: advice in host.log("bridge"), "the bridge to give the same advice")
        follow_key_steps(hosts, host, terminal(host, advice))
        wait_reading(host, "where", "production")
        assert {key["role"] for key in first.keys() if key["host"] == host.address} == {"client"}


def test_a_corrupt_key(env):
    """The message leads to the section whose first step deletes the file, because `key new` cannot read it either."""
    with FreshHosts(env) as hosts:
        _, host = with_client_host(hosts)
        terminal(host, "echo garbage >/etc/raft/private/bridge.key; systemctl restart raft-bridge")
        assert LOST in host.raftctl("key", "new", "bridge").stderr
        follow_key_steps(hosts, host, terminal(host, "rm /etc/raft/private/bridge.key; raftctl key new bridge"))
        wait_reading(host, "where", "production")


@pytest.mark.faults
def test_a_revoked_operator_on_a_former_members_host(env):
    """raftctl works again with the host's client key."""
    with FreshHosts(env) as hosts:
        terminal(hosts.form(2), "raftctl put where production; raftctl member remove 2 --keep-credentials; raftctl key remove member 2")
        hosts[2].kill("raft@2")
        terminal(hosts[2], re.search(r"'(rm .*?)'", hosts[2].raftctl("get", "where").stderr)[1])
        assert hosts[2].expect("get", "where") == "production"


@pytest.mark.faults
def test_a_lost_bridge_key_on_a_former_members_host(env):
    """The host still has a member's authorized_keys, but gets the steps for a client host."""
    with FreshHosts(env) as hosts:
        terminal(hosts.form(2), "raftctl put where production; raftctl member remove 2 --keep-credentials; raftctl key remove member 2")
        hosts[2].kill("raft@2")
        for lost in ("bridge", "*"):
            follow_key_steps(hosts, hosts[2], terminal(hosts[2], f"rm /etc/raft/private/{lost}.key; raftctl key new bridge"))
            wait_reading(hosts[2], "where", "production")


def test_a_revoked_key_on_the_command_line(env):
    """Deleting a key that --key names would not help, and a bridge's key must not come back as an operator's."""
    with FreshHosts(env) as hosts:
        first, host = with_client_host(hosts)
        follow_key_steps(hosts, host, host.expect("key", "new", "operator", "alice"))
        first.expect("key", "remove", "alice")
        assert host.expect("get", "where") == "production"
        first.expect("key", "remove", host.address)
        for name in ("bridge", "operator"):
            read = ("--key", f"/etc/raft/private/{name}.key", "get", "where")
            said = host.raftctl(*read).stderr
            assert "'rm " not in said
            terminal(first, re.search(r"raftctl key add .*", said)[0].replace("ADDRESS", host.address))
            assert host.expect(*read) == "production"
        assert [key["role"] for key in first.keys() if key["host"] == host.address] == ["client", "operator"]


@pytest.mark.faults
def test_a_member_without_its_keys(env):
    """The member votes again after it has lost its own key, and so does one that has lost the cluster's key."""
    with FreshHosts(env) as hosts:
        first = hosts.form(3)
        lose_key_of_member(hosts[2], 2, "member-2.key")
        follow_key_steps(hosts, hosts[2], hosts[2].expect("key", "new", "member", 2))
        wait_healthy(hosts[2])
        lose_key_of_member(hosts[3], 3, "cluster.key")
        shutil.copy(first.path("/etc/raft/private/cluster.key"), hosts[3].path("/etc/raft/private"))
        terminal(hosts[3], "systemctl restart raft@3")
        wait_healthy(hosts[3])


@pytest.mark.faults
@pytest.mark.parametrize("copy", ["outdated", "current"])
def test_the_only_voter_without_its_key(env, copy):
    """The cluster serves again, with the keys that it had, even if its authorized_keys lacks one host, and still has a revoked one."""
    with FreshHosts(env) as hosts:
        first, host = with_client_host(hosts)
        terminal(first, "raftctl key save; cp /etc/raft/authorized_keys outdated; raftctl key remove 10.0.0.9")
        hosts[8].expect("join", first.invite("--client")["token"])
        terminal(first, "cp outdated /etc/raft/authorized_keys" if copy == "outdated" else "raftctl key save")
        lose_key_of_member(first, 1, "member-1.key")
        *start, authorize = manual.block("security", LOST, "--force").splitlines()
        terminal(first, "\n".join(start))
        wait_reading(hosts[8], "where", "production")
        terminal(first, authorize.replace("KEY", re.search(r"^member-1.key +(\S+)", first.expect("key", "show"), re.M)[1]))
        wait_healthy(first)
        assert "does not accept" in host.raftctl("get", "where").stderr
        hosts[2].expect("join", first.invite()["token"])


@pytest.mark.parametrize("was, becomes, name", [("client", "client", "staging"), ("client", "client", "shop"), ("client", "member", "shop"),
                                                ("member", "client", "staging")])
def test_the_undo_of_join(env, was, becomes, name):
    """The host's clients read their own cluster again, even if the wrong one has the same name, and the host runs the member that it had."""
    options = {"client": ["--client"], "member": []}
    with FreshHosts(env) as hosts:
        first, staging, host = hosts.form(1), hosts[5], hosts[9]
        first.expect("put", "where", "production")
        host.expect("join", first.invite(*options[was])["token"])
        units, files = host.enabled_members(), terminal(host, "ls /etc/raft/private")
        terminal(staging, f"raftctl init --name {name} --start --ignore-peers {staging.address}; raftctl put where staging")
        host.save_members_late(2 if was == "member" else 1)
        said = host.expect("join", "--force", staging.invite(*options[becomes])["token"])
        wait_reading(host, "where", "staging")
        host.save_members_late(2 if becomes == "member" else 1)
        terminal(host, "\n".join(printed_commands(said.partition("To undo this command")[2])))
        wait_reading(host, "where", "production")
        wait_healthy(host)
        assert host.enabled_members() == units and terminal(host, "ls /etc/raft/private") == files
        assert (host.read_unit("raft@2.service")["ActiveState"] == "active") == (was == "member")


@pytest.mark.faults
def test_an_undo_after_the_members_have_changed(env):
    """The client host's raft.conf names only a former member. `init` leaves the bridge's list of members, and `join` says how to get a new one."""
    with FreshHosts(env) as hosts:
        first, host = with_client_host(hosts)
        for k in (2, 3):
            hosts[k].expect("join", first.invite()["token"])
        host.wait_saved_members(3)
        hosts[2].expect("member", "remove", 1, "--keep-credentials")
        first.kill()
        hosts[5].expect("init", "--name", "staging", "--start", "--ignore-peers", hosts[5].address)
        for words in (("init", "--name", "trial", host.address), ("join", hosts[5].invite("--client")["token"])):
            undo = host.expect(*words, "--force").partition("To undo this command")[2]
            terminal(host, "\n".join(printed_commands(undo) + re.findall(r"'(raftctl .*)'", undo.replace("HOST", hosts[2].address))))
            wait_reading(host, "where", "production")
