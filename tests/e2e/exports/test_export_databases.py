"""Tests how export, import, dump and history treat the Redis databases 1 to 15, and declared caches."""

import json
import re
import shlex

import pytest
from cluster import GENEROUS_TIMEOUT_MS, Cluster
from operating.applications import app
from operating.exports import NEGATIVE, USAGE, b64, ctl, load, named_keys, put, state
from shown_output import expect_shown

pytestmark = pytest.mark.cluster(n_members=1)

FOLDER = ".raft-http/db/"
PLAIN = {"blog/a", "shop/a"}
SHOP_DATABASES = {FOLDER + "shop/@2/a", FOLDER + "shop/@15/a", FOLDER + "shop/admin/@1/a"}
DATABASES = SHOP_DATABASES | {FOLDER + "@3/a", FOLDER + "blog/@1/a"}
CACHE = {FOLDER + "shop/@1/a", FOLDER + "shop/@1/b"}
ALL = PLAIN | DATABASES | CACHE


def fill(cluster, value="old"):
    """Writes all keys, and returns the revision."""
    app(cluster, "add", "shop", "--prefix", "shop/", "--cache", "1MiB")
    return int(ctl(cluster, "txn", *(word for key in ALL for word in ("put", key, value))).stdout.split()[-1])


def keys_of(result):
    if result.stdout.startswith(b"{"):
        return {entry["key"] for entry in json.loads(result.stdout)["keys"]}
    return {shlex.split(line)[-2] for line in result.stdout.decode().splitlines() if line.startswith("put ")}


def stored(cluster, value=None):
    return {key.decode() for key, found in state(cluster).items() if value is None or found == value.encode()}


def follow_advice(cluster, result):
    """Runs the commands that standard error names, and returns their results."""
    return [ctl(cluster, "--timeout", GENEROUS_TIMEOUT_MS, *shlex.split(command)) for command in re.findall(r"run: raftctl (.*)", result.stderr.decode())]


@pytest.mark.parametrize("source", ["leader", "json", "at", "backup", "dump"])
def test_an_export_has_the_databases_of_its_prefix(cluster, source):
    """Its import restores them, and --delete covers them. The advised command prints the cache from the same source."""
    revision, backup = fill(cluster), f"{cluster.dir}/a backup"
    ctl(cluster, "backup", backup)
    if source not in ("leader", "json"):
        ctl(cluster, "delete", "-p", FOLDER + "shop/")
    words = {"leader": ["export"], "json": ["export", "--json"], "at": ["export", "--at", revision], "backup": ["export", "--backup", backup],
             "dump": ["dump", backup]}[source]
    result = ctl(cluster, *words, "shop/")
    assert keys_of(result) == {"shop/a"} | SHOP_DATABASES | (CACHE if source == "dump" else set())
    if source == "leader":
        expect_shown("cache-left-out", result.stderr.decode())
    assert [(keys_of(cache), cache.stderr) for cache in follow_advice(cluster, result)] == [(CACHE, b"")] * (source != "dump")
    ctl(cluster, "delete", "-p", FOLDER + "shop/")
    put(cluster, FOLDER + "shop/@7/later", "new")
    if source in ("leader", "json"):
        assert set(named_keys(load(cluster, result.stdout, "--delete", "shop/", code=NEGATIVE))) == SHOP_DATABASES | {FOLDER + "shop/@7/later"}
    load(cluster, result.stdout, "--revert", "--delete", "shop/")
    assert stored(cluster) == PLAIN | DATABASES


def test_an_export_has_no_other_databases(cluster):
    """Any prefix gets its own databases, wherever it sorts. `--delete s` takes no database of a longer name."""
    fill(cluster)
    for key in ("#it's/a", FOLDER + "#it's/@4/a", "s/a", FOLDER + "s/@2/a"):
        put(cluster, key, "old")
    assert keys_of(ctl(cluster, "export", "--json", "#it's/")) == {"#it's/a", FOLDER + "#it's/@4/a"}
    assert keys_of(ctl(cluster, "export", "b")) == {"blog/a", FOLDER + "blog/@1/a"}
    for prefix in ("other/", "shop/b", "shop/@", "k" * 1024):
        assert not keys_of(ctl(cluster, "export", prefix)), prefix
    assert set(named_keys(load(cluster, ctl(cluster, "export", "s/").stdout, "--delete", "s", code=USAGE))) == {"shop/a"} | SHOP_DATABASES


