"""What waiting requests and stale reads of raft-http do in an election, in an outage, and after the history was lost."""

import select
import time

import pytest
from cluster import Cluster, wait_for, words_ok
from gateway import Gateway, operation
from injection.interceptor import Relay


def park(http, *paths):
    """Starts a blocking query for each path, which ends with ? or &."""
    queries = [f"/v1/{path}index={http.request('GET', f'/v1/{path}').index}" for path in paths]
    waiting = [http.send("GET", query) for query in queries]
    for query in queries:
        http.request("GET", f"{query}&wait=1ms")  # The gateway has parked the earlier query when this one returns.
    return waiting


def park_with_a_quorum(http, path):
    """Starts a stale blocking query that an outage will end. One whose read has waited a second for the quorum would keep waiting instead."""
    def parked():
        began = time.monotonic()
        pending, = park(http, path)
        if time.monotonic() - began < 0.9:
            return pending
        pending.connection.close()
        return None

    return wait_for(parked, "a query that no stall has delayed")


@pytest.mark.elections
def test_http_holder_is_told_of_an_outage(cluster):
    """An election fails no blocking query. With a bridge that is gone or hangs, all waiting requests fail before the lock is lost."""
    bridges = {name: cluster.add_bridge(name) for name in ("gone", "hung")}
    gateways = {name: Gateway(cluster, f"{name}-http", path) for name, (_, path) in bridges.items()}
    healthy, sessions, waiting = Gateway(cluster), {}, []
    undisturbed, = park(healthy, "kv/other?")
    leader = cluster.wait_leader()
    cluster.members[leader].pause()
    cluster.wait_leader(other_than=leader)
    cluster.members[leader].resume()

    for name, http in gateways.items():
        sessions[name] = http.session(TTL="10s", LockDelay="0s")
        assert http.put(f"{name}?acquire={sessions[name]}")
        waiting += park(http, f"kv/{name}?", f"kv/{name}?recurse&", f"session/info/{sessions[name]}?")
    assert [healthy.renew(session).status for session in sessions.values()] == [200, 200]  # The sessions must not age during a slow setup.
    bridges["gone"][0].kill()
    bridges["hung"][0].pause()
    waiting += [gateways["hung"].send("PUT", path) for path in ("/v1/kv/late", f"/v1/session/renew/{sessions['hung']}")]
    assert {pending.reply().status for pending in waiting} == {500}
    assert [http.read(name).status for name, http in gateways.items() for _ in range(3)] == [500] * 6, "lock clients retry before they give up"
    assert {name: healthy.get(name).get("Session") for name in gateways} == sessions

    bridges["gone"][0].start()
    bridges["hung"][0].resume()
    for name, http in gateways.items():
        wait_for(lambda: "a quorum replies again" in http.process.log_since_start(), "the end of the outage")
        assert http.get(name) and http.process.log_since_start().count("no quorum has replied") == 1
    assert healthy.put("other") and undisturbed.reply().status == 200


@pytest.mark.faults
def test_http_honours_a_long_request_timeout(env):
    """While the cluster is slow, only the requests that guard a lock fail before request_timeout_ms is over."""
    with Cluster(env, n_members=1, bridge={"request_timeout_ms": 80000}) as cluster:
        http = Gateway(cluster)
        session = http.session()
        assert http.put(f"lock?acquire={session}")
        urgent = park(http, "kv/lock?")
        cluster.members[1].pause()
        requests = [("PUT", "/v1/kv/small"), ("PUT", "/v1/kv/large", b"x" * 200000), ("GET", "/v1/kv/lock"), ("GET", "/v1/kv/?recurse")]
        patient = [http.send(*request) for request in requests]
        urgent.append(http.send("PUT", f"/v1/session/renew/{session}"))
        assert [pending.reply().status for pending in urgent] == [500, 500]
        patient += [http.send(*request) for request in requests]
        for query in ("consistent", "index=1", "recurse&consistent"):
            assert http.read(f"lock?{query}").status == 500
        cluster.members[1].resume()
        assert [pending.reply().status for pending in patient] == [200] * len(patient)


@pytest.mark.faults
def test_http_put_to_a_silent_cluster_is_not_executed(env):
    """A plain put is not left in doubt if no quorum has replied for a second, although the bridge still knows a leader."""
    with Cluster(env, n_members=1, bridge={"request_timeout_ms": 1500}) as cluster:
        relay, requests = Relay(cluster), []
        relay.before_request = requests.append
        http = Gateway(cluster, socket=relay.path)
        wait_for(lambda: http.request("PUT", "/v1/kv/key", "old").status == 200, "the first put")

        def is_paused_in_silence():
            """A gateway that was stalled probes the quorum, which ends the silence. It dates a reply at most a second after the request."""
            n_requests = len(requests)
            time.sleep(2.1)  # Any request that showed the silence would end it.
            cluster.members[1].pause()
            if len(requests) == n_requests:
                return True
            cluster.members[1].resume()
            return False

        wait_for(is_paused_in_silence, "the gateway to be silent")
        reply = http.request("PUT", "/v1/kv/key", "new")
        cluster.members[1].resume()
        assert (reply.status, reply.headers["X-Raft-Outcome"]) == (500, "not-executed"), reply
        wait_for(lambda: http.read("key?raw").body == b"old", "the old value")


