"""Tests that a member bounds the number and the memory of unfinished handshakes. tests/unit/daemon/raftd/test_access.c has more cases.

All connections go to the test's own members on the loopback interface."""

import contextlib
import os
import select
import struct

import curve
import zmtp
from cluster import Cluster, Skip, process_field, wait_for, words_ok

MIB = 1024 * 1024
COUNT = 2500  # number of unfinished connections that a test opens to each port
# The limits of unfinished handshakes at the peer port and, with enough memory, at the client port, from common/transport/connection_limits.c.
STRANGERS_MAX = (512, 2048)
COMMAND_SIZE = 4_000_000  # size of an oversized handshake command; it stays below the frame size limit of both ports
LARGE_COUNT = 64  # number of oversized handshakes that a test begins at each port
LARGE_OPEN_MAX = 12  # so many of them together exceed the bytes that a port allows for unfinished handshakes
TOO_MANY_BYTES = "it sent more bytes than a handshake needs"
REQUEST_LEADER = 7  # from kv/protocol/request.h


def count_descriptors(pid):
    return len(os.listdir(f"/proc/{pid}/fd"))


def need_descriptors(env):
    if env.files < 2 * COUNT + 300:
        raise Skip(f"only {env.files} descriptors are allowed")


def count_closed(connections):
    poller = select.poll()
    for connection in connections:
        poller.register(connection, select.POLLRDHUP)
    return len(poller.poll(0))


def assert_serves(cluster):
    with cluster.connect() as client:  # This uses the bridge's existing connection to the member.
        words_ok(client.ask("put", b"k", b"v"))
    assert cluster.raftctl("status").returncode == 0  # Unlike the bridge, raftctl has to open a new connection to the member.


def test_unfinished_handshakes_are_few(env):
    """With 2,500 unfinished handshakes at each port, a member drops the surplus, and clients and members can still connect."""
    need_descriptors(env)
    with Cluster(env, n_members=3) as cluster, contextlib.ExitStack() as stack:
        member, other, absent = cluster.members.values()
        before, rss = count_descriptors(member.pid), member.rss()
        for endpoint, limit in zip(cluster.endpoints[1], STRANGERS_MAX):
            connections = [stack.enter_context(zmtp.connect(endpoint)) for _ in range(COUNT)]
            for connection in connections:
                with contextlib.suppress(ConnectionError):  # The member may have closed it already.
                    connection.sendall(zmtp.GREETING[:20])
            # Until then, a new connection waits in the kernel's queue behind these.
            wait_for(lambda: count_closed(connections) >= COUNT - limit, "the member to accept all connections")
        wait_for(lambda: "are waiting for their handshake" in member.log_since_start(), "the journal to say it")
        wait_for(lambda: count_descriptors(member.pid) - before <= sum(STRANGERS_MAX) + 8, "the member to close old connections")
        growth = process_field(member.pid, "VmHWM") - rss
        assert growth < 64 * MIB, f"{growth} bytes"
        assert_serves(cluster)
        other.stop()
        absent.stop()
        other.start()  # A quorum forms only if member 1 accepts the restarted member's connections.
        with cluster.connect() as client:
            wait_for(lambda: client.ask("put", b"k", b"w")[0] == b"OK", "the other member to come back")
        env.note(f"{growth / MIB:.0f} MiB at most")


def check_large_handshakes(env, cluster, greeting):
    """Opens connections that each announce a 4 MB handshake command and send half of it.

    libzmq goes on reading while the thread that closes such connections waits for a core. The sender therefore waits for that thread, so that
    the member's peak does not depend on the scheduler."""
    member = cluster.members[1]
    rss = member.rss()
    half_command = greeting + b"\x06" + struct.pack(">Q", COMMAND_SIZE) + b"x" * (COMMAND_SIZE // 2)
    for endpoint in cluster.endpoints[1]:
        n_reports = member.log_since_start().count(TOO_MANY_BYTES)
        with contextlib.ExitStack() as stack:
            connections = []
            for _ in range(LARGE_COUNT):
                connections.append(stack.enter_context(zmtp.connect(endpoint)))
                with contextlib.suppress(ConnectionError):
                    connections[-1].sendall(half_command)
                wait_for(lambda: len(connections) - count_closed(connections) < LARGE_OPEN_MAX, "the member to close large handshakes")
            # libzmq's handshake timeout closes connections too, so only the journal shows that the limit of bytes has worked.
            wait_for(lambda: member.log_since_start().count(TOO_MANY_BYTES) > n_reports, "the journal to say it")
            assert_serves(cluster)
    growth = process_field(member.pid, "VmHWM") - rss
    assert growth < 64 * MIB, f"{growth} bytes"
    env.note(f"{growth / MIB:.0f} MiB at most")


def test_large_unfinished_handshakes_cost_little(env):
    """The member's memory grows by less than 64 MiB when connections send 128 MB to each port instead of handshakes."""
    with Cluster(env, n_members=1) as cluster:
        check_large_handshakes(env, cluster, curve.GREETING)


def test_large_unfinished_handshakes_without_keys_cost_little(env):
    """Oversized handshakes also cost little memory on ports without keys, where the member sends READY before the client does."""
    with Cluster(env, n_members=1, keys=False) as cluster:
        check_large_handshakes(env, cluster, zmtp.GREETING)


def test_a_large_first_frame_gets_through_among_strangers(env):
    """A large first frame is accepted during a flood, because a client's first request may be large.
    After its first frame, a connection is never evicted in favour of new handshakes."""
    need_descriptors(env)
    xxh3 = zmtp.load_xxh3()
    if not xxh3:
        raise Skip("there is no libxxhash")
    with Cluster(env, n_members=1) as cluster, contextlib.ExitStack() as stack:
        endpoint = cluster.endpoints[1][1]
        frame = zmtp.client_frame(xxh3, cluster.name, [(1, REQUEST_LEADER, b"x" * COMMAND_SIZE)])
        for _ in range(COUNT):
            stack.enter_context(zmtp.connect(endpoint))
        client = stack.enter_context(cluster.dial(1))
        for _ in range(5):  # Five rounds exceed both limits for unfinished handshakes: bytes and connections.
            client.send(frame)
            assert b"RKVC" in client.receive()
            for _ in range(max(STRANGERS_MAX) // 4):
                stack.enter_context(zmtp.connect(endpoint))


def test_a_large_first_request_gets_through(cluster):
    """A client's first request may carry a value of 1 MiB."""
    with cluster.connect() as client:
        words_ok(client.ask("put", b"k", b"x" * MIB))
    cluster.wait_agreement()
