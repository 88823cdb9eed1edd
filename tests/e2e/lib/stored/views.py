"""Asks programs for their content. A writer saves the replies of a release, and a test compares them with those of this tree.

The results must fit into JSON, so bytes are decoded as Latin-1."""

import contextlib
import json

from gateway import Gateway
from kvclient import Connection, split
from operating.applications import listed

SOCKETS = {"app": {"prefix": "app/", "path": "{dir}/app.sock"}}
HTTP_READS = ("session/list", "kv/before/http/?recurse", "kv/after/http/?recurse")


def as_reported(found, reported):
    """Returns `found` without the fields that were added after the release which wrote `reported`. It keeps every item of a list."""
    if isinstance(found, dict) and isinstance(reported, dict):
        return {name: as_reported(found[name], reported[name]) for name in reported if name in found}
    if isinstance(found, list) and isinstance(reported, list) and len(found) == len(reported):
        return [as_reported(*pair) for pair in zip(found, reported)]
    return found


def output(cluster, *words):
    """Runs a raftctl command that must succeed."""
    result = cluster.raftctl(*words)
    assert result.returncode == 0, result
    return result.stdout


def output_json(cluster, *words):
    return json.loads(output(cluster, *words, "--json"))


def dump(cluster, k):
    """Returns the lines of a dump with revisions, without the short-lived keys."""
    return [line.decode("latin-1") for line in output(cluster, "dump", "--revisions", "--id", k).splitlines() if b"/soon " not in line]


def credentials(cluster):
    rows = output_json(cluster, "key", "show")["authorized"]
    return [{name: row[name] for name in ("role", "member", "key", "name", "host", "added") if name in row} for row in rows]


def applications(cluster):
    settings = ("name", "prefix", "access", "quota", "connections_max", "cache", "passwords")
    return [{name: row[name] for name in settings if name in row} for row in listed(cluster).values()]


@contextlib.contextmanager
def gateways(cluster, has_http=True):
    """Runs a gateway on each socket, and yields them by the socket's prefix."""
    running = {"": Gateway(cluster), "app/": Gateway(cluster, "app", f"{cluster.dir}/app.sock")} if has_http else {}
    yield running
    for gateway in running.values():
        gateway.process.stop()


def http(cluster):
    """Returns the sessions, and the keys with their flags and locks."""
    with gateways(cluster) as running:
        return [gateway.request("GET", f"/v1/{path}").json() for gateway in running.values() for path in HTTP_READS]


def keys(cluster, running_gateways, has_ttls=True):
    """Returns the value, the flags and whether it has a TTL for each key, except for those that a gateway keeps for itself."""
    found = {}
    with Connection(cluster.socket) as client:
        for line in cluster.dump(1).splitlines():
            key, value = split(line)[-2:]
            name = key.decode("latin-1")
            if ".raft-http/" in name and not name.startswith(".raft-http/db/"):
                continue
            prefix = "app/" if name.startswith("app/") else ""
            found[name] = {"value": value.decode("latin-1"), "has_ttl": has_ttls and client.ask("ttl", key)[2] != b"never",
                           "flags": running_gateways[prefix].get(name.removeprefix(prefix))["Flags"] if "/http/" in name else 0}
    return found


def without_indexes(value):
    """An agent's indexes begin again when it starts."""
    if isinstance(value, dict):
        return {name: without_indexes(item) for name, item in value.items() if not name.endswith("Index")}
    return list(map(without_indexes, value)) if isinstance(value, list) else value


def catalog(agent):
    """Returns the instances of all hosts with their checks, and the addresses in DNS, for each service."""
    names = sorted(agent.request("GET", "/v1/catalog/services?stale").json())
    return [[name, without_indexes(agent.request("GET", f"/v1/health/service/{name}?stale").json()), agent.resolve(name)] for name in names]


def own_services(agent):
    """Returns the services and the checks of the agent's host. A drain is one of the checks."""
    return [[row for _, row in sorted(without_indexes(agent.request("GET", f"/v1/agent/{path}").json()).items())] for path in ("services", "checks")]
