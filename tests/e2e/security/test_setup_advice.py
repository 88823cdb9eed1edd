"""Follows the advice of `raftctl init`, `invite`, `join` and `key` in states that the ordinary procedures do not reach."""

import re
import shutil

import manual
import pytest
from cluster import wait_for
from namespaces.advice import advice, copy_files, follow_key_steps, join, printed_commands, public_key, wait_reading, wait_ready
from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import terminal

pytestmark = pytest.mark.expensive
LOST = "Replace a lost credential"
AUTHORIZED, CLUSTER_KEY = "/etc/raft/authorized_keys", "/etc/raft/private/cluster.key"


@pytest.fixture
def hosts(env):
    """Host 1 has the only voter, and host 9 is a client host."""
    with FreshHosts(env) as fresh:
        fresh.form(1).expect("put", "where", "shop")
        join(fresh, 9, "--client")
        yield fresh


def follow(host, script):
    """Runs the script, and then the commands that it prints."""
    terminal(host, "\n".join(printed_commands(terminal(host, script))))


def copy(source, target, *paths):
    for path in paths:
        shutil.copy(source.path(path), target.path(path))


@pytest.mark.parametrize("options, roles", [(["--client"], {"client"}), ([], {"client", "member", "operator"})], ids=["client", "member"])
def test_a_new_token_has_the_role_of_the_old_one(hosts, options, roles):
    """A client host does not become a member because its first token was rejected."""
    token = hosts[1].invite(*options)["token"]
    hosts[1].expect("invite", "--revoke", token)
    hosts[2].expect("join", "-", text=terminal(hosts[1], advice(hosts[2], f"raftctl join {token}", "raftctl invite[^']*")))
    assert {key["role"] for key in hosts[1].keys() if key["host"] == hosts[2].address} == roles


@pytest.mark.parametrize("damage, message", [(f"rm {AUTHORIZED}", LOST), (f"cp /etc/raft/private/bridge.key {CLUSTER_KEY}", "copy both files")],
                         ids=["authorized_keys", "cluster.key"])
def test_a_member_gets_the_files_of_another(hosts, damage, message):
    """The member starts again."""
    host = join(hosts, 2)
    advice(host, f"systemctl stop raft@2; {damage}; raftd --config /etc/raft/raft.conf --id 2", message)
    copy(hosts[1], host, AUTHORIZED, CLUSTER_KEY)
    terminal(host, "systemctl restart raft@2")
    wait_ready(host, 2)


def test_the_only_member_without_authorized_keys(hosts):
    """No command advises new credentials, and the client host keeps its access."""
    for command in ("key save", "invite", "init --add 10.0.0.8"):
        advice(hosts[1], f"rm -f {AUTHORIZED}; raftctl {command}", "Ports without credentials")
    terminal(hosts[1], manual.block("security", LOST, "key save"))
    for k in (1, 9):
        wait_reading(hosts[k], "where", "shop")


def test_the_steps_for_the_only_voters_key(hosts):
    """Every printed step succeeds, although no member runs."""
    follow(hosts[1], "systemctl stop raft@1; rm /etc/raft/private/member-1.key; raftctl key new --force member 1")
    wait_reading(hosts[9], "where", "shop")


def test_a_client_host_that_missed_a_rotation(hosts):
    """The host learns the new cluster key from a member's authorized_keys. An unfinished rotation can be withdrawn before that."""
    first, host = hosts[1], hosts[9]
    host.kill()
    first.expect("key", "new", "cluster")
    unused, old = public_key(first, "cluster.key.new"), public_key(first, "cluster.key")
    advice(first, f"rm {CLUSTER_KEY}.new; raftctl key new cluster", "remove the one that is not used")
    terminal(first, f"raftctl key remove {unused}; raftctl key new cluster; mv {CLUSTER_KEY}.new {CLUSTER_KEY}; systemctl restart raft@1")
    wait_ready(first, 1)
    terminal(first, f"raftctl key remove {old}; raftctl key save")
    copy(first, host, advice(host, "raftctl key save", r"(?<=copy )/\S+"))
    assert host.expect("get", "where") == "shop"


