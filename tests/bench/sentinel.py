#!/usr/bin/env python3
"""Counts what raft-kv and Redis with Sentinel lose when the leading host fails: acknowledged writes, the exclusivity of locks, and time.

    sentinel.py --bin build [--rounds 3] [--setups raft-kv,redis-wait] [--faults partition]

Each trial has three new hosts, with a server and a client on each. The trials of a round run side by side. This needs root.
"""
import argparse
import collections
import itertools
import os
import pathlib
import random
import statistics
import subprocess
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))
sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "redis"))

import resp
import script
from cluster import Launcher, Process
from namespaces.hosts import Network, need_hosts
from operating.app_port import ask
from sentinel_sites import FIRST_LEADER, HOSTS, RaftKvSite, RedisSetup, RedisSite
from stores import redis_version
from system_python import PYTHON

CLIENT = pathlib.Path(__file__).with_name("sentinel_client.py")
READER_HOST = len(HOSTS) + 1
CALM_SECONDS = (5, 6)  # The clients run this long before the fault and after the repair. The range spreads the faults over the servers' timers.
RESTART_SECONDS = 0.1  # This is systemd's default for RestartSec.
KEYS_PER_READ = 500

# By default, Sentinel waits 30 s for a silent primary. Here it waits as long as a follower of raft-kv does.
QUICK_SENTINEL = (("down-after-milliseconds", 1000), ("failover-timeout", 5000))
# A restarted primary rejects writes until it has a replica, so it must not delay the replicas' full synchronization by the default of 5 s.
DURABLE_SERVER = ("appendonly yes", "appendfsync always", "min-replicas-to-write 1", "min-replicas-max-lag 1", "repl-diskless-sync-delay 0")
REDIS_SETUPS = {
    "redis-default": RedisSetup(),
    "redis-quick": RedisSetup(sentinel=QUICK_SENTINEL),
    "redis-fsync": RedisSetup(DURABLE_SERVER, QUICK_SENTINEL),
    "redis-wait": RedisSetup(DURABLE_SERVER, QUICK_SENTINEL, has_wait=True),
}


class Trial:
    def __init__(self, options: argparse.Namespace, setup: str, launcher: Launcher, network: Network) -> None:
        self.options, self.launcher, self.network = options, launcher, network
        self.site = RedisSite(REDIS_SETUPS[setup], launcher, network) if setup in REDIS_SETUPS else RaftKvSite(options, launcher, network)
        self.clients = {k: launcher.supervise(self.make_client(k)) for k in HOSTS}

    def make_client(self, k: int) -> Process:
        command = self.network[k].inside(PYTHON, CLIENT, k, *self.site.client_options(k))
        return self.launcher.make_process(f"client {k}", command, Process.log_since_start)

    def partition(self) -> None:
        """Cuts off the leading host together with its client."""
        with self.network.partitioned([FIRST_LEADER]):
            time.sleep(self.options.outage)

    def reboot(self) -> None:
        """The leading host vanishes without closing its connections. Its processes are frozen first, so that none runs during a partition."""
        processes = [self.site.servers[FIRST_LEADER], self.site.helpers[FIRST_LEADER], self.clients[FIRST_LEADER]]
        for process in processes:
            process.pause()
        with self.network.partitioned([FIRST_LEADER]):
            for process in processes:
                process.kill()
            time.sleep(self.options.outage)
        for process in processes:
            process.start()

    def crash(self) -> None:
        """Kills only the leading server, and starts it again as systemd would."""
        self.site.servers[FIRST_LEADER].kill()
        time.sleep(RESTART_SECONDS)
        self.site.servers[FIRST_LEADER].start()

    def run(self, fault: str) -> dict:
        self.site.start()
        for client in self.clients.values():
            client.start()
        time.sleep(random.uniform(*CALM_SECONDS))
        began = time.monotonic()
        FAULTS[fault](self)
        self.wait_settled()
        time.sleep(random.uniform(*CALM_SECONDS))
        ended = time.monotonic()
        for client in self.clients.values():
            client.kill()
        return self.count(began, ended)

    def wait_settled(self) -> str:
        return self.launcher.wait("all servers to follow one leader", self.site.settled_socket, interval=0.5)

    def acknowledgements(self, k: int, prefix: str) -> list[tuple[float, str]]:
        lines = pathlib.Path(self.clients[k].log_path).read_text(encoding="utf-8").splitlines()
        return [(float(at), key) for at, key in map(str.split, lines) if key.startswith(prefix)]

    def longest_pause(self, k: int, began: float, ended: float) -> float:
        times = [began, *(at for at, _ in self.acknowledgements(k, "write/") if began < at < ended), ended]
        return max(later - earlier for earlier, later in itertools.pairwise(times))

    def count(self, began: float, ended: float) -> dict:
        """The pause is that of the clients on the other hosts, because no store can safely serve the failed host."""
        keys = [key for k in HOSTS for _, key in self.acknowledgements(k, "write/")]
        grants = collections.Counter(key for k in HOSTS for _, key in self.acknowledgements(k, "lock/"))
        with resp.Connection(self.wait_settled()) as connection:
            n_kept = sum(int(ask(connection, "EXISTS", *keys[first:first + KEYS_PER_READ])) for first in range(0, len(keys), KEYS_PER_READ))
        return {"writes": len(keys), "lost": len(keys) - n_kept, "locks": len(grants), "double_grants": sum(count > 1 for count in grants.values()),
                "pause_seconds": max(self.longest_pause(k, began, ended) for k in HOSTS if k != FIRST_LEADER)}


