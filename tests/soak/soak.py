#!/usr/bin/env python3
"""Runs the real programs in the shipped configuration on hosts of their own, under a mixed load and one fault after another.

After each fault, every bridge must serve again without a restart. Acknowledged writes must survive, the history must be linearizable,
watchers must miss nothing, and no two lock holders may overlap. Quiet tenants must get their changes in time beside a busy neighbour.
Needs root. README.md in this folder has the details.
"""

import argparse
import contextlib
import itertools
import os
import pathlib
import random
import resource
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback

TESTS = pathlib.Path(__file__).resolve().parent.parent
sys.path += [str(TESTS / "e2e/lib"), str(TESTS / "redis")]

from cluster import Skip
from deployment import BRIDGES, Deployment
from faults import FAULTS, Scene
from namespaces.hosts import DelayedNetwork, need_programs
from imports import SHAPES
from protocols import Failed
from workload import CONTENDERS, Workload

SHORT_FAULT_S = 2.5  # In the short run, no fault lasts longer than this, or than its own minimum.
ROUND_TRIP_MS = 0.5
LOG_TAIL_LINES = 25
FLOOD_CHANCE = 0.25  # The neighbour writes 10 MB a second in this share of the rounds that allow it.


class Soak:
    def __init__(self, options, directory, network):
        self.options = options
        self.began = time.monotonic()
        self.deployment = Deployment(options.bin, options.tools, directory, network)
        self.workload = Workload(self.deployment, options.seed, self.clock, self.say, options.contenders)
        self.round = 0
        self.stage = "the start"

    def clock(self):
        return time.monotonic() - self.began

    def say(self, text):
        line = f"{self.clock():7.1f} s  {text}"
        print(line, flush=True)
        self.deployment.mark_logs(line.strip())

    def schedule(self):
        """Yields the faults in shuffled passes, so that each one occurs before any occurs again."""
        rng = random.Random(f"{self.options.seed}/schedule")
        while True:
            yield from rng.sample(self.options.faults, len(self.options.faults))
            if self.options.short:
                return

    def run(self):
        self.deployment.start()
        self.workload.start()
        self.workload.check_service()
        self.workload.tenants.check_service()
        for self.round, fault in itertools.islice(enumerate(self.schedule(), 1), self.options.first_round - 1, None):
            self.run_round(fault, random.Random(f"{self.options.seed}/{self.round}"))
            if not self.options.short and self.clock() >= self.options.minutes * 60:
                break
        self.stage = "the final checks"
        self.workload.check_locks_change_hands()
        self.workload.tenants.finish()
        self.workload.stop()
        summary = self.workload.check_everything()
        self.deployment.must(1, "verify")
        self.deployment.finish()
        return f"{summary}\n{'':11}tenants: {self.workload.tenants.summary()}\n{'':11}web site: {self.workload.web_site.summary()}"

    def plan_round(self, fault, rng):
        """Returns the faults of a round, their duration, the imports as (host, shape) pairs, and whether the neighbour floods."""
        faults = [fault]
        others = [other for other in self.options.faults if {other.layer, fault.layer} == {"process", "network"}]
        if others and rng.random() < 0.3:
            faults.append(rng.choice(others))
        seconds = rng.uniform(*fault.seconds)
        if self.options.short:
            seconds = min(seconds, max(SHORT_FAULT_S, fault.seconds[0]))
        hosts = rng.sample(BRIDGES, rng.choice([0, 1, 1, 2])) if fault.imports else []
        imports = [(host, rng.choice(SHAPES)) for host in hosts]
        floods = fault.floods or (fault.imports and not self.options.short and rng.random() < FLOOD_CHANCE)
        return faults, seconds, imports, floods

    def run_round(self, fault, rng):
        faults, seconds, imports, floods = self.plan_round(fault, rng)
        with self.workload.tenants.neighbour.flooding() if floods else contextlib.nullcontext():
            self.run_faults(faults, seconds, imports, floods, rng)

    def run_faults(self, faults, seconds, imports, floods, rng):
        leader, term = self.deployment.wait_leader()
        self.stage = f"round {self.round} ({' and '.join(each.name for each in faults)})"
        imports_first = rng.random() < 0.3
        self.deployment.mark_logs(f"{self.clock():.1f} s  {self.stage} begins")
        with contextlib.ExitStack() as active:
            if imports_first:
                self.start_imports(imports, rng)
                self.workload.sleep(rng.uniform(0, 0.3))
            scene = Scene(self.deployment, self.workload, rng, leader)
            words = [f"{each.name} ({active.enter_context(each.apply(scene))})" for each in faults]
            if not imports_first:
                self.start_imports(imports, rng)
            loads = "".join(f"; {shape.__name__} import on host {host}" for host, shape in imports)
            self.say(f"round {self.round}: {' and '.join(words)} for {seconds:.1f} s{loads}{'; the neighbour floods' if floods else ''}")
            if not faults[0].site:  # The rounds of the site decide themselves when the quiet keys change.
                self.workload.tenants.changes.request()
            self.workload.sleep(seconds)
        ended = self.clock()
        self.deployment.mark_logs(f"{ended:.1f} s  the fault has ended")
        self.workload.check_service()
        self.workload.tenants.check_service()
        served = self.clock()
        self.workload.join_imports()
        self.workload.check_safety()
        for host in BRIDGES:
            self.workload.retry(f"raftctl health did not succeed on host {host}", lambda: self.expect_health(host))
        self.say(f"    all bridges served {served - ended:.1f} s after the fault; new terms: {self.deployment.wait_leader()[1] - term}")

    def start_imports(self, imports, rng):
        for host, shape in imports:
            self.workload.start_import(host, shape, random.Random(rng.random()))

    def expect_health(self, host):
        result = self.deployment.raftctl(host, "health")
        if result.returncode != 0:
            raise Failed(" / ".join(line for line in (result.stdout + result.stderr).splitlines() if not line.startswith("[+]")))

    def save_evidence(self):
        """Saves the cluster's state at the time of a failure, before anything is stopped."""
        self.workload.history.write(self.deployment.dir / "history.txt")
        with open(self.deployment.dir / "status.txt", "w", encoding="utf-8") as file:
            for host in self.deployment.bridges:
                for command in ("status", "health"):
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        result = self.deployment.raftctl(host, command)
                        file.write(f"-- raftctl {command} on host {host}: exit status {result.returncode}\n{result.stdout}{result.stderr}")

    def destroy(self):
        self.workload.stopping.set()
        self.deployment.kill_all()
        self.workload.stop()
        self.deployment.network.close()


