"""Tests requests that are cheap to send and expensive to serve. Members must bound their memory and their work per event loop iteration."""

import contextlib
import re
import struct

import zmtp
import pytest
from cluster import Cluster, Skip, wait_for, words_ok
from deadline import DEADLINE_S
from kvclient import ask_all, join
from scrape import Metrics

MIB = 1 << 20
SHARE = 1000  # work budget of each activity in one event loop iteration; must equal WORK_BUDGET in daemon/raftd/member.h
METRICS = {"metrics_listen": "{dir}/%i.metrics"}


def redis(client, commands):
    """Sends Redis commands in a pipeline, and returns the replies. Each reply must be a single line."""
    replies = []
    for first in range(0, len(commands), 1000):
        part = [[word if isinstance(word, bytes) else str(word).encode() for word in words] for words in commands[first : first + 1000]]
        client.send(b"".join(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words) for words in part))
        replies += [client.receive_line().strip() for _ in part]
    return replies


def metric(cluster, k, name, **labels):
    return Metrics(f"{cluster.dir}/{k}.metrics").value(name, **labels)


def test_small_writes_of_large_values_stay_within_the_limit(env):
    """Pipelines of SETRANGE, COPY and RENAME fill the store up to store_max and no further. Writes that fit are accepted."""
    with Cluster(env, n_members=3, raft={"store_max": "16MiB"}) as cluster, cluster.connect() as client:
        def taken(commands):
            replies = redis(client, commands)
            assert all(not reply.startswith(b"-") or reply.startswith(b"-OOM") for reply in replies), f"{set(replies)}"
            cluster.wait_agreement()
            assert all(member["store_bytes"] <= 16 * MIB for member in cluster.member_status().values())
            return sum(not reply.startswith(b"-") for reply in replies)

        assert taken([("SETRANGE", f"k{k}", 1_000_000, "x") for k in range(300)]) == 16
        assert taken([("DEL", f"k{k}") for k in range(1, 16)]) == 15
        assert taken([("COPY", "k0", f"c{k}") for k in range(300)]) == 15
        assert taken([("DEL", "c0", "c1")]) == 1
        assert taken([("SET", f"s{k}", "v") for k in range(4000)]) == 4000
        assert 1000 < taken([("RENAME", f"s{k}", f"s{k}" + "x" * 1000) for k in range(4000)]) < 3000


def starts_only_with_the_memory_that_it_names(cluster, too_little_mib, n_keys):
    member = cluster.members[1]
    command = member.command
    member.command = ["prlimit", f"--as={too_little_mib * MIB}", *command]
    member.start(wait=False)
    member.wait_exit(78)
    needed = re.search(r"it needs up to (\d+) MiB", member.log_since_start())
    assert needed and n_keys < int(needed[1]) < 2000, member.log_since_start()
    member.command = ["prlimit", f"--as={int(needed[1]) * MIB}", *command]
    member.start()
    wait_for(lambda: cluster.raftctl("count", "k").stdout == b"%d\n" % n_keys, "all keys")


def test_member_without_memory_for_its_log_says_how_much_it_needs(env):
    """A member that runs out of memory while replaying its log exits with status 78, so that systemd does not restart it.
    It logs how much memory it needs, and it starts when it is given that amount."""
    if env.sanitized(env.bin):
        raise Skip("sanitizers need all address space")
    with Cluster(env, n_members=1, raft={"store_max": "1GiB"}) as cluster, cluster.connect() as client:
        assert set(redis(client, [("SETRANGE", f"k{k}", 1_000_000, "x") for k in range(400)])) == {b":1000001"}
        cluster.members[1].stop()
        cluster.settings["raft"]["store_max"] = "16MiB"
        cluster.write_config()
        starts_only_with_the_memory_that_it_names(cluster, 600, 400)


def test_member_without_memory_for_its_snapshot_says_how_much_it_needs(env):
    """A member that runs out of memory while loading its snapshot exits instead of retrying, and logs how much memory it needs."""
    if env.sanitized(env.bin):
        raise Skip("sanitizers need all address space")
    with Cluster(env, n_members=1, raft={"store_max": "1GiB"}) as cluster, cluster.connect() as client:
        assert set(redis(client, [("SETRANGE", f"k{k}", 1_000_000, "x") for k in range(200)])) == {b":1000001"}
        assert cluster.raftctl("snapshot", "--id", 1).returncode == 0
        wait_for(lambda: cluster.member_status()[1]["snapshot_index"] > 200, "the snapshot")
        cluster.members[1].stop()
        starts_only_with_the_memory_that_it_names(cluster, 150, 200)


