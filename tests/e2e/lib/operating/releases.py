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
# This tree shares a cluster only with this release, so the tests build no other one. tests/data has the stored data of all releases.
PREVIOUS = RELEASED[-1]
# The tests build this tree under this version too, which stands for a later release.
LATER_VERSION = "99.0.0"


def level_of(version):
    """Returns the feature level of the last release that is not newer than this version."""
    return [row.level for row in RELEASES if numbers(row.version) <= numbers(version)][-1]


def release(version):
    """Returns the directory of that release's programs."""
    return str(prepared(version))


def release_debs(version):
    """Returns that release's packages raft-kv, raft-kv-http and raft-kv-agent."""
    return sorted(prepared(f"{version}-debs").glob("raft-kv*.deb"))
