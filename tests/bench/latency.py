#!/usr/bin/env python3
"""Measures how long a single Redis client waits for a GET, for a SET, for a page, and for a pipeline of 100 pairs of GET and SET of one key.

    latency.py --bin build [--base DIR] [--hosts] [--rounds 5]

The servers are raft-kv, raft-kv with a read lease, and one Redis that syncs each write. They take turns, and the table shows the medians.
A page is 32 requests, one after the other, of which 30 are GETs on average. With --hosts, etcd takes part, and there are no pipelines.
"""
import argparse
import contextlib
import os
import socket
import statistics
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))
sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "redis"))

import resp
import script
from between_hosts import MeasuredNetwork, add_hosts_options, on_client_host, unpack_etcd
from members import Members
from script import Failure
from stores import Etcd, Redis, fill_arguments, redis_version, run_bench, sizes

PAIRS = 100
PAGE_GETS, PAGE_REQUESTS = 30, 32
GET_PERCENTS = {"get": 100, "set": 0, "page": round(100 * PAGE_GETS / PAGE_REQUESTS)}
LOADS = (*GET_PERCENTS, "pairs")
GIVE_UP_SECONDS = 60
Store = Members | Redis | Etcd


def target_of(store: Store) -> list[str]:
    return ["--redis", store.socket] if isinstance(store, Members) else store.begin_load()


def time_command(options: argparse.Namespace, store: Store, load: str) -> dict[str, float]:
    row = run_bench(options, [*target_of(store), *sizes(options), "-c", "1", "-d", "1", "--get", str(GET_PERCENTS[load]),
                              "--duration", str(options.duration), "--warmup", "0.1"])
    if row["errors"] or row["unanswered"]:
        raise Failure(f"{load} at {store.name}: {row['errors']} errors, {row['unanswered']} unanswered: {row['first_error']}")
    if load == "page":
        return {"page_ms": 1000 * PAGE_REQUESTS / row["ops_per_second"]}
    return {f"{load}_us": row["all"]["p50_us"], f"{load}_p99_us": row["all"]["p99_us"]}


def time_pipelines(options: argparse.Namespace, path: str) -> list[float]:
    """Returns the milliseconds of each pipeline. Every SET writes another value, so that the replies show a GET that is out of order."""
    values = [b"%0*d" % (options.value_size, k) for k in range(PAIRS)]
    first = resp.encode([b"SET", b"a", values[0]]), b"+OK\r\n"
    pairs = (b"".join(resp.encode([b"GET", b"a"]) + resp.encode([b"SET", b"a", value]) for value in [*values[1:], values[0]]),
             b"".join(b"$%d\r\n%s\r\n+OK\r\n" % (len(value), value) for value in values))
    with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as replies:
        connection.settimeout(GIVE_UP_SECONDS)
        connection.connect(path)

        def exchange(requests: bytes, expected: bytes) -> float:
            began = time.monotonic()
            connection.sendall(requests)
            if replies.read(len(expected)) != expected:
                raise Failure(f"a pipeline at {path} got a wrong reply")
            return 1000 * (time.monotonic() - began)

        exchange(*first)
        times = [exchange(*pairs)]
        while sum(times) < 1000 * options.duration:
            times.append(exchange(*pairs))
        return times


def time_pairs(options: argparse.Namespace, store: Members | Redis) -> dict[str, float]:
    if isinstance(store, Redis):
        return {"pairs_ms": statistics.median(time_pipelines(options, store.socket))}
    leader = store.wait_leader()
    before = store.member(leader)
    times = time_pipelines(options, store.socket)
    after = store.member(leader)
    if after["term"] != before["term"]:
        raise Failure("the leader changed during the measurement; repeat it on a quieter machine")
    n_syncs = after["flushes"] - before["flushes"] - 1  # One sync belongs to the SET before the first pipeline.
    return {"pairs_ms": statistics.median(times), "pairs_syncs": n_syncs / len(times)}


def start_stores(options: argparse.Namespace, stack: contextlib.ExitStack) -> dict[str, Store]:
    def workspace() -> tuple:
        return stack.enter_context(script.workspace(options))

    etcd = unpack_etcd(options.bin) if options.hosts else None  # This must come first, while this process can reach apt's mirrors.
    network: MeasuredNetwork | None = stack.enter_context(on_client_host(options)) if options.hosts else None
    stores: dict[str, Store] = {"raft-kv": Members(options, *workspace(), network=network),
                                "raft-kv with a read lease": Members(options, *workspace(), settings={"read_mode": "lease"}, network=network)}
    if options.base:
        stores["base"] = Members(options, *workspace(), programs=os.path.abspath(options.base), network=network)
    if network:
        print(f"a host for each member and one for the client; round trip without load: {network.idle_us:.0f} us")
        stores["etcd without TLS"] = Etcd(options, *workspace(), program=etcd, network=network)
    stores[f"Redis {redis_version()}"] = Redis(options, *workspace(), network=network)
    for store in stores.values():
        store.start()
        run_bench(options, [*target_of(store), *fill_arguments(options)])
    return stores


def measure(options: argparse.Namespace) -> dict[str, dict]:
    print(f"{script.describe_machine()}; {options.members} members, one connection, medians of {options.rounds} rounds")
    loads = [load for load in options.only if load != "pairs" or not options.hosts]
    with contextlib.ExitStack() as stack:
        stores = start_stores(options, stack)
        results = {name: {} for name in stores}
        for load in loads * options.rounds:
            for name, store in stores.items():
                figures = time_pairs(options, store) if load == "pairs" else time_command(options, store, load)
                for key, figure in figures.items():
                    results[name].setdefault(key, []).append(figure)
    columns = {"get_us": ("GET us", ">8", "{:.0f}"), "get_p99_us": ("p99", ">7", "{:.0f}"), "set_us": ("SET us", ">9", "{:.0f}"),
               "set_p99_us": ("p99", ">7", "{:.0f}"), "page_ms": ("page ms", ">9", "{:.1f}"),
               "pairs_ms": (f"{PAIRS} pairs ms", ">15", "{:.2f}"), "pairs_syncs": ("leader's syncs", ">16", "{:.1f}")}
    table = script.Table(("", "<26"), *columns.values())
    for name, rounds in results.items():
        table.line(name, *(statistics.median(rounds[key]) if key in rounds else "" for key in columns))
    return results


def parse_options() -> argparse.Namespace:
    parser = script.make_parser(__doc__, members=3, rounds=5, duration=1.0, keys=1000, key_size=16, value_size=256)
    parser.add_argument("--base", help="where the programs of another revision are, which get a row of their own")
    add_hosts_options(parser, "etcd of Debian 13")
    script.add_list(parser, "--only", LOADS, "the loads")
    return script.parse(parser)


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
