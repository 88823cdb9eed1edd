"""Walks the manual's table of what a change does to each kind of unit, on a booted host."""

import pytest
from booted.connected_services import add_service, eventually, listed, put, wait_listed, wait_status, wait_variable
from booted.installed_package import package
from booted.service_hosts import ServiceHosts, form_cluster
from booted.shared_hosts import lifetime, shared

pytestmark = [pytest.mark.xdist_group("kinds_of_units"), pytest.mark.long]


@shared
def booted():
    hosts = lifetime.enter_context(ServiceHosts()).add(1, debs=[package()])
    form_cluster(hosts)
    return hosts[0]


@pytest.fixture
def host():
    yield booted()
    print(booted().journal_text("--lines=60"))


def connect(host, name, script, *lines, options="--format env"):
    """Connects a service that runs the shell script, and has MODE=good."""
    host.path(f"/usr/local/bin/{name}").write_text(script + "\n")
    add_service(host, name, "DynamicUser=no", "ExecStart=", f"ExecStart=sh /usr/local/bin/{name}", *lines)
    put(host, f"{name}/", {"MODE": "good"})
    host.shell(f"raftctl connect {name} {name}/ {options}")


def change(host, name, mode):
    """Returns when sync has replaced the files."""
    put(host, f"{name}/", {"MODE": mode})
    eventually(lambda: f'"{mode}"' in host.path(f"/var/lib/raft-sync/{name}/current/env").read_text(), "the files")


def test_a_job(host):
    """Neither a change nor connect ends a running job, or repeats a failed one."""
    connect(host, "job", "echo $MODE >>/run/job.runs; until test -e /run/job.end; do sleep 0.1; done; exit 1", "Type=oneshot")
    assert "is a job" in host.run("raftctl", "connect", "job", "job/", "--rolling", check=False).stderr
    host.systemctl("start", "--no-block", "job")
    eventually(host.path("/run/job.runs").exists, "the job")
    change(host, "job", "second")
    wait_listed(host, host, "job", "is a job", up_to_date=True)
    host.raftctl("connect", "job", "job/", "--format", "env", "--allow-empty")
    assert host.show("job", "ActiveState") == "activating"
    host.path("/run/job.end").touch()
    eventually(lambda: host.show("job", "ActiveState") == "failed", "the job to fail")
    change(host, "job", "third")
    wait_listed(host, host, "job", "is a job", up_to_date=True)
    host.raftctl("connect", "job", "job/", "--format", "env")
    host.systemctl("start", "job", check=False)
    assert host.path("/run/job.runs").read_text().split() == ["good", "third"]


@pytest.mark.parametrize("status, state", [(0, "inactive"), (143, "failed")])
def test_a_stopped_unit(host, status, state):
    """A unit that was stopped on request stays stopped through a change and a connect, whatever its exit status."""
    name = f"stopped{status}"
    connect(host, name, f"trap 'exit {status}' TERM; touch /run/{name}; while :; do sleep 1; done")
    host.systemctl("start", name)
    eventually(host.path(f"/run/{name}").exists, "the service")
    host.systemctl("stop", name)
    change(host, name, "later")
    wait_listed(host, host, name, "is stopped", up_to_date=True)
    host.raftctl("connect", name, f"{name}/", "--format", "env", "--allow-empty")
    assert host.show(name, "ActiveState") == state


FAILURES = {
    "start": ("exec sleep infinity", "ExecStartPre=test ${MODE} != bad", "the reload will be tried again"),
    "crash": ("test $MODE != bad && exec sleep infinity", "Restart=no", "has failed"),
    "exit": ("test $MODE = bad || exec sleep infinity", "Restart=no", "has failed"),
    "signal": ("test $MODE = bad && kill $$; exec sleep infinity", "Restart=no", "has failed"),
    "backoff": ("test $MODE != bad && exec sleep infinity", "Restart=always\nRestartSec=1h", "has failed"),
    "loop": ("test $MODE != bad && exec sleep infinity; sleep 2; exit 1", "Restart=always\nRestartSec=0", "has failed"),
}


