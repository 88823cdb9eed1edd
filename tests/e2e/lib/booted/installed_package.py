"""Installs the package on a booted machine, and puts load on it."""

import os
import pathlib
import subprocess
import threading
import time

from cluster import wait_for
from deadline import DEADLINE_S
from kvclient import Connection, ProtocolError
from prerequisites import prepared

SOCKET = "/run/raft/kv.sock"


def package(name="raft-kv"):
    """Returns a .deb of this tree. RAFT_E2E_DEBS can name a folder that already has it."""
    folder = os.environ.get("RAFT_E2E_DEBS") or prepared("debs")
    found = list(pathlib.Path(folder).glob(f"{name}_*.deb"))
    assert len(found) == 1, f"{folder} has {found}"
    return found[0]


def upload(machine, *paths):
    subprocess.run(["cp", *paths, machine.path("/root")], check=True)


def install(machine, *paths):
    upload(machine, *paths)
    return machine.run("dpkg", "--install", *(f"/root/{path.name}" for path in paths), timeout=200)


def connect(machine):
    return Connection(str(machine.path(SOCKET)))


class Load:
    """Runs clients that write and read continuously until the end of the block. Each reply that is an error, each value that is not the
    last one written and each connection that ends before its reply is a failed request."""

    def __init__(self, machine, n_clients=3, may_reconnect=False):
        self.machine = machine
        self.n_clients = n_clients
        self.may_reconnect = may_reconnect  # the bridge is restarting, so a request that it did not read is retried
        self.failures = []
        self.n_requests = 0
        self.n_reconnects = 0
        self.ended = threading.Event()
        self.slowest = 0.0

    def __enter__(self):
        self.threads = [threading.Thread(target=self.client, args=(k,)) for k in range(self.n_clients)]
        for thread in self.threads:
            thread.start()
        wait_for(lambda: self.n_requests > 10 * self.n_clients or self.failures, "the load to begin")
        return self

    def __exit__(self, kind, _error, _trace):
        if kind is None:
            after = self.n_requests + 10 * self.n_clients
            wait_for(lambda: self.n_requests > after or self.failures, "requests after what was done under load")
        self.ended.set()
        for thread in self.threads:
            thread.join(DEADLINE_S)
        if kind is None:
            assert not self.failures, f"{len(self.failures)} of {self.n_requests} requests failed: {self.failures[:5]}"

    def ask(self, connection, *words):
        """Returns the reply, and the connection for the next request."""
        began = time.monotonic()
        while True:
            try:
                reply = connection.ask(*words)
                break
            except (OSError, ProtocolError):
                if not self.may_reconnect:
                    raise
                self.n_reconnects += 1
                connection.close()
                connection = connect(self.machine)
        self.n_requests += 1
        self.slowest = max(self.slowest, time.monotonic() - began)
        return reply, connection

    def client(self, k):
        key = f"load-{self.machine.name}-{k}".encode()
        n = 0
        try:
            connection = connect(self.machine)
            while not self.ended.is_set():
                n += 1
                reply, connection = self.ask(connection, "put", key, b"%d" % n)
                if reply[0] != b"OK":
                    self.failures.append((n, reply))
                reply, connection = self.ask(connection, "get", key)
                if reply[0] != b"VALUE" or reply[2] != b"%d" % n:
                    self.failures.append((n, reply))
            connection.close()
        except (OSError, ProtocolError) as error:
            self.failures.append((n, repr(error)))
