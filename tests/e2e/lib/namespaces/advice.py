"""Follows the steps that raftctl prints, on the hosts of fresh_hosts.py."""

import re
import shutil

from cluster import wait_for
from namespaces.terminal import terminal


def printed_commands(said):
    """Returns the commands in raftctl's instructions, which are indented by five spaces."""
    return re.findall(r"^ {5}(\S.*)$", said, re.M)


def follow_key_steps(hosts, host, said):
    """Runs the steps that `raftctl key new` has printed on `host`. Host 1 is the host of a member."""
    assert printed_commands(said), said
    for command in printed_commands(said):
        terminal(hosts[1] if command.startswith(("raftctl key add", "raftctl key remove")) else host, command)


def copy_files(source, target):
    """Does what the scp command that `raftctl init` prints would do."""
    shutil.copytree(source.path(f"/etc/raft/hosts/{target.address}"), target.path("/etc/raft"), dirs_exist_ok=True)


def read_through_bridge(host, key):
    """Returns the value that a client on this host gets, or "" after an error."""
    return host.raftctl("--socket", "/run/raft/kv.sock", "get", key).stdout


def wait_reading(host, key, value):
    wait_for(lambda: read_through_bridge(host, key) == value, f"the clients of host{host.k} to read {value}")


def join(hosts, k, *options):
    hosts[k].expect("join", hosts[1].invite(*options)["token"])
    return hosts[k]


def advice(host, script, pattern):
    """Runs the script, and returns the part of its output that matches the pattern."""
    said = terminal(host, script, status=None)
    found = re.search(pattern, said)
    assert found, said
    return found[0]


def gives_up(host, code, message, *words):
    """Runs a raftctl command that must fail with this message when its timeout ends, and change none of the host's files.

    On a slow machine, a short timeout can end before the command has found the cause. The command is then repeated with a longer one."""
    before = host.files()
    for timeout_ms in (500, 4000, 30000):
        result = host.raftctl("--timeout", timeout_ms, *words)
        assert result.returncode != 0 and host.files() == before, result
        if message in result.stderr:
            break
    assert result.returncode == code and message in result.stderr, result


def public_key(host, name):
    return re.search(r"The public key is (\S+)", host.path(f"/etc/raft/private/{name}").read_text(encoding="ascii"))[1]


def wait_ready(host, k):
    wait_for(lambda: host.raftctl("health", "--id", k).returncode == 0, f"member {k} to be ready", interval=0.2)
