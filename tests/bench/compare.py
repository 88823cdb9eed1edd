#!/usr/bin/env python3
"""Compares the performance of this tree with another revision, or of an encrypted cluster with an unencrypted cluster.

    compare.py --bin build (--base DIR | --encrypted) [--rounds 5] [--loads 'put 64,get 64'] [--json FILE]

The noise between runs exceeds the effect of most changes. So each round restarts both clusters and measures them in turn, and the
result is the median ratio. Instructions per operation vary less. They are counted with hardware counters if available, or with valgrind.
"""
import argparse
import contextlib
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

import script
from between_hosts import add_hosts_options, on_client_host
from script import Failure
from stores import LOADS, MORE_LOADS, RaftKv, choose_loads, fill_arguments, load_arguments, run_bench, server_cpu, sizes

SIDES = ("base", "this")
# Columns: name, connections, pipeline depth, percentage of gets, number of operations.
COUNTED_LOADS = [("put 1", 1, 1, 0, 500), ("put 50x16", 50, 16, 0, 8000), ("get 50x16", 50, 16, 100, 8000)]
COUNTED_KEYS = 4000
COUNTED_ROUNDS = 5
SENT_AGAIN_MAX = 0.02  # a run is discarded if a larger share of its writes was resent, because resending inflates the counts
TRIES = 5
# Members run fifty times slower under valgrind, so they need long timeouts to avoid elections.
PATIENT = {"heartbeat_ms": 500, "election_timeout_min_ms": 5000, "election_timeout_max_ms": 10000}


@contextlib.contextmanager
def pair(options, **more):
    """Starts the two clusters that are compared, and yields them as {"base": cluster, "this": cluster}."""
    with contextlib.ExitStack() as stack:
        stores = {}
        for side, programs in zip(SIDES, (options.base, options.bin)):
            directory, launcher = stack.enter_context(script.workspace(options))
            keys = side == "this" if options.encrypted else options.access_keys
            stores[side] = RaftKv(options, directory, launcher, programs, keys=keys, **more)
            stores[side].start()
        yield stores
        for store in stores.values():
            store.finish()  # A killed valgrind would leave its pipes behind.


# Speed -----------------------------------------------------------------------------------------------


def measure_load(options, store, load, seed):
    """Runs a load, and retries if the leader changed or operations failed during the run."""
    for _ in range(TRIES):
        row = run_bench(options, store.begin_load() + load_arguments(options, load, seed))
        store.end_load(row)
        wrong = row.get("note") or row["first_error"] or (row["unanswered"] and "some operations got no reply")
        if not wrong:
            return row
        print(f"{load[0]}, {store.bin}: {wrong}", file=sys.stderr)
    raise Failure(f"no good run of {load[0]} in {TRIES}")


def measure_round(options, loads, number, network):
    """Returns {load: {cluster: result}}. The two clusters take turns at going first."""
    order = SIDES if number % 2 else SIDES[::-1]
    rows = {}
    with pair(options, network=network) as stores:
        for side in order:
            run_bench(options, stores[side].begin_load() + fill_arguments(options))
        for load in loads:
            rows[load[0]] = {}
            for side in order:
                rows[load[0]][side] = measure_load(options, stores[side], load, number)
        for side in order:
            stores[side].end()
    return rows


def ratios(rounds, load, figure):
    return [figure(rows[load]["this"]) / figure(rows[load]["base"]) for rows in rounds]


def spread(found):
    return f"{min(found):.2f} to {max(found):.2f}"


def heads(options):
    """Returns the column headings for the two clusters."""
    return ("no keys", "keys") if options.encrypted else SIDES


