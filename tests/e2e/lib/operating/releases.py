"""The programs of other releases."""

import os
import pathlib
import subprocess

from cluster import Skip, without_timeout

RELEASES = pathlib.Path(__file__).resolve().parents[2] / "releases"
BUILD_TIMEOUT_S = 600
CANNOT = 77


def release(env, which):
    """The directory of that release's programs."""
    return build(env, which, os.path.join(env.bin, which))


def release_debs(env, which):
    """Returns that release's packages raft-kv and raft-kv-http."""
    return sorted(pathlib.Path(build(env, which, os.path.join(env.bin, f"{which}-debs"), "debs")).glob("raft-kv*.deb"))


def build(env, which, directory, *kind):
    with without_timeout():
        result = subprocess.run([RELEASES, *kind, which, directory], capture_output=True, text=True, timeout=BUILD_TIMEOUT_S, check=False)
    text = (result.stdout + result.stderr).strip()
    if result.returncode == CANNOT:
        raise Skip(f"no programs of the {which} release: {text}")
    assert result.returncode == 0, text
    env.note(text)
    return directory
