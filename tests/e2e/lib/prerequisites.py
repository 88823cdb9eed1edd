"""Finds the builds, base systems and downloads that tests need. prepare.py makes them before the tests start."""

import functools
import hashlib
import os
import pathlib

from cluster import Skip

ROOT = pathlib.Path(__file__).resolve().parents[3]
BUILD = ROOT / os.environ.get("BUILD", "build")
PREPARED = BUILD / "prepared"
# What does not depend on this tree is kept here, and so outlasts `make clean` and serves every checkout.
CACHE = pathlib.Path(os.environ.get("RAFT_E2E_CACHE") or pathlib.Path.home() / ".cache" / "raft-kv")
PRODUCT = ("Makefile", "README.md", "CHANGELOG.md", "bridge", "common", "daemon", "docs", "kv", "packaging", "systemd")


@functools.cache
def product_hash():
    """Returns a hash of the files from which the programs and packages are made."""
    digest = hashlib.sha256()
    for top in PRODUCT:
        for path in sorted([ROOT / top, *(ROOT / top).rglob("*")]):
            if path.is_file() and "__pycache__" not in path.parts:
                digest.update(os.fsencode(path.relative_to(ROOT)) + b"\0" + path.read_bytes())
    return digest.hexdigest()


def stamp(name):
    """This file exists once the prerequisite is complete. It has the product's hash, or is empty if the prerequisite does not depend on it."""
    return PREPARED / f"{name}.done"


def is_current(name):
    return stamp(name).exists() and (PREPARED / name).exists() and stamp(name).read_text(encoding="ascii") in ("", product_hash())


def prepared(name):
    """Returns the folder of a prerequisite. The test is skipped if that is missing, or was built from other sources."""
    if not is_current(name):
        raise Skip(f"the prerequisite {name} is missing or out of date; run: make prepare PREREQUISITES={name}")
    return PREPARED / name
