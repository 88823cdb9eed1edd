"""The cases of the HTTP gateway: keys, transactions, sessions and the key browser."""
import base64
import itertools
import json
import urllib.parse

from gateway import operation, value_of
from request_costs import surroundings
from request_costs.case import (BATCH, CLIENTS, FOLDERS, ONE_KEY_DELETED, ONE_KEY_WRITTEN, OPERATIONS, SCRATCH_IS_EMPTY, SESSIONS, STORE, TREE, VALUE, Case,
                                clear_scratch, copy_tree, counted, needing, reset_key, store_batch, stored)
from script import Failure


def request(site, method, path, body=None):
    reply = site.gateway.request(method, path, body)
    if reply.status != 200:
        raise Failure(f"{method} {path} got {reply.status}: {reply.body!r:.300}")
    return reply.body


def http(text, grows, check, prepare=None, *, body=None, remark="", is_pipelined=False):
    """`text` has the method and the path, in which {NAME} stands for a value of the site's memo. `check` gets the body of the reply."""
    method, path = text.split()

    def run(site):
        return request(site, method, path.format_map(site.memo), body(site) if callable(body) else body)

    return Case(f"http {text} {remark}".strip(), grows, run, check, prepare, is_pipelined=is_pipelined)


def says(text):
    return lambda _site, body: text.encode() in body


def has_items(size, field=None):
    return lambda site, body: len(json.loads(body)[field] if field else json.loads(body)) == site.n(size)


def has_value(name):
    return lambda site, body: value_of(json.loads(body)[0]) == getattr(site.data, name)


def lists(name):
    return lambda site, body: {entry["Key"].encode(): value_of(entry) for entry in json.loads(body)} == getattr(site.data, name)


def transaction(verb, value=None):
    return lambda site: [operation(verb, key.decode(), value) for key in itertools.islice(site.data.batch, site.n(OPERATIONS))]


def change_tree(site):
    """Changes one key, so that the gateway cannot repeat a reply that it has kept."""
    site.store(dict(itertools.islice(site.data.tree.items(), 1)))


def change_few_keys(site):
    site.memo["index"] = site.gateway.read("few/?recurse").index
    site.store(site.data.few)


def store_large_value(site):
    site.memo["revision"] = int(site.ask("put", "scratch/key", site.data.text)[0][1])


def store_only_batch(site):
    clear_scratch(site)
    store_batch(site)


def create_session(site):
    site.memo["new"] = site.gateway.session()


def lock_batch(site):
    """Creates a session that has locked BATCH keys, after it has ended the one before."""
    if "locker" in site.memo:
        site.gateway.destroy(site.memo["locker"])
    clear_scratch(site)
    site.memo["locker"] = session = site.gateway.session(LockDelay="0s")
    for first in range(0, site.n(BATCH), 100):
        site.gateway.txn(*(operation("lock", f"scratch/{k}", Session=session) for k in range(first, min(first + 100, site.n(BATCH))))).json()


def destroys_session(site, body):
    return site.gateway.destroy(json.loads(body)["ID"])


def unlock_key(site):
    site.gateway.delete("scratch/key")


def lock_key(site):
    site.gateway.put(f"scratch/key?acquire={site.memo['session']}")


def delete_folder(site):
    """Deletes scratch/ as the key browser's page does."""
    index, start = json.loads(request(site, "GET", "/ui/api/count?key=scratch/"))["revision"], ""
    while start := json.loads(request(site, "PUT", f"/ui/api/delete-batch?key=scratch/&index={index}&from={start}")).get("next"):
        start = urllib.parse.quote(base64.b64decode(start))


def has_page_of(field):
    return lambda _site, body: len(json.loads(body)[field]) > 0


LARGE = VALUE.around()

