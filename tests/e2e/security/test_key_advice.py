"""Follows the advice with which `raftctl key` and `init` reject a change of credentials, or comment on one."""

import json
import shutil

import manual
import pytest
from cluster import wait_for
from namespaces.advice import advice, copy_files, join, public_key, wait_reading, wait_ready
from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import terminal
from operating.keyed_cluster import pad_list

pytestmark = pytest.mark.expensive
CONFIG, AUTHORIZED, PRIVATE = "/etc/raft/raft.conf", "/etc/raft/authorized_keys", "/etc/raft/private"


@pytest.fixture
def hosts(env):
    with FreshHosts(env) as fresh:
        yield fresh


def roles_of(host, key):
    return [line["role"] for line in host.keys() if line["key"] == key]


def test_rejected_changes_of_the_list(hosts):
    """A client host loses its access and gets it back, although each command is rejected at first."""
    first, client = hosts.form(1), join(hosts, 9, "--client")
    first.expect("put", "k", "v")
    key = public_key(client, "bridge.key")
    advice(client, f"raftctl key remove {key}", "on the host of a member")
    terminal(first, f"{advice(first, 'raftctl key adopt 1', 'raftctl key remove')} {key}")
    advice(client, "raftctl get k", "does not accept")
    advice(first, f"raftctl key add operator {key} {key}", "Write the address of the host in its place")
    first.expect("key", "add", "operator", key, client.address)
    add = f"raftctl key add client {key} {client.address}"
    advice(first, add, "another role. Remove it first")
    first.expect("key", "remove", key)
    # A file that is a mount point cannot be replaced.
    save = advice(first, f"mount --bind {AUTHORIZED} {AUTHORIZED}; {add}; umount {AUTHORIZED}", "(?<=Later, run ')[^']+")
    terminal(first, f"{save}; grep -F {key} {AUTHORIZED}")
    assert roles_of(first, key) == ["client"]
    wait_reading(client, "k", "v")


def test_a_full_list(hosts):
    """A key can still be removed, which makes space for another."""
    first = hosts[1]
    first.expect("init", "--name", "shop", first.address)
    entry = f"client $(head -c 32 /dev/urandom | base64) {'n' * 100}"
    # About 865 such keys fit. The cluster starts with most of them, because a command for each would take minutes on a busy machine.
    terminal(first, f"for k in $(seq 855); do echo {entry}; done >>{AUTHORIZED}; systemctl start raft@1")
    wait_ready(first, 1)
    wait_for(lambda: json.loads(first.expect("key", "show", "--json"))["in_log"], "the list to move into the log")
    add = f"raftctl key add {entry} on {'h' * 100}"
    assert any("Remove keys" in terminal(first, add, status=None) for _ in range(20))
    first.expect("key", "remove", next(line["key"] for line in first.keys() if line["host"].startswith("hh")))
    terminal(first, add)


def test_commands_on_the_wrong_host(hosts):
    """Each command succeeds on the host to which the message refers."""
    first, second = hosts.form(2), hosts[2]
    advice(first, "raftctl key new member 2", "Run the command on its host")
    second.expect("key", "new", "member", 2)
    add = "raftctl init --add --id 3 10.0.0.3"
    advice(second, f"cp {PRIVATE}/bridge.key {PRIVATE}/cluster.key; {add}", "on a host that has the right key")
    for command in (add, "raftctl key new cluster"):
        advice(second, f"rm -f {PRIVATE}/cluster.key; {command}", "on a host that has it")
        terminal(first, command)
    assert roles_of(first, public_key(first, "cluster.key.new")) == ["cluster"]
    copy_files(first, hosts[3])
    terminal(hosts[3], "systemctl start raft@3; raftctl member add 3 tcp://10.0.0.3:7401 tcp://10.0.0.3:7501")
    wait_ready(first, 3)
    remove = advice(first, "raftctl member remove 2 --keep-credentials 2>&-; raftctl key new member 2", "(?<=first run: ).*")
    terminal(first, f"{remove}; raftctl key new member 2")
    assert roles_of(first, public_key(first, "member-2.key")) == ["member"] and not roles_of(first, public_key(second, "member-2.key"))


