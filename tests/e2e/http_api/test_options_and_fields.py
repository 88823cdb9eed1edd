"""Walks the table "Options and fields" of raft-http(8), and sends each name to a real gateway.

Each place of the table has a probe, which sends one request with a name or without any, and returns what a client can observe afterwards. An honoured name
must change that observation, an ignored name must not, and a rejected name must get 400 with the name."""

import functools
import json
import pathlib
import re
import urllib.parse

import manual
import pytest
from gateway import Gateway, operation

pytestmark = pytest.mark.cluster(n_members=1)
TREATMENTS = ("Honoured", "Ignored", "Rejected")
UNKNOWN_SESSION = "00000000-0000-0000-0000-000000000000"
SCHEDULE = {"Interval": "1h", "Status": "warning"}
# A correct value of these names has no effect that a single request shows, so they get a wrong one. An error with this status proves that the name is read.
# As in Consul, a session with a wrong TTL gets 500.
NAMES_WITH_WRONG_VALUES = {"token": 403, "dc": 500, "acquire": 500,
                           **dict.fromkeys(["index", "wait", "TTL", "Interval", "Timeout", "DeregisterCriticalServiceAfter", "Method", "Header"], 400)}
# A name that is missing here gets the value "x".
VALUES = {
    "dc": "other", "flags": 7, "cas": 1, "acquire": UNKNOWN_SESSION, "release": UNKNOWN_SESSION, "separator": "/",
    "consistent": "", "stale": "", "cached": "", "max_stale": "1m", "recurse": "", "keys": "", "raw": "", "passing": "", "replace-existing-checks": "", "enable": "false",
    "Behavior": "delete", "LockDelay": "1s", "Status": "passing", "TCP": "localhost:1", "HTTP": "http://localhost:1/", "Method": "not a method",
    "Address": "127.0.0.9", "Port": 1, "Tags": ["x"], "Meta": {"x": "y"}, "Weights": {"Passing": 2}, "TaggedAddresses": {"grpc": {"Address": "grpc://x:1"}},
    "Check": {"TTL": "1h"}, "Checks": [{"TTL": "1h"}], "Locality": {"Region": "x"}, "Proxy": {"DestinationServiceName": "x"}, "Connect": {"Native": True},
    "Header": {"not a header": ["x"]}, "Args": ["true"], "ScriptArgs": ["true"], "OutputMaxSize": 4096,
    **dict.fromkeys(["EnableTagOverride", "DisableRedirects", "TLSSkipVerify", "GRPCUseTLS", "H2PingUseTLS", "TCPUseTLS"], True),
    **dict.fromkeys(["SuccessBeforePassing", "FailuresBeforeWarning", "FailuresBeforeCritical"], 3),
}


class Refusal(Exception):
    """The gateway has replied with an error."""


def send(gateway, method, path, options=None, body=None):
    options = dict(options or {})
    headers = {name: options.pop(name) for name in list(options) if name.startswith("X-") or name == "Cache-Control"}
    query = urllib.parse.urlencode({"token": gateway.token} | options)
    reply = gateway.request(method, f"/v1/{path}?{query}", body, headers)
    if reply.status not in (200, 404):
        raise Refusal(reply.status, reply.body.decode())
    return reply.body


def read_key(gateway, options):
    return send(gateway, "GET", "kv/tree/", ({"keys": ""} if "separator" in options else {}) | options), send(gateway, "GET", "kv/tree/a/b", options)


def read_services(gateway, options):
    return send(gateway, "GET", "health/service/fixed", options)


def write_key(gateway, options):
    gateway.delete("written")
    said = send(gateway, "PUT", "kv/written", options, b"1")
    return said, (gateway.get("written") or {}).get("Flags")


def create_session(gateway, fields):
    fields = {name: ["serfHealth" if value == "serfHealth" else "x"] if name.endswith("Checks") else value for name, value in fields.items()}
    session = json.loads(send(gateway, "PUT", "session/create", body=fields))["ID"]
    info, = json.loads(send(gateway, "GET", f"session/info/{session}"))
    return {name: value for name, value in info.items() if name not in ("ID", "CreateIndex", "ModifyIndex")}


def run_transaction(gateway, fields):
    return send(gateway, "PUT", "txn", body=[{name: operation("get", "tree/a/b")["KV"]} for name in fields])


def registrations(gateway):
    """Returns this host's services and checks, and then removes all but the service "fixed"."""
    services, checks = (json.loads(send(gateway, "GET", f"agent/{what}")) for what in ("services", "checks"))
    for service in services.keys() - {"fixed"}:
        send(gateway, "PUT", f"agent/service/deregister/{service}")
    for check in json.loads(send(gateway, "GET", "agent/checks")).keys() - {"service:fixed"}:
        send(gateway, "PUT", f"agent/check/deregister/{check}")
    # The status and the output of a probe change when it has run.
    return services, {id: check | {"Status": "", "Output": ""} if check["Type"] in ("tcp", "http") else check for id, check in checks.items()}


