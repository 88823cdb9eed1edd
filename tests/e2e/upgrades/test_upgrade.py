"""Rolling upgrades: programs of different releases in one cluster, under load. No request may fail.

The programs of earlier releases are built from the history, those of a later one from this tree (prepare.py).
"""

import contextlib
import dataclasses
import json
import os
import pathlib
import select
import subprocess
import tempfile
import time

import manual
import pytest
from injection import full_frames
from cluster import GENEROUS_TIMEOUT_MS, Cluster, wait_for, words_ok
from deadline import DEADLINE_S
from environment import SLOW_ELECTIONS
from gateway import Gateway
from history import History
from kvclient import Connection, ProtocolError, ask_all, join
from load import Load, Worker
from operating.applications import app, fails, listed
from operating.release_cases import cheap_cases, costly_cases
from operating.releases import LATER_VERSION, NEWEST_LEVEL, RELEASED, level_of, release
from resp import CLOSED, Connection as RedisConnection
from operating.config_keys import keys_of
from namespaces.terminal import in_seconds

from shown_output import expect_shown, wait_shown
from store_clients.protocol_clients import Http, Redis
WITHOUT_KEYS = ("0.1.0", "0.2.0")  # These releases have no access keys.
KEYS = [b"shared-%d" % k for k in range(3)]
# A snapshot after little log, so that a wiped member has to be sent one.
SMALL_LOG = {"snapshot_log_size": "64KiB", "snapshot_log_percent": 50, "segment_size": "4MiB"}
# Requests that 0.2 does not have, with the first word of their answer.
NEW_REQUESTS = {
    ("put", "-t", "1h", b"new/1", b"v"): b"OK",
    ("txn", "put", b"new/2", b"v"): b"OK",
    ("expire", b"new/2", "1h"): b"OK",
    ("ttl", b"new/2"): b"TTL",
    ("scan", b"new/"): b"OK",
    ("range", b"new/", b"new0"): b"OK",
    ("count", b"new/"): b"COUNT",
    ("delete", "-p", b"new/"): b"COUNT",
}


class Client(Worker):
    """Sends puts, gets and deletes of a few keys in bursts over one connection; a reply that is an error is a failure.

    When the bridge closes the connection it connects again, as a client of a bridge that is replaced has to. What it had
    asked and was not told has an unknown fate in the history.
    """

    DEPTH = 8

    def __init__(self, path, number, history):
        super().__init__(path, number, history)
        self.longest = 0.0
        self.lost = []  # requests without an answer, for each lost connection

    def lines(self, burst):
        for k in range(self.DEPTH):
            key = KEYS[(burst + k) % len(KEYS)]
            value = b"%d.%d.%d" % (self.number, burst, k)
            words = [(b"put", key, value), (b"get", key), (b"get", key), (b"delete", key)][(burst + k) % 4]
            yield join(*words)

    def connect(self):
        def connected():
            try:
                return Connection(self.path, history=self.history)
            except (FileNotFoundError, ConnectionRefusedError):
                return None

        return wait_for(connected, "the bridge to accept connections")

    def burst(self, client, lines):
        tokens = [client.recorder.call(line) for line in lines]
        began = time.monotonic()
        try:
            client.send(b"".join(lines))
            while tokens:
                reply = client.receive()
                assert reply[0] in (b"OK", b"VALUE", b"NOT_FOUND"), f"a request failed: {reply}"
                client.recorder.returned(tokens.pop(0), reply)
                self.requests += 1
        except (ProtocolError, ConnectionError):
            self.lost.append(len(tokens))
            client.close()
            client = self.connect()
        self.longest = max(self.longest, time.monotonic() - began)
        return client

    def work(self):
        client = self.connect()
        burst = 0
        while not self.stopping.is_set():
            burst += 1
            client = self.burst(client, list(self.lines(burst)))
        client.close()


class Bursts(Load):
    """Some clients, which have begun."""

    def __init__(self, cluster):
        super().__init__(Client, 4, cluster.socket, History())

    def __enter__(self):
        super().__enter__()
        self.wait_progress(200)
        return self

    def lost_connections(self):
        return sum(len(client.lost) for client in self.workers)

    def longest(self):
        return max(client.longest for client in self.workers)


