"""Tests that everything works after a repair by the manual, and that a key rotation cannot cost the cluster its leader."""

import pathlib

import pytest
from cluster import GENEROUS_TIMEOUT_MS, Cluster, wait_for
from environment import SLOW_ELECTIONS
from operating.keyed_cluster import WithKeys
from operating.membership_commands import done, refused


def wait_ttl_works(cluster):
    with cluster.connect() as connection:
        wait_for(lambda: connection.ask("put", "-t", "60", "session", "x")[0] == b"OK", "a write with a TTL", interval=0.1)


@pytest.mark.faults
def test_ttl_after_a_recovery(cluster):
    """A recovered member accepts writes with a TTL, although raft.conf still names the lost members."""
    cluster.wait_voters([1, 2, 3])
    wait_ttl_works(cluster)
    cluster.wait_agreement()
    leader = cluster.wait_leader()
    for k in (*cluster.followers(leader), leader):
        cluster.members[k].kill()
    done(cluster.raftctl("--id", 2, "recover", "--no-wait", "--data", cluster.data(2), "--yes"))
    cluster.members[2].start()
    wait_ttl_works(cluster)


@pytest.mark.parametrize("command", ["restore", "recover"])
def test_the_warning_about_connected_services(env, command):
    """Both commands say that sync will replace newer files, and name the manual's section that prevents it."""
    with Cluster(env, n_members=1) as cluster:
        done(cluster.raftctl("put", "key", "value"))
        done(cluster.raftctl("backup", f"{cluster.dir}/backup"))
        cluster.members[1].stop()
        words = (command, "--no-wait", "--data", cluster.data(1))
        if command == "restore":
            cluster.wipe(1)
        else:
            assert b"Connected services" in cluster.raftctl(*words).stderr, "the operator must know it before giving --yes"
        result = cluster.raftctl(*words, f"{cluster.dir}/backup" if command == "restore" else "--yes")
        done(result)
        assert b"newest surviving configuration" in result.stderr and b'"Keep the files of connected services"' in result.stderr, result


def test_ttl_without_the_learners(env):
    """After all members were down, the voters accept writes with a TTL while the learners are still absent."""
    with Cluster(env, n_members=1) as cluster:
        for k in (2, 3):
            cluster.new_member(k).start()
            done(cluster.raftctl("member", "add", "--learner", k, *cluster.endpoints[k]))
        for member in cluster.members.values():
            member.stop()
        cluster.members[1].start()
        wait_ttl_works(cluster)


@pytest.mark.elections
def test_key_rotation_needs_all_voters(env):
    """A new member or cluster key is rejected while another voter is down, names that voter, and works once it is back."""
    with WithKeys(env, n_members=3, raft=SLOW_ELECTIONS) as cluster:
        cluster.wait_voters([1, 2, 3])
        cluster.members[3].stop()
        cluster.wait_leader()
        for role in (("member", 2), ("cluster",)):
            refused(cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "key", "new", *role), "member 3 does not respond, and would not know the new key")
        assert not list(pathlib.Path(cluster.dir, "private").glob("*.new"))
        # The member that is down may itself get a new key, as after a reinstallation.
        cluster.expect("--timeout", GENEROUS_TIMEOUT_MS, "key", "new", "member", 3)
        cluster.members[3].start()
        cluster.wait_agreement()
        cluster.follow(cluster.expect("key", "new", "member", 2))


@pytest.mark.elections
@pytest.mark.cluster(raft=SLOW_ELECTIONS)
def test_most_members_move_at_once(cluster):
    """When two of three members start at new addresses and one of them leads, `member move` still reaches the leader."""
    cluster.wait_voters([1, 2, 3])
    cluster.wait_agreement()
    for member in cluster.members.values():
        member.kill()
    cluster.endpoints |= cluster.make_endpoints([2, 3])
    cluster.write_config()
    for k in (2, 3):
        cluster.members[k].start()
    wait_for(lambda: any("became leader" in cluster.members[k].log_since_start() for k in (2, 3)), "a leader")
    cluster.members[1].start()
    wait_for(lambda: "follows member" in cluster.members[1].log_since_start(), "member 1 to follow")
    # The leader moves last, so that it is still displaced while it moves the other member.
    for k in sorted((2, 3), key=lambda k: "became leader" in cluster.members[k].log_since_start()):
        done(cluster.raftctl("member", "move", k, *cluster.endpoints[k]))
    cluster.restart_bridge()
    wait_ttl_works(cluster)
    assert all("displaced" not in member["alarms"] for member in cluster.wait_agreement())
