"""Tests that raft-host-setup applies the saved setups of earlier releases (tests/data/setups)."""

import contextlib
import shutil
import subprocess

import pytest
from deadline import DEADLINE_S
from namespaces.hosts import HostWithFiles, need_programs
from prerequisites import ROOT
from stored import archives

# This script stands for systemctl and raftctl. Every unit exists, and none is active or enabled.
RECORDER = """#!/bin/sh
echo "${0##*/} $*" >>/run/commands
case $* in *is-active* | *is-enabled*) exit 1 ;; *count*) echo 0 ;; esac
"""


@pytest.fixture(name="host")
def new_host(tmp_path):
    need_programs("groupadd", "gpasswd", "useradd", "hostname", "tar")
    for name in "systemctl", "raftctl":
        (tmp_path / name).write_text(RECORDER, encoding="ascii")
        (tmp_path / name).chmod(0o755)
    with contextlib.closing(HostWithFiles(tmp_path / "host", [tmp_path])) as host:
        shutil.copy(ROOT / "packaging/raft.conf", host.path("/etc/raft"))
        yield host


def run(host, *command):
    result = subprocess.run(host.inside(*command), capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert result.returncode == 0, result
    return result.stdout


@pytest.mark.parametrize("version", archives.versions("setups"))
def test_an_old_setup_is_applied(host, version):
    """A new host gets every file with its mode and owner, every group, and the units. The folder of 0.9 has no timers."""
    report = archives.unpack("setups", version, host.path("/run"))
    run(host, "useradd", "--system", "--no-log-init", "carol")
    run(host, ROOT / "packaging/raft-host-setup", "apply", "/run/saved")
    rows = run(host, "find", "/etc/raft/services", "/etc/systemd", "-type", "f", "-printf", r"%p %m %u %g\n").splitlines()
    assert {path: [attributes, host.path(path).read_text()] for path, attributes in (row.split(" ", 1) for row in rows)} == report["files"]
    assert set(report["groups"]) <= set(run(host, "cut", "-d:", "-f1,4", "/etc/group").split())
    commands = host.path("/run/commands").read_text().splitlines()
    assert {"raftctl app http billing", "systemctl start --no-block raft-sync@shop.service"} <= set(commands), commands
    assert ("systemctl --quiet enable --now raft-backup.timer" in commands) == (version != "0.9")
