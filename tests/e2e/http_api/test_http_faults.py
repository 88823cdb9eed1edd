"""The guarantees of raft-http under concurrency and faults."""

import concurrent.futures
import itertools
import threading

import pytest

from cluster import Cluster, wait_for, words_ok, words_value
from gateway import Gateway, operation, value_of
from injection.interceptor import COMMIT, Interceptor


@pytest.mark.elections
def test_http_lock_has_one_holder(env):
    """Clients of two gateways on two bridges increment a counter under a lock, while the leader is killed. No increment is lost."""
    with Cluster(env, n_members=3) as cluster, cluster.connect() as client:
        gateways = [Gateway(cluster), Gateway(cluster, "second", cluster.add_bridge("other")[1])]
        holders = []

        def repeat(http, method, path, body=None):
            """Each of these requests is idempotent while the client holds the lock."""
            return wait_for(lambda: (reply := http.request(method, path, body)).status == 200 and reply, path)

        def work(http, session, rounds):
            for _ in range(rounds):
                wait_for(lambda: repeat(http, "PUT", f"/v1/kv/lock?acquire={session}").json(), "the lock")
                holders.append(session)
                count = int(repeat(http, "GET", "/v1/kv/counter?raw").body)
                repeat(http, "PUT", "/v1/kv/counter", str(count + 1))
                assert holders == [session]
                holders.clear()
                repeat(http, "PUT", f"/v1/kv/lock?release={session}")

        words_ok(client.ask("put", b"counter", b"0"))
        clients = [(http, http.session(LockDelay="0s")) for http in gateways * 3]
        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            workers = [pool.submit(work, http, session, 8) for http, session in clients]
            wait_for(lambda: int(words_value(client.ask("get", b"counter"))[1]) >= 10, "some increments")
            cluster.members[cluster.wait_leader()].kill()
            for worker in workers:
                worker.result()
        assert value_of(gateways[0].get("counter")) == b"48" and gateways[1].get("lock")["LockIndex"] == 48

        for k in range(10):  # All clients ask at the same moment here.
            replies = [http.send("PUT", f"/v1/kv/race{k}?acquire={session}") for http, session in clients]
            winners = [session for pending, (_, session) in zip(replies, clients) if pending.reply().json()]
            assert winners == [gateways[k % 2].get(f"race{k}")["Session"]]


def test_http_reads_are_of_one_moment(env):
    """While transactions keep moving a key and its flags, every list shows one state."""
    with Cluster(env, n_members=1) as cluster:
        http, writer = Gateway(cluster), Gateway(cluster, "writer")
        for k in range(3):
            assert http.put(f"p/m{k}", b"x" * 200000)  # These values put p/a and p/z on different pages.
        assert http.put("p/a?flags=1", "1") and http.put("q/a?flags=1", "1")
        stop = threading.Event()

        def write():
            for k in itertools.count(2):
                new, old = "az" if k % 2 else "za"
                moves = [move for prefix in "pq" for move in (operation("delete", f"{prefix}/{old}"), operation("set", f"{prefix}/{new}", b"%d" % k, Flags=k))]
                assert writer.txn(*moves).status == 200
                if stop.wait(0.002 * (k % 8)):
                    return

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            writing, seen = pool.submit(write), set()
            try:
                while len(seen) < 100 and not writing.done():
                    for reply in (http.read("p/?recurse"), http.read("q/?recurse")):
                        moved, = (entry for entry in reply.json() if "/m" not in entry["Key"])
                        assert moved["Flags"] == int(value_of(moved))
                        seen.add((moved["Key"], moved["Flags"]))
            finally:
                stop.set()
            writing.result()
        assert {key for key, _ in seen} >= {"q/a", "q/z"}


