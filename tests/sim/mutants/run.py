#!/usr/bin/env python3
"""Shows that the simulator finds bugs: builds raft-sim with one deliberate bug at a time and looks for a seed that fails.

The bugs are in *.txt beside this file. A mutant is killed by the first seed with which raft-sim fails while the raft-sim
without the bug passes, and in a way that it was never seen to fail in. `make mutants` and `make mutants-check` run this; they hand over the compiler's and linker's
commands in the environment, so that there is one place that knows them.
"""

import argparse
import concurrent.futures
import functools
import itertools
import os
import pathlib
import re
import resource
import shlex
import shutil
import signal
import subprocess
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
FOUND = HERE / "found.tsv"
SURVIVED = "survived"
QUICK_SECONDS = 0.1  # A sample takes only mutants that were last found within this CPU time.
HANG_SECONDS = 20  # of a core, for one seed: a run takes a fraction of a second


class Stale(Exception):
    """A mutant that no longer fits the sources, or was never right."""


class Mutant:
    def __init__(self, name):
        self.name = name
        self.breaks = ""
        self.harmless = ""  # why no run can show it, if so: then it is compiled, but not hunted
        self.scene = ""  # raft-sim's --scene for the runs that show it soonest
        self.hunks = []  # (path, [lines to find], [lines instead])

    def paths(self):
        return sorted({path for path, _, _ in self.hunks})

    def apply(self, path):
        """The file's text with the bug in it. White space and line breaks do not count, and a match of whole lines is preferred."""
        text = pathlib.Path(path).read_text()
        for hunk_path, old, new in self.hunks:
            if hunk_path != path:
                continue
            tokens = r"\s*".join(map(re.escape, re.findall(r"\w+|\S", " ".join(old))))
            found = list(re.finditer(rf"^[ \t]*{tokens}[ \t]*$", text, re.M)) or list(re.finditer(rf"(?<!\S){tokens}(?!\S)", text))
            if len(found) != 1:
                raise Stale(f"{self.name}: {path} holds its text {len(found)} times, not once: {old[0]!r} …")
            text = text[: found[0].start()] + "\n".join(new) + text[found[0].end() :]
        return text


def read_list(path):
    """mutant NAME / breaks SENTENCE / [harmless SENTENCE] / [scene WORDS] / file PATH / lines with - (to find) and + (instead),
    one hunk for each `file`."""
    mutants = []
    for number, line in enumerate(path.read_text().split("\n"), 1):
        word, _, rest = line.partition(" ")
        if not line.strip() or line.startswith("#"):
            continue
        if word == "mutant":
            mutants.append(Mutant(rest.strip()))
        elif word == "breaks":
            mutants[-1].breaks = (mutants[-1].breaks + " " + rest.strip()).strip()
        elif word == "harmless":
            mutants[-1].harmless = (mutants[-1].harmless + " " + rest.strip()).strip()
        elif word == "scene":
            mutants[-1].scene = rest.strip()
        elif word == "file":
            mutants[-1].hunks.append((rest.strip(), [], []))
        elif line[0] == "-":
            mutants[-1].hunks[-1][1].append(line[1:].strip())
        elif line[0] == "+":
            mutants[-1].hunks[-1][2].append(line[1:])
        else:
            raise Stale(f"{path.name}:{number}: neither mutant, breaks, harmless, scene, file, - nor +: {line!r}")
    for mutant in mutants:
        if not mutant.breaks or not mutant.hunks or any(not old or old == new for _, old, new in mutant.hunks):
            raise Stale(f"{mutant.name}: needs `breaks`, `file`, and in each hunk lines to find")
    return mutants


def read_lists():
    mutants = [mutant for path in sorted(HERE.glob("*.txt")) for mutant in read_list(path)]
    names = [mutant.name for mutant in mutants]
    for name in names:
        if not re.fullmatch(r"[a-z0-9-]+", name) or names.count(name) > 1:
            raise Stale(f"{name}: used twice, or not made of a-z, 0-9 and -")
    return mutants


# Building ----------------------------------------------------------------------------------------------


def command(variable):
    if variable not in os.environ:
        sys.exit(f"{variable} is not set: use make mutants or make mutants-check")
    return shlex.split(os.environ[variable])


