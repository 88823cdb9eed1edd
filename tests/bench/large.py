#!/usr/bin/env python3
"""Measures what a large store costs: memory, disk, snapshots while clients write, an empty member, a restart.

    large.py --bin build [--keys 1000000]

Each figure stands beside its goal, where there is one. Absolute figures say little about another machine: the disk's own rate is
printed first. What is measured, step by step, is in the functions' first lines.
"""
import os
import shutil
import sys
import threading

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

import script
from members import CATCH_UP_SECONDS, Load, Members
from stores import describe_disk, measure_disk, run_bench

SAMPLE_SECONDS = 0.02


def tree_bytes(directory):
    """What the files below take of the disk; files that vanish meanwhile take nothing."""
    total = 0
    for folder, _, names in os.walk(directory):
        for name in names:
            try:
                total += os.stat(os.path.join(folder, name)).st_blocks * 512
            except FileNotFoundError:
                continue
    return total


class DiskWatch(threading.Thread):
    """The most that each member's directory takes while it runs."""

    def __init__(self, directories):
        super().__init__(daemon=True)
        self.directories = directories
        self.peaks = dict.fromkeys(directories, 0)
        self.over = threading.Event()

    def run(self):
        while not self.over.wait(SAMPLE_SECONDS):
            for directory in self.directories:
                self.peaks[directory] = max(self.peaks[directory], tree_bytes(directory))

    def end(self):
        self.over.set()
        self.join()
        return max(self.peaks.values())


def say(what, figure, goal=""):
    print(f"{what:<66} {figure:>22}" + (f"   (goal: {goal})" if goal else ""))
    sys.stdout.flush()


def per_million(options, seconds):
    """A goal that is meant for a million keys."""
    return f"{seconds * options.keys / 1e6:g} s"


def raw_bytes(options):
    return options.keys * (options.key_size + options.value_size)


def measure_fill(store, options, figures):
    """Every key once, 50 connections with 16 operations under way each; then the memory of the largest member."""
    watch = DiskWatch([store.data(k) for k in store.pids])
    watch.start()
    load = Load(store, ["-c", "50", "-d", "16", "--distribution", "sequential", "--ops", str(options.keys)])
    row = load.result()
    store.wait("all members to apply everything", store.settled, CATCH_UP_SECONDS)
    peak = watch.end()
    rss = max(member["rss_bytes"] for member in store.status()["members"])
    figures |= {"fill_per_second": row["ops_per_second"], "fill_disk_peak_bytes": peak, "rss_bytes": rss}
    say("fill, puts a second", f"{row['ops_per_second']:,.0f}")
    say("memory of a member", f"{rss / 2**20:,.0f} MiB, {rss / raw_bytes(options):.2f} x raw", "1.5 x raw")
    say("most disk of a member during the fill", f"{peak / 2**20:,.0f} MiB")


def measure_overwriting(store, options, figures):
    """Overwrites random keys at full load. Compares the longest request with the longest sync that a probe sees on the same disk for the
    same time, while the members are idle, and the disk space with the size of the state."""
    store.wait_quiet()
    probe_us = run_bench(options, ["--disk", store.dir, "--duration", str(options.overwrite_seconds)])["all"]["max_us"]
    watch = DiskWatch([store.data(k) for k in store.pids])
    watch.start()
    row = Load(store, ["-c", "50", "-d", "16", "--duration", str(options.overwrite_seconds)]).result()
    peak = watch.end()
    snapshot = store.snapshot_bytes(1)
    figures |= {"overwrite_per_second": row["ops_per_second"], "overwrite_disk_peak_bytes": peak, "snapshot_bytes": snapshot,
                "overwrite_p999_us": row["all"]["p999_us"], "overwrite_max_us": row["all"]["max_us"], "idle_sync_max_us": probe_us}
    say("longest sync of a probe while the members are idle", f"{probe_us / 1e3:.0f} ms")
    say("overwriting at full load, puts a second; p99.9, longest",
        f"{row['ops_per_second']:,.0f}; {row['all']['p999_us'] / 1e3:.0f}, {row['all']['max_us'] / 1e3:.0f} ms",
        f"longest {max(100, 2 * probe_us / 1e3):.0f} ms")
    say("most disk of a member meanwhile", f"{peak / 2**20:,.0f} MiB, {peak / snapshot:.1f} x state", "8 x state")


