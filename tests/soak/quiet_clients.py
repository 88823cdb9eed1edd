"""The clients of the quiet tenants. Each waits for the changes of changes.py in its own way, and reconnects as the manual says.

All times here are read from the clock of the client's witness, which runs only while the host has a quorum."""

import base64
import json
import re
import time

from changes import is_deleted
from http_clients import EXCUSED_ERRORS
from observer import HttpStream, LineStream, RedisStream
from protocols import Failed, error_for

SILENCE_MAX_S = 10  # The manual tells programs to take this for a lost quorum.
DELAY_MAX_S = 10
ERROR_PAUSE_S = 1
EARLY_RETURNS_MAX = 10
SUBSCRIBING_S = 2  # The bridge also confirms a subscription without a leader, and then it begins only when there is one.


class QuietClient:
    def __init__(self, name, path, witness, changes):
        super().__init__(f"{name} through {witness.name}", path)
        self.witness, self.changes = witness, changes
        self.received = 0  # This is the number of the last change that has arrived.
        self.behind = None  # While a change is missing, this holds its number and the time since which it is due.
        self.longest_delay = self.longest_silence = 0

    def may_connect(self):
        return self.witness.socket is not None

    def is_waiting(self):
        """Returns True if the client must get the next change."""
        return self.socket is not None

    def reached(self):
        """Returns the number of the change up to which the client is owed nothing."""
        return self.received

    def on_hangup(self):
        self.witness.suspect(f"{self.name} lost its connection")

    def on_error(self, error):
        if not isinstance(error, Failed):
            raise AssertionError(f"{self.name}: {error}")
        self.witness.suspect(f"{self.name} ended with '{error}'")
        self.close(ERROR_PAUSE_S)

    def tick(self):
        missing = self.reached() + 1
        if missing > self.changes.acknowledged:
            self.behind = None
            return
        if self.behind is None or self.behind[0] != missing:
            self.behind = missing, self.witness.now()
        delay = self.witness.served - self.behind[1]
        self.longest_delay = max(self.longest_delay, delay)
        assert delay < DELAY_MAX_S, f"{self.name} has not got change {missing}, although its host has had a quorum for {delay:.0f} s since then"


class Watch(QuietClient, LineStream):
    """Watches a prefix or a key, and must get every change in order.

    It begins after a revision before the first change, or with a listing if `after` is None. `on_compacted` judges `ERR compacted`."""

    def __init__(self, prefix, after, on_compacted, *arguments):
        super().__init__(f"the watch of {prefix}", *arguments)
        self.prefix, self.on_compacted = prefix, on_compacted
        self.position = after  # This is the revision of the last AT, or None while a listing is needed.
        self.received_at_position = 0
        self.heard = 0
        self.heard_in_real_time = None  # This is None once an outage has restarted the count of the silence.

    def is_waiting(self):
        return self.socket is not None and self.position is not None

    def end_silence(self):
        self.heard, self.heard_in_real_time = self.witness.now(), time.monotonic()

    def forget_silence_before_outage(self):
        """A program already distrusts its copy after a long outage, so the watch then gets the whole limit again, but only once."""
        if self.heard_in_real_time is None:
            return
        time_without_quorum = time.monotonic() - self.heard_in_real_time - (self.witness.served - self.heard)
        if time_without_quorum >= SILENCE_MAX_S:
            self.heard, self.heard_in_real_time = self.witness.served, None

    def on_connect(self):
        self.end_silence()
        self.received = self.received_at_position
        self.ask("watch", *(["-i", self.prefix] if self.position is None else [self.prefix, self.position]))

    def on_reply(self, reply):
        self.end_silence()
        if reply[0] == b"AT":
            assert int(reply[1]) >= (self.position or 0), f"{self.name} got AT {int(reply[1])} after AT {self.position}"
            self.position, self.received_at_position = int(reply[1]), self.received
        elif reply[0] == b"PUT":
            number = int(reply[3])
            assert self.position is None or number == self.received + 1, f"{self.name} got change {number} after change {self.received}"
            self.received = number
        elif reply[0] == b"OK":
            self.close()
            self.on_hangup()
        elif reply[:2] == [b"ERR", b"compacted"]:
            self.on_compacted(self.name, self.witness, self.position, reply[2].decode())
            self.position = None
            self.close()
        else:
            assert reply[0] == b"ERR", f"{self.name} got {reply}"
            self.on_error(error_for(*reply[1:]))

    def tick(self):
        super().tick()
        if self.socket is not None:
            self.forget_silence_before_outage()
            silence = self.witness.served - self.heard
            self.longest_silence = max(self.longest_silence, silence)
            assert silence < SILENCE_MAX_S, f"{self.name} has sent no line for {silence:.0f} s in which its host had a quorum"


