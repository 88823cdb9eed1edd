"""Members that are created from a host name which leads to a loopback address on that host, as Debian's installer arranges it."""

import json
import re
import shutil
import socket

import pytest
from cluster import wait_for
from namespaces.advice import gives_up
from namespaces.fresh_hosts import FreshHosts

START = ("init", "--name", "shop", "--start", "--ignore-peers")
LOOPBACK_WARNING = "warning: member 1 listens only on the loopback interface"
AGENT_WARNING = "agent on this host: [!]address: "


def write_hosts_file(host, *lines):
    host.path("/etc/hosts").write_text("\n".join(["127.0.0.1 localhost", *lines, ""]), encoding="ascii")


def debian_hosts(hosts, n, prefix="10.0.0."):
    """Returns the hosts kv1 to kvN. Each knows the addresses of the others, and maps its own name to 127.0.1.1."""
    ids = range(1, n + 1)
    for k in ids:
        write_hosts_file(hosts[k], *(f"127.0.1.1 kv{k}" if other == k else f"{prefix}{other} kv{other}" for other in ids))
    return [hosts[k] for k in ids]


def listen_settings(host):
    """Maps the id of each member that has `listen` in the host's raft.conf to its value."""
    text = host.path("/etc/raft/raft.conf").read_text(encoding="utf-8")
    return {int(k): value for k, value in re.findall(r"^\[member (\d+)\]\nlisten = (.*)$", text, re.MULTILINE)}


def edit_config(host, old, new):
    path = host.path("/etc/raft/raft.conf")
    text = path.read_text(encoding="utf-8")
    assert old in text
    path.write_text(text.replace(old, new), encoding="utf-8")


def restart(host, unit):
    host.kill(unit)
    host.run("systemctl", "start", unit)


def copy_files(source, name, target):
    shutil.copytree(source.path(f"/etc/raft/hosts/{name}"), target.path("/etc/raft"), dirs_exist_ok=True)


def test_hosts_join_by_their_own_names(env):
    """init --start and join write `listen` and say so. Later commands keep it, and a reinstalled first host still notices its cluster."""
    with FreshHosts(env) as hosts:
        first, second, third = debian_hosts(hosts, 3)
        output = first.expect(*START, "kv1")
        assert "listen = ::" in second.expect("join", first.invite()["token"], "kv2")
        assert "listen = ::" in output
        assert "listen" not in third.expect("join", first.invite()["token"])
        assert first.roles() == {1: "voter", 2: "voter", 3: "voter"}
        for host in (first, second, third):
            result = host.raftctl("init", "--from-cluster", patient=True)
            assert (result.returncode, result.stderr) == (0, ""), result
        assert [listen_settings(host) for host in (first, second, third)] == [{1: "::"}, {2: "::"}, {}]
        assert not first.changes(*START, "kv1")
        assert "no credentials are required" not in first.log("raft@1") + second.log("raft@2")

        first.run("systemctl", "stop", "raft@1")
        first.kill()
        first.install()
        first.fails(4, "probably reinstalled", "init", "--name", "shop", "--start", "kv1")


def test_own_names_on_hosts_without_ipv4(env):
    """The hosts have only IPv6 addresses, although their own names lead to 127.0.1.1."""
    with FreshHosts(env) as hosts:
        first, second = debian_hosts(hosts, 2, "fd00:9::")
        for host in (first, second):
            host.shell(f"ip -4 address flush dev eth0; ip address add fd00:9::{host.k}/64 dev eth0 nodad")
        first.expect(*START, "kv1")
        assert "has the data" in second.expect("join", first.invite()["token"], "kv2")


def test_own_names_without_tokens(env):
    """The files of init and init --add work on all hosts. Every host has a data directory for each id, which must not mislead raftctl."""
    with FreshHosts(env) as hosts:
        first, second, third = debian_hosts(hosts, 3)
        assert "listen = ::" in first.expect("init", "--name", "shop", "kv1", "kv2")
        assert "etc/raft/private/member-2.key" not in first.files()
        copy_files(first, "kv2", second)
        for host in (first, second):
            assert not host.changes("init", "--name", "shop", "kv1", "kv2")
            host.run("systemctl", "start", f"raft@{host.k}")
        wait_for(lambda: first.raftctl("invite", "--list").returncode == 0, "the cluster", interval=0.2)

        assert "listen = ::" in first.expect("init", "--add", "--id", 3, "kv3")
        copy_files(first, "kv3", third)
        third.run("systemctl", "start", "raft@3")
        first.expect("--timeout", 60000, "member", "add", 3, "tcp://kv3:7401", "tcp://kv3:7501")
        wait_for(lambda: first.roles().get(3) == "voter", "member 3 to vote", interval=0.2)


