"""The cases of the Redis protocol."""
import hashlib

import resp
from request_costs import surroundings
from request_costs.case import (ALL_KEYS, APPLICATIONS, BATCH, CLIENTS, ONE_KEY_DELETED, ONE_KEY_WRITTEN, SCRATCH_IS_EMPTY, NAMES, PIPELINE, STORE, TREE,
                                VALUE, Case, clear_scratch, counted, expires, needing, reset_key, store_batch, stored)
from request_costs.data import N_FEW
from request_costs.site import pair_words

FUTURE_S = 4_000_000_000
# This is the script from the description of Redlock, which the bridge recognises.
UNLOCK = 'if redis.call("get",KEYS[1]) == ARGV[1] then\n    return redis.call("del",KEYS[1])\nelse\n    return 0\nend'


def plain(tree):
    """Converts a reply to bytes, numbers and lists. An error stays a Tree, which equals no expected value."""
    if tree.is_list():
        return [plain(item) for item in tree.content]
    return tree if tree.kind == b"-" else tree.number() if tree.kind == b":" else tree.content


def redis(text, grows, check, prepare=None, *, more=None, remark="", cache=False):
    """`text` has the words of the command, and `more` returns further ones. `check` is a function, or the expected reply."""

    def run(site):
        return plain((site.cache if cache else site.redis).ask(*text.split(), *(more(site) if more else ())))

    name = " ".join(filter(None, ["redis", text, remark, "(cache)" if cache else ""]))
    return Case(name, grows, run, check if callable(check) else lambda _site, reply: reply == check, prepare)


def dialogue(texts, grows, check, prepare=None, remark=""):
    """Sends commands on a new connection. `check` gets the last reply."""
    commands = [text.split() for text in texts.split("; ")]

    def run(site):
        with resp.Connection(site.cluster.socket) as connection:
            return [plain(connection.ask(*words)) for words in commands][-1]

    return Case(f"redis {texts} {remark}".strip(), grows, run, check, prepare, also=tuple(f"redis {words[0]}" for words in commands))


def is_a(kind):
    return lambda _site, reply: isinstance(reply, kind)


def equals(size):
    return lambda site, reply: reply == site.n(size)


def has_items(size):
    return lambda site, reply: len(reply) == site.n(size)


def has_value(name):
    return lambda site, reply: reply == getattr(site.data, name)


def has_batch(site, reply):
    return reply == list(site.data.batch.values())


def batch_keys(site):
    return list(site.data.batch)


def batch_pairs(site):
    return pair_words(site.data.batch.items())


def store_large_value(site):
    clear_scratch(site)
    site.store({b"scratch/key": site.data.binary})


def set_ttl(site):
    site.redis.ask("SET", "scratch/key", "10", "EX", 3600)


def fill_cache(site):
    site.store(site.data.tree | site.data.batch, site.cache)


def cache_is_empty(site, _reply):
    return site.cache.ask("DBSIZE").number() == 0


def scan(pattern):
    def run(site):
        cursor, keys = plain(site.redis.ask("SCAN", 0, "MATCH", pattern, "COUNT", 1000))
        while cursor != b"0":
            cursor, more = plain(site.redis.ask("SCAN", cursor, "MATCH", pattern, "COUNT", 1000))
            keys += more
        return keys

    return run


def raft_scan(site):
    _, rows, last = plain(site.redis.ask("RAFT.SCAN", "tree/", "COUNT", 1000))
    while last is not None:
        _, more, last = plain(site.redis.ask("RAFT.SCAN", "tree/", "AFTER", last, "COUNT", 1000))
        rows += more
    return rows


def raft_watch(site):
    with resp.Connection(site.cluster.socket) as connection:
        messages = [plain(connection.ask("RAFT.WATCH", "tree/", "LIST"))]
        while messages[-1][1] == b"put":
            messages.append(plain(resp.parse(connection.receive())))
    return messages[:-1]