class Mixed(Cluster):
    """A cluster whose programs come from two directories: older ones first, newer ones as they are replaced.

    The tests choose each leader. Those with the marker `elections` need only timers, such as the one that gives a wiped member its vote back."""

    def __init__(self, env, old, new, **arguments):
        if env.elections:
            arguments["raft"] = SLOW_ELECTIONS | arguments.get("raft", {})
        bridge = {"request_timeout_ms": GENEROUS_TIMEOUT_MS}  # Releases before 0.6 reject redis_timeout_ms.
        super().__init__(dataclasses.replace(env, bin=old), keys=os.path.basename(old) not in WITHOUT_KEYS, bridge=bridge, **arguments)
        self.old, self.new = old, new

    def tool(self, directory, *arguments):
        command = [os.path.join(directory, "raftctl"), "--config", self.config, *map(str, self.with_timeout(arguments))]
        return subprocess.run(command, capture_output=True, timeout=DEADLINE_S, check=False)

    def expect_tool(self, directory, *arguments):
        """Runs a command that only reads, and must succeed. Whatever its --timeout, an old raftctl calls a member unreachable if the
        connection takes long, so its command is repeated for that one reason."""
        def conclusive_result():
            result = self.tool(directory, *arguments)
            has_given_up = directory == self.old and result.returncode != 0 and b"unreachable" in result.stdout + result.stderr
            return None if has_given_up else result

        result = wait_for(conclusive_result, f"{directory}/raftctl {arguments} to reach every member")
        assert result.returncode == 0, f"{directory} {arguments}: {result}"

    def use(self, process, directory):
        process.command[0] = os.path.join(directory, os.path.basename(process.command[0]))

    def replace(self, k, directory):
        """Stops the member, as a package does, and starts the other program; until it has caught up."""
        self.members[k].stop()
        self.use(self.members[k], directory)
        self.members[k].start()
        self.wait_caught_up(k)

    def level(self):
        """What the newer raftctl says of the cluster."""
        self.bin = self.new
        return wait_for(lambda: self.status()["feature_level"], "the leader to report its feature level")

    def wait_level(self, level):
        wait_for(lambda: self.level() == level, f"feature level {level}", interval=0.05)

    def newest_level(self):
        """The feature level of the newest program that runs."""
        self.bin = self.new
        return max(member["feature_level_known"] for member in self.status()["members"] if member["reachable"])

    def compare_copies(self):
        """All members, whatever their program is, have the same hash after the same entry."""
        result = self.tool(self.new, "verify")
        assert result.returncode == 0, f"{result}"

    def replace_bridge(self, load, directory):
        """Connections end, and clients come back. Without a socket that systemd keeps open, one that comes back at once may still
        meet the old bridge, and has to come back again."""
        before = {client: len(client.lost) for client in load.workers}
        self.bridge.stop()
        # A client can still read one burst of replies from the old bridge. Any further reply comes from the new one.
        served = {client: client.requests + Client.DEPTH for client in load.workers}
        self.use(self.bridge, directory)
        self.bridge.start()
        wait_for(lambda: load.check() or all(len(client.lost) > before[client] and client.requests > served[client] for client in load.workers),
                 "all clients to have moved")
        load.wait_progress(200)
        return load.lost_connections()

    def lead(self, k):
        result = self.raftctl("transfer", k)
        assert result.returncode == 0 or self.leader() == k, f"{result}"
        wait_for(lambda: self.leader() == k, f"member {k} to lead")

    def snapshot_reaches(self, k, leader, load):
        """The member loses its disk while that other one leads: it is sent a snapshot, and votes again."""
        self.lead(leader)
        old = self.wait_voters(self.ids)[k]
        wait_for(lambda: self.member_status()[leader]["first"] > 2, "the leader's log to be compacted")
        self.members[k].stop()
        self.wipe(k)
        load.wait_progress(200)
        if self.leader() != leader:
            self.lead(leader)
        self.members[k].start()
        wait_for(lambda: (self.voters() or {}).get(k, old) != old, f"member {k} to vote again", interval=0.05)
        self.wait_voters(self.ids)
        log = self.members[k].log_since_start()
        assert "installed the snapshot" in log or "installs the snapshot" in log  # the second up to 0.2
        load.wait_progress(200)

    def refuses_to_start(self, k, directory, code, *texts):
        """The member is stopped; that program does not start on its directory and says why."""
        self.use(self.members[k], directory)
        self.members[k].start(wait=False)
        self.members[k].wait_exit(code)
        for text in texts:
            assert text in self.members[k].log_since_start(), self.members[k].log_since_start()


@pytest.mark.elections
@pytest.mark.expensive
def test_0_1_0_is_upgraded_under_load(env):
    """Five members and a bridge of 0.1.0, replaced one after another; one goes back before the last is done."""
    old = release("0.1.0")
    with Mixed(env, old, env.bin, raft=SMALL_LOG) as cluster:
        cluster.wait_voters(cluster.ids)
        with Bursts(cluster) as load:
            load.wait_progress(4000)
            cluster.replace(1, env.bin)
            load.wait_progress(200)
            cluster.replace(2, env.bin)
            assert cluster.level() == 1
            # What is new is held back: going back is possible.
            cluster.replace(2, old)
            load.wait_progress(200)
            cluster.replace(2, env.bin)
            cluster.snapshot_reaches(4, 1, load)  # from a new leader to an old member
            cluster.snapshot_reaches(2, 5, load)  # and the other way round
            for directory in (old, env.bin):
                for words in (("status",), ("member", "list"), ("dump", "--id", 1), ("dump", "--id", 5), ("verify",)):
                    cluster.expect_tool(directory, *words)
            for k in (3, 4):
                cluster.replace(k, env.bin)
                load.wait_progress(200)
                assert cluster.level() == 1
            assert b"feature level 1; to raise it, install the newest version on member 5" in cluster.raftctl("status").stdout
            assert load.lost_connections() == 0
            lost = cluster.replace_bridge(load, env.bin)
            cluster.replace(5, env.bin)
            cluster.wait_level(cluster.newest_level())
            load.wait_progress(200)
            # From here on 0.1.0 would misread what is written, and refuses it.
            cluster.members[3].stop()
            cluster.refuses_to_start(3, old, 76, "was written by a newer version; install that version again")
            cluster.use(cluster.members[3], env.bin)
            cluster.members[3].start()
            load.wait_progress(200)
            assert load.lost_connections() == lost
        cluster.wait_agreement()
        assert len({cluster.dump(k) for k in cluster.ids}) == 1
        figures = load.history.check(env)
        unanswered = sum(sum(client.lost) for client in load.workers)
        env.note(f"{figures}; {unanswered} unanswered when the bridge was replaced; longest burst {load.longest():.2f} s")


def answers(cluster, requests):
    with Connection(cluster.socket) as client:
        return [client.ask_lines(*words)[-1] for words in requests]


