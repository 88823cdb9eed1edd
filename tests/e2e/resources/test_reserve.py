"""The reserve above store_max keeps locks and failovers working in a store that an undeclared cache has filled.

products/test_patroni.py has the cases with the real Patroni."""

import os
import pathlib

import pytest
import resp
from agent import Agent
from cluster import Cluster, Skip, wait_for, words_error, words_ok
from gateway import Gateway
from operating.app_port import PortCluster, ask
from operating.applications import app
from operating.fake_systemd_bus import FakeBus
from operating.full_store import expect_full, expect_oom, fill_with_pages, leader_status, leak_lease, use_up_reserve
from scrape import Metrics

MIB = 1 << 20
SMALL = {"store_max": "2MiB", "metrics_listen": "{dir}/%i.metrics"}
pytestmark = pytest.mark.cluster(n_members=1, raft=SMALL)


def fill(cluster, prefix="cache/"):
    fill_with_pages(cluster, prefix)


def leak_until_the_alarm(cluster, client):
    while "reserve_low" not in leader_status(cluster)["alarms"]:
        assert leak_lease(client, 8000), "a lease was rejected before the alarm"


@pytest.fixture(params=[False, True], ids=["no_applications", "applications"])
def full(cluster, request):
    """A cluster whose store is full, and stays full during the test."""
    if request.param:
        for name in "cache", "other":
            app(cluster, "add", name)
    fill(cluster)
    yield cluster
    expect_full(cluster)


def test_raftctl_lock(full):
    """`raftctl lock` runs its command in a full store, although the bridge has had no lease before."""
    result = full.raftctl("lock", "locks/job", "--", "echo", "done")
    assert (result.returncode, result.stdout) == (0, b"done\n"), result


def test_new_agents(full):
    """An agent that starts in a full store publishes its service, and another host finds it."""
    first, second = Agent(full), Agent(full, "host2", "127.0.0.2")
    first.define("pg", tags=["primary"])
    second.wait_resolves("primary.pg", [first.address])


def test_status_of_sync(cluster, client):
    """A sync that starts in a full store reports its status to `raftctl connect --list`."""
    if os.geteuid() != 0 or not os.path.isdir("/etc/systemd"):
        raise Skip("the stand-in for systemd needs root and /etc/systemd")
    words_ok(client.ask("put", "settings/port", "80"))
    fill(cluster)
    home = pathlib.Path(cluster.dir)
    (home / "systemctl").write_text("#!/bin/sh\n", encoding="ascii")
    (home / "systemctl").chmod(0o755)
    unit = {"ActiveState": "active", "SubState": "running", "InvocationID": bytes(range(16)),
            "DropInPaths": ["/etc/systemd/system/shop.service.d/raft-sync.conf"]}
    bus = FakeBus(home / "run", lambda _name: unit)
    # Sync reports only if it finds the directory and the drop-in of `raftctl connect`, so it gets both in a mount namespace of its own.
    drop_ins = "/etc/systemd/system/raft-sync@shop.service.d"
    script = (f"mount -t tmpfs none /var/lib; mount -t tmpfs none /etc/systemd; mkdir -p /var/lib/raft-sync {drop_ins}; "
              f'echo "[Service]" >{drop_ins}/raft-sync.conf; exec "$@"')
    command = cluster.raftctl_command("sync", "--reload", "shop.service", "settings/", "/var/lib/raft-sync/shop")
    sync = cluster.launch("sync", bus.inside("unshare", "--mount", "sh", "-ec", script, "sh", "env", f"PATH={home}:{os.environ['PATH']}", *command))

    def is_listed():
        assert "cannot write the record" not in sync.log_since_start()
        return b"shop.service" in (listed := cluster.raftctl("connect", "--list").stdout) and b"all connections are up to date" in listed

    cluster.wait("sync to report that it is up to date", is_listed, interval=0.2)
    expect_full(cluster)


def test_keys_beside_a_lock(full):
    """The requests of Patroni's failover succeed. Plain keys get the reserve only near a lock, and only while they are small."""
    gateway = Gateway(full)
    primary, replica = (gateway.session(Behavior="delete", LockDelay="0s") for _ in range(2))
    assert gateway.put(f"service/pg/leader?acquire={primary}", "db1") and gateway.destroy(primary)
    wait_for(lambda: gateway.put(f"service/pg/leader?acquire={replica}", "db2"), "the replica to get the lock")
    assert gateway.put("service/pg/sync?cas=0", '{"leader":"db2","sync_standby":"db1"}')
    with full.connect() as client:
        words_ok(client.ask("put", "service/pg/history/1", "x"))
        words_error(client.ask("put", "unrelated/sync", "x"), "store_full")
        words_error(client.ask("put", "service/pg/large", b"x" * 20_000), "store_full")


def test_only_a_small_application_gets_a_share(env):
    """SET NX works in a small application, up to that application's share. The application that has filled the store gets nothing."""
    with PortCluster(env, n_members=1, raft=SMALL) as cluster:
        shop, jobs, billing = map(cluster.add_application, ("shop", "jobs", "billing"))
        fill(cluster, "shop/")
        lock = "SET", "lock", "token", "NX", "PX", 600_000
        for database in 0, 2:
            with shop.connect(database) as filler, jobs.connect(database) as small:
                expect_oom(filler.ask(*lock))
                assert ask(small, *lock) == b"OK"
        with resp.Connection(cluster.socket) as outside:
            expect_oom(outside.ask(*lock))
        with jobs.connect() as greedy, billing.connect() as modest:
            expect_oom([greedy.ask("SET", f"key{k}", "x" * 1000) for k in range(40)][-1])
            assert ask(modest, *lock) == b"OK"
        assert leader_status(cluster)["alarms"] == ["store_full"]


