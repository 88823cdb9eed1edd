#!/usr/bin/env python3
"""Measures how long a change takes to reach all watchers of a key, and to reach one quiet watcher beside a busy neighbour.

raft-kv and etcd are measured alternately, several times. The latency is the time from sending a put until the last watcher has read it.
Each watcher has its own connection. The neighbour writes other keys at a fixed rate, through a bridge of its own as on another host.
"""
import os
import statistics
import sys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

import quiet_watcher
import script
from script import Failure
from stores import Etcd, RaftKv, run_bench

TARGETS = {"raft-kv": lambda store: ["--socket", store.socket], "etcd": lambda store: store.begin_load()[:2]}


def measure_rounds(options, stores):
    """Returns {store name: [median latency of each round, in milliseconds]}."""
    figures = {name: [] for name in stores}
    for _ in range(options.rounds):
        for name, store in stores.items():
            row = run_bench(options, [*TARGETS[name](store), "--watch", "-c", str(options.watchers), "--ops", str(options.changes)])
            if row["errors"]:
                raise Failure(f"{name}: {row['errors']} changes did not reach everybody in time")
            figures[name].append(row["all"]["p50_us"] / 1000)
    return figures


def report_many(options, figures):
    medians = {name: statistics.median(row) for name, row in figures.items()}
    print(f"one change to {options.watchers} watchers, {options.members} members, median of {options.rounds} rounds of {options.changes} changes")
    for name, row in figures.items():
        print(f"{name:<10}{medians[name]:>8.2f} ms   rounds: {' '.join(f'{figure:.2f}' for figure in row)}")
    print(f"raft-kv takes {medians['raft-kv'] / medians['etcd']:.2f} of etcd's time", flush=True)
    return {"medians_ms": medians, "rounds_ms": figures}


def parse_options():
    parser = script.make_parser(__doc__, members=3, rounds=5)
    parser.add_argument("--watchers", type=int, default=1000)
    parser.add_argument("--changes", type=int, default=50, help="in each round")
    parser.add_argument("--seconds", type=float, default=4, help="of the quiet watcher, in each round and beside each neighbour")
    parser.add_argument("--pause", type=float, default=20, help="the mean milliseconds between two changes for the quiet watcher")
    parser.add_argument("--same-bridge", action="store_true", help="the neighbour uses the bridge of the quiet watcher")
    return script.parse(parser)


def measure(options):
    with script.workspace(options) as (directory, launcher):
        stores = {"raft-kv": RaftKv(options, directory, launcher), "etcd": Etcd(options, directory, launcher)}
        for store in stores.values():
            store.start()
        many = report_many(options, measure_rounds(options, stores))
        quiet = quiet_watcher.measure(options, launcher, stores)
    return {"options": vars(options), **many, "quiet_watcher": quiet}


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
