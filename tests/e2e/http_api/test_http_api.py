"""The endpoints of raft-http."""

import json
import select
import socket

import pytest
from cluster import Cluster, wait_for, words_ok, words_value
from gateway import RESERVED, Gateway, operation, reserved_keys, value_of

NO_SESSION = "00000000-0000-0000-0000-000000000000"


def check_renewal(gateway, client, session):
    def left_ms():
        return int(client.ask("lease", "ttl", f"{RESERVED}session/{session}".encode())[2])

    assert left_ms() > 15 * 60000, "a session lasts twice its TTL"
    wait_for(lambda: left_ms() < 20 * 60000 - 500, "the lease to age", interval=0.1)
    wait_for(lambda: gateway.renew(session).status == 200 and left_ms() > 20 * 60000 - 500, "a renewal to restart the lease")


@pytest.mark.quick
def test_http_keys(env):
    """Put, get, raw, flags, cas and delete work on the keys and values that the line protocol sees."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        http = Gateway(cluster)
        missing = http.read("a")
        assert (missing.status, missing.body, missing.headers["X-Consul-LastContact"]) == (404, b"", "0") and missing.index > 0
        value = bytes(range(256))
        assert http.put("-t%20%22+%C3%A4", value) is True
        revision, stored = words_value(client.ask("get", '-t "+ä'.encode()))
        reply = http.read("-t%20%22+%C3%A4?consistent=&dc=dc1")
        assert stored == value == value_of(reply.json()[0]) and reply.index == revision
        assert reply.json()[0] | {"Value": 0} == {"Key": '-t "+ä', "Value": 0, "Flags": 0, "LockIndex": 0, "CreateIndex": revision, "ModifyIndex": revision}
        assert reserved_keys(client) == []

        revision = words_ok(client.ask("put", "-t", "1h", b"a", b"from nc"))
        assert http.read("a?raw").body == b"from nc"
        assert http.put("a", "from nc") and client.ask("ttl", b"a") == [b"TTL", b"%d" % revision, b"never"]
        assert [http.put(f"a?cas={index}", "2") for index in (0, revision + 1, revision, revision)] == [False, False, True, False]
        assert http.put("b?cas=5") is False and http.put("b?cas=0") is True and http.get("b")["Value"] is None

        assert http.put(f"a?flags={2**64 - 1}", "2") and http.get("a")["Flags"] == 2**64 - 1
        words_ok(client.ask("put", b"a", b"3"))
        assert http.get("a")["Flags"] == 0 == http.get("a?recurse")["Flags"]
        assert http.put("a?flags=7", "3") and http.get("a?recurse")["Flags"] == 7
        assert http.delete("a?cas=1") is False and http.delete(f"a?cas={http.get('a')['ModifyIndex']}") is True
        assert http.get("a") is None and http.delete("a") is True and http.delete("a?cas=1") is True
        assert reserved_keys(client) == []

        for method, path, status in (("GET", "kv/", 400), ("PUT", "kv/a?cas=x", 400), ("PUT", "kv/a%zz", 400), ("GET", "kv/a?wait=5", 400),
                                     ("PUT", f"kv/a?cas=0&acquire={NO_SESSION}", 400), ("DELETE", "kv/b?cas=1&recurse", 400), ("POST", "kv/a", 405),
                                     ("PUT", f"kv/{RESERVED}lock/a", 403), ("DELETE", f"kv/{RESERVED}?recurse", 403), ("GET", "session/info/x", 400),
                                     ("GET", "catalog/services", 501), ("PUT", "agent/service/register", 501)):
            reply = http.request(method, f"/v1/{path}")
            assert reply.status == status and reply.body and reply.headers["X-Raft-Outcome"] == "not-executed", (path, reply)
        assert http.get("a") is None and http.get("b")
        assert http.request("HEAD", "/v1/kv/b").status == http.request("PATCH", "/v1/kv/b").status == 405
        assert "b" in http.request("GET", "/v1/kv?keys").json()
        assert http.request("GET", "/v1/agent/self").json()["Config"]["NodeName"] == socket.gethostname()
        assert http.request("GET", "/v1/status/leader").json() == f"127.0.0.1:{http.port}"


@pytest.mark.quick
def test_http_lists(env):
    """recurse, keys and recursive deletes cover lists of many pages, and neither show nor delete the reserved keys."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        http = Gateway(cluster)
        assert http.read("?keys").json() == [] and http.read("?recurse").status == http.read("a?keys").status == 404
        session = http.session()
        names = [f"big/{k:03}" + "x" * 900 for k in range(384)]
        for at in range(0, len(names), 128):
            assert http.txn(*(operation("set", name, b"v" * 1000, Flags=at + k + 1) for k, name in enumerate(names[at:at + 128]))).status == 200
        assert http.put(f"{names[-1]}?flags=384&acquire={session}", b"v" * 1000)
        for key in ("a", "a/b", "a/c/d", "a/c/e", "z" * 1024):
            assert http.put(key, key)
        entries = http.read("big/?recurse=1").json()
        assert [(entry["Key"], entry["Flags"], value_of(entry)) for entry in entries] == [(name, k + 1, b"v" * 1000) for k, name in enumerate(names)]
        assert [entry.get("Session") for entry in entries] == [None] * 383 + [session]
        assert http.read("?keys&separator=/").json() == ["a", "a/", "big/", "z" * 1024]
        assert http.read("a/?keys&separator=%2F").json() == ["a/b", "a/c/"]
        assert len(http.read("?recurse").json()) == len(http.read("?keys").json()) == 389
        assert http.delete("a/?recurse") and http.read("a?keys").json() == ["a"]
        assert http.delete("?recurse") and http.read("?keys").json() == []
        assert reserved_keys(client) == [f"session/{session}"]


