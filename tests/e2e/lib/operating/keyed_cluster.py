"""Clusters for tests of credentials: raftctl makes their keys, and they follow the steps that it prints."""

import base64
import os
import pathlib
import re
import signal
import subprocess

from cluster import GENEROUS_TIMEOUT_MS, Cluster, wait_for
from deadline import DEADLINE_S
from namespaces.hosts import HostsCluster

RELOAD_MEMBERS = "systemctl reload 'raft@*'"
# With these lines, a list of credentials is too long for the log, so each member keeps using its own authorized_keys.
PADDING = "".join(f"client {base64.b64encode(b'%032d' % k).decode()} {'p' * 100}\n" for k in range(900))


def pad_list(path):
    with open(path, "a", encoding="ascii") as file:
        file.write(PADDING)


class WithKeys(Cluster):
    """A cluster whose members, bridge and raftctl use the keys that `raftctl init` creates."""

    def __init__(self, env, **options):
        super().__init__(env, keys=None, **options)  # start() makes the keys.

    def start(self):
        self.expect("init", "--keys")
        super().start()

    def expect(self, *words):
        result = self.raftctl(*words)
        assert result.returncode == 0, result
        return result.stdout.decode()

    def restart(self, k):
        """Restarts member k and waits until it has caught up, like `raftctl restart --rolling`.
        It does not wait for equal state hashes, because under load they match only by chance."""
        self.members[k].stop()
        self.members[k].start()
        self.wait_leader()
        target = max(member.get("commit", 0) for member in self.member_status().values())
        wait_for(lambda: self.member_status()[k]["applied"] >= target, f"member {k} to catch up", interval=0.05)

    @staticmethod
    def reload(process):
        count = process.log_since_start().count("raft.conf: ")
        process.signal(signal.SIGHUP)
        wait_for(lambda: process.log_since_start().count("raft.conf: ") > count, f"{process.name} to reload")

    def reload_bridge(self):
        self.reload(self.bridge)

    def inside(self, _k, command):
        return command

    def shell(self, line, k=1):
        """Runs a printed command line on the host of member k."""
        if "--config" not in line:
            line = line.replace("raftctl ", f"raftctl --config {self.config} ")
        if "--timeout" not in line:
            line = line.replace("raftctl ", f"raftctl --timeout {GENEROUS_TIMEOUT_MS} ")
        command = ["env", f"PATH={os.path.abspath(self.bin)}:{os.environ['PATH']}", "sh", "-ec", line]
        result = subprocess.run(self.inside(k, command), capture_output=True, timeout=DEADLINE_S, check=False)
        assert result.returncode == 0, f"{line}: {result}"
        return result.stdout.decode()

    def reload_members(self, said):
        for member in self.members.values():
            if RELOAD_MEMBERS in said and member.running():
                self.reload(member)

    def follow(self, said):
        """Runs the steps that a command printed, and emulates the systemctl commands among them."""
        commands = re.findall(r"^ {5}(\S.*)$", said, re.M)
        assert commands or said.startswith("the cluster "), said
        for command in commands:
            restart = re.search(r"raftctl (?:--id (\d+) )?restart --rolling", command)
            if restart:
                for k in [int(restart[1])] if restart[1] else self.ids:
                    self.restart(k)
            elif command == RELOAD_MEMBERS:
                self.reload_members(command)
            elif command in ("systemctl restart raft-bridge", "systemctl try-reload-or-restart raft-bridge"):
                self.reload_bridge()
            elif command.startswith("raftctl key save && "):
                self.expect("key", "save")
                self.reload_bridge()
            elif command.startswith("raftctl key remove"):
                self.follow(self.shell(command))
            # The step that reloads the bridges on other hosts is skipped.
            elif "&& systemctl try-reload-or-restart raft-bridge" not in command:
                self.shell(command)


class WithKeysInFiles(WithKeys):
    """A cluster whose list of credentials stays out of the log."""

    def start(self):
        self.expect("init", "--keys")
        pad_list(f"{self.dir}/authorized_keys")
        Cluster.start(self)


def public_key(cluster, name):
    return re.search(rf"^{re.escape(name)} +(\S+)", cluster.expect("key", "show"), re.M)[1]


class HostsWithKeys(WithKeys, HostsCluster):
    """A cluster with credentials on separate simulated hosts, which share the configuration folder."""

    inside = HostsCluster.inside

    def start(self):
        """Creates the keys and starts the cluster. Each host can read all private keys, because the hosts share a folder."""
        self.expect("init", "--keys")
        self.share_private_keys()
        HostsCluster.start(self)

    def share_private_keys(self):
        for folder in pathlib.Path(self.dir, "hosts").iterdir():
            subprocess.run(f"cp -n {folder}/private/* {self.dir}/private", shell=True, check=True)

    def join(self, k):
        """Adds member k on a new host, and waits until it is a voter."""
        self.reload_members(self.expect("key", "new", "member", k))
        member = self.new_member(k)
        for host in self.network.hosts:  # Every host must be able to resolve the new host's name.
            self.write_names(host, self.names())
        member.start()
        self.expect("member", "add", k, *self.endpoints[k])
        wait_for(lambda: k in (self.voters() or {}), f"member {k} to vote", interval=0.05)
