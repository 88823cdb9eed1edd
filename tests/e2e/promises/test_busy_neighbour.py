"""Checks that whatever waits for a change is served beside a busy writer, and what that costs the leader and the host."""

import contextlib
import threading
import time

import pytest
from cluster import Cluster, wait_for
from deadline import DEADLINE_S
from gateway import Gateway
from kvclient import ask_all
from scrape import Metrics
from store_clients.protocol_clients import Line, Redis, resp

LARGE = b"x" * 50000
METRICS = {"metrics_listen": "{dir}/%i.metrics"}
APPLICATION = {"app": {"prefix": "app/", "path": "{dir}/app.sock"}}


@contextlib.contextmanager
def site(env, n_members=1, **options):
    with Cluster(env, n_members=n_members, raft=METRICS, bridge={"metrics_listen": "{dir}/bridge.metrics"}, **options) as cluster:
        del cluster.settings["bridge"]["metrics_listen"]  # Further bridges have no metrics.
        yield cluster


def log_bytes_read(cluster):
    return Metrics(f"{cluster.dir}/1.metrics").value("raftkv_watch_read_bytes_total")


def bytes_received(cluster):
    time.sleep(0.15)  # The bridge caches its metrics for 100 ms.
    return Metrics(f"{cluster.dir}/bridge.metrics").value("raftkv_bridge_watch_received_bytes_total")


class Neighbour(threading.Thread):
    """Writes up to 5 MB a second to its own keys. A page of changes covers a fifth of that."""

    def __init__(self, path):
        super().__init__()
        self.path, self.written, self.ends = path, 0, threading.Event()

    def run(self):
        with Line(self.path) as client:
            while not self.ends.wait(0.05):
                client.send(b"".join(b"put n/%d %s\n" % (k, LARGE) for k in range(5)))
                self.written += sum(len(LARGE) for _ in range(5) if client.receive()[0] == b"OK")

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ends.set()
        self.join()


def write_large(path, megabytes):
    """Returns the number of bytes of the values."""
    replies = ask_all(path, [b"put n/%d %s\n" % (k % 10, LARGE) for k in range(megabytes * 20)], connections=1, depth=8)
    assert {reply[0] for reply in replies} == {b"OK"}
    return len(replies) * len(LARGE)


def open_watch(stack, path, request):
    client = stack.enter_context(Line(path))
    client.send(request + b"\n")
    return client


def next_progress(client):
    kind, revision = client.receive()[:2]
    assert kind == b"AT", (kind, revision)
    return int(revision)


def next_change(client):
    while (line := client.receive())[0] == b"AT":
        pass
    return line


@pytest.mark.quick
def test_idle_watches_get_progress_and_the_log_is_read_once(env):
    """Idle watches on several hosts report progress beside a steady writer. The leader reads each entry about once, and sends none."""
    with site(env) as cluster, contextlib.ExitStack() as stack:
        paths = [cluster.socket, *(cluster.add_bridge(f"host{k}")[1] for k in range(4))]
        watches = [open_watch(stack, path, b"watch q/") for path in paths]
        for watch in watches:
            next_progress(watch)
        with Neighbour(paths[-1]) as neighbour, Line(cluster.socket) as client:
            wait_for(lambda: neighbour.written > 5e6, "the neighbour's writes", timeout=2 * DEADLINE_S)
            reached = client.revision("n/0")
            for watch in watches:
                while next_progress(watch) < reached:
                    pass
        wait_for(lambda: log_bytes_read(cluster) >= neighbour.written, "the leader to read the last writes")
        assert log_bytes_read(cluster) < 2 * neighbour.written
        assert bytes_received(cluster) < neighbour.written / 100


def test_resumed_watches_share_one_pass_over_the_log(env):
    """500 watches that resume together after a restart of their bridge get their changes, without reading the log once for each."""
    with site(env) as cluster, contextlib.ExitStack() as stack:
        with Line(cluster.socket) as client:
            positions = [int(client.call("put", f"q/{k}/a", "old")[1]) for k in range(500)]
            written = write_large(cluster.socket, 40)
            client.call("txn", *(word for k in range(500) for word in ("put", f"q/{k}/a", "new")))
        cluster.restart_bridge()
        watches = [stack.enter_context(Line(cluster.socket)) for _ in positions]
        # The paused bridge gets all requests at once. A watch that came after the pass had begun would need another one.
        cluster.bridge.pause()
        for k, watch in enumerate(watches):
            watch.send(b"watch q/%d/ %d\n" % (k, positions[k]))
        cluster.bridge.resume()
        for k, watch in enumerate(watches):
            assert next_change(watch)[2:] == [b"q/%d/a" % k, b"new"]
        assert log_bytes_read(cluster) < 4 * written
        assert bytes_received(cluster) < written / 100


