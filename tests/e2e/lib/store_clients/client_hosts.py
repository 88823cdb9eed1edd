"""Many bridges of one cluster, as on separate client hosts. Each has its own credential, and clients that hold a lock and watch a key."""

import pathlib
import time

import access_keys
from cluster import words_ok
from deadline import DEADLINE_S
from kvclient import Connection, join
from store_clients.watcher import Watcher

WATCHED_KEY = "config/shared"


class ClientHost:
    def __init__(self, cluster, name):
        folder = pathlib.Path(cluster.dir, name)
        folder.mkdir()
        authorized = pathlib.Path(cluster.dir, "authorized_keys")
        if authorized.exists():
            with authorized.open("a", encoding="ascii") as file:
                file.write(f"client {access_keys.write_private_key(folder / 'bridge.key')} {name}\n")
        self.name, self.lock, self.socket = name, f"locks/{name}", f"{folder}/kv.sock"
        environment = ["env", f"CREDENTIALS_DIRECTORY={folder}", f"STATE_DIRECTORY={folder}"]
        self.bridge = cluster.bridge_process(name, cluster.config, self.socket, environment)

    def connect(self):
        self.writer, self.holder = Connection(self.socket), Connection(self.socket)
        self.holder.send(join("hold", self.lock, self.name))
        self.watcher = Watcher(self.socket, "watch", WATCHED_KEY)

    def has_lock(self):
        try:
            return self.holder.ask("get", self.lock)[:2] == [b"VALUE", b"%d" % self.token]
        except ConnectionError:
            return False  # The bridge closes the connection of a lost lock.


class ClientHosts:
    """Create this before the cluster starts, which is when the members read the credentials."""

    def __init__(self, cluster, count):
        self.hosts = [ClientHost(cluster, f"host-{k}") for k in range(count)]
        self.bridges = [host.bridge for host in self.hosts]

    def start(self):
        for bridge in self.bridges:
            bridge.start(wait=False)
        for bridge in self.bridges:
            bridge.wait_ready()
        for host in self.hosts:
            host.connect()
            # Real hosts renew their leases at different moments of each second. Simultaneous renewals would share one fsync.
            time.sleep(1 / len(self.hosts))
        for host in self.hosts:
            host.token = words_ok(host.holder.receive())
            host.watcher.wait_at()

    def broadcast(self):
        """Changes the watched key, and waits until every host has seen that change."""
        revision = words_ok(self.hosts[0].writer.ask("put", WATCHED_KEY, "value"))
        for host in self.hosts:
            change, = host.watcher.changes(1)
            assert change[:2] == [b"PUT", b"%d" % revision], f"{host.name} saw {change} instead of revision {revision}"

    def write_everywhere(self, timeout=DEADLINE_S):
        """Writes through all bridges at once, and repeats each write until it is acknowledged. Returns the number of failed attempts."""
        waiting, n_failed, deadline = self.hosts, 0, time.monotonic() + timeout
        while waiting:
            assert time.monotonic() < deadline, f"{len(waiting)} bridges did not serve for {timeout} s"
            for host in waiting:
                host.writer.send(join("put", f"state/{host.name}", "up"))
            waiting = [host for host in waiting if host.writer.receive()[0] != b"OK"]
            n_failed += len(waiting)
        return n_failed

    def count_lost_locks(self):
        return sum(not host.has_lock() for host in self.hosts)
