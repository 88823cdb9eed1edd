"""Runs `raftctl app`, and a cluster whose bridge has the applications' socket and its own /etc/group."""

import json
import os
import pathlib
import re
import shlex
import subprocess

from cluster import GENEROUS_TIMEOUT_MS, Cluster, Skip
from deadline import DEADLINE_S
from kvclient import Connection

UID = 54321


def app(cluster, *words):
    """Runs a subcommand that must succeed, and returns its JSON."""
    result = cluster.raftctl("app", *words, "--json", "--timeout", GENEROUS_TIMEOUT_MS)
    assert result.returncode == 0, result
    return json.loads(result.stdout)


def fails(cluster, code, text, *words):
    """Runs raftctl, which must exit with this status and print this text on standard error."""
    result = cluster.raftctl(*words)
    assert result.returncode == code and text in result.stderr.decode(), result
    return result


def follow_advice(cluster, output):
    """Runs the last command that the output advises at the end of a line."""
    result = cluster.raftctl(*shlex.split(re.findall(r": raftctl (.*)$", output.decode(), re.M)[-1]))
    assert result.returncode == 0, result


def listed(cluster):
    return {row["name"]: row for row in app(cluster, "list")["applications"]}


class AppCluster(Cluster):
    def __init__(self, env, **options):
        if os.geteuid() != 0:
            raise Skip("only root can give the bridge and its clients other groups")
        self.gids = {}
        super().__init__(env, **options)
        os.chmod(self.dir, 0o711)

    @property
    def app_socket(self):
        return f"{self.dir}/apps.sock"

    def make_bridge(self, name, config, path):
        pathlib.Path(self.dir, "group").touch()
        script = f'mount --bind "$0" /etc/group && exec "$@" --app-socket {self.app_socket}'
        return self.bridge_process(name, config, path, ["unshare", "--mount", "sh", "-c", script, f"{self.dir}/group"])

    def gid(self, name):
        """Returns the id of the application's group, and creates the group if necessary."""
        if name not in self.gids:
            self.gids[name] = 50000 + len(self.gids)
            with open(f"{self.dir}/group", "a", encoding="ascii") as file:
                file.write(f"raft-app-{name}:x:{self.gids[name]}:\n")
        return self.gids[name]

    def connect_as(self, *names, primary=None, kind=Connection):
        """Connects to the applications' socket as an ordinary user with the groups of these applications."""
        groups, gid = os.getgroups(), os.getegid()
        try:
            os.setgroups([self.gid(name) for name in names])
            os.setegid(self.gid(primary) if primary else UID)
            os.seteuid(UID)
            return kind(self.app_socket)
        finally:
            os.seteuid(0)
            os.setegid(gid)
            os.setgroups(groups)

    def ask_as(self, name, *words):
        with self.connect_as(name) as client:
            return client.ask(*words)

    def in_group(self, name):
        """Returns the beginning of a command that runs in the application's group."""
        return ["setpriv", "--groups", str(self.gid(name))]

    def raftctl_as(self, name, *words):
        command = [*self.in_group(name), self.program("raftctl"), "--config", f"{self.dir}/missing.conf", "--socket", self.app_socket, *words]
        return subprocess.run(command, capture_output=True, timeout=DEADLINE_S, check=False)
