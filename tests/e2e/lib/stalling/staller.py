"""Stalls one run of one test. stall.py describes the kinds of stalls."""

import contextlib
import dataclasses
import linecache
import os
import pathlib
import random
import socket
import subprocess
import sys
import threading
import time

from cluster import Cluster, Member
from environment import leads
from stalling.processes import VARIABLE, Holder, own_processes

TESTS = str(pathlib.Path(__file__).resolve().parents[2])
STALLS_MEAN, STALLS_MAX = 4, 6
# The other functions in the test's file have a budget of their own, because they would otherwise use up that of the test's later lines.
HELPER_RATE, HELPER_STALLS_MAX = 0.1, 2
SHORTEST_S, SHORTEST_OF_LEADER_S, LONGEST_S = 0.3, 1.2, 1.5
START_WITHIN_S = 0.02
ELECTION_RATE = 1 / 3
THREAD_REST_MAX_S = 0.1
CLOSE_DELAY_S = 0.2


def delay_closes(patch):
    """A second descriptor keeps each connection open for a while after the test has closed it."""
    real_close = socket.socket.close

    def close(connection):
        with contextlib.suppress(OSError):  # A socket without a peer closes at once.
            connection.getpeername()
            threading.Timer(CLOSE_DELAY_S, os.close, [os.dup(connection.fileno())]).start()
        real_close(connection)

    patch.setattr(socket.socket, "close", close)


@dataclasses.dataclass
class Budget:
    rate: float  # The probability of a stall at each line.
    left: int


