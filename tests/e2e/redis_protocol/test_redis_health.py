"""Tests the warnings of `raftctl health` about closed Redis ports and rejected commands."""

import json
import pathlib
import re
import shlex
import signal
import socket
import subprocess

import pytest
from cluster import Cluster, free_ports
from deadline import DEADLINE_S
from operating.app_port import PortCluster, ask
from operating.applications import listed
from resp import Connection
from scrape import Metrics


def warnings(cluster, key):
    """Returns the bridge's lines in the output of a `health` that has passed, and the entries of a field of its JSON."""
    def passed(*words):
        return cluster.wait("health to pass", lambda: (result := cluster.raftctl("health", *words)).returncode == 0 and result).stdout.decode()

    return "\n".join(re.findall(r"(?m)^bridge on this host: .*", passed())), json.loads(passed("--json")).get(key, [])


def closed_port(cluster, setting):
    """Returns the warning about the setting, or ""."""
    text, entries = warnings(cluster, "closed_ports")
    assert [entry["setting"] for entry in entries] == ([setting] if text else []), (text, entries)
    return text


@pytest.mark.parametrize("setting", ["redis_listen", "app_listen"])
def test_health_warns_of_a_closed_port(env, setting):
    """A port that accepts connections is not enough, because they may reach another program."""
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        with Cluster(env, n_members=1, bridge={setting: f"tcp://127.0.0.1:{port}"}) as cluster:
            assert f"[!]closed port: {setting} at 127.0.0.1:{port}: another program uses the port" in closed_port(cluster, setting)
            other.close()
            cluster.wait("the warning to end", lambda: not warnings(cluster, "closed_ports")[1])
            assert not closed_port(cluster, setting)
            cluster.bridge.stop()
            assert "the bridge is not running" in closed_port(cluster, setting)


@pytest.mark.parametrize("setting", ["redis_listen", "app_listen"])
def test_a_metric_shows_a_closed_port(env, setting):
    """The metric is 1 only for the port that another program has taken, and only until the bridge gets it. A port that is off is not closed."""
    def closed():
        return [dict(labels)["setting"] for labels, value in Metrics(f"{cluster.dir}/bridge.metrics").family("raftkv_bridge_port_closed").items() if value]

    with socket.create_server(("127.0.0.1", 0)) as other:
        settings = {setting: f"tcp://127.0.0.1:{other.getsockname()[1]}", "metrics_listen": "{dir}/bridge.metrics"}
        with Cluster(env, n_members=1, bridge=settings) as cluster:
            cluster.wait("the port to be reported", lambda: closed() == [setting])
            other.close()
            cluster.wait("the port to open", lambda: not closed())


def test_health_warns_of_a_setting_without_effect(env):
    """The bridge has not been reloaded, or the host lacks the address, or the password's file is empty."""
    port, = free_ports(1)
    with Cluster(env, n_members=1) as cluster:
        def configure(**settings):
            cluster.settings["bridge"] |= settings
            cluster.write_config()

        configure(app_listen=f"open-to-network tcp://192.0.2.1:{port}")
        assert "has not loaded this setting, so reload it" in closed_port(cluster, "app_listen")
        cluster.bridge.signal(signal.SIGHUP)
        assert "this host has no address 192.0.2.1" in closed_port(cluster, "app_listen")
        configure(app_listen="off", redis_listen=f"tcp://127.0.0.1:{port}")
        assert "has not loaded this setting, so restart it" in closed_port(cluster, "redis_listen")
        pathlib.Path(cluster.dir, "private/redis.password").touch(0o600)
        cluster.restart_bridge()
        assert "no usable password in private/redis.password" in closed_port(cluster, "redis_listen")


def test_health_names_rejected_commands(env):
    """A probe of a handshake and an error that Redis has too do not count. The advised command ends the warning, but an application cannot."""
    with PortCluster(env, n_members=1) as cluster, cluster.add_application("shop").connect() as shop, Connection(cluster.socket) as main:
        for words in ["COMMAND", "DOCS"], ["INCR", "too", "many"]:
            assert shop.ask(*words).kind == b"-"
        assert warnings(cluster, "rejected_commands") == ("", [])
        shop.ask("LPUSH", "jobs", "secret")
        main.ask("HSET", "user", "name", "secret")
        assert shop.ask("CONFIG", "RESETSTAT").content == b"OK"
        text, entries = warnings(cluster, "rejected_commands")
        assert "[!]rejected commands: lpush, hset; " in text and "secret" not in text, text
        assert [entry["command"] for entry in entries] == ["lpush", "hset"]
        subprocess.run(shlex.split(re.search(r"run '(.*)'", text)[1]), capture_output=True, timeout=DEADLINE_S, check=True)
        assert warnings(cluster, "rejected_commands") == ("", [])
        shop.ask("HSET", "user", "name", "secret")
        assert "[!]rejected commands: hset; " in warnings(cluster, "rejected_commands")[0]


def scrape(connection):
    """Sends the commands of redis_exporter 1.45 with --check-keys, and returns the fields of INFO and the settings."""
    for command in "CLIENT SETNAME redis_exporter", "LATENCY LATEST", "LATENCY HISTOGRAM", "SLOWLOG LEN", "SLOWLOG GET 1", "TYPE a", "STRLEN a":
        ask(connection, *command.split())
    connection.ask("PFCOUNT", "a")
    words = [word.content.decode() for word in ask(connection, "CONFIG", "GET", "*")]
    return dict(line.split(":", 1) for line in ask(connection, "INFO", "ALL").decode().splitlines() if ":" in line), dict(zip(words[::2], words[1::2]))


def test_a_scrape_of_redis_exporter(env):
    """A scrape gets the keys and expiring keys of each database, and the use and size of the quota or cache. It raises no warning."""
    with PortCluster(env, n_members=1) as cluster, Connection(cluster.socket) as main:
        shop, blog = cluster.add_application("shop", "--quota", "1MiB", "--cache", "2MiB"), cluster.add_application("blog")
        for database, names in (0, "ab"), (1, "abc"), (7, "a"):
            with shop.connect(database) as writer:
                ask(writer, "MSET", *(word for name in names for word in (name, "x" * 100)))
                ask(writer, "EXPIRE", "a", 3600)
        row = listed(cluster)["shop"]
        keyspace = {"db0": "keys=2,expires=1", "db1": "keys=3,expires=1", "db7": "keys=1,expires=1"}
        for database, used, size in (0, row["bytes"], 1 << 20), (1, row["cache_bytes"], 2 << 20), (7, row["bytes"], 1 << 20):
            with shop.connect(database) as exporter:
                info, settings = scrape(exporter)
                assert info.items() >= {**keyspace, "used_memory": str(used), "maxmemory": str(size)}.items() and settings["maxmemory"] == str(size)
        with blog.connect() as exporter:
            info, settings = scrape(exporter)
            assert info["used_memory"] == "0" and not {"maxmemory", *keyspace} & (info.keys() | settings.keys())
        info, settings = scrape(main)
        assert info["db0"] == "keys=6,expires=3" and int(info["used_memory"]) > row["bytes"] and info["maxmemory"] == settings["maxmemory"]
        assert warnings(cluster, "rejected_commands") == ("", [])


def test_only_the_main_socket_is_diagnosed(env):
    """An application learns nothing about other clients."""
    with Cluster(env, n_members=1, sockets={"mail": {"prefix": "mail/", "path": "{dir}/mail.sock"}}) as cluster:
        with cluster.connect_to(f"{cluster.dir}/mail.sock") as client:
            assert client.ask("diagnose")[:2] == [b"ERR", b"denied"]
