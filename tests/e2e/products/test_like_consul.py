"""Sends the same seeded random requests to Consul and to raft-http, and compares the replies.

The two number their revisions and sessions differently, so these are compared by the order in which they first appear. Error texts are not
compared, except for the phrases that clients look for. RAFT_E2E_SEEDS=FIRST-LAST selects other seeds."""

import base64
import collections
import json
import os
import random
import time
import urllib.parse

from agent import Agent
from cluster import Cluster
from deadline import DEADLINE_S
from third_party.conda_programs import conda_program
from gateway import Gateway
from third_party.other_products import fetch, real_consul

REQUESTS = 250  # For each seed. They must take far less time than the lock-delay.
KEYS = ["a", "ab", "a/", "a/b", "a/b/c", "a/c", "b c", "é+%?"]
PREFIXES = ["", "a", "a/", "a/b", "none"]
VALUES = [b"", b"1", b"2", b"\x00\xff\r\n\"", "ü".encode()]
FLAGS = [0, 0, 0, 7, 3304740253564472344, (1 << 64) - 1]
UNKNOWN_SESSION = "00000000-1111-2222-3333-444444444444"

# These stand for a value that each side fills in: a revision that the key had (-1 is the latest one seen), or the n-th session.
Revision = collections.namedtuple("Revision", "key age")
Session = collections.namedtuple("Session", "number")


class Side:
    """One of the two servers, with the revisions and sessions that it has shown."""

    def __init__(self, port, token):
        self.port, self.token = port, token
        self.revisions = collections.defaultdict(list)
        self.sessions = []

    def fill_in(self, item):
        if isinstance(item, Revision):
            seen = self.revisions[item.key]
            return seen[item.age] if len(seen) >= -item.age else 1
        if isinstance(item, Session):
            return self.sessions[item.number] if item.number < len(self.sessions) else UNKNOWN_SESSION
        if isinstance(item, dict):
            return {name: self.fill_in(value) for name, value in item.items()}
        return [self.fill_in(each) for each in item] if isinstance(item, list) else item

    def send(self, method, path, query, body):
        """Returns the reply in a form that is equal on both sides."""
        path = "".join(self.fill_in(path))
        target = f"/v1/{urllib.parse.quote(path)}?{urllib.parse.urlencode(self.fill_in(query))}"
        status, text, headers = fetch(self.port, method, target, self.fill_in(body), {"X-Consul-Token": self.token})
        if status not in (200, 409):
            return status, [phrase for phrase in (b"invalid session", b"Invalid Session TTL", b"too large") if phrase in text]
        if "raw" in query:
            return status, text
        reply = json.loads(text)
        if method == "GET" and path.startswith("kv/") and not {"keys", "recurse"} & set(query):
            assert int(headers["X-Consul-Index"]) == reply[0]["ModifyIndex"], f"{target}: {headers} {reply}"
        if path == "session/create":
            self.sessions.append(reply["ID"])
        return status, self.comparable(reply)

    def comparable(self, item):
        if isinstance(item, list):
            return [self.comparable(each) for each in item]
        if not isinstance(item, dict):
            return item
        if "ID" in item:
            return {"ID": self.sessions.index(item["ID"])} | {name: item.get(name) for name in ("Name", "TTL", "Behavior", "LockDelay")}
        if "OpIndex" in item:
            return item["OpIndex"]
        if "Results" in item:
            # Consul goes on after a failed operation, and raft-http reports only the first.
            return self.comparable(item["Results"] or []), self.comparable(item["Errors"] or [])[:1]
        if "KV" in item:
            return self.comparable(item["KV"])
        seen = self.revisions[item["Key"]]
        if item["ModifyIndex"] not in seen:
            seen.append(item["ModifyIndex"])
        holder = self.sessions.index(item["Session"]) if item.get("Session") else None
        return {name: item[name] for name in ("Key", "Value", "Flags", "LockIndex")} | {"revision": seen.index(item["ModifyIndex"]), "holder": holder}


