#!/usr/bin/env python3
"""Runs the end-to-end tests: every function test_* of every file test_*.py in the folders here, several side by side, one line a test.

    run.py --bin DIR [--jobs N] [--quick | --slow] [--san-bin DIR] [--full] [--hostile N] [--keep] [--list] [NAME ...]

NAME selects tests whose file or function name contains it. Everything that failed tests have to say comes at the end. The last
line is `N passed, N failed`.
"""

import argparse
import collections
import dataclasses
import importlib.util
import json
import os
import pathlib
import resource
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE / "lib"))
sys.dont_write_bytecode = True

from cluster import Skip, raise_file_limit, share_ports  # noqa: E402 (the path must be set first)

TEST_TIMEOUT_S = 240
FULL_TEST_TIMEOUT_S = 3600


@dataclasses.dataclass
class Env:
    """What the tests get: where the programs are, how much to do, and where to leave figures and logs."""

    bin: str
    san_bin: str
    records: int  # of the package index; 0: all
    kills: int  # how often leaders are killed in the long tests
    hostile: int  # random strings per port and socket
    files: int  # descriptors that a process may open
    full: bool
    keep: bool
    notes: list = dataclasses.field(default_factory=list)
    logs: list = dataclasses.field(default_factory=list)

    def note(self, text):
        self.notes.append(text)

    @staticmethod
    def sanitized(programs):
        """Whether the programs are of a sanitizer's build, which needs more memory and keeps what was freed."""
        data = pathlib.Path(programs, "raftd").read_bytes()
        return b"__asan_init" in data or b"__tsan_init" in data


def parse_arguments():
    environ = os.environ
    parser = argparse.ArgumentParser(description="End-to-end tests with real processes.")
    parser.add_argument("--bin", default="build", help="where raftd, raft-bridge and raftctl are")
    parser.add_argument("--jobs", type=int, help="tests side by side; default: two for each core, or three with --quick")
    speed = parser.add_mutually_exclusive_group()
    speed.add_argument("--quick", action="store_true", help="only the tests of make check")
    speed.add_argument("--slow", action="store_true", help="only the others: those marked @slow")
    parser.add_argument(
        "--san-bin",
        default=environ.get("RAFT_E2E_SAN_BIN"),
        help="the same built with sanitizers, for hostile input (RAFT_E2E_SAN_BIN)",
    )
    parser.add_argument(
        "--full",
        action="store_true",
        default=environ.get("RAFT_E2E_FULL") == "1",
        help="the whole package index, 100,000 hostile strings (RAFT_E2E_FULL=1)",
    )
    parser.add_argument("--records", type=int, default=int(environ.get("RAFT_E2E_RECORDS", "-1")), help="0: all")
    parser.add_argument("--hostile", type=int, default=int(environ.get("RAFT_E2E_HOSTILE", "-1")))
    parser.add_argument("--keep", action="store_true", help="leave the directories of the clusters behind")
    parser.add_argument("--list", action="store_true", help="say which tests there are")
    parser.add_argument("--worker", help=argparse.SUPPRESS)  # K/N: the K-th process of N that run tests, see Worker
    parser.add_argument("names", nargs="*", metavar="NAME")
    arguments = parser.parse_args()
    if arguments.jobs is None:
        arguments.jobs = (3 if arguments.quick else 2) * len(os.sched_getaffinity(0))  # The quick tests spend most of their time waiting.
    return arguments


@dataclasses.dataclass
class Test:
    name: str
    claim: str
    function: collections.abc.Callable
    together: str  # tests that share something run in one process, in their order
    slow: bool
    alone: bool


