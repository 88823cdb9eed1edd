"""What a service manager sees of a member: a socket in this process stands for systemd."""

import itertools
import os
import shutil
import signal
import socket
import struct
import subprocess
import threading
import time

import pytest
import zmtp
from cluster import GENEROUS_TIMEOUT_MS, Cluster, Process, Skip, wait_for, words_ok
from scrape import Metrics, get
from operating.managed_cluster import ManagedCluster, WATCHDOG_S


GET, LEADER = 2, 7  # kv/protocol/request.h


@pytest.mark.elections
@pytest.mark.quick
def test_the_status_line_follows_the_member(env):
    """READY=1 once, a status line with role, term, commit and quorum that follows what happens, STOPPING=1 at the end."""
    with ManagedCluster(env, n_members=3) as cluster, cluster.connect() as client:
        managers = cluster.managers
        for manager in managers.values():
            assert wait_for(lambda manager=manager: manager.find("READY"), "the manager to receive the end of the start") == ["1"]
        revision = [words_ok(client.ask("put", b"k", b"%d" % n)) for n in range(50)][-1]

        def shows_roles():
            """The leadership can move at any time, so each attempt asks for the leader again."""
            leader = cluster.wait_followed_leader()
            status = cluster.member_status()[leader]
            expected = f"leader of 3, term {status['term']}, commit {status['commit']}, 3 of 3 voters respond"
            are_following = all(managers[k].status().endswith(f", leader {leader}") for k in cluster.followers(leader))
            return status["commit"] >= revision and managers[leader].status() == expected and are_following

        wait_for(shows_roles, "the status lines to show the leader, its term and its commit index")
        victim = cluster.followers(cluster.wait_leader())[0]
        cluster.members[victim].kill()
        wait_for(lambda: managers[cluster.wait_leader()].status().endswith("2 of 3 voters respond"), "one to be missed")
        survivor = cluster.wait_leader()
        other, = cluster.followers(survivor)
        cluster.members[other].kill()
        wait_for(lambda: "no leader: 1 of 3 voters connected, 2 needed" in managers[survivor].status(), "the loss of the quorum to show")
        text = "no leader for 5 s: 1 of 3 voters are connected, including this one, but a quorum needs 2"
        wait_for(lambda: text in cluster.members[survivor].log_since_start(), "a line on what is missing")
        for k in (victim, other):
            cluster.members[k].start()
        leader = cluster.wait_leader()
        cluster.members[leader].stop()
        assert wait_for(lambda: managers[leader].find("STOPPING"), "the manager to receive the notice of the stop") == ["1"]
        cluster.members[leader].start()


@pytest.mark.alone
def test_the_status_line_costs_nothing_while_nothing_happens(env):
    """A cluster at rest sends watchdog pings and nothing else; under load the status line changes once a second at most."""
    with ManagedCluster(env, n_members=3) as cluster, cluster.connect() as client:
        leader = cluster.wait_leader()
        manager = cluster.managers[leader]
        wait_for(lambda: manager.status().endswith("3 of 3 voters respond"), "all to answer")
        began = time.monotonic()
        first = len(manager.seen)
        while time.monotonic() - began < 3 * WATCHDOG_S:
            words_ok(client.ask("put", b"k", b"v"))
        times = [at for at, message in manager.seen[first:] if "STATUS" in message]
        elapsed = time.monotonic() - began
        assert len(times) <= elapsed + 1, f"{len(times)} status lines in {elapsed:.1f} s"
        commit = cluster.member_status()[leader]["commit"]
        wait_for(lambda: f"commit {commit}," in manager.status(), "the last change to show")
        first = len(manager.seen)
        wait_for(lambda: len(manager.find("WATCHDOG", first)) >= 4, "some pings")
        if cluster.member_status()[leader]["commit"] == commit and cluster.leader() == leader:
            assert {key for _, message in manager.seen[first:] for key in message} == {"WATCHDOG"}


