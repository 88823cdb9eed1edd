"""The programs of other releases."""

import os
import pathlib
import subprocess

from cluster import Skip, without_timeout

RELEASES = pathlib.Path(__file__).resolve().parents[1] / "releases"
BUILD_TIMEOUT_S = 600
CANNOT = 77


def release(env, which):
    """The directory of that release's programs."""
    directory = os.path.join(env.bin, which)
    with without_timeout():
        result = subprocess.run([RELEASES, which, directory], capture_output=True, text=True, timeout=BUILD_TIMEOUT_S, check=False)
    text = (result.stdout + result.stderr).strip()
    if result.returncode == CANNOT:
        raise Skip(f"no programs of the {which} release: {text}")
    assert result.returncode == 0, text
    env.note(text)
    return directory