def compare_speed(options, loads):
    rounds = []
    with on_client_host(options) if options.hosts else contextlib.nullcontext() as network:
        for number in range(1, options.rounds + 1):
            print(f"round {number} of {options.rounds}", file=sys.stderr, flush=True)
            rounds.append(measure_round(options, loads, number, network))
    base, this = heads(options)
    print()
    table = script.Table(("load", "<10"), (base + " ops/s", ">14", "{:,.0f}"), (this + " ops/s", ">12", "{:,.0f}"), ("ratio", ">8", "{:.3f}x"),
                         ("spread", ">16"), ("p50", ">9", "{:.2f}x"), ("CPU/op", ">9", "{:.2f}x"))
    result = {}
    for name, *_ in loads:
        speeds = {side: statistics.median(rows[name][side]["ops_per_second"] for rows in rounds) for side in SIDES}
        speed = ratios(rounds, name, lambda row: row["ops_per_second"])
        latency = statistics.median(ratios(rounds, name, lambda row: row["all"]["p50_us"]))
        cpu = statistics.median(ratios(rounds, name, server_cpu))
        result[name] = {"ops_per_second": speeds, "ratios": speed, "ratio": statistics.median(speed), "p50_ratio": latency, "cpu_ratio": cpu}
        table.line(name, speeds["base"], speeds["this"], statistics.median(speed), spread(speed), latency, cpu)
    middle = statistics.median(entry["ratio"] for entry in result.values())
    table.line("median", "", "", middle)
    return {"loads": result, "median_ratio": middle}


# Instructions ----------------------------------------------------------------------------------------


class PerfCounter:
    """Counts instructions with the CPU's hardware counters."""
    wrapper = ()
    settings = {}

    @staticmethod
    def works():
        if shutil.which("perf") is None:
            return False
        done = subprocess.run(["perf", "stat", "-x,", "-e", "instructions:u", "true"], capture_output=True, text=True, check=False)
        return done.returncode == 0 and done.stderr.split(",")[0].isdigit()

    def begin(self, pids):
        self.perfs = {}
        for pid in pids:
            command = ["perf", "stat", "-x,", "-e", "instructions:u", "-p", str(pid), "sleep", "86400"]
            self.perfs[pid] = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
        time.sleep(0.5)  # perf does not report when it is ready

    def end(self):
        counts = {}
        for pid, perf in self.perfs.items():
            perf.send_signal(2)
            counts[pid] = int(perf.communicate()[1].split(",")[0])
        return counts


class ValgrindCounter:
    """Counts instructions by running the programs under callgrind, which is controlled through vgdb."""
    settings = PATIENT

    def __init__(self, directory):
        self.directory = directory
        self.wrapper = ("valgrind", "--tool=callgrind", f"--callgrind-out-file={directory}/%p", "--log-file=/dev/null")

    @staticmethod
    def works():
        return shutil.which("valgrind") is not None and shutil.which("vgdb") is not None

    @staticmethod
    def tell(pid, word):
        subprocess.run(["vgdb", f"--pid={pid}", word], capture_output=True, check=True, timeout=60)

    def begin(self, pids):
        self.pids = pids
        for pid in pids:
            self.tell(pid, "zero")

    def end(self):
        counts = {}
        for pid in self.pids:
            before = set(os.listdir(self.directory))
            self.tell(pid, "dump")
            total = 0
            for name in set(os.listdir(self.directory)) - before:
                with open(os.path.join(self.directory, name), encoding="utf-8") as file:
                    total += sum(int(line.split()[1]) for line in file if line.startswith("totals:"))
            counts[pid] = total
        return counts


def all_vote(store):
    """Returns the cluster's status if it has one leader and all other members are followers. Otherwise returns None."""
    status = store.ready()
    roles = sorted(member["role"] for member in status["members"]) if status else []
    return status if roles == ["follower"] * (len(roles) - 1) + ["leader"] else None


def settle(store):
    """Waits until all members follow a leader. Returns the leader's id and commit index."""
    status = store.wait("a leader that all follow", lambda: all_vote(store), 300)
    return status["leader"], next(member["commit"] for member in status["members"] if member["id"] == status["leader"])


def count_load(options, store, counter, load):
    """Returns {role: instructions per operation}, or None if the leader changed or the bridge resent too many writes. The bridge resends
    a write after one second without a reply."""
    _, connections, depth, get_percent, n_ops = load
    leader, commit = settle(store)
    counter.begin([*store.pids.values(), store.bridge.pid])
    run_bench(options, ["--socket", store.socket, *sizes(options), "-c", str(connections), "-d", str(depth),
                        "--get", str(get_percent), "--ops", str(n_ops)])
    counts = counter.end()
    later_leader, later_commit = settle(store)
    if later_leader != leader or later_commit - commit > n_ops * (1 + SENT_AGAIN_MAX):
        return None
    followers = [counts[pid] for k, pid in store.pids.items() if k != leader]
    found = {"leader": counts[store.pids[leader]] / n_ops, "bridge": counts[store.bridge.pid] / n_ops}
    return found | ({"follower": statistics.mean(followers) / n_ops} if followers else {})


