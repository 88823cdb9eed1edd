"""Tests the warnings of `raftctl health` about closed Redis ports, rejected commands, and about clients that ignore a rejected SELECT."""

import json
import os
import pathlib
import re
import shlex
import signal
import socket
import subprocess

import pytest
from cluster import Cluster, free_ports
from deadline import DEADLINE_S
from operating.app_port import PortCluster
from operating.releases import release
from resp import Connection


def warnings(cluster, key):
    """Returns the bridge's lines in the output of a `health` that has passed, and the entries of a field of its JSON."""
    def passed(*words):
        return cluster.wait("health to pass", lambda: (result := cluster.raftctl("health", *words)).returncode == 0 and result).stdout.decode()

    return "\n".join(re.findall(r"(?m)^bridge on this host: (?!\[!\]no password).*", passed())), json.loads(passed("--json")).get(key, [])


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


def use_database(connection, database):
    connection.ask("SELECT", database)
    assert connection.ask("SET", "a", "1").content == b"OK"


def test_health_names_clients_that_ignore_a_rejected_select(env):
    """Processes that have exited get one line together, and displace no other client. The advised command ends the warning."""
    port, = free_ports(1)
    settings = {"raft": {"feature_level_max": 9}, "bridge": {"redis_listen": f"tcp://127.0.0.1:{port}"}, "sockets": {"mail": {"prefix": "mail/", "path": "{dir}/mail.sock"}}}
    with Cluster(env, n_members=1, **settings) as cluster:
        with Connection(cluster.socket) as careful:
            careful.ask("SELECT", 1)
            careful.ask("PING")
            use_database(careful, 0)
        assert warnings(cluster, "ignored_selects") == ("", [])

        for address, database in ((cluster.socket, 1), (("127.0.0.1", port), 2)):
            with Connection(address) as client:
                use_database(client, database)
        for _ in range(70):
            subprocess.run(["redis-cli", "-s", f"{cluster.dir}/mail.sock", "-n", "3", "get", "a"], capture_output=True, timeout=DEADLINE_S, check=True)
        text, entries = warnings(cluster, "ignored_selects")
        own, remote, exited = sorted(entries, key=lambda entry: entry["database"])
        assert (own["pid"], own["program"]) == (os.getpid(), pathlib.Path("/proc/self/comm").read_text(encoding="utf-8").strip())
        assert remote["address"] == "127.0.0.1" and "pid" not in remote
        assert (exited["application"], exited["user"]) == ("mail", own["user"]) and "program" not in exited
        assert re.search(rf"\(process {os.getpid()}, user .* instead of 1 at the main socket", text), text
        assert "a client from 127.0.0.1 used database 0 instead of 2 at redis_listen" in text and "feature level 10" in text

        old = subprocess.run([f"{release('1.0.0')}/raftctl", "--config", cluster.config, "health"], capture_output=True, timeout=DEADLINE_S, check=False)
        assert b"member 1: " in old.stdout and b"SELECT" not in old.stdout + old.stderr and b"stuck" not in old.stdout

        del cluster.settings["raft"]["feature_level_max"]
        cluster.write_config()
        cluster.members[1].signal(signal.SIGHUP)
        cluster.wait_feature_level(10)
        advice = re.search(r"Then run 'raftctl (.*)'", warnings(cluster, "ignored_selects")[0])[1]
        assert cluster.raftctl(*shlex.split(advice)).returncode == 0
        cluster.wait("the warning to end", lambda: warnings(cluster, "ignored_selects") == ("", []))
        with Connection(cluster.socket) as client:
            use_database(client, 1)
        assert warnings(cluster, "ignored_selects") == ("", [])


def test_health_names_lock_scripts_that_select_a_database(env):
    """A script of @sesamecare-oss/redlock ignores a rejected SELECT. After `upgrade-redis`, a second client could acquire its lock."""
    release_lock = ('redis.pcall("SELECT", tonumber(ARGV[1])) local count = 0 for i, key in ipairs(KEYS) do '
                    'if redis.call("get", key) == ARGV[2] then redis.pcall("del", key) count = count + 1 end end return count')
    with Cluster(env, n_members=1, raft={"feature_level_max": 9}) as cluster, Connection(cluster.socket) as client:
        for database, expected in ((0, []), (2, [2])):
            assert client.ask("EVAL", release_lock, 1, "lock", database, "token").number() == 0
            assert [entry["database"] for entry in warnings(cluster, "ignored_selects")[1]] == expected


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


def test_only_the_main_socket_is_diagnosed(env):
    """An application learns nothing about other clients."""
    with Cluster(env, n_members=1, sockets={"mail": {"prefix": "mail/", "path": "{dir}/mail.sock"}}) as cluster:
        with cluster.connect_to(f"{cluster.dir}/mail.sock") as client:
            assert client.ask("diagnose")[:2] == [b"ERR", b"denied"]
