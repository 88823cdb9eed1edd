"""Checks the members' logs and stores against each other, and against every reply that the clerks have received."""

from __future__ import annotations

import collections
import itertools
from typing import NamedTuple

from .clerks import SAMPLE, Request

words_of = SAMPLE["words_of"]


class Difference(Exception):
    """The cluster has broken a guarantee."""


class Version(NamedTuple):
    """The state of a key from a position in the log on. A key that does not exist has the revision 0 and no value."""

    position: int
    revision: int
    value: str | None


def compare(what: str, copies: dict[int, str]) -> str:
    """Returns the text that all members have."""
    (first, text), *others = copies.items()
    for member, other in others:
        for ours, theirs in itertools.zip_longest(text.split("\n"), other.split("\n")):
            if ours != theirs:
                raise Difference(f"the {what} differ:\n  member {first}: {ours or '(the end)'}\n  member {member}: {theirs or '(the end)'}")
    return text


def replay(log: str) -> tuple[dict[int, list[str]], dict[str, list[Version]]]:
    """Executes the output of `raftctl log --values`. Returns the writes that took effect by their index, and the versions of each key."""
    writes = {}
    versions: dict[str, list[Version]] = collections.defaultdict(lambda: [Version(0, 0, None)])
    sequences: dict[int, int] = {}
    for line in log.splitlines():
        index, _term, _time, sender, *write = words_of(line)
        if sender == "-":
            continue
        session, sequence = map(int, sender.split(":"))
        if sequence != sequences.get(session, 0) + 1:
            continue  # The store ignores a second copy of a request, and a request that has overtaken another one.
        sequences[session] = sequence
        if write[0] == "nothing":
            continue  # A bridge sends this no-op under the sequence number of a write that has timed out.
        revision = versions[write[1]][-1].revision
        if (write[0] == "cas" and int(write[2]) != revision) or (write[0] == "delete" and revision == 0):
            continue
        writes[int(index)] = write
        versions[write[1]].append(Version(int(index), 0, None) if write[0] == "delete" else Version(int(index), int(index), write[-1]))
    return writes, versions


def check_writes(requests: list[Request], writes: dict[int, list[str]]) -> int:
    """Each acknowledged write must be in the log at its revision. Any other write there needs a request of its own whose outcome was unknown.
    Returns the number of such writes."""
    unexplained = dict(writes)
    for request in requests:
        if request.is_acknowledged_write and unexplained.pop(int(request.reply[1]), None) != words_of(request.line):
            raise Difference(f"an acknowledged change is lost:\n{request}")
    in_doubt = [words_of(request.line) for request in requests if request.reply[:2] == ["ERR", "unknown"]]
    for index, write in unexplained.items():
        if write not in in_doubt:
            raise Difference(f"entry {index} of the log is a change that was rejected, executed twice or never sent: {' '.join(write)}")
        in_doubt.remove(write)
    return len(unexplained)


def check_read(request: Request, versions: list[Version]) -> None:
    """A read must return a version of its key that no acknowledged write had replaced when the read was sent."""
    seen = (int(request.reply[1]), request.reply[2]) if request.reply[0] == "VALUE" else (0, None)
    oldest = max(k for k, version in enumerate(versions) if version.position <= request.floor)
    if seen not in [(version.revision, version.value) for version in versions[oldest:]]:
        raise Difference(f"a read has returned a stale or wrong value:\n{request}")


def audit(requests: list[Request], logs: dict[int, str], dumps: dict[int, str]) -> int:
    """Raises Difference if anything differs. Returns how many writes took effect although their outcome was unknown to the clerk."""
    writes, versions = replay(compare("logs", logs))
    executed_in_doubt = check_writes(requests, writes)
    stored = {key: (int(revision), value) for revision, _put, key, value in map(words_of, compare("registers", dumps).splitlines())}
    for key in sorted({*stored, *versions}):
        _, revision, value = versions[key][-1]
        if stored.get(key, (0, None)) != (revision, value):
            raise Difference(f"the register has {stored.get(key)} as the revision and value of {key}, but its last change left {(revision, value)}")
    for request in requests:
        verb, key, *_ = words_of(request.line)
        if verb == "get" and request.reply[0] != "ERR":
            check_read(request, versions[key])
    return executed_in_doubt