def measure_snapshots(store, options, figures):
    """A load that leaves the machine room, once without and once with a leader that writes one snapshot after another."""
    arguments = ["-c", "16", "-d", "1", "--duration", str(options.seconds)]
    store.wait_quiet()
    calm = Load(store, arguments).result()
    store.wait_quiet()
    leader = store.status()["leader"]
    alone = store.take_snapshot(leader)
    load, times = Load(store, arguments), []
    while load.running():
        times.append(store.take_snapshot(leader))
    busy = load.result()
    figures |= {"snapshot_alone_seconds": alone, "snapshot_busy_seconds": max(times), "calm_p99_us": calm["all"]["p99_us"],
                "snapshot_p99_us": busy["all"]["p99_us"]}
    say("snapshot alone; the slowest of " + f"{len(times)} under load", f"{alone:.2f} s; {max(times):.2f} s", per_million(options, 2))
    ratio = busy["all"]["p99_us"] / calm["all"]["p99_us"]
    say("p99 of 16 connections, without and with snapshots all the time",
        f"{calm['all']['p99_us'] / 1e3:.2f}, {busy['all']['p99_us'] / 1e3:.2f} ms: {ratio:.2f} x", "2 x")


def measure_empty_member(store, options, figures):
    """A follower's directory is emptied: from its start until it is a voter that has applied all."""
    leader, follower = store.leader_and_follower()
    seconds = store.join_empty(follower, leader)
    figures["empty_member_seconds"] = seconds
    say("an empty member, from its start to being a voter with everything", f"{seconds:.2f} s", per_million(options, 1.5))


def measure_restart(store, options, figures):
    """A follower stops and starts: until it has applied all that the leader has committed and answers."""
    leader, follower = store.leader_and_follower()
    store.members[follower].stop()
    seconds = store.start_member(follower, lambda: store.has_applied(follower, leader), "the restart")
    figures["restart_seconds"] = seconds
    say("a restart, from the start to serving", f"{seconds:.2f} s", per_million(options, 0.5))


STEPS = [measure_fill, measure_overwriting, measure_snapshots, measure_empty_member, measure_restart]


def parse_options():
    parser = script.make_parser(__doc__, members=3, keys=1000000, key_size=16, value_size=256)
    parser.add_argument("--seconds", type=float, default=15.0, help="of each load with snapshots")
    parser.add_argument("--overwrite-seconds", type=float, default=60.0, help="of the full load, and of the probe before it")
    parser.add_argument("--keep", action="store_true", help="leave data and logs")
    parser.set_defaults(duration=2.0)
    options = script.parse(parser)
    if options.keys < 1 or options.members < 3:
        parser.error("--keys must be at least 1, and --members at least 3, because a follower is stopped")
    return options


def check_memory(options):
    """Returns the store_max that the keys need, or ends at once if this machine cannot hold them on all members."""
    store_bytes = int(options.keys * (options.key_size + options.value_size + 120) * 1.15) + 2**26
    needed = options.members * int(store_bytes * 1.5)  # a snapshot keeps the old values of overwritten keys
    with open("/proc/meminfo", encoding="ascii") as file:
        available = next(int(line.split()[1]) * 1024 for line in file if line.startswith("MemAvailable:"))
    if needed > available:
        sys.exit(f"large.py: {options.keys:,} keys on {options.members} members need about {needed / 2**30:.1f} GiB of memory, and "
                 f"{available / 2**30:.1f} GiB are available; use fewer keys")
    return store_bytes


def check_disk(options):
    """Exits at once if the disk lacks the space that the manual asks for: eight times the data plus 640 MiB for each member."""
    needed = options.members * (8 * raw_bytes(options) + 640 * 2**20)
    free = shutil.disk_usage(options.dir).free
    if needed > free:
        sys.exit(f"large.py: {options.keys:,} keys on {options.members} members need up to {needed / 2**30:.1f} GiB of disk space, and "
                 f"{options.dir} has {free / 2**30:.1f} GiB free; use fewer keys, or name another disk with --dir")


def measure(options):
    store_max = check_memory(options)
    check_disk(options)
    figures = {"options": vars(options), "load_average_before": os.getloadavg()}
    with script.workspace(options) as (directory, launcher):
        disk = measure_disk(options, directory)
        print(f"{script.describe_machine()}; {options.members} members, {options.keys:,} keys; {describe_disk(disk)}")
        store = Members(options, directory, launcher, settings={"store_max": f"{store_max // 2**20}MiB"})
        store.start()
        for step in STEPS:
            step(store, options, figures)
        store.end()
    return figures


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
