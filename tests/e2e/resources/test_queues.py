"""Tests that libzmq's queues count in the one limit for the memory that clients cause, on members and on bridges.

All connections go to the test's own cluster."""

import contextlib
import socket
import struct

import pytest
import zmtp
from cluster import Cluster, Skip, process_field, wait_for, words_ok
from namespaces.hosts import CLIENT_PORT, SO_RCVBUFFORCE, HostsCluster, address
from kvclient import ask_all, join
from scrape import Metrics

MIB = 1 << 20
METRICS = {"metrics_listen": "{dir}/%i.metrics"}
QUEUES_MAX = 512 * MIB  # libzmq's part of a member's limit, from daemon/raftd/requests/clients.c
REQUEST_GET, REQUEST_LEADER = 2, 7  # from kv/protocol/request.h
OVERFULL = "the client memory limit is reached"


def metric(cluster, name, **labels):
    return Metrics(f"{cluster.dir}/1.metrics").value(name, **labels)


def frame(cluster, items):
    xxh3 = zmtp.load_xxh3()
    if not xxh3:
        raise Skip("there is no libxxhash")
    return zmtp.client_frame(xxh3, cluster.name, items)


def connect(cluster):
    """Returns a connection that has had a reply from member 1, and so no longer counts as an unfinished handshake."""
    connection = cluster.dial(1)
    connection.send(frame(cluster, [(1, REQUEST_LEADER, b"")]))
    assert b"RKVC" in connection.receive()
    return connection


@contextlib.contextmanager
def bounded_member(env):
    """Yields a cluster of one member. Afterwards the member must serve, and its peak memory must have stayed within libzmq's limit."""
    with Cluster(env, n_members=1, raft=METRICS) as cluster, cluster.connect() as client:
        words_ok(client.ask("put", b"k", b"v"))
        before = cluster.members[1].rss()
        yield cluster
        words_ok(client.ask("put", b"k", b"v" * MIB))
        growth = process_field(cluster.members[1].pid, "VmHWM") - before
        env.note(f"{growth / MIB:.0f} MiB at most")
        assert growth < QUEUES_MAX or env.sanitized(cluster.bin), f"{growth // MIB} MiB"


def test_half_received_frames_share_one_limit(env):
    """300 clients each send all but the last byte of a frame of 4 MB. The member closes connections instead of keeping 1.2 GB."""
    with contextlib.ExitStack() as stack, bounded_member(env) as cluster:
        unfinished = zmtp.message(b"x" * 4_000_000)[:-1]  # libzmq decrypts only whole messages, so these bytes need no encryption.
        for connection in [stack.enter_context(connect(cluster)) for _ in range(300)]:
            with contextlib.suppress(ConnectionError):
                connection.socket.sendall(unfinished)


def test_a_message_of_endless_parts_ends_its_connection(env):
    """libzmq keeps the parts of a message until the last one arrives. The member closes the connection, and names its address."""
    with bounded_member(env) as cluster, connect(cluster) as connection:
        with contextlib.suppress(ConnectionError):
            for _ in range(1000):
                connection.send(b"x" * MIB, flags=1)
            raise AssertionError("the member took 1,000 MiB")
        wait_for(lambda: f"from 127.0.0.1: {OVERFULL}" in cluster.members[1].log_since_start(), "the journal to say it")


@pytest.mark.expensive
def test_frames_of_ended_connections_share_the_limit(env):
    """Clients send expensive frames faster than the member handles them, and disconnect. libzmq keeps such frames, 1.2 GB here."""
    with bounded_member(env) as cluster:
        expensive = frame(cluster, [(k, REQUEST_GET, struct.pack("<B7x", 1) + b"k") for k in range(125_000)])
        for _ in range(100):
            with contextlib.suppress(ConnectionError), cluster.dial(1) as connection:
                connection.socket.sendall(b"".join(connection.encode(expensive) for _ in range(3)))
                connection.socket.shutdown(socket.SHUT_WR)
                while connection.socket.recv(MIB):
                    pass


@pytest.mark.expensive
def test_delivered_frames_do_not_count(env):
    """One of a thousand clients sends more than the limit, frame by frame, and then the store grows. None is closed."""
    if env.files < 1300:
        raise Skip(f"only {env.files} descriptors are allowed")
    with Cluster(env, n_members=1, raft={"snapshot_log_size": "10GiB"}) as cluster, contextlib.ExitStack() as stack:
        others = [stack.enter_context(connect(cluster)) for _ in range(1000)]
        large = frame(cluster, [(1, REQUEST_LEADER, b"x" * 4_000_000)])
        for _ in range(150):
            others[0].send(large)
            assert b"RKVC" in others[0].receive()
        for words in ask_all(cluster.socket, [join("put", b"%d" % k, b"v" * MIB) for k in range(32)], connections=1, depth=16):
            words_ok(words)
        for connection in others:
            connection.send(frame(cluster, [(1, REQUEST_LEADER, b"")]))
            assert b"RKVC" in connection.receive()


