#!/usr/bin/env python3
"""Compares the throughput of raft-kv's Redis protocol with its line protocol and with Debian's redis-server.

Each round measures every server once, and the table shows the medians. README.md in this folder explains the loads.
"""
import csv
import os
import shutil
import statistics
import subprocess
import sys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

import script
from cluster import end_with_parent
from script import Failure
from stores import RaftKv, Redis, choose_loads, fill_arguments, run_bench, sizes

LINES, RAFT, ALWAYS, EVERYSEC = COLUMNS = ("lines", "raft-kv", "always", "everysec")
TESTS = "ping,set,get,incr,mset"
# These loads run through raft-bench, which speaks both protocols. Columns: name, connections, pipeline depth, percentage of gets.
PAIRED_LOADS = [
    ("set 50", 50, 1, 0),
    ("set 50x16", 50, 16, 0),
    ("get 50", 50, 1, 100),
    ("get 50x16", 50, 16, 100),
    ("set 1x100", 1, 100, 0),
    ("mix 1x100", 1, 100, 50),
]
OWN_LOADS = "redis-benchmark"


def redis_benchmark(options, path, pipeline):
    """Runs redis-benchmark. Returns {test name: operations per second}."""
    count = options.requests * (8 if pipeline > 1 else 1)
    command = ["redis-benchmark", "-s", path, "-t", TESTS, "-c", "50", "-P", str(pipeline), "-n", str(count), "-r", str(options.keys),
               "-d", str(options.value_size), "--csv"]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, check=False, preexec_fn=end_with_parent)
    rows = list(csv.reader(done.stdout.splitlines()))[1:]
    if done.returncode != 0 or len(rows) != len(TESTS.split(",")) + 1:
        raise Failure(f"{' '.join(command)} ended with {done.returncode}: {done.stderr[-500:]}")
    suffix = f" 50x{pipeline}" if pipeline > 1 else " 50"
    return {row[0].split(" (")[0] + suffix: float(row[1]) for row in rows}


def raft_bench(options, protocol, path, load):
    _, connections, depth, gets = load
    row = run_bench(options, [protocol, path, *sizes(options), "-c", str(connections), "-d", str(depth), "--get", str(gets),
                              "--duration", str(options.duration), "--warmup", "0.3"])
    if row["errors"] or row["unanswered"]:
        raise Failure(f"{load[0]} at {path}: {row['errors']} errors, {row['unanswered']} unanswered: {row['first_error']}")
    return row["ops_per_second"]


def measure_rounds(options, stores):
    """Returns {load: {column: [operations per second in each round]}}."""
    figures = {}

    def note(load, column, figure):
        figures.setdefault(load, {}).setdefault(column, []).append(figure)

    for _ in range(options.rounds):
        for load in [load for load in PAIRED_LOADS if load[0] in options.loads]:
            note(load[0], LINES, raft_bench(options, "--socket", stores[RAFT].socket, load))
            for column, store in stores.items():
                note(load[0], column, raft_bench(options, "--redis", store.socket, load))
        for pipeline in (1, 16) if OWN_LOADS in options.loads else ():
            for column, store in stores.items():
                try:
                    for test, figure in redis_benchmark(options, store.socket, pipeline).items():
                        note(test, column, figure)
                except Failure as failure:
                    print(f"{column}: left out: {failure}", file=sys.stderr)
    return figures


def print_table(options, figures):
    print(f"\noperations in a second, {options.members} members, {options.value_size}-byte values, median of {options.rounds} rounds")
    print("lines: the line protocol's put and get; always, everysec: one redis-server with this appendfsync")
    table = script.Table(("load", "<20"), *((column, ">11", "{:,.0f}") for column in COLUMNS),
                         *((f"to {other}", ">11", "{:.2f}x") for other in (LINES, ALWAYS)))
    medians = {load: {column: statistics.median(values) for column, values in row.items()} for load, row in figures.items()}
    for load, row in medians.items():
        table.line(load, *(row.get(column, "") for column in COLUMNS),
                   *(row[RAFT] / row[other] if RAFT in row and other in row else "" for other in (LINES, ALWAYS)))
    if {"mix 1x100", "set 1x100"} <= medians.keys():
        print(f"a mix of SET and GET on one connection is {medians['mix 1x100'][RAFT] / medians['set 1x100'][RAFT]:.2f} times as fast as SETs alone")
    return medians


def parse_options():
    parser = script.make_parser(__doc__, members=3, rounds=3, duration=1.5, keys=100000, value_size=256)
    parser.add_argument("--requests", type=int, default=50000, help="of each test of redis-benchmark; eight times as many with a pipeline")
    parser.add_argument("--loads", help="comma-separated names of the table's first lines, and redis-benchmark for its own")
    options = script.parse(parser)
    options.loads = [load[0] for load in choose_loads(options, parser, (*PAIRED_LOADS, (OWN_LOADS,)))]
    options.key_size = 16
    return options


def measure(options):
    if shutil.which("redis-benchmark") is None:
        raise Failure("there is no redis-benchmark here: apt-get install redis-tools")
    with script.workspace(options) as (directory, launcher):
        stores = {RAFT: RaftKv(options, directory, launcher)}
        for policy in (ALWAYS, EVERYSEC):
            os.mkdir(os.path.join(directory, policy))
            stores[policy] = Redis(options, os.path.join(directory, policy), launcher, policy)
        for store in stores.values():
            store.start()
            protocol = "--socket" if store is stores[RAFT] else "--redis"
            run_bench(options, [protocol, store.socket, *fill_arguments(options)])
        figures = measure_rounds(options, stores)
        medians = print_table(options, figures)
        stores[RAFT].end()
    return {"options": vars(options), "medians": medians, "rounds": figures}


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
