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
        assert named_keys(result) == ["s/sale"]
        result = load(cluster, re.sub(rb".*s/removed 1\n", b"", text), "--delete", "s/")
        assert named_keys(result) == ["s/.lock", "s/new", "s/passed", "s/removed", "s/renewed"]
        for line in b"put s/new mine", b"put -t 1h s/new mine", b"put s/new second":
            assert named_keys(load(cluster, line, code=NEGATIVE)) == ["s/new"]
        assert b"0 deleted" in load(cluster, b"", "--delete", "s/new", "--yes").stdout
        assert redis(client, "GET", "s/new") == b"second" and redis(client, "TTL", "s/new") != b":-1"
        assert redis(client, "DEL", "s/passed") == b":1"
        for data in text, files[5]:
            assert "s/passed" in named_keys(load(cluster, data)) and not state(cluster, "s/passed")
        load(cluster, text, "--delete", "s/", "--force", "--revert")
        assert ctl(cluster, "export", "s/").stdout.splitlines()[1:-1] == text.splitlines()[1:-1]


def test_import_does_not_overwrite_a_lock_that_is_taken_meanwhile(env):
    """A client takes and releases a lock as fast as it can, while small and large imports try to create its key. Each writes all keys or none."""
    def import_repeatedly():
        for number in range(24):
            filler = b"".join(b"put k/%d %d\n" % (k, number) for k in range(2100 if number % 2 else 1))
            result = load(cluster, filler + (b"put lock imported" if number % 3 else b"put -t @4000000000000 lock imported"), code=None)
            assert result.returncode in (0, NEGATIVE), result
            assert (state(cluster, "k/0") == {b"k/0": b"%d" % number}) == (result.returncode == 0), result

    with Cluster(env, n_members=1) as cluster, start(cluster), cluster.connect() as client, concurrent.futures.ThreadPoolExecutor() as pool:
        imports = pool.submit(import_repeatedly)
        while not imports.done():
            holder = b"mine" if redis(client, "SET", "lock", "mine", "NX", "EX", 1000) == b"+OK" else b"imported"
            assert redis(client, "GETDEL", "lock") == holder
        imports.result()


def test_import_loses_no_later_change(env):
    """An export in any format reverts no write, deletion or TTL without --revert. Beyond the history, only newer and missing keys prevent it."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        for source in (["export"], ["export", "--json"], ["scan", "--json"]):
            load(cluster, b"put c/colour red\nput c/deleted 1\nput c/password old\nput c/timed 1\nput c/first 1", "--delete", "c/", "--force")
            text = ctl(cluster, *source, "c/").stdout.replace(b"red", b"blue").replace(b"first", b"renamed")
            put(cluster, "unrelated", "1")
            assert b"1 to add, 1 to change, 1 to delete" in load(cluster, text, "--delete", "c/", "--dry-run").stderr
            ctl(cluster, "txn", "put", "c/password", "new", "put", "c/added", "1", "delete", "c/deleted", "expire", "c/timed", "1h")
            before, later = state(cluster), ["c/added", "c/deleted", "c/password"] + ["c/timed"] * (source[0] == "export")
            for options in [], ["--dry-run"]:
                assert named_keys(load(cluster, text, *options, "--force", "--yes", "--delete", "c/", code=NEGATIVE)) == later
            assert state(cluster) == before
            assert named_keys(load(cluster, text, "--revert", "--force", "--delete", "c/")) == later and state(cluster)[b"c/password"] == b"old"
        assert b"needs an export" in load(cluster, b"put c/colour green", "--if-unchanged", code=USAGE).stderr

        text = ctl(cluster, "export", "c/").stdout
        put(cluster, "copy/c/colour", "newer")
        assert named_keys(load(cluster, text, "--prefix", "copy/", code=NEGATIVE)) == ["copy/c/colour"]
        ctl(cluster, "delete", "c/deleted")
        deleted = put(cluster, "unrelated", "2")

        def is_compacted():
            put(cluster, "unrelated", "3")
            cluster.raftctl("snapshot", "--id", 1)
            return cluster.member_status()[1]["first"] > deleted
        wait_for(is_compacted, "the compaction", interval=0.2)
        assert b"history no longer shows" in load(cluster, text, code=NEGATIVE).stderr
        load(cluster, text, "--prefix", "other/")
        edited = text.replace(b"put c/deleted 1\n", b"").replace(b"put c/colour blue", b"put -t 1h c/colour green")
        assert b"history no longer shows" in load(cluster, edited, "--if-unchanged", code=NEGATIVE).stderr
        assert b"1 changed" in load(cluster, edited).stdout
        load(cluster, text, "--revert", "--force")
        assert b"c/deleted" in state(cluster)


def test_an_export_of_a_past_state_reverts(env):
    """A file from --at or --backup needs no option to revert keys, unless it is joined with a plain export."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        load(cluster, b"put c/colour red\nput c/deleted 1\nput c/password old\n")
        ctl(cluster, "backup", backup := f"{cluster.dir}/backup")
        revision = put(cluster, "unrelated", "1")
        for source in ["--backup", backup, "--json"], ["--at", revision]:
            ctl(cluster, "txn", "put", "c/password", "new", "put", "c/added", "1", "delete", "c/deleted")
            text = ctl(cluster, "export", *source, "c/").stdout
            load(cluster, text, "--if-unchanged", code=NEGATIVE)
            assert named_keys(load(cluster, text, "--delete", "c/")) == ["c/added", "c/deleted", "c/password"]
        put(cluster, "c/password", "new")
        load(cluster, text + ctl(cluster, "export", "unrelated").stdout, code=NEGATIVE)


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
            assert state(cluster, "live/") == {b"live/lock": b"holder"}
            assert named_keys(result) == ["live/lock"]


def test_an_export_from_before_a_restore(env, tmp_path):
    """The restored cluster has another ID, but the import still reverts none of its changes unasked."""
    with Cluster(env, n_members=1) as cluster:
        start(cluster).close()
        put(cluster, "c/password", "old")
        ctl(cluster, "backup", tmp_path / "backup")
        text = ctl(cluster, "export", "c/").stdout
        cluster.members[1].stop()
        cluster.wipe(1)
        ctl(cluster, "restore", "--no-wait", "--data", cluster.data(1), tmp_path / "backup")
        cluster.members[1].start()
        cluster.wait_leader()
        put(cluster, "c/password", "new")
        assert named_keys(load(cluster, text, code=NEGATIVE)) == ["c/password"]
        load(cluster, text, "--revert")
        assert state(cluster) == {b"c/password": b"old"}


def test_a_shortened_export_keeps_its_revision(env):
    """After the advice for a missing closing line, the import still notices a later change."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        put(cluster, "c/password", "old")
        header, line, _ = ctl(cluster, "export", "c/").stdout.splitlines(keepends=True)
        put(cluster, "c/password", "new")
        assert b"a copy of its first line, and append (end)" in load(cluster, header + line, code=USAGE).stderr
        assert named_keys(load(cluster, header + line + header.strip() + b" (end)", code=NEGATIVE)) == ["c/password"]
