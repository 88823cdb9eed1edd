"""Clients with one interface for the line protocol, Redis and HTTP, so that a test can check a promise through each of them."""

import urllib.parse

import resp
from gateway import operation, value_of
from kvclient import Connection


class Rejected(Exception):
    """The reply was an error, whose text is the argument."""


class Line(Connection):
    def call(self, *words):
        reply = self.ask(*words)
        if reply[0] == b"ERR":
            raise Rejected(b" ".join(reply).decode())
        return reply

    def get(self, key):
        reply = self.call("get", key)
        return reply[2] if reply[0] == b"VALUE" else None

    def put(self, key, value):
        self.call("put", key, value)

    def delete(self, key):
        self.call("delete", key)

    def revision(self, key):
        return int(self.call("get", key)[1])

    def put_fenced(self, lock, token, keys):
        """Writes the keys in one transaction if the lock has this revision, and returns whether it had."""
        return self.call("txn", "if", lock, token, *(word for key in keys for word in ("put", key, "fenced")))[0] == b"OK"

    def hold(self, key, value, ttl_s=None):
        """Returns the token, or None if the key is taken."""
        reply = self.call("hold", *(["-t", ttl_s] if ttl_s else []), key, value)
        return int(reply[1]) if reply[0] == b"OK" else None

    def expect_lost(self):
        assert self.receive()[:2] == [b"ERR", b"lost"]
        assert self.receive_line() is None


class Redis(resp.Connection):
    def call(self, *words):
        reply = self.ask(*words)
        assert not self.closed, reply
        if reply.kind == b"-":
            raise Rejected(reply.content.decode())
        return reply.content

    def send_commands(self, commands):
        self.send(b"".join(resp.encode([str(word).encode() for word in words]) for words in commands))

    def pipeline(self, *commands):
        """Sends the commands at once, and returns their parsed replies."""
        self.send_commands(commands)
        return [resp.parse(self.receive()) for _ in commands]

    def get(self, key):
        return self.call("GET", key)

    def put(self, key, value):
        self.call("SET", key, value)

    def delete(self, key):
        self.call("DEL", key)

    def put_fenced(self, lock, token, keys):
        self.call("MULTI")
        self.call("RAFT.HELD", lock, token)
        for key in keys:
            self.put(key, "fenced")
        reply = self.ask("EXEC")
        assert reply.is_list() or reply.content.startswith(b"LOST"), reply
        return reply.is_list()

    def hold(self, key, value, ttl_s=None):
        acquired, token, *_ = self.call("RAFT.HOLD", key, value, *(["EX", ttl_s] if ttl_s else []))
        return token.number() if acquired.number() else None

    def expect_lost(self):
        assert self.receive().startswith(b"-LOST")
        assert self.receive() == resp.CLOSED


class Http:
    def __init__(self, gateway):
        self.gateway = gateway

    def call(self, method, key, body=None):
        reply = self.gateway.request(method, f"/v1/kv/{urllib.parse.quote(key)}", body)
        if reply.status not in (200, 404):
            raise Rejected(f"{reply.status} {reply.body.decode()}")
        return reply

    def get(self, key):
        reply = self.call("GET", key)
        return value_of(reply.json()[0]) if reply.status == 200 else None

    def put(self, key, value):
        assert self.call("PUT", key, value).json()

    def delete(self, key):
        assert self.call("DELETE", key).json()

    def put_fenced(self, lock, token, keys):
        reply = self.gateway.txn(*(operation("set", key, b"fenced") for key in keys), operation("check-index", lock, Index=token))
        return not reply.json()["Errors"]
