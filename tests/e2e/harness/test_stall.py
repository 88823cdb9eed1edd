"""run.py and stall.py run sample tests in a copy of the harness, which has a git history of its own."""

import pathlib
import re
import shlex
import shutil
import subprocess

import pytest
from deadline import DEADLINE_S
from namespaces.hosts import need_programs

E2E = pathlib.Path(__file__).resolve().parents[1]

FAILING = '''
import pytest
from cluster import Cluster

def test_fixture(cluster):
    assert False

@pytest.mark.parametrize("text", ["a b@c"])
def test_block(env, text):
    with Cluster(env, n_members=1):
        assert False

def test_after_the_block(env):
    with Cluster(env, n_members=1):
        pass
    assert False

@pytest.fixture
def broken(cluster):
    raise KeyError

def test_setup(broken):
    pass

def test_block_that_passes(env):
    with pytest.raises(KeyError), Cluster(env, n_members=1):
        raise KeyError
'''

STALLED = '''
import signal, subprocess, time
import pytest
from cluster import process_field

def test_lines():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE):
        one = 1
        two = 2
        three = 3
        four = 4
        five = 5
    assert False

def test_effects():
    shell = ["bash", "-c", "trap 'echo resumed; exit' CONT; echo ready; while :; do read -rt 0.05; done"]
    with subprocess.Popen(shell, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        child.stdout.readline()
        began = time.monotonic()
        stalled = time.monotonic() - began  # test
        assert stalled >= 0.3
        assert child.stdout.readline() == b"resumed\\n"  # process

def test_own_pause():
    child = subprocess.Popen(["sleep", "600"])
    child.send_signal(signal.SIGSTOP)  # process
    time.sleep(2)
    state = process_field(child.pid, "State")
    child.kill()
    assert state == "T"

def test_endless():
    time.sleep(600)

@pytest.mark.elections
def test_election(cluster):
    cluster.wait_agreement()
    assert cluster.member_status()[cluster.wait_leader()]["term"] > 1  # election
'''


class Harness:
    def __init__(self, env, root):
        self.env, self.root, self.e2e = env, root, root / "tests/e2e"
        shutil.copytree(E2E / "lib", self.e2e / "lib")
        for name in ("conftest.py", "pytest.ini", "run.py", "stall.py"):
            shutil.copy(E2E / name, self.e2e)
        (self.e2e / "samples").mkdir()

    def write(self, name, text):
        (self.e2e / f"samples/test_{name}.py").write_text(text, encoding="utf-8")

    def run(self, *command):
        result = subprocess.run(command, cwd=self.root, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=3 * DEADLINE_S, check=False)
        return result.returncode, result.stdout

    def run_tests(self, program, *arguments):
        return self.run("python3", f"tests/e2e/{program}", "--jobs=1", f"--bin={self.env.bin}", *arguments)

    def commit(self):
        git = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.invalid", "-c", "commit.gpgsign=false"]
        for words in ("init",), ("add", "tests/e2e/samples"), ("commit", "--allow-empty", "--message=change"):
            status, output = self.run(*git, *words)
            assert status == 0, output


@pytest.fixture
def harness(env, tmp_path, monkeypatch):
    (tmp_path / "tmp").mkdir()
    monkeypatch.setenv("TMPDIR", str(tmp_path / "tmp"))
    return Harness(env, tmp_path)


def commands_in(output):
    return [shlex.split(command) for command in re.findall(r"^To repeat it, run: (.*)", output, re.M)]


def results_in(output):
    return re.findall(r"^(passed|failed) .*? s  (\S.*?)(?: \[kept .*)?$", output, re.M)


def stalls_in(output):
    return re.findall(r" s: --at (\S+) stalled .* for ([\d.]+) s$", output, re.M)


def test_a_failure_keeps_its_directory_and_prints_its_command(harness):
    """Only failed tests leave their cluster's directory behind. The printed command runs that one test, even if its name begins another's."""
    harness.write("failing", FAILING)
    status, output = harness.run_tests("run.py")
    kept = re.findall(r"^failed .* \[kept (.*)\]$", output, re.M)
    assert status == 1 and len(kept) == 4, output
    assert sorted(kept) == sorted(map(str, (harness.root / "tmp").glob("raft-e2e-*")))
    assert all(" is ready" in pathlib.Path(folder, "member-1.log").read_text(encoding="utf-8") for folder in kept)
    repeated = [results_in(harness.run(*command)[1]) for command in commands_in(output)]
    assert repeated == [[("failed", f"failing.{name}")] for name in ("fixture", "block[a b@c]", "after_the_block", "setup")]
    harness.write("failing", "def test_one(): assert False\ndef test_one_more(): pass\n")
    assert results_in(harness.run_tests("run.py", "failing.one")[1]) == [("failed", "failing.one")]


