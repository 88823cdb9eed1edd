"""After `raftctl key remove HOST`, the host reads nothing more, however it came by its credentials.

Each way is a sequence of functions that give host 9 its credentials. Host 1 has a member, and host 8 is a client host that must keep its access."""

import re

import manual
import pytest
from namespaces.advice import copy_files, follow_key_steps, printed_commands, read_through_bridge, wait_reading
from namespaces.fresh_hosts import FreshHosts
from namespaces.hosts import need_programs
from namespaces.terminal import terminal
from variants import variants

FAILED = 4
# The first command is enough, it warns of keys that may be the host's, or it fails because it has seen the host use another key.
PLAIN_OK, WARNS, FAILS = "plain OK", "warns", "fails"


def token(hosts, *name):
    hosts[9].expect("join", "--force", hosts[1].invite("--client")["token"], *name)


def token_with_a_name(hosts):
    token(hosts, "web1")


def copied_files(hosts):
    hosts[1].expect("init", "--add", hosts[9].address)
    copy_files(hosts[1], hosts[9])
    terminal(hosts[9], "systemctl restart raft-bridge")


def member(hosts):
    hosts[9].expect("join", "--force", hosts[1].invite()["token"])


def retired(hosts):
    hosts[1].expect("member", "remove", 2, "--keep-credentials")


def rotation(hosts, names=""):
    follow_key_steps(hosts, hosts[9], terminal(hosts[9], f"raftctl key new bridge {names}"))


def operator(hosts):
    follow_key_steps(hosts, hosts[9], hosts[9].expect("key", "new", "operator", "alice"))


def lost_key(hosts, names=""):
    """The lost key stays on the host under another name, so that the test tries it, too."""
    terminal(hosts[9], "mv /etc/raft/private/bridge.key /etc/raft/lost.key")
    rotation(hosts, names)


def lost_key_under_the_host_name(hosts):
    """The new key is recorded under the host's name instead of its address, as in the lists of older clusters."""
    lost_key(hosts, "$(uname -n) on $(uname -n)")


def revoked(hosts):
    hosts[1].expect("key", "remove", hosts[9].address)


def added_again(hosts, name="10.0.0.9"):
    advice = re.search(r"raftctl key add .*", hosts[9].raftctl("get", "password").stderr)[0]
    terminal(hosts[1], advice.replace("ADDRESS", name))


def added_without_a_name(hosts):
    added_again(hosts, "")


def new_address(hosts):
    hosts[9].address = "10.0.0.19"
    hosts[9].set_address(hosts[9].address)
    terminal(hosts[9], "systemctl restart raft-bridge")
    wait_reading(hosts[9], "password", "old")


def restore(hosts, before_it="true"):
    terminal(hosts[1], manual.agreeing(["raftctl backup saved", "systemctl stop 'raft@*'", before_it, "raftctl restore saved"]))


def restore_without_data(hosts):
    restore(hosts, "rm -r /var/lib/raft/1/*")


def revoked_bridge_key(hosts):
    hosts[1].expect("key", "remove", re.search(r"^bridge.key +(\S+)", hosts[9].expect("key", "show"), re.M)[1])


def token_behind_nat(hosts):
    """The members see another address than the one that the list records, as they do behind NAT."""
    hosts[9].address = "192.168.0.9"
    token(hosts, hosts[9].address)


def restart(hosts):
    """The member forgets from where the keys were used."""
    terminal(hosts[1], "systemctl restart raft@1")
    wait_reading(hosts[1], "password", "old")


def switched_off(hosts):
    wait_reading(hosts[9], "password", "old")
    hosts[9].kill()
    restart(hosts)


