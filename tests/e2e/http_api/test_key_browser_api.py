"""The endpoints of the key browser, without a browser."""

import base64
import time
import urllib.parse

import pytest
from cluster import Cluster, words_error, words_ok
from gateway import RESERVED, Gateway


def api(http, method, name, body=None, **options):
    return http.request(method, f"/ui/api/{name}?{urllib.parse.urlencode(options)}", body)


def pages(http, method, name, **options):
    while options.get("from") != b"":
        page = api(http, method, name, **options).json()
        options["from"] = base64.b64decode(page["next"])
        yield page


def decoded(names):
    return [base64.b64decode(name).decode() for name in names]


def entry_of(http, key):
    return api(http, "GET", "key", key=key).json()


def fill(client, keys):
    for first in range(0, len(keys), 2000):
        words_ok(client.ask("txn", *(f"put {key} v" for key in keys[first:first + 2000])))


def assert_locked(http, key):
    entry = entry_of(http, key)
    assert entry["locked"] and [api(http, method, "key", key=key, cas=entry["revision"]).status for method in ("PUT", "DELETE")] == [409, 409]


@pytest.mark.quick
def test_admission(env):
    """Only the files need no token, and they need a local host name. A browser needs the same origin and the token in a header, also on a Unix socket."""
    with Cluster(env, n_members=1) as cluster:
        http = Gateway(cluster)
        local = Gateway(cluster, "local", path=f"{cluster.dir}/local.sock", options=["--token-file", http.token_file])
        tokenless = Gateway(cluster, "tokenless", path=f"{cluster.dir}/tokenless.sock")
        host, token = {"Host": "localhost:8500"}, {"X-Consul-Token": http.token}
        own = host | {"Origin": "http://localhost:8500"}
        for gateway in (http, local, tokenless):
            assert "default-src 'none'" in gateway.request("GET", "/ui/", headers=host).headers["Content-Security-Policy"]
            for path, headers in (("/ui/", {"Host": "other.example"}), ("/ui/api/folder", host), ("/ui/../v1/kv/?keys", host), ("/metrics", own)):
                assert gateway.request("GET", path, headers=headers).status == 403, path
            for path in ("/ui/api/folder", "/v1/session/list"):
                assert gateway.request("GET", path, headers=own | token).status == (403 if gateway is tokenless else 200)
                assert gateway.request("GET", f"{path}?token={http.token}", headers=own).status == 403
                for wrong in ({"X-Consul-Token": ""}, {"Origin": "http://localhost:8501"}, {"Origin": "null"}, {"Sec-Fetch-Site": "same-site"},
                              {"Host": "other.example", "Origin": "http://other.example", "X-Consul-Token": ""}):
                    assert gateway.request("GET", path, headers=own | token | wrong).status == 403, wrong
        for method, name in (("GET", "folder"), ("GET", "key"), ("GET", "count"), ("PUT", "key"), ("DELETE", "key"), ("PUT", "delete-batch")):
            assert [api(http, method, name, key=key).status for key in (f"{RESERVED}x", "k" * 3000)] == [403, 400]
        for method, name in (("GET", "folder"), ("GET", "sessions"), ("PUT", "delete-batch")):
            assert api(http, method, name, key="k/", **{"from": "k" * 3000}).status == 400


