"""What `make demo` runs, with fewer kills and shorter pauses."""

import contextlib
import os
import pathlib
import re
import shlex
import signal
import subprocess

import pytest
from cluster import wait_for
from deadline import DEADLINE_S
from variants import variants

DEMO = pathlib.Path(__file__).resolve().parents[3] / "packaging/demo"


def command(programs, directory, kills=0, interval=1):
    return [DEMO, "--bin", programs, "--dir", directory, f"--kills={kills}", f"--interval={interval}"]


def run_demo(*arguments, **options):
    return subprocess.run(command(*arguments, **options), capture_output=True, encoding="utf-8", timeout=2 * DEADLINE_S, check=False)


def processes_in(directory):
    """Returns the pids of the processes that work in this directory or below it, as all processes of a demo do."""
    pids = []
    for link in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (link / "cwd").readlink().is_relative_to(directory.resolve()):
                pids.append(int(link.name))
    return pids


def test_the_demo_survives_its_kills_and_checks_the_register(env, tmp_path):
    """The demo kills the leader and a majority, names its results, and leaves no process. Its directory may have any name."""
    directory = tmp_path / ('a "long" name; #1 ' * 8)
    result = run_demo(env.bin, directory, kills=1)
    assert result.returncode == 0 and not result.stderr and not processes_in(directory), result
    working = r"[♥*]+ +leader \d +[1-9]\d* writes"
    story = [working, "the leader, is killed", working, "Without a majority", "no leader", "A visitor", "  ERR ", "start again", working, "logs are identical"]
    assert re.search(".*".join(story), result.stdout, re.S) and "\033" not in result.stdout, result.stdout

    assert f"{directory}/requests.txt" in result.stdout
    requests = (directory / "requests.txt").read_text(encoding="utf-8")
    assert set(re.findall(r"member (\d) .* ->  OK", requests)) == set("12345")
    assert f"all {requests.count('->  OK')} acknowledged changes" in result.stdout
    for k in range(1, 6):
        read_log = [f"{env.bin}/raftctl", "--config", "raft.conf", "log", "--values", "--data", f"data/{k}"]
        on_disk = subprocess.check_output(read_log, cwd=directory / "cluster", timeout=DEADLINE_S)
        shown = (directory / f"log-{k}.txt").read_bytes()
        assert b" cas student/" in shown and on_disk.startswith(shown)


PLANTED = {
    "lost": ('*" log "*', "/ put read/d", "an acknowledged change is lost"),
    "log": ('*" log "*"--id 4"', "$d", "the logs differ"),
    "register": ('*" dump "*', "1d", "the register has None"),
}


@pytest.mark.parametrize("kind", variants(PLANTED, ["lost"]))
def test_the_demo_fails_if_anything_differs(env, tmp_path, kind):
    """The demo fails if a stand-in for raftctl leaves lines out of the logs or the registers."""
    pattern, script, message = PLANTED[kind]
    for program in ("raftd", "raft-bridge"):
        (tmp_path / program).symlink_to(os.path.abspath(f"{env.bin}/{program}"))
    raftctl = shlex.quote(os.path.abspath(f"{env.bin}/raftctl"))
    (tmp_path / "raftctl").write_text(f'#!/bin/sh\ncase "$*" in {pattern}) {raftctl} "$@" | sed \'{script}\';; *) exec {raftctl} "$@";; esac\n', encoding="utf-8")
    (tmp_path / "raftctl").chmod(0o755)
    result = run_demo(tmp_path, tmp_path / "demo")
    assert result.returncode == 1 and f"demo: FAILED: {message}" in result.stderr and "identical" not in result.stdout, result
    assert not processes_in(tmp_path)


def test_an_interrupted_demo_leaves_no_process(env, tmp_path):
    """No process survives SIGKILL, Ctrl-C, SIGTERM or a closed pipe. The next demo can use the directory, but not one at the same time."""
    for ending in (signal.SIGKILL, signal.SIGINT, signal.SIGTERM, "pipe"):
        with subprocess.Popen(command(env.bin, tmp_path, interval=600), stdout=subprocess.PIPE, stderr=subprocess.PIPE) as demo:
            try:
                assert any(b" writes " in line for line in demo.stdout), demo.stderr.read()
                assert len(processes_in(tmp_path)) >= 12
                if ending == "pipe":
                    assert "another demo is running" in run_demo(env.bin, tmp_path).stderr
                    demo.stdout.close()
                else:
                    demo.send_signal(ending)
                assert demo.wait(DEADLINE_S) != 0 and b"Traceback" not in demo.stderr.read()
            finally:
                demo.kill()
        if ending == signal.SIGKILL:
            wait_for(lambda: not processes_in(tmp_path), "the kernel to end the demo's processes")
        assert not processes_in(tmp_path)


def test_the_demo_keeps_out_of_a_directory_with_other_files(env, tmp_path):
    """A mistaken --dir loses nothing."""
    (tmp_path / "requests.txt").write_text("mine", encoding="ascii")
    result = run_demo(env.bin, tmp_path)
    assert result.returncode == 1 and "not from a demo" in result.stderr, result
    assert [path.read_text(encoding="ascii") for path in tmp_path.iterdir()] == ["mine"]
