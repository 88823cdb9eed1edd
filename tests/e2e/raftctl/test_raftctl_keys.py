"""Tests the text output, JSON output and exit codes of raftctl's commands for TTLs, ranges and transactions."""

import base64
import json
import os
import pty
import subprocess
import tty

import pytest
from cluster import Cluster, wait_for
from deadline import DEADLINE_S

NOT_FOUND, USAGE, FAILED = 1, 2, 4


class Tool:
    """Runs raftctl, checks its exit code, and returns its output."""

    def __init__(self, cluster):
        self.cluster = cluster

    def __call__(self, *words, code=0):
        result = self.cluster.raftctl(*words)
        assert result.returncode == code, f"{words}: {result}"
        return (result.stdout + result.stderr).decode()

    def json(self, command, *words, code=0):
        return json.loads(self(command, "--json", *words, code=code))


def started(cluster):
    with cluster.connect() as client:
        wait_for(lambda: client.ask_lines("count", b"")[0][0] == b"COUNT", "the level to rise")
    return Tool(cluster)


@pytest.mark.quick
def test_deadlines(cluster):
    """`expire` accepts the output of `ttl`. A malformed duration gets an error message, and nothing is written."""
    ctl = started(cluster)
    assert ctl("put", "-t", "1h", "k", "v").startswith("OK ")
    left = ctl("ttl", "k").strip()
    assert left.endswith("ms") and 3_000_000 < int(left[:-2]) <= 3_600_000, left
    ctl("expire", "k", "never")
    assert ctl("ttl", "k") == "never\n" and ctl.json("ttl", "k")["ttl_ms"] is None
    ctl("expire", "k", left)
    assert 0 < ctl.json("ttl", "k")["ttl_ms"] <= 3_600_000
    assert "30 (seconds)" in ctl("put", "-t", "5x", "k", "new", code=USAGE) and ctl("get", "k") == "v"
    assert "more than 0" in ctl("expire", "k", "0", code=USAGE)
    ctl("expire", "nobody", "30", code=NOT_FOUND)
    ctl("ttl", "nobody", code=NOT_FOUND)
    ctl("put", "-t", "1ms", "k", "v")
    wait_for(lambda: cluster.raftctl("get", "k").returncode == NOT_FOUND, "the key to be gone")
    leader = wait_for(lambda: (status := cluster.member_status()[cluster.wait_leader()])["expired_keys"] and status, "the key to be removed")
    assert leader["expired_keys"] == 1 and leader["transactions"] == 5, leader


@pytest.mark.quick
def test_ranges(cluster):
    """scan, range, count and delete -p agree on which keys match. Deleting all keys requires --yes."""
    ctl = started(cluster)
    for key in ("a/1", "a/2", "b/1", "c"):
        ctl("put", key, f"value of {key}")
    assert ctl("range", "a/2", "c") == 'a/2 "value of a/2"\nb/1 "value of b/1"\n'
    assert [item["key"] for item in ctl.json("range", "b", "")] == ["b/1", "c"]
    assert ctl("scan", "-k", "a/") == "a/1\na/2\n" and ctl("range", "--keys", "b", "") == "b/1\nc\n"
    assert [sorted(item) for item in ctl.json("scan", "-k", "b")] == [["key", "revision"]]
    assert ctl("count", "a/") == "2\n" and ctl.json("count", "") == {"count": 4}
    assert ctl("delete", "-p", "a/") == "2\n"
    assert "--yes" in ctl("delete", "-p", "", code=USAGE) and ctl("count", "") == "2\n"
    assert "--yes" in ctl("delete", "--yes", "c", code=USAGE) and ctl("count", "") == "2\n"
    assert ctl.json("delete", "-p", "--yes", "") == {"count": 2}
    with cluster.connect() as client:  # Creates more keys than a single transaction can delete.
        for first in range(0, 2500, 500):
            steps = [word for n in range(first, first + 500) for word in ("put", b"many/%d" % n, b"")]
            assert client.ask_lines("txn", *steps)[-1][0] == b"OK"
    assert ctl("delete", "-p", "many/") == "2500\n" and ctl("count", "") == "0\n"


