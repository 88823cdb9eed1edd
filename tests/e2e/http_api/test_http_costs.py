"""What lists, writes and deletions over HTTP fetch from the bridge, and how many requests they take."""

import base64

import pytest
from cluster import Cluster, words_ok
from gateway import Gateway, operation, value_of
from injection.interceptor import Relay
from kvclient import ask_all
from operating.mixed_cluster import previous_environment, restart_with

LARGE = b"v" * 400_000


def fill(client, keys):
    for at in range(0, len(keys), 2000):
        words_ok(client.ask("txn", *(word for key in keys[at:at + 2000] for word in (b"put", key.encode(), b"v"))))


def fill_large(cluster, keys):
    assert {reply[0] for reply in ask_all(cluster.socket, [b"put %s %s\n" % (key.encode(), b"v" * 1_000_000) for key in keys])} == {b"OK"}


def browse(http, folder):
    """Returns the names on the key browser's first page of the folder."""
    return [base64.b64decode(name).decode() for name in http.request("GET", f"/ui/api/folder?key={folder}").json()["names"]]


def count_commits(client, action):
    before = words_ok(client.ask("put", "mark", "1"))
    assert action()
    return words_ok(client.ask("put", "mark", "2")) - before - 1


@pytest.mark.cluster(n_members=1)
def test_http_subfolders_take_one_read(cluster, client):
    """The leader skips the keys of each subfolder, also for the key browser."""
    relay = Relay(cluster)
    http = Gateway(cluster, socket=relay.path)
    fill(client, [f"tree/{folder:04}/{k:02}" for folder in range(1000) for k in range(80)])
    assert http.read("tree/?keys&separator=/").json() == [f"tree/{folder:04}/" for folder in range(1000)]
    assert relay.pages == 1 and relay.received < 50_000
    assert browse(http, "tree/")[:3] == ["tree/0000/", "tree/0001/", "tree/0002/"] and relay.pages == 2


@pytest.mark.cluster(n_members=1)
def test_http_subfolders_under_deletions(cluster, client):
    """A deletion of the key that stood for a subfolder costs one read of that subfolder, and an emptied subfolder is not listed."""
    relay = Relay(cluster)
    http = Gateway(cluster, socket=relay.path)
    folders = [f"tree/{folder:04}/" for folder in range(5000)]
    fill(client, [folder + name for folder in folders for name in "ab"])
    assert http.read("tree/?keys&separator=/").json() == folders
    n_quiet, relay.pages = relay.pages, 0
    assert 1 < n_quiet <= 5

    # A worker deletes the oldest key of another subfolder before every read.
    def delete_oldest():
        words_ok(client.ask("delete", folders[relay.pages] + "a"))

    relay.before_page = delete_oldest
    assert http.read("tree/?keys&separator=/").json() == folders and relay.pages <= 2 * n_quiet

    def change_after_first_page():
        if relay.pages == 2:
            words_ok(client.ask("txn", "clear", folders[100], "put", folders[101] + "c", "v", "delete", folders[101] + "a", "delete", folders[101] + "b",
                                "put", folders[102] + ".raft-http/last/k", "v", "delete", folders[102] + "a", "delete", folders[102] + "b"))

    relay.before_page, relay.pages = change_after_first_page, 0
    assert http.read("tree/?keys&separator=/").json() == folders[:100] + folders[101:102] + folders[103:]


@pytest.mark.cluster(n_members=1)
def test_http_subfolders_are_exact_while_they_are_emptied(cluster, client):
    """Another subfolder vanishes before every read, so rereading single subfolders never ends. The list is still the state at its index."""
    relay = Relay(cluster)
    http = Gateway(cluster, socket=relay.path)
    folders, revisions = [f"tree/{folder:04}/" for folder in range(5000)], []
    fill(client, [folder + name for folder in folders for name in "ab"])
    relay.before_page = lambda: revisions.append(words_ok(client.ask("txn", "clear", folders[len(revisions)])))
    reply = http.read("tree/?keys&separator=/")
    assert reply.json() == folders[sum(revision <= reply.index for revision in revisions):]


@pytest.mark.cluster(n_members=1)
def test_http_reserved_keys_do_not_hide_a_subfolder(client, gateway):
    """A subfolder is listed if it has a client's key, although the reserved keys of another gateway come first."""
    fill(client, [f"{app}/.raft-http/{folder}/{k}" for app in "ab" for folder in ("last", "session") for k in range(100)] + ["b/key", "c/.raft-http/key"])
    assert gateway.read("?keys&separator=/").json() == browse(gateway, "") == ["b/", "c/"]
    assert gateway.read("b/?keys&separator=/").json() == ["b/key"]


