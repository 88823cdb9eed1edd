"""Tests KEYS with more names than one page of the members holds, and the deletions that a declared cache splits."""

import dataclasses
import itertools
import statistics
import threading
import time

import pytest
import resp
from cluster import Cluster, process_field, wait_for
from operating.app_port import PortCluster
from store_clients.polling import readable
from store_clients.protocol_clients import Redis, Rejected

APP_SOCKET = {"app": {"path": "{dir}/app.sock", "prefix": "app/"}}


def fill(redis, names):
    batches = (names[first : first + 2000] for first in range(0, len(names), 2000))
    replies = redis.pipeline(*(["MSET", *(word for name in batch for word in (name, "x"))] for batch in batches))
    assert {reply.content for reply in replies} == {b"OK"}


def names_of(reply):
    assert reply.is_list(), reply
    return [item.content.decode() for item in reply.content]


def connect_to_cache(login):
    redis = Redis(("127.0.0.1", login.port))
    redis.call("AUTH", login.password)
    redis.call("SELECT", 1)
    return redis


def test_keys_up_to_the_limit(env):
    """KEYS returns 100,000 names, keeps its place in a pipeline, and rejects one more name, unless the pattern leaves it out."""
    names = [f"page:{k:075}" for k in range(100000)]
    with Cluster(env, n_members=1) as cluster:
        with Redis(cluster.socket) as redis:
            fill(redis, names[1:])
            replies = redis.pipeline(["SET", names[0], "x"], ["KEYS", "page:*"], ["SET", "page:last", "x"], ["KEYS", "page:*"],
                                     ["KEYS", "*last"], ["DEL", names[-1]], ["READONLY"], ["KEYS", "page:*"], ["PING"])
    assert names_of(replies[1]) == names
    assert replies[3].content.startswith(b"LIMIT KEYS returns at most 100000 names")
    assert names_of(replies[4]) == ["page:last"]
    assert names_of(replies[7]) == names[:-1] + ["page:last"]
    assert replies[8].content == b"PONG"


def token_name(number):
    """The token is alternately the first and the last key."""
    return f"z:{number}" if number % 2 else f"a:{number}"


def test_keys_sees_one_moment(env):
    """While a token moves between the first and the last page, KEYS finds it once, in a state between those of its neighbours in the pipeline."""
    names = [f"k:{k:0200}" for k in range(8000)]
    with Cluster(env, n_members=3, sockets=APP_SOCKET) as cluster:
        with Redis(f"{cluster.dir}/app.sock") as redis, Redis(f"{cluster.dir}/app.sock") as mover:
            fill(redis, names)
            redis.call("MSET", token_name(0), "x", "moves", 0)
            done = threading.Event()

            def move():
                for number in itertools.takewhile(lambda _: not done.is_set(), itertools.count()):
                    mover.pipeline(["MULTI"], ["RENAME", token_name(number), token_name(number + 1)], ["INCR", "moves"], ["EXEC"])

            thread = threading.Thread(target=move)
            thread.start()
            try:
                n_overlaps = 0
                while n_overlaps < 20:
                    before, tokens, after = redis.pipeline(["GET", "moves"], ["KEYS", "[az]:*"], ["GET", "moves"])
                    (token,) = names_of(tokens)
                    assert int(before.content) <= int(token[2:]) <= int(after.content)
                    n_overlaps += before.content != after.content
            finally:
                done.set()
                thread.join()


def test_a_cache_splits_deletions(env):
    """A declared cache deletes what KEYS has returned, a MULTI of single deletions, and 80 MB of values. Database 0 deletes none of them."""
    names = [f"page:{k:075}" for k in range(100000)]
    with PortCluster(env, n_members=1) as cluster, connect_to_cache(cluster.add_application("shop", "--cache", "128MiB")) as redis:
        fill(redis, names)
        assert redis.call("DEL", *names_of(redis.ask("KEYS", "*"))) == b"100000"

        fill(redis, names[1:20000])
        *_, counts, size = redis.pipeline(["MULTI"], *(["DEL", name] for name in names[:20000]), ["UNLINK", names[1]], ["EXEC"], ["DBSIZE"])
        assert [count.number() for count in counts.content] == [0] + 19999 * [1] + [0] and size.number() == 0

        redis.pipeline(*(["SETRANGE", name, 19999, "x"] for name in names[:4000]))
        assert (redis.call("DEL", *names[:4000]), redis.call("DBSIZE")) == (b"4000", b"0")

        redis.call("SELECT", 0)
        fill(redis, names[:5000])
        with pytest.raises(Rejected, match="LIMIT only a declared cache"):
            redis.call("DEL", *names[:5000])
        assert redis.call("DBSIZE") == b"5000"


