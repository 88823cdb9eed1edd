#!/usr/bin/env python3
"""Makes the builds, base systems and downloads that the end-to-end tests need, in $BUILD/prepared. `make prepare` runs it after the build.

What this host cannot make is named and left out, and the tests that need it are skipped.
"""

import argparse
import concurrent.futures
import dataclasses
import fcntl
import os
import pathlib
import sys
import time
import traceback
import typing

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "lib"))

from cluster import Skip  # noqa: E402
from operating.releases import NEWEST_LEVEL, PREVIOUS  # noqa: E402
from preparing import builds, downloads  # noqa: E402
from prerequisites import CACHE, PREPARED, is_current, product_hash, stamp  # noqa: E402
from third_party.conda_programs import PACKAGES as CONDA_PACKAGES  # noqa: E402

# A build uses all cores by itself. The other places let downloads, which mostly wait, run beside one.
PARALLEL = 3


@dataclasses.dataclass
class Prerequisite:
    recipe: typing.Callable
    arguments: tuple = ()
    from_tree: bool = False  # It is made again whenever the product has changed. Other recipes always run, and keep their own cache.
    in_ci: bool = True  # Otherwise only tests with the marker expensive need it.
    after: str = ""  # The recipe uses this prerequisite, which stands earlier in the table.


PREREQUISITES = {
    "debs": Prerequisite(builds.debs, from_tree=True),
    "services-system": Prerequisite(downloads.services_system),
    **{name: Prerequisite(downloads.conda_program, in_ci=name != "nomad") for name in CONDA_PACKAGES},
    "promtool": Prerequisite(downloads.promtool),
    "ansible-collections": Prerequisite(downloads.ansible_collections),
    "npm-clients": Prerequisite(downloads.npm_clients),
    "arm64": Prerequisite(builds.arm64, from_tree=True, in_ci=False),
    "rpms": Prerequisite(builds.rpms, ("--unoptimised",), from_tree=True, in_ci=False),
    f"{PREVIOUS.version}-debs": Prerequisite(builds.release_debs, (PREVIOUS.commit,), in_ci=False),
    f"{PREVIOUS.version}-rpms": Prerequisite(builds.release_rpms, (PREVIOUS.commit,), in_ci=False),
    "base-system": Prerequisite(downloads.base_system, after="debs"),
    "debian-13-system": Prerequisite(downloads.debian_13_system, after="debs", in_ci=False),
    PREVIOUS.version: Prerequisite(builds.release_programs, (PREVIOUS.commit,)),
    "thread-sanitizer": Prerequisite(builds.thread_sanitizer, from_tree=True, in_ci=False),
    "later-version": Prerequisite(builds.later_release, (NEWEST_LEVEL,), from_tree=True, in_ci=False),
    "later-level": Prerequisite(builds.later_release, (NEWEST_LEVEL + 1,), from_tree=True, in_ci=False),
    "debs-elsewhere": Prerequisite(builds.debs_elsewhere, from_tree=True, in_ci=False),
    "optimised-rpms": Prerequisite(builds.rpms, from_tree=True, in_ci=False),
    "release": Prerequisite(builds.release, from_tree=True, in_ci=False),
    "monitoring-system": Prerequisite(downloads.monitoring_system, in_ci=False),
    "debian-11-systemd": Prerequisite(downloads.debian_11_systemd, in_ci=False),
    "redis-libraries": Prerequisite(downloads.redis_libraries, in_ci=False),
    "image": Prerequisite(builds.image, from_tree=True, in_ci=False),
}


def prepare(name, futures):
    """Makes one prerequisite, and prints the outcome. Returns False if its recipe has failed."""
    prerequisite = PREREQUISITES[name]
    if prerequisite.after:
        futures[prerequisite.after].result()
    if prerequisite.from_tree and is_current(name):
        return True
    began = time.monotonic()
    stamp(name).unlink(missing_ok=True)
    try:
        prerequisite.recipe(PREPARED / name, *prerequisite.arguments)
    except Skip as reason:
        print(f"left out {name}: {reason}\n", end="", flush=True)
        return True
    except Exception:
        print(f"FAILED to prepare {name}\n{traceback.format_exc()}", end="", flush=True)
        return False
    stamp(name).write_text(product_hash() if prerequisite.from_tree else "", encoding="ascii")
    print(f"prepared {time.monotonic() - began:5.1f} s  {name}\n", end="", flush=True)
    return True


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ci", action="store_true", help="leave out what only the expensive tests need")
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"only these of: {' '.join(PREREQUISITES)}")
    options = parser.parse_args()
    if unknown := set(options.names) - set(PREREQUISITES):
        parser.error(f"there is no prerequisite {', '.join(sorted(unknown))}; --help lists them")
    wanted = set(options.names) or {name for name, each in PREREQUISITES.items() if each.in_ci or not options.ci}
    wanted |= {PREREQUISITES[name].after for name in wanted}
    # The builds have their own options, and must not inherit those of the calling make.
    for variable in ("MAKEFLAGS", "MFLAGS", "MAKELEVEL", "BUILD", "SAN"):
        os.environ.pop(variable, None)
    for folder in (PREPARED, CACHE):
        folder.mkdir(parents=True, exist_ok=True)
    product_hash()  # A file that is edited during the builds must leave them out of date.
    futures = {}
    with open(CACHE / "prepare.lock", "wb") as lock, concurrent.futures.ThreadPoolExecutor(PARALLEL) as pool:
        fcntl.flock(lock, fcntl.LOCK_EX)  # Other checkouts share the cache.
        for name in PREREQUISITES:
            if name in wanted:
                futures[name] = pool.submit(prepare, name, futures)
        return 0 if all([future.result() for future in futures.values()]) else 1


if __name__ == "__main__":
    sys.exit(main())
