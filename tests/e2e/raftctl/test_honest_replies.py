"""Tests that raftctl adds what a true reply leaves out, without changing the output that programs read."""

import pytest
from operating.exports import FAILED, ctl, load, put

pytestmark = pytest.mark.cluster(n_members=1)


@pytest.fixture(autouse=True)
def lease(cluster):
    cluster.wait("the feature level of leases", lambda: cluster.raftctl("lease", "grant", "web1", "150m").returncode == 0)


def test_ttl_of_a_leased_key(cluster):
    """ttl still prints the key's own TTL, and says on standard error when its lease ends."""
    put(cluster, "-l", "web1", "leased", "up")
    put(cluster, "plain", "up")
    for result in ctl(cluster, "ttl", "web1"), ctl(cluster, "ttl", "--socket", cluster.socket, "leased"):
        assert result.stdout == b"never\n" and b"its lease, which has 2h" in result.stderr
    assert ctl(cluster, "ttl", "plain").stderr == b""


@pytest.mark.parametrize("quota, size", [
    pytest.param("64KiB", 40000, id="application"),
    pytest.param(None, 600000, id="store", marks=pytest.mark.cluster(n_members=1, raft={"store_max": "1MiB"}))])
def test_renaming_at_the_quota(cluster, quota, size):
    """An import that would fit after its own deletions says that these need a step of their own."""
    if quota:
        ctl(cluster, "app", "add", "shop", "--quota", quota)
    load(cluster, b"put shop/old " + b"x" * size)
    renamed = b"put shop/new " + b"x" * size
    assert b"separate step" in load(cluster, renamed, "--delete", "shop/", code=FAILED).stderr
    assert b"separate step" not in load(cluster, renamed, code=FAILED).stderr
    ctl(cluster, "delete", "shop/old")
    load(cluster, renamed)


def test_unreadable_old_backup(cluster, tmp_path):
    """backup --keep names an old file that it cannot read, and keeps it."""
    ctl(cluster, "backup", "--keep", 1, tmp_path)
    [first] = tmp_path.iterdir()
    broken = first.rename(first.with_name(first.name.replace("-20", "-19", 1)))
    broken.write_bytes(b"")
    assert f"{broken.name} cannot be read" in ctl(cluster, "backup", "--keep", 1, tmp_path).stderr.decode() and broken.exists()