def check_new_requests(cluster, served):
    """Requests that 0.2 does not have: refused by name, or served."""
    replies = answers(cluster, NEW_REQUESTS)
    if served:
        assert [reply[0] for reply in replies] == list(NEW_REQUESTS.values()), f"{replies}"
    for reply in replies:
        assert served or (reply[:2] == [b"ERR", b"unknown_command"] and b"not all members " in reply[2]), f"{reply}"


@pytest.mark.elections
@pytest.mark.parametrize("version", costly_cases(RELEASED[1:]))
def test_a_release_is_upgraded_under_load(env, version):
    """No request fails and no copy differs while the members and the bridge are replaced one after another.

    Snapshots go both ways, and a member can go back until the level rises. Requests that 0.2 lacks are rejected by name until the last
    member knows them."""
    old, level = release(version), level_of(version)
    with Mixed(env, old, env.bin, n_members=3, raft=SMALL_LOG) as cluster:
        cluster.wait_voters(cluster.ids)
        cluster.wait_level(level)
        with Bursts(cluster) as load:
            load.wait_progress(4000)
            cluster.replace(1, env.bin)
            cluster.snapshot_reaches(3, 1, load)  # from a new leader to an old member
            cluster.snapshot_reaches(1, 2, load)  # and the other way round
            for directory in (old, env.bin):
                for words in (("status",), ("health",), ("member", "list"), ("dump", "--id", 1), ("dump", "--id", 3), ("verify",)):
                    cluster.expect_tool(directory, *words)
            cluster.replace(2, env.bin)
            cluster.compare_copies()
            cluster.replace(1, old)
            load.wait_progress(200)
            assert load.lost_connections() == 0
            lost = cluster.replace_bridge(load, env.bin)
            cluster.replace(1, env.bin)
            cluster.lead(1)
            check_new_requests(cluster, served=level >= 3)
            cluster.compare_copies()
            assert cluster.level() == level
            cluster.replace(3, env.bin)
            cluster.wait_level(cluster.newest_level())
            check_new_requests(cluster, served=True)
            cluster.compare_copies()
            load.wait_progress(200)
            assert load.lost_connections() == lost
            if cluster.newest_level() > level:
                cluster.members[2].stop()
                refusal = f"was written at feature level {cluster.newest_level()}", f"levels up to {level}"
                cluster.refuses_to_start(2, old, 78, *refusal)
                cluster.use(cluster.members[2], env.bin)
                cluster.members[2].start()
        cluster.wait_agreement()
        assert len({cluster.dump(k) for k in cluster.ids}) == 1
        env.note(f"{load.history.check(env)}; longest burst {load.longest():.2f} s")


@pytest.mark.expensive
def test_lease_rules_while_0_7_0_is_upgraded(env):
    """Old and new members apply the old rules alike, whoever leads. At level 8 the new rules also apply to the writes of an old bridge."""
    sockets = {"app": {"prefix": "app/", "path": "{dir}/app.sock"}}
    with Mixed(env, release("0.7.0"), env.bin, n_members=2, sockets=sockets) as cluster, Connection(f"{cluster.dir}/app.sock") as client:
        def survives_update(name):
            words_ok(client.ask("lease", "grant", name + "/untouched", "1h"))
            words_ok(client.ask("lease", "grant", "-v", "same", name, "1h"))
            words_ok(client.ask("update", name, "same"))
            cluster.compare_copies()
            return client.ask("lease", "renew", name)[0] == b"TTL"

        cluster.wait_voters(cluster.ids)
        cluster.wait_level(7)
        cluster.replace(1, cluster.new)
        for leader in cluster.ids:
            cluster.lead(leader)
            assert not survives_update(f"mixed-{leader}")
        cluster.replace(2, cluster.new)
        cluster.wait_level(cluster.newest_level())
        assert survives_update("upgraded")


@pytest.mark.expensive
def test_transactions_while_0_8_0_is_upgraded(env):
    """Below level 9 all members apply the rules of 0.8, whichever bridge and leader a write passes. Then a new bridge's transactions are all
    or nothing, without a restart, and an unchanged put keeps a lock's TTL through either bridge."""
    with Mixed(env, release("0.8.0"), env.bin, n_members=2) as cluster:
        def is_atomic(client):
            words_ok(client.ask("txn delete from put to 0"))
            reply = client.ask("txn put from 90 expire job 10 put to 110")
            is_written = client.ask("get from")[0] == b"VALUE"
            assert reply[:2] == [b"ERR", b"partial" if is_written else b"bad_request"], reply
            return not is_written

        def keeps_ttl(client):
            words_ok(client.ask("hold -t 1h lock same"))
            words_ok(client.ask("update lock same"))
            left = client.ask("ttl lock")[2]
            client.ask("release lock")
            return left != b"never"

        def expect_rules_of_0_8():
            for leader in cluster.ids:
                cluster.lead(leader)
                assert not any(rule(client) for rule in (is_atomic, keeps_ttl) for client in (old_client, new_client))
            assert cluster.level() == 8
            cluster.compare_copies()

        cluster.wait_voters(cluster.ids)
        cluster.wait_level(8)
        bridge, path = cluster.add_bridge("new")
        bridge.stop()
        cluster.use(bridge, cluster.new)
        bridge.start()
        with cluster.connect() as old_client, Connection(path) as new_client:
            words_ok(new_client.ask("txn lease grant l 1h put -l l job 1"))
            cluster.replace(1, cluster.new)
            expect_rules_of_0_8()
            cluster.lead(1)
            cluster.replace(1, cluster.old)
            expect_rules_of_0_8()
            for k in cluster.ids:
                cluster.replace(k, cluster.new)
            cluster.wait_level(cluster.newest_level())
            assert is_atomic(new_client) and not is_atomic(old_client)
            assert keeps_ttl(new_client) and keeps_ttl(old_client)
        cluster.compare_copies()
        history = cluster.tool(cluster.old, "history", "to")
        assert history.returncode == 4 and b"raftctl" in history.stderr, history


