"""Gateways of 0.6 and of this release, before and after `raftctl upgrade-http`."""

from cluster import Cluster
from gateway import Gateway, operation, reserved_keys
from http_upgrade import convert, old_environment, restart_upgraded, upgrade_hosts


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
