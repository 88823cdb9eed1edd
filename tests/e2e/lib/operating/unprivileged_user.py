"""Runs raftctl as a user who cannot read the host's credentials."""

import os
import shutil
import subprocess

from deadline import DEADLINE_S

NOBODY = 65534


class User:
    """Runs raftctl as a user who cannot read the private keys."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.dir = f"{cluster.dir}/user"
        os.makedirs(f"{self.dir}/private")
        shutil.copy(cluster.program("raftctl"), self.dir)  # The unprivileged user may have no access to the build directory.
        with open(cluster.config, encoding="ascii") as old, open(f"{self.dir}/raft.conf", "w", encoding="ascii") as new:
            new.write(old.read().replace("[cluster]\n", "[cluster]\nkeyed_ports = all\n"))
        os.chmod(f"{self.dir}/private", 0)
        os.chmod(cluster.dir, 0o755)
        self.open_socket()

    def use_socket(self, path):
        with open(f"{self.dir}/raft.conf", encoding="ascii") as file:
            text = file.read()
        with open(f"{self.dir}/raft.conf", "w", encoding="ascii") as file:
            file.write(text.replace(self.cluster.socket, path))
        os.chmod(path, 0o666)

    def open_socket(self):
        os.chmod(self.cluster.socket, 0o666)

    def command(self, *words):
        switch = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"] if os.geteuid() == 0 else []
        return [*switch, f"{self.dir}/raftctl", "--config", f"{self.dir}/raft.conf", *map(str, words)]

    def run(self, *words, data=b""):
        return subprocess.run(self.command(*words), input=data, capture_output=True, timeout=DEADLINE_S, check=False)
