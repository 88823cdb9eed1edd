"""Serves many connections that mostly wait, in one thread and with one selector."""

import contextlib
import selectors
import socket
import time

import kvclient
import resp

TICK_S = 0.25


class Stream:
    """A connection that the observer opens, and opens again after it has ended. A subclass sends requests and handles the replies."""

    def __init__(self, name, path):
        self.name, self.path = name, path
        self.selector = self.socket = None
        self.buffer = b""
        self.retry_at = 0

    def may_connect(self):
        return True

    def on_connect(self):
        raise NotImplementedError

    def take_reply(self):
        """Removes the first reply from the buffer and returns it, or returns None if it is not complete."""
        raise NotImplementedError

    def on_reply(self, reply):
        raise NotImplementedError

    def on_hangup(self):
        """The other side has closed the connection."""

    def tick(self):
        """The observer calls this regularly, after it has handled the replies that have arrived."""

    def connect(self):
        connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        try:
            connection.connect(self.path)
        except (FileNotFoundError, ConnectionError, BlockingIOError):  # The last one means that the listener's backlog is full.
            connection.close()
            return
        self.socket, self.buffer = connection, b""
        self.selector.register(connection, selectors.EVENT_READ, self)
        self.on_connect()

    def close(self, pause_s=0):
        if self.socket is not None:
            self.selector.unregister(self.socket)
            self.socket.close()
        self.socket, self.retry_at = None, time.monotonic() + pause_s

    def send(self, data):
        """A stream has only a few short requests in flight, so they always fit into the socket's buffer."""
        with contextlib.suppress(ConnectionError):  # The next read reports the end of the connection.
            self.socket.sendall(data)

    def read(self):
        try:
            data = self.socket.recv(1 << 16)
        except ConnectionError:
            data = b""
        self.buffer += data
        while self.socket is not None and (reply := self.take_reply()) is not None:
            self.on_reply(reply)
        if not data and self.socket is not None:
            self.close()
            self.on_hangup()


class LineStream(Stream):
    """A reply is a list of words."""

    def ask(self, *words):
        self.send(kvclient.join(*words))

    def take_reply(self):
        line, end, rest = self.buffer.partition(b"\n")
        if not end:
            return None
        self.buffer = rest
        return kvclient.split_reply(line)


class RedisStream(Stream):
    """A reply is a resp.Tree."""

    def ask(self, *words):
        self.send(resp.encode([word.encode() for word in words]))

    def take_reply(self):
        try:
            end = resp.reply_end(self.buffer)
        except resp.Incomplete:
            return None
        data, self.buffer = self.buffer[:end], self.buffer[end:]
        return resp.parse(data)


class HttpStream(Stream):
    """A reply is its status, its headers with names in lowercase, and its body."""

    def ask(self, target):
        self.send(f"GET /v1/{target} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())

    def take_reply(self):
        head, end, rest = self.buffer.partition(b"\r\n\r\n")
        if not end:
            return None
        first, *lines = head.decode().split("\r\n")
        headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
        size = int(headers["content-length"])
        if len(rest) < size:
            return None
        self.buffer = rest[size:]
        return int(first.split()[1]), headers, rest[:size]


def observe(streams, stopping, on_tick):
    """Serves the streams until the event `stopping` is set."""
    with selectors.DefaultSelector() as selector:
        for stream in streams:
            stream.selector = selector
        tick_at = 0
        while not stopping.is_set():
            for key, _ in selector.select(max(0, tick_at - time.monotonic())):
                key.data.read()
            if (now := time.monotonic()) < tick_at:
                continue
            tick_at = now + TICK_S
            for stream in streams:
                if stream.socket is None and now >= stream.retry_at and stream.may_connect():
                    stream.connect()
                stream.tick()
            on_tick()
        for stream in streams:
            stream.close()
