"""The definitions and checks of one host, and the agent as a daemon."""

import concurrent.futures
import contextlib
import http.server
import json
import os
import pathlib
import socket
import subprocess
import threading
import time

import pytest
import scrape
from agent import CATALOG, Agent
from cluster import built, free_ports, wait_for
from deadline import DEADLINE_S
from gateway import Gateway
from injection.slow_disk import SlowDisk
from manual import blocks, section
from namespaces.hosts import Host

pytestmark = pytest.mark.cluster(n_members=1)
HERE = ["127.0.0.1"]


@pytest.fixture
def web():
    """An HTTP server that replies with its attribute `status`."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            server.requests.append((self.path, self.headers["X-Probe"]))
            self.wfile.write(b"HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 %d X\r\nLocation: /other\r\n\r\nprivate body" % server.status)

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.status, server.requests = 200, []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def published(client, name):
    reply = client.ask("get", CATALOG + f"service/{name}/host1/{name}".encode())
    return reply[2].decode() if reply[0] == b"VALUE" else ""


def test_http_check(agent, client, web):
    """The status of the reply decides. The check follows no redirect, and publishes neither the body nor its own secrets."""
    agent.define("web", check={"http": f"http://:{web.server_port}/up?private", "interval": "1s", "header": {"X-Probe": ["private"]}})
    for web.status, addresses in (200, HERE), (503, []), (429, HERE), (302, []):
        wait_for(lambda: f"status {web.status}" in published(client, "web"), f"the status {web.status}", interval=0.05)
        assert agent.resolve("web") == addresses and "private" not in published(client, "web")
    assert set(web.requests) == {("/up?private", "private")}


def test_tcp_check_beside_hanging_checks(agent, client):
    """A port is followed while other checks hang, and nothing is published before its check has a result."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        hanging = {"http": f"http://localhost:{silent.getsockname()[1]}", "interval": "1s"}
        agent.define("hangs", check=hanging | {"timeout": "1h"})
        agent.define("late", check=hanging | {"timeout": "100ms"})
        port = free_ports(1)[0]
        agent.define("web", check={"tcp": f"host1:{port}", "interval": "1s"})
        agent.wait_log("Connection refused")
        with socket.create_server(("127.0.0.1", port)):
            agent.wait_resolves("web", HERE)
        agent.wait_resolves("web", [])
        wait_for(lambda: "timed out" in published(client, "late"), "the timeout")
        assert published(client, "hangs") == "" and agent.resolve("hangs") == []


def test_ttl_check(agent):
    """A TTL expires, and neither a reload nor a restart brings the initial status back."""
    agent.define("job", check={"ttl": "1s", "status": "passing"})
    agent.wait_log("TTL expired")
    agent.define("job", port=1, check={"ttl": "1h", "status": "passing"})
    agent.define("marker")
    agent.wait_resolves("marker", HERE)
    agent.process.kill()
    agent.start()
    assert agent.resolve("job") == []


@pytest.mark.cluster(n_members=1, sanitized=True)
def test_bad_definitions(agent):
    """Each bad file is named with its cause, and harms neither its own last version nor another service."""
    agent.write("web", b'\xef\xbb\xbf{\r\n"Name": "web", "Port": 80, "Connect": null, "Check": {}}\r\n')
    agent.wait_resolves("web", HERE)
    bad = {
        "web": (b'{"service":\n{"name": "web",}}', "line 2 is not valid JSON near column 16: a comma follows the last item"),
        "list": (b'{"name": "x", "tags": ["a",\r\n ]}', "line 2 is not valid JSON near column 2: a comma follows the last item"),
        "slashes": (b'{"name": "x" // why\n}', "line 1 is not valid JSON near column 14: JSON has no comments"),
        "hash": (b'{"name": "x"}\n# why', "line 2 is not valid JSON near column 1: JSON has no comments"),
        "unclosed": (b'{"name": "x/\n}', "line 1 is not valid JSON near column 12: the syntax is wrong"),
        "again": ({"name": "other", "id": "web"}, "the ID 'web' is already defined in web.json"),
        "mixed": ({"services": [{"name": "x", "check": {"args": ["true"]}}, {"name": "good"}]}, "service 1: the field 'args' of a check"),
        "remote": ({"name": "x", "check": {"tcp": "other.invalid:1", "interval": "1s"}}, "'tcp' names other.invalid"),
        "server": ({"server": True}, "the field 'server'"),
        "wide": ("{}".encode("utf-16"), "cannot read the file: it has a zero byte, so it is not text; save it as UTF-8"),
        "latin": (b'{"name": "\xe9"}', "line 1 has another encoding"),
        "large": (b" " * 2**21, "the definition is larger than"),
    }
    agent.process.stop()
    for file, (definition, _) in bad.items():
        agent.write(file, definition)
    (agent.services / "old.hcl").write_text("service {}")
    (agent.services / "web.json.bak").write_text("ignored")
    os.mkfifo(agent.services / "pipe.json")
    agent.start()
    for file, (_, cause) in bad.items():
        assert f"/{file}.json: {cause}" in agent.process.log_since_start()
    assert agent.metric("rejected_files") == len(bad) + 2
    assert agent.resolve("web") == agent.resolve("good") == HERE and agent.resolve("other") == []
    agent.write("web", None)
    agent.wait_resolves("other", HERE)
    assert agent.resolve("web") == []


