#!/usr/bin/env python3
"""Runs end-to-end tests as on a machine that stalls, so that a race in a test fails at once. The stalls need almost no CPU time.

    stall.py NAME ...                 stalls these tests once. Arguments that are not listed below go to run.py.
    stall.py --new                    stalls the tests whose text is new, as CI does.
    stall.py --seed 7 NAME            repeats the stalls of a failure.
    stall.py --seed 7 --at PLACE NAME repeats only one of them. A failure lists its stalls in this form.

The seed chooses lines in the test's file. When the test first reaches such a line, one of these stalls for 0.3 to 1.5 seconds:

    test      the test itself
    process   one of the test's processes
    machine   the test and all its processes
    leader    the leader, for longer than the product's election timeout
    start     the next process that the test starts, within its first 20 ms

Three more kinds take little time, and therefore happen more often:

    election  moves the leadership at about every third line, if the test has the marker `elections` and all members run
    jitter    delays the test's other threads now and then, and the product after some of its writes and syncs
    close     delays the end of each connection that the test closes by 0.2 seconds, as if the product were late to notice it

Tests with the marker `alone` measure the machine, and are left out. So are the tests on booted hosts.
"""

import argparse
import json
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import time

from lib.stalling import new_tests
from run import NO_TESTS, call

HERE = pathlib.Path(__file__).resolve().parent
KINDS = ("test", "process", "machine", "leader", "start", "election", "jitter", "close")
NEW_COMMITS, NEW_ROUNDS, NEW_MINUTES = 20, 5, 10
# No test starts after the first of these parts of the time limit. At the second one, those that still run are interrupted.
LAST_START, END = 0.8, 0.95


def kinds(text):
    if not set(text.split(",")) <= set(KINDS):
        raise argparse.ArgumentTypeError(f"the kinds are {','.join(KINDS)}")
    return text.split(",")


def place(text):
    line, _, kind = text.partition("=")
    if not line.partition(":")[2].isdigit() or kind not in KINDS or kind in ("jitter", "close"):
        raise argparse.ArgumentTypeError(f"'{text}' does not have the form FILE:LINE=KIND, as in test_lock.py:283=process")
    return line, kind


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False)
    parser.add_argument("--new", action="store_true", help=f"only the tests whose text is uncommitted or new in the last {NEW_COMMITS} commits, "
                        f"newest first, for {NEW_ROUNDS} rounds and at most {NEW_MINUTES} minutes, with a seed from the commit's hash")
    parser.add_argument("--seed", type=int, help="the seed of the first round; each further round takes the next number. Default: a new one")
    parser.add_argument("--rounds", type=int, help="run each test this often. Every round must pass")
    parser.add_argument("--minutes", type=float, help="the time limit, which leaves out the remaining tests")
    parser.add_argument("--kinds", type=kinds, default=KINDS, help="only these kinds, separated by commas")
    parser.add_argument("--at", type=place, action="append", default=[], metavar="FILE:LINE=KIND", help="only this stall; can be repeated")
    parser.add_argument("--bin", default="build", help="the folder with the programs")
    parser.add_argument("--jobs", type=int, default=6 * len(os.sched_getaffinity(0)), help="default: six for each core")
    return parser.parse_known_args()


def narrowing(options):
    """Returns the options that decide on the stalls of a test, besides its seed."""
    return [*([f"--kinds={','.join(options.kinds)}"] if options.kinds != KINDS else []), *(f"--at={line}={kind}" for line, kind in options.at)]


def build_jitter(folder):
    os.chmod(folder, 0o755)  # Some tests run the product as another user.
    subprocess.run(["cc", "-D_GNU_SOURCE", "-O", "-shared", "-fPIC", "-o", f"{folder}/jitter.so", HERE / "lib/stalling/jitter.c"], check=True)
    return f"{folder}/jitter.so"


def main():
    began, (options, others) = time.time(), parse_arguments()
    seed, rounds, minutes, new = random.randrange(10**6), 1, None, None
    if options.new:
        try:
            revisions = new_tests.revisions(HERE, NEW_COMMITS)
        except new_tests.NoHistory as reason:
            print(f"SKIPPED stall.new_tests: {reason}")
            return 0
        new = new_tests.find(HERE, revisions)
        print(f"{len(new)} tests are new in the last {NEW_COMMITS} commits")
        if not new:
            return 0
        seed, rounds, minutes = int(revisions[0][:5], 16), NEW_ROUNDS, NEW_MINUTES
    seed, rounds, minutes = seed if options.seed is None else options.seed, options.rounds or rounds, options.minutes or minutes
    print(f"stalling with --seed {seed} --rounds {rounds}", flush=True)
    with tempfile.TemporaryDirectory(prefix="raft-stall-") as folder:
        plan = {"seeds": list(range(seed, seed + rounds)), "kinds": options.kinds, "at": dict(options.at), "new": new,
                "last_start": minutes and began + 60 * minutes * LAST_START, "end": minutes and began + 60 * minutes * END,
                "library": build_jitter(folder), "options": narrowing(options)}
        pathlib.Path(folder, "plan.json").write_text(json.dumps(plan), encoding="utf-8")
        arguments = ["--only=parallel", f"--bin={options.bin}", f"--jobs={options.jobs}", f"--stall-plan={folder}/plan.json", *others]
        status = call([sys.executable, HERE / "run.py", *arguments], env=os.environ | {"RAFT_E2E_SYSTEMD": "0"})
    # All new tests may be of a kind that is left out, whereas a name that matches nothing is mistyped.
    return 0 if options.new and status == NO_TESTS and all(word.startswith("-") for word in others) else status


if __name__ == "__main__":
    sys.exit(main())
