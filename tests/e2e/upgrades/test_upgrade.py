"""A cluster of the previous release is upgraded one member at a time, and rolled back. No request may fail.

prepare.py builds that release from git's history.
"""

import contextlib
import subprocess
import tempfile

import manual
import pytest
from cluster import GENEROUS_TIMEOUT_MS, Cluster, wait_for, words_ok, words_value
from deadline import DEADLINE_S
from gateway import Gateway
from load import Load, Worker
from namespaces.terminal import in_seconds
from operating.applications import app, fails, listed
from operating.config_keys import keys_of
from operating.membership_commands import done
from operating.mixed_cluster import MixedCluster, previous_environment, previous_programs, restart_with, upgrade_with_downtime
from operating.releases import NEWEST_LEVEL, PREVIOUS
from resp import CLOSED
from shown_output import expect_shown, wait_shown
from store_clients.bursts import SMALL_LOG, Bursts
from store_clients.protocol_clients import Line, Redis, Rejected


@contextlib.contextmanager
def locks_kept(cluster):
    """Holds a key through a client host that stays on the old release, and an HTTP lock through the first bridge. Yields the gateway's process.

    At the end, both locks must have their first holder and fencing token."""
    gateway = Gateway(cluster, program=f"{cluster.old}/raft-http")
    session = gateway.session()
    assert gateway.put(f"http-lock?acquire={session}", b"holder")
    entry = gateway.get("http-lock")
    with Line(cluster.add_bridge_of(cluster.old, "client-host")) as holder:
        token = holder.hold("held", "holder")
        yield gateway.process
        assert words_value(holder.ask("get", "held")) == (token, b"holder") and holder.put_fenced("held", token, ["fenced"])
        words_ok(holder.ask("release", "held"))
    wait_for(lambda: gateway.renew(session).status == 200, "the gateway to renew the session")
    assert gateway.get("http-lock") == entry and gateway.put(f"http-lock?acquire={gateway.session()}") is False


@pytest.mark.elections
def test_the_previous_release_is_upgraded_under_load(env):
    """No write or lock is lost and no copy differs while the members, the bridge and the gateway are replaced one after another.

    Snapshots go both ways, and a member can go back until the level rises."""
    with MixedCluster(env, previous_programs(), env.bin, raft=SMALL_LOG) as cluster:
        with locks_kept(cluster) as gateway, Bursts(cluster) as load:
            cluster.replace(1, cluster.new)
            cluster.replace_disk(3, leader=1)
            cluster.replace_disk(1, leader=2)
            cluster.replace(2, cluster.new)
            cluster.compare_copies()
            cluster.replace(1, cluster.old)
            load.wait_progress(200)
            load.replace_bridge(cluster.new)
            restart_with(cluster.new, gateway)
            cluster.replace(1, cluster.new)
            cluster.make_leader(1)
            load.wait_progress(200)
            cluster.compare_copies()
            assert cluster.level() == PREVIOUS.level
            cluster.replace(3, cluster.new)
            cluster.wait_feature_level(NEWEST_LEVEL)
            cluster.expect_no_rollback(2, NEWEST_LEVEL)
            load.wait_progress(200)
        cluster.expect_equal_dumps()
        load.check_history(env)


@pytest.mark.elections
def test_a_pinned_cluster_rolls_back_under_load(env):
    """feature_level_max holds the level while all programs are new. The previous release then takes over again, with all writes and locks."""
    with MixedCluster(env, previous_programs(), env.bin, raft=SMALL_LOG) as cluster:
        cluster.pin(PREVIOUS.level)
        with locks_kept(cluster) as gateway, Bursts(cluster) as load:
            for programs in cluster.new, cluster.old:
                for k in cluster.ids:
                    cluster.replace(k, programs)
                    load.wait_progress(200)
                load.replace_bridge(programs)
                restart_with(programs, gateway)
                if programs == cluster.new:
                    cluster.replace_disk(3, leader=1)  # Member 3 gets a directory that only the new release has written.
                assert cluster.level() == PREVIOUS.level
                cluster.compare_copies()
        cluster.expect_equal_dumps()
        load.check_history(env)


class ShortTtls(Worker):
    """Writes, renews and reads shared keys whose TTLs are so short that many requests meet an overdue key."""

    def round(self, client):
        key = f"short/{self.requests % 3}"
        for request in f"put -t {1 + self.number}ms {key} 1", f"get {key}", f"expire {key} 1ms", f"cas {key} 0 2", f"ttl {key}":
            reply = client.ask(request)
            assert reply[0] != b"ERR", reply
        self.requests += 1


@pytest.mark.elections
def test_short_ttls_during_an_upgrade(env):
    """The members of both releases agree on overdue keys, whoever leads."""
    with MixedCluster(env, previous_programs(), env.bin) as cluster:
        with Load(ShortTtls, 2, cluster.socket, None) as load:
            for k in cluster.ids:
                load.wait_progress(100)
                cluster.compare_copies()
                cluster.replace(k, cluster.new)
                cluster.make_leader(k)
            cluster.wait_feature_level(NEWEST_LEVEL)
            load.wait_progress(100)
        cluster.compare_copies()
        assert b"expire-keys" in cluster.expect_tool(cluster.new, "log", "--id", 1)