@pytest.mark.quick
def test_http_transactions(env):
    """A transaction applies all its operations at one revision or none, and its checks see its earlier writes."""
    with Cluster(env, n_members=1) as cluster:
        http = Gateway(cluster)
        session = http.session()
        reply = http.txn(operation("set", "a", b"1", Flags=2**64 - 1), operation("get", "a"), operation("lock", "l", Session=session),
                         operation("check-session", "l", Session=session), operation("check-not-exists", "z"), operation("delete", "z"))
        results = [result["KV"] for result in reply.json()["Results"]]
        index = http.get("a")["ModifyIndex"]
        assert [(entry["Key"], value_of(entry), entry["ModifyIndex"]) for entry in results] == [
            ("a", b"", index), ("a", b"1", index), ("l", b"", index), ("l", b"", index)]
        assert results[1] == http.get("a") and results[1]["Flags"] == 2**64 - 1 and http.get("l")["Session"] == session

        reply = http.txn(operation("set", "b", b"1"), operation("cas", "a", Index=1), operation("check-index", "a", Index=index), operation("get", "z"),
                         operation("check-session", "l", Session=NO_SESSION), operation("delete-cas", "a", Index=1), operation("unlock", "a", Session=session))
        assert reply.status == 409 and [error["OpIndex"] for error in reply.json()["Errors"]] == [1, 3, 4, 5, 6] and http.get("b") is None
        assert http.txn(operation("cas", "a", b"2", Index=index), operation("unlock", "l", Session=session)).status == 200
        assert value_of(http.get("a")) == b"2" and "Session" not in http.get("l")
        assert http.txn(operation("check-session", "l", Session=session), operation("delete", "a")).status == 409 and http.get("a")
        assert http.txn().json()["Results"] == []
        for wrong in (operation("rename", "a"), {"Node": {"Verb": "get"}}, {"KV": {"Verb": "set", "Key": "a", "Value": "?"}}):
            assert http.txn(operation("delete", "a"), wrong).status == 400 and http.get("a")