def hold_check_release(site):
    _, token = plain(site.redis.ask("RAFT.HOLD", "scratch/lock", "me"))
    return plain(site.redis.ask("RAFT.HELD", "scratch/lock", token)), plain(site.redis.ask("RAFT.RELEASE", "scratch/lock"))[0]


def watched_transaction(site):
    commands = [[b"WATCH", *site.data.batch], [b"MULTI"], *([b"SET", key, value] for key, value in site.data.batch.items()), [b"EXEC"]]
    site.redis.send(b"".join(map(resp.encode, commands)))
    return plain(resp.parse([site.redis.receive() for _ in commands][-1]))


def pipeline(*texts):
    """Sends the commands for each of PIPELINE numbers, which replace {} in them, on a new connection. The answer is the last reply."""

    def run(site):
        commands = [text.format(k).encode().split() for k in range(site.n(PIPELINE)) for text in texts]
        with resp.Connection(site.cluster.socket) as connection:
            connection.send(b"".join(map(resp.encode, commands)))
            return plain(resp.parse([connection.receive() for _ in commands][-1]))

    return run


def piped(texts, check, prepare=clear_scratch):
    return Case(f"redis {texts} (pipeline)", PIPELINE, pipeline(*texts.split("; ")), check, prepare, is_pipelined=True)


def subscribe_and_leave(command, form):
    def run(site):
        names = [form.format(k) for k in range(site.n(NAMES))]
        with resp.Connection(site.cluster.socket) as connection:
            for words in [command, *names], [command.replace("SUB", "UNSUB"), *reversed(names)]:
                connection.send(resp.encode([word.encode() for word in words]))
                replies = [connection.receive() for _ in names]
        return plain(resp.parse(replies[-1]))[-1]

    return Case(f"redis {command} {form.format('N')}...", NAMES, run, lambda _site, n_left: n_left == 0)


def queued(text):
    """Sends a transaction with PIPELINE commands."""

    def run(site):
        commands = [[b"MULTI"], *(text.format(k).encode().split() for k in range(site.n(PIPELINE))), [b"EXEC"]]
        site.redis.send(b"".join(map(resp.encode, commands)))
        return plain(resp.parse([site.redis.receive() for _ in commands][-1]))

    return Case(f"redis EXEC of {text}", PIPELINE, run, has_items(PIPELINE), clear_scratch)


def log_in(site):
    with site.login.connect() as connection:
        return plain(connection.ask("PING"))


def is_delivered_to_all(site, reply):
    return reply == site.n(CLIENTS) and all(subscriber.receive().endswith(b"text\r\n") for subscriber in site.memo["subscribers"])


def is_delivered_to_first(site, reply):
    return reply == 1 and site.memo["subscribers"][0].receive().endswith(b"text\r\n")


IS_COPIED = stored("scratch/copy", lambda site: site.data.binary)
HAS_BATCH = counted("scratch/", BATCH)
LARGE = VALUE.around()

