"""Shared code of the benchmark scripts: common options, temporary directories, signal handling, and output as tables or JSON."""
import argparse
import contextlib
import json
import multiprocessing
import os
import shutil
import signal
import subprocess
import sys
import tempfile

from cluster import Launcher, Process, Skip, end_with_parent, raise_file_limit, share_ports

BUILD = os.path.normpath(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "build"))
# Help texts of the shared options. A script gets an option only if it passes a default for it to make_parser().
OPTIONS = {
    "members": None,
    "rounds": None,
    "keys": None,
    "key_size": None,
    "value_size": None,
    "duration": "seconds of each load",
    "warmup": "seconds before it",
}


class Failure(Exception):
    pass


def make_parser(description, **defaults):
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", default=BUILD, help="where raftd, raft-bridge, raftctl and raft-bench are")
    parser.add_argument("--dir", help="where data directories are made (a real disk!); default: --bin")
    parser.add_argument("--json", metavar="FILE", help="write everything there")
    parser.add_argument("--no-keys", dest="access_keys", action="store_false", help="run raft-kv without credentials, and so without encryption")
    for name, default in defaults.items():
        parser.add_argument("--" + name.replace("_", "-"), type=type(default), default=default, help=OPTIONS[name])
    return parser


def parse(parser):
    options = parser.parse_args()
    options.bin = os.path.abspath(options.bin)
    options.dir = os.path.abspath(options.dir or options.bin)
    if getattr(options, "rounds", 1) < 1:
        parser.error("--rounds is at least 1")
    return options


def add_list(parser, flag, choices, what):
    """Adds an option whose value is a comma-separated list of some of the choices. By default it has all of them."""

    def split(text):
        names = [name.strip() for name in text.split(",")]
        unknown = [name for name in names if name not in choices]
        if unknown:
            raise argparse.ArgumentTypeError(f"{unknown[0]} is not one of {', '.join(choices)}")
        return names

    parser.add_argument(flag, type=split, default=list(choices), help=f"{what}; some of: {','.join(choices)}")


@contextlib.contextmanager
def workspace(options):
    """Yields a temporary directory and a Launcher. On exit, kills the processes and removes the directory, even after an error."""
    directory = tempfile.mkdtemp(prefix="bench-", dir=options.dir)
    launcher = Launcher(options.bin, directory)
    try:
        yield directory, launcher
    except (AssertionError, TimeoutError) as error:
        raise Failure(f"{error}\n{launcher.log_tails(10)}") from error
    finally:
        launcher.kill_all()
        if getattr(options, "keep", False):
            print(f"kept: {directory}")
        else:
            shutil.rmtree(directory, ignore_errors=True)


def run_job(function, arguments, k, n_jobs):
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # After Ctrl-C the parent sends SIGTERM, which runs the cleanup code.
    share_ports(k, n_jobs)
    return function(*arguments)


def side_by_side(function, jobs):
    """Calls the function with each tuple of arguments, all at the same time and each in a process of its own. Returns the results in order."""
    with multiprocessing.get_context("fork").Pool(max(1, len(jobs))) as pool:
        return pool.starmap(run_job, [(function, arguments, k, len(jobs)) for k, arguments in enumerate(jobs)], chunksize=1)


def end_orderly(signum, frame):
    raise SystemExit(128 + signum)


def prepare_process():
    """Makes SIGTERM and SIGHUP run the cleanup code, and raises the limit of open files to allow a thousand connections."""
    for signum in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(signum, end_orderly)
    raise_file_limit()
    # Servers and load stay in one session, because the kernel may divide the CPU time among sessions.
    Process.popen_options = {"preexec_fn": end_with_parent}


def run(measure, options):
    """Calls measure(options), writes its result to the --json file, and returns the script's exit status."""
    prepare_process()
    try:
        results = measure(options)
    except (Failure, Skip, OSError, subprocess.SubprocessError, KeyboardInterrupt) as failure:
        name = os.path.splitext(os.path.basename(sys.argv[0]))[0]
        print(f"{name}: {failure or 'interrupted'}", file=sys.stderr)
        return 1
    if options.json:
        with open(options.json, "w", encoding="utf-8") as file:
            json.dump(results, file, indent=1)
            file.write("\n")
    return 0


def describe_machine():
    return f"{os.cpu_count()} CPUs, load average before: {os.getloadavg()[0]:.2f}"


class Table:
    """Prints a table row by row. A column is a tuple of heading, alignment with width ("<10"), and number format ("{:,.0f}")."""

    def __init__(self, *columns):
        self.columns = columns
        self.line(*(head for head, *_ in columns))

    def line(self, *cells):
        """Prints a row. Trailing cells may be omitted."""
        texts = (f"{cell if isinstance(cell, str) else column[2].format(cell):{column[1]}}" for column, cell in zip(self.columns, cells))
        print("".join(texts), flush=True)
