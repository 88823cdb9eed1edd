#!/usr/bin/env python3
"""Runs the end-to-end tests with pytest: first those that can run in parallel, and then those marked `alone`.

Other options go to pytest, and take their values after `=`. conftest.py adds --san-bin, --full, --records, --hostile and --keep.
"""

import argparse
import importlib.util
import os
import pathlib
import signal
import subprocess
import sys

from lib.system_python import PYTHON

NO_TESTS = 5  # This is pytest's exit status for an empty selection.


def call(command, **options):
    """Runs a command like subprocess.call. Ctrl-C reaches the command too, which gets the time to end its clusters."""
    child = subprocess.Popen(command, **options)
    try:
        return child.wait()
    except KeyboardInterrupt:
        child.wait()
        sys.exit(128 + signal.SIGINT)


def files_for(name, files):
    """Narrows the files down if the name has the form FOLDER/ or FILE.FUNCTION."""
    if name.endswith("/"):
        return [file for file in files if f"{file.parent.name}/" == name]
    return [file for file in files if file.stem == f"test_{name.partition('.')[0]}" and "." in name] or files


def files_with(marks, names):
    """Returns the files that can have tests with these markers and names. Each worker imports every file that it gets, which takes seconds."""
    files = list(pathlib.Path(__file__).parent.rglob("test_*.py"))
    named = {file for name in names for file in files_for(name, files)} if names else files
    required = [f"mark.{mark}".encode() for mark in marks if mark in ("quick", "alone")]
    return [file for file in sorted(named) if all(word in file.read_bytes() for word in required)]


def main():
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--bin", default="build", help="the folder with the programs")
    parser.add_argument("--jobs", type=int, default=3 * len(os.sched_getaffinity(0)), help="default: three for each core")
    parser.add_argument("--quick", dest="marks", action="append_const", const="quick", default=[], help="only the tests of `make check`")
    parser.add_argument("--slow", dest="marks", action="append_const", const="not quick", help="only the other tests")
    parser.add_argument("--ci", dest="marks", action="append_const", const="not expensive", help="only the tests that CI runs")
    parser.add_argument("--expensive", dest="marks", action="append_const", const="expensive", help="only the tests that CI leaves out")
    parser.add_argument("--only", choices=("parallel", "alone"), help="only the tests that run side by side, or only those marked `alone`")
    parser.add_argument("--list", action="store_true", help="print each test with the claim that it checks")
    parser.add_argument("names", nargs="*", metavar="NAME", help="only the tests whose FILE.FUNCTION contains NAME, or those in the folder NAME/")
    options, others = parser.parse_known_intermixed_args()
    python = sys.executable if all(map(importlib.util.find_spec, ("xdist", "pytest_timeout"))) else PYTHON

    def pytest(marks, *arguments):
        selection = ["-m", " and ".join(options.marks + marks), *(f"--name={name}" for name in options.names)]
        files = files_with(options.marks + marks, options.names)
        if not files:
            return NO_TESTS
        command = [python, "-m", "pytest", *files, f"--bin={options.bin}", *selection]
        # pytest caches the files whose assertions it has rewritten. Without a filled cache, each worker would spend seconds on that.
        environ = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
        if "--dist=loadgroup" in arguments:
            call([*command, "--collect-only"], env=environ, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        return call([*command, *arguments, *others], env=environ)

    if options.list:
        return pytest([], "--collect-only", "-qqq")
    parallel = [f"--numprocesses={options.jobs}", "--dist=loadgroup", "--max-worker-restart=0"] if options.jobs > 1 else []
    parts = {"parallel": (["not alone"], "-qq", *parallel), "alone": (["alone"], "-qq")}
    statuses = {pytest(*arguments) for part, arguments in parts.items() if options.only in (None, part)} - {NO_TESTS}
    if not statuses:
        print("run.py: no test matches", file=sys.stderr)
    return int(any(statuses)) if statuses else NO_TESTS


if __name__ == "__main__":
    sys.exit(main())