@pytest.mark.parametrize("kind", FAILURES)
def test_a_failed_unit(host, kind):
    """Sync reports a unit that a value has made fail, and also after its own restart, and the correction starts it."""
    script, setting, status = FAILURES[kind]
    connect(host, kind, script, setting)
    host.systemctl("start", kind)
    change(host, kind, "bad")
    wait_listed(host, host, kind, status)
    host.systemctl("restart", f"raft-sync@{kind}")
    wait_status(host, kind, "fail")
    change(host, kind, "corrected")
    wait_variable(host, kind, "MODE", "corrected")


def test_a_failure_that_was_reset(host):
    """After `systemctl reset-failed`, a change does not start the unit."""
    connect(host, "reset", FAILURES["crash"][0])
    host.systemctl("start", "reset")
    change(host, "reset", "bad")
    wait_listed(host, host, "reset", "has failed")
    host.systemctl("reset-failed", "reset")
    change(host, "reset", "corrected")
    wait_listed(host, host, "reset", "is stopped", up_to_date=True)


def test_a_turn_that_is_left_behind(host):
    """Neither connect without --rolling nor disconnect frees the turn, and both print the command that does."""
    for name, command in ("dropped", "connect dropped dropped/ --format env"), ("gone", "disconnect gone"):
        connect(host, name, FAILURES["crash"][0], options="--format env --rolling")
        host.systemctl("start", name)
        change(host, name, "bad")
        wait_listed(host, host, name, "keeps the turn")
        advice = next(line for line in host.run("raftctl", *command.split(), check=False).stderr.splitlines() if "still has the turn" in line)
        assert [turn["unit"] for turn in listed(host)["turns"]] == [f"{name}.service"]
        host.shell(advice.partition("run: ")[2])
        assert not listed(host)["turns"]


def test_a_command(host):
    """A connection with the recipe of 0.8 for one host at a time still restarts its service, and reports that it has failed."""
    recipe = "--format env -- raftctl lock locks/locked -- systemctl try-restart locked"
    connect(host, "locked", "test $MODE != bad && exec sleep infinity", options=recipe)
    host.systemctl("start", "locked")
    change(host, "locked", "second")
    wait_variable(host, "locked", "MODE", "second")
    change(host, "locked", "bad")
    wait_listed(host, host, "locked", "locked.service has failed")
    change(host, "locked", "corrected")
    wait_listed(host, host, "locked", "locked.service has failed")
    host.systemctl("start", "locked")
    wait_listed(host, host, "locked", "up to date", up_to_date=True)


def test_a_service_that_writes_below_its_prefix(host):
    """The restarts that the service causes are paced, and the status names the likely cause."""
    connect(host, "writer", "echo >>/run/writer.starts; raftctl put writer/STARTED $INVOCATION_ID; exec sleep infinity")
    host.systemctl("start", "writer")
    wait_status(host, "writer", "Does it write below its prefix?")
    wait_listed(host, host, "writer", "pacing the restarts")
    assert len(host.path("/run/writer.starts").read_text()) >= 4
    host.systemctl("stop", "writer")


def test_a_host_without_dbus(host):
    """Root needs no D-Bus daemon to ask systemd, and a running sync still reaches systemd after that has executed itself again."""
    host.shell("systemctl mask --runtime dbus.socket dbus.service; systemctl stop dbus.socket dbus.service")
    connect(host, "nobus", "exec sleep infinity")
    host.systemctl("start", "nobus")
    invocation = host.show("raft-sync@nobus", "InvocationID")
    host.systemctl("daemon-reexec")
    change(host, "nobus", "later")
    wait_variable(host, "nobus", "MODE", "later")
    wait_listed(host, host, "nobus", "up to date", up_to_date=True)
    assert host.show("raft-sync@nobus", "InvocationID") == invocation
    assert "member 1: would restart" in host.shell("raftctl restart --rolling --dry-run")
    host.shell("systemctl unmask --runtime dbus.socket dbus.service; systemctl start dbus.socket dbus.service")


def test_an_ordinary_user_asks_through_dbus(host):
    """A user other than root, whom systemd's private socket does not admit, learns the state of a unit, too."""
    put(host, "user/", {"MODE": "good"})
    host.shell("useradd --create-home --groups raft-client alice")
    sync = ["runuser", "-u", "alice", "--", "raftctl", "sync", "--once", "user/", "/home/alice/files", "--restart"]
    assert "this host has no unit missing" in host.run(*sync, "missing", check=False).stderr
    add_service(host, "idle")
    host.run(*sync, "idle")