@pytest.mark.cluster(n_members=1, raft=METRICS)
def test_turns_keep_their_shares_of_work(env, cluster, client):
    """Under expensive pipelines and several watchers, the work per event loop iteration stays within its budget."""
    watchers = [cluster.connect_to(cluster.add_bridge(f"watcher-{k}")[1]) for k in range(4)]
    for watcher in watchers:
        watcher.send(b"watch n/\n")
        watcher.receive_line()
    keys = [b"n/%d" % k for k in range(20_000)]
    for words in ask_all(cluster.socket, [join("put", key, b"1") for key in keys], depth=2000):
        words_ok(words)
    assert redis(client, [("SETRANGE", "large", 200_000, "x")]) == [b":200001"]
    for commands in (
        [("INCR", key) for key in keys],
        [("INCRBYFLOAT", "large", 1)] * 2000,
        [("APPEND", "large", "x")] * 300,
        [("COPY", "large", "copy", "REPLACE")] * 300,
        [("PEXPIRE", "large", 1_000_000 + k) for k in range(300)],
        [("EXISTS", *keys[:200])] * 300,
        [("DBSIZE",)] * 5000,
    ):
        assert not any(reply.startswith(b"-") and b"float" not in reply for reply in redis(client, commands)), f"{commands[0][0]}"
    for watcher in watchers:
        watcher.close()
    most = metric(cluster, 1, "raftkv_loop_turn_work_max")
    env.note(f"{most:.0f} units in a turn")
    assert SHARE <= most <= 6 * SHARE


def test_rewrites_of_large_values_are_taken_some_at_a_time(env):
    """The leader throttles small requests that each copy a large value, so that they do not delay other hosts. All of them take effect."""
    with Cluster(env, n_members=1, raft={**METRICS, "store_max": "64GiB"}) as cluster, cluster.connect() as client:
        assert redis(client, [("SETRANGE", "large", 999_999, "x")]) == [b":1000000"]
        busy = metric(cluster, 1, "raftkv_proposals_total", outcome="busy")
        assert redis(client, [("APPEND", "large", "x")] * 1000) == [b":%d" % (1_000_001 + k) for k in range(1000)]
        assert metric(cluster, 1, "raftkv_proposals_total", outcome="busy") > busy, "the leader took all of them at once"


def test_client_that_reads_no_answers_cannot_fill_a_member(env):
    """A member bounds the reads that it queues for a client that reads no replies.
    Further reads are rejected, and other clients are served."""
    xxh3 = zmtp.load_xxh3()
    with Cluster(env, n_members=1, raft=METRICS) as cluster, cluster.connect() as client:
        words_ok(client.ask("put", b"k" * 1000, b"v" * 1_000_000))
        get = (2, struct.pack("<B7x", 1) + b"k" * 1000)  # a GET request with the flag for stale reads
        frame = zmtp.client_frame(xxh3, cluster.name, [(k, *get) for k in range(500)])
        with cluster.dial(1) as connection:
            for _ in range(200):
                connection.send(frame)
            wait_for(lambda: metric(cluster, 1, "raftkv_reads_total", outcome="busy") > 0, "reads to be refused")
            assert 16 * MIB < metric(cluster, 1, "raftkv_queue_bytes", queue="clients") <= 80 * MIB
            assert client.ask("get", b"k" * 1000)[0] == b"VALUE"
        wait_for(lambda: metric(cluster, 1, "raftkv_queue_bytes", queue="clients") < 10_000, "the account to be empty", timeout=2 * DEADLINE_S)


def test_replies_on_their_way_do_not_stop_the_writes_of_a_client(env):
    """A member accepts a client's writes even while large replies to that client are queued, because the writes may renew leases."""
    xxh3 = zmtp.load_xxh3()
    with Cluster(env, n_members=1, raft=METRICS) as cluster, cluster.connect() as client:
        words_ok(client.ask("put", b"large", b"v" * 300_000))
        gets = [(k, 2, struct.pack("<B7x", 1) + b"large") for k in range(500)]
        register = (500, 1, struct.pack("<BB46x", 1, 1))  # the command that opens a session

        def proposals(outcome):
            return metric(cluster, 1, "raftkv_proposals_total", outcome=outcome)

        with cluster.dial(1) as connection:
            connection.send(zmtp.client_frame(xxh3, cluster.name, gets))
            wait_for(lambda: metric(cluster, 1, "raftkv_queue_bytes", queue="clients") > 33 * MIB, "replies to queue up")
            applied, busy = proposals("applied"), proposals("busy")
            connection.send(zmtp.client_frame(xxh3, cluster.name, [register]))
            wait_for(lambda: proposals("applied") + proposals("busy") > applied + busy, "the write to be answered")
            assert proposals("busy") == busy