def test_the_manuals_definition(agent):
    """The manual's definition loads. Without D-Bus its unit does not pass, and the journal says why."""
    definition = blocks(section("raft-agent", "Definitions"))[0].replace("8080", str(free_ports(1)[0]))
    agent.write("web", json.loads(definition))
    agent.wait_log("checks of units keep their last status")
    assert agent.metric('local_instances{status="critical"}') == 1


def test_limit_of_a_host(cluster, agent):
    """A host publishes 1,024 instances, and names the limit for the next."""
    agent.write("many", {"services": [{"name": f"s{k}"} for k in range(1025)]})
    agent.wait_log("many.json: this host has reached its limit of 1024 instances")
    other = Agent(cluster, "host2")
    other.wait_resolves("s1023", HERE)
    assert other.metric("instances") == 1024


def test_daemon(cluster):
    """The agent finds its address, feeds the watchdog, and lets no second agent use its files."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(f"{cluster.dir}/notify")
        systemd.settimeout(DEADLINE_S)
        agent = Agent(cluster, address=None, wrapper=[f"NOTIFY_SOCKET={cluster.dir}/notify", "WATCHDOG_USEC=2000000"])
        awaited = {"READY=1", "WATCHDOG=1", "STATUS=serving as host1 at 127.0.0.1; instances on this host: 0, on all hosts: 0"}
        while awaited:
            awaited -= set(systemd.recv(4096).decode().splitlines())
    second = subprocess.run(agent.process.command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert second.returncode == 74 and "cannot run a second agent" in second.stderr


@pytest.mark.parametrize("words", [["open-to-network", "tcp://0.0.0.0:{}"], ["open-to-network tcp://0.0.0.0:{}"], ["tcp://127.0.0.1:{}"]])
def test_the_address_of_the_metrics(cluster, words):
    """The address may be one argument or two. While its port is in use, DNS works, and the journal names the problem once."""
    with socket.create_server(("127.0.0.1", free_ports(1)[0])) as other:
        address = other.getsockname()
        value = [word.format(address[1]) for word in words]
        agent = Agent(cluster, options=["--metrics", *value, "--datacenter", "dc1"])

    def serves_metrics():
        with contextlib.suppress(ConnectionRefusedError):
            return "raftkv_agent_published 1" in scrape.get(address, "/metrics")[1]
        return False

    wait_for(serves_metrics, "the metrics", interval=0.1)
    assert agent.process.log_since_start().count("cannot serve metrics") == 1


@pytest.mark.parametrize("words", ["--metrcs off", "--metrics", "--metrics open-to-network", "--metrics open-to-network --node a",
                                   "--metrics tcp://127.0.0.1:1 more",
                                   pytest.param("--metrics open-to-network tcp://" + "1" * 300, id="too long")])
def test_a_wrong_option(env, tmp_path, words):
    """The agent exits with the status after which systemd does not restart it, and its message is short enough for `systemctl status`."""
    command = [f"{env.bin}/raft-agent", "--state", tmp_path / "missing/state", *words.split()]
    result = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert result.returncode == 64 and 1 <= result.stderr.count("\n") <= 2, result


def test_addresses_of_the_host(cluster):
    """Checks connect only to the host's own addresses, and the agent asks for a restart when its address changes."""
    with contextlib.closing(Host()) as host:
        host.shell("ip link set lo up; ip link add eth0 type veth peer name peer; ip link set peer up")
        host.set_address("10.9.0.1")
        config = pathlib.Path(cluster.dir, "routed.conf")
        config.write_text(pathlib.Path(cluster.config).read_text().replace("127.0.0.1", "10.9.0.9"))
        agent = Agent(cluster, address=None, host=host, options=["--config", config])
        with host.entered(), socket.create_server(("0.0.0.0", 80)):
            agent.define("web", check={"tcp": ":80", "interval": "1s"})
            agent.define("floating", check={"tcp": "10.9.0.2:80", "interval": "1s"})
            agent.wait_resolves("web", ["10.9.0.1"])
            agent.wait_log("not an address of this host")
            assert agent.resolve("floating") == []
            # Even a connection attempt that gets no reply leaves an entry in the ARP table.
            assert "10.9.0.2" not in pathlib.Path(f"/proc/{host.pid}/net/arp").read_text(encoding="ascii")
            host.set_address("10.9.0.2")
            agent.process.wait_exit(75)
            agent.start()
            agent.wait_resolves("floating", ["10.9.0.2"])