def report_failure(soak, error):
    options, directory = soak.options, soak.deployment.dir
    expected = isinstance(error, (AssertionError, TimeoutError))
    print(f"FAILED soak, seed {options.seed}, in {soak.stage}, at {soak.clock():.1f} s: {error if expected else traceback.format_exc()}", flush=True)
    soak.save_evidence()
    if options.short:  # CI keeps nothing but the output.
        for path in [*sorted(directory.glob("*.log")), directory / "status.txt"]:
            print(f"--- {path.name}", *path.read_text(errors="replace").splitlines()[-LOG_TAIL_LINES:], sep="\n")
    again = shlex.join([sys.argv[0], *sys.argv[1:], *([] if "--seed" in sys.argv else ["--seed", str(options.seed)])])
    print(f"Logs, data and the history are in {directory}. The same faults again: {again}")
    if soak.round > 1 and soak.stage.startswith("round"):
        print(f"Add --first-round {soak.round} to start with the last fault.")


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", type=os.path.abspath, default=TESTS.parent / "build", help="the folder with raftd, raft-bridge, raft-http, raft-agent and raftctl")
    parser.add_argument("--tools", type=os.path.abspath, help="the folder with raft-delay, raft-linearizability and libslow-disk.so; default: --bin")
    parser.add_argument("--dir", type=os.path.abspath, help="where logs and data go; default: the folder for temporary files")
    parser.add_argument("--minutes", type=float, default=10, help="no new fault starts after this time; default: %(default)s")
    parser.add_argument("--seed", type=int, default=random.randrange(1, 10**6), help="chooses faults and load; default: a new one")
    parser.add_argument("--faults", help="only these, separated by commas: " + ", ".join(FAULTS))
    parser.add_argument("--contenders", nargs="+", choices=CONTENDERS, default=CONTENDERS, help="who uses the contested locks; default: all")
    parser.add_argument("--first-round", type=int, default=1, metavar="N", help="skip the rounds before this one")
    parser.add_argument("--short", action="store_true", help="the run for CI: some brief faults, once each; skipped without root")
    parser.add_argument("--keep", action="store_true", help="keep logs and data after a success, too")
    options = parser.parse_args()
    options.tools = options.tools or options.bin
    if not options.minutes > 0 or options.first_round < 1:
        parser.error("--minutes and --first-round must be above 0")
    if set(options.contenders) == {"import"}:
        parser.error("--contenders needs a kind of holder beside import")
    names = (options.faults or "").lower().replace("_", "-").replace(",", " ").split()
    for name in names:
        if name not in FAULTS:
            parser.error(f"there is no fault {name}; the faults are {', '.join(FAULTS)}")
    options.faults = [FAULTS[name] for name in names] or [fault for fault in FAULTS.values() if fault.short or not options.short]
    for folder, files in ((options.bin, "raftd raft-bridge raft-http raft-agent raftctl"), (options.tools, "raft-delay raft-linearizability libslow-disk.so")):
        for name in files.split():
            if not os.path.exists(os.path.join(folder, name)):
                parser.error(f"{folder} has no {name}; run make first")
    if options.dir and not os.path.isdir(options.dir):
        parser.error(f"--dir: {options.dir} is not a directory")
    return options


def main():
    options = parse_options()
    try:
        network = DelayedNetwork(options.tools, ROUND_TRIP_MS)
        need_programs("tc", "nft")
    except Skip as reason:
        print(f"{'SKIPPED soak' if options.short else 'soak'}: {reason}")
        return 0 if options.short else 2
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    _, descriptors_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors_max, descriptors_max))  # The quiet tenants need more than the usual 1,024.
    directory = tempfile.mkdtemp(prefix="raft-soak-", dir=options.dir)
    print(f"soak with seed {options.seed} in {directory}", flush=True)
    soak, status = Soak(options, directory, network), 0
    try:
        summary = soak.run()
        print(f"{soak.clock():7.1f} s  all checks hold: {summary}")
    except KeyboardInterrupt:
        print(f"interrupted in {soak.stage}; the final checks did not run")
        status = 130
    except Exception as error:
        status = 1
        report_failure(soak, error)
    finally:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, signal.SIG_IGN)
        soak.destroy()
        if status != 1 and not options.keep:
            shutil.rmtree(directory)
    if status != 130:
        print(f"{1 - status} passed, {status} failed")
    return status


if __name__ == "__main__":
    sys.exit(main())