def register_service(gateway, fields):
    send(gateway, "PUT", "agent/service/register", body={"Name": "web"} | fields)
    return registrations(gateway)


def register_check(base, gateway, fields):
    if "TCP" in fields or "HTTP" in fields:
        base = SCHEDULE
    send(gateway, "PUT", "agent/service/register", body={"Name": "x"})
    send(gateway, "PUT", "agent/check/register", body={"Name": "check"} | base | fields)
    return registrations(gateway)


def write_service(gateway, options):
    def only(*names):
        return {name: value for name, value in options.items() if name in names}

    send(gateway, "PUT", "agent/service/register", body={"Name": "web", "Check": {"TTL": "1h"}})
    send(gateway, "PUT", "agent/check/warn/service:web", only("note"))
    send(gateway, "PUT", "agent/service/maintenance/web", {"enable": "true"} | only("enable", "reason"))
    send(gateway, "PUT", "agent/service/register", only("replace-existing-checks"), {"Name": "web"})
    return registrations(gateway)


def update_check(gateway, fields):
    send(gateway, "PUT", "agent/service/register", body={"Name": "web", "Check": {"TTL": "1h"}})
    send(gateway, "PUT", "agent/check/update/service:web", body={"Status": "warning"} | fields)
    return registrations(gateway)


CHECKS = {kind: functools.partial(register_check, base) for kind, base in
          {"TTL": {"TTL": "1h"}, "TCP": {"TCP": VALUES["TCP"], **SCHEDULE}, "HTTP": {"HTTP": VALUES["HTTP"], **SCHEDULE}}.items()}
PROBES = {
    "Any request": [read_key, write_key, read_services],
    "Reads of keys and sessions": [read_key, lambda gateway, options: send(gateway, "GET", f"session/info/{UNKNOWN_SESSION}", options)],
    "Reads of keys": [read_key],
    "Writes of keys": [write_key],
    "A session": [create_session],
    "A transaction": [run_transaction],
    "Reads of services": [read_services],
    "Writes of services": [write_service],
    "A service": [register_service],
    "Any check": [CHECKS["TTL"]],
    "An HTTP check": [CHECKS["HTTP"]],
    "A TCP check": [CHECKS["TCP"]],
    "A TTL check": [CHECKS["TTL"]],
    "An update of a check": [update_check],
}
# These options show their effect only without a quorum, which test_http_outages.py and test_catalog.py cover. With a quorum they must change nothing.
CONSISTENCY = ("consistent", "stale", "cached", "max_stale")


def table():
    """Yields the place, the name, the value and the treatment for each name in the tables of the manual and of the gateway's README."""
    readme = (pathlib.Path(__file__).resolve().parents[3] / "bridge/http/README.md").read_text(encoding="utf-8")
    accepted = readme.split("\n## Accepted options and fields\n")[1].split("\n## ")[0]
    for place, names, treatment in [*manual.rows(accepted), *manual.rows(manual.section("raft-http", "Options and fields"))]:
        for term in re.findall(r"`([^`]+)`", names):
            name, _, value = term.partition("=")
            yield place, name, int(value) if value.isdigit() else value or VALUES.get(name, "x"), re.match(r"\w+", treatment)[0]


def normalised(text):
    return text.lower().replace("_", "")


def find_treatment(probe, gateway, name, value):
    plain = probe(gateway, {})
    try:
        return "Ignored" if probe(gateway, {name: value}) == plain else "Honoured"
    except Refusal as refusal:
        status, text = refusal.args
        registrations(gateway)
        if name in NAMES_WITH_WRONG_VALUES and "not supported" not in text:
            assert status == NAMES_WITH_WRONG_VALUES[name] or (name, status) == ("TTL", 500), (name, status, text)
            return "Honoured"
        assert status == 400 and "not supported" in text and normalised(name) in normalised(text), (name, status, text)
        return "Rejected"


def test_table(cluster, agent):
    """Each option, header and field is honoured, ignored or rejected by its name, as the table says."""
    gateway = Gateway(cluster, agent=agent)
    gateway.put("tree/a/b", b"1")
    send(gateway, "PUT", "agent/service/register", body={"Name": "fixed", "Check": {"TTL": "1h"}})
    entries = list(table())
    assert {place for place, *_ in entries} == PROBES.keys() and {treatment for *_, treatment in entries} == set(TREATMENTS)
    wrong = []
    for place, name, value, treatment in entries:
        expected = "Ignored" if name in CONSISTENCY else treatment
        # The honoured fields of any check include those that select its kind, so only the other fields can be sent with each kind.
        probes = CHECKS.values() if place == "Any check" and treatment != "Honoured" else PROBES[place]
        wrong += [(place, name, found) for probe in probes if (found := find_treatment(probe, gateway, name, value)) != expected]
    assert not wrong
    cluster.env.note(f"{len(entries)} names")