# CI runs every third way.
WAYS = [
    (PLAIN_OK, token),
    (PLAIN_OK, copied_files),
    (PLAIN_OK, token, copied_files),
    (PLAIN_OK, token, rotation, operator),
    (PLAIN_OK, token, lost_key),
    (PLAIN_OK, token, revoked, rotation),
    (PLAIN_OK, token, revoked, added_again),
    (PLAIN_OK, token, member, retired),
    (PLAIN_OK, member, lost_key, retired),
    (PLAIN_OK, token, lost_key, operator, restore),
    (PLAIN_OK, token, lost_key, operator, restore_without_data),
    (FAILS, token, new_address),
    (FAILS, token, operator, new_address, lost_key),
    (FAILS, token, new_address, lost_key),
    (FAILS, member, retired, new_address),
    (FAILS, token_with_a_name, lost_key),
    (FAILS, token, revoked, added_without_a_name),
    (FAILS, token, lost_key_under_the_host_name),
    (WARNS, token, lost_key, switched_off),
    (WARNS, token, operator, new_address, revoked_bridge_key, rotation),
    (WARNS, token_behind_nat, lost_key_under_the_host_name, restart),
    (WARNS, token, lost_key_under_the_host_name, switched_off),
]


def prepare(hosts, steps):
    first = hosts.form(1)
    terminal(hosts[9], "sed -i 's/^#request_timeout_ms.*/request_timeout_ms = 1000/' /etc/raft/raft.conf")  # A revoked bridge fails sooner.
    first.expect("put", "password", "old")
    hosts[8].expect("join", first.invite("--client")["token"])
    for step in steps:
        step(hosts)
    if steps[-1] is not switched_off:
        wait_reading(hosts[9], "password", "old")


def own_keys(host):
    """Returns the public keys with which `raftctl key show` ends."""
    return re.findall(r"^\S+\.key +(\S+)", host.expect("key", "show"), re.M)


def follow_warning(hosts, said):
    """Runs every printed command. Of the keys without a command, it revokes those that the other hosts do not show as their own."""
    for command in printed_commands(said):
        terminal(hosts[1], command)
    for key in re.findall(r"^  (\S+)  # ", said, re.M):
        if key not in own_keys(hosts[1]) + own_keys(hosts[8]):
            hosts[1].expect("key", "remove", key)


def revoke(hosts, name):
    """Revokes a host, and follows the warning. Returns the outcome of the first command."""
    result = hosts[1].raftctl("key", "remove", name)
    assert result.returncode in (0, FAILED), result
    follow_warning(hosts, result.stderr)
    return FAILS if result.returncode == FAILED else WARNS if "warning" in result.stderr else PLAIN_OK


def expect_locked_out(hosts):
    host = hosts[9]
    hosts[1].expect("put", "password", "new")
    wait_reading(hosts[8], "password", "new")
    files = [f"/{path.relative_to(host.root)}" for path in host.path("/etc/raft").rglob("*.key")]
    assert "/etc/raft/private/bridge.key" in files
    for file in files:
        result = host.raftctl("--key", file, "--id", 1, "get", "-s", "password")
        assert result.stdout == "" and re.search("does not accept|there is no key", result.stderr), result
    assert read_through_bridge(host, "password") == ""


@pytest.mark.parametrize("way", variants(WAYS, in_ci=WAYS[::3]), ids=lambda way: "-".join(step.__name__ for step in way[1:]))
def test_a_revoked_host_reads_nothing(env, way):
    """No private key on the host works after the command, and after the steps that its warning asks for."""
    outcome, *steps = way
    with FreshHosts(env) as hosts:
        prepare(hosts, steps)
        assert revoke(hosts, hosts[9].address) == outcome
        expect_locked_out(hosts)


@pytest.mark.parametrize("name, steps", [("web1", (token_with_a_name, lost_key)), ("10.0.0.9", (token, new_address, lost_key))], ids=["name", "old-address"])
def test_another_name_of_the_host_gets_a_warning(env, name, steps):
    """The host's new key is recorded under its present address, and raftctl finds it because both keys have connected from there."""
    with FreshHosts(env) as hosts:
        prepare(hosts, steps)
        assert revoke(hosts, name) == WARNS
        expect_locked_out(hosts)


def test_an_unconfirmed_host_is_no_plain_ok(env):
    """The keys that are recorded under a name or an address may not be those of the host that has it now."""
    with FreshHosts(env) as hosts:
        prepare(hosts, (token_with_a_name, lost_key, switched_off, new_address))
        for name in ("web1", "10.0.0.9"):
            assert "cannot confirm" in hosts[1].raftctl("key", "remove", name).stderr
        expect_locked_out(hosts)