def test_files_that_can_be_deleted(hosts):
    """Host 9 sets up two clusters in turn, and host 8 becomes a client. All hosts work without the files that the messages name."""
    first, admin, client = hosts[1], hosts[9], hosts[8]
    for host in (first, admin):
        terminal(host, f"umask 077; echo password-of-host-{host.k} >{PRIVATE}/redis.password")
    admin.expect("init", "--name", "former", admin.address)
    init = "raftctl init --force --name shop 10.0.0.1"
    advice(admin, f"cp {PRIVATE}/cluster.key {PRIVATE}/cluster.key.old; {init}", "Move one of them away")
    terminal(admin, f"mv {PRIVATE}/cluster.key.old .; {init} 2>notes")
    for pattern in (r"\S+(?=\. Delete it)", r"\S+(?= has this host's Redis password)"):
        terminal(admin, f"rm {advice(admin, 'cat notes', pattern)}")
    copy_files(admin, first)
    terminal(first, f"grep host-1 {PRIVATE}/redis.password; systemctl start raft@1")
    wait_ready(admin, 1)
    terminal(first, "raftctl put k v; raftctl init --add 10.0.0.8")
    copy_files(first, client)
    terminal(client, rf"cd {PRIVATE}; rm $(raftctl key show | grep 'can be deleted' | grep -o '[a-z0-9-]*\.key'); systemctl start raft-bridge")
    wait_reading(client, "k", "v")


@pytest.mark.elections
def test_a_list_that_is_not_in_the_log(hosts):
    """While each member uses its own authorized_keys, a change from a host with outdated files loses no other key."""
    first, second = hosts[1], hosts[2]
    first.expect("init", "--name", "shop", *(hosts[k].address for k in (1, 2, 3)))
    for k in (2, 3):
        copy_files(first, hosts[k])
    for k in (1, 2, 3):
        pad_list(hosts[k].path(AUTHORIZED))
        terminal(hosts[k], f"touch -d yesterday {AUTHORIZED}; systemctl start raft@{k}")
    wait_for(lambda: first.raftctl("health").returncode == 0, "three members", interval=0.2)
    keys = [public_key(hosts[9], name) for name in ("bridge.key", "operator.key")]
    terminal(first, f"raftctl key add client {keys[0]} one; raftctl reload --id 1")
    add = f"raftctl key add client {keys[1]} two"
    terminal(hosts[3], f"{add} {advice(hosts[3], add, '--force')}; grep -F {keys[1]} {AUTHORIZED}")
    advice(second, add, "member 1 has a newer one.*Copy the file")
    shutil.copy(first.path(AUTHORIZED), second.path(AUTHORIZED))
    terminal(second, add)
    remove = "raftctl key remove member 3"
    second.expect("member", "remove", 3, "--keep-credentials")
    for k in (1, 2, 3):
        hosts[k].kill()  # A running member would tell raftctl that member 3 has left.
    terminal(second, "raftctl init --from-cluster", status=3)
    terminal(second, f"{remove} {advice(second, remove, '(?<=has left the cluster, add )--force')}")
    assert [roles_of(second, key) for key in (*keys, public_key(hosts[3], "member-3.key"))] == [["client"], ["client"], []]


def test_an_open_port_is_secured(hosts):
    """After the steps of "Ports without credentials", only hosts with a credential can read."""
    first, stranger = hosts[1], hosts[9]
    terminal(first, rf"raftctl init --name shop 10.0.0.1; sed -i '/^\[cluster\]/a keyed_ports = none' {CONFIG}; systemctl start raft@1")
    wait_ready(first, 1)
    shutil.copy(first.path(CONFIG), stranger.path(CONFIG))
    terminal(stranger, f"rm -r {AUTHORIZED} {PRIVATE}; raftctl put k v")
    assert "delete that setting on every host" in manual.section("security", "Ports without credentials")
    terminal(first, f"sed -i /^keyed_ports/d {CONFIG}; systemctl restart raft@1; systemctl restart raft-bridge")
    wait_reading(first, "k", "v")
    terminal(stranger, "raftctl get k", status=3)
