"""A cluster whose members report to a socket that stands for systemd."""

import socket
import threading
import time

from cluster import Cluster

WATCHDOG_S = 1.0


class Manager:
    """Receives what a member sends to $NOTIFY_SOCKET. It reads at once, because the member blocks on a full socket."""

    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(path)
        self.path = path
        self.seen = []  # (time, assignments of one message)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        while True:
            message = self.socket.recv(4096).decode()
            self.seen.append((time.monotonic(), dict(line.split("=", 1) for line in message.splitlines())))

    def find(self, key, start=0):
        return [message[key] for _, message in list(self.seen)[start:] if key in message]

    def status(self):
        lines = self.find("STATUS")
        return lines[-1] if lines else ""


class ManagedCluster(Cluster):
    """A cluster in which every member has its own stand-in for systemd."""

    def make_member(self, k):
        if not hasattr(self, "managers"):
            self.managers = {}
        self.managers[k] = Manager(f"{self.dir}/notify-{k}")
        member = super().make_member(k)
        environment = [f"NOTIFY_SOCKET={self.managers[k].path}", f"WATCHDOG_USEC={int(WATCHDOG_S * 1e6)}"]
        member.command = ["/usr/bin/env", *environment, *member.command]
        return member
