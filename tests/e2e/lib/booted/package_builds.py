"""Builds the packages once for all tests that need them."""

import contextlib
import fcntl
import os
import pathlib
import shutil
import subprocess
import tempfile

from cluster import Skip, without_timeout

ROOT = pathlib.Path(__file__).resolve().parents[4]
BUILD_TIMEOUT_S = 900


def run(*command, **options):
    options = {"check": True, "capture_output": True, "text": True, "timeout": BUILD_TIMEOUT_S} | options
    try:
        return subprocess.run([str(word) for word in command], **options)
    except subprocess.CalledProcessError as error:
        raise AssertionError(f"{error}\n{error.stdout}\n{error.stderr}") from error


def build(script, *arguments, **options):
    with without_timeout():
        run(ROOT / "packaging" / script, *arguments, **options)


def needs(*programs):
    missing = [program for program in programs if not shutil.which(program)]
    if missing:
        raise Skip(f"there is no {', '.join(missing)} here")


@contextlib.contextmanager
def scratch(env):
    path = tempfile.mkdtemp(prefix="raft-packages-")
    try:
        yield pathlib.Path(path)
    finally:
        if env.keep:
            env.note(f"kept {path}")
        else:
            shutil.rmtree(path)


def built_debs():
    """Returns the folder with this tree's Debian packages. The first test of a run builds them, and others wait for it."""
    needs("dpkg-buildpackage", "dh", "lintian")
    folder = pathlib.Path(os.environ["RAFT_E2E_SHARED"], "debs")
    with open(folder.with_suffix(".lock"), "wb") as lock, without_timeout():
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not any(folder.glob("*.deb")):
            build("build-deb", "--out", folder)
    return folder
