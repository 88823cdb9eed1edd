"""After `systemctl stop`, sync does not start the service. These tests on booted hosts confirm what sync's unit tests assume of the target."""

import pytest
from booted.connected_services import eventually
from booted.overlapping import MARKS, SYSTEMS, add_hosts, overlapping
from booted.scripted_services import CONNECTING, CRASHES, FAILED, FAILS_AT_STOP, FAILURES, NOTIFY, RUNS, Service, requires, start_slow_dependent
from booted.service_hosts import ServiceHosts
from variants import variants

pytestmark = MARKS


@pytest.mark.parametrize("status", [0, 143])
@overlapping("stopped")
def test_a_stopped_unit(host, name, status):
    """A unit that was stopped on request stays stopped through a change and a connect, whatever its exit status."""
    service = Service(host, name, f"trap 'exit {status}' TERM; touch $FILE.ready; sleep infinity & wait").connect().start()
    eventually(service.file("ready").exists, "the service")
    service.systemctl("stop")
    service.change("later")
    service.wait_up_to_date("is stopped.* ended with an error" if status else "is stopped.* next start$")
    said = host.run("raftctl", "connect", name, service.prefix, "--format", "env", "--mode", "644").stderr
    assert ("was not started, because it counts as stopped" in said) == bool(status)
    assert service.show("ActiveState") == ("failed" if status else "inactive") and service.starts() == ["good"]


@overlapping("pending")
def test_a_pending_stop(host, name):
    """A change does not cancel a stop that waits for another unit. systemctl also has the word that sync expects if it comes too late."""
    service = Service(host, name, RUNS).connect().start()
    dependent = start_slow_dependent(service)
    restart = ["--job-mode=fail", "--show-transaction", "try-restart"]
    service.systemctl("stop", "--no-block")
    service.change("later")
    service.wait_behind("reloading")
    dependent.file("end").touch()
    service.wait_up_to_date("is stopped")
    assert f" {name}.service/nop." in service.systemctl(*restart).stderr
    assert service.starts() == ["good"] and dependent.starts() == ["none"]


@overlapping("canceled")
def test_a_stop_that_cancels_the_restart(host, name):
    """A stop that replaces sync's waiting restart counts as the operator's, so the next change starts nothing."""
    service = Service(host, name, RUNS).connect().start()
    dependent = start_slow_dependent(service)
    service.change("second")
    dependent.wait_state("deactivating")
    service.systemctl("stop", "--no-block")
    dependent.file("end").touch()
    service.wait_up_to_date("is stopped")
    service.change("third")
    service.wait_up_to_date("is stopped")
    assert service.starts() == ["good"] and dependent.starts() == ["none"]


@pytest.mark.parametrize("kind", variants(["start", "crash", "exit", "backoff", "script"], in_ci=["start", "backoff"]))
@overlapping("kept")
def test_a_failed_unit_that_was_stopped(host, name, kind):
    """After `systemctl stop`, neither a retry nor a change starts the unit, however it has failed."""
    service = Service(host, name, *FAILURES[kind]).connect().start()
    service.change("bad")
    service.wait_behind(FAILED)
    service.systemctl("stop")
    service.change("corrected")
    service.wait_up_to_date("is stopped")
    assert "corrected" not in service.starts()


@overlapping("unready")
def test_a_stop_of_a_start_that_hangs(host, name):
    """Sync does not repeat a restart that the operator has ended."""
    service = Service(host, name, f"test $MODE = bad || systemd-notify --ready; {FAILS_AT_STOP}", NOTIFY).connect().start()
    service.change("bad")
    service.wait_start("bad")
    service.systemctl("stop")
    service.wait_up_to_date("is stopped")
    assert service.starts() == ["good", "bad"]


@overlapping("crossed")
def test_a_stop_just_before_the_start(host, name):
    """A stop holds although it reaches systemd after sync's last look. Sync does not wait for the end of the start, which hangs here."""
    wrapper = host.path(f"/opt/{name}/systemctl")
    wrapper.parent.mkdir(parents=True)
    wrapper.write_text(f'#!/bin/sh\ncase "$*" in *" restart "*) /bin/systemctl stop {name} ;; esac\nexec /bin/systemctl "$@"\n')
    wrapper.chmod(0o755)
    drop_in = host.path(f"/etc/systemd/system/raft-sync@{name}.service.d/path.conf")
    drop_in.parent.mkdir()
    drop_in.write_text(f"[Service]\nEnvironment=PATH=/opt/{name}\n")
    service = Service(host, name, CRASHES, "ExecStartPre=sh -c 'test $$MODE != corrected || exec sleep infinity'", "TimeoutStartSec=infinity")
    service.connect("--command-timeout", "1h").start().change("bad")
    service.wait_behind("has failed")
    service.change("corrected")
    service.wait_up_to_date("is stopped")
    assert "sync has undone its start" in host.journal_text(f"--unit={service.sync}")


