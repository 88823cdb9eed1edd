"""Tests what `raftctl app` does and says about an application's cache and its other Redis databases."""

import pytest
from cluster import Cluster, words_ok
from operating.applications import app, fails, follow_advice, listed


def put(cluster, *keys):
    with cluster.connect() as client:
        for key in keys:
            words_ok(client.ask("put", key.encode(), b"value"))


@pytest.mark.quick
def test_a_database_with_keys_becomes_a_cache_only_with_yes(env):
    with Cluster(env, n_members=1) as cluster:
        put(cluster, "shop/a", ".raft-http/db/shop/@10/a", ".raft-http/db/shop/nested/@1/a")
        added = cluster.raftctl("app", "add", "shop", "--prefix", "shop/", "--quota", "1MiB", "--cache", "2MiB")
        assert b"a cache of 2.0 MiB in database 1" in added.stdout and b"app password shop" in added.stdout and b"app grant shop" in added.stdout
        assert b"shorten the history" in added.stderr
        put(cluster, ".raft-http/db/shop/@1/a", ".raft-http/db/shop/@1/b")
        assert not app(cluster, "add", "shop", "--quota", "1MiB", "--cache", "2MiB")["changed"]
        assert app(cluster, "set", "shop", "--cache", "3MiB")["changed"]
        fails(cluster, 4, "other settings", "app", "add", "shop", "--quota", "1MiB")

        fails(cluster, 0, "keeps its 2 keys, and now counts against the quota", "app", "set", "shop", "--cache", "none")
        fails(cluster, 2, "has 2 keys", "app", "set", "shop", "--cache", "3MiB", "--quota", "none")
        fails(cluster, 2, "has 2 keys", "app", "add", "twin", "--prefix", "shop/", "--cache", "3MiB")
        assert {name: row["quota"] for name, row in listed(cluster).items()} == {"shop": 2**20}
        assert [app(cluster, "set", "shop", "--cache", "3MiB", "--yes")["changed"] for _ in range(2)] == [True, False]

        for size in ("256MB", "1KiB", "0", ""):
            fails(cluster, 2, "--cache must be", "app", "set", "shop", "--cache", size)
        fails(cluster, 4, "contains '@'", "app", "add", "mail", "--prefix", "user@example/", "--cache", "1MiB", "--yes")
        assert b"app password" not in cluster.raftctl("app", "add", "mail", "--prefix", "user@example/").stdout


