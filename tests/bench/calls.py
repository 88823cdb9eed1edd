#!/usr/bin/env python3
"""Measures the system calls and the CPU time per put, and the activity of an idle cluster.

    calls.py --bin build [--members 3] [--idle-members 5] [--json FILE]

perf counts the system calls, and needs root. Other load hardly affects the counts, because only one put is in flight at a time.
"""
import argparse
import os
import re
import shutil
import subprocess
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

import script
from script import Failure
from stores import RaftKv, fill_arguments, run_bench, sizes

ROW = re.compile(r"^\s+([a-z_0-9]+)\s+([0-9]+)\s+[0-9]+\s+[0-9.]+\s")
SHOWN = 12


def wait_until_counting(perf: subprocess.Popen) -> None:
    """Waits until perf stops opening new counters, because perf does not report when it is ready."""
    counters = -1
    while perf.poll() is None:
        found = 0
        for number in os.listdir(f"/proc/{perf.pid}/fd"):
            try:
                found += "perf_event" in os.readlink(f"/proc/{perf.pid}/fd/{number}")
            except OSError:
                continue  # perf has closed this descriptor since the listing
        if found > 0 and found == counters:
            return
        counters = found
        time.sleep(0.5)


class Trace:
    """Runs `perf trace` on groups of processes. end() returns {group: {system call: count}}."""

    def __init__(self, groups: dict[str, list[int]]) -> None:
        self.perfs = {name: subprocess.Popen(["perf", "trace", "--summary", "--pid", ",".join(map(str, pids))],
                                             stderr=subprocess.PIPE, text=True) for name, pids in groups.items()}
        for perf in self.perfs.values():
            wait_until_counting(perf)

    def end(self) -> dict[str, dict[str, int]]:
        found = {}
        for name, perf in self.perfs.items():
            perf.send_signal(2)
            counts: dict[str, int] = {}
            output = perf.communicate()[1]
            for line in output.splitlines():
                row = ROW.match(line)
                if row is not None:
                    counts[row[1]] = counts.get(row[1], 0) + int(row[2])
            found[name] = counts
        if not any(found.values()):  # fail only if all groups are empty, because an idle bridge may make no system calls
            raise Failure(f"perf trace counted nothing: {output.strip()[-300:]}")
        return found


def groups_of(store: RaftKv) -> dict[str, list[int]]:
    leader = store.wait("a leader", store.ready)["leader"]
    return {"leader": [store.pids[leader]], "followers": [pid for k, pid in store.pids.items() if k != leader], "bridge": [store.bridge.pid]}


def count_idle(store: RaftKv, seconds: float) -> dict[str, dict[str, float]]:
    """Returns the system calls per second of an idle cluster."""
    groups = groups_of(store)
    trace = Trace(groups)
    begin = time.monotonic()
    time.sleep(seconds)
    elapsed = time.monotonic() - begin + 1
    return {name: {call: n / elapsed for call, n in counts.items()} for name, counts in trace.end().items()}


def count_puts(options: argparse.Namespace, store: RaftKv, idle: dict[str, dict[str, float]]) -> dict[str, dict[str, float]]:
    """Returns the system calls per put, minus the calls that an idle cluster makes in the same time."""
    trace = Trace(groups_of(store))
    begin = time.monotonic()
    run_bench(options, ["--socket", store.socket, *sizes(options), "-c", "1", "--ops", str(options.ops)])
    elapsed = time.monotonic() - begin + 1
    return {name: {call: max(0.0, n - idle[name].get(call, 0) * elapsed) / options.ops for call, n in counts.items()}
            for name, counts in trace.end().items()}


def print_table(title: str, table: dict[str, dict[str, float]]) -> float:
    names = list(table)
    calls = {call: sum(table[name].get(call, 0) for name in names) for name in names for call in table[name]}
    print(f"\n{title}")
    printed = script.Table(("", "<16"), *((name, ">11", "{:.1f}") for name in (*names, "sum")))
    for call in sorted(calls, key=lambda call: -calls[call])[:SHOWN]:
        printed.line(call, *(table[name].get(call, 0) for name in names), calls[call])
    total = sum(calls.values())
    printed.line("all", *(sum(table[name].values()) for name in names), total)
    return total