class BlockingQuery(QuietClient, HttpStream):
    """Follows a key or a prefix. It waits longer than any check, so that a timeout does not hide a missed change."""

    def __init__(self, tenant, slot, is_prefix, *arguments):
        self.target = f"kv/{tenant}/queried/{slot}/{'?recurse&' if is_prefix else 'key?'}"
        super().__init__(f"the blocking query for {self.target[:-1]}", *arguments)
        self.slot = slot
        self.index = self.n_early_returns = 0
        self.sees_deletion = False

    def is_waiting(self):
        return self.socket is not None and self.index != 0

    def reached(self):
        """All deletions look alike, so a query that has seen one needs no reply if the key is created and deleted again."""
        started = self.changes.started
        return started - started % 2 if self.sees_deletion else self.received

    def on_connect(self):
        self.ask(f"{self.target}index={self.index}&wait=10m")

    def on_reply(self, reply):
        status, headers, body = reply
        if status not in (200, 404):
            message = f"{status} {body.decode().strip()}"
            self.on_error(Failed(message) if status == 500 and re.search(EXCUSED_ERRORS, message) else message)
            return
        before = self.received, self.sees_deletion
        values = [entry["Value"] for entry in (json.loads(body) if status == 200 else []) if entry["Key"].endswith("/key")]
        self.sees_deletion = not values
        if values:
            self.received = int(base64.b64decode(values[0]))
            assert self.received >= before[0], f"{self.name} got change {self.received} after change {before[0]}"
        else:
            assert is_deleted(self.slot, self.reached()) and self.reached() > self.received, f"{self.name} does not find its key"
        self.n_early_returns = self.n_early_returns + 1 if before == (self.received, self.sees_deletion) else 0
        if self.n_early_returns > EARLY_RETURNS_MAX:
            self.witness.suspect(f"{self.name} has returned {self.n_early_returns} times without a change")
        self.index = int(headers["x-consul-index"])
        if headers.get("connection") == "close":
            self.close()
        else:
            self.on_connect()


class Subscriber(QuietClient, RedisStream):
    """Subscribes to a channel or a pattern. The expression `numbering` finds the number of the change in the text `CHANNEL MESSAGE`.

    It skips other messages. If the expression has no group, a message stands for the newest change."""

    def __init__(self, pattern, numbering, *arguments):
        super().__init__(f"the subscriber of {pattern}", *arguments)
        self.pattern, self.numbering = pattern, re.compile(numbering)
        self.confirmed = None  # This is when the bridge confirmed the subscription.
        self.first_owed = None  # This is the first change that started after the subscription had surely begun.

    def is_waiting(self):
        return self.socket is not None and self.first_owed is not None

    def reached(self):
        return max(self.received, self.first_owed - 1) if self.is_waiting() else self.changes.started

    def on_connect(self):
        self.confirmed = self.first_owed = None
        self.ask("PSUBSCRIBE" if "*" in self.pattern else "SUBSCRIBE", self.pattern)

    def on_reply(self, reply):
        if reply.kind == b"-":
            self.on_error(error_for(*reply.content.partition(b" ")[::2]))
        elif reply.content[0].content.endswith(b"subscribe"):
            self.confirmed = self.witness.now()
        elif found := self.numbering.search(b" ".join(item.content for item in reply.content[-2:]).decode()):
            if found.groups():
                self.check_order(int(found[1]))
            self.received = max(self.received, int(found[1]) if found.groups() else self.changes.started)

    def check_order(self, number):
        assert number > self.received or number in self.changes.repeated, f"{self.name} got change {number} after change {self.received}"
        assert number <= self.reached() + 1, f"{self.name} got change {number}, but has missed change {self.reached() + 1}"

    def tick(self):
        if self.first_owed is None and self.confirmed is not None and self.witness.served >= self.confirmed + SUBSCRIBING_S:
            self.first_owed = self.changes.started + 1
        super().tick()


class LockWaiter(QuietClient, LineStream):
    """Waits for the lock that the next change frees, and releases it at once. No key is used twice, so a lost lock delays nobody."""

    def __init__(self, tenant, gate, *arguments):
        super().__init__(f"the waiter for the lock {gate}", *arguments)
        self.gate, self.awaited = gate, None
        self.changes.waiters.append((tenant, gate))

    def may_connect(self):
        """The next gate is sure to exist only while no change is in flight."""
        self.awaited = self.changes.acknowledged + 1
        return super().may_connect() and self.changes.started < self.awaited

    def reached(self):
        return self.awaited - 1 if self.is_waiting() else self.changes.started

    def on_connect(self):
        self.ask("hold", "-w", "10m", f"gates/{self.awaited}/{self.gate}", "waiter")

    def on_reply(self, reply):
        if reply[0] == b"ERR":
            self.on_error(error_for(*reply[1:]))
            return
        assert reply[0] == b"OK", f"{self.name} got {reply}"
        assert self.changes.started >= self.awaited, f"{self.name} got its lock while the key still existed"
        self.close()