@pytest.mark.quick
def test_transactions(cluster):
    """`txn` prints the line protocol's reply. `log` shows a transaction's operations, and `dump` shows its TTLs."""
    ctl = started(cluster)
    revision = ctl("txn", "if", "k", "0", "put", "-t", "1h", "k", "a b", "put", "--", "-t", "").split()[1]
    keys, read_at = ctl("txn", "get", "k", "get", "-t", "get", "no").split("OK ")
    assert keys == f'KEY {revision} k "a b"\nKEY {revision} -t ""\nKEY 0 no\n' and read_at.endswith("\n") and int(read_at) >= int(revision)
    assert ctl("txn", "if", "k", "0", "delete", "k", code=NOT_FOUND) == f"MISMATCH {revision} k\n"
    assert ctl.json("txn", "equal", "k", "x", "delete", "k", code=NOT_FOUND) == {
        "done": False,
        "mismatch": {"key": "k", "revision": int(revision)},
    }
    shown = ctl.json("txn", "get", "k", "get", "no")
    assert shown["done"] and [key["value"] for key in shown["keys"]] == ["a b", None], shown
    with cluster.connect() as client:  # These two values together exceed the size limit of a reply.
        for key in (b"big/1", b"big/2"):
            assert client.ask("put", key, b"v" * 600_000)[0] == b"OK"
    shown, error = ctl("txn", "--json", "get", "big/1", "get", "big/2", code=FAILED).splitlines()
    assert "step 2: not executed" in error and json.loads(shown)["left_out"] == [2] and not json.loads(shown)["done"], error
    shown = ctl("txn", "get", "big/1", "get", "big/2", code=FAILED)
    assert "KEY" in shown and "big/2" not in shown and "OK" not in shown, shown[-300:]
    assert "step 2: usage: put KEY VALUE" in ctl("txn", "get", "k", "put", "k", code=USAGE)
    leader = cluster.wait_leader()
    assert 'txn if k 0 put -t 3600000ms k "a b" put -t ""\n' in ctl("log", "--id", leader, "--values")
    assert "txn if k 0 delete k\n" in ctl("log", "--id", leader)
    assert "\nput -t @" in "\n" + ctl("dump", "--id", leader)
    ctl("verify")


def test_json_keeps_all_bytes(env):
    """JSON output adds a base64 field for a key or value that is not valid UTF-8."""
    with Cluster(env, n_members=1) as cluster:
        ctl = started(cluster)
        values = {"text": "é\0".encode(), "short": b"\xff", "middle": b"\xc3(", "three": b"\xff\xfe\xfd", "long": bytes(range(256))}
        with cluster.connect() as client:
            for key, value in values.items():
                assert client.ask("put", key.encode(), value)[0] == b"OK"
            assert client.ask("put", b"odd/\xff", b"")[0] == b"OK"

        def value_of(shown):
            exact = base64.b64decode(shown["value_base64"]) if "value_base64" in shown else shown["value"].encode()
            assert shown["value"] == exact.decode(errors="replace"), shown
            return exact

        for key, value in values.items():
            assert value_of(ctl.json("get", key)) == value_of(ctl.json("txn", "get", key)["keys"][0]) == value
        assert "value_base64" not in ctl.json("get", "text")
        shown = ctl.json("scan", "odd/")[0]
        assert base64.b64decode(shown["key_base64"]) == b"odd/\xff" and shown["value"] == "", shown


def test_no_command_prints_a_control_character(env):
    """Keys, prefixes, sync's records and credentials can have C1 controls and direction overrides. JSON still has the exact text."""
    text = "é\u009b2J\u202e"
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        wait_for(lambda: client.ask("hold", text.encode(), text.encode())[0] == b"OK", "the lock")
        assert client.ask("put", b".raft-http/sync/hosts/host/1/web.service", f'prefix "{text}" hash 1 status "{text}"'.encode())[0] == b"OK"
        for words in (["lock", "--wait", 0, text, "--", "true"], ["app", "add", "odd", "--prefix", text, "--force"], ["app", "list"], ["scan", ""], ["locks"],
                      ["history", text], ["scan", "--json", ""], ["key", "add", "client", base64.b64encode(b"k" * 32).decode(), text], ["key", "show"],
                      ["key", "remove", text], ["connect", "--list"], ["import", text], [text]):
            result = cluster.raftctl(*words)
            said = (result.stdout + result.stderr).decode()
            assert ("é" in said or words[:2] == ["key", "add"]) and "\u009b" not in said and "\u202e" not in said, result
        assert json.loads(cluster.raftctl("get", "--json", text).stdout)["value"] == text


@pytest.mark.cluster(n_members=1)
def test_an_argument_cannot_begin_a_line(cluster):
    """A file name with a line feed or an escape sequence stays text, both in a result and in an error."""
    assert cluster.raftctl("put", "key", "value").returncode == 0
    assert cluster.raftctl("backup", f"{cluster.dir}/a\nOK\x1b[2J").stdout.endswith(b"/a?OK?[2J\n")
    assert b"/b?OK?[2J" in cluster.raftctl("import", f"{cluster.dir}/b\nOK\x1b[2J").stderr


def test_get_does_not_control_the_terminal(env):
    """On a terminal, `get` quotes values with control characters and prints plain text unchanged. A pipe gets the exact bytes."""
    text = "two\tlines\nof tëxt \u201b".encode()
    shown = {b"\x1b[2J": b'"\\x1b[2J"', b"a\rb": b'"a\\rb"', b"\x9b2J": b'"\\x9b2J"', b"\xc2\x9b2J": b'"\\xc2\\x9b2J"', text: text,
             "a\u202e".encode(): b'"a\\xe2\\x80\\xae"'}
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        terminal, end = pty.openpty()
        tty.setraw(end)
        for value, expected in shown.items():
            assert client.ask("put", b"k", value)[0] == b"OK" and cluster.raftctl("get", "k").stdout == value
            subprocess.run(cluster.raftctl_command("get", "k"), stdout=end, timeout=DEADLINE_S, check=True)
            assert os.read(terminal, 1000) == expected + b"\n", value
        os.close(terminal)
        os.close(end)
