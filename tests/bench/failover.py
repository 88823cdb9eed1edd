#!/usr/bin/env python3
"""Measures how long a Redis client's write waits when the leader fails, which errors it gets, and whether a distant member becomes the leader.

    failover.py --bin build [--rounds 30] [--members 3,5,7] [--only killed,hung]

One client sends its commands through the bridge, as an application would. The cluster has the default timeouts. The cases with sites need root.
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
from cluster import built
from injection.slow_disk import SlowDisk
from members import Members
from namespaces.hosts import DelayedNetwork, need_hosts
from script import Failure

WRITE, READ = ("SET", "failover", "value"), ("GET", "failover")
TRAFFIC = {"writes": WRITE, "reads": READ, "idle": None}
TRAFFIC_INTERVAL_SECONDS = 0.02
# A new leader needs time to measure its round trips and to choose its successor. The range spreads the faults over a heartbeat interval.
LEADING_SECONDS = (1.5, 1.6)
STALL_SECONDS = 0.7
PAUSE_SECONDS = (1.1, 1.4)
SLOW_SYNC_MS = 200
GIVE_UP_SECONDS = 60
# The distant member has the lowest id, so that it would win if ids decided the succession.
DISTANT_MEMBER = 1


class Layout(NamedTuple):
    """`sites` has a letter for each member, by the size of the cluster. The client is at the last site, and `leader` leads before each trial."""
    sites: dict[int, str]
    round_trip_ms: int
    leader: int


ONE_DISTANT = Layout({3: "abb", 5: "abbbb"}, 60, leader=2)
# The client is at neither the old nor the new leader's site, which is the worst case.
THREE_SITES = Layout({5: "aabbc", 7: "aaabbcc"}, 40, leader=1)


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


def longest_write_during(client: Client, action: Callable[[], object]) -> float:
    done = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        longest = pool.submit(client.longest_write, done)
        try:
            action()
        finally:
            done.set()
        return longest.result()


@contextlib.contextmanager
def hanging(store: Members, members: list[int]) -> Iterator[None]:
    for member in members:
        store.members[member].signal(signal.SIGSTOP)
    try:
        yield
    finally:
        for member in members:
            store.members[member].resume()


def restart(store: Members, client: Client, leader: int) -> float:
    """Restarts the leader as systemd would. It may serve a few more writes after SIGTERM, so the slowest write until it is back counts."""
    def action() -> None:
        store.members[leader].signal(signal.SIGTERM)
        start_again(store, leader)
        store.wait_leader()

    return longest_write_during(client, action)


def stop(store: Members, client: Client, leader: int) -> float:
    """The leader returns only afterwards, as after a reboot. The signal comes at any point of a slow write."""
    def action() -> None:
        time.sleep(random.uniform(0, SLOW_SYNC_MS / 1000))
        store.members[leader].signal(signal.SIGTERM)
        store.members[leader].reap()

    took = longest_write_during(client, action)
    store.members[leader].start(wait=False)
    return took


def stop_beside_dead_host(store: Members, client: Client, leader: int) -> float:
    """The voter that the leader would choose first has just failed."""
    with hanging(store, [min(k for k in store.ids if k != leader)]):
        return stop(store, client, leader)


def hang(store: Members, client: Client, leader: int) -> float:
    with hanging(store, [leader]):
        return client.repeat(WRITE)


def lose_site(store: Members, client: Client, leader: int) -> float:
    sites = THREE_SITES.sites[len(store.ids)]
    with hanging(store, [k for k in store.ids if sites[k - 1] == sites[leader - 1]]):
        return client.repeat(WRITE)


def pause_all(store: Members, client: Client, _leader: int) -> float:
    """Returns by how much the slowest write has outlasted the pause."""
    seconds = random.uniform(*PAUSE_SECONDS)

    def action() -> None:
        time.sleep(TRAFFIC_INTERVAL_SECONDS)
        with hanging(store, random.sample(store.ids, len(store.ids))):
            time.sleep(seconds)
        time.sleep(STALL_SECONDS)

    return max(0, longest_write_during(client, action) - 1000 * seconds)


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
    sizes: tuple[int, ...] = (3, 5)
    layout: Layout | None = None
    sync_ms: int = 0  # The disks are this slow during the fault.
    is_brief: bool = False

    @property
    def wave(self) -> int:
        """Only the cases of one wave run side by side, because more clusters would distort each other's pauses."""
        return 0 if self.is_brief else 1 if self.layout is None else 2