@pytest.mark.quick
def test_http_sessions_and_locks(env):
    """Any gateway serves any session, also after a kill. A renewal extends all locks, and destroying a session starts the lock-delay."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        first, second = Gateway(cluster), Gateway(cluster, "second", cluster.add_bridge("other")[1])
        mine, other = first.session(name="mine", lockdelay="60.0s", behavior="delete", checks=[]), second.session(LockDelay="0s")
        assert first.put(f"a?acquire={mine}&flags=3", "1") and first.put(f"b?acquire={mine}") and first.put(f"c?acquire={other}", "kept")
        held = first.get("a")
        first.process.kill()
        assert second.get("a") == held and (held["Session"], held["LockIndex"], held["Flags"]) == (mine, 1, 3)
        assert second.put(f"a?acquire={other}") is False and second.put(f"a?release={other}") is False
        assert second.put(f"a?acquire={mine}&flags=3", "1") and second.get("a") == held
        assert second.put("a", "2") and second.get("a")["Session"] == mine
        invalid = second.request("PUT", f"/v1/kv/d?acquire={NO_SESSION}")
        assert invalid.status == 500 and invalid.body.startswith(b"invalid session")

        check_renewal(second, client, mine)
        renewed, = second.renew(mine).json()
        assert (renewed["ID"], renewed["Name"], renewed["TTL"], renewed["LockDelay"], renewed["Behavior"]) == (mine, "mine", "10m", 60 * 10**9, "delete")
        assert second.request("GET", f"/v1/session/info/{mine}").json() == [renewed]
        assert {session["ID"] for session in second.request("GET", "/v1/session/list").json()} == {mine, other}
        assert second.request("GET", "/v1/session/node/elsewhere").json() == []

        assert second.put(f"b?release={mine}") and client.ask("ttl", b"b")[2] == b"never"
        assert second.put(f"b?acquire={other}") and second.get("b")["LockIndex"] == 2
        assert second.request("PUT", f"/v1/session/destroy/{mine}").json() is True
        assert client.ask("get", b"a") == [b"NOT_FOUND"] and second.get("b")["Session"] == other
        assert second.put(f"a?acquire={other}") is False
        assert second.request("PUT", f"/v1/session/renew/{mine}").status == 404
        assert second.request("GET", f"/v1/session/info/{mine}").json() == [] and second.request("PUT", f"/v1/session/destroy/{mine}").json()

        before = second.get("c")
        assert second.request("PUT", f"/v1/session/destroy/{other}").json()
        after = second.get("c")
        assert "Session" not in after and value_of(after) == b"kept" and after["ModifyIndex"] > before["ModifyIndex"]
        last = second.session(Behavior="delete")
        assert second.put(f"c?acquire={last}")
        words_ok(client.ask("cas", b"c", second.get("c")["ModifyIndex"], b"from nc"))
        assert second.request("PUT", f"/v1/session/renew/{last}").status == 200
        assert "Session" not in second.get("c") and client.ask("ttl", b"c")[2] == b"never", "another protocol's cas ends the lock"

        for body, status, text in (({"TTL": "9s"}, 500, b"Invalid Session TTL"), ({"TTL": "15s", "Checks": ["web"]}, 400, b"checks")):
            reply = second.request("PUT", "/v1/session/create", json.dumps(body))
            assert reply.status == status and text in reply.body, reply


def test_http_session_expiry(env):
    """When a session expires, its keys are released or deleted, blocking queries return, and the lock-delay runs and ends."""
    sockets = {"reader": {"prefix": "*", "access": "read", "path": "{dir}/reader.sock"}}
    with Cluster(env, n_members=1, sockets=sockets) as cluster, cluster.connect() as client:
        http, reader = Gateway(cluster), Gateway(cluster, "reader", f"{cluster.dir}/reader.sock")
        ttl = "10s"  # Nothing can shorten a lease, so the test waits for its end.
        releases, deletes = http.session(TTL=ttl, LockDelay="60s"), http.session(TTL=ttl, Behavior="delete", LockDelay="1s")
        unwatched, next_holder = http.session(TTL=ttl), http.session()
        assert http.put(f"r/a?acquire={releases}&flags=5", "kept") and http.put(f"d/a?acquire={deletes}") and http.put(f"u?acquire={unwatched}")
        index = reader.read("u").index
        paths = ("/v1/kv/r/a?", "/v1/kv/r/?recurse&", "/v1/kv/d/a?", f"/v1/session/info/{releases}?")
        before = [http.request("GET", path).index for path in paths]
        waiting = [http.send("GET", f"{path}index={index}") for path, index in zip(paths, before)]
        assert http.get("u") and not select.select(waiting, [], [], 0.2)[0]
        replies = [pending.reply() for pending in waiting]
        assert all(reply.index > index for reply, index in zip(replies, before))
        released, = replies[0].json()
        assert replies[1].json() == [released] and "Session" not in released and (value_of(released), released["Flags"]) == (b"kept", 5)
        assert replies[2].status == 404 and client.ask("get", b"d/a") == [b"NOT_FOUND"] and replies[3].json() == []
        assert http.put(f"r/a?acquire={next_holder}") is False
        wait_for(lambda: http.put(f"d/a?acquire={next_holder}"), "the lock-delay to end", interval=0.1)

        wait_for(lambda: "Session" not in http.get("u"), "the lock to expire")
        reply = reader.read(f"u?index={index}")
        assert "Session" not in reply.json()[0] and reply.index > index, "a read-only gateway sees the release too"
        assert reader.request("PUT", "/v1/kv/u").status == 403


@pytest.mark.quick
@pytest.mark.cluster(n_members=1)
def test_http_blocking_queries(cluster, client, gateway):
    """A blocking query returns after a change of its keys, also one made before it began, and otherwise at its timeout with the same index."""
    waiting = [gateway.send("GET", f"/v1/kv/{path}index={gateway.read(path).index}") for path in ("key?", "key?keys&")]
    assert not select.select(waiting, [], [], 0.2)[0], "queries also wait on a store that has never been written"
    assert gateway.put("key", "1") and gateway.put("dir/a") and gateway.put("dir/b")
    assert [pending.reply().status for pending in waiting] == [200, 200]
    paths = ("key?", "missing?", "dir/?recurse&", "dir/?keys&")
    before = [gateway.read(path).index for path in paths]
    waiting = [gateway.send("GET", f"/v1/kv/{path}index={index}") for path, index in zip(paths, before) for _ in range(2)]
    assert gateway.put("key2") and gateway.put("missing/a") and gateway.put("dir") and gateway.put("key", "1") and gateway.session()
    assert [gateway.read(f"{path}index={index}&wait=100.5ms").index for path, index in zip(paths, before)] == before
    assert not select.select(waiting, [], [], 0)[0]
    assert gateway.delete("key") and gateway.put("missing")
    words_ok(client.ask("delete", b"dir/a"))
    replies = [pending.reply() for pending in waiting][::2]
    assert [reply.status for reply in replies] == [404, 200, 200, 200] and replies[3].json() == ["dir/b"]
    assert all(reply.index > index for reply, index in zip(replies, before))

    fresh = Gateway(cluster, "fresh")  # It has no watch that saw the changes.
    assert all(fresh.read(f"{path}index={index}").index > index for path, index in zip(paths, before))
    assert gateway.read(f"dir/?recurse&index={2**60}").index < 2**60, "an index from before a restore is corrected at once"

    pending = gateway.send("GET", f"/v1/kv/missing?index={gateway.read('missing').index}")
    assert gateway.get("missing")
    gateway.process.stop()
    assert pending.reply().status == 200, "a stopping gateway answers its queries"


def test_http_application_socket(env):
    """On an application's socket, keys, sessions and locks stay within its prefix."""
    with Cluster(env, n_members=1, sockets={"app": {"prefix": "app/", "path": "{dir}/app.sock"}}) as cluster, cluster.connect() as client:
        http = Gateway(cluster, socket=f"{cluster.dir}/app.sock")
        words_ok(client.ask("put", b"outside", b"1"))
        session = http.session()
        pending = http.send("GET", f"/v1/kv/?recurse&index={http.read('?recurse').index}")
        assert http.put(f"a?acquire={session}", "1")
        assert [(entry["Key"], entry["Session"]) for entry in pending.reply().json()] == [("a", session)]
        assert words_value(client.ask("get", b"app/a"))[1] == b"1" and reserved_keys(client) == []
        assert http.delete("?recurse") and client.ask("get", b"outside")[0] == b"VALUE"
        assert http.request("GET", "/v1/status/leader").json()


