"""Tests the socket files of a bridge that runs without systemd."""

import os

from cluster import Cluster, bridge_serves, wait_for
from kvclient import Connection


def test_deleted_socket_files_are_created_again(env):
    """The bridge recreates the main socket and an application's socket, with their modes and their key prefixes."""
    sockets = {"shop": {"prefix": "shop/", "path": "{dir}/shop.sock", "mode": "0600"}}
    with Cluster(env, n_members=1, sockets=sockets) as cluster:
        modes = {path: os.stat(path).st_mode for path in (cluster.socket, f"{cluster.dir}/shop.sock")}
        for path in modes:
            os.unlink(path)
        # Each file exists a moment before it has its mode, and before the bridge listens.
        wait_for(lambda: all(map(bridge_serves, modes)), "the new sockets")
        assert modes == {path: os.stat(path).st_mode for path in modes}
        with Connection(f"{cluster.dir}/shop.sock") as shop:
            assert shop.ask("put", b"k", b"v")[0] == b"OK"
        with cluster.connect() as client:
            assert client.ask("get", b"shop/k")[2:] == [b"v"]
        cluster.bridge.stop()
        assert not any(map(os.path.exists, modes))


def test_a_bridge_leaves_the_socket_file_of_its_successor(env):
    """A stopping bridge does not delete a socket file that another bridge has put in the place of its own."""
    with Cluster(env, n_members=1) as cluster:
        _, path = cluster.add_bridge("next")
        os.rename(path, cluster.socket)
        cluster.bridge.stop()
        with cluster.connect() as client:
            assert client.ask("ping") == [b"PONG"]
