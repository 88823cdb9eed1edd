"""What clients asked and were told, recorded while it happens, and judged by raft-linearizability afterwards.

What this must not know: sockets, members. The format of the file is in tests/linearizability/README.md.
"""

import os
import re
import subprocess
import threading
import time

from kvclient import join, split

CHECK_TIMEOUT_S = 120
# A client is one request at a time; a connection with many under way is many clients.
CLIENTS_PER_CONNECTION = 10000
# Answers that promise that nothing was written and nothing will be.
WITHOUT_EFFECT = {b"bad_request", b"unknown_command", b"too_big", b"no_quorum", b"busy", b"disk_full"}


# The clock of a new leader may be behind by a pause: a key can be gone so much earlier than its client thinks.
TTL_TOLERANCE_NS = 1_000_000_000


def _ttl(word):
    """A deadline as the line protocol writes it in milliseconds, in the file's time."""
    assert word.endswith(b"ms"), f"only milliseconds can be recorded: {word!r}"
    return max(0, int(word[:-2]) * 1_000_000 - TTL_TOLERANCE_NS)


def _steps(words):
    """Steps, or a single put, with their deadlines in the file's time."""
    return [_ttl(word) if k > 0 and words[k - 1] == b"-t" else word for k, word in enumerate(words)]


def _range(words):
    """A scan or count without the options that do not change what it must see; None for a stale one."""
    name, *words = words
    after = []
    while words[0] in (b"-s", b"-k", b"-a"):
        if words[0] == b"-s":
            return None
        after = words[:2] if words[0] == b"-a" else after
        words = words[2 if words[0] == b"-a" else 1 :]
    return [name.decode(), *after, words[0]]


def _long_call(words):
    """The same as _call for requests of several keys, and for deadlines."""
    name = words[0]
    if name == b"txn" or name == b"put" and len(words) == 5:
        return [name.decode(), *_steps(words[1:])]
    if name in (b"scan", b"count"):
        return _range(words)
    if name == b"expire":
        return ["expire", words[1], "never" if words[2] == b"never" else _ttl(words[2])]
    return ["ttl", words[1]] if name == b"ttl" else None


def _call(words):
    """The call as words of the file, or None for what is no operation on a key."""
    name = words[0]
    if name == b"get" and len(words) == 3:
        return ["get-stale", words[2]]
    if name in (b"get", b"delete") and len(words) == 2 or name == b"put" and len(words) == 3:
        return [name.decode(), *words[1:]]
    if name == b"cas" and len(words) == 4:
        return ["cas", words[1], "revision", int(words[2]), words[3]]
    return _long_call(words)


def _outcome(name, reply):
    if reply[0] == b"OK":
        return ["ok", int(reply[1])]
    if reply[0] == b"VALUE":
        return ["value", reply[2], int(reply[1])]
    if reply[0] == b"NOT_FOUND":
        return ["not_found"]
    if reply[0] == b"MISMATCH":
        return ["mismatch", int(reply[1])]
    assert reply[0] == b"ERR", f"not a reply: {reply!r:.300}"
    return ["failed" if name.startswith("get") or reply[1] in WITHOUT_EFFECT else "unknown"]


def _long_outcome(name, replies):
    """The outcome of a request whose answer has several lines."""
    *items, last = replies
    if last[0] == b"COUNT":
        return ["count", int(last[1]), int(last[2])]
    if last[0] == b"TTL":
        return ["ttl", int(last[1]), "never" if last[2] == b"never" else (int(last[2]) + 1) * 1_000_000]
    if last[0] == b"MISMATCH" and name == "txn":
        return ["mismatch", int(last[1]), last[2]]
    if last[0] in (b"OK", b"MORE") and name == "scan":
        has_values = all(len(item) == 4 for item in items)
        words = [word for item in items for word in (int(item[1]), *item[2:])]
        more, page = last[0] == b"MORE", "page" if has_values else "keys"
        return [("more" if has_values else "more-keys") if more else page, int(last[1]), *words]
    if last[0] == b"OK" and name == "txn":
        words = [word for item in items for word in (["value", int(item[1]), item[3]] if item[1] != b"0" else ["none"])]
        return ["ok", int(last[1]), *words]
    return _outcome("get" if name in ("scan", "count", "ttl") else name, last)


class History:
    """The events of all connections in one order: a call is noted before it is sent, a return after it was received."""

    def __init__(self):
        self.lock = threading.Lock()
        self.lines = []
        self.n_connections = 0

    def connection(self):
        with self.lock:
            self.n_connections += 1
            return Recorder(self, self.n_connections * CLIENTS_PER_CONNECTION)

    def note(self, client, *words):
        with self.lock:
            self.lines.append(join(time.monotonic_ns(), client, *words))

    def write(self, path):
        with self.lock, open(path, "wb") as file:
            file.writelines(self.lines)

    def check(self, env):
        """Fails with the checker's explanation, keeping the file; returns the figures that it printed."""
        path = os.path.join(os.path.abspath(env.bin), f"history-{os.getpid()}-{time.monotonic_ns()}.txt")
        self.write(path)
        result = subprocess.run(
            [os.path.join(env.bin, "raft-linearizability"), path],
            capture_output=True,
            timeout=CHECK_TIMEOUT_S,
            check=False,
        )
        text = result.stdout.decode(errors="replace") + result.stderr.decode(errors="replace")
        assert result.returncode == 0, f"raft-linearizability: {result.returncode}\n{text}"
        os.unlink(path)
        figures = re.search(r": (\d+ operations, \d+ of unknown fate, \d+ keys)", text)
        assert figures, f"not a verdict: {text!r}"
        return figures[1]


class Recorder:
    """One connection's side of a history. Of a request that is never answered only the call is noted."""

    def __init__(self, history, first_client):
        self.history = history
        self.free = []
        self.next = first_client

    def call(self, line):
        """Before a request line is sent. Returns what returned() needs."""
        call = _call(split(line.rstrip(b"\r\n")))
        if call is None:
            return None
        if not self.free:
            self.free.append(self.next)
            self.next += 1
        client = self.free.pop()
        self.history.note(client, "call", *call)
        return client, call[0]

    def returned(self, token, reply):
        """After the reply, as words."""
        if token is None:
            return
        client, name = token
        self.history.note(client, "return", *_outcome(name, reply))
        self.free.append(client)

    def returned_lines(self, token, replies):
        """The same after an answer of several lines."""
        if token is None:
            return
        client, name = token
        self.history.note(client, "return", *_long_outcome(name, replies))
        self.free.append(client)
