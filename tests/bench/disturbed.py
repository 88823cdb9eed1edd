#!/usr/bin/env python3
"""Measures how background work in a large store raises the p99 latency of puts from 64 connections.

    disturbed.py --bin build [--keys 1000000] [--only snapshot,join]

The kinds of background work are: the leader writes snapshots; an empty member joins; half of all keys expire; a client scans all keys;
a client keeps sending pipelines of requests that are cheap to send and expensive to serve.
"""
import argparse
import os
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Callable

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

import script
from members import Load, Members
from script import Failure
from stores import fill_arguments, run_bench

EXPIRY_SECONDS = 120
LAG_MAX = 10000  # a member that joins under load counts as caught up when it lags by at most this number of entries
BATCH = 1000  # requests per pipeline
LARGE_WRITES = 100  # requests per pipeline that each modify a 1 MB value
SLOWER = 4  # assumed maximum slowdown of writing keys with a TTL, compared with the initial filling of the store


def disturb_by_snapshots(store: Members, load: Load) -> str:
    leader, n = store.status()["leader"], 0
    while load.running():
        store.take_snapshot(leader)
        n += 1
    return f"{n} snapshots"


def disturb_by_join(store: Members, load: Load) -> str:
    """Repeatedly restarts a follower with an empty data directory while the load runs."""
    (leader, follower), n = store.leader_and_follower(), 0
    while load.running():
        store.join_empty(follower, leader, LAG_MAX)
        n += 1
    return f"{n} joins"


def disturb_by_scan(store: Members, load: Load) -> str:
    n = 0
    while load.running():
        subprocess.run([store.program("raftctl"), "--config", store.config, "scan", ""], stdout=subprocess.DEVNULL, check=True)
        n += 1
    return f"{n} scans"


def count_expiring(store: Members) -> int:
    return int(store.expect("--timeout", 30000, "count", "expiring/"))


def put_expiring(store: Members, keys: int, per_second: float) -> float:
    """Writes keys that all expire at the same moment, and returns that moment."""
    at = time.monotonic() + SLOWER * keys / per_second + 2
    value = "v" * store.options.value_size
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(store.socket)
        replies = connection.makefile("rb")
        for first in range(0, keys, BATCH):
            ttl = int(1000 * (at - time.monotonic()))
            if ttl <= 0:
                raise Failure("the keys expire before all are there")
            connection.sendall("".join(f"put -t {ttl}ms expiring/{k} {value}\n" for k in range(first, first + BATCH)).encode())
            for _ in range(BATCH):
                reply = replies.readline()
                if not reply.startswith(b"OK "):
                    raise Failure(f"put -t got the reply {reply!r}")
    return at


def disturb_by_expiry(store: Members, load: Load) -> str:
    """Counts the keys that expire while the load runs. put_expiring() has written them beforehand."""
    before = count_expiring(store)
    load.process.wait()
    return f"{before - count_expiring(store):,} keys"


def send_again_and_again(store: Members, load: Load, commands: list[bytes]) -> str:
    """Repeats a pipeline of Redis commands while the load runs. Each command must have an integer reply."""
    n = 0
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(store.socket)
        replies = connection.makefile("rb")
        requests = b"".join(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)
                            for words in map(bytes.split, commands))
        while load.running():
            connection.sendall(requests)
            for command in commands:
                reply = replies.readline()
                if not reply.startswith(b":"):
                    raise Failure(f"{command!r} got the reply {reply!r}")
            n += len(commands)
    return f"{n:,} requests"


def disturb_by_counts(store: Members, load: Load) -> str:
    return send_again_and_again(store, load, [b"DBSIZE"] * BATCH)


def disturb_by_large_values(store: Members, load: Load) -> str:
    """Sends 50-byte requests that each make every member copy and hash a 1 MB value."""
    return send_again_and_again(store, load, [b"SETRANGE large 1000000 x"] * LARGE_WRITES)


DISTURBANCES: dict[str, tuple[str, Callable[[Members, Load], str]]] = {
    "snapshot": ("the leader writes snapshots", disturb_by_snapshots),
    "join": ("an empty member joins", disturb_by_join),
    "expiry": ("keys expire", disturb_by_expiry),
    "scan": ("all keys are scanned", disturb_by_scan),
    "counts": ("all keys are counted", disturb_by_counts),
    "large": ("a value of 1 MB is rewritten", disturb_by_large_values),
}


def run_load(store: Members, options: argparse.Namespace, disturb: Callable[[Members, Load], str] | None) -> tuple[dict, str]:
    load = Load(store, ["-c", str(options.connections), "--duration", str(options.seconds), "--warmup", "0.3"])
    happened = disturb(store, load) if disturb is not None else ""
    return load.result(), happened


def measure_disturbance(store: Members, options: argparse.Namespace, name: str, per_second: float, table: script.Table) -> dict:
    """Alternates calm and disturbed runs, so that changes in the machine's speed affect both equally."""
    title, disturb = DISTURBANCES[name]
    rounds, happened = [], ""
    for _ in range(options.rounds):
        at = put_expiring(store, options.keys, per_second) if name == "expiry" else 0.0
        store.wait_quiet()
        if name == "expiry":
            time.sleep(max(0.0, at - time.monotonic()))
            disturbed, happened = run_load(store, options, disturb)
            store.wait("the last key to expire", lambda: count_expiring(store) == 0, EXPIRY_SECONDS)
            store.wait_quiet()
            calm, _ = run_load(store, options, None)
        else:
            calm, _ = run_load(store, options, None)
            store.wait_quiet()
            disturbed, happened = run_load(store, options, disturb)
        rounds.append({"calm": calm["all"], "disturbed": disturbed["all"], "calm_per_second": calm["ops_per_second"],
                       "disturbed_per_second": disturbed["ops_per_second"]})
    ratio = statistics.median(one["disturbed"]["p99_us"] / one["calm"]["p99_us"] for one in rounds)
    figures = {key: statistics.median(one[state][p] for one in rounds) / 1e3
               for key, state, p in (("calm", "calm", "p99_us"), ("disturbed", "disturbed", "p99_us"), ("longest", "disturbed", "max_us"))}
    speed = statistics.median(one["disturbed_per_second"] / one["calm_per_second"] for one in rounds)
    table.line(title, figures["calm"], figures["disturbed"], ratio, figures["longest"], speed, "   " + happened)
    return {"ratio": ratio, "rounds": rounds}


def parse_options() -> argparse.Namespace:
    parser = script.make_parser(__doc__, members=3, rounds=3, keys=1000000, key_size=16, value_size=256)
    script.add_list(parser, "--only", DISTURBANCES, "the kinds of background work")
    parser.add_argument("--connections", type=int, default=64)
    parser.add_argument("--seconds", type=float, default=5, help="of each load")
    return script.parse(parser)


def measure(options: argparse.Namespace) -> dict[str, dict]:
    results = {}
    with script.workspace(options) as (directory, launcher):
        store = Members(options, directory, launcher)
        store.start()
        fill = run_bench(options, ["--socket", store.socket, *fill_arguments(options)])
        print(f"{options.members} members with {options.keys:,} keys, {options.connections} connections that put; milliseconds")
        table = script.Table(("while", "<30"), ("calm p99", ">10", "{:.1f}"), ("p99", ">11", "{:.1f}"), ("ratio", ">7", "{:.2f}"),
                             ("longest", ">10", "{:.0f}"), ("puts/s", ">8", "{:.2f}"), ("   meanwhile", ""))
        for name in options.only:
            results[name] = measure_disturbance(store, options, name, fill["ops_per_second"], table)
        store.end()
    return results


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
