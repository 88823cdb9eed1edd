#!/usr/bin/env python3
"""Compares the hit rate of a cache with that of Redis, and the SETs into a full cache with those into an empty one.

README.md in this folder explains the method. For a run of a few seconds, whose figures mean little, pass
--keys 25000 --turnover-seconds 0.5 --turnovers 2 --rounds 1 --duration 0.2
"""
import collections
import concurrent.futures
import contextlib
import csv
import itertools
import os
import pathlib
import random
import shutil
import statistics
import subprocess
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))
sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "redis"))

import resp
import script
from cluster import end_with_parent, free_ports
from members import Members
from operating.app_port import Login, ask
from operating.applications import app
from script import Failure
from stores import choose_loads
from third_party.redis_server import RedisServer

PARTS = ("hits", "sets")
CACHE_DATABASE = 1
LARGE_SIZE = "4GiB"
KEY_FORMAT = b"key:%012d"  # redis-benchmark gives its keys this form, so both parts have keys of one size.

# Each case is the exponent of the Zipf distribution, and the percentage of the keys that fit into the cache.
CASES = [(0.8, 10), (0.99, 1), (0.99, 10), (1.2, 1)]
BATCH = 32
WARMUP_TURNOVERS = 3
CALIBRATIONS_PER_TURNOVER = 10
KEY_COUNT_TOLERANCE = 0.01
POINTS_BELOW_REDIS_MAX = 2

# Each load is a name, the connections, the pipeline depth, and the options of SET.
LOADS = [
    ("set 1", 1, 1, ()),
    ("set 50", 50, 1, ()),
    ("set 50x16", 50, 16, ()),
    ("ttl 50x16", 50, 16, ("EX", "3600")),
]
EMPTY, FULL = "empty", "full"
NAMES = 2_000_000_000  # redis-benchmark draws its keys from this many names, so nearly every key is new.
NEW_KEYS_MIN = 0.99
TRIAL_ROUND_TRIPS = 100
RATIO_MIN = 0.7


def read_info(connection, section):
    """Returns the fields of a section of INFO that are whole numbers."""
    fields = (line.partition(":") for line in ask(connection, "INFO", section).decode().splitlines())
    return {name: int(value) for name, _, value in fields if value.isdigit()}


class CacheCluster(Members):
    """A cluster whose bridge has the applications' port."""

    def __init__(self, options, directory, launcher):
        super().__init__(options, directory, launcher)
        self.app_port, = free_ports(1)
        self.settings["bridge"]["app_listen"] = f"tcp://127.0.0.1:{self.app_port}"
        self.write_config()

    def add_cache(self, name, n_keys=None):
        """Adds an application whose cache holds `n_keys` keys, or is too large to be filled. Returns its login."""
        login = Login(name, pathlib.Path(self.dir, f"{name}.password"), self.app_port)
        app(self, "add", name, "--cache", LARGE_SIZE)
        app(self, "password", name, login.password_file)
        if n_keys is not None:
            # The size of a key is measured, because the store adds a prefix and an overhead to it.
            with login.connect(CACHE_DATABASE) as connection:
                ask(connection, "SET", KEY_FORMAT % 0, "x" * self.options.value_size)
                key_bytes = read_info(connection, "cache")["cache_used"]
                ask(connection, "DEL", KEY_FORMAT % 0)
            app(self, "set", name, "--cache", f"{round(n_keys * key_bytes / 1024)}KiB")
        return login

    @contextlib.contextmanager
    def one_leader(self):
        """Fails if the leader changes meanwhile, because a new leader has neither the counters nor the times of the last reads."""
        term = self.wait("a leader", self.ready)["term"]
        yield
        if self.wait("a leader", self.ready)["term"] != term:
            raise Failure("the leader changed during the measurement; repeat it on a quieter machine")


# Hit rates -------------------------------------------------------------------------------------------


def zipf_batches(options, exponent):
    """Yields batches of keys forever. The names are shuffled, because raft-kv samples runs of neighbouring keys."""
    generator = random.Random(options.seed)
    keys = [KEY_FORMAT % k for k in range(options.keys)]
    generator.shuffle(keys)
    weights = list(itertools.accumulate(rank ** -exponent for rank in range(1, options.keys + 1)))
    while True:
        yield generator.choices(keys, cum_weights=weights, k=BATCH)


def pipeline(connection, commands):
    connection.send(b"".join(map(resp.encode, commands)))
    return [connection.receive() for _ in commands]