@pytest.mark.faults
def test_a_learner_that_missed_a_rotation(hosts):
    """The learner accepts the leader's new key."""
    first, host = hosts[1], join(hosts, 2)
    host.kill("raft@2")
    save = advice(first, "raftctl key new member 1", "raftctl key save")
    terminal(first, "cd /etc/raft/private; mv member-1.key.new member-1.key; systemctl restart raft@1")
    wait_ready(first, 1)
    terminal(host, "systemctl start raft@2")
    wait_for(lambda: "member 2: not ready" in host.raftctl("health").stdout, "the learner to start")
    terminal(host, f"{save}; kill -HUP $(cat /run/raft@2.pid)")
    wait_ready(host, 2)


@pytest.mark.faults
def test_a_revoked_host_is_sent_to_a_member(hosts):
    """The host can change only its own file, so it is advised neither --force nor a reload."""
    first, former = hosts[1], join(hosts, 2)
    terminal(first, "raftctl member remove 2 --keep-credentials; raftctl key remove 10.0.0.2; raftctl key remove 10.0.0.9")
    former.kill("raft@2")
    assert "--force" not in terminal(former, "raftctl key remove 10.0.0.9", status=3)
    follow_key_steps(hosts, former, former.expect("key", "new", "bridge").partition("unless it is revoked already")[0])
    add = f"raftctl key add client {public_key(hosts[9], 'bridge.key')} 10.0.0.9"
    advice(hosts[9], add, "on the host of a member")
    terminal(first, add)
    for k in (2, 9):
        wait_reading(hosts[k], "where", "shop")


@pytest.mark.faults
def test_force_does_not_fake_a_revocation(hosts):
    """The members would ignore a change of the file, so --force helps neither in a stopped cluster nor on a revoked host."""
    first, former = hosts[1], join(hosts, 2)
    terminal(first, "raftctl member remove 2 --keep-credentials; raftctl key remove 10.0.0.2")
    former.kill("raft@2")
    former.fails(3, "the members reject the keys of this host", "key", "remove", "--force", "10.0.0.9")
    terminal(first, "systemctl stop raft@1")
    first.fails(3, "the cluster must run", "key", "remove", "--force", "10.0.0.9")


@pytest.mark.elections
def test_a_revocation_after_a_recovery(hosts):
    """The recovered cluster locks out a client host, and the host of a lost member."""
    for k in (2, 3):
        join(hosts, k)
    for k in (1, 2, 3):
        hosts[k].kill("raft@*")
    terminal(hosts[1], manual.agreeing(["raftctl recover"]))
    for host in (hosts[9], hosts[2]):
        assert host.expect("get", "where") == "shop"
        hosts[1].expect("key", "remove", host.address)
        advice(host, "raftctl get where", "does not accept")


def test_the_undo_of_new_credentials(hosts):
    """The undo works as long as no member has used the new credentials, and the client host then keeps its access."""
    first = hosts[1]
    replace = advice(first, "raftctl init --force --name shop 10.0.0.1", "raftctl init --keys.*")
    undo = terminal(first, f"systemctl stop raft@1; {replace}").partition("To undo")[2]
    assert "Do not undo new credentials once a member has used them" in undo
    terminal(first, "\n".join([*printed_commands(undo), "systemctl start raft@1"]))
    wait_ready(first, 1)
    wait_reading(hosts[9], "where", "shop")


def test_a_new_cluster_on_a_members_host(hosts):
    """--force alone would fail, because the old member has the ports and the directory."""
    init = "raftctl init --name other --start --ignore-peers 10.0.0.1"
    advice(hosts[1], init, "stop it, move its data aside, and add --force")
    advice(hosts[1], f"{init} --force", "Stop its member, and move it aside")
    terminal(hosts[1], f"systemctl stop raft@1; mv /var/lib/raft/1/* $(mktemp -dp .); {init} --force; raftctl put where other")
    wait_reading(hosts[1], "where", "other")


def test_files_that_were_generated_before(hosts):
    """The new host works with the files of the repeated command."""
    add = "raftctl init --add 10.0.0.8"
    advice(hosts[9], add, "on the host of a member")
    terminal(hosts[1], f"{add} {advice(hosts[1], f'{add}; {add}', '--force')}")
    copy_files(hosts[1], hosts[8])
    assert hosts[8].expect("get", "where") == "shop"


def test_a_member_that_was_removed_by_somebody_else(hosts):
    """Its host returns with a new id, as "After a credential was stolen" says."""
    host = join(hosts, 2)
    invite = re.search(r"`(raftctl invite --replace) N`", manual.section("security", "After a credential was stolen"))[1]
    host.expect("join", "-", text=terminal(hosts[1], f"raftctl member remove 2 --keep-credentials; {invite} 2"))
    wait_ready(host, 3)
