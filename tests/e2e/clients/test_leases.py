"""Client leases and the attributes of keys, through the line protocol, Redis and raftctl."""

import contextlib
import json
import re
import subprocess
import time

import pytest
import manual
from cluster import Cluster, wait_for, words_ok
from deadline import DEADLINE_S
from gateway import SIDE_KEYS, Gateway
from kvclient import Connection, ask_all
from operating.membership_commands import done
from operating.mixed_cluster import previous_environment, stop_for_upgrade
from operating.unprivileged_user import User

SOCKETS = {"app": {"prefix": "app/", "path": "{dir}/app.sock"}, "reader": {"prefix": "app/", "access": "read", "path": "{dir}/reader.sock"}}


def expect(client, request, *patterns):
    """Sends the request unless it is None, and matches each line of the reply. A # stands for a number. Returns these numbers."""
    if request is not None:
        client.send(request.encode() + b"\n")
    numbers = []
    for pattern in patterns:
        line = client.receive_line().decode()
        while line.startswith("AT ") and not pattern.startswith("AT "):
            line = client.receive_line().decode()
        match = re.fullmatch(pattern.replace("#", r"(\d+)"), line.rstrip("\r"))
        assert match, f"{request!r:.200}: {line!r:.300} is not {pattern!r}"
        numbers += map(int, match.groups())
    return numbers


@contextlib.contextmanager
def with_leases(env, n_members=1, **options):
    """Yields a cluster and a connection to it."""
    with Cluster(env, n_members=n_members, **options) as cluster, cluster.connect() as client:
        yield cluster, client


def wait_gone(client, key):
    wait_for(lambda: client.ask("get", key) == [b"NOT_FOUND"], f"{key} to be deleted", interval=0.05)


def fill(cluster, request, count):
    assert {reply[0] for reply in ask_all(cluster.socket, [request % n + b"\n" for n in range(count)])} == {b"OK"}


def test_the_revokes_of_a_transaction_share_their_limit(env):
    """A transaction deletes 1,000 keys of the leases that it revokes. Its later operations still see the others, which go soon after."""
    with with_leases(env) as (cluster, client):
        for name in b"a", b"b":
            words_ok(client.ask("lease", "grant", name, "1h"))
            fill(cluster, b"put -l " + name + b" k" + name + b"/%04d v", 600)
        gets = " ".join(f"get k{name}/{n:04d}" for name in "ab" for n in range(600))
        client.send(f"txn lease revoke a lease revoke b {gets}\n".encode())
        lines = [client.receive() for _ in range(1200)]
        words_ok(client.receive())
        kept = [words[2] for words in lines if words[1] != b"0"]
        assert len(kept) == 200 and all(key.startswith(b"kb/") for key in kept), (len(kept), lines[:2])
        wait_for(lambda: client.ask("count", "k")[2] == b"0", "the other keys to be deleted")


