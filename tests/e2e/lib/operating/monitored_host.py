"""Runs `raftctl serve-metrics` beside real programs, in a mount namespace whose /run and /etc/systemd/system are folders of the test."""

import json
import pathlib
import socket

import scrape
from cluster import Cluster
from injection.held_socket import pass_socket
from namespaces.hosts import unshare


class MonitoredHost(Cluster):
    """Two members, a bridge, and the monitoring port. Only member 2 is enabled, and the others merely run."""

    def __init__(self, env):
        mount = [*unshare("--mount"), "sh", "-c", 'mount --bind "$0/run" /run && mount --bind "$0/units" /etc/systemd/system && exec "$@"']
        super().__init__(env, n_members=2)
        for k, member in self.members.items():
            member.command[:0] = self.with_socket(f"raft/{k}")
        self.bridge.command[:0] = self.with_socket("raft-bridge")
        self.enable("raft.target.wants/raft@2.service")
        listener = socket.create_server(("127.0.0.1", 0))
        self.port = listener.getsockname()
        self.relay = self.supervise(self.make_process("relay", [*mount, self.dir, self.program("raftctl"), "serve-metrics"], lambda _process: True))
        pass_socket(self.relay, listener)

    def __enter__(self):
        super().__enter__()
        self.relay.start()
        return self

    def local_socket(self, folder):
        path = pathlib.Path(self.dir, "run", folder, "monitor.sock")
        path.parent.mkdir(parents=True, exist_ok=True)
        return path

    def with_socket(self, folder):
        return ["env", f"RAFT_MONITOR_SOCKET={self.local_socket(folder)}"]

    def enable(self, link, target="/dev/null"):
        path = pathlib.Path(self.dir, "units", link)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.symlink_to(target)

    def get(self, path):
        return scrape.get(self.port, path)

    def send(self, request):
        connection = scrape.dial(self.port)
        connection.sendall(request.encode())
        return connection

    def status_of(self, request):
        with self.send(request) as connection:
            return int(connection.makefile("rb").readline().split()[1])

    def jobs(self):
        groups = json.loads(self.get("/targets")[1])
        return {group["labels"]["instance"].removeprefix("localhost/"): group["labels"]["job"] for group in groups}
