"""The packages are installed on three booted hosts at once, as a playbook does by default."""

import json

import pytest
from booted.booted_hosts import is_healthy, on_each
from booted.connected_services import eventually
from booted.installed_package import install, package
from booted.service_hosts import ServiceHosts, form_cluster
from operating.releases import NEWEST_LEVEL, PREVIOUS, release_debs

pytestmark = [pytest.mark.expensive, pytest.mark.long]
# A slow stop makes the hosts check the quorum while the others' members still run.
SLOW_STOP = "[Service]\nExecStop=sleep 2\n"


def set_drop_in(host, text):
    host.path("/etc/systemd/system/raft@.service.d").mkdir(exist_ok=True)
    host.path("/etc/systemd/system/raft@.service.d/test.conf").write_text(text, encoding="ascii")


def install_everywhere(hosts):
    return on_each(hosts, lambda host: install(host, package()).stderr)


def test_upgrade_on_all_hosts_at_once():
    """The members are down one after another, and each host warns of the new level. A raftd that cannot start stops one member."""
    with ServiceHosts() as world:
        hosts = world.add(1, 2, 3, debs=[deb for deb in release_debs(PREVIOUS.version) if deb.name.startswith("raft-kv_")])
        form_cluster(hosts)
        for host in hosts:
            set_drop_in(host, SLOW_STOP)
        for said in install_everywhere(hosts):
            assert f"feature_level_max = {PREVIOUS.level}" in said and "did not finish" not in said, said
        eventually(lambda: json.loads(hosts[0].raftctl("status", "--json", check=False))["feature_level"] == NEWEST_LEVEL, "the level to rise")
        # The hosts share the monotonic clock of the machine.
        spans = sorted([int(host.show(f"raft@{k}", f"Active{edge}TimestampMonotonic")) for edge in ("Exit", "Enter")] for k, host in enumerate(hosts, 1))
        assert all(0 < earlier[0] < earlier[1] < later[0] for earlier, later in zip(spans, spans[1:])), spans

        eventually(lambda: is_healthy(hosts[0], 3), "a healthy cluster")
        for host in hosts:
            set_drop_in(host, f"{SLOW_STOP}ExecStart=\nExecStart=sh -c 'exit 78'\n")
        assert all("did not finish" in said for said in install_everywhere(hosts))
        assert sorted(host.show(f"raft@{k}", "ActiveState") for k, host in enumerate(hosts, 1)) == ["active", "active", "failed"]
        eventually(hosts[0].writes, "a write")