@pytest.mark.cluster(n_members=1)
def test_http_writes_fetch_no_values(cluster, client):
    """No write or deletion fetches the old value, and a write that changes nothing still keeps the key's index."""
    relay = Relay(cluster)
    http = Gateway(cluster, socket=relay.path)
    session = http.session()

    def index():
        return int(client.ask("get", "t/k")[1])

    def results(*operations):
        return [result["KV"]["ModifyIndex"] for result in http.txn(*operations).json()["Results"]]

    changes = [lambda: http.put(f"t/k?cas={index()}", "new"), lambda: http.put(f"t/k?acquire={session}", "new") and http.delete("t/k"),
               lambda: http.delete("t/k"),
               lambda: http.delete(f"t/k?cas={index()}"), lambda: http.delete("t/?recurse"), lambda: http.delete("?recurse"),
               lambda: results(operation("check-index", "t/k", Index=index()), operation("set", "t/k", b"new"))[1] == index(),
               lambda: results(operation("delete-tree", "t/"), operation("get-tree", "u/")) == []]
    for change in changes:
        words_ok(client.ask("put", "t/k", LARGE))
        assert change() and client.ask("get", "t/k")[-1] != LARGE
    first = words_ok(client.ask("put", "t/k", LARGE))
    assert results(operation("set", "t/k", LARGE), operation("set", "u", b"new"))[0] == first and http.put(f"t/k?cas={first}", LARGE) and index() == first
    assert http.put(f"t/k?acquire={session}", LARGE) and (locked := index()) > first
    assert http.put(f"t/k?acquire={session}", LARGE) and index() == locked
    assert http.put(f"t/k?release={session}", LARGE) and index() > locked
    assert relay.received < 20_000

    # These operations do need the values.
    first = words_ok(client.ask("put", "t/k", "old"))
    assert results(operation("set", "t/k", b"old"), operation("check-index", "t/k", Index=first)) == [first, first]
    assert [value_of(result["KV"]) for result in http.txn(operation("get-tree", "t/k"), operation("delete-tree", "t/")).json()["Results"]] == [b"old"]


@pytest.mark.cluster(n_members=1)
def test_http_trees_are_deleted_in_large_batches(cluster, client):
    """A recursive delete takes about as many commits as `delete -p`, whatever the sizes of the values are, and fetches none of them."""
    relay = Relay(cluster)
    http = Gateway(cluster, socket=relay.path)
    fill(client, [f"tree/{k:05}" for k in range(10000)])
    assert count_commits(client, lambda: http.delete("tree/?recurse")) <= 12 and client.ask("count", "tree/")[2] == b"0"
    fill_large(cluster, [f"tree/{k:03}" for k in range(70)])  # These values exceed what one transaction may delete.
    fill(client, [f"tree/small/{k:04}" for k in range(3000)])
    reply = http.txn(*(operation("delete", f"tree/{k:03}") for k in range(70)))
    assert reply.status == 413 and b"64 MiB" in reply.body and b"step" not in reply.body
    relay.received = 0
    assert count_commits(client, lambda: http.delete("tree/?recurse")) <= 18 and client.ask("count", "tree/")[2] == b"0"
    assert relay.received < 500_000


def test_http_works_during_an_upgrade(env):
    """The gateway gives the same results through a bridge of the previous release, and with a leader of that release."""
    with Cluster(previous_environment(env), n_members=1) as cluster:
        http = Gateway(cluster, program=f"{env.bin}/raft-http")
        for is_bridge_new in (False, True):
            if is_bridge_new:
                restart_with(env.bin, cluster.bridge)
            with cluster.connect() as client:
                fill(client, [f"t/{folder}/{k:03}" for folder in "abc" for k in range(400)])
            cluster.wait("the gateway's connection", lambda: http.read("t/?keys&separator=/").status == 200)
            assert http.read("t/?keys&separator=/").json() == browse(http, "t/") == ["t/a/", "t/b/", "t/c/"]
            index = http.get("t/a/000")["ModifyIndex"]
            assert http.put(f"t/a/000?cas={index}", "v") and http.get("t/a/000")["ModifyIndex"] == index
            assert http.delete("t/a/000") and http.delete("t/?recurse") and http.read("t/?keys").status == 404
