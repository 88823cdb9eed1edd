"""A neighbour that overwrites its own keys at a steady rate, and its loads for the rounds at full speed. Nobody watches its keys."""

import contextlib
import threading
import time

from protocols import Disconnected, Failed, RedisClient
from registers import FILLER
from store_clients.full_speed import pipelined, puts, transactions

BATCH_PAUSE_S = 0.03
FULL_SPEED_LOADS = {
    "small puts": pipelined(puts(key_size=80)),
    "transactions": transactions(puts(key_size=150)),
    "TTLs": transactions(puts(key_size=80, options=b"-t 1s", is_new=True)),
}
CACHE_PREFIX, CACHE_KEYS, CACHE_KEY_SIZE, CACHE_BATCH = b"cache/", 400_000, 200, 1000
CACHE_LIFE_S = 10  # This is usually long enough to write all keys first.


def fill_cache(path):
    """Writes keys that all expire in the same second."""
    end = int(time.time()) + CACHE_LIFE_S
    with RedisClient(path) as client:
        for first in range(0, CACHE_KEYS, CACHE_BATCH):
            keys = ((b"%s%d/" % (CACHE_PREFIX, k)).ljust(CACHE_KEY_SIZE, b"k") for k in range(first, first + CACHE_BATCH))
            client.ask("MSETEX", CACHE_BATCH, *(word for key in keys for word in (key, b"1")), "EXAT", end)


def expect_fewer(client, prefix, n_keys):
    if (count := int(client.ask("count", prefix)[2])) >= n_keys:
        raise Failed(f"{count} keys are left")


class Writer:
    """Sends the writes that are due as one batch, and waits for their replies. So it slows down if the cluster cannot keep up."""

    def __init__(self, name, per_second, value_size, n_keys, batch_max):
        self.name, self.per_second, self.n_keys, self.batch_max = name, per_second, n_keys, batch_max
        self.value = FILLER[:value_size]
        self.is_on = False
        self.lock = threading.Lock()  # The writer holds this while a batch is in flight.
        self.sent_until = 0  # The writes that were due up to this time have been sent or skipped.
        self.n_sent = self.n_acknowledged = 0

    def write(self, client):
        with self.lock:
            now = time.monotonic()
            self.sent_until = max(self.sent_until, now - self.batch_max / self.per_second)
            count = int((now - self.sent_until) * self.per_second)
            if not self.is_on or count == 0:
                return
            self.sent_until += count / self.per_second
            numbers = range(self.n_sent, self.n_sent + count)
            self.n_sent += count
            client.send_data(b"".join(b"put neighbour/%s/%d %s\n" % (self.name.encode(), k % self.n_keys, self.value) for k in numbers))
            for _ in numbers:
                try:
                    client.receive()
                    self.n_acknowledged += 1
                except Disconnected:
                    raise
                except Failed:
                    pass  # The other replies of the batch must still be read.


class Neighbour:
    def __init__(self):
        self.small = Writer("small", per_second=2000, value_size=256, n_keys=10_000, batch_max=1000)
        self.large = Writer("large", per_second=100, value_size=100_000, n_keys=50, batch_max=15)
        self.writers = self.small, self.large

    @contextlib.contextmanager
    def flooding(self):
        """The neighbour writes 10 MB a second during the block, in addition to its small values."""
        self.large.is_on = self.small.is_on
        yield
        self.large.is_on = False

    @contextlib.contextmanager
    def paused(self):
        with self.small.lock, self.large.lock:
            yield
