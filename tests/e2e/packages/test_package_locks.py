"""Tests that the scripts behind `make run` and CI wait for a busy package manager. The real apt-get works in a private root, with real locks."""

import fcntl
import hashlib
import os
import shutil
import signal
import subprocess

import pytest
from cluster import DEADLINE_S, Skip, wait_for
from prerequisites import ROOT

pytestmark = pytest.mark.quick

LISTS, ARCHIVES, FRONTEND, DATABASE = "var/lib/apt/lists/lock", "var/cache/apt/archives/lock", "var/lib/dpkg/lock-frontend", "var/lib/dpkg/lock"
INSTALL_DEPS = [ROOT / "packaging/install-deps", "build"]
WAITING = "waiting for another package manager"


class Host:
    """A host that lacks only libzmq. Its user is root and reads German. It has no package manager until a test adds one."""

    def __init__(self, root):
        self.root, self.processes = root, []
        (root / "bin").mkdir()
        for name in ("dirname", "env", "grep", "sed", "sort", "tail"):
            (root / "bin" / name).symlink_to(shutil.which(name))
        for name in ("cc", "make", "python3", "nc", "curl", "age", "dig"):
            self.add_script(name, "")
        self.add_script("pkg-config", '[ "$2" != libzmq ]')
        self.add_script("id", "echo 0")
        self.add_script("sleep", f'echo pause >>"{root}/pauses"; exec {shutil.which("sleep")} 0.05')
        self.environ = {"PATH": str(root / "bin"), "LC_ALL": "C.UTF-8", "LANGUAGE": "de"}

    def add_script(self, name, text):
        (self.root / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.root / "bin" / name).chmod(0o755)

    def add_apt(self, *packages):
        """Gives apt-get a root of its own with a repository of these packages. Its dpkg only records its arguments."""
        if not shutil.which("apt-get"):
            raise Skip("there is no apt-get here")
        (self.root / "bin/apt-get").symlink_to(shutil.which("apt-get"))
        self.add_script("dpkg", f'echo "$*" >>"{self.root}/dpkg-calls"')
        for folder in ("etc/apt/apt.conf.d", "etc/apt/preferences.d", "var/lib/apt/lists/partial", "var/cache/apt/archives/partial", "var/lib/dpkg",
                       "var/log/apt", "repository"):
            (self.root / folder).mkdir(parents=True)
        (self.root / "var/lib/dpkg/status").touch()
        (self.root / "repository/package.deb").write_bytes(b"deb")
        (self.root / "repository/Packages").write_text("".join(
            f"Package: {name}\nVersion: 1\nArchitecture: all\nFilename: package.deb\nSize: 3\nSHA256: {hashlib.sha256(b'deb').hexdigest()}\n\n"
            for name in packages))
        (self.root / "etc/apt/sources.list").write_text(f"deb [trusted=yes] copy:{self.root}/repository ./\n")
        settings = {"Dir": self.root, "Dir::State::status": self.root / "var/lib/dpkg/status", "Dir::Bin::dpkg": self.root / "bin/dpkg",
                    "APT::Sandbox::User": "root", "DPkg::Inhibit-Shutdown": "false"}
        (self.root / "apt.conf").write_text("".join(f'{name} "{value}";\n' for name, value in settings.items()))
        self.environ["APT_CONFIG"] = str(self.root / "apt.conf")

    def lock(self, name):
        """Locks the file as a package manager does, until the returned file is closed."""
        file = open(self.root / name, "wb")
        fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return file

    def read(self, name):
        return (self.root / name).read_text() if (self.root / name).exists() else ""

    def start(self, command, **variables):
        with open(self.root / "output", "wb") as output:
            self.processes.append(subprocess.Popen(command, env=self.environ | variables, stdout=output, stderr=output, start_new_session=True))

    def wait_until(self, condition, what):
        """Waits for the condition while the script is running."""
        wait_for(lambda: condition() or self.processes[-1].poll() is not None, what)
        assert self.processes[-1].poll() is None, self.read("output")

    def wait_for_retries(self):
        (self.root / "pauses").write_text("")
        self.wait_until(lambda: self.read("pauses").count("pause") >= 2, "two more attempts")

    def finish(self):
        return self.processes[-1].wait(DEADLINE_S), self.read("output")


@pytest.fixture(name="host")
def host_fixture(tmp_path):
    host = Host(tmp_path)
    yield host
    for process in host.processes:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()


