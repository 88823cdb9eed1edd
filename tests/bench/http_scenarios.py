"""The loads of http_gateway.py that wrk cannot make: a contended lock, and long lists. Both check the replies that they time."""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import random
import secrets
import statistics
import string
import threading
import time

from gateway import operation, value_of
from script import Failure

TRANSACTION_SIZE = 64
LISTS_IN_A_ROUND = 5


class Client:
    """A persistent connection to a store."""

    def __init__(self, store):
        self.store = store
        self.connection = http.client.HTTPConnection("127.0.0.1", store.port, timeout=30)

    def close(self):
        self.connection.close()

    def request(self, method, path, body=None):
        self.connection.request(method, f"/v1/{path}", body and json.dumps(body).encode(), {"X-Consul-Token": self.store.token})
        reply = self.connection.getresponse()
        if reply.status != 200:
            raise Failure(f"{self.store.name}: {method} {path} failed with {reply.status}: {reply.read(300)!r}")
        return reply.read()

    def json(self, method, path, body=None):
        return json.loads(self.request(method, path, body))


def json_value(seed, size):
    """Returns a JSON object on one line. Its fields vary, so that the processor cannot learn where the quotes are."""
    rng, fields = random.Random(seed), {}
    while len(json.dumps(fields)) < size - 48:
        name, text = ("".join(rng.choices(string.ascii_lowercase, k=rng.randint(3, 14))) for _ in range(2))
        fields[name] = rng.choice((text, text, rng.randrange(65536), True))
    fields["note"] = "x" * (size - len(json.dumps(fields | {"note": ""})))
    return json.dumps(fields).encode()


def fill(store, prefix, values):
    operations = [operation("set", f"{prefix}{k:06}", value or None) for k, value in enumerate(values)]
    with contextlib.closing(Client(store)) as client:
        for first in range(0, len(values), TRANSACTION_SIZE):
            client.request("PUT", "txn", operations[first:first + TRANSACTION_SIZE])


def list_ms(client, query, n_keys):
    """Returns the time until the last byte of a list has arrived, and the list."""
    began = time.monotonic()
    body = client.request("GET", f"kv/{query}&consistent")
    elapsed_ms, listed = (time.monotonic() - began) * 1000, json.loads(body)
    if len(listed) != n_keys:
        raise Failure(f"{client.store.name}: the list {query} does not have {n_keys} keys")
    return elapsed_ms, listed


def first_list_ms(store, folder, option, n_keys):
    with contextlib.closing(Client(store)) as client:
        return list_ms(client, f"{folder}?{option}", n_keys)[0]


def repeated_list_ms(store, folder, option, n_keys):
    """Returns the median time of a list in which one key has changed since the previous request."""
    times = []
    with contextlib.closing(Client(store)) as client:
        for _ in range(LISTS_IN_A_ROUND):
            changed, value = random.randrange(n_keys), secrets.token_hex(8)
            client.request("PUT", f"kv/{folder}{changed:06}", value)
            elapsed_ms, listed = list_ms(client, f"{folder}?{option}", n_keys)
            times.append(elapsed_ms)
            if option == "recurse" and json.loads(value_of(listed[changed])) != value:
                raise Failure(f"{store.name}: the list {folder} lacks the latest change")
    return statistics.median(times)


def handovers_per_second(store, n_clients, seconds):
    """Each client waits with blocking queries until the lock is free, acquires it, and releases it at once.

    An acquisition counts only if the previous holder was another client."""
    path, holders, start = f"kv/locks/{secrets.token_hex(4)}", [], threading.Barrier(n_clients)

    def contend(session):
        with contextlib.closing(Client(store)) as client:
            start.wait()
            index, end = 0, time.monotonic() + seconds
            while time.monotonic() < end:
                entry, = client.json("GET", f"{path}?consistent&index={index}&wait=1s")
                index = entry["ModifyIndex"]
                if not entry.get("Session") and client.json("PUT", f"{path}?acquire={session}"):
                    holders.append(session)
                    if not client.json("PUT", f"{path}?release={session}"):
                        raise Failure(f"{store.name}: a holder has lost the lock")

    with contextlib.closing(Client(store)) as client, concurrent.futures.ThreadPoolExecutor(n_clients) as pool:
        client.request("PUT", path)
        sessions = [client.json("PUT", "session/create", {"TTL": "1h"})["ID"] for _ in range(n_clients)]
        began = time.monotonic()
        list(pool.map(contend, sessions))
        elapsed = time.monotonic() - began
        for session in sessions:
            client.request("PUT", f"session/destroy/{session}")
    return sum(earlier != later for earlier, later in itertools.pairwise(holders)) / elapsed
