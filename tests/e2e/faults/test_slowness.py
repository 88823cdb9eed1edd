"""Tests that with default settings, pauses, slow disks and slow links make the cluster slower, but do not stop it."""

import socket
import time

import pytest
from cluster import GENEROUS_TIMEOUT_MS, Cluster, wait_for, words_ok
from deadline import DEADLINE_S
from namespaces.hosts import HostsCluster
from injection.slow_disk import SlowDisks

LARGE = 1000000


def leadership(cluster):
    return {(member["id"], member["role"], member["term"]) for member in cluster.member_status().values()}


def expect_no_election(cluster, before):
    after = leadership(cluster)
    assert after == before, f"the roles and terms have changed from {before} to {after}"


def pause(member, seconds):
    member.pause()
    time.sleep(seconds)
    member.resume()


def settle(cluster):
    """Waits until all members vote and have applied everything. Returns the leader, and the leadership in which it leads."""
    cluster.wait_voters(cluster.ids)
    cluster.wait_agreement()

    def settled():
        leader, roles = cluster.wait_followed_leader(), leadership(cluster)
        return any(member[:2] == (leader, "leader") for member in roles) and (leader, roles)

    return wait_for(settled, "the leader to stay")


@pytest.mark.elections
@pytest.mark.alone
def test_short_pauses_cause_no_election(env):
    """A leader that is paused for half a second keeps its term. After a long pause, its log and health name the cause."""
    with Cluster(env, n_members=3) as cluster, cluster.connect() as client:
        leader, before = settle(cluster)
        for _ in range(3):
            pause(cluster.members[leader], 0.5)
            words_ok(client.ask("put", b"k", b"v"))
        expect_no_election(cluster, before)

        pause(cluster.members[leader], 1.5)
        wait_for(lambda: b"[!]slow_cpu: " in cluster.raftctl("health").stdout, "the alarm")
        assert wait_for(lambda: cluster.members[leader].log_since_start().count("this member did not run for"), "the log to name the cause") == 1


@pytest.mark.elections
def test_a_leader_with_the_only_slow_disk_hands_over(env):
    """If the followers' disks are fast, a leader whose sync takes longer than the election timeout is replaced."""
    with SlowDisks(env) as cluster, cluster.connect() as client:
        leader, _ = settle(cluster)
        cluster.set_sync_ms(4000, [leader])

        def is_replaced():
            """After a stall, the followers also count as slow for a while, so that only a later write causes the transfer."""
            if cluster.wait_leader() != leader:
                return True
            words_ok(client.ask("put", b"k", b"v"))
            return False

        wait_for(is_replaced, "another leader", interval=4)  # The slow disk has only one write at a time.
        cluster.set_sync_ms(0)


def test_a_stopping_leader_stays_until_it_knows_its_successor(env):
    """Its vote may be needed, and on a slow disk that vote is durable long after it has stepped down."""
    with SlowDisks(env) as cluster:
        leader, _ = settle(cluster)
        cluster.set_sync_ms(200)
        cluster.members[leader].stop()
        cluster.set_sync_ms(0)
        log = cluster.members[leader].log_since_start().rpartition("stopping on")[2]
        assert "follows member" in log, log