@pytest.mark.quick
def test_life_of_a_lease(env):
    """A lease is granted, used, inspected and revoked, also under an application's prefix, and watchers see the details."""
    with with_leases(env, sockets=SOCKETS) as (cluster, main), cluster.connect() as watcher:
        with Connection(f"{cluster.dir}/app.sock") as app, Connection(f"{cluster.dir}/reader.sock") as reader:
            (granted,) = expect(app, "lease grant -v note l 1h", "OK #")
            expect(app, "lease grant l 5", f"MISMATCH {granted}")
            expect(app, "put -l l k/a 1", "OK #")
            expect(watcher, "watch -i -x app/k/", "PUT # app/k/a 1 lease # mode delete", "AT #")
            expect(app, 'put -f 7 -l l -m detach -o "host 7" k/b 2', "OK #")
            (updated,) = expect(app, "update -f 7 k/b 3", "OK #")
            expect(app, "update -f 7 k/b 3", f"OK {updated}")
            expect(main, "put -l app/l outside 4", "OK #")
            expect(main, "lease grant main never", "OK #")
            expect(main, "lease ttl main", "TTL # never")
            expect(app, "put -l main k/c 5", "ERR no_lease .*")
            expect(app, "lease renew l", f"TTL {granted} 3600000")
            assert 0 < expect(reader, "lease ttl l", f"TTL {granted} #")[0] <= 3600000
            expect(reader, "lease keys l", "LEASED k/a", "LEASED k/b", "OK #")
            expect(reader, "lease keys -a k/a l", "LEASED k/b", "OK #")
            expect(reader, 'lease list ""', f"KEY {granted} l note lease # mode anchor left # ttl 3600000", "OK #")
            expect(reader, "scan -s -k -x k/b", 'KEY # k/b "" flags 7 holder "host 7" lease # mode detach left #', "OK #")
            expect(reader, "txn -s alive l inspect k/a inspect none", "KEY # k/a 1 lease # mode delete left #", "KEY 0 none", "OK #")
            expect(reader, "scan k/", "KEY # k/a 1", "KEY # k/b 3", "OK #")
            for request in "lease grant m 5", "lease renew l", "lease revoke l", "lease lock l k v", "update k v", "txn clear k":
                expect(reader, request, "ERR denied .*")
            (revoked,) = expect(app, "lease revoke l", "OK #")
            expect(app, 'scan -x ""', f"KEY {revoked} k/b 3 flags 7", "OK #")
            expect(app, "put -t @4102444800000 brief 4", "OK #")
            expect(app, "scan -k -x brief", 'KEY # brief "" expires 4102444800000', "OK #")
            expect(app, "delete brief", "OK #")
            for verb in "renew", "ttl", "keys", "revoke":
                expect(app, f"lease {verb} l", "NOT_FOUND")
                expect(app, f"lease {verb} k/b", "NOT_FOUND")
        held = 'flags 7 holder "host 7" lease # mode detach'
        changes = [f"PUT # app/k/b 2 {held}", f"PUT # app/k/b 3 {held}", f"EXPIRE {revoked} app/k/a", f"PUT {revoked} app/k/b 3 flags 7"]
        expect(watcher, None, *changes)
        expect(watcher, f"watch -x app/k/ {granted}", "OK #", "PUT # app/k/a 1 lease # mode delete", *changes)
        expect(watcher, f"watch app/k/b {granted}", "OK #", "PUT # app/k/b 2")


def test_transactions_with_leases_are_atomic(env):
    """A dead lease or a large prefix rejects a whole transaction, and keys that look like the new options keep their meaning."""
    with with_leases(env) as (cluster, client):
        expect(client, "txn lease grant l 1h put -l l -- get 1 lease renew l", "OK #")
        for operation in "put -l dead k v", "lease renew dead", "lease revoke dead":
            expect(client, f"txn put trace 1 {operation}", "MISMATCH 0 dead")
        expect(client, "txn put trace 1 lease grant get 5", "MISMATCH # get")
        for condition in "unleased get", "alive get", "owned get dead", "available get dead", "atmost get 0":
            expect(client, f"txn {condition} put trace 1", "MISMATCH # get")
        fill(cluster, b"put tree/%d v", 1001)
        expect(client, "txn put trace 1 clear tree/", "ERR too_big .*")
        expect(client, "txn atmost tree/ 5 clear tree/", "MISMATCH 0 tree/")
        expect(client, "get trace", "NOT_FOUND")
        expect(client, "delete tree/0", "OK #")
        expect(client, "txn owned get l available none l unleased tree/1 clear tree/ put tree/new 1", "OK #")
        expect(client, "count tree/", "COUNT # 1")
        for end in "lease revoke l", "delete l", "put l 1", "update l 1", "clear l":
            for use in "put -l l k v", "lease renew l", "lease revoke l":
                expect(client, f"txn if none 0 {end} {use} put trace 1", "ERR bad_request step 3: .*ends this lease.*")
        for request in "put n 1 lease grant n 5", "lease grant n 5 lease grant n 5", "lease renew l lease grant l 5", "lease grant n 5 expire n 1":
            expect(client, f"txn {request} put trace 1", "ERR bad_request step 2: .*")
        expect(client, "get trace", "NOT_FOUND")
        expect(client, "txn put -t keep l note lease revoke l lease grant l 1h put -l l k v lease revoke l", "OK #")
        expect(client, "put -t 5 x/.raft-http/meta/a 1", "ERR unknown_command .*reserved for HTTP gateways.*")
        expect(client, 'txn put -l a "get" -l put -t 1h -f b', "KEY # -l a", "OK #")
        expect(client, "put -l c", "OK #")
        expect(client, "scan -x -- -", "KEY # -f b expires #", "KEY # -l c", "OK #")
        expect(client, "lease grant large 1h", "OK #")
        fill(cluster, b"put -l large many/%04d v", 1001)
        expect(client, "txn lease revoke large", "OK #")
        wait_gone(client, "many/1000")
        for request, cause in [("lease grant 60", "NAME TTL"), ("lease grant l 50h", "49h"), ("lease grant l 0", "more than 0"),
                               ("lease grant -d 61 l 5", "60s"), ("put -l l l v", "key of its own"), ("put -m detach k v", "add -l"),
                               ("put -l l -m anchor k v", "the mode"), ("put -f -1 k v", "the flags"), ('put -l "" k v', "empty"),
                               (f"put -l l -o {'h' * 37} k v", "36 bytes"), ("txn -s put k v", "does not write"), ("lease", "usage"),
                               ("txn" + "".join(f" lease renew l{n}" for n in range(129)), "128 leases")]:
            expect(client, request, f"ERR (?:bad_request|too_big) .*{cause}.*")


