"""Tests which files tests/checks/lint gives to clang-tidy and to its static analyzer, in a small repository."""

import os
import shutil

import pytest
from booted.package_builds import needs, run
from prerequisites import ROOT

# Only the static analyzer finds the first bug, and a quick check finds the second.
NULL_DEREFERENCE = '#include "kv/used.h"\nint f(void) { int *p = 0; return *p; }\n'
SIZE_OF_A_CONSTANT = "unsigned long f(void) { return sizeof(42); }\n"


class Repository:
    """Has one C file, which is part of the last release."""

    def __init__(self, folder, code):
        self.top, self.cache = folder / "tree", folder / "cache"
        self.write("kv/file.c", code)
        self.write("kv/used.h", "")
        self.write("kv/other.h", "")
        self.write("tests/older-files.txt", "tests/checks/lint\ntests/tools/side-by-side\n")
        self.write("tests/eslint/run", "#!/bin/sh\n").chmod(0o755)
        for name in (".clang-tidy", "tests/checks/lint", "tests/tools/side-by-side"):
            shutil.copy(ROOT / name, self.write(name, ""))
        git = ["git", "-C", self.top, "-c", "user.name=test", "-c", "user.email=test@raft-kv.invalid"]
        for words in (["init"], ["add", "."], ["commit", "--message=release"]):
            run(*git, *words)
        commit = run(*git, "rev-parse", "HEAD").stdout.strip()
        self.write("common/config/releases.def", f'RELEASE("0.1.0", 1, "{commit}")\nRELEASE("0.2.0", 1, "")\n')

    def write(self, name, text):
        path = self.top / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="ascii")
        return path

    def lint(self, *options, status):
        result = run(self.top / "tests/checks/lint", *options, "-I.", env=os.environ | {"RAFT_E2E_CACHE": str(self.cache)}, check=False)
        assert result.returncode == status, result
        return result.stdout


@pytest.fixture(autouse=True)
def tools():
    needs("git", "clang-22", "clang-tidy-22", "shellcheck")


@pytest.mark.parametrize("changed", ["kv/file.c", "kv/used.h", ".clang-tidy"])
def test_the_analyzer_checks_what_has_changed(tmp_path, changed):
    """The analyzer checks a file once it, a header that it includes, or the list of checks differs from the last release. In CI, a
    changed header does not count."""
    repository = Repository(tmp_path, NULL_DEREFERENCE)
    repository.write("kv/other.h", "\n")
    repository.lint(status=0)
    repository.write(changed, (repository.top / changed).read_text(encoding="ascii") + "\n")
    repository.lint("--ci", status=int(changed != "kv/used.h"))
    assert "NullDereference" in repository.lint(status=1)


def test_only_a_passed_run_is_remembered(tmp_path):
    """An unchanged file gets the quick checks, and fails every time. A file that has passed is checked again when its header changes."""
    repository = Repository(tmp_path, SIZE_OF_A_CONSTANT)
    for _ in range(2):
        assert "bugprone-sizeof-expression" in repository.lint(status=1)
    repository.write("kv/file.c", '#include "kv/used.h"\nint f(void) { return 1 / DIVISOR; }\n')
    repository.write("kv/used.h", "#define DIVISOR 1\n")
    assert "; 0 have passed before" in repository.lint(status=0)
    assert "; 1 have passed before" in repository.lint(status=0)
    repository.write("kv/used.h", "#define DIVISOR 0\n")
    repository.lint(status=1)
