"""Compares the output that the manual shows with what the real programs print.

The manual shows output in a block whose fence is "```text NAME". The comparison is about the form, so these may differ: the width of spaces,
numbers, the unit of a size or a duration, and hexadecimal ids. In the manual, "…" stands for any text within a line, and a line with only
"…" stands for any number of lines.
"""

import contextlib
import os
import pathlib
import re
import textwrap

import manual
from cluster import wait_for

NAMED_BLOCK = re.compile(r"^ *```text (\S+)\n((?:.*\n)*?) *```$", re.M)
SETTLE_S = 120  # A warning about a slow machine stays in the output for 30 seconds.
OMISSION = "…"
HEX_ID = r"\b[0-9a-f]{8,}\b"
NUMBER = r"\d+(?:[.,]\d+)*"
SIZE = rf"{NUMBER} ?(?:[KMGT]iB|B|bytes?)\b"
DURATION = rf"{NUMBER} ?(?:[uµm]?s|min)\b"
VARIABLE_PARTS = (HEX_ID, SIZE, DURATION, NUMBER)
PART = re.compile("|".join([*VARIABLE_PARTS, "."]))


def shown(name):
    """Returns the output that the README or a page of docs/ shows under this name."""
    found = [text for page in manual.PAGES for each, text in NAMED_BLOCK.findall(manual.page(page)) if each == name]
    assert len(found) == 1, f"the manual has {len(found)} outputs with the name {name}"
    return textwrap.dedent(found[0])


def plain_lines(text):
    """Returns the lines that are not empty, with single spaces between their words."""
    return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


def pattern_of_part(part):
    if part == OMISSION:
        return ".*"
    if part.isdecimal() and re.fullmatch(HEX_ID, part):
        return f"(?:{HEX_ID}|{NUMBER})"  # A long run of digits can be an id or a number.
    return next((pattern for pattern in VARIABLE_PARTS if re.fullmatch(pattern, part)), re.escape(part))


def pattern_of_line(line):
    if line == OMISSION:
        return r"(?:.*\n)*?"
    return "".join(map(pattern_of_part, PART.findall(line))) + r"\n"


def has_form(example, real):
    """Returns True if the real output has the form of the example."""
    pattern = "".join(map(pattern_of_line, plain_lines(example)))
    return re.fullmatch(pattern, "".join(line + "\n" for line in plain_lines(real))) is not None


def is_shown(name, real):
    """Returns True if the real output has the form that the manual shows."""
    return has_form(shown(name), real)


def expect_shown(name, real):
    """Fails unless the real output has the form that the manual shows.

    If the variable RAFT_E2E_OUTPUTS names a folder, the output is saved there instead, so that one run yields all outputs for a page."""
    if folder := os.environ.get("RAFT_E2E_OUTPUTS"):
        pathlib.Path(folder, name).write_text(real, encoding="utf-8")
        return
    assert is_shown(name, real), f"the manual shows as {name}:\n{shown(name)}\nbut the real output is:\n{real}"


def wait_shown(name, get_output):
    """Waits until get_output() returns what the manual shows. A run that saves the outputs waits only briefly, because the manual may be outdated."""
    outputs = []

    def has_settled():
        outputs.append(get_output())
        return is_shown(name, outputs[-1])

    with contextlib.suppress(TimeoutError):
        wait_for(has_settled, name, timeout=10 if os.environ.get("RAFT_E2E_OUTPUTS") else SETTLE_S, interval=0.2)
    expect_shown(name, outputs[-1])
