"""Lists of raft-http that need several pages."""

import itertools
import json
import random
import urllib.parse

import pytest
from cluster import Cluster, words_ok
from gateway import Gateway, operation, value_of
from injection.interceptor import Relay


def fill(client, keys):
    for at in range(0, len(keys), 2000):
        words_ok(client.ask("txn", *(word for key in keys[at:at + 2000] for word in (b"put", key, b"v"))))


def cut(keys, prefix, separator):
    """Returns the names of a folder listing."""
    rests = [key[len(prefix):] for key in keys if key.startswith(prefix)]
    names = {prefix + (b"".join(rest.partition(separator)[:2]) if separator else rest) for rest in rests}
    return [name.decode(errors="replace") for name in sorted(names)]


@pytest.mark.cluster(n_members=1)
def test_http_folders_skip_subfolders(cluster, client):
    """A folder listing has the right names for any separator, and reads only a few keys of each subfolder."""
    relay = Relay(cluster)
    http = Gateway(cluster, socket=relay.path)
    keys = [b"big/%d/%060d" % (k % 3, k) for k in range(18000)] + [b"big/", b"big/1", b"big/10", b"big0", b".raft-http0"]
    keys += [folder + b"%d" % k for folder in (b"-a/", b"x::", b"x:::", b"y\xff", b"\xff", b"flat") for k in range(700)]
    fill(client, keys + [b".raft-http/hidden/%d" % k for k in range(200)])
    assert http.read("big/?keys&separator=/").json() == ["big/", "big/0/", "big/1", "big/1/", "big/10", "big/2/"]
    assert relay.received < 50_000, "the subfolders have 1.3 MB"
    for prefix in (b"", b".", b"big/1", b"x", b"y", b"-"):
        for separator in (b"/", b"::", b"\xff", b"-", b""):
            reply = http.read(f"{prefix.decode()}?keys&separator={urllib.parse.quote(separator)}")
            assert reply.json() == cut(keys, prefix, separator), (prefix, separator)


@pytest.mark.cluster(n_members=1)
def test_http_folder_of_vault_leases(cluster, client):
    """A Vault node that becomes active lists its leases, and seals itself if that fails. One folder can have all 200,000 of them."""
    http, top = Gateway(cluster), "vault/sys/expire/id/"
    leases = [f"{top}auth/approle/login/h{k:064x}" for k in range(200000)]
    fill(client, [key.encode() for key in leases])
    assert http.read(f"{top}?keys&separator=/").json() == [f"{top}auth/"]
    is_complete = http.read(f"{top}auth/approle/login/?keys&separator=/").json() == leases
    assert is_complete


def test_http_lists_under_writes(env):
    """Keys, flags and locks change before every page. Each list is exactly the state at its index."""
    with Cluster(env, n_members=1) as cluster:
        relay = Relay(cluster)
        http, writer = Gateway(cluster, socket=relay.path), Gateway(cluster, "writer")
        session, rng, state, history = writer.session(LockDelay="0s"), random.Random(1), {}, {}
        for k in range(20):
            state[f"p/{k:02}-large"] = (b"x" * 200000, 0, None)
            assert writer.put(f"p/{k:02}-large", b"x" * 200000)

        def change():
            deleted, written, locked = (f"p/{k:02}" for k in rng.sample(range(21), 3))
            flags, value = len(history), b"%d" % len(history)
            reply = writer.txn(operation("delete", deleted), operation("set", written, value, Flags=flags), operation("lock", locked, value, Session=session))
            state.pop(deleted, None)
            state.update({written: (value, flags, state.get(written, [None])[-1]), locked: (value, 0, session)})
            history[reply.json()["Results"][0]["KV"]["ModifyIndex"]] = sorted(state.items())

        relay.before_page = change
        for prefix in ("p/", "p", ""):  # The gateway would not scan the same prefix again.
            reply = http.read(f"{prefix}?recurse")
            listed = [(entry["Key"], (value_of(entry), entry["Flags"], entry.get("Session"))) for entry in reply.json()]
            is_exact = listed == history[max(index for index in history if index <= reply.index)]
            assert is_exact, [(key, value[:9], *rest) for key, (value, *rest) in listed]
        assert len(history) >= 30


@pytest.mark.cluster(n_members=1)
@pytest.mark.parametrize("changed", ["elsewhere", "p/0000", "p/0000-new"])
def test_http_list_with_a_late_change(cluster, client, changed):
    """The reply is begun before the last page has arrived. It still shows a later change of the first page, and has each key once."""
    relay = Relay(cluster)
    http = Gateway(cluster, socket=relay.path)
    state = {f"p/{k:04}": json.dumps({"id": k, "hosts": ["a\\b", "web"] * k}).encode() for k in range(400)}
    for key, value in state.items():
        words_ok(client.ask("put", key.encode(), value))
    requests = itertools.count()
    relay.before_page = lambda: next(requests) == 6 and client.ask("put", changed.encode(), b"late")
    listed = [(entry["Key"], value_of(entry)) for entry in http.read("p/?recurse").json()]
    is_exact = listed == sorted(item for item in (state | {changed: b"late"}).items() if item[0].startswith("p/"))
    assert is_exact and next(requests) > 9