class ShortTtls(Worker):
    """Writes, renews and reads shared keys whose TTLs are so short that many requests meet an overdue key."""

    def round(self, client):
        key = f"short/{self.requests % 3}"
        for request in f"put -t {1 + self.number}ms {key} 1", f"get {key}", f"expire {key} 1ms", f"cas {key} 0 2", f"ttl {key}":
            reply = client.ask(request)
            assert reply[0] != b"ERR", reply
        self.requests += 1


def test_short_ttls_while_1_0_0_is_upgraded(env):
    """Members of both releases agree on overdue keys, whoever leads. At the new level, the bridge, the gateway and raftctl of 1.0 keep working, and
    get the new rules for expired keys and size limits."""
    with Mixed(env, release("1.0.0"), env.bin, n_members=3) as cluster:
        cluster.wait_voters(cluster.ids)
        http = Http(Gateway(cluster, program=os.path.join(cluster.old, "raft-http")))
        cluster.wait_level(9)
        with Load(ShortTtls, 4, cluster.socket, None) as load, Redis(cluster.socket) as redis:
            for k in cluster.ids:
                load.wait_progress(100)
                cluster.compare_copies()
                cluster.replace(k, cluster.new)
                cluster.make_leader(k)
            cluster.wait_level(NEWEST_LEVEL)
            for client in 50 * (redis, http):
                redis.call("SET", "token", "1", "PX", 1)
                time.sleep(0.002)
                assert client.get("token") is None
            http.put("large", 500_000 * b"x")
            replies = redis.pipeline(["MULTI"], ["MGET", "large", "large", "large"], ["DEL", "large"], ["EXEC"])[-1].content
            assert [reply.content[:5] for reply in replies] == 2 * [b"LIMIT"] and http.get("large")
            load.wait_progress(100)
        cluster.compare_copies()
        for words in ["status"], ["export", "large"], ["verify"]:
            cluster.expect_tool(cluster.old, *words)
        assert b"expire-keys" in cluster.tool(cluster.new, "log", "--id", 1).stdout
        assert b"Upgrade raftctl" in cluster.tool(cluster.old, "history", "large").stderr


def expect_no_level_10(cluster):
    """The commands of 1.0 work, and the newer ones name the level and leave no file."""
    password = f"{cluster.dir}/password"
    for words in ("add", "plain"), ("set", "plain", "--quota", "1MiB"), ("remove", "plain"):
        assert app(cluster, *words)["changed"]
    for words in ("app", "add", "new", "--cache", "1MiB"), ("app", "password", "shop", password), ("app", "password", "shop", "--off"), ("upgrade-redis", "--yes"):
        fails(cluster, 4, "needs feature level 10, but the cluster is at level 9", *words)
    assert not os.path.exists(password) and list(listed(cluster)) == ["shop"]


def test_applications_while_1_0_0_is_upgraded(env):
    """Caches and passwords need level 10, whoever leads. Then raftctl of 1.0 keeps them, unless it removes their application."""
    with Mixed(env, release("1.0.0"), env.bin, n_members=3) as cluster:
        cluster.wait_voters(cluster.ids)
        app(cluster, "add", "shop")
        cluster.wait_level(9)
        expect_no_level_10(cluster)
        cluster.replace(1, cluster.new)
        cluster.make_leader(1)
        expect_no_level_10(cluster)
        for k in (2, 3):
            cluster.replace(k, cluster.new)
        cluster.wait_level(NEWEST_LEVEL)

        old_backup, new_backup = f"{cluster.dir}/old.backup", f"{cluster.dir}/new.backup"
        assert cluster.raftctl("backup", old_backup).returncode == 0
        app(cluster, "set", "shop", "--cache", "1MiB")
        app(cluster, "password", "shop", f"{cluster.dir}/password")
        assert cluster.tool(cluster.old, "app", "set", "shop", "--quota", "2MiB").returncode == 0
        assert [listed(cluster)["shop"][key] for key in ("quota", "cache", "passwords")] == [2 * 2**20, 2**20, 1]
        assert cluster.tool(cluster.old, "backup", new_backup).returncode == 0
        assert cluster.tool(cluster.old, "check", old_backup).returncode == 0
        assert b"from a newer version" in cluster.tool(cluster.old, "check", new_backup).stderr
        for words in ("remove", "shop"), ("add", "shop"):
            assert cluster.tool(cluster.old, "app", *words).returncode == 0
        assert [listed(cluster)["shop"][key] for key in ("cache", "passwords")] == [None, 0]
        cluster.compare_copies()