def test_a_host_with_the_same_name_keeps_its_access(env):
    """All hosts of this test have one host name, as hosts from one image may."""
    with FreshHosts(env) as hosts:
        prepare(hosts, (token, lost_key_under_the_host_name))
        follow_key_steps(hosts, hosts[8], terminal(hosts[8], "rm /etc/raft/private/bridge.key; raftctl key new bridge"))
        assert revoke(hosts, hosts[9].address) == FAILS
        expect_locked_out(hosts)


@pytest.mark.faults
def test_a_replaced_host_reads_nothing(env):
    """`invite --replace` names the remaining keys, too."""
    with FreshHosts(env) as hosts:
        prepare(hosts, (member, lost_key_under_the_host_name))
        hosts[9].kill("raft@2")
        follow_warning(hosts, terminal(hosts[1], "raftctl invite --replace 2"))
        expect_locked_out(hosts)


@pytest.mark.faults
def test_the_host_of_a_moved_member_is_not_revoked(env):
    """The member's keys are recorded under its old address, and work for as long as the member is in the cluster."""
    with FreshHosts(env) as hosts:
        prepare(hosts, (member, switched_off))
        hosts[1].expect("member", "move", 2, "tcp://10.0.0.19:7401", "tcp://10.0.0.19:7501")
        result = hosts[1].raftctl("key", "remove", "10.0.0.19")
        assert result.returncode == FAILED and "member key of 10.0.0.9" in result.stderr, result
        assert printed_commands(result.stderr) == []


def test_the_next_holder_of_an_address_keeps_its_access(env):
    """Host 8 joins at the address that host 9 has left. The keys of both are recorded under that address, but only one gets a command."""
    with FreshHosts(env) as hosts:
        prepare(hosts, (token, new_address))
        hosts[1].expect("key", "remove", hosts[8].address)
        hosts[8].address = "10.0.0.9"
        hosts[8].set_address(hosts[8].address)
        hosts[8].expect("join", "--force", hosts[1].invite("--client")["token"])
        result = hosts[1].raftctl("key", "remove", "10.0.0.19")
        (command,) = printed_commands(result.stderr)
        assert command.endswith("client key of 10.0.0.9, last used from 10.0.0.19")
        terminal(hosts[1], command)
        expect_locked_out(hosts)


def test_the_previous_holder_of_an_address_keeps_its_access(env):
    """Host 9 joins at the address that host 8 has left. "Revoke by public key" locks out only host 9."""
    with FreshHosts(env) as hosts:
        prepare(hosts, (token,))
        revoked(hosts)
        hosts[9].address, hosts[8].address = hosts[8].address, "10.0.0.18"
        for host in (hosts[8], hosts[9]):
            host.set_address(host.address)
        terminal(hosts[8], "systemctl restart raft-bridge")
        token(hosts)
        recorded = {key["key"] for key in hosts[1].keys() if key["host"] == hosts[9].address}
        (other,) = recorded - set(own_keys(hosts[8]))
        assert len(recorded) == 2
        terminal(hosts[1], manual.block("security", "Revoke by public key", "KEY").replace("KEY", other))
        expect_locked_out(hosts)


@pytest.mark.faults
def test_a_host_that_has_joined_by_name_gets_no_command(env):
    """`invite --replace` cannot tell where a key with a name belongs, so it lists the key without a command."""
    with FreshHosts(env) as hosts:
        prepare(hosts, (member,))
        hosts[7].expect("join", hosts[1].invite("--client")["token"], "web1")
        hosts[9].kill("raft@2")
        said = terminal(hosts[1], "raftctl invite --replace 2")
        assert "client key of web1" in said and printed_commands(said) == [], said


def test_hosts_behind_nat_keep_their_access(env):
    """The member sees all other hosts at one address, so it lists the keys of host 8, but prints no command for them."""
    need_programs("nft")
    with FreshHosts(env) as hosts:
        terminal(hosts[1], "nft 'table ip nat { chain input { type nat hook input priority 100; iifname != lo snat to 10.0.0.200; }; }'")
        prepare(hosts, (token,))
        wait_reading(hosts[8], "password", "old")
        said = hosts[1].raftctl("key", "remove", hosts[9].address).stderr
        assert "client key of 10.0.0.8" in said and printed_commands(said) == [], said
        expect_locked_out(hosts)