class Requests:
    """Makes random requests, as (method, parts of the path, query, body), for the keys below one prefix."""

    def __init__(self, seed):
        self.rng = random.Random(seed)
        self.root = f"seed-{seed}/"
        self.n_sessions = 0

    def next(self):
        weights = {self.get: 20, self.list: 10, self.put: 14, self.cas: 8, self.lock: 18, self.delete: 7, self.create: 4, self.use_session: 6, self.txn: 13}
        return self.rng.choices(list(weights), list(weights.values()))[0]()

    def key(self):
        return self.root + self.rng.choice(KEYS)

    def revision(self, key):
        return self.rng.choice([0, Revision(key, -1), Revision(key, -1), Revision(key, -2)])

    def session(self):
        """Returns a recent session, and sometimes one that was never created."""
        return Session(max(0, self.n_sessions - self.rng.choice([0, 1, 1, 1, 1, 2, 2, 2, 3])))

    def get(self):
        key = self.key()
        return "GET", ["kv/", key], self.rng.choice([{}, {}, {"consistent": ""}, {"raw": ""}, {"index": Revision(key, -1), "wait": "5ms"}]), None

    def list(self):
        query = self.rng.choice([{"recurse": ""}, {"recurse": "1"}, {"keys": ""}, {"keys": "", "separator": self.rng.choice(["/", "b"])}])
        return "GET", ["kv/", self.root, self.rng.choice(PREFIXES)], query, None

    def put(self, key=None, **query):
        flags = self.rng.choice(FLAGS)
        return "PUT", ["kv/", key or self.key()], query | ({"flags": flags} if flags else {}), self.rng.choice(VALUES)

    def cas(self):
        key = self.key()
        return self.put(key, cas=self.revision(key))

    def lock(self):
        return self.put(self.root + self.rng.choice(KEYS[:4]), **{self.rng.choice(["acquire", "acquire", "release"]): self.session()})

    def delete(self):
        key = self.key()
        return "DELETE", ["kv/", key], self.rng.choice([{}, {}, {"cas": self.revision(key)}, {"cas": self.revision(key)}, {"recurse": ""}]), None

    def create(self):
        if self.rng.random() < 0.1:
            return "PUT", ["session/create"], {}, {"TTL": self.rng.choice(["9s", "25h"])}
        self.n_sessions += 1
        fields = {"Name": "ü", "TTL": self.rng.choice(["600s", ""]), "Behavior": self.rng.choice(["release", "delete"]), "LockDelay": self.rng.choice(["0s", "0s", "0s", "60s"])}
        return "PUT", ["session/create"], {}, {self.rng.choice([name, name.lower()]): value for name, value in fields.items()}

    def use_session(self):
        method, action = self.rng.choice([("GET", "info"), ("PUT", "renew"), ("PUT", "destroy")])
        return method, [f"session/{action}/", self.session()], {}, None

    def txn(self):
        """Each operation has another key, because raft-http rejects a check of a key that the transaction has already written."""
        return "PUT", ["txn"], {}, [{"KV": self.operation(self.root + key)} for key in self.rng.sample(KEYS, self.rng.randint(1, 3))]

    def operation(self, key):
        # The value is new, because Consul answers an identical write in a transaction with a revision that the key does not get.
        write = {"Value": base64.b64encode(self.rng.randbytes(8)).decode(), "Flags": self.rng.choice(FLAGS)}
        check = {"Index": self.revision(key)}
        verbs = {"set": write, "cas": write | check, "get": {}, "delete": {}, "delete-cas": check, "check-index": check,
                 "check-session": {"Session": self.session()}, "get-tree": {}, "delete-tree": {}}
        verb = self.rng.choice(["set", "set", *verbs])
        return {"Verb": verb, "Key": key} | verbs[verb]


def is_allowed_difference(request, expected, found, reference):
    """If an invalid session meets a lock-delay, Consul names the delay and raft-http the session. Neither grants the lock."""
    session = request[2].get("acquire")
    return (session and (expected, found) == ((200, False), (500, [b"invalid session"]))
            and reference.send("GET", ["session/info/", session], {}, None) == (200, []))


def compare(seed, reference, gateway, statuses):
    requests, sent = Requests(seed), []
    for _ in range(REQUESTS):
        request = requests.next()
        expected, found = reference.send(*request), gateway.send(*request)
        sent.append(f"{request!r:.400} -> {expected!r:.300}")
        assert found == expected or is_allowed_difference(request, expected, found, reference), "\n".join(
            [f"seed {seed}:", *sent[-30:], f"Consul:    {expected}", f"raft-http: {found}"])
        statuses[expected[0]] += 1


