"""Checks the limits and the finer rules of docs/reference/export.md."""

import datetime
import json
import os
import pathlib
import resource

from operating.applications import app
from cluster import REDIS_PASSWORD, Cluster, free_ports, wait_for
from operating.exports import FAILED, USAGE, ctl, load, named_keys, put, start, state
from gateway import Gateway
from store_clients.protocol_clients import Line, Redis
from operating.unprivileged_user import User


def history(cluster, prefix):
    return json.loads(ctl(cluster, "history", "--json", "-p", prefix).stdout)["changes"]


def puts(prefix, count, value=b"v"):
    return b"".join(b"put %s/%04d %s\n" % (prefix, k, value) for k in range(count))


def test_the_limits_of_an_import(env):
    """4,096 keys are one transaction, and a larger import needs --allow-parts and deletes last. It names 100 reverted keys, and rejects a file above 1 GiB."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        assert b"not atomic" not in load(cluster, puts(b"a", 4096)).stderr
        assert len({change["revision"] for change in history(cluster, "a/")}) == 1
        put(cluster, "b/!first", "v")
        editor = os.environ | {"EDITOR": f"cp {cluster.dir}/edited", "TMPDIR": cluster.dir}
        pathlib.Path(cluster.dir, "edited").write_bytes(puts(b"b", 4096))
        for words in ["import", "--force", "--delete", "b/", f"{cluster.dir}/edited"], ["edit", "b/"]:
            result = ctl(cluster, *words, "--yes", env=editor, code=USAGE)
            assert b"--allow-parts" in result.stderr and state(cluster, "b/") == {b"b/!first": b"v"}
        assert b"not atomic" in load(cluster, puts(b"b", 4096), "--allow-parts", "--delete", "b/").stderr
        assert history(cluster, "b/")[-1]["event"] == "delete"

        text = ctl(cluster, "export", "a/0").stdout
        load(cluster, puts(b"a", 150, b"later"))
        for options, count in (["--dry-run"], 150), ([], 100):
            assert sum(key.startswith("a/") for key in named_keys(load(cluster, text, "--revert", *options))) == count

        with open(f"{cluster.dir}/sparse", "wb") as file:
            file.truncate(2**30 + 1)
        assert b"1 GiB" in ctl(cluster, "import", file.name, code=USAGE).stderr


def test_what_an_import_keeps(env):
    """Only --force overwrites a key with a TTL. Formats without flags keep them."""
    with Cluster(env, n_members=1) as cluster, start(cluster) as client:
        older = ctl(cluster, "export", "t/").stdout
        put(cluster, "-t", "1h", "t/lock", "holder")
        edited = ctl(cluster, "export", "t/").stdout.replace(b"holder", b"edited")
        for text in older + edited, edited + older:
            assert named_keys(load(cluster, text)) == ["t/lock"] and state(cluster) == {b"t/lock": b"holder"}
        for text, value in (edited, b"edited"), (b"put -t 2h t/lock relative", b"relative"):
            load(cluster, text, "--force")
            assert state(cluster) == {b"t/lock": value}

        put(cluster, "--flags", 7, "f/k", "0")
        for name, text in ("env", b"k=env"), ("json", b'{"k": "json", "object": {}, "array": []}'):
            load(cluster, text, "--format", name, "--prefix", "f/")
            assert client.ask("inspect f/k")[3:] == [name.encode(), b"flags", b"7"] and len(state(cluster, "f/")) == 1


def test_an_import_leaves_a_free_lock_free(env):
    """A session's key that is brought back, reverted or edited is a released lock. As a plain key it would block `hold` for ever."""
    with Cluster(env, n_members=1) as cluster, start(cluster) as client:
        http = Gateway(cluster)
        session = http.session()
        assert http.put(f"lock?acquire={session}", "first") and ctl(cluster, "backup", f"{cluster.dir}/backup")
        files = [ctl(cluster, *words, "lock").stdout for words in (["export"], ["export", "--json"], ["dump", f"{cluster.dir}/backup"])]
        files.append(cluster.dump(1))
        assert http.destroy(session)

        def check_free(value):
            assert state(cluster, "lock") == {b"lock": value} and client.ask("hold lock mine")[0] == client.ask("release lock")[0] == b"OK"

        ctl(cluster, "edit", "--yes", "lock", env=os.environ | {"EDITOR": "sed -i s/first/edited/"})
        check_free(b"edited")
        for data in files:
            for before in "delete lock", "put -i 2 lock second":
                client.ask(before)
                load(cluster, data, "--revert")
                check_free(b"first")
        load(cluster, b"put lock data")
        assert client.ask("hold lock mine")[0] == b"HELD"


