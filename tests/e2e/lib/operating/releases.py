"""The releases that common/config/releases.def lists, and their programs."""

import collections
import re

from prerequisites import ROOT, prepared

Release = collections.namedtuple("Release", "version level commit")


def read_releases():
    text = (ROOT / "common/config/releases.def").read_text(encoding="utf-8")
    rows = re.findall(r'^RELEASE\("([\d.]+)", (\d+), "(\w*)"\)$', text, re.M)
    assert len(rows) == text.count("\nRELEASE("), "releases.def has a malformed row"
    return [Release(version, int(level), commit) for version, level, commit in rows]


def numbers(version):
    """Returns the numbers of a version, or of a name that begins with one, for comparisons."""
    return tuple(map(int, re.match(r"[\d.]+", version)[0].split(".")))


RELEASES = read_releases()
NEWEST_LEVEL = RELEASES[-1].level
RELEASED = [row for row in RELEASES if row.commit]
# The tests of upgrades and rollbacks install the packages of these releases.
PACKAGED = [row for row in RELEASED if numbers(row.version) >= (0, 8)]
# CI runs the programs of the last release, those of 0.10, which the tests of revocations need, and those of 1.0, which the tests of feature
# level 10 need. Tests with others have the marker expensive.
VERSIONS_IN_CI = ("0.10.0", "1.0.0", RELEASED[-1].version)
# The tests build this tree under this version too, which stands for a later release.
LATER_VERSION = "99.0.0"


def runs_in_ci(version):
    return version in VERSIONS_IN_CI


def level_of(version):
    """Returns the feature level of the last release that is not newer than this version."""
    return [row.level for row in RELEASES if numbers(row.version) <= numbers(version)][-1]


def release(version):
    """Returns the directory of that release's programs."""
    return str(prepared(version))


def release_debs(version):
    """Returns that release's packages raft-kv, raft-kv-http and raft-kv-agent."""
    return sorted(prepared(f"{version}-debs").glob("raft-kv*.deb"))