@pytest.mark.elections
def test_watches_and_waiters_continue_under_a_new_leader(env):
    """Beside a steady writer, a watch gets its change and a waiter gets its lock after the leader was killed."""
    with site(env, n_members=3) as cluster, contextlib.ExitStack() as stack:
        _, other = cluster.add_bridge("other")
        watch, holder = open_watch(stack, cluster.socket, b"watch q/"), stack.enter_context(Line(other))
        next_progress(watch)
        holder.put("locks/a", "first")
        waiter = open_watch(stack, cluster.socket, b"hold -w 10m locks/a second")
        with Neighbour(other) as neighbour:
            wait_for(lambda: neighbour.written > 5e6, "the neighbour's writes", timeout=2 * DEADLINE_S)
            cluster.members[cluster.wait_leader()].kill()
            wait_for(lambda: neighbour.written > 15e6, "the neighbour's writes under the new leader", timeout=2 * DEADLINE_S)
            reached = holder.revision("n/0")
            while next_progress(watch) < reached:
                pass
            holder.put("q/a", "1")
            holder.delete("locks/a")
            assert next_change(watch)[2:] == [b"q/a", b"1"]
            assert waiter.receive()[0] == b"OK"


def next_message(subscriber):
    return [item.content for item in resp.parse(subscriber.receive()).content[-2:]]


@pytest.mark.parametrize("socket, request_words, expected", [
    ("kv.sock", ["SUBSCRIBE", "__keyspace@0__:app/q"], [b"__keyspace@0__:app/q", b"del"]),
    ("kv.sock", ["PSUBSCRIBE", "__changes__:app/*"], [b"__changes__:app/q"]),
    ("kv.sock", ["SUBSCRIBE", "__keyevent@0__:del"], [b"__keyevent@0__:del", b"app/q"]),
    ("app.sock", ["PSUBSCRIBE", "*"], [b"__keyspace@0__:q", b"del"]),
    ("app.sock", ["SUBSCRIBE", "news"], [b"news", b"quiet"]),
])
def test_a_subscriber_does_not_make_its_host_fetch_the_neighbours_values(env, socket, request_words, expected):
    """The host receives neither the values nor the messages that its subscriber cannot match."""
    with site(env, sockets=APPLICATION) as cluster, Redis(f"{cluster.dir}/{socket}") as subscriber:
        with Redis(f"{cluster.dir}/app.sock") as tenant, Redis(cluster.socket) as publisher:
            tenant.put("q", "1")
            subscriber.call(*request_words)
            written = write_large(cluster.socket, 3)
            for _ in range(20):
                publisher.call("PUBLISH", "news", LARGE)
            tenant.delete("q")
            tenant.call("PUBLISH", "news", "quiet")
        assert next_message(subscriber)[:len(expected)] == expected
        assert bytes_received(cluster) < written / 100


def test_a_host_stops_fetching_for_a_subscription_that_has_ended(env):
    """The bridge asks for fewer events again, although another subscription keeps its watch open."""
    with site(env) as cluster, Redis(cluster.socket) as staying, Redis(cluster.socket) as client:
        staying.call("SUBSCRIBE", "quiet")

        def fetches_busy():
            before = bytes_received(cluster)
            client.call("PUBLISH", "busy", LARGE)
            client.call("PUBLISH", "quiet", "mark")
            assert next_message(staying) == [b"quiet", b"mark"]
            return bytes_received(cluster) - before > len(LARGE)

        assert not fetches_busy()
        with Redis(cluster.socket) as leaving:
            leaving.call("SUBSCRIBE", "busy")
            assert fetches_busy()
        wait_for(lambda: not fetches_busy(), "the bridge to drop the channel")


def test_a_query_with_an_old_index_does_not_search_the_log(env):
    """A gateway that knows the result waits from the present. A new gateway returns early once, and the next query waits."""
    with site(env) as cluster:
        gateway = Gateway(cluster)
        assert gateway.put("q/a", "1")
        first = gateway.read("q/?recurse")
        ask_all(cluster.socket, [b"put n/%d %s\n" % (k % 100, LARGE[:200]) for k in range(12000)])
        assert gateway.read(f"q/?recurse&index={first.index}&wait=100ms").index == first.index
        restarted = Gateway(cluster, name="restarted")
        early = restarted.read(f"q/?recurse&index={first.index}&wait=10m")
        assert early.body == first.body and early.index > first.index
        pending = [gateway.send("GET", f"/v1/kv/q/?recurse&index={first.index}"), restarted.send("GET", f"/v1/kv/q/?recurse&index={early.index}")]
        assert gateway.delete("q/a")
        assert [query.reply().status for query in pending] == [404, 404]
        assert log_bytes_read(cluster) < 100000