def test_databases_wait_for_upgrade_redis(env):
    """The socket of an upgraded cluster rejects SELECT until the manual's command, and so does that of a cluster from an earlier backup."""
    def selects(client):
        return client.ask("SELECT", "1").kind == b"+"

    with Mixed(env, release("1.0.0"), env.bin, n_members=1) as cluster:
        cluster.wait_level(9)
        cluster.replace(1, cluster.new)
        cluster.wait_level(NEWEST_LEVEL)
        cluster.use(cluster.bridge, cluster.new)
        cluster.settings["bridge"]["redis_timeout_ms"] = GENEROUS_TIMEOUT_MS
        cluster.write_config()
        cluster.restart_bridge()
        app(cluster, "add", "shop", "--cache", "1MiB")
        backup = f"{cluster.dir}/backup"
        with Redis(cluster.socket) as careless:
            assert not selects(careless)
            careless.put("session", "1")
            assert b"database 0" in fails(cluster, 2, "Add --yes", "upgrade-redis").stdout
            fails(cluster, 4, "change the applications", "--key", f"{cluster.dir}/private/bridge.key", "upgrade-redis", "--yes")
            assert cluster.raftctl("backup", backup).returncode == 0
            assert not selects(careless) and careless.get("session") == b"1"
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
        assert cluster.raftctl("restore", "--no-wait", "--data", cluster.data(1), backup).returncode == 0
        cluster.members[1].start()
        cluster.restart_bridge()
        fails(cluster, 2, "Add --yes", "upgrade-redis")
        with Redis(cluster.socket) as client:
            assert client.get("session") == b"1" and not selects(client)


@pytest.mark.parametrize("repair, value", [("restore", b"old"), ("recover", b"new")])
def test_repairs_of_1_0_0_after_a_rollback(env, repair, value):
    """The directories have the file last-backup, which 1.0 does not know. Its `backup`, `check`, `restore`, `recover` and `rejoin` work on them."""
    with Mixed(env, env.bin, env.bin, n_members=2, raft={"feature_level_max": 9}) as cluster:
        old, backup = release("1.0.0"), f"{cluster.dir}/backup"

        def run_old(*words):
            result = cluster.tool(old, "--timeout", GENEROUS_TIMEOUT_MS, *words)
            assert result.returncode == 0, result

        cluster.wait_level(9)
        for k in cluster.ids:
            cluster.replace(k, old)
            assert pathlib.Path(cluster.data(k), "last-backup").exists()
        run_old("put", "k", "old")
        run_old("backup", backup)
        run_old("put", "k", "new")
        for k in cluster.ids:
            cluster.members[k].stop()
            run_old("check", "--data", cluster.data(k))
        run_old("--id", 1, repair, "--yes", "--no-wait", *([backup] if repair == "restore" else []))
        cluster.members[1].start()
        wait_for(lambda: cluster.raftctl("get", "k").stdout == value, "member 1 to lead the new cluster")
        run_old("--id", 2, "rejoin", "--yes")
        cluster.members[2].start()
        cluster.wait_voters(cluster.ids)
        assert cluster.raftctl("get", "-s", "--id", 2, "k").stdout == value


def test_1_0_0_restores_into_the_directory_of_a_waiting_member(env):
    """`restore --data` of 1.0 rejects a directory with an unknown file, so a member must not write last-backup before it has data."""
    with Mixed(env, env.bin, env.bin, n_members=2, raft={"feature_level_max": 9}) as cluster:
        backup = f"{cluster.dir}/backup"
        assert cluster.raftctl("put", "k", "v").returncode == 0 and cluster.raftctl("backup", backup).returncode == 0
        for k in cluster.ids:
            cluster.members[k].stop()
        cluster.wipe(2)
        cluster.members[2].start()
        cluster.members[2].stop()
        result = cluster.tool(release("1.0.0"), "--id", 2, "restore", "--no-wait", "--data", cluster.data(2), backup)
        assert result.returncode == 0, result


@pytest.mark.expensive
def test_raftctl_of_0_7_0_gets_no_wrong_history(env):
    """It would skip the transactions of level 8 without a word. So members refuse them, although it can still read the plain writes
    of a log below level 10."""
    with Mixed(env, env.bin, env.bin, n_members=1, raft={"feature_level_max": 9}) as cluster, cluster.connect() as client:
        old = release("0.7.0")
        cluster.wait_level(9)
        del cluster.settings["raft"]["feature_level_max"]  # 0.7 rejects this value. The member keeps it, because it is not reloaded.
        cluster.write_config()
        words_ok(client.ask("put a plain"))
        assert b"plain" in cluster.tool(old, "history", "a").stdout
        revision = int(client.ask("txn put a marked put b marked")[1])
        for words in ("history", "a"), ("export", "--at", str(revision), "a"):
            result = cluster.tool(old, *words)
            assert result.returncode == 4 and b"too old" in result.stderr, result
            assert b"marked" in cluster.tool(env.bin, *words).stdout
        assert cluster.tool(old, "--id", "1", "log").returncode == 0


@pytest.mark.expensive
def test_messages_while_0_4_0_is_upgraded(env):
    """A subscription of a new bridge lasts through the upgrade of the members. An old bridge goes on with its notifications beside messages."""
    old = release("0.4.0")
    with Mixed(env, old, env.bin, n_members=3) as cluster:
        cluster.wait_voters(cluster.ids)
        cluster.wait_level(4)
        paths = []
        for name in ("here", "there"):
            bridge, path = cluster.add_bridge(name)
            bridge.kill()  # A bridge of 0.4 opens its socket before it handles SIGTERM.
            cluster.use(bridge, env.bin)
            bridge.start()
            paths.append(path)
        with contextlib.ExitStack() as stack:
            writer, here, there, former = (stack.enter_context(RedisConnection(path)) for path in (paths[0], *paths, cluster.socket))
            for listener in (here, there, former):
                listener.ask("PSUBSCRIBE", "*[xs]")  # news, and __keyspace@0__:x
            for k in cluster.ids:
                assert writer.ask("PUBLISH", "news", "local").number() == 1 and here.receive().endswith(b"local\r\n")
                writer.ask("SET", "x", k)
                assert all(listener.receive().endswith(b"set\r\n") for listener in (here, there, former))
                cluster.replace(k, env.bin)
                cluster.wait_leader()
            cluster.wait_level(cluster.newest_level())
            wait_for(lambda: writer.ask("PUBLISH", "news", "all") and select.select([there.socket], [], [], 0.1)[0], "a message on the other host")
            assert there.receive().endswith(b"all\r\n")
            writer.ask("SET", "x", "last")
            assert former.receive().endswith(b"set\r\n")