@pytest.mark.quick
def test_reload_says_what_took_effect(env):
    """raftctl reload and SIGHUP read the file again: what can change does, the rest is named, mistakes change nothing."""
    with ManagedCluster(env, n_members=3) as cluster:
        leader = cluster.wait_leader()
        manager = cluster.managers[leader]
        member = cluster.members[leader]
        result = cluster.raftctl("reload", "--id", leader)
        assert result.returncode == 0 and b"nothing has changed" in result.stdout, f"{result}"
        wait_for(lambda: len(manager.find("READY")) == 2, "the manager to receive the end of the first reload")

        cluster.settings["raft"] |= {"log_level": "debug", "snapshot_log_size": "64KiB", "heartbeat_ms": 40}
        cluster.write_config()
        first = len(manager.seen)
        result = cluster.raftctl("reload", "--id", leader)
        assert result.returncode == 0, f"{result}"
        assert b"reloaded [raft] snapshot_log_size, [raft] log_level" in result.stdout, f"{result}"
        assert b"needs a restart: [raft] heartbeat_ms" in result.stdout, f"{result}"
        wait_for(lambda: manager.find("READY", first), "the manager to receive the end of the second reload")
        messages = [message for _, message in manager.seen[first:]]
        began = next(n for n, message in enumerate(messages) if "RELOADING" in message)
        assert int(messages[began]["MONOTONIC_USEC"]) > 0
        assert any("READY" in message for message in messages[began:]), messages
        wait_for(lambda: "need a restart of this member: [raft] heartbeat_ms" in member.log_since_start(), "the journal to name the setting")
        with cluster.connect() as client:
            for n in range(80):
                words_ok(client.ask("put", b"k%d" % n, b"v" * 2000))
        wait_for(lambda: "the snapshot of entry" in member.log_since_start(), "a snapshot by the new limit")

        with open(cluster.config, "a", encoding="ascii") as file:
            file.write("nonsense = 1\n")
        good = f"{cluster.dir}/good.conf"  # for raftctl itself
        cluster.write_config(good)
        result = cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "reload", "--id", leader, config=good)
        assert result.returncode == 4 and b"nonsense" in result.stderr, f"{result}"
        os.kill(member.pid, signal.SIGHUP)
        wait_for(lambda: member.log_since_start().count("keeps its current configuration") == 2, "SIGHUP to be seen")
        cluster.write_config()
        assert cluster.raftctl("put", "k", "v").returncode == 0


def test_bridge_with_few_descriptors_has_nothing_to_reload(env):
    """A bridge that may have fewer connections than its file says does not call that a change of the file."""
    cluster = Cluster(env, n_members=1, bridge={"connections_max": 1000})
    cluster.bridge.command[:0] = ["prlimit", "--nofile=300:300"]
    with cluster:
        wait_for(lambda: "connections_max is 1000, but LimitNOFILE= allows only" in cluster.bridge.log_since_start(), "the warning")
        cluster.bridge.signal(signal.SIGHUP)
        wait_for(lambda: "raft.conf: " in cluster.bridge.log_since_start(), "SIGHUP to be seen")
        assert "nothing has changed" in cluster.bridge.log_since_start()


HANGING_SYNC = """
    #define _GNU_SOURCE
    #include <dlfcn.h>
    #include <stdlib.h>
    #include <sys/uio.h>
    #include <unistd.h>
    static void *when_it_may(const char *name)
    {
        while (access(getenv("HANG"), F_OK) == 0)
            usleep(10000);
        return dlsym(RTLD_NEXT, name);
    }
    int fdatasync(int fd)
    {
        return ((int (*)(int))when_it_may("fdatasync"))(fd);
    }
    ssize_t pwritev(int fd, const struct iovec *parts, int n, off_t offset)
    {
        return ((ssize_t (*)(int, const struct iovec *, int, off_t))when_it_may("pwritev"))(fd, parts, n, offset);
    }
"""


def hang_follower(cluster, client, watchdog_s):
    """Starts a follower again whose syncs hang while a file is there, and makes that file once it has pinged. Returns the
    follower's id and the file's path; the watchdog is being withheld."""
    library, path = f"{cluster.dir}/hang.so", f"{cluster.dir}/hang"
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", library], input=HANGING_SYNC.encode(), check=True)
    victim = cluster.followers(cluster.wait_leader())[0]
    member, manager = cluster.members[victim], cluster.managers[victim]
    member.stop()
    environment = [f"LD_PRELOAD={library}", f"HANG={path}", f"WATCHDOG_USEC={int(watchdog_s * 1e6)}"]
    command = next(k for k, word in enumerate(member.command) if word.endswith("/raftd"))
    member.command[command:command] = environment
    first = len(manager.seen)
    member.start()
    wait_for(lambda: manager.find("WATCHDOG", first), "the first ping")
    with open(path, "w", encoding="ascii"):
        pass
    words_ok(client.ask("put", b"k", b"v"))
    wait_for(lambda: "watchdog pings are suspended" in member.log_since_start(), "the watchdog to be left alone")
    return victim, path


