"""Tests the cases in which a Redis client could otherwise get a wrong result without noticing."""

import contextlib
import itertools
import pathlib
import threading

from cluster import Cluster, wait_for
from operating.without_databases import cluster_without_databases
from third_party.redis_server import RedisServer
from resp import CLOSED, Connection, encode, parse
from scrape import Metrics


def connect(path):
    connection = Connection(path)
    wait_for(lambda: connection.ask("MSETNX", "level", "5").kind == b":", "the level to rise")
    return connection


def fill(connection, values):
    pairs = list(values.items())
    for first in range(0, len(pairs), 500):
        assert connection.ask("MSET", *itertools.chain(*pairs[first : first + 500])).content == b"OK"


def values_of(reply):
    assert reply.is_list(), reply
    return [item.content for item in reply.content]


def test_mget_of_many_keys(env):
    """MGET and EXISTS take 100,000 keys and 16 MiB of values, keep their place in a pipeline, and fail as a whole beyond that."""
    routes = {b"traefik/http/routers/site%d/rule" % k: b"Host(%d)" % k for k in range(0, 100000, 4)}
    keys = [b"traefik/http/routers/site%d/rule" % k for k in range(99999)] + [b"traefik/http/routers/site0/rule"]
    with Cluster(env, n_members=1) as cluster, connect(cluster.socket) as client:
        fill(client, routes)
        assert values_of(client.ask("MGET", *keys)) == [routes.get(key) for key in keys]
        client.send(b"".join(map(encode, ([b"SET", keys[1], b""], [b"EXISTS", *keys], [b"DEL", keys[0]], [b"MGET", *keys[:1001]]))))
        replies = [parse(client.receive()) for _ in range(4)]
        assert [replies[1].number(), replies[2].number(), values_of(replies[3])[:3]] == [25002, 1, [None, b"", None]], replies[:3]
        assert client.ask("MGET", b"one more", *keys).content.startswith(b"LIMIT a batch has at most")
        assert client.ask("MGET", *keys[:2000], b"").content.startswith(b"LIMIT the key is empty")
        large = {key: bytes([k]) * 700000 for k, key in enumerate(keys[:4])}
        for key, value in large.items():
            client.ask("SET", key, value)
        assert values_of(client.ask("MGET", *keys[:5000])) == [large.get(key, routes.get(key)) for key in keys[:5000]]
        assert client.ask("MGET", *keys[:1001], *[keys[0]] * 21).content.startswith(b"LIMIT the values have more than 16 MiB")
        assert client.ask("PING").content == b"PONG"


def test_a_long_mget_sees_one_moment(env):
    """While a token moves between the first and the last key, every long MGET finds it exactly once, also at a socket with a prefix.

    The connection holds a lock, so the bridge also inspects each of its requests for that key."""
    keys = [b"k/%d" % k for k in range(13000)]
    sockets = {"app": {"path": "{dir}/app.sock", "prefix": "app/"}}
    with Cluster(env, n_members=3, sockets=sockets) as cluster, connect(f"{cluster.dir}/app.sock") as client, connect(cluster.socket) as mover:
        client.ask("SET", keys[0], "token")
        assert client.ask("RAFT.HOLD", "lock", "mine").kind != b"-"
        done = threading.Event()

        def move():
            for source, target in itertools.cycle([(keys[0], keys[-1]), (keys[-1], keys[0])]):
                if done.is_set():
                    return
                mover.ask("RENAME", b"app/" + source, b"app/" + target)

        thread = threading.Thread(target=move)
        thread.start()
        try:
            for _ in range(15):
                assert [value for value in values_of(client.ask("MGET", *keys)) if value is not None] == [b"token"]
                assert client.ask("EXISTS", *keys).number() == 1
        finally:
            done.set()
            thread.join()


def test_after_a_rejected_select(env):
    """Without databases, a connection can use no key after a rejected SELECT, also in one pipeline with it. The advised command cures that."""
    commands = (["GET", "k"], ["SET", "k", "x"], ["DEL", "k"], ["FLUSHDB"], ["FLUSHALL"], ["KEYS", "*"], ["SCAN", 0], ["WATCH", "k"],
                ["EVAL", "return redis.call('INCRBY', KEYS[1], ARGV[1])", 1, "k", 1], ["RAFT.HOLD", "l", "v"], ["RAFT.WATCH", "k"])
    with cluster_without_databases(env, bridge={"redis_flush": "yes"}) as cluster, Connection(cluster.socket) as careful:
        assert careful.ask("SET", "k", "1").content == b"OK"
        with Connection(cluster.socket) as careless:
            careless.send(b"".join(encode([str(word).encode() for word in words]) for words in (["SELECT", 1], *commands)))
            errors = [careless.receive() for _ in range(1 + len(commands))]
            assert all(error.startswith(b"-UNSUPPORTED") and b"'raftctl upgrade-redis'" in error for error in errors), errors
            assert careless.ask("PUBLISH", "channel", "hello").number() == 0
            assert [careful.ask(*words).kind for words in (["SELECT", 2], ["GET", "k"], ["SELECT", 0])] == [b"-", b"-", b"+"]
            cluster.wait("health to report the rejections", lambda: b"rejected commands: select, get" in cluster.raftctl("health").stdout)
            assert cluster.raftctl("upgrade-redis", "--yes").returncode == 0
            assert careless.receive() == CLOSED
        assert careful.ask("GET", "k").content == b"1" and careful.ask("SELECT", 1).content == b"OK"


