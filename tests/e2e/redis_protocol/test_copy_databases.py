"""Tests which databases copy-from-redis copies, and where to."""

import pathlib

import pytest
import resp
from cluster import Cluster
from operating.app_port import PortCluster, ask, read_databases, write_databases
from operating.exports import USAGE, state
from operating.without_databases import cluster_without_databases
from third_party.redis_server import RedisServer, copy_from_redis

SOURCE = {0: {"session": "0"}, 1: {"page": "1"}, 5: {"flag": "5"}}


@pytest.fixture
def redis():
    with RedisServer("--databases", "20") as server, resp.Connection(server.socket) as server.client:
        write_databases(server.client, SOURCE)
        yield server


def test_addresses_that_name_a_database(env, redis):
    """A database in either address limits the copy to one. A socket gets it as database 0, and an application under its own number."""
    source = f"unix://{redis.socket}"
    with PortCluster(env, n_members=1, sockets={"shop": {"prefix": "shop/", "access": "write", "path": "{dir}/shop.sock"}},
                     bridge={"redis_flush": "yes"}) as cluster:
        shop = cluster.add_application("shop")
        password, socket = ["--to-password-file", shop.password_file], f"{cluster.dir}/shop.sock"
        for words, expected, note in (
            ([source, "--to", socket], SOURCE, ""),
            ([f"{source}?db=0", "--to", socket], {0: SOURCE[0]}, ""),
            ([f"{source}?db=5", "--to", socket], {0: SOURCE[5]}, "copying database 5 to database 0"),
            ([f"{source}?db=5", "--to", f"unix://{socket}?db=5"], {5: SOURCE[5]}, ""),
            ([f"{source}?db=5", "--to", shop.url, *password], {5: SOURCE[5]}, ""),
            ([f"{source}?db=5", "--to", f"127.0.0.1:{shop.port}", *password], {5: SOURCE[5]}, ""),
            ([f"{source}?db=5", "--to", f"redis://:{shop.password}@127.0.0.1:{shop.port}"], {5: SOURCE[5]}, ""),
            ([f"{source}?db=5", "--to", f"{shop.url}/0", *password], {0: SOURCE[5]}, ""),
            ([source, "--to", f"{shop.url}/3", *password], {3: SOURCE[0]}, "Redis also has keys in 1, 5"),
        ):
            result = copy_from_redis(*words)
            assert result.returncode == 0 and shop.read() == expected and (note in result.stderr if note else not result.stderr), result
            with shop.connect() as client:
                ask(client, "FLUSHALL")


def test_a_cache_gets_keys_only_if_the_target_names_it(env, redis):
    """Database 1 of Redis may hold sessions, so it is not copied to a cache just because the numbers agree. The advised addresses work."""
    source = f"unix://{redis.socket}"
    with PortCluster(env, n_members=1) as cluster:
        shop = cluster.add_application("shop", "--cache", "16MiB")
        password = ["--to-password-file", shop.password_file]
        for address in (source, f"{source}?db=1"):
            result = copy_from_redis(address, "--to", shop.url, *password)
            assert result.returncode == USAGE and "database 1 would go into the cache" in result.stderr and shop.read() == {}, result
        for words in ([source, "--to", shop.url, "--match", "session", "--delete"], [f"{source}?db=1", "--to", f"{shop.url}/0", "--match", "*", "--delete"]):
            assert copy_from_redis(*words, *password).stdout == "1 keys copied, 0 deleted\n"
        assert shop.read() == {0: SOURCE[0] | SOURCE[1]}
        assert copy_from_redis(f"{source}?db=1", "--to", f"{shop.url}/1", *password).returncode == 0 and shop.read()[1] == SOURCE[1]


