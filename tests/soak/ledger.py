"""Keys that are written once and never deleted. Every acknowledged one must stay in the store, and must reach every watcher."""

import collections
import itertools

from protocols import Compacted, Failed, Rejected

PREFIX = b"watched/"
ENTRIES = PREFIX + b"ledger/"
Entry = collections.namedtuple("Entry", "key value revision time")


class Ledger:
    def __init__(self, clock):
        self.clock = clock
        self.numbers = itertools.count()
        self.acknowledged, self.rejected = [], []

    def append(self, client):
        """Writes a new key, and returns its entry."""
        number = next(self.numbers)
        key, value = ENTRIES + b"%d" % number, b"entry-%d" % number
        try:
            revision = client.put(key, value)
        except Rejected:
            self.rejected.append(key)
            raise
        entry = Entry(key, value, revision, self.clock())
        self.acknowledged.append(entry)
        return entry

    def check_count(self, client):
        """A check that is cheap enough to follow every fault."""
        expected = len(self.acknowledged)
        found = int(client.expect("COUNT", "count", ENTRIES)[2])
        assert found >= expected, f"acknowledged writes are lost: the ledger has {found} keys, but {expected} were acknowledged"

    def check_store(self, client):
        stored = client.scan(ENTRIES)
        for entry in self.acknowledged:
            check_entry(entry, stored, "the store")
        written = [key for key in self.rejected if key in stored]
        assert not written, f"{len(written)} writes were rejected but are in the store, such as {written[0].decode()}"


def check_entry(entry, found, where):
    value, revision = found.get(entry.key, (None, None))
    assert value == entry.value and entry.revision in (None, revision), (
        f"{entry.key.decode()} was acknowledged at {entry.time:.1f} s with revision {entry.revision}, "
        f"but {where} has {found.get(entry.key, 'nothing')}")


class Watcher:
    """Follows the ledger through one bridge, and resumes after errors as the manual says. `compactions` decides whether `compacted` is allowed."""

    def __init__(self, name, client, witness, compactions):
        self.name, self.client, self.witness, self.compactions = name, client, witness, compactions
        self.seen = {}  # key -> (value, revision)
        self.position = None  # The revision of the last AT, or None while a listing is needed.
        self.previous = None  # The revision of the last line on this connection, or None during a listing.
        self.n_checked = 0

    def poll(self):
        """Handles one message, if it comes soon."""
        try:
            if self.client.connection is None:
                self.client.watch(PREFIX, self.position)
                self.previous = self.position
            if not self.client.is_silent(0.2):
                self.handle(*self.client.next_change())
        except Failed as error:
            self.client.close()
            if isinstance(error, Compacted):
                self.compactions.record(self.name, self.witness, self.position, str(error))
                self.position = None
            raise

    def handle(self, kind, revision, key=None, value=None):
        assert kind in (b"put", b"at"), f"{self.name} got {kind.decode()} for {key}, but watched keys are never deleted"
        if self.previous is not None:
            in_order = revision >= self.previous if kind == b"at" else revision > self.previous
            assert in_order, f"{self.name} got {kind.decode()} {revision} after revision {self.previous}"
            self.previous = revision
        if kind == b"at":
            self.position = self.previous = revision
        elif key.startswith(ENTRIES):
            self.seen[key] = value, revision

    def has_reached(self, revision):
        return (self.position or 0) >= revision

    def check(self, entries):
        """Checks entries that were acknowledged before a write whose revision this watcher has reached."""
        for entry in entries[self.n_checked :]:
            check_entry(entry, self.seen, self.name)
        self.n_checked = len(entries)
