#!/usr/bin/env python3
"""Measures what many client hosts cost the members, and whether they keep their locks and watches through a failover and a restart.

    fleet.py --bin build [--hosts 1000] [--bridges 20] [--rounds 3]

Each host has its own credential, one lock and one watch. raft-hosts plays the large fleet with the bridge's engine, and each of its
hosts also reads a key once a second. The small fleet has real bridges. Each trial starts a new cluster with the default timeouts.
"""
import argparse
import os
import sys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

import fleet_bridges
import fleet_played
import script


def measure(options: argparse.Namespace) -> dict:
    print(f"{script.describe_machine()}; {options.members} members; {options.rounds} trials of each fleet", flush=True)
    results = {"options": vars(options)}
    if options.hosts > 0:
        results["played"] = fleet_played.measure(options)
    if options.bridges > 0:
        results["bridges"] = fleet_bridges.measure(options)
    return results


def parse_options() -> argparse.Namespace:
    parser = script.make_parser(__doc__, members=3, rounds=3)
    parser.add_argument("--hosts", type=int, default=1000, help="the number of played hosts, or 0; default: %(default)s")
    parser.add_argument("--bridges", type=int, default=20, help="the number of real bridges, or 0; default: %(default)s")
    options = script.parse(parser)
    if options.members < 3:
        parser.error("--members must be at least 3, because the others must form a quorum without the leader")
    return options


if __name__ == "__main__":
    sys.exit(script.run(measure, parse_options()))
