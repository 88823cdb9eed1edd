"""Tests each stated size limit just below, at and above its boundary, on encrypted connections."""

import base64
import json
import os
import pathlib

import pytest
from injection import full_frames
import zmtp
from cluster import Cluster, wait_for, words_error, words_ok, words_value
from injection.full_frames import FRAME_HEADER, FRAME_MAX, ITEM_HEADER, KEYS, STEPS_SIZE_MAX, VALUE_MAX, text
from operating.membership_commands import Unstarted, done, refused

KEY_MAX, STEPS_MAX, RETURNED_MAX = 1024, 4096, VALUE_MAX + 4096  # from kv/format/limits.h
MEMBER_FRAME_MAX = 8 << 20  # from common/transport/transport.h
CHUNK_MAX = 256 << 10  # from daemon/replicator/wire.h
KEY_LIST_MAX, KEY_LIST_HEADER, KEY_HEADER = 128 << 10, 16, 51  # from common/keys/README.md
REQUEST_LEADER = 7  # from kv/protocol/request.h


def is_closed_by(connection, payload):
    """Sends the payload, and returns True if the member closes the connection instead of replying."""
    try:
        connection.send(payload)
        connection.receive()
    except ConnectionError:
        return True
    return False


def test_frames_of_clients(env):
    """A member replies to frames of up to 4 MiB, whose sizes are multiples of 8. One byte more ends only that connection."""
    xxh3 = zmtp.load_xxh3()
    with Cluster(env, n_members=1) as cluster, cluster.dial(1) as connection:
        for size in (FRAME_MAX - 8, FRAME_MAX):
            frame = zmtp.client_frame(xxh3, cluster.name, [(1, REQUEST_LEADER, bytes(size - FRAME_HEADER - ITEM_HEADER))])
            assert len(frame) == size and not is_closed_by(connection, frame)
        assert is_closed_by(connection, frame + b"\0")
        with cluster.connect() as client:
            words_ok(client.ask("put", b"k", b"v"))


def test_frames_of_members(env):
    """Frames of up to 8 MiB reach a member's decoder. One byte more ends only that connection."""
    for size in (MEMBER_FRAME_MAX - 1, MEMBER_FRAME_MAX):
        with Cluster(env, n_members=1) as cluster, cluster.dial(1, as_member=2) as connection:
            connection.send(bytes(size))
            wait_for(lambda: f"{size} bytes" in cluster.members[1].log_since_start(), "the member to log the invalid frame")
            assert is_closed_by(connection, bytes(MEMBER_FRAME_MAX + 1))
            with cluster.connect() as client:
                words_ok(client.ask("put", b"k", b"v"))


@pytest.mark.elections
def test_full_frames_during_a_failover(env):
    """Writes that wait for a new leader and add up to a full frame succeed, as do reads whose replies add up to one."""
    with Cluster(env, n_members=3) as cluster:
        cluster.wait_voters(cluster.ids)
        for size in full_frames.CRITICAL_SIZES:
            full_frames.write_during_a_failover(cluster, size)
            full_frames.read_at_once(cluster, size)
        cluster.wait_agreement()


def test_keys_and_values(cluster, client):
    """The longest key with the largest value is replicated. One byte more of either is rejected."""
    for less in (1, 0):
        key, value = text(KEY_MAX - less), text(VALUE_MAX - less)
        revision = words_ok(client.ask("put", key, value))
        assert words_value(client.ask("get", key)) == (revision, value)
    words_error(client.ask("put", key + b"k", b"v"), "too_big")
    words_error(client.ask("put", key, value + b"v"), "too_big")
    assert words_value(client.ask("get", key)) == (revision, value)
    cluster.wait_agreement()


