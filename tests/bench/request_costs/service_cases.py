"""The cases of service discovery: the agent's routes through the gateway, DNS, and `raftctl service`."""
import json

from request_costs import surroundings
from request_costs.case import INSTANCES, LOCAL, REPLICAS, Case, needing
from request_costs.http_cases import has_items, http, request, says
from request_costs.raftctl_cases import ctl, mentions
from request_costs.surroundings import N_DATABASES, n_instances

CATALOG = INSTANCES.around()
HOST = LOCAL.around()
EXTRA = {"ID": "extra", "Name": "extra", "Port": 80, "Check": {"TTL": "1h", "Status": "passing"}}
EXTRA_CHECK = {"ID": "extra-check", "Name": "extra-check", "ServiceID": "local-0", "TTL": "1h", "Status": "passing"}
CHECK = "service:local-0"


def dns(name, kind, grows, size, tcp=False):
    return Case(f"dns {kind} {name}{' (TCP)' if tcp else ''}", grows, lambda site: site.agent.query(name, kind, edns=65000, tcp=tcp),
                lambda site, reply: len(reply.answers) == site.n(size))


def sends(path, body=None):
    """Returns a preparation that sends a PUT to the agent, which may have nothing to undo."""
    return lambda site: site.agent.request("PUT", f"/v1/agent/{path}", body)


def agent_lists(route, name, is_expected):
    return lambda site, _answer: (name in json.loads(request(site, "GET", f"/v1/agent/{route}"))) == is_expected


def check_is(status):
    return lambda site, _body: json.loads(request(site, "GET", "/v1/agent/checks"))[CHECK]["Status"] == status


def is_drained(undo):
    """Checks that the agent has a drain, and ends that."""

    def check(site, _answer):
        drains = site.agent.request("GET", "/v1/raft/agent").json()["drains"]
        undo(site)
        return len(drains) > 0

    return check


def change_catalog(site):
    """Changes a check that no answer depends on, so that the agent cannot repeat a reply that it has rendered before."""
    site.memo["is warning"] = not site.memo.get("is warning")
    verb, status = ("warn", "warning") if site.memo["is warning"] else ("pass", "passing")
    sends(f"check/{verb}/{CHECK}")(site)
    site.launcher.wait("the change of the check", lambda: any(check["CheckID"] == CHECK and check["Status"] == status for check in
                                                             site.agent.request("GET", "/v1/health/checks/local").json()), interval=0.002)


def read(path, grows, check):
    return http(f"GET /v1/{path}", grows, check, change_catalog)


def has_all_instances(site, body):
    return len(json.loads(body)) == n_instances(site)


CASES = needing(
    surroundings.services,
    dns("db.service.consul", "A", CATALOG, N_DATABASES),
    dns("v1.db.service.consul", "SRV", CATALOG, N_DATABASES),
    dns("host3.node.consul", "A", CATALOG, 1),
    dns("missing.service.consul", "A", CATALOG, 0),
    dns("web.service.consul", "A", REPLICAS, REPLICAS),
    dns("web.service.consul", "SRV", REPLICAS, REPLICAS, tcp=True),
    read("catalog/datacenters", CATALOG, has_items(1)),
    read("catalog/nodes", CATALOG, says("host3")),
    read("catalog/node/host3", CATALOG, has_items(N_DATABASES, "Services")),
    read("catalog/services", INSTANCES, lambda site, body: len(json.loads(body)) >= site.n(INSTANCES)),
    read("catalog/service/db", CATALOG, has_items(N_DATABASES)),
    read("catalog/service/web", REPLICAS, has_items(REPLICAS)),
    read("health/service/db?passing", CATALOG, has_items(N_DATABASES)),
    read("health/service/web", REPLICAS, has_items(REPLICAS)),
    read("health/checks/db", CATALOG, says("service:db-0")),
    read("health/node/host3", CATALOG, says("service:db-0")),
    read("health/state/critical", CATALOG, has_items(0)),
    read("health/state/any", INSTANCES, lambda site, body: len(json.loads(body)) >= n_instances(site)),
    read("raft/services", INSTANCES, has_all_instances),
    read("raft/services/db", CATALOG, has_items(N_DATABASES)),
    read("raft/agent", CATALOG, says("drains")),
    read("agent/services", LOCAL, has_items(LOCAL)),
    read("agent/checks", LOCAL, has_items(LOCAL)),
    read("agent/service/local-0", HOST, says("ContentHash")),
    ctl("service list", INSTANCES, lambda site, output: output.count(b" 80 ") == n_instances(site), change_catalog),
    ctl("service list db", CATALOG, mentions("10.3.", N_DATABASES), change_catalog),
    ctl("health", INSTANCES, says("member 1"), statuses=(0, 1), remark="of services"),
    http(f"PUT /v1/agent/check/fail/{CHECK}", HOST, check_is("critical"), sends(f"check/pass/{CHECK}")),
    http(f"PUT /v1/agent/check/warn/{CHECK}", HOST, check_is("warning"), sends(f"check/pass/{CHECK}")),
    http(f"PUT /v1/agent/check/update/{CHECK}", HOST, check_is("passing"), sends(f"check/warn/{CHECK}"), body={"Status": "passing"}),
    http(f"PUT /v1/agent/check/pass/{CHECK}", HOST, check_is("passing")),
    http("PUT /v1/agent/service/register", HOST, agent_lists("services", "extra", True), sends("service/deregister/extra"), body=EXTRA),
    http("PUT /v1/agent/service/deregister/extra", HOST, agent_lists("services", "extra", False), sends("service/register", EXTRA)),
    http("PUT /v1/agent/check/register", HOST, agent_lists("checks", "extra-check", True), sends("check/deregister/extra-check"), body=EXTRA_CHECK),
    http("PUT /v1/agent/check/deregister/extra-check", HOST, agent_lists("checks", "extra-check", False), sends("check/register", EXTRA_CHECK)),
    http("PUT /v1/agent/service/maintenance/local-0?enable=true", HOST, is_drained(sends("service/maintenance/local-0?enable=false"))),
    http("PUT /v1/agent/maintenance?enable=true", LOCAL, is_drained(sends("maintenance?enable=false")), is_pipelined=True),
    http("PUT /v1/agent/reload", LOCAL, agent_lists("services", "local-0", True)),
    ctl("service drain local-0", HOST, is_drained(lambda site: site.raftctl("service", "drain", "--off", "local-0"))),
)
