"""Tests that raftctl import reads back what raftctl sync writes."""

import random

import pytest
from cluster import words_ok
from operating.exports import ctl, start, state

pytestmark = pytest.mark.cluster(n_members=1)

FILES = {"files": "current", "env": "current/env", "json": "current/config.json"}
TEXT_PIECES = [*"\\\\\"'`$#;= \t\n\nnrt0é😀\u0085\u2028\ufeff", "${A}", "$A", "//", "/*", "*/", ",}", "null", "1.10", "export B="]
MORE_PIECES = {"files": [b"\r", b"\0", b"\xff\xfe"], "env": [], "json": [b"\r", b"\x1b"]}
PATHS = [".hidden", ".git/config", "list/0", "list/2", "a b/é/\"*", "keys/0/key", "a/b", "a.b", "a/c/d"]


def sync(cluster, form, directory, code=0):
    return ctl(cluster, "sync", "--once", "--timeout", 30000, "--format", form, "old/", directory, code=code)


@pytest.mark.parametrize("form", FILES)
def test_synced_files_import_unchanged(cluster, tmp_path, form):
    """Seeded values full of quotes, escapes and comment signs come back with the same names and bytes."""
    rng = random.Random(1)
    pieces = [piece.encode() for piece in TEXT_PIECES] + MORE_PIECES[form]
    names = ["A", "export", "revision", *(f"K{k}" for k in range(50 if form == "files" else 400)), *([] if form == "env" else PATHS)]
    values = {name.encode(): b"".join(rng.choices(pieces, k=rng.randrange(20))) for name in names}
    with start(cluster) as client:
        words_ok(client.ask("txn", *(word for name, value in values.items() for word in (b"put", b"old/" + name, value))))
    sync(cluster, form, tmp_path / "out")
    assert ctl(cluster, "import", "--format", form, "--prefix", "new/", tmp_path / "out" / FILES[form]).stderr == b""
    assert state(cluster, "new/") == {b"new/" + name: value for name, value in values.items()}


@pytest.mark.parametrize("form, name, value", [("env", b"unfit", b"a\r\n"), ("env", b"un-fit", b"1"), ("json", b"unfit", b"\xff"),
                                               ("json", b"unfit\xff", b"1"), ("files", b"un//fit", b"1")])
def test_key_that_would_not_come_back(cluster, tmp_path, form, name, value):
    """A key that the format cannot carry is named, and no file is written."""
    with start(cluster) as client:
        words_ok(client.ask("txn", b"put", b"old/good", b"1", b"put", b"old/" + name, value))
    result = sync(cluster, form, tmp_path / "out", code=None)
    escaped = name.decode("ascii", "backslashreplace").encode()
    assert result.returncode != 0 and escaped in result.stderr and not (tmp_path / "out" / FILES[form]).exists()