FAULTS = {"partition": Trial.partition, "reboot": Trial.reboot, "crash": Trial.crash}


def run_trial(options: argparse.Namespace, fault: str, setup: str) -> dict:
    with Network() as network:
        for k in HOSTS:
            network.add_host(k)
        with network.add_host(READER_HOST).entered(), script.workspace(options) as (directory, launcher):
            return {"fault": fault, "setup": setup, "directory": directory} | Trial(options, setup, launcher, network).run(fault)


def print_table(trials_by_row: list[tuple[dict, ...]]) -> None:
    table = script.Table(("fault", "<11"), ("setup", "<14"), ("writes", ">8", "{:,}"), ("lost", ">7", "{:,}"), ("locks", ">8", "{}"),
                         ("granted twice", ">15", "{}"), ("median pause", ">14", "{:.2f} s"), ("longest", ">9", "{:.2f} s"))
    for trials in trials_by_row:
        pauses = [trial["pause_seconds"] for trial in trials]
        sums = (sum(trial[key] for trial in trials) for key in ("writes", "lost", "locks", "double_grants"))
        table.line(trials[0]["fault"], trials[0]["setup"], *sums, statistics.median(pauses), max(pauses))


def measure(options: argparse.Namespace) -> dict:
    need_hosts()
    library = subprocess.check_output([PYTHON, "-c", "import redis; print(redis.__version__)"], text=True).strip()
    versions = f"Redis {redis_version()}, redis-py {library}"
    print(f"{script.describe_machine()}; {versions}; outages of {options.outage:g} s; counts are sums of {options.rounds} trials", flush=True)
    jobs = [(options, fault, setup) for fault in options.faults for setup in options.setups]
    trials_by_row = list(zip(*(script.side_by_side(run_trial, jobs) for _ in range(options.rounds))))
    print_table(trials_by_row)
    return {"versions": versions, "options": vars(options), "trials": [trial for trials in trials_by_row for trial in trials]}


def parse_options() -> argparse.Namespace:
    parser = script.make_parser(__doc__, rounds=3)
    script.add_list(parser, "--setups", ("raft-kv", *REDIS_SETUPS), "the stores and their settings")
    script.add_list(parser, "--faults", FAULTS, "what happens to the leading host")
    parser.add_argument("--outage", type=float, default=40, help="seconds of a partition or a reboot; by default, Sentinel reacts only after 30")
    parser.add_argument("--keep", action="store_true", help="leave data and logs; the JSON has the directory of each trial")
    return script.parse(parser)


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
