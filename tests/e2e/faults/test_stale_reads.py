"""A leader that sleeps through its own deposition: it must not answer from what it remembers."""

import threading
import time

import pytest
from cluster import Cluster, wait_for, words_ok, words_value
from history import History
from injection.timeouts import ask_until_served
from kvclient import Connection

ROUNDS = 4
UNREACHABLE, TIMEOUT = 3, 5  # exit statuses of raftctl


class Reader(threading.Thread):
    """Reads one key all the time; a read that began after a write was acknowledged must not return an older one."""

    def __init__(self, cluster, acknowledged, history):
        super().__init__()
        self.cluster = cluster
        self.history = history
        self.acknowledged = acknowledged  # called: the last acknowledged number
        self.stopping = threading.Event()
        self.reads = 0
        self.failure = None

    def run(self):
        try:
            with Connection(self.cluster.socket, history=self.history) as client:
                seen = 0
                while not self.stopping.is_set():
                    floor = max(seen, self.acknowledged())
                    seen = int(words_value(client.ask("get", b"number"))[1])
                    assert seen >= floor, f"read {seen} after {floor} was acknowledged or read"
                    self.reads += 1
        except Exception as error:  # handed to the test, which raises it
            self.failure = error


class Writer:
    """Puts 1, 2, 3 … and remembers the last that was answered OK."""

    def __init__(self, cluster, history):
        self.client = Connection(cluster.socket, history=history)
        self.last = 0

    def write(self):
        words_ok(self.client.ask("put", b"number", b"%d" % (self.last + 1)))
        self.last += 1


def leased_reads(cluster):
    return sum(member.get("leased_reads", 0) for member in cluster.status()["members"])


@pytest.mark.elections
def test_paused_leader_never_serves_a_stale_read(env):
    """SIGSTOP the leader, write through the next one, SIGCONT: no read returns less than was acknowledged."""
    pause_leaders(env, "index")


@pytest.mark.elections
def test_paused_leader_with_a_lease_never_serves_a_stale_read(env):
    """The same with read_mode = lease: a leader that was stopped finds its lease over."""
    pause_leaders(env, "lease")


def pause_leaders(env, read_mode):
    history = History()
    with Cluster(env, raft={"read_mode": read_mode}) as cluster:
        writer = Writer(cluster, history)
        writer.write()
        readers = [Reader(cluster, lambda: writer.last, history) for _ in range(4)]
        for reader in readers:
            reader.start()
        try:
            longest = 0.0
            for _ in range(ROUNDS):
                old = cluster.wait_leader()
                cluster.members[old].pause()
                began = time.monotonic()
                writer.write()
                longest = max(longest, time.monotonic() - began)
                for _ in range(50):
                    writer.write()
                cluster.members[old].resume()
                written = writer.last + 200
                while writer.last < written:
                    writer.write()
                seen = sum(reader.reads for reader in readers)
                wait_for(lambda n=seen: sum(reader.reads for reader in readers) > n + 50, "more reads")
        finally:
            for reader in readers:
                reader.stopping.set()
            for reader in readers:
                reader.join()
            writer.client.close()
        for reader in readers:
            if reader.failure:
                raise reader.failure
        cluster.wait_agreement()
        reads = sum(reader.reads for reader in readers)
        leased = leased_reads(cluster)
        assert (leased > 0) == (read_mode == "lease"), f"{leased} batches of reads were answered by lease"
        env.note(f"{reads} reads, {writer.last} writes, longest pause {longest * 1000:.0f} ms")
    history.check(env)


@pytest.mark.elections
@pytest.mark.quick
def test_request_that_waited_in_a_paused_leader_is_not_answered_from_its_memory(env):
    """A read that sits in a paused leader's socket while the next one writes is not answered with the old value."""
    settings = {"request_timeout_ms": 5000}
    for read_mode in ("index", "lease", "index", "lease"):
        raft = {"read_mode": read_mode}
        with Cluster(env, n_members=3, raft=raft, bridge=settings) as cluster, cluster.connect() as client:
            words_ok(ask_until_served(client, "put", b"x", b"old"))
            old = cluster.wait_leader()
            # A bridge whose file names nobody but the old leader.
            _, path = cluster.add_bridge("lone", ids=[old])
            with cluster.connect_to(path) as lone:
                assert words_value(ask_until_served(lone, "get", b"x"))[1] == b"old"
                cluster.make_leader(old)
                cluster.members[old].pause()
                lone.send(b"get x\nget x\nget x\n")
                words_ok(ask_until_served(client, "put", b"x", b"new"))
                cluster.members[old].resume()
                # This bridge has heard of the other members: it may have asked the next leader before the write was made.
                for _ in range(3):
                    reply = lone.receive()
                    assert reply[:2] == [b"ERR", b"no_quorum"] or reply[2] in (b"old", b"new"), f"{reply!r}"
                reply = lone.ask("get", b"x")
                assert reply[:2] == [b"ERR", b"no_quorum"] or reply[2] == b"new", f"stale: {reply!r}"


def expect_no_data(cluster, reason, *command):
    """The command must fail every time. It can give the reason only if the member has replied within the short timeout."""

    def gives_the_reason():
        alone = cluster.raftctl("--timeout", 500, *command)
        assert alone.returncode in (UNREACHABLE, TIMEOUT), f"{alone}"
        return alone.returncode == TIMEOUT and reason in alone.stderr

    wait_for(gives_the_reason, f"raftctl to say {reason!r}")


@pytest.mark.elections
def test_member_that_lost_its_data_answers_nothing(env):
    """Members 1 and 2 of three, without a leader, and the directory of member 1 is empty: only member 2 knows what was written."""
    # With keys, member 2 would serve no reads either, because it has heard no leader since its start.
    with Cluster(env, 3, bridge={"request_timeout_ms": 3000}, keys=False) as cluster:
        with cluster.connect() as client:
            for key in (b"a", b"b", b"c"):  # without a leader a member may not know that the last write is committed
                words_ok(ask_until_served(client, "put", key, b"1"))
        cluster.wait_agreement()
        for member in cluster.members.values():
            member.kill()
        cluster.wipe(1)
        cluster.members[1].start()
        with cluster.connect() as client:
            reply = client.ask("get", b"-s", b"a")
            assert reply[:2] == [b"ERR", b"no_quorum"], f"{reply!r}"
            cluster.members[2].start()
            wait_for(lambda: words_value(ask_until_served(client, "get", b"-s", b"a"))[1] == b"1", "member 2 to be asked")
        expect_no_data(cluster, b"not received the data", "get", "-s", "--id", 1, "a")
        assert cluster.raftctl("get", "-s", "a").stdout == b"1"
        for command in (("dump",), ("backup", f"{cluster.dir}/backup")):
            expect_no_data(cluster, b"has not received the data", "--id", 1, *command)
            assert cluster.raftctl("--id", 2, *command).returncode == 0
        cluster.members[3].start()
        cluster.wait_agreement()
        assert cluster.raftctl("get", "-s", "--id", 1, "a").stdout == b"1"