CASES = [
    http("GET /v1/kv/one", STORE, has_value("one")),
    http("GET /v1/kv/large/text", VALUE, has_value("text")),
    http("GET /v1/kv/large/binary", VALUE, has_value("binary")),
    http("GET /v1/kv/large/binary?raw", VALUE, lambda site, body: body == site.data.binary),
    http("GET /v1/kv/few/?recurse", STORE, lists("few")),
    http("GET /v1/kv/few/?recurse&index={index}", STORE, lists("few"), change_few_keys),
    http("GET /v1/kv/tree/?recurse", TREE, lists("tree"), change_tree),
    http("GET /v1/kv/tree/?keys", TREE, has_items(TREE), change_tree),
    http("GET /v1/kv/large/?keys", LARGE, has_items(2)),
    http("GET /v1/kv/tree/?keys&separator=/", FOLDERS, has_items(FOLDERS)),
    http("GET /v1/kv/?keys&separator=/", STORE, says('"tree/"')),
    http("PUT /v1/kv/scratch/key", STORE, ONE_KEY_WRITTEN, reset_key, body=b"new"),
    http("PUT /v1/kv/scratch/key", VALUE, stored("scratch/key", lambda site: site.data.text), reset_key, body=lambda site: site.data.text, remark="TEXT"),
    http("PUT /v1/kv/scratch/key", VALUE, stored("scratch/key", lambda site: site.data.binary), reset_key, body=lambda site: site.data.binary,
         remark="BINARY"),
    http("PUT /v1/kv/scratch/key?cas={revision}", LARGE, ONE_KEY_WRITTEN, store_large_value, body=b"new"),
    http("DELETE /v1/kv/scratch/key", LARGE, ONE_KEY_DELETED, store_large_value),
    http("DELETE /v1/kv/scratch/?recurse", TREE, SCRATCH_IS_EMPTY, copy_tree),
    http("PUT /v1/txn", OPERATIONS, counted("scratch/", OPERATIONS), clear_scratch, body=transaction("set", b"new"), remark="set", is_pipelined=True),
    http("PUT /v1/txn", OPERATIONS, has_items(OPERATIONS, "Results"), store_batch, body=transaction("get"), remark="get", is_pipelined=True),
    http("PUT /v1/txn", LARGE, ONE_KEY_WRITTEN, store_large_value, body=[operation("set", "scratch/key", b"new")], remark="set of a large key"),
    http("PUT /v1/txn", BATCH, has_items(BATCH, "Results"), store_only_batch, body=[operation("get-tree", "scratch/")], remark="get-tree"),
    http("PUT /v1/txn", BATCH, SCRATCH_IS_EMPTY, store_only_batch, body=[operation("delete-tree", "scratch/")], remark="delete-tree"),
    http("PUT /v1/session/renew/{locker}", BATCH.around(), has_items(1), lock_batch),
    http("PUT /v1/session/destroy/{locker}", BATCH, lambda site, _body: "Session" not in site.gateway.get("scratch/0"), lock_batch),
    http("GET /v1/agent/self", STORE, says("NodeName")),
    http("GET /v1/status/leader", STORE, says("127.0.0.1")),
    http("GET /metrics", STORE, says("raftkv_http_requests_total")),
    http("GET /ui/api/identity", STORE, says("raft-kv")),
    http("PUT /ui/api/access", STORE, says("true")),
    http("GET /ui/api/key?key=large/binary", VALUE, lambda site, body: base64.b64decode(json.loads(body)["value"]) == site.data.binary),
    http("PUT /ui/api/key?key=scratch/key&cas={revision}", LARGE, ONE_KEY_WRITTEN, store_large_value, body=b"new"),
    http("DELETE /ui/api/key?key=scratch/key&cas={revision}", LARGE, ONE_KEY_DELETED, store_large_value),
    http("GET /ui/api/folder?key=", STORE, has_page_of("names")),
    http("GET /ui/api/folder?key=tree/", FOLDERS, has_page_of("names")),
    http("GET /ui/api/search?key=few/&text=1", STORE, has_page_of("names")),
    http("GET /ui/api/search?key=&text=0", STORE, has_page_of("names")),
    http("GET /ui/api/count?key=tree/", TREE.around(), lambda site, body: json.loads(body)["count"] == site.n(TREE)),
    Case("http PUT /ui/api/delete-batch", TREE, delete_folder, SCRATCH_IS_EMPTY, copy_tree),
    *needing(
        surroundings.key_queries,
        http("PUT /v1/kv/scratch/key", CLIENTS.around(), ONE_KEY_WRITTEN, reset_key, body=b"new", remark="beside blocking queries"),
        http("GET /v1/kv/few/?recurse", CLIENTS.around(), lists("few"), remark="beside blocking queries"),
    ),
    *needing(
        surroundings.sessions,
        http("PUT /v1/session/create", SESSIONS.around(), destroys_session, body={"TTL": "1h"}),
        http("PUT /v1/session/renew/{session}", SESSIONS.around(), has_items(1)),
        http("PUT /v1/session/destroy/{new}", SESSIONS.around(), says("true"), create_session),
        http("GET /v1/session/info/{session}", SESSIONS.around(), has_items(1)),
        http("GET /v1/session/list", SESSIONS, has_items(SESSIONS)),
        http("GET /v1/session/node/rare", SESSIONS.around(), has_items(1)),
        http("GET /v1/kv/session-locks/?recurse", SESSIONS, has_items(SESSIONS)),
        http("PUT /v1/kv/scratch/key?acquire={session}", SESSIONS.around(), ONE_KEY_WRITTEN, unlock_key, body=b"new"),
        http("PUT /v1/kv/scratch/key?release={session}", SESSIONS.around(), says("true"), lock_key),
        http("GET /ui/api/sessions", SESSIONS.around(), has_page_of("sessions"), is_pipelined=True),
    ),
]
