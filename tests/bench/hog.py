#!/usr/bin/env python3
"""Keeps a core or a disk busy for a limited time, as a database beside the store would.

    hog.py cpu SECONDS
    hog.py disk SECONDS FILE MIB      overwrites and syncs this many MiB, again and again
"""
import os
import sys
import time


def hog_cpu(deadline: float) -> None:
    while time.monotonic() < deadline:
        pass


def hog_disk(deadline: float, path: str, mebibytes: str) -> None:
    block = os.urandom(2**20)
    with open(path, "wb", buffering=0) as file:
        while time.monotonic() < deadline:
            file.seek(0)
            for _ in range(int(mebibytes)):
                file.write(block)
            os.fsync(file.fileno())


HOGS = {"cpu": hog_cpu, "disk": hog_disk}

if __name__ == "__main__":
    if len(sys.argv) < 3 or sys.argv[1] not in HOGS:
        sys.exit(__doc__)
    HOGS[sys.argv[1]](time.monotonic() + float(sys.argv[2]), *sys.argv[3:])
