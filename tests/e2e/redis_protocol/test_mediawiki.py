"""Runs real MediaWiki through the applications' port, with the settings of "MediaWiki" in the guide for a web site."""

import contextlib
import itertools
import json
import random

import pytest
from cluster import free_ports
from operating.app_port import PortCluster, ask
from operating.applications import listed
from resp import Connection
from third_party.mediawiki import USER, Visitor, counter_script, wiki
from third_party.redis_server import RedisServer

pytestmark = pytest.mark.expensive
# The windows last a day, so that none of them ends during a slow test.
LIMITS = "$wgPasswordAttemptThrottle = [['count' => 5, 'seconds' => 86400]]; $wgRateLimits['edit'] = ['ip' => [8, 86400]];"
PERSISTENT = "$wgObjectCaches['raft-state']['persistent'] = $wgObjectCaches['raft-cache']['persistent'] = true;"
CACHE_SIZE = 1 << 20


@contextlib.contextmanager
def shop_wiki(cluster, shop, more_settings=""):
    """MediaWiki hides the errors of Redis commands, so this asks the bridge afterwards whether it has rejected any."""
    with wiki(cluster, f"127.0.0.1:{shop.port}", shop.password, more_settings) as address:
        yield address
    assert not json.loads(cluster.raftctl("health", "--json").stdout).get("rejected_commands")


def kinds_of_keys(connection):
    """Returns which of these the database has: sessions, entries of the main cache, and rendered pages."""
    return {kind for key in ask(connection, "KEYS", "*") for kind in (b"MWSession", b"WANCache", b"pcache") if kind in key.content}


def count(connection, script, before, arguments):
    """Runs the script on a key that `before` has prepared. Returns its reply or error code, the key's value, and the TTL in hours."""
    ask(connection, *before)
    reply = connection.ask("EVAL", script, 1, "n", *arguments)
    ttl = int(ask(connection, "TTL", "n"))
    return reply.content.split()[0] if reply.kind == b"-" else reply, ask(connection, "GET", "n"), ttl if ttl < 0 else round(ttl / 3600)


def test_the_counter_script_is_like_in_redis(env):
    """MediaWiki's script gives the same replies, values and TTLs as in Redis, both in database 0 and in the cache."""
    script = counter_script()
    states = [("DEL", "n"), ("SET", "n", 0), ("SET", "n", 7, "EX", 7200), ("SET", "n", 7, "PXAT", 1), ("SET", "n", "text")]
    with PortCluster(env, n_members=1) as cluster, RedisServer() as redis:
        shop = cluster.add_application("shop", "--cache", "1MiB")
        with shop.connect(0) as state, shop.connect(1) as cache, Connection(redis.socket) as theirs:
            for before, *arguments in itertools.product(states, (0, 3600), (1, 0, -9), (1, 0, -4)):
                expected = count(theirs, script, before, arguments)
                assert [count(ours, script, before, arguments) for ours in (state, cache)] == [expected] * 2, (before, arguments)


def exceed_limits(address):
    visitor = Visitor(address)
    return [visitor.edit(f"Page {k}", "text") for k in range(10)], [visitor.log_in("mistyped") for _ in range(7)]


def test_passwords_and_edits_are_limited_as_with_redis(env):
    """The wiki checks as many wrong passwords and saves as many anonymous edits as with Redis. A flush does not lift the limit on edits."""
    with PortCluster(env, n_members=1) as cluster:
        shop = cluster.add_application("shop", "--cache", "64MiB")
        [port] = free_ports(1)
        with RedisServer("--bind", "127.0.0.1", "--port", str(port), "--user", "default", "on", ">secret/0", ">secret/1", "~*", "+@all"):
            with wiki(cluster, f"127.0.0.1:{port}", "secret", LIMITS) as address:
                edits, logins = exceed_limits(address)
        assert set(edits) == {"Success", "ratelimited"} and logins == 5 * ["wrongpassword"] + 2 * ["login-throttled"]
        with shop_wiki(cluster, shop, LIMITS) as address, shop.connect(1) as cache:
            assert exceed_limits(address) == (edits, logins)
            ask(cache, "FLUSHDB")
            assert Visitor(address).edit("Another page", "text") == "ratelimited"


@pytest.mark.parametrize("settings", ["", PERSISTENT], ids=["plain", "persistent"])
def test_sessions_outlast_the_cache(env, settings):
    """Rendered pages overflow the cache many times, and then the cache is flushed. The user stays logged in, and others can log in."""
    with PortCluster(env, n_members=1) as cluster:
        shop = cluster.add_application("shop", "--quota", "1MiB", "--cache", str(CACHE_SIZE))
        with shop_wiki(cluster, shop, settings) as address, shop.connect(0) as state, shop.connect(1) as cache:
            author, reader, rng = Visitor(address), Visitor(address), random.Random(1)
            assert author.log_in() == reader.log_in() == "PASS"
            for k in range(20):
                # MediaWiki compresses the text of a page, so the words are random.
                text = rng.randbytes(CACHE_SIZE // 8).hex(" ", 32)
                assert author.edit(f"Page {k}", text) == "Success" and text in author.view(f"Page {k}")
            assert listed(cluster)["shop"]["cache_evictions"] > 0
            assert (kinds_of_keys(state), kinds_of_keys(cache)) == ({b"MWSession"}, {b"WANCache", b"pcache"})
            assert reader.name() == USER

            ask(cache, "FLUSHDB")

            assert author.name() == reader.name() == USER and Visitor(address).log_in() == "PASS"
