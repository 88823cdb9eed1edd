#!/usr/bin/env python3
"""Runs raft-kv and etcd side by side on an overloaded host, and counts their leader changes and failed requests.

    busy.py --bin build [--runs 5] [--duration 60]

Both have their default settings and the same light load, and share the same CPU and disk hogs at the same time. Nothing has failed, so
every leader change is needless. A request fails if it gets an error, or no reply within the five seconds that raftctl and etcdctl wait.
"""
import argparse
import base64
import concurrent.futures
import http.client
import json
import os
import re
import shutil
import socket
import statistics
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

import script
from cluster import Launcher
from script import Failure
from stores import Etcd, RaftKv

HOG = os.path.join(os.path.dirname(os.path.abspath(__file__)), "hog.py")
REQUEST_TIMEOUT_SECONDS = 5
KEY, VALUE = b"service/leader", b"x" * 256
FIGURES = ("leader_changes", "failed_requests", "p50_ms", "longest_ms")


class RaftKvClient:
    def __init__(self, store: RaftKv) -> None:
        self.store = store

    def request(self, number: int) -> bool:
        """Sends a put for even numbers and a get for odd ones. Returns True if it succeeded."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(REQUEST_TIMEOUT_SECONDS)
            connection.connect(self.store.socket)
            connection.sendall(b"get %s\n" % KEY if number % 2 else b"put %s %s\n" % (KEY, VALUE))
            with connection.makefile("rb") as replies:
                return replies.readline().startswith((b"OK", b"VALUE", b"NOT_FOUND"))

    def leaders_seen(self) -> list[int]:
        """Returns how many new leaders each member has seen."""
        status = self.store.wait("raft-kv's leader", self.store.ready)
        return [member["leader_changes"] for member in status["members"]]


class EtcdClient:
    """Uses etcd's JSON gateway on each member in turn, as Patroni can."""

    def __init__(self, store: Etcd) -> None:
        self.store = store

    def http(self, member: int, path: str, body: dict | None = None) -> tuple[int, str]:
        connection = http.client.HTTPConnection(self.store.clients[member], timeout=REQUEST_TIMEOUT_SECONDS)
        try:
            connection.request("POST" if body else "GET", path, body and json.dumps(body))
            reply = connection.getresponse()
            return reply.status, reply.read().decode()
        finally:
            connection.close()

    def request(self, number: int) -> bool:
        key, value = (base64.b64encode(word).decode() for word in (KEY, VALUE))
        path, body = ("/v3/kv/range", {"key": key}) if number % 2 else ("/v3/kv/put", {"key": key, "value": value})
        return self.http(number // 2 % len(self.store.clients), path, body)[0] == http.HTTPStatus.OK

    def leaders_seen(self) -> list[int]:
        self.store.wait_leader()
        pages = [self.http(member, "/metrics")[1] for member in range(len(self.store.clients))]
        return [int(re.findall(r"^etcd_server_leader_changes_seen_total (\d+)", page, re.M)[0]) for page in pages]


def timed_request(client: RaftKvClient | EtcdClient, number: int) -> tuple[bool, float]:
    """Returns whether a request succeeded, and its milliseconds."""
    began = time.monotonic()
    try:
        succeeded = client.request(number)
    except (OSError, http.client.HTTPException):
        succeeded = False
    return succeeded, 1000 * (time.monotonic() - began)


def settle(clients: dict, launcher: Launcher) -> dict[str, list[int]]:
    """Waits until a write through every member succeeds, so that all know the leader. Returns each store's counts of leaders."""
    for name, client in clients.items():
        puts = range(0, 2 * client.store.options.members, 2)
        launcher.wait(f"a write to {name}", lambda: all(timed_request(client, number)[0] for number in puts))
    return {name: client.leaders_seen() for name, client in clients.items()}


def start_hogs(options: argparse.Namespace, hogs: Launcher) -> None:
    """The hogs also end by themselves, shortly after the run should have ended."""
    seconds = str(options.duration + REQUEST_TIMEOUT_SECONDS)
    for k in range(options.cpu_hogs):
        hogs.launch(f"cpu-hog-{k}", [sys.executable, HOG, "cpu", seconds])
    for k in range(options.disk_hogs):
        hogs.launch(f"disk-hog-{k}", [sys.executable, HOG, "disk", seconds, os.path.join(hogs.dir, f"hog-{k}"), str(options.hog_mib)])


def send_requests(options: argparse.Namespace, clients: dict, hogs: Launcher) -> dict[str, list[tuple[bool, float]]]:
    """Sends requests at a fixed rate without waiting for replies, so that both stores get the same ones at the same moments."""
    futures: dict[str, list] = {name: [] for name in clients}
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(len(clients) * (REQUEST_TIMEOUT_SECONDS + 1) * options.rate) as pool:
        for number in range(max(1, round(options.duration * options.rate))):
            time.sleep(max(0, began + number / options.rate - time.monotonic()))
            hogs.check_running()
            for name, client in clients.items():
                futures[name].append(pool.submit(timed_request, client, number))
    return {name: [future.result() for future in row] for name, row in futures.items()}


def measure_run(options: argparse.Namespace) -> dict[str, dict[str, float]]:
    """Each run has new clusters, so that neither store brings along timeouts that an earlier run has lengthened."""
    with script.workspace(options) as (directory, launcher):
        clients = {RaftKv.name: RaftKvClient(RaftKv(options, directory, launcher)), Etcd.name: EtcdClient(Etcd(options, directory, launcher))}
        for client in clients.values():
            client.store.start()
        before = settle(clients, launcher)
        with script.workspace(options) as (_, hogs):
            start_hogs(options, hogs)
            outcomes = send_requests(options, clients, hogs)
        after = settle(clients, launcher)
    return {name: {"leader_changes": max(last - first for first, last in zip(before[name], after[name])),
                   "requests": len(outcomes[name]),
                   "failed_requests": sum(not succeeded for succeeded, _ in outcomes[name]),
                   "p50_ms": statistics.median(ms for _, ms in outcomes[name]),
                   "longest_ms": max(ms for _, ms in outcomes[name])} for name in clients}


def measure(options: argparse.Namespace) -> dict:
    if shutil.which("etcd") is None:
        raise Failure("this benchmark needs etcd: apt-get install etcd-server")
    print(f"{script.describe_machine()}; {options.members} members and {options.rate} requests/s for each store, beside {options.cpu_hogs} CPU hogs "
          f"and {options.disk_hogs} disk hogs; {options.duration:g} s a run")
    table = script.Table(("run", "<8", "{}"), ("store", "<9"), ("leader changes", ">15", "{:g}"), ("failed requests", ">17", "{:g}"),
                         ("p50 ms", ">9", "{:.1f}"), ("longest ms", ">12", "{:.0f}"))
    runs = []
    for number in range(1, options.runs + 1):
        runs.append(measure_run(options))
        for name, row in runs[-1].items():
            table.line(number, name, *(row[figure] for figure in FIGURES))
    medians = {name: {figure: statistics.median(run[name][figure] for run in runs) for figure in FIGURES} for name in runs[0]}
    for name, row in medians.items():
        table.line("median", name, *row.values())
    met = all(medians[RaftKv.name][figure] <= medians[Etcd.name][figure] for figure in ("leader_changes", "failed_requests"))
    print(f"goal: no more leader changes and no more failed requests than etcd; {'met' if met else 'missed'}")
    return {"options": vars(options), "runs": runs, "medians": medians}


def parse_options() -> argparse.Namespace:
    parser = script.make_parser(__doc__, members=3, duration=60.0)
    parser.add_argument("--runs", type=int, default=5, help="the median of them counts")
    parser.add_argument("--rate", type=int, default=5, help="requests a second for each store; half of them write")
    parser.add_argument("--cpu-hogs", type=int, default=8 * len(os.sched_getaffinity(0)), help="default: eight for each core")
    parser.add_argument("--disk-hogs", type=int, default=4)
    parser.add_argument("--hog-mib", type=int, default=256, help="how much a disk hog writes between its syncs, which is also its file's size")
    options = script.parse(parser)
    if min(options.runs, options.rate, options.hog_mib, options.duration) <= 0 or min(options.cpu_hogs, options.disk_hogs) < 0:
        parser.error("--runs, --rate, --duration and --hog-mib must be above 0, and the numbers of hogs at least 0")
    return options


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
