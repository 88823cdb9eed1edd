"""HTTP sessions and locks as leases of the store: against other sockets and protocols, an outage, and a full store."""

import time

import pytest
from cluster import Cluster, wait_for, words_ok
from gateway import RESERVED, Gateway, brief_session, operation, reserved_keys, value_of

APPLICATION = {"app": {"prefix": "app/", "path": "{dir}/app.sock"}}


@pytest.mark.quick
def test_http_lock_against_other_holders(env):
    """A key has one holder, whether the rival uses another socket, `hold` or a lease."""
    with Cluster(env, n_members=1, sockets=APPLICATION) as cluster, cluster.connect() as client, cluster.connect() as job:
        main, confined = Gateway(cluster), Gateway(cluster, "app", f"{cluster.dir}/app.sock")
        outer, inner = main.session(), confined.session()
        assert confined.put(f"a?acquire={inner}&flags=7") and main.put(f"app/b?acquire={outer}")
        assert main.put(f"app/a?acquire={outer}") is False and confined.put(f"b?acquire={inner}") is False
        assert [(entry["Key"], entry["Session"], entry["Flags"]) for entry in main.read("?recurse").json()] == [("app/a", inner, 7), ("app/b", outer, 0)]
        assert main.read("app/?keys&separator=/").json() == ["app/a", "app/b"] and main.read(f"app/{RESERVED}session/{inner}").status == 403
        assert confined.put("b", "1") and confined.txn(operation("set", "b", b"2")).status == 200 and confined.get("b")["Session"] == outer
        assert main.delete("app/?recurse") and confined.put(f"a?acquire={inner}"), "the application's sessions are not part of its tree"

        words_ok(job.ask("hold", b"held", b"job"))
        words_ok(client.ask("lease", "grant", b"lease", "1h"))
        words_ok(client.ask("lease", "lock", b"lease", b"leased", b"client"))
        for key in ("held", "leased", "lease"):
            assert main.put(f"{key}?acquire={outer}") is False and main.put(f"{key}?release={outer}") is False
            assert main.txn(operation("set", key), operation("lock", key, Session=outer)).status == 409
        words_ok(job.ask("release", b"held"))
        assert main.put(f"held?acquire={outer}")
        assert job.ask("hold", b"held", b"job")[0] == client.ask("lease", "lock", b"lease", b"held", b"client")[0] == b"HELD"
        job.send(b"hold -w 1m held job\n")
        assert main.destroy(outer)
        words_ok(job.receive())


@pytest.mark.cluster(n_members=1)
def test_a_free_http_lock_can_be_taken_after_plain_writes(client, gateway):
    """A write without a session resets LockIndex, before or after the release. The key still is a lock for `hold` and `lease lock`."""
    words_ok(client.ask("lease grant lease 1h"))
    steps = {"put": lambda: gateway.put(key, "x"), "set": lambda: gateway.txn(operation("set", key, b"y")).status == 200,
             "release": lambda: gateway.put(f"{key}?release={session}"), "destroy": lambda: gateway.destroy(session)}
    for order in "put-destroy", "put-release", "set-release", "release-put", "destroy-set-put":
        for take in "hold", "lease lock lease":
            key, session = f"{order}-{take[0]}", gateway.session()
            assert gateway.put(f"{key}?acquire={session}") and all(steps[step]() for step in order.split("-"))
            assert gateway.get(key)["LockIndex"] == gateway.read(f"{key}?recurse").json()[0]["LockIndex"] == 0
            words_ok(client.ask(f"{take} {key} mine"))
    session = gateway.session()
    assert gateway.put(f"data?acquire={session}") and gateway.txn(operation("delete", "data"), operation("set", "data")).status == 200
    assert gateway.put("data", "1") and client.ask("hold data mine")[0] == b"HELD"


def test_http_lock_delay_binds_every_prefix(env):
    """The lock-delay of a key stops the sessions of all gateways that can reach the key."""
    with Cluster(env, n_members=1, sockets=APPLICATION) as cluster:
        sides = (Gateway(cluster), "app/"), (Gateway(cluster, "app", f"{cluster.dir}/app.sock"), "")
        for (one, prefix), (other, other_prefix) in sides, sides[::-1]:
            for behaviour in "release", "delete":
                holder, rival = one.session(LockDelay="60s", Behavior=behaviour), other.session()
                assert one.put(f"{prefix}{holder}?acquire={holder}") and one.destroy(holder)
                assert other.put(f"{other_prefix}{holder}?acquire={rival}") is False
                assert other.put(f"{other_prefix}{holder}x?acquire={rival}")


