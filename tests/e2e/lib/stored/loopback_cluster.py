"""Three members with fixed ports. Their logs contain these endpoints, so each such cluster has a network of its own."""

import os
import subprocess

from cluster import Cluster
from namespaces.hosts import need_programs, unshare

ADDRESS = "10.0.0.1"  # `raftctl invite` rejects members at 127.0.0.1.


class LoopbackCluster(Cluster):
    """The caller provides the credentials, and starts the programs. The bridge saves its state in the folder `bridge`. It needs no root."""

    def __init__(self, env, **options):
        need_programs("nsenter")
        # This process keeps the namespace alive. It reads a pipe, so it cannot outlive the test.
        script = f"ip address add {ADDRESS}/32 dev lo; echo; read -r _"
        self.keeper = subprocess.Popen([*unshare("--net"), "sh", "-ec", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.keeper.stdout.readline(), "the namespace could not be created"
        self.enter = ["nsenter", f"--target={self.keeper.pid}", "--net", *([] if os.geteuid() == 0 else ["--user", "--preserve-credentials"])]
        super().__init__(env, n_members=3, name="stored", keys=None, **options)
        os.mkdir(f"{self.dir}/bridge")

    def start(self):
        pass

    def make_endpoints(self, ids):
        return {k: [f"tcp://{ADDRESS}:{port + k}" for port in (7400, 7500)] for k in ids}

    def member_process(self, name, config, k, wrapper=()):
        return super().member_process(name, config, k, [*self.enter, *wrapper])

    def make_bridge(self, name, config, path):
        """The bridge's raft.conf names only member 1."""
        config = f"{self.dir}/bridge.conf"
        self.write_config(config, [1])
        return self.bridge_process(name, config, path, [*self.enter, "env", f"STATE_DIRECTORY={self.dir}/bridge"])

    def raftctl_command(self, *arguments, **options):
        return [*self.enter, *super().raftctl_command(*arguments, **options)]

    def remove(self):
        with self.keeper:
            self.keeper.kill()
        super().remove()