def test_leaked_leases_raise_the_alarm(cluster, client):
    """`reserve_low` appears while leases still fit. They are finally rejected, and deleting keys ends both the alarm and the rejections."""

    def wait_metric(value):
        wait_for(lambda: Metrics(f"{cluster.dir}/1.metrics").value("raftkv_alarm", alarm="reserve_low") == value, f"the metric to be {value}")

    fill(cluster)
    assert b"reserve_low" not in cluster.raftctl("health").stdout
    leak_until_the_alarm(cluster, client)
    wait_metric(1)
    assert b"[!]reserve_low" in cluster.raftctl("health").stdout
    assert use_up_reserve(client) > 0
    status = leader_status(cluster)
    assert status["alarms"] == ["store_full", "reserve_low"] and 2 * MIB < status["store_bytes"] <= 2 * MIB * 17 // 16, status
    result = cluster.raftctl("lock", "locks/" + "x" * 200, "--", "true")  # A shorter name could fit into the last few bytes.
    assert result.returncode != 0 and b"store_max" in result.stderr, result

    words_ok(client.ask("delete", "cache/page/last"))
    wait_metric(0)
    assert leak_lease(client)


def test_writes_that_a_full_store_has_always_accepted(env):
    """A used-up reserve rejects none of the writes that a full store accepts anyway, such as increments, renewals and deletions."""
    with Cluster(env, n_members=1, raft=SMALL) as cluster, cluster.connect() as client, resp.Connection(cluster.socket) as redis:
        counters = [f"counter{k}" for k in range(100)]
        ask(redis, "MSET", "same", "old", "shrinks", "x" * 100, "goes", "x", *(word for key in counters for word in (key, 9)))
        ask(redis, "SET", "session", "old", "EX", 3600)
        words_ok(client.ask("lease", "grant", "lease", "1h"))
        words_ok(client.ask("lease", "lock", "lease", "lock", "old"))
        fill_below_the_limit(client)
        assert use_up_reserve(client) > 0

        for key in counters:
            assert ask(redis, "INCR", key) == b"10" and ask(redis, "INCRBY", key, 10**18) == b"%d" % (10**18 + 10)
        assert ask(redis, "SET", "same", "new") == ask(redis, "SET", "session", "new", "EX", 7200) == b"OK"
        assert ask(redis, "EXPIRE", "session", 9000) == b"1"
        assert client.ask("lease", "renew", "lease")[0] == b"TTL"
        words_ok(client.ask("put", "-l", "lease", "lock", "new"))
        assert ask(redis, "SET", "shrinks", "x") == b"OK" and ask(redis, "DEL", "goes") == b"1"
        assert client.ask("lease", "revoke", "lease")[0] == b"OK"


def fill_below_the_limit(client):
    """Leaves most of the margin below store_max free, because increments use it."""
    for number in range(1000):
        if (reply := client.ask("put", f"cache/{number}", b"x" * 20_000))[0] != b"OK":
            break
    words_error(reply, "store_full")


def limit_memory(cluster, limit):
    """Makes the members find this limit in their cgroup's files. Nothing enforces it, because they need more than their small store."""
    if os.geteuid() != 0:
        raise Skip("only root can show the members other files of cgroups")
    folder = pathlib.Path(cluster.dir, "cgroup")
    (folder / "memory").mkdir(parents=True)
    for name in "memory.max", "memory/memory.limit_in_bytes":
        (folder / name).write_text(f"{limit}\n", encoding="ascii")
    for member in cluster.members.values():
        member.stop()
        member.command[:0] = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /sys/fs/cgroup && exec "$@"', str(folder)]
        member.start()


@pytest.mark.parametrize("n_members, memory, reserve", [(3, 24 * MIB, MIB // 2), (1, (8 * MIB * 21 // 20 + MIB // 4) * 16 // 15, MIB // 4)],
                         ids=["share", "host"])
def test_the_reserve_stops_no_member(env, n_members, memory, reserve):
    """Members with no more memory than store_max needs keep running with a used reserve, and start again from their log and their snapshot.

    In the first case, store_max is each member's whole share of the host. In the second, the host has memory for the margin of increments,
    but for only half of the reserve."""
    with Cluster(env, n_members=n_members, raft={"store_max": "8MiB"}) as cluster:
        limit_memory(cluster, memory)
        fill(cluster)
        with cluster.connect() as client:
            use_up_reserve(client)
        for source in "log", "snapshot":
            for status in cluster.wait_agreement():
                assert 8 * MIB + reserve * 3 // 4 < status["store_bytes"] <= 8 * MIB + reserve, status
            for k, member in cluster.members.items():
                if source == "snapshot":
                    assert cluster.raftctl("snapshot", "--id", k).returncode == 0
                    wait_for(lambda: cluster.member_status()[k]["snapshot_index"] >= status["applied"], "the snapshot")
                member.stop()
                member.start()
            expect_full(cluster)
        assert all("reserve_low" in status["alarms"] for status in cluster.wait_agreement())