def test_what_survives_a_reboot(agent):
    """The status of a check survives only a restart. Registrations and drains also survive a power cut, and a drain ends with its service."""
    agent.define("web")
    agent.wait_resolves("web", HERE)
    assert agent.request("PUT", "/v1/agent/service/register", {"Name": "job", "Check": {"TTL": "1h"}}).status == 200
    assert agent.request("PUT", "/v1/agent/check/register", {"Name": "host", "TTL": "1h", "Status": "passing"}).status == 200
    assert agent.request("PUT", "/v1/agent/check/pass/service:job").status == 200
    assert agent.request("PUT", "/v1/agent/service/maintenance/web?enable=true&reason=" + "%22" * 200).status == 200
    agent.process.kill()
    agent.start()
    assert agent.resolve("job") == HERE and agent.resolve("web") == []
    assert agent.request("PUT", "/v1/agent/check/fail/host").status == 200 and agent.resolve("job") == []
    for path, body in ("register", {"Name": "gone"}), ("deregister/gone", None):
        assert agent.request("PUT", f"/v1/agent/service/{path}", body).status == 200
    agent.process.kill()
    agent.boot()
    wait_for(lambda: agent.query("none.node.consul").code == "NXDOMAIN", "a copy of the catalog")
    assert sorted(agent.request("GET", "/v1/agent/services").json()) == ["job", "web"]
    for check in "service:job", "host":
        assert agent.resolve("job") == [] and agent.request("GET", "/v1/agent/checks").json()[check]["Status"] == "critical"
        assert agent.request("PUT", f"/v1/agent/check/pass/{check}").status == 200
    assert agent.resolve("job") == HERE and agent.resolve("web") == []
    agent.write("web", None)
    agent.wait_log("removed the instance 'web'")
    agent.define("web")
    agent.wait_resolves("web", HERE)


@pytest.mark.parametrize("path, file", [("maintenance?enable=true", "maintenance"), ("service/deregister/web", "registered")], ids=["drain", "deregistration"])
def test_change_on_a_slow_disk(env, cluster, path, file):
    """DNS answers while a change waits for the disk, and the change is not acknowledged before it is saved."""
    disk = SlowDisk(built(env.bin, "libslow-disk.so"), f"{cluster.dir}/delay")
    agent = Agent(cluster, wrapper=disk.wrapper)
    assert agent.request("PUT", "/v1/agent/service/register", {"Name": "web"}).status == 200
    disk.set_sync_ms(600_000)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        change = pool.submit(agent.request, "PUT", f"/v1/agent/{path}")
        try:
            wait_for((agent.dir / f"state/{file}.json.new").exists, "the write to begin")
            assert agent.resolve("web") == []
        finally:
            agent.process.kill()
        assert isinstance(change.exception(), ConnectionError)


def test_drains_are_saved_or_reported(agent):
    """A drain that cannot be saved says so and can be repeated, and simultaneous drains all survive a crash."""
    def drain(name):
        return agent.request("PUT", f"/v1/agent/service/maintenance/{name}?enable=true")

    names = [f"web{k}" for k in range(8)]
    agent.write("all", {"services": [{"name": name} for name in names]})
    agent.wait_resolves(names[-1], HERE)
    (agent.dir / "state").rename(agent.dir / "away")
    assert all(reply.status == 500 and b"cannot write" in reply.body for reply in (drain("web0"), drain("web0")))
    (agent.dir / "away").rename(agent.dir / "state")
    with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
        assert {reply.status for reply in pool.map(drain, names)} == {200}
    agent.process.kill()
    agent.boot()
    assert agent.metric('local_instances{status="critical"}') == len(names)


def test_registration_that_cannot_be_saved(cluster, agent):
    """A registration that a reboot would lose fails until it is saved. One that a restart would lose is rejected, and the earlier one stays."""
    gateway = Gateway(cluster, agent=agent)

    def register():
        return gateway.request("PUT", "/v1/agent/service/register", {"Name": "web", "Tags": ["old"]})

    (agent.dir / "state/registered.json.new").mkdir()
    for reply in register(), register():
        assert (reply.status, reply.headers["X-Raft-Outcome"]) == (500, "unknown") and b"cannot write" in reply.body, reply
    (agent.dir / "state/registered.json.new").rmdir()
    wait_for(lambda: register().status == 200, "the registration to be saved")
    agent.process.kill()
    agent.boot()
    (agent.dir / "run").rename(agent.dir / "away")
    reply = agent.request("PUT", "/v1/agent/service/register", {"Name": "web", "Tags": ["new"], "Check": {"TTL": "1h"}})
    assert reply.status >= 500 and b"cannot write" in reply.body and agent.resolve("old.web") == HERE


@pytest.mark.long
def test_abandoned_service(agent):
    """A service that asks for it is removed after it has been critical for a minute."""
    check = {"ttl": "1h", "deregister_critical_service_after": "1m"}
    began = time.monotonic()
    agent.write("both", {"services": [{"name": "alive", "check": check | {"status": "passing"}}, {"name": "dead", "check": check}]})
    wait_for(lambda: "removed the instance 'dead'" in agent.process.log_since_start(), "the removal", timeout=2 * DEADLINE_S, interval=0.5)
    assert time.monotonic() - began >= 59.999, "the service was removed too early"  # The agent counts whole milliseconds.
    assert agent.resolve("alive") == HERE and agent.metric("instances") == 1
