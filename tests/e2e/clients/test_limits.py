"""The limits of keys, values and lines: what just fits works, what is just over is refused, and the limit is named."""

import base64
import contextlib
import os
import random
import re
import resource

import pytest
import zmtp
from cluster import Cluster, Skip, wait_for, words_error, words_ok, words_value
from kvclient import ask_all, join
from scrape import Metrics

FAILED = 4  # of raftctl
REQUEST_LEADER = 7  # kv/protocol/request.h
XXH3 = zmtp.load_xxh3()
KEY_MAX = 1024
VALUE_MAX = 1024 * 1024
VALUE_LIMIT_NAMED = re.compile(r"1048576|1 ?MiB")


def test_value_of_1_mib_goes_in_and_out_and_one_byte_more_is_refused(env):
    """1,048,576 bytes of anything come back as they were; 1,048,577 are refused with the limit named."""
    values = [
        os.urandom(VALUE_MAX),  # mostly \xHH: the longest line that is legal
        b"\x00" * VALUE_MAX,
        b"a" * VALUE_MAX,
        b'"\\\n\r\t ' * (VALUE_MAX // 6),
        b"",
    ]
    with Cluster(env, n_members=3) as cluster, cluster.connect() as client:
        for value in values:
            revision = words_ok(client.ask("put", b"big", value))
            assert words_value(client.ask("get", b"big")) == (revision, value)
        for byte in (b"a", b"\x00"):
            text = words_error(client.ask("put", b"big", byte * (VALUE_MAX + 1)), "too_big")
            assert VALUE_LIMIT_NAMED.search(text), f"the limit is not named: {text!r}"
            text = words_error(client.ask("cas", b"big", 0, byte * (VALUE_MAX + 1)), "too_big")
            assert VALUE_LIMIT_NAMED.search(text), f"the limit is not named: {text!r}"
        assert client.ask("ping") == [b"PONG"]
        assert words_value(client.ask("get", b"big")) == (revision, b""), "a refused put changed the value"
        cluster.wait_agreement()


def test_key_of_1024_bytes_is_the_longest(env):
    """A key of 1,024 bytes of anything works in every command; 1,025 and the empty key are refused."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        for key in (b"k" * KEY_MAX, os.urandom(KEY_MAX), b"\x00" * KEY_MAX):
            revision = words_ok(client.ask("put", key, b"v"))
            assert words_value(client.ask("get", key)) == (revision, b"v")
            words_ok(client.ask("cas", key, revision, b"w"))
            words_ok(client.ask("delete", key))
        for request in (("put", b"k" * 1025, b"v"), ("get", b"k" * 1025), ("delete", b"k" * 1025)):
            text = words_error(client.ask(*request), "too_big")
            assert "1024" in text, f"the limit is not named: {text!r}"
        for request in (("put", b"", b"v"), ("get", b""), ("delete", b"")):
            words_error(client.ask(*request), "bad_request")
        assert client.ask("ping") == [b"PONG"]


def test_endless_line_is_refused_without_memory(env):
    """A line of 64 MiB is refused with the limit named, does not grow the bridge, and hurts no other connection."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as other:
        words_ok(other.ask("put", b"k", b"v"))
        before = cluster.bridge.rss()
        with cluster.connect() as client:
            try:
                for _ in range(64):
                    client.send(b"x" * (1024 * 1024))
                client.send(b"\nping\n")
            except (BrokenPipeError, ConnectionResetError):
                pass  # closing is allowed, after the reason was said
            words_error(client.receive(), "too_big")
            rest = client.receive_line()
            assert rest in (None, b"PONG"), f"after the line: {rest!r}"
        growth = cluster.bridge.rss() - before
        assert growth < 24 * 1024 * 1024 or env.sanitized(cluster.bin), f"the bridge grew by {growth >> 20} MiB"
        words_value(other.ask("get", b"k"))
        env.note(f"bridge grew by {growth >> 10} KiB")


def test_many_big_values_in_flight(env):
    """100 values of 1 MiB, 50 under way at a time: all OK, the last of each key is there, the bridge stays small."""
    rng = random.Random(7)
    blob = base64.b64encode(rng.randbytes(2 * VALUE_MAX))
    with Cluster(env, n_members=3) as cluster, cluster.connect(timeout=120) as client:
        offsets = [rng.randrange(VALUE_MAX) for _ in range(100)]
        revisions = []
        for start in range(0, len(offsets), 50):
            part = offsets[start : start + 50]
            lines = [join("put", b"big-%d" % (offset % 10), blob[offset : offset + VALUE_MAX]) for offset in part]
            revisions += map(words_ok, ask_all(cluster.socket, lines, connections=1, depth=50))
        assert revisions == sorted(set(revisions)), "the revisions of one connection's puts do not increase"
        last = {offset % 10: offset for offset in offsets}
        for slot, offset in last.items():
            value = words_value(client.ask("get", b"big-%d" % slot))[1]
            assert value == blob[offset : offset + VALUE_MAX], f"big-{slot} is not the last value put"
        cluster.wait_agreement()
        size = cluster.bridge.rss()
        env.note(f"bridge {size >> 20} MiB")
        assert size < 256 * 1024 * 1024 or env.sanitized(cluster.bin), f"the bridge holds {size >> 20} MiB"


def test_unexpected_large_values_among_writes(env):
    """Values are large all of a sudden. Reads among writes are all answered, and the leader takes writes that return such values some at a time."""
    value = b"x" * VALUE_MAX
    raft = {"metrics_listen": "{dir}/%i.metrics"}
    with Cluster(env, n_members=3, raft=raft) as cluster, cluster.connect(timeout=120) as client, cluster.connect() as redis:
        client.send(b"put a 1\nget a\n" * 100)
        for _ in range(100):
            words_ok(client.receive())
            words_value(client.receive())
        redis.send(b"*3\r\n$6\r\nAPPEND\r\n$3\r\nbig\r\n$%d\r\n%s\r\n" % (len(value), value))  # the bridge does not see how large it gets
        assert redis.receive_line().strip() == b":%d" % len(value)
        client.send(b"put a 1\nget big\n" * 100)
        for _ in range(100):
            words_ok(client.receive())
            assert words_value(client.receive())[1] == value
        client.send(b"txn put a 1 get a\n" * 100 + b"txn put a 1 get big\n" * 100)
        for expected in [b"1"] * 100 + [value] * 100:
            assert client.receive()[3] == expected
            words_ok(client.receive())
        metrics = [Metrics(f"{cluster.dir}/{member}.metrics") for member in cluster.ids]
        assert any(each.value("raftkv_proposals_total", outcome="busy") for each in metrics), "the leader took all of them at once"
        cluster.wait_agreement()


def fill(client, size=50_000):
    """Writes new keys until one is refused. Returns how many were taken."""
    for number in range(100):
        words = client.ask("put", b"k%d" % number, b"v" * size)
        if words[0] == b"ERR":
            assert words[1] == b"store_full" and b"store_max" in words[2], f"{words}"
            return number
    raise AssertionError("5 MB fit into 1 MiB")


@pytest.mark.quick
def test_full_store_takes_deletes_and_says_so(env):
    """At store_max only what adds to the store is refused; status, health and metrics say so; members start with more than their
    limit; deletes, or a higher limit and a reload, end it."""
    raft = {"store_max": "1MiB", "metrics_listen": "{dir}/%i.metrics"}
    with Cluster(env, n_members=3, raft=raft) as cluster, cluster.connect() as client:
        leader = cluster.wait_leader()
        taken = fill(client)
        assert 15 < taken < 25, "50 kB each, and no entry above the limit"
        words_error(client.ask("put", b"k1", b"v" * 50_001), "store_full")
        words_ok(client.ask("put", b"k1", b"w" * 50_000))
        refused = cluster.raftctl("put", "more", "v")
        assert refused.returncode == FAILED and b"store_max" in refused.stderr, f"{refused}"
        cluster.wait_agreement()
        status = cluster.member_status()
        assert all(member["alarms"] == ["store_full"] for member in status.values()), f"{status}"
        assert status[leader]["store_bytes"] <= status[leader]["store_max_bytes"] == 1 << 20
        assert b"ALARM store_full" in cluster.raftctl("status").stdout
        assert b"[!]store_full" in cluster.raftctl("health").stdout
        metrics = Metrics(f"{cluster.dir}/{leader}.metrics")
        assert metrics.value("raftkv_alarm", alarm="store_full") == 1
        assert metrics.value("raftkv_proposals_total", outcome="store_full") == 3

        for member in cluster.members.values():
            member.stop()
        for member in cluster.members.values():
            member.start()
        cluster.wait_leader()
        replies = ask_all(cluster.socket, [join("put", b"new%d" % n, b"v") for n in range(50)] + [join("delete", b"k0")], connections=1)
        assert all(words[1] == b"store_full" for words in replies[:-1]), f"{replies}"
        words_ok(replies[-1])
        words_ok(client.ask("put", b"more", b"v"))
        nearly = cluster.member_status()[cluster.wait_leader()]["alarms"]
        assert nearly == ["store_nearly_full"], f"{nearly}"

        fill(client)
        cluster.settings["raft"]["store_max"] = "64MiB"
        cluster.write_config()
        for k in cluster.ids:
            assert cluster.raftctl("reload", "--id", k).returncode == 0
        words_ok(client.ask("put", b"more", b"v" * 100_000))
        assert cluster.member_status()[cluster.wait_leader()]["alarms"] == []


def open_clients(stack, cluster, count):
    """Connects to member 1 so many times, and keeps the connections that get a reply. The member may close the others."""
    if not XXH3:
        raise Skip("there is no libxxhash")
    for _ in range(count):
        with contextlib.suppress(ConnectionError), contextlib.ExitStack() as attempt:
            connection = attempt.enter_context(cluster.dial(1))
            connection.send(zmtp.client_frame(XXH3, cluster.name, [(1, REQUEST_LEADER, b"")]))
            connection.receive()
            stack.enter_context(attempt.pop_all())


def count_descriptors(member):
    return len(os.listdir(f"/proc/{member.pid}/fd"))


def test_ipc_endpoint_without_free_descriptors(env):
    """More connections to a member's ipc endpoint than it has descriptors for: they are refused, and it answers afterwards."""
    limit = 256  # libzmq would end the process if an ipc endpoint found no descriptor
    with Cluster(env, n_members=1, endpoints="ipc") as cluster:
        member = cluster.members[1]
        resource.prlimit(member.pid, resource.RLIMIT_NOFILE, (limit, limit))
        with contextlib.ExitStack() as stack:
            open_clients(stack, cluster, 2 * limit)
            wait_for(lambda: count_descriptors(member) <= limit * 3 // 4 + 8, "the member to close the last connections")
        wait_for(lambda: cluster.raftctl("put", "k", "v").returncode == 0, "the member to answer")


@pytest.mark.expensive
def test_connections_of_clients_leave_room_for_members(env):
    """Thousands of connections to one member: the last ones are refused and the journal says so once, and the cluster goes on."""
    limit = 4096
    if env.files < 2 * limit:
        raise Skip(f"only {env.files} descriptors are allowed")
    with Cluster(env, n_members=3) as cluster, contextlib.ExitStack() as stack:
        full, other, absent = cluster.members.values()
        open_clients(stack, cluster, limit + 100)
        wait_for(lambda: count_descriptors(full) <= limit + 8, "the member to close the last connections")
        wait_for(lambda: "rejected connections" in full.log_since_start(), "the journal to say it")
        with cluster.connect() as client:
            words_ok(client.ask("put", b"k", b"v"))
            other.stop()
            absent.stop()
            other.start()  # the two that run are a majority only if the full one accepts its connections
            wait_for(lambda: client.ask("put", b"k", b"w")[0] == b"OK", "the other member to come back")
        assert full.log_since_start().count("rejected connections") == 1
        stack.close()
        wait_for(lambda: cluster.raftctl("health", "--live", "--id", 1).returncode == 0, "the member to answer again")
