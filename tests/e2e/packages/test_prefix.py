"""Tests `make install` with prefixes, as the manual describes it, and the counter example that it installs."""

import os
import pathlib
import re
import shutil
import subprocess

import manual
import pytest
from cluster import Process, free_ports, wait_for
from deadline import DEADLINE_S

EXAMPLES = "share/doc/libreplicator-dev/examples"
# These options spare the tests the optimiser, which would take a minute to link the programs again.
QUICKLY = "LTO= CFLAGS=-O0 LDFLAGS=-fno-lto"


class Account:
    """A home directory, whose `make` uses its own copy of the build."""

    def __init__(self, env, home):
        self.home = home
        build = home / "build"
        for folder in ("generated", "obj/bridge", "obj/common", "obj/daemon", "obj/kv"):
            shutil.copytree(pathlib.Path(env.bin, folder), build / folder)
        self.environ = os.environ | {"HOME": str(home), "MAKEFLAGS": f"BUILD={build} {QUICKLY}"}

    def run(self, script):
        """Runs the script in the source tree with sh, which unlike bash leaves the tilde in PREFIX=~/.local alone. Returns its output."""
        result = subprocess.run(["sh", "-ec", script], cwd=manual.ROOT, env=self.environ, capture_output=True, text=True,
                                timeout=3 * DEADLINE_S, check=False)
        assert result.returncode == 0, result
        return result.stdout

    def stage(self, variables):
        """Installs into an empty DESTDIR, and returns the paths of the files in it."""
        stage = self.home / "stage"
        shutil.rmtree(stage, ignore_errors=True)
        self.run(f"make install DESTDIR=~/stage {variables}")
        return [f"/{path.relative_to(stage)}" for path in stage.rglob("*") if not path.is_dir()]


@pytest.fixture
def account(env, tmp_path):
    yield Account(env, tmp_path)
    shutil.rmtree(tmp_path / "build")


def expect_paths(prefix, config_folder):
    """Checks that the programs, the units and the pkg-config file name the paths of this installation."""
    for program in ("bin/raftctl", "sbin/raft-agent", "sbin/raft-bridge", "sbin/raft-host-setup", "lib/systemd/system/raft@.service"):
        assert f"{config_folder}/raft.conf".encode() in (prefix / program).read_bytes(), program
    units = filter(pathlib.Path.is_file, prefix.glob("lib/systemd/system/*"))
    for file in [*units, prefix / "sbin/raft-agent", prefix / "sbin/raft-host-setup"]:
        assert not re.findall(rb"(?<![\w/])(?:/etc/raft|/usr/s?bin/raft)[ -~]*", file.read_bytes()), file
    assert f"prefix={prefix}\n" in (prefix / "lib/pkgconfig/libreplicator.pc").read_text(encoding="utf-8")


def test_an_installation_stays_below_its_prefix(account):
    """The guide's command writes only below ~/.local, and the installed files name that place. A repetition keeps raft.conf.
    raftctl knows that the host's units, if there are any, belong to another installation."""
    prefix = account.home / ".local"
    assert all(path.startswith(f"{prefix}/") for path in account.stage("PREFIX=~/.local"))
    install = manual.block("special-setups", "Install below another prefix", "make install")
    account.run(install)
    expect_paths(prefix, prefix / "etc/raft")
    config = prefix / "etc/raft/raft.conf"
    config.write_text("mine\n", encoding="ascii")
    assert "  CC " not in account.run(install)
    assert config.read_text(encoding="ascii") == "mine\n"
    assert f"cannot use the configuration {config}." in account.run("! ~/.local/bin/raftctl status 2>&1")
    assert "The systemd units do not use this file" in account.run("~/.local/bin/raftctl init --force --name mine 3")


def test_each_installation_has_its_own_paths(account):
    """Installations from one build do not inherit each other's paths, and compile only a few files. The default prefix uses /etc."""
    assert [path for path in account.stage("") if not path.startswith("/usr/local/")] == ["/etc/raft/raft.conf"]
    assert " /etc/raft/raft.conf." in account.run("~/stage/usr/local/bin/raftctl --help")
    assert 0 < account.run("make install PREFIX=~/first").count("  CC ") < 20
    expect_paths(account.home / "first", account.home / "first/etc/raft")
    account.run("make install PREFIX=~/second/ SYSCONFDIR=~/settings")
    expect_paths(account.home / "second", account.home / "settings/raft")
    assert (account.home / "settings/raft/raft.conf").exists() and not (account.home / "second/etc").exists()


def test_a_prefix_with_a_space_is_rejected(tmp_path):
    """make would split such a path, and install into two wrong places."""
    command = ["make", "-n", "install", f"PREFIX={tmp_path}/my programs"]
    result = subprocess.run(command, cwd=manual.ROOT, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert result.returncode != 0 and "PREFIX cannot contain a space" in result.stderr, result


class Counter(Process):
    """One member of the example, which is started by a shell script and reads lines from the test."""

    def __init__(self, account, script, log):
        super().__init__(log.name, ["sh", "-ec", script], str(log), None)
        with open(log, "wb") as output:
            self.process = subprocess.Popen(self.command, env=account.environ, stdin=subprocess.PIPE, stdout=output, bufsize=0)

    def ask(self, line):
        log = pathlib.Path(self.log_path)
        seen = log.read_text(encoding="ascii").count("\n")
        self.process.stdin.write(f"{line}\n".encode())
        return wait_for(lambda: log.read_text(encoding="ascii").split("\n")[seen:-1], f"a reply from {self.name}")[0]


def test_the_counter_works_as_its_comment_says(account):
    """The installed example builds with pkg-config and runs with its configuration file, in which only the ports and the data are moved."""
    install, export = manual.commands("special-setups", "Install below another prefix")
    account.run(install.replace("make install", "make install-library"))
    examples, data = account.home / ".local" / EXAMPLES, str(account.home / "data")
    config = (examples / "counter.conf").read_text(encoding="ascii")
    shipped_data = re.search(r"^data_root = (.*)", config, re.M)[1]
    ports = free_ports(3)
    (examples / "counter.conf").write_text(re.sub(r":\d{4}$", lambda _: f":{ports.pop()}", config, flags=re.M).replace(shipped_data, data), "ascii")
    build, make_directories, *starts = re.findall(r"^ \*     (.*)", (examples / "counter.c").read_text(encoding="ascii"), re.M)
    prepare = f"{export}\ncd {examples}\n"
    account.run(f"{prepare}{build}\n{make_directories.replace(shipped_data, data)}")

    counters = [Counter(account, f"{prepare}exec {start}", account.home / f"counter-{k}") for k, start in enumerate(starts, 1)]
    try:
        assert len(counters) == 3
        wait_for(lambda: counters[0].ask("") == "total 0", "a leader")
        reply = wait_for(lambda: re.match(r"(?!no:).*", counters[1].ask("42")), "an addition that is not rejected")[0]
        assert re.fullmatch(r"ok \d+ 42|unknown: .*", reply), reply
        wait_for(lambda: counters[2].ask("") == "total 42", "the sum on another member")
    finally:
        for counter in counters:
            counter.process.kill()
            counter.process.wait()