@pytest.mark.expensive
def test_small_keys_of_0_4_0_fill_the_store(env):
    """Small keys count more than in 0.4. The first upgraded member reports a full store while the old leader still takes writes."""
    with Mixed(env, release("0.4.0"), env.bin, n_members=3, raft={"store_max": "1MiB"}) as cluster:
        cluster.wait_voters(cluster.ids)
        cluster.lead(3)
        ask_all(cluster.socket, [join("put", b"k%d" % n, b"v") for n in range(12_600)], connections=1)
        assert b"[!]" not in cluster.raftctl("health").stdout

        cluster.replace(1, env.bin)
        wait_for(lambda: "raise store_max" in cluster.members[1].log_since_start(), "the warning in the journal")
        for directory in (cluster.old, cluster.new):
            health = cluster.tool(directory, "health").stdout
            assert b"[!]store_full" in health.partition(b"member 2")[0] and health.count(b"[!]") == 1, f"{health}"
        assert cluster.raftctl("put", "in time", "v").returncode == 0

        cluster.settings["raft"]["store_max"] = "1536KiB"  # by half, as the manual says
        cluster.write_config()
        for k in cluster.ids:
            assert cluster.raftctl("reload", "--id", k).returncode == 0
        cluster.lead(1)
        assert cluster.raftctl("put", "afterwards", "v").returncode == 0
        assert b"[!]" not in cluster.raftctl("health").stdout


@pytest.mark.elections
@pytest.mark.expensive
def test_return_to_0_2_0_after_a_day(env):
    """feature_level_max = 2 holds the level while all run this version. Without that line 0.2.0 takes over again, with all data."""
    old = release("0.2.0")
    with Mixed(env, old, env.bin, n_members=3, raft=SMALL_LOG) as cluster:
        cluster.wait_voters(cluster.ids)
        with Bursts(cluster) as load:
            with Connection(cluster.socket) as client:
                assert client.ask("put", b"before", b"1")[0] == b"OK"
            cluster.settings["raft"]["feature_level_max"] = 2
            cluster.write_config()  # running members of 0.2.0 do not read it, and its raftctl refuses it
            cluster.bin = env.bin
            for k in cluster.ids:
                cluster.replace(k, env.bin)
            cluster.replace_bridge(load, env.bin)
            said = cluster.tool(env.bin, "status").stdout.decode()
            assert "feature level 2; held by feature_level_max in raft.conf of member 1, 2, 3\n" in said, said
            for reply in answers(cluster, NEW_REQUESTS):
                assert reply[:2] == [b"ERR", b"unknown_command"] and b"feature_level_max" in reply[2], f"{reply}"
            with Connection(cluster.socket) as client:
                assert client.ask("put", b"meanwhile", b"2")[0] == b"OK"
            cluster.snapshot_reaches(3, 1, load)
            assert cluster.level() == 2
            del cluster.settings["raft"]["feature_level_max"]
            cluster.write_config()
            for k in cluster.ids:
                cluster.replace(k, old)
                load.wait_progress(200)
                cluster.compare_copies()
            cluster.replace_bridge(load, old)
            assert [reply[-1] for reply in answers(cluster, [("get", b"before"), ("get", b"meanwhile")])] == [b"1", b"2"]
        cluster.wait_agreement()
        assert len({cluster.dump(k) for k in cluster.ids}) == 1
        env.note(f"{load.history.check(env)}; longest burst {load.longest():.2f} s")


@pytest.mark.expensive
def test_status_during_an_upgrade(env):
    """The manual shows the status after the first member, with a pinned level, and at the end."""
    with Mixed(env, release("0.8.0"), env.bin, n_members=3) as cluster:
        def status():
            cluster.tool(env.bin, "transfer", 1)
            return in_seconds(cluster.tool(env.bin, "status").stdout.decode()).replace("cluster e2e:", "cluster shop:")

        cluster.wait_voters(cluster.ids)
        cluster.wait_level(8)
        cluster.replace(1, env.bin)
        wait_shown("upgrading-first-host", status)

        cluster.settings["raft"]["feature_level_max"] = 8
        cluster.write_config()
        for k in cluster.ids:
            cluster.replace(k, env.bin)
        wait_shown("upgrading-pinned", status)

        del cluster.settings["raft"]["feature_level_max"]
        cluster.write_config()
        for k in cluster.ids:
            assert cluster.tool(env.bin, "reload", "--id", k).returncode == 0
        cluster.wait_level(cluster.newest_level())
        wait_shown("upgrading-finished", status)


