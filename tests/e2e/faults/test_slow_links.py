"""Tests that encrypted connections come up and stay up on a link of 2 Mbit/s with a round trip of 600 ms."""

import socket
import struct
import time

import zmtp
from cluster import wait_for
from slow_link import FIN, RST, DistantCluster

REQUEST_GET, REQUEST_LEADER = 2, 7  # from kv/protocol/request.h


def wait_write(cluster):
    with cluster.connect() as client:
        wait_for(lambda: client.ask("put", b"k", b"v")[0] == b"OK", 40, "a write through the bridge")


def request(cluster, kind, body=b""):
    return zmtp.client_frame(zmtp.load_xxh3(), cluster.name, [(1, kind, body)])


def test_a_bridge_reconnects_to_a_distant_member(env):
    """After the member's restart, the bridge completes a handshake that takes longer than the timer which revives dead connections."""
    with DistantCluster(env) as cluster:
        wait_write(cluster)
        cluster.members[1].kill()
        cluster.members[1].start()
        wait_write(cluster)


def test_the_next_address_of_a_name_cuts_off_no_handshake(env):
    """The member's name has two addresses, which the bridge tries in turn. It gives up no connection whose handshake has begun."""
    begun, given_up = set(), set()

    def watch(segment):
        if not segment.from_member and segment.size > 0:
            begun.add(segment.client_port)
        if not segment.from_member and segment.flags & (FIN | RST) and segment.client_port in begun:
            given_up.add(segment.client_port)
        return False

    cluster = DistantCluster(env, host="kv1")
    cluster.link.loses = watch
    with cluster:
        wait_write(cluster)
        assert begun and not given_up, (begun, given_up)


def test_a_bridge_connects_through_a_full_queue(env):
    """Other traffic keeps a second's worth of packets in the link's queue. The timeouts for connecting and for the handshake allow for it."""
    with DistantCluster(env, round_trip_s=1.6) as cluster:
        wait_for(lambda: "member 1 is the leader" in cluster.bridge.log_since_start(), 40, "the bridge to hear the leader", interval=0.1)


def test_an_idle_connection_survives_two_lost_probes(env):
    """The member's first two keepalive probes are lost. It sends a third instead of resetting the connection."""
    with DistantCluster(env) as cluster, cluster.dial(1) as connection:
        port = connection.socket.getsockname()[1]
        probes = []

        def lose_probes(segment):
            if segment.from_member and segment.client_port == port and segment.size == 0:
                probes.append(segment)
                return len(probes) <= 2 and not segment.flags & RST
            return False

        cluster.link.loses = lose_probes
        wait_for(lambda: len(probes) >= 3 or any(probe.flags & RST for probe in probes), 30, "three probes", interval=0.1)
        assert not any(probe.flags & RST for probe in probes), probes
        connection.send(request(cluster, REQUEST_LEADER))
        assert connection.receive().startswith(b"RKVC")


def test_a_large_reply_survives_a_stalled_reader(env):
    """A client stops reading for over seven seconds in the middle of a large reply, and then gets all of it on the same connection."""
    value = b"v" * 100_000
    with DistantCluster(env) as cluster, cluster.dial(1) as connection:
        assert cluster.raftctl("put", "large", value.decode()).returncode == 0
        connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 * 1024)
        for _ in range(3):
            connection.send(request(cluster, REQUEST_GET, struct.pack("<B7x", 1) + b"large"))
        last_data = [time.monotonic()]
        port = connection.socket.getsockname()[1]

        def watch(segment):
            if segment.from_member and segment.client_port == port and segment.size > 0:
                last_data.append(time.monotonic())
            return False

        cluster.link.loses = watch
        wait_for(lambda: time.monotonic() > last_data[-1] + 7.5, 40, "the receive window to stay closed", interval=0.1)
        n_values = 0
        while n_values < 3:
            n_values += connection.receive().count(value)
