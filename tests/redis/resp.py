"""A minimal client for the Redis protocol. It encodes requests, splits a stream into replies, and parses a reply into a tree."""

import contextlib
import socket
import time

CLOSED = b"(connection closed)\r\n"
SILENT = b"(no reply)\r\n"
# Maps the type byte of an aggregate reply to the items per element. A map (%) has two: a key and a value.
COUNTED = {b"*": 1, b"~": 1, b">": 1, b"%": 2}


def encode(words):
    """Encodes a request as an array of bulk strings, as client libraries do."""
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


class Incomplete(Exception):
    """Raised when the data end in the middle of a reply."""


def reply_end(data, start=0):
    """Returns the offset just after the reply that begins at `start`."""
    left, position = 1, start
    while left:
        line_end = data.find(b"\r\n", position)
        if line_end < 0:
            raise Incomplete
        kind, rest = data[position : position + 1], data[position + 1 : line_end]
        position = line_end + 2
        left -= 1
        if kind in b"$=!" and rest != b"-1":
            position += int(rest) + 2
            if position > len(data):
                raise Incomplete
        elif kind in COUNTED and rest != b"-1":
            left += int(rest) * COUNTED[kind]
    return position


class Tree:
    """A parsed reply. `kind` is its type byte, and `content` is its bytes or its list of items."""

    def __init__(self, kind, content):
        self.kind = kind
        self.content = content

    def __eq__(self, other):
        return isinstance(other, Tree) and (self.kind, self.content) == (other.kind, other.content)

    def __repr__(self):
        return f"{self.kind.decode()}{self.content!r}"

    def is_list(self):
        return isinstance(self.content, list)

    def number(self):
        """Returns the value of an integer reply or a numeric string, or None for any other reply."""
        try:
            return int(self.content) if not self.is_list() and self.content is not None else None
        except ValueError:
            return None


def parse(data):
    """Parses a complete reply into a Tree."""
    tree, _ = parse_at(data, 0)
    return tree


def parse_at(data, position):
    line_end = data.index(b"\r\n", position)
    kind, rest = data[position : position + 1], data[position + 1 : line_end]
    position = line_end + 2
    if kind in b"$=!*~>%" and rest == b"-1":
        return Tree(kind, None), position
    if kind in b"$=!":
        size = int(rest)
        return Tree(kind, data[position : position + size]), position + size + 2
    if kind in COUNTED:
        items = []
        for _ in range(int(rest) * COUNTED[kind]):
            item, position = parse_at(data, position)
            items.append(item)
        return Tree(kind, items), position
    return Tree(kind, rest), position


class Connection:
    """A connection that returns each reply as raw bytes. After the server has closed it, receive() keeps returning CLOSED."""

    def __init__(self, address, timeout=90.0, password=None):
        self.timeout = timeout
        self.buffer = b""
        self.closed = False
        if isinstance(address, tuple):
            self.socket = socket.create_connection(address, timeout)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        else:
            self.socket = socket.socket(socket.AF_UNIX)
            self.socket.connect(address)
        if password is not None:
            assert self.ask("AUTH", password).content == b"OK"

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.socket.close()

    def hang_up(self):
        """Closes the connection, and returns only after the server has done the same, and so has forgotten this client."""
        with self:
            with contextlib.suppress(OSError):  # The server may have reset the connection already.
                self.socket.shutdown(socket.SHUT_WR)
            while not self.closed:
                assert self.receive() != SILENT, "the server keeps a connection whose input has ended"

    def send(self, data):
        self.socket.settimeout(self.timeout)
        try:
            self.socket.sendall(data)
        except (BrokenPipeError, ConnectionResetError):
            pass  # Replies that the server sent before closing can still be read.

    def receive(self):
        """Returns the bytes of the next reply."""
        deadline = time.monotonic() + self.timeout
        while not self.closed:
            try:
                end = reply_end(self.buffer)
                reply, self.buffer = self.buffer[:end], self.buffer[end:]
                return reply
            except Incomplete:
                pass
            self.socket.settimeout(max(0.001, deadline - time.monotonic()))
            try:
                data = self.socket.recv(1 << 18)
            except ConnectionResetError:
                data = b""
            except TimeoutError:
                self.closed = True  # Give up the connection, because a late reply would be matched with the wrong request.
                return SILENT
            self.buffer += data
            self.closed = data == b""
        rest, self.buffer = self.buffer, b""
        return rest or CLOSED

    def ask(self, *words):
        """Sends a command, and returns its parsed reply."""
        self.send(encode([word if isinstance(word, bytes) else str(word).encode() for word in words]))
        return parse(self.receive())
