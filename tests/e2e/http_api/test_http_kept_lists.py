"""Long lists that raft-http keeps, and that its calls share."""

import json
import random
import shutil
import threading

import pytest
from cluster import Cluster, wait_for, words_ok
from deadline import DEADLINE_S
from gateway import Gateway, brief_session, operation, value_of
from injection.interceptor import Relay
from operating.applications import AppCluster, app
from operating.membership_commands import done
from operating.mixed_cluster import previous_environment
from variants import variants

pytestmark = pytest.mark.cluster(n_members=1)
NAMES = [f"p/{k:04}" for k in range(300)] + [f"p/z{k:0990}" for k in range(300)]  # The long names need a second page.
LIST = "p/?recurse"
CATCH_UP, HISTORY_CHECK = b"watch -x ", b"watch .raft-http/"


def fill(client, value, prefix=""):
    return words_ok(client.ask("txn", *(word for name in NAMES for word in (b"put", f"{prefix}{name}".encode(), value))))


def values(reply):
    return [value_of(entry) for entry in reply.json()]


def keep(http, query=LIST):
    """Lets the gateway keep the list, and returns the reply."""
    reply = http.read(query)
    assert reply.status == 200, reply
    return reply


@pytest.fixture
def relay(cluster, client):
    fill(client, b"old")
    return Relay(cluster)


@pytest.fixture
def http(cluster, relay):
    return Gateway(cluster, socket=relay.path)


@pytest.mark.parametrize("version", ["current", "previous"])
def test_a_repeated_list_reads_only_changes(env, version):
    """A repeated list has the latest change without a scan, also with the bridge and the members of the previous release."""
    with Cluster(env if version == "current" else previous_environment(env), n_members=1) as cluster, cluster.connect() as client:
        cluster.bin = env.bin
        fill(client, b"old")
        relay = Relay(cluster)
        http, names = Gateway(cluster, socket=relay.path), list(NAMES)

        def needs_no_scan():
            words_ok(client.ask("delete", names.pop(5).encode()))
            pages = relay.pages
            assert [entry["Key"] for entry in http.read(LIST).json()] == http.read("p/?keys").json() == names
            return relay.pages == pages

        wait_for(needs_no_scan, "lists without a scan")


def test_blocking_queries_share_a_list(client, relay, http):
    """Blocking queries see a change without a scan for each of them, although other clients leave meanwhile."""
    index = keep(http, f"{LIST}&consistent").index
    pages = relay.pages
    queries = [http.send("GET", f"/v1/kv/{LIST}&index={index}") for _ in range(40)]
    for query in queries[:10]:
        query.connection.close()
    wait_for(lambda: http.gauge("blocking_queries") == 30, "the queries to wait")
    revision = words_ok(client.ask("put", b"p/0000", b"new"))
    for query in queries[10:20]:
        query.connection.close()
    for reply in (query.reply() for query in queries[20:]):
        assert values(reply)[:2] == [b"new", b"old"] and reply.index >= revision
    assert relay.pages - pages < 40
    assert http.read(f"{LIST}&index={reply.index}&wait=10ms").index == reply.index


def test_a_late_call_gets_its_own_refresh(client, relay, http):
    """A call that arrives during another call's refresh sees a write that this refresh has missed."""
    keep(http)
    late = []

    def write_and_list(request):
        if request.startswith(HISTORY_CHECK) and not late:
            words_ok(client.ask("put", b"p/0000", b"new"))
            late.append(http.send("GET", f"/v1/kv/{LIST}"))
            http.gauge("connections")  # The gateway has read the late call when it answers this one.

    relay.before_request = write_and_list
    assert http.read(LIST).status == 200
    assert values(wait_for(lambda: late, "the check of the history")[0].reply())[0] == b"new"