def test_redis_clients_can_wait_for_slow_disks(env):
    """With redis_timeout_ms raised, a SET succeeds although a sync takes longer than the default timeout of Redis clients."""
    with SlowDisks(env, bridge={"request_timeout_ms": 60000, "redis_timeout_ms": 30000}) as cluster, socket.socket(socket.AF_UNIX) as client:
        settle(cluster)
        client.settimeout(DEADLINE_S)
        client.connect(cluster.socket)
        for sync_ms in (0, 1700):
            cluster.set_sync_ms(sync_ms)
            client.sendall(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n")
            assert client.recv(1000) == b"+OK\r\n"
        cluster.set_sync_ms(0)


@pytest.mark.elections
@pytest.mark.alone
def test_syncs_of_three_seconds_on_all_members(env):
    """With slow disks, the leader stays, writes succeed, and a killed leader is replaced. Status, health and one log line name the cause."""
    with SlowDisks(env) as cluster, cluster.connect() as client:
        words_ok(client.ask("put", b"k", b"fast"))
        _, before = settle(cluster)
        cluster.set_sync_ms(3000)
        for _ in range(3):
            words_ok(client.ask("put", b"k", b"slow"))
        expect_no_election(cluster, before)
        for k, member in cluster.member_status().items():
            assert member["election_timeout_us"] > 3000000 and "slow_disk" in member["alarms"], f"{member}"
            assert cluster.members[k].log_since_start().count("the disk is slow") == 1
        assert b"election timeouts in effect above election_timeout_min_ms = 1000: member 1 " in cluster.raftctl("status").stdout
        assert b"[!]slow_disk: " in cluster.raftctl("health").stdout

        cluster.members[cluster.wait_leader()].kill()
        words_ok(client.ask("put", b"k", b"after the failover"))
        cluster.set_sync_ms(0)


@pytest.mark.elections
@pytest.mark.alone
def test_a_large_value_on_links_of_2_mbit(env):
    """A value of 1 MB causes no election, and crosses each link once. The leader's log names the links as the cause of the delay."""
    with HostsCluster(env, round_trip_ms=1) as cluster, cluster.connect() as client:
        cluster.make_leader(1)  # The bridge is on this member's host.
        words_ok(client.ask("put", b"small", b"1"))
        leader, before = settle(cluster)
        assert leader == 1, f"member {leader} has taken over"
        received = cluster.network[2].received_bytes()
        cluster.network.limit(cluster.ids, mbit=2)
        words_ok(client.ask("put", b"large", b"x" * LARGE))
        words_ok(client.ask("put", b"small", b"2"))
        cluster.wait_agreement()
        share = (cluster.network[2].received_bytes() - received) / LARGE
        env.note(f"a follower received {share:.2f} times the value")
        log = cluster.members[1].log_since_start()
        expect_no_election(cluster, before)
        assert share < 1.2, "the leader has repeated the value"
        # A leader that has found its own host to be slow does not blame the links.
        assert log.count("the links to the other members are slow") == 1, log


def leave_a_follower_behind(cluster, client):
    """Stops a follower, and writes until it needs a snapshot of 1 MB. Returns the leader and that follower."""
    leader, _ = settle(cluster)
    late = cluster.followers(leader)[-1]
    last = cluster.member_status()[late]["last"]
    cluster.members[late].stop()

    def is_compacted():
        for n in range(10):
            words_ok(client.ask("put", b"key%d" % n, b"x" * (LARGE // 10)))
        return cluster.member_status()[leader]["first"] > last + 20

    wait_for(is_compacted, "the leader to compact its log")
    applied = cluster.member_status()[leader]["applied"]
    assert cluster.raftctl("snapshot", "--id", leader).returncode == 0
    wait_for(lambda: cluster.member_status()[leader]["snapshot_index"] >= applied, "the last snapshot")
    return leader, late


def check_catching_up(env, cluster, client, leader, late):
    """Starts the late member, and checks that it receives the snapshot once and that the leader keeps its term."""
    term, received = cluster.member_status()[leader]["term"], cluster.network[late].received_bytes()
    cluster.members[late].start()
    wait_for(lambda: "installed the snapshot" in cluster.members[late].log_since_start(), "the snapshot", interval=0.1)
    # Repeated chunks would arrive after the installation, but before this entry, which uses the same connection.
    words_ok(client.ask("put", b"small", b"1"))
    cluster.wait_agreement()
    received = cluster.network[late].received_bytes() - received
    status = cluster.member_status()[leader]
    share = received / status["snapshot_bytes"]
    env.note(f"the member received {share:.2f} times the snapshot")
    assert (status["role"], status["term"]) == ("leader", term), f"the leader of term {term} is now {status}"
    assert share < 1.2, "the leader has repeated chunks"


@pytest.mark.elections
@pytest.mark.alone
def test_a_snapshot_on_links_of_2_mbit(env):
    """A snapshot causes no election, although it fills the link that carries the leader's heartbeats to both followers."""
    with HostsCluster(env, round_trip_ms=1, raft={"snapshot_log_size": "64KiB"}) as cluster, cluster.connect() as client:
        leader, late = leave_a_follower_behind(cluster, client)
        cluster.network.limit(cluster.ids, mbit=2)
        check_catching_up(env, cluster, client, leader, late)


@pytest.mark.elections
@pytest.mark.alone
def test_a_snapshot_on_a_link_of_1_mbit(env):
    """A snapshot crosses the link once, although each of its chunks takes longer than the receiver's timer.

    That timer is twice the longest election timeout, so the timeouts must be short. They are too short for heartbeats on this link, whose
    full queue takes 230 ms and drops packets. Only the link to the late member is therefore slow."""
    hasty = {"heartbeat_ms": 200, "election_timeout_min_ms": 700, "election_timeout_max_ms": 800, "snapshot_log_size": "64KiB"}
    with HostsCluster(env, raft=hasty) as cluster, cluster.connect() as client:
        leader, late = leave_a_follower_behind(cluster, client)
        cluster.network.limit_towards(late, mbit=1)
        check_catching_up(env, cluster, client, leader, late)


class DistantMembers(HostsCluster):
    def membership(self, timeout_ms=GENEROUS_TIMEOUT_MS):
        """If the leader is not on the host of raftctl, the handshake alone takes longer than the usual timeout of this query."""
        return super().membership(timeout_ms)


@pytest.mark.elections
def test_a_round_trip_of_600_ms(env):
    """Members that are 600 ms apart bootstrap a cluster, commit writes, and replace a killed leader."""
    with DistantMembers(env, round_trip_ms=600) as cluster, cluster.connect() as client:

        def write_without_an_election():
            leader, before = settle(cluster)
            words_ok(client.ask("put", b"k", b"1"))
            return leadership(cluster) == before and leader

        leader = wait_for(write_without_an_election, "a write during which the leader stays", timeout=2 * DEADLINE_S)
        cluster.members[leader].kill()
        words_ok(client.ask("put", b"k", b"2"))
