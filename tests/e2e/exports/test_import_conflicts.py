"""Tests raftctl import against locks, and against writes that were made after the export."""

import concurrent.futures
import json
import re

import pytest
from cluster import Cluster, wait_for
from operating.exports import NEGATIVE, USAGE, b64, ctl, load, named_keys, put, redis, start, state

SEMAPHORE_FLAGS = 16210313421097356768


@pytest.mark.quick
def test_import_spares_redis_locks_and_semaphores(env):
    """No kind of file changes a Redis lock that was renewed, passed on or newly taken. Only --force does."""
    with Cluster(env, n_members=1) as cluster, start(cluster), cluster.connect() as client:
        load(cluster, b"put s/colour red\nput -t 1h s/sale 10\nput -t 1h s/removed 1\nput -f %d s/.lock first" % SEMAPHORE_FLAGS)
        for key in ("s/renewed", "s/passed", "sibling"):
            assert redis(client, "SET", key, "first", "NX", "EX", 1000) == b"+OK"
        text = ctl(cluster, "export", "s/").stdout
        consul = [{"key": key.decode(), "flags": 0, "value": b64(value)} for key, value in state(cluster).items()]
        files = [text, re.sub(rb"@\d+", b"@1000000000000", text), json.dumps(consul).encode(), b"put s/colour red", cluster.dump(1),
                 ctl(cluster, "export", "--json", "s/").stdout, ctl(cluster, "scan", "--json", "s/").stdout]
        assert redis(client, "EXPIRE", "s/renewed", 2000) == redis(client, "DEL", "s/passed") == b":1"
        for key in ("s/passed", "s/new"):
            assert redis(client, "SET", key, "second", "NX", "EX", 1000) == b"+OK"
        load(cluster, b"put s/.lock second", "--force")
        foreign = re.sub(rb"revision \d+ of cluster \w+", b"revision %d of cluster 1" % put(cluster, "x", "x"), text)
        for data in (*files, foreign):
            assert b"0 added, 0 changed, 0 deleted" in load(cluster, data, "--delete", "s").stdout, data
        result = load(cluster, re.sub(rb".*s/removed 1\n", b"", text.replace(b"sale 10", b"sale 20")), "--delete", "s/", code=NEGATIVE)
        assert named_keys(result) == ["s/.lock", "s/new", "s/passed", "s/removed", "s/renewed", "s/sale"]
        for line in b"put s/new mine", b"put -t 1h s/new mine", b"put s/new second":
            assert named_keys(load(cluster, line, code=NEGATIVE)) == ["s/new"]
        assert b"0 deleted" in load(cluster, b"", "--delete", "s/new", "--yes").stdout
        assert redis(client, "GET", "s/new") == b"second" and redis(client, "TTL", "s/new") != b":-1"
        assert redis(client, "DEL", "s/passed") == b":1"
        for data in text, files[5]:
            assert "s/passed" in named_keys(load(cluster, data)) and not state(cluster, "s/passed")
        load(cluster, text, "--delete", "s/", "--force")
        assert ctl(cluster, "export", "s/").stdout.splitlines()[1:-1] == text.splitlines()[1:-1]


def test_import_does_not_overwrite_a_lock_that_is_taken_meanwhile(env):
    """A client takes and releases a lock as fast as it can, while small and large imports try to create its key."""
    def import_repeatedly():
        for number in range(24):
            filler = b"".join(b"put k/%d %d\n" % (k, number) for k in range(2100 if number % 2 else 1))
            result = load(cluster, filler + (b"put lock imported" if number % 3 else b"put -t @4000000000000 lock imported"), code=None)
            assert result.returncode == 0 or (result.returncode == NEGATIVE and named_keys(result) == ["lock"]), result
            assert state(cluster, "k/0") == {b"k/0": b"%d" % number}

    with Cluster(env, n_members=1) as cluster, start(cluster), cluster.connect() as client, concurrent.futures.ThreadPoolExecutor() as pool:
        imports = pool.submit(import_repeatedly)
        while not imports.done():
            holder = b"mine" if redis(client, "SET", "lock", "mine", "NX", "EX", 1000) == b"+OK" else b"imported"
            assert redis(client, "GETDEL", "lock") == holder
        imports.result()


