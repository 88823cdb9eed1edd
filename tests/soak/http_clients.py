"""Clients of the HTTP gateway: reads and writes with the methods of protocols.py, and a blocking query."""

import base64
import http.client
import json
import re
import socket

from protocols import REPLY_TIMEOUT_S, Disconnected, LeaseEnded, Rejected, Unknown, is_readable

FOLLOWED = b"followed"
EXCUSED_ERRORS = r"\((no_quorum|busy|unknown|lost|no_bridge)\)$"


class HttpClient:
    """Connects on first use, and again after the connection has ended."""

    name = "HTTP"
    # An identical put keeps the key's revision, which the history cannot express. Values of this size do not repeat.
    value_sizes = 16, 512 << 10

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

    def send(self, method, target, body=None):
        if self.connection is None or self.connection.sock is None:
            self.connection = http.client.HTTPConnection("localhost")
            self.connection.sock = socket.socket(socket.AF_UNIX)
            self.connection.sock.settimeout(REPLY_TIMEOUT_S)
            try:
                self.connection.sock.connect(self.path)
            except (FileNotFoundError, ConnectionError) as error:
                self.close()
                raise Rejected(f"cannot connect: {error}") from error
        try:
            self.connection.request(method, f"/v1/{target}", body)
        except ConnectionError as error:
            self.close()
            raise Disconnected(str(error)) from error

    def receive(self):
        """Returns the decoded reply, which is None for 404, and its index."""
        try:
            reply = self.connection.getresponse()
            body = reply.read()
        except (ConnectionError, http.client.HTTPException) as error:
            self.close()
            raise Disconnected(repr(error)) from error
        if body.startswith(b"invalid session"):
            raise LeaseEnded(body.decode())
        if reply.status not in (200, 404):
            message = f"{reply.status} {body.decode().strip()}"
            assert reply.status == 500 and re.search(EXCUSED_ERRORS, message), f"unexpected error reply: {message}"
            raise {"not-executed": Rejected, "unknown": Unknown}[reply.headers["X-Raft-Outcome"]](message)
        return json.loads(body) if reply.status == 200 else None, int(reply.headers.get("X-Consul-Index", 0))

    def ask(self, method, target, body=None):
        self.send(method, target, body)
        return self.receive()[0]

    def put(self, key, value):
        assert self.ask("PUT", f"kv/{key.decode()}", value) is True, f"a put of {key} did not return true"

    def get(self, key):
        found = self.ask("GET", f"kv/{key.decode()}")
        return (base64.b64decode(found[0]["Value"] or ""), found[0]["ModifyIndex"]) if found else (None, None)

    def cas(self, key, revision, value):
        return ["ok" if self.ask("PUT", f"kv/{key.decode()}?cas={revision}", value) else "mismatch"]


class Follower:
    """Follows one key with blocking queries. They wait longer than any check, so a missed change is not hidden by a timeout."""

    def __init__(self, name, client):
        self.name, self.client = name, client
        self.position = 0  # The revision of the last value that a query returned.
        self.index = 0
        self.waiting = False

    def poll(self):
        if not self.waiting:
            self.client.send("GET", f"kv/{FOLLOWED.decode()}?index={self.index}&wait=10m")
        self.waiting = not is_readable(self.client.connection.sock, 0.2)
        if not self.waiting:
            found, self.index = self.client.receive()
            revision = found[0]["ModifyIndex"] if found else 0
            assert revision >= self.position, f"{self.name} got revision {revision} after {self.position}"
            self.position = revision

    def has_reached(self, revision):
        return self.position >= revision
