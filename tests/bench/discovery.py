#!/usr/bin/env python3
"""Measures raft-agent beside Consul as the catalog grows: DNS queries, their CPU time, memory, and how soon a failure reaches another host.

dnsperf asks over UDP for the addresses of all services in turn, each of which has three instances. The measured raft-agent has a copy of what
other agents publish. Consul is one agent in development mode, which needs no network to answer, but is also the server.
"""
import json
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

import script
from agent import Agent
from cluster import Skip, cpu_seconds, end_with_parent, free_ports, process_field, wait_for
from script import Failure
from store_clients import dns_client
from stores import RaftKv
from third_party.conda_programs import install_conda_program
from third_party.other_products import consul_settings, fetch, isolated

PER_SERVICE, PER_HOST = 3, 1000
FAILURES = 31
GOALS = "goals: 3 times Consul's queries at any size, a quarter of its CPU time, 12 MiB, and 40 MiB with 10,000 instances"


def service_of(k):
    return f"service-{k // PER_SERVICE}"


def instance(k):
    return {"ID": f"instance-{k}", "Address": f"10.{k >> 16}.{k >> 8 & 255}.{k & 255}", "Port": 8080, "Tags": ["v1"]}


class RaftAgent:
    name = "raft-kv"

    def __init__(self, options, directory, launcher):
        store = RaftKv(options, directory, launcher)
        store.start()
        self.launcher, self.bridge, self.publishers = launcher, store.socket, []
        self.reader = Agent(launcher, "reader", socket=self.bridge)
        self.port, self.pid = self.reader.port, self.reader.process.pid

    def add_host(self, node, numbers):
        agent = Agent(self.launcher, node, socket=self.bridge)
        agent.write("all", {"services": [instance(k) | {"Name": service_of(k), "Check": {"TTL": "1h", "Status": "passing"}} for k in numbers]})
        self.publishers.append(agent)
        wait_for(lambda: self.reader.metric("instances") == numbers.stop, "the instances to arrive", timeout=120, interval=0.1)

    def failure_ms(self):
        """Returns the median time from a failed check on one agent until another agent's answer lacks the instance."""
        def report(verb, n_left):
            began = time.monotonic()
            self.publishers[0].request("PUT", f"/v1/agent/check/{verb}/service:{instance(0)['ID']}")
            wait_for(lambda: len(self.reader.resolve(service_of(0))) == n_left, "the change to arrive", interval=0.0005)
            return (time.monotonic() - began) * 1000

        times = []
        for _ in range(FAILURES):
            times.append(report("fail", PER_SERVICE - 1))
            report("pass", PER_SERVICE)
        return statistics.median(times)


class Consul:
    name = "consul"

    def __init__(self, directory, launcher, program):
        self.http_port, self.port = free_ports(2)
        settings, path = consul_settings("reference", self.http_port), pathlib.Path(directory, "consul.json")
        settings["ports"]["dns"] = self.port
        path.write_text(json.dumps(settings))
        self.pid = launcher.launch("consul", isolated(directory, program, "agent", "-dev", "-config-file", path)).pid
        launcher.wait("Consul's start", lambda: b"serfHealth" in fetch(self.http_port, "GET", "/v1/health/node/reference")[1])

    def add_host(self, node, numbers):
        for k in numbers:
            check = {"Name": f"check-{k}", "ServiceID": instance(k)["ID"], "Status": "passing"}
            entry = {"Node": node, "Address": "127.0.0.1", "Service": instance(k) | {"Service": service_of(k)}, "Check": check}
            status, body, _ = fetch(self.http_port, "PUT", "/v1/catalog/register", entry)
            if status != 200:
                raise Failure(f"Consul rejected an instance: {body!r}")


def run_dnsperf(options, server, queries):
    command = ["dnsperf", "-s", "127.0.0.1", "-p", str(server.port), "-l", str(options.duration), "-q", "64", "-d", queries]
    cpu_before = cpu_seconds(server.pid)
    output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, preexec_fn=end_with_parent).stdout
    answered = re.search(r"Response codes: +NOERROR (\d+) \(100.00%\)$", output, re.M)
    if not answered:
        raise Failure(f"{server.name} answered with errors:\n{output}")
    return {"per_second": float(re.search(r"Queries per second: +(\S+)", output)[1]),
            "cpu_us_per_query": (cpu_seconds(server.pid) - cpu_before) * 1e6 / int(answered[1]),
            "rss_mib": process_field(server.pid, "VmRSS") / 2**20}


def measure_size(options, servers, queries, size):
    """Returns {server: the round with the median throughput}."""
    names = [f"{service_of(k)}.service.consul" for k in range(PER_SERVICE - 1, size, PER_SERVICE)]
    queries.write_text("".join(f"{name} A\n" for name in names))
    for server in servers:
        if len(dns_client.ask(server.port, dns_client.encode(names[-1], "A", None), False).answers) != PER_SERVICE:
            raise Failure(f"{server.name} lacks an instance of {names[-1]}")
    rounds = [[run_dnsperf(options, server, queries) for server in servers] for _ in range(options.rounds)]
    return {server.name: sorted(rows, key=lambda row: row["per_second"])[len(rows) // 2] for server, rows in zip(servers, zip(*rounds))}


def measure(options):
    if not shutil.which("dnsperf"):
        raise Failure("dnsperf is missing; packaging/install-deps bench installs it")
    try:
        consul = options.consul or install_conda_program("consul")
    except Skip as reason:
        consul = None
        print(f"Consul is left out: {reason}. --consul names the program.")
    print(f"{script.describe_machine()}\n{GOALS}")
    table = script.Table(("instances", "<11", "{:,}"), ("server", "<9"), ("queries/s", ">10", "{:,.0f}"), ("us/query", ">10", "{:.1f}"),
                         ("MiB", ">8", "{:.1f}"), ("failure to DNS, ms", ">20", "{:.1f}"))
    results = {"options": vars(options), "instances": {}}
    with script.workspace(options) as (directory, launcher):
        ours = RaftAgent(options, directory, launcher)
        servers = [ours, *([Consul(directory, launcher, consul)] if consul else [])]
        for previous, size in zip([0, *options.instances], options.instances):
            for server in servers:
                for first in range(previous, size, PER_HOST):
                    server.add_host(f"host-{first}", range(first, min(size, first + PER_HOST)))
            rows = results["instances"][size] = measure_size(options, servers, pathlib.Path(directory, "queries"), size)
            rows[ours.name]["failure_ms"] = ours.failure_ms()
            for name, row in rows.items():
                table.line(size, name, *row.values())
    return results


def parse_options():
    parser = script.make_parser(__doc__, members=3, rounds=3, duration=3)
    parser.add_argument("--instances", type=int, nargs="+", default=[PER_SERVICE, 1000, 10000], help="sizes of the catalog")
    parser.add_argument("--consul", type=os.path.abspath, help="the consul program; default: the one from conda-forge, through micromamba")
    options = script.parse(parser)
    options.instances.sort()
    if options.instances[0] < PER_SERVICE or options.duration < 1:
        parser.error(f"--instances must be at least {PER_SERVICE}, and --duration at least 1")
    return options


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