def test_replies_that_nobody_reads_share_one_limit(env):
    """A member limits the total memory of unread replies, including those in libzmq's queues.
    Twenty connections request 4 GB of values and read nothing."""
    xxh3 = zmtp.load_xxh3()
    with Cluster(env, n_members=1, raft=METRICS) as cluster, cluster.connect() as client, contextlib.ExitStack() as stack:
        words_ok(client.ask("put", b"large", b"v" * 1_000_000))
        words_ok(client.ask("put", b"small", b"v"))
        before = cluster.members[1].rss()
        frame = zmtp.client_frame(xxh3, cluster.name, [(k, 2, struct.pack("<B7x", 1) + b"large") for k in range(200)])
        for _ in range(20):
            connection = stack.enter_context(cluster.dial(1))
            connection.send(frame)
        wait_for(lambda: metric(cluster, 1, "raftkv_queue_bytes", queue="clients") > 100 * MIB, "the account to fill")
        for _ in range(300):
            assert client.ask("get", b"small")[0] == b"VALUE"
        assert metric(cluster, 1, "raftkv_queue_bytes", queue="clients") <= 161 * MIB
        assert cluster.members[1].rss() - before < 224 * MIB or env.sanitized(cluster.bin)
        stack.close()
        assert client.ask("get", b"large")[0] == b"VALUE"
        wait_for(lambda: metric(cluster, 1, "raftkv_queue_bytes", queue="clients") < 10_000, "the account to be empty", timeout=2 * DEADLINE_S)


@pytest.mark.expensive
def test_values_of_changing_sizes_leave_no_holes(env):
    """The process stays below 1.5 times store_max despite heap fragmentation.
    Each round deletes nine of ten values, and refills the store with values five times as large."""
    limit = 100 * MIB
    with Cluster(env, n_members=1, raft={"store_max": limit, "snapshot_log_size": "10GiB"}) as cluster:
        first, most = 0, 0
        for size in (1000, 5000, 25000, 125000):
            room = limit - cluster.member_status()[1]["store_bytes"]
            keys = [b"%09d" % k for k in range(first, first + int(0.97 * room) // (size + 80))]
            first += len(keys)
            for words in ask_all(cluster.socket, [join("put", key, b"v" * size) for key in keys], connections=1, depth=64):
                words_ok(words)
            most = max(most, cluster.members[1].rss())
            # In the last round, lower store_max so that the member must return memory to the system.
            # The same need arises after a snapshot that kept old values in memory.
            if size == 125000:
                cluster.settings["raft"]["store_max"] = 64 * MIB
                cluster.write_config()
                assert cluster.raftctl("reload", "--id", 1).returncode == 0
            ask_all(cluster.socket, [join("delete", key) for k, key in enumerate(keys) if k % 10], connections=1)
        env.note(f"{most / limit:.2f} times store_max")
        assert most < 1.5 * limit or env.sanitized(cluster.bin)
        wait_for(lambda: cluster.members[1].rss() < 1.5 * 64 * MIB or env.sanitized(cluster.bin), "free memory to be given back")


def test_a_snapshot_adds_only_what_it_holds(env):
    """While a dump holds the old values, the process may take that much more than 1.5 times store_max. Afterwards it gives the memory back."""
    limit = 100 * MIB
    xxh3 = zmtp.load_xxh3()
    with Cluster(env, n_members=1, raft={"store_max": limit}) as cluster:

        def fill(name, size):
            room = limit - cluster.member_status()[1]["store_bytes"]
            keys = [b"%s%08d" % (name, k) for k in range(int(0.97 * room) // (size + 100))]
            for words in ask_all(cluster.socket, [join("put", key, b"v" * size) for key in keys], connections=1, depth=64):
                words_ok(words)
            return keys

        def ask_dump(applied, start):
            """Returns the applied index of the state that the member holds for this dump."""
            with cluster.dial(1) as connection:
                connection.send(zmtp.client_frame(xxh3, cluster.name, [(0, 4, struct.pack("<8xQ", applied) + start)]))
                frame = connection.receive()
            assert frame[48] == 0, "the dump is gone"
            return struct.unpack_from("<Q", frame, 72)[0]

        removed = [key for k, key in enumerate(fill(b"a", 2000)) if k % 10]
        applied = ask_dump(0, b"")
        ask_all(cluster.socket, [join("delete", key) for key in removed], connections=1)
        fill(b"b", 50_000)
        held, taken = len(removed) * 2048, cluster.members[1].rss()
        env.note(f"{taken / limit:.2f} times store_max, of which the dump holds {held / limit:.2f}")
        assert 1.5 * limit < taken < 1.5 * limit + held or env.sanitized(cluster.bin)
        ask_dump(applied, b"z")  # the last page
        wait_for(lambda: cluster.members[1].rss() < 1.5 * limit or env.sanitized(cluster.bin), "the memory to be given back")
