"""Checks what docs/reference/locks-and-watches.md promises for `watch` and RAFT.WATCH alike."""

import contextlib

import pytest
from cluster import Cluster, wait_for
from gateway import Gateway
from store_clients.protocol_clients import Line, Redis, resp
from scrape import Metrics


def line_watch(path, after):
    with Line(path) as client:
        client.send(b"watch w/ %d\n" % after if after else b"watch -i w/\n")
        while True:
            yield [word.decode().lower() for word in client.receive()]


def redis_watch(path, after):
    with Redis(path) as client:
        client.send(b"RAFT.WATCH w/ AFTER %d\r\n" % after if after else b"RAFT.WATCH w/ LIST\r\n")
        while True:
            yield [item.content.decode() for item in resp.parse(client.receive()).content[1:]]


def read_until(events, revision):
    """Returns the changes up to the first progress notification that has reached the revision, and its position."""
    changes = []
    while True:
        kind, at, *rest = next(events)
        if kind != "at":
            changes.append(" ".join([kind, *rest]))
        elif int(at) >= revision:
            return changes, int(at)


@pytest.mark.faults
@pytest.mark.parametrize("watch", [line_watch, redis_watch])
def test_a_watch_has_no_gap(env, watch):
    """A watch lists the keys, reports the writes of all protocols across an outage, resumes on another host, and reports progress when idle."""
    with Cluster(env, n_members=1) as cluster, Line(cluster.socket) as line, Redis(cluster.socket) as redis:
        cluster.settings["bridge"]["metrics_listen"] = "{dir}/metrics"
        _, other = cluster.add_bridge("other")
        line.put("w/old", "0")
        with contextlib.closing(watch(cluster.socket, None)) as events:
            listed, position = read_until(events, 0)
            assert listed == ["put w/old 0"]
            assert Gateway(cluster).put("w/http", "1")
            cluster.members[1].kill()
            cluster.members[1].start()
            redis.delete("w/old")
            redis.put("outside", "x")
            redis.call("SET", "w/brief", "2", "PX", 50)
            wait_for(lambda: cluster.member_status()[1]["keys"] == 2, "the expiry", interval=0.1)
            line.put("w/last", "3")
            last, expected = line.revision("w/last"), ["put w/http 1", "delete w/old", "put w/brief 2", "expire w/brief", "put w/last 3"]
            assert read_until(events, last)[0] == expected
        with contextlib.closing(watch(other, position)) as events:
            assert read_until(events, last)[0] == expected
            assert read_until(events, last)[0] == []
            assert Metrics(f"{cluster.dir}/metrics").value("raftkv_bridge_changes_reach_entries") >= last - position


@pytest.mark.faults
def test_a_watch_without_progress_ends_with_zero(env):
    """The next request and a stop of the bridge end a watch with `OK 0` if it has had no `AT`, and otherwise with the last one."""
    with Cluster(env, n_members=1) as cluster, Line(cluster.socket) as early, Line(cluster.socket) as late:
        late.put("w/k", "v")
        revision = late.revision("w/k")
        early.send(b"watch w/\n")
        last = early.receive()
        assert last[0] == b"AT"
        cluster.members[1].kill()
        # No member has confirmed this position, so the bridge cannot send an `AT` from what it already knows.
        late.send(b"watch w/ %d\n" % (revision + 1000) * 2)
        assert late.receive() == [b"OK", b"0"]
        cluster.bridge.stop()
        assert late.receive() == [b"OK", b"0"]
        while (line := early.receive())[0] == b"AT":
            last = line
        assert line == [b"OK", last[1]]
