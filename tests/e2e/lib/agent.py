"""raft-agent on a bridge of a test cluster. Several agents with different names stand for several hosts."""

import contextlib
import json
import pathlib
import shutil
import signal

import scrape
from cluster import free_ports, member_ready, wait_for
from deadline import DEADLINE_S
from gateway import Pending, connect_unix
from store_clients import dns_client

CATALOG = b".raft-http/catalog/"


class Agent:
    """Starts raft-agent, which the cluster stops at its end. The first agent's API socket is where raftctl looks for it.

    `socket` is that of a bridge, and `host` a network namespace. With the address None, the agent finds its own."""

    def __init__(self, cluster, node="host1", address="127.0.0.1", socket=None, host=None, wrapper=(), options=(), name=None, start=True,
                 program=None):
        self.node, self.address, self.host, self.port = node, address, host, free_ports(1)[0]
        is_first = not any(pathlib.Path(cluster.dir).glob("agent-*/services"))
        self.dir = pathlib.Path(cluster.dir, f"agent-{name or node}")
        self.services = self.dir / "services"
        self.services.mkdir(parents=True)
        self.socket = f"{cluster.dir if is_first else self.dir}/agent.sock"
        self.metrics_socket = f"{self.dir}/metrics.sock"
        self.bus = f"unix:path={self.dir}/bus"  # No agent may reach the systemd of the machine that runs the tests.
        command = [*(host.inside() if host else ()), "env", f"DBUS_SYSTEM_BUS_ADDRESS={self.bus}", *wrapper, program or cluster.program("raft-agent"),
                   "--node", node, *(["--address", address] if address else ["--config", cluster.config]),
                   "--socket", socket or cluster.socket, "--dns", f"127.0.0.1:{self.port}", "--api", self.socket, "--metrics", self.metrics_socket,
                   "--services", self.services, "--state", self.dir / "state", "--runtime", self.dir / "run", *options]
        self.process = cluster.supervise(cluster.make_process(self.dir.name, command, member_ready))
        if start:
            self.start()

    def start(self):
        self.process.start()
        wait_for(lambda: self.query("none.node.consul").code == "NXDOMAIN", f"{self.node} to have a copy of the catalog")

    def write(self, file, definition):
        """Writes FILE.json, or removes it if the definition is None. The agent reads it soon."""
        path = self.services / f"{file}.json"
        if definition is None:
            path.unlink()
        else:
            path.with_suffix(".new").write_bytes(definition if isinstance(definition, bytes) else json.dumps(definition).encode())
            path.with_suffix(".new").rename(path)
        if self.process.running():
            self.process.signal(signal.SIGHUP)

    def define(self, name, **fields):
        self.write(fields.get("id", name), {"service": {"name": name, **fields}})

    def boot(self):
        """Starts the stopped agent as after a reboot."""
        shutil.rmtree(self.dir / "run")
        self.process.start()

    def query(self, name, kind="A", edns=None, tcp=False):
        with self.host.entered() if self.host else contextlib.nullcontext():
            return dns_client.ask(self.port, dns_client.encode(name, kind, edns), tcp)

    def resolve(self, name, kind="A"):
        """Returns the sorted values of the answers. The name may leave out `.service.consul`."""
        reply = self.query(name if name.lower().endswith(".consul") else f"{name}.service.consul", kind, edns=65000)
        assert reply.code in ("NOERROR", "NXDOMAIN"), reply
        return sorted(record.value for record in reply.answers)

    def wait_resolves(self, name, addresses):
        wait_for(lambda: self.resolve(name) == sorted(addresses), f"{self.node} to resolve {name} to {addresses}")

    def request(self, method, path, body=None):
        connection = connect_unix(self.socket, DEADLINE_S)
        connection.request(method, path, None if body is None else json.dumps(body))
        return Pending(connection).reply()

    def metric(self, name):
        lines = scrape.get(self.metrics_socket, "/metrics")[1].splitlines()
        return next(float(line.split()[1]) for line in lines if line.startswith(f"raftkv_agent_{name} "))

    def wait_log(self, text):
        wait_for(lambda: text in self.process.log_since_start(), f"{self.node} to log {text!r}", interval=0.05)
