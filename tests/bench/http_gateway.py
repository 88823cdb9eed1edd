#!/usr/bin/env python3
"""Measures raft-http beside Consul: puts, consistent gets, a contended lock, long lists, and the cost of many blocking queries.

wrk makes the puts and gets, and the stores take turns. Consul does not encrypt, and is measured twice: "consul-agent" gets its load through a
client agent, as on a host without a server, and "consul" directly at its leader, which is its best case.
"""
import argparse
import base64
import contextlib
import itertools
import json
import os
import pathlib
import random
import secrets
import shutil
import socket
import statistics
import subprocess
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

import script
from cluster import Skip, cpu_seconds, end_with_parent, free_ports, process_field
from third_party.conda_programs import install_conda_program
from gateway import Gateway
from http_scenarios import Client, fill, first_list_ms, handovers_per_second, json_value, repeated_list_ms
from third_party.other_products import consul_settings, fetch, isolated
from script import Failure
from stores import RaftKv

WRK_SCRIPT = pathlib.Path(__file__).with_name("http_load.lua")
WAKE_UPS = 100


class RaftHttp:
    def __init__(self, options, directory, launcher, name="raft-kv"):
        self.name = name
        store = RaftKv(options, directory, launcher)
        store.start()
        gateway = Gateway(launcher, socket=store.socket)
        self.port, self.token = gateway.port, gateway.token
        self.pids = [gateway.process.pid, store.bridge.pid, *store.pids.values()]
        launcher.wait("the gateway's start", lambda: put(self, "ready"))


class Consul:
    """Consul's servers, whose leader gets the load."""
    name = "consul"
    token = ""

    def __init__(self, options, directory, launcher, program):
        self.directory, self.launcher, self.program = directory, launcher, program
        self.servers = [consul_settings(f"{self.name}-server-{k}", port) for k, port in enumerate(free_ports(options.members))]
        self.join_address = f"127.0.0.1:{self.servers[0]['ports']['serf_lan']}"
        self.pids = [self.launch(settings | {"bootstrap_expect": options.members}) for settings in self.servers]
        self.follow_leader()
        launcher.wait("Consul's first write", lambda: put(self, "ready"))

    def follow_leader(self):
        def leader_port():
            leader = fetch(self.servers[0]["ports"]["http"], "GET", "/v1/status/leader")[1].decode()
            return next((each["ports"]["http"] for each in self.servers if f':{each["ports"]["server"]}"' in leader), None)

        self.port = self.launcher.wait("Consul's election", leader_port)

    def launch(self, settings):
        """Starts a server or a client agent, and returns its pid."""
        name = settings["node_name"]
        config = pathlib.Path(self.directory, f"{name}.json")
        config.write_text(json.dumps(settings | {
            "data_dir": f"{self.directory}/{name}", "retry_join": [self.join_address], "retry_interval": "1s",
            "performance": {"raft_multiplier": 1}, "limits": {"http_max_conns_per_client": 0}}))
        return self.launcher.launch(name, isolated(self.directory, self.program, "agent", "-config-file", config)).pid


class ConsulAgent(Consul):
    """A client agent, which gets the load. It has servers of its own, because memory that other loads have left would hide its costs."""
    name = "consul-agent"

    def __init__(self, options, directory, launcher, program):
        super().__init__(options, directory, launcher, program)
        self.port, = free_ports(1)
        self.pids.append(self.launch(consul_settings("client", self.port) | {"server": False}))
        # Consul creates sessions only after it has registered the agent's node.
        launcher.wait("the start of Consul's client agent", lambda: b"serfHealth" in fetch(self.port, "GET", "/v1/health/node/client")[1])

    def server_role(self):
        """Returns whether the agent now uses the "leader", or a "follower" that forwards its requests. Consul has no setting for that choice.

        The server that the agent uses answers a stale read itself, and only the leader's last contact with the leader is always 0 ms ago."""
        for _ in range(10):
            if fetch(self.port, "GET", "/v1/kv/ready?stale")[2]["X-Consul-LastContact"] != "0":
                return "follower"
            time.sleep(0.01)
        return "leader"


def put(store, key, value="x"):
    return fetch(store.port, "PUT", f"/v1/kv/{key}", value, {"X-Consul-Token": store.token})[0] == 200


