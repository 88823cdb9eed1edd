"""Gateways of 0.6 and of this release, before and after `raftctl upgrade-http`."""

import json

import pytest
from cluster import Cluster, wait_for
from gateway import SIDE_KEYS, Gateway, operation, reserved_keys
from operating.http_upgrade import convert, old_environment, restart_upgraded, upgrade_hosts
from injection.interceptor import COMMIT, Interceptor
from kvclient import Connection, ask_all
from operating.managed_cluster import ManagedCluster


def check_working_together(first, second):
    for one, other in ((first, second), (second, first)):
        mine, theirs = one.session(LockDelay="0s"), other.session(Behavior="delete", LockDelay="0s")
        assert one.put(f"shared?acquire={mine}&flags=3") and other.put(f"shared?acquire={theirs}") is False
        assert other.renew(mine).status == 200 and other.read("?recurse").json() == one.read("?recurse").json()
        assert other.destroy(mine) and one.put(f"shared?acquire={theirs}") and one.destroy(theirs) and other.get("shared") is None


def check_rejects_everything(gateway, session):
    for method, path, body in (("GET", "kv/k/leader", None), ("GET", "kv/k/?recurse", None), ("GET", "kv/?recurse", None), ("GET", "session/list", None),
                               ("PUT", f"kv/k/leader?acquire={session}", None), ("PUT", "kv/k/leader", None), ("DELETE", "kv/k/?recurse", None),
                               ("PUT", "txn", [operation("delete", "k/leader")]), ("PUT", f"session/renew/{session}", None),
                               ("PUT", "session/create", {"TTL": "10m"})):
        reply = gateway.request(method, f"/v1/{path}", body)
        assert reply.status == 500, (path, reply)


@pytest.mark.expensive
def test_http_upgrade_with_old_and_new_gateways(env):
    """Both releases share locks until the conversion, which keeps them. Afterwards a forgotten gateway or bridge only fails."""
    with Cluster(old_environment(env), n_members=3) as cluster:
        old_socket = cluster.add_bridge("forgotten")[1]
        old, all_old, new = Gateway(cluster, "old"), Gateway(cluster, "all-old", old_socket), Gateway(cluster, "new")
        on_old_bridge = Gateway(cluster, "on-old-bridge", old_socket)
        restart_upgraded(env, on_old_bridge.process)
        holder, rival, ended = old.session(Behavior="delete", LockDelay="60s"), old.session(), old.session(LockDelay="60s")
        assert old.put(f"k/leader?acquire={holder}&flags=7", "db1") and old.put("k/flagged?flags=9") and old.put(f"k/delayed?acquire={ended}")
        check_working_together(old, on_old_bridge)
        upgrade_hosts(env, cluster, {1: [cluster.bridge, new.process]}, lambda: check_working_together(all_old, new))
        for reply in (new.request("PUT", "/v1/session/create"), new.txn(operation("get-tree", "k/"))):
            assert reply.status == 400 and b"upgrade" in reply.body, reply

        assert old.destroy(ended)
        paths = ("kv/k/leader", "kv/k/?recurse", "session/list", f"session/info/{holder}")
        idle = [Gateway(cluster, f"idle-{k}") for k in range(len(paths))]
        before = [old.request("GET", f"/v1/{path}").json() for path in paths]
        query = f"/v1/kv/k/leader?index={old.read('k/leader').index}"
        waiting = [gateway.send("GET", query) for gateway in (old, new)]
        convert(cluster)
        assert waiting[0].reply().status == 500
        assert new.put("k/leader?flags=7&cas=0") is False
        for forgotten in (old, all_old, on_old_bridge):
            check_rejects_everything(forgotten, rival)
        assert b"too old" in on_old_bridge.read("k/leader").body
        assert [gateway.request("GET", f"/v1/{path}").json() for gateway, path in zip(idle, paths)] == before

        assert new.renew(holder).status == 200 and [new.put(f"k/{key}?acquire={rival}") for key in ("leader", "delayed")] == [False, False]
        with cluster.connect() as client:
            assert client.ask("ttl", b"k/leader")[2] == b"never" and {key.split("/")[0] for key in reserved_keys(client)} == {"session", "last"}
        assert new.destroy(holder) and new.get("k/leader") is None and new.put(f"k/leader?acquire={rival}") is False
        reply = waiting[1].reply()
        assert reply.status == 404 or reply.json() == before[0]


