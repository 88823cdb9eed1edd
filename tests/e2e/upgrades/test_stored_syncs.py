"""Tests that sync continues with the drop-ins, directories, markers and records of earlier releases (tests/data/syncs), on a booted host."""

import re

import pytest
from booted.connected_services import eventually, listed, put, wait_status
from booted.overlapping import MARKS, NATIVE, overlapping
from booted.scripted_services import CONNECTING
from operating.releases import numbers
from stored import archives, connections, views

pytestmark = MARKS


def as_this_host(host, text):
    """Records and turns are named after a host and its machine ID."""
    return re.sub(r"\bhost1/[0-9a-f]{32}/", f"{host.name}/{host.path('/etc/machine-id').read_text().strip()}/", text)


def install(host, name, version):
    """Gives the host the files and keys, as if it had been rebooted after the upgrade. Returns the report."""
    report = archives.unpack("syncs", version, host.path(f"/run/{name}"))
    with CONNECTING:
        for group in report["groups"]:
            host.run("groupadd", "--system", group)
        host.run("tar", "-xf", f"/run/{name}/host.tar", "-C", "/")
        host.systemctl("daemon-reload")
    put(host, "", {as_this_host(host, key): as_this_host(host, value) for key, value in report["keys"].items()})
    return report


def expect_list(host, reported):
    """No sync runs yet, so the list shows the old records and the old turn."""
    found = eventually(lambda: listed(host), "the list")
    units = {row["unit"] for row in reported["connections"]}
    for part in "connections", "turns":
        expected = [{field: row[field] for field in ("prefix", "unit", "up_to_date", "status") if field in row} for row in reported[part]]
        assert expected and views.as_reported([row for row in found[part] if row["unit"] in units], expected) == expected


def expect_same_hashes(host, keys):
    """Hosts with different releases compare these hashes."""
    for key, record in keys.items():
        if key.startswith(".raft-http/sync/hosts/"):
            with host.connect() as client:
                assert client.ask("get", as_this_host(host, key).encode())[2].decode().split()[:4] == record.split()[:4]


@pytest.mark.parametrize("version", archives.versions("syncs"))
@overlapping("stored", [NATIVE])
def test_old_connections_continue(host, name, version):
    """The services start with the stored files, which sync does not replace. The next change reaches them all, also those that had failed."""
    services = {case: connections.define(host, version, case) for case in connections.cases(version)}
    report = install(host, name, version)
    if report["list"]:
        expect_list(host, report["list"])
    # Up to 0.10, only the marker says that a failed service should run. Since then, systemd records that, and forgets it at a reboot.
    marked = connections.FAILED if numbers(version) <= (0, 10) else ()
    for case, service in services.items():
        if case in marked:
            host.systemctl("start", service.sync)
        else:
            service.start()
    for case, service in services.items():
        wait_status(host, service.name, "has failed" if case in connections.FAILED else "up to date")
        assert connections.current_files(service) == report["files"][case]
        assert case in connections.FAILED or service.starts() == ["second"]
    expect_same_hashes(host, report["keys"])
    for service in services.values():
        service.put("third")
    for service in services.values():
        service.wait_start("third")
