"""Finds the tests whose text is new in git's recent history. A test that has only moved, within its file or to another one, is not new."""

import ast
import fnmatch
import functools
import subprocess


class NoHistory(Exception):
    pass


def git(folder, *arguments):
    return subprocess.run(["git", "-C", folder, *arguments], capture_output=True, encoding="utf-8", check=True).stdout


def revisions(folder, n_commits):
    """Returns the last commits and the one before them, newest first. Raises NoHistory if git cannot tell them."""
    try:
        if not git(folder, "ls-files"):
            raise NoHistory("git does not track the tests")
        found = git(folder, "rev-list", "--first-parent", f"--max-count={n_commits + 1}", "HEAD").split()
        if len(found) <= n_commits and git(folder, "rev-parse", "--is-shallow-repository") == "true\n":
            raise NoHistory(f"this clone is too shallow; run: git fetch --deepen={n_commits}")
        return found
    except FileNotFoundError as error:
        raise NoHistory("there is no git here") from error
    except subprocess.CalledProcessError as error:
        raise NoHistory(error.stderr.partition("\n")[0]) from error


def tests_in(source, path="<unknown>"):
    """Returns the text of each test function, with its decorators, under its name."""
    lines = source.split("\n")
    return {node.name: "\n".join(lines[min(part.lineno for part in (node, *node.decorator_list)) - 1:node.end_lineno])
            for node in ast.parse(source, path).body if isinstance(node, ast.FunctionDef) and node.name.startswith("test_")}


@functools.cache
def texts_in_blob(folder, blob):
    try:
        return set(tests_in(git(folder, "cat-file", "blob", blob)).values())
    except SyntaxError:  # A later commit has repaired this version of the file.
        return set()


def texts_at(folder, revision):
    rows = (line.split(maxsplit=3) for line in git(folder, "ls-tree", "-r", revision).splitlines())
    return set().union(*(texts_in_blob(folder, blob) for _, _, blob, path in rows if fnmatch.fnmatch(path, "*/test_*.py")))


def find(folder, history):
    """Returns FOLDER/FILE::FUNCTION of the tests below the folder whose text the oldest of these revisions lacks, newest first."""
    texts = [texts_at(folder, revision) for revision in history]
    ages = {}
    for file in sorted(folder.glob("*/test_*.py")):
        for name, text in tests_in(file.read_text(encoding="utf-8"), file).items():
            if text not in texts[-1]:
                ages[f"{file.relative_to(folder)}::{name}"] = next(age for age, known in enumerate(texts) if text not in known)
    return sorted(ages, key=ages.get)