def cpu_seconds(pids: list[int]) -> float:
    total = 0
    for pid in pids:
        with open(f"/proc/{pid}/schedstat", encoding="ascii") as file:
            total += int(file.read().split()[0])
        for task in os.listdir(f"/proc/{pid}/task"):
            if int(task) != pid:
                with open(f"/proc/{pid}/task/{task}/schedstat", encoding="ascii") as file:
                    total += int(file.read().split()[0])
    return total / 1e9


def thread_seconds(pids: list[int]) -> dict[str, float]:
    """Returns the CPU seconds used so far, summed by thread name."""
    found: dict[str, float] = {}
    for pid in pids:
        for task in os.listdir(f"/proc/{pid}/task"):
            folder = f"/proc/{pid}/task/{task}"
            with open(f"{folder}/comm", encoding="ascii") as name, open(f"{folder}/schedstat", encoding="ascii") as times:
                key = name.read().strip()
                found[key] = found.get(key, 0) + int(times.read().split()[0]) / 1e9
    return found


def measure_threads(options: argparse.Namespace, store: RaftKv) -> dict[str, float]:
    """Returns the CPU microseconds per put under concurrent load, summed by thread name over all processes."""
    pids = [*store.pids.values(), store.bridge.pid]
    ops = 50 * options.ops
    before = thread_seconds(pids)
    run_bench(options, ["--socket", store.socket, *sizes(options), "-c", "50", "-d", "16", "--ops", str(ops)])
    after = thread_seconds(pids)
    used = {name: 1e6 * (after[name] - before.get(name, 0)) / ops for name in after}
    print("\nmicroseconds of processor time for one put, 50 connections with 16 each")
    for name, us in sorted(used.items(), key=lambda item: -item[1]):
        if us > 0.05:
            print(f"{name:<16}{us:>11.2f}")
    print(f"{'all':<16}{sum(used.values()):>11.2f}", flush=True)
    return used


def with_cluster(options: argparse.Namespace, members: int, use):
    with script.workspace(options) as (directory, launcher):
        store = RaftKv(argparse.Namespace(**vars(options) | {"members": members}), directory, launcher)
        store.start()
        return use(store)


def measure_put(options: argparse.Namespace, store: RaftKv) -> dict:
    run_bench(options, ["--socket", store.socket, *fill_arguments(options)])
    idle = count_idle(store, 2)
    puts = count_puts(options, store, idle)
    total = print_table(f"system calls of one put, {options.members} members", puts)
    return {"put": puts, "sum": total, "thread_us": measure_threads(options, store)}


def measure_idle(options: argparse.Namespace, store: RaftKv) -> dict:
    pids = [*store.pids.values(), store.bridge.pid]
    time.sleep(2)  # let the bridge find the leader, and let the status queries disconnect
    used, begin = cpu_seconds(pids), time.monotonic()
    time.sleep(options.seconds)
    percent = 100 * (cpu_seconds(pids) - used) / (time.monotonic() - begin)
    calls = count_idle(store, 3)
    total = print_table(f"system calls a second of {options.idle_members} members and a bridge without clients", calls)
    print(f"they take {percent:.1f} % of a core")
    return {"idle": calls, "sum": total, "percent_of_core": percent}


def parse_options() -> argparse.Namespace:
    parser = script.make_parser(__doc__)
    parser.add_argument("--members", type=int, default=3, help="of the cluster that is written to")
    parser.add_argument("--idle-members", type=int, default=5, help="of the one that is not; 0: none")
    parser.add_argument("--ops", type=int, default=2000, help="puts")
    parser.add_argument("--seconds", type=float, default=10, help="for which the idle cluster is watched")
    parser.add_argument("--encrypted", dest="access_keys", action="store_true", help="with credentials, which is the default")
    parser.set_defaults(keys=1000, key_size=16, value_size=256)
    return script.parse(parser)


def measure(options: argparse.Namespace) -> dict:
    if shutil.which("perf") is None or os.geteuid() != 0:
        raise Failure("perf counts the system calls, and needs root")
    results = {"put": with_cluster(options, options.members, lambda store: measure_put(options, store))}
    if options.idle_members > 0:
        results["idle"] = with_cluster(options, options.idle_members, lambda store: measure_idle(options, store))
    return results


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