def test_http_names_as_clients_send_them(env):
    """Datacenters, doubled slashes, malformed session IDs and misspelt fields never read or change the wrong key."""
    with Cluster(env, n_members=1) as cluster:
        http, named = Gateway(cluster), Gateway(cluster, "named", options=["--datacenter", "west"])
        assert [each.request("GET", "/v1/agent/self").json()["Config"]["Datacenter"] for each in (http, named)] == ["dc1", "west"]
        assert http.put("a/b%20c?dc=dc1") and http.put("a/b%20c?dc=DC1") and named.put("a/b%20c?dc=") and named.put("a/b%20c?dc=west", "clean")
        for gateway, own, other in (http, b"dc=dc1", "staging"), (http, b"dc=dc1", "dc1%00"), (named, b"dc=west", "dc1"):
            for method, path in (("PUT", "kv/a/b%20c"), ("DELETE", "kv/a/b%20c"), ("GET", "kv/a/b%20c"), ("PUT", "txn"), ("PUT", "session/create"),
                                 ("PUT", "agent/service/deregister/web")):
                reply = gateway.request(method, f"/v1/{path}?dc={other}")
                assert reply.status == 500 and own in reply.body, (path, reply)

        for path, clean in (("/v1/kv//a///b%20c?raw", "/v1/kv/a/b%20c?raw"), ("/v1/kv//?recurse", "/v1/kv/?recurse"), ("//v1/kv/a", "/v1/kv/a")):
            reply = http.request("GET", path)
            assert (reply.status, reply.headers["Location"]) == (301, clean)
        assert http.read("a//b").status == 404 and http.request("PUT", "//v1/kv/a").status == 400
        assert http.put("a//b%20c", "literal") and http.read("a//b%20c?raw").body == b"literal" and http.read("a//?keys").json() == ["a//b c"]
        assert http.delete("a//b%20c") and http.delete("/?recurse")

        assert http.request("PUT", f"/v1/session/renew/{'1' * 36}").status == 404 and http.request("GET", f"/v1/session/info/{'1' * 36}").json() == []
        for wrong, name in ((operation("set", "a/b c", Val="YQ=="), b'"Val"'), (operation("set", "a/b c") | {"Value": "YQ=="}, b'"Value"'),
                            (operation("set", "a/b c", Namespace="other"), b"namespaces")):
            reply = http.txn(wrong)
            assert reply.status == 400 and name in reply.body, reply
        read = operation("get-or-empty", "a/b c", Namespace="") | {"Node": None}
        found, missing = (result["KV"] for result in http.txn(read, operation("delete", "a/b c"), read).json()["Results"])
        assert value_of(found) == b"clean" and (missing["Key"], missing["Value"], missing["ModifyIndex"]) == ("a/b c", None, 0)