SERVICE_CHANGES = 12  # For each seed.
SERVICE_READS = ["catalog/services", "catalog/nodes", "catalog/node/reference", "catalog/service/web?tag=a", "health/service/web", "health/service/db?passing",
                 "health/service/web?tag=a&tag=B", "health/checks/db", "health/node/reference", "health/state/critical", "agent/services", "agent/checks"]


def service_change(rng):
    """Returns the path below /v1/agent/ and the body of a random request that changes a service."""
    name = rng.choice(["web", "db"])
    instance, check = f"{name}/{rng.randrange(2)}", {"TTL": "1h"}
    check_id = rng.choice([f"service:{instance}", f"service:{instance}", f"service:{instance}:2", f"extra-{instance}"])
    service = {"Name": name, "ID": instance, "Port": rng.randrange(3), "Tags": rng.sample(["a", "b", "c=`é`"], rng.randrange(4))} | rng.choice(
        [{}, {"Check": check}, {"Check": check, "Address": "127.0.0.9"}, {"Checks": [check, check]}, {"Meta": {"k": "v"}, "Weights": {"Passing": 3, "Warning": 2}}])
    return rng.choice([
        *[("service/register", service)] * 3,
        *((f"check/{verb}/{check_id}", None) for verb in ("pass", "pass", "warn", "fail", "deregister")),
        (f"service/deregister/{instance}", None),
        (f"service/maintenance/{instance}?enable={rng.choice(['true', 'false'])}&reason=why", None),
        ("check/register", {"Name": f"extra-{instance}", "ServiceID": instance, "Notes": "ü"} | check),
    ])


def comparable_services(item):
    """Drops the order of lists, empty fields, Consul's own service, and the fields that describe Consul's inner workings."""
    if isinstance(item, list):
        return sorted(map(comparable_services, item), key=repr)
    if not isinstance(item, dict):
        return item
    dropped = {"consul", "CreateIndex", "ModifyIndex", "TaggedAddresses", "ServiceTaggedAddresses", "NodeMeta", "Proxy", "ServiceProxy", "Definition"}
    if "CheckID" in item:
        dropped |= {"Name", "Output", "ServiceTags"}
    elif "Service" in item:
        dropped |= {"Datacenter"}  # Only later releases of Consul have this field in agent/services.
    elif "Datacenter" in item:
        dropped |= {"ID", "Meta"}
    return {name: comparable_services(value) for name, value in sorted(item.items()) if name not in dropped and (value or name.islower())}


def compare_services(seed, port, gateway):
    rng = random.Random(seed)
    for _ in range(SERVICE_CHANGES):
        change, body = service_change(rng)
        assert gateway.request("PUT", f"/v1/agent/{change}", body).status == fetch(port, "PUT", f"/v1/agent/{change}", body)[0], (seed, change, body)
        for path in rng.sample(SERVICE_READS, 4):
            found, deadline = comparable_services(gateway.request("GET", f"/v1/{path}").json()), time.monotonic() + DEADLINE_S
            while (expected := comparable_services(json.loads(fetch(port, "GET", f"/v1/{path}")[1]))) != found:
                assert time.monotonic() < deadline, f"seed {seed}, {path} after {change} {body}:\nConsul:    {expected}\nraft-http: {found}"
                time.sleep(0.1)  # Consul's catalog can lag behind its agent.


def test_random_requests(env):
    """Random reads, writes, locks, sessions, transactions and services get the same replies from raft-http as from Consul."""
    program = conda_program("consul")
    first, _, last = os.environ.get("RAFT_E2E_SEEDS", "1-12").partition("-")
    statuses = collections.Counter()
    with Cluster(env, n_members=1) as cluster, real_consul(cluster, program) as port:
        gateway = Gateway(cluster, agent=Agent(cluster, "reference"))
        for seed in range(int(first), int(last or first) + 1):
            compare(seed, Side(port, ""), Side(gateway.port, gateway.token), statuses)
            compare_services(seed, port, gateway)
    assert {200, 404, 409} <= set(statuses), statuses
    env.note(f"{statuses.total()} requests")
