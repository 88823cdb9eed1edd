"""Builds the packages once for all tests that need them."""

import contextlib
import functools
import pathlib
import shutil
import signal
import subprocess
import tempfile

from cluster import Skip

ROOT = pathlib.Path(__file__).resolve().parents[3]
BUILD_TIMEOUT_S = 900


def run(*command, **options):
    options = {"check": True, "capture_output": True, "text": True, "timeout": BUILD_TIMEOUT_S} | options
    try:
        return subprocess.run([str(word) for word in command], **options)
    except subprocess.CalledProcessError as error:
        raise AssertionError(f"{error}\n{error.stdout}\n{error.stderr}") from error


def build(script, *arguments, **options):
    """Suspends the test's timeout, because compiling can take arbitrarily long on a busy host."""
    left = signal.alarm(0)
    try:
        run(ROOT / "packaging" / script, *arguments, **options)
    finally:
        signal.alarm(left)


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


@functools.cache
def built_debs():
    """Builds once for several tests. The folder is deleted when the process ends."""
    needs("dpkg-buildpackage", "dh", "lintian")
    folder = tempfile.TemporaryDirectory(prefix="raft-packages-")
    build("build-deb", "--out", folder.name)
    return folder