def test_a_target_without_databases(env, redis):
    """Nothing is copied if a database would be left out. Naming database 0, or matching only its keys, works."""
    with cluster_without_databases(env) as cluster:
        for words in ([redis.socket, "--to", cluster.socket], [f"unix://{redis.socket}?db=1", "--to", f"unix://{cluster.socket}?db=1"]):
            result = copy_from_redis(*words)
            assert result.returncode == USAGE and "has only database 0" in result.stderr and state(cluster) == {}, result
        assert "select: programs use database 1, 5, but" in copy_from_redis(redis.socket, "--to", cluster.socket, "--check").stdout
        for words in ([f"unix://{redis.socket}?db=0"], [redis.socket, "--match", "session", "--delete"]):
            assert copy_from_redis(*words, "--to", cluster.socket).stdout == "1 keys copied, 0 deleted\n"
        assert state(cluster) == {b"session": b"0"}


@pytest.mark.cluster(n_members=1)
def test_a_database_above_15(cluster, redis):
    """Such a database stops the copy, until the addresses give it another number."""
    write_databases(redis.client, {17: {"high": "17"}})
    result = copy_from_redis(redis.socket, "--to", cluster.socket)
    assert result.returncode == USAGE and "programs use 17" in result.stderr and state(cluster) == {}, result
    assert copy_from_redis(f"unix://{redis.socket}?db=17", "--to", f"unix://{cluster.socket}?db=17").returncode == USAGE
    assert copy_from_redis(f"unix://{redis.socket}?db=17", "--to", f"unix://{cluster.socket}?db=7").returncode == 0
    assert state(cluster) == {b".raft-http/db/@7/high": b"17"}


def test_other_databases_are_checked_and_keep_their_ttls(env, redis):
    """--check and the copy name the database of a rejected key. The copy finds the databases even if Redis forbids INFO."""
    ask(redis.client, "EXPIRE", "flag", 1000)
    ask(redis.client, "HSET", "cart", "item", 1)
    assert "such as b'cart' in database 5: type hash" in copy_from_redis(redis.socket, "--check").stdout
    ask(redis.client, "ACL", "SETUSER", "default", "-info")
    with Cluster(env, n_members=1) as cluster, resp.Connection(cluster.socket) as new:
        result = copy_from_redis(redis.socket, "--to", cluster.socket)
        assert result.returncode == 1 and "left out b'cart' in database 5: hash" in result.stderr, result
        assert {number: keys for number, keys in read_databases(new).items() if number > 0} == {1: SOURCE[1], 5: SOURCE[5]}
        ask(new, "SELECT", 5)
        assert 0 < new.ask("TTL", "flag").number() <= 1000


def test_the_password_of_the_target(env, redis):
    """A missing or wrong password gets advice, and is not printed. A file that an editor has saved again works."""
    with PortCluster(env, n_members=1) as cluster:
        shop, path = cluster.add_application("shop"), pathlib.Path(cluster.dir, "saved")
        path.write_text("a" * 48, encoding="ascii")
        for options in ([], ["--to-password-file", path], ["--to-password", "a" * 48]):
            result = copy_from_redis(redis.socket, "--to", shop.url, *options)
            assert result.returncode == 1 and "--to-password-file" in result.stderr and "aaaa" not in result.stderr, result
        path.write_text(f"{shop.password} \r\n", encoding="utf-8-sig")
        assert copy_from_redis(redis.socket, "--to", shop.url, "--to-password-file", path).returncode == 0 and shop.read() == SOURCE


@pytest.mark.cluster(n_members=1)
def test_large_values_are_copied_in_batches(cluster, redis):
    """The script holds only a few MiB of values at a time, so it reads 10 MB in three transactions."""
    write_databases(redis.client, {0: {f"large{k}": "x" * 500_000 for k in range(20)}})
    ask(redis.client, "CONFIG", "RESETSTAT")
    result = copy_from_redis(f"unix://{redis.socket}?db=0", "--to", cluster.socket)
    assert result.stdout == "21 keys copied, 0 deleted\n", result
    assert "cmdstat_exec:calls=3," in str(ask(redis.client, "INFO", "commandstats"))
