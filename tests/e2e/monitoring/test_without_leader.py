"""Tests that `status` and `health` claim nothing about a leader that does not exist."""

import json

import pytest
from cluster import wait_for
from environment import SLOW_ELECTIONS
from injection.slow_disk import SlowDisks

NEGATIVE, UNREACHABLE = 1, 3
CLAIMS = ["[+]leader", "[+]applied", "[+]replication", "[+]log", "follow a leader", "does not hear"]


def replied(cluster, *words):
    """Repeats the command until a member replies within raftctl's default timeouts. A longer timeout would be spent on the missing leader."""
    return wait_for(lambda: (result := cluster.raftctl(*words, patient=False)).returncode != UNREACHABLE and result, "a member to reply")


def output(cluster, *words):
    return replied(cluster, *words).stdout.decode()


def claims(text):
    return [claim for claim in CLAIMS if claim in text]


@pytest.mark.elections
@pytest.mark.cluster(raft=SLOW_ELECTIONS)
def test_checks_that_need_a_leader_are_unknown_without_one(cluster):
    """After the loss of the quorum, nobody receives a member's replies, and there is no log to compare its own with."""
    cluster.wait_voters(cluster.ids)
    leader = cluster.wait_leader()
    survivor, other = cluster.followers(leader)
    wait_for(lambda: len(claims(output(cluster, "health", "--id", survivor))) == 4, "all checks to pass")
    for k in (other, leader):
        cluster.members[k].kill()
    for options in [], ["--id", survivor]:
        text = wait_for(lambda: "[-]leader" in (said := output(cluster, "health", *options)) and said, "the member to know no leader")
        assert not claims(text) and "[?]replication: unknown without a leader" in text, text
    (member,) = json.loads(output(cluster, "health", "--id", survivor, "--json"))["members"]
    assert member["unknown"] == ["applied", "replication", "log"], member


@pytest.mark.faults
@pytest.mark.cluster(raft=SLOW_ELECTIONS)
def test_a_leader_that_does_not_reply_may_have_failed(cluster):
    """For an election timeout, the followers still name a leader that hangs. That is all that the commands say, too."""
    cluster.wait_voters(cluster.ids)
    leader = cluster.wait_leader()
    follower = cluster.followers(leader)[0]
    cluster.members[leader].pause()
    # A slow test may see the next leader instead, or none.
    health = output(cluster, "health", "--id", follower)
    if f"[?]leader: member {leader} does not reply to this host, and may have failed" in health:
        assert not claims(health), health
    else:
        assert "[-]leader" in health or cluster.leader() is not None, health
    status = output(cluster, "status")
    assert "cannot ask the leader" not in status or ("which may have failed" in status and not claims(status)), status


@pytest.mark.elections
@pytest.mark.parametrize("leader_replies", [False, True])
def test_a_member_whose_disk_hangs_names_a_former_leader(env, leader_replies):
    """Such a member starts no election, and so never forgets its leader. That must not hide the loss of the quorum."""
    with SlowDisks(env, raft=SLOW_ELECTIONS) as cluster:
        cluster.wait_voters(cluster.ids)
        leader = cluster.wait_leader()
        stalled, other = cluster.followers(leader)
        cluster.set_sync_ms(600000, [stalled])
        cluster.raftctl("put", "key", "value")
        wait_for(lambda: "disk_stalled" in cluster.member_status()[stalled]["alarms"], "the disk to stall")
        cluster.members[other].kill()
        cluster.members[leader].kill()
        if leader_replies:
            cluster.members[leader].start()
        status, health = output(cluster, "status"), output(cluster, "health")
        alone = replied(cluster, "health", "--id", stalled)
        cluster.members[stalled].kill()
        assert "no leader in term" in status and not claims(status), status
        assert leader_replies or "Recover from quorum loss" in status, status
        assert not claims(health), health
        assert alone.returncode == NEGATIVE and b"[-]leader" in alone.stdout, alone