@pytest.mark.elections
def test_http_blocking_queries_survive_faults(cluster, client):
    """Blocking queries see a deletion that happens after the leader was killed, or while their bridge is down."""
    bridge, path = cluster.add_bridge("other")
    http = Gateway(cluster, socket=path)

    def wait_for_deletion(name):
        assert http.put(f"{name}/a") and http.put(f"{name}/b")
        queries = [f"/v1/kv/{query}index={http.read(query).index}" for query in (f"{name}/a?", f"{name}/?keys&")]
        waiting = [http.send("GET", query) for query in queries]
        for query in queries:
            http.request("GET", f"{query}&wait=1ms")  # The gateway has parked the earlier query when this one returns.
        return waiting

    def expect_deletion(name, waiting):
        assert waiting[0].reply().status == 404 and waiting[1].reply().json() == [f"{name}/b"]

    waiting = wait_for_deletion("election")
    leader = cluster.wait_leader()
    cluster.members[leader].kill()
    cluster.wait_leader(other_than=leader)
    wait_for(lambda: client.ask("delete", b"election/a")[0] != b"ERR", "the deletion")
    expect_deletion("election", waiting)

    for name, end in (("crash", bridge.kill), ("restart", bridge.stop)):
        waiting = wait_for_deletion(name)
        end()
        words_ok(client.ask("delete", f"{name}/a".encode()))
        bridge.start()
        expect_deletion(name, waiting)


@pytest.mark.quick
def test_http_changes_between_read_and_commit(env):
    """A request takes account of what another gateway writes between its reads, or between its reads and its commit."""
    with Cluster(env, n_members=1) as cluster:
        interceptor = Interceptor(cluster)
        http, other = Gateway(cluster, socket=interceptor.path), Gateway(cluster, "other")
        mine, theirs = other.session(LockDelay="0s"), other.session(LockDelay="0s")

        def before_commit(action):
            interceptor.before = (COMMIT, action)

        assert other.put("a")
        interceptor.before = ((b"txn get z", b"txn inspect z"), lambda: other.txn(operation("delete", "a"), operation("set", "z")))
        assert http.txn(operation("get", "a"), operation("get", "z")).status == 409, "the two keys never existed together"

        before_commit(lambda: other.put("cas", "first"))
        assert http.put("cas?cas=0") is False and value_of(other.get("cas")) == b"first"
        before_commit(lambda: other.put(f"taken?acquire={theirs}"))
        assert http.put(f"taken?acquire={mine}") is False
        before_commit(lambda: other.put(f"plain?acquire={theirs}"))
        assert http.put("plain", "1") and other.get("plain")["Session"] == theirs
        before_commit(lambda: other.put(f"set?acquire={theirs}"))
        assert http.txn(operation("set", "set", b"1")).status == 200 and other.get("set")["Session"] == theirs
        before_commit(lambda: other.put("flagged?flags=1"))
        assert http.put("flagged", "1") and other.get("flagged")["Flags"] == 0

        before_commit(lambda: other.put(f"second?acquire={mine}"))
        assert http.put(f"first?acquire={mine}")
        before_commit(lambda: other.request("PUT", f"/v1/session/destroy/{mine}"))
        assert http.txn(operation("check-session", "first", Session=mine), operation("set", "fenced")).status == 409
        assert other.get("fenced") is None and "Session" not in other.get("second")

        brief = other.session(LockDelay="60s", Behavior="delete")
        before_commit(lambda: (other.put(f"delayed?acquire={brief}"), other.request("PUT", f"/v1/session/destroy/{brief}")))
        assert http.put(f"delayed?acquire={theirs}") is False
        before_commit(lambda: other.request("PUT", f"/v1/session/destroy/{theirs}"))
        assert http.request("PUT", f"/v1/kv/late?acquire={theirs}").body.startswith(b"invalid session") and other.get("late") is None


