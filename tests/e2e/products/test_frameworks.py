"""Replays the default requests of application frameworks, which cannot be installed here. The requests were written from the frameworks' sources."""

import contextlib
import http.server
import json
import threading
import urllib.parse

import pytest
from agent import Agent
from cluster import wait_for
from gateway import Gateway, value_of

pytestmark = pytest.mark.cluster(n_members=1)
# Java's HTTP client offers HTTP/2 with every request.
JAVA_HEADERS = {"Connection": "Upgrade, HTTP2-Settings", "Upgrade": "h2c", "HTTP2-Settings": "AAEAAEAA"}


@pytest.fixture
def gateway(cluster, agent):
    return Gateway(cluster, agent=agent)


def must(gateway, method, path, body=None, headers=None):
    reply = gateway.request(method, f"/v1/{path}", body, headers)
    assert reply.status == 200, (path, reply)
    return reply


def passing(gateway, name):
    return [entry["Service"] for entry in must(gateway, "GET", f"health/service/{name}?passing").json()]


@contextlib.contextmanager
def application(status=lambda: 200):
    """Answers each GET with status(), and yields its port."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(status())
            self.end_headers()

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


def spring_service(port, host="host1"):
    """Spring sends null for each field that it does not use."""
    check = {"HTTP": f"http://{host}:{port}/actuator/health", "Interval": "10s", "Header": {}, "TTL": None, "Timeout": None, "TLSSkipVerify": None, "Args": None}
    return {"ID": f"shop-{port}", "Name": "shop", "Tags": [], "Address": host, "Port": port, "Meta": {"secure": "false"}, "EnableTagOverride": None,
            "Check": check, "Checks": None}


def test_spring_cloud_consul(gateway):
    """A service passes although its health endpoint reads without the token. It leaves at its stop, and follows its configuration."""
    headers = JAVA_HEADERS | {"X-Consul-Token": gateway.token}

    def actuator_health():
        return max(gateway.request("GET", f"/v1/{path}", headers=JAVA_HEADERS).status for path in ("status/leader", "catalog/services"))

    with application(actuator_health) as port:
        must(gateway, "PUT", "agent/service/register", spring_service(port), headers)
        wait_for(lambda: passing(gateway, "shop"), "the instance to pass")
        entry, = must(gateway, "GET", "health/service/shop?passing=false", headers=headers).json()
        assert (entry["Service"]["Address"], entry["Service"]["Port"]) == ("host1", port)
        must(gateway, "PUT", f"agent/service/deregister/shop-{port}", headers=headers)
        assert passing(gateway, "shop") == []

        # The manual advises prefer-ip-address if the reverse lookup gives another name than the host's.
        assert gateway.request("PUT", "/v1/agent/service/register", spring_service(port, "ip-10-0-0-1.invalid"), headers).status == 400
        must(gateway, "PUT", "agent/service/register", spring_service(port, "127.0.0.1"), headers)
        wait_for(lambda: passing(gateway, "shop"), "the instance to pass by its address")

    context = "/v1/kv/" + urllib.parse.quote("config/shop/", safe="") + "?recurse"
    missing = gateway.request("GET", context, headers=headers)
    assert missing.status == 404
    watch = gateway.send("GET", f"{context}&wait=55s&index={missing.index}", headers=headers)
    gateway.put("config/shop/greeting", b"hello")
    assert [value_of(entry) for entry in watch.reply().json()] == [b"hello"]


def test_spring_boot_admin(cluster, gateway):
    """The index of catalog/services moves when an instance of another host arrives, moves or leaves, but not when its health changes."""
    other = Agent(cluster, "host2", "127.0.0.2")
    must(gateway, "PUT", "agent/service/register", {"Name": "shop", "Port": 8080, "Check": {"TTL": "1h"}})
    index = must(gateway, "GET", "catalog/services?wait=2s").index
    must(gateway, "PUT", "agent/check/pass/service:shop")
    assert must(gateway, "GET", "catalog/services").index == index
    changes = [({"Port": 8081}, [8080, 8081]), ({"Port": 8082}, [8080, 8082]), ({"Port": 8082, "Address": "127.0.0.3"}, [8080, 8082]),
               ({"Port": 8082, "Address": "127.0.0.3", "Meta": {"management-port": "9000"}}, [8080, 8082]), (None, [8080])]
    for fields, ports in changes:
        watch = gateway.send("GET", f"/v1/catalog/services?wait=60s&index={index}")
        path, body = ("register", {"Name": "shop", **fields}) if fields else ("deregister/shop", None)
        assert other.request("PUT", f"/v1/agent/service/{path}", body).status == 200
        reply = watch.reply()
        assert reply.index > index and reply.json() == {"shop": []}, fields
        assert [service["Port"] for service in passing(gateway, "shop")] == ports
        index = reply.index


def test_go_zero_and_grpc_consul_resolver(gateway):
    """The resolver finds a server, loses it when its TTL expires, and finds it as soon as it has registered again."""
    name, id = "orders.rpc", "orders.rpc-127.0.0.1-9000"

    def start_server(ttl):
        """go-zero's TTL is 20 s. This test uses a short one so that it need not wait, and a long one so that it cannot be too slow."""
        check = {"TTL": ttl, "Status": "passing", "DeregisterCriticalServiceAfter": "60s"}
        must(gateway, "PUT", "agent/service/register", {"ID": id, "Name": name, "Port": 9000, "Address": "127.0.0.1", "Check": None, "Checks": [{"CheckID": id, **check}]})
        must(gateway, "PUT", "agent/check/register", {"ID": id, "Name": name, "ServiceID": id, **check})

    query = f"health/service/{name}?near=_agent&passing=1&wait=14000ms"
    start_server("100ms")
    wait_for(lambda: must(gateway, "GET", query).json() == [], "the TTL to expire")
    watch = gateway.send("GET", f"/v1/{query}&index={must(gateway, 'GET', query).index}")
    start_server("10m")
    assert [entry["Service"]["Port"] for entry in watch.reply().json()] == [9000]
    must(gateway, "PUT", f"agent/check/update/{id}", {"Status": "passing", "Output": ""})
    assert len(must(gateway, "GET", query).json()) == 1


