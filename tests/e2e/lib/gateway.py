"""raft-http on a bridge of a test cluster, and a small HTTP client for it."""

import base64
import dataclasses
import http.client
import json
import re
import secrets
import socket
import uuid

from cluster import Process, free_ports, words_ok
from deadline import DEADLINE_S

RESERVED = ".raft-http/"
SIDE_KEYS = {"feature_level_max": 6}  # With this pin, the previous release stores HTTP sessions as 0.6 did.


@dataclasses.dataclass
class Reply:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def json(self):
        assert self.status in (200, 409), self
        return json.loads(self.body)

    @property
    def index(self):
        return int(self.headers["X-Consul-Index"])


class Pending:
    """A request that has been sent, and whose reply is read later."""

    def __init__(self, connection):
        self.connection = connection

    def fileno(self):
        return self.connection.sock.fileno()

    def reply(self):
        try:
            response = self.connection.getresponse()
            return Reply(response.status, response.headers, response.read())
        finally:
            self.connection.close()


def connect_unix(path, timeout):
    connection = http.client.HTTPConnection("any.example", timeout=timeout)
    connection.sock = socket.socket(socket.AF_UNIX)
    connection.sock.connect(path)  # Only a socket without a timeout waits while the backlog is full.
    connection.sock.settimeout(timeout)
    return connection


def operation(verb, key, value=None, **fields):
    """One operation of a transaction."""
    return {"KV": {"Verb": verb, "Key": key, "Value": value and base64.b64encode(value).decode(), **fields}}


def value_of(entry):
    return base64.b64decode(entry["Value"] or "")


def reserved_keys(client):
    return [line[2].decode().removeprefix(RESERVED) for line in client.ask_lines("scan", "-k", RESERVED.encode())[:-1]]


def brief_session(client, life_ms):
    """Creates a session without a lock-delay that is shorter than the API allows, and returns its ID."""
    session = str(uuid.uuid4())
    words_ok(client.ask("lease", "grant", "-v", b"%d 0 release 0 10s node name" % life_ms, f"{RESERVED}session/{session}".encode(), f"{life_ms}ms"))
    return session


class Gateway:
    """Starts raft-http, which the cluster stops at its end. With `path`, it listens on that Unix socket and has no token. `agent` is an Agent."""

    def __init__(self, cluster, name="http", socket=None, path=None, wrapper=(), options=(), program=None, agent=None):
        self.port, self.path, self.token = free_ports(1)[0], path, secrets.token_hex(16)
        self.url = f"http://127.0.0.1:{self.port}"
        self.usual_headers = {}
        self.token_file = f"{cluster.dir}/{name}.token"
        with open(self.token_file, "w", encoding="ascii") as file:
            file.write(self.token + "\n")
        listen = ["--listen", f"unix:{path}"] if path else ["--listen", f"127.0.0.1:{self.port}", "--token-file", self.token_file]
        command = [*wrapper, program or cluster.program("raft-http"), "--socket", socket or cluster.socket, *listen, *options]
        command += ["--agent", agent.socket, "--node", agent.node] if agent else []
        self.process = Process(name, command, f"{cluster.dir}/{name}.log", lambda process: " is ready" in process.log_since_start())
        cluster.processes.append(self.process)
        self.process.start()

    def send(self, method, path, body=None, headers=None, timeout=DEADLINE_S):
        """A body that is neither bytes nor a string is sent as JSON. `headers` replace `usual_headers` and the header with the token."""
        connection = connect_unix(self.path, timeout) if self.path else http.client.HTTPConnection("127.0.0.1", self.port, timeout=timeout)
        if not isinstance(body, (bytes, str, type(None))):
            body = json.dumps(body)
        connection.request(method, path, body, {"X-Consul-Token": self.token, **self.usual_headers} if headers is None else headers)
        return Pending(connection)

    def request(self, method, path, body=None, headers=None, timeout=DEADLINE_S):
        return self.send(method, path, body, headers, timeout).reply()

    def put(self, key, value=b""):
        """Returns True or False. The key can be followed by options, here and below."""
        return self.request("PUT", f"/v1/kv/{key}", value).json()

    def delete(self, key):
        return self.request("DELETE", f"/v1/kv/{key}").json()

    def read(self, key):
        return self.request("GET", f"/v1/kv/{key}")

    def get(self, key):
        """Returns the entry, or None."""
        reply = self.read(key)
        return None if reply.status == 404 else reply.json()[0]

    def txn(self, *operations):
        return self.request("PUT", "/v1/txn", operations)

    def session(self, **fields):
        """Creates a session, and returns its ID."""
        return self.request("PUT", "/v1/session/create", {"TTL": "10m", **fields}).json()["ID"]

    def renew(self, session):
        return self.request("PUT", f"/v1/session/renew/{session}")

    def destroy(self, session):
        return self.request("PUT", f"/v1/session/destroy/{session}").json()

    def gauge(self, name):
        return int(re.search(rf"\nraftkv_http_{name} (\d+)\n", self.request("GET", "/metrics").body.decode())[1])
