"""get-tree, delete-tree and the recursive delete."""

from cluster import Cluster, words_ok
from gateway import Gateway, operation, value_of


def fill(client, prefix, count, value=b"v"):
    return words_ok(client.ask("txn", *(word for k in range(count) for word in ("put", f"{prefix}{k:04}".encode(), value))))


def test_http_tree_verbs(env):
    """get-tree and delete-tree see the earlier operations of their transaction, and do nothing beyond their limits."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        http = Gateway(cluster)
        session = http.session()
        words_ok(client.ask("put", b".raft-http/meta/u", b"1 0"))  # A dump of 0.6 has such keys, which no transaction may name.
        assert http.put("t/b?flags=2", "b") and http.put(f"t/c?acquire={session}", "c") and http.put("u", "u")

        def results(*operations):
            return [result["KV"] for result in http.txn(*operations).json()["Results"]]

        assert results(operation("get-tree", "")) == http.read("?recurse").json() and results(operation("get-tree", "none")) == []
        found = results(operation("set", "t/a", b"a"), operation("delete", "t/b"), operation("get-tree", "t/"))
        assert [(entry["Key"], value_of(entry)) for entry in found] == [("t/a", b""), ("t/a", b"a"), ("t/c", b"c")]
        assert http.txn(operation("delete-tree", "t/"), operation("get", "t/a")).status == 409 and http.get("t/a")
        assert results(operation("set", "t/x"), operation("delete-tree", "t/"), operation("set", "t/c", b"c"))
        assert http.read("?keys").json() == ["t/c", "u"] and "Session" not in http.get("t/c")
        assert len(results(operation("get-tree", ""), operation("delete-tree", ""), operation("get-tree", ""))) == 2
        assert http.read("?keys").json() == [] and http.renew(session).status == 200

        fill(client, "many/", 1001)
        for k in range(17):
            fill(client, f"large/{k}/", 1, b"v" * 1000000)
        for prefix, count in (("many/", 1001), ("large/", 17)):
            assert http.txn(operation("delete-tree", prefix)).status == 413 and len(http.read(f"{prefix}?keys").json()) == count
            assert http.delete(f"{prefix}?recurse") and http.read(f"{prefix}?keys").status == 404


def test_http_recursive_delete_is_atomic(env):
    """A thousand keys vanish at one revision, also if they are all that the store has."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        http = Gateway(cluster)
        for prefix in ("routes/", ""):
            with cluster.connect() as watcher:
                watcher.send(b"watch routes/ %d\n" % fill(client, "routes/", 1000, b"v" * 500))
                assert http.delete(f"{prefix}?recurse")
                revisions = []
                while len(revisions) < 1000:
                    if (line := watcher.receive())[0] == b"DELETE":
                        revisions.append(line[1])
                assert len(set(revisions)) == 1