@pytest.mark.parametrize("step", [b"count ", CATCH_UP, HISTORY_CHECK], ids=["revision", "changes", "history"])
def test_a_hanging_refresh(client, relay, http, step):
    """If a step of a refresh never ends, the calls that wait for it still get the current list."""
    keep(http, f"{LIST}&stale")
    words_ok(client.ask("put", b"p/0000", b"new"))
    end = threading.Event()
    relay.before_request = lambda request: request.startswith(step) and end.wait(2 * DEADLINE_S)
    for call in [http.send("GET", f"/v1/kv/{LIST}&stale") for _ in range(3)]:
        assert values(call.reply())[:2] == [b"new", b"old"]
    end.set()


def replace_history(cluster, kind):
    """Starts a new history from the same origin each time, so that its revisions repeat those of the previous one."""
    cluster.members[1].stop()
    cluster.wipe(1)
    if kind == "restore":
        done(cluster.raftctl("restore", "--no-wait", "--data", cluster.data(1), f"{cluster.dir}/backup"))
    elif kind == "recover":
        shutil.rmtree(f"{cluster.data(1)}.before-recovery", ignore_errors=True)
        shutil.copytree(f"{cluster.dir}/copy", cluster.data(1), dirs_exist_ok=True)
        done(cluster.raftctl("recover", "--no-wait", "--yes", "--data", cluster.data(1)))
    cluster.members[1].start()


@pytest.mark.parametrize("bridge", ["stays", "restarts"])
@pytest.mark.parametrize("kind", ["bootstrap", "restore", "recover"])
def test_a_list_ends_with_its_history(cluster, kind, bridge):
    """A list has the keys of a new cluster, although that has the same names, and a revision just after the kept one."""
    done(cluster.raftctl("put", "origin", "1"))
    done(cluster.raftctl("backup", f"{cluster.dir}/backup"))
    cluster.members[1].stop()
    shutil.copytree(cluster.data(1), f"{cluster.dir}/copy")
    cluster.members[1].start()

    def write_history(value, n_later_writes):
        cluster.wait_bridge_moved()
        with cluster.connect() as client:
            revision = fill(client, value)
            return revision, max(words_ok(client.ask("put", b"other", b"%d" % k)) for k in range(n_later_writes))

    replace_history(cluster, kind)
    cluster.restart_bridge()
    write_history(b"old", 50)
    http = Gateway(cluster)
    kept = keep(http).index
    replace_history(cluster, kind)
    if bridge == "restarts":
        cluster.restart_bridge()
    filled, latest = write_history(b"new", 100)
    assert filled < kept < latest < kept + len(NAMES), "the revisions must not reveal the new history"
    assert set(values(http.read(LIST))) == {b"new"}


def test_a_list_ends_with_the_credential(cluster, client, gateway):
    """Neither a wrong token nor a host whose credential was revoked gets a kept list."""
    fill(client, b"old")
    query = f"{LIST}&consistent"
    keep(gateway, query)
    assert gateway.request("GET", f"/v1/kv/{query}", headers={"X-Consul-Token": "0" * 32}).status == 403
    wait_for(lambda: json.loads(cluster.raftctl("key", "show", "--json").stdout)["in_log"], "the credentials to move into the log")
    done(cluster.raftctl("key", "remove", "--force", "bridge"))

    def is_cut_off():
        with cluster.connect() as connection:
            return connection.ask("status")[2] == b"unreachable"

    wait_for(is_cut_off, "the member to close the connection")
    assert gateway.read(query).status == 500


def test_a_list_ends_with_the_application(env):
    """An application is removed, and added with another prefix. Its old token gets no list, and a gateway without that check lists the new keys."""
    with AppCluster(env, n_members=1) as cluster, cluster.connect() as client:
        for name in ("old", "new"):
            fill(client, name.encode(), f"{name}/")
        app(cluster, "add", "shop", "--prefix", "old/")
        unchecked, checked = (Gateway(cluster, name, socket=cluster.app_socket, wrapper=["env", *variables, *cluster.in_group("shop")])
                              for name, variables in (("unchecked", []), ("checked", ["RAFT_TOKEN_GENERATION="])))
        assert set(values(keep(unchecked))) == set(values(keep(checked))) == {b"old"}
        app(cluster, "remove", "shop")
        app(cluster, "add", "shop", "--prefix", "new/")
        wait_for(lambda: unchecked.read("p/0000?raw").body == b"new", "the bridge to apply the prefix")
        assert set(values(unchecked.read(LIST))) == {b"new"}
        wait_for(lambda: checked.read("p/0000").status == 403, "the gateway to reject the token")
        assert checked.read(LIST).status == 403


