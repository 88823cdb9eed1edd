"""Compares the databases of an application with those of Debian's redis-server. tests/redis/run.py --databases runs longer comparisons."""

import contextlib

import pytest
from comparison import Comparison, Side, report
from notifications import NotificationsComparison
from operating.app_port import PortCluster, ask, error_of
from third_party.redis_server import RedisServer


@contextlib.contextmanager
def both_servers(env, *settings):
    """Yields the address of Redis, that of an application with a cache, and their common password. The neighbours' keys must stay."""
    with PortCluster(env, n_members=3) as cluster:
        shop = cluster.add_application("shop", "--quota", "64MiB", "--cache", "64MiB")
        neighbour = cluster.add_application("shop2")
        keys = {number: {"a": "kept"} for number in (0, 1, 15)}
        neighbour.write(keys)
        with RedisServer("--requirepass", shop.password, *settings) as redis:
            yield redis.socket, ("127.0.0.1", shop.port), shop.password
        assert neighbour.read() == keys


def test_replies_in_several_databases(env):
    """Random commands, transactions and scripts in five databases get the same replies as from Redis, and leave the same keys."""
    with both_servers(env) as servers:
        comparison = Comparison(*servers)
        for seed in range(5000 if env.full else 120):
            found = comparison.run(seed)
            assert found is None, report(seed, *found)
        env.note(f"{comparison.n_commands} commands, allowed differences: {dict(comparison.allowed)}")


def test_notifications_of_several_databases(env):
    """A subscriber to all channels gets the same keyspace notifications as from Redis, in the same order."""
    with both_servers(env, "--notify-keyspace-events", "AKE") as servers:
        comparison = NotificationsComparison(*servers)
        for seed in range(1000 if env.full else 30):
            found = comparison.run(seed)
            assert found is None, report(seed, *found)


def converse(side):
    """Returns the replies and messages of a conversation between connections that are in different databases."""
    with side.connect() as first, side.connect() as second, side.connect() as subscriber:
        seen = [subscriber.ask("SELECT", 3), subscriber.ask("SUBSCRIBE", "news"), subscriber.ask("SUBSCRIBE", "__keyspace@2__:k"),
                subscriber.ask("PSUBSCRIBE", "__keyevent@1*__:set")]
        for connection, command in (
            (first, "SELECT 1"), (second, "SELECT 2"), (first, "PUBLISH news one"), (second, "PUBSUB NUMSUB news"),
            # A change of the same name in another database does not abort a transaction, and neither does a flush there.
            (first, "WATCH k"), (second, "SET k 2"), (second, "FLUSHDB"), (first, "MULTI"), (first, "SELECT 1"), (first, "SET k 1"), (first, "EXEC"),
            (second, "RANDOMKEY"), (first, "RANDOMKEY"), (second, "GET k"),
            (first, "WATCH k"), (second, "FLUSHALL"), (first, "MULTI"), (first, "SET k 1"), (first, "EXEC"),
            (first, "SELECT 16"), (first, "SELECT -1"), (first, "SELECT one"), (first, "SELECT 15"), (first, "SET k 15"), (first, "COPY k c DB 16"),
            (first, "RESET"), (first, "GET k"), (first, f"AUTH {side.password}"), (first, "GET k"), (first, "CONFIG GET databases"),
            (first, "PUBLISH news end"),
        ):
            seen.append((command, connection.ask(*command.split())))
        messages = []
        while not messages or b"\r\nend\r\n" not in messages[-1]:
            messages.append(subscriber.receive())
            assert not subscriber.closed, messages
        return seen + [message for message in messages if b"\r\ndel\r\n" not in message]  # Only raft-kv reports each key of a flush.


def test_connections_in_different_databases(env):
    """Channels are common to all databases, WATCH and FLUSHDB concern one, FLUSHALL concerns all, and RESET returns to database 0."""
    with both_servers(env, "--notify-keyspace-events", "AKE") as (redis, bridge, password):
        assert converse(Side(bridge, password)) == converse(Side(redis, password))


@pytest.mark.parametrize("commands", ["WATCH k; SELECT 2", "MULTI; SELECT 2", "COPY k k DB 2", "MOVE k 2", "SWAPDB 1 2"])
def test_what_only_redis_accepts_changes_nothing(env, commands):
    """The commands that would join two databases are rejected, and a client that ignores the error does not write to the wrong one."""
    *accepted, rejected = (command.split() for command in commands.split("; "))
    with PortCluster(env, n_members=1) as cluster:
        shop = cluster.add_application("shop")
        shop.write({1: {"k": "1"}})
        with shop.connect(1) as connection:
            for words in accepted:
                ask(connection, *words)
            assert error_of(connection, *rejected).startswith("UNSUPPORTED")
            if rejected[0] == "SELECT":
                connection.ask("SET", "k", "2")
                error_of(connection, "EXEC")
        assert shop.read() == {1: {"k": "1"}}