def test_kratos(cluster, gateway):
    """A client on another host gets the endpoints, which Kratos stores as URLs among the tagged addresses."""
    client = Agent(cluster, "host2", "127.0.0.2")
    with application() as port:
        endpoints = {scheme: {"Address": f"{scheme}://127.0.0.1:{port}", "Port": port} for scheme in ("grpc", "http")}
        probe = {"TCP": f"127.0.0.1:{port}", "Interval": "10s", "Timeout": "5s", "DeregisterCriticalServiceAfter": "600s"}
        heartbeat = {"CheckID": "service:host1", "TTL": "20s", "DeregisterCriticalServiceAfter": "600s"}
        must(gateway, "PUT", "agent/service/register", {"ID": "host1", "Name": "orders", "Tags": ["version="], "Address": "127.0.0.1", "Port": port,
                                                        "TaggedAddresses": endpoints, "Check": None, "Checks": [probe, probe, heartbeat]})
        must(gateway, "PUT", "agent/check/update/service:host1", {"Status": "passing", "Output": "pass"})
        entry, = wait_for(lambda: client.request("GET", "/v1/health/service/orders?passing=1&wait=55000ms").json(), "the instance to pass")
        assert entry["Service"]["TaggedAddresses"] == endpoints


def test_apisix(gateway):
    """Both watches survive LuaJIT, which writes an index with 14 significant digits."""

    def watch(path):
        index = must(gateway, "GET", f"{path}?token={gateway.token}&wait=60s&index=0", headers={}).index
        written = f"{float(index):.14g}"
        assert written == str(index)
        assert must(gateway, "GET", f"{path}?wait=10ms&index={written}").index == index
        return gateway.send("GET", f"/v1/{path}?token={gateway.token}&wait=60s&index={written}", headers={})

    catalog = watch("catalog/services")
    must(gateway, "PUT", "agent/service/register", {"Name": "web", "Address": "127.0.0.1", "Port": 80, "Check": {"TTL": "1h"}})
    assert catalog.reply().json() == {"web": []}
    health = watch("health/state/any")
    must(gateway, "PUT", "agent/check/pass/service:web")
    assert "critical" not in json.dumps(health.reply().json())
    assert [(service["Address"], service["Port"]) for service in passing(gateway, "web")] == [("127.0.0.1", 80)]
