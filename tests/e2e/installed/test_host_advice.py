"""Follows the advice about encrypted keys, the tokens of applications, a host's saved setup and the package's removal, on booted hosts."""

import re

import manual
import pytest
from booted.booted_hosts import is_healthy
from booted.service_hosts import ServiceHosts, form_cluster
from cluster import wait_for
from namespaces.advice import printed_commands

pytestmark = pytest.mark.expensive
TOKEN = "/etc/raft/tokens/billing.token"


@pytest.fixture
def hosts():
    with ServiceHosts() as booted:
        yield booted


def advice(host, command, pattern):
    said = host.shell(f"{command} 2>&1 || true")
    found = re.search(pattern, said)
    assert found, said
    return found[0]


def wait_status(host, token_file, status):
    curl = f"curl -sm 20 -o /dev/null -w '%{{http_code}}' -H \"X-Consul-Token: $(cat {token_file})\" 127.0.0.1:8510/v1/kv/k || true"
    wait_for(lambda: host.shell(curl) == str(status), f"status {status} for {token_file}", interval=0.2)


def test_an_encrypted_cluster_key_is_rotated(hosts):
    """After the loss of a host, the remaining member gets a new cluster key, and starts without a plaintext copy."""
    host, lost = hosts.add(1, 2)
    form_cluster([host, lost])
    encrypt, drop_in, restart, decrypt = manual.blocks(manual.section("security", "Encrypt private keys"))
    hosts.destroy(lost)
    rotate = advice(host, "raftctl invite --replace 2", "raftctl key new cluster")
    folder = "/etc/systemd/system/raft@1.service.d"
    edit = f"mkdir -p {folder}; echo '{drop_in}' >{folder}/override.conf; systemctl daemon-reload"
    host.shell(f"{encrypt.replace('systemctl edit raft@1', edit)}\n{restart}")
    advice(host, rotate, "Decrypt it first")
    old = advice(host, "cat /etc/raft/authorized_keys", r"(?m)^cluster +\S+").split()[1]
    host.shell("\n".join(printed_commands(host.shell(f"cd /etc/raft/private\n{decrypt}\n{rotate}"))))
    host.shell("rm /etc/raft/private/cluster.key; systemctl restart raft@1")
    wait_for(host.writes, "a write")
    assert old not in host.raftctl("key", "show")


def test_the_tokens_of_an_application(hosts):
    """Each repair leaves a new token that works, and an old one that does not."""
    (host,) = hosts.add(1)
    form_cluster([host])
    add, remove, http = "raftctl app add billing --prefix billing/ --quota 64KiB", "raftctl app remove billing", "raftctl app http billing 8510"

    def expect_new_token():
        wait_status(host, TOKEN, 200)
        wait_status(host, "/root/old", 403)
        host.shell(f"cp {TOKEN} /root/old")

    host.shell(f"{add}; raftctl put billing/k v; {http}; cp {TOKEN} /root/old; {remove}; {add}")
    advice(host, "raftctl app http billing", "Give the new token to the clients")
    expect_new_token()
    advice(host, f"raftctl put .raft-http/apps/billing wrong; {http}", "Remove the application, and add it again")
    host.shell(f"{remove}; {add}; {http}")
    expect_new_token()
    host.shell("raftctl delete .raft-http/apps/billing; head -c 100000 /dev/zero | raftctl put large -; raftctl app add all --prefix '*' --quota 64KiB")
    host.shell(advice(host, remove, "raftctl app http billing off"))
    host.shell(f"raftctl delete large; {add}; {http}")
    expect_new_token()


def test_a_host_takes_the_place_of_another(hosts):
    """The new host gets the old one's gateway and service. The old host's packages are then removed without a loss of the quorum."""
    old, new = hosts.add(1, 2)
    form_cluster([old])
    for host in (old, new):
        host.shell(r"printf '[Service]\nExecStart=sleep infinity\n' >/etc/systemd/system/shop.service; systemctl start shop")
    old.shell("raftctl app add billing; raftctl put billing/k v; raftctl app http billing 8510; raftctl connect shop billing/ --format env --restart --force")
    wait_for(lambda: old.name in old.shell("raftctl connect --list || true"), "the status of the service")
    old.shell("raft-host-setup save /root/setup")
    new.path("/root/setup").write_bytes(old.path("/root/setup").read_bytes())
    new.shell(old.raftctl("invite"))
    new.shell("raftctl member promote 2; raft-host-setup apply /root/setup >/root/said 2>&1")
    wait_status(new, advice(new, "cat /root/said", r"(?<=the new token in )\S+token"), 200)
    wait_for(lambda: is_healthy(old, 2), "two voters", interval=0.2)
    old.shell("dpkg --remove raft-kv-http")
    remove = advice(old, "echo n | DEBIAN_FRONTEND= script -qc 'dpkg --remove raft-kv' /dev/null", "raftctl member remove")
    assert "quorum" not in old.shell(f"{remove} 1 --keep-credentials; dpkg --remove raft-kv 2>&1")
    new.shell(advice(new, "cat /root/said", "raftctl delete -p .*"))
    listed = new.raftctl("connect", "--list")
    assert new.name in listed and old.name not in listed, listed
