"""Connections that the raftctl of the previous release has made, on a booted host whose member and bridge are from this tree."""

import shutil

import pytest
from booted.connected_services import eventually, wait_status
from booted.overlapping import MARKS, NATIVE, overlapping
from booted.scripted_services import CRASHES, FAILS_AT_STOP, RUNS, Service, pair
from operating.releases import PREVIOUS, release
from variants import variants

pytestmark = MARKS
SYSTEMS = [NATIVE]  # The older programs need this machine's libraries.


def program_of(service):
    return f"/opt/{service.name}/raftctl"


def connect_with_previous(service, *options):
    """The drop-in names the program that wrote it, so each service has a copy of its own, which can be upgraded alone."""
    service.host.path(program_of(service)).parent.mkdir(parents=True)
    shutil.copy(f"{release(PREVIOUS.version)}/raftctl", service.host.path(program_of(service)))
    return service.connect(*options, program=program_of(service), trial="5s")


def upgrade(service):
    """Does what the package does: it replaces the program, and restarts sync."""
    service.host.run("ln", "--force", "--symbolic", "/usr/bin/raftctl", program_of(service))
    service.host.systemctl("try-restart", service.sync)
    assert service.host.path(f"/proc/{service.host.show(service.sync, 'MainPID')}/exe").readlink().parent.name == "bin"


@pytest.mark.parametrize("kind", variants(["plain", "command", "rolling"], in_ci=["plain", "rolling"]))
@overlapping("upgraded", SYSTEMS)
def test_an_upgrade(host, name, kind):
    """The upgrade does not restart a connected service, and the next change reaches it."""
    options = {"plain": [], "command": ["--", "systemctl", "try-restart", name], "rolling": ["--rolling"]}[kind]
    service = connect_with_previous(Service(host, name, RUNS), *options).start()
    service.change("second")
    service.wait_start("second")
    wait_status(host, name, "up to date")
    upgrade(service)
    service.wait_up_to_date()
    assert service.starts() == ["good", "second"]
    service.change("third")
    service.wait_start("third")
    assert service.starts() == ["good", "second", "third"]


@overlapping("marked", SYSTEMS)
def test_an_upgrade_beside_a_failed_service(host, name):
    """A service that has exited after a change has a marker. It stays behind, and the correction starts it."""
    service = connect_with_previous(Service(host, name, f"test $MODE = bad || {RUNS}")).start()
    service.change("bad")
    eventually((service.directory / "start-pending").exists, "the marker")
    service.wait_behind("has failed")
    upgrade(service)
    wait_status(host, name, "has failed")
    assert service.starts() == ["good", "bad"]
    service.change("corrected")
    service.wait_start("corrected")


@overlapping("resting", SYSTEMS)
def test_an_upgrade_beside_a_stopped_service(host, name):
    """A service that a stop has left failed before the upgrade stays down."""
    service = connect_with_previous(Service(host, name, FAILS_AT_STOP)).start()
    eventually(service.file("ready").exists, "the service")
    service.systemctl("stop")
    upgrade(service)
    service.change("later")
    service.wait_up_to_date("is stopped")
    assert service.show("ActiveState") == "failed" and service.starts() == ["good"]


@pytest.mark.parametrize("role", ["holder", "waiter"])
@overlapping("mixed", SYSTEMS)
def test_a_rolling_change_with_an_older_host(host, name, role):
    """Sync of the previous release and that of this tree respect each other's turn, and a correction reaches both."""
    old, new = pair(host, name, CRASHES)
    connect_with_previous(old, "--rolling").start()
    new.connect("--rolling").start()
    holder, waiter = (old, new) if role == "holder" else (new, old)
    host.systemctl("stop", waiter.sync)
    holder.change("bad")
    holder.wait_behind("has failed .* keeps the turn")
    host.systemctl("start", waiter.sync)
    waiter.wait_behind("waiting for .*the turn")
    assert holder.has_turn()
    holder.put("corrected")
    for service in (holder, waiter):
        service.wait_steady("corrected")
    assert waiter.starts() == ["good", "corrected"] and not holder.has_turn() and not waiter.has_turn()