@pytest.mark.parametrize("lock", [LISTS, ARCHIVES, FRONTEND, DATABASE], ids=["lists", "archives", "frontend", "database"])
def test_install_deps_waits_for_a_lock(host, lock):
    """install-deps says once which lock it waits for and who holds it, and installs the package when that lock is free."""
    host.add_apt("libzmq3-dev")
    with host.lock(lock):
        host.start(INSTALL_DEPS)
        host.wait_for_retries()
        assert "--unpack" not in host.read("dpkg-calls")
    status, output = host.finish()
    assert status == 0 and "libzmq3-dev" in host.read("dpkg-calls"), output
    _, notice = output.splitlines()
    assert WAITING in notice and f"{host.root}/{lock}. It is held by process {os.getpid()}" in notice, output


def test_ci_waits_for_one_lock_after_another(host):
    """On a host without make, .ci/run waits while another apt-get first updates its lists and then installs. It says so only once."""
    host.add_apt("libzmq3-dev", "make")
    (host.root / "bin/make").rename(host.root / "make")
    host.add_script("dpkg", f'case $* in *make_1_all.deb*) {shutil.which("cp")} "{host.root}/make" "{host.root}/bin" ;; esac')
    with host.lock(FRONTEND):
        with host.lock(LISTS):
            host.start([ROOT / ".ci/run"], HOME=str(host.root))
            host.wait_for_retries()
        host.wait_for_retries()
    status, output = host.finish()
    assert (status, output.count(WAITING)) == (0, 1), output


def test_apt_sources_waits_for_the_lists(host):
    """apt-sources waits for the lock of the lists if it has to update them. Its output, which mmdebstrap reads, has no notice."""
    host.add_apt("libzmq3-dev")
    with host.lock(LISTS):
        host.start(["/bin/sh", "-c", '"$0" >"$1"', ROOT / "packaging/apt-sources", host.root / "sources"])
        host.wait_for_retries()
    _, output = host.finish()  # It fails in the end, because the private repository is no mirror of the distribution.
    assert output.count(WAITING) == 1 and host.read("sources") == "", output
    assert list((host.root / LISTS).parent.glob("*_Packages*"))


def test_an_apt_that_waits_by_itself_is_reported(host):
    """If the host's configuration makes apt wait without a limit, install-deps does not hide that with the rest of apt's output."""
    host.add_apt("libzmq3-dev")
    (host.root / "etc/apt/apt.conf.d/wait").write_text('DPkg::Lock::Timeout "-1";\n')
    with host.lock(FRONTEND):
        host.start(INSTALL_DEPS)
        host.wait_until(lambda: WAITING in host.read("output"), "the notice")
    status, output = host.finish()
    assert (status, output.count(WAITING)) == (0, 1), output


def test_the_wait_has_an_end(host):
    """install-deps gives up after PACKAGE_LOCK_TIMEOUT, and names the lock."""
    host.add_apt("libzmq3-dev")
    with host.lock(FRONTEND):
        host.start(INSTALL_DEPS, PACKAGE_LOCK_TIMEOUT="4")
        status, output = host.finish()
    assert status == 1 and "still busy after 4 seconds" in output and f"E: Could not get lock {host.root}/{FRONTEND}" in output, output


def test_other_failures_are_not_repeated(host):
    """install-deps fails at once with apt's message if a package is unknown, or if a lock cannot be opened."""
    host.add_apt("other")
    for message in ("Unable to locate package libzmq3-dev", "Could not open lock file"):
        host.start(INSTALL_DEPS)
        status, output = host.finish()
        assert status == 1 and message in output and WAITING not in output and host.read("pauses") == "", output
        (host.root / LISTS).unlink(missing_ok=True)
        (host.root / LISTS).symlink_to("nowhere/lock")


@pytest.mark.parametrize("busy", ['echo "Waiting for process with pid 7 to finish."; while [ -e "$BUSY" ]; do sleep 1; done',
                                  'echo "Transaction failed: Failed to obtain rpm transaction lock." >&2; exit 1'], ids=["waits", "fails"])
def test_install_deps_waits_for_dnf(host, busy):
    """A busy dnf either waits by itself or fails, depending on its release. In both cases install-deps says that it waits, and succeeds."""
    host.add_script("dnf", f'if [ -e "$BUSY" ]; then {busy}; fi; echo "$*" >"{host.root}/installed"')
    (host.root / "busy").touch()
    host.start(INSTALL_DEPS, BUSY=str(host.root / "busy"))
    host.wait_until(lambda: WAITING in host.read("output"), "the notice")
    host.wait_for_retries()
    (host.root / "busy").unlink()
    status, output = host.finish()
    assert (status, output.count(WAITING)) == (0, 1) and "zeromq-devel" in host.read("installed"), output
