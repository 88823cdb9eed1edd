"""Tests that encrypted connections come up and stay up on a link of 2 Mbit/s with a round trip of 600 ms."""

import collections
import socket
import struct
import time

import pytest
import zmtp
from cluster import wait_for
from namespaces.hosts import CLIENT_PORT, PEER_PORT, Capture, HostsCluster

REQUEST_GET, REQUEST_LEADER = 2, 7  # from kv/protocol/request.h
MEMBER_HOST, BRIDGE_HOST = 1, 2
MEMBER_ADDRESSES = "10.9.0.1", "10.9.1.1"
FIN, RST = 0x01, 0x04
Segment = collections.namedtuple("Segment", "client_port flags size")


class DistantCluster(HostsCluster):
    """One member with raftctl on its host, and a bridge at the other end of the link. The name kv1 has both addresses of the member."""

    def __init__(self, env, round_trip_ms=600, host=MEMBER_ADDRESSES[0]):
        self.host = host
        super().__init__(env, n_members=1, bridge_host=BRIDGE_HOST, round_trip_ms=round_trip_ms)

    def names(self):
        return {"kv1": " ".join(MEMBER_ADDRESSES)}

    def make_endpoints(self, ids):
        return {k: [f"tcp://{self.host}:{port}" for port in (PEER_PORT, CLIENT_PORT)] for k in ids}

    def start(self):
        self.on(MEMBER_HOST, f"ip address add {MEMBER_ADDRESSES[1]} dev eth0")
        self.on(BRIDGE_HOST, f"ip route add {MEMBER_ADDRESSES[1]} dev eth0")
        self.network.limit([MEMBER_HOST, BRIDGE_HOST], mbit=2, queue_ms=10000)
        super().start()

    def dial(self, k, as_member=None):
        with self.network[BRIDGE_HOST].entered():
            return super().dial(k, as_member)

    def capture(self):
        return Capture(self.network[BRIDGE_HOST])


def segments(capture, from_member):
    """Yields the TCP segments that have left the member's client port so far, or those that were sent to it."""
    for packet in capture.packets():
        if packet[0] == 0x45 and packet[9] == socket.IPPROTO_TCP:
            source, destination, offset, flags = struct.unpack_from(">HH8xBB", packet, 20)
            if (source == CLIENT_PORT) == from_member:
                yield Segment(destination if from_member else source, flags, len(packet) - 20 - (offset >> 4) * 4)


def wait_write(cluster):
    with cluster.connect() as client:
        wait_for(lambda: client.ask("put", b"k", b"v")[0] == b"OK", "a write through the bridge")


def request(cluster, kind, body=b""):
    return zmtp.client_frame(zmtp.load_xxh3(), cluster.name, [(1, kind, body)])


@pytest.mark.faults
def test_a_bridge_reconnects_to_a_distant_member(env):
    """After the member's restart, the bridge completes a handshake that takes longer than the timer which revives dead connections."""
    with DistantCluster(env) as cluster:
        wait_write(cluster)
        cluster.members[1].kill()
        cluster.members[1].start()
        wait_write(cluster)


def test_the_next_address_of_a_name_cuts_off_no_handshake(env):
    """The member's name has two addresses, which the bridge tries in turn. It gives up no connection whose handshake has begun."""
    cluster = DistantCluster(env, host="kv1")
    with cluster.capture() as capture, cluster:
        wait_write(cluster)
        sent = list(segments(capture, from_member=False))
        begun = {segment.client_port for segment in sent if segment.size > 0}
        given_up = begun & {segment.client_port for segment in sent if segment.flags & (FIN | RST)}
        assert begun and not given_up, (begun, given_up)


def test_a_bridge_connects_through_a_full_queue(env):
    """Other traffic keeps a second's worth of packets in the link's queue. The timeouts for connecting and for the handshake allow for it."""
    with DistantCluster(env, round_trip_ms=1600) as cluster:
        wait_for(lambda: "member 1 is the leader" in cluster.bridge.log_since_start(), "the bridge to hear the leader", interval=0.1)


@pytest.mark.faults
def test_an_idle_connection_survives_two_lost_probes(env):
    """The member's first two keepalive probes are lost. It sends a third instead of resetting the connection."""
    with DistantCluster(env) as cluster, cluster.dial(1) as connection:
        port = connection.socket.getsockname()[1]
        first_two = f"tcp dport {port} limit rate 1/hour burst 2 packets"
        with cluster.network.dropping([(MEMBER_HOST, BRIDGE_HOST)], first_two), cluster.capture() as capture:

            def count_probes():
                probes = [segment for segment in segments(capture, from_member=True) if segment.client_port == port]
                assert not any(probe.flags & RST for probe in probes), probes
                return len(probes)

            wait_for(lambda: count_probes() >= 3, "three probes", interval=0.1)
        connection.send(request(cluster, REQUEST_LEADER))
        assert connection.receive().startswith(b"RKVC")


def test_a_large_reply_survives_a_stalled_reader(env):
    """A client stops reading for over seven seconds in the middle of a large reply, and then gets all of it on the same connection."""
    value = b"v" * 100_000
    with DistantCluster(env) as cluster, cluster.dial(1) as connection, cluster.capture() as capture:
        assert cluster.raftctl("put", "large", value.decode()).returncode == 0
        connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 * 1024)
        for _ in range(3):
            connection.send(request(cluster, REQUEST_GET, struct.pack("<B7x", 1) + b"large"))
        port = connection.socket.getsockname()[1]
        first_seen = {}  # the number of bytes that have arrived -> when this test first saw that number

        def is_stalled():
            size = sum(segment.size for segment in segments(capture, from_member=True) if segment.client_port == port)
            assert size < 3 * len(value), "the replies fit into the receive window"
            return size > 0 and time.monotonic() > first_seen.setdefault(size, time.monotonic()) + 7.5

        wait_for(is_stalled, "the receive window to stay closed", interval=0.1)
        n_values = 0
        while n_values < 3:
            n_values += connection.receive().count(value)
