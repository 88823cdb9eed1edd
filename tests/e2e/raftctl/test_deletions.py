"""Deletions that may take more keys than were meant."""

import contextlib
import os
import subprocess

import pytest
from deadline import DEADLINE_S

pytestmark = pytest.mark.cluster(n_members=1)


def at_terminal(cluster, *words):
    """Returns the standard output, and what the terminal shows of standard error. There is no input, so a question would fail."""
    screen, terminal = os.openpty()
    command = cluster.raftctl_command(*words)
    result = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=terminal, timeout=DEADLINE_S, check=True)
    os.close(terminal)
    shown = b""
    with contextlib.suppress(OSError):  # The end of a terminal's output is an error.
        while chunk := os.read(screen, 4096):
            shown += chunk
    os.close(screen)
    return result.stdout.decode(), shown.decode()


def test_a_prefix_without_its_slash(cluster):
    """`delete -p` takes the keys that only begin like a folder with that folder only if --yes says so."""
    for key in "web/a", "website/a", "mail/a", "page1", "page2":
        assert cluster.raftctl("put", key, "x").returncode == 0
    result = cluster.raftctl("delete", "-p", "web")
    assert result.returncode != 0 and b"also matches 1 key outside the folder web/" in result.stderr
    assert [cluster.raftctl("delete", "-p", *words).stdout for words in (["mail"], ["page"], ["--yes", "web"])] == [b"1\n", b"2\n", b"2\n"]


def test_an_empty_import(cluster):
    """With --yes, the import of a failed pipe's output still succeeds, but warns if it has deleted keys."""
    assert cluster.raftctl("put", "web/a", "x").returncode == 0
    for has_deleted in True, False:
        output, shown = at_terminal(cluster, "import", "--yes", "--delete", "web/", "-")
        assert output.startswith("OK") and ("was empty, so the import has only deleted keys" in shown) == has_deleted, shown
