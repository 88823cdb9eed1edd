"""A neighbour that writes as fast as the cluster lets it. Its requests are encoded in advance, so that Python is not the limit."""

import itertools
import threading

from kvclient import Connection

PREFIX = b"bulk/"
BATCH = b"########"  # In a load, this stands for the number of the batch, which makes its keys new.
CONNECTIONS = 8
CHANGES = 1000  # Each connection has one batch with this many changes in flight.


def puts(key_size=20, value_size=5, options=b"", is_new=False, count=CHANGES, prefix=PREFIX):
    names = (b"%s%s%04d" % (prefix, BATCH if is_new else b"", k) for k in range(count))
    return [b"put %s %s %s" % (options, name.ljust(key_size, b"k"), b"v" * value_size) for name in names]


def pipelined(requests):
    return b"\n".join(requests) + b"\n"


def transactions(operations, size=500):
    return pipelined(b"txn " + b" ".join(operations[k:k + size]) for k in range(0, len(operations), size))


class FullSpeed:
    """Repeats a batch of requests during a `with` block, or `n_batches` times. Each request must have a reply of one line."""

    def __init__(self, path, batch, n_batches=None):
        self.path, self.batch = path, batch
        self.numbers = itertools.count() if n_batches is None else iter(range(n_batches))
        self.acknowledged = [0] * CONNECTIONS
        self.errors = []
        self.ends = threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(k,), daemon=True) for k in range(CONNECTIONS)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.ends.set()
        self.join()

    def join(self):
        for thread in self.threads:
            thread.join()

    def n_batches(self):
        return sum(self.acknowledged)

    def run(self, slot):
        n_requests = self.batch.count(b"\n")
        try:
            with Connection(self.path, timeout=120) as client:
                while not self.ends.is_set() and (number := next(self.numbers, None)) is not None:
                    client.send(self.batch.replace(BATCH, b"%08d" % number))
                    self.receive(client, n_requests)
                    self.acknowledged[slot] += 1
        except OSError as error:
            self.errors.append(error)

    def receive(self, client, n_requests):
        replies = b""
        while replies.count(b"\n") < n_requests:
            if not (data := client.socket.recv(1 << 18)):
                raise ConnectionError("the bridge has closed the neighbour's connection")
            replies += data
        if b"ERR" in replies:
            self.errors.append(replies[replies.index(b"ERR"):].splitlines()[0])
