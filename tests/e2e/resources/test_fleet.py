"""Tests that a cluster serves many client hosts. Where the number matters, plain connections stand in for the bridges."""

import contextlib
import os
import pathlib
import select
import socket
import struct
import time

import pytest

import access_keys
import curve
import zmtp
from store_clients.client_hosts import ClientHosts
from cluster import Cluster, Skip, wait_for, words_ok
from deadline import DEADLINE_S
from scrape import Metrics
from store_clients.watcher import Watcher

REQUEST_GET, REQUEST_LEADER, REQUEST_BLOCKED = 2, 7, 41  # from kv/protocol/request.h
FIRST_ANSWER, ANSWER_OK = 48, 0  # the offset of the first reply's code in a frame, and the code for success


def request(cluster, kind, body=b""):
    return zmtp.client_frame(zmtp.load_xxh3(), cluster.name, [(1, kind, body)])


@contextlib.contextmanager
def connections_to(cluster, k, count):
    if cluster.env.files < 2 * count:
        raise Skip(f"only {cluster.env.files} descriptors are allowed")
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(cluster.dial(k)) for _ in range(count)]


def ask_for_leader(cluster, connections):
    frame = request(cluster, REQUEST_LEADER)
    for connection in connections:
        connection.send(frame)
    for connection in connections:
        assert b"RKVC" in connection.receive()


@pytest.mark.elections
@pytest.mark.quick
def test_a_fleet_keeps_its_locks_and_watches_through_a_failover(env):
    """Ten bridges with their own credentials keep their locks and watches when the leader is killed."""
    cluster = Cluster(env, n_members=3)
    fleet = ClientHosts(cluster, 10)
    cluster.processes += fleet.bridges
    with cluster:
        fleet.start()
        cluster.members[cluster.wait_leader()].kill()
        fleet.write_everywhere()
        fleet.broadcast()
        assert fleet.count_lost_locks() == 0


def connected_ports(process):
    """Returns the remote port of each of the process's TCP connections, in ascending order."""
    own = {os.path.realpath(link).rpartition("/")[2] for link in pathlib.Path(f"/proc/{process.pid}/fd").iterdir()}
    rows = [line.split() for table in pathlib.Path(f"/proc/{process.pid}/net").glob("tcp*") for line in table.read_text().splitlines()[1:]]
    return sorted(int(row[2].rpartition(":")[2], 16) for row in rows if f"socket:[{row[9]}]" in own)


def test_what_a_bridge_uses(env):
    """A bridge with many locks and watches has two connections, two sessions and one lease, and makes one write and one read a second.
    A busy machine only lowers these rates."""
    with Cluster(env, n_members=1, raft={"metrics_listen": "{dir}/metrics"}) as cluster, contextlib.ExitStack() as stack:
        for k in range(20):
            words_ok(stack.enter_context(cluster.connect()).ask("hold", f"locks/{k}", "v"))
            stack.enter_context(Watcher(cluster.socket, "watch", f"config/{k}")).wait_at()

        def count_requests():
            metrics = Metrics(f"{cluster.dir}/metrics")
            return [sum(metrics.family(name).values()) for name in ("raftkv_proposals_total", "raftkv_reads_total")]

        def count_six_of_each():
            counts = [now - earlier for now, earlier in zip(count_requests(), before)]
            return min(counts) >= 6 and counts

        began, before = time.monotonic(), count_requests()
        counts = wait_for(count_six_of_each, "six writes and six reads", interval=0.1)
        assert max(counts) <= time.monotonic() - began + 3, counts
        metrics = Metrics(f"{cluster.dir}/metrics")
        assert (metrics.value("raftkv_sessions"), metrics.value("raftkv_leases")) == (2, 1)
        assert connected_ports(cluster.bridge) == [int(cluster.endpoints[1][1].rpartition(":")[2])] * 2


@pytest.mark.faults
def test_a_bridge_of_a_fleet_reconnects_sparingly(env):
    """Each of a bridge's two connections to a failed member is attempted at most ten times a second. A busy machine only lowers that rate."""
    with Cluster(env, n_members=1) as cluster:
        cluster.members[1].kill()
        began = time.monotonic()
        with socket.create_server(("127.0.0.1", int(cluster.endpoints[1][1].rpartition(":")[2]))) as port:
            port.settimeout(DEADLINE_S)
            for attempts in range(1, 31):
                port.accept()[0].close()
                assert attempts <= 6 + 20 * (time.monotonic() - began)


