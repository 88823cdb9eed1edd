"""Where no target has recorded the stops of a service, sync tells a stop from a failure by the timestamps of the unit."""

import pytest
from booted.connected_services import eventually, put
from booted.overlapping import MARKS, overlapping
from booted.scripted_services import CONNECTING, FAILS_AT_STOP, NOTIFY, Service

pytestmark = MARKS
RESTRICTIONS = {"sandbox": "ProtectSystem=strict", "user": "User=nobody\nSupplementaryGroups=raft-client"}


def start_own_sync(service, restriction):
    """Runs sync in a unit of the site's own. Returns a function that changes the keys, and waits for sync's status."""
    host, name = service.host, f"{service.name}-sync"
    host.path(f"/etc/systemd/system/{name}.service").write_text(
        f"[Service]\nType=notify\n{restriction}\nStateDirectory={name}\n"
        f"ExecStart=raftctl --socket /run/raft/kv.sock sync --restart {service.name} {service.prefix} /var/lib/{name}/files\n")
    service.put("first")
    host.systemctl("start", name)

    def change(mode, status):
        service.put(mode)
        eventually(lambda: host.path(f"/var/lib/{name}/files/current/MODE").read_text() == mode, f"the files to have {mode}")
        eventually(lambda: status in host.show(name, "StatusText"), f"the status to say {status!r}")

    return change


def start_ready(service):
    service.file("ready").unlink(missing_ok=True)
    service.start()
    eventually(service.file("ready").exists, "the service")


@pytest.mark.parametrize("restriction", RESTRICTIONS)
@overlapping("confined")
def test_a_stop_that_leaves_the_unit_failed(host, name, restriction):
    """A sync that cannot attach the target leaves a stopped service down, although that has exited with an error."""
    service = Service(host, name, FAILS_AT_STOP)
    change = start_own_sync(service, RESTRICTIONS[restriction])
    start_ready(service)
    service.systemctl("stop")
    change("second", "is stopped")
    assert (service.show("ActiveState"), service.show("DropInPaths"), len(service.starts())) == ("failed", "", 1)


@overlapping("sandboxed")
def test_a_crash(host, name):
    """A sync that cannot attach the target still starts a service that has crashed."""
    service = Service(host, name, FAILS_AT_STOP)
    change = start_own_sync(service, RESTRICTIONS["sandbox"])
    start_ready(service)
    service.systemctl("kill", "--signal=KILL")
    service.wait_state("failed")
    change("second", "up to date")
    eventually(lambda: len(service.starts()) == 2, "the second start")
    assert service.show("DropInPaths") == ""


@pytest.mark.parametrize("result", ["signal", "watchdog"])
@overlapping("killed")
def test_a_service_that_was_killed_before_the_target(host, name, result):
    """The first sync starts a service that the kernel or the watchdog has killed. The watchdog leaves the timestamps of a stop."""
    ending = {"signal": "kill -KILL $$", "watchdog": "systemd-notify WATCHDOG=trigger"}[result]
    script = f"systemd-notify --ready; test -e $FILE.ended || {{ touch $FILE.ended; {ending}; }}; exec sleep infinity"
    service = Service(host, name, script, NOTIFY, "LimitCORE=0").start()
    service.wait_state("failed")
    assert service.show("Result") == result
    service.put("first")
    with CONNECTING:
        host.raftctl("sync", "--once", "--restart", name, service.prefix, f"/srv/{name}")
    assert service.show("ActiveState") == "active"


@overlapping("transient")
def test_a_transient_unit(host, name):
    """Sync attaches no target to a unit of systemd-run, so the name is free again when the unit has ended."""
    # The script is a file, because systemd 252 garbles a semicolon in the command of a transient unit when it reloads.
    host.path(f"/run/{name}.sh").write_text(f"until test -e /run/{name}.end; do sleep 0.5; done\n")
    run = ["systemd-run", f"--unit={name}", "sh", f"/run/{name}.sh"]
    put(host, f"{name}/", {"MODE": "first"})
    host.run(*run)
    with CONNECTING:
        host.raftctl("sync", "--once", "--restart", name, f"{name}/", f"/srv/{name}")
    host.path(f"/run/{name}.end").touch()
    eventually(lambda: host.show(name, "ActiveState") == "inactive", "the unit to end")
    eventually(lambda: host.run(*run, check=False).returncode == 0, "systemd to accept the name again")