@pytest.mark.quick
def test_a_leased_key_has_one_holder(env):
    """hold, leases and Redis exclude each other, and a waiting hold gets a lock that is deleted, released or detached."""
    with with_leases(env) as (cluster, client), Connection(cluster.add_bridge("second")[1]) as rival, cluster.connect() as redis:
        expect(client, "lease grant other 1h", "OK #")
        as_session = "put -l l -m detach -i 1 k mine"
        for acquire, release in [("lease lock l k mine", "lease revoke l"), (as_session, "lease revoke l"), (as_session, "txn alive l delete l"),
                                 (as_session, "txn put -i 1 k mine lease revoke l")]:
            expect(client, "lease grant l 1h", "OK #")
            (token,) = expect(client, acquire, "OK #")
            expect(client, "lease lock other k theirs", f"HELD {token} mine")
            expect(redis, "SET k theirs NX", r"\$-1")
            expect(rival, "hold k theirs", f"HELD {token} mine")
            expect(rival, "hold -w 1h k theirs")
            with Connection(f"{cluster.dir}/second.sock") as later:  # Its reply shows that the bridge has begun to wait.
                expect(later, "hold -w 100ms k later", f"HELD {token} mine")
            expect(client, release, "OK #")
            (token,) = expect(rival, None, "OK #")
            expect(client, "lease lock other k mine", f"HELD {token} theirs")
            expect(rival, "release k", "OK #")
        expect(client, "lease lock l k mine", "ERR no_lease .*")
        expect(redis, "SET k theirs NX PX 600000", r"\+OK")
        expect(client, "lease lock other k mine", "HELD # theirs")
        expect(client, "put -f 1 k data", "OK #")
        expect(rival, "hold k theirs", "HELD # data")
        expect(client, "put -i 1 k released", "OK #")
        assert expect(client, "lease lock other k mine", "OK #") == expect(client, "lease lock other k mine", "OK #")

        leased = " flags 9 lease # mode delete left #"
        for command, key, details in [("INCR n", "n", leased), ("APPEND n 0", "n", leased), ("SET n 2 KEEPTTL", "n", leased),
                                      ("PERSIST n", "n", leased), ("SET n 2", "n", ""), ("COPY n c", "c", " flags 9")]:
            expect(client, "put -l other -f 9 n 1", "OK #")
            expect(redis, command, "[+:].*")
            expect(client, f"inspect {key}", f"KEY # {key} #{details}")
        expect(redis, 'DELEX other IFEQ ""', ":1")
        wait_gone(client, "k")