def load_module(path):
    """Loads a file of tests by its path. Its folder is not in sys.path, so tests can share code only through lib/."""
    spec = importlib.util.spec_from_file_location(path.stem, path)
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def find_tests(arguments):
    """{name: Test} of the selected tests, in the order of files and of lines in them."""
    tests = {}
    for path in sorted(HERE.glob("*/test_*.py"), key=lambda path: path.name):
        module = load_module(path)
        functions = [item for name, item in vars(module).items() if name.startswith("test_") and callable(item)]
        for function in functions:
            if function.__module__ != module.__name__:
                continue
            name = f"{path.stem[5:]}.{function.__name__[5:]}"
            slow = getattr(function, "slow", getattr(module, "SLOW", False))
            if arguments.names and not any(part in name for part in arguments.names):
                continue
            if (arguments.quick and slow) or (arguments.slow and not slow):
                continue
            claim = (function.__doc__ or "").strip().split("\n")[0]
            together = getattr(module, "TOGETHER", name)
            tests[name] = Test(name, claim, function, together, slow, getattr(function, "alone", False))
    return tests


def make_env(arguments):
    programs = os.path.abspath(arguments.bin)
    for program in ("raftd", "raft-bridge", "raftctl"):
        if not os.access(os.path.join(programs, program), os.X_OK):
            sys.exit(f"run.py: there is no {program} in {programs}; build first, or say --bin DIR")
    full = arguments.full
    return Env(
        bin=programs,
        san_bin=os.path.abspath(arguments.san_bin) if arguments.san_bin else programs,
        records=arguments.records if arguments.records >= 0 else (0 if full else 20000),
        kills=30 if full else 8,
        hostile=arguments.hostile if arguments.hostile >= 0 else (100000 if full else 4000),
        files=raise_file_limit(),
        full=full,
        keep=arguments.keep,
    )


# In a worker ----------------------------------------------------------------------------------------


def cpu_used():
    """Processor time of this process and of all that it has started and waited for."""
    return sum(sum(resource.getrusage(who)[:2]) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))


def run_test(env, function):
    """What the worker answers: a dictionary that JSON can hold."""
    env.notes, env.logs = [], []
    began, cpu_began = time.monotonic(), cpu_used()
    failure = ""
    signal.alarm(FULL_TEST_TIMEOUT_S if env.full else TEST_TIMEOUT_S)
    try:
        function(env)
        outcome = "passed"
    except Skip as skip:
        outcome = "skipped"
        env.note(str(skip))
    except Exception:  # a test may fail in any way, and the others run all the same
        outcome = "failed"
        failure = traceback.format_exc()
    finally:
        signal.alarm(0)
    return {
        "outcome": outcome,
        "seconds": time.monotonic() - began,
        "cpu": cpu_used() - cpu_began,
        "notes": env.notes,
        "failure": "\n".join([failure, *env.logs]) if failure else "",
    }


def on_alarm(_number, _frame):
    raise TimeoutError("the test took too long as a whole")


def on_terminate(_number, _frame):
    sys.exit("run.py: terminated")


def work(tests, env, answers):
    """Runs the tests whose names come on standard input."""
    signal.signal(signal.SIGALRM, on_alarm)
    for line in sys.stdin:
        print(json.dumps(run_test(env, tests[line.strip()].function)), file=answers, flush=True)


# In the process that was called ---------------------------------------------------------------------


class Worker:
    """A process that runs one test after another. Those that come in turn share what it keeps, as a booted machine."""

    def __init__(self, place):
        command = [sys.executable, __file__, *sys.argv[1:], "--worker", place]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run(self, test):
        try:
            print(test.name, file=self.process.stdin, flush=True)
            answer = self.process.stdout.readline()
        except BrokenPipeError:
            answer = ""
        if answer:
            return json.loads(answer)
        failure = f"the process that ran it ended with {self.process.wait()}"
        return {"outcome": "failed", "seconds": 0.0, "cpu": 0.0, "notes": [], "failure": failure}

    def stop(self):
        """Lets it tidy up: it ends at the end of its input."""
        self.process.stdin.close()
        self.process.wait()


