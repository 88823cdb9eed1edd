"""Tests the scripts behind `make run` and `make check`: what they install, and what they count as a success."""

import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys

import pytest
from cluster import wait_for
from deadline import DEADLINE_S
from prerequisites import ROOT, product_hash

pytestmark = pytest.mark.quick


def write_scripts(folder, scripts):
    for name, text in scripts.items():
        (folder / name).write_text(f"#!/bin/sh\n{text}\n")
        (folder / name).chmod(0o755)


def run(*command, **variables):
    return subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, timeout=120, check=False)


def test_install_deps_installs_only_what_is_missing(tmp_path):
    """install-deps leaves a complete host alone. Otherwise it names the packages, hides apt's output, and forbids removals."""
    calls = tmp_path / "calls"
    write_scripts(tmp_path, {"apt-get": f'echo "$*" | tee -a "{calls}"', "id": "echo 0", "without-zmq": '[ "$2" != libzmq ]'})
    command, path = [ROOT / "packaging/install-deps", "build"], f"{tmp_path}:{os.environ['PATH']}"
    result = run(*command, PATH=path)
    assert (result.returncode, result.stdout, calls.exists()) == (0, "", False)
    result = run(*command, PATH=path, PKGCONF="without-zmq")
    assert (result.returncode, result.stdout) == (0, "install-deps: installing libzmq3-dev\n")
    assert "--no-remove" in calls.read_text().splitlines()[-1].split()


def test_ci_rejects_an_unlisted_skip(tmp_path):
    """tests/tools/steps names and counts a skipped test, and in CI it fails unless the skip is listed."""
    shutil.copy(ROOT / "tests/tools/steps", tmp_path)
    (tmp_path / "allowed-skips.txt").write_text("listed: a reason\n")
    write_scripts(tmp_path, {"make": 'for name; do :; done; echo "SKIPPED $name: no tool"; echo "2 passed, 0 failed, 1 skipped"'})
    for ci, status, total in (("", 0, "4 passed, 0 failed, 2 skipped"), ("true", 1, "4 passed, 1 failed, 1 skipped")):
        result = run(tmp_path / "steps", "first=listed", "second=unlisted", MAKE=str(tmp_path / "make"), CI=ci)
        assert (result.returncode, result.stdout.splitlines()[-1]) == (status, total)
        assert "skipped listed: a reason" in result.stdout
        assert ("All steps have passed." in result.stdout) == (status == 0)


def test_a_background_step_runs_beside_the_next_and_counts(tmp_path):
    """tests/tools/steps overlaps a step marked & with the following ones until `wait`. Its failure fails the run, and each step has its time."""
    write_scripts(tmp_path, {"make": f"""cd {tmp_path}; for name; do :; done
        case $name in
        behind) until [ -e front ]; do sleep 0.05; done; sleep 0.5; touch behind; echo "FAILED behind"; exit 1 ;;
        last) [ -e behind ] || exit 1 ;;
        esac
        touch $name; echo "1 passed, 0 failed"
    """})
    result = run(ROOT / "tests/tools/steps", "one=first", "&two=behind", "three=front", "wait", "four=last", MAKE=str(tmp_path / "make"))
    assert (result.returncode, result.stdout.splitlines()[-1]) == (1, "3 passed, 1 failed, 0 skipped"), result
    assert "== failed: two (make behind)\nFAILED behind" in result.stdout
    rows = re.findall(r"^(\w*) +(\d*) +\d+:\d\d +\d+:\d\d  (\w+)", result.stdout, re.M)
    assert rows == [("ok", "1", "one"), ("FAILED", "1", "two"), ("ok", "1", "three"), ("ok", "1", "four"), ("", "", "in")], result.stdout
    assert "To repeat the step 'two', run: make behind\n" in result.stdout


def results_of(output):
    """Returns the result of each step in the summary of tests/tools/steps."""
    return {what: result for result, what in re.findall(r"^(ok|FAILED|stopped|not run) [ \d:]+  (\w+)$", output, re.M)}


