"""Follows the manual's procedures for members and credentials on hosts that joined with tokens, and compares what the commands print."""

import manual
import pytest
from cluster import wait_for
from environment import SLOW_ELECTIONS
from manual import block
from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import terminal
from shown_output import expect_shown, wait_shown


def wait_healthy(host):
    wait_for(lambda: host.raftctl("health").returncode == 0, "all members to be ready", interval=0.2)


def test_a_member_is_removed(env):
    """After the steps of "Remove a member", the cluster has the other three voters, and the member's host still serves clients."""
    remove, disable, members = manual.commands("operations", "Remove a member")
    with FreshHosts(env) as hosts:
        first = hosts.form(4)
        first.fails(2, "add --revoke-credentials", "member", "remove", 3)
        hosts[3].fails(2, "on another member's host", *remove.split()[1:])
        assert 3 in first.roles()
        # Standard error is left out, because it names any member that is slow to get the new list.
        expect_shown("operations-member-removed", terminal(first, f"{remove} 2>/dev/null"))
        terminal(hosts[3], disable)
        assert [key["role"] for key in first.keys() if key["host"] == hosts[3].address] == ["client"]
        wait_shown("operations-member-list", lambda: terminal(first, members))
        assert first.roles() == dict.fromkeys((1, 2, 4), "voter")
        assert hosts[3].ask("put", "still", "served")[0] == b"OK"


@pytest.mark.elections
def test_a_disk_is_replaced(env):
    """After the steps of "Replace a lost disk", the emptied member has the data again."""
    stop, rejoin, health = manual.commands("operations", "Replace a lost disk")
    with FreshHosts(env, timing=SLOW_ELECTIONS) as hosts:
        hosts.form(3).expect("put", "kept", "yes")
        terminal(hosts[3], f"{stop}\nrm -r /var/lib/raft/3")
        rejoined = terminal(hosts[3], rejoin, typed="y\n")
        wait_healthy(hosts[3])
        expect_shown("operations-disk-replaced", rejoined + terminal(hosts[3], health, status=None))
        assert hosts[3].expect("get", "-s", "--id", 3, "kept") == "yes"


@pytest.mark.elections
def test_a_host_gets_a_new_address(env):
    """After the steps of "Change the address of a host", all members are ready."""
    move, update = manual.commands("operations", "Change the address of a host")[:2]
    with FreshHosts(env, timing=SLOW_ELECTIONS) as hosts:
        first = hosts.form(3)
        terminal(first, update)
        hosts[3].set_address("10.0.0.13")
        expect_shown("operations-member-moved", terminal(first, move))
        expect_shown("operations-address-updated", terminal(first, update))
        for k in (2, 3):
            terminal(hosts[k], update)
        terminal(hosts[3], "systemctl stop raft@3; systemctl start raft@3")
        wait_healthy(first)


@pytest.mark.elections
@pytest.mark.expensive
@pytest.mark.parametrize("n", [3, 5])
def test_two_hosts_exchange_their_addresses(env, n):
    """Of three members, a moved one leads. Of five, the others are a quorum. The error names the detour, and the manual's moves work."""
    moves = manual.commands("special-setups", "Change the addresses of several hosts at once")
    with FreshHosts(env) as hosts:
        first = hosts.form(n)
        for step in ("raftctl init --from-cluster", "systemctl stop 'raft@*'"):
            for host in hosts.all.values():
                terminal(host, step)
        hosts[2].set_address("10.0.0.3")
        hosts[3].set_address("10.0.0.2")
        for host in hosts.all.values():
            host.shell("ip neighbour flush all")
            terminal(host, f"sed -i 's/10.0.0.2:/10.0.0.3:/; t; s/10.0.0.3:/10.0.0.2:/' /etc/raft/raft.conf; systemctl start raft@{host.k}")
        wait_for(lambda: "unused address" in terminal(first, moves[-1], status=None), "a leader that rejects the direct move")
        for move in moves:
            terminal(first, move)
        for host in hosts.all.values():
            terminal(host, "systemctl restart raft-bridge")
        wait_healthy(first)
        assert "2      voter    tcp://10.0.0.3:7401" in first.expect("member", "list")


def test_credentials_of_a_client_host(env):
    """A client host gets a new key and an operator, and then loses its access. test_access.py checks which keys work after such steps."""
    with FreshHosts(env) as hosts:
        first, client = hosts.form(1), hosts[9]
        wait_shown("security-key-show", lambda: terminal(first, block("security", "Credentials (access keys)", "key show")))
        client.expect("join", first.invite("--client")["token"])
        expect_shown("security-key-new", terminal(client, manual.commands("security", "Rotate a credential")[0]))
        expect_shown("security-new-operator", terminal(client, block("security", "Let an operator in from another computer", "key new")))
        expect_shown("security-revoked", terminal(first, block("security", "Revoke access", "key remove")))
        assert client.address not in first.expect("key", "show")
