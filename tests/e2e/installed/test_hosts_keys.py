"""Tests credentials on three hosts with their own systemd: adding keys to a running cluster, replacing keys, and encrypting them."""

import json

import pytest
import manual
from cluster import wait_for
from booted.booted_hosts import carry_out, healthy, on_each, shows_journals
from booted.installed_package import Load

pytestmark = [pytest.mark.expensive, pytest.mark.xdist_group("hosts_keys")]


def accepted_keys(host):
    return frozenset(entry["key"] for entry in json.loads(host.raftctl("key", "show", "--json"))["authorized"])


def listening_ports(host):
    sockets = [line.split() for line in host.run("cat", "/proc/net/tcp", "/proc/net/tcp6").stdout.splitlines()]
    return {int(fields[1].rsplit(":", 1)[1], 16) for fields in sockets if fields[3] == "0A"}


@shows_journals
def test_each_key_is_replaced_under_load(env):
    """No request fails while the keys of a bridge, an operator, a member and the cluster are replaced with `raftctl key new`."""
    hosts = healthy()
    # Clients of the first host may have to reconnect, because its bridge gets a new key.
    with Load(hosts[0], may_reconnect=True) as first, Load(hosts[1]) as second:
        for words in (["bridge"], ["operator"], ["member", "1"], ["cluster"]):
            before = accepted_keys(hosts[0])
            carry_out(hosts, hosts[0].raftctl("key", "new", *words))
            lists = {accepted_keys(host) for host in hosts}
            assert len(lists) == 1 and before not in lists, words
            assert len(lists.pop()) == len(before), "the old key is gone"
            healthy()
        env.note(f"slowest request {max(first.slowest, second.slowest):.2f} s")


@shows_journals
def test_encrypted_private_keys():
    """After "Encrypt private keys" in raft-kv-security(7), the member starts and reloads without any plaintext key file."""
    host = healthy()[0]
    encrypt, lines, restart, decrypt = manual.blocks(manual.section("security", "Encrypt private keys"))
    encrypt, edit = encrypt.rsplit("\n", 1)
    assert edit == "systemctl edit raft@1"  # This command needs a terminal, so the test writes the override file itself.
    host.run("sh", "-ec", encrypt)
    host.run("mkdir", "/etc/systemd/system/raft@1.service.d")
    host.path("/etc/systemd/system/raft@1.service.d/override.conf").write_text(lines + "\n", encoding="ascii")
    host.systemctl("daemon-reload")
    host.run("sh", "-ec", f"cd /etc/raft/private\n{restart}")
    names = host.run("ls", "/etc/raft/private").stdout.split()
    assert "cluster.key" not in names and "member-1.key" not in names and "cluster.key.encrypted" in names, names
    healthy()
    host.systemctl("restart", "raft@1")
    healthy()
    host.systemctl("reload", "raft@1")
    host.run("sh", "-ec", f"cd /etc/raft/private\n{decrypt}")
    assert host.run("stat", "-c", "%a", "/etc/raft/private/cluster.key").stdout == "600\n"


@shows_journals
def test_a_cluster_without_keys_gets_them_under_load(env):
    """A cluster with open ports gets credentials as the manual describes. No request fails, and the old ports close."""
    hosts = healthy()
    addresses = [host.address for host in hosts]
    for host in hosts:
        host.systemctl("stop", "raft@*", "raft-bridge.service")
        host.run("rm", "-r", "/etc/raft/authorized_keys", "/etc/raft/private", "/etc/systemd/system/raft@1.service.d", check=False)
        # The old data would name other ports, and the bridge would remember the old cluster.
        host.run("sh", "-c", f"rm -rf /var/lib/raft/{host.k}/* /var/lib/raft-bridge/*")
        sections = [
            f"[member {k}]\npeer = tcp://{address}:{7400 + k}\nclient = tcp://{address}:{7500 + k}\n" for k, address in enumerate(addresses, 1)
        ]
        host.write_config("[cluster]\nname = shop\nkeyed_ports = none\n" + "".join(sections))
        host.systemctl("daemon-reload")
    on_each(hosts, lambda host: host.systemctl("start", f"raft@{host.k}"))
    healthy()
    with Load(hosts[0], may_reconnect=True) as first, Load(hosts[1], may_reconnect=True) as second:
        (init,) = manual.commands("security", "Add credentials to a running cluster")
        carry_out(hosts, hosts[0].raftctl(*init.removeprefix("raftctl ").split()))
        env.note(f"slowest request {max(first.slowest, second.slowest):.2f} s, {first.n_reconnects + second.n_reconnects} new connections")
    healthy()
    for host in hosts:
        assert "7401" not in host.read_config() and "7411" in host.read_config(), host.read_config()
        ports = listening_ports(host)
        assert ports >= {7410 + host.k, 7510 + host.k} and not ports & {7400 + host.k, 7500 + host.k}, ports
    wait_for(hosts[0].writes, "a write")
