"""Asks the members about their state. In each function, `raftctl` is the command with its options for the cluster."""

from __future__ import annotations

import json
from collections.abc import Collection
from typing import Any

from .processes import run_to_its_end


def describe(raftctl: list[str], ids: Collection[int], *words: str) -> list[dict[str, Any]]:
    """Returns what a command of raftctl reports about these members."""
    result = run_to_its_end([*raftctl, *words, "--json"], capture_output=True)
    return [member for member in json.loads(result.stdout or "{}").get("members", []) if member["id"] in ids]


def common_position(raftctl: list[str], ids: Collection[int]) -> tuple[int, int] | None:
    """Returns the term and the applied index, if these members all reply with the same ones."""
    positions = [(member["term"], member["applied"]) for member in describe(raftctl, ids, "status") if "applied" in member]
    return positions[0] if len(positions) == len(ids) and len(set(positions)) == 1 else None


def have_joined(raftctl: list[str], ids: Collection[int]) -> bool:
    """Returns whether these members are voters, and have applied the same entries."""
    roles = {member["role"] for member in describe(raftctl, ids, "member", "list")}
    return roles == {"voter"} and common_position(raftctl, ids) is not None


def read_copies(raftctl: list[str], ids: Collection[int]) -> tuple[dict[int, str], dict[int, str]] | None:
    """Returns the members' committed logs and their dumps, or None if the members were not all at one position meanwhile."""
    before = common_position(raftctl, ids)
    if before is None:
        return None
    logs, dumps = (
        {k: run_to_its_end([*raftctl, *words, "--id", str(k)], capture_output=True, encoding="utf-8") for k in ids}
        for words in (["log", "--values", "--to", str(before[1])], ["dump", "--revisions"])
    )
    if any(result.returncode != 0 for result in [*logs.values(), *dumps.values()]) or common_position(raftctl, ids) != before:
        return None
    return {k: logs[k].stdout for k in ids}, {k: dumps[k].stdout for k in ids}