def is_alive(pid_file):
    try:
        return pathlib.Path("/proc", pid_file.read_text().strip(), "stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


def write_make_with_an_endless_step(folder):
    """The target `endless` has a child that cleans up after SIGINT, later than make exits, and leaks a server in another session.
    The target `failing` fails as soon as these run."""
    write_scripts(folder, {
        "server": "echo $$ >server.new; mv server.new server.pid; exec sleep 1000",
        "tidy": "trap 'sleep 0.2; touch cleaned; exit 1' INT; setsid ./server & while :; do sleep 0.05; done",
        "make": f"""cd {folder}; for name; do :; done; touch $name.ran
            case $name in
            endless) exec {sys.executable} -c 'import os; os.spawnl(os.P_WAIT, "tidy", "tidy")' ;;
            failing) until [ -e server.pid ]; do sleep 0.05; done; exit 1 ;;
            esac"""})


@pytest.mark.parametrize("plan", [["&bad=failing", "&queued=queued", "long=endless"], ["&long=endless", "&queued=queued", "bad=failing"]],
                         ids=["background", "foreground"])
def test_fail_fast_ends_the_run_at_a_failed_step(tmp_path, plan):
    """With --fail-fast, a failed step interrupts the running one, which may clean up and leaves no process. No further step starts.

    The shell ignores SIGINT here, as it does for a job in the background."""
    write_make_with_an_endless_step(tmp_path)
    result = run("sh", "-c", 'trap "" INT; exec "$@"', "sh", ROOT / "tests/tools/steps", "--fail-fast", "one=first", *plan, "later=later",
                 MAKE=str(tmp_path / "make"))
    assert (result.returncode, result.stdout.splitlines()[-1]) == (1, "0 passed, 1 failed, 0 skipped"), result
    assert results_of(result.stdout) == {"one": "ok", "bad": "FAILED", "long": "stopped", "queued": "not run", "later": "not run"}
    assert {path.stem for path in tmp_path.glob("*.ran")} == {"first", "failing", "endless"}
    assert (tmp_path / "cleaned").exists() and not is_alive(tmp_path / "server.pid")


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM], ids=lambda number: number.name)
def test_fail_fast_ends_its_steps_on_a_signal(tmp_path, number):
    """A signal to tests/tools/steps ends its steps, although with --fail-fast they are outside its process group."""
    write_make_with_an_endless_step(tmp_path)
    command = [ROOT / "tests/tools/steps", "--fail-fast", "long=endless", "later=later"]
    with subprocess.Popen(command, env=os.environ | {"MAKE": str(tmp_path / "make")}) as steps:
        wait_for((tmp_path / "server.pid").exists, "the step to start its server")
        steps.send_signal(number)
        assert steps.wait(DEADLINE_S) == 128 + number
    assert (tmp_path / "cleaned").exists() and not is_alive(tmp_path / "server.pid") and not (tmp_path / "later.ran").exists()


def test_fail_fast_stops_at_a_forbidden_skip(tmp_path):
    """In CI, an unlisted skip stops the run like any other failure."""
    write_scripts(tmp_path, {"make": 'for name; do :; done; [ $name != skipping ] || echo "SKIPPED unlisted: no tool"'})
    for ci, expected in ("", ["ok", "ok", "ok"]), ("true", ["ok", "FAILED", "not run"]):
        result = run(ROOT / "tests/tools/steps", "--fail-fast", "one=first", "two=skipping", "three=last", MAKE=str(tmp_path / "make"), CI=ci)
        assert list(results_of(result.stdout).values()) == expected, result


def test_only_check_ci_fails_fast():
    """`make check-ci` passes --fail-fast to tests/tools/steps, and `make check` and `make check-all` report all failures."""
    recipes = re.findall(r"^(check[\w-]*):.*\n(?:\t.*\n)*?\t\+@tests/tools/steps (--fail-fast)?", (ROOT / "tests/tests.mk").read_text(), re.M)
    assert dict(recipes) == {"check": "", "check-ci": "--fail-fast", "check-all": ""}


def test_the_summary_has_the_command_of_each_failed_test(tmp_path):
    """The summary advises the commands that side-by-side and the simulator print, and the whole step only if that has printed none."""
    write_scripts(tmp_path, {"bad": "printf 'no newline'; exit 1", "make": f"""cd {tmp_path}; for name; do :; done
        case $name in
        unit) exec {ROOT}/tests/tools/side-by-side --jobs 1 true ./bad './bad --replay a/b' ;;
        seeds) echo "    again: raft-sim --seed 7"; exit 1 ;;
        lint) exec {ROOT}/tests/tools/side-by-side --not-tests ./bad ;;
        esac"""})
    result = run(ROOT / "tests/tools/steps", "one=first", "two=unit", "three=seeds", "four=lint", MAKE=str(tmp_path / "make"))
    commands = re.findall(r"^To repeat .*, run: (.*)", result.stdout.partition("== summary")[2], re.M)
    assert sorted(commands) == ["./bad", "./bad --replay a/b", "make lint", "raft-sim --seed 7"], result


