"""Goes back to the settings of an earlier time, from the log and from a backup."""

import datetime
import json

from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import terminal
from operating.exports import NEGATIVE, compact_history

IMPORT = "raftctl import --delete config/shop/ yesterday.txt"


def settings(host):
    return {item["key"]: item["value"] for item in json.loads(host.expect("scan", "--json", "config/"))}


def spoil_settings(host):
    host.expect("put", "config/shop/PORT", "8081")
    host.expect("put", "config/shop/DEBUG", "1")


def import_old_settings(host):
    preview = terminal(host, f"{IMPORT} --dry-run")
    assert preview.startswith("-put config/shop/DEBUG 1\n-put config/shop/PORT 8081\n+put config/shop/PORT 8080\n"), preview
    assert "0 added, 1 changed, 1 deleted" in terminal(host, IMPORT)


def test_going_back_to_yesterday(env):
    """The old settings come back from the log, and from a backup once the log is compacted. Keys outside the prefix stay as they are."""
    expected = {"config/shop/PORT": "8080", "config/other": "new"}
    with FreshHosts(env) as hosts:
        host = hosts.form(1)
        host.expect("put", "config/shop/PORT", "8080")
        host.expect("backup", "/run/backup")
        (change,) = json.loads(host.expect("history", "--json", "config/shop/PORT"))["changes"]
        yesterday = datetime.datetime.fromtimestamp(change["time_ms"] / 1000, datetime.timezone.utc).isoformat(" ", "milliseconds")
        export = f"raftctl export --at '{yesterday}' config/shop/ >yesterday.txt"
        host.expect("put", "config/other", "new")

        spoil_settings(host)
        assert terminal(host, export) == ""
        import_old_settings(host)
        assert settings(host) == expected

        spoil_settings(host)
        compact_history(host)
        assert "the history reaches back only to" in terminal(host, export, status=NEGATIVE)
        assert terminal(host, "raftctl export --backup /run/backup config/shop/ >yesterday.txt") == ""
        import_old_settings(host)
        assert settings(host) == expected
