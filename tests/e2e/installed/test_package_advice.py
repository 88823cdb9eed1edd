"""Follows the advice about credentials and data that needs the packages on a booted host."""

import re

import manual
import pytest
from booted.installed_package import install, package, upload
from booted.service_hosts import ServiceHosts, form_cluster
from cluster import wait_for
from operating.releases import NEWEST_LEVEL, PREVIOUS, release_debs

pytestmark = pytest.mark.expensive
APT = "DEBIAN_FRONTEND=noninteractive apt-get --yes --allow-downgrades"


@pytest.fixture
def host():
    with ServiceHosts() as hosts:
        yield hosts.add(1, debs=[])[0]


def read_over_http(host, port, token_file):
    return host.shell(f"curl -sm 20 -H \"X-Consul-Token: $(cat {token_file})\" '127.0.0.1:{port}/v1/kv/k?raw' || true")


def test_an_installation_without_credentials(host):
    """The advised command also replaces the keys that the failed attempt has left."""
    host.shell("mkdir -p /etc/raft/private/bridge.key")
    command = re.search(r'"(raftctl init .*)"', install(host, package()).stderr)[1]
    assert f'run "{command}"' in (manual.ROOT / "packaging/rpm/raft-kv.spec").read_text(encoding="utf-8"), "the rpm advises another command"
    host.shell(f"rmdir /etc/raft/private/bridge.key; {command}; systemctl start raft@{{1..5}}")
    wait_for(lambda: '"in_log":true' in host.raftctl("key", "show", "--json"), "the cluster to use its credentials")


def test_the_token_after_a_revoked_grant(host):
    """The copied token stops working, and the gateway keeps its port."""
    token = "/etc/raft/tokens/billing.token"
    install(host, package(), package("raft-kv-http"))
    form_cluster([host])
    host.shell(f"raftctl app add billing; raftctl put billing/k v; raftctl app grant billing games; raftctl app http billing 8510; cp {token} /root/copy")
    heading = re.search(r'"(.*)" in raft-kv-http', host.terminal("raftctl app revoke billing games"))[1]
    host.shell(manual.block("http", heading, "sed").replace("/etc/raft/private/http.token", token).replace("raft-http", "raft-http@billing"))
    host.shell(f"sed -i 2d {token}; systemctl restart raft-http@billing; runuser -u nobody -g raft-app-billing cat {token}")
    assert read_over_http(host, 8510, token) == "v" != read_over_http(host, 8510, "/root/copy")
    assert "at http://127.0.0.1:8510," in host.raftctl("app", "http", "billing")


def test_a_rollback_with_a_backup(host):
    """After a rejected downgrade, the old release and its gateway serve the backup's data."""
    old = [deb for deb in release_debs(PREVIOUS.version) if "agent" not in deb.name]
    new = [package(), package("raft-kv-http")]
    downgrade, upgrade = (f"{APT} install " + " ".join(f"/root/{deb.name}" for deb in debs) for debs in (old, new))
    upload(host, *old, *new)
    host.shell(f"{downgrade}; raftctl init --name shop --start 10.0.0.1; raftctl put k v; raftctl backup /root/backup; {upgrade}; raftctl put k later")
    wait_for(lambda: f"feature level {NEWEST_LEVEL}" in host.raftctl("status", check=False), "the feature level to rise")
    heading = re.search(r'"(.*)" in raft-kv-upgrading', host.terminal(downgrade, status=100))[1]
    host.shell("\n".join([upgrade, manual.block("upgrading", heading, "apt").replace("apt", APT), downgrade]))
    host.shell("install -d -o raft -g raft /var/lib/raft/1; raftctl --id 1 restore --no-wait --data /var/lib/raft/1 /root/backup")
    host.systemctl("enable", "--now", "raft@1")
    wait_for(lambda: read_over_http(host, 8500, "/etc/raft/private/http.token") == "v", "the gateway to serve the restored key")
