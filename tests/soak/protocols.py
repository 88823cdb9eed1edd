"""Clients of the line protocol and of the Redis protocol with the same methods, so that each workload runs over both."""

import select

import kvclient
import resp

# The bridge promises a reply within two request timeouts, and no fault pauses it for long. Silence for this long is a hang.
REPLY_TIMEOUT_S = 60


class Failed(Exception):
    """A request failed in a way that the manual allows during a fault."""


class Rejected(Failed):
    """Nothing was written."""


class LeaseEnded(Rejected):
    """A request named a lease or a session that no longer exists."""


class Unknown(Failed):
    """The write may have been executed, or may be executed later."""


class Disconnected(Unknown):
    """The connection has ended, and so have its locks and its watch."""


class Compacted(Failed):
    """The watch must start again with a listing."""


class OverQuota(AssertionError):
    """No fault excuses this reply, so it fails the test unless the client expects it."""


ERRORS = {
    b"no_quorum": Rejected, b"busy": Rejected, b"unknown": Unknown, b"lost": Disconnected, b"compacted": Compacted, b"no_lease": LeaseEnded,
    b"NOMAJORITY": Rejected, b"OVERLOADED": Rejected, b"UNKNOWN": Unknown, b"LOST": Disconnected, b"COMPACTED": Compacted,
    b"quota": OverQuota,
}


def error_for(code, text):
    """Returns the exception for an error reply. Codes that no fault excuses, such as `internal`, fail the test."""
    message = (code + b" " + text).decode(errors="replace")
    return ERRORS[code](message) if code in ERRORS else AssertionError(f"unexpected error reply: {message}")


def is_readable(connection, seconds):
    """This uses poll, because the test has more descriptors than select can handle."""
    poll = select.poll()
    poll.register(connection, select.POLLIN)
    return bool(poll.poll(seconds * 1000))


class Client:
    """Connects on first use, and again after the connection has ended."""

    value_sizes = 1, 1 << 20

    def __init__(self, path):
        self.path, self.connection = path, None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        if self.connection is not None:
            self.connection.close()
            self.connection = None

    def is_silent(self, seconds=0):
        """Returns True if nothing is unread and nothing arrives within this time, not even the end of the connection."""
        return not self.connection.buffer and not is_readable(self.connection.socket, seconds)

    def send(self, *words):
        self.send_data(self.encode(words))

    def send_data(self, data):
        try:
            self.connection = self.connection or self.connect()
        except (FileNotFoundError, ConnectionError) as error:
            raise Rejected(f"cannot connect: {error}") from error
        try:
            self.connection.send(data)
        except ConnectionError as error:
            self.close()
            raise Disconnected(str(error)) from error

    def receive(self, timeout=REPLY_TIMEOUT_S):
        try:
            return self.decode(timeout)
        except Disconnected:
            self.close()
            raise

    def ask(self, *words, timeout=REPLY_TIMEOUT_S):
        self.send(*words)
        return self.receive(timeout)


class LineClient(Client):
    name = "line"

    def connect(self):
        return kvclient.Connection(self.path, REPLY_TIMEOUT_S)

    def encode(self, words):
        return kvclient.join(*words)

    def decode(self, timeout):
        try:
            line = self.connection.receive_line(timeout)
        except (ConnectionError, kvclient.ProtocolError) as error:  # A killed bridge can leave half a line.
            raise Disconnected(str(error)) from error
        if line is None:
            raise Disconnected("the connection was closed")
        words = kvclient.split_reply(line)
        if words[0] == b"ERR":
            raise error_for(words[1], b" ".join(words[2:]))
        return words

    def expect(self, kinds, *words, timeout=REPLY_TIMEOUT_S):
        reply = self.ask(*words, timeout=timeout)
        assert reply[0].decode() in kinds.split(), f"{words[0]} got the reply {reply!r:.200}"
        return reply

    def put(self, key, value):
        """Returns the revision, or None if the protocol does not report it."""
        return int(self.expect("OK", "put", key, value)[1])

    def get(self, key, timeout=REPLY_TIMEOUT_S):
        """Returns (value, revision). The value is None if the key does not exist."""
        reply = self.expect("VALUE NOT_FOUND", "get", key, timeout=timeout)
        return (reply[2], int(reply[1])) if reply[0] == b"VALUE" else (None, None)

    def cas(self, key, revision, value):
        """Returns the outcome in the words of the history."""
        return [word.decode().lower() for word in self.expect("OK MISMATCH", "cas", key, revision, value)]

    def delete(self, key):
        return [word.decode().lower() for word in self.expect("OK NOT_FOUND", "delete", key)]

    def hold(self, key, value, wait_ms):
        """Returns the fencing token, or None if another client holds the lock."""
        reply = self.expect("OK HELD", "hold", "-w", f"{wait_ms}ms", key, value)
        return int(reply[1]) if reply[0] == b"OK" else None

    def release(self, key):
        self.expect("OK HELD NOT_FOUND", "release", key)

    def watch(self, prefix, after):
        """Starts a watch after a revision, or with a listing of the present keys if `after` is None."""
        self.send("watch", *(["-i", prefix] if after is None else [prefix, after]))

    def next_change(self):
        """Returns the kind in lowercase, the revision, and the key and value where they apply."""
        kind, revision, *rest = self.receive()
        if kind == b"OK":
            raise Disconnected("the bridge is stopping")
        return kind.lower(), int(revision), *rest

    def scan(self, prefix):
        """Returns {key: (value, revision)}."""
        found, after = {}, []
        while True:
            reply = self.ask("scan", *after, prefix)
            while reply[0] == b"KEY":
                found[reply[2]] = reply[3], int(reply[1])
                reply = self.receive()
            if reply[0] == b"OK":
                return found
            after = ["-a", reply[2]]


class RedisClient(Client):
    name = "redis"

    def connect(self):
        return resp.Connection(self.path, REPLY_TIMEOUT_S)

    def encode(self, words):
        return resp.encode([word if isinstance(word, bytes) else str(word).encode() for word in words])

    def decode(self, timeout):
        self.connection.timeout = timeout
        data = self.connection.receive()
        self.connection.timeout = REPLY_TIMEOUT_S
        if data == resp.SILENT:
            raise TimeoutError(f"no reply in {timeout} s")
        if self.connection.closed:  # A killed bridge can leave half a reply.
            raise Disconnected("the connection was closed")
        reply = resp.parse(data)
        if reply.kind == b"-":
            code, _, text = reply.content.partition(b" ")
            raise error_for(code, text)
        return reply.content

    def put(self, key, value):
        reply = self.ask("SET", key, value)
        assert reply == b"OK", f"SET got the reply {reply!r:.200}"

    def get(self, key, timeout=REPLY_TIMEOUT_S):
        return self.ask("GET", key, timeout=timeout), None

    def hold(self, key, value, wait_ms):
        acquired, token, *_ = self.ask("RAFT.HOLD", key, value, "WAIT", wait_ms)
        return token.number() if acquired.number() == 1 else None

    def release(self, key):
        self.ask("RAFT.RELEASE", key)

    def watch(self, prefix, after):
        self.send("RAFT.WATCH", prefix, *(["LIST"] if after is None else ["AFTER", after]))

    def next_change(self):
        _, kind, revision, *rest = self.receive()
        return kind.content, revision.number(), *(item.content for item in rest)


PROTOCOLS = (LineClient, RedisClient)