def test_kept_lists_are_bounded(client, gateway):
    """Lists that no request uses take at most a sixteenth of the gateway's memory."""
    folder, size, limit = "f" * 20, 500_000, gateway.gauge("memory_limit_bytes") // 16
    for k in range(limit // 10 // size + 2):
        words_ok(client.ask("put", f"{folder}/{k}".encode(), b"x" * size))
    for length in range(1, 9):
        assert gateway.read(f"{folder[:length]}?recurse").status == 200
    wait_for(lambda: limit / 2 < gateway.gauge("memory_bytes") < limit * 1.25, "the memory to be within the limit", timeout=30)


class RandomChanges:
    """Changes the keys below p/ in every way that a list shows. Some keys and sessions expire a moment later."""

    def __init__(self, seed, client, http):
        self.rng, self.client, self.http, self.sessions = random.Random(seed), client, http, [http.session(LockDelay="0s")]

    def make_one(self):
        rng, client, http = self.rng, self.client, self.http
        key, value, session = f"p/{rng.randrange(30):03}{rng.choice('0x')}", rng.randbytes(rng.choice((1, 5, 300))), rng.choice(self.sessions[-3:])
        ttl, lease = f"{rng.randint(1, 60)}ms", f"lease/{rng.random()}"
        rng.choice([
            lambda: client.ask("put", key.encode(), value),
            lambda: client.ask("put", "-t", ttl, key.encode(), value),
            lambda: client.ask("expire", key.encode(), ttl),
            lambda: client.ask("delete", key.encode()),
            lambda: client.ask("txn", "clear", key[:-1].encode()),
            lambda: client.ask("put", b".raft-http/hidden", value),
            lambda: client.ask("lease", "grant", lease.encode(), ttl) and client.ask("put", "-l", lease.encode(), "-m", "detach", key.encode(), value),
            lambda: http.put(f"{key}?flags={rng.randrange(3)}", value),
            lambda: http.txn(operation("delete", key), operation("set", key, value), operation("set", f"{key}y"), operation("delete", f"{key}y")),
            lambda: http.txn(operation("lock", key, value, Session=session)),
            lambda: http.txn(operation("lock", key, value, Session=self.sessions[-1])),
            lambda: http.txn(operation("unlock", key, value, Session=session)),
            lambda: http.destroy(session),
            lambda: self.sessions.append(http.session(LockDelay="0s", Behavior=rng.choice(("release", "delete")))),
            lambda: self.sessions.append(brief_session(client, 100)),
        ])()


@pytest.mark.parametrize("seed", variants(range(10), in_ci=[0]))
def test_kept_lists_equal_scanned_lists(cluster, client, relay, http, seed):
    """Under random changes and expiries, a kept list equals the list that a restarted gateway scans."""
    reference = Gateway(cluster, "reference")
    changes, n_kept = RandomChanges(seed, client, reference), 0
    for step in range(150):
        for _ in range(changes.rng.randrange(8)):
            changes.make_one()
        query, pages = changes.rng.choice((LIST, LIST, "p/?keys", "?recurse", "?keys")), relay.pages
        reference.process.stop()
        reference.process.start()
        before, kept, after = (gateway.read(query) for gateway in (reference, http, reference))
        assert before.index <= kept.index <= after.index
        if before.body == after.body:  # Nothing has expired meanwhile.
            is_equal = kept.body == before.body
            assert is_equal, (step, query, [pair for pair in zip(kept.json(), before.json()) if pair[0] != pair[1]][:1])
            n_kept += relay.pages == pages
    assert n_kept >= 30
