"""Tests that members on copy-on-write file systems can stop and start while the disk is full."""

import contextlib
import os
import re
import shutil
import subprocess

import pytest
from cluster import Cluster, Skip, wait_for, words_ok

RAFT = {"segment_size": "4MiB"}
FULL = "the disk is full"


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, check=False)


@contextlib.contextmanager
def small_disk(cluster, k, kind, megabytes, *options):
    """Mounts a file system image and puts member k's data directory on it. Yields the mount point."""
    image, root = f"{cluster.dir}/{k}.img", f"{cluster.dir}/{k}.disk"
    if os.geteuid() != 0 or shutil.which(f"mkfs.{kind}") is None:
        raise Skip(f"a small disk needs root, and mkfs.{kind}")
    with open(image, "wb") as file:
        file.truncate(megabytes << 20)
    made = run(f"mkfs.{kind}", "-q", *options, image)
    assert made.returncode == 0, made.stderr
    os.mkdir(root)
    mounted = run("mount", "-o", "loop", image, root)
    if mounted.returncode != 0:
        raise Skip(f"{kind} cannot be mounted here: {mounted.stderr.strip()}")
    try:
        os.mkdir(f"{root}/data")
        os.rmdir(cluster.data(k))
        os.symlink(f"{root}/data", cluster.data(k))
        yield root
    finally:
        run("umount", "--lazy", root)


def fill(root):
    """Fills the file system until not even a page is free."""
    with open(f"{root}/filling", "ab", buffering=0) as file:
        for size in (1 << 20, 4096):
            refused = 0
            while refused < 10:
                try:
                    file.write(os.urandom(size))
                except OSError:
                    refused += 1
                    os.sync()


def reserve(cluster, k):
    """Returns member k's reserve files, which it deletes when the disk is full. Omits files that share blocks with a copy."""
    files = [f"{cluster.data(k)}/{name}" for name in os.listdir(cluster.data(k)) if re.fullmatch(r"reserve-\d", name)]
    return [file for file in files if "shared" not in run("filefrag", "-v", file).stdout]


def copy(root):
    """Makes a copy of the data directory that shares blocks with the original."""
    if run("stat", "-f", "-c", "%T", root).stdout == "btrfs\n":
        copied = run("btrfs", "subvolume", "snapshot", root, f"{root}/copy")
    else:
        copied = run("cp", "-a", "--reflink=always", f"{root}/data", f"{root}/copy")
    assert copied.returncode == 0, copied.stderr


def write_keys(client):
    for number in range(50):
        words_ok(client.ask("put", b"k%d" % number, os.urandom(1000)))


def live_through_a_full_disk(cluster, k, root, share):
    member = cluster.members[k]

    def fill_and_write():
        """Returns whether the member has noticed the full disk. btrfs frees space in the background, so one round may not be enough."""
        # The test must not take the space that the member frees by deleting a reserve file, because the member may then stop.
        member.pause()
        reserve_is_intact = len(reserve(cluster, k)) == 4
        if reserve_is_intact:
            fill(root)
        member.resume()
        write_keys(client)
        return FULL in member.log_since_start()

    with cluster.connect() as client:
        write_keys(client)
        wait_for(lambda: len(reserve(cluster, k)) == 4, "the reserve")
        member.stop()
        if share:
            copy(root)
        else:  # Delete the reserve files, to simulate a data directory from an earlier release, which created none.
            for file in reserve(cluster, k):
                os.unlink(file)
        assert reserve(cluster, k) == []
        member.start()
        wait_for(lambda: len(reserve(cluster, k)) == 4, "another reserve")
        cluster.wait_agreement()
        if share:
            wait_for(fill_and_write, "the member to notice that the disk is full")
        else:
            fill_and_write()
        for _ in range(3):
            member.stop()
            member.start()
            words_ok(client.ask("put", b"k", b"v"))
        assert "cannot start yet" not in member.log_since_start()
        os.unlink(f"{root}/filling")
        wait_for(lambda: len(reserve(cluster, k)) == 4, "the reserve to be there again")
        words_ok(client.ask("put", b"k", b"w"))
        cluster.wait_agreement()


def try_disk(env, share, *disk):
    cluster = Cluster(env, n_members=3, raft=RAFT)
    try:
        with small_disk(cluster, 1, *disk) as root:
            with cluster:
                live_through_a_full_disk(cluster, 1, root, share)
    finally:
        cluster.remove()


@pytest.mark.faults
def test_btrfs(env):
    """A member on btrfs stops and starts on a full disk, and resumes when space is freed."""
    try_disk(env, False, "btrfs", 400)


@pytest.mark.elections
def test_btrfs_with_shared_blocks(env):
    """A member survives a full btrfs disk after a file system snapshot, when even overwriting needs free space."""
    try_disk(env, True, "btrfs", 400)


@pytest.mark.elections
def test_small_btrfs(env):
    """A member survives a full btrfs disk that mixes data and metadata, where even renames need free space."""
    try_disk(env, True, "btrfs", 200, "-M")


@pytest.mark.elections
def test_xfs_with_shared_blocks(env):
    """A member survives a full XFS disk after `cp --reflink` has copied its data directory."""
    try_disk(env, True, "xfs", 400, "-m", "reflink=1")
