"""A whole machine with its own systemd, in a container: what an operator has after `apt install` and a boot.

A machine is a copy of a base system that prepare.py has made. It is booted by systemd-nspawn without a network, and entered with nsenter.
That needs root.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import time

from cluster import Skip, wait_for
from deadline import DEADLINE_S

PROGRAMS = ["mmdebstrap", "systemd-nspawn", "nsenter", "apt-get", "dpkg-deb"]


def check_host():
    """Raises Skip if this host cannot boot a machine."""
    if os.environ.get("RAFT_E2E_SYSTEMD") == "0":
        raise Skip("RAFT_E2E_SYSTEMD=0 turns off the tests on booted hosts")
    missing = [program for program in PROGRAMS if not shutil.which(program)]
    if missing:
        raise Skip(f"there is no {', '.join(missing)} here; packaging/install-deps installs them")
    if os.geteuid() != 0:
        raise Skip("booting a machine with systemd-nspawn needs root")


def output_of(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def find_sources(codename):
    """The lines of sources.list for a release of the distribution that runs here."""
    return output_of(pathlib.Path(__file__).resolve().parents[3] / "packaging/apt-sources", codename).splitlines()


def own_cgroups():
    """Returns the folders of this process's cgroup in the hierarchies with which systemd tracks processes."""
    paths = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text(encoding="utf-8").splitlines())
    mounts = (("", ""), ("/unified", ""), ("/systemd", "name=systemd"))
    folders = (pathlib.Path(f"/sys/fs/cgroup{mount}{paths[name]}") for mount, name in mounts if name in paths)
    return [folder for folder in folders if (folder / "cgroup.procs").exists()]


