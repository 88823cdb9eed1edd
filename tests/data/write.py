#!/usr/bin/env python3
"""Writes sample files with the programs of one release. README.md describes them.

    python3 tests/data/write.py VERSION PROGRAMS [KIND ...]

Without a kind, it writes all kinds that the release has. It needs root.
"""

import os
import pathlib
import socket
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e/lib"))

from environment import Env  # noqa: E402
from operating.releases import numbers  # noqa: E402
from stored.archives import FIRST_RELEASE  # noqa: E402
from writers import agents, clusters, directories, exports, lags, setups, syncs  # noqa: E402

WRITERS = {"directories": directories, "clusters": clusters, "exports": exports, "agents": agents, "syncs": syncs, "setups": setups, "lags": lags}
HOST_NAME = "host1"


def main():
    if len(sys.argv) < 3 or not set(sys.argv[3:]) <= set(WRITERS):
        sys.exit(__doc__)
    # Credentials and HTTP sessions record the host's name, which should not be that of this machine.
    if socket.gethostname() != HOST_NAME:
        os.execvp("unshare", ["unshare", "--uts", "sh", "-ec", 'hostname "$0"; exec "$@"', HOST_NAME, sys.executable, *sys.argv])
    version, programs, *kinds = sys.argv[1:]
    for kind in kinds or [kind for kind in WRITERS if numbers(version) >= FIRST_RELEASE.get(kind, ())]:
        env = Env(os.path.abspath(programs), elections=True)
        try:
            WRITERS[kind].write(env, version)
        finally:
            print(*env.logs, sep="\n", end="", file=sys.stderr)
        print(f"wrote the {kind} of {version}")


main()