@pytest.mark.expensive
def test_the_marker_of_the_newest_segment_survives_a_return_to_0_6_0(env):
    """0.6 ignores the marker. After it has added segments, or begun a new log, the outdated marker is updated and not taken for a loss."""
    with Mixed(env, release("0.6.0"), env.bin, n_members=1, raft={"segment_size": "4MiB", "feature_level_max": 6}) as cluster:
        member, data = cluster.members[1], pathlib.Path(cluster.data(1))

        def run(programs, n_values):
            cluster.use(member, programs)
            member.start()
            cluster.wait_leader()
            with cluster.connect() as client:
                for _ in range(n_values):
                    words_ok(client.ask("put", "key", "x" * 1000000))
            member.stop()
            (marker,) = data.glob("newest-*")
            return int(marker.name[-16:], 16), int(max(data.glob("segment-*")).name[-16:], 16)

        member.stop()
        assert run(cluster.new, 5) == (2, 2)
        assert run(cluster.old, 5) == (2, 3)
        assert run(cluster.new, 0) == (3, 3)
        for file in [*data.glob("segment-*"), *data.glob("snapshot-*")]:
            file.unlink()
        assert run(cluster.old, 0) == (3, 1)
        assert run(cluster.new, 0) == (1, 1)


@pytest.mark.elections
@pytest.mark.expensive
def test_later_version_without_new_formats_rolls_back_freely(env):
    """A later major version with the same feature level replaces all programs under load, and is then replaced again, without a pinned level."""
    new = release("later-version")
    with Mixed(env, env.bin, new, n_members=3, raft=SMALL_LOG) as cluster:
        cluster.wait_voters(cluster.ids)
        own_version, level = cluster.member_status()[1]["version"], level_of(LATER_VERSION)
        cluster.wait_level(level)
        with Bursts(cluster) as load:
            load.wait_progress(4000)
            for programs, version in (new, LATER_VERSION), (env.bin, own_version):
                for k in cluster.ids:
                    cluster.replace(k, programs)
                    load.wait_progress(200)
                cluster.replace_bridge(load, programs)
                # Member 3 gets a directory that only this version has written.
                cluster.snapshot_reaches(3, 1, load)
                assert {member["version"] for member in cluster.status()["members"]} == {version}
                assert cluster.level() == cluster.newest_level() == level
                cluster.compare_copies()
        cluster.wait_agreement()
        assert len({cluster.dump(k) for k in cluster.ids}) == 1
        env.note(f"{load.history.check(env)}; longest burst {load.longest():.2f} s")


@pytest.mark.elections
@pytest.mark.expensive
def test_later_release_is_an_upgrade_like_any_other(env):
    """This release to one that knows a level more: the level rises at the end, going back and joining are refused by name."""
    new = release("later-level")
    with Mixed(env, env.bin, new, n_members=3) as cluster:
        cluster.wait_voters(cluster.ids)
        level = cluster.newest_level()
        cluster.wait_level(level)
        with Bursts(cluster) as load:
            for k in cluster.ids:
                cluster.replace(k, new)
                load.wait_progress(200)
                if k < 3:
                    assert cluster.level() == level
            cluster.wait_level(level + 1)
            load.wait_progress(200)
            cluster.members[2].stop()
            refusal = f"supports levels up to {level}; install the newer version again"
            cluster.refuses_to_start(2, env.bin, 78, f"was written at feature level {level + 1}", refusal)
            cluster.use(cluster.members[2], new)
            cluster.members[2].start()
            late = cluster.new_member(4)
            cluster.use(late, env.bin)
            late.start()
            added = cluster.raftctl("member", "add", "4", *cluster.endpoints[4])
            assert added.returncode in (0, 1), f"{added}"
            late.wait_exit(78)
            assert f"the cluster is at feature level {level + 1}" in late.log_since_start(), late.log_since_start()
            load.wait_progress(200)
            cluster.use(late, new)
            late.start()
            cluster.wait_voters([1, 2, 3, 4])
            load.wait_progress(200)
        cluster.wait_agreement()
        assert len({cluster.dump(k) for k in cluster.ids}) == 1
        assert load.lost_connections() == 0
        env.note(f"{load.history.check(env)}; longest burst {load.longest():.2f} s")


@pytest.mark.parametrize("version", cheap_cases(RELEASED))
def test_settings_have_the_release_that_brought_them(env, version):
    """raftd --check-release accepts exactly the settings that the raftd of that release lists."""
    old = dataclasses.replace(env, bin=release(version))
    for section in ("cluster", "member 1", "raft", "bridge", "socket a"):
        keys = sorted(keys_of(env, section))
        known = keys_of(old, section) if version not in ("0.1.0", "0.2.0") or section != "socket a" else set()
        text = "".join([f"[{section}]\n", *(f"{key} = 1\n" for key in keys)])
        with tempfile.NamedTemporaryFile("w", encoding="ascii") as file:
            print(text, file=file, flush=True)
            command = [f"{env.bin}/raftd", "--config", file.name, "--check-release", version]
            said = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False).stdout
        assert {key for key in keys if f"] {key}: " not in said} == known, said


@pytest.mark.expensive
def test_members_of_0_4_0_are_asked_whether_they_accept_a_key(env):
    """They show no list. Still health, like the restart of an upgrade, finds a member's key that they would refuse."""
    with Mixed(env, release("0.4.0"), env.bin, n_members=3) as cluster:
        def problems():
            return [line for line in cluster.tool(env.bin, "health").stdout.decode().splitlines() if "next start" in line]

        cluster.wait_voters(cluster.ids)
        assert problems() == []
        assert cluster.raftctl("key", "new", "member", 2).returncode == 0
        key = pathlib.Path(cluster.dir, "private/member-2.key")
        os.rename(f"{key}.new", key)
        (problem,) = problems()
        assert "does not accept the member's key" in problem, problem
        for k in (1, 3):
            assert cluster.raftctl("reload", "--id", k).returncode == 0
        assert problems() == []
        key.write_bytes(key.with_name("member-3.key").read_bytes())
        (problem,) = problems()
        assert "has no line 'member 2'" in problem, problem


