#!/usr/bin/env python3
"""Measures a cluster that it starts, and on request other stores with the same loads in the same run.

Absolute figures say little about another machine: compare ratios, and look at the disk's own rate, which is measured
before and after. README.md in this folder says what each column means.
"""
import contextlib
import os
import platform
import statistics
import subprocess
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

import script
from between_hosts import add_hosts_options, on_client_host, physical_limit_us, unpack_etcd
from stores import (LOADS, MORE_LOADS, Etcd, EtcdTls, RaftKv, Redis, choose_loads, describe_disk, fill_arguments, load_arguments, measure_disk,
                    run_bench, server_cpu)

PEERS = {"etcd": Etcd, "etcd-tls": EtcdTls, "redis": Redis}
COLUMNS = [("load", "<10"), ("ops/s", ">10", "{:,.0f}"), ("p50", ">9", "{:.3f}"), ("p99", ">9", "{:.3f}"), ("p99.9", ">9", "{:.3f}"),
           ("max ms", ">9", "{:.2f}"), (" |", ""),
           ("leader", ">8", "{:.2f}"), ("others", ">8", "{:.2f}"), ("bridge", ">8", "{:.2f}"), ("sum", ">8", "{:.2f}"), ("load", ">7", "{:.2f}"),
           (" us/op |", ">8"), ("syncs/s", ">9", "{:,.0f}"), ("ops/sync", ">9", "{:.1f}"), ("sync us", ">9", "{:.0f}")]


def measure_load(options, store, load, hosts):
    """The median run by throughput of as many as were asked for."""
    rows = []
    for seed in range(1, options.runs + 1):
        arguments = store.begin_load() + load_arguments(options, load, seed)
        with hosts.sample_round_trips() if hosts else contextlib.nullcontext() as round_trips:
            row = run_bench(options, arguments, tls=isinstance(store, EtcdTls))
        if round_trips:
            row["round_trip_us"] = statistics.median(round_trips)
        store.end_load(row)
        rows.append(row)
    median = statistics.median_low([row["ops_per_second"] for row in rows])
    row = next(row for row in rows if row["ops_per_second"] == median)
    row["load"] = load[0]
    row["all_runs"] = [row["ops_per_second"] for row in rows]
    row["server_cpu_us_per_op"] = server_cpu(row)
    return row


def measure_store(options, store_class, loads, settings):
    with script.workspace(options) as (directory, launcher):
        result = {"disk_before": measure_disk(options, directory)}
        store = store_class(options, directory, launcher, **settings)
        store.start()
        table = print_store(store.name, options, result["disk_before"])
        result["fill"] = run_bench(options, store.begin_load() + fill_arguments(options), tls=isinstance(store, EtcdTls))
        result["loads"] = []
        for load in loads:
            if store_class is Redis and load in MORE_LOADS:
                continue
            row = measure_load(options, store, load, settings.get("network"))
            result["loads"].append(row)
            print_row(table, row)
        if options.hosts:
            print_limits(options, result, settings["network"].idle_us)
        store.end()
        result["disk_after"] = measure_disk(options, directory)
        return result


def print_store(name, options, disk):
    members = "one server" if name == Redis.name else f"{options.members} members"
    if name == RaftKv.name:
        members += " with access keys" if options.access_keys else " without access keys"
    print(f"\n{name}, {members}, {options.key_size}-byte keys, {options.value_size}-byte values; "
          f"{describe_disk(disk)}")
    return script.Table(*COLUMNS, *([("round trip us", ">15", "{:.0f}")] if options.hosts else []))


def print_row(table, row):
    cpu = row["cpu_us_per_op"]
    latency = row["all"]
    table.line(row["load"], row["ops_per_second"], *(latency[name] / 1e3 for name in ("p50_us", "p99_us", "p999_us", "max_us")), " |",
               *(cpu.get(name, 0) for name in ("leader", "followers", "bridge")), row["server_cpu_us_per_op"], cpu["load"], "|",
               row.get("syncs_per_second", "-"), row.get("ops_per_sync", 0), row.get("sync_us", 0), row.get("round_trip_us"))
    for what in ("errors", "unanswered", "not_found"):
        if row[what] > 0:
            print(f"           {row[what]} {what.replace('_', ' ')}: {row['first_error'] or 'no text'}")
    if "note" in row:
        print(f"           {row['note']}")
    sys.stdout.flush()


