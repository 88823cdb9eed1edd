"""Tests that a declared cache accepts writes for ever, evicts only what it may, and shows what it has done."""

import concurrent.futures
import json
import threading

import pytest
from cluster import wait_for, words_ok
from operating.app_port import PortCluster, ask, error_of
from operating.applications import app, fails, listed
from resp import encode
from scrape import Metrics

KIB, MIB = 1 << 10, 1 << 20
FOLDER = ".raft-http/db/shop/@1/"
METRICS = {"metrics_listen": "{dir}/%i.metrics"}
BATCH_BYTES = 256 * KIB
KEY_OVERHEAD = 80  # A key's name and its fields take at most this many bytes in these tests.


def write_batch(connection, name, value_size, options=()):
    """Writes new keys in one pipeline, and returns the replies that are errors."""
    count = max(1, BATCH_BYTES // (value_size + KEY_OVERHEAD))
    value = b"v" * value_size
    connection.send(b"".join(encode([b"SET", b"%s:%d" % (name.encode(), k), value, *options]) for k in range(count)))
    return {connection.receive() for _ in range(count)} - {b"+OK\r\n"}


def write(connection, total_bytes, value_size=1000, options=(), name="k"):
    for batch in range(total_bytes // BATCH_BYTES):
        assert not write_batch(connection, f"{name}{batch}", value_size, options)


def info(connection, *sections):
    return dict(line.split(":", 1) for line in ask(connection, "INFO", *sections).decode().splitlines() if ":" in line)


def wait_size(cluster, size):
    wait_for(lambda: size * 0.9 < listed(cluster)["shop"]["cache_bytes"] <= size, "the cache to have its size")


@pytest.mark.parametrize("value_size, options", [(1000, ()), (1000, (b"EX", b"3600")), (200 * KIB, ())], ids=["plain", "ttl", "large"])
def test_a_cache_takes_twenty_times_its_size(env, value_size, options):
    """Four clients write at full speed. The cache stays within its bound, and the keys beside it and its held key stay."""
    size, n_writers = 2 * MIB, 4
    with PortCluster(env, n_members=3) as cluster:
        shop = cluster.add_application("shop", "--quota", "64KiB", "--cache", "2MiB")
        others = {0: {"setting": "1"}, 2: {"session": "2"}, 10: {"page": "3"}}
        shop.write(others)

        def overflow(number):
            with shop.connect(1) as cache:
                write(cache, 20 * size // n_writers, value_size, options, f"{number}:")

        with shop.connect(1) as holder, concurrent.futures.ThreadPoolExecutor(n_writers) as pool:
            token = ask(holder, "RAFT.HOLD", "held", "mine")[1].number()
            writers, peak = [pool.submit(overflow, number) for number in range(n_writers)], 0
            while concurrent.futures.wait(writers, timeout=0.005).not_done:
                peak = max(peak, int(info(holder, "cache")["cache_used"]))
            for writer in writers:
                writer.result()
            assert size / 2 < peak <= size + 2 * n_writers * BATCH_BYTES
            wait_size(cluster, size)
            ask(holder, "RAFT.HELD", "held", token)
            # The holder stays connected, because its key would otherwise disappear while the databases are read.
            assert {number: keys for number, keys in shop.read().items() if number != 1} == others
        env.note(f"the cache of {size} bytes had at most {peak}")


@pytest.mark.elections
def test_a_cache_returns_to_its_size_after_changes(env):
    """Its size is lowered, and the leader is killed at once. The writer gets no error for lack of space."""
    with PortCluster(env, n_members=3) as cluster:
        shop = cluster.add_application("shop", "--cache", "16MiB")
        ends, errors = threading.Event(), set()

        def keep_writing():
            with shop.connect(1) as cache:
                for batch in range(10**6):
                    errors.update(write_batch(cache, f"more{batch}", 2000))
                    if ends.wait(0.05):
                        return

        with shop.connect(1) as cache, concurrent.futures.ThreadPoolExecutor() as pool:
            write(cache, 17 * MIB, 200)
            wait_size(cluster, 16 * MIB)
            writer, leader = pool.submit(keep_writing), cluster.wait_leader()
            try:
                app(cluster, "set", "shop", "--cache", "1MiB")
                cluster.members[leader].kill()
                cluster.wait_leader(other_than=leader)
                wait_size(cluster, MIB)
            finally:
                ends.set()
            writer.result()
        assert not [error for error in errors if error.startswith((b"-OOM", b"-QUOTA"))]


def test_an_undeclared_cache_loses_no_more_keys(env):
    """It is undeclared in the middle of a long eviction."""
    with PortCluster(env, n_members=1, raft=METRICS) as cluster:
        shop, value_size = cluster.add_application("shop"), 10
        with shop.connect(1) as cache:
            def count_keys():
                return int(ask(cache, "DBSIZE"))

            def interrupt_eviction():
                """Returns the number of remaining keys, or None if the test was so slow that the eviction may have finished."""
                write(cache, 16 * MIB, value_size)
                n_written = count_keys()
                app(cluster, "set", "shop", "--cache", "64KiB", "--yes")
                wait_for(lambda: count_keys() < n_written, "the eviction to begin")
                app(cluster, "set", "shop", "--cache", "none")
                n_left = count_keys()
                return n_left if n_left * value_size > 64 * KIB else None

            n_keys = wait_for(interrupt_eviction, "the cache to be undeclared during its eviction")
            # In a cache, each of these writes would cause an eviction that precedes the next write.
            write(cache, MIB, BATCH_BYTES, name="large")
            assert count_keys() == n_keys + 4


def test_keys_that_are_read_stay(env):
    """GET, MGET, GETEX and TOUCH protect a key, as in Redis. EXISTS does not."""
    with PortCluster(env, n_members=1) as cluster:
        shop = cluster.add_application("shop", "--cache", "2MiB")
        with shop.connect(1) as cache:
            ask(cache, "MSET", "get", 1, "mget", 1, "getex", 1, "touch", 1, "exists", 1)
            for batch in range(200):
                assert not write_batch(cache, str(batch), 1000)
                assert ask(cache, "GET", "get") and ask(cache, "MGET", "mget", "missing")[0].content and ask(cache, "GETEX", "getex", "EX", 1000)
                assert ask(cache, "TOUCH", "touch", "missing") == b"1"
                is_there = int(ask(cache, "EXISTS", "exists"))
            assert not is_there


@pytest.mark.quick
def test_a_cache_gives_way_in_a_nearly_full_store(env):
    """It is larger than the store. It raises no alarm, other keys can take all its space, and the list says why it is small."""
    with PortCluster(env, n_members=1, raft={"store_max": "16MiB"}) as cluster:
        shop = cluster.add_application("shop", "--cache", "1GiB")
        with shop.connect(1) as cache, shop.connect(0) as home:
            write(cache, 40 * MIB)
            assert not json.loads(cluster.raftctl("status", "--json").stdout)["members"][0]["alarms"]
            assert 10 * MIB < listed(cluster)["shop"]["cache_bytes"] < 14 * MIB
            fails(cluster, 0, "raise store_max", "app", "list")
            write(home, 14 * MIB, 50 * KIB)
            write(cache, 4 * MIB)
            wait_for(lambda: listed(cluster)["shop"]["cache_bytes"] < MIB, "the cache to give way")


def test_a_cache_without_any_memory_raises_an_alarm(env):
    """Other keys take 87 % of the store, which is below the alarm for a nearly full store. Deleting some of them ends the alarm."""
    with PortCluster(env, n_members=1, raft={"store_max": "8MiB", **METRICS}) as cluster:
        def wait_alarm(value, logged):
            wait_for(lambda: Metrics(f"{cluster.dir}/1.metrics").value("raftkv_alarm", alarm="cache_no_room") == value, f"the alarm to be {value}")
            wait_for(lambda: logged in cluster.members[1].log_since_start(), "the journal")
            assert cluster.raftctl("health").stdout.count(b"[!]cache_no_room") == value

        shop = cluster.add_application("shop", "--cache", "1MiB")
        with shop.connect(1) as cache, shop.connect(0) as home:
            for number in range(87):
                ask(home, "SET", number, b"v" * (8 * MIB // 100))
            wait_alarm(1, "other keys take 85 % of store_max")
            ask(home, "DEL", *range(5))
            wait_alarm(0, "the caches keep keys again")
            assert [ask(cache, "INCR", "attempts") for _ in range(3)] == [b"1", b"2", b"3"]


def test_a_store_is_not_full_while_caches_give_way(env):
    """After store_max is lowered, no member says that writes are rejected, until the other keys alone exceed the limit."""
    with PortCluster(env, n_members=2, raft={"store_max": "64MiB"}) as cluster:
        def lower_limit(size):
            cluster.settings["raft"]["store_max"] = size
            cluster.write_config()
            for k in cluster.ids:
                assert cluster.raftctl("reload", "--id", k).returncode == 0

        def count_full():
            return sum("store_full" in member["alarms"] for member in cluster.status()["members"])

        shop = cluster.add_application("shop", "--cache", "1GiB")
        with shop.connect(1) as cache, shop.connect(0) as home:
            write(home, 2 * MIB)
            write(cache, 8 * MIB)
        lower_limit("4MiB")
        assert count_full() == 0
        wait_for(lambda: listed(cluster)["shop"]["cache_bytes"] < 2 * MIB, "the cache to give way")
        assert not any("store has reached" in member.log_since_start() for member in cluster.members.values())
        lower_limit("1MiB")
        wait_for(lambda: count_full() == 2 and all("store has reached" in member.log_since_start() for member in cluster.members.values()), "the alarms")


def test_a_cache_full_of_held_keys_says_so(env):
    """The advice of the error works. The line protocol reports a full quota."""
    with PortCluster(env, n_members=1, raft=METRICS) as cluster:
        shop = cluster.add_application("shop", "--cache", "64KiB")
        with shop.connect(1) as holder, shop.connect(1) as cache, cluster.connect() as client:
            for number in range(17):
                assert ask(holder, "RAFT.HOLD", f"lock{number}", "v" * 3900)[0].number() == 1
            error = error_of(cache, "SET", "page", "1")
            assert error.startswith("QUOTA the cache is full of locks") and "app set NAME --cache SIZE" in error
            assert Metrics(f"{cluster.dir}/1.metrics").value("raftkv_cache_rejected_total", socket="shop") >= 1
            assert client.ask("put", FOLDER + "page", "1")[:2] == [b"ERR", b"quota"]
            app(cluster, "set", "shop", "--cache", "128KiB")
            ask(cache, "SET", "page", "1")


def test_the_statistics_agree_everywhere(env):
    with PortCluster(env, n_members=3, raft=METRICS) as cluster:
        shop, mail = cluster.add_application("shop", "--cache", "128KiB"), cluster.add_application("mail")
        with shop.connect(1) as cache, shop.connect(0) as home, mail.connect(1) as other:
            write(cache, BATCH_BYTES)
            wait_size(cluster, 128 * KIB)
            names = [key.content for key in ask(cache, "KEYS", "*")]
            ask(cache, "GET", names[0])
            ask(cache, "MGET", *names[:4], "missing", "absent")
            ask(home, "GET", "missing")
            row = listed(cluster)["shop"]
            counts = {"keys": len(names), "hits": 5, "misses": 2, "evictions": BATCH_BYTES // (1000 + KEY_OVERHEAD) - len(names)}
            assert {name: row[f"cache_{name}"] for name in counts} == counts

            expected = {f"cache_{name}": str(count) for name, count in {"size": 128 * KIB, "used": row["cache_bytes"], **counts}.items()}
            assert info(cache, "cache") == info(home, "cache") == expected and info(other, "cache") == {}
            assert info(cache, "memory") == {"used_memory": expected["cache_used"], "maxmemory": str(128 * KIB), "maxmemory_policy": "allkeys-lru"}
            assert info(home).items() >= {"maxmemory_policy": "noeviction", "evicted_keys": expected["cache_evictions"], **expected}.items()
            assert [ask(client, "CONFIG", "GET", "maxmemory-policy")[1].content for client in (cache, home)] == [b"allkeys-lru", b"noeviction"]
            ask(cache, "MULTI")
            ask(cache, "INFO")
            unknown = ask(cache, "EXEC")[0].content
            assert b"allkeys-lru" in unknown and not any(field in unknown for field in (b"cache_", b"evicted_keys", b"used_memory"))

        metrics = Metrics(f"{cluster.dir}/{cluster.wait_leader()}.metrics")
        assert {name: metrics.value(f"raftkv_cache_{name}{'' if name == 'keys' else '_total'}", socket="shop") for name in counts} == counts
        line = cluster.raftctl("app", "list").stdout.decode().splitlines()[-1].split()
        assert [line[0], line[1], *line[4:]] == ["shop", str(len(names)), "128.0", "KiB", "5", "2", str(counts["evictions"])]


def test_watchers_learn_of_an_eviction(env):
    """Redis clients get "evicted". Watches and the history see a delete."""
    with PortCluster(env, n_members=1) as cluster:
        shop = cluster.add_application("shop", "--cache", "64KiB")
        with shop.connect(1) as cache, shop.connect(1) as subscriber, cluster.connect() as watch:
            ask(cache, "SET", "first", "v" * 40_000)
            ask(subscriber, "SUBSCRIBE", "__keyevent@1__:evicted")
            assert watch.ask("watch", FOLDER + "first")[0] == b"AT"
            ask(cache, "SET", "second", "v" * 40_000)
            assert subscriber.receive() == encode([b"message", b"__keyevent@1__:evicted", b"first"])
            wait_for(lambda: watch.receive_line().startswith(b"DELETE "), "the deletion")
        with cluster.connect() as client:
            words_ok(client.ask("put", "a", "2"))
        assert f"delete {FOLDER}first".encode() in cluster.raftctl("history", FOLDER + "first").stdout
        assert f"evict {FOLDER}first".encode() in cluster.raftctl("log", "--id", "1").stdout
