"""A majority is gone: what is answered, when, and how exactly it is true."""

import time

import pytest
from cluster import Cluster, wait_for, words_error, words_ok, words_value
from environment import SLOW_ELECTIONS, leads
from injection.timeouts import ask_until_served

TIMEOUT_MS = 1500


def ask_until_timeout(client, *words):
    """Returns the reply to a request that the bridge must retry for its whole timeout. Load can only make that take longer."""
    began = time.monotonic()
    reply = client.ask(*words)
    assert time.monotonic() - began >= TIMEOUT_MS * 0.9 / 1000, f"the bridge gave up early: {reply}"
    return reply


def wait_stepped_down(cluster, leader):
    wait_for(lambda: not leads(cluster.members[leader].log_since_start()), "the leader to step down")


@pytest.mark.elections
@pytest.mark.quick
def test_lost_majority_is_said_exactly(env):
    """Three of five dead: no_quorum for what never started, unknown for what may commit, get -s works, all resumes."""
    with Cluster(env, raft=SLOW_ELECTIONS, bridge={"request_timeout_ms": TIMEOUT_MS}) as cluster, cluster.connect() as client:
        first = words_ok(ask_until_served(client, "put", b"a", b"1"))
        cluster.wait_agreement()
        leader, victims = cluster.isolate_leader(3)
        words_error(ask_until_timeout(client, "put", b"appended", b"2"), "unknown")
        for k in victims:
            cluster.members[k].kill()

        words_error(ask_until_timeout(client, "get", b"a"), "no_quorum")
        wait_stepped_down(cluster, leader)
        words_error(ask_until_timeout(client, "put", b"never", b"3"), "no_quorum")
        assert words_value(ask_until_served(client, "get", "-s", b"a")) == (first, b"1")

        def read_after_a_failed_write():
            client.send(b"put never 3\nget -s a\n")
            words_error(client.receive(), "no_quorum")
            reply = client.receive()
            return reply[:2] != [b"ERR", b"no_quorum"] and reply

        assert words_value(wait_for(read_after_a_failed_write, "a stale read that does not fail with the write before it")) == (first, b"1")

        cluster.members[victims[0]].start()
        second = words_ok(ask_until_served(client, "put", b"b", b"4"))

        # The bridge repeats what may have been appended until its fate is known, before anything later.
        revision, value = words_value(ask_until_served(client, "get", b"appended"))
        assert value == b"2" and first < revision < second
        assert ask_until_served(client, "get", b"never") == [b"NOT_FOUND"], "a write that was said to have failed was applied"
        for k in victims[1:]:
            cluster.members[k].start()
        cluster.wait_agreement()


@pytest.mark.elections
def test_no_timer_delays_the_return_of_a_quorum(env):
    """With timeouts of minutes, a stale read needs no quorum, and writes resume as soon as a quorum is back."""
    with Cluster(env, n_members=3, raft=SLOW_ELECTIONS, bridge={"request_timeout_ms": 300000}) as cluster, cluster.connect() as client:
        cluster.wait_agreement()
        leader = cluster.wait_leader()
        followers = cluster.followers(leader)
        # The member that returns later misses a write, so that it cannot cause a split vote.
        cluster.members[followers[0]].kill()
        first = words_ok(client.ask("put", b"a", b"1"))
        cluster.members[followers[1]].kill()
        wait_stepped_down(cluster, leader)
        assert words_value(client.ask("get", "-s", b"a")) == (first, b"1")
        cluster.members[leader].kill()
        cluster.settings["raft"] = {"election_timeout_min_ms": 300000, "election_timeout_max_ms": 600000}
        cluster.write_config()
        cluster.members[leader].start()
        cluster.members[followers[0]].start()
        words_ok(client.ask("put", b"b", b"2"))
        cluster.members[leader].kill()  # A leader that stops with its followers would wait an election timeout for a successor.


@pytest.mark.faults
def test_unknown_write_is_applied_once_after_the_members_come_back(env):
    """A write in the leader's log only is answered unknown, and is there exactly once when the followers continue."""
    with Cluster(env, n_members=3, bridge={"request_timeout_ms": TIMEOUT_MS}) as cluster, cluster.connect() as client:
        words_ok(ask_until_served(client, "put", b"counter", b"0"))
        leader = cluster.wait_leader()
        followers = cluster.followers(leader)
        for k in followers:
            cluster.members[k].pause()
        words_error(client.ask("put", b"x", b"unknown"), "unknown")
        words_error(client.ask("get", b"x"), "no_quorum")
        for k in followers:
            cluster.members[k].resume()
        last = words_ok(ask_until_served(client, "put", b"y", b"later"))
        revision, value = words_value(ask_until_served(client, "get", b"x"))
        assert value == b"unknown" and revision < last
        cluster.wait_agreement()


@pytest.mark.faults
def test_all_members_dead_and_back(env):
    """With no member at all the bridge answers in time, and works again by itself."""
    with Cluster(env, n_members=3, bridge={"request_timeout_ms": TIMEOUT_MS}) as cluster, cluster.connect() as client:
        words_ok(ask_until_served(client, "put", b"a", b"1"))
        leader = cluster.wait_leader()
        n_earlier = len(cluster.bridge.log_since_start())  # A slow start of the cluster is also a time without a leader.
        for k in (*cluster.followers(leader), leader):
            cluster.members[k].kill()
        for words in (("get", b"a"), ("put", b"a", b"2"), ("get", "-s", b"a")):
            words_error(client.ask(*words), "no_quorum")
        assert client.ask("ping") == [b"PONG"]

        def log():
            return cluster.bridge.log_since_start()[n_earlier:]

        wait_for(lambda: "no leader for 3 s: " in log(), "the bridge to say that there is no leader")
        for _, endpoint in cluster.endpoints.values():
            assert f"at {endpoint} cannot be reached" in log()
        for member in cluster.members.values():
            member.start()
        words_ok(ask_until_served(client, "put", b"b", b"3"))
        wait_for(lambda: " without a leader" in log(), "the bridge to say that there is a leader again")
        assert log().count("no leader for") == 1
        assert words_value(ask_until_served(client, "get", b"a"))[1] == b"1", "a put that was answered no_quorum was applied"
