"""Tests `raftctl app`, and the socket that its applications share."""

import concurrent.futures
import contextlib
import json
import pathlib
import select
import time

import pytest
import zmtp
from operating.applications import UID, AppCluster, app, fails, listed
from operating.mixed_cluster import previous_environment, upgrade_with_downtime
from operating.exports import state
from cluster import GENEROUS_TIMEOUT_MS, Cluster, wait_for, words_error, words_ok, words_value
from deadline import DEADLINE_S
from environment import SLOW_ELECTIONS
from gateway import Gateway
from injection.interceptor import Recorder
from namespaces.hosts import HostsCluster
from kvclient import Connection
from scrape import Metrics, exchange

LARGE = b"v" * 100_000
REQUEST_APP_TABLE = 44


def expect_quota(cluster):
    with cluster.connect() as client:
        words_error(client.ask("put", b"billing/large", LARGE), "quota")
        words_ok(client.ask("put", b"free/large", LARGE))


def first_reply(client, request):
    """The bridge may have rejected the connection before the request is sent."""
    with client:
        with contextlib.suppress(BrokenPipeError):
            client.send(request)
        return client.receive_line()


@pytest.mark.elections
@pytest.mark.quick
def test_an_application_outlives_its_leader_and_its_cluster(env):
    """The quota holds after a failover, after a restore, and under a leader that got the table in a snapshot."""
    with Cluster(env, n_members=3) as cluster:
        assert app(cluster, "add", "billing", "--quota", "64KiB") == {"name": "billing", "changed": True}
        expect_quota(cluster)
        leader = cluster.wait_leader()
        cluster.members[leader].kill()
        cluster.wait_leader(other_than=leader)
        expect_quota(cluster)
        before, backup = listed(cluster), f"{cluster.dir}/backup"
        assert cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "backup", backup).returncode == 0
        assert cluster.raftctl("dump", backup).stdout == b"put free/large %s\n" % LARGE

        for k in cluster.followers(leader):
            cluster.members[k].kill()
        for k in cluster.ids:
            cluster.wipe(k)
        assert cluster.raftctl("restore", "--no-wait", "--data", cluster.data(1), backup).returncode == 0
        for member in cluster.members.values():
            member.start()
        cluster.wait_voters(cluster.ids)
        cluster.wait("member 3 to lead", lambda: cluster.raftctl("transfer", 3).returncode == 0)
        cluster.restart_bridge()
        assert listed(cluster) == before
        expect_quota(cluster)
        cluster.wait_agreement()


def test_app_commands_can_be_repeated_and_run_in_parallel(env):
    """Only an operator changes applications, and wrong input changes nothing."""
    with Cluster(env, n_members=1) as cluster:
        for words in (("add", "billing", "--quota", "1MiB"), ("set", "billing", "--access", "read", "--connections", 5), ("add", "gone"), ("remove", "gone")):
            assert [app(cluster, *words)["changed"] for _ in range(2)] == [True, False]
        assert b"set-applications billing gone\n" in cluster.raftctl("log", "--id", 1).stdout

        fails(cluster, 4, "change the applications", "--key", f"{cluster.dir}/private/bridge.key", "app", "remove", "billing")
        with cluster.connect() as root:
            assert root.ask("get", b".raft-http/apps/billing") == [b"NOT_FOUND"], "a rejected removal has ended the tokens"
            words_value(root.ask("get", b".raft-http/apps/gone"))
        fails(cluster, 4, "other settings", "app", "add", "billing")
        fails(cluster, 4, "cannot change", "app", "set", "billing", "--prefix", "other/")
        fails(cluster, 1, "no application gone", "app", "set", "gone", "--quota", "none")
        fails(cluster, 2, "unknown option --quota", "app", "remove", "billing", "--quota", "none")
        fails(cluster, 2, "Leave out --socket", "--socket", cluster.socket, "app", "list")
        for name in ("", "Billing", "a/b", "x" * 21):
            fails(cluster, 2, "lowercase letters", "app", "add", name)
        for option, values in {"--quota": ("64MB", "1KiB"), "--prefix": ("", "a/*", "a\r", "p" * 256), "--access": ("ro",), "--connections": (0,)}.items():
            for value in values:
                fails(cluster, 2, f"{option} must be", "app", "add", "new", option, value)
        expected = {"name": "billing", "prefix": "billing/", "access": "read", "quota": 2**20, "connections_max": 5, "keys": 0, "bytes": 0, "connections": 0, "grants": [],
                    "cache": None, **dict.fromkeys(f"cache_{name}" for name in ("keys", "bytes", "hits", "misses", "evictions")), "passwords": 0}
        assert listed(cluster) == {"billing": expected}

        app(cluster, "add", "everything", "--prefix", "*")
        for prefix, warns in (("pay", True), ("pay2", True), ("caf\u00e9", True), ("pay/", False), ("pay:", False), ("*", False)):
            added = cluster.raftctl("app", "add", "pay", "--prefix", prefix)
            assert added.returncode == 0 and (b"does not end with a separator" in added.stderr) == warns, added
            app(cluster, "remove", "pay")
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            assert all(pool.map(lambda k: app(cluster, "add", f"app-{k}")["changed"], range(62)))
        assert len(listed(cluster)) == 64
        assert cluster.raftctl("backup", f"{cluster.dir}/backup").returncode == 0, "applications are worth a backup even without keys"
        fails(cluster, 4, "64 applications", "app", "add", "beyond")