def test_a_hanging_disk_is_not_alive(env):
    """While a sync hangs the watchdog is not fed, although the loop turns; and it says why, once."""
    with ManagedCluster(env, n_members=3) as cluster, cluster.connect() as client:
        victim, path = hang_follower(cluster, client, WATCHDOG_S)
        member, manager = cluster.members[victim], cluster.managers[victim]
        pings = len(manager.find("WATCHDOG"))
        began = time.monotonic()
        wait_for(lambda: time.monotonic() - began > 2 * WATCHDOG_S, "two times the watchdog's time")
        assert len(manager.find("WATCHDOG")) == pings
        assert member.log_since_start().count("watchdog pings are suspended") == 1
        os.unlink(path)
        wait_for(lambda: len(manager.find("WATCHDOG")) > pings, "a ping after the disk answered")


def test_a_disk_that_answers_late_is_alive_at_once(env):
    """The watchdog is fed as soon as a sync returns that was in the way of a ping, not at the time of the next one: by then the
    watchdog's time would be over."""
    watchdog_s = 16
    with ManagedCluster(env, n_members=3) as cluster, cluster.connect() as client:
        victim, path = hang_follower(cluster, client, watchdog_s)
        manager = cluster.managers[victim]
        first = len(manager.seen)
        os.unlink(path)
        wait_for(lambda: cluster.raftctl("health", "--live", "--id", victim).returncode == 0, "the disk to answer")
        # The member reports a reload through the same socket, so this message comes after all earlier pings.
        assert cluster.raftctl("reload", "--id", victim).returncode == 0
        wait_for(lambda: manager.find("RELOADING", first), "the report of the reload")
        assert next(key for _, message in manager.seen[first:] for key in message if key in ("WATCHDOG", "RELOADING")) == "WATCHDOG"


def flood(connection, frame):
    """Sends the frame again and again, until the connection ends."""
    try:
        while True:
            connection.send(frame)
    except OSError:
        pass


def swallow(connection):
    """Reads whatever comes, until the connection ends."""
    try:
        while connection.socket.recv(1 << 20):
            pass
    except OSError:
        pass


def check_alive_under(env, readers):
    """A client sends without a pause, and reads the answers or not: the watchdog is fed, /healthz answers, SIGTERM stops."""
    xxh3 = zmtp.load_xxh3()
    if xxh3 is None:
        raise Skip("libxxhash cannot be loaded")
    with ManagedCluster(env, n_members=1, raft={"metrics_listen": "{dir}/%i.metrics"}) as cluster:
        manager = cluster.managers[1]
        items = [(k, GET, b"\1" + b"\0" * 7 + b"none") for k in range(2000)]
        frame = zmtp.client_frame(xxh3, cluster.name, items)
        with cluster.dial(1) as connection:
            sender = threading.Thread(target=flood, args=(connection, frame), daemon=True)
            for thread in sender, *(threading.Thread(target=reader, args=(connection,), daemon=True) for reader in readers):
                thread.start()
            first = len(manager.seen)
            wait_for(lambda: len(manager.find("WATCHDOG", first)) >= 8, "pings under load")
            assert sender.is_alive(), "the load has ended before the pings"
            assert get(f"{cluster.dir}/1.metrics", "/healthz")[0] == 200
            cluster.members[1].stop()


def test_a_member_without_a_pause_is_alive(env):
    """A client that always has another frame waiting keeps a member from neither its watchdog, its health nor its end."""
    check_alive_under(env, [swallow])


def test_a_client_that_reads_no_answers_holds_up_nobody(env):
    """The same with a client that asks and asks and reads nothing."""
    check_alive_under(env, [])


def get_stale(number, key):
    return number, GET, b"\1" + b"\0" * 7 + key


def take_until(connection, pattern):
    """Reads until the bytes were seen."""
    while pattern not in connection.receive():
        pass


