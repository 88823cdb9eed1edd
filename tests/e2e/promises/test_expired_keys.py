"""No write and no linearizable read of a named key sees that key after its expiry time, in any protocol."""

import contextlib
import time

import pytest
from cluster import wait_for, words_ok
from gateway import Gateway
from injection.slow_disk import SlowDisks
from injection.wall_clocks import WallClocks
from kvclient import ask_all
from namespaces.hosts import HostsCluster
from store_clients.protocol_clients import Http, Line, Redis, Rejected
from store_clients.watcher import Watcher

HOUR_S = 3600
# Each request gets an expired key of its own in place of KEY, and must get the reply for a missing key.
REDIS_REQUESTS = {
    "GET KEY": b"$-1", "MGET KEY KEY": b"*2\r\n$-1\r\n$-1", "EXISTS KEY": b":0", "TTL KEY": b":-2", "TYPE KEY": b"+none",
    "STRLEN KEY": b":0", "GETEX KEY EX 3600": b"$-1", "EXPIRE KEY 3600": b":0", "PERSIST KEY": b":0", "SET KEY 1 NX": b"+OK",
    "SET KEY 1 XX": b"$-1", "SET KEY 1": b"+OK", "INCR KEY": b":1", "APPEND KEY x": b":1", "DEL KEY": b":0", "GETDEL KEY": b"$-1",
    "COPY KEY copy": b":0", "RENAME KEY renamed": b"-ERR no such key",
}
LINE_REQUESTS = {"get KEY": b"NOT_FOUND", "ttl KEY": b"NOT_FOUND", "expire KEY 1h": b"NOT_FOUND", "delete KEY": b"NOT_FOUND",
                 "cas KEY 0 new": b"OK", "txn if KEY 0 put copy 1": b"OK"}


def key_of(request):
    return "named/" + request.replace(" ", "-")


def with_key(request):
    return request.replace("KEY", key_of(request)).split()


def write_cache(cluster, n_keys):
    """The names are long, so the leader removes these keys at its lowest rate."""
    puts = [b" put -t 1h cache/%0160d 1" % k for k in range(n_keys)]
    for reply in ask_all(cluster.socket, [b"txn" + b"".join(puts[k:k + 4000]) + b"\n" for k in range(0, n_keys, 4000)], 1, 2):
        words_ok(reply)


@pytest.mark.faults
def test_behind_a_mass_expiry_after_a_restart(env):
    """All members are down while 200,000 cache entries expire, and then some sessions. No request sees a session or waits for the cache, and
    watchers get one expiry for each. The INCR shows that a rate limiter's window begins anew."""
    with WallClocks(env, offsets=(0,), raft={"snapshot_log_size": "1GiB"}) as cluster, contextlib.ExitStack() as stack:
        line, redis = stack.enter_context(Line(cluster.socket)), stack.enter_context(Redis(cluster.socket))
        gateway = Gateway(cluster)
        write_cache(cluster, 200_000)
        line.call("put -t 61m named/end-of-cache 1")
        keys = [key_of(request) for request in (*REDIS_REQUESTS, *LINE_REQUESTS)]
        for key in (*keys, "named/http-read", "named/http-write"):
            revision = words_ok(line.call("put -t 62m", key, 7))
        cluster.members[1].kill()
        cluster.set_clocks(2 * HOUR_S)
        redis.send_commands(map(with_key, REDIS_REQUESTS))
        line.send("".join(" ".join(with_key(request)) + "\n" for request in LINE_REQUESTS).encode())
        cluster.members[1].start()

        assert {request: redis.receive().rstrip() for request in REDIS_REQUESTS} == REDIS_REQUESTS
        assert {request: line.receive()[0] for request in LINE_REQUESTS} == LINE_REQUESTS
        assert Http(gateway).get("named/http-read") is None and gateway.put("named/http-write?cas=0")
        watcher = stack.enter_context(Watcher(cluster.socket, "watch", "named/", revision))
        wait_for(lambda: line.call("count named/end-of-cache")[-1] == b"0", "the end of the mass expiry", interval=0.2)
        changes = watcher.wait_at(words_ok(line.call("put named/last 1")))
        expired = [change[2].decode() for change in changes if change[0] == b"EXPIRE"]
        assert sorted(expired) == sorted([*keys, "named/http-read", "named/http-write", "named/end-of-cache"])
        assert set(keys) <= set(expired[:expired.index("named/end-of-cache")])
        assert b" expire-keys named/" in cluster.raftctl("log", "--id", 1, "--from", revision).stdout