def test_an_application_is_confined_in_every_protocol(env):
    """A new application works at once: lines, Redis, HTTP and raftctl, with locks, leases, history and export. Others are rejected."""
    with AppCluster(env, n_members=1, bridge={"connections_max": 40}) as cluster, cluster.connect() as root:
        words_ok(root.ask("put", b"secret", b"1"))
        assert b"no application for the group" in first_reply(cluster.connect_as("billing"), b"get secret\n")
        app(cluster, "add", "billing", "--quota", "64KiB")
        with cluster.connect_as("billing") as billing:
            assert billing.ask("get", b"secret") == [b"NOT_FOUND"]
            words_ok(billing.ask("put", b"line", b"1"))
            words_ok(billing.ask("hold", b"held", b"1"))
            words_error(billing.ask("put", b"large", LARGE), "quota")
            assert first_reply(cluster.connect_as("billing"), b"SET redis 1\r\n").startswith(b"+OK")
            gateway = Gateway(cluster, socket=cluster.app_socket, wrapper=cluster.in_group("billing"))
            assert gateway.get("secret") is None and gateway.put(f"http?acquire={gateway.session()}", b"1")
            for words in (("lease", "grant", "lease", "1h"), ("put", "-l", "lease", "leased", "1"), ("lock", "free", "--", "true"), ("watch", "-i", "--count", "1", "")):
                assert cluster.raftctl_as("billing", *words).returncode == 0, words
            assert cluster.raftctl_as("billing", "lock", "--wait", "0", "held", "--", "true").returncode == 75
            locks = cluster.raftctl("locks").stdout
            assert all(key in locks for key in (b"billing/held", b"billing/http", b"billing/leased")), locks
            exported = cluster.raftctl("export", "billing/").stdout
            assert b"billing/line" in exported and b"billing/redis" in exported and b"billing/held" not in exported
            history = cluster.raftctl("history", "--json", "billing/line").stdout
            assert b'"application":"billing"' in history and b'"uid":%d' % UID in history, history

            app(cluster, "add", "report", "--prefix", "billing/", "--access", "read", "--connections", 1)
            with cluster.connect_as("billing", primary="report") as report:
                assert words_value(report.ask("get", b"line"))[1] == b"1"
                words_error(report.ask("delete", b"line"), "denied")
                assert b"--connections" in first_reply(cluster.connect_as("report"), b"ping\n")
                cluster.wait("the usage report", lambda: listed(cluster)["report"]["connections"] == 1, interval=0.5)
            assert b"several applications" in first_reply(cluster.connect_as("billing", "report"), b"ping\n")
            cluster.wait("an error for Redis", lambda: first_reply(cluster.connect_as(), b"GET line\r\n").startswith(b"-NOPERM "))
            fails(cluster, 4, "belongs to no application", "--socket", cluster.app_socket, "get", "secret")
            outsiders = [cluster.connect_as() for _ in range(100)]
            words_value(cluster.ask_as("billing", "get", b"line"))
            assert all(first_reply(outsider, b"get secret\n").startswith(b"ERR denied ") for outsider in outsiders)
            words_ok(billing.ask("release", b"held"))