def run_wrk(options, store, load, seconds):
    command = ["wrk", "--threads", "1", "--connections", options.connections, "--duration", seconds, "--timeout", "10", "--script", WRK_SCRIPT,
               f"http://127.0.0.1:{store.port}", "--", load, store.token, options.keys, options.value_size, secrets.token_hex(4)]
    cpu_before = sum(map(cpu_seconds, store.pids))
    output = subprocess.run(list(map(str, command)), stdout=subprocess.PIPE, check=True, preexec_fn=end_with_parent).stdout
    row = json.loads(output.splitlines()[-1])
    if row["errors"]:
        raise Failure(f"{store.name}: {row['errors']} requests of the load '{load}' failed")
    return row | {"cpu_us_per_op": (sum(map(cpu_seconds, store.pids)) - cpu_before) * 1e6 / row["requests"]}


def measure_loads(options, stores):
    """Returns {load: {store: the round with the median throughput}}."""
    for store in stores:
        written = 0
        while written < options.keys + options.connections:  # This also warms the store up.
            written = run_wrk(options, store, "put", 1 + options.keys // max(written, 1000))["requests"]
    table = script.Table(("load", "<10"), ("store", "<14"), ("ops/s", ">10", "{:,.0f}"), ("p50 ms", ">10", "{:.2f}"), ("p99 ms", ">10", "{:.2f}"),
                         ("us/op", ">10", "{:,.0f}"), ("   rounds", ""))
    results = {}
    for load in ("put", "get"):
        rounds = [[run_wrk(options, store, load, options.duration) for store in stores] for _ in range(options.rounds)]
        for store, rows in zip(stores, zip(*rounds)):
            row = results.setdefault(load, {})[store.name] = sorted(rows, key=lambda row: row["per_second"])[len(rows) // 2]
            table.line(f"{load} {options.connections}", store.name, row["per_second"], row["p50_us"] / 1000, row["p99_us"] / 1000,
                       row["cpu_us_per_op"], "   " + " ".join(f"{each['per_second']:,.0f}" for each in rows))
    return results


def measure_scenarios(options, stores, scenarios):
    """Returns {scenario: {store: the median of the rounds}}."""
    print()
    table = script.Table(("scenario", "<40"), ("store", "<14"), ("median", ">10", "{:,.1f}"), ("   rounds", ""))
    results = {}
    for name, run in scenarios.items():
        rounds = [[run(store) for store in stores] for _ in range(options.rounds)]
        for store, figures in zip(stores, zip(*rounds)):
            median = results.setdefault(name, {})[store.name] = statistics.median(figures)
            table.line(name, store.name, median, "   " + " ".join(f"{figure:,.1f}" for figure in figures))
    return results


def measure_lock(options, stores):
    name = f"lock with {options.contenders} clients, handovers/s"
    return measure_scenarios(options, stores, {name: lambda store: handovers_per_second(store, options.contenders, options.duration)})


def measure_lists(options, stores):
    """Each round has folders of its own, because raft-http keeps a list that it has read."""
    n_keys = options.listed_keys
    documents = [json_value(k, options.value_size) for k in range(n_keys)]
    for store in stores:
        for k in range(options.rounds):
            fill(store, f"list{k:02}/", documents)
        wait_idle(store)

    def scenario(measure_ms, option):
        rounds = {store.name: itertools.count() for store in stores}
        return lambda store: measure_ms(store, f"list{next(rounds[store.name]):02}/", option, n_keys)

    return measure_scenarios(options, stores, {
        f"{kind} list of {n_keys:,} {content}, ms": scenario(measure_ms, option)
        for content, option in (("values", "recurse"), ("names", "keys"))
        for kind, measure_ms in (("first", first_list_ms), ("repeated", repeated_list_ms))})


def wait_idle(store):
    """Waits until the servers have processed all queries. A query that blocks has no reply that would show it."""
    for _ in range(60):
        before = sum(map(cpu_seconds, store.pids))
        time.sleep(0.5)
        if sum(map(cpu_seconds, store.pids)) - before < 0.1:
            return
    raise Failure(f"{store.name} is still busy 30 seconds after the last blocking query")


def hold_queries(options, store):
    """Holds many blocking queries. The wake-up latency runs from sending a put until all waiters of its key have their reply."""
    fill(store, "waiting/", [b""] * options.watched_keys)  # The keys must exist, because Consul wakes the waiters of all missing keys together.
    index = fetch(store.port, "GET", "/v1/kv/?keys&separator=/", None, {"X-Consul-Token": store.token})[2]["X-Consul-Index"]
    before = [process_field(pid, "VmRSS") for pid in store.pids]
    headers = f"HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Consul-Token: {store.token}\r\n"
    with contextlib.ExitStack() as stack:
        def connect():
            return stack.enter_context(socket.create_connection(("127.0.0.1", store.port), timeout=30))

        writer, waiters = connect(), []
        for k in range(options.queries):
            waiters.append(connect())
            waiters[k].sendall(f"GET /v1/kv/waiting/{k % options.watched_keys:06}?index={index}&wait=5m {headers}\r\n".encode())
        wait_idle(store)
        after = [process_field(pid, "VmRSS") for pid in store.pids]
        for waiter in waiters:
            waiter.setblocking(False)
            with contextlib.suppress(BlockingIOError):
                raise Failure(f"{store.name} did not hold a blocking query: {waiter.recv(300)!r}")
            waiter.settimeout(30)
        latencies = []
        for k in random.Random(1).sample(range(options.watched_keys), min(WAKE_UPS, options.watched_keys)):
            began = time.monotonic()
            writer.sendall(f"PUT /v1/kv/waiting/{k:06} {headers}Content-Length: 1\r\n\r\nx".encode())
            replies = [waiter.recv(4096) for waiter in waiters[k::options.watched_keys]]
            latencies.append((time.monotonic() - began) * 1000)
            for reply in (*replies, writer.recv(4096)):
                if not reply.startswith(b"HTTP/1.1 200"):
                    raise Failure(f"{store.name}: a put or its waiter got {reply[:300]!r}")
    return {"rss_before": before, "rss_after": after, "wake_up_p50_ms": statistics.median(latencies), "wake_up_max_ms": max(latencies)}


def growth_mib(row):
    return (sum(row["rss_after"]) - sum(row["rss_before"])) / 2**20


def measure_blocking(options, stores):
    print(f"\n{options.queries:,} blocking queries on {options.watched_keys:,} keys")
    results = {}
    for store in stores:
        row = results[store.name] = hold_queries(options, store)
        own = f" (raft-http has {row['rss_after'][0] / 2**20:.0f} MiB in all)" if isinstance(store, RaftHttp) else ""
        print(f"{store.name:<14}all processes grew by {growth_mib(row):.0f} MiB{own}; "
              f"wake-up: median {row['wake_up_p50_ms']:.1f} ms, slowest {row['wake_up_max_ms']:.1f} ms", flush=True)
    return results


def wake_list_queries(options, store):
    """Holds blocking queries on one long list, and changes one key. The costs run from the first query until the last reply has been read."""
    folder, headers = "woken/", {"X-Consul-Token": store.token}
    fill(store, folder, [json_value(k, options.value_size) for k in range(options.listed_keys)])
    index = fetch(store.port, "GET", f"/v1/kv/{folder}?keys&separator=0", None, headers)[2]["X-Consul-Index"]
    wait_idle(store)
    for pid in store.pids:
        pathlib.Path(f"/proc/{pid}/clear_refs").write_text("5", encoding="ascii")  # This resets the peak of the resident memory.
    memory_before, cpu_before = sum(process_field(pid, "VmHWM") for pid in store.pids), sum(map(cpu_seconds, store.pids))
    with contextlib.ExitStack() as stack:
        waiters = [stack.enter_context(contextlib.closing(Client(store))).connection for _ in range(options.list_queries)]
        for waiter in waiters:
            waiter.request("GET", f"/v1/kv/{folder}?recurse&consistent&index={index}", headers=headers)
        wait_idle(store)
        began = time.monotonic()
        put(store, f"{folder}000000", "changed")
        for waiter in waiters:
            reply = waiter.getresponse()
            if base64.b64encode(b"changed") not in reply.read()[:1000]:
                raise Failure(f"{store.name}: a blocking query ended with the status {reply.status}, and without the change")
    return {"seconds": time.monotonic() - began, "cpu_seconds": sum(map(cpu_seconds, store.pids)) - cpu_before,
            "peak_mib": (sum(process_field(pid, "VmHWM") for pid in store.pids) - memory_before) / 2**20}


def measure_list_queries(options, stores):
    print(f"\n{options.list_queries:,} blocking queries on one list of {options.listed_keys:,} keys, of which one changes")
    results = {}
    for store in stores:
        row = results[store.name] = wake_list_queries(options, store)
        print(f"{store.name:<14}all processes used {row['cpu_seconds']:.2f} s of CPU time, and their peaks grew by {row['peak_mib']:.0f} MiB; "
              f"the last reply arrived after {row['seconds']:.2f} s", flush=True)
    return results


# The lists come last, because the blocking queries would reuse their memory and seem to need less.
PARTS = {"loads": measure_loads, "blocking": measure_blocking, "lock": measure_lock, "list-queries": measure_list_queries, "lists": measure_lists}


def start_stores(options, stack):
    directory, launcher = stack.enter_context(script.workspace(options))
    ours = RaftHttp(options, directory, launcher)
    if options.base:
        base = argparse.Namespace(**vars(options) | {"bin": options.base})
        return [ours, RaftHttp(base, *stack.enter_context(script.workspace(base)), name="base")]
    try:
        program = options.consul or install_conda_program("consul")
    except Skip as reason:
        print(f"Consul is left out: {reason}. --consul names the program.")
        return [ours]
    return [ours, ConsulAgent(options, directory, launcher, program), Consul(options, directory, launcher, program)]


def print_summary(stores, results):
    """Prints the main figures with a column for each store."""
    print()
    table = script.Table(("summary", "<40"), *((store.name, ">14", "{:,.1f}") for store in stores))

    def line(label, by_store, figure_of=float):
        table.line(label, *(figure_of(by_store[store.name]) for store in stores))

    for load, rows in results.get("loads", {}).items():
        line(f"{load}s/s", rows, lambda row: f"{row['per_second']:,.0f}")
    for scenario, medians in (results.get("lock", {}) | results.get("lists", {})).items():
        line(scenario, medians)
    if "blocking" in results:
        line("memory for the blocking queries, MiB", results["blocking"], growth_mib)
        line("median wake-up, ms", results["blocking"], lambda row: row["wake_up_p50_ms"])
        line("slowest wake-up, ms", results["blocking"], lambda row: row["wake_up_max_ms"])
    if "list-queries" in results:
        line("CPU for the queries on a list, s", results["list-queries"], lambda row: row["cpu_seconds"])
        line("memory for the queries on a list, MiB", results["list-queries"], lambda row: row["peak_mib"])
    for part, (before, after) in results["agent_server"].items():
        print(f"consul-agent's server before and after the part '{part}': {before}, {after}")


def measure(options):
    if "loads" in options.only and not shutil.which("wrk"):
        raise Failure("wrk is missing; packaging/install-deps bench installs it")
    print(f"{options.members} servers, values of {options.value_size} bytes; {script.describe_machine()}")
    with contextlib.ExitStack() as stack:
        stores = start_stores(options, stack)
        agent = next((store for store in stores if isinstance(store, ConsulAgent)), None)
        results = {"options": vars(options), "agent_server": {}}
        for name in (name for name in PARTS if name in options.only):
            for store in stores:
                if store.name == Consul.name:  # The previous part may have overloaded Consul, and so caused an election.
                    store.follow_leader()
            role_before = agent and agent.server_role()
            results[name] = PARTS[name](options, stores)
            if agent:
                results["agent_server"][name] = (role_before, agent.server_role())
        print_summary(stores, results)
        return results


def parse_options():
    parser = script.make_parser(__doc__, members=3, rounds=3, keys=1000, value_size=256, duration=4)
    parser.add_argument("--connections", type=int, default=64)
    parser.add_argument("--contenders", type=int, default=8, help="clients of the contended lock")
    parser.add_argument("--listed-keys", type=int, default=10000)
    parser.add_argument("--list-queries", type=int, default=100, help="blocking queries on one long list")
    parser.add_argument("--queries", type=int, default=10000, help="blocking queries")
    parser.add_argument("--watched-keys", type=int, default=5000, help="keys of the blocking queries; 10,000 need a limit of 30,000 open files")
    parser.add_argument("--consul", type=os.path.abspath, help="the consul program; default: the one from conda-forge, through micromamba")
    parser.add_argument("--base", type=os.path.abspath, help="compare with the programs of another revision in this folder, instead of Consul")
    parser.add_argument("--only", default=",".join(PARTS), help="some of: %(default)s")
    options = script.parse(parser)
    options.only = [name.strip() for name in options.only.split(",")]
    if not set(options.only) <= set(PARTS):
        parser.error(f"--only takes some of: {', '.join(PARTS)}")
    options.watched_keys = min(options.watched_keys, options.queries)
    if min(options.watched_keys, options.connections, options.keys, options.listed_keys, options.duration) < 1:
        parser.error("--queries, --watched-keys, --connections, --keys, --listed-keys and --duration must be at least 1")
    if options.contenders < 2:
        parser.error("--contenders must be at least 2")
    return options


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
