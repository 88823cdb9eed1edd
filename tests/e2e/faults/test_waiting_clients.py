"""Tests that clients which wait for a change or a lock notice an outage, a restore and a rollback."""

import contextlib
import pathlib
import shutil
import subprocess

import pytest
from cluster import Cluster, wait_for, words_ok
from deadline import DEADLINE_S
from kvclient import join
import resp
from store_clients.watcher import Watcher


@contextlib.contextmanager
def running_raftctl(cluster, name, *arguments):
    """Yields the process, and a function that waits for a text in its output."""
    path = pathlib.Path(cluster.dir, name)
    with path.open("wb") as output, subprocess.Popen(cluster.raftctl_command(*arguments), stdout=output, stderr=output) as process:
        try:
            yield process, lambda text: wait_for(lambda: text in path.read_text(encoding="utf-8"), f"{name} to print '{text}'")
        finally:
            process.kill()


def check_that_all_waiters_wake(cluster, lose_writes):
    """Starts every kind of waiting request, and checks that each ends after lose_writes() has replaced the stopped member's data."""
    with contextlib.ExitStack() as stack:
        holder, waiter = (stack.enter_context(cluster.connect()) for _ in range(2))
        subscriber, redis_watch, redis_waiter = (stack.enter_context(resp.Connection(cluster.socket)) for _ in range(3))
        holder.send(b"put filler 1\n" * 500)
        for _ in range(500):
            words_ok(holder.receive())
        for key in (b"lock/line", b"lock/redis"):
            words_ok(holder.ask("put", key, b"taken"))
        token = words_ok(holder.ask("hold", b"lock/held", b"mine"))
        waiter.send(join("hold", "-w", "1h", b"lock/line", b"next"))
        redis_waiter.send(resp.encode(b"RAFT.HOLD lock/redis next WAIT 3600000".split()))
        subscriber.ask("SUBSCRIBE", "news")
        redis_watch.ask("RAFT.WATCH", "config")
        watcher = stack.enter_context(Watcher(cluster.socket, "watch", b"config"))
        watcher.wait_at(token)
        command, prints = stack.enter_context(running_raftctl(cluster, "watch", "watch", "config"))
        prints("AT ")

        cluster.members[1].stop()
        lose_writes()
        cluster.members[1].start()

        wait_for(lambda: watcher.line()[:2] == [b"ERR", b"compacted"], "the watch to end")
        wait_for(lambda: redis_watch.receive().startswith(b"-COMPACTED"), "RAFT.WATCH to end")
        assert subscriber.receive() == resp.CLOSED
        prints("ERR compacted")
        assert command.wait(DEADLINE_S) == 4
        assert holder.receive()[:2] == [b"ERR", b"lost"]
        words_ok(waiter.receive())
        assert redis_waiter.receive().startswith(b"*2\r\n:1\r\n")
        watcher.ask("watch", "-i", b"config")
        assert watcher.wait_at() == []
        words_ok(waiter.ask("put", b"config", b"new"))
        assert watcher.texts(1) == ["PUT config new"]


@pytest.mark.quick
def test_a_rollback_wakes_all_waiting_clients(env):
    """When the member returns with an older copy of its disk, watches, subscriptions and locks end, and waiters get the freed locks."""
    with Cluster(env, n_members=1) as cluster:
        with cluster.connect() as client:
            words_ok(client.ask("put", b"filler", b"0"))
        cluster.members[1].stop()
        copy = shutil.copytree(cluster.data(1), f"{cluster.dir}/copy")
        cluster.members[1].start()
        cluster.wait_leader()

        def revert():
            shutil.rmtree(cluster.data(1))
            shutil.move(copy, cluster.data(1))

        check_that_all_waiters_wake(cluster, revert)
        assert wait_for(lambda: cluster.bridge.log_since_start().count("revision went back"), "the bridge to report the rollback") == 1


def test_a_restore_wakes_all_waiting_clients(env):
    """After a restore under a running bridge, watches, subscriptions and locks end, and waiters get the freed locks."""
    with Cluster(env, n_members=1) as cluster:
        assert cluster.raftctl("put", "filler", "0").returncode == 0
        assert cluster.raftctl("backup", f"{cluster.dir}/backup").returncode == 0

        def restore():
            cluster.wipe(1)
            assert cluster.raftctl("restore", "--no-wait", "--id", 1, "--data", cluster.data(1), f"{cluster.dir}/backup").returncode == 0

        check_that_all_waiters_wake(cluster, restore)


def test_waiting_commands_report_an_outage(env):
    """`raftctl watch` and `lock` say that the quorum is lost, and continue afterwards. `lock --wait` ends although the bridge hangs."""
    with Cluster(env, n_members=1, patient=False) as cluster:
        assert cluster.raftctl("put", "job", "taken").returncode == 0
        with running_raftctl(cluster, "lock", "lock", "job") as (_, lock_prints), \
             running_raftctl(cluster, "watch", "watch", "job") as (_, watch_prints):
            watch_prints("AT ")
            cluster.members[1].stop()
            watch_prints("waiting for the cluster")
            lock_prints("waiting for the cluster")
            cluster.members[1].start()
            cluster.wait_leader()
            assert cluster.raftctl("delete", "job").returncode == 0
            watch_prints("DELETE ")
            lock_prints("OK ")
        cluster.bridge.pause()
        result = cluster.raftctl("--timeout", 200, "lock", "--wait", "1s", "other", "--", "true")
        cluster.bridge.resume()
        assert result.returncode == 3 and b"has not replied in time" in result.stderr, result
