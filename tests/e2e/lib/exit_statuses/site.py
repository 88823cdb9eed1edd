"""Booted hosts with small disks, and the runs of the table's rows on them."""

import itertools
import pathlib
import re
import shlex
import shutil
import subprocess

from booted.booted_hosts import Host
from booted.installed_package import install, package
from booted.package_builds import needs
from booted.service_hosts import ServiceHosts
from cluster import GENEROUS_TIMEOUT_MS
from deadline import DEADLINE_S
from exit_statuses.states import NORMAL
from prerequisites import ROOT

FUNCTIONS = pathlib.Path(__file__).with_name("functions.sh")
INTERRUPTER = pathlib.Path(__file__).resolve().parents[1] / "injection/interrupt.c"
WORK = "/run/exit-statuses"  # The test's own files are here, where no state fills the disk.
ROOT_DISK_MIB, DATA_DISK_MIB = 128, 320
FIRST_PORT = 20000


def mount_disk(folder, size_mib):
    folder.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size_mib}m,mode=755", "tmpfs", folder], check=True)


class SmallHost(Host):
    """A host with one small file system for all changes to its root, and one for the data of all its members."""

    def __init__(self, base, network, k):
        super().__init__(base, network, k, own_disk=False)
        self.disk = self.root / "var/lib/raft"
        mount_disk(self.disk, DATA_DISK_MIB)
        (self.root / "etc/hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {self.name}\n", encoding="ascii")
        # Some checks read the journal, which must therefore not be on a disk that gets full.
        (self.root / "etc/systemd/journald.conf").write_text("[Journal]\nStorage=volatile\n", encoding="ascii")
        # No row needs these, and they would double the CPU time of each reload of systemd.
        shutil.rmtree(self.root / "usr/lib/systemd/system-generators")

    def mount_overlay(self, base):
        mount_disk(self.layers, ROOT_DISK_MIB)
        return super().mount_overlay(base)

    def set_up(self):
        self.power_on()
        install(self, package(), package("raft-kv-http"), package("raft-kv-agent"))
        self.shell(f"mkdir {WORK} /root/installed; cp -a /etc/raft /etc/systemd/system /root/installed")
        shutil.copy(FUNCTIONS, self.path(WORK))

    def running_members(self):
        return sorted(re.findall(r"raft@\d+", self.systemctl("list-units", "--plain", "--state=active,activating", "raft@*").stdout))

    def has_ready_member(self, units):
        return any(self.run("raftctl", "health", "--id", unit.removeprefix("raft@"), check=False).returncode == 0 for unit in units)

    def stop(self):
        subprocess.run(["umount", "--lazy", self.layers], check=False)
        super().stop()


class Site(ServiceHosts):
    """The rows run on `host`. A second host boots when a row needs it."""

    def __init__(self):
        super().__init__()
        self.run_numbers = itertools.count(1)

    def boot(self, k):
        """Returns host k, and boots it at the first call."""
        if k > len(self.all):
            self.all.append(SmallHost(self.base, self.network, k))
            self.all[-1].set_up()
        return self.all[k - 1]

    @property
    def host(self):
        return self.boot(1)

    def build_interrupter(self):
        needs("cc")
        library = self.host.path(f"{WORK}/interrupt.so")
        subprocess.run(["cc", "-D_GNU_SOURCE", f"-I{ROOT}", "-shared", "-fPIC", INTERRUPTER, "-o", library], check=True)


class Run:
    """One run of a row in a state, with names of its own."""

    def __init__(self, site, row, state=NORMAL):
        self.site, self.row, self.state = site, row, state
        number = next(site.run_numbers)
        name = f"row{number:04}"
        self.folder, self.output = f"/srv/{name}", f"{WORK}/{name}"
        self.variables = {
            "NAME": name,
            "DIR": self.folder,
            "OUT": self.output,
            "PORT": FIRST_PORT + number,
            "HAD_QUORUM": "true" if state.has_quorum else "false",
            "TIMEOUT_MS": GENEROUS_TIMEOUT_MS,
            "PATIENCE_S": DEADLINE_S,
        }
        self.status = None

    def bash(self, host, script, limit_s, **variables):
        """Runs a script in a process group of its own, which is killed after `limit_s`."""
        settings = [f"{name}={value}" for name, value in (self.variables | {"ADDRESS": host.address} | variables).items()]
        command = ["env", *settings, "timeout", "--signal=KILL", limit_s, "bash", "-c", f". {WORK}/functions.sh\n{script}"]
        return host.run(*command, check=False, timeout=None, stdin=subprocess.DEVNULL, start_new_session=True, errors="replace")

    def steps(self, host, script, **variables):
        """Runs the lines of a script until one fails, and names that line on standard error."""
        lines = [line.strip() for line in script.splitlines()]
        guarded = [f"{{ {line}\n}} || {{ echo This step has failed: {shlex.quote(line)} >&2; exit 1; }}" for line in lines if line]
        return self.bash(host, "\n".join(guarded), NORMAL.limit_s, **variables)

    def must(self, host, script):
        result = self.steps(host, script)
        assert result.returncode == 0, f"cannot prepare the row '{self.row}':\n{result.stdout[-500:]}\n{result.stderr[-1000:]}"
        return result.stdout

    def prepare(self):
        host = self.site.host
        host.path(self.folder).mkdir()
        host.path(self.output).touch()
        if self.row.remote:
            last_line = self.must(self.site.boot(2), self.row.remote).splitlines()[-1]
            host.path(f"{self.folder}/remote").write_text(last_line, encoding="ascii")
        self.must(host, self.row.prepare)

    def execute(self, preamble="", options=""):
        script = f"exec >{self.state.output} 2>$OUT.errors\n{preamble}\n{self.row.command} {options}"
        self.status = self.bash(self.site.host, script, self.state.limit_s, TIMEOUT_MS=self.state.timeout_ms or "").returncode

    def execute_until(self, fatal_step):
        """Kills the command at a step, or with 0 at none. Returns the number of steps that it has reached."""
        counter = f"{self.output}.steps"
        self.site.host.path(counter).touch()
        self.execute(f"export LD_PRELOAD={WORK}/interrupt.so INTERRUPT_COUNTER={counter} INTERRUPT_AT={fatal_step}")
        return len(self.read(counter))

    def failed_check(self, is_patient=True):
        """Returns what the row's check has said if it fails, and otherwise None."""
        impatience = {} if is_patient else {"PATIENCE_S": 0, "TIMEOUT_MS": 1000}
        result = self.steps(self.site.host, self.row.check, **impatience)
        return None if result.returncode == 0 else f"{result.stdout[-500:]}{result.stderr[-500:]}"

    def read(self, path):
        return self.site.host.path(path).read_text(encoding="utf-8", errors="replace")

    def errors(self):
        return self.read(f"{self.output}.errors")

    def describe(self, problem, details=""):
        said = f"{self.read(self.output)[-500:]}{self.errors()[-1000:]}{details}"
        indented = "".join(f"\n    {line}" for line in said.splitlines())
        return f"{self.row} [{self.variables['NAME']}] exits with {self.status}, {problem}{indented}"
