"""Tests raftctl on the slowest links that the manual allows between members: 2 Mbit/s, with a round trip of 600 ms."""

import re

import pytest

import manual
from cluster import wait_for
from namespaces import repairs
from namespaces.fresh_hosts import FreshHosts

pytestmark = pytest.mark.long


@pytest.fixture
def hosts(env):
    """Provides three members, of which the first leads. They form their cluster before the links become slow, to save time."""
    with FreshHosts(env, round_trip_ms=1) as fresh:
        repairs.form(fresh)
        fresh.network.limit(fresh.all, mbit=2, queue_ms=1000)
        fresh.network.set_round_trip(600)
        yield fresh


def advised_timeout():
    return re.search(r"`(--timeout \d+)`", manual.section("guarantees", "Slow networks, disks and hosts"))[1].split()


@pytest.mark.parametrize("k", [1, 3], ids=["leader", "follower"])
def test_a_rolling_restart(hosts, k):
    """The rolling restart needs no --timeout, because an upgrade of the package passes none."""
    assert f"member {k}: back" in hosts[k].expect("restart", "--rolling", "--trial", "1ms")


def test_a_rolling_restart_keeps_the_quorum(hosts):
    """While one member is down, the rolling restart finds the distant leader, and stops no second member."""
    repairs.stop(hosts[2])
    hosts[3].fails(repairs.NEGATIVE, "the cluster would have no quorum", "restart", "--rolling")


@pytest.mark.elections
def test_a_repair(hosts):
    """recover notices the distant members instead of starting a second cluster, and rejoin copies their data."""
    repairs.stop(hosts[3])
    repairs.refuses(hosts[3], repairs.FAILED, "is running and has data", *repairs.RECOVER)
    assert "has the data, and votes" in repairs.agree(hosts[3], *advised_timeout(), "rejoin")
    repairs.wait_value(hosts[3], "new")


def test_the_advised_timeout(hosts):
    """With the manual's timeout, raftctl on a follower's host writes, takes a backup, and finds the cluster healthy."""
    hosts[3].expect(*advised_timeout(), "put", "k", "newer")
    hosts[3].expect(*advised_timeout(), "backup", "/run/distant-backup")
    wait_for(lambda: hosts[3].raftctl(*advised_timeout(), "health").returncode == 0, "health to succeed")