def redis(client, command):
    client.send(command + b"\r\n")
    return client.receive_line().strip()


@pytest.mark.parametrize("command", [b"FLUSHDB", b"FLUSHALL"])
def test_an_application_clears_only_its_own_keys(env, command):
    """Its locks and HTTP sessions stay, and so do all keys of others."""
    with AppCluster(env, n_members=1) as cluster, cluster.connect() as root, contextlib.ExitStack() as stack:
        words_ok(root.ask("put", b".raft-http/apps/cache", b"1"))
        holders, gateways, sessions = {}, {}, {}
        for name in "cache", "cache2":
            app(cluster, "add", name)
            holders[name] = stack.enter_context(cluster.connect_as(name))
            words_ok(holders[name].ask("hold", b"held", b"1"))
            gateways[name] = Gateway(cluster, name=name, socket=cluster.app_socket, wrapper=cluster.in_group(name))
            sessions[name] = gateways[name].session()
            assert gateways[name].put("page", b"1") and gateways[name].put(f"lock?acquire={sessions[name]}", b"1")
        before = state(cluster)
        assert redis(stack.enter_context(cluster.connect_as("cache")), command) == b"+OK"
        assert state(cluster) == {key: value for key, value in before.items() if key != b"cache/page"}
        for name, gateway in gateways.items():
            assert gateway.renew(sessions[name]).status == 200 and gateway.put(f"lock?acquire={gateway.session()}") is False
            words_ok(holders[name].ask("release", b"held"))


def test_a_prefix_above_the_databases_can_be_flushed_until_there_are_any(env):
    """An upgrade alone takes no right away. The databases of a first password lie below the prefix ".", so its flush is then rejected."""
    with AppCluster(previous_environment(env), n_members=1, raft={"feature_level_max": 9}) as cluster:
        app(cluster, "add", "dot", "--prefix", ".")
        app(cluster, "add", "shop")
        upgrade_with_downtime(cluster, env.bin)
        with cluster.connect_as("dot") as dot:
            assert redis(dot, b"SET page 1") == redis(dot, b"FLUSHDB") == b"+OK" and state(cluster) == {}
            app(cluster, "password", "shop", f"{cluster.dir}/shop.password")
            cluster.wait("the rejection", lambda: b"not its own" in redis(dot, b"FLUSHDB"), interval=0.1)


def test_a_flush_spares_other_applications(env):
    """A prefix that includes the keys of another application cannot be flushed, also on a connection that is older than the other."""
    with AppCluster(env, n_members=1) as cluster, contextlib.ExitStack() as stack:
        for name, prefix, access in ("all", "*", "write"), ("shop", "shop/", "write"), ("report", "shop/", "read"):
            app(cluster, "add", name, "--prefix", prefix, "--access", access)
        everything, shop, report = (stack.enter_context(cluster.connect_as(name)) for name in ("all", "shop", "report"))
        assert redis(shop, b"SET page 1") == b"+OK"
        assert b"read-only" in redis(report, b"FLUSHDB") and b"not its own" in redis(everything, b"FLUSHDB")
        assert state(cluster) == {b"shop/page": b"1"} and redis(shop, b"FLUSHDB") == b"+OK"
        for prefix, access in ("shop/", "write"), ("shop/cart/", "write"), ("shop/settings/", "read"):
            app(cluster, "add", "other", "--prefix", prefix, "--access", access)
            words_ok(cluster.ask_as("other", "scan", b"none"))  # The first client of an unknown application makes the bridge fetch the table.
            cluster.wait("the rejection", lambda: b"not its own" in redis(shop, b"FLUSHDB"), interval=0.1)
            app(cluster, "remove", "other")
            app(cluster, "add", fresh := f"fresh{len(prefix)}")
            words_ok(cluster.ask_as(fresh, "scan", b"none"))
            cluster.wait("the permission", lambda: redis(shop, b"FLUSHDB") == b"+OK", interval=0.1)