def test_clients_that_do_not_read_lose_their_connections(env):
    """Forty clients ask for large values and read nothing, which uses up the memory budget. They are closed, and a bridge gets its value.
    They use Unix sockets, because the kernel ends a TCP connection on which nothing at all is read."""
    with Cluster(env, n_members=1, raft=METRICS, endpoints="ipc") as cluster, contextlib.ExitStack() as stack:
        client = stack.enter_context(cluster.connect())
        words_ok(client.ask("put", b"large", b"v" * 1_000_000))
        gets = frame(cluster, [(k, REQUEST_GET, struct.pack("<B7x", 1) + b"large") for k in range(200)])
        for _ in range(40):
            idler = stack.enter_context(connect(cluster))
            idler.send(gets)
            idler.read(1)
            for _ in range(20):  # In these iterations the member lets the client use all the memory that it may have.
                assert metric(cluster, "raftkv_queue_bytes", queue="clients") <= 192 * MIB
        assert client.ask("get", b"large")[0] == b"VALUE"
        wait_for(lambda: "does not read its replies" in cluster.members[1].log_since_start(), "the journal to say it")
        used, limit = (metric(cluster, name, queue="all_clients") for name in ("raftkv_queue_bytes", "raftkv_queue_limit_bytes"))
        assert metric(cluster, "raftkv_queue_bytes", queue="clients") < used <= limit <= 1024 * MIB


@pytest.mark.faults
def test_clients_on_slow_links_keep_their_connections(env):
    """Sixty clients ask for large values over a slow link, so their replies use up the memory budget and wait for seconds.
    The member closes a connection only when it takes no more data.

    The kernel paces the link and fills the clients' buffers, so the flow does not depend on when this process runs."""
    with HostsCluster(env, n_members=1) as cluster, cluster.connect() as client, contextlib.ExitStack() as stack:
        words_ok(client.ask("put", b"large", b"v" * 1_000_000))
        gets = frame(cluster, [(k, REQUEST_GET, struct.pack("<B7x", 1) + b"large") for k in range(200)])
        member, far = cluster.members[1], cluster.network.add_host(2)
        cluster.endpoints[1][1] = f"tcp://{address(1)}:{CLIENT_PORT}"  # This process cannot resolve the host's name.
        cluster.network.limit([1], mbit=160, queue_ms=1000)
        # A small first window turns window scaling off. So each connection has its turn five times a second, and no packet is lost.
        cluster.on(1, f"ip route add {address(2)} dev eth0 congctl reno")
        far.shell(f"ip route add {address(1)} dev eth0 window 32768")
        with far.entered():
            readers = [stack.enter_context(connect(cluster)) for _ in range(60)]
        member.pause()  # Otherwise the first client would have the link to itself, and fill its buffer.
        for reader in readers:
            reader.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 16 * MIB)
            reader.send(gets)
        member.resume()

        def has_closed():
            return "does not read its replies" in member.log_since_start()

        wait_for(lambda: has_closed() or far.received_bytes() > 60 * MIB, "what the link carries in three seconds", interval=0.1)
        assert not has_closed()
        for reader in readers:
            reader.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        wait_for(has_closed, "the member to close connections whose buffers are full")


def test_encrypted_copies_of_replies_count(env):
    """200 slow clients each ask for 4 MB. libzmq keeps an encrypted copy of each reply, and those copies stay within the limit for replies."""
    with Cluster(env, n_members=1, raft=METRICS) as cluster, cluster.connect() as client, contextlib.ExitStack() as stack:
        words_ok(client.ask("put", b"large", b"v" * 1_000_000))
        before = cluster.members[1].rss()
        gets = frame(cluster, [(k, REQUEST_GET, struct.pack("<B7x", 1) + b"large") for k in range(4)])
        for _ in range(200):
            reader = stack.enter_context(cluster.dial(1))
            reader.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 32 * 1024)
            reader.send(gets)
            reader.read(1)
        growth = process_field(cluster.members[1].pid, "VmHWM") - before
        env.note(f"{growth / MIB:.0f} MiB at most")
        assert growth < 210 * MIB or env.sanitized(cluster.bin), f"{growth // MIB} MiB"
        stack.close()
        assert client.ask("get", b"large")[0] == b"VALUE"
        wait_for(lambda: metric(cluster, "raftkv_queue_bytes", queue="clients") < 10_000, "the memory to be released")
        assert "dropped a reply" not in cluster.bridge.log_since_start()


def test_a_bridge_shows_its_sum_and_its_limit(env):
    """With three members a bridge's limit is at most 1 GiB, and its sum includes the most that libzmq may hold."""
    with Cluster(env, n_members=3, bridge={"metrics_listen": "{dir}/bridge.metrics"}) as cluster, cluster.connect() as client:
        words_ok(client.ask("put", b"k", b"v"))
        metrics = Metrics(f"{cluster.dir}/bridge.metrics")
        used, limit = (metrics.value(f"raftkv_bridge_queue_{name}", queue="all_clients") for name in ("bytes", "limit_bytes"))
        assert 3 * 16 * 4 * MIB < used < limit <= 1024 * MIB


def test_the_default_store_max_leaves_room_for_clients(env):
    """Fifteen members share this host's memory. Each gives 40 % of its share to the store, and half to clients, within 576 to 1,024 MiB."""
    with Cluster(env, n_members=15, raft=METRICS) as cluster:
        share = metric(cluster, "raftkv_store_limit_bytes") / 0.4
        limit = metric(cluster, "raftkv_queue_limit_bytes", queue="all_clients")
        env.note(f"{limit / MIB:.0f} of {share / MIB:.0f} MiB")
        assert abs(limit - min(max(share / 2, 576 * MIB), 1024 * MIB)) < MIB