def test_rejections_are_logged_once_and_counted(env):
    """Each rejected command or script gets one log line and a counter, but no value does, and no probe of a handshake."""
    with Cluster(env, n_members=1, bridge={"metrics_listen": "{dir}/bridge.metrics"}) as cluster, connect(cluster.socket) as client:
        for _ in range(3):
            for words in (["ZADD", "z", 1, "secret"], ["EVAL", "return 'secret'", 0], ["CLIENT", "TRACKING", "on"], ["NOSUCH", "secret"],
                          ["INCR", "too", "many"], ["PUBSUB", "NUMSUB", "channel"]):
                client.ask(*words)
        for probe in "CLIENT MAINT_NOTIFICATIONS ON", "client capa redirect", "COMMAND DOCS", "SENTINEL MASTERS":
            assert client.ask(*probe.split()).kind == b"-"
        with cluster.connect() as inline:
            inline.send(b"SET password first-line\r\nsecret\r\n")
            assert inline.receive_line().startswith(b"+OK") and inline.receive_line().startswith(b"-ERR unknown command")
        client.ask("HSET", "last", "field", 1)
        log = wait_for(lambda: "rejected hset" in (text := pathlib.Path(cluster.bridge.log_path).read_text()) and text, "the log")
        for line in ("rejected zadd from a Redis client: raft-kv has no sorted sets", "rejected script:", "rejected unknown", "rejected client|tracking",
                     "rejected nosuch", "Socket.IO or Hocuspocus"):
            assert log.count(line) == 1, (line, log)
        assert "secret" not in log and "rejected incr" not in log and "rejected eval" not in log, log
        assert log.count("from a Redis client") == 6, log
        for k in range(200):
            client.ask("junk" + "".join("abcdefghij"[int(digit)] for digit in str(k)))
        metrics = Metrics(f"{cluster.dir}/bridge.metrics")
        assert [metrics.value("raftkv_bridge_redis_rejected_total", command=name) for name in ("zadd", "other")] == [3, 200 - (127 - 6)]


LIMITERS = [
    ('local current\ncurrent = redis.call("incr",KEYS[1])\nif current == 1 then\n  redis.call("expire",KEYS[1],100)\nend', []),
    ("local n = redis.call('INCR', KEYS[1]); if n == 1 then redis.call('EXPIRE', KEYS[1], ARGV[1]) end; return n", [100]),
    ("local nn = redis.call('INCR', KEYS[1]) if (tonumber(nn) == 1) then redis.call('PEXPIRE', KEYS[1], tonumber(ARGV[2])) end return nn", [5, 100000]),
    ("local hit_count = redis.call('incrby', KEYS[1], ARGV[1]) if hit_count == 1 then redis.call('expire', KEYS[1], ARGV[2]) end return hit_count", [1, 100]),
    ("local c = redis.call('incrby', KEYS[1], ARGV[1]) if c == 1 then redis.call('expire', KEYS[1], ARGV[2]) end return c", [2, 100]),
]


def test_handwritten_rate_limiters(env):
    """The usual spellings of "INCR, then EXPIRE" behave as on Redis, and similar scripts that mean something else are rejected."""
    with RedisServer() as redis, Cluster(env, n_members=1) as cluster, Connection(redis.socket) as old, connect(cluster.socket) as new:
        def run(client, key, script, arguments):
            sha = client.ask("SCRIPT", "LOAD", script).content
            first, ttl = client.ask("EVAL", script, 1, key, *arguments), client.ask("TTL", key).number()
            client.ask("PERSIST", key)
            return sha, first, (ttl + 49) // 50, client.ask("EVALSHA", sha, 1, key, *arguments), client.ask("GET", key), client.ask("TTL", key)

        for key, (script, arguments) in enumerate(LIMITERS):
            assert run(new, key, script, arguments) == run(old, key, script, arguments), script
        for before, after in (("n == 1", "n == 10"), ("return n", "return n > 5"), ("return n", "return m"), ("'EXPIRE', KEYS[1]", "'EXPIRE', KEYS[2]")):
            assert new.ask("EVAL", LIMITERS[1][0].replace(before, after), 2, "a", "b", 100).content.startswith(b"UNSUPPORTED"), after


def test_a_client_too_many(env):
    """A client beyond connections_max gets the error in its own protocol, and a silent client gets it too."""
    with Cluster(env, n_members=1, bridge={"connections_max": 2}) as cluster:
        def accepted():
            connection = Connection(cluster.socket)
            return connection if connection.ask("PING").content == b"PONG" else connection.close()

        def told_in_resp():  # A client that is slow to send gets the error in the line protocol.
            with Connection(cluster.socket) as redis_client:
                redis_client.send(encode([b"GET", b"k"]))
                return redis_client.receive() == b"-ERR max number of clients reached\r\n"

        with wait_for(accepted, "a connection"), wait_for(accepted, "a connection"):
            wait_for(told_in_resp, "the error of Redis")
            for request in (b"get k\n", b""):
                with cluster.connect() as line_client:
                    with contextlib.suppress(BrokenPipeError):  # The bridge waits only briefly for the request.
                        line_client.send(request)
                    assert line_client.receive_line().startswith(b"ERR busy too many connections")
