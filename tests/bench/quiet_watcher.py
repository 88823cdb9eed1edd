"""The part of watchers.py that measures the time from a write to one quiet watcher, alone and beside a neighbour that writes other keys."""
import argparse
import json
import math
import os
import subprocess
import time

import script
from cluster import Launcher, end_with_parent
from script import Failure

# Each neighbour has its writes a second, and the size of their values. raft-bench sends etcd at most 16,000 bytes in a request.
NEIGHBOURS = {"none": (0, 0), "2,000 small values/s": (2000, 256), "10 MB/s": (1000, 10_000), "full speed": (math.inf, 256)}
NEIGHBOUR_OPTIONS = ["--connections", "16", "--depth", "16", "--keys", "1000"]
FULL_SPEED_OPTIONS = ["--connections", "50", "--depth", "16", "--keys", "1000"]  # This is the pipelined load of `make bench`.
WARMUP_SECONDS = 0.5
MARGIN_SECONDS = 1  # The neighbour writes for this much longer, because the watcher has a warm-up of its own.


def start_bench(options: argparse.Namespace, *arguments) -> subprocess.Popen:
    command = [os.path.join(options.bin, "raft-bench"), "--json", *map(str, arguments)]
    return subprocess.Popen(command, stdout=subprocess.PIPE, preexec_fn=end_with_parent)


def finish_bench(process: subprocess.Popen, who: str) -> tuple[dict, list[float]]:
    """Returns the result of raft-bench, and the latencies in milliseconds that it has printed before."""
    output = process.communicate()[0]
    if process.returncode != 0:
        raise Failure(f"{who} ended with {process.returncode}")
    *samples, last = output.splitlines()
    row = json.loads(last)
    if row["errors"]:
        raise Failure(f"{who} had {row['errors']} errors: {row['first_error'] or 'a change did not arrive in time'}")
    return row, [float(sample) / 1000 for sample in samples]


def run_round(options: argparse.Namespace, name: str, target: list[str], neighbour_target: list[str], load: tuple[float, int]) -> dict:
    rate, value_size = load
    neighbour = None
    if rate > 0:
        pace = FULL_SPEED_OPTIONS if rate == math.inf else [*NEIGHBOUR_OPTIONS, "--rate", rate]
        neighbour = start_bench(options, *neighbour_target, *pace, "--value-size", value_size,
                                "--warmup", WARMUP_SECONDS, "--duration", options.seconds + MARGIN_SECONDS)
    time.sleep(WARMUP_SECONDS)
    watcher = start_bench(options, *target, "--watch", "--samples", "--pause", options.pause, "--duration", options.seconds)
    _, samples = finish_bench(watcher, f"the watcher of {name}")
    reached = finish_bench(neighbour, f"the neighbour in {name}")[0]["ops_per_second"] if neighbour else 0
    return {"samples_ms": samples, "writes_per_second": reached}


def summarize(rounds: list[dict], value_size: int) -> dict[str, float]:
    """The percentiles cover the changes of all rounds together, so that a rare stall is not lost in a median of rounds."""
    samples = sorted(sample for one in rounds for sample in one["samples_ms"])
    rate = sum(one["writes_per_second"] for one in rounds) / len(rounds)
    return {"changes": len(samples), "p50_ms": samples[math.ceil(0.5 * len(samples)) - 1], "p99_ms": samples[math.ceil(0.99 * len(samples)) - 1],
            "max_ms": samples[-1], "neighbour_writes_per_second": rate, "neighbour_mb_per_second": rate * value_size / 1e6}


def start_neighbour_bridge(launcher: Launcher, store) -> str:
    path = os.path.join(launcher.dir, "neighbour.sock")
    launcher.supervise(launcher.bridge_process("neighbour's bridge", store.config, path)).start()
    return path


def measure(options: argparse.Namespace, launcher: Launcher, stores: dict) -> dict:
    """Returns the figures of summarize() for each neighbour and store."""
    raft_kv = stores["raft-kv"]
    neighbour_socket = raft_kv.socket if options.same_bridge else start_neighbour_bridge(launcher, raft_kv)
    rounds = {neighbour: {name: [] for name in stores} for neighbour in NEIGHBOURS}
    for _ in range(options.rounds):
        for neighbour, load in NEIGHBOURS.items():
            for name, store in stores.items():
                target = store.begin_load()[:2]
                neighbour_target = ["--socket", neighbour_socket] if store is raft_kv else target
                rounds[neighbour][name].append(run_round(options, name, target, neighbour_target, load))
    summary = {neighbour: {name: summarize(rounds[neighbour][name], value_size) for name in stores}
               for neighbour, (_, value_size) in NEIGHBOURS.items()}
    print(f"\nfrom a write to one quiet watcher, {options.rounds} rounds of {options.seconds:g} s with a change about every {options.pause:g} ms")
    table = script.Table(("neighbour", "<22"), ("store", "<9"), ("changes", ">8", "{:,}"), ("p50 ms", ">9", "{:.2f}"), ("p99 ms", ">9", "{:.2f}"),
                         ("max ms", ">9", "{:.1f}"), ("its writes/s", ">14", "{:,.0f}"), ("its MB/s", ">10", "{:.1f}"))
    for neighbour, by_store in summary.items():
        for name, figures in by_store.items():
            table.line(neighbour, name, *figures.values())
    for neighbour, by_store in summary.items():
        print(f"neighbour {neighbour}: the p99 of raft-kv is {by_store['raft-kv']['p99_ms'] / by_store['etcd']['p99_ms']:.2f} of etcd's")
    return summary
