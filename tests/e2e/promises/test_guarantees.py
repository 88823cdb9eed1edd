"""Checks promises of docs/reference/guarantees.md through the line protocol, Redis and HTTP."""

import contextlib
import time

import manual
import pytest
from cluster import Cluster, wait_for
from gateway import Gateway, operation
from kvclient import ask_all
from store_clients.protocol_clients import Http, Line, Redis, Rejected
from scrape import Metrics


@contextlib.contextmanager
def all_protocols(cluster):
    with Line(cluster.socket) as line, Redis(cluster.socket) as redis:
        yield {"line": line, "redis": redis, "http": Http(Gateway(cluster))}


@pytest.mark.elections
@pytest.mark.quick
def test_transactions_are_atomic_and_durable(env):
    """A transaction writes nothing, or everything at one revision. Acknowledged writes survive a crash of all members and the leader's loss."""
    with Cluster(env, n_members=3) as cluster, all_protocols(cluster) as clients:
        line = clients["line"]
        line.put("guard", "1")
        token = line.revision("guard")
        for name, client in clients.items():
            assert not client.put_fenced("guard", token - 1, ["rejected"])
            assert client.put_fenced("guard", token, [f"{name}/a", f"{name}/b"])
            client.put(name, "plain")
        leader = cluster.wait_leader()
        for member in cluster.members.values():
            member.kill()
        for k in set(cluster.ids) - {leader}:
            cluster.members[k].start()
        for name in clients:
            assert line.revision(f"{name}/a") == line.revision(f"{name}/b")
            assert line.get(name) == b"plain"
        assert line.get("rejected") is None


LINE_REQUESTS = ["get k", "scan k", "count k", "ttl k", "inspect k", "txn get k", "lease ttl k", "put w 1", "delete w", "txn put w 1", "hold h 1"]
REDIS_REQUESTS = ["GET k", "MGET k w", "EXISTS k", "TTL k", "STRLEN k", "KEYS *", "SCAN 0", "DBSIZE", "RAFT.GET k", "RAFT.HELD k 1", "SET w 1", "DEL w",
                  "INCR w", "PUBLISH news 1", "RAFT.HOLD r 1"]
HTTP_REQUESTS = [("GET", "/v1/kv/k"), ("GET", "/v1/kv/?recurse"), ("GET", "/v1/kv/?keys"), ("GET", "/v1/session/list"), ("PUT", "/v1/kv/w", "1"),
                 ("DELETE", "/v1/kv/w"), ("PUT", "/v1/txn", [operation("get", "k")]), ("PUT", "/v1/session/create")]


@pytest.mark.faults
def test_only_stale_reads_work_without_a_quorum(env):
    """A leader that has just lost its quorum serves no kind of read or write, except stale reads. Service resumes by itself."""
    with Cluster(env, n_members=2, patient=False) as cluster, contextlib.ExitStack() as stack:
        http, line = Gateway(cluster), stack.enter_context(Line(cluster.socket))
        wait_for(lambda: http.request("PUT", "/v1/kv/k", "1").status == 200, "the first write")
        connections = {request: stack.enter_context(cluster.connect()) for request in LINE_REQUESTS + REDIS_REQUESTS}
        follower = cluster.members[cluster.followers(cluster.wait_leader())[0]]
        wait_for(lambda: line.ask("get k")[-1] == b"1", "a read")  # A recent success must not make the outage look like overload.
        follower.pause()
        time.sleep(0.2)  # The bridge receives the replies that the follower has still confirmed.
        for request, connection in connections.items():
            connection.send(request.encode() + b"\r\n")
        for request, pending in [(request, http.send(*request)) for request in HTTP_REQUESTS]:
            assert pending.reply().status == 500, request
        for request, connection in connections.items():
            assert connection.receive_line().startswith((b"ERR no_quorum", b"ERR unknown ", b"-NOMAJORITY", b"-UNKNOWN")), request
        redis = stack.enter_context(Redis(cluster.socket))
        redis.call("READONLY")
        wait_for(lambda: line.ask("get -s k")[-1] == redis.ask("GET", "k").content == http.read("k?stale&raw").body == b"1", "stale reads")
        redis.call("READWRITE")
        follower.resume()
        wait_for(lambda: line.ask("get k")[-1] == redis.ask("GET", "k").content == http.read("k?raw").body == b"1", "the quorum")