def test_a_flush_spares_the_keys_of_sockets(env):
    """A section [socket NAME] counts like another application."""
    sockets = {name: {"prefix": prefix, "access": access, "path": f"{{dir}}/{name}.sock"} for name, prefix, access in (
        ("orders", "shop/orders/", "write"), ("old", "billing/", "write"), ("report", "cache/", "read"), ("all", "*", "write"))}
    with AppCluster(env, n_members=1, sockets=sockets) as cluster, cluster.connect() as root:
        for name in "shop", "billing", "cache":
            app(cluster, "add", name)
            words_ok(root.ask("put", f"{name}/orders/1".encode(), b"paid"))
            reply = first_reply(cluster.connect_as(name), b"FLUSHDB\r\n")
            assert reply.startswith(b"+OK") if name == "cache" else reply.endswith(b"[socket NAME] of raft.conf\r"), (name, reply)
        assert state(cluster).keys() == {b"shop/orders/1", b"billing/orders/1"}


def test_redis_flush_no_forbids_the_flush_of_an_application(env):
    """The application keeps its lock. The flush works after the operator has followed the error's advice."""
    with AppCluster(env, n_members=1, bridge={"redis_flush": "no"}) as cluster:
        app(cluster, "add", "cache")
        with cluster.connect_as("cache") as holder:
            words_ok(holder.ask("hold", b"held", b"1"))
            reply = first_reply(cluster.connect_as("cache"), b"FLUSHDB\r\n")
            assert reply.startswith(b"-NOPERM ") and b"remove the line redis_flush = no from section [bridge], and restart raft-bridge" in reply
            words_ok(holder.ask("release", b"held"))
        config = pathlib.Path(cluster.config)
        config.write_text(config.read_text(encoding="utf-8").replace("redis_flush = no\n", ""), encoding="utf-8")
        cluster.bridge.stop()
        cluster.bridge.start()
        assert first_reply(cluster.connect_as("cache"), b"FLUSHDB\r\n").startswith(b"+OK")


def test_an_application_cannot_flush_the_scripts_of_others(env):
    """All clients of a bridge share one cache of scripts, so only a client that may write all keys empties it."""
    script = b"""'local n = redis.call("INCR", KEYS[1]) if n == 1 then redis.call("EXPIRE", KEYS[1], ARGV[1]) end return n'"""
    with AppCluster(env, n_members=1) as cluster, cluster.connect() as root:
        app(cluster, "add", "shop")
        app(cluster, "add", "report", "--prefix", "*", "--access", "read")
        assert redis(root, b"SCRIPT LOAD " + script) == b"$40"
        run = b"EVALSHA %s 1 n 60" % root.receive_line().strip()
        assert first_reply(cluster.connect_as("report"), b"SCRIPT FLUSH\r\n").startswith(b"-NOPERM ")
        assert first_reply(cluster.connect_as("shop"), b"SCRIPT FLUSH\r\n").startswith(b"+OK")
        assert redis(root, run) == b":1"
        assert redis(root, b"SCRIPT FLUSH") == b"+OK" and redis(root, run).startswith(b"-NOSCRIPT ")


def test_an_application_that_loses_rights_is_disconnected(env):
    """Its watches end, and its locks outlast its connections. Other applications and a [socket] section of the same name are unaffected."""
    sockets = {"gone": {"prefix": "old/", "path": "{dir}/gone.sock"}}
    with AppCluster(env, n_members=1, sockets=sockets) as cluster, contextlib.ExitStack() as stack:
        for name in ("gone", "frozen", "stays"):
            app(cluster, "add", name)
        holder, watcher, frozen, stays = (stack.enter_context(cluster.connect_as(name)) for name in ("gone", "gone", "frozen", "stays"))
        rival, section = stack.enter_context(cluster.connect()), stack.enter_context(Connection(f"{cluster.dir}/gone.sock"))
        words_ok(holder.ask("hold", b"lock", b"1"))
        assert watcher.ask("watch", b"k")[0] == b"AT"
        words_ok(frozen.ask("put", b"k", b"1"))
        rival.send(b"hold -w 60 gone/lock 2\n")
        app(cluster, "set", "stays", "--quota", "1MiB")
        app(cluster, "set", "frozen", "--access", "read")
        app(cluster, "remove", "gone")
        assert holder.receive_line() is None and frozen.receive_line() is None
        holder.close()
        assert all(line.startswith(b"AT ") for line in iter(watcher.receive_line, None))
        words_ok(stays.ask("put", b"k", b"1"))
        words_ok(section.ask("put", b"k", b"old"))
        assert not select.select([rival.socket], [], [], 0.5)[0], "the lock was released while its holder could still rely on it"
        words_error(cluster.ask_as("frozen", "put", b"k", b"2"), "denied")
        assert first_reply(cluster.connect_as("gone"), b"get k\n").startswith(b"ERR denied ")
        app(cluster, "add", "gone", "--prefix", "old/")
        assert words_value(cluster.ask_as("gone", "get", b"k"))[1] == b"old"
        words_ok(rival.receive())


