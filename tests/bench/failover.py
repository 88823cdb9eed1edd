#!/usr/bin/env python3
"""Measures the failover time, from killing or freezing the leader to the next acknowledged write.

    failover.py --bin build [--rounds 15]

One client writes through the bridge, as an application would. The cluster uses the default timeouts.
"""
import argparse
import signal
import socket
import statistics
import sys
import time

import script
from stores import Failure, RaftKv, wait_for

CALM_SECONDS = 1.0
WRITES_BEFORE = 50
# Columns: title, signal for the leader, idle seconds before the signal, target in milliseconds.
CASES = [
    ("the leader is killed", signal.SIGKILL, 0.0, 30),
    ("it hangs while clients write", signal.SIGSTOP, 0.0, 400),
    ("it hangs after a second without requests", signal.SIGSTOP, CALM_SECONDS, 400),
]


class Client:
    def __init__(self, path: str) -> None:
        self.connection = socket.socket(socket.AF_UNIX)
        self.connection.connect(path)
        self.answers = self.connection.makefile("rb")

    def put(self) -> None:
        self.connection.sendall(b"put failover value\n")
        answer = self.answers.readline()
        if not answer.startswith(b"OK "):
            raise Failure(f"put was answered with {answer!r}")


def led(store: RaftKv) -> dict | None:
    """Returns the status if all members are reachable and exactly one claims to be leader. A deposed leader may still claim that role."""
    status = store.ready()
    return status if status is not None and [member["role"] for member in status["members"]].count("leader") == 1 else None


def end_leader(store: RaftKv, client: Client, signum: int, calm_seconds: float) -> float:
    """Signals the leader, and returns the milliseconds until the next write is acknowledged. Then resumes or restarts that member."""
    leader = wait_for("a leader", store.processes, lambda: led(store))["leader"]
    for _ in range(WRITES_BEFORE):
        client.put()
    time.sleep(calm_seconds)
    process = store.processes.running[f"raftd-{leader}"]
    began = time.monotonic()
    process.send_signal(signum)
    client.put()
    took = 1000 * (time.monotonic() - began)
    if signum == signal.SIGSTOP:
        process.send_signal(signal.SIGCONT)
        return took
    store.processes.await_end(f"raftd-{leader}")
    store.start_raftd(leader)
    return took


def measure(options: argparse.Namespace) -> dict[str, list[float]]:
    results = {}
    with script.workspace(options) as (directory, processes):
        store = RaftKv(options, directory, processes)
        store.start()
        client = Client(store.socket)
        print(f"{options.members} members; milliseconds until the next acknowledged write")
        table = script.Table(("", "<42"), ("median", ">8", "{:.0f}"), ("longest", ">9", "{:.0f}"), ("goal", ">7", "{}"))
        for title, signum, calm_seconds, goal in CASES:
            times = [end_leader(store, client, signum, calm_seconds) for _ in range(options.rounds)]
            results[title] = times
            table.line(title, statistics.median(times), max(times), goal)
    return results


if __name__ == "__main__":
    sys.exit(script.run(measure, script.parse(script.make_parser(__doc__, members=3, rounds=15))))