def test_import_names_later_changes(env):
    """Import names the writes, deletions and TTLs that it reverts, but not the user's edits. --if-unchanged then writes nothing."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        for form in ([], ["--json"]):
            load(cluster, b"put c/colour red\nput c/deleted 1\nput c/password old\nput c/timed 1\nput c/first 1", "--delete", "c/")
            text = ctl(cluster, "export", *form, "c/").stdout.replace(b"red", b"blue").replace(b"first", b"renamed")
            put(cluster, "unrelated", "1")
            assert b"1 to add, 1 to change, 1 to delete" in load(cluster, text, "--if-unchanged", "--delete", "c/", "--dry-run").stderr
            ctl(cluster, "txn", "put", "c/password", "new", "put", "c/added", "1", "delete", "c/deleted", "expire", "c/timed", "1h")
            before, later = state(cluster), ["c/added", "c/deleted", "c/password", "c/timed"]
            assert named_keys(load(cluster, text, "--if-unchanged", "--force", "--delete", "c/", code=NEGATIVE)) == later and state(cluster) == before
            assert named_keys(load(cluster, text, "--force", "--delete", "c/")) == later and state(cluster)[b"c/password"] == b"old"
        assert b"needs an export" in load(cluster, b"put c/colour green", "--if-unchanged", code=USAGE).stderr

        text = ctl(cluster, "export", "c/").stdout
        ctl(cluster, "delete", "c/deleted")
        deleted = put(cluster, "unrelated", "2")

        def is_compacted():
            put(cluster, "unrelated", "3")
            cluster.raftctl("snapshot", "--id", 1)
            return cluster.member_status()[1]["first"] > deleted
        wait_for(is_compacted, "the compaction", interval=0.2)
        assert b"history no longer shows" in load(cluster, text, "--if-unchanged", code=NEGATIVE).stderr
        assert b"history no longer shows" in load(cluster, text.replace(b"blue", b"green"), "--dry-run").stderr
        assert not load(cluster, text).stderr and b"c/deleted" in state(cluster)


def test_import_warns_of_reverts_only_beside_edits(env):
    """A file without edits is imported in order to revert keys, so the import names them without a warning."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        load(cluster, b"put c/colour red\nput c/deleted 1\nput c/password old\n")
        ctl(cluster, "backup", backup := f"{cluster.dir}/backup")
        revision = put(cluster, "unrelated", "1")
        ctl(cluster, "txn", "put", "c/password", "new", "put", "c/added", "1", "delete", "c/deleted")
        for source in ["--at", revision], ["--backup", backup, "--json"]:
            text = ctl(cluster, "export", *source, "c/").stdout
            for data, warns in (text, False), (text.replace(b"red", b"blue"), True):
                result = load(cluster, data, "--dry-run", "--delete", "c/")
                assert named_keys(result) == ["c/added", "c/deleted", "c/password"] and (b"--if-unchanged" in result.stderr) == warns


def test_import_resets_a_busy_counter(env):
    """A key that changes between every comparison and its write still gets the file's value."""
    with Cluster(env, n_members=1) as cluster, start(cluster), cluster.connect() as client, concurrent.futures.ThreadPoolExecutor() as pool:
        count = redis(client, "INCR", "counter")
        result = pool.submit(load, cluster, b"put counter -1000000000")
        while not result.done():
            count = redis(client, "INCR", "counter")
        assert b"1 changed" in result.result().stdout and int(redis(client, "GET", "counter")) < 0, count


def test_import_spares_a_lock_outside_the_exported_prefix(env):
    """An export whose keys were renamed never showed the Redis lock that has one of the new names."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        load(cluster, b"put -t 1h live/lock holder\nput -t 1h test/lock other\nput test/size 1")
        for options in ((), ("--json",)):
            renamed = ctl(cluster, "export", *options, "test/").stdout.replace(b"test/", b"live/")
            result = load(cluster, renamed, code=NEGATIVE)
            assert state(cluster, "live/") == {b"live/lock": b"holder", b"live/size": b"1"}
            assert named_keys(result) == ["live/lock"]
