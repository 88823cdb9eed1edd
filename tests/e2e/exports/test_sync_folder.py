"""Tests that export, import and edit leave out the records of raftctl sync, which are plain keys without a lease."""

import json
import os

import pytest
from operating.exports import USAGE, b64, ctl, load, put, start, state

pytestmark = pytest.mark.cluster(n_members=1)

FOLDER = ".raft-http/sync/"
RECORD, ABSENT = FOLDER + "host", FOLDER + "absent"
RECORDS = {RECORD.encode(): b"record"}
NEIGHBOURS = [".raft-http/sync", ".raft-http/sync2/k", "app/.raft-http/sync/k"]


@pytest.fixture(autouse=True)
def record(cluster):
    start(cluster).close()
    put(cluster, RECORD, "record")


def test_exports_leave_out_the_sync_folder(cluster, tmp_path):
    """No export has the records, although it has keys with similar names."""
    revision = max(put(cluster, key, "v") for key in NEIGHBOURS)
    ctl(cluster, "backup", tmp_path / "backup")
    for source in [], ["--id", 1], ["--at", revision], ["--backup", tmp_path / "backup"]:
        assert [key["key"] for key in json.loads(ctl(cluster, "export", "--json", *source, "").stdout)["keys"]] == NEIGHBOURS
        assert b"record" not in ctl(cluster, "export", *source, FOLDER).stdout
    result = ctl(cluster, "dump", tmp_path / "backup")
    assert b"record" not in result.stdout and b"locks" not in result.stderr


def test_a_restore_keeps_the_sync_folder(cluster, tmp_path):
    """A backup has the records, and a restore brings them back."""
    ctl(cluster, "backup", tmp_path / "backup")
    assert b"record" in ctl(cluster, "dump", "--revisions", tmp_path / "backup").stdout
    cluster.members[1].stop()
    cluster.wipe(1)
    ctl(cluster, "restore", "--no-wait", "--data", cluster.data(1), tmp_path / "backup")
    cluster.members[1].start()
    cluster.wait_leader()
    assert state(cluster) == RECORDS


def test_imports_do_not_delete_the_sync_folder(cluster):
    """Not even --force deletes a record, and a dry run does not list it."""
    for prefix in "", FOLDER:
        for options in ["--dry-run"], [], ["--force"]:
            result = load(cluster, b"put k v", "--yes", "--delete", prefix, *options)
            assert RECORD.encode() not in result.stdout + result.stderr and state(cluster, FOLDER) == RECORDS


def test_imports_do_not_write_the_sync_folder(cluster, tmp_path):
    """In every format, the records of a file are skipped with a note, and its other keys are written."""
    keys = RECORD, ABSENT, ".raft-http/other"
    names = [key.removeprefix(".raft-http/") for key in keys]
    (tmp_path / "sync").mkdir()
    for name in names:
        (tmp_path / name).write_text("new")
    prefix = ["--prefix", ".raft-http/"]
    files = [("".join(f"put {key} new\n" for key in keys), ["-"]),
             (json.dumps({"keys": [{"key": key, "value": "new"} for key in keys]}), ["-"]),
             (json.dumps([{"key": key, "flags": 0, "value": b64(b"new")} for key in keys]), ["-"]),
             (json.dumps({"kvs": [{"key": b64(key.encode()), "value": b64(b"new")} for key in keys]}), ["-"]),
             ("".join(f"{name}=new\n" for name in names), ["--format", "env", *prefix, "-"]),
             (json.dumps(dict.fromkeys(names, "new")), ["--format", "json", *prefix, "-"]),
             ("", [*prefix, tmp_path])]
    for text, words in files:
        assert ctl(cluster, "import", "--dry-run", *words, data=text.encode()).stdout == b"+put .raft-http/other new\n"
        result = ctl(cluster, "import", "--force", *words, data=text.encode())
        assert b"records of 'raftctl sync'" in result.stderr and b"gateway" not in result.stderr
        assert state(cluster) == RECORDS | {b".raft-http/other": b"new"}
        ctl(cluster, "delete", ".raft-http/other")


def test_edit_leaves_out_the_sync_folder(cluster):
    """The editor does not show the records, removing all lines keeps them, and a line for one is an error."""
    def edit(editor, code=0):
        return ctl(cluster, "edit", "--yes", "", code=code, env=os.environ | {"EDITOR": editor, "TMPDIR": str(cluster.dir)})

    put(cluster, "k", "v")
    assert b"record" not in edit("cat").stdout
    edit("sed -i /^put/d")
    for key in RECORD, ABSENT:
        assert b"reserved for 'raftctl sync'" in edit(f"sed -i '1a put {key} new'", code=USAGE).stderr
    assert state(cluster) == RECORDS
