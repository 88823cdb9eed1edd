#!/usr/bin/env python3
"""Measures `raftctl sync`: the time until its first files, the time from a write to the start of the reload, and its peak memory.

    sync.py --bin build [--rounds 5] [--sizes 10 1000 10000]
"""
import argparse
import itertools
import os
import statistics
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

import script
from cluster import Launcher, process_field, words_ok
from kvclient import Connection, ask_all, join
from stores import RaftKv

PAUSE_SECONDS = 0.5  # After a reload, sync removes an old version.


def measure_case(options: argparse.Namespace, launcher: Launcher, socket: str, prefix: str, kind: str, folder: str) -> dict[str, float]:
    marker = f"{folder}.reloaded"

    def ms_until_reload(began: float) -> float:
        launcher.wait("the reload", lambda: os.path.exists(marker), 60, 0.001)
        took = time.monotonic() - began
        time.sleep(PAUSE_SECONDS)
        os.rmdir(marker)
        return took * 1000

    began = time.monotonic()
    command = [launcher.program("raftctl"), "--socket", socket, "sync", "--format", kind, prefix, folder, "--", "mkdir", marker]
    process = launcher.launch(os.path.basename(folder), command)
    first, times = ms_until_reload(began), []
    with Connection(socket) as client:
        for k in range(options.rounds):
            began = time.monotonic()
            words_ok(client.ask("put", f"{prefix}KEY_0", f"{kind}-{k}"))
            times.append(ms_until_reload(began))
    memory = process_field(process.pid, "VmHWM")
    process.stop()
    return {"first_ms": first, "median_ms": statistics.median(times), "longest_ms": max(times), "memory_mib": memory / 2**20}


def measure(options: argparse.Namespace) -> dict[str, dict[str, float]]:
    results = {}
    with script.workspace(options) as (directory, launcher):
        store = RaftKv(options, directory, launcher)
        store.start()
        for reply in ask_all(store.socket, [join("put", f"{n}/KEY_{k}", "v" * options.value_size) for n in options.sizes for k in range(n)]):
            words_ok(reply)
        print(f"{script.describe_machine()}; {options.members} members; values of {options.value_size} bytes; {options.rounds} writes each")
        table = script.Table(("format-keys", "<14"), ("first files, ms", ">16", "{:.0f}"), ("write to reload, ms", ">21", "{:.0f}"),
                             ("longest", ">9", "{:.0f}"), ("peak MiB", ">10", "{:.1f}"))
        for kind, n in itertools.product(("files", "env", "json"), options.sizes):
            name = f"{kind}-{n}"
            results[name] = measure_case(options, launcher, store.socket, f"{n}/", kind, f"{directory}/{name}")
            table.line(name, *results[name].values())
    return results


if __name__ == "__main__":
    parser = script.make_parser(__doc__, members=3, rounds=5, value_size=64)
    parser.add_argument("--sizes", type=int, nargs="+", default=[10, 1000, 10000], help="the numbers of keys")
    sys.exit(script.run(measure, script.parse(parser)))
