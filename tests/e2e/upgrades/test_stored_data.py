"""Tests that the data directories and backups of earlier versions (tests/data) still open with the same contents."""

import json
import pathlib
import tarfile

import pytest
from cluster import Cluster, wait_for

STORED = sorted(path.parent for path in (pathlib.Path(__file__).resolve().parents[2] / "data").glob("*/state.json"))


class Stored(Cluster):
    """A single-member cluster that is started only after the test has put old data in place."""

    def start(self):
        pass

    def begin(self):
        self.members[1].start()
        self.bridge.start()
        self.wait_leader()


def lasting(dump):
    """Returns the lines of a dump, without the short-lived keys that have expired since the data were written."""
    return [line for line in dump.splitlines() if b"/soon " not in line]


def expect_state(cluster, folder):
    """Checks that keys, values and TTLs match the saved dump.
    If no key has expired, also compares the state hash, which covers sessions."""
    cluster.begin()
    wait_for(lambda: b"/soon " not in cluster.dump(1), 20, "keys to be removed whose deadline passed long ago")
    written = (folder / "dump").read_bytes()
    assert lasting(cluster.dump(1)) == lasting(written)
    state = json.loads((folder / "state.json").read_text(encoding="ascii"))
    if lasting(written) == written.splitlines():
        assert cluster.member_status()[1]["state_hash"] == state["state_hash"]
    with cluster.connect() as client:
        assert client.ask("get", b"before/02")[2] == b"compared"
        assert int(client.ask("put", b"new", b"1")[1]) > state["applied"]


@pytest.mark.quick
def test_directories_of_all_versions_open(env):
    """Each version's data directory opens. It comes from a killed member, and has a snapshot and later log entries."""
    assert len(STORED) >= 3, f"{STORED}"
    for folder in STORED:
        with Stored(env, n_members=1, name="stored") as cluster:
            with tarfile.open(folder / "directory.tar.xz") as archive:
                archive.extractall(cluster.data(1), filter="data")
            checked = cluster.raftctl("check", "--data", cluster.data(1))
            assert checked.returncode == 0, f"{folder.name}: {checked}"
            expect_state(cluster, folder)


@pytest.mark.quick
def test_backups_of_all_versions_are_restored(env):
    """Each version's backup can be restored into an empty directory, and starts a new cluster."""
    for folder in STORED:
        with Stored(env, n_members=1, name="stored") as cluster:
            restored = cluster.raftctl("restore", "--id", 1, "--data", cluster.data(1), folder / "backup")
            assert restored.returncode == 0, f"{folder.name}: {restored}"
            expect_state(cluster, folder)
