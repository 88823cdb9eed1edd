"""Defines services on booted hosts, and observes what `raftctl connect` gives them."""

import json
import re

from cluster import wait_for, words_ok



def eventually(condition, what):
    return wait_for(condition, what, interval=0.2)


def add_service(host, name, *lines):
    text = ["[Service]", "Type=exec", "DynamicUser=yes", "ExecStart=sleep infinity", *lines, "[Install]", "WantedBy=multi-user.target", ""]
    host.path(f"/etc/systemd/system/{name}.service").write_text("\n".join(text), encoding="utf-8")


def put(host, prefix, values):
    with host.connect() as client:
        words_ok(client.ask("txn", *(word for name, value in values.items() for word in ("put", (prefix + name).encode(), value.encode()))))


def variables(host, unit):
    """Returns the environment of the unit's process, which is empty while there is none."""
    try:
        text = host.path(f"/proc/{host.show(unit, 'MainPID')}/environ").read_bytes().decode()
    except OSError:
        return {}
    return dict(item.split("=", 1) for item in text.split("\0") if "=" in item)


def wait_variable(host, unit, name, value):
    return eventually(lambda: (found := variables(host, unit)).get(name) == value and found, f"{unit} to have {name}={value}")


def wait_status(host, name, text):
    eventually(lambda: text in host.show(f"raft-sync@{name}", "StatusText"), f"the status {text!r}")


def listed(host):
    """Returns the result of `connect --list`, after checking that the exit status agrees with it."""
    result = host.run("raftctl", "connect", "--list", "--json", check=False)
    if result.returncode not in (0, 1):
        return None
    found = json.loads(result.stdout)
    assert found["behind"] == sum(not row["up_to_date"] for row in found["connections"]) and result.returncode == (found["behind"] > 0)
    return found


def wait_listed(asked, host, name, pattern, up_to_date=False):
    """Waits until the list on the host `asked` shows a status with this pattern for the host's service."""

    def is_shown():
        rows = [row for row in (listed(asked) or {}).get("connections", []) if (row["host"], row["unit"]) == (host.name, f"{name}.service")]
        return [(bool(re.search(pattern, row["status"])), row["up_to_date"]) for row in rows] == [(True, up_to_date)]

    eventually(is_shown, f"the list to show {pattern!r} for {name} on {host.name}")