@pytest.mark.faults
def test_a_restarted_member_needs_a_leader_for_stale_reads(env):
    """Until it has heard from a leader, a member cannot know which credentials were removed. Only its own key can read its copy."""
    with Cluster(env, n_members=2, bridge={"request_timeout_ms": 2000}) as cluster, all_protocols(cluster) as clients:
        line, redis, http = clients["line"], clients["redis"], clients["http"].gateway
        for key in ("k", "later"):  # The later write records that the first one is committed.
            wait_for(lambda key=key: line.ask("put", key, "1")[0] == b"OK", "a write")
        cluster.wait_agreement()
        leader = cluster.wait_leader()
        for k in *cluster.followers(leader), leader:
            cluster.members[k].kill()
        cluster.members[1].start()
        own_key = ["--key", f"{cluster.dir}/private/member-1.key"]
        wait_for(lambda: cluster.raftctl(*own_key, "--id", 1, "get", "-s", "k").stdout == b"1", "a read with the member's key")
        pending = http.send("GET", "/v1/kv/k?stale")
        line.send(b"get -s k\n")
        redis.call("READONLY")
        assert redis.ask("GET", "k").content.startswith(b"NOMAJORITY")
        assert line.receive()[:2] == [b"ERR", b"no_quorum"] and pending.reply().status == 500
        assert cluster.raftctl("--timeout", 500, "--id", 1, "get", "-s", "k").returncode == 5


def test_a_full_store_evicts_nothing(env):
    """A full store rejects writes, keeps even the keys with a TTL, and accepts deletes."""
    value = b"v" * 100000
    with Cluster(env, n_members=1, raft={"store_max": "1MiB"}) as cluster, all_protocols(cluster) as clients:
        clients["redis"].call("SET", "cached", value, "EX", 3600)
        for name, client in clients.items():
            written = []
            with pytest.raises(Rejected, match="^OOM" if name == "redis" else "store_full"):
                for key in "abcdefghijkl":
                    client.put(key, value)
                    written.append(key)
            assert written and all(client.get(key) == value for key in ["cached", *written])
            for key in written:
                client.delete(key)
                assert client.get(key) is None


def test_the_largest_keys_and_values(env):
    """Each protocol stores any bytes up to its limits, and rejects one byte more, or an empty key."""
    with Cluster(env, n_members=1) as cluster, all_protocols(cluster) as clients:
        for name, client in clients.items():
            key = (name.encode() + bytes(range(256))).ljust(1024, b"k")
            value = bytes(range(256)).ljust(2**19 if name == "http" else 2**20, b"v")
            client.put(key, value)
            for too_large in (key + b"k", b"v"), (key, value + b"v"):
                with pytest.raises(Rejected):
                    client.put(*too_large)
            assert clients["line"].get(key) == value
            with pytest.raises(Rejected):
                client.put(b"", b"v")


def test_the_limit_of_locks(env):
    """A bridge serves as many locks as the manual says, and rejects the next one until a lock is released. A waiter counts as a lock."""
    with Cluster(env, n_members=1, bridge={"metrics_listen": "{dir}/metrics"}) as cluster, contextlib.ExitStack() as stack:
        watches, locks = (int(Metrics(f"{cluster.dir}/metrics").value(f"raftkv_bridge_{name}_limit")) for name in ("watches", "holds"))
        assert f"{watches:,} watches and {locks:,} locks" in manual.section("guarantees", "Limits")
        holders = [stack.enter_context(Line(cluster.socket)) for _ in range(512)]
        each = locks // len(holders)
        for number, holder in enumerate(holders):
            holder.send(b"".join(b"hold %d/%d v\n" % (number, k) for k in range(each)))
        assert {holder.receive_line()[:3] for holder in holders for _ in range(each)} == {b"OK "}
        redis = stack.enter_context(Redis(cluster.socket))
        for client in holders[0], redis:
            with pytest.raises(Rejected, match="busy|OVERLOADED"):
                client.hold("more", "v")
        holders[0].call("release 0/0")
        assert redis.hold("more", "v")
        holders[0].call("release 0/1")
        holders[1].send(b"hold -w 10m more v\n")
        wait_for(lambda: Metrics(f"{cluster.dir}/metrics").value("raftkv_bridge_holds", state="waiting") == 1, "the waiter", interval=0.1)
        with pytest.raises(Rejected, match="busy"):
            holders[0].hold("another", "v")


def test_the_limit_of_locks_in_bytes(env):
    """The keys and values of a bridge's locks share 64 MiB, and the locks that clients wait for count too."""
    with Cluster(env, n_members=1, bridge={"metrics_listen": "{dir}/metrics"}) as cluster, contextlib.ExitStack() as stack:
        holder, *waiters = (stack.enter_context(Line(cluster.socket)) for _ in range(64))
        assert holder.hold("k", b"v" * (2**20 - len("k") - len("last")))
        for waiter in waiters:
            waiter.send(b"hold -w 10m k %s\n" % (b"v" * 2**20))
        wait_for(lambda: Metrics(f"{cluster.dir}/metrics").value("raftkv_bridge_holds", state="waiting") == 63, "the waiters", interval=0.1)
        redis = stack.enter_context(Redis(cluster.socket))
        for client in holder, redis:
            with pytest.raises(Rejected, match="busy|OVERLOADED"):
                client.hold("last", "v")
        assert redis.hold("last", "")


def test_the_overhead_of_a_key(env):
    """A key counts about 80 bytes more than its name and value."""
    with Cluster(env, n_members=1) as cluster:
        ask_all(cluster.socket, [b"put %016d %0256d\n" % (k, k) for k in range(2000)])
        assert 60 <= cluster.member_status()[1]["store_bytes"] / 2000 - 16 - 256 <= 100
