"""Tests PUBLISH and subscriptions of Redis clients. Each bridge represents a host."""

import contextlib
import selectors

import pytest
from cluster import Cluster, wait_for
from deadline import DEADLINE_S
from resp import CLOSED, Connection, encode, parse
from store_clients.polling import readable


def pipeline(*commands):
    return b"".join(encode(command.encode().split()) for command in commands)


def words(connection):
    """Returns the elements of the next subscription confirmation or message."""
    return [item.content for item in parse(connection.receive()).content]


@pytest.mark.elections
@pytest.mark.quick
def test_messages_reach_all_hosts_in_order_with_the_writes(env):
    """Subscribers on two bridges get each message exactly once and in order with the writes, even while the leader dies."""
    with Cluster(env, n_members=3) as cluster, contextlib.ExitStack() as stack:
        paths = [cluster.socket, cluster.add_bridge("other")[1]]
        writer, *listeners = (stack.enter_context(Connection(path)) for path in [cluster.socket, *paths])
        for listener in listeners:
            assert listener.ask("SUBSCRIBE", "news").is_list() and listener.ask("SUBSCRIBE", "__changes__:key").is_list()
        for burst in range(4):
            numbers = range(100 * burst, 100 * burst + 100)
            leader = cluster.wait_leader()
            writer.send(b"".join(pipeline(f"SET key {n}", f"PUBLISH news {n}") for n in numbers))
            if burst == 2:
                cluster.members[leader].kill()
            assert [writer.receive() for _ in range(200)] == [b"+OK\r\n", b":1\r\n"] * 100
            for listener in listeners:
                for n in numbers:
                    assert words(listener)[2].split()[::2] == [b"put", b"%d" % n]
                    assert words(listener) == [b"message", b"news", b"%d" % n]


def test_a_subscription_begins_with_its_confirmation(env):
    """A subscriber gets its confirmation first, then every message published after it, and no message published before SUBSCRIBE."""
    with Cluster(env, n_members=3) as cluster, Connection(cluster.add_bridge("other")[1]) as publisher, Connection(cluster.socket) as steady:
        for number in range(60):
            if number == 30:  # The remaining rounds test a bridge that already has a subscriber.
                steady.ask("SUBSCRIBE", "quiet")
            with Connection(cluster.socket) as listener:
                publisher.ask("PUBLISH", "news", "before")
                publisher.ask("SET", "before", "1")
                listener.send(pipeline("PSUBSCRIBE *"))
                publisher.ask("PUBLISH", "news", "meanwhile")
                assert words(listener)[0] == b"psubscribe"
                publisher.ask("SET", "after", "1")
                publisher.ask("PUBLISH", "news", "after")
                texts = []
                while (message := words(listener)[2:]) != [b"news", b"after"]:
                    texts.append(message[1])
                assert texts in ([b"set", b"after"], [b"meanwhile", b"set", b"after"]), texts


def test_commands_after_a_subscription_are_answered(env):
    """RESET and later commands get replies when they are pipelined after SUBSCRIBE, as connection pools do."""
    with Cluster(env, n_members=1) as cluster, Connection(cluster.socket) as client:
        client.send(pipeline("SUBSCRIBE __keyspace@0__:x", "RESET", "PING"))
        assert words(client)[0] == b"subscribe" and [client.receive(), client.receive()] == [b"+RESET\r\n", b"+PONG\r\n"]


def test_the_holder_of_a_lock_subscribes(env):
    """A connection that holds a lock can subscribe, and gets its messages."""
    with Cluster(env, n_members=1) as cluster, Connection(cluster.socket) as holder, Connection(cluster.socket) as publisher:
        wait_for(lambda: holder.ask("RAFT.HOLD", "lock", "mine").kind != b"-", "the lock")
        assert holder.ask("SUBSCRIBE", "news").is_list()
        publisher.ask("PUBLISH", "news", "hello")
        assert words(holder) == [b"message", b"news", b"hello"]


@pytest.mark.faults
def test_a_transaction_publishes_without_its_client(env):
    """A PUBLISH inside a transaction is delivered even if the client disconnects before the cluster executes the EXEC."""
    bridge = {"redis_timeout_ms": 4000}  # The bridge drops the connection only after this timeout. A stall can exceed the default.
    with Cluster(env, n_members=1, bridge=bridge) as cluster, Connection(cluster.socket) as listener, Connection(cluster.socket) as other:
        listener.ask("SUBSCRIBE", "news")
        other.ask("SET", "key", "0")
        cluster.members[1].pause()
        with Connection(cluster.socket) as client:
            client.send(pipeline("MULTI", "SET key 1", "PUBLISH news written", "EXEC"))
            # Wait for a reply, because closing a socket with unread data resets the connection.
            assert readable(client.socket)
        wait_for(lambda: other.ask("CLIENT", "LIST").content.count(b"\n") == 2, "the bridge to drop the connection")
        cluster.members[1].resume()
        assert words(listener) == [b"message", b"news", b"written"] and other.ask("GET", "key").content == b"1"


def test_subscribers_notice_that_messages_are_missing(env):
    """After the cluster is recreated, the bridge disconnects its subscribers, and a new subscription works."""
    with Cluster(env, n_members=1) as cluster, Connection(cluster.socket) as listener, Connection(cluster.socket) as writer:
        listener.ask("SUBSCRIBE", "news")
        writer.ask("PUBLISH", "news", "old")
        assert words(listener)[2] == b"old"
        cluster.members[1].stop()
        cluster.wipe(1)
        cluster.members[1].start()
        assert listener.receive() == CLOSED
        wait_for(lambda: writer.ask("SET", "a", "1").content == b"OK", "a write")
        with Connection(cluster.socket) as again:
            again.ask("SUBSCRIBE", "news")
            writer.ask("PUBLISH", "news", "new")
            assert words(again)[2] == b"new"


def test_a_burst_cuts_off_no_subscriber_that_reads(env):
    """400 subscribers that keep reading receive a burst of 1 GB of notifications, which is twice the bridge's output limit."""
    n_keys, selector = 4000, selectors.DefaultSelector()
    key = b"%0300d"
    size = len(encode([b"pmessage", b"__key*", b"__keyspace@0__:" + key % 0, b"set"]) + encode([b"pmessage", b"__key*", b"__keyevent@0__:set", key % 0]))
    with Cluster(env, n_members=1) as cluster, contextlib.ExitStack() as stack:
        writer, *listeners = (stack.enter_context(Connection(cluster.socket)) for _ in range(401))
        missing = {listener.socket: n_keys * size for listener in listeners}
        for listener in listeners:
            listener.ask("PSUBSCRIBE", "__key*")
            selector.register(listener.socket, selectors.EVENT_READ)
        writer.send(b"".join(encode([b"MSET", *(word for k in range(n, n + 1000) for word in (key % k, b""))]) for n in range(0, n_keys, 1000)))
        while any(missing.values()):
            ready = selector.select(DEADLINE_S)
            assert ready, "notifications are missing"
            for one, _ in ready:
                received = len(one.fileobj.recv(1 << 20))
                assert received > 0, "a subscriber was cut off"
                missing[one.fileobj] -= received