@pytest.mark.expensive
def test_an_old_gateway_shows_in_health_and_journal(env):
    """A forgotten gateway of 0.6 is reported on its host. New gateways also try the old keys first, and are not reported."""
    with Cluster(old_environment(env), n_members=1) as cluster:
        other_bridge, other_socket = cluster.add_bridge("other")
        old, new = Gateway(cluster, "old"), Gateway(cluster, "new", other_socket)
        upgrade_hosts(env, cluster, {1: [cluster.bridge, other_bridge, new.process]}, lambda: None)
        assert old.put("k") and "too old" not in cluster.raftctl("health").stdout.decode()
        convert(cluster)

        def is_reported():
            assert [switching.ask("txn", "delete", f".raft-http/{folder}/a")[0] for folder in ("id", "last")] == [b"ERR", b"OK"]
            assert (old.read("k").status, new.read("k").status) == (500, 200)
            return json.loads(cluster.raftctl("health", "--json").stdout).get("gateway_too_old")

        with Connection(other_socket) as switching:
            wait_for(is_reported, "health to report the gateway", interval=0.5)
            assert is_reported() and b"gateway on this host: [!]too old" in cluster.raftctl("health").stdout
        wait_for(lambda: cluster.bridge.log_since_start().count("upgrade raft-kv-http") == 1, "one line in the journal")
        assert ask_all(other_socket, [b"health\n"]) == [[b"OK"]]


@pytest.mark.expensive
def test_http_encoding_changes_under_a_gateway(env):
    """The conversion comes between two pages of a list, and between the read and the commit of a lock. A restore then undoes it."""
    with Cluster(old_environment(env), n_members=1) as cluster:
        upgrade_hosts(env, cluster, {1: [cluster.bridge]}, lambda: None)
        interceptor = Interceptor(cluster)
        http, direct = Gateway(cluster, socket=interceptor.path), Gateway(cluster, "direct")
        session = direct.session()
        assert all(direct.put(f"k/{k}?acquire={session}", b"x" * 200000) for k in range(2))
        assert cluster.raftctl("backup", f"{cluster.dir}/backup").returncode == 0

        def acquire_during_the_conversion():
            interceptor.before = (COMMIT, lambda: convert(cluster))
            assert http.put(f"late?acquire={session}")

        interceptor.before = (b"scan -a", acquire_during_the_conversion)
        assert [entry.get("Session") for entry in http.read("k/?recurse").json()] == [session] * 2
        assert direct.get("late")["Session"] == session and interceptor.before is None

        http.process.stop()
        cluster.members[1].stop()
        cluster.wipe(1)
        assert cluster.raftctl("--id", 1, "restore", "--no-wait", "--data", cluster.data(1), f"{cluster.dir}/backup").returncode == 0
        cluster.members[1].start()
        cluster.restart_bridge()
        wait_for(lambda: direct.request("GET", "/v1/status/leader").json(), "the restored cluster")
        assert direct.put("k/0", "plain") and "Session" not in direct.get("k/0") and direct.get("late") is None
        assert direct.get("k/1")["LockIndex"] == 1 and direct.renew(session).status == 404
        session = direct.session()
        assert direct.put(f"again?acquire={session}")
        convert(cluster)
        assert direct.get("again")["Session"] == session


def test_a_conversion_without_sessions(env):
    """A member pings the watchdog while it converts many bytes, and a blocking list of sessions then sees the first new session."""
    with ManagedCluster(env, n_members=1, raft=SIDE_KEYS) as cluster:
        http, member = Gateway(cluster), cluster.members[1]
        replies = ask_all(cluster.socket, [b'txn put %d %s put .raft-http/meta/%d "7 0"\n' % (k, b"v" * 500000, k) for k in range(40)])
        assert {reply[0] for reply in replies} == {b"OK"}
        del cluster.settings["raft"]["feature_level_max"]
        cluster.write_config()
        member.stop()
        member.command = [word for word in member.command if "WATCHDOG_USEC" not in str(word)]  # The timer then sends no pings.
        member.start()
        cluster.wait_feature_level(7)
        waiting = http.send("GET", f"/v1/session/list?index={http.request('GET', '/v1/session/list').index}")
        wait_for(lambda: b"blocking_queries 1" in http.request("GET", "/metrics").body, "the query to wait")
        n_pings = len(cluster.managers[1].find("WATCHDOG"))
        convert(cluster)
        session = http.session()
        assert [entry["ID"] for entry in waiting.reply().json()] == [session] and http.get("39")["Flags"] == 7
        wait_for(lambda: len(cluster.managers[1].find("WATCHDOG")) > n_pings + 1, "the pings")
