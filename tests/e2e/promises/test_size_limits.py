"""A Redis request that exceeds a size limit writes nothing, and its error says so. Only a plain DEL takes effect in part."""

import pytest
from store_clients.protocol_clients import Redis, Rejected

pytestmark = [pytest.mark.cluster(n_members=1), pytest.mark.quick]
MIB = 1 << 20
RESULTS = [f"result:{k}" for k in range(300)]
LARGE = [f"large:{k}" for k in range(70)]
NAMES = [f"name:{k:01000}" for k in range(300)]
# The bridge or the store finds each of these to be too large as a whole.
OVERSIZED = {
    "MGET and DEL": [["MGET", *RESULTS], ["DEL", *RESULTS]],
    "pairs of GET and DEL": [[command, key] for key in RESULTS for command in ("GET", "DEL")],
    "old values": [["DEL", *LARGE]],
    "APPEND": [["APPEND", LARGE[0], "x"]],
    "SETRANGE": [["SETRANGE", "new", MIB, "x"]],
    "KEYS": [["KEYS", "name:*"]],
    "the size of the entry": 1100 * [["SET", "new", 1000 * "x"]],
    "the size of the queue": 2200 * [["SET", "new", 1000 * "x"]],
    "the number of commands": 5000 * [["SET", "new", 1]],
    "the number of keys": 14 * [["DEL", *RESULTS]],
}
# One argument of each of these is too large, so a pipeline without a transaction would not help.
LONG_ARGUMENTS = {
    "a value": [["SET", "new", (MIB + 1) * "x"]],
    "a key": [["SET", 1025 * "k", 1]],
    "a channel": [["PUBLISH", 4097 * "c", 1]],
}


@pytest.fixture
def redis(cluster):
    with Redis(cluster.socket) as connection:
        connection.pipeline(*(["SETRANGE", key, MIB - 1, "x"] for key in LARGE))
        yield connection


def test_exec(redis):
    """The other commands of an EXEC run after a failure that Redis has too, but not beside a command that exceeds a limit."""
    redis.pipeline(*(["SET", key, 5000 * "x"] for key in RESULTS), *(["SET", key, 1] for key in NAMES))
    n_keys = redis.call("DBSIZE")
    for name, commands in {**OVERSIZED, **LONG_ARGUMENTS}.items():
        replies = redis.pipeline(["MULTI"], ["SET", "first", 1], *commands, ["SET", "last", 1], ["EXEC"])
        assert replies[-1].kind == b"-" and redis.call("DBSIZE") == n_keys, name
        error = next(reply.content.decode() for reply in replies if reply.kind == b"-")
        assert error.startswith("LIMIT") and "nothing was written" in error.lower(), name
        assert ("pipeline without a transaction" in error) == (name in OVERSIZED), name
    assert all(reply.content == b"OK" for reply in redis.pipeline(*OVERSIZED["the number of commands"]))

    failing = ["SET", LARGE[0], 1, "NX"], ["INCR", LARGE[0]], ["EXPIRE", "new", "soon"], ["SCAN", 0, "COUNT", 1000], ["SET", "last", 1]
    assert [reply.kind for reply in redis.pipeline(["MULTI"], *failing, ["EXEC"])[-1].content] == [b"$", b"-", b"-", b"*", b"+"]
    assert redis.pipeline(["MULTI"], ["GET", ""], ["SCAN", 12345], ["DEL", "last"], ["EXEC"])[-1].content[-1].number() == 1
    gets = ["GET", LARGE[0]], ["GET", LARGE[1]]
    assert [len(reply.content) for reply in redis.pipeline(["MULTI"], *gets, ["EXEC"])[-1].content] == [MIB, MIB]
    first, second, _ = redis.pipeline(["MULTI"], *gets, ["TTL", LARGE[0]], ["EXEC"])[-1].content
    assert len(first.content) == MIB and b"pipeline without a transaction" in second.content


def test_mset_and_del(redis):
    """An MSET of too many old bytes replaces no value, whereas a repeated DEL removes them all."""
    with pytest.raises(Rejected, match="LIMIT nothing was written"):
        redis.call("MSET", *(word for key in LARGE for word in (key, "small")))
    assert {reply.number() for reply in redis.pipeline(*(["STRLEN", key] for key in LARGE))} == {MIB}
    with pytest.raises(Rejected, match="LIMIT 6 of 70 keys were skipped"):
        redis.call("DEL", *LARGE)
    assert (redis.call("DEL", *LARGE), redis.call("DBSIZE")) == (b"6", b"0")
