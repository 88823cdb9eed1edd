"""Runs the procedures of docs/reference/export.md as printed, and compares their output with the page."""

import json
import re

import manual
import pytest
from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import terminal
from operating.exports import compact_history
from shown_output import expect_shown


@pytest.fixture
def host(env):
    with FreshHosts(env) as hosts:
        yield hosts.form(1)


def steps(heading):
    return manual.blocks(manual.section("export", heading))


def values(host, prefix):
    return {item["key"].removeprefix(prefix): item["value"] for item in json.loads(host.expect("scan", "--json", prefix))}


def test_editing_as_the_manual_shows(host):
    """Keys are changed in an editor, and then through an exported file."""
    keys = 'put config/colour red\nput config/greeting "hello world"\nput -t 1h config/sale 20\nput -f 42 config/theme dark\n'
    host.expect("import", "-", text=keys)
    (edit,) = steps("Edit keys")
    said = terminal(host, f"EDITOR='sed -i s/red$/blue/' {edit}", typed="y\n")
    expect_shown("keys-edited", said.replace("[y/N] ", "[y/N] y"))  # A terminal would echo the answer.

    export, preview, load = steps("Edit keys as a file")
    expect_shown("keys-exported", terminal(host, export))
    terminal(host, r"sed -i 's/blue$/green/; /config\/theme/d' config.txt")
    expect_shown("import-previewed", terminal(host, preview))
    expect_shown("import-written", terminal(host, load))
    assert values(host, "config/") == {"colour": "green", "greeting": "hello world", "sale": "20"}


def test_loading_settings_as_the_manual_shows(host):
    """A .env file, a JSON file and a directory become keys."""
    variables, others = steps("Load a file of settings")
    host.path("/run/.env").write_text("PORT=8080\nMODE=live\n")
    host.path("/run/settings.json").write_text('{"db": {"port": 5432, "hosts": ["a"]}}')
    host.path("/run/conf.d").mkdir()
    host.path("/run/conf.d/site.conf").write_text("server {}")
    expect_shown("settings-imported", terminal(host, variables))
    assert values(host, "config/shop/") == {"PORT": "8080", "MODE": "live"}
    terminal(host, others)
    assert values(host, "config/shop/") == {"db/port": "5432", "db/hosts/0": "a"} and values(host, "nginx/") == {"site.conf": "server {}"}


def test_undoing_as_the_manual_shows(host):
    """A deleted key comes back from a log that has been compacted before, and the status says how far that log reaches."""
    compact_history(host)
    host.expect("put", "config/greeting", "hello world")
    host.expect("delete", "config/greeting")
    history, preview, load = steps("Undo a mistake")
    said = terminal(host, history)
    expect_shown("history-of-mistake", said)
    mistake = int(said.splitlines()[1].split()[0])
    expect_shown("undo-previewed", terminal(host, preview.replace("14709", str(mistake - 1))))
    expect_shown("undo-written", terminal(host, load))
    assert values(host, "config/") == {"greeting": "hello world"}

    (status,) = steps("How far the history reaches")
    # The history of this cluster is only seconds long, so the status prints its length in other units than the page does.
    expect_shown("history-reach", re.sub(r"reaches back (\d+m)?\d+s,", "reaches back 16h29m,", terminal(host, status)))