@pytest.mark.faults
def test_http_without_a_quorum(env):
    """Blocking queries fail without a quorum. Stale reads succeed, say that they are stale, and can wait for the next change."""
    with Cluster(env, n_members=2, patient=False) as cluster:
        cluster.wait_voters(cluster.ids)
        http = Gateway(cluster)
        session = http.session()
        assert http.put(f"app/lock?acquire={session}&flags=7", "1") and all(http.put(f"app/sub/{k}", b"x" * 200000) for k in range(3))
        paths = ("kv/app/?recurse&", "kv/app/?keys&separator=/&", "kv/app/lock?", "kv/none?", "kv/app//lock?", f"session/info/{session}?", "session/list?")
        requests = [("GET", f"/v1/{path}stale") for path in paths]
        requests.append(("PUT", "/v1/txn?stale", [operation("get", "app/lock"), operation("get", "app/sub/1")]))
        cluster.wait_agreement()  # After a stall, a stale read may come from the follower's copy.
        before = [http.request(*request) for request in requests]
        wait_for(lambda: http.read("app/lock?stale").headers["X-Consul-KnownLeader"] == "true", "a confirmed read")
        strict, = park(http, "kv/app/lock?")
        lenient = park_with_a_quorum(http, "kv/app/lock?stale&")
        follower = cluster.members[cluster.followers(cluster.wait_leader())[0]]
        follower.kill()

        def expect_stale(reply, expected):
            assert (reply.status, reply.body) == (expected.status, expected.body)
            if reply.status != 301:
                assert (reply.headers["X-Consul-KnownLeader"], reply.headers["X-Consul-Effective-Consistency"]) == ("false", "stale")
                assert int(reply.headers["X-Consul-LastContact"]) > 0

        def read_all():
            for pending, expected in zip([http.send(*request) for request in requests], before):
                expect_stale(pending.reply(), expected)

        read_all()  # The gateway does not know of the outage yet.
        for reply in (http.read("app/lock"), strict.reply(), http.read("app/lock?stale&consistent"),
                      http.request("PUT", "/v1/txn?stale", [operation("delete", "a")])):
            assert reply.status == 500 and b"get -s" not in reply.body and b"'status'" not in reply.body, reply
        expect_stale(lenient.reply(), before[2])
        read_all()
        assert b"\nraftkv_http_outage 1\n" in http.request("GET", "/metrics").body
        expect_stale(Gateway(cluster, "new").read("app/?recurse&stale"), before[0])  # It must find out the encoding without a quorum.

        patient, = park(http, "kv/app/new?stale&")
        assert not select.select([patient], [], [], 0.5)[0]
        follower.start()
        wait_for(lambda: http.request("PUT", "/v1/kv/app/new").status == 200, "the quorum")
        assert patient.reply().status == 200


@pytest.mark.cluster(n_members=1, patient=False)
def test_http_queries_after_lost_history(cluster, gateway):
    """After a restore, blocking queries return what it has changed. An unchanged prefix keeps its index, and its queries keep waiting."""
    assert gateway.put("config", "good") and gateway.put("same/a") and gateway.put("shrunk/a")
    assert cluster.raftctl("backup", f"{cluster.dir}/backup").returncode == 0
    assert gateway.put("config", "bad") and gateway.put("shrunk/b")
    queries = [f"{path}&index={gateway.read(path).index}" for path in ("config?raw", "shrunk/?keys", "same/?recurse")]
    running, = park(gateway, "kv/config?raw&")
    cluster.members[1].stop()
    cluster.wipe(1)
    result = cluster.raftctl("--id", "1", "restore", "--no-wait", "--data", cluster.data(1), f"{cluster.dir}/backup")
    assert result.returncode == 0, result
    cluster.members[1].start()
    cluster.wait_bridge_moved()
    with cluster.connect() as client:
        words_ok(client.ask("put", b"unrelated", b"1"))
    reply = running.reply()
    assert reply.body == b"good" or reply.status == 500, "a slow restore is an outage"
    wait_for(lambda: gateway.read("config").status == 200, "the gateway")

    same = gateway.send("GET", f"/v1/kv/{queries[2]}")
    assert gateway.read(queries[0]).body == b"good" and gateway.read(queries[1]).json() == ["shrunk/a"]
    assert queries[2].endswith(f"={gateway.read(queries[2] + '&wait=300ms').index}")
    assert gateway.delete("same/a") and same.reply().status == 404