def test_an_import_that_fails_halfway_can_be_repeated(env):
    """An import that exceeds a quota in its second transaction says how far it got, has deleted nothing, and is completed by another run."""
    data = puts(b"shop", 9000, b"v" * 60)
    with Cluster(env, n_members=1) as cluster, start(cluster):
        app(cluster, "add", "shop", "--quota", "700KiB")
        put(cluster, "shop/old", "v")
        stderr = load(cluster, data, "--allow-parts", "--delete", "shop/", code=FAILED).stderr
        assert b"quota" in stderr and b"4096 of 9001 changes were written" in stderr and state(cluster, "shop/old")
        app(cluster, "set", "shop", "--quota", "7MiB")
        assert b"4904 added, 0 changed, 1 deleted, 4096 unchanged" in load(cluster, data, "--allow-parts", "--delete", "shop/").stdout


def test_exports_need_a_credential(env):
    """A user who may use the bridge's socket can neither export nor import keys, nor read their history."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        put(cluster, "k", "secret")
        user = User(cluster)
        for words in ("export", "k"), ("history", "k"), ("edit", "k"), ("import", "-"):
            result = user.run(*words, data=b"put k changed\n")
            assert result.returncode != 0 and b"root" in result.stderr and b"secret" not in result.stdout, result
        assert user.run("get", "k").stdout == b"secret"


def test_what_the_history_knows(env):
    """TCP clients and disconnects have no uid, a lease's end is an expiry, times are local, and a restore begins a new history."""
    (port,) = free_ports(1)
    with Cluster(env, n_members=1, bridge={"redis_listen": f"tcp://127.0.0.1:{port}"}) as cluster, start(cluster) as client:
        with Redis(("127.0.0.1", port), password=REDIS_PASSWORD) as redis, Line(cluster.socket) as holder:
            redis.put("tcp", "v")
            assert holder.hold("held", "v")
        client.ask("txn lease grant anchor 100ms put -l anchor leased v")
        wait_for(lambda: cluster.member_status()[1]["keys"] == 1, "the lock and the lease to end", interval=0.1)
        (written,), (_, deleted), (_, expired) = (history(cluster, key) for key in ("tcp", "held", "leased"))
        assert written["author"]["uid"] is None and (deleted["event"], deleted["author"]["uid"]) == ("delete", None)
        assert (expired["event"], expired["author"]) == ("expire", None)

        local = datetime.datetime.fromtimestamp(expired["time_ms"] / 1000, datetime.timezone(datetime.timedelta(hours=-5)))
        point = local.replace(tzinfo=None).isoformat(" ", "milliseconds")
        assert b"put tcp v" in ctl(cluster, "export", "--at", point, "tcp", env=os.environ | {"TZ": "EST5"}).stdout

        ctl(cluster, "backup", f"{cluster.dir}/backup")
        cluster.members[1].stop()
        cluster.wipe(1)
        ctl(cluster, "restore", "--no-wait", "--data", cluster.data(1), f"{cluster.dir}/backup")
        cluster.members[1].start()
        cluster.wait_leader()
        put(cluster, "tcp", "restored")
        assert [change["value"] for change in history(cluster, "")] == ["restored"]


def test_a_recovery_begins_a_new_history(env):
    """The keys survive a recovery, but neither their earlier changes nor their earlier states can be read."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        first = put(cluster, "k/old", "first")
        put(cluster, "k/old", "second")
        assert len(history(cluster, "k/")) == 2
        cluster.members[1].stop()
        ctl(cluster, "--id", 1, "recover", "--no-wait", "--data", cluster.data(1), "--yes")
        cluster.members[1].start()
        cluster.wait_leader()
        put(cluster, "k/new", "third")
        assert [change["value"] for change in history(cluster, "k/")] == ["third"] and state(cluster)[b"k/old"] == b"second"
        result = ctl(cluster, "export", "--at", first, "k/", code=None)
        assert result.returncode != 0 and b"put" not in result.stdout, result


def test_a_replay_stops_when_its_copy_outgrows_memory(env):
    """A store that is small today passes the first check, so the replay itself must notice that it was too large in the past."""
    def limit_memory():
        resource.setrlimit(resource.RLIMIT_AS, (64 << 20, 64 << 20))

    with Cluster(env, n_members=1) as cluster, start(cluster) as client:
        small = put(cluster, "k", "v")
        for k in range(48):
            assert client.ask("put", f"large/{k}", b"v" * 10**6)[0] == b"OK"
        assert b"--backup FILE" in ctl(cluster, "export", "--at", small, "k", code=FAILED, preexec_fn=limit_memory).stderr
        for k in range(48):
            client.ask("delete", f"large/{k}")
        assert b"put k v" in ctl(cluster, "export", "--at", small, "k", preexec_fn=limit_memory).stdout
        assert b"--backup FILE" in ctl(cluster, "history", "k", code=FAILED, preexec_fn=limit_memory).stderr