@pytest.mark.parametrize("keys", [True, False])
def test_idle_connections_of_a_fleet_are_no_unfinished_handshakes(env, keys):
    """Bridges send nothing to a follower. It keeps more of their connections than the 2,048 that may be in their handshake."""
    with Cluster(env, n_members=1, keys=keys) as cluster, connections_to(cluster, 1, 2100) as connections:
        ask_for_leader(cluster, connections)


def test_all_handshakes_of_a_fleet_can_be_unfinished_at_once(env):
    """The 2,000 connections of 1,000 bridges all arrive before any of them finishes its handshake, as after a restart. None is evicted."""
    if env.files < 8192:
        raise Skip(f"only {env.files} descriptors are allowed")
    with Cluster(env, n_members=1) as cluster, contextlib.ExitStack() as stack:
        poller = select.poll()
        for _ in range(2000):
            poller.register(stack.enter_context(zmtp.connect(cluster.endpoints[1][1])), select.POLLRDHUP)
        with cluster.dial(1) as connection:  # The member accepts this connection after the others.
            ask_for_leader(cluster, [connection])
        assert not poller.poll(0) and "are waiting for their handshake" not in cluster.members[1].log_since_start()


def test_some_handshakes_of_a_distant_fleet_always_finish(env):
    """A slow handshake survives more than 2,048 newer ones. Otherwise the retries of distant bridges would evict each other for ever."""
    if env.files < 4400:
        raise Skip(f"only {env.files} descriptors are allowed")
    with Cluster(env, n_members=1) as cluster, contextlib.ExitStack() as stack:
        endpoint = cluster.endpoints[1][1]

        class Overtaken(curve.Connection):
            def shake_hands(self):
                for _ in range(2100):
                    stack.enter_context(zmtp.connect(endpoint))
                wait_for(lambda: "are waiting for their handshake" in cluster.members[1].log_since_start(), "an eviction")
                super().shake_hands()

        with Overtaken(endpoint, access_keys.curve_client(cluster.dir, "operator"), 30) as connection:
            ask_for_leader(cluster, [connection])


@pytest.mark.faults
def test_all_connections_of_a_fleet_can_wait_at_once(env):
    """The 1,200 connections of 600 bridges each have a read waiting for the quorum, and each gets its reply."""
    raft = {"metrics_listen": "{dir}/%i.metrics"}
    with Cluster(env, n_members=2, raft=raft) as cluster:
        leader = cluster.wait_leader()
        follower = cluster.members[cluster.followers(leader)[0]]
        get = request(cluster, REQUEST_GET, bytes(8) + b"key")
        with connections_to(cluster, leader, 1200) as connections:
            follower.pause()
            for connection in connections:
                connection.send(get)
            wait_for(lambda: Metrics(f"{cluster.dir}/{leader}.metrics").value("raftkv_queue_items", queue="clients") >= len(connections),
                     "all reads to wait", interval=0.1)
            follower.resume()
            for connection in connections:
                assert b"RKVC" in connection.receive()


def test_leadership_moves_to_the_member_that_a_fleet_reaches(cluster):
    """200 clients keep asking a follower for the leader, as bridges do if a firewall hides the leader. That follower takes over."""
    follower = cluster.followers(cluster.wait_leader())[0]
    with connections_to(cluster, follower, 200) as connections:
        wait_for(lambda: ask_for_leader(cluster, connections) or cluster.leader() == follower, "the transfer", interval=0.3)


@pytest.mark.cluster(n_members=2)
def test_a_member_follows_one_blocked_bridge_in_30_seconds(cluster):
    """Bridges that disagree about the best leader cannot keep the leadership moving."""
    first = cluster.wait_leader()
    second, = cluster.followers(first)

    def report_blocked(leader, successor):
        """Returns whether the leader has agreed to transfer the leadership."""
        with cluster.dial(leader) as connection:
            connection.send(request(cluster, REQUEST_BLOCKED, struct.pack("<Q", successor)))
            return connection.receive()[FIRST_ANSWER] == ANSWER_OK

    began = time.monotonic()
    for leader, successor in (first, second), (second, first):
        wait_for(lambda pair=(leader, successor): report_blocked(*pair), "the transfer to begin", interval=0.1)
        assert cluster.wait_leader(other_than=leader) == successor
    wait_for(lambda: cluster.raftctl("put", "k", "v").returncode == 0, "the leader to serve")
    assert not report_blocked(first, second) or time.monotonic() - began >= 30