def test_a_seed_repeats_its_stalls(harness):
    """A failed round lists its stalls. Its command repeats all of them, and --at repeats one."""
    harness.write("stalled", STALLED)
    status, output = harness.run_tests("stall.py", "--seed=1", "--rounds=2", "--kinds=test,process,machine", "stalled.lines")
    commands = commands_in(output)
    assert status == 1 and len(commands) == 2, output
    first, second = (stalls_in(harness.run(*command)[1]) for command in commands)
    assert first and second and first != second and first + second == stalls_in(output), output
    assert stalls_in(harness.run(*commands[1], "--at", second[-1][0])[1]) == second[-1:]


def test_stalls_take_effect(harness):
    """The test itself is delayed, its process is stopped and resumed, and the leadership moves. The end of a stall undoes no pause of the test."""
    harness.write("stalled", STALLED)
    places = [f"--at=test_stalled.py:{number}={line.partition('  # ')[2]}" for number, line in enumerate(STALLED.split("\n"), 1) if "  # " in line]
    _, output = harness.run_tests("stall.py", *places, "--timeout=60", "stalled.effects", "stalled.own_pause", "stalled.election")
    assert results_in(output) == [("passed", f"stalled.{name}") for name in ("effects", "own_pause", "election")], output
    status, output = harness.run_tests("stall.py", "--at=test_stalled.py:999=test", "stalled.election")
    assert status == 1 and "has not reached test_stalled.py:999" in output, output


def test_the_time_limit_leaves_out_a_running_test(harness):
    """A test that is still running at the time limit neither fails nor delays the end."""
    harness.write("stalled", STALLED)
    status, output = harness.run_tests("stall.py", "--minutes=0.1", "stalled.endless")
    assert status == 0 and results_in(output) == [] and "left out 1: the time is up" in output, output


def test_new_tests_are_stalled_newest_first(harness):
    """--new runs five rounds of the tests that are uncommitted or new in 20 commits, with seeds from the hash. A move makes no test new."""
    need_programs("git")
    old, moved, edited, early, late, uncommitted = (f"def test_{name}():\n    pass\n" for name in "old moved edited early late uncommitted".split())
    harness.write("a", old + moved + edited)
    assert harness.run_tests("stall.py", "--new")[1].startswith("SKIPPED stall.new_tests: ")
    harness.commit()
    assert harness.run_tests("stall.py", "--new") == (0, "0 tests are new in the last 20 commits\n")
    harness.write("a", old + moved + edited + "def test_too_early():\n    pass\n")
    harness.commit()
    harness.write("b", early)
    for _ in range(18):
        harness.commit()
    harness.write("a", old + "import pytest\n@pytest.mark.long\n" + edited + "def test_too_early():\n    pass\n")
    harness.write("b", early + moved)
    harness.commit()
    harness.write("c", late)
    harness.commit()
    harness.write("d", uncommitted)

    status, output = harness.run_tests("stall.py", "--new")
    seed = int(harness.run("git", "rev-parse", "HEAD")[1][:5], 16)
    expected = [("passed", f"{name}[seed{seed + n}]") for name in ("d.uncommitted", "c.late", "a.edited", "b.early") for n in range(5)]
    assert status == 0 and results_in(output) == expected, output
    assert harness.run_tests("stall.py", "--new", "mistyped")[0] != 0
    status, output = harness.run_tests("stall.py", "--new", "--minutes=0.0001")
    assert status == 0 and results_in(output) == [] and "left out 20: the time is up" in output and "SKIPPED" not in output, output
    (harness.root / ".git/shallow").write_text(harness.run("git", "rev-parse", "HEAD~3")[1], encoding="ascii")
    assert harness.run_tests("stall.py", "--new")[1].startswith("SKIPPED stall.new_tests: this clone is too shallow")
