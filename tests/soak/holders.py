"""The three ways to hold a lock, with the same methods.

acquire(key, value) returns whether it got the lock. renew() extends the time for which the holder may rely on the lock to `trust_s`, and
returns the key's value; it raises LeaseEnded if that is too late. release(explicitly) ends the connection, lease or session, and first
unlocks the key if `explicitly` is set. It also cleans up after a failed acquire. `token` is the fencing token."""

import json

from protocols import Disconnected, LeaseEnded

MARGIN_S = 1  # The manual tells a holder to stop this long before its lease ends.


class Holder:
    """`prefix` is what a key needs on this client's socket to be one of the application's keys."""

    def __init__(self, name, client, prefix, rng):
        self.name, self.client, self.prefix, self.rng = name, client, prefix, rng
        self.key = self.token = None

    def was_told(self):
        """Returns True if the holder knows without a request that its lock has ended."""
        return False


class Hold(Holder):
    kind = "hold"
    trust_s = 5  # The manual lets a holder work until it has not found its key for this long.

    def acquire(self, key, value):
        self.key = self.prefix + key
        self.token = self.client.hold(self.key, value, self.rng.choice([1, 1, 1, 1000]))  # If all waited, no other kind would get a turn.
        return self.token is not None

    def renew(self):
        try:
            return self.client.get(self.key, timeout=self.trust_s)[0]
        except (Disconnected, TimeoutError) as error:
            raise LeaseEnded(str(error)) from error

    def was_told(self):
        return self.client.connection is None or not self.client.is_silent()

    def release(self, explicitly):
        with self.client:  # After an unknown outcome, only closing is certain to release the lock.
            if explicitly and not self.was_told():
                self.client.release(self.key)


class Lease(Holder):
    kind = "lease"

    def __init__(self, name, client, prefix, rng, ttls_s=(2, 3, 5)):
        super().__init__(name, client, prefix, rng)
        self.ttls_s = ttls_s
        self.lease = self.trust_s = None

    def acquire(self, key, value):
        ttl_s = self.rng.choice(self.ttls_s)
        self.key, self.lease, self.trust_s = self.prefix + key, f"{self.prefix}leases/{value}", ttl_s - MARGIN_S
        self.client.expect("OK", "lease", "grant", self.lease, ttl_s)
        reply = self.client.expect("OK HELD", "lease", "lock", self.lease, self.key, value)
        self.token = int(reply[1])
        return reply[0] == b"OK"

    def renew(self):
        if self.client.expect("TTL NOT_FOUND", "lease", "renew", self.lease)[0] == b"NOT_FOUND":
            raise LeaseEnded("the lease is not found")
        return self.client.get(self.key)[0]

    def release(self, explicitly):
        if explicitly:
            self.client.expect("OK MISMATCH", "txn", "owned", self.key, self.lease, "delete", self.key)
        self.client.expect("OK NOT_FOUND", "lease", "revoke", self.lease)


class Session(Holder):
    kind = "session"
    ttl_s = 10
    trust_s = 2 * ttl_s - MARGIN_S  # A session lasts for twice its TTL, and Patroni relies on that.
    session = None

    def acquire(self, key, value):
        self.key, self.session, self.token = self.prefix + key, None, None
        settings = {"TTL": f"{self.ttl_s}s", "LockDelay": self.rng.choice(["0s", "500ms"]), "Behavior": self.rng.choice(["release", "delete"])}
        self.session = self.client.ask("PUT", "session/create", json.dumps(settings))["ID"]
        return self.client.ask("PUT", f"kv/{self.key}?acquire={self.session}", value)

    def renew(self):
        if not self.client.ask("PUT", f"session/renew/{self.session}"):
            raise LeaseEnded("the session is not found")
        value, self.token = self.client.get(self.key.encode())
        return value

    def release(self, explicitly):
        if explicitly:
            self.client.ask("PUT", f"kv/{self.key}?release={self.session}")
        if self.session is not None:
            self.client.ask("PUT", f"session/destroy/{self.session}")
