"""Helpers for the tests of raftctl export, import and edit."""

import base64
import json
import subprocess

from cluster import wait_for, words_ok
from deadline import DEADLINE_S

NEGATIVE, USAGE, FAILED = 1, 2, 4


def ctl(cluster, *words, data=b"", code=0, config=None, **options):
    command = cluster.raftctl_command(*words, config=config)
    result = subprocess.run(command, input=data, capture_output=True, timeout=DEADLINE_S, check=False, **options)
    assert code in (None, result.returncode), result
    return result


def put(cluster, *words):
    return int(ctl(cluster, "put", *words).stdout.split()[1])


def start(cluster):
    """Waits until the bridge serves locks, and returns a connection."""
    client = cluster.connect()
    wait_for(lambda: client.ask("hold", b"probe", b"x")[0] == b"OK", "a first lock")
    words_ok(client.ask("release", b"probe"))
    return client


def snapshot(cluster, k=1):
    """Makes member k write a snapshot, and returns a revision that it includes."""
    revision = put(cluster, "filler", "x")
    cluster.wait_agreement()
    ctl(cluster, "snapshot", "--id", k)
    wait_for(lambda: cluster.member_status()[k]["snapshot_index"] >= revision, "the snapshot")
    return revision


def state(cluster, prefix=""):
    def exact(item, name):
        return base64.b64decode(item[name + "_base64"]) if name + "_base64" in item else item[name].encode()
    return {exact(item, "key"): exact(item, "value") for item in json.loads(ctl(cluster, "scan", "--json", prefix).stdout)}


def b64(data):
    return base64.b64encode(data).decode()


def load(cluster, data, *options, code=0):
    return ctl(cluster, "import", *options, "-", data=data, code=code)


def named_keys(result):
    """Returns the keys that raftctl lists on standard error."""
    return [line[2:] for line in result.stderr.decode().splitlines() if line.startswith("  ")]


def redis(client, *words):
    """Sends a Redis command. Returns a bulk reply without line breaks, or else the reply's line."""
    words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    client.send(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))
    line = client.receive_line().strip()
    return client.receive_line().strip() if line.startswith(b"$") and line != b"$-1" else line


def compact_history(host):
    """Makes the only member of the FreshHosts write two snapshots, so that its history no longer reaches back to any earlier write."""

    def force_snapshot():
        revision = int(host.expect("put", "filler", "").split()[1])
        host.expect("snapshot", "--id", "1")
        wait_for(lambda: json.loads(host.expect("status", "--json"))["members"][0]["snapshot_index"] >= revision, "the snapshot")
        return revision

    def oldest_revision():
        result = host.raftctl("history", "--json", "filler")  # The command fails if the log is compacted after it has printed a change.
        return json.loads(result.stdout)["oldest_revision"] if result.returncode == 0 else 0

    older = force_snapshot()
    force_snapshot()
    wait_for(lambda: oldest_revision() >= older, "the log to be compacted")