@pytest.mark.faults
def test_a_deletion_that_loses_the_quorum(env):
    """If the cluster fails between two parts of a deletion, the reply is UNKNOWN, and the repeated request deletes the rest."""
    names = [f"page:{k}" for k in range(100000)]
    with PortCluster(env, n_members=1) as cluster:
        login = cluster.add_application("shop", "--cache", "64MiB")
        # Only the deletion may time out, so it gets a bridge of its own.
        port = cluster.add_port_bridge("impatient", redis_timeout_ms=5000)
        with connect_to_cache(login) as redis, connect_to_cache(dataclasses.replace(login, port=port)) as deleter:

            def interrupt_deletion():
                fill(redis, names)
                deleter.send_commands([["DEL", *names]])
                wait_for(lambda: int(redis.call("DBSIZE")) < len(names), "the first part", interval=0)
                cluster.members[1].pause()
                reply = resp.parse(deleter.receive())
                cluster.members[1].resume()
                # The other bridge can see the first part before the deleter's bridge has its reply. The pause then comes too early.
                return reply if reply.kind == b"-" and not reply.content.startswith(b"UNKNOWN no reply in time") else None

            assert wait_for(interrupt_deletion, "a deletion that has not finished").content.startswith(b"UNKNOWN only some keys")
            wait_for(lambda: redis.ask("DEL", *names).kind == b":", "the repeated deletion")
            assert redis.call("DBSIZE") == b"0"


def measure(redis, neighbour, words):
    """Returns the last reply, its delay in seconds, and the latencies of the reads that the neighbour has made before it began to arrive."""
    request = resp.encode([word.encode() for word in words])
    sender = threading.Thread(target=redis.send, args=[request])
    began, latencies = time.monotonic(), []
    sender.start()
    while not readable(redis.socket, timeout=0):
        before = time.monotonic()
        neighbour.call("GET", "other")
        latencies.append(time.monotonic() - before)
    seconds = time.monotonic() - began
    sender.join()
    return resp.parse(redis.receive()), seconds, latencies


@pytest.mark.alone
@pytest.mark.expensive
def test_cost_of_large_requests(env):
    """Another client is served during KEYS and a split deletion. Reports their times, the bridge's memory, and that client's latency."""
    with PortCluster(env, n_members=3) as cluster:
        login = cluster.add_application("shop", "--cache", "64MiB")
        for n in 25000, 50000, 100000:
            names = [f"page:{k:075}" for k in range(n)]
            for name in "KEYS", "DEL", "EXEC":
                with connect_to_cache(login) as redis:
                    fill(redis, names)
                cluster.restart_bridge()
                with connect_to_cache(login) as redis, connect_to_cache(login) as neighbour:
                    memory = cluster.bridge.rss()
                    if name == "EXEC":
                        redis.pipeline(["MULTI"], *(["DEL", key] for key in names))
                    reply, seconds, latencies = measure(redis, neighbour, [name, *{"KEYS": ["*"], "DEL": names, "EXEC": []}[name]])
                    growth = process_field(cluster.bridge.pid, "VmHWM") - memory
                assert (reply.number() if name == "DEL" else len(reply.content)) == n and len(latencies) > 1
                env.note(f"{name} of {n} keys: {seconds * 1000:.0f} ms, {growth / 2**20:.1f} MiB, other reads took "
                         f"{statistics.median(latencies) * 1000:.1f} ms at the median and {max(latencies) * 1000:.1f} ms at most")
