"""Tests `raftctl app listen` with a bridge that runs without systemd. installed/test_app_port_hosts.py has the tests with systemd."""

import pathlib
import socket

import pytest
from cluster import Cluster, free_ports
from operating.app_port import PortCluster, ask
from operating.applications import app


def is_open(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


def rejected(cluster, status, *words):
    """Runs a command that must fail with this status and leave raft.conf as it was. Returns its error."""
    before = pathlib.Path(cluster.config).read_bytes()
    result = cluster.raftctl("app", "listen", *words)
    assert result.returncode == status and pathlib.Path(cluster.config).read_bytes() == before, result
    return result.stderr.decode()


@pytest.mark.quick
def test_app_listen_moves_and_closes_the_port_and_disconnects_nobody(env):
    """An authenticated connection survives both changes. A repetition changes nothing, and `off` leaves no setting that 1.0 would reject."""
    with PortCluster(env, n_members=1) as cluster:
        login = cluster.add_application("shop")
        with login.connect() as client:
            old, [login.port] = login.port, free_ports(1)
            address = f"127.0.0.1:{login.port}"
            assert app(cluster, "listen", login.port, "--force") == {"address": address, "changed": True}
            assert login.is_accepted() and not is_open(old)
            for words in ([], [address], [f"tcp://LocalHost:{login.port}"], [address, "--open-to-network"]):
                assert app(cluster, "listen", *words) == {"address": address, "changed": False}
            assert app(cluster, "password", "shop", login.password_file)["address"] == f"redis://shop:PASSWORD@{address}"
            assert [app(cluster, "listen", word)["changed"] for word in ("off", "OFF")] == [True, False]
            assert not is_open(login.port) and "app_listen" not in pathlib.Path(cluster.config).read_text(encoding="utf-8")
            assert ask(client, "SET", "a", "1") == b"OK"


def test_app_listen_shuts_out_no_client_unasked(env):
    """Another host address or port number is rejected while the port is open."""
    with Cluster(env, n_members=1) as cluster:
        port, other_port = free_ports(2)
        app(cluster, "listen", port)
        for address in (other_port, f"127.0.0.2:{port}"):
            error = rejected(cluster, 2, address)
            assert f"clients of 127.0.0.1:{port}," in error and "--open-to-network" not in error
        assert f"clients of 127.0.0.1:{port}," in rejected(cluster, 2, f"0.0.0.0:{other_port}", "--open-to-network")
        assert is_open(port) and not is_open(other_port)


def test_app_listen_keeps_the_rest_of_the_file(env):
    """The command works on a file with a byte order mark, CRLF, capitals or no last line end, and keeps comments and the file's mode."""
    first, second = free_ports(2)
    with Cluster(env, n_members=1) as cluster:
        path = pathlib.Path(cluster.config)
        plain = path.read_bytes()
        path.chmod(0o640)
        for text in (plain.rstrip(), b"\xef\xbb\xbf" + plain.replace(b"[bridge]", b"[ Bridge ] # local").replace(b"\n", b"\r\n")):
            path.write_bytes(text)
            app(cluster, "listen", first)
            assert is_open(first) and path.read_bytes().count(b"\r") in (0, path.read_bytes().count(b"\n"))
            app(cluster, "listen", "off")
            assert path.read_bytes() == text and path.stat().st_mode & 0o777 == 0o640
        path.write_bytes(plain + b'App_Listen = "off" # for the shop\n')
        app(cluster, "listen", second)
        assert path.read_bytes() == plain + b'App_Listen = "tcp://127.0.0.1:%d" # for the shop\n' % second


def test_app_listen_fails_without_a_change(env):
    """After each error, raft.conf is as it was, and the port is open at its old address."""
    with PortCluster(env, n_members=1) as cluster, socket.create_server(("127.0.0.1", 0)) as other:
        login = cluster.add_application("shop")
        assert "Address already in use" in rejected(cluster, 4, other.getsockname()[1], "--force")
        other.close()
        assert "already used by client of [member 1]" in rejected(cluster, 2, cluster.endpoints[1][1])
        for address in ("0.0.0.0", "::", "[::]:6381"):
            assert "add --open-to-network" in rejected(cluster, 2, address)
        assert "needs an address" in rejected(cluster, 2, "--open-to-network")
        assert "has no address 192.0.2.1" in rejected(cluster, 4, "192.0.2.1", "--open-to-network")
        for address in ("shop", "", "0", "65536", "127.0.0.1:", "127.0.0.1:1 # x", "redis://shop:sesame@127.0.0.1:6381"):
            assert "sesame" not in rejected(cluster, 2, address)
        assert login.is_accepted() and not app(cluster, "listen")["changed"]
        cluster.bridge.stop()
        assert "cannot ask the bridge" in rejected(cluster, 3, *free_ports(1))
        assert app(cluster, "listen", "off")["changed"]


def test_app_listen_off_repairs_a_conflict(env):
    """Other commands reject a raft.conf whose app_listen is a member's port."""
    with Cluster(env, n_members=1) as cluster:
        with open(cluster.config, "a", encoding="ascii") as file:
            file.write(f"app_listen = {cluster.endpoints[1][0]}\n")
        assert cluster.raftctl("status").returncode == 2
        app(cluster, "listen", "off")
        assert cluster.raftctl("status").returncode == 0
