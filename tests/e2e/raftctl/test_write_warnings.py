"""The warnings of `put` and `delete` at a terminal, and of an import that has only deleted keys."""

import contextlib
import os
import subprocess

import pytest
from cluster import words_ok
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


@pytest.fixture
def locked(cluster, client, gateway):
    """The folder locks/ has a lock of each kind, and a plain key."""
    words_ok(client.ask("lease", "grant", "owner", "1h"))
    words_ok(client.ask("lease", "lock", "owner", "locks/leased", "x"))
    words_ok(client.ask("hold", "locks/held", "x"))
    assert gateway.put(f"locks/session?acquire={gateway.session()}", "x")
    words_ok(client.ask("put", "locks/plain", "x"))
    return cluster


@pytest.mark.parametrize("words", [("put", "KEY", "y"), ("delete", "KEY"), ("--socket", "SOCKET", "put", "-t", "1h", "KEY", "y")])
def test_a_broken_lock(locked, words):
    """The write succeeds with its usual output, and names the lock or the lease that it has ended."""
    for key, kind in ("locks/plain", None), ("locks/leased", "lock"), ("locks/session", "lock"), ("locks/held", "lock"), ("owner", "lease"):
        output, shown = at_terminal(locked, *({"KEY": key, "SOCKET": locked.socket}.get(word, word) for word in words))
        assert output.split()[0] == "OK" and len(output.split()) == 2
        assert f"warning: this has ended the {kind} {key}." in shown if kind else shown == "", shown


def test_no_warning(locked):
    """A put that keeps the lock gets no warning, and neither does a script."""
    assert at_terminal(locked, "put", "-l", "owner", "locks/leased", "y")[1] == ""
    assert at_terminal(locked, "put", "-t", "keep", "locks/leased", "z")[1] == ""
    result = locked.raftctl("delete", "locks/leased")
    assert (result.returncode, result.stderr) == (0, b"")


def test_a_deleted_prefix(locked):
    """`delete -p` counts the locks, and the keys that only begin like the folder that was meant."""
    for key in "locksmith/a", "web/a", "page1", "page2":
        assert locked.raftctl("put", key, "x").returncode == 0
    output, shown = at_terminal(locked, "delete", "-p", "locks")
    assert output == "5\n" and "ended the lock locks/held, and 2 more." in shown and "1 of the deleted keys were outside" in shown, shown
    assert b"delete locksmith/a" in locked.raftctl(*shown.partition("run: raftctl")[2].split()).stdout
    assert at_terminal(locked, "delete", "-p", "web") == ("1\n", "") and at_terminal(locked, "delete", "-p", "page") == ("2\n", "")


def test_an_empty_import(cluster):
    """With --yes, the import of a failed pipe's output still succeeds, but warns if it has deleted keys."""
    assert cluster.raftctl("put", "web/a", "x").returncode == 0
    for has_deleted in True, False:
        output, shown = at_terminal(cluster, "import", "--yes", "--delete", "web/", "-")
        assert output.startswith("OK") and ("was empty, so the import has only deleted keys" in shown) == has_deleted, shown
