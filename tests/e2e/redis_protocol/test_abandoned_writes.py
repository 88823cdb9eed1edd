"""Tests the writes of Redis clients that disconnect before their reply. test_bridge_abandoned.c has the kinds of failovers."""

import socket
import time

import resp
from cluster import wait_for
from operating.app_port import PortCluster, ask

INCREMENT = resp.encode([b"INCR", b"n"])


def test_a_new_leader_gets_no_write_of_a_client_that_has_left(env):
    """On TCP the end of the input counts as leaving. The client that still waits is served."""
    with PortCluster(env, n_members=1) as cluster:
        shop = cluster.add_application("shop")
        with shop.connect() as closed, shop.connect() as half_closed, shop.connect() as waiting, resp.Connection(cluster.socket) as local:
            ask(local, "SET", "shop/n", 0)
            cluster.members[1].stop()
            local.send(resp.encode([b"INCR", b"shop/n"]))
            local.close()
            closed.send(INCREMENT)
            closed.close()
            half_closed.send(2 * INCREMENT + resp.encode([b"EXISTS", b"other"]))
            half_closed.socket.shutdown(socket.SHUT_WR)
            ask(waiting, "PING")  # After this reply, the bridge has read the other requests.
            waiting.send(INCREMENT)
            time.sleep(0.5)  # A shorter interruption drops nothing.
            cluster.members[1].start()
            assert waiting.receive() == b":1\r\n"
            assert all(half_closed.receive().startswith((b"-NOMAJORITY ", b"-UNKNOWN ")) for _ in range(2))
            assert half_closed.receive() == b":0\r\n"
            assert ask(waiting, "GET", "n") == b"1"


def test_a_working_leader_gets_all_writes_of_a_client_that_has_left(env):
    with PortCluster(env, n_members=1) as cluster:
        shop = cluster.add_application("shop")
        with shop.connect() as leaving, shop.connect() as reading:
            leaving.send(3000 * INCREMENT)
            leaving.socket.shutdown(socket.SHUT_WR)
            wait_for(lambda: ask(reading, "GET", "n") == b"3000", "all increments")
