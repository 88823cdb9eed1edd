"""The part of fleet.py that measures played hosts: when idle, in a failover, and in a restart of all members."""
import argparse
import collections
import contextlib
import pathlib
import statistics
import time

import script
from fleet_failures import kill_leader, restart_all, start_missing
from played_hosts import PlayedHosts, count_processes
from stores import RaftKv

# Each phase lasts equally long, so that the CPU times can be compared. A lock is lost after eight seconds without a renewal.
PHASE_SECONDS = 12
LEADER_AWAY_SECONDS = 4
CHANGES = 3

# Each row has its key in a phase, a title, a number format, and the function that combines the trials.
ROWS = [
    ("members_cpu_s", f"CPU of all members in {PHASE_SECONDS} s, median, s", "{:.2f}", statistics.median),
    ("member_cpu_s", "  of the busiest member", "{:.2f}", statistics.median),
    ("thread_cpu_s", "  of the busiest thread", "{:.2f}", statistics.median),
    ("player_cpu_s", "CPU of the player, median, s", "{:.2f}", statistics.median),
    ("player_thread_cpu_s", "  of its busiest thread", "{:.2f}", statistics.median),
    ("member_memory_mib", "memory of the largest member, median, MiB", "{:.0f}", statistics.median),
    ("silence_ms", "longest silence of a watch, ms", "{:,}", max),
    ("lease_age_ms", "longest time without a renewal, ms", "{:,}", max),
    ("lost_locks", "lost locks, in all trials", "{:,}", sum),
    ("ended_watches", "ended watches, in all trials", "{:,}", sum),
    ("reads", "reads, median", "{:,.0f}", statistics.median),
    ("failed_reads", "failed reads, in all trials", "{:,}", sum),
    ("elections", "elections, in the worst trial", "{}", max),
]


def thread_seconds(pids: list[int]) -> collections.Counter:
    """Returns the CPU time that each thread has used so far, by its process id and thread id."""
    seconds = collections.Counter()
    for pid in pids:
        for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # A thread may end meanwhile.
                seconds[pid, task.name] = int((task / "schedstat").read_text(encoding="ascii").split()[0]) / 1e9
    return seconds


def stay_idle(_store: RaftKv, _leader: int) -> None:
    pass


def fail_over(store: RaftKv, leader: int) -> None:
    """The killed member returns within the phase, so that all hosts also reconnect to it."""
    kill_leader(store, leader)
    time.sleep(LEADER_AWAY_SECONDS)
    start_missing(store)


PHASES = {"idle": stay_idle, "failover": fail_over, "restart": restart_all}


def run_phase(store: RaftKv, hosts: PlayedHosts, disturb) -> dict[str, float]:
    """The CPU times cover PHASE_SECONDS from the failure on. The other figures cover the time until all hosts have recovered, if that is longer."""
    players = [player.pid for player in hosts.players]
    before = store.wait("a leader", store.ready)
    hosts.figures(reset=True)
    members_before, players_before = thread_seconds(list(store.pids.values())), thread_seconds(players)
    end = time.monotonic() + PHASE_SECONDS
    disturb(store, before["leader"])
    time.sleep(max(0, end - time.monotonic()))
    members_used, players_used = thread_seconds(list(store.pids.values())) - members_before, thread_seconds(players) - players_before
    hosts.wait_settled()
    return {**hosts.figures(),
            "members_cpu_s": members_used.total(),
            "member_cpu_s": max(sum(used for (pid, _), used in members_used.items() if pid == member) for member in store.pids.values()),
            "thread_cpu_s": max(members_used.values()),
            "player_cpu_s": players_used.total(),
            "player_thread_cpu_s": max(players_used.values()),
            "member_memory_mib": max(member.rss() for member in store.members.values()) / 2**20,
            "elections": store.wait("all members", store.ready)["term"] - before["term"]}


def run_trial(options: argparse.Namespace) -> dict:
    with script.workspace(options) as (directory, launcher):
        store = RaftKv(options, directory, launcher)
        with PlayedHosts(store, options.hosts) as hosts:
            store.start()
            store.wait_voters(store.ids)
            hosts.start()
            trial = {name: run_phase(store, hosts, disturb) for name, disturb in PHASES.items()}
            return {**trial, "change_ms": statistics.median(hosts.time_change() for _ in range(CHANGES))}


def measure(options: argparse.Namespace) -> dict:
    n_processes = count_processes(options.hosts, options.members)
    if n_processes > 1:
        print(f"the player runs as {n_processes} processes, because the limit of open files is too low for one", flush=True)
    trials = [run_trial(options) for _ in range(options.rounds)]
    summary = {name: {key: combine(trial[name][key] for trial in trials) for key, _, _, combine in ROWS} for name in PHASES}
    change_ms = statistics.median(trial["change_ms"] for trial in trials)
    print()
    table = script.Table((f"{options.hosts:,} played hosts", "<44"), *((name, ">10") for name in PHASES))
    for key, title, number, _ in ROWS:
        table.line(title, *(number.format(figures[key]) for figures in summary.values()))
    table.line("a change reaches all, median, ms", f"{change_ms:,.0f}")
    return {"summary": {**summary, "change_ms": change_ms}, "trials": trials}
