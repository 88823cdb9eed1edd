"""Runs the commands with which docs/configuration.md goes back to earlier settings, and compares their output with the page."""

import datetime
import json

import manual
from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import terminal
from operating.exports import NEGATIVE, compact_history
from shown_output import expect_shown

PRINTED_TIME = "2026-12-29 18:00"


def settings(host):
    return {item["key"]: item["value"] for item in json.loads(host.expect("scan", "--json", "config/"))}


def spoil_settings(host):
    host.expect("put", "config/shop/PORT", "8081")
    host.expect("put", "config/shop/DEBUG", "1")


def test_going_back_to_yesterday(env):
    """The old settings come back from the log, and from a backup once the log is compacted. Keys outside the prefix stay as they are."""
    export, preview, load = manual.commands("configuration", "Go back to yesterday's settings")
    (export_backup,) = manual.commands("configuration", "Go back further than the log reaches")
    expected = {"config/shop/PORT": "8080", "config/other": "new"}
    with FreshHosts(env) as hosts:
        host = hosts.form(1)
        host.expect("put", "config/shop/PORT", "8080")
        host.expect("backup", "/run/backup")
        (change,) = json.loads(host.expect("history", "--json", "config/shop/PORT"))["changes"]
        yesterday = datetime.datetime.fromtimestamp(change["time_ms"] / 1000, datetime.timezone.utc).isoformat(" ", "milliseconds")
        export = export.replace(PRINTED_TIME, yesterday)
        host.expect("put", "config/other", "new")

        spoil_settings(host)
        assert terminal(host, export) == ""
        expect_shown("yesterday-preview", terminal(host, preview))
        expect_shown("yesterday-imported", terminal(host, load))
        assert settings(host) == expected

        spoil_settings(host)
        compact_history(host)
        expect_shown("yesterday-too-old", terminal(host, export, status=NEGATIVE).replace(yesterday, PRINTED_TIME))
        assert terminal(host, export_backup.replace("FILE", "/run/backup")) == ""
        expect_shown("yesterday-preview", terminal(host, preview))
        expect_shown("yesterday-imported", terminal(host, load))
        assert settings(host) == expected