@overlapping("needy")
def test_a_connected_dependent_that_was_stopped(host, name):
    """The correction of a service leaves a connected unit down that requires it, if the operator has stopped that unit meanwhile."""
    service = Service(host, name, *FAILURES["start"]).connect().start()
    proxy = Service(host, f"{name}-proxy", RUNS, requires(name)).connect().start()
    service.change("bad")
    service.wait_behind(FAILED)
    proxy.systemctl("stop")
    service.change("corrected")
    service.wait_steady("corrected")
    assert proxy.starts() == ["good"]


@overlapping("bound")
def test_a_connected_dependent_that_a_crash_has_stopped(host, name):
    """The stop job that BindsTo= makes of a crash is not the operator's, so the correction starts the bound unit again."""
    service = Service(host, name, CRASHES).connect().start()
    proxy = Service(host, f"{name}-proxy", RUNS, requires(name).replace("Requires", "BindsTo")).connect().start()
    service.change("bad")
    service.wait_behind("has failed")
    proxy.wait_up_to_date("is stopped")
    service.change("corrected")
    proxy.wait_state("active")


@overlapping("template")
def test_an_instance(host, name):
    """An instance of a template has a target of its own, and `disconnect` leaves no trace of that."""
    service = Service(host, f"{name}@a-1", CRASHES)
    host.run("mv", f"/etc/systemd/system/{service.name}.service", f"/etc/systemd/system/{name}@.service")
    service.connect().start().change("bad")
    service.wait_behind("has failed")
    host.systemctl("stop", f"{name}@b")
    service.change("corrected")
    service.wait_steady("corrected")
    service.systemctl("stop")
    service.wait_up_to_date("is stopped")
    service.start()
    with CONNECTING:
        host.raftctl("disconnect", service.name)
    eventually(lambda: host.shell(f"systemctl list-units --all --no-legend 'raft-wanted@{name}*'") == "", "systemd to forget the target")
    assert (service.show("DropInPaths"), service.show("SubState")) == ("", "running")


@overlapping("unconnected")
def test_a_sync_without_a_connection(host, name):
    """Root's `sync --once` attaches the target until the next boot, and so tells a stop between two runs from a failure."""
    service = Service(host, name, FAILS_AT_STOP).start()

    def deliver(mode):
        service.put(mode)
        with CONNECTING:
            host.raftctl("sync", "--once", "--restart", name, service.prefix, f"/srv/{name}")
        return service.show("ActiveState")

    def crash():
        service.systemctl("kill", "--signal=KILL")
        service.wait_state("failed")

    crash()
    assert deliver("first") == "active" and service.show("DropInPaths").startswith("/run/")
    crash()
    service.systemctl("stop")
    assert deliver("second") == "failed"
    service.start()
    crash()
    assert deliver("third") == "active"


@pytest.mark.parametrize("system", SYSTEMS)
def test_a_reboot_and_isolate(system):
    """A service that fails at the boot gets its correction. One that the boot does not start counts as stopped, despite an earlier debt.
    `systemctl isolate` is a stop only for the services that it stops."""
    with ServiceHosts(system) as site:
        (host,) = add_hosts(site, 1)
        enabled, disabled = services = [Service(host, name, *FAILURES["exit"]).connect().start() for name in ("enabled", "disabled")]
        enabled.systemctl("enable")
        for service in services:
            service.change("bad")
            service.wait_behind("has failed")
        host.power_off()
        host.power_on()
        eventually(host.writes, "a write")
        eventually(enabled.file("starts").exists, "the start at the boot")
        enabled.wait_state("inactive")
        for service in services:
            service.change("corrected")
        enabled.wait_start("corrected")
        disabled.wait_up_to_date("is stopped")
        assert not disabled.file("starts").exists()

        spared = Service(host, "spared", RUNS, "[Unit]", "IgnoreOnIsolate=yes").connect().start()
        disabled.systemctl("start")
        host.systemctl("isolate", "multi-user.target")
        disabled.wait_state("inactive")
        targets = [host.show(f"raft-wanted@{service.name}.service.target", "ActiveState") for service in (enabled, spared, disabled)]
        assert targets == ["active", "active", "inactive"]
