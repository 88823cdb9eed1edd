"""Clients that read and write a few shared keys, and record a history for raft-linearizability."""

import hashlib
import math
import random

from protocols import Failed, Rejected

VALUE_MAX = 1 << 20
SMALL_VALUE_MAX = 200
SMALL_KEYS = [b"registers/small/%d" % k for k in range(6)]
LARGE_KEYS = [b"registers/large/%d" % k for k in range(3)]
FILLER = random.Random(0).randbytes(VALUE_MAX // 2).hex().encode()


def make_value(rng, size):
    """Returns a value that begins with random bytes of any kind. The rest needs no quoting, which would be slow in Python."""
    head = rng.randbytes(size) if size <= SMALL_VALUE_MAX else rng.randbytes(16).hex().encode()
    return head + FILLER[: size - len(head)]


def any_size(rng, low, high):
    """Returns a size within the limits. Each order of magnitude is equally likely, and both limits are frequent."""
    return rng.choices([low, high, round(math.exp(rng.uniform(math.log(low), math.log(high))))], [1, 2, 9])[0]


def digest(value):
    """Returns what stands for a value in the history."""
    return f"{len(value)}:{hashlib.sha1(value).hexdigest()[:16]}"


class RegisterClient:
    def __init__(self, history, rng):
        self.history, self.rng = history, rng
        self.recorder = history.connection()

    def small_operation(self, client):
        key = self.rng.choice(SMALL_KEYS)
        value = make_value(self.rng, self.rng.randint(client.value_sizes[0], SMALL_VALUE_MAX))
        # Deletes are rare, because each one with an unknown outcome multiplies the orders that the checker must try.
        weights = [45, 35, 18 * hasattr(client, "cas"), 2 * hasattr(client, "delete")]
        self.rng.choices([self.get, self.put, self.cas, self.delete], weights)[0](client, key, value)

    def small_read(self, client):
        """A client that only reads is never blocked by a write, so it would see a deposed leader's stale values."""
        self.get(client, self.rng.choice(SMALL_KEYS), None)

    def large_operation(self, client):
        self.rng.choice([self.get, self.put])(client, self.rng.choice(LARGE_KEYS), make_value(self.rng, any_size(self.rng, *client.value_sizes)))

    def record(self, call, perform):
        """Runs one operation. `perform` returns the outcome in the history's words, with None for a revision that is not known."""
        self.history.note(self.recorder.next, "call", *call)
        try:
            outcome = [word for word in perform() if word is not None]
        except Failed as error:
            self.history.note(self.recorder.next, "return", "failed" if isinstance(error, Rejected) or call[0] == "get" else "unknown")
            raise
        except BaseException:
            self.history.note(self.recorder.next, "return", "unknown")
            raise
        self.history.note(self.recorder.next, "return", *outcome)
        return outcome

    def get(self, client, key, _value):
        def perform():
            value, revision = client.get(key)
            return ["not_found"] if value is None else ["value", digest(value), revision]

        return self.record(["get", key], perform)

    def put(self, client, key, value):
        self.record(["put", key, digest(value)], lambda: ["ok", client.put(key, value)])

    def cas(self, client, key, value):
        found = self.get(client, key, None)
        revision = found[2] if found[0] == "value" else 0
        self.record(["cas", key, "revision", revision, digest(value)], lambda: client.cas(key, revision, value))

    def delete(self, client, key, _value):
        self.record(["delete", key], lambda: client.delete(key))