def look_aside(connection, keys, value):
    """Reads the keys, and then writes the missing ones. Returns the number of hits."""
    hit, miss = b"$%d\r\n%s\r\n" % (len(value), value), b"$-1\r\n"
    replies = pipeline(connection, [(b"GET", key) for key in keys])
    missing = [key for key, reply in zip(keys, replies) if reply == miss]
    errors = [reply for reply in replies if reply not in (hit, miss)]
    errors += [reply for reply in pipeline(connection, [(b"SET", key, value) for key in missing]) if reply != b"+OK\r\n"]
    if errors:
        raise Failure(f"{len(errors)} requests of a batch failed, the first with {errors[0][:200]!r}")
    return len(keys) - len(missing)


class ExactLru:
    """A model of the policy that both servers approximate. It shows whether the pace is slow enough for Redis's clock."""

    def __init__(self, capacity):
        self.capacity = capacity
        self.keys = collections.OrderedDict()

    def look_aside(self, keys):
        found, missing = [key for key in keys if key in self.keys], [key for key in keys if key not in self.keys]
        for key in found + missing:
            self.keys[key] = None
            self.keys.move_to_end(key)
        while len(self.keys) > self.capacity:
            self.keys.popitem(last=False)
        return len(found)


class Comparison:
    """Sends the same requests to a cache of raft-kv, to Redis and to an exact LRU, and keeps their numbers of keys equal."""

    def __init__(self, options, case, ours, redis):
        self.options, self.ours, self.redis = options, ours, redis
        self.exponent, self.percent = case
        self.capacity = cached_keys(options, case)
        self.batches = zipf_batches(options, self.exponent)
        self.exact = ExactLru(self.capacity)
        self.maxmemory = None
        self.key_counts = []  # This list has a pair of raft-kv's and Redis's counts for each calibration.

    def calibrate(self):
        """Corrects Redis's maxmemory. That is necessary throughout the run, because Redis also counts its buffers and hash tables."""
        cache = read_info(self.ours, "cache")
        if cache["cache_evictions"] == 0:
            return
        redis_keys = int(ask(self.redis, "DBSIZE"))
        self.key_counts.append((cache["cache_keys"], redis_keys))
        # The target is a mean, because raft-kv evicts in batches, which makes its count oscillate.
        self.exact.capacity = round(statistics.mean(ours for ours, _ in self.key_counts))
        self.maxmemory = self.maxmemory or read_info(self.redis, "memory")["used_memory"]
        self.maxmemory += (self.exact.capacity - redis_keys) * (self.options.value_size + len(KEY_FORMAT % 0))
        ask(self.redis, "CONFIG", "SET", "maxmemory", self.maxmemory)

    def play(self, turnovers):
        """Sends batches until raft-kv has missed `turnovers` times as many keys as it holds. Returns the requests and the hits."""
        value = b"x" * self.options.value_size
        totals = collections.Counter()
        misses = calibrated_at = 0
        while misses < turnovers * self.capacity:
            began = time.monotonic()
            keys = next(self.batches)
            hits = look_aside(self.ours, keys, value)
            totals.update(requests=len(keys), raft_kv=hits, redis=look_aside(self.redis, keys, value), exact_lru=self.exact.look_aside(keys))
            misses += len(keys) - hits
            if (misses - calibrated_at) * CALIBRATIONS_PER_TURNOVER >= self.capacity:
                self.calibrate()
                calibrated_at = misses
            # Redis's LRU clock counts whole seconds, so it can rank only keys that stay in the cache for several seconds.
            time.sleep(max(0, began + (len(keys) - hits) / self.capacity * self.options.turnover_seconds - time.monotonic()))
        return totals

    def measure(self):
        self.play(WARMUP_TURNOVERS)
        self.key_counts.clear()
        before, began = read_info(self.ours, "cache"), time.monotonic()
        totals = self.play(self.options.turnovers)
        after, seconds = read_info(self.ours, "cache"), time.monotonic() - began
        requests = totals.pop("requests")
        counted = [after[name] - before[name] for name in ("cache_hits", "cache_misses")]
        if counted != [totals["raft_kv"], requests - totals["raft_kv"]]:
            raise Failure(f"INFO counted {counted[0]} hits and {counted[1]} misses, but the client saw {totals['raft_kv']} hits in {requests} reads")
        if not self.key_counts:
            raise Failure(f"a cache for {self.capacity} keys evicted nothing")
        percents = {name: 100 * hits / requests for name, hits in totals.items()}
        ours, redis = (statistics.fmean(counts) for counts in zip(*self.key_counts))
        return {"exponent": self.exponent, "cached_percent": self.percent, "requests": requests, "seconds": seconds, "hit_percent": percents,
                "points_above_redis": percents["raft_kv"] - percents["redis"], "keys": {"raft_kv": ours, "redis": redis},
                "is_calibrated": abs(redis / ours - 1) <= KEY_COUNT_TOLERANCE}


