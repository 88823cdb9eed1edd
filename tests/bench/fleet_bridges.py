"""The part of fleet.py that measures real bridges: what they cost the leader, and how soon they all serve again after a failure."""
import argparse
import statistics
import time

import script
from cluster import cpu_seconds
from fleet_failures import kill_leader, restart_all, start_missing
from store_clients.client_hosts import ClientHosts
from stores import RaftKv

BASELINE_SECONDS = 2
IDLE_SECONDS = 5  # This is the longest period among a bridge's regular requests.
CHANGES = 15
# A holder can read its lock only if the lease was renewed within three seconds. So a read after this time proves a renewal since the failure.
AFTERMATH_SECONDS = 3.5

# Each row has its key in a trial, a title, a number format, and the function that combines the trials.
ROWS = [
    ("idle_cpu_us", "leader's CPU for each bridge, us/s", "{:,.0f}", statistics.median),
    ("idle_memory_kib", "leader's memory for each bridge, KiB", "{:,.0f}", statistics.median),
    ("change_ms", "a change reaches all, ms", "{:,.1f}", statistics.median),
    ("failover_ms", "all serve after the leader is killed, ms", "{:,.0f}", statistics.median),
    ("failover_elections", "  elections, in the worst trial", "{}", max),
    ("failover_lost_locks", "  lost locks, in all trials", "{}", sum),
    ("failover_failed_writes", "  failed writes, in all trials", "{}", sum),
    ("restart_ms", "all serve after all members restart, ms", "{:,.0f}", statistics.median),
    ("restart_elections", "  elections, in the worst trial", "{}", max),
    ("restart_lost_locks", "  lost locks, in all trials", "{}", sum),
    ("restart_failed_writes", "  failed writes, in all trials", "{}", sum),
]


def idle_usage(store: RaftKv, seconds: float) -> tuple[float, int]:
    """Returns the share of a core that the leader uses during this time, and its resident bytes afterwards."""
    leader = store.members[store.wait("a leader", store.ready)["leader"]]
    began, before = time.monotonic(), cpu_seconds(leader.pid)
    time.sleep(seconds)
    return (cpu_seconds(leader.pid) - before) / (time.monotonic() - began), leader.rss()


def time_change(fleet: ClientHosts) -> float:
    time.sleep(0.03)  # The bridges first renew their watch requests after the previous change.
    began = time.monotonic()
    fleet.broadcast()
    return 1000 * (time.monotonic() - began)


def recover(store: RaftKv, fleet: ClientHosts, name: str, fail) -> dict[str, float]:
    """Measures the time from the failure until every bridge has acknowledged a write. Elections and lost locks are counted for longer,
    while the bridges reconnect to the members that have returned."""
    before = store.wait("a leader", store.ready)
    began = time.monotonic()
    fail(store, before["leader"])
    n_failed = fleet.write_everywhere()
    took_ms = 1000 * (time.monotonic() - began)
    start_missing(store)
    time.sleep(AFTERMATH_SECONDS)
    fleet.broadcast()
    return {f"{name}_ms": took_ms, f"{name}_failed_writes": n_failed, f"{name}_lost_locks": fleet.count_lost_locks(),
            f"{name}_elections": store.wait("all members", store.ready)["term"] - before["term"]}


def run_trial(options: argparse.Namespace, n_bridges: int) -> dict[str, float]:
    with script.workspace(options) as (directory, launcher):
        store = RaftKv(options, directory, launcher)
        fleet = ClientHosts(store, n_bridges)
        launcher.processes += fleet.bridges
        store.start()
        store.wait_voters(store.ids)
        cpu_before, memory_before = idle_usage(store, BASELINE_SECONDS)
        fleet.start()
        cpu, memory = idle_usage(store, IDLE_SECONDS)
        return {"idle_cpu_us": 1e6 * (cpu - cpu_before) / n_bridges,
                "idle_memory_kib": (memory - memory_before) / 1024 / n_bridges,
                "change_ms": statistics.median(time_change(fleet) for _ in range(CHANGES)),
                **recover(store, fleet, "failover", kill_leader),
                **recover(store, fleet, "restart", restart_all)}


def measure(options: argparse.Namespace) -> dict:
    trials = [run_trial(options, options.bridges) for _ in range(options.rounds)]
    summary = {key: combine(trial[key] for trial in trials) for key, _, _, combine in ROWS}
    print()
    table = script.Table((f"{options.bridges} real bridges, medians", "<44"), ("", ">10"))
    for key, title, number, _ in ROWS:
        table.line(title, number.format(summary[key]))
    return {"summary": summary, "trials": trials}
