"""Tests that the files of a newer release are not called corrupt, and that corrupt files are not blamed on a newer release."""

import ctypes
import pathlib
import struct

import pytest
import zmtp
from cluster import Skip, wait_for
from operating.membership_commands import CTL_FAILED, CTL_NEGATIVE, done

pytestmark = pytest.mark.cluster(n_members=1)

# No release will reach this version of a format, or this feature level.
FUTURE = 200
BACKUP_HEADER_SIZE, SEGMENT_HEADER_SIZE, SNAPSHOT_HEADER_SIZE = 64, 4096, 64


@pytest.fixture
def xxh3():
    function = zmtp.load_xxh3()
    if function is None:
        raise Skip("libxxhash cannot be loaded")
    return function


def seal_backup(xxh3, data):
    struct.pack_into("<Q", data, 32, xxh3(bytes(data[BACKUP_HEADER_SIZE:])))
    struct.pack_into("<Q", data, 56, xxh3(bytes(data[:56])))


def seal_segment(xxh3, data):
    struct.pack_into("<Q", data, 16, 0)
    struct.pack_into("<Q", data, 16, xxh3(bytes(data[:SEGMENT_HEADER_SIZE])))


def seal_snapshot(xxh3, data):
    seeded = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
    seeded.restype, seeded.argtypes = ctypes.c_uint64, [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64]
    rest = bytes(data[SNAPSHOT_HEADER_SIZE:struct.unpack_from("<I", data, 12)[0]])
    struct.pack_into("<Q", data, 16, 0)
    struct.pack_into("<Q", data, 16, seeded(rest, len(rest), xxh3(bytes(data[:SNAPSHOT_HEADER_SIZE]))))


def says_newer(result):
    said = (result.stdout + result.stderr).decode()
    return "newer" in said and "nstall" in said and "corrupt" not in said and "DAMAGED" not in said


def says_corrupt(result):
    said = (result.stdout + result.stderr).decode()
    return "corrupt" in said and "newer" not in said


@pytest.mark.parametrize("version_offset", [4, BACKUP_HEADER_SIZE + 4], ids=["header", "store"])
def test_a_backup_of_a_newer_release(cluster, xxh3, version_offset):
    """Only a backup whose checksums are right can be of a newer release."""
    done(cluster.raftctl("put", "key", "value"))
    file, empty = pathlib.Path(cluster.dir, "backup"), pathlib.Path(cluster.dir, "empty")
    empty.mkdir()
    done(cluster.raftctl("backup", file))
    commands = [["check", file], ["dump", file], ["export", "--backup", file, ""], ["history", "--backup", file, "key"],
                ["--id", 1, "restore", "--data", empty, file]]
    data = bytearray(file.read_bytes())
    data[version_offset] = FUTURE
    file.write_bytes(data)
    for command in commands:
        result = cluster.raftctl(*command)
        assert result.returncode == (CTL_NEGATIVE if command[0] == "check" else CTL_FAILED) and says_corrupt(result), result
    seal_backup(xxh3, data)
    file.write_bytes(data)
    for command in commands:
        result = cluster.raftctl(*command)
        assert result.returncode == CTL_FAILED and says_newer(result), result
    assert not list(empty.iterdir())


@pytest.mark.parametrize("offset, check_status", [(8, CTL_FAILED), (120, 0)], ids=["format", "level"])
def test_a_data_directory_of_a_newer_release(cluster, xxh3, offset, check_status):
    """check must not advise emptying it. If only the feature level is newer, it can still verify every byte."""
    done(cluster.raftctl("put", "key", "value"))
    cluster.members[1].stop()
    directory = pathlib.Path(cluster.data(1))
    segment = min(directory.glob("segment-*"))
    data = bytearray(segment.read_bytes())
    data[SEGMENT_HEADER_SIZE:] = bytes(len(data) - SEGMENT_HEADER_SIZE)  # The records would not follow a changed header.
    data[8] = 3  # The header has a feature level from this version on.
    data[offset] = FUTURE
    segment.write_bytes(data)
    result = cluster.raftctl("check", "--data", directory)
    assert result.returncode == CTL_NEGATIVE and says_corrupt(result), result
    seal_segment(xxh3, data)
    segment.write_bytes(data)
    for command, status in (["check"], check_status), (["log"], CTL_FAILED), (["recover", "--yes"], CTL_FAILED):
        result = cluster.raftctl(*command, "--data", directory)
        assert result.returncode == status and says_newer(result), result


def test_a_snapshot_of_a_newer_release(cluster, xxh3):
    """history reads the snapshot of a running member, which may have been upgraded before raftctl."""
    def compacted():
        done(cluster.raftctl("put", "key", "value"))
        cluster.raftctl("snapshot", "--id", 1)
        return cluster.member_status()[1]["first"] > 1

    wait_for(compacted, "the log to be compacted")
    for snapshot in pathlib.Path(cluster.data(1)).glob("snapshot-" + "?" * 16):
        data = bytearray(snapshot.read_bytes())
        data[8] = FUTURE
        seal_snapshot(xxh3, data)
        snapshot.write_bytes(data)
    result = cluster.raftctl("history", "key")
    assert result.returncode == CTL_FAILED and says_newer(result), result
    cluster.members[1].stop()
    result = cluster.raftctl("check", "--data", cluster.data(1))
    assert result.returncode == CTL_FAILED and says_newer(result), result
