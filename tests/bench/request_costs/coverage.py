"""Compares the cases with the requests that the programs have, and states why some requests have no case."""
import json
import pathlib
import re
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[3]

# Each reason has a protocol, and its requests that have no case for this reason.
REASONS = {
    "It changes a host's units, users or files in /etc, and reads no more than a few keys.":
        ("raftctl", "monitor, serve-metrics, disconnect, app grant, app revoke, app listen, app http, app token, service add, service remove, "
                    "service allow, service resolver, restart, reload"),
    "It works on the membership, the credentials or the cluster's settings, and not on keys.":
        ("raftctl", "member add, member remove, member promote, member replace, member move, transfer, init, invite, join, key new, key show, key add, "
                    "key remove, key adopt, key save, bootstrap, time, time show, time passed, time was-wrong, upgrade-redis"),
    "It needs a stopped member. large.py measures how a member loads and copies its data.": ("raftctl", "recover, rejoin"),
    "It runs until it is stopped. `lease keep-alive` repeats `lease renew`.": ("raftctl", "watch-cluster, lease keep-alive"),
    "It prints a fixed text.": ("raftctl", "help, help commands, help complete"),
    "Its reply is a fixed text.": ("line", "help, quit"),
    "The bridge replies from constants or from the state of the connection.":
        ("redis", "CLUSTER, COMMAND, CONFIG, ECHO, LATENCY, QUIT, READONLY, READWRITE, RESET, SLOWLOG, TIME, WAIT"),
    "It only copies the commands of other clients.": ("redis", "MONITOR"),
}


def source(*patterns):
    return "\n".join(path.read_text(encoding="utf-8") for pattern in patterns for path in sorted(ROOT.glob(pattern)))


def http_routes():
    """Returns a route for each method. A GET that only stands in for the PUT of its route is left out."""
    routes = set()
    for prefix, path, fields in re.findall(r'^\t\{(UI_API )?"([^"]+)", (\.[^}]*)\}', source("bridge/http/*/api.c", "bridge/agent/api/routes.c"), re.M):
        handlers = {handler: method for method, handler in re.findall(r"\.(get|view|put|delete) = (&?\w+)", fields)}
        routes |= {f"http {method.replace('view', 'get').upper()} {'/ui/api/' if prefix else ''}{path}" for method in handlers.values()}
    return routes


def all_requests(programs):
    listed = subprocess.run([f"{programs}/raftctl", "help", "commands", "--json"], check=True, capture_output=True).stdout
    raftctl = {f"raftctl {command['name']}" for command in json.loads(listed)["commands"] if command["name"] and not command["needs_subcommand"]}
    line = {f"line {name}" for name in re.findall(r'^COMMAND\("([^"]+)"', source("kv/client/line/commands.def"), re.M)}
    redis = {f"redis {name.upper()}" for name in re.findall(r'^COMMAND\("([^"|]+)"', source("bridge/proxy/resp/commands/commands.def"), re.M)}
    return raftctl | line | redis | http_routes()


def request_of(name, requests):
    """Returns the longest request with which the name of a case begins. A route that ends with a slash is followed by its argument."""
    matches = [request for request in requests if re.match(re.escape(request) + ("" if request.endswith("/") else r"($|[ ?;,])"), name)]
    return max(matches, key=len, default=None)


def find_problems(cases, programs):
    """Returns a sentence for each request that has neither a case nor a reason, and for each reason that is out of date."""
    requests = all_requests(programs)
    covered = {request_of(name, requests) for case in cases for name in (case.name, *case.also)}
    excused = {f"{protocol} {name}" for protocol, names in REASONS.values() for name in names.split(", ")}
    names = [case.name for case in cases]
    return [*(f"`{request}` needs a case, or a reason in coverage.py." for request in sorted(requests - covered - excused)),
            *(f"`{request}` has a reason in coverage.py, but it has a case or does not exist." for request in sorted(excused - (requests - covered))),
            *(f"The case `{name}` names no request." for name in names if not name.startswith("dns ") and request_of(name, requests) is None),
            *(f"Several cases have the name `{name}`." for name in sorted(set(names)) if names.count(name) > 1)]
