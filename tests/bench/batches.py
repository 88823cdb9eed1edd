#!/usr/bin/env python3
"""Measures how long one client waits for small and large batches in a declared cache, and for pipelines of them.

    batches.py --bin build [--base DIR] [--rounds 5]

The servers are raft-kv, optionally another revision of it, and a Redis that saves nothing. They take turns, and the table shows the medians.
"""
import argparse
import contextlib
import os
import statistics
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))
sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "redis"))

import resp
import script
from cache import CACHE_DATABASE, CacheCluster
from script import Failure
from third_party.redis_server import RedisServer

OK = b"+OK\r\n"
# Each case is the keys of a batch, the size of a value, and the batches in a pipeline.
CASES = [(10, 256, 1), (10, 256, 100), (100, 256, 1), (100, 256, 100), (30, 50_000, 1), (100_000, 20, 1)]


def make_loads(n_keys, size, depth):
    """Returns {name: (requests, replies)}. The MSET comes first, because it creates the keys."""
    value = b"x" * size
    batches = [[b"page:%d:%d:%d" % (size, batch, k) for k in range(n_keys)] for batch in range(depth)]
    msets = [resp.encode([b"MSET", *(word for key in keys for word in (key, value))]) for keys in batches]
    mgets = [resp.encode([b"MGET", *keys]) for keys in batches]
    values = b"*%d\r\n" % n_keys + b"$%d\r\n%s\r\n" % (size, value) * n_keys
    loads = {"MSET": (b"".join(msets), OK * depth), "MGET": (b"".join(mgets), values * depth)}
    if depth > 1:
        loads["both in turn"] = b"".join(mget + mset for mget, mset in zip(mgets, msets)), (values + OK) * depth
    return loads


def time_load(options, connection, requests, expected):
    """Returns the median milliseconds of an exchange, or None if the server cannot do it."""
    times = []
    with connection.socket.makefile("rb") as replies:
        while sum(times) < 1000 * options.duration:
            began = time.monotonic()
            connection.socket.sendall(requests)
            first = replies.readline()
            if first.startswith(b"-LIMIT") or (first.startswith(b"*") and replies.peek(3).startswith(b"$-1")):
                return None
            if first + replies.read(len(expected) - len(first)) != expected:
                raise Failure(f"a batch got a wrong reply, which begins with {first[:200]!r}")
            times.append(1000 * (time.monotonic() - began))
    return statistics.median(times)


def start_servers(options, stack):
    """Returns {name: a function that connects}."""
    servers = {}
    for name, programs in ("raft-kv", options.bin), ("base", options.base):
        if programs is not None:
            settings = argparse.Namespace(**vars(options) | {"bin": os.path.abspath(programs)})
            cluster = CacheCluster(settings, *stack.enter_context(script.workspace(options)))
            cluster.start()
            login = cluster.add_cache("shop")
            servers[name] = lambda login=login: login.connect(CACHE_DATABASE)
    redis = stack.enter_context(RedisServer())
    return servers | {"Redis": lambda: resp.Connection(redis.socket)}


def measure_load(options, servers, load):
    rounds = {name: [] for name in servers}
    for number in range(options.rounds):
        for name in list(servers)[:: 1 if number % 2 else -1]:
            with servers[name]() as connection:
                rounds[name].append(time_load(options, connection, *load))
    return {name: None if None in times else statistics.median(times) for name, times in rounds.items()}


def measure(options):
    print(f"{script.describe_machine()}; {options.members} members, one connection, milliseconds, medians of {options.rounds} rounds")
    results = {}
    with contextlib.ExitStack() as stack:
        servers = start_servers(options, stack)
        table = script.Table(("", "<54"), *((name, ">10", "{:.2f}") for name in servers))
        for n_keys, size, depth in CASES:
            for name, load in make_loads(n_keys, size, depth).items():
                title = f"{name}, {n_keys:,} values of {size:,} bytes" + (f", pipeline of {depth}" if depth > 1 else "")
                results[title] = measure_load(options, servers, load)
                table.line(title, *("fails" if figure is None else figure for figure in results[title].values()))
    return results


def parse_options():
    parser = script.make_parser(__doc__, members=3, rounds=5, duration=0.3)
    parser.add_argument("--base", help="where the programs of another revision are, which get a column of their own")
    return script.parse(parser)


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
