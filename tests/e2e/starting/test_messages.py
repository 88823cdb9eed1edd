"""Tests unusual environments and common errors. Each case must work, or produce a message with the cause and the remedy."""

import json
import os
import pathlib
import subprocess

import pytest
from cluster import Cluster, wait_for
from deadline import DEADLINE_S
from environment import SLOW_ELECTIONS
from operating.keyed_cluster import WithKeys
from operating.unprivileged_user import User

NEGATIVE, USAGE, CONFIG = 1, 2, 78


def test_words_and_options_as_other_tools_have_them(env):
    """Options may follow arguments, a value may look like an option, and command names of other tools get a helpful hint."""
    with Cluster(env, n_members=1) as cluster:
        assert cluster.raftctl("put", "k", "--json", "-t", "1h").stdout.startswith(b"OK ")
        assert json.loads(cluster.raftctl("get", "k", "--json").stdout)["value"] == "--json"
        assert cluster.raftctl("ttl", "k").stdout != b"never\n"
        assert json.loads(cluster.raftctl("watch", "k", "-i", "--json", "--count", 1).stdout)["key"] == "k"
        result = cluster.raftctl("get", "k", "--json", "other")
        assert result.returncode == USAGE and b"unexpected argument other" in result.stderr, result
        for word, meant in (("del", b"delete"), ("set", b"put"), ("ls", b"scan -k"), ("keys", b"scan -k")):
            result = cluster.raftctl(word, "k")
            assert result.returncode == USAGE and b"Write: raftctl " + meant in result.stderr, result
        assert b"raftctl backup FILE" in cluster.raftctl("snapshot", "save", "file").stderr
        assert b"raftctl export PREFIX" in cluster.raftctl("dump", "--id", "1", "cfg/").stderr
        with cluster.connect() as client:
            client.send(b"*2\r\n$8\r\nSENTINEL\r\n$7\r\nmasters\r\n")
            assert b"needs no Sentinel" in client.socket.recv(1000)


@pytest.mark.elections
def test_status_for_a_user_and_events_in_a_pipe(env):
    """A user without a credential gets the status through the bridge. watch-cluster writes no heartbeats into a pipe."""
    with Cluster(env, n_members=2, raft=SLOW_ELECTIONS) as cluster:
        cluster.wait_voters(cluster.ids)
        user, leader = User(cluster), cluster.wait_leader()

        def names_leader():
            """The bridge waits only briefly for each member, so its status can lack a leader that is stalled."""
            result = user.run("status")
            return result.returncode == 0 and f"member {leader} leader term".encode() in result.stdout

        wait_for(names_leader, "the status to name the leader")
        assert b"/readyz" in user.run("health").stderr
        with subprocess.Popen(cluster.raftctl_command("watch-cluster"), stdout=subprocess.PIPE) as watch:
            try:
                assert b" beat " in cluster.raftctl("watch-cluster", "--count", 10).stdout
                cluster.members[leader].kill()
                lines = list(iter(lambda: b"" if b"NO HEARTBEATS" in (line := watch.stdout.readline()) else line, b""))
            finally:
                watch.terminate()
        assert lines and not any(b" beat " in line for line in lines), lines
        wait_for(lambda: user.run("status").returncode == NEGATIVE, "the status to lack a leader")


def test_a_start_in_odd_surroundings_says_what_to_do(env):
    """Messages explain a rejected key, a file size limit, key files on a secret volume, and a link-local address."""
    with WithKeys(env, n_members=1) as cluster:
        stranger = pathlib.Path(cluster.dir, "other")
        stranger.mkdir()
        assert cluster.raftctl("init", 1, config=stranger / "raft.conf").returncode == 0
        for command in ("status", "health"):
            said = cluster.raftctl("--key", stranger / "private/operator.key", command).stdout
            assert b"rejects the credentials of this host" in said and b"unreachable" not in said, said
        cluster.members[1].stop()

        def refusal(*before):
            result = subprocess.run([*before, *cluster.members[1].command], capture_output=True, text=True, timeout=DEADLINE_S, check=False)
            assert result.returncode == CONFIG, result
            return result.stderr

        assert "file size limit is 1024 KiB" in refusal("prlimit", f"--fsize={1 << 20}")
        os.chmod(f"{cluster.dir}/private/member-1.key", 0o440)
        assert "CREDENTIALS_DIRECTORY" in refusal()
        cluster.members[1].command[:0] = ["env", f"CREDENTIALS_DIRECTORY={cluster.dir}/private"]
        cluster.members[1].start()
        cluster.members[1].stop()
        cluster.members[1].command.append("--check-config")
        cluster.endpoints[1][0] = "tcp://[fe80::1]:7401"
        cluster.write_config()
        assert "link-local" in refusal()


@pytest.mark.elections
def test_advice_without_a_quorum(env):
    """Without a quorum, status and backup say what to do. Without any reply, status does not claim that there is no leader."""
    with Cluster(env, n_members=2) as cluster:
        cluster.wait_voters(cluster.ids)
        cluster.members[cluster.wait_leader()].kill()
        wait_for(lambda: b"Recover from quorum loss" in cluster.raftctl("status").stdout, "the survivor to notice that no member leads")
        assert b"add --id N" in cluster.raftctl("backup", f"{cluster.dir}/backup", patient=False).stderr
        for member in cluster.members.values():
            if member.running():
                member.kill()
        assert b"state unknown, 0 of 2 members reachable" in cluster.raftctl("status").stdout