def test_a_cache_is_not_undeclared_into_a_full_quota(env):
    """Its keys would count against its own quota, and against that of a shorter prefix. Both ways that the error advises work."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        def fill_cache():
            words_ok(client.ask("put", ".raft-http/db/team/shop/@1/page", 100_000 * "x"))

        app(cluster, "add", "shop", "--prefix", "team/shop/", "--quota", "64KiB", "--cache", "1MiB")
        app(cluster, "add", "other", "--quota", "64KiB")
        fill_cache()
        fails(cluster, 4, "of its quota of 64.0 KiB", "app", "set", "shop", "--cache", "none")
        assert listed(cluster)["shop"]["cache"] == 2**20
        app(cluster, "set", "shop", "--cache", "none", "--quota", "128KiB")

        app(cluster, "set", "shop", "--cache", "1MiB", "--yes")
        app(cluster, "add", "team", "--quota", "64KiB", "--force")
        fails(cluster, 4, "team would use", "app", "set", "shop", "--cache", "none")
        follow_advice(cluster, fails(cluster, 4, "team would use", "app", "remove", "shop").stderr)
        app(cluster, "remove", "shop")


@pytest.mark.parametrize("repair", ["restore", "recover"])
def test_a_repair_empties_the_caches(env, repair):
    """Keys with a lease and all other databases stay, and a member that rejoins gets the same state."""
    with Cluster(env, n_members=2) as cluster:
        for name in "shop", "blog":
            app(cluster, "add", name, "--cache", "1MiB")
        kept = [f".raft-http/db/{key}" for key in ("shop/@10/a", "shop/nested/@1/a", "mail/@1/a")]
        cached = [f".raft-http/db/{name}/@1/{key}" for name in ("shop", "blog") for key in "amz"]
        put(cluster, *kept, *cached)
        kept.append(".raft-http/db/shop/@1/lease")
        with cluster.connect() as client:
            words_ok(client.ask("lease", "grant", kept[-1], "never"))
        assert cluster.raftctl("backup", f"{cluster.dir}/backup").returncode == 0
        cluster.wait_agreement()
        for member in cluster.members.values():
            member.stop()

        words = [repair, "--yes", "--no-wait", "--id", 1, *([f"{cluster.dir}/backup"] if repair == "restore" else [])]
        fails(cluster, 0, "emptying the cache of shop, whose entries may be outdated. The rate limits in it start afresh", *words)
        cluster.wipe(2)
        for member in cluster.members.values():
            member.start()
        if repair == "recover":
            cluster.wait_voters([1])
            assert cluster.raftctl("member", "add", 2, *cluster.endpoints[2]).returncode == 0
        cluster.wait_voters([1, 2])
        cluster.wait_agreement()
        assert [key for key in kept + cached if key.encode() in cluster.dump(2)] == kept


def test_the_list_shows_caches_and_passwords(env):
    with Cluster(env, n_members=1) as cluster:
        app(cluster, "add", "billing")
        assert b"cache" not in cluster.raftctl("app", "list").stdout
        app(cluster, "add", "shop", "--cache", "2MiB")
        app(cluster, "add", "report", "--prefix", "shop/")
        app(cluster, "password", "shop", f"{cluster.dir}/password")
        put(cluster, "shop/a", *(f".raft-http/db/{key}" for key in ("shop/@1/a", "shop/@1/b", "shop/@1/c", "shop/@10/a", "billing/@1/a")))
        rows = {name: [row[key] for key in ("keys", "cache_keys", "cache", "passwords")] for name, row in listed(cluster).items()}
        assert rows == {"billing": [1, None, None, 0], "report": [2, 3, None, 0], "shop": [2, 3, 2 * 2**20, 1]}
        applications, caches = ([line.split() for line in table.splitlines()] for table in cluster.raftctl("app", "list").stdout.decode().split("\n\n"))
        assert [row[-5] for row in applications] == ["passwords", "0", "0", "1"]
        assert [row[:2] + row[4:6] for row in caches[1:]] == [["report", "3", "2.0", "MiB"], ["shop", "3", "2.0", "MiB"]]


def test_applications_with_one_prefix_share_a_cache(env):
    with Cluster(env, n_members=1) as cluster:
        app(cluster, "add", "report", "--prefix", "shop/", "--access", "read")
        fails(cluster, 0, "a cache for report too", "app", "add", "shop", "--cache", "2MiB")
        put(cluster, ".raft-http/db/shop/@1/a")
        fails(cluster, 0, "the smaller size applies", "app", "set", "report", "--cache", "1MiB")
        fails(cluster, 0, "is a cache, because shop has the same prefix", "app", "set", "report", "--cache", "none")
        removed = fails(cluster, 0, "report has the same prefix, and keeps using database 1 (1 key)", "app", "remove", "shop")
        assert b"no longer a cache" in removed.stderr and b"raftctl delete" not in removed.stderr

        fails(cluster, 0, "the main socket and redis_listen have the same databases", "app", "add", "all", "--prefix", "*", "--cache", "1MiB")
        put(cluster, ".raft-http/db/@1/a")
        assert b"raftctl delete" not in fails(cluster, 0, "keep using database 1", "app", "remove", "all").stderr


@pytest.mark.parametrize("prefix", ["shop/", "Tom's shop:"])
def test_a_removal_names_the_databases_that_stay(env, prefix):
    """The advice deletes those databases and nothing else. An application that is added again is told what it finds."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        own = [f".raft-http/db/{prefix}@{key}" for key in ("1/a", "1/b", "15/a")]
        others = [f"{prefix}a", f".raft-http/db/{prefix}nested/@1/a", ".raft-http/db/@1/a"]
        assert cluster.raftctl("app", "add", "shop", "--prefix", prefix).stderr == b""
        put(cluster, *own, *others)
        databases = "database 1 (2 keys), database 15 (1 key)"
        fails(cluster, 0, databases, "app", "remove", "shop")
        app(cluster, "add", "shop", "--prefix", prefix)
        follow_advice(cluster, fails(cluster, 0, databases, "app", "remove", "shop").stderr)
        assert [key for key in own + others if client.ask("get", key.encode())[0] == b"VALUE"] == others
        for words in ("add", "shop", "--prefix", prefix), ("remove", "shop"):
            assert cluster.raftctl("app", *words).stderr == b""