def test_side_by_side_starts_nothing_after_an_interrupt(tmp_path):
    """Ctrl-C ends tests/tools/side-by-side without its queued commands."""
    write_scripts(tmp_path, {"interrupt": "kill -INT 0"})
    subprocess.run([ROOT / "tests/tools/side-by-side", "--jobs=1", "./interrupt", "true", "touch later"], cwd=tmp_path, timeout=DEADLINE_S, check=False,
                   start_new_session=True, preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
    assert not (tmp_path / "later").exists()


def test_side_by_side_shows_cpu_time_and_ends_a_hanging_command():
    """tests/tools/side-by-side prints the CPU time of each command. A command that hangs or does not exist fails."""
    busy = f"{sys.executable} -c 'import time\nwhile time.process_time() < 0.3: pass'"
    assert float(re.search(r"passed .* CPU +([\d.]+) s", run(ROOT / "tests/tools/side-by-side", busy).stdout)[1]) >= 0.3
    result = run(ROOT / "tests/tools/side-by-side", "--timeout=1", "sleep 1000", "/no/program")
    assert "FAILED sleep 1000 (still running after 1 s)" in result.stdout
    assert (result.returncode, result.stdout.splitlines()[-1]) == (1, "0 passed, 2 failed, 0 skipped"), result


def run_sample(folder, text, *options, **variables):
    """Runs run.py with the real configuration on a file of tests."""
    for name in ("run.py", "conftest.py", "pytest.ini"):
        shutil.copy(ROOT / "tests/e2e" / name, folder)
    (folder / "lib").symlink_to(ROOT / "tests/e2e/lib")
    (folder / "test_sample.py").write_text(text)
    return run(sys.executable, folder / "run.py", "--only=parallel", *options, **variables)


def test_shared_hosts_are_discarded_after_a_failure(tmp_path):
    """Tests share their hosts while they pass. After a failed test those hosts are stopped, and the next test gets new ones."""
    result = run_sample(tmp_path, """
from booted.shared_hosts import lifetime, shared
stopped = []
@shared
def booted():
    host = []
    lifetime.callback(stopped.append, host)
    return host
def test_first():
    booted().append("used")
def test_second():
    booted().append("broken")
    assert False
def test_third():
    assert booted() == [] and stopped == [["used", "broken"]]
""", "--jobs", "1")
    assert "2 passed, 1 failed, 0 skipped\n" in result.stdout, result


def test_a_test_builds_no_prerequisite(tmp_path):
    """A test is skipped, with the command that helps, if its prerequisite is missing or was built from other sources."""
    for name, stamp in ("downloaded", ""), ("built", product_hash()), ("stale", "0" * 64):
        (tmp_path / "prepared" / name).mkdir(parents=True)
        (tmp_path / "prepared" / f"{name}.done").write_text(stamp)
    result = run_sample(tmp_path, """
import pytest, prerequisites
@pytest.mark.parametrize("name", ["downloaded", "built", "stale", "missing"])
def test_with(name):
    assert prerequisites.prepared(name).is_dir()
""", "--jobs", "1", BUILD=str(tmp_path))
    assert re.findall(r"^SKIPPED .* make prepare PREREQUISITES=(\w+)$", result.stdout, re.M) == ["stale", "missing"], result
    assert "2 passed, 0 failed, 2 skipped\n" in result.stdout, result


def test_a_failed_test_is_not_forgiven(tmp_path):
    """A test that would pass if it were repeated fails the run, and a skip is reported with its reason."""
    result = run_sample(tmp_path, """
import os, cluster
def test_flaky():
    if not os.path.exists(__file__ + ".ran"):
        os.mkdir(__file__ + ".ran")
        assert False
def test_skip():
    raise cluster.Skip("no tool")
""", "--jobs", "2")
    assert result.returncode == 1 and "SKIPPED sample.skip: no tool\n0 passed, 1 failed, 1 skipped\n" in result.stdout, result


def test_a_step_ends_when_its_output_is_closed(tmp_path):
    """`make check | head` ends, although make has more to print."""
    write_scripts(tmp_path, {"make": "exec seq 1000000"})
    result = run("sh", "-c", '"$0" one=first | head -n 3', ROOT / "tests/tools/steps", MAKE=str(tmp_path / "make"))
    assert result.stdout.splitlines()[-1] == "1"
