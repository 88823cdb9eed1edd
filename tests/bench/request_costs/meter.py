"""Measures one case at both sites: the CPU time and memory of raftctl and of the servers, and the reads and commits at the leader."""
import pathlib
import time

from cluster import process_field
from script import Failure

ROUNDS_MAX = 12
CHEAP_CASE_SECONDS = 0.15  # A case gets more rounds than --rounds until it has taken this long.
QUIET_POLL_SECONDS, QUIET_POLLS_MAX, QUIET_CPU_SECONDS = 0.001, 200, 50e-6


def cpu_seconds(processes):
    """Reads the clocks of clock_getcpuclockid(3). They count nanoseconds, and include threads that have ended."""
    return sum(time.clock_gettime(~process.pid << 3 | 2) for process in processes)


def cpu_when_quiet(processes):
    """Returns the CPU time once it has stopped rising, so that a request is also charged for the work that follows its reply."""
    now = cpu_seconds(processes)
    for _ in range(QUIET_POLLS_MAX):
        time.sleep(QUIET_POLL_SECONDS)
        before, now = now, cpu_seconds(processes)
        if now - before < QUIET_CPU_SECONDS:
            break
    return now


def reset_peak(process):
    """Resets the peak of the resident memory to its present size, and returns that."""
    pathlib.Path(f"/proc/{process.pid}/clear_refs").write_text("5", encoding="ascii")
    return process_field(process.pid, "VmHWM")


def measure_round(case, site):
    if case.prepare:
        case.prepare(site)
    site.client_cpu_s = site.client_bytes = 0
    cpu_when_quiet(site.servers)
    reads, commits = site.counters.read()
    resident = [reset_peak(server) for server in site.servers]
    began = cpu_seconds(site.servers)
    answer = case.run(site)
    figures = {"client_ms": 1000 * site.client_cpu_s, "server_ms": 1000 * (cpu_when_quiet(site.servers) - began), "client_mib": site.client_bytes / 2**20}
    figures["server_mib"] = sum(max(0, process_field(server.pid, "VmHWM") - before) for server, before in zip(site.servers, resident)) / 2**20
    reads_after, commits_after = site.counters.read()
    if not case.check(site, answer):
        raise Failure(f"the answer is wrong: {answer!r:.300}")
    reads, commits = reads_after - reads, commits_after - commits
    return figures | {"reads": reads, "commits": commits, "round_trips": min(reads, 1) + min(commits, 1) if case.is_pipelined else reads + commits}


def summarise(rounds):
    """Other work can only add to a figure, so its lowest round counts. The servers reuse the memory of the first round, so there the highest counts."""
    return {name: (max if name == "server_mib" else min)(figures[name] for figures in rounds) for name in rounds[0]}


def measure_case(case, sites, n_rounds):
    """Returns the figures for each site. The sites take turns, so that a change of the machine's load affects both."""
    rounds, began = [], time.monotonic()
    while len(rounds) < n_rounds or (n_rounds > 1 and len(rounds) < ROUNDS_MAX and time.monotonic() - began < CHEAP_CASE_SECONDS):
        rounds.append([measure_round(case, site) for site in sites])
    return [summarise(of_site) for of_site in zip(*rounds)]