class Machine:
    """Boots; `run` runs a command in it."""

    def __init__(self, base, name="raft-e2e"):
        self.name = name
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="raft-machine-", dir="/var/tmp"))
        self.console = self.root.with_suffix(".console")
        self.nspawn = None
        self.pid = None
        self.layers = self.root.with_suffix(".layers")
        self.cgroups = [folder / self.root.name for folder in own_cgroups()]
        self.is_overlay = self.mount_overlay(base)
        if not self.is_overlay:
            subprocess.run(["cp", "-a", "--reflink=auto", f"{base}/.", self.root], check=True)
        (self.root / "etc" / "hostname").write_text(f"{name}\n", encoding="ascii")
        # Each reload of systemd starts all generators. The others serve hardware, consoles and init scripts, which no test has.
        for generator in (self.root / "usr/lib/systemd/system-generators").glob("systemd-*"):
            if generator.name != "systemd-fstab-generator":
                generator.unlink()

    def mount_overlay(self, base):
        """An overlay saves copying the base system. Returns False if it cannot be mounted, for example above another overlay."""
        for name in ("upper", "work"):
            (self.layers / name).mkdir(parents=True)
        shutil.copymode(base, self.layers / "upper")
        options = f"lowerdir={base},upperdir={self.layers}/upper,workdir={self.layers}/work"
        return subprocess.run(["mount", "-t", "overlay", "-o", options, "overlay", self.root], capture_output=True, check=False).returncode == 0

    def boot(self):
        command = ["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--private-network", "--console=pipe"]
        command += ["--resolv-conf=off", "--timezone=off", "--boot", f"--directory={self.root}"]
        # With --keep-unit, machines in one cgroup would share the cgroups of all units that have the same name.
        self.remove_cgroups()
        for folder in self.cgroups:
            folder.mkdir(exist_ok=True)
            command = ["sh", "-ec", 'echo $$ >"$0"; exec "$@"', folder / "cgroup.procs", *command]
        # The older hierarchy of cgroups has a race in a container: one that was emptied is sometimes gone when the next
        # process of its unit is to enter it (status=219/CGROUP).
        environ = os.environ | {"SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1"}
        with open(self.console, "wb") as console:
            self.nspawn = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=console, stderr=console, start_new_session=True, env=environ
            )

        def started():
            code = self.nspawn.poll()
            if code is not None:
                raise AssertionError(f"systemd-nspawn ended with {code}:\n{self.read_console()}")
            self.pid = self.find_init()
            return self.pid and self.run("systemctl", "is-system-running", check=False).stdout.strip() in (
                "running",
                "degraded",
            )

        wait_for(started, "the machine to boot", interval=0.2)

    def remove_cgroups(self):
        for top in self.cgroups:
            for folder, _, _ in os.walk(top, topdown=False):
                with contextlib.suppress(OSError):  # A process may still be exiting, and an empty cgroup does no harm.
                    os.rmdir(folder)

    def is_running(self):
        return self.nspawn is not None and self.nspawn.poll() is None

    def find_init(self):
        path = pathlib.Path(f"/proc/{self.nspawn.pid}/task/{self.nspawn.pid}/children")
        children = path.read_text(encoding="ascii").split()
        return int(children[0]) if children else None

    def read_console(self):
        return self.console.read_text(encoding="utf-8", errors="replace")[-4000:]

    def path(self, inside):
        """A file of the running machine, also below /run, as this process reaches it."""
        return pathlib.Path(f"/proc/{self.pid}/root{inside}")

    def run(self, *command, check=True, timeout=120, **options):
        options = {"capture_output": True, "text": True} | options
        words = ["nsenter", "-t", str(self.pid), "-a", "--", *map(str, command)]
        result = subprocess.run(words, timeout=timeout, check=False, **options)
        if check and result.returncode != 0:
            raise AssertionError(f"{' '.join(map(str, command))}: {result.returncode}\n{result.stdout}\n{result.stderr}")
        return result

    def shell(self, script):
        return self.run("bash", "-ec", script).stdout

    def terminal(self, script, status=0):
        """Runs a script that must end with this exit status. Returns its standard output and standard error together, as a terminal shows them."""
        result = self.run("bash", "-ec", f"exec 2>&1\n{script}", check=False)
        assert result.returncode == status, f"{script}: exit status {result.returncode} instead of {status}\n{result.stdout}"
        return result.stdout

    def systemctl(self, *words, check=True, timeout=120):
        return self.run("systemctl", *words, check=check, timeout=timeout)

    def show(self, unit, name):
        return self.systemctl("show", "--value", f"--property={name}", unit).stdout.strip()

    def journal(self, *words):
        """Lines as dictionaries of their fields."""
        lines = self.run("journalctl", "--no-pager", "--output=json", "--all", *words).stdout.splitlines()
        return [json.loads(line) for line in lines]

    def journal_text(self, *words):
        return self.run("journalctl", "--no-pager", *words).stdout

    def cut_power(self):
        """Ends all processes at once. Its disk stays, and it can boot again."""
        os.kill(self.pid, signal.SIGKILL)
        self.nspawn.wait(DEADLINE_S)

    def power_off(self):
        """Shuts down cleanly. The disk stays, and the machine can boot again."""
        if self.is_running():
            if self.pid:
                os.kill(self.pid, signal.SIGRTMIN + 4)  # poweroff, systemd(1)
            try:
                self.nspawn.wait(DEADLINE_S)
            except subprocess.TimeoutExpired:
                self.nspawn.kill()
                self.nspawn.wait()

    def stop(self):
        self.power_off()
        self.remove_cgroups()
        if self.is_overlay:
            subprocess.run(["umount", "--lazy", self.root], check=True)
            self.is_overlay = False
        for folder in (self.root, self.layers):
            shutil.rmtree(folder, ignore_errors=True)
        self.console.unlink(missing_ok=True)


def repack(package, version, directory):
    """The same package under a newer version: what an upgrade does depends on the scripts, not on the programs."""
    tree = tempfile.mkdtemp(prefix="repack-", dir=directory)
    subprocess.run(["dpkg-deb", "--raw-extract", package, tree], check=True)
    control = pathlib.Path(tree, "DEBIAN", "control")
    control.write_text(re.sub(r"(?m)^Version: .*$", f"Version: {version}", control.read_text(encoding="utf-8")), encoding="utf-8")
    path = pathlib.Path(directory, f"upgrade-{version}.deb")
    subprocess.run(["dpkg-deb", "--build", "--root-owner-group", tree, path], check=True, capture_output=True)
    shutil.rmtree(tree)
    return path


def seconds_since(began):
    return time.monotonic() - began
