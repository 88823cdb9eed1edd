"""Checks what docs/reference/locks-and-watches.md promises for `hold` and RAFT.HOLD alike."""

import contextlib
import time

import pytest
from cluster import Cluster, built, wait_for
from gateway import Gateway
from store_clients.protocol_clients import Http, Line, Redis
from scrape import Metrics
from injection.slow_disk import SlowDisk

PROTOCOLS = pytest.mark.parametrize("protocol", [Line, Redis])


def cluster_with_slow_disk(env):
    library = built(env.bin, "libslow-disk.so")
    cluster = Cluster(env, n_members=1)
    disk = SlowDisk(library, f"{cluster.dir}/delay")
    cluster.members[1].command[:0] = disk.wrapper
    return cluster, disk


@pytest.mark.faults
def test_a_holder_reads_its_key_only_with_a_margin(env):
    """While reads work but renewals do not commit, no read confirms a lock with less than seven seconds left. The holder learns its loss instead."""
    reads = [(Line, "get {key}"), (Line, "txn get {key}"), (Line, "scan {key}"), (Line, "inspect {key}"),
             (Redis, "GET {key}"), (Redis, "MGET {key} other"), (Redis, "EXISTS {key}"), (Redis, "RAFT.HELD {key} {token}")]
    cluster, disk = cluster_with_slow_disk(env)
    with cluster, Line(cluster.socket) as bystander, contextlib.ExitStack() as stack:
        holders = {}
        for key, (protocol, read) in enumerate(reads):
            holder = stack.enter_context(protocol(cluster.socket))
            holders[holder] = read.format(key=key, token=holder.hold(key, "mine"))
        disk.set_sync_ms(600000)
        time.sleep(2.7)  # The last renewal that can commit was sent before this. It lasts ten seconds, of which 0.4 allow for a slowed clock.
        for holder, read in holders.items():
            with contextlib.suppress(BrokenPipeError):  # After a long stall, the bridge has already reported the loss.
                holder.send(read.encode() + b"\r\n")
        assert bystander.get("0") == b"mine"
        for holder in holders:
            holder.expect_lost()
        cluster.members[1].kill()


def test_locks_survive_slow_commits(env):
    """Holders keep and read their locks for longer than a lease lasts, while each write waits for up to two syncs of a second."""
    cluster, disk = cluster_with_slow_disk(env)
    with cluster, Line(cluster.socket) as line, Redis(cluster.socket) as redis, Line(cluster.socket) as writer:
        assert line.hold("line", "mine") and redis.hold("redis", "mine")
        disk.set_sync_ms(1000)
        end = time.monotonic() + 11
        while time.monotonic() < end:
            writer.put("busy", "1")
            assert line.get("line") == redis.get("redis") == b"mine"
        disk.set_sync_ms(0)


@PROTOCOLS
def test_a_changed_key_ends_all_locks_of_its_connection(env, protocol):
    """A put or a delete through any protocol tells the holder, fences its token, and frees its other locks. The new value is no lock."""
    with Cluster(env, n_members=1) as cluster, Line(cluster.socket) as line, Redis(cluster.socket) as redis:
        for writer in line, redis, Http(Gateway(cluster)):
            for value in None, b"theirs":
                with protocol(cluster.socket) as holder:
                    token = holder.hold("lock", "mine")
                    assert holder.hold("other", "mine") and writer.put_fenced("lock", token, ["data"])
                    line.call("txn if lock", token, *(["put", "lock", value] if value else ["delete", "lock"]))
                    holder.expect_lost()
                    wait_for(lambda: line.get("other") is None, "the other lock to be freed")
                assert not writer.put_fenced("lock", token, ["data"])
                assert line.get("lock") == value and line.call("txn unleased lock delete lock")[0] == b"OK"


@PROTOCOLS
def test_tokens_of_renewed_and_reclaimed_locks(env, protocol):
    """Only a renewal keeps the token. After a restart of the bridge, only the first client of that host with the same value gets the lock back."""
    cluster = Cluster(env, n_members=1)
    cluster.bridge.command[:0] = ["env", f"STATE_DIRECTORY={cluster.dir}"]
    with cluster, protocol(cluster.socket) as holder, Redis(cluster.add_bridge("other")[1]) as elsewhere:
        first = holder.hold("lock", "mine", ttl_s=600)
        assert holder.hold("lock", "mine", ttl_s=3600) == first and int(elsewhere.call("TTL", "lock")) > 600
        second = holder.hold("lock", "mine")
        assert second > first and elsewhere.call("TTL", "lock") == b"-1"
        cluster.restart_bridge()
        with protocol(cluster.socket) as early, protocol(cluster.socket) as late:
            assert elsewhere.hold("lock", "mine") is None and late.hold("lock", "another") is None
            assert early.hold("lock", "mine") > second
            assert late.hold("lock", "mine") is None


def test_both_protocols_wait_in_one_queue(env):
    """Clients of a host get a key in the order of their requests, and their later requests wait with them."""
    requests = [b"RAFT.HOLD lock v WAIT 600000\r\nSET served/%d v\r\n", b"hold -w 10m lock v\nput served/%d v\n"] * 2
    with Cluster(env, n_members=1, bridge={"metrics_listen": "{dir}/metrics"}) as cluster, contextlib.ExitStack() as stack:
        holder, *waiters = (stack.enter_context(Line(cluster.socket)) for _ in range(1 + len(requests)))
        assert holder.hold("lock", "first")
        for k, waiter in enumerate(waiters):
            waiter.send(requests[k] % k)
            wait_for(lambda: Metrics(f"{cluster.dir}/metrics").value("raftkv_bridge_holds", state="waiting") == k + 1, "a waiter", interval=0.1)
        holder.call("release lock")
        for k, waiter in enumerate(waiters):
            wait_for(lambda: holder.get(f"served/{k}"), f"waiter {k} to get the lock")
            assert int(holder.call("count served/")[2]) == k + 1
            waiter.close()