def test_only_its_lease_limits_the_life_of_a_key(env):
    """No request gives an anchor or a leased key a TTL, or renames it. Neither does a write that would replace the anchor."""
    with with_leases(env, bridge={"redis_flush": "yes"}) as (cluster, client), cluster.connect() as redis:
        expect(client, "txn lease grant -v 1 -d 1 l 1h put -l l a 1 put -l l -m detach b 1 put -l l -m linger c 1", "OK #")
        for key in "labc":
            for request in f"expire {key} 600", f"expire {key} @4000000000000", f"txn expire {key} 600":
                expect(client, request, "ERR bad_request .*belongs to a lease.*")
            for command in "EXPIRE %s 600", "PEXPIREAT %s 4000000000000 NX", "GETEX %s EX 600", "RENAME %s new", "RENAMENX %s new":
                expect(redis, command % key, "-ERR .*belongs to a lease.*")
            expect(client, f"expire {key} never", "OK #")
        for request in "put -l l -t 600 a 2", "update -t 600 a 2", "update -t 600 b 1", "txn put trace 1 put -t 600 -l l a 2":
            expect(client, request, "ERR bad_request .*belongs to a lease.*")
        assert b"belongs to a lease" in cluster.raftctl("expire", "l", "600").stderr
        for key in "labc":
            expect(client, f"ttl {key}", "TTL # never")
        expect(client, 'count ""', "COUNT # 4")
        expect(client, "put -t 600 timed 1", "OK #")
        for command in "SET l 1 EX 600", "SETEX l 600 1", "COPY timed l REPLACE", "RENAME timed l", "UNLINK l":
            expect(redis, command, "-LOCKED .*")
        expect(redis, "FLUSHDB", r"\+OK")
        expect(client, 'count ""', "COUNT # 1")
        expect(client, "lease renew l", "TTL # #")
        expect(redis, "SET l 2 IFEQ 1 EX 600", r"\+OK")
        expect(client, "lease renew l", "NOT_FOUND")


@pytest.mark.elections
def test_a_lease_survives_an_outage(env):
    """A lease outlives its connection, its bridge, and an outage that is longer than its TTL. Without renewals it then expires."""
    ttl_s = 10
    with with_leases(env, n_members=3) as (cluster, client), Connection(cluster.add_bridge("second")[1]) as other:
        (token,) = expect(client, f"txn lease grant l {ttl_s} put -l l k v lease grant kept {ttl_s}", "OK #")
        command = cluster.raftctl_command("lease", "keep-alive", "kept", patient=False)  # The outage must outlast its timeout.
        with subprocess.Popen(command, stderr=subprocess.PIPE) as keeper:
            try:
                for process in cluster.bridge, *cluster.members.values():
                    process.kill()
                time.sleep(ttl_s + 1)
                for member in cluster.members.values():
                    member.start()
                wait_for(lambda: other.ask("put", "probe", "1")[0] == b"OK", "the cluster to work")
                expect(other, "lease renew l", f"TTL {token} {ttl_s}000")
                expect(other, "get k", f"VALUE {token} v")
                wait_gone(other, "k")
                expect(other, "lease revoke kept", "OK #")
                assert b"there is no lease kept" in keeper.communicate(timeout=DEADLINE_S)[1] and keeper.returncode == 1
            finally:
                keeper.kill()


def test_keep_alive_follows_one_lease(env):
    """keep-alive continues after the anchor's value has changed, and stops at a new lease of the same name."""
    with with_leases(env) as (cluster, client):
        def wait_renewal():
            seen = []
            wait_for(lambda: seen.extend(expect(client, "lease ttl l", r"TTL \d+ #")) or seen[-1] > min(seen) + 100, "a renewal", interval=0.1)

        expect(client, "lease grant l 9", "OK #")
        with subprocess.Popen(cluster.raftctl_command("lease", "keep-alive", "l"), stderr=subprocess.PIPE) as keeper:
            try:
                wait_renewal()
                expect(client, "txn alive l put -t keep l note", "OK #")
                wait_renewal()
                wait_renewal()
                expect(client, "txn lease revoke l lease grant l 1h", "OK #")
                assert b"a new one has its name" in keeper.communicate(timeout=DEADLINE_S)[1]
            finally:
                keeper.kill()
        assert b'"\\x1b"' in cluster.raftctl("lease", "show", "\x1b").stderr


UNSEEN_HOLDERS = "Stop or fence"


def interrupt_wait(cluster, *words):
    """Runs restore or recover until it sleeps for the holders of locks. Returns its messages."""
    messages = ""
    with subprocess.Popen(cluster.raftctl_command(*words), stderr=subprocess.PIPE, text=True) as waiting:
        try:
            while "waiting 60 s" not in messages:
                line = waiting.stderr.readline()
                assert line, f"it did not wait: {messages}"
                messages += line
            with pytest.raises(subprocess.TimeoutExpired):
                waiting.wait(0.5)
        finally:
            waiting.kill()
    return messages


def start_anew(cluster, command):
    """Restores or recovers the only member with its present state. Returns the command's messages."""
    backup = f"{cluster.dir}/backup"
    done(cluster.raftctl("backup", "--force", backup))
    cluster.members[1].stop()
    if command == "restore":
        cluster.wipe(1)
    result = cluster.raftctl(command, "--data", cluster.data(1), "--no-wait", backup if command == "restore" else "--yes")
    done(result)
    cluster.members[1].start()
    cluster.restart_bridge()
    return result.stderr.decode()


