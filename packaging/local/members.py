"""Asks the members about their state. In each function, `raftctl` is the command with its options for the cluster."""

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
