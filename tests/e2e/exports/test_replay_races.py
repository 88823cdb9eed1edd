"""Tests `history` and `export --at` while the member compacts the log that they replay."""

import fcntl
import json
import os
import pathlib
import shutil
import signal
import subprocess

import pytest
from cluster import GENEROUS_TIMEOUT_MS, Cluster, wait_for, words_ok
from deadline import DEADLINE_S
from operating.exports import FAILED, NEGATIVE, ctl, put, snapshot, start


def compact(cluster):
    """Makes member 1 drop all of its present log."""
    older = snapshot(cluster)
    snapshot(cluster)
    wait_for(lambda: cluster.member_status()[1]["first"] > older, "the log to be compacted")


class SlowReplay:
    """Runs raftctl with a copy of member 1's snapshots, and holds it at the moment when it opens the oldest one.

    A file lease makes that open() wait, so the test decides what the member does between raftctl's look at the log and its replay."""

    def __init__(self, cluster):
        self.cluster, self.lease = cluster, None
        self.folder = pathlib.Path(cluster.data(1).replace("/data", "/copy"))
        self.folder.mkdir(parents=True, exist_ok=True)
        self.config = pathlib.Path(cluster.dir, "copy.conf")
        self.config.write_text(pathlib.Path(cluster.config).read_text().replace("/data\n", "/copy\n"))

    def copy_snapshots(self, holds):
        """Replaces the copies, and lets go of a raftctl that waits for one of the old copies."""
        earlier, self.lease = self.lease, None
        for old in list(self.folder.iterdir()):
            old.unlink()
        first = self.cluster.member_status()[1]["first"]
        snapshots = [path for path in pathlib.Path(self.cluster.data(1)).glob("snapshot-" + "?" * 16) if int(path.name[-16:], 16) >= first - 1]
        copies = sorted(shutil.copy(path, self.folder) for path in snapshots)
        if holds:
            self.lease = os.open(copies[0], os.O_RDWR)
            fcntl.fcntl(self.lease, fcntl.F_SETSIG, signal.SIGURG)  # The default signal would end this process.
            fcntl.fcntl(self.lease, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        if earlier is not None:
            os.close(earlier)

    def run(self, words, n_compactions, truncates=False):
        """Compacts the log during each of raftctl's first attempts. With `truncates`, the snapshot that it reads is destroyed, too."""
        self.copy_snapshots(holds=True)
        command = self.cluster.raftctl_command("--timeout", GENEROUS_TIMEOUT_MS, *words, config=self.config)
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            try:
                for left in reversed(range(n_compactions)):
                    wait_for(lambda: process.poll() is not None or fcntl.fcntl(self.lease, fcntl.F_GETLEASE) != fcntl.F_WRLCK, "raftctl")
                    if process.poll() is not None:
                        break
                    compact(self.cluster)
                    if truncates:
                        os.ftruncate(self.lease, 0)
                    self.copy_snapshots(holds=left > 0)
                output = process.communicate(timeout=DEADLINE_S)
            finally:
                process.kill()
                self.copy_snapshots(holds=False)
        return subprocess.CompletedProcess(words, process.returncode, *output)


@pytest.mark.parametrize("truncates", [False, True])
def test_a_replay_starts_again_after_a_compaction(env, truncates):
    """`history` and `export --at` move to a newer snapshot if they lose their log or their snapshot, and give up if that keeps happening."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        put(cluster, "q/setting", "1")
        compact(cluster)
        replay = SlowReplay(cluster)
        result = replay.run(["history", "--json", "filler"], 2, truncates)
        assert result.returncode == 0 and not result.stderr, result
        assert json.loads(result.stdout) == json.loads(ctl(cluster, "history", "--json", "filler").stdout)

        result = replay.run(["export", "--at", put(cluster, "q/setting", "2"), "q/"], 1, truncates)
        assert result.returncode == NEGATIVE and b"reaches back only to revision" in result.stderr and b"put" not in result.stdout, result

        result = replay.run(["history", "filler"], 100, truncates)
        assert result.returncode == FAILED and b"faster than this host replays it" in result.stderr and not result.stdout, result


def test_history_prints_no_change_twice(env):
    """`history` cannot start again after it has printed changes, so it reports that its output is incomplete."""
    with Cluster(env, n_members=1) as cluster, start(cluster) as client:
        for _ in range(8):
            words_ok(client.ask("put", "large", "x" * 2**20))
        with subprocess.Popen(cluster.raftctl_command("history", "large"), stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as process:
            try:
                assert process.stdout.read(1)  # raftctl now waits for the pipe.
                compact(cluster)
                _, errors = process.communicate(timeout=DEADLINE_S)
            finally:
                process.kill()
        assert process.returncode == FAILED and b"in the meantime" in errors, errors