@pytest.mark.parametrize("command", ["restore", "recover"])
def test_a_new_cluster_inherits_only_endless_leases(env, command):
    """Leases with a TTL have ended with all their keys, and their tokens are void. Endless leases stay, and are listed."""
    with with_leases(env) as (cluster, client):
        expect(client, 'txn lease grant "e\\x1b" never put -l "e\\x1b" kept 1', "OK #")
        (token,) = expect(client, "txn lease grant -d 60 l 1h put -l l -m linger a 1 put -l l -m detach -f 2 -i 3 -o me z 4", "OK #")
        fill(cluster, b"put -l l many/%d v", 2100)
        messages = start_anew(cluster, command)
        assert """'raftctl lease revoke NAME':\n  "e\\x1b"\n""" in messages and "ending 1 lease" in messages
        with cluster.connect() as restored:
            wait_for(lambda: restored.ask("lease", "renew", b"e\x1b")[0] == b"TTL", "a renewal")
            expect(restored, "lease renew l", "NOT_FOUND")
            expect(restored, 'scan -x ""', "KEY .* mode anchor left never", "KEY # kept 1 lease .*", "KEY # z 4 flags 2 lock_index 3", "OK #")
            expect(restored, f"txn if z {token} put fenced 1", "MISMATCH # z")


@pytest.mark.parametrize("command", ["restore", "recover"])
def test_a_new_cluster_inherits_no_unconverted_sessions(env, command):
    """Sessions in side keys end too, and their locks are free. A key that another protocol has overwritten stays."""
    with Cluster(previous_environment(env), n_members=1, raft=SIDE_KEYS) as cluster:
        gateway, backup = Gateway(cluster), f"{cluster.dir}/backup"
        releasing, deleting = (gateway.session(TTL="1h", LockDelay="60s", Behavior=behavior) for behavior in ("release", "delete"))
        for key, session in ("released", releasing), ("deleted", deleting), ("overwritten", deleting):
            assert gateway.put(f"{key}?flags=7&acquire={session}", b"1")
        done(cluster.raftctl("put", "overwritten", "2"))
        done(cluster.raftctl("backup", backup))
        processes = stop_for_upgrade(cluster, env.bin)
        if command == "restore":
            cluster.wipe(1)
        result = cluster.raftctl(command, "--data", cluster.data(1), "--no-wait", backup if command == "restore" else "--yes")
        assert result.returncode == 0 and b"ending 2 leases or sessions" in result.stderr, result
        for process in processes:
            process.start()
        wait_for(lambda: gateway.renew(releasing).status == 404, "the session to be unknown")
        with cluster.connect() as restored:
            expect(restored, "get deleted", "NOT_FOUND")
            assert restored.ask("get overwritten")[2] == b"2"
        entry = gateway.get("released")
        assert entry["Flags"] == 7 and "Session" not in entry
        rival = gateway.session(TTL="1h")
        assert all(gateway.put(f"{key}?acquire={rival}") for key in ("released", "deleted", "overwritten"))


def test_a_restore_waits_for_unconverted_sessions(env):
    """As after the conversion, a session counts with twice its TTL plus its lock-delay."""
    with Cluster(previous_environment(env), n_members=1, raft=SIDE_KEYS) as cluster:
        session = Gateway(cluster).session(TTL="5m", LockDelay="17s")
        done(cluster.raftctl("backup", f"{cluster.dir}/backup"))
        stop_for_upgrade(cluster, env.bin)
        cluster.wipe(1)
        messages = interrupt_wait(cluster, "restore", "--data", cluster.data(1), f"{cluster.dir}/backup")
        assert ["10m17s", f".raft-http/id/{session}"] in map(str.split, messages.splitlines()), messages