def test_only_the_main_socket_lists_the_applications(env):
    """`apps` shows each change at once, keeps its place in a pipeline, and fails without a quorum."""
    with AppCluster(env, n_members=1, patient=False) as cluster, cluster.connect() as client:
        def replies(requests, count):
            client.send(requests)
            return [client.receive() for _ in range(count)]

        assert replies(b"apps\n", 1) == [[b"OK"]]
        names = [f"app{k:02}" for k in range(64)]
        for name in names:
            app(cluster, "add", name, "--prefix", "*")
        written, *rows, end, pong = replies(b"put a 1\napps\nping\n", len(names) + 3)
        words_ok(written)
        assert (rows, end, pong) == ([[b"APP", name.encode()] for name in names], [b"OK"], [b"PONG"])
        assert replies(b"apps -x\n", len(names) + 1)[0] == [b"APP", b"app00", b"write", b""]
        words_error(cluster.ask_as(names[0], "apps"), "denied")
        cluster.members[1].stop()
        words_error(client.ask("apps"), "no_quorum")


@pytest.mark.elections
def test_applications_in_an_outage(env):
    """A bridge keeps its table without a quorum. A restarted bridge has none, and says so until a leader is back."""
    with AppCluster(env, n_members=2, bridge={"request_timeout_ms": 3000}) as cluster:
        app(cluster, "add", "billing")
        cluster.wait("a write", lambda: cluster.ask_as("billing", "put", b"k", b"1")[0] == b"OK")
        cluster.wait_agreement()
        leader = cluster.members[cluster.wait_leader()]
        leader.kill()
        assert words_value(cluster.ask_as("billing", "get", "-s", b"k"))[1] == b"1"
        cluster.restart_bridge()
        words_error(cluster.ask_as("billing", "get", "-s", b"k"), "no_quorum")
        leader.start()
        cluster.wait("a read", lambda: cluster.ask_as("billing", "get", b"k")[0] == b"VALUE", timeout=DEADLINE_S)


@pytest.mark.elections
def test_only_a_leader_with_a_quorum_sends_the_applications(env):
    """A leader that is cut off may have a successor already, so its table could readmit an application that was removed."""
    with Cluster(env, n_members=2, raft=SLOW_ELECTIONS) as cluster:
        cluster.wait_voters(cluster.ids)
        app(cluster, "add", "billing")

        def sends_table(k):
            with cluster.dial(k) as connection:
                connection.send(zmtp.client_frame(xxh3, cluster.name, [(1, REQUEST_APP_TABLE, bytes(8))]))
                return b"billing/" in connection.receive()

        xxh3 = zmtp.load_xxh3()
        leader = cluster.wait("the table", lambda: next(filter(sends_table, cluster.ids), None))
        follower = cluster.members[cluster.followers(leader)[0]]
        follower.pause()
        assert not sends_table(leader)
        follower.resume()


def test_a_distant_bridge_pauses_between_queries_for_applications(env):
    """A reply ends the retries even if it arrives after the next retry was sent."""

    class DistantCluster(HostsCluster, AppCluster):
        pass

    with DistantCluster(env, n_members=1, bridge_host=2, round_trip_ms=400, raft={"metrics_listen": "{dir}/%i.metrics"}) as cluster:
        app(cluster, "add", "billing")
        cluster.wait("a read", lambda: first_reply(cluster.connect_as("billing"), b"get k\n").startswith(b"NOT_FOUND"))

        def count_reads():
            return Metrics(f"{cluster.dir}/1.metrics").value("raftkv_reads_total", outcome="answered")

        def is_quiet():
            before = count_reads()
            time.sleep(2)
            return count_reads() == before > 2

        cluster.wait("a pause between queries", is_quiet, timeout=DEADLINE_S)


