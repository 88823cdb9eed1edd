"""Tests members whose data directory or log file is deleted while they run."""

import contextlib
import pathlib

import pytest
from cluster import Cluster, wait_for, words_error, words_ok, words_value
from environment import SLOW_ELECTIONS
from injection.timeouts import ask_until_served
from load import Load, Worker
from operating.membership_commands import done

ADVICE = "save the data with 'raftctl --id {} backup FILE'"
SMALL_LOG = {"snapshot_log_size": "64KiB", "segment_size": "4MiB"}


class Writer(Worker):
    def round(self, client):
        self.requests += client.ask("put", f"key-{self.requests % 100}", "x" * 20000)[0] == b"OK"


def wait_noticed(cluster, k):
    wait_for(lambda: ADVICE.format(k) in cluster.members[k].log_since_start(), f"member {k} to notice the deletion")


def test_all_directories_deleted(env):
    """When all data directories are deleted, writes are rejected, health fails, and a backup still saves every key."""
    with Cluster(env, n_members=3, bridge={"request_timeout_ms": 1000}) as cluster:
        cluster.wait_voters([1, 2, 3])
        with cluster.connect() as connection:
            words_ok(ask_until_served(connection, "put", "kept", "1"))
            cluster.wait_agreement()
            for k in cluster.ids:
                cluster.delete_data_while_running(k)
            for k in cluster.ids:
                wait_noticed(cluster, k)
            assert connection.ask("put", "lost", "2")[0] == b"ERR"
        health = cluster.raftctl("health")
        assert health.returncode == 1 and health.stdout.count(b"data_deleted") == 3, health
        for k in cluster.ids:
            done(cluster.raftctl("--id", k, "backup", f"{cluster.dir}/backup-{k}"))
            assert cluster.raftctl("dump", f"{cluster.dir}/backup-{k}").stdout == b"put kept 1\n"


def test_idle_single_member_notices(env):
    """A single member notices the deletion without any request, still serves reads, and does not blame free space."""
    with Cluster(env, n_members=1, bridge={"request_timeout_ms": 500}) as cluster, cluster.connect() as connection:
        words_ok(ask_until_served(connection, "put", "kept", "1"))
        cluster.delete_data_while_running(1)
        wait_noticed(cluster, 1)
        assert "its data was deleted" in words_error(ask_until_served(connection, "put", "lost", "2"), "disk_full")
        assert words_value(ask_until_served(connection, "get", "kept"))[1] == b"1"
        assert cluster.raftctl("snapshot", "--id", 1).returncode != 0
        assert "no space" not in cluster.members[1].log_since_start()


@pytest.mark.elections
def test_log_file_of_the_leader_deleted_under_load(env):
    """A leader whose log files are deleted under load stays up and transfers the leadership. After a restart it does not trust its shorter log."""
    with Cluster(env, n_members=3, raft=SMALL_LOG | SLOW_ELECTIONS) as cluster:
        before = cluster.wait_voters([1, 2, 3])
        leader = cluster.wait_leader()
        with Load(Writer, 2, cluster.socket, None) as load:
            load.wait_progress(300)
            for file in [*pathlib.Path(cluster.data(leader)).glob("segment-*"), *pathlib.Path(cluster.data(leader)).glob("spare-*")]:
                file.unlink(missing_ok=True)
            wait_noticed(cluster, leader)
            cluster.wait_leader(other_than=leader)
            load.wait_progress()
        cluster.members[leader].stop()
        cluster.members[leader].start()
        wait_for(lambda: (cluster.voters() or before).get(leader, before[leader]) != before[leader], "the member to rejoin as new")
        cluster.wait_agreement()


def test_newest_log_file_deleted(env):
    """A member whose newest log file was deleted does not start again as if its shorter log were complete."""
    with Cluster(env, n_members=1, raft={"segment_size": "4MiB"}) as cluster:
        with cluster.connect() as connection:
            for k in range(6):
                words_ok(connection.ask("put", f"key-{k}", "x" * 1000000))
        segments = sorted(pathlib.Path(cluster.data(1)).glob("segment-*"))
        assert len(segments) > 1
        segments[-1].unlink()
        wait_noticed(cluster, 1)
        cluster.members[1].stop()
        check = cluster.raftctl("check", "--data", cluster.data(1))
        assert check.returncode == 1 and f"DAMAGED {segments[-1].name}".encode() in check.stdout, check


def test_files_without_data_deleted(env):
    """A member whose marker of the newest log file and preallocated files are deleted creates them again, and keeps serving."""
    with Cluster(env, n_members=1, raft={"segment_size": "4MiB"}) as cluster, cluster.connect() as connection:
        data = pathlib.Path(cluster.data(1))

        def delete(pattern):
            def deleted():
                with contextlib.suppress(FileNotFoundError):  # The member may just have renamed the file.
                    return [path.unlink() for path in list(data.glob(pattern))]

            wait_for(deleted, pattern)

        for pattern in ("newest-*", "spare-?"):
            delete(pattern)
            for _ in range(5):
                words_ok(connection.ask("put", "key", "x" * 1000000))
        delete("newest-*")
        (marker,) = wait_for(lambda: list(data.glob("newest-*")), "an idle member to create the marker")
        assert marker.name[-16:] == max(data.glob("segment-*")).name[-16:]


@pytest.mark.cluster(n_members=1, raft={"segment_size": "4MiB"})
@pytest.mark.parametrize("incarnation, segment", [(None, 1), (f"{7:016x}", 9)], ids=["behind", "of-an-earlier-log"])
def test_an_outdated_marker_is_updated(cluster, client, incarnation, segment):
    """A directory can come from a release that did not maintain the marker of the newest segment. An outdated marker is not taken for a loss."""
    member, data = cluster.members[1], pathlib.Path(cluster.data(1))
    for _ in range(5):
        words_ok(client.ask("put", "key", "x" * 1000000))
    member.stop()
    (marker,) = data.glob("newest-*")
    assert int(marker.name[-16:], 16) > 1
    marker.rename(data / f"newest-{incarnation or marker.name.split('-')[1]}-{segment:016x}")
    member.start()
    assert words_value(client.ask("get", "key"))[1] == b"x" * 1000000
    member.stop()
    assert [file.name[-16:] for file in data.glob("newest-*")] == [max(data.glob("segment-*")).name[-16:]]