def test_a_restore_names_the_leases_that_outlast_its_wait(env):
    """Those are the ones whose TTL plus delay is above a minute. An interrupted wait leaves no cluster behind."""
    with with_leases(env) as (cluster, client):
        expect(client, "txn lease grant -d 2 short 8 lease grant -d 30 long 40", "OK #")
        done(cluster.raftctl("backup", f"{cluster.dir}/backup"))
        cluster.members[1].stop()
        restore = ["restore", "--data", cluster.data(1), f"{cluster.dir}/backup"]
        error = cluster.raftctl(*restore).stderr
        assert b"is not empty" in error and b"waiting" not in error, "errors come before the wait"
        cluster.wipe(1)
        messages = interrupt_wait(cluster, *restore)
        assert [line.split() for line in messages.splitlines() if line.startswith("  ")] == [["1m10s", "long"]], messages
        done(cluster.raftctl(*restore, "--no-wait"))


@pytest.mark.parametrize("command", ["restore", "recover"])
@pytest.mark.cluster(n_members=1)
def test_a_new_cluster_waits_for_holders_that_its_data_lack(cluster, client, command):
    """A lock may be newer than the data. So the command sleeps for a minute, and says whom to stop, even if it sees no lease."""
    expect(client, "put key value", "OK #")
    done(cluster.raftctl("backup", f"{cluster.dir}/backup"))
    cluster.members[1].stop()
    if command == "restore":
        cluster.wipe(1)
    words = [command, "--data", cluster.data(1), f"{cluster.dir}/backup" if command == "restore" else "--yes"]
    assert UNSEEN_HOLDERS in interrupt_wait(cluster, *words)
    result = cluster.raftctl(*words, "--no-wait")
    done(result)
    assert UNSEEN_HOLDERS in result.stderr.decode() and b"waiting" not in result.stderr, result


def test_raftctl_shows_leases_and_breaks_locks(env):
    """raftctl manages leases and lists all locks, with and without a credential. The manual's command breaks a lock."""
    with with_leases(env) as (cluster, client):
        user = User(cluster)

        def read(run, *arguments):
            result = run(*arguments, "--json")
            done(result)
            return json.loads(result.stdout)

        (token,) = expect(client, 'hold locks/report "host7\\x1b"', "OK #")
        for run in cluster.raftctl, user.run:
            granted = read(run, "lease", "grant", "l", "never")["revision"]
            assert run("lease", "grant", "l", "5").returncode == 1
            done(run("put", "--lease", "l", "--flags", "7", "locks/a", "1"))
            done(run("lease", "lock", "l", "locks/b", "2"))
            done(run("lease", "renew", "l"))
            assert run("lease", "lock", "l", "locks/report", "3").returncode == 75
            assert read(run, "inspect", "locks/a").items() >= {"value": "1", "flags": 7, "mode": "delete", "left_ms": None}.items()
            assert read(run, "lease", "list") == [{"name": "l", "revision": granted, "ttl_ms": None, "left_ms": None}]
            rows = [line.split() for line in run("locks", "locks/").stdout.decode().splitlines()]
            assert [(row[0], row[1], row[4]) for row in rows[1:]] == [
                ("locks/a", "lease", "l"), ("locks/b", "lease", "l"), ("locks/report", "hold", '"host7\\x1b"')]
            (lock,) = read(run, "locks", "locks/r")
            assert (lock["revision"], lock["lease"]) == (token, None) and 0 < lock["left_ms"] <= 10000
            fill(cluster, b"put -l l many/%d " + b"v" * 300, 1100)
            assert len(read(run, "locks")) == 1103 and len(read(run, "lease", "show", "l")["keys"]) == 1102
            done(user.run("txn", "owned", "locks/a", "l", "lease", "renew", "l", "put", "-l", "l", "piped", "-", data=b"input"))
            assert run("get", "piped").stdout == b"input"
            done(run("lease", "revoke", "l"))
            wait_gone(client, "piped")
            for arguments in ("lease", "show", "l"), ("lease", "show", "locks/report"), ("put", "-l", "l", "k", "v"):
                assert run(*arguments).returncode == 1
        command = manual.block("locks", "Find and break a lock", "raftctl txn")
        done(cluster.raftctl(*command.replace("932", str(token)).split()[1:]))
        expect(client, None, "ERR lost .*")
        gateway = Gateway(cluster)
        session = gateway.session(TTL="1h")
        assert gateway.put(f"leader?acquire={session}")
        (lock,) = read(cluster.raftctl, "locks")
        assert (lock["kind"], lock["holder"], lock["lease"]) == ("session", session, f".raft-http/session/{session}")
        done(cluster.raftctl("lease", "revoke", lock["lease"]))
        assert read(cluster.raftctl, "locks") == []
