#!/usr/bin/env python3
"""Measures how long a client's write waits when the leader is killed, is restarted, or falls silent.

    failover.py --bin build [--rounds 50] [--only killed,restarted]

One client writes through the bridge, as an application would. The cluster uses the default timeouts.
"""
import argparse
import concurrent.futures
import os
import signal
import socket
import statistics
import sys
import threading
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

import script
from script import Failure
from stores import RaftKv

IDLE_SECONDS = 1.0
WRITES_BEFORE = 50
SLOW_MS = 100
GIVE_UP_SECONDS = 60


class Client:
    def __init__(self, path: str) -> None:
        self.connection = socket.socket(socket.AF_UNIX)
        self.connection.connect(path)
        self.connection.settimeout(GIVE_UP_SECONDS)
        self.replies = self.connection.makefile("rb")
        self.n_failed = 0

    def put(self) -> float:
        """Repeats a write until it is acknowledged, and returns the milliseconds that this took."""
        began = time.monotonic()
        while True:
            self.connection.sendall(b"put failover value\n")
            reply = self.replies.readline()
            if reply.startswith(b"OK "):
                return 1000 * (time.monotonic() - began)
            if not reply or time.monotonic() > began + GIVE_UP_SECONDS:
                raise Failure(f"put got the reply {reply!r}")
            self.n_failed += 1

    def longest_put(self, done: threading.Event) -> float:
        """Writes until `done` is set, and returns the milliseconds of the slowest write."""
        longest = self.put()
        while not done.is_set():
            longest = max(longest, self.put())
        return longest


def led(store: RaftKv) -> dict | None:
    """Returns the status if all members are reachable and exactly one claims to be leader. A deposed leader may still claim that role."""
    status = store.ready()
    return status if status is not None and [member["role"] for member in status["members"]].count("leader") == 1 else None


def write_after_signal(store: RaftKv, client: Client, leader: int, signum: int) -> float:
    """Returns the milliseconds from the signal until the next write is acknowledged."""
    began = time.monotonic()
    store.members[leader].signal(signum)
    client.put()
    return 1000 * (time.monotonic() - began)


def start_again(store: RaftKv, member: int) -> None:
    store.members[member].reap()
    store.members[member].start(wait=False)


def kill(store: RaftKv, client: Client, leader: int) -> float:
    took = write_after_signal(store, client, leader, signal.SIGKILL)
    start_again(store, leader)
    return took


def restart(store: RaftKv, client: Client, leader: int) -> float:
    """Restarts the leader as systemd would. It may serve a few more writes after SIGTERM, so the slowest write until it is back counts."""
    done = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        longest = pool.submit(client.longest_put, done)
        try:
            store.members[leader].signal(signal.SIGTERM)
            start_again(store, leader)
            store.wait("the restart", lambda: led(store))
        finally:
            done.set()
        return longest.result()


def silence(store: RaftKv, client: Client, leader: int) -> float:
    try:
        return write_after_signal(store, client, leader, signal.SIGSTOP)
    finally:
        store.members[leader].signal(signal.SIGCONT)


def silence_when_idle(store: RaftKv, client: Client, leader: int) -> float:
    time.sleep(IDLE_SECONDS)
    return silence(store, client, leader)


# Each case has a title, a function that runs one trial, and a goal for the median in milliseconds.
CASES = {
    "killed": ("the leader is killed", kill, 30),
    "restarted": ("it is restarted", restart, 30),
    "silent": ("it hangs while clients write", silence, 1500),
    "silent-idle": ("it hangs after a second without requests", silence_when_idle, 1500),
}


def run_trial(store: RaftKv, client: Client, trial) -> float:
    leader = store.wait("a leader", lambda: led(store))["leader"]
    for _ in range(WRITES_BEFORE):
        client.put()
    return trial(store, client, leader)


def measure(options: argparse.Namespace) -> dict[str, list[float]]:
    results = {}
    with script.workspace(options) as (directory, launcher):
        store = RaftKv(options, directory, launcher)
        store.start()
        client = Client(store.socket)
        print(f"{script.describe_machine()}; {options.members} members; milliseconds until the next acknowledged write, in {options.rounds} trials")
        table = script.Table(("", "<42"), ("median", ">8", "{:.0f}"), ("goal", ">7", "{}"), ("longest", ">9", "{:.0f}"),
                             (f"above {SLOW_MS} ms", ">14"), ("failed writes", ">15", "{}"))
        for title, trial, goal in (CASES[name] for name in options.only):
            client.n_failed = 0
            times = results[title] = [run_trial(store, client, trial) for _ in range(options.rounds)]
            n_slow = sum(took > SLOW_MS for took in times)
            table.line(title, statistics.median(times), goal, max(times), f"{n_slow} of {len(times)}", client.n_failed)
    return results


def parse_options() -> argparse.Namespace:
    parser = script.make_parser(__doc__, members=3, rounds=50)
    parser.add_argument("--only", default=",".join(CASES), help="some of: %(default)s")
    options = script.parse(parser)
    options.only = [name.strip() for name in options.only.split(",")]
    unknown = [name for name in options.only if name not in CASES]
    if unknown:
        parser.error(f"no such case: {unknown[0]}; the cases are {', '.join(CASES)}")
    if options.members < 3:
        parser.error("--members must be at least 3, because the others must form a quorum without the leader")
    return options


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
