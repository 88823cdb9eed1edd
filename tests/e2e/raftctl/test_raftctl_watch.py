"""Tests `raftctl watch`, which prints a line for each change of a key."""

import itertools
import json
import os
import subprocess

import pytest
from cluster import wait_for, words_ok
from environment import SLOW_ELECTIONS


@pytest.mark.elections
@pytest.mark.cluster(raft=SLOW_ELECTIONS)
def test_raftctl_watch(cluster):
    """Each change is printed once and in order, even if the leader dies or the bridge restarts.
    A watch starts now or at a revision, and --count ends it."""
    path = os.path.join(cluster.dir, "changes")

    def lines():
        with open(path, encoding="utf-8") as file:
            words = [line.split(" ", 2)[::2] if line[0] != "A" else "AT" for line in file.read().splitlines()]
        # Collapses repeated AT lines, because the watch also reports its position when no watched key has changed.
        return [word for word, _same in itertools.groupby(words)]

    def put(key, value):
        assert cluster.raftctl("put", "--", key, value).returncode == 0

    with cluster.connect() as client:
        before = words_ok(client.ask("put", b"config/a", b"0"))
        words_ok(client.ask("put", b"config/a", b"two words"))
        with open(path, "wb") as output, subprocess.Popen(cluster.raftctl_command("watch", "config/"), stdout=output, stderr=subprocess.PIPE) as watch:
            try:
                wait_for(lambda: lines() == ["AT"], "the watch to begin")
                words_ok(client.ask("put", b"config/b", b"1"))
                words_ok(client.ask("put", b"other", b"1"))
                wait_for(lambda: lines()[1:] == [["PUT", "config/b 1"], "AT"], "the first change")
                cluster.members[cluster.wait_leader()].kill()
                cluster.bridge.kill()
                put("config/c", "")
                cluster.bridge.start()
                wait_for(lambda: lines()[3:] == [["PUT", 'config/c ""'], "AT"], "the change while the bridge was down")
                cluster.bridge.stop()  # Unlike a killed bridge, a stopped bridge ends each watch with a final line.
                put("config/c", "1")
                cluster.bridge.start()
                wait_for(lambda: lines()[5:] == [["PUT", "config/c 1"], "AT"], "the change while the bridge restarted")
            finally:
                watch.terminate()
                assert watch.stderr.read().count(b"\n") <= 2, "it says more than once for a restart that it waits for the bridge"
    result = cluster.raftctl("watch", "--count", 2, "config/", before)
    assert result.returncode == 0 and [line.split()[2:] for line in result.stdout.splitlines()] == [[b"config/a", b'"two', b'words"'], [b"config/b", b"1"], []], result
    positions = [before]
    for _step in range(2):  # Each watch resumes where the previous watch ended. Despite --count 1, it must print the whole transaction.
        assert cluster.raftctl("txn", "put", "both/1", "1", "put", "both/2", "2").returncode == 0
        result = cluster.raftctl("watch", "--count", 1, "both/", positions[-1])
        words = [line.split() for line in result.stdout.splitlines()]
        assert [line[0] for line in words] == [b"PUT", b"PUT", b"AT"] and int(words[0][1]) > int(positions[-1]), result
        positions.append(words[-1][1].decode())
    with subprocess.Popen(cluster.raftctl_command("watch", "quiet/"), stdout=subprocess.PIPE) as watch:
        try:
            assert watch.stdout.readline().startswith(b"AT ")
            words = cluster.raftctl("put", "other", "2").stdout.split()
            assert any(int(line.split()[1]) >= int(words[1]) for line in watch.stdout), "no position after the changes of other keys"
        finally:
            watch.terminate()
    result = cluster.raftctl("watch", "-i", "--count", 3, "config/")
    assert [line.split()[2:] for line in result.stdout.splitlines()] == [[b"config/a", b'"two', b'words"'], [b"config/b", b"1"], [b"config/c", b"1"]], result
    for command in (("get", "-i", "config/a"), ("-i", "get", "config/a")):
        result = cluster.raftctl(*command)
        assert result.returncode == 2 and b"unknown option -i" in result.stderr, result
    assert cluster.raftctl("watch", "config/", "soon").returncode == 2
    cluster.bridge.kill()
    assert cluster.raftctl("watch", "config/").returncode == 3
    cluster.bridge.start()
    result = cluster.raftctl("watch", "config/", 10**15)
    assert result.returncode == 4 and b"ERR compacted" in result.stderr, result


@pytest.mark.cluster(n_members=1)
def test_raftctl_watch_as_json(cluster, client):
    """`watch --json` prints an object per line, with the same fields as `scan --json`.
    A watch can resume at an earlier watch's position."""

    def watch(*words):
        result = cluster.raftctl("watch", "--json", *words)
        assert result.returncode == 0, result
        return [json.loads(line) for line in result.stdout.splitlines()]

    wait_for(lambda: client.ask("release", b"nothing") == [b"NOT_FOUND"], "the level to rise")
    before = words_ok(client.ask("put", b"other", b"0"))
    for key, value in ((b"k/a", b"two\nlines \xc3\xa9"), (b"k/b", bytes(range(256))), (b"k/\xff", b"")):
        words_ok(client.ask("put", key, value))
    present = json.loads(cluster.raftctl("scan", "--json", "k/").stdout)
    assert "value_base64" in present[1] and "key_base64" in present[2], present
    puts = [{"event": "put", **item} for item in present]
    assert watch("-i", "--count", 3, "k/") == puts
    *changes, position = watch("--count", 3, "k/", before)
    assert changes == puts and position == {"event": "at", "revision": position["revision"]}
    # An entry that changes no key can follow the last put.
    assert present[-1]["revision"] <= position["revision"] < words_ok(client.ask("put", b"k/c", b""))
    words_ok(client.ask("delete", b"k/a"))
    words_ok(client.ask("txn", "put", "-t", "1ms", b"k/c", b"1", "delete", b"k/b"))
    wait_for(lambda: client.ask("get", b"k/c") == [b"NOT_FOUND"], "the key to expire")
    changes = watch("--count", 5, "k/", position["revision"])
    assert [(change["event"], change.get("key"), change.get("value")) for change in changes] == [
        ("put", "k/c", ""), ("delete", "k/a", None), ("put", "k/c", "1"), ("delete", "k/b", None), ("expire", "k/c", None), ("at", None, None),
    ]
    # Both a read of k/c and the leader's expiry timer can log the key's removal. The second entry changes no key, but has a revision.
    later = words_ok(client.ask("put", b"k/d", b""))
    assert changes[-2]["revision"] <= changes[-1]["revision"] < later
    assert watch("--count", 1, "k/", changes[-1]["revision"])[0] == {"event": "put", "key": "k/d", "revision": later, "value": ""}
