"""Tests that the killed clusters of earlier releases (tests/data/clusters) start with all their keys and credentials."""

import pathlib
import re

import pytest
from cluster import wait_for
from environment import SLOW_ELECTIONS
from operating.releases import NEWEST_LEVEL, numbers
from stored import archives, views
from stored.loopback_cluster import LoopbackCluster

SIDE_KEY = re.compile(r"\.raft-http/(id|meta|lock|wait)/")
EXPIRY = re.compile(r"(?<= -t @)\d+")
TIME_STEP_MAX_MS = 60_000  # A new leader may step the cluster time to the clocks of a quorum, which moves all expiry times.


def without_http(dump):
    """The conversion of side keys changes these lines. views.http shows what clients see of them."""
    return [line for line in dump if ".raft-http/" not in line and "/http/" not in line]


def split_expiries(dump):
    return [EXPIRY.sub("", line, 1) for line in dump], [int(match[0]) for match in map(EXPIRY.search, dump) if match]


def start(cluster):
    """Member 2 is elected before the old leader returns, so it must bring member 3 up to date, and truncate the old leader's log."""
    for k in 2, 3:
        cluster.members[k].start()
    term = int(wait_for(lambda: re.search(r"became leader of term (\d+)", cluster.members[2].log_since_start()), "member 2 to lead")[1])
    wait_for(lambda: re.search(rb"(?m)^ *\d+ +%d " % term, cluster.raftctl("log", "--id", 3).stdout), "member 3 to have an entry of that term")
    cluster.members[1].start()
    cluster.wait_feature_level(NEWEST_LEVEL)
    wait_for(lambda: cluster.member_status()[2]["http_converted"], "the leader to convert the side keys")
    cluster.wait_agreement()


def expect_keys(cluster, report):
    has_side_keys = any(map(SIDE_KEY.search, report["dump"]))
    compared = without_http if has_side_keys else list
    lines, expiries = split_expiries(compared(report["dump"]))
    for k in cluster.ids:
        found = views.dump(cluster, k)
        assert split_expiries(compared(found)) == (lines, pytest.approx(expiries, abs=TIME_STEP_MAX_MS)), f"member {k}"
        assert not any(map(SIDE_KEY.search, found))


def expect_credentials(cluster, reported):
    """The operator bob was revoked. From level 5 on, authorized_keys still has him and lacks alice, so only the log can tell."""
    wait_for(lambda: views.output_json(cluster, "key", "show")["in_log"], "the list of credentials to be in the log")
    assert views.as_reported(views.credentials(cluster), reported) == reported
    for k in cluster.ids:
        views.output(cluster, "get", "-s", "--id", k, "--key", f"{cluster.dir}/alice.key", "before/02")
    rejected = cluster.raftctl("get", "--key", f"{cluster.dir}/bob.key", "before/02", patient=False)
    assert rejected.returncode != 0 and rejected.stdout == b"", rejected


def expect_invitations(cluster, report):
    """A new host joins with a token that the old release has printed."""
    assert views.as_reported(views.output_json(cluster, "invite", "--list"), report["invitations"]) == report["invitations"]
    config = pathlib.Path(cluster.dir, "new-host/raft.conf")
    config.parent.mkdir()
    for words in ("join", report["token"]), ("get", "before/02"):
        result = cluster.raftctl(*cluster.with_timeout(words), config=config)
        assert result.returncode == 0, result


@pytest.mark.elections  # A leader waits for an election timeout before it moves the credentials of 0.3 and 0.4 into the log.
@pytest.mark.parametrize("version", archives.versions("clusters"))
def test_a_killed_cluster_starts(env, version):
    """Every member ends up with exactly the acknowledged writes, at the newest feature level, and without a command of the operator."""
    with LoopbackCluster(env, raft=SLOW_ELECTIONS, sockets=views.SOCKETS) as cluster:
        report = archives.unpack("clusters", version, cluster.dir)
        cluster.has_open_ports = "credentials" not in report
        cluster.write_config()
        start(cluster)
        expect_keys(cluster, report)
        assert cluster.wait_voters(cluster.ids) == dict(report["voters"])
        # Without --yes, the command only tells whether the cluster has Redis databases. No upgrade may give it them unasked.
        has_databases = numbers(version) >= (1, 1) and not version.endswith("-unconverted")
        assert cluster.raftctl("upgrade-redis").returncode == (0 if has_databases else 2)
        if "credentials" in report:
            expect_credentials(cluster, report["credentials"])
        if "applications" in report:
            assert views.as_reported(views.applications(cluster), report["applications"]) == report["applications"]
        if "invitations" in report:
            expect_invitations(cluster, report)
        if numbers(version) >= (0, 3):
            # The bridge's raft.conf names only this member, so the bridge needs the members that the old one has saved.
            cluster.members[1].stop()
        cluster.bridge.start()
        with cluster.connect() as client:
            assert client.ask("cas", "before/02", int(client.ask("get", "before/02")[1]), "new")[0] == b"OK"
        if "http" in report:
            assert views.as_reported(views.http(cluster), report["http"]) == report["http"]
