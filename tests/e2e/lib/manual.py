"""Reads the Markdown manual, for tests that run its procedures word for word or compare it with the programs."""

import pathlib
import re
import textwrap

ROOT = pathlib.Path(__file__).resolve().parents[3]
PAGES = {path.stem: path for path in [ROOT / "README.md", *sorted(ROOT.glob("docs/*/*.md"))]}
FENCED = re.compile(r"^ *```(.*)\n((?:.*\n)*?) *```$", re.M)


def page(name):
    """Returns the text of NAME.md in a folder of docs/, or of README.md for "README"."""
    return PAGES[name].read_text(encoding="utf-8")


def section(name, heading):
    """Returns the text under a heading of a page, including its subsections."""
    text = page(name)
    prose = FENCED.sub(lambda code: " " * len(code[0]), text)  # A comment in a code block is no heading.
    start = re.search(rf"^(#+) {re.escape(heading)}\n", prose, re.M)
    assert start, f"the page {name} has no heading {heading!r}"
    end = re.compile(rf"^#{{1,{len(start[1])}}} ", re.M).search(prose, start.end())
    return text[start.end():end.start() if end else None]


def blocks(text):
    """Returns the contents of the code blocks in the text, without the blocks of output, which shown_output.py reads."""
    return [textwrap.dedent(code).rstrip("\n") for language, code in FENCED.findall(text) if not language.startswith("text")]


def block(name, heading, word):
    """Returns the first code block of a section that contains the word."""
    return next(text for text in blocks(section(name, heading)) if word in text)


def commands(name, heading):
    """Returns the lines of all code blocks in a section."""
    return [line for code in blocks(section(name, heading)) for line in code.splitlines()]


def without_wait(lines):
    """Spares a test the minute for which `restore` and `recover` wait, as the manual allows if no client uses locks."""
    return [re.sub(r"\b(raftctl (?:--id \d )?(?:restore|recover))\b", r"\1 --no-wait", line) for line in lines]


def agreeing(lines):
    """Returns a script of the lines, in which the questions of `restore`, `recover` and `rejoin` get the answer yes, and nothing waits."""
    return "\n".join(re.sub(r"^(?=raftctl (restore|recover|rejoin)\b)", "echo y | ", line) for line in without_wait(lines))


def rows(text):
    """Returns the cells of each row of the tables in the text, without the header rows."""
    tables = re.findall(r"^\| --- .*\n((?:\|.*\n)+)", text, re.M)
    return [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for table in tables for line in table.splitlines()]


def entries(text):
    """Returns (term, description) for each entry of a reference.

    An entry is a heading or a table row that begins with a code span. Each code span in the heading or the first cell is a term."""
    found = re.findall(r"^#+ (`.*)\n((?:(?!#+ ).*\n)*)", text, re.M) + [(first, " ".join(rest)) for first, *rest in rows(text)]
    return [(term, description) for head, description in found if head.startswith("`") for term in re.findall(r"`([^`]+)`", head)]


def terms(text):
    """Returns the terms of the entries in the text."""
    return [term for term, _ in entries(text)]
