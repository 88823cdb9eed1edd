"""Checks what `raftctl health` makes of each state of this host's units. installed/test_dying_programs.py provokes the states with a real systemd."""

import json
import re
import shutil
import socket
import subprocess
import time

import manual
import pytest
from cluster import wait_for
from namespaces.fresh_hosts import FreshHosts

DESCRIPTIONS = {path.name.replace("@", "@1"): re.search(r"^Description=(.*)", text, re.M)[1]
                for path in (manual.ROOT / "systemd").iterdir() if "[Unit]" in (text := path.read_text(encoding="utf-8")).splitlines()}
GATEWAY = "raft-http.service"
SHORT_TIMEOUT = ("--timeout", "8000")  # The member gets half of this time, which no stall outlasts.
FAILED = {"ActiveState": "failed", "UnitFileState": "enabled"}


@pytest.fixture
def host(env):
    with FreshHosts(env) as hosts:
        first = hosts.form(1)
        wait_for(lambda: first.raftctl("health").returncode == 0, "a healthy host")
        yield first


def set_units(host, units):
    host.bus.list_units = lambda: [(name, properties["ActiveState"], 0) for name, properties in units.items()]
    host.bus.read_unit = lambda name: {"Description": DESCRIPTIONS.get(name, "Upload of backups")} | units[name]


def marks(host):
    """Returns the mark of each unit that `health` names. The text, the JSON and their exit statuses must agree."""
    text, structured = (host.raftctl("health", "--timeout", "60000", *words) for words in ([], ["--json"]))
    found = {unit: mark for mark, unit in re.findall(r"^units on this host: \[(.)\](\S+):", text.stdout, re.M)}
    assert found == {each["unit"]: "!" if each["warning"] else "-" for each in json.loads(structured.stdout).get("unit_problems", [])}
    assert text.returncode == structured.returncode == int("-" in found.values()), text
    return found


def test_every_packaged_unit_is_checked(host):
    """Each unit in systemd/ can fail `health`, but an operator's unit with a similar name cannot. The checks of members alone ignore units."""
    assert GATEWAY in DESCRIPTIONS and all(name.startswith("raft") for name in DESCRIPTIONS)  # The fake systemd ignores raftctl's pattern.
    set_units(host, dict.fromkeys([*DESCRIPTIONS, "raft-backup-upload.service"], FAILED))
    assert marks(host) == dict.fromkeys(DESCRIPTIONS, "-")
    for words in ["--live"], ["--ready"], ["--id", "1"]:
        host.expect("health", *words)


def test_the_states_of_a_unit(host):
    """A crash loop fails `health` in each of its phases. A planned restart, a single crash, a past loop and a stop do not."""
    def started(state, n_restarts, age_s=0):
        time_us = max(0, int((time.monotonic() - age_s) * 1e6))
        return {"ActiveState": state, "NRestarts": ("u", n_restarts), "InactiveExitTimestampMonotonic": time_us, "ActiveExitTimestampMonotonic": time_us}

    cases = {
        "waits for its restart": (started("activating", 0) | {"SubState": "auto-restart"}, "-"),
        "waits in systemd 254": (started("activating", 0) | {"SubState": "auto-restart-queued"}, "-"),
        "starts after a crash": (started("activating", 1), "-"),
        "is up between two crashes": (started("active", 3), "-"),
        "starts as planned": (started("activating", 0), None),
        "has started as planned": (started("active", 0), None),
        "is back after one crash": (started("active", 1), None),
        "has never got through its start": (started("activating", 9) | {"ActiveExitTimestampMonotonic": 0}, "-"),
        "has waited for the network at boot": (started("active", 9) | {"ActiveExitTimestampMonotonic": 0}, None),
        "has left its loop": (started("active", 50, age_s=61), None),
        "was stopped in its loop": (started("inactive", 50), None),
        "has failed during that stop": (started("failed", 50) | {"UnitFileState": "indirect"}, "!"),
        "has failed, and was disabled": (FAILED | {"UnitFileState": "disabled", "WantedBy": ["sockets.target"]}, "!"),
        "has failed, and is enabled until a reboot": (FAILED | {"UnitFileState": "enabled-runtime"}, "-"),
        "has failed, and another unit wants it": (FAILED | {"UnitFileState": "static", "WantedBy": ["raft-bridge.socket"]}, "-"),
        "is a failed job of a timer": (FAILED | {"UnitFileState": "static"}, "!"),
    }
    for title, (properties, mark) in cases.items():
        set_units(host, {GATEWAY: properties})
        assert marks(host).get(GATEWAY) == mark, title


