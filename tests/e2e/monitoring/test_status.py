"""Tests what `status` concludes when members are missing, or cannot be asked yet."""

import os
import pathlib
import socket
import subprocess
import time

import pytest
from cluster import GENEROUS_TIMEOUT_MS, Cluster, wait_for
from deadline import DEADLINE_S
from environment import SLOW_ELECTIONS

NEGATIVE, UNREACHABLE = 1, 3
BRIDGE_STARTUP_S = 2


def first_status_of_a_bridge(cluster, config):
    """Starts a bridge for a `status` request that waits at its socket already, and returns the lines of the reply."""
    path = pathlib.Path(cluster.dir, "activated.sock")
    path.unlink(missing_ok=True)
    with socket.create_server(str(path), family=socket.AF_UNIX) as listener, socket.socket(socket.AF_UNIX) as client:
        client.settimeout(DEADLINE_S)
        client.connect(str(path))
        client.sendall(b"status\n")
        client.shutdown(socket.SHUT_WR)
        script = f'exec 3<&{listener.fileno()}; LISTEN_PID=$$ LISTEN_FDS=1 exec "$@"'
        command = ["bash", "-c", script, "bash", cluster.program("raft-bridge"), "--config", config]
        with subprocess.Popen(command, pass_fds=[listener.fileno()], stderr=subprocess.DEVNULL) as bridge:
            try:
                return client.makefile().read().splitlines()
            finally:
                bridge.terminate()


def test_the_first_status_of_a_new_bridge_is_complete(cluster):
    """The request that starts a socket-activated bridge sees all members, even those that its raft.conf does not list."""
    config = f"{cluster.dir}/short.conf"
    peer, endpoint = cluster.endpoints[1]
    with open(config, "w", encoding="ascii") as file:
        file.write(f"[cluster]\nname = e2e\n[member 1]\npeer = {peer}\nclient = {endpoint}\n")

    def is_complete():
        began = time.monotonic()
        lines = first_status_of_a_bridge(cluster, config)
        has_all = sorted(line.split()[1] for line in lines[:-1]) == ["1", "2", "3"] and not any("unreachable" in line for line in lines)
        # Only a bridge that has used up its time for connecting may leave a member out. A busy machine can cause that.
        assert lines[-1] == "OK" and (has_all or time.monotonic() - began >= BRIDGE_STARTUP_S), lines
        return has_all

    wait_for(is_complete, "a first status with all members")


def wait_for_status(cluster, text):
    return wait_for(lambda: text in (result := cluster.raftctl("status")).stdout.decode() and result, f"status to say {text!r}")


@pytest.mark.elections
@pytest.mark.cluster(raft=SLOW_ELECTIONS)
def test_status_says_how_many_failures_are_tolerated(cluster):
    """Only healthy voters count. Without a quorum, status names the procedure for the recovery."""
    cluster.wait_voters(cluster.ids)
    wait_for_status(cluster, "1 failure is tolerated: 3 of 3 voters are healthy")
    assert cluster.status()["failures_tolerated"] == 1
    first, second = cluster.followers(cluster.wait_leader())
    cluster.members[first].stop()
    wait_for_status(cluster, "no further failure is tolerated: 2 of 3 voters are healthy")
    assert cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "member", "remove", first).returncode == 0
    cluster.forget_member(first)
    cluster.new_member(4).start()
    assert cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "member", "add", "--learner", 4, *cluster.endpoints[4]).returncode == 0
    wait_for_status(cluster, "no failure is tolerated: the cluster has 2 voters")
    cluster.members[second].stop()
    result = wait_for_status(cluster, '"Recover from ')
    assert b"no leader in term" in result.stdout and b"tolerated" not in result.stdout, result
    cluster.members[second].start()


def test_status_tells_an_unreachable_leader_from_none(env):
    """If only this host cannot reach the leader, status neither says "no leader" nor suggests a recovery."""
    with Cluster(env, n_members=3, endpoints="ipc", patient=False) as cluster:
        cluster.wait_voters(cluster.ids)
        leader = cluster.wait_leader()
        path = cluster.endpoints[leader][1].removeprefix("ipc://")
        os.rename(path, f"{path}.hidden")
        result = wait_for_status(cluster, f"cannot ask the leader (member {leader} in term")
        os.rename(f"{path}.hidden", path)
        assert result.returncode == NEGATIVE and b"Recover from" not in result.stdout, result


@pytest.mark.faults
@pytest.mark.cluster(n_members=1)
@pytest.mark.parametrize("command", ["status", "health"])
def test_a_silent_member_is_awaited_only_once(cluster, command):
    """Each step of the command would otherwise take the timeout anew. This member wakes up after the first step, which is too late."""
    # raftctl reads the saved members between its first and second step, so a named pipe there shows when that is.
    saved = pathlib.Path(cluster.data(1), "members")
    wait_for(saved.exists, "the member to save the members")
    cluster.members[1].pause()
    saved.unlink()
    os.mkfifo(saved)
    with subprocess.Popen(cluster.raftctl_command(command), stdout=subprocess.PIPE, text=True) as raftctl:
        with saved.open("wb"):
            saved.unlink()
            cluster.members[1].resume()
        output = raftctl.communicate(timeout=DEADLINE_S)[0]
    assert raftctl.returncode == UNREACHABLE and "unreachable" in output, output