def count_well(options, store, counter, load):
    for _ in range(TRIES):
        found = count_load(options, store, counter, load)
        if found is not None:
            return found
    raise Failure(f"{load[0]}: in each of {TRIES} tries the leader changed or writes were sent again; is the machine busy?")


def fill(options, store):
    """Creates all keys in advance, so that every round only overwrites. Adding a key takes more instructions than overwriting it."""
    settle(store)
    run_bench(options, ["--socket", store.socket, *fill_arguments(options)])


def compare_instructions(options):
    options = argparse.Namespace(**vars(options) | {"keys": COUNTED_KEYS})
    with tempfile.TemporaryDirectory(prefix="bench-", dir=options.dir) as directory:
        return count_instructions(options, directory)


def count_instructions(options, directory):
    counter = PerfCounter() if PerfCounter.works() else ValgrindCounter(directory) if ValgrindCounter.works() else None
    if counter is None:
        print("\nno instructions counted: the machine has no counters that perf can read; apt-get install valgrind")
        return None
    how = "perf" if isinstance(counter, PerfCounter) else "valgrind"
    print(f"\nuser-space instructions for one operation, counted with {how}, lowest of {COUNTED_ROUNDS}")
    base, this = heads(options)
    table = script.Table(("load", "<11"), ("process", "<9"), (base, ">11", "{:,.0f}"), (this, ">11", "{:,.0f}"), ("ratio", ">8", "{:.3f}x"),
                         ("spread", ">16"))
    result = {}
    with pair(options, settings=counter.settings, wrapper=counter.wrapper) as stores:
        for side in SIDES:
            fill(options, stores[side])
        for load in COUNTED_LOADS:
            rounds = [{side: count_well(options, stores[side], counter, load) for side in SIDES} for _ in range(COUNTED_ROUNDS)]
            result[load[0]] = {who: summarize(table, load[0], who, rounds) for who in rounds[0]["this"]}
    return {"counted_with": how, "loads": result}


def summarize(table, load, who, rounds):
    # Take the minimum, because other load on the machine can only add instructions, through extra heartbeats and smaller batches.
    counts = {side: min(found[side][who] for found in rounds) for side in SIDES}
    each = [found["this"][who] / found["base"][who] for found in rounds]
    ratio = counts["this"] / counts["base"]
    table.line(load, who, counts["base"], counts["this"], ratio, spread(each))
    return counts | {"ratio": ratio, "ratios": each}


def parse_options():
    parser = script.make_parser(__doc__, members=3, rounds=5, duration=2.0, warmup=0.5, keys=50000, key_size=16, value_size=256)
    against = parser.add_mutually_exclusive_group(required=True)
    against.add_argument("--base", help="where the other revision's programs are")
    against.add_argument("--encrypted", action="store_true", help="this tree with keys against this tree without")
    parser.add_argument("--loads", help="comma-separated names: " + ", ".join(load[0] for load in LOADS + MORE_LOADS))
    parser.add_argument("--only", choices=["speed", "instructions"], help="one of the two tables")
    add_hosts_options(parser, "only for the table of speeds")
    parser.set_defaults(distribution="uniform")
    options = script.parse(parser)
    if options.encrypted and not options.access_keys:
        parser.error("--encrypted measures both with and without credentials, so it cannot be combined with --no-keys")
    options.base = os.path.abspath(options.base or options.bin)
    return options, choose_loads(options, parser, LOADS + MORE_LOADS if options.loads else LOADS)


def measure(options, loads):
    results = {"options": vars(options), "cpus": os.cpu_count(), "load_average_before": os.getloadavg()}
    print(script.describe_machine())
    if options.only != "instructions":
        results["speed"] = compare_speed(options, loads)
    if options.only != "speed":
        results["instructions"] = compare_instructions(options)
    return results


def main():
    options, loads = parse_options()
    return script.run(lambda options: measure(options, loads), options)


if __name__ == "__main__":
    sys.exit(main())