@pytest.mark.parametrize("query", ["list_units", "read_unit"])
def test_a_silent_systemd_fails(host, query):
    """If systemd does not reply, `health` says so once, and fails, because a gate that could not look has not passed."""
    set_units(host, {GATEWAY: {"ActiveState": "active"}, "raft-bridge.service": {"ActiveState": "active"}})
    setattr(host.bus, query, lambda *_name: None)
    result = host.raftctl("health", *SHORT_TIMEOUT)
    assert result.returncode == 1 and result.stderr.count("systemd does not respond") == 1, result
    assert "[-]raft*: systemd has not reported all units" in result.stdout, result
    assert [each["warning"] for each in json.loads(host.raftctl("health", "--json", *SHORT_TIMEOUT).stdout)["unit_problems"]] == [False]


@pytest.mark.parametrize("query", ["list_units", "read_unit"])
def test_an_interrupted_query_is_repeated(host, query):
    """systemd drops its connections when it executes itself again. That neither hides a failed unit, nor fails a healthy host."""
    def interrupt_every_other(*name):
        calls.append(name)
        if len(calls) % 2:
            raise ConnectionResetError
        return reply(*name)

    for state, expected in (FAILED, {GATEWAY: "-"}), ({"ActiveState": "active"}, {}):
        set_units(host, {GATEWAY: state})
        calls, reply = [], getattr(host.bus, query)
        setattr(host.bus, query, interrupt_every_other)
        assert marks(host) == expected


def test_a_closed_socket_of_systemd_fails(host):
    """Nobody listens at the socket while systemd executes itself again. A sandbox hides it behind a socket without permissions instead."""
    path = host.path("/run/systemd/private")
    path.unlink()
    with socket.socket(socket.AF_UNIX) as closed:
        closed.bind(str(host.bus.path))
    result = host.raftctl("health", *SHORT_TIMEOUT)
    assert result.returncode == 1 and "[-]raft*: systemd has not reported all units" in result.stdout, result
    path.chmod(0)
    host.expect("health", "--timeout", "60000")


def test_a_replaced_program_is_a_warning(host, tmp_path):
    """A package replaces a file by renaming a new one over it. One command restarts all programs of the host."""
    units = [GATEWAY, "raft@1.service", "raft-bridge.service", "raft-http@1.service", "raft-agent.service", "raft-sync@1.service", "raft-monitor.service"]
    program = shutil.copy(shutil.which("cat"), tmp_path / "program")
    with subprocess.Popen([program], stdin=subprocess.PIPE) as process:
        set_units(host, dict.fromkeys(units, {"ActiveState": "active", "MainPID": ("u", process.pid)}))
        assert not marks(host)
        shutil.copy(program, tmp_path / "new").rename(program)
        assert marks(host) == dict.fromkeys(units, "!")
        said = host.raftctl("health", "--timeout", "60000").stdout
    for unit in units:
        assert f"{unit}: it still runs an old {program}, which was replaced; run 'raftctl restart --rolling --bridge'" in said, said


def test_a_sandbox_without_a_bus_passes(host):
    """Where raftctl cannot ask systemd at all, `health` says so, and judges the rest."""
    host.path("/run/systemd/private").unlink()
    result = host.raftctl("health", "--timeout", "60000")
    assert result.returncode == 0 and "cannot connect to D-Bus" in result.stderr, result


def test_twenty_gateways_cost_twenty_queries(host):
    """A busy host answers slowly, so `health` asks only about units whose state in the list leaves a doubt."""
    running = [f"raft-http@app{k}.service" for k in range(20)]
    states = dict.fromkeys(running + [f"raft-http@app{k}.socket" for k in range(20)], "active") | {"raft-backup.service": "inactive"}
    asked = []
    host.bus.list_units = lambda: [(name, state, 0) for name, state in states.items()]
    host.bus.read_unit = lambda name: asked.append(name) or {"Description": DESCRIPTIONS[GATEWAY], "ActiveState": states[name]}
    host.expect("health", "--timeout", "60000")
    assert sorted(asked) == sorted(running)


def test_a_stopped_bridge_is_a_warning(host):
    """No client of this host can connect, but the operator has stopped the socket. A host that has disabled it needs no bridge."""
    for state, mark in ("enabled", "!"), ("disabled", None), ("masked", None):
        set_units(host, {"raft-bridge.socket": {"ActiveState": "inactive", "UnitFileState": state}})
        assert marks(host).get("raft-bridge.socket") == mark, state