def test_a_turn_takes_no_more_than_heartbeats_can_wait_for(env):
    """Clients' large frames are taken one a turn, however many there are, and many small reads are answered over some turns."""
    xxh3 = zmtp.load_xxh3()
    if xxh3 is None:
        raise Skip("libxxhash cannot be loaded")
    with ManagedCluster(env, n_members=1, raft={"metrics_listen": "{dir}/%i.metrics"}) as cluster:

        def counters():
            metrics = Metrics(f"{cluster.dir}/1.metrics")
            names = ("raftkv_client_frames_total", "raftkv_loop_turn_duration_seconds_count")
            outcomes = [metrics.value("raftkv_reads_total", outcome=outcome) for outcome in ("answered_stale", "busy")]
            return [metrics.value(name) for name in names] + outcomes

        n_frames = 16
        frame = zmtp.client_frame(xxh3, cluster.name, [get_stale(k, b"none") for k in range(50000)])
        before = counters()
        with cluster.dial(1) as connection:
            threading.Thread(target=swallow, args=(connection,), daemon=True).start()
            for _ in range(n_frames):
                connection.send(frame)
            # If the reading thread falls behind, the unread replies fill the client's budget, and the member rejects the last frames.
            wait_for(lambda: sum(counters()[2:]) - sum(before[2:]) == n_frames * 50000, "all answers")
        frames, turns, reads, _ = (now - then for now, then in zip(counters(), before))
        assert frames >= n_frames and reads >= n_frames * 50000 / 2
        assert turns >= frames, f"{frames} frames in {turns} turns"
        assert turns >= reads / 33000, f"{reads} reads in {turns} turns"


def test_reads_go_on_when_a_client_reads_again(env):
    """Reads that waited for a client's full queue are answered once it reads, also by a member that has nothing else to do."""
    xxh3 = zmtp.load_xxh3()
    if xxh3 is None:
        raise Skip("libxxhash cannot be loaded")
    with ManagedCluster(env, n_members=1, raft={"metrics_listen": "{dir}/%i.metrics"}) as cluster:
        with cluster.connect() as client:
            words_ok(client.ask("put", b"large", b"v" * 1000000))
        cluster.bridge.stop()
        with cluster.dial(1) as connection, cluster.dial(1) as other:

            def ask(number, key):
                """Returns after a turn that came later: each answer is a frame of its own."""
                connection.send(zmtp.client_frame(xxh3, cluster.name, [get_stale(number, key)]))
                for _ in range(2):
                    other.send(zmtp.client_frame(xxh3, cluster.name, [(number, LEADER, b"")]))
                    take_until(other, struct.pack("<Q", number))

            connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 17)
            numbers = itertools.count(0x1122334455660000)
            for _ in range(10):
                ask(next(numbers), b"large")

            def full():
                for _ in range(20):
                    ask(next(numbers), b"none")
                return Metrics(f"{cluster.dir}/1.metrics").value("raftkv_queue_items", queue="reads") > 0

            wait_for(full, "the client's queue to be full")
            last = next(numbers)
            ask(last, b"none")
            # A long turn, in which the queue runs empty: no signal of ZeroMQ's is left at its end.
            threading.Thread(target=swallow, args=(other,), daemon=True).start()
            frame = zmtp.client_frame(xxh3, cluster.name, [get_stale(k, b"none") for k in range(50000)])
            other.socket.sendall(b"".join(other.encode(frame) for _ in range(8)))
            take_until(connection, struct.pack("<Q", last))


def test_copied_machine_is_named(env):
    """A member's data directory runs a second time under the same public address, as behind NAT: the leader names the member and both addresses."""
    with ManagedCluster(env, 3) as cluster:
        leader = cluster.wait_leader()
        victim = next(k for k in cluster.ids if k != leader)
        cluster.members[victim].stop()
        shutil.copytree(f"{cluster.dir}/data", f"{cluster.dir}/copy")
        cluster.members[victim].start()
        config = f"{cluster.dir}/copy.conf"
        cluster.write_config(config)
        with open(config, encoding="ascii") as file:
            text = file.read().replace(f"{cluster.dir}/data", f"{cluster.dir}/copy")
        text = text.replace(f"[member {victim}]\n", f"[member {victim}]\nlisten = 127.0.0.2\n")
        with open(config, "w", encoding="ascii") as file:
            file.write(text)
        command = [cluster.program("raftd"), "--config", config, "--id", str(victim)]
        copy = Process("the copy", command, f"{cluster.dir}/copy.log", lambda process: process.running())
        cluster.processes.append(copy)
        copy.start()
        named = f"two processes run as member {victim}, at 127.0.0.1 and 127.0.0.1"
        wait_for(lambda: any(named in member.log_since_start() for member in cluster.members.values()), "the copy to be named")
        said = f"; two processes run as member {victim}, see the journal"
        wait_for(lambda: cluster.managers[leader].status().endswith(said), "the status line to say it")
        assert b"[!]duplicate_member" in cluster.raftctl("health", "--id", leader).stdout
        told = next(member for member in cluster.status()["members"] if member["id"] == leader)
        assert told["duplicate_member"] == victim and "duplicate_member" in told["alarms"], told
        copy.kill()
        cluster.processes.remove(copy)
