"""Tests that a member which cannot start yet logs the reason, waits, and starts as soon as it can."""

import fcntl
import os
import pathlib
import pwd
import shutil
import signal
import socket
import subprocess
import time

from cluster import Cluster, Process, Skip, free_ports, member_ready, wait_for, words_ok
from scrape import get
from operating.managed_cluster import ManagedCluster

NOT_OURS = "tcp://192.0.2.1:7401"  # This address is reserved for documentation, so no host has it.


class Unstarted(ManagedCluster):
    """A cluster that does not start its member, so that the test can first set up an obstacle."""

    def start(self):
        pass


def listen_at(endpoint):
    host, port = endpoint.removeprefix("tcp://").rsplit(":", 1)
    return socket.create_server((host, int(port)))


def test_what_may_pass_is_waited_for(env):
    """A member waits for a missing address and for a port in use, and names each in the journal and the status line.
    Meanwhile `systemctl start` returns, and `systemctl stop` works."""
    with Unstarted(env, n_members=1) as cluster:
        member, manager = cluster.members[1], cluster.managers[1]
        peer, client = cluster.endpoints[1]
        cluster.endpoints[1] = [NOT_OURS, client]
        cluster.write_config()
        member.start(wait=False)
        missing = f"cannot listen on {NOT_OURS}: this host does not have the address"
        wait_for(lambda: missing in manager.status(), "the status line to name the address")
        wait_for(lambda: manager.find("EXTEND_TIMEOUT_USEC"), "more time to be asked for")
        member.stop()

        member.start(wait=False)
        wait_for(lambda: missing in member.log_since_start(), "the journal to name the address")
        # The waiting member reads the file again and again, and would report an empty one as a further problem.
        draft = pathlib.Path(cluster.dir, "draft.conf")
        draft.write_text("[cluster]\nname = half written", encoding="ascii")
        draft.rename(cluster.config)
        wait_for(lambda: "raft.conf:2" in manager.status(), "the mistake in the file to be named")
        with listen_at(client):
            cluster.endpoints[1] = [peer, client]
            cluster.write_config(draft)
            draft.rename(cluster.config)
            missing = f"cannot listen on {client}: another process listens there"
            wait_for(lambda: missing in manager.status(), "the status line to name the port")
            wait_for(lambda: manager.find("READY"), "the service manager to be released")
            first = len(manager.seen)
            wait_for(lambda: manager.find("WATCHDOG", first), "the watchdog to be fed")
            assert " is ready" not in member.log_since_start()
        member.wait_ready()
        cluster.wait_leader()
        log = member.log_since_start()
        assert log.count("cannot start yet") == 3, log
        assert f"because of this problem: {missing}" in log, log


def test_a_stop_between_two_attempts_is_clean(env):
    """SIGTERM also ends a waiting member with status 0 if it arrives when the pause between two attempts is over."""
    with Unstarted(env, n_members=1) as cluster:
        member = cluster.members[1]
        os.rmdir(cluster.data(1))
        member.start(wait=False)
        wait_for(lambda: "cannot start yet" in member.log_since_start(), "the first attempt to fail")
        member.process.send_signal(signal.SIGSTOP)
        time.sleep(1.1)  # The pause lasts one second.
        member.process.terminate()
        member.process.send_signal(signal.SIGCONT)
        member.wait_exit(0)


def test_the_data_directory_is_waited_for(env):
    """raftd never creates its data directory, and waits for it, because the disk may be mounted late.
    It also waits while another raftd, started by hand, still uses the directory."""
    with Unstarted(env, n_members=1) as cluster:
        by_hand = cluster.members[1]
        os.rmdir(cluster.data(1))
        by_hand.start(wait=False)
        missing = f"the data directory {cluster.data(1)} does not exist"
        wait_for(lambda: missing in by_hand.log_since_start(), "the directory to be named")
        assert not os.path.exists(cluster.data(1))
        os.mkdir(cluster.data(1))
        by_hand.wait_ready()
        cluster.endpoints |= cluster.make_endpoints([1])
        cluster.write_config(f"{cluster.dir}/other.conf")
        command = [cluster.program("raftd"), "--config", f"{cluster.dir}/other.conf", "--id", "1"]
        unit = Process("unit", command, f"{cluster.dir}/unit.log", member_ready)
        cluster.processes.append(unit)
        unit.start(wait=False)
        wait_for(lambda: "is in use by another process" in unit.log_since_start(), "the directory to be named")
        by_hand.stop()
        unit.wait_ready()