@pytest.mark.parametrize("options", [[], ["--json"]], ids=["text", "json"])
def test_an_export_of_everything_and_its_import_leave_caches_alone(cluster, options):
    """`export ""` has all other databases, and its import restores them exactly."""
    fill(cluster)
    result = ctl(cluster, "export", *options, "")
    assert keys_of(result) == PLAIN | DATABASES and b"database 1 of shop/, which is a cache" in result.stderr
    assert [keys_of(advised) for advised in follow_advice(cluster, result)] == [CACHE]
    fill(cluster, "new")
    put(cluster, FOLDER + "shop/@7/later", "new")
    assert b"--delete leaves the caches alone" in load(cluster, result.stdout, "--revert", "--yes", "--delete", "").stderr
    assert (stored(cluster, "old"), stored(cluster, "new")) == (PLAIN | DATABASES, CACHE)


def test_an_import_changes_a_cache_only_if_it_covers_nothing_else(cluster):
    """A dump, like an export of 1.0, contains the caches. Its import skips them, and does not count them as unchanged."""
    fill(cluster)
    dump, cache = cluster.dump(1), ctl(cluster, "export", FOLDER + "shop/@1/").stdout
    fill(cluster, "new")
    result = load(cluster, dump)
    assert b"skipping the keys of caches: 2." in result.stderr and result.stdout.endswith(b"7 changed, 0 deleted, 0 unchanged\n")
    assert stored(cluster, "new") == CACHE
    put(cluster, FOLDER + "shop/@1/later", "new")
    load(cluster, cache, "--revert", "--delete", FOLDER + "shop/@1/")
    assert stored(cluster) == stored(cluster, "old") == ALL


@pytest.mark.parametrize("kind", ["before-databases", "prefix", "consul", "env"])
def test_a_file_without_databases_deletes_none(cluster, kind):
    """`--delete ""` spares the databases if the file has no key in any of them. The advised import empties them, but no cache."""
    put(cluster, "shop/a", "old")
    data, options = {"before-databases": (ctl(cluster, "export", "").stdout, []), "prefix": (ctl(cluster, "export", "shop/").stdout, []),
                     "consul": (json.dumps([{"key": "shop/a", "flags": 0, "value": b64(b"old")}]).encode(), []),
                     "env": (b"a=old\n", ["--format", "env", "--prefix", "shop/"])}[kind]
    fill(cluster)
    result = load(cluster, data, *options, "--revert", "--yes", "--delete", "")
    assert stored(cluster) == {"shop/a"} | DATABASES | CACHE
    load(cluster, data, *options, "--revert", *re.search(r"import it again with (.*)", result.stderr.decode())[1].split())
    assert stored(cluster) == {"shop/a"} | CACHE


def test_keys_with_a_ttl_follow_the_rule_for_locks(env, cluster):
    """A session in a database returns with its TTL: in another cluster at once, and in its own cluster with --force."""
    session = FOLDER + "shop/@2/session"
    put(cluster, "-t", "1h", session, "alice")
    exported = ctl(cluster, "export", FOLDER + "shop/")
    line = exported.stdout.splitlines()[1]
    ctl(cluster, "delete", session)
    assert named_keys(load(cluster, exported.stdout)) == [session] and stored(cluster) == set()
    load(cluster, exported.stdout, "--force", "--revert")
    with Cluster(env, n_members=1) as other:
        load(other, exported.stdout)
        assert line.startswith(b"put -t @") and line in cluster.dump(1) and line in other.dump(1)


def test_an_added_prefix_moves_the_databases_with_their_owner(cluster):
    """After `--prefix test/`, database 2 of shop/ is database 2 of test/shop/."""
    data = f"put shop/a 1\nput {FOLDER}shop/@2/a 2\n".encode()
    assert b"has no databases" in load(cluster, data, "--prefix", "a@b/", code=USAGE).stderr
    load(cluster, data, "--prefix", "test/")
    assert stored(cluster) == {"test/shop/a", FOLDER + "test/shop/@2/a"}


def test_history_points_to_the_databases(cluster):
    """The history of a prefix says that its databases have changed, and names the prefix that shows those changes."""
    put(cluster, FOLDER + "shop/@2/a", "1")
    assert b"databases" not in ctl(cluster, "history", "-p", "blog/").stderr + ctl(cluster, "history", "-p", "").stderr
    prefix = re.search(r"with the prefix (.*)", ctl(cluster, "history", "-p", "shop/").stderr.decode())[1]
    assert f"put {FOLDER}shop/@2/a 1".encode() in ctl(cluster, "history", "-p", prefix).stdout


@pytest.mark.elections
@pytest.mark.cluster(n_members=3)
def test_an_export_without_a_quorum_knows_the_caches(cluster):
    """With --id, the export and its advice work on the only member that is left."""
    fill(cluster)
    cluster.wait_agreement()
    survivor = cluster.followers(cluster.wait_leader())[0]
    for k in set(cluster.ids) - {survivor}:
        cluster.members[k].kill()
    result = ctl(cluster, "--timeout", GENEROUS_TIMEOUT_MS, "export", "--id", survivor, "")
    assert keys_of(result) == PLAIN | DATABASES and keys_of(follow_advice(cluster, result)[0]) == CACHE