def test_an_application_and_a_section_both_limit_a_prefix(env):
    """The lower quota applies, and health and the metrics show it once."""
    sockets = {"billing": {"prefix": "billing/", "max": "128KiB", "path": "{dir}/billing.sock"}}
    with Cluster(env, n_members=1, sockets=sockets, raft={"metrics_listen": "{dir}/%i.metrics"}) as cluster, Connection(f"{cluster.dir}/billing.sock") as client:
        app(cluster, "add", "billing", "--quota", "1MiB")
        words_ok(client.ask("put", b"a", LARGE))
        words_error(client.ask("put", b"b", LARGE), "quota")
        app(cluster, "set", "billing", "--quota", "64KiB")
        words_error(client.ask("put", b"b", b"small"), "quota")
        assert json.loads(cluster.raftctl("health", "--json").stdout)["quotas_differ"] == []
        assert b"raftctl app set billing --quota" in cluster.raftctl("health").stdout
        metrics = exchange(f"{cluster.dir}/1.metrics", "/metrics")[2].splitlines()
        assert [line.split()[-1] for line in metrics if line.startswith("raftkv_application_limit_bytes")] == ["65536"]
        app(cluster, "set", "billing", "--quota", "none")
        words_ok(client.ask("put", b"b", b"small"))


def test_a_removal_ends_the_tokens_of_gateways(env):
    """A token stays dead after the application is added again, also in a gateway that has not seen the removal. Other tokens keep working."""
    with AppCluster(env, n_members=1) as cluster:

        def start(name, generation, application="billing"):
            wrapper = ["env", f"RAFT_TOKEN_GENERATION={generation}", *cluster.in_group(application)]
            return Gateway(cluster, name, socket=cluster.app_socket, wrapper=wrapper)

        def statuses(gateway):
            requests = [("PUT", "/v1/kv/a", b"1"), ("GET", "/v1/kv/a", None), ("GET", "/v1/kv/a?stale", None), ("GET", "/v1/agent/self", None),
                        ("PUT", "/v1/txn", [{"KV": {"Verb": "set", "Key": "a"}}]), ("PUT", "/v1/txn", [{"KV": {"Verb": "get", "Key": "a"}}])]
            return {gateway.request(*request).status for request in requests}

        for name in ("billing", "mail"):
            app(cluster, "add", name)
        running, other = start("running", ""), start("other", "", "mail")
        assert statuses(running) == {200}
        app(cluster, "remove", "billing")
        app(cluster, "add", "billing", "--prefix", "billing/")
        # Neither a cleanup of the application's keys nor an import that deletes all other keys brings the token back.
        assert cluster.raftctl("delete", "-p", "billing/").returncode == 0
        pathlib.Path(cluster.dir, "keys.json").write_text('[{"key": "a", "flags": 0, "value": "MQ=="}]', encoding="ascii")
        assert cluster.raftctl("import", "--format", "consul", "--delete", "", "--yes", f"{cluster.dir}/keys.json").returncode == 0
        assert statuses(start("was-down", "")) == {403}
        cluster.wait("the running gateway to reject its token", lambda: statuses(running) == {403}, interval=0.2)
        assert running.request("GET", "/v1/catalog/service/web").status == 403
        assert [running.request("GET", path, headers={}).status for path in ("/metrics", "/v1/status/leader")] == [200, 200]
        generation = words_value(cluster.ask_as("billing", "generation"))[1].decode()
        assert statuses(start("renewed", generation)) == statuses(other) == {200}


def test_a_gateway_checks_its_token_without_a_quorum(env):
    """A gateway that starts during an outage still serves stale reads, but not for a dead token."""
    with AppCluster(env, n_members=2, patient=False) as cluster:
        for verb in ("add", "remove", "add"):
            app(cluster, verb, "billing")
        generation = words_value(cluster.ask_as("billing", "generation"))[1].decode()
        words_ok(cluster.ask_as("billing", "put", b"a", b"1"))
        cluster.members[cluster.followers(cluster.wait_leader())[0]].stop()
        for name, value, status in (("current", generation, 200), ("dead", "", 403)):
            wrapper = ["env", f"RAFT_TOKEN_GENERATION={value}", *cluster.in_group("billing")]
            gateway = Gateway(cluster, name, socket=cluster.app_socket, wrapper=wrapper)
            assert gateway.read("a?stale").status == gateway.request("PUT", "/v1/txn?stale", [{"KV": {"Verb": "get", "Key": "a"}}]).status == status