def test_http_trees_change_before_the_commit(env):
    """get-tree and delete-tree include a key that is created after they have read the tree. A plain put reads nothing."""
    with Cluster(env, n_members=1) as cluster:
        interceptor = Interceptor(cluster)
        http, other = Gateway(cluster, socket=interceptor.path), Gateway(cluster, "other")
        assert http.put("t/a") and http.put("once")
        assert sum(b" once" in request for request in interceptor.requests) == 1
        for change in ([operation("set", "t/b")], [operation("delete", "t/a"), operation("set", "t/c")]):
            interceptor.before = (COMMIT, lambda change=change: other.txn(*change))
            results = http.txn(operation("get-tree", "t/"), operation("set", "u")).json()["Results"]
            assert [result["KV"] for result in results[:-1]] == other.read("t/?recurse").json() and interceptor.before is None
        for prefix in ("t/", ""):
            interceptor.before = (COMMIT, lambda: (other.put("t/late"), other.session()))
            assert http.delete(f"{prefix}?recurse") and other.read(f"{prefix}?recurse").status == 404
        assert len(other.request("GET", "/v1/session/list").json()) == 2


@pytest.mark.cluster(n_members=1)
def test_http_advice_suits_its_clients(cluster, client):
    """The bridge's errors advise commands and settings that an HTTP client does not have, so the gateway replaces their texts."""
    interceptor = Interceptor(cluster)
    http = Gateway(cluster, socket=interceptor.path)
    assert http.put("t/first")
    interceptor.before = (COMMIT, lambda: [words_ok(client.ask("put", b"t/%d" % k, b"v" * 2**20)) for k in range(17)])
    reply = http.txn(operation("delete-tree", "t/"))
    assert reply.status == 413 and b"?recurse" in reply.body and b"delete -p" not in reply.body, reply
    for code in (b"no_quorum", b"busy", b"disk_full", b"store_full", b"quota"):
        interceptor.reply = b"ERR %s see 'raftctl health'" % code
        reply = http.txn(operation("set", "a", code))
        assert reply.status == 500 and reply.body.endswith(b"(%s)\n" % code) and b"raftctl" not in reply.body, reply


@pytest.mark.faults
def test_http_unknown_outcomes(env):
    """A write that was executed but not acknowledged is reported as unknown. One that was never sent is reported as not executed."""
    with Cluster(env, n_members=3) as cluster:
        interceptor = Interceptor(cluster)
        http, direct = Gateway(cluster, socket=interceptor.path), Gateway(cluster, "direct")
        session = direct.session()
        for k, interceptor.reply in enumerate((b"", b"ERR unknown it timed out", b"ERR new_code of a later release", b"nonsense")):
            for method, path, body in (("PUT", f"kv/{k}/a?cas=0", None), ("PUT", f"kv/{k}/b?acquire={session}", None),
                                       ("PUT", "txn", [operation("set", f"{k}/c")]), ("DELETE", f"kv/{k}/a?recurse", None)):
                reply = http.request(method, f"/v1/{path}", body)
                assert (reply.status, reply.headers["X-Raft-Outcome"]) == (500, "unknown") and reply.body.startswith(b"outcome unknown"), reply
            assert direct.read(f"{k}/?keys").json() == [f"{k}/b", f"{k}/c"]

        def expect_not_executed(text):
            for method in ("PUT", "GET"):
                reply = direct.request(method, "/v1/kv/never?cas=0")
                assert (reply.status, reply.headers["X-Raft-Outcome"]) == (500, "not-executed") and text in reply.body, reply

        cluster.bridge.stop()
        expect_not_executed(b"cannot connect to raft-bridge")
        followers = [cluster.members[k] for k in cluster.followers(cluster.wait_leader())]
        for follower in followers:
            follower.kill()
        cluster.settings["bridge"]["request_timeout_ms"] = 1500  # Only the requests that must fail get a timeout that a stall can outlast.
        cluster.write_config()
        cluster.bridge.start()
        expect_not_executed(b"no_quorum")
        assert direct.request("GET", "/v1/status/leader").json() == ""
        followers[0].start()
        wait_for(lambda: direct.read("never").status == 404, "the quorum")
