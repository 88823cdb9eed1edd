#!/usr/bin/env python3
"""Compares raft-bridge with Debian's redis-server: sends random commands to both, and reports differences in the replies.

    run.py                                 # 500 sequences against three members and a bridge from build/
    run.py --minutes 60                    # random seeds for an hour; each kind of difference is reported once
    run.py --databases                     # several databases of an application, at the applications' port; needs root
    run.py --seed 4711                     # replays one sequence and prints every reply
    run.py --server SOCKET                 # against a running server. All its keys are deleted!
    run.py --server redis                  # two Redis servers, which must not differ; tests the comparison itself

Each difference is printed with its seed and the shortest sequence that shows it. rules.py has the differences that are allowed.
"""

import argparse
import contextlib
import pathlib
import random
import signal
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE), str(HERE.parent / "e2e/lib")]
sys.dont_write_bytecode = True

from cluster import Cluster  # noqa: E402 (the path must be set first)
from comparison import Comparison, report  # noqa: E402
from environment import Env  # noqa: E402
from operating.app_port import PortCluster  # noqa: E402
from third_party.redis_server import RedisServer  # noqa: E402


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", default="build", help="the directory that has raftd, raft-bridge and raftctl (%(default)s)")
    parser.add_argument("--server", help="the socket of the server to test, or 'redis' for a second redis-server")
    parser.add_argument("--databases", action="store_true", help="use several databases of an application")
    parser.add_argument("--seeds", default="1-500", metavar="FIRST-LAST")
    parser.add_argument("--seed", type=int, help="run only this seed, and print every reply")
    parser.add_argument("--minutes", type=float, help="run random seeds for this many minutes")
    parser.add_argument("--out", type=pathlib.Path, metavar="DIR", help="write a file for each kind of difference")
    return parser.parse_args()


def seeds(arguments):
    if arguments.minutes is None:
        first, last = map(int, arguments.seeds.split("-"))
        yield from range(first, last + 1)
        return
    end, seed = time.monotonic() + 60 * arguments.minutes, random.randrange(10**9)
    while time.monotonic() < end:
        yield seed
        seed += 1


def environment(arguments):
    return Env(arguments.bin, arguments.bin)


def tested_server(arguments, stack):
    """Starts the server under test if necessary, and returns the path of its socket."""
    if arguments.server == "redis":
        return stack.enter_context(RedisServer()).socket
    if arguments.server:
        return arguments.server
    return stack.enter_context(Cluster(environment(arguments), n_members=3, bridge={"redis_flush": "yes"})).socket


def start_comparison(arguments, stack):
    if not arguments.databases:
        return Comparison(stack.enter_context(RedisServer()).socket, tested_server(arguments, stack))
    login = stack.enter_context(PortCluster(environment(arguments), n_members=3)).add_application("shop")
    redis = stack.enter_context(RedisServer("--requirepass", login.password))
    return Comparison(redis.socket, ("127.0.0.1", login.port), login.password)


def trace(step, expected, actual, result):
    print(step)
    print(f"    {expected[:300]!r}")
    if result:
        print(f"    {actual[:300]!r}  {result}")


def main():
    arguments = parse_arguments()
    # Exit through SystemExit, so that the servers are stopped too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("run.py: terminated"))
    with contextlib.ExitStack() as stack:
        comparison = start_comparison(arguments, stack)
        if arguments.seed is not None:
            return 1 if comparison.play(comparison.sequences.make(arguments.seed), trace=trace) else 0
        kinds, n_sequences = set(), 0
        for seed in seeds(arguments):
            n_sequences += 1
            difference, steps = comparison.run(seed) or (None, None)
            if difference is None or difference.kind() in kinds:
                continue
            kinds.add(difference.kind())
            text = report(seed, difference, steps)
            print(text + "\n", flush=True)
            if arguments.out:
                (arguments.out / f"{difference.kind()}.txt").write_text(text + "\n", encoding="utf-8")
        allowed = ", ".join(f"{name} {count}" for name, count in sorted(comparison.allowed.items()))
        print(f"{n_sequences} sequences, {comparison.n_commands} commands, {len(kinds)} kinds of differences; allowed ones: {allowed or 'none'}")
        return 1 if kinds else 0


if __name__ == "__main__":
    sys.exit(main())