@pytest.mark.elections
def test_a_stale_reply_does_not_confirm_a_token(env):
    """A member that has missed the removal admits a stale read with the dead token. The write that follows at once is still rejected."""
    # With credentials, a restarted member would serve no read before it has heard from a leader.
    with AppCluster(env, n_members=3, keys=False) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        cluster.wait_voters(cluster.ids)
        app(cluster, "add", "billing")
        words_ok(cluster.ask_as("billing", "put", b"a", b"outdated"))
        cluster.wait_agreement()
        # The second write records on the member's disk that the first one is committed.
        words_ok(cluster.ask_as("billing", "put", b"b", b"1"))
        cluster.wait_agreement()
        cluster.members[3].stop()
        app(cluster, "remove", "billing")
        app(cluster, "add", "billing", "--prefix", "billing/")
        words_ok(cluster.ask_as("billing", "put", b"a", b"current"))
        for k in (1, 2):
            cluster.members[k].kill()
        cluster.members[3].start()
        gateway = Gateway(cluster, "dead", socket=cluster.app_socket, wrapper=["env", "RAFT_TOKEN_GENERATION=", *cluster.in_group("billing")])
        assert gateway.request("GET", "/v1/kv/a?stale&raw").body == b"outdated"
        write = pool.submit(gateway.request, "PUT", "/v1/kv/a", b"overwritten")
        cluster.members[1].start()
        assert write.result().status == 403
        assert words_value(cluster.ask_as("billing", "get", b"a"))[1] == b"current"


def test_the_check_of_a_token_needs_no_further_connection(env):
    """Two connections are enough for reads, writes and the agent's paths. A gateway that gets no connection admits no unchecked token."""
    with AppCluster(env, n_members=1) as cluster:
        app(cluster, "add", "billing", "--connections", 2)
        wrapper = ["env", "RAFT_TOKEN_GENERATION=", *cluster.in_group("billing")]
        first, second = (Gateway(cluster, name, socket=cluster.app_socket, wrapper=wrapper) for name in ("first", "second"))
        requests = [("GET", "/v1/agent/self", None), ("PUT", "/v1/kv/a", b"1"), ("GET", "/v1/kv/a", None)]
        assert [first.request(*request).status for request in requests] == [200, 200, 200]
        assert second.request("GET", "/v1/agent/self").status == 500


def test_only_one_request_to_the_agent_waits_for_a_lost_quorum(env):
    """After a check of the token has timed out, the next requests are served without one."""
    pause_s = 4  # The gateway begins no check for this long after a timeout. A slower test therefore sees more checks.
    with AppCluster(env, n_members=2, patient=False) as cluster:
        app(cluster, "add", "billing")
        words_ok(cluster.ask_as("billing", "put", b"a", b"1"))
        recorder = Recorder(f"{cluster.dir}/recorder.sock", [cluster.connect_as("billing") for _ in range(8)])
        gateway = Gateway(cluster, "gateway", socket=recorder.path, wrapper=["env", "RAFT_TOKEN_GENERATION="])
        cluster.members[cluster.followers(cluster.wait_leader())[0]].stop()
        began = time.monotonic()
        assert {gateway.request("GET", "/v1/agent/self").status for _ in range(5)} == {200}
        n_checks = wait_for(lambda: recorder.requests.count(b"generation\n"), "the first check")
        assert n_checks <= 1 + (time.monotonic() - began) / pause_s


def test_a_full_store_does_not_prevent_a_removal(env):
    """The removal cannot be recorded then, so the command says how to delete the tokens."""
    with AppCluster(env, n_members=1) as cluster, cluster.connect() as root:
        words_ok(root.ask("put", b"large", LARGE))
        app(cluster, "add", "all", "--prefix", "*", "--quota", "64KiB")
        result = cluster.raftctl("app", "remove", "all")
        assert result.returncode == 0 and b"raftctl app http all off" in result.stderr and not listed(cluster), result
