"""raft-http on old data, whose sessions, locks and flags are still in side keys."""

import contextlib

from cluster import Cluster, wait_for
from gateway import SIDE_KEYS, Gateway, operation
from injection.interceptor import Interceptor
from kvclient import ask_all
from operating.managed_cluster import ManagedCluster
from operating.mixed_cluster import previous_environment, previous_programs, restart_with, stop_for_upgrade, upgrade_with_downtime


@contextlib.contextmanager
def cluster_with_side_keys(env):
    """Yields a cluster of the previous release, and the session that holds the key k/leader with the flags 7."""
    with Cluster(previous_environment(env), n_members=1, raft=SIDE_KEYS) as cluster:
        old = Gateway(cluster, "old")
        session = old.session(TTL="1h")
        assert old.put(f"k/leader?acquire={session}&flags=7", "db1")
        old.process.stop()
        yield cluster, session


def first_list(http):
    """Repeats a list as a Consul client does, and returns the flags and the holders of the first reply that is no error."""
    reply = wait_for(lambda: (reply := http.read("k/?recurse")).status != 500 and reply, "the conversion")
    return [(entry["Flags"], entry.get("Session")) for entry in reply.json()]


def check_rejects_everything(http, session):
    reads = ("kv/k/leader", "kv/k/leader?stale", "kv/k/?recurse", "kv/?recurse&stale", "session/list", f"session/info/{session}")
    for method, path, body in (*(("GET", f"v1/{path}", None) for path in reads),
                               ("PUT", f"v1/kv/k/leader?acquire={session}", None), ("PUT", "v1/kv/k/leader", None), ("DELETE", "v1/kv/k/leader", None),
                               ("DELETE", "v1/kv/k/?recurse", None), ("PUT", "v1/txn", [operation("get-tree", "k/")]),
                               ("PUT", f"v1/session/renew/{session}", None), ("PUT", f"v1/session/destroy/{session}", None),
                               ("PUT", "v1/session/create", {"TTL": "10m"}), ("GET", "ui/api/key?key=k/leader", None), ("GET", "ui/api/sessions", None),
                               ("PUT", f"ui/api/delete-batch?key=k/&index={2**60}", None)):
        def names_the_cause(method=method, path=path, body=body):
            reply = http.request(method, f"/{path}", body)
            assert reply.status == 500, (path, reply)
            return b"not yet converted" in reply.body and reply.headers["X-Raft-Outcome"] == "not-executed"

        wait_for(names_the_cause, f"the error for {path}")


def test_unconverted_data_give_no_wrong_answer(env):
    """Every request that depends on locks or flags fails until the conversion. So does a list whose page was read just before it.

    The leader is of the previous release, because that one converts only when the test says so."""
    with cluster_with_side_keys(env) as (cluster, session):
        upgrade_with_downtime(cluster, previous_programs())
        cluster.wait_feature_level(10)
        restart_with(env.bin, cluster.bridge)
        interceptor = Interceptor(cluster)
        http = Gateway(cluster, socket=interceptor.path, program=f"{env.bin}/raft-http")
        check_rejects_everything(http, session)

        def convert_before_the_next_scan():
            interceptor.before = (b"scan ", lambda: cluster.raftctl("upgrade-http", "--yes"))

        interceptor.before = (b"scan -x ", convert_before_the_next_scan)
        assert first_list(http) == [(7, session)]


def test_an_old_backup_is_restored_under_a_gateway(env):
    """A gateway that has served converted data waits for the conversion again, and never shows a key without its flags."""
    with cluster_with_side_keys(env) as (cluster, session):
        backup = f"{cluster.dir}/backup"
        assert cluster.raftctl("backup", backup).returncode == 0
        upgrade_with_downtime(cluster, env.bin)
        http = Gateway(cluster)
        assert first_list(http) == [(7, session)]

        cluster.members[1].stop()
        cluster.wipe(1)
        assert cluster.raftctl("restore", "--no-wait", "--data", cluster.data(1), backup).returncode == 0
        cluster.restart_bridge()
        cluster.members[1].start(wait=False)
        assert first_list(http) == [(7, None)]
        assert http.renew(session).status == 404 and http.put(f"k/leader?acquire={http.session()}")


def test_a_long_conversion_pings_the_watchdog(env):
    """A member pings the watchdog while it converts many bytes."""
    with ManagedCluster(previous_environment(env), n_members=1, raft=SIDE_KEYS) as cluster:
        member, manager = cluster.members[1], cluster.managers[1]
        replies = ask_all(cluster.socket, [b'txn put k/%d %s put .raft-http/meta/k/%d "7 0"\n' % (k, b"v" * 500000, k) for k in range(40)])
        assert {reply[0] for reply in replies} == {b"OK"}
        stop_for_upgrade(cluster, env.bin)
        member.command = [word for word in member.command if "WATCHDOG_USEC" not in word]  # The timer then sends no pings.
        member.start()
        cluster.bridge.start()
        assert first_list(Gateway(cluster)) == [(7, None)] * 40
        ready = max(k for k, (_, message) in enumerate(list(manager.seen)) if "READY" in message)
        wait_for(lambda: len(manager.find("WATCHDOG", ready)) > 1, "the pings")