def run_compiler(mutant, arguments):
    done = subprocess.run(arguments, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        raise Stale(f"{mutant.name}: does not build:\n{done.stdout}")


def compile_file(mutant, path, directory, options):
    """A bug may leave a variable unused: warnings are off. Asserts still name the file in the tree."""
    source = directory / path
    source.parent.mkdir(parents=True, exist_ok=True)
    source.write_text(mutant.apply(path))
    output = source.with_suffix(".o")
    run_compiler(
        mutant,
        command("MUTANT_COMPILE")
        + ["-Wno-error", "-Werror=implicit-function-declaration", "-iquote", os.path.dirname(path)]
        + [f"-fmacro-prefix-map={directory}/=", *options]
        + ["-c", str(source), "-o", str(output)],
    )
    return str(output)


def build(mutant, directory, for_debugger):
    """Mutated objects come before the archives, which then need not supply their symbols, and in the place of single objects."""
    shutil.rmtree(directory, ignore_errors=True)
    objects = [compile_file(mutant, path, directory, [] if for_debugger else ["-O1", "-g0"]) for path in mutant.paths()]
    program = directory / "raft-sim"
    replaced = tuple(f"/obj/{pathlib.Path(path).with_suffix('.o')}" for path in mutant.paths())
    others = [word for word in command("MUTANT_LIBS") if not word.endswith(replaced)]
    strip = [] if for_debugger else ["-s"]
    run_compiler(mutant, command("MUTANT_LINK") + strip + objects + others + ["-o", str(program)])
    return program


def check(mutants, directory, jobs):
    def check_one(mutant):
        for path in mutant.paths():
            compile_file(mutant, path, directory / mutant.name, ["-fsyntax-only"])

    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        list(pool.map(check_one, mutants))
    print(f"{len(mutants)} mutants apply and compile")


# Running -----------------------------------------------------------------------------------------------


def run_seed(program, seed, scene):
    """(what failed or None, core seconds) of one seed."""
    process = subprocess.Popen(
        [str(program), "--seed", str(seed), *(["--scene", scene] if scene else [])],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    resource.prlimit(process.pid, resource.RLIMIT_CPU, (HANG_SECONDS, HANG_SECONDS))
    output = process.stdout.read().decode(errors="replace")
    process.stdout.close()
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode == os.EX_USAGE:
        raise Stale(output.split("\n")[0])
    return judge(process.returncode, output), usage.ru_utime + usage.ru_stime


def kind_of(failure):
    """What two failures of one cause have in common: all but the numbers."""
    return re.sub(r"\d+", "#", failure)


def judge(code, output):
    if code == 0:
        return None
    for pattern in (r"FAILED at \d+ us: (.*)", r"(?:<2>)?(.*invariant broken: .*)"):
        found = re.search(pattern, output)
        if found:
            return found.group(1)
    if code == -signal.SIGKILL:
        return "does not end"
    last = [line for line in output.split("\n") if line.strip()][-1:]
    ended = signal.Signals(-code).name if code < 0 else f"exit {code}"
    return f"{ended}: {last[0] if last else 'says nothing'}"


failures_without = set()  # the kinds of failures of the raft-sim without a bug; they prove nothing about a mutant


@functools.cache
def passes_without(original, seed, scene):
    without, _ = run_seed(original, seed, scene)
    if without is not None:
        failures_without.add(kind_of(without))
        print(f"seed {seed} fails WITHOUT any mutant, scene '{scene}': {without}", flush=True)
    return without is None


def is_kill(failure, seed, mutant, options):
    # "gave up" means that the checker of histories ran out of time, which proves nothing.
    if failure is None or "gave up" in failure:
        return False
    return passes_without(options.original, seed, mutant.scene) and kind_of(failure) not in failures_without


def hunt(mutant, last_seed, options):
    """Returns the mutant's line of found.tsv, as a list."""
    program = build(mutant, options.build / mutant.name, options.keep)
    first = [int(last_seed)] if last_seed.isdigit() and options.kills == 1 else []
    kills, spent = [], 0.0
    for seed in itertools.chain(first, (seed for seed in itertools.count(options.first_seed) if seed not in first)):
        failure, core_seconds = run_seed(program, seed, mutant.scene)
        spent += core_seconds
        if is_kill(failure, seed, mutant, options):
            kills.append((str(seed), " ".join(failure.split())))
        if len(kills) == options.kills or spent >= options.max_seconds:
            break
    if not options.keep:
        shutil.rmtree(options.build / mutant.name, ignore_errors=True)
    seed, failure = kills[0] if kills else ("-", SURVIVED)
    return [mutant.name, seed, f"{spent / max(len(kills), 1):.1f}", failure]


# Results -----------------------------------------------------------------------------------------------


def read_found(mutants):
    """Returns the lines of found.tsv by name, without those of mutants that were removed."""
    names = {mutant.name for mutant in mutants if not mutant.harmless}
    rows = [line.split("\t") for line in FOUND.read_text().splitlines()[1:]]
    return {row[0]: row for row in rows if row[0] in names}


def write_found(found):
    rows = [["mutant", "seed", "core seconds", "failure"], *sorted(found.values())]
    FOUND.write_text("".join("\t".join(row) + "\n" for row in rows))


def describe(row):
    if row is None:
        return "not measured"
    _, seed, seconds, failure = row
    return f"SURVIVED {seconds} s" if failure == SURVIVED else f"killed by seed {seed} after {seconds} s: {failure}"


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="only these mutants")
    parser.add_argument("--list", action="store_true", help="print names and sentences")
    parser.add_argument("--check", action="store_true", help="only: do all mutants apply and compile?")
    parser.add_argument("--survivors", action="store_true", help="only those that survived the last time, or are new")
    parser.add_argument("--sample", type=int, help="only this many of those that are found quickly, and record nothing")
    parser.add_argument("--jobs", type=int, default=1, help="mutants at a time, one core each")
    parser.add_argument("--max-seconds", type=float, default=300, help="core seconds for one mutant")
    parser.add_argument("--kills", type=int, default=1, help="measures a scene: the mean time for so many seeds that kill")
    parser.add_argument("--keep", action="store_true", help="leave each mutant's raft-sim in the build folder")
    parser.add_argument("--baseline", type=int, default=40, help="seeds that the raft-sim without a bug runs first")
    parser.add_argument("--first-seed", type=int, default=1)
    parser.add_argument("--build", type=pathlib.Path, default=pathlib.Path("build/mutants"))
    parser.add_argument("--original", help="the raft-sim without a bug")
    return parser.parse_args()


def main():
    options = parse_options()
    mutants = read_lists()
    wanted = [m for m in mutants if m.name in options.names or (not options.names and (options.check or not m.harmless))]
    unknown = set(options.names) - {mutant.name for mutant in mutants}
    if unknown:
        raise Stale(f"no such mutant: {', '.join(sorted(unknown))}")
    found = read_found(mutants)
    if options.list:
        for mutant in wanted:
            print(f"{mutant.name}: {mutant.breaks}\n    {describe(found.get(mutant.name))}")
        return 0
    if options.check:
        check(wanted, options.build / "check", options.jobs)
        return 0
    options.build.mkdir(parents=True, exist_ok=True)
    seeds = {m.name: found[m.name][1] if m.name in found else "-" for m in wanted}
    if options.survivors:
        wanted = [m for m in wanted if seeds[m.name] == "-"]
    if options.sample:
        quick = [m for m in wanted if seeds[m.name] != "-" and float(found[m.name][2]) <= QUICK_SECONDS]
        wanted = quick[:: max(len(quick) // options.sample, 1)][: options.sample]
    wanted.sort(key=lambda m: -float(found[m.name][2]) if m.name in found else 0)  # the slowest first, so that jobs end together
    began = time.time()
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        list(pool.map(lambda seed: passes_without(options.original, seed, ""), range(1, options.baseline + 1)))
        for done in concurrent.futures.as_completed([pool.submit(hunt, m, seeds[m.name], options) for m in wanted]):
            row = done.result()
            found[row[0]] = row
            if not options.sample:
                write_found(found)
            print(f"{row[0]}: {describe(row)}", flush=True)
    survivors = [mutant.name for mutant in wanted if found[mutant.name][3] == SURVIVED]
    print(f"{len(wanted)} mutants, {len(survivors)} survived, {time.time() - began:.0f} s: {' '.join(survivors)}")
    print(f"{len(wanted) - len(survivors)} passed, {len(survivors)} failed")
    return 1 if survivors else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Stale as problem:
        sys.exit(f"mutants: {problem}")