CASES = {
    "killed": Case("is killed", kill, is_brief=True),
    "restarted": Case("is restarted", restart, is_brief=True),
    "hung": Case("hangs", hang),
    "stalled": Case(f"stalls for {1000 * STALL_SECONDS:.0f} ms", stall),
    "paused": Case("is paused with all others (beyond the pause)", pause_all),
    "slow-stopped": Case(f"is stopped, syncs take {SLOW_SYNC_MS} ms", stop, sync_ms=SLOW_SYNC_MS),
    "slow-stopped-beside-dead": Case("is stopped likewise, and a host is dead", stop_beside_dead_host, (5,), sync_ms=SLOW_SYNC_MS),
    "distant-killed": Case("is killed, one member is distant", kill, layout=ONE_DISTANT),
    "distant-restarted": Case("is restarted, one member is distant", restart, layout=ONE_DISTANT),
    "distant-hung": Case("hangs, one member is distant", hang, layout=ONE_DISTANT),
    "site": Case("fails with its site, one of three", lose_site, (5, 7), THREE_SITES),
}


@contextlib.contextmanager
def hosts_at_sites(options: argparse.Namespace, layout: Layout) -> Iterator[DelayedNetwork]:
    """Yields a network with a host for each member and one for the client, on which this process runs meanwhile."""
    with DelayedNetwork(options.bin, layout.round_trip_ms, sites=layout.sites[options.members]) as network:
        hosts = [network.add_host(k) for k in range(1, options.members + 2)]
        with hosts[-1].entered():
            yield network


def run_trial(store: Members, client: Client, case: Case, disk: SlowDisk, traffic: str) -> dict:
    if case.layout is not None and store.wait_leader() != case.layout.leader:
        store.make_leader(case.layout.leader)
    before = store.wait("a leader", store.undisputed)
    client.errors = []
    client.send_traffic(TRAFFIC[traffic], random.uniform(*LEADING_SECONDS))
    began = time.time()
    disk.set_sync_ms(case.sync_ms)
    pause_ms = case.fault(store, client, before["leader"])
    disk.set_sync_ms(0)
    after = store.wait("a leader", store.undisputed)
    return {"time": began, "traffic": traffic, "pause_ms": pause_ms, "errors": client.errors, "leader": before["leader"], "successor": after["leader"],
            "old_term": before["term"], "new_term": after["term"]}


def measure_case(options: argparse.Namespace, name: str, n_members: int) -> dict:
    case, options = CASES[name], argparse.Namespace(**vars(options) | {"members": n_members})
    hosts = hosts_at_sites(options, case.layout) if case.layout is not None else contextlib.nullcontext()
    with hosts as network, script.workspace(options) as (directory, launcher):
        disk = SlowDisk(built(options.bin, "libslow-disk.so"), os.path.join(directory, "delay"))
        store = Members(options, directory, launcher, settings={"log_level": "info"}, network=network, wrapper=disk.wrapper if case.sync_ms else ())
        store.start()
        store.wait_voters(store.ids)
        with Client(store.socket) as client:
            client.repeat(WRITE)
            trials = [run_trial(store, client, case, disk, traffic) for traffic in itertools.islice(itertools.cycle(options.traffic), options.rounds)]
        return {"case": name, "members": n_members, "directory": directory, "trials": trials}


def print_row(table: script.Table, row: dict) -> None:
    case, trials = CASES[row["case"]], row["trials"]
    pauses = [trial["pause_ms"] for trial in trials]
    errors = collections.Counter(error for trial in trials for error in trial["errors"])
    table.line(case.title, row["members"], statistics.median(pauses), max(pauses),
               sum(trial["new_term"] - trial["old_term"] for trial in trials),
               sum(trial["successor"] == DISTANT_MEMBER for trial in trials) if case.layout is ONE_DISTANT else "",
               "   " + (", ".join(f"{count} {error}" for error, count in errors.items()) or "none"))


def measure(options: argparse.Namespace) -> list[dict]:
    if any(CASES[name].layout is not None for name in options.only):
        need_hosts()
    print(f"{script.describe_machine()}; milliseconds until the next acknowledged write, in {options.rounds} trials")
    table = script.Table(("the leader", "<45"), ("members", ">7", "{}"), ("median", ">8", "{:.0f}"), ("longest", ">9", "{:.0f}"), ("new terms", ">11", "{}"),
                         ("distant wins", ">14", "{}"), ("   errors", ""))
    rows = []
    for wave in range(3):
        jobs = [(options, name, n_members) for name in options.only if CASES[name].wave == wave
                for n_members in CASES[name].sizes if str(n_members) in options.members]
        for row in script.side_by_side(measure_case, jobs):
            print_row(table, row)
            rows.append(row)
    return rows


def parse_options() -> argparse.Namespace:
    parser = script.make_parser(__doc__, rounds=30)
    script.add_list(parser, "--only", CASES, "the cases")
    script.add_list(parser, "--members", ("3", "5", "7"), "the sizes of the clusters")
    script.add_list(parser, "--traffic", TRAFFIC, "what the client does before a fault, in turns")
    parser.add_argument("--keep", action="store_true", help="leave data and logs; the JSON has the directory of each case and the time of each trial")
    return script.parse(parser)


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