CASES = [
    redis("GET one", STORE, has_value("one")),
    redis("GET large/binary", VALUE, has_value("binary")),
    redis("SET scratch/key new", STORE, ONE_KEY_WRITTEN, reset_key),
    redis("SET scratch/key", VALUE, stored("scratch/key", lambda site: site.data.binary), reset_key, more=lambda site: [site.data.binary], remark="BINARY"),
    redis("SET scratch/key new XX", LARGE, ONE_KEY_WRITTEN, store_large_value),
    redis("SETNX large/binary new", LARGE, 0),
    redis("SETEX scratch/key 3600 new", STORE, expires, reset_key),
    redis("PSETEX scratch/key 3600000 new", STORE, expires, reset_key),
    redis("GETSET scratch/key new", VALUE, has_value("binary"), store_large_value),
    redis("GETDEL scratch/key", VALUE, has_value("binary"), store_large_value),
    redis("GETEX scratch/key EX 3600", VALUE, has_value("binary"), store_large_value),
    *(redis(f"{name} large/binary 0 9", LARGE, lambda site, reply: reply == site.data.binary[:10]) for name in ("GETRANGE", "SUBSTR")),
    redis("SETRANGE scratch/key 0 new", LARGE, equals(VALUE), store_large_value),
    redis("APPEND scratch/key new", LARGE, lambda site, reply: reply == site.n(VALUE) + 3, store_large_value),
    redis("STRLEN large/binary", LARGE, equals(VALUE)),
    redis("DIGEST large/binary", VALUE, is_a(bytes)),
    *(redis(text, STORE, reply, reset_key) for text, reply in {"INCR scratch/key": 11, "INCRBY scratch/key 5": 15, "DECR scratch/key": 9,
                                                              "DECRBY scratch/key 5": 5, "INCRBYFLOAT scratch/key 0.5": b"10.5"}.items()),
    redis("MGET", BATCH, has_batch, store_batch, more=batch_keys),
    *(redis(name, BATCH, HAS_BATCH, clear_scratch, more=batch_pairs) for name in ("MSET", "MSETNX")),
    redis("MSETEX", BATCH, HAS_BATCH, clear_scratch, more=lambda site: [site.n(BATCH), *batch_pairs(site), "EX", 3600]),
    *(redis(name, BATCH, equals(BATCH), store_batch, more=batch_keys) for name in ("EXISTS", "TOUCH")),
    *(redis(name, BATCH, SCRATCH_IS_EMPTY, store_batch, more=batch_keys) for name in ("DEL", "UNLINK")),
    redis("EXISTS large/binary", LARGE, 1),
    redis("DEL scratch/key", LARGE, ONE_KEY_DELETED, store_large_value),
    redis("DELEX scratch/key IFEQ 10", STORE, ONE_KEY_DELETED, reset_key),
    redis("DELIFEQ scratch/key 10", STORE, ONE_KEY_DELETED, reset_key),
    *(redis(f"{name} scratch/key scratch/copy", VALUE, IS_COPIED, store_large_value) for name in ("COPY", "RENAME", "RENAMENX")),
    *(redis(f"{name} scratch/key {time}", LARGE, expires, store_large_value)
      for name, time in {"EXPIRE": 3600, "PEXPIRE": 3_600_000, "EXPIREAT": FUTURE_S, "PEXPIREAT": 1000 * FUTURE_S}.items()),
    *(redis(f"{name} large/binary", LARGE, -1) for name in ("TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME")),
    redis("PERSIST scratch/key", STORE, 1, set_ttl),
    redis("TYPE large/binary", LARGE, b"string"),
    redis("OBJECT ENCODING large/binary", LARGE, b"raw"),
    redis("MEMORY USAGE large/binary", LARGE, lambda site, reply: reply >= site.n(VALUE)),
    redis("DBSIZE", STORE, lambda site, reply: reply >= site.n(ALL_KEYS)),
    redis("RANDOMKEY", STORE, is_a(bytes)),
    redis("INFO", STORE, lambda _site, reply: b"db0:keys=" in reply),
    redis("KEYS few/*", STORE, has_items(N_FEW)),
    redis("KEYS tree/*", TREE, has_items(TREE)),
    redis("KEYS *ew/*", ALL_KEYS, has_items(N_FEW)),
    Case("redis SCAN MATCH few/*", STORE, scan("few/*"), has_items(N_FEW)),
    Case("redis SCAN MATCH tree/*", TREE, scan("tree/*"), has_items(TREE)),
    Case("redis WATCH, MULTI and EXEC", BATCH, watched_transaction, has_items(BATCH), store_batch, also=("redis WATCH", "redis MULTI", "redis EXEC")),
    dialogue("WATCH large/binary; UNWATCH; MULTI; DISCARD", LARGE, lambda _site, reply: reply == b"OK"),
    queued("INCR scratch/key"),
    queued("SET scratch/{} new EX 3600"),
    piped("INCR scratch/key", equals(PIPELINE)),
    piped("SET scratch/{0} new; GET scratch/{0}", lambda _site, reply: reply == b"new"),
    subscribe_and_leave("SUBSCRIBE", "room:{}"),
    subscribe_and_leave("PSUBSCRIBE", "user:{}:*"),
    subscribe_and_leave("PSUBSCRIBE", "user:*:{}"),
    subscribe_and_leave("SUBSCRIBE", "__keyspace@0__:{}"),
    redis("EVAL", STORE, ONE_KEY_DELETED, reset_key, more=lambda _site: [UNLOCK, 1, "scratch/key", 10]),
    redis("SCRIPT LOAD", STORE, hashlib.sha1(UNLOCK.encode()).hexdigest().encode(), more=lambda _site: [UNLOCK]),
    redis("EVALSHA", STORE, ONE_KEY_DELETED, lambda site: reset_key(site) or site.redis.ask("SCRIPT", "LOAD", UNLOCK),
          more=lambda _site: [hashlib.sha1(UNLOCK.encode()).hexdigest(), 1, "scratch/key", 10]),
    redis("RAFT.GET one", STORE, lambda site, reply: reply[1] == site.data.one),
    redis("RAFT.CAS scratch/key 0 new", STORE, ONE_KEY_WRITTEN, clear_scratch),
    redis("RAFT.TXN", BATCH, HAS_BATCH, clear_scratch, more=lambda site: pair_words(("PUT", *pair) for pair in site.data.batch.items())),
    Case("redis RAFT.SCAN tree/", TREE, raft_scan, has_items(TREE)),
    Case("redis RAFT.WATCH tree/ LIST", TREE, raft_watch, has_items(TREE)),
    Case("redis RAFT.HOLD until RAFT.RELEASE", STORE, hold_check_release, lambda _site, replies: replies == (b"OK", 1),
         also=("redis RAFT.HELD", "redis RAFT.RELEASE")),
    redis("MGET", BATCH, has_batch, fill_cache, more=batch_keys, cache=True),
    redis("MSET", BATCH, b"OK", more=batch_pairs, cache=True),
    redis("SET scratch/key new EX 3600", TREE.around(), b"OK", fill_cache, cache=True),
    *(redis(name, TREE, cache_is_empty, fill_cache, cache=True) for name in ("FLUSHDB", "FLUSHALL")),
    *needing(
        surroundings.clients,
        redis("PUBLISH news text", CLIENTS, is_delivered_to_all),
        redis("PUBLISH room:0 text", CLIENTS.around(), is_delivered_to_first),
        redis("PUBLISH user:0:mail text", CLIENTS.around(), is_delivered_to_first),
        redis("PUBSUB CHANNELS room:*", CLIENTS, has_items(CLIENTS)),
        redis("PUBSUB NUMSUB news", CLIENTS.around(), lambda site, reply: reply == [b"news", site.n(CLIENTS)]),
        redis("PUBSUB NUMPAT", CLIENTS.around(), equals(CLIENTS)),
        dialogue("SUBSCRIBE news; UNSUBSCRIBE", CLIENTS.around(), lambda _site, reply: reply == [b"unsubscribe", b"news", 0]),
        dialogue("PSUBSCRIBE user:*; PUNSUBSCRIBE", CLIENTS.around(), lambda _site, reply: reply == [b"punsubscribe", b"user:*", 0]),
        redis("CLIENT LIST", CLIENTS, lambda site, reply: reply.count(b"\n") > site.n(CLIENTS)),
        redis("INFO clients", CLIENTS.around(), lambda _site, reply: b"connected_clients" in reply),
        dialogue("HELLO 2; SELECT 1; PING", CLIENTS.around(), lambda _site, reply: reply == b"PONG"),
    ),
    *needing(surroundings.applications, Case("redis AUTH", APPLICATIONS.around(), log_in, lambda _site, reply: reply == b"PONG")),
]
