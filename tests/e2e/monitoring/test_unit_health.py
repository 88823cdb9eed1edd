"""Checks what `raftctl health` makes of each state of this host's units. installed/test_dying_programs.py provokes the states with a real systemd."""

import json
import re
import time

import manual
import pytest
from cluster import wait_for
from namespaces.fresh_hosts import FreshHosts

DESCRIPTIONS = {path.name.replace("@", "@1"): re.search(r"^Description=(.*)", text, re.M)[1]
                for path in (manual.ROOT / "systemd").iterdir() if "[Unit]" in (text := path.read_text(encoding="utf-8")).splitlines()}
GATEWAY = "raft-http.service"
FAILED = {"ActiveState": "failed", "UnitFileState": "enabled"}


@pytest.fixture
def host(env):
    with FreshHosts(env) as hosts:
        first = hosts.form(1)
        wait_for(lambda: first.raftctl("health").returncode == 0, 60, "a healthy host")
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


def test_a_silent_systemd_is_named(host):
    """If systemd does not reply, `health` says so once. An unknown result does not change the exit status."""
    set_units(host, dict.fromkeys(DESCRIPTIONS, FAILED))
    host.bus.read_unit = lambda _name: None
    result = host.raftctl("health")
    assert result.returncode == 0 and result.stderr.count("systemd does not respond") == 1, result