class Staller:
    def __init__(self, plan, seed, name, path, text):
        """The test is called `name`, stands in the file `path`, and has this text."""
        self.plan, self.seed, self.name, self.path = plan, seed, name, str(path)
        self.file_name = path.name
        self.own_lines = {line.strip() for line in text.split("\n")}
        self.own_budget = Budget(STALLS_MEAN / max(len(self.own_lines), 2 * STALLS_MEAN), STALLS_MAX)
        self.helper_budget = Budget(HELPER_RATE, HELPER_STALLS_MAX)
        self.kinds = [kind for kind in plan["kinds"] if kind not in ("election", "jitter", "close")]
        self.jitters = "jitter" in plan["kinds"] and not plan["at"]
        self.holder, self.began = Holder(), time.monotonic()
        self.log, self.reached_places = [], set()
        self.clusters, self.members = [], []
        self.next_start = None  # The place, delay and length of a stall that waits for the next process.
        self.thread_dice, self.next_rests = random.Random(), {}

    def install(self, patch, programs):
        """Lets the staller see the clusters and processes of the test, and its signals. `programs` are the folders with the product."""
        real_start = subprocess.Popen.__init__

        def start(process, args, *arguments, **options):
            if self.jitters and any(f"{folder}/raft" in str(args) for folder in programs):
                environ = os.environ if options.get("env") is None else options["env"]
                # AddressSanitizer's runtime otherwise insists on being loaded first.
                sanitizer = f"verify_asan_link_order=0:{environ.get('ASAN_OPTIONS', '')}"
                options["env"] = {"LD_PRELOAD": self.plan["library"], **environ, "ASAN_OPTIONS": sanitizer}
            real_start(process, args, *arguments, **options)
            due, self.next_start = self.next_start, None
            if due:
                place, delay, seconds = due
                time.sleep(delay)
                self.record(place, "start", seconds, [self.holder.hold(process.pid, seconds)])

        def collect(kind, instances):
            real_init = kind.__init__

            def init(instance, *arguments, **options):
                real_init(instance, *arguments, **options)
                instances.append(instance)

            patch.setattr(kind, "__init__", init)

        patch.setattr(subprocess.Popen, "__init__", start)
        patch.setattr(os, "kill", self.holder.kill)
        if "close" in self.plan["kinds"] and not self.plan["at"]:
            delay_closes(patch)
        patch.setenv(VARIABLE, str(os.getpid()))
        collect(Cluster, self.clusters)
        collect(Member, self.members)

    @contextlib.contextmanager
    def tracing(self):
        threading.settrace(self.trace_thread if self.jitters else None)
        sys.settrace(self.trace_test)
        try:
            yield
        finally:
            sys.settrace(None)
            threading.settrace(None)
            self.next_start, self.jitters = None, False
            self.holder.release_all()

    def trace_test(self, frame, event, _argument):
        if event == "call" and frame.f_globals.get("__file__") != self.path:
            return None
        place = f"{self.file_name}:{frame.f_lineno}"
        if event == "line" and place not in self.reached_places:
            self.reached_places.add(place)
            self.reach(place, linecache.getline(self.path, frame.f_lineno).strip())
        return self.trace_test

    def trace_thread(self, frame, event, _argument):
        path = frame.f_globals.get("__file__") or ""
        if not self.jitters or not path.startswith(TESTS) or "/stalling/" in path:
            return None
        if event == "line" and time.monotonic() > self.next_rests.get(threading.get_ident(), 0):
            seconds = self.thread_dice.uniform(0, THREAD_REST_MAX_S)
            self.next_rests[threading.get_ident()] = time.monotonic() + 2 * seconds
            time.sleep(seconds)
        return self.trace_thread

    def reach(self, place, text):
        """The dice depend on the line's text and not on its number, so that a seed still applies after the file has been edited."""
        dice = random.Random(f"{self.seed} {self.name} {text}")
        elects, stalls, kind_share, length_share, victim_share = (dice.random() for _ in range(5))
        if self.plan["at"]:
            kinds = [self.plan["at"][place]] if place in self.plan["at"] else []
        else:
            kinds = ["election"] if elects < ELECTION_RATE and "election" in self.plan["kinds"] else []
            budget = self.own_budget if text in self.own_lines else self.helper_budget
            if self.kinds and stalls < budget.rate and budget.left > 0:
                budget.left -= 1
                kinds.append(self.kinds[int(kind_share * len(self.kinds))])
        for kind in kinds:
            if kind == "election":
                self.elect(place)
            else:
                shortest = SHORTEST_OF_LEADER_S if kind == "leader" else SHORTEST_S
                self.stall(place, kind, shortest + length_share * (LONGEST_S - shortest), victim_share)

    def stall(self, place, kind, seconds, victim_share):
        if kind == "start":
            self.next_start = place, victim_share * START_WITHIN_S, seconds
            return
        pids = own_processes()
        if not pids:  # Without a process, the test has nobody to race with.
            return
        victims = {"test": [], "machine": pids, "process": [pids[int(victim_share * len(pids))]],
                   "leader": [member.pid for member in self.members if member.running() and leads(member.log_since_start())]}[kind]
        self.record(place, kind, seconds, [self.holder.hold(pid, seconds) for pid in victims])
        if kind in ("test", "machine"):
            time.sleep(seconds)

    def elect(self, place):
        """A leadership transfer has the result of a leader's stall, and takes only milliseconds."""
        due, self.next_start = self.next_start, None
        for cluster in self.clusters:
            is_timed = cluster.env.elections and int(cluster.settings["raft"].get("election_timeout_min_ms", 0)) <= 1000 * LONGEST_S
            if is_timed and len(cluster.ids) > 1 and not self.holder.held and all(member.replies() for member in cluster.current_members()):
                command = cluster.raftctl_command("--timeout", 1000, "transfer")
                if subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False).returncode == 0:
                    self.log.append(f"{time.monotonic() - self.began:5.1f} s: --at {place}=election")
        self.next_start = due

    def record(self, place, kind, seconds, victims):
        victims = ["the test"] * (kind in ("test", "machine")) + [victim or "a process that was not running" for victim in victims]
        if victims:
            self.log.append(f"{time.monotonic() - self.began:5.1f} s: --at {place}={kind} stalled {', '.join(victims)} for {seconds:.2f} s")
