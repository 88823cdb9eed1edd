"""A transaction that writes happens entirely or not at all, through each protocol. An unchanged put leaves a lock its TTL."""

import json

import pytest
from cluster import words_error, words_ok
from gateway import Gateway, operation
from resp import Connection as RedisConnection

pytestmark = pytest.mark.cluster(n_members=1)
MIB = 1 << 20


def put_large(client, count):
    for k in range(count):
        words_ok(client.ask("put", f"big/{k}", b"x" * MIB))


def is_absent(client, *keys):
    return all(client.ask("get", key) == [b"NOT_FOUND"] for key in keys)


def test_line_protocol(client):
    """The error names the operation as the client counts it, although the bridge adds conditions of its own."""
    words_ok(client.ask("txn lease grant l 1h put -l l job 1"))
    put_large(client, 2)
    for prefix in "ab":
        words_ok(client.ask("txn", *(word for k in range(600) for word in ("put", f"{prefix}/{k}", "1"))))
    for operations, code, step in (
        ("expire job 10", "bad_request", 3),
        ("update -t 10 job 2", "bad_request", 3),
        ("put -l l new 1 expire new 10", "bad_request", 4),
        ("get big/0 get big/1", "too_big", 4),
        ("expire big/0 never " * 64, "too_big", 66),
        ("clear a/ clear b/", "too_big", 4),
    ):
        (reply,) = client.ask_lines(*f"txn if from 0 put from 90 {operations} put to 110".split())
        text = words_error(reply, code)
        assert text.startswith(f"step {step}: ") and "no operation was executed" in text, reply
        assert is_absent(client, "from", "to", "new") and client.ask("count a/")[-1] == b"600"
    words_ok(client.ask("txn put job 2 expire job 10 expire missing 10 delete missing clear a/ lease revoke l"))


def test_raftctl(cluster, client):
    """The exit status and the JSON say that the transaction was not done, with a credential and through the bridge."""
    words_ok(client.ask("txn lease grant l 1h put -l l job 1"))
    for options in (), ("--socket", cluster.socket):
        result = cluster.raftctl(*options, "txn", "--json", *"put from 90 expire job 10 put to 110".split())
        assert result.returncode == 4 and json.loads(result.stdout) == {"done": False}, result
        assert b"step 2: the key belongs to a lease" in result.stderr and is_absent(client, "from", "to"), result
        malformed = cluster.raftctl(*options, "txn", "--json", *"put from 90 expire job soon".split())
        assert (malformed.returncode, malformed.stdout) == (2, b"") and b"step 2: usage: expire" in malformed.stderr, malformed


def test_raft_txn(cluster, client):
    """Inside MULTI it is a part of EXEC, which writes nothing either."""
    put_large(client, 2)
    command = "RAFT.TXN PUT from 90 GET big/0 GET big/1 PUT to 110".split()
    with RedisConnection(cluster.socket) as redis:
        assert redis.ask(*command).content.startswith(b"LIMIT nothing was written") and is_absent(client, "from", "to")
        for words in ["MULTI"], command:
            redis.ask(*words)
        assert redis.ask("EXEC").content.startswith(b"LIMIT nothing was written") and is_absent(client, "from", "to")


def test_http(cluster, client):
    """An operation that fails, or values that are too large together, leave all keys as they were."""
    http = Gateway(cluster)
    put_large(client, 65)
    for status, operations in (
        (409, [operation("get", "missing")]),
        (409, [operation("lock", "k", Session="00000000-0000-0000-0000-000000000000")]),
        (409, [operation("lock", "k")]),
        (409, [operation("lock", "other", Session=http.session()), operation("lock", "k")]),
        (413, [operation("delete", f"big/{k}") for k in range(65)]),
        (413, [operation("delete-tree", "big/")]),
    ):
        reply = http.txn(operation("set", "from", b"90"), *operations, operation("set", "to", b"110"))
        assert reply.status == status and is_absent(client, "from", "to") and client.ask("count big/")[-1] == b"65", reply.body


def test_an_unchanged_put_keeps_the_ttl_of_a_lock(cluster, client):
    """The lock keeps its token and its TTL, so a holder that hangs still loses it. A key that nobody holds loses its TTL."""
    http = Gateway(cluster)
    writes = [
        lambda key, revision: client.ask("update", key, "same")[0] == b"OK",
        lambda key, revision: client.ask("txn", "update", key, "same", "put", "other", "1")[0] == b"OK",
        lambda key, revision: http.put(key, "same"),
        lambda key, revision: http.put(f"{key}?cas={revision}", "same"),
        lambda key, revision: http.txn(operation("set", key, b"same"), operation("set", "other", b"2")).status == 200,
        lambda key, revision: http.txn(operation("cas", key, b"same", Index=revision)).status == 200,
    ]
    with cluster.connect() as holder:
        token = int(holder.ask("hold -t 1h lock same")[1])
        for number, write in enumerate(writes):
            assert write("lock", token)
            _, revision, left = client.ask("ttl lock")
            assert int(revision) == token and left != b"never", number
            assert write("plain", int(client.ask("put -t 1h plain same")[1])) and client.ask("ttl plain")[2] == b"never", number
        assert client.ask("hold lock rival")[0] == b"HELD"