def cached_keys(options, case):
    return options.keys * case[1] // 100


def print_hit_rates(options, rows):
    print(f"\nhit rates in percent, {options.keys:,} keys, {options.value_size}-byte values, at least {options.turnover_seconds:g} s for each turnover")
    table = script.Table(("exponent", "<9", "{}"), ("cached", ">7", "{} %"), ("reads", ">10", "{:,}"), ("our keys", ">10", "{:,.0f}"),
                         ("Redis keys", ">12", "{:,.0f}"), ("exact LRU", ">11", "{:.2f}"), ("raft-kv", ">9", "{:.2f}"), ("Redis", ">8", "{:.2f}"),
                         ("difference", ">12", "{:+.2f}"), ("", ""))
    for row in rows:
        remark = f"  more than {POINTS_BELOW_REDIS_MAX} points below Redis" if row["points_above_redis"] < -POINTS_BELOW_REDIS_MAX else ""
        table.line(row["exponent"], row["cached_percent"], row["requests"], row["keys"]["raft_kv"], row["keys"]["redis"],
                   *(row["hit_percent"][name] for name in ("exact_lru", "raft_kv", "redis")), row["points_above_redis"],
                   remark if row["is_calibrated"] else "  not valid: the numbers of keys differ")


def measure_hit_rates(options):
    """Runs all cases at once, because they mostly wait. Each has its own cluster, because the caches of a leader share one table of uses."""
    # The pool ends last, so that after an error its threads find their servers gone and return.
    with concurrent.futures.ThreadPoolExecutor(len(CASES)) as pool, contextlib.ExitStack() as stack:
        clusters, comparisons = [], []
        for case in CASES:
            cluster = CacheCluster(options, *stack.enter_context(script.workspace(options)))
            cluster.start()
            login = cluster.add_cache("shop", cached_keys(options, case))
            redis = stack.enter_context(RedisServer("--maxmemory-policy", "allkeys-lru"))
            connections = map(stack.enter_context, (login.connect(CACHE_DATABASE), resp.Connection(redis.socket)))
            comparisons.append(Comparison(options, case, *connections))
            clusters.append(cluster)
            stack.enter_context(cluster.one_leader())
        futures = [pool.submit(comparison.measure) for comparison in comparisons]
        for future in concurrent.futures.as_completed(futures):
            future.result()  # The first failure ends the run, without a wait for the other cases.
        for cluster in clusters:
            cluster.end()
    rows = [future.result() for future in futures]
    print_hit_rates(options, rows)
    return rows


# Throughput ------------------------------------------------------------------------------------------


def redis_benchmark(options, login, load, count):
    """Sends `count` SETs of random keys, and returns their rate. redis-benchmark exits with an error at the first failed request."""
    name, connections, depth, set_options = load
    command = ["redis-benchmark", "-h", "127.0.0.1", "-p", login.port, "--user", login.name, "-a", login.password, "--dbnum", CACHE_DATABASE,
               "-c", connections, "-P", depth, "-n", count, "-r", NAMES, "--csv", "SET", "key:__rand_int__", "x" * options.value_size, *set_options]
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False, preexec_fn=end_with_parent)
    rows = list(csv.reader(done.stdout.splitlines()))[1:]
    if done.returncode != 0 or len(rows) != 1:
        raise Failure(f"redis-benchmark ended with {done.returncode} in the load {name} of the {login.name} cache: {done.stderr[-500:]}")
    return float(rows[0][1])


def run_sets(options, login, load, count):
    """Measures one load, and checks with the cache's counters that it wrote new keys. The empty cache is empty again afterwards."""
    with login.connect(CACHE_DATABASE) as connection:
        before = read_info(connection, "cache")
        rate = redis_benchmark(options, login, load, count)
        after = read_info(connection, "cache")
        if login.name == EMPTY:
            ask(connection, "FLUSHDB")
    evictions = after["cache_evictions"] - before["cache_evictions"]
    added = after["cache_keys"] - before["cache_keys"] + evictions
    if added < NEW_KEYS_MIN * count:
        raise Failure(f"{count} SETs of the load {load[0]} added only {added} keys to the {login.name} cache")
    if login.name == EMPTY and evictions > 0:
        raise Failure(f"the empty cache evicted {evictions} keys; lower --duration")
    return {"sets_per_second": rate, "evictions": evictions, "fill": after["cache_used"] / after["cache_size"]}


