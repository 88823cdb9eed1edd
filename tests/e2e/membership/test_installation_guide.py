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
        expect_shown("installation-init", terminal(first, init))
        invitation = terminal(first, invite)
        expect_shown("installation-invite", invitation)
        expect_shown("installation-join-second", terminal(hosts[2], invitation.splitlines()[-1]))
        expect_shown("installation-join-third", terminal(hosts[3], join.replace("TOKEN", first.invite()["token"])))
        wait_shown("installation-members", lambda: terminal(first, list_members))
        wait_shown("readme-status", lambda: status_as_leader(first))
        expect_shown("installation-join-client", terminal(hosts[9], first.expect("invite", "--client")))


def put_behind_nat(host):
    """The host translates the public addresses in its own packets. The route only lets those packets reach the translation.
    The public address 5 leads to host 4, but only its peer port is forwarded."""
    rules = "".join(f"ip daddr {PUBLIC_SUBNET}.{k} dnat to 10.0.0.{k}; " for k in (1, 2, 3, 4))
    rules += f"ip daddr {PUBLIC_SUBNET}.5 tcp dport 7401 dnat to 10.0.0.4; ip daddr {PUBLIC_SUBNET}.5 dnat to 10.0.0.9; "
    host.shell(f"ip route add {PUBLIC_SUBNET}.0/24 dev eth0")
    host.shell(f"nft 'table ip nat {{ chain output {{ type nat hook output priority -100; {rules}}}; }}'")
    for folder in host.path("/var/lib/raft").iterdir():
        if folder.name != str(host.k):
            folder.rmdir()


def listen_lines(host):
    return re.findall(r"(?m)^\[member (\d+)\]\nlisten = (.*)$", host.path("/etc/raft/raft.conf").read_text(encoding="utf-8"))


def test_the_steps_for_hosts_behind_nat(env):
    """init --start and join accept a public address that leads back to their host, and no other. A repeated init creates no second cluster."""
    need_programs("nft")
    with FreshHosts(env) as hosts:
        for k in (1, 2, 3, 4, 9):
            put_behind_nat(hosts[k])
        first, fourth = hosts[1], hosts[4]
        init, join = manual.commands("special-setups", "Hosts behind NAT")
        first.fails(2, "does not come back to it: Connection refused", "init", "--name", "shop", "--start", f"{PUBLIC_SUBNET}.2")
        expect_shown("installation-nat-init", terminal(first, init))
        terminal(hosts[2], join.replace("TOKEN", first.invite()["token"]))
        hosts[3].expect("join", first.invite()["token"], f"{PUBLIC_SUBNET}.3")
        assert first.roles() == {1: "voter", 2: "voter", 3: "voter"}

        token = first.invite()["token"]
        fourth.fails(2, "another host or port accepts it", "join", token, f"{PUBLIC_SUBNET}.2")
        fourth.fails(2, "a connection to port 7501 there does not come back", "join", token, f"{PUBLIC_SUBNET}.5")
        # A host without hairpin NAT can redirect its own connections. The other hosts do not arrive at that loopback address.
        fourth.shell(f"nft insert rule ip nat output ip daddr {PUBLIC_SUBNET}.4 redirect")
        fourth.expect("join", token, f"{PUBLIC_SUBNET}.4")
        assert not fourth.changes("join", token, f"{PUBLIC_SUBNET}.4") and first.roles()[4] == "voter"
        assert [listen_lines(hosts[k]) for k in (1, 2, 3)] == [[(str(k), f"10.0.0.{k}")] for k in (1, 2, 3)]
        assert listen_lines(fourth) in ([("4", "::")], [("4", "0.0.0.0")])

        hosts[9].expect("join", first.invite("--client")["token"])
        wait_for(lambda: hosts[9].ask("put", "key", "value")[0] == b"OK", "a write on the client host")

        assert not first.changes(*init.split()[1:])
        terminal(first, "systemctl stop raft@1")
        first.kill()
        shutil.rmtree(first.path("/var/lib/raft/1"))
        files = first.files()
        result = first.raftctl(*init.split()[1:], "--force", "--ignore-peers", "--timeout", 1000)
        assert result.returncode != 0 and first.files() == files, result


def test_generated_files_for_hosts_behind_nat(env):
    """init without --start writes the files for a public address, and its member runs once it has `listen`."""
    need_programs("nft")
    with FreshHosts(env) as hosts:
        first = hosts[1]
        put_behind_nat(first)
        first.expect("init", "--name", "shop", f"{PUBLIC_SUBNET}.1")
        terminal(first, f"""cp -rp /etc/raft/hosts/{PUBLIC_SUBNET}.1/* /etc/raft/
                            sed -i '/^\\[member 1\\]/a listen = 10.0.0.1' /etc/raft/raft.conf
                            systemctl enable --now raft-bridge.socket raft@1""")
        wait_for(lambda: first.raftctl("invite", "--list").returncode == 0, "the list of credentials to be in the log", interval=0.2)
        first.expect("init", "--add", "--id", 2, f"{PUBLIC_SUBNET}.2")
        assert first.path(f"/etc/raft/hosts/{PUBLIC_SUBNET}.2/private/member-2.key").exists()