@pytest.mark.cluster(n_members=1)
def test_http_session_without_a_ttl(cluster, client, gateway):
    """It holds any number of keys, health lists it, and revoking its lease frees them after the lock-delay. Reads write nothing."""
    misspelt = gateway.request("PUT", "/v1/session/create", {"TLL": "15s"})
    assert misspelt.status == 400 and b'"TLL"' in misspelt.body
    idle, session = gateway.request("PUT", "/v1/session/create").json()["ID"], gateway.session(TTL="0s", LockDelay="60s")
    anchor = f"{RESERVED}session/{session}"
    assert gateway.renew(idle).json()[0]["TTL"] == "" and client.ask("lease", "ttl", anchor.encode())[2] == b"never"
    for at in range(0, 1200, 120):
        assert gateway.txn(*(operation("lock", f"k/{k}", b"kept", Session=session) for k in range(at, at + 120))).status == 200

    def holders():
        return [entry.get("Session") for entry in gateway.read("k/?recurse").json()]

    assert gateway.renew(session).status == 200 and holders() == [session] * 1200
    health = cluster.raftctl("health")
    assert health.returncode == 0 and session.encode() in health.stdout and idle.encode() not in health.stdout, health
    assert cluster.raftctl("lease", "revoke", anchor).returncode == 0
    wait_for(lambda: b"holder" not in client.ask("inspect", b"k/999"), "the release without any read through HTTP")
    assert holders() == [None] * 1200 and value_of(gateway.get("k/0")) == b"kept"
    assert gateway.put(f"k/0?acquire={idle}") is False and gateway.renew(session).status == 404
    assert session.encode() not in cluster.raftctl("health").stdout


@pytest.mark.cluster(n_members=1)
def test_http_lock_delay_follows_only_the_end_of_a_holder(client, gateway):
    """A release or a delete causes no lock-delay when the session ends later. No write ends a delay that is running."""
    first, second = gateway.session(LockDelay="60s"), gateway.session(LockDelay="0s")
    assert all(gateway.put(f"{key}?acquire={first}") for key in ("released", "deleted", "tree/a", "broken", "removed", "replaced", "kept"))
    assert gateway.put(f"released?release={first}") and gateway.delete("deleted") and gateway.delete("tree/?recurse")
    words_ok(client.ask("txn", "alive", f".raft-http/session/{first}", *"delete broken delete removed put replaced 1".split()))
    assert gateway.put(f"broken?acquire={second}") and gateway.destroy(first)
    assert all(gateway.put(f"{key}?acquire={second}") for key in ("released", "deleted", "tree/a", "removed", "replaced"))
    assert gateway.put("kept", "1") and gateway.delete("kept") and gateway.put("kept") and gateway.delete("?recurse")
    assert gateway.put(f"kept?acquire={second}") is False
    assert reserved_keys(client) == ["last/kept", f"session/{second}"]


@pytest.mark.elections
@pytest.mark.long
def test_http_sessions_survive_an_outage(env):
    """An outage that is longer than a session and a lock-delay ends neither. Both run out afterwards. Stale reads show the holder."""
    seconds = 20  # The outage uses up three of them, and the others must last for the steps before and after it.
    with Cluster(env, n_members=3) as cluster, cluster.connect() as client:
        http = Gateway(cluster)
        rival, ended, holder = http.session(), http.session(LockDelay=f"{seconds}s"), brief_session(client, seconds * 1000)
        assert http.put(f"delayed?acquire={ended}") and http.put(f"held?acquire={holder}", "held")
        wait_for(lambda: b"held" in cluster.raftctl("get", "--stale", "--id", 3, "held").stdout, "member 3 to have the lock")
        assert http.destroy(ended) and http.renew(holder).status == 200
        for k in (1, 2):
            cluster.members[k].kill()
        time.sleep(seconds + 1)
        reply = Gateway(cluster, "fresh").request("PUT", "/v1/txn?stale", [operation("get-tree", "h"), operation("check-session", "held", Session=holder)])
        assert len(reply.json()["Results"]) == 2 and reply.headers["X-Consul-KnownLeader"] == "false"
        for k in (1, 2):
            cluster.members[k].start()
        assert wait_for(lambda: (reply := http.renew(holder)).status != 500 and reply, "the quorum").status == 200
        assert [http.put(f"{key}?acquire={rival}") for key in ("delayed", "held")] == [False, False]
        wait_for(lambda: all(http.put(f"{key}?acquire={rival}") for key in ("delayed", "held")), "both to run out", interval=0.3)


def test_http_locks_in_a_full_quota(env):
    """A holder can renew, repeat its acquire, release and destroy while nothing else can be written."""
    with Cluster(env, n_members=1, sockets={"app": APPLICATION["app"] | {"max": "64KiB"}}) as cluster:
        http = Gateway(cluster, socket=f"{cluster.dir}/app.sock")
        session = http.session()
        assert http.put(f"a?acquire={session}&flags=1", "1") and http.put(f"b?acquire={session}", "1")
        for size in (8000, 500, 0):
            assert any(b"quota" in http.request("PUT", f"/v1/kv/{size}/{k}", b"x" * size).body for k in range(100))
        assert http.renew(session).status == 200 and http.put(f"a?acquire={session}&flags=1", "1") and http.put(f"a?release={session}&flags=1", "1")
        assert http.destroy(session) and "Session" not in http.get("b") and http.delete("?recurse")
