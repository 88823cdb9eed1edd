#!/usr/bin/env python3
"""Measures how long a Redis client's write waits when the leader fails, which errors it gets, and whether a distant member becomes the leader.

    failover.py --bin build [--rounds 50] [--members 3,5] [--only killed,hung]

One client sends its commands through the bridge, as an application would. The cluster has the default timeouts. The distant cases need root.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import itertools
import os
import random
import signal
import statistics
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))
sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "redis"))

import resp
import script
from members import Members
from namespaces.hosts import DelayedNetwork, need_hosts
from script import Failure

WRITE, READ = ("SET", "failover", "value"), ("GET", "failover")
TRAFFIC = {"writes": WRITE, "reads": READ, "idle": None}
TRAFFIC_INTERVAL_SECONDS = 0.02
# A new leader needs time to measure its round trips and to choose its successor. The range spreads the faults over a heartbeat interval.
LEADING_SECONDS = (1.5, 1.6)
STALL_SECONDS = 0.7
GIVE_UP_SECONDS = 60
# The distant member has the lowest id, so that it would win if ids decided the succession.
DISTANT_MEMBER, NEAR_MEMBER, DISTANT_ROUND_TRIP_MS = 1, 2, 60


class Client(resp.Connection):
    def __init__(self, path: str) -> None:
        super().__init__(path, GIVE_UP_SECONDS)
        self.errors: list[str] = []

    def repeat(self, command: tuple[str, ...]) -> float:
        """Repeats a command until it succeeds, and returns the milliseconds that this took."""
        began = time.monotonic()
        while True:
            reply = self.ask(*command)
            if self.closed or time.monotonic() > began + GIVE_UP_SECONDS:
                raise Failure(f"{command[0]} got the reply {reply!r}")
            if reply.kind != b"-":
                return 1000 * (time.monotonic() - began)
            self.errors.append(reply.content.split()[0].decode())

    def longest_write(self, done: threading.Event) -> float:
        """Writes until `done` is set, and returns the milliseconds of the slowest write."""
        longest = self.repeat(WRITE)
        while not done.is_set():
            longest = max(longest, self.repeat(WRITE))
        return longest

    def send_traffic(self, command: tuple[str, ...] | None, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(random.uniform(0, 2 * TRAFFIC_INTERVAL_SECONDS))
            if command is not None:
                self.repeat(command)


# Faults. Each returns the client's pause in milliseconds, and leaves all members running. ------------


def write_after_signal(store: Members, client: Client, leader: int, signum: int) -> float:
    """Returns the milliseconds from the signal until the next write is acknowledged."""
    began = time.monotonic()
    store.members[leader].signal(signum)
    client.repeat(WRITE)
    return 1000 * (time.monotonic() - began)


def start_again(store: Members, member: int) -> None:
    store.members[member].reap()
    store.members[member].start(wait=False)


def kill(store: Members, client: Client, leader: int) -> float:
    took = write_after_signal(store, client, leader, signal.SIGKILL)
    start_again(store, leader)
    return took


def restart(store: Members, client: Client, leader: int) -> float:
    """Restarts the leader as systemd would. It may serve a few more writes after SIGTERM, so the slowest write until it is back counts."""
    done = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        longest = pool.submit(client.longest_write, done)
        try:
            store.members[leader].signal(signal.SIGTERM)
            start_again(store, leader)
            store.wait_leader()
        finally:
            done.set()
        return longest.result()


def hang(store: Members, client: Client, leader: int) -> float:
    try:
        return write_after_signal(store, client, leader, signal.SIGSTOP)
    finally:
        store.members[leader].resume()


def stall(store: Members, client: Client, leader: int) -> float:
    end = threading.Timer(STALL_SECONDS, store.members[leader].resume)
    end.start()
    try:
        return write_after_signal(store, client, leader, signal.SIGSTOP)
    finally:
        end.join()


# Trials ----------------------------------------------------------------------------------------------


class Case(NamedTuple):
    title: str
    fault: Callable[[Members, Client, int], float]
    has_distant_member: bool = False
    is_brief: bool = False  # A pause of milliseconds would be distorted by the many clusters of the other cases.


CASES = {
    "killed": Case("is killed", kill, is_brief=True),
    "restarted": Case("is restarted", restart, is_brief=True),
    "hung": Case("hangs", hang),
    "stalled": Case(f"stalls for {1000 * STALL_SECONDS:.0f} ms", stall),
    "distant-killed": Case("is killed", kill, has_distant_member=True),
    "distant-restarted": Case("is restarted", restart, has_distant_member=True),
    "distant-hung": Case("hangs", hang, has_distant_member=True),
}


@contextlib.contextmanager
def hosts_with_distant_member(options: argparse.Namespace) -> Iterator[DelayedNetwork]:
    """Yields a network with a host for each member and a near one for the client, on which this process runs meanwhile."""
    with DelayedNetwork(options.bin, DISTANT_ROUND_TRIP_MS, distant_host=DISTANT_MEMBER) as network:
        hosts = [network.add_host(k) for k in range(1, options.members + 2)]
        with hosts[-1].entered():
            yield network


def run_trial(store: Members, client: Client, case: Case, traffic: str) -> dict:
    if case.has_distant_member and store.wait_leader() == DISTANT_MEMBER:
        store.make_leader(NEAR_MEMBER)
    before = store.wait("a leader", store.undisputed)
    client.errors = []
    client.send_traffic(TRAFFIC[traffic], random.uniform(*LEADING_SECONDS))
    began = time.time()
    pause_ms = case.fault(store, client, before["leader"])
    after = store.wait("a leader", store.undisputed)
    return {"time": began, "traffic": traffic, "pause_ms": pause_ms, "errors": client.errors, "leader": before["leader"], "successor": after["leader"],
            "old_term": before["term"], "new_term": after["term"]}


def measure_case(options: argparse.Namespace, name: str, n_members: int) -> dict:
    case, options = CASES[name], argparse.Namespace(**vars(options) | {"members": n_members})
    hosts = hosts_with_distant_member(options) if case.has_distant_member else contextlib.nullcontext()
    with hosts as network, script.workspace(options) as (directory, launcher):
        store = Members(options, directory, launcher, settings={"log_level": "info"}, network=network)
        store.start()
        store.wait_voters(store.ids)
        with Client(store.socket) as client:
            client.repeat(WRITE)
            trials = [run_trial(store, client, case, traffic) for traffic in itertools.islice(itertools.cycle(options.traffic), options.rounds)]
        return {"case": name, "members": n_members, "directory": directory, "trials": trials}


def print_row(table: script.Table, row: dict) -> None:
    case, trials = CASES[row["case"]], row["trials"]
    pauses = [trial["pause_ms"] for trial in trials]
    errors = collections.Counter(error for trial in trials for error in trial["errors"])
    table.line(case.title + (", one member is distant" if case.has_distant_member else ""), row["members"], statistics.median(pauses), max(pauses),
               sum(trial["new_term"] - trial["old_term"] for trial in trials),
               sum(trial["successor"] == DISTANT_MEMBER for trial in trials) if case.has_distant_member else "",
               "   " + (", ".join(f"{count} {error}" for error, count in errors.items()) or "none"))


def measure(options: argparse.Namespace) -> list[dict]:
    if any(CASES[name].has_distant_member for name in options.only):
        need_hosts()
    print(f"{script.describe_machine()}; milliseconds until the next acknowledged write, in {options.rounds} trials")
    table = script.Table(("the leader", "<37"), ("members", ">7", "{}"), ("median", ">8", "{:.0f}"), ("longest", ">9", "{:.0f}"), ("new terms", ">11", "{}"),
                         ("distant wins", ">14", "{}"), ("   errors", ""))
    rows = []
    for is_brief in (True, False):
        jobs = [(options, name, int(n_members)) for name in options.only if CASES[name].is_brief == is_brief for n_members in options.members]
        for row in script.side_by_side(measure_case, jobs):
            print_row(table, row)
            rows.append(row)
    return rows


def parse_options() -> argparse.Namespace:
    parser = script.make_parser(__doc__, rounds=50)
    script.add_list(parser, "--only", CASES, "the cases")
    script.add_list(parser, "--members", ("3", "5"), "the sizes of the clusters")
    script.add_list(parser, "--traffic", TRAFFIC, "what the client does before a fault, in turns")
    parser.add_argument("--keep", action="store_true", help="leave data and logs; the JSON has the directory of each case and the time of each trial")
    return script.parse(parser)


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