def test_which_names_open_a_member(env):
    """Only the host's own name does. Other names of the loopback interface stay private, and so do members that share a port there."""
    with FreshHosts(env) as hosts:
        host = hosts[1]
        write_hosts_file(host, "127.0.0.1 localhost.localdomain alias kv1.example.org", "::1 ip6-localhost", "127.0.1.1 debian",
                         "127.0.1.2 neighbour", "10.0.0.1 routed", "10.0.0.2 kv2")

        def init(host_name, *members):
            result = host.run("unshare", "--uts", "sh", "-ec", 'hostname "$0"; exec raftctl init --force "$@"', host_name, *members)
            assert result.returncode == 0, result
            return listen_settings(host)

        assert init("kv1", "kv1.example.org", "10.0.0.2") == {1: "::"}
        assert init("kv1", "debian", "debian", "kv2") == {1: "::", 2: "::", 3: "::"}
        for members in ("3", "localhost", "ip6-localhost", "alias", "127.0.1.1", "::1", "routed kv2", "debian neighbour", "debian localhost"):
            assert init("kv1", *members.split()) == {}, members
        assert init("localhost.localdomain", "localhost.localdomain") == {}
        assert init("routed", "routed") == {}


def test_a_port_that_is_taken_on_another_address(env):
    """A member that listens on all addresses needs its ports on all of them, which init --start checks before it changes a file."""
    with FreshHosts(env) as hosts:
        (first,) = debian_hosts(hosts, 1)
        with first.entered(), socket.create_server((first.address, 7501)):
            first.fails(2, "another process listens there", *START, "kv1")


@pytest.mark.faults
def test_a_member_that_listens_only_on_loopback(env):
    """raft.conf lacks `listen`, as after init of an older release. The commands on both hosts name the cause, and their advice works."""
    with FreshHosts(env) as hosts:
        first, second = debian_hosts(hosts, 2)
        first.expect("init", "--name", "shop", "kv1")
        edit_config(first, "listen = ::\n", "")
        result = first.raftctl(*START, "kv1")
        assert result.returncode == 0 and LOOPBACK_WARNING in result.stderr, result
        result = first.raftctl("invite", "--json")
        assert result.returncode == 0 and LOOPBACK_WARNING in result.stderr and "'listen = ::' to [member 1]" in result.stderr, result
        token = json.loads(result.stdout)["token"]
        gives_up(second, 3, "maps its own name to a loopback address", "join", token)

        edit_config(first, "[member 1]\n", "[member 1]\nlisten = ::\n")
        restart(first, "raft@1")
        wait_for(lambda: first.raftctl("invite", "--list").returncode == 0, "the member", interval=0.2)
        second.expect("join", token)

        # Without credentials, `listen` would open the store to everybody.
        edit_config(first, "listen = ::\n", "")
        edit_config(first, "name = shop\n", "name = shop\nkeyed_ports = none\n")
        result = first.raftctl("init", "--name", "shop", "kv1")
        assert (result.returncode, result.stderr) == (0, ""), result


def start_agent(host):
    host.path("/etc/hostname").write_text(f"kv{host.k}", encoding="ascii")
    host.path("/etc/raft/services").mkdir(exist_ok=True)
    restart(host, "raft-agent")
    wait_for(lambda: host.raftctl("service", "list").returncode == 0, "the agent", interval=0.1)


def health_warnings(host):
    """Returns the checks of the agent that warn. The host must become healthy despite them."""
    wait_for(lambda: host.raftctl("health").returncode == 0, "a healthy host", interval=0.2)
    return [warning["check"] for warning in json.loads(host.expect("health", "--json")).get("agent_warnings", [])]


def published_addresses(host):
    return [instance["address"] for instance in json.loads(host.expect("service", "list", "--json"))["instances"]]


def test_the_first_hosts_agent_has_a_loopback_address(env):
    """`service add` and `health` warn for as long as the second host gets that address. The manual's advice ends both."""
    with FreshHosts(env) as hosts:
        first, second = debian_hosts(hosts, 2)
        first.expect(*START, "kv1")
        start_agent(first)
        result = first.raftctl("service", "add", "web")
        assert result.returncode == 0 and AGENT_WARNING in result.stderr and "--address" in result.stderr, result

        second.expect("join", first.invite()["token"], "kv2")
        start_agent(second)
        wait_for(lambda: published_addresses(second) == ["127.0.0.1"], "the instance to be published", interval=0.1)
        assert health_warnings(first) == ["address"] and AGENT_WARNING in first.expect("health")
        edit_config(first, "listen = ::\n", "")
        assert health_warnings(first) == ["address"], "health also knows the members that raft.conf lacks"

        first.expect("init", "--from-cluster")
        start_agent(first)
        wait_for(lambda: published_addresses(second) == [first.address], "the host's address to be published", interval=0.1)
        assert health_warnings(first) == []
