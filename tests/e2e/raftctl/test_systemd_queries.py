"""How raftctl asks systemd about units: their names, and a systemd that hangs, is missing, or runs outside a chroot."""

import pathlib
import socket
import subprocess

import pytest
from cluster import words_ok
from namespaces.hosts import unshare
from operating.fake_systemd_bus import FakeBus, with_run_folder

pytestmark = pytest.mark.cluster(n_members=1)
NEGATIVE, USAGE, FAILED = 1, 2, 4


@pytest.fixture
def run_folder(cluster):
    folder = pathlib.Path(cluster.dir, "run")
    folder.mkdir()
    return folder


def raftctl(cluster, run_folder, *words, wrapper=()):
    command = with_run_folder(run_folder, *wrapper, *cluster.raftctl_command(*words))
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)


def sync_once(cluster, run_folder, *words, wrapper=()):
    with cluster.connect() as client:
        words_ok(client.ask("put", "c/a", "1"))
    return raftctl(cluster, run_folder, "sync", "--once", "c/", f"{cluster.dir}/out", *words, wrapper=wrapper)


def test_names_are_completed_as_by_systemctl(cluster, run_folder):
    """A name gets the type of a service unless it has one, and the characters that no unit may have are escaped."""
    names = {"web": "web.service", "php8.2-fpm": "php8.2-fpm.service", "web.socket": "web.socket", r"job@a\x2db": r"job@a\x2db.service",
             "job@a/b+c_d": r"job@a-b\x2bc_d.service"}
    asked = []
    FakeBus(run_folder, lambda name: asked.append(name) or {"LoadState": "not-found"})
    for name in names:
        result = sync_once(cluster, run_folder, "--restart", name)
        assert result.returncode == FAILED and f"this host has no unit {name}" in result.stderr, result
    assert list(dict.fromkeys(asked)) == [each for unit in names.values() for each in (unit, f"raft-wanted@{unit}.target")]


def test_a_stopped_member_counts_only_with_a_job(cluster, run_folder):
    """A rolling restart ignores a member that is stopped or being stopped, but not one that waits for its start."""
    units = [("raft@3.service", "deactivating", 7), ("raft@2.service", "inactive", 7), ("raft@1.service", "inactive", 0)]
    FakeBus(run_folder, lambda _name: {"Result": "success"}, lambda: units)
    result = raftctl(cluster, run_folder, "restart", "--rolling", "--dry-run")
    assert (result.returncode, result.stdout) == (0, "raft@2.service: is down, would start it\n"), result


@pytest.mark.parametrize("stage", ["handshake", "call"])
def test_a_systemd_that_hangs(cluster, run_folder, stage):
    """A query ends at the command's deadline, wherever systemd stops replying."""
    with socket.socket(socket.AF_UNIX) as silent:
        if stage == "handshake":
            (run_folder / "systemd/system").mkdir(parents=True)
            silent.bind(str(run_folder / "systemd/private"))
            silent.listen()
        else:
            FakeBus(run_folder, lambda _name: None)
        result = sync_once(cluster, run_folder, "--restart", "web", "--command-timeout", "500ms", wrapper=["env", "SYSTEMD_BUS_TIMEOUT=1h"])
    assert result.returncode == FAILED and "systemd does not respond to a query about web within --command-timeout" in result.stderr, result


def test_a_container_without_systemd(cluster, run_folder):
    """The commands that need systemd fail, and say why."""
    for result in raftctl(cluster, run_folder, "restart", "--rolling"), sync_once(cluster, run_folder, "--restart", "web"):
        assert result.returncode == FAILED and "has not been booted with systemd" in result.stderr, result


# The new root is a file system in memory that shares some folders, among them the one with the socket of the test's systemd. The shell
# stays outside it as process 1, with whose root directory raftctl compares its own.
CHROOT = """
mount -n -t tmpfs none "$0"
for folder in /bin /etc /lib /lib64 /proc /run /usr "$FILES" "$PROGRAMS"; do
    if test -d "$folder"; then mkdir -p "$0$folder"; mount -n --rbind "$folder" "$0$folder"; fi
done
env -u SYSTEMD_OFFLINE chroot "$0" "$@" || exit
"""


@pytest.mark.parametrize("kind", ["chroot", "variable"])
def test_a_chroot_asks_no_systemd(cluster, run_folder, tmp_path, kind):
    """In a chroot, or with SYSTEMD_OFFLINE, the units of a systemd that is reachable are not taken for this system's."""
    wrapper = ["env", "SYSTEMD_OFFLINE=yes"]
    if kind == "chroot":
        folders = [f"FILES={cluster.dir}", f"PROGRAMS={pathlib.Path(cluster.program('raftctl')).parent}"]
        wrapper = [*unshare("--pid", "--fork", "--mount-proc"), "env", *folders, "sh", "-ec", CHROOT, tmp_path]
    FakeBus(run_folder, lambda _name: {"LoadState": "not-found"}, lambda: [("raft@1.service", "activating", 0)])
    result = raftctl(cluster, run_folder, "restart", "--rolling", wrapper=wrapper)
    assert result.returncode == 0 and "no member is running" in result.stdout and "chroot" in result.stderr, result
    result = sync_once(cluster, run_folder, "--restart", "web", wrapper=wrapper)
    assert result.returncode == FAILED and "cannot ask systemd about web in a chroot" in result.stderr, result
    result = raftctl(cluster, run_folder, "connect", "raft-e2e-missing", "c/", wrapper=wrapper)
    assert result.returncode == USAGE and "cannot be checked in a chroot" in result.stderr, result
