"""Runs the steps of the installation page on fresh hosts, and compares their output with what that page and the README show."""

import re
import shutil

import manual
from cluster import wait_for
from namespaces.terminal import terminal
from namespaces.fresh_hosts import FreshHosts
from namespaces.hosts import need_programs
from shown_output import expect_shown, wait_shown

PUBLIC_SUBNET = "203.0.113"


def status_as_leader(host):
    """Returns the output of `raftctl status`. On a slow machine, an election may have moved the leadership, and the uptime may have reached minutes."""
    host.raftctl("transfer", host.k)
    return re.sub(r"\b\d+m(\d\ds)\b", r"\1", host.raftctl("status").stdout)


def test_three_hosts_print_what_the_manual_shows(env):
    """The commands that start a cluster and add hosts print what the installation page shows, and `status` prints what the README shows."""
    with FreshHosts(env) as hosts:
        first = hosts[1]
        [init] = manual.commands("installation", "Start a cluster on several hosts")
        invite, join, list_members = manual.commands("installation", "Add a host with a token")
        expect_shown("installation-version", terminal(first, "raftctl --version"))
        expect_shown("installation-init", terminal(first, init))
        invitation = terminal(first, invite)
        expect_shown("installation-invite", invitation)
        expect_shown("installation-join-second", terminal(hosts[2], invitation.splitlines()[-1]))
        expect_shown("installation-join-third", terminal(hosts[3], join.replace("TOKEN", first.invite()["token"])))
        wait_shown("installation-members", lambda: terminal(first, list_members))
        wait_shown("readme-status", lambda: status_as_leader(first))
        expect_shown("installation-join-client", terminal(hosts[9], first.expect("invite", "--client")))


def put_behind_nat(host):
    """The host translates the public addresses in its own packets. The route only lets those packets reach the translation."""
    rules = "".join(f"ip daddr {PUBLIC_SUBNET}.{k} dnat to 10.0.0.{k}; " for k in (1, 2, 3, 4))
    host.shell(f"ip route add {PUBLIC_SUBNET}.0/24 dev eth0")
    host.shell(f"nft 'table ip nat {{ chain output {{ type nat hook output priority -100; {rules}}}; }}'")
    for folder in host.path("/var/lib/raft").iterdir():
        if folder.name != str(host.k):
            folder.rmdir()


def run_with_copies(hosts, script):
    """Runs the lines on the first host. The hosts have no SSH, so scp is emulated."""
    for line in script.splitlines():
        if copy := re.fullmatch(r"scp -rp (\S+)/\* root@\S+\.(\d):(\S+)", line):
            shutil.copytree(hosts[1].path(copy[1]), hosts[int(copy[2])].path(copy[3]), dirs_exist_ok=True)
        else:
            terminal(hosts[1], line)


def test_the_steps_for_hosts_behind_nat(env):
    """The manual's steps start a cluster behind NAT and add a member to it. A client host joins that cluster with a token."""
    need_programs("nft")
    with FreshHosts(env) as hosts:
        for k in (1, 2, 3, 4, 9):
            put_behind_nat(hosts[k])
        first = hosts[1]
        first.fails(2, "this host does not have the address", "init", "--name", "shop", "--start", f"{PUBLIC_SUBNET}.1")
        init, copy, start, list_members = manual.blocks(manual.section("installation", "Start a cluster behind NAT"))
        expect_shown("installation-nat-init", terminal(first, init))
        run_with_copies(hosts, copy)
        for k in (1, 2, 3):
            terminal(hosts[k], re.sub(r"(member |10\.0\.0\.|raft@)1", rf"\g<1>{k}", start))
        wait_shown("installation-nat-members", lambda: first.run("sh", "-c", list_members).stdout)
        wait_for(lambda: first.raftctl("invite", "--list").returncode == 0, 60, "the list of credentials to be in the log", interval=0.2)

        generate, start, add, from_cluster = manual.blocks(manual.section("installation", "Add a member behind NAT"))
        run_with_copies(hosts, generate)
        terminal(hosts[4], start)
        expect_shown("installation-nat-added", terminal(first, add.replace("raftctl", "raftctl --timeout 60000")))
        wait_for(lambda: first.roles().get(4) == "voter", 60, "member 4 to vote", interval=0.2)
        for k in (1, 2, 3, 4):
            terminal(hosts[k], from_cluster)
            assert f"[member {k}]\nlisten = 10.0.0.{k}\n" in hosts[k].path("/etc/raft/raft.conf").read_text(encoding="utf-8")

        hosts[9].expect("join", first.invite("--client")["token"])
        wait_for(lambda: hosts[9].ask("put", "key", "value")[0] == b"OK", 60, "a write on the client host")
