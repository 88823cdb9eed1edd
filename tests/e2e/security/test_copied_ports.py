"""A new host never gets the first host's Redis port without its password, nor its applications' port."""

import socket

import pytest
from cluster import wait_for
from deadline import DEADLINE_S
from namespaces.advice import copy_files
from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import terminal

ADD_PORT = r"""sed -i '/^\[bridge\]/a redis_listen = tcp://127.0.0.1:6380' /etc/raft/raft.conf
sed -i '/^\[bridge\]/a app_listen = open-to-network tcp://10.0.0.1:6381' /etc/raft/raft.conf
(umask 077; echo sesame >/etc/raft/private/redis.password)"""
START = "raftctl init --force --name shop --start --ignore-peers 10.0.0.1"
WITHOUT_KEYS = "raftctl init --force --name shop 10.0.0.1 10.0.0.2; rm -r /etc/raft/{hosts,authorized_keys,private/*.key}"
# These are all commands that give another host its raft.conf. The second value says whether that file has the port.
COMMANDS = {
    "init": ("raftctl init --force --name shop 10.0.0.1 10.0.0.2", True),
    "keys": (f"{WITHOUT_KEYS}; raftctl init --keys", True),
    "keys-rolling": (f"{WITHOUT_KEYS}; raftctl init --keys --rolling", True),
    "add-member": (f"{START}; raftctl init --add --id 2 10.0.0.2", True),
    "add-client": (f"{START}; raftctl init --add 10.0.0.2", False),
    "join": (f"{START}; raftctl invite", False),
}


def ask_port(host, request):
    """Returns the reply of the host's Redis port, or None if the port is closed."""
    try:
        with host.entered(), socket.create_connection(("127.0.0.1", 6380), timeout=DEADLINE_S) as connection:
            connection.sendall(request)
            return connection.recv(100)
    except ConnectionRefusedError:
        return None


@pytest.mark.parametrize("name", COMMANDS)
def test_a_new_host_has_no_open_redis_port(env, name):
    """The port of the new host is closed, or it asks for the password of the first host. Its raft.conf does not claim that FLUSHDB is off."""
    script, has_port = COMMANDS[name]
    with FreshHosts(env) as hosts:
        first, new = hosts[1], hosts[2]
        said = terminal(first, f"{ADD_PORT}\n{script}")
        if name == "join":
            terminal(new, said.splitlines()[-1])
        else:
            copy_files(first, new)
            terminal(new, "systemctl start raft-bridge")
        wait_for(lambda: "serving clients" in new.log("bridge"), "the bridge")
        assert "app_listen" in first.path("/etc/raft/raft.conf").read_text(encoding="utf-8")
        assert "app_listen" not in new.path("/etc/raft/raft.conf").read_text(encoding="utf-8")
        if has_port:
            assert ask_port(new, b"GET a\r\n").startswith(b"-NOAUTH") and ask_port(new, b"AUTH sesame\r\n") == b"+OK\r\n"
        else:
            assert ask_port(new, b"GET a\r\n") is None and not new.path("/etc/raft/private/redis.password").exists()
        assert "\n#redis_flush" not in new.path("/etc/raft/raft.conf").read_text(encoding="utf-8")
