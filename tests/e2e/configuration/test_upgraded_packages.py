"""Connections go through a real upgrade, a rollback and a second upgrade with dpkg."""

import pytest
from booted.connected_services import eventually, wait_status
from booted.installed_package import install, package
from booted.scripted_services import CRASHES, FAILS_AT_STOP, RUNS, Service
from booted.service_hosts import ServiceHosts, form_cluster
from operating.releases import PREVIOUS, release_debs

pytestmark = [pytest.mark.expensive, pytest.mark.long]


def replace_package(host, deb, services):
    """Returns when each sync runs the new program, and checks that no service has restarted."""
    starts = [service.starts() for service in services]
    invocations = {service.sync: host.show(service.sync, "InvocationID") for service in services}
    install(host, deb)
    for sync, old in invocations.items():
        eventually(lambda: host.show(sync, "InvocationID") != old and host.show(sync, "ActiveState") == "active", f"{sync} to restart")
    eventually(host.writes, "a write")
    assert [service.starts() for service in services] == starts


def check_change(running, stopped, mode):
    """Repeating `connect` restarts nothing. A change restarts the running service, and leaves the stopped one down."""
    host, starts = running.host, (running.starts(), stopped.starts())
    assert "nothing was changed" in host.raftctl("connect", running.name, running.prefix, "--format", "env")
    for service in (running, stopped):
        service.change(mode)
    running.wait_start(mode)
    eventually(lambda: not list(stopped.directory.glob("*/reload-pending")), "sync to finish the change")
    wait_status(host, running.name, "up to date")
    assert (running.starts()[:-1], stopped.starts()) == starts


def test_connections_through_an_upgrade_and_a_rollback():
    """No step restarts a service, a stopped service stays stopped, and a failed one gets its correction."""
    old_deb = next(deb for deb in release_debs(PREVIOUS.version) if deb.name.startswith("raft-kv_"))
    with ServiceHosts() as hosts:
        (host,) = hosts.add(1, debs=[old_deb])
        form_cluster([host])
        host.write_config(host.read_config().replace("[raft]\n", f"[raft]\nfeature_level_max = {PREVIOUS.level}\n"))
        scripts = {"running": RUNS, "stopped": RUNS, "failed": CRASHES, "java": FAILS_AT_STOP}
        running, stopped, failed, java = services = [Service(host, *item).connect(trial=None).start() for item in scripts.items()]
        stopped.systemctl("stop")

        for step, deb in (("upgraded", package()), ("rolled-back", old_deb)):
            failed.change("bad")
            failed.wait_state("failed")
            replace_package(host, deb, services)
            assert "raft-wanted" in running.show("DropInPaths")
            check_change(running, stopped, step)
            failed.change(step)
            failed.wait_start(step)

        # The stop leaves this service failed, and the next release must still know that it was stopped.
        java.systemctl("stop")
        replace_package(host, package(), services)
        check_change(running, java, "again")
