"""No write of any protocol ends somebody else's lock by accident. docs/guides/locks.md has the rule."""

import pytest
from cluster import words_ok
from shown_output import expect_shown
from store_clients.protocol_clients import Http, Line, Redis, Rejected

pytestmark = pytest.mark.cluster(n_members=1)

LOCKS = HELD, LEASED, SESSION, ANCHOR = "locks/held", "locks/leased", "locks/session", "locks/owner"


@pytest.fixture
def holders(client, gateway):
    """The folder locks/ has a lock of each kind, an anchor and a plain key. Returns the word that names each holder."""
    session = gateway.session(LockDelay="60s")
    words_ok(client.ask("lease", "grant", ANCHOR, "1h"))
    words_ok(client.ask("lease", "lock", ANCHOR, LEASED, "7"))
    words_ok(client.ask("hold", HELD, "7"))
    assert gateway.put(f"{SESSION}?acquire={session}", "7")
    words_ok(client.ask("put", "locks/plain", "x"))
    return {HELD: "held by 7,", LEASED: f"lease {ANCHOR},", SESSION: f"session {session},", ANCHOR: "anchor of a lease"}


@pytest.fixture
def line(cluster):
    with Line(cluster.socket) as connection:
        yield connection


@pytest.fixture
def redis(cluster):
    with Redis(cluster.socket) as connection:
        yield connection


def tokens(line):
    return [line.revision(key) for key in LOCKS]


def rejection(call, request, key):
    with pytest.raises(Rejected) as raised:
        call(*request.replace("KEY", key).split())
    return str(raised.value)


def test_line_and_redis(holders, line, redis):
    """Each write is rejected as a whole, and its error names the holder and a request that breaks the lock."""
    before = tokens(line)
    line.call("lease grant other 1h")
    for key, holder in holders.items():
        for request in "put KEY v", "delete KEY", "put -t 1h KEY v", "put -l other KEY v", "txn put locks/plain v delete KEY":
            error = rejection(line.call, request, key)
            assert error.startswith(f"ERR locked {key} ") and holder in error, error
        for request in ("SET KEY v", "SET KEY v XX", "SETEX KEY 9 v", "GETDEL KEY", "DEL locks/plain KEY", "UNLINK KEY", "MSET locks/plain v KEY v",
                        "RENAME locks/plain KEY", "COPY locks/plain KEY REPLACE", "RAFT.TXN DELETE KEY"):
            error = rejection(redis.call, request, key)
            assert error.startswith(f"LOCKED {key} ") and holder in error, error
        assert redis.call("SET", key, "v", "NX") is None
    for request in "INCR KEY", "APPEND KEY v", "EXPIRE KEY 1", "GETEX KEY EX 1", "RENAME KEY moved":
        assert rejection(redis.call, request, HELD).startswith("LOCKED ")
    assert redis.call("MULTI") == b"OK" and redis.call("SET", "locks/plain", "v") == redis.call("DEL", LEASED) == b"QUEUED"
    assert rejection(redis.call, "EXEC", "").startswith(f"LOCKED {LEASED} ")
    assert tokens(line) == before and line.get("locks/plain") == b"x"

    for key in LOCKS:
        call, request = (line.call, "delete KEY") if key in (HELD, SESSION) else (redis.call, "DEL KEY")
        call(*rejection(call, request, key).partition("run: ")[2].split())
        assert line.get(key) is None


def test_the_manuals_example(client, line):
    """The error is the one that the manual shows."""
    words_ok(client.ask("hold", "locks/report", "host7"))
    expect_shown("lock-protected", rejection(line.call, "delete KEY", "locks/report"))


def test_deletions_by_prefix(cluster, holders, line, gateway):
    """They spare locks and anchors, and say so. Over HTTP, a session's lock is deleted as in Consul."""
    before = tokens(line)
    dry_run = cluster.raftctl("delete", "-p", "--dry-run", "locks/")
    assert dry_run.stdout == b"locks/plain\n" and b"spares locks and leases: 4." in dry_run.stderr
    assert line.call("delete -p locks/")[2:] == [b"1", b"spared", b"4"]
    assert line.call("txn clear locks/")[2:] == [b"spared", b"4"]
    result = cluster.raftctl("delete", "-p", "--yes", "")
    assert result.returncode == 0 and b"spares locks and leases: 5." in result.stderr
    assert tokens(line) == before

    for n_keys in 1, 1001:  # The larger tree is deleted in batches.
        line.call("txn", *(word for k in range(n_keys) for word in ("put", f"locks/{k}", "x")))
        assert gateway.delete("locks/?recurse")
        assert cluster.raftctl("scan", "-k", "locks/").stdout.decode().split() == [HELD, LEASED, ANCHOR]


def test_http(holders, line, gateway):
    """The locks of other protocols are protected, unless the client names the key's index."""
    before = tokens(line)
    for method, key in ("PUT", HELD), ("PUT", ANCHOR), ("DELETE", HELD), ("DELETE", LEASED), ("DELETE", ANCHOR):
        reply = gateway.request(method, f"/v1/kv/{key}", b"v")
        assert reply.status == 409 and f"index {line.revision(key)} ".encode() in reply.body, reply.body
    reply = gateway.txn(*({"KV": {"Verb": verb, "Key": HELD}} for verb in ("get", "delete")))
    assert reply.status == 409 and "held by 7," in reply.json()["Errors"][0]["What"]
    assert gateway.txn({"KV": {"Verb": "delete", "Key": HELD}}, {"KV": {"Verb": "cas", "Key": HELD, "Index": 0}}).status == 409
    reply = gateway.txn({"KV": {"Verb": "get", "Key": HELD}}, {"KV": {"Verb": "delete-tree", "Key": "locks/h"}})
    assert reply.status == 200 and gateway.put(HELD, "7") and tokens(line) == before

    Http(gateway).put(LEASED, "kept under its lease")
    assert rejection(line.call, "delete KEY", LEASED).startswith("ERR locked ")
    assert gateway.delete(SESSION) and gateway.delete(f"{HELD}?cas={before[0]}")
    assert line.get(SESSION) is line.get(HELD) is None


def test_the_holders_own_writes(cluster, holders, client, line):
    """A write under the lock's lease keeps the lock, and the connection that holds a key may delete it."""
    line.call("put -l", ANCHOR, LEASED, "8")
    result = cluster.raftctl("put", LEASED, "9")
    assert result.returncode > 1 and holders[LEASED].encode() in result.stderr and line.get(LEASED) == b"8"
    assert b"run: raftctl txn if " in result.stderr
    line.call("txn owned", LEASED, ANCHOR, "delete", LEASED)
    words_ok(client.ask("delete", HELD))
    assert line.get(LEASED) is line.get(HELD) is None
