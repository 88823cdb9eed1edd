"""Exit status 0 means that a command has reached its purpose. lib/exit_statuses/table.py has the commands and their checks."""

import concurrent.futures
import itertools
import json
import re
import signal
import subprocess

import pytest
from exit_statuses.site import Run, Site
from exit_statuses.states import ADVERSE_STATES
from exit_statuses.table import APPLICATIONS, PARTS, POINTERS, Row
from prerequisites import ROOT

ADVERSE_CASES = [(part, state) for part in PARTS for state in ADVERSE_STATES if part not in state.omitted_parts]
# Of a command's steps, at most this many are interrupted, at even distances. With --full, all are.
INTERRUPTIONS_MAX = 8
REPETITIONS_MAX = 20  # Each repetition may name just one of the files that are in its way.
LEFTOVER = re.compile(r"(/\S+?)(?:: File)? exists\b.*interrupted.*(?:[Mm]ove it aside|delete the file)")


def commands_of_raftctl(env):
    listed = subprocess.run([f"{env.bin}/raftctl", "help", "commands", "--json"], check=True, capture_output=True).stdout
    return {f"raftctl {command['name']}" for command in json.loads(listed)["commands"] if not command["needs_subcommand"]}


def commands_of_host_setup():
    usage = subprocess.run([ROOT / "packaging/raft-host-setup", "--help"], check=True, capture_output=True, text=True).stdout
    return set(re.findall(r"(raft-host-setup [a-z-]+) [A-Z]", usage))


def command_in(line, commands):
    """Returns the longest of the commands that a row's command line runs."""
    words = re.sub(r"--config \S+ ", "", line)
    return max((command for command in commands if re.search(rf"(^| ){command}( |$)", words)), key=len, default=line)


@pytest.mark.quick
def test_every_command_has_a_row(env):
    """Each command and subcommand of raftctl and raft-host-setup has a row, and the tests to which the table points exist."""
    assert "raft-host-setup save" in commands_of_host_setup()
    commands = commands_of_raftctl(env) | commands_of_host_setup()
    assert {command_in(row.command, commands) for row in itertools.chain(*PARTS.values(), POINTERS)} == commands
    for pointer in POINTERS:
        file, function = pointer.test.split("::")
        assert f"\ndef {function}(" in (ROOT / "tests/e2e" / file).read_text(encoding="utf-8"), pointer


@pytest.fixture
def site(part):
    """Each test has its own hosts, so that all can run at the same time."""
    with Site() as booted:
        if part in ("shared", "host"):
            Run(booted, Row("the shared cluster", check="", prepare="new_cluster\nstart_agent")).prepare()
        yield booted


def report(env, site, problems, summary):
    env.note(summary)
    if problems:
        site.print_journals()
        pytest.fail("\n".join(problems), pytrace=False)


def steps_to_interrupt(n_steps, is_full):
    n_chosen = n_steps if is_full else min(n_steps, INTERRUPTIONS_MAX)
    return [k * n_steps // n_chosen for k in range(1, n_chosen + 1)]


def repeat(run, when):
    """Repeats the command, and follows its advice if it says what is in its way. Returns a list with the problem, if there is one.

    The last repetition may fail, for example because the first run has already done everything. But the purpose must be reached."""
    options = ""
    for _ in range(REPETITIONS_MAX):
        run.execute(options=options)
        if run.status == run.row.status:
            break
        if leftovers := LEFTOVER.findall(run.errors()):
            run.site.host.run("rm", "-f", *leftovers)
        elif not options and re.search("[Aa]dd --force", run.errors()):
            options = "--force"
        else:
            break
    # A command that has succeeded may only have warned of such a file, which must not hinder the next row.
    run.site.host.shell("rm -f /etc/raft/*.new")
    if run.status == run.row.status != 0:
        return []
    failure = run.failed_check()
    return [run.describe(f"when it is repeated {when}, and its check fails", failure)] if failure else []


# These runs take longest, so they start first.
@pytest.mark.expensive
@pytest.mark.long
@pytest.mark.parametrize("part", PARTS)
def test_a_repetition_finishes_an_interrupted_command(env, site, part):
    """A command is killed at one of its steps, and is then repeated. Afterwards its check passes."""
    site.build_interrupter()
    problems, n_killed = [], 0
    for row in PARTS[part]:
        complete = Run(site, row)
        complete.prepare()
        n_steps = complete.execute_until(0)
        problems += repeat(complete, f"after a complete run of {n_steps} steps")
        for step in steps_to_interrupt(n_steps, env.full):
            run = Run(site, row)
            run.prepare()
            run.execute_until(step)
            n_killed += run.status == -signal.SIGKILL
            problems += repeat(run, f"after a kill at step {step} of {n_steps}")
        if row in APPLICATIONS:  # Each run adds an application, and a cluster has at most 64.
            complete.must(site.host, "remove_applications")
    assert n_killed > 0
    report(env, site, problems, f"{len(PARTS[part])} rows, {n_killed} interruptions")


@pytest.mark.expensive
@pytest.mark.long
@pytest.mark.parametrize("part", PARTS)
def test_the_normal_state(env, site, part):
    """On a healthy host, each command has its stated status, and turns its check from false to true. So no row passes by default."""
    problems = []
    for row in PARTS[part]:
        run = Run(site, row)
        run.prepare()
        held_before = run.failed_check(is_patient=False) is None
        run.execute()
        if run.status != row.status:
            problems.append(run.describe(f"instead of {row.status}"))
        elif held_before and not row.holds_before:
            problems.append(run.describe("but its check has passed even before"))
        elif run.status == 0 and (failure := run.failed_check()):
            problems.append(run.describe("but its check fails", failure))
    report(env, site, problems, f"{len(PARTS[part])} rows")


@pytest.mark.expensive
@pytest.mark.long
@pytest.mark.parametrize("part, state", ADVERSE_CASES, ids=str)
def test_status_0_implies_the_purpose(env, site, part, state):
    """In an adverse state, a command may fail. If it exits with 0, its check passes."""
    runs = [Run(site, row, state) for row in PARTS[part]]
    batches = [runs] if part == "shared" and state.is_concurrent else [[run] for run in runs]
    problems = []
    for batch in batches:
        for run in batch:
            run.prepare()
        with state.entered(site, len(batch)), concurrent.futures.ThreadPoolExecutor(len(batch)) as pool:
            list(pool.map(Run.execute, batch))
        for run in batch:
            if run.status == 0 and (failure := run.failed_check()):
                problems.append(run.describe("but its check fails", failure))
    statuses = [run.status for run in runs]
    report(env, site, problems, f"{len(runs)} rows, {statuses.count(0)} with status 0, {statuses.count(-signal.SIGKILL)} still waiting")