def test_status_during_an_upgrade(env):
    """The manual shows the status after the first member, with a pinned level, and at the end. The level rises with the last member's reload."""
    with MixedCluster(env, previous_programs(), env.bin) as cluster:
        def status():
            cluster.make_leader(1)
            return in_seconds(cluster.raftctl("status").stdout.decode()).replace("cluster e2e:", "cluster shop:")

        cluster.replace(1, cluster.new)
        wait_shown("upgrading-first-host", status)

        cluster.pin(PREVIOUS.level)
        for k in cluster.ids:
            cluster.replace(k, cluster.new)
        wait_shown("upgrading-pinned", status)

        cluster.pin(None)
        for k in cluster.ids:
            assert cluster.level() == PREVIOUS.level
            assert b"reloaded [raft] feature_level_max" in cluster.expect_tool(cluster.new, "reload", "--id", k)
        cluster.wait_feature_level(NEWEST_LEVEL)
        wait_shown("upgrading-finished", status)


@pytest.mark.parametrize("repair, value", [("restore", b"old"), ("recover", b"new")])
def test_repairs_after_a_rollback(env, repair, value):
    """The previous release's `backup`, `check`, `restore`, `recover` and `rejoin` work on directories that this tree has created."""
    old = previous_programs()
    with MixedCluster(env, env.bin, old, n_members=2, raft={"feature_level_max": PREVIOUS.level}) as cluster:
        backup = f"{cluster.dir}/backup"
        for k in cluster.ids:
            cluster.replace(k, old)
        cluster.expect_tool(old, "put", "k", "old")
        cluster.expect_tool(old, "backup", backup)
        cluster.expect_tool(old, "put", "k", "new")
        cluster.wait_agreement()
        for k in cluster.ids:
            cluster.members[k].stop()
            cluster.expect_tool(old, "check", "--data", cluster.data(k))
        cluster.expect_tool(old, "--id", 1, repair, "--yes", "--no-wait", *([backup] if repair == "restore" else []))
        cluster.members[1].start()
        wait_for(lambda: cluster.raftctl("get", "k").stdout == value, "member 1 to lead the new cluster")
        cluster.expect_tool(old, "--timeout", GENEROUS_TIMEOUT_MS, "--id", 2, "rejoin", "--yes")
        cluster.members[2].start()
        cluster.wait_voters(cluster.ids)
        assert cluster.expect_tool(old, "get", "-s", "--id", 2, "k") == value


def test_the_previous_release_restores_into_the_directory_of_a_waiting_member(env):
    """`restore --data` rejects a directory with an unknown file, so a member without data must write none that the previous release lacks."""
    with MixedCluster(env, env.bin, env.bin, n_members=2, raft={"feature_level_max": PREVIOUS.level}) as cluster:
        backup = f"{cluster.dir}/backup"
        cluster.expect_tool(env.bin, "put", "k", "v")
        cluster.expect_tool(env.bin, "backup", backup)
        for k in cluster.ids:
            cluster.members[k].stop()
        cluster.wipe(2)
        cluster.members[2].start()
        cluster.members[2].stop()
        cluster.expect_tool(previous_programs(), "--id", 2, "restore", "--no-wait", "--data", cluster.data(2), backup)


def test_databases_wait_for_upgrade_redis(env):
    """A cluster that was created below level 10 rejects SELECT until the manual's command, and so does one from its earlier backup."""
    def selects(client):
        return client.ask("SELECT", "1").kind == b"+"

    with Cluster(previous_environment(env), n_members=1, raft={"feature_level_max": 9}) as cluster:
        with Redis(cluster.socket) as client:
            client.put("session", "1")
        upgrade_with_downtime(cluster, env.bin)
        cluster.wait_feature_level(NEWEST_LEVEL)
        app(cluster, "add", "shop", "--cache", "1MiB")
        backup = f"{cluster.dir}/backup"
        with Redis(cluster.socket) as careless:
            assert not selects(careless)
            with pytest.raises(Rejected):
                careless.put("session", "2")
            assert b"database 0" in fails(cluster, 2, "Add --yes", "upgrade-redis").stdout
            fails(cluster, 4, "change the applications", "--key", f"{cluster.dir}/private/bridge.key", "upgrade-redis", "--yes")
            done(cluster.raftctl("backup", backup))
            command, = manual.commands("upgrading", "Switch on Redis databases")
            expect_shown("upgrading-redis", cluster.raftctl(*command.split()[1:]).stdout.decode())
            with Redis(cluster.socket) as client:
                assert client.get("session") == b"1" and selects(client) and client.get("session") is None
            assert careless.receive() == CLOSED
        for words in [], ["--yes"]:
            assert cluster.raftctl("upgrade-redis", *words).stdout.startswith(b"OK nothing was changed")
        assert listed(cluster)["shop"]["cache"] == 2**20

        cluster.members[1].stop()
        cluster.wipe(1)
        done(cluster.raftctl("restore", "--no-wait", "--data", cluster.data(1), backup))
        cluster.members[1].start()
        cluster.restart_bridge()
        fails(cluster, 2, "Add --yes", "upgrade-redis")
        with Redis(cluster.socket) as client:
            assert client.get("session") == b"1" and not selects(client)


def test_settings_have_the_release_that_brought_them(env):
    """raftd --check-release accepts exactly those of its settings that the raftd of the previous release lists."""
    for section in ("cluster", "member 1", "raft", "bridge", "socket a"):
        keys = keys_of(env, section)
        text = "".join([f"[{section}]\n", *(f"{key} = 1\n" for key in sorted(keys))])
        with tempfile.NamedTemporaryFile("w", encoding="ascii") as file:
            print(text, file=file, flush=True)
            command = [f"{env.bin}/raftd", "--config", file.name, "--check-release", PREVIOUS.version]
            said = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False).stdout
        assert {key for key in keys if f"] {key}: " not in said} == keys & keys_of(previous_environment(env), section), said
