"""Writes the drop-ins, directories and keys of connected services that run, or have failed after a change."""

import json

from booted.connected_services import eventually, put
from operating.releases import numbers
from stored import archives, connections
from writers.old_host import old_host


def connect(host, version, case):
    service = connections.define(host, version, case)
    put(host, service.prefix, {"OTHER": "two words"})
    options = {"rolling": ["--rolling"], "halted": ["--rolling"], "command": ["--", "systemctl", "try-restart", service.name]}.get(case, [])
    service.connect(*options, trial="5s" if numbers(version) >= (0, 10) else None).start()
    mode = "bad" if case in connections.FAILED else "second"
    service.change(mode)
    service.wait_start(mode)
    if mode == "bad":
        eventually((service.directory / "start-pending").exists, "the marker")
        service.wait_behind("has failed")
    else:
        eventually(lambda: "up to date" in host.show(service.sync, "StatusText"), "sync to finish the change")
    return service


def write(env, version):
    has_records = numbers(version) >= (0, 9)
    with old_host(env) as host:
        services = {case: connect(host, version, case) for case in connections.cases(version)}
        if has_records:
            services["rolling"].wait_up_to_date()
        report = {"groups": host.shell("getent group | grep -o '^raft-sync-[^:]*' || true").split(),
                  "list": json.loads(host.run("raftctl", "connect", "--list", "--json", check=False).stdout) if has_records else None,
                  "files": {case: connections.current_files(service) for case, service in services.items()}}
        with host.connect() as client:
            report["keys"] = {line[2].decode(): line[3].decode() for line in client.ask_lines("scan", b"")[:-1] if b"/catalog/" not in line[2]}
        # The archive is made on the host, so that it has the names of that host's groups.
        host.shell("tar -cf /run/host.tar -C / $(cd /; echo var/lib/raft-sync/* etc/systemd/system/*stored-*.d)")
        archives.pack("syncs", version, host.path("/run"), ["host.tar"], report)
