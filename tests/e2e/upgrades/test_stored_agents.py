"""Tests that raft-agent reads the folders of earlier releases (tests/data/agents)."""

import shutil

import pytest
from agent import Agent
from cluster import Launcher
from operating.releases import numbers
from stored import archives, views


@pytest.fixture(name="host")
def host_without_a_bridge(env, tmp_path):
    """The agent can reach no cluster, so all that it knows comes from its files."""
    host = Launcher(env.bin, str(tmp_path), env)
    yield host
    host.kill_all()


def drains(agent):
    return {check["ServiceID"]: check["Notes"] for check in views.own_services(agent)[1] if check["Type"] == "maintenance"}


@pytest.mark.parametrize("version", archives.versions("agents"))
def test_an_agent_reads_old_files(host, version):
    """After an upgrade, it has the same registrations, checks, drains and copy of the catalog. The registrations and drains also outlast a
    reboot."""
    agent = Agent(host, "host1", "10.0.0.1", socket=f"{host.dir}/missing.sock", start=False)
    report = archives.unpack("agents", version, agent.dir)
    agent.start()
    assert views.as_reported(views.own_services(agent), report["own"]) == report["own"]
    assert views.as_reported(views.catalog(agent), report["catalog"]) == report["catalog"]
    before = views.own_services(agent)[0]

    # A drain by raftctl outlasts the removal of its instance, but 0.8 did not record who had set a drain.
    for name in "cache", "queue":
        assert agent.request("PUT", f"/v1/agent/service/deregister/{name}").status == 200
    agent.process.stop()
    agent.boot()
    services, checks = views.own_services(agent)
    assert services == [service for service in before if service["ID"] not in ("cache", "queue")]
    assert [check["Status"] for check in checks if check["Type"] == "ttl"] == ["critical"] * (4 if numbers(version) >= (2, 0) else 3)
    for name in "cache", "queue":
        assert agent.request("PUT", "/v1/agent/service/register", {"Name": name}).status == 200
    assert drains(agent) == dict.fromkeys(["mail"] if version == "0.8" else ["mail", "queue"], "by raftctl")
    host.finish()


@pytest.mark.parametrize("version", [version for version in archives.versions("agents") if numbers(version) >= (2, 0)])
def test_old_registrations_outlast_a_reboot(host, version):
    """If the host reboots before the new agent has ever run, the state folder alone brings back all services, checks and drains."""
    agent = Agent(host, "host1", "10.0.0.1", socket=f"{host.dir}/missing.sock", start=False)
    services, checks = archives.unpack("agents", version, agent.dir)["own"]
    shutil.rmtree(agent.dir / "run")
    agent.start()
    found_services, found_checks = views.own_services(agent)
    assert views.as_reported(found_services, services) == services
    assert [(check["CheckID"], check["Status"]) for check in found_checks] == [(check["CheckID"], "critical") for check in checks]
    host.finish()
