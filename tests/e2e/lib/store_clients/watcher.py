"""A client of the line protocol that watches keys."""

from deadline import DEADLINE_S
from kvclient import Connection, join


class Watcher:
    """A connection that watches keys, and the lines that it has received."""

    def __init__(self, path, *words, timeout=DEADLINE_S):
        self.connection = Connection(path, timeout=timeout)
        self.ask(*words)
        self.at = 0

    def ask(self, *words):
        self.connection.send(join(*words))

    def line(self, timeout=None):
        words = self.connection.receive(timeout)
        if words[0] == b"AT":
            self.at = int(words[1])
        return words

    def changes(self, n):
        """Returns the next changes, without the AT lines between them."""
        lines = []
        while len(lines) < n:
            words = self.line()
            assert words[0] in (b"PUT", b"DELETE", b"EXPIRE", b"AT"), f"{words}"
            if words[0] != b"AT":
                lines.append(words)
        return lines

    def texts(self, n):
        """Returns the next changes as text, without revisions."""
        return [b" ".join([words[0], *words[2:]]).decode() for words in self.changes(n)]

    def wait_at(self, revision=0):
        """Reads up to the next AT line with at least this revision, and returns the other lines."""
        lines = []
        while True:
            words = self.line()
            if words[0] == b"AT" and self.at >= revision:
                return lines
            if words[0] != b"AT":
                lines.append(words)

    def __enter__(self):
        return self

    def __exit__(self, *_error):
        self.connection.close()
