"""Tests the scripts behind `make run` and `make check`: what they install, and what they count as a success."""

import os
import shutil
import subprocess
import sys

import pytest
from booted.package_builds import ROOT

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
    """tests/steps names and counts a skipped test, and in CI it fails unless the skip is listed."""
    shutil.copy(ROOT / "tests/steps", tmp_path)
    (tmp_path / "allowed-skips.txt").write_text("listed: a reason\n")
    write_scripts(tmp_path, {"make": 'for name; do :; done; echo "SKIPPED $name: no tool"; echo "2 passed, 0 failed, 1 skipped"'})
    for ci, status, total in (("", 0, "4 passed, 0 failed, 2 skipped"), ("true", 1, "4 passed, 1 failed, 1 skipped")):
        result = run(tmp_path / "steps", "first=listed", "second=unlisted", MAKE=str(tmp_path / "make"), CI=ci)
        assert (result.returncode, result.stdout.splitlines()[-1]) == (status, total)
        assert "skipped listed: a reason" in result.stdout


def test_a_failed_test_is_not_forgiven(tmp_path):
    """A test that would pass if it were repeated fails the run, and a skip is reported with its reason."""
    for name in ("run.py", "conftest.py", "pytest.ini"):
        shutil.copy(ROOT / "tests/e2e" / name, tmp_path)
    (tmp_path / "lib").symlink_to(ROOT / "tests/e2e/lib")
    (tmp_path / "test_sample.py").write_text("""
import os, cluster
def test_flaky():
    if not os.path.exists(__file__ + ".ran"):
        os.mkdir(__file__ + ".ran")
        assert False
def test_skip():
    raise cluster.Skip("no tool")
""")
    result = run(sys.executable, tmp_path / "run.py", "--jobs", "2")
    assert result.returncode == 1 and "SKIPPED sample.skip: no tool\n0 passed, 1 failed, 1 skipped\n" in result.stdout, result
