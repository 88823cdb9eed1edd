"""Runs the tools that build and examine packages."""

import contextlib
import pathlib
import shutil
import subprocess
import tempfile

from cluster import Skip

BUILD_TIMEOUT_S = 1800


def run(*command, **options):
    options = {"check": True, "capture_output": True, "text": True, "timeout": BUILD_TIMEOUT_S} | options
    try:
        return subprocess.run([str(word) for word in command], **options)
    except subprocess.CalledProcessError as error:
        raise AssertionError(f"{error}\n{error.stdout}\n{error.stderr}") from error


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
