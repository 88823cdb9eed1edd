"""Runs commands in an empty network namespace, so that a test can use any address without reaching a real host."""

import os
import shutil

from cluster import Skip


def offline(command):
    """Returns the command, wrapped to run in a new network namespace."""
    if not shutil.which("unshare") or not shutil.which("ip"):
        raise Skip("a network of its own needs unshare and ip")
    enter = ["unshare", "--net"] if os.geteuid() == 0 else ["unshare", "--user", "--map-root-user", "--net"]
    return [*enter, "sh", "-c", 'ip link set lo up && exec "$@"', "sh", *map(str, command)]
