"""get-tree, delete-tree and the recursive delete."""

import pytest
from cluster import words_ok
from gateway import operation, value_of


def fill(client, prefix, count, value=b"v"):
    return words_ok(client.ask("txn", *(word for k in range(count) for word in ("put", f"{prefix}{k:04}".encode(), value))))


@pytest.mark.cluster(n_members=1)
def test_http_tree_verbs(client, gateway):
    """get-tree and delete-tree see the earlier operations of their transaction, and do nothing beyond their limits."""
    session = gateway.session()
    words_ok(client.ask("put", b".raft-http/meta/u", b"1 0"))  # A dump of 0.6 has such keys, which no transaction may name.
    assert gateway.put("t/b?flags=2", "b") and gateway.put(f"t/c?acquire={session}", "c") and gateway.put("u", "u")

    def results(*operations):
        return [result["KV"] for result in gateway.txn(*operations).json()["Results"]]

    assert results(operation("get-tree", "")) == gateway.read("?recurse").json() and results(operation("get-tree", "none")) == []
    found = results(operation("set", "t/a", b"a"), operation("delete", "t/b"), operation("get-tree", "t/"))
    assert [(entry["Key"], value_of(entry)) for entry in found] == [("t/a", b""), ("t/a", b"a"), ("t/c", b"c")]
    assert gateway.txn(operation("delete-tree", "t/"), operation("get", "t/a")).status == 409 and gateway.get("t/a")
    assert results(operation("set", "t/x"), operation("delete-tree", "t/"), operation("set", "t/c", b"c"))
    assert gateway.read("?keys").json() == ["t/c", "u"] and "Session" not in gateway.get("t/c")
    assert len(results(operation("get-tree", ""), operation("delete-tree", ""), operation("get-tree", ""))) == 2
    assert gateway.read("?keys").json() == [] and gateway.renew(session).status == 200

    fill(client, "many/", 1001)
    for k in range(17):
        fill(client, f"large/{k}/", 1, b"v" * 1000000)
    for prefix, count in (("many/", 1001), ("large/", 17)):
        assert gateway.txn(operation("delete-tree", prefix)).status == 413 and len(gateway.read(f"{prefix}?keys").json()) == count
        assert gateway.delete(f"{prefix}?recurse") and gateway.read(f"{prefix}?keys").status == 404


@pytest.mark.cluster(n_members=1)
def test_http_recursive_delete_is_atomic(cluster, client, gateway):
    """A thousand keys vanish at one revision, also if they are all that the store has."""
    for prefix in ("routes/", ""):
        with cluster.connect() as watcher:
            watcher.send(b"watch routes/ %d\n" % fill(client, "routes/", 1000, b"v" * 500))
            assert gateway.delete(f"{prefix}?recurse")
            revisions = []
            while len(revisions) < 1000:
                if (line := watcher.receive())[0] == b"DELETE":
                    revisions.append(line[1])
            assert len(set(revisions)) == 1