def measure_load(options, cluster, logins, load):
    name, connections, depth, set_options = load
    # The full cache is filled anew for each load, so that a load with a TTL also evicts keys with a TTL.
    with logins[FULL].connect(CACHE_DATABASE) as connection:
        ask(connection, "FLUSHDB")
    if run_sets(options, logins[FULL], (name, 50, 16, set_options), options.keys * 5 // 4)["evictions"] == 0:
        raise Failure(f"the cache for {options.keys} keys evicted nothing while it was filled")
    # redis-benchmark has no option for a duration, so a trial finds the number of requests.
    in_flight = connections * depth
    trial = run_sets(options, logins[EMPTY], load, in_flight * TRIAL_ROUND_TRIPS)
    count = max(1, round(trial["sets_per_second"] * options.duration / in_flight)) * in_flight
    rounds = {EMPTY: [], FULL: []}
    for k in range(options.rounds):
        for cache in (EMPTY, FULL) if k % 2 == 0 else (FULL, EMPTY):
            cluster.wait_quiet()
            rounds[cache].append(run_sets(options, logins[cache], load, count))
    ratios = [full["sets_per_second"] / empty["sets_per_second"] for empty, full in zip(rounds[EMPTY], rounds[FULL])]
    return {"load": name, "requests": count, "ratio": statistics.median(ratios), "ratios": ratios, "rounds": rounds,
            "medians": {cache: statistics.median(row["sets_per_second"] for row in rows) for cache, rows in rounds.items()},
            "evictions_per_set": sum(row["evictions"] for row in rounds[FULL]) / (count * options.rounds)}


def measure_sets(options):
    rows = []
    with script.workspace(options) as (directory, launcher):
        cluster = CacheCluster(options, directory, launcher)
        cluster.start()
        logins = {EMPTY: cluster.add_cache(EMPTY), FULL: cluster.add_cache(FULL, options.keys)}
        print(f"\nSETs of new keys in a second, {options.members} members, a full cache of {options.keys:,} keys, median of {options.rounds} rounds")
        table = script.Table(("load", "<12"), (EMPTY, ">10", "{:,.0f}"), (FULL, ">10", "{:,.0f}"), ("ratio", ">8", "{:.2f}"), ("spread", ">14"),
                             ("evictions/SET", ">15", "{:.2f}"), ("", ""))
        for load in options.loads:
            with cluster.one_leader():
                row = measure_load(options, cluster, logins, load)
            table.line(row["load"], row["medians"][EMPTY], row["medians"][FULL], row["ratio"], f"{min(row['ratios']):.2f} to {max(row['ratios']):.2f}",
                       row["evictions_per_set"], f"  below {RATIO_MIN}" if row["ratio"] < RATIO_MIN else "")
            rows.append(row)
        cluster.end()
    return rows


def parse_options():
    parser = script.make_parser(__doc__, members=3, rounds=5, duration=2.0, keys=100000, value_size=256)
    parser.add_argument("--only", choices=PARTS, help="measure only the hit rates, or only the SETs")
    parser.add_argument("--loads", help="comma-separated names of the loads in the table of SETs")
    parser.add_argument("--turnovers", type=int, default=9, help="how often the misses replace a cache's content after the warm-up")
    parser.add_argument("--turnover-seconds", type=float, default=10.0, help="the least time for one turnover; a short one handicaps Redis")
    parser.add_argument("--seed", type=int, default=1, help="the seed of the Zipf load")
    options = script.parse(parser)
    options.loads = choose_loads(options, parser, LOADS)
    if options.keys < 25000 or options.turnovers < 1:
        parser.error("--keys is at least 25000, because the smallest cache has 64 KiB, and --turnovers is at least 1")
    return options


def measure(options):
    if shutil.which("redis-benchmark") is None:
        raise Failure("there is no redis-benchmark here: apt-get install redis-tools")
    print(script.describe_machine(), flush=True)
    results = {"options": vars(options)}
    for part, measure_part in zip(PARTS, (measure_hit_rates, measure_sets)):
        if options.only in (None, part):
            results[part] = measure_part(options)
    return results


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
