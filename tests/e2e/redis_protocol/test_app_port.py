"""Tests how the bridge opens, moves and closes the applications' port, without systemd."""

import pathlib
import re
import signal
import socket

import pytest
from cluster import Cluster, free_ports, wait_for
from resp import Connection


def is_served(port, host="127.0.0.1"):
    """Returns true if the bridge replies at the port, and rejects a client without a password."""
    try:
        with Connection((host, port)) as client:
            return client.ask("GET", "a").kind == b"-"
    except ConnectionRefusedError:
        return False


def reload_with(cluster, value):
    """Gives app_listen the value, and returns when the bridge has finished its reload."""
    path = pathlib.Path(cluster.config)
    path.write_text(re.sub(r"(?m)^app_listen = .*", f"app_listen = {value}", path.read_text(encoding="utf-8")), encoding="utf-8")
    reloads = cluster.bridge.log_since_start().count("raft.conf")
    cluster.bridge.signal(signal.SIGHUP)
    wait_for(lambda: cluster.bridge.log_since_start().count("raft.conf") > reloads, "the bridge to reload")
    with Connection(cluster.socket) as client:
        client.ask("PING")


@pytest.mark.quick
def test_a_reload_opens_moves_and_closes_the_applications_port(env):
    """The port follows app_listen at each reload, and a connection to another socket stays open."""
    first, second = free_ports(2)
    with Cluster(env, n_members=1, bridge={"app_listen": "off"}) as cluster, Connection(cluster.socket) as bystander:
        assert bystander.ask("SET", "a", "1").content == b"OK"
        reload_with(cluster, f"tcp://127.0.0.1:{first}")
        assert is_served(first)
        reload_with(cluster, f"tcp://127.0.0.1:{second}")
        assert is_served(second) and not is_served(first)
        reload_with(cluster, "off")
        assert not is_served(second)
        assert bystander.ask("GET", "a").content == b"1"
        assert "restart the bridge" not in cluster.bridge.log_since_start()


def test_the_applications_port_moves_to_a_wildcard_and_back(env):
    """The old and the new address overlap, so the bridge must not collide with its own socket."""
    port, = free_ports(1)
    with Cluster(env, n_members=1, bridge={"app_listen": f"tcp://127.0.0.1:{port}"}) as cluster:
        reload_with(cluster, f"open-to-network tcp://0.0.0.0:{port}")
        assert is_served(port) and is_served(port, "127.0.0.2")
        reload_with(cluster, f"tcp://127.0.0.1:{port}")
        assert is_served(port) and not is_served(port, "127.0.0.2")


def test_a_taken_applications_port_is_retried(env):
    """The bridge keeps its old address while another program has the new one, and moves once that is free."""
    old, = free_ports(1)
    with socket.create_server(("127.0.0.1", 0)) as other, Cluster(env, n_members=1, bridge={"app_listen": f"tcp://127.0.0.1:{old}"}) as cluster:
        new = other.getsockname()[1]
        reload_with(cluster, f"tcp://127.0.0.1:{new}")
        wait_for(lambda: f"127.0.0.1:{new}: Address already in use" in cluster.bridge.log_since_start(), "the log to name the taken port")
        assert is_served(old)
        other.close()
        wait_for(lambda: is_served(new), "the bridge to take the port")
        assert not is_served(old)
