"""Rolling changes of a service's settings. `raftctl sync --rolling` runs on several hosts, each with a stand-in for systemd."""

import itertools
import os

from operating.fake_systemd_bus import FakeBus
from protocols import Failed

PREFIX = "settings/"
TRIAL_S = 5  # A host keeps the turn for at least this long after it has restarted its service.
HOST_MAX_S = 20  # A change may take this long for each host, counted while all these hosts have a quorum.
# /proc/uptime is a monotonic clock that a shell can read.
SYSTEMCTL = """#!/bin/sh
case "$*" in *restart*) read -r now _ </proc/uptime; echo "$now $(cat '{folder}/files/current/version')" >>'{folder}/restarts' ;; esac
"""


class Service:
    """A unit that always runs. Each restart gives it a new invocation, and records the time and the version of its files."""

    def __init__(self, deployment, host):
        self.host, self.folder = host, deployment.folder(host) / "service"
        self.folder.mkdir()
        (self.folder / "restarts").touch()
        (self.folder / "systemctl").write_text(SYSTEMCTL.format(folder=self.folder))
        (self.folder / "systemctl").chmod(0o755)
        bus = FakeBus(self.folder / "run", self.read_unit)
        # All hosts have the same name and machine ID, so only the name of the unit tells their turns apart.
        sync = bus.inside("env", f"PATH={self.folder}:{os.environ['PATH']}", deployment.program("raftctl"), "--config", deployment.config(host),
                          "sync", "--restart", f"shop{host}", "--rolling", "--trial", f"{TRIAL_S}s", PREFIX, self.folder / "files")
        self.process = deployment.launch(f"sync-{host}", deployment.network[host].inside(*sync))

    def restarts(self):
        lines = (self.folder / "restarts").read_text().split("\n")[:-1]
        return [(float(time), int(version)) for time, version in map(str.split, lines)]

    def read_unit(self, _name):
        return {"ActiveState": "active", "SubState": "running", "InvocationID": (1 + len(self.restarts())).to_bytes(16, "big")}

    def has(self, version):
        """A host gets its first files without the turn, so only later versions need a restart."""
        return any(found == version for _, found in self.restarts()) if version else (self.folder / "files/current").exists()


class Rolling:
    def __init__(self, deployment, witnesses):
        self.deployment, self.witnesses = deployment, witnesses
        self.services = []
        self.version = 0
        self.began = {}  # This maps each host to what its witness's clock showed when the version was written.

    def start(self, hosts):
        self.services = [Service(self.deployment, host) for host in hosts]

    def behind(self):
        return [service.host for service in self.services if not service.has(self.version)]

    def write(self, client, version):
        """The condition keeps an attempt whose outcome was unknown from undoing a later version."""
        condition = f"equal {PREFIX}version {version - 1}" if version else f"if {PREFIX}version 0"
        client.expect("OK MISMATCH", "txn", condition, f"put {PREFIX}version {version}")
        self.version, self.began = version, {service.host: self.witnesses[service.host].now() for service in self.services}

    def check(self):
        """Checks that the hosts take turns, and that the change does not stall."""
        restarts = sorted((time, service.host) for service in self.services for time, version in service.restarts() if version)
        for (earlier, one), (later, other) in itertools.pairwise(restarts):
            assert one == other or later - earlier > TRIAL_S - 0.1, f"sync restarted host {other} only {later - earlier:.1f} s after host {one}"
        served = min((self.witnesses[host].served - began for host, began in self.began.items()), default=0)
        assert served < HOST_MAX_S * len(self.services) or not self.behind(), (
            f"version {self.version} has not reached the hosts {self.behind()}, although they have had a quorum for {served:.0f} s")

    def count_complete(self):
        return self.version - bool(self.behind())

    def expect_one_complete(self):
        self.check()
        if self.count_complete() < 1:
            raise Failed(f"the hosts {self.behind()} do not have version {self.version}")