def fill_disks(cluster, redis, ids):
    """Fills the disks, and then the log files that these members have allocated. The key `token` expires soon afterwards."""
    for k in ids:
        cluster.on(k, f"! cat /dev/zero >{cluster.data(k)}/filling")
    for size in 500_000, 10_000, 1:
        while redis.ask("SET", "token", size * "x", "EX", 10).content == b"OK":
            pass


@pytest.mark.parametrize("n_members, cause", [(1, "the leader's disk is full"), (3, "disks of a quorum may be full")])
def test_with_full_disks(env, n_members, cause):
    """The read of an expired key fails with the cause. Other reads succeed, even behind it on the same connection."""
    cluster = HostsCluster(env, n_members, raft={"segment_size": "4MiB"},
                           bridge={"request_timeout_ms": 4000, "redis_timeout_ms": 4000})
    for k in cluster.ids:
        cluster.on(k, f"mount -t tmpfs -o size=100m none {cluster.data(k)}")
    with cluster, Redis(cluster.socket) as redis, Line(cluster.socket) as line:
        cluster.wait_voters(cluster.ids)
        http = Http(Gateway(cluster))
        line.call("put -t 1h live 1")
        full = cluster.followers(cluster.wait_leader()) or cluster.ids
        fill_disks(cluster, redis, full)
        wait_for(lambda: redis.ask("PTTL", "token").number() in (None, 0), "the end of the TTL", interval=0.2)

        for client in redis, line, http:
            with pytest.raises(Rejected, match=f"has expired, but .*{cause}"):
                client.get("token")
            assert client.get("live") == b"1"
        assert [reply.kind for reply in redis.pipeline(*500 * (["GET", "token"], ["GET", "live"]))] == 500 * [b"-", b"$"]
        assert line.call("get -s token")[0] == b"VALUE" and line.call("count token")[-1] == b"1"
        assert http.gateway.request("GET", "/v1/kv/token?stale").status == 200
        for k in full:
            cluster.on(k, f"rm {cluster.data(k)}/filling")
        wait_for(lambda: line.ask("get token") == [b"NOT_FOUND"], "the removal of the token", interval=0.1)


def test_with_slow_disks(env):
    """A read succeeds although the removal takes longer than the leader lets it wait. Another client of the holder's bridge gets an
    expired lock, although the bridge's watch has not reported the expiry yet."""
    with SlowDisks(env) as cluster, Line(cluster.socket) as first, Line(cluster.socket) as second:
        cluster.wait_voters(cluster.ids)
        assert first.hold("lock", "first", ttl_s=1)
        second.call("put -t 1 token 1")
        cluster.set_sync_ms(800)
        time.sleep(1.1)  # Both TTLs have certainly ended after this time.
        second.send(b"hold lock second\n")
        with Redis(cluster.socket) as redis:
            assert redis.get("token") is None
        cluster.set_sync_ms(0)
        words_ok(second.receive())
        first.expect_lost()


def test_a_pipeline_does_not_chase_its_keys(env):
    """Its keys expire one after another, faster than the cluster commits. The pipeline still needs only a few removals."""
    with SlowDisks(env) as cluster, Redis(cluster.socket) as redis:
        cluster.wait_voters(cluster.ids)
        cluster.set_sync_ms(50)
        redis.pipeline(*(["SET", k, 1, "PX", 1 + 10 * k] for k in range(800)))
        assert redis.pipeline(*(["GET", k] for k in range(800)))[0].content is None
        cluster.set_sync_ms(0)
        assert cluster.raftctl("log", "--id", cluster.wait_leader()).stdout.count(b" expire-keys ") <= 20
