#!/usr/bin/env python3
"""Measures every raftctl command on data, and every kind of request of each protocol, at a usual size and at ten times that size.

    costs.py --bin build [--seed N] [--only WORD...]

It reports CPU time, memory and round trips, checks every answer, and ends with the cases whose cost grows faster than their answer.
"""
import contextlib
import os
import random
import shutil
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))
sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "redis"))

import script
from request_costs import coverage, gaps, http_cases, line_cases, meter, raftctl_cases, redis_cases, service_cases, surroundings
from request_costs.case import FACTOR
from request_costs.site import Site
from script import Failure

CASES = [case for table in (raftctl_cases, line_cases, redis_cases, http_cases, service_cases) for case in table.CASES]
# Each figure has its heading and its format. A cell has the figures of the usual and of the large site.
COLUMNS = {"client_ms": ("raftctl ms", "{:.0f}"), "server_ms": ("servers ms", "{:.1f}"), "client_mib": ("raftctl MiB", "{:.0f}"),
           "server_mib": ("servers MiB", "{:.0f}"), "reads": ("reads", "{}"), "commits": ("commits", "{}")}
SIZE_MIN = 2


def start_sites(options, stack):
    def start(factor):
        return Site(options, *stack.enter_context(script.workspace(options)), lambda usual: factor * max(SIZE_MIN, round(usual * options.scale)))

    return [stack.enter_context(start(factor)) for factor in (1, FACTOR)]


def measure_case(options, case, sites):
    began = time.monotonic()
    usual, large = meter.measure_case(case, sites, options.rounds)
    sizes = [site.n(case.grows) for site in sites]
    return {"grows": "answer" if case.grows.is_answer else "surroundings", "unit": case.grows.unit, "sizes": sizes, "usual": usual, "large": large,
            "gaps": gaps.find_gaps(case.grows, sizes[1], usual, large), "elapsed_s": time.monotonic() - began}


def print_row(table, name, result):
    cells = ["/".join(form.format(result[site][figure]) for site in ("usual", "large")) if result["large"][figure] or result["usual"][figure] else "-"
             for figure, (_, form) in COLUMNS.items()]
    size = f"{'' if result['grows'] == 'answer' else 'beside '}{result['sizes'][0]:,} {result['unit']}"
    table.line(name, size, *cells, "  GAP" if result["gaps"] else "")


def measure_all(options, cases, sites):
    """Returns the results and the errors, both by the name of the case."""
    table = script.Table(("case", f"<{max(len(case.name) for case in cases) + 2}"), ("usual size", "<22"),
                         *((heading, ">13") for heading, _ in COLUMNS.values()), ("", "<"))
    results, errors = {}, {}
    for needs in surroundings.ORDER:
        group = [case for case in cases if case.needs is needs]
        with contextlib.ExitStack() as stack:
            for site in sites if group and needs else ():
                stack.enter_context(needs(site))
            for case in group:
                try:
                    results[case.name] = measure_case(options, case, sites)
                    print_row(table, case.name, results[case.name])
                except (Failure, LookupError, TypeError, ValueError) as error:  # A check raises these for a reply of the wrong form.
                    errors[case.name] = f"{type(error).__name__}: {error}"
                    table.line(case.name, "FAILED")
    return results, errors


def measure(options):
    cases = [case for case in CASES if not options.only or any(word in case.name for word in options.only)]
    if not cases:
        raise Failure("no case has such a name; --list prints the names")
    if shutil.which("time") is None:
        raise Failure("GNU time is missing; run: packaging/install-deps bench")
    print(f"{script.describe_machine()}; {len(cases)} cases; seed {options.seed}; each cell is usual/large")
    began = time.monotonic()
    with contextlib.ExitStack() as stack:
        results, errors = measure_all(options, cases, start_sites(options, stack))
    worst = gaps.rank(results)
    print(f"\n{len(worst)} of {len(results)} cases have gaps, the worst first. The run took {time.monotonic() - began:.0f} s.")
    for place, name in enumerate(worst, 1):
        print(f"{place:3}. {name}: {'; '.join(gap['text'] for gap in results[name]['gaps'])}")
    if errors:
        raise Failure("these cases have failed:" + "".join(f"\n  {name}: {error}" for name, error in errors.items()))
    return {"seed": options.seed, "scale": options.scale, "members": options.members, "cases": results, "worst": worst}


def list_cases(options):
    print("\n".join(case.name for case in CASES))
    problems = coverage.find_problems(CASES, options.bin)
    for problem in problems:
        print(problem, file=sys.stderr)
    return 1 if problems else 0


def main():
    parser = script.make_parser(__doc__, members=1, rounds=3)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="decides the keys and values; default: a new one")
    parser.add_argument("--only", nargs="+", metavar="WORD", help="run the cases whose name contains one of these words")
    parser.add_argument("--scale", type=float, default=1, help="multiplies all sizes; above 1, some cases exceed the limits of their requests")
    parser.add_argument("--list", action="store_true", help="print the names of the cases, and fail if a request has neither a case nor a reason")
    options = script.parse(parser)
    return list_cases(options) if options.list else script.run(measure, options)


if __name__ == "__main__":
    sys.exit(main())
