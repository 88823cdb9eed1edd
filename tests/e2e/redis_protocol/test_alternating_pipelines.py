"""Tests pipelines that keep writing the key that they read. The bridge sends their reads through the log."""

import time

import pytest
import resp
from cluster import Cluster
from operating.app_port import PortCluster, ask
from operating.full_store import fill_with_pages
from scrape import Metrics

PAIRS = 100


def run_pairs(connection, read, write):
    """Sends the pairs in one piece, and returns the replies to the reads and those to the writes. `write` makes a command from a number."""
    connection.send(b"".join(resp.encode(read) + resp.encode(write(k)) for k in range(1, PAIRS + 1)))
    replies = [connection.receive() for _ in range(2 * PAIRS)]
    return replies[0::2], replies[1::2]


def set_number(k):
    return [b"SET", b"a", b"%d" % k]


def set_page(_k):
    return [b"SET", b"a", b"x" * 70_000]


def bulk(number):
    return b"$%d\r\n%d\r\n" % (len(str(number)), number)


def test_the_pairs_share_their_syncs(env):
    with Cluster(env, n_members=1, raft={"metrics_listen": "{dir}/%i.metrics"}) as cluster, resp.Connection(cluster.socket) as connection:
        def count_syncs():
            return Metrics(f"{cluster.dir}/1.metrics").value("raftkv_sync_duration_seconds_count")

        for read, form in ([b"GET", b"a"], b"%s"), ([b"MGET", b"a", b"missing"], b"*2\r\n%s$-1\r\n"):
            ask(connection, "SET", "a", 0)
            before = count_syncs()
            reads, writes = run_pairs(connection, read, set_number)
            assert reads == [form % bulk(k) for k in range(PAIRS)] and set(writes) == {b"+OK\r\n"}
            assert count_syncs() - before <= PAIRS / 3


@pytest.mark.faults
def test_reads_succeed_while_the_writes_fail(env):
    """The writes fail because of a full quota, a full store, and a disk that takes no more entries."""
    with PortCluster(env, n_members=1, raft={"store_max": "8MiB"}, bridge={"redis_timeout_ms": 5000}) as cluster:
        shop = cluster.add_application("shop", "--quota", "64KiB")
        with shop.connect() as tenant, resp.Connection(cluster.socket) as main:
            def expect_failing_writes(connection, write, error):
                reads, writes = run_pairs(connection, [b"GET", b"a"], write)
                assert set(reads) == {bulk(0)} and {reply.split()[0] for reply in writes} == {error}

            for connection in tenant, main:
                cluster.wait("the first write", lambda connection=connection: connection.ask("SET", "a", 0).kind == b"+")
            expect_failing_writes(tenant, set_page, b"-QUOTA")
            fill_with_pages(cluster)
            expect_failing_writes(main, set_page, b"-OOM")
            cluster.delete_data_while_running(1)
            cluster.wait("the member to notice", lambda: "acknowledges no more writes" in cluster.members[1].log_since_start())
            expect_failing_writes(main, lambda _k: [b"DEL", b"a"], b"-DISKFULL")
            cluster.members[1].kill()


def test_a_read_in_the_log_sees_no_expired_key(env):
    with Cluster(env, n_members=1) as cluster, resp.Connection(cluster.socket) as connection:
        past = b"%d" % (time.time() - 10)
        ask(connection, "SET", "a", 0)
        reads, _writes = run_pairs(connection, [b"GET", b"a"], lambda k: [*set_number(k), b"EXAT", past])
        assert reads == [bulk(0)] + [b"$-1\r\n"] * (PAIRS - 1)