@pytest.mark.quick
def test_writes(env):
    """Saving compares the revision, and keeps flags and TTL. No write touches a locked key, or one that changed after the count."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        http = Gateway(cluster)
        assert api(http, "PUT", "key", "", key="-t").json() and not api(http, "PUT", "key", "", key="-t").json()
        assert http.put("a/conf?flags=7", "old") and api(http, "PUT", "access").json()
        revision = words_ok(client.ask("expire", b"a/conf", "1h"))
        assert api(http, "PUT", "key", "new", key="a/conf", cas=revision).json()
        assert not any(api(http, method, "key", key="a/conf", cas=revision).json() for method in ("PUT", "DELETE"))
        entry = entry_of(http, "a/conf")
        assert (decoded([entry["value"]]), entry["flags"]) == (["new"], "7") and 3000000 < int(entry["ttl"]) <= 3600000
        assert api(http, "DELETE", "key", key="a/conf", cas=entry["revision"]).json() and entry_of(http, "a/conf")["revision"] == "0"
        words_error(client.ask("put", "-t", "keep", "-f", 1, b"k", b"v"), "bad_request")

        sessions = [http.session() for _ in range(27)]
        assert all(http.put(f"{key}?acquire={sessions[0]}") for key in ("a/lock", "broken"))
        words_ok(client.ask("cas", b"broken", http.get("broken")["ModifyIndex"], b"v"))
        assert_locked(http, "a/lock")
        listed = [(row["session"]["ID"], decoded(row["locks"])) for page in pages(http, "GET", "sessions") for row in page["sessions"]]
        assert listed == [(session, ["a/lock"] if session == sessions[0] else []) for session in sorted(sessions)]

        fill(client, [f"a/{k}" for k in range(130)])
        counted = api(http, "GET", "count", key="a/").json()
        assert (counted["count"], counted["locked"]) == (130, 1) and http.put("a/7", "changed") and http.put("a/late")
        assert sum(page["deleted"] for page in pages(http, "PUT", "delete-batch", key="a/", index=counted["revision"])) == 129
        assert http.read("?keys").json() == ["-t", "a/7", "a/late", "a/lock", "broken"]
        assert decoded(api(http, "GET", "folder").json()["names"]) == ["-t", "a/", "broken"]


@pytest.mark.cluster(n_members=1)
def test_other_protocols(client, gateway):
    """Leases, held keys and flags of the line protocol are respected."""
    assert gateway.put(f"a/lock?acquire={gateway.session()}")
    for request in ("put -f 9 conf v", "lease grant a/lease 1h", "put -l a/lease a/leased v", "hold -t 60 a/held v"):
        words_ok(client.ask(request))
    assert api(gateway, "PUT", "delete-batch", key="a/", index=2**60).json()["deleted"] == 0
    for key in ("a/lock", "a/lease", "a/leased", "a/held"):
        assert_locked(gateway, key)
    assert api(gateway, "PUT", "key", "new", key="conf", cas=entry_of(gateway, "conf")["revision"]).json() and entry_of(gateway, "conf")["flags"] == "9"


def bytes_read(process):
    with open(f"/proc/{process.pid}/io", encoding="ascii") as file:
        return int(file.readline().split()[1])


@pytest.mark.cluster(n_members=1)
def test_large_folders(env, client, gateway):
    """A page in or above a folder of 100,000 keys reads only a few of them, and the pages of a folder have each name once."""
    fill(client, [f"big/{k:06}" for k in range(100000)])
    mixed = [f"mixed/{k}" for k in range(150)] + [f"mixed/{k}/" for k in range(0, 150, 2)]
    fill(client, mixed + [f"mixed/{k}/{n}" for k in range(0, 150, 10) for n in range(k)])
    assert [name for page in pages(gateway, "GET", "folder", key="mixed/") for name in decoded(page["names"])] == sorted(mixed)
    for folder, count in (("", 2), ("big/", 100), ("mixed/10/", 11)):
        before, began = bytes_read(gateway.process), time.monotonic()
        assert len(api(gateway, "GET", "folder", key=folder).json()["names"]) == count
        env.note(f"'{folder}' in {1000 * (time.monotonic() - began):.1f} ms")
        assert 0 < bytes_read(gateway.process) - before < 20000


@pytest.mark.cluster(n_members=1)
def test_cost_of_a_deletion(client, gateway):
    """A count reads no unleased key, and a deletion reads no value. A batch has 1,000 keys, unless their values are too large for it."""
    def delete(folder):
        counted = api(gateway, "GET", "count", key=folder).json()
        return [page["deleted"] for page in pages(gateway, "PUT", "delete-batch", key=folder, index=counted["revision"])]

    fill(client, [f"many/{k}" for k in range(2500)])
    revisions = [words_ok(client.ask("put", f"large/{k}".encode(), b"x" * 2**20)) for k in range(67)]
    before = bytes_read(gateway.process)
    assert api(gateway, "GET", "count", key="many/").json()["count"] == 2500
    assert api(gateway, "DELETE", "key", key="large/0", cas=revisions[0]).json() and api(gateway, "PUT", "key", "", key="large/1", cas=revisions[1]).json()
    assert delete("large/") == [62, 4]
    assert bytes_read(gateway.process) - before < 20000
    assert delete("many/") == [1000, 1000, 500]
