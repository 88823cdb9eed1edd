"""Follows the advice for requests that hit a limit or fail halfway, and checks which keys and leases the store has afterwards."""

import concurrent.futures
import os
import re

import manual
import pytest
from cluster import wait_for
from gateway import Gateway
from injection.slow_disk import SlowDisks
from kvclient import ask_all
from operating.exports import NEGATIVE, USAGE, ctl, load, put, snapshot, start, state

pytestmark = pytest.mark.expensive
LEASES_MAX = 32768


def write_many(cluster, request, count):
    assert b"ERR" not in {reply[0] for reply in ask_all(cluster.socket, [request % k + b"\n" for k in range(count)])}


@pytest.mark.elections
@pytest.mark.parametrize("protocol, advice", [("raftctl", b"Run the command again"), ("line", b"send the request again"), ("http", b"unknown")])
def test_a_delete_that_fails_halfway(env, protocol, advice):
    """The repeated request deletes the rest of the prefix, and no other key."""
    with SlowDisks(env, patient=False) as cluster, start(cluster) as observer, cluster.connect() as client, concurrent.futures.ThreadPoolExecutor() as pool:
        gateway = Gateway(cluster)
        delete = {"raftctl": lambda: ctl(cluster, "delete", "-p", "p/", code=None).stderr,
                  "line": lambda: b" ".join(client.ask("delete", "-p", "p/")),
                  "http": lambda: repr(gateway.request("DELETE", "/v1/kv/p/?recurse")).encode()}[protocol]
        put(cluster, "q", "1")
        write_many(cluster, b"put p/%d 1", 50000)
        cluster.set_sync_ms(300)  # The batches of the delete then outlast any stall before the kills.
        reply = pool.submit(delete)
        wait_for(lambda: int(observer.ask("count", "p/")[2]) < 48000, "the first batches")
        for member in cluster.members.values():
            member.kill()
        assert advice in reply.result()
        cluster.set_sync_ms(0)
        for member in cluster.members.values():
            member.start()
        wait_for(lambda: observer.ask("put", "q", "1")[0] == b"OK", "a leader")
        assert state(cluster, "p/")
        delete()
        assert state(cluster) == {b"q": b"1"}


@pytest.mark.cluster(n_members=1)
def test_too_many_leases(cluster, client):
    """The manual's command ends a listed lease, which makes room for another."""
    write_many(cluster, b"lease grant l/%d 1h", LEASES_MAX)
    assert client.ask("lease", "grant", "new", "1h")[0] == b"ERR"
    name = re.search(r"l/\d+", ctl(cluster, "lease", "list").stdout.decode())[0]
    ctl(cluster, *re.search(r"`raftctl (lease \w+) NAME`", manual.section("locks", "Find and break a lock"))[1].split(), name)
    assert client.ask("lease", "grant", "new", "1h")[0] != b"ERR"


@pytest.mark.cluster(n_members=1)
def test_an_export_that_is_older_than_the_history(cluster):
    """Both a new export and an edit add the key."""
    start(cluster).close()
    put(cluster, "p/a", "1")
    old = ctl(cluster, "export", "p/").stdout
    revision = put(cluster, "filler", "")
    wait_for(lambda: snapshot(cluster) and cluster.member_status()[1]["first"] > revision, "the compaction")
    said = load(cluster, old + b"put p/b 2\n", code=NEGATIVE).stderr.decode()
    command = re.search(r"no longer shows.*Export again, or use 'raftctl (\w+)'", said)[1]
    load(cluster, ctl(cluster, "export", "p/").stdout + b"put p/b 2\n")
    ctl(cluster, command, "--yes", "p/", env=dict(os.environ, VISUAL="sed -i '1a put p/c 3'"))
    assert state(cluster, "p/") == {b"p/a": b"1", b"p/b": b"2", b"p/c": b"3"}


@pytest.mark.cluster(n_members=1)
def test_a_rejected_delete_beyond_the_prefix(cluster, tmp_path):
    """With the same prefix in both options, the import keeps the keys outside it."""
    start(cluster).close()
    load(cluster, b"put p-dev/a 1\nput p/old 1\n")
    (tmp_path / "a").write_text("2")
    words = ("import", tmp_path, "--prefix", "p/", "--delete")
    assert b"Give --delete that whole prefix" in ctl(cluster, *words, "p", code=USAGE).stderr
    ctl(cluster, *words, "p/")
    assert state(cluster) == {b"p-dev/a": b"1", b"p/a": b"2"}