def print_limits(options, result, round_trip_us):
    """Prints each latency beside its physical limit, and adds the limits to the result. A mixed load gets one row for each operation."""
    sync_us = result["disk_before"]["p50_us"]
    print(f"\nlatency in ms beside its physical limit, from idle round trips of {round_trip_us:.0f} us and a sync of {sync_us:.0f} us")
    table = script.Table(("load", "<11"), ("", "<6"), *((head, ">9", "{:.3f}") for head in ("limit", "p50", "p99", "p99.9", "max")),
                         ("p50/limit", ">11", "{:.2f}x"))
    for row in result["loads"]:
        for operation, title in (("put", "write"), ("get", "read")):
            latency = row[operation]
            if latency["count"] > 0:
                latency["limit_us"] = physical_limit_us(operation, options.members, round_trip_us, sync_us)
                table.line(row["load"], title, *(latency[name] / 1e3 for name in ("limit_us", "p50_us", "p99_us", "p999_us", "max_us")),
                           latency["p50_us"] / latency["limit_us"])


def print_comparison(results, peer):
    print()
    table = script.Table(("raft-kv to " + peer, "<20"), *((head, ">9", "{:.2f}x") for head in ("ops/s", "p50", "p99", "CPU/op")))
    for theirs in results[peer]["loads"]:
        ours = next(row for row in results["raft-kv"]["loads"] if row["load"] == theirs["load"])
        table.line(ours["load"], ours["ops_per_second"] / theirs["ops_per_second"], ours["all"]["p50_us"] / theirs["all"]["p50_us"],
                   ours["all"]["p99_us"] / theirs["all"]["p99_us"], ours["server_cpu_us_per_op"] / theirs["server_cpu_us_per_op"])


def parse_options():
    parser = script.make_parser(__doc__, members=3, duration=5.0, warmup=1.0, keys=100000, key_size=16, value_size=256)
    parser.add_argument("--peer", default="", help="the same loads on these stores, comma-separated: " + ", ".join(PEERS))
    add_hosts_options(parser, "etcd of Debian 13")
    parser.add_argument("--only-peer", action="store_true", help="do not measure raft-kv")
    parser.add_argument("--loads", help="comma-separated names: " + ", ".join(load[0] for load in LOADS + MORE_LOADS))
    parser.add_argument("--runs", type=int, default=1, help="of each load; the median counts")
    parser.add_argument("--distribution", choices=["uniform", "zipf"], default="uniform")
    parser.add_argument("--keep", action="store_true", help="leave data and logs")
    options = script.parse(parser)
    options.peers = [name.strip() for name in options.peer.split(",") if name.strip()]
    unknown = [name for name in options.peers if name not in PEERS]
    if unknown:
        parser.error(f"--peer knows no {unknown[0]}, only {', '.join(PEERS)}")
    if options.hosts and (os.geteuid() != 0 or Redis.name in options.peers):
        parser.error("--hosts needs root, and has no --peer redis")
    if not 1 <= options.members <= 15 or options.runs < 1:
        parser.error("--members is 1 to 15, --runs at least 1")
    return options, choose_loads(options, parser, LOADS + MORE_LOADS)


def make_hosts(options, results, stack):
    """Returns the arguments that put each store on the hosts."""
    etcd = None
    if Etcd.name in options.peers or EtcdTls.name in options.peers:
        etcd = unpack_etcd(options.bin)  # first, while this process can reach apt's mirrors
        results["etcd_version"] = subprocess.run([etcd, "--version"], stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()[0]
        print(results["etcd_version"])
    hosts = stack.enter_context(on_client_host(options))
    results["round_trip_us"] = hosts.idle_us
    print(f"a host for each member and one for the clients; round trip without load: {results['round_trip_us']:.0f} us")
    return {RaftKv: {"network": hosts}, Etcd: {"network": hosts, "program": etcd}, EtcdTls: {"network": hosts, "program": etcd}}


def measure(options, loads):
    stores = [] if options.only_peer else [RaftKv]
    stores += [PEERS[name] for name in options.peers]
    results = {"date": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()), "machine": platform.machine(),
               "kernel": platform.release(), "cpus": os.cpu_count(), "load_average_before": os.getloadavg(),
               "options": vars(options)}
    print(script.describe_machine())
    with contextlib.ExitStack() as stack:
        settings = make_hosts(options, results, stack) if options.hosts else {}
        for store_class in stores:
            results[store_class.name] = measure_store(options, store_class, loads, settings.get(store_class, {}))
    for peer in options.peers if not options.only_peer else []:
        print_comparison(results, peer)
    return results


def main():
    options, loads = parse_options()
    return script.run(lambda options: measure(options, loads), options)


if __name__ == "__main__":
    sys.exit(main())