def exchange_largest_frames(env, version):
    """Sends full frames of requests and replies, the largest entries, and full snapshot chunks, to and from that release."""
    old = release(version)
    for member, bridge in ((old, env.bin), (env.bin, old)):
        cluster = Mixed(env, member, bridge, n_members=1)
        cluster.use(cluster.bridge, bridge)
        with cluster:
            for size in full_frames.CRITICAL_SIZES:
                full_frames.write_during_a_failover(cluster, size)
                full_frames.read_at_once(cluster, size)
            assert not any(text in cluster.bridge.log_since_start() for text in ("dropped an answer", "dropped a reply"))

    def write_largest_entries(count):
        with cluster.connect() as client:
            for _ in range(count):
                words_ok(client.ask(*full_frames.transaction_of(full_frames.STEPS_SIZE_MAX)))

    cluster = Mixed(env, old, env.bin, n_members=3, raft={"segment_size": "4MiB"})
    cluster.use(cluster.members[1], env.bin)
    with cluster:
        cluster.wait_voters(cluster.ids)
        for leader, follower in ((1, 2), (2, 1)):
            cluster.lead(leader)
            cluster.members[follower].stop()
            write_largest_entries(9)  # more than one frame between members can hold
            cluster.members[follower].start()
            cluster.wait_agreement()
            cluster.lead(leader)
            for _ in range(2):  # The log is compacted up to the older of two snapshots.
                write_largest_entries(1)
                goal = cluster.member_status()[leader]["applied"]
                assert cluster.raftctl("snapshot", "--id", leader).returncode == 0
                wait_for(lambda: cluster.member_status()[leader]["snapshot_index"] >= goal, "the snapshot", interval=0.05)
            wait_for(lambda: cluster.member_status()[leader]["first"] > 2, "the leader's log to be compacted", interval=0.05)
            incarnation = cluster.wait_voters(cluster.ids)[follower]
            cluster.members[follower].stop()
            cluster.wipe(follower)
            cluster.members[follower].start()
            wait_for(lambda: (cluster.voters() or {}).get(follower, incarnation) != incarnation, "the empty member to vote", interval=0.05)
            assert "installed the snapshot" in cluster.members[follower].log_since_start()
            cluster.wait_agreement()


@pytest.mark.elections
@pytest.mark.expensive
def test_the_largest_frames_pass_to_and_from_0_3_0(env):
    """The largest frames of each kind pass over encrypted connections between this tree and 0.3.0, in both directions."""
    exchange_largest_frames(env, "0.3.0")


@pytest.mark.elections
@pytest.mark.expensive
def test_the_largest_frames_pass_to_and_from_0_4_0(env):
    """The same with 0.4.0."""
    exchange_largest_frames(env, "0.4.0")


@pytest.mark.elections
@pytest.mark.expensive
def test_the_largest_frames_pass_to_and_from_0_5_0(env):
    """The same with 0.5.0."""
    exchange_largest_frames(env, "0.5.0")


@pytest.mark.expensive
def test_authors_while_0_6_0_is_upgraded(env):
    """A new bridge writes through old and new leaders, and no author reaches an old member. At level 7 even an old raftctl leaves its credential."""
    with Mixed(env, release("0.6.0"), env.bin, n_members=2) as cluster:
        cluster.wait_voters(cluster.ids)
        cluster.replace(1, cluster.new)
        cluster.bridge.stop()
        cluster.use(cluster.bridge, cluster.new)
        cluster.bridge.start()
        with cluster.connect() as client:
            for leader in (1, 2, 1):
                cluster.lead(leader)
                words_ok(client.ask("put", b"key", b"mixed"))
            cluster.compare_copies()
            cluster.replace(2, cluster.new)
            cluster.wait_level(cluster.newest_level())
            words_ok(client.ask("put", b"key", b"new"))
        assert cluster.tool(cluster.old, "put", "key", "old").returncode == 0
        authors = [change["author"] for change in json.loads(cluster.tool(cluster.new, "history", "--json", "key").stdout)["changes"]]
        assert [(bool(author["credential"]), author["uid"]) for author in authors] == [(False, None)] * 3 + [(True, os.geteuid()), (True, None)]
        assert cluster.tool(cluster.new, "history", "key").stdout.count(b" mixed by unknown\n") == 3


@pytest.mark.elections
@pytest.mark.expensive
def test_tools_say_which_version_is_too_old(env):
    """With members and a bridge of 0.1, lock, watch and watch-cluster name the version, and health calls no member ready."""
    with Mixed(env, release("0.1.0"), env.bin, n_members=3) as cluster:
        for words, needed in ((("lock", "k", "--", "true"), "0.3 or newer"), (("watch", "k"), "0.3 or newer"), (("watch-cluster",), "0.2 is needed")):
            result = cluster.tool(env.bin, *words)
            assert result.returncode == 4 and "too old" in str(result.stderr) and needed in str(result.stderr), result
        health = cluster.tool(env.bin, "health")
        assert health.returncode == 1 and str(health.stdout).count("unknown whether ready") == 3, health
        cluster.members[2].kill()
        cluster.members[3].kill()
        wait_for(lambda: "member 1: not ready" in str(cluster.tool(env.bin, "health", "--id", 1).stdout), "member 1 to lack a leader")