def test_transactions(cluster, client):
    """Transactions are replicated up to their limits for operations, bytes and returned bytes. Beyond those, the error names the limit."""

    def ask_puts(count):
        return client.ask("txn", *(word for k in range(count) for word in ("put", b"%d/%d" % (count, k), b"v")))

    for count in (STEPS_MAX - 1, STEPS_MAX):
        words_ok(ask_puts(count))
        assert client.ask("count", b"%d/" % count)[-1] == b"%d" % count
    assert "4096" in words_error(ask_puts(STEPS_MAX + 1), "too_big")
    assert client.ask("count", b"%d/" % (STEPS_MAX + 1))[-1] == b"0"

    for size in (STEPS_SIZE_MAX - 1, STEPS_SIZE_MAX):
        words = full_frames.transaction_of(size)
        words_ok(client.ask(*words))
    assert "1 MiB" in words_error(client.ask(*full_frames.transaction_of(STEPS_SIZE_MAX + 1)), "too_big")
    assert words_value(client.ask("get", KEYS[1]))[1] == words[-1]

    def ask_gets(size):
        values = [text(VALUE_MAX), text(size - VALUE_MAX)]
        for key, value in zip(KEYS, values):
            words_ok(client.ask("put", key, value))
        return values, client.ask_lines("txn", "get", KEYS[0], "get", KEYS[1])

    for size in (RETURNED_MAX - 1, RETURNED_MAX):
        values, lines = ask_gets(size)
        assert [line[-1] for line in lines[:-1]] == values and lines[-1][0] == b"OK"
    assert "1 MiB" in words_error(ask_gets(RETURNED_MAX + 1)[1][-1], "partial")
    cluster.wait_agreement()


def snapshot_size(directory):
    (path,) = pathlib.Path(directory).glob("snapshot-*")
    return path.stat().st_size


def restore_with_snapshot_of(cluster, source, size):
    """Restores member 1 from a backup of the source, whose only value is sized so that the snapshot has this size. Returns the value."""
    value = text(size)
    with source.connect() as client:
        for _ in range(5):
            words_ok(client.ask("put", b"k", value))
            done(source.raftctl("backup", "--force", f"{source.dir}/backup"))
            cluster.wipe(1)
            done(cluster.raftctl("restore", "--no-wait", "--data", cluster.data(1), f"{source.dir}/backup"))
            if snapshot_size(cluster.data(1)) == size:
                return value
            value = text(len(value) + size - snapshot_size(cluster.data(1)))
    raise AssertionError(f"the snapshot has {snapshot_size(cluster.data(1))} bytes instead of {size}")


def test_snapshot_chunks(env):
    """A snapshot reaches an empty member whether it ends just before, at, or just after the end of a chunk."""
    with Cluster(env, n_members=1) as source:
        for size in (CHUNK_MAX - 1, CHUNK_MAX, CHUNK_MAX + 1):
            with Unstarted(env, n_members=2) as cluster:
                value = restore_with_snapshot_of(cluster, source, size)
                for member in cluster.members.values():
                    member.start()
                cluster.wait_voters(cluster.ids)
                cluster.wait_agreement()
                wait_for(lambda: "installed the snapshot" in cluster.members[2].log_since_start(), "the member to log the snapshot")
                assert value in cluster.dump(2)


def random_key():
    return base64.b64encode(os.urandom(32)).decode()


def test_the_list_of_access_keys(env):
    """A list of up to 128 KiB is committed, and reaches a member that has lost its disk. One byte more is rejected."""
    cluster = Cluster(env, n_members=3)
    path = pathlib.Path(cluster.dir, "authorized_keys")
    founding = path.read_text(encoding="ascii")
    free = KEY_LIST_MAX - KEY_LIST_HEADER - sum(KEY_HEADER + len(line.split()[-1]) for line in founding.splitlines())
    free -= KEY_HEADER + len("host")  # the size of the key that the test adds
    while free >= 100:
        founding += f"client {random_key()} filler\n"
        free -= KEY_HEADER + len("filler")
    path.write_text(founding, encoding="ascii")

    def add(key, name_size):
        return cluster.raftctl("key", "add", "client", key, "n" * name_size, "on", "host")

    def shown():
        return json.loads(cluster.raftctl("key", "show", "--json").stdout)

    with cluster:
        cluster.wait_voters(cluster.ids)
        wait_for(lambda: shown()["in_log"], "the list to move into the log", interval=0.1)
        refused(add(random_key(), free + 1), f"would have {KEY_LIST_MAX + 1} bytes, and the limit is {KEY_LIST_MAX}")
        done(add(key := random_key(), free - 1))
        done(cluster.raftctl("key", "remove", key))
        done(add(key := random_key(), free))
        empty = cluster.followers(cluster.wait_leader())[0]
        cluster.members[empty].stop()
        cluster.wipe(empty)
        path.write_text(founding, encoding="ascii")
        cluster.members[empty].start()
        wait_for(lambda: "version 4 of the list" in cluster.members[empty].log_since_start(), "the empty member to get the list")
        assert key in {line["key"] for line in shown()["authorized"]}