def test_a_directory_of_another_user_is_named(env):
    """If a manual start as root left files owned by root, the service logs the chown command, and starts once that is run."""
    if os.geteuid() != 0 or not shutil.which("setpriv"):
        raise Skip("running as another user needs root and setpriv")
    with Unstarted(env, n_members=1) as cluster:
        user = pwd.getpwnam("nobody")
        member, data = cluster.members[1], cluster.data(1)
        member.command = ["setpriv", f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--clear-groups", *member.command]
        os.chmod(cluster.dir, 0o755)
        for path in (data, f"{cluster.dir}/private", f"{cluster.dir}/private/cluster.key", f"{cluster.dir}/private/member-1.key"):
            os.chown(path, user.pw_uid, user.pw_gid)
        member.start()
        cluster.wait_leader()
        member.stop()
        files = [entry.path for entry in os.scandir(data)]
        for path in files:
            os.chown(path, 0, 0)
        member.start(wait=False)
        wait_for(lambda: f"chown -R nobody: {data}" in member.log_since_start(), "the command to be named")
        assert "belongs to user root, but this member runs as user nobody" in member.log_since_start()
        for path in files:
            os.chown(path, user.pw_uid, user.pw_gid)
        member.wait_ready()


def test_a_bridge_serves_without_its_metrics(env):
    """While the metrics address is unavailable, the bridge serves clients. It serves metrics as soon as it can bind the address."""
    port = free_ports(1)[0]
    with listen_at(f"tcp://127.0.0.1:{port}") as taken:
        with Cluster(env, n_members=1, bridge={"metrics_listen": f"tcp://127.0.0.1:{port}"}) as cluster:
            with cluster.connect() as client:
                words_ok(client.ask("put", b"k", b"v"))
            log = cluster.bridge.log_since_start
            wait_for(lambda: "trying again" in log(), "the journal to name the problem")
            taken.close()
            wait_for(lambda: "serving metrics" in log(), "the metrics")
            assert get(("127.0.0.1", port), "/metrics")[0] == 200


def test_room_on_the_disk_is_waited_for(env):
    """A member that first starts on a full disk waits, and starts by itself once there is space."""
    with Unstarted(env, n_members=1) as cluster:
        member, data = cluster.members[1], cluster.data(1)
        mount = ["mount", "-t", "tmpfs", "-o", "size=8m", "raft-e2e", data]
        if os.geteuid() != 0 or subprocess.run(mount, capture_output=True, check=False).returncode != 0:
            raise Skip("a small disk needs root, and mounts")
        try:
            member.start(wait=False)
            missing = "the disk has no space for a file of"
            wait_for(lambda: missing in cluster.managers[1].status(), "the status line to say what is missing")
            subprocess.run(["mount", "-o", "remount,size=128m", data], check=True)
            member.wait_ready()
            cluster.wait_leader()
            assert missing in member.log_since_start()
            member.stop()
        finally:
            subprocess.run(["umount", "--lazy", data], check=True)


def test_a_log_that_nobody_reads_stops_nobody(env):
    """A member and a bridge whose standard error is a full pipe still serve clients, and stop on SIGTERM."""
    with Cluster(env, n_members=1) as cluster:
        pipe = f"{cluster.dir}/log"
        os.mkfifo(pipe)
        with open(pipe, "r+b", buffering=0) as log:
            log.write(bytes(fcntl.fcntl(log, fcntl.F_GETPIPE_SZ)))
            for process in (cluster.members[1], cluster.bridge):
                process.stop()
                process.process = subprocess.Popen(process.command, stdin=subprocess.DEVNULL, stderr=log)
            cluster.bridge.wait_ready()
            cluster.wait_leader()
            words_ok(cluster.connect().ask("put", "a", "1"))
            cluster.bridge.stop()
            cluster.members[1].stop()
