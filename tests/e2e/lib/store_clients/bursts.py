"""A load that goes on while members and bridges are replaced, and records its history."""

import time

from cluster import wait_for
from history import History
from kvclient import Connection, ProtocolError, join
from load import Load, Worker
from operating.mixed_cluster import use

KEYS = [b"shared-%d" % k for k in range(3)]
# With these settings, the load soon makes a member compact its log, so that a wiped member needs a snapshot.
SMALL_LOG = {"snapshot_log_size": "64KiB", "snapshot_log_percent": 50, "segment_size": "4MiB"}


class Client(Worker):
    """Sends bursts of puts, gets and deletes of a few keys over one connection. Any error reply is a failure.

    It reconnects when its bridge is replaced. The requests without a reply are then in doubt in the history.
    """

    DEPTH = 8

    def __init__(self, path, number, history):
        super().__init__(path, number, history)
        self.longest = 0.0
        self.lost = []  # This has the number of requests without a reply, for each lost connection.

    def lines(self, burst):
        for k in range(self.DEPTH):
            key = KEYS[(burst + k) % len(KEYS)]
            value = b"%d.%d.%d" % (self.number, burst, k)
            words = [(b"put", key, value), (b"get", key), (b"get", key), (b"delete", key)][(burst + k) % 4]
            yield join(*words)

    def connect(self):
        def connected():
            try:
                return Connection(self.path, history=self.history)
            except (FileNotFoundError, ConnectionRefusedError):
                return None

        return wait_for(connected, "the bridge to accept connections")

    def burst(self, client, lines):
        tokens = [client.recorder.call(line) for line in lines]
        began = time.monotonic()
        try:
            client.send(b"".join(lines))
            while tokens:
                reply = client.receive()
                assert reply[0] in (b"OK", b"VALUE", b"NOT_FOUND"), f"a request failed: {reply}"
                client.recorder.returned(tokens.pop(0), reply)
                self.requests += 1
        except (ProtocolError, ConnectionError):
            self.lost.append(len(tokens))
            client.close()
            client = self.connect()
        self.longest = max(self.longest, time.monotonic() - began)
        return client

    def work(self):
        client = self.connect()
        burst = 0
        while not self.stopping.is_set():
            burst += 1
            client = self.burst(client, list(self.lines(burst)))
        client.close()


class Bursts(Load):
    """Four clients of the cluster's first bridge. No connection may end unless that bridge is replaced."""

    def __init__(self, cluster):
        super().__init__(Client, 4, cluster.socket, History())
        self.bridge = cluster.bridge
        self.n_expected_losses = 0

    def __enter__(self):
        super().__enter__()
        self.wait_progress(200)
        return self

    def count_losses(self):
        return sum(len(client.lost) for client in self.workers)

    def replace_bridge(self, programs):
        """Without a socket that systemd keeps open, a client that reconnects at once may meet the old bridge, and lose a second connection."""
        assert self.count_losses() == self.n_expected_losses
        before = {client: len(client.lost) for client in self.workers}
        self.bridge.stop()
        # A client can still read one burst of replies from the old bridge. Any further reply comes from the new one.
        served = {client: client.requests + Client.DEPTH for client in self.workers}
        use(self.bridge, programs)
        self.bridge.start()
        wait_for(lambda: self.check() or all(len(client.lost) > before[client] and client.requests > served[client] for client in self.workers),
                 "all clients to have moved")
        self.n_expected_losses = self.count_losses()

    def check_history(self, env):
        """Checks that the history is linearizable, after the load has ended."""
        assert self.count_losses() == self.n_expected_losses
        env.note(f"{self.history.check(env)}; longest burst {max(client.longest for client in self.workers):.2f} s")