class Run:
    """All tests, their results, and who runs what."""

    def __init__(self, tests, jobs):
        self.jobs = jobs
        self.n_tests = len(tests)
        groups = collections.defaultdict(list)
        for test in tests.values():
            groups[test.together].append(test)
        longest_first = sorted(groups.values(), key=lambda group: (len(group) == 1, not group[0].slow))
        self.side_by_side = collections.deque(group for group in longest_first if not any(test.alone for test in group))
        self.one_by_one = collections.deque(group for group in longest_first if any(test.alone for test in group))
        self.lock = threading.Lock()
        self.outcomes = collections.Counter()
        self.cpu = 0.0
        self.failures = []
        self.again = []  # failed beside other tests: they run once more, alone, and that counts
        self.workers = []

    def run(self):
        n_workers = min(self.jobs, len(self.side_by_side))
        threads = [threading.Thread(target=self.drive, args=(self.side_by_side, f"{k}/{self.jobs}"), daemon=True)
                   for k in range(n_workers)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.one_by_one.extend([test] for test in self.again)
        self.drive(self.one_by_one, "0/1")

    def drive(self, groups, place):
        """Takes one group after another, until there is none left."""
        worker = None
        while True:
            try:
                group = groups.popleft()
            except IndexError:
                break
            for test in group:
                if worker is None or worker.process.poll() is not None:
                    worker = Worker(place)
                    self.workers.append(worker)
                result = worker.run(test)
                if groups is self.side_by_side and self.jobs > 1 and result["outcome"] == "failed":
                    print(f"        {test.name} failed beside other tests and runs again alone\n{result['failure']}", flush=True)
                    self.again.append(test)
                else:
                    self.report(test, result)
        if worker is not None:
            worker.stop()

    def report(self, test, result):
        notes = f" [{'; '.join(result['notes'])}]" if result["notes"] else ""
        with self.lock:
            self.outcomes[result["outcome"]] += 1
            self.cpu += result["cpu"]
            n_done = self.outcomes.total()
            print(f"{n_done:3}/{self.n_tests} {result['outcome']:7} {result['seconds']:5.1f} s, CPU {result['cpu']:4.1f} s  "
                  f"{test.name}: {test.claim}{notes}", flush=True)
            if result["outcome"] == "failed":
                self.failures.append((test.name, result["failure"]))

    def terminate(self):
        for worker in self.workers:
            if worker.process.poll() is None:
                worker.process.terminate()
        for worker in self.workers:
            worker.process.wait()


def main():
    arguments = parse_arguments()
    tests = find_tests(arguments)
    if arguments.list:
        for test in tests.values():
            print(f"{test.name}: {test.claim}")
        return 0
    env = make_env(arguments)
    signal.signal(signal.SIGTERM, on_terminate)
    if arguments.worker:
        share_ports(*map(int, arguments.worker.split("/")))
        answers = os.fdopen(os.dup(1), "w", encoding="utf-8")
        os.dup2(2, 1)  # what a test prints is no answer
        work(tests, env, answers)
        return 0
    run = Run(tests, max(arguments.jobs, 1))
    began = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="raft-e2e-shared-") as shared:
        os.environ["RAFT_E2E_SHARED"] = shared  # The worker processes share the built packages through this directory.
        try:
            run.run()
        finally:
            run.terminate()
    for name, failure in run.failures:
        print(f"\nFAILED {name}\n{failure}\n")
    passed, failed, skipped = (run.outcomes[word] for word in ("passed", "failed", "skipped"))
    for test in run.again:
        if test.name not in dict(run.failures):
            print(f"{test.name} failed beside other tests and passed alone: it depends on the machine's load")
    print(f"end-to-end tests: {time.monotonic() - began:.0f} s, CPU {run.cpu:.0f} s")
    print(f"{passed} passed, {failed} failed" + (f", {skipped} skipped" if skipped else ""))
    return 1 if failed or not tests else 0


if __name__ == "__main__":
    sys.exit(main())
