"""Tests that the leader's view of its followers shows in status, health, /readyz, metrics, the journal and rolling restarts."""

import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest
from access_keys import write_private_key
from cluster import wait_for, words_ok
from deadline import DEADLINE_S
from environment import SLOW_ELECTIONS
from scrape import Metrics, get
from operating.keyed_cluster import WithKeys, public_key
from operating.fake_systemctl import Systemd

NEGATIVE = 1
TIMEOUT = 5
REMOVED = 69
SOCKETS = {"metrics_listen": "{dir}/%i.metrics"}


@pytest.mark.elections
def test_a_member_whose_answers_are_lost(env):
    """A follower whose replies do not reach the leader is reported as unhealthy everywhere, and blocks rolling restarts.
    The warnings end once the leader hears it again."""
    with WithKeys(env, n_members=3, raft=SOCKETS | SLOW_ELECTIONS) as cluster:
        cluster.wait_voters(cluster.ids)
        leader = cluster.wait_leader()
        lost, other = cluster.followers(leader)
        systemd, new_keys = Systemd(cluster), []

        def restart_with_unknown_key(unit):
            """The member then hears the leader, but its replies are rejected."""
            new_keys.append(write_private_key(pathlib.Path(cluster.dir, f"private/member-{lost}.key")))
            return systemd.restart_member(unit)

        systemd.restart = restart_with_unknown_key
        result = systemd.raftctl("--timeout", 10000, "--id", lost, "restart", "--rolling")
        assert result.returncode == TIMEOUT and "its replies do not reach the leader" in result.stderr, result
        assert cluster.raftctl("delete", ".raft-http/sync/restart").returncode == 0  # The turn would be the first reason.
        result = systemd.raftctl("--timeout", 5000, "--id", other, "restart", "--rolling")
        assert result.returncode == NEGATIVE and "no acknowledgement from 1." in result.stderr, result
        assert systemd.restarted() == [lost]

        words_ok(cluster.connect().ask("put", "a", "1"))
        wait_for(lambda: cluster.member_status()[lost]["ready"] is False, "the member to learn that it is not heard")
        members = cluster.member_status()
        assert members[lost]["follows"] == leader and members[lost]["ready"] is False and members[other]["ready"], members
        seen = members[lost]["replication"]
        assert seen["state"] == "silent" and seen["lag"] > 0 and seen["silence_seconds"] > 1, seen
        assert members[other]["replication"]["state"] == "current" and members[leader]["replication"] is None
        status = cluster.expect("status")
        assert f"3 of 3 members reachable, but the leader does not hear member {lost}\n" in status, status
        assert [f"member {lost} silent"] == [" ".join(line.split()[:3]) for line in status.splitlines() if "silent" in line], status
        for words in ((), ("--id", lost)):
            health = cluster.raftctl("health", *words)
            assert health.returncode == NEGATIVE and health.stdout.count(b"[-]replication") == 1, health
        assert cluster.raftctl("health", "--live").returncode == cluster.raftctl("health", "--id", other).returncode == 0
        wait_for(lambda: get(f"{cluster.dir}/{lost}.metrics", "/readyz")[0] == 503, "/readyz to fail")
        metrics = Metrics(f"{cluster.dir}/{leader}.metrics")
        assert [metrics.value("raftkv_peer_silent", peer=k) for k in (lost, other)] == [1, 0]
        assert metrics.value("raftkv_missing_followers") == 1
        page = json.loads(get(f"{cluster.dir}/{leader}.metrics", "/state.json")[1])
        assert [problem["member"] for problem in page["problems"]] == [lost], page["problems"]
        log = cluster.members[leader].log_since_start
        wait_for(lambda: f"member {lost} has not replied to the leader" in log(), "the warning")

        cluster.expect("key", "add", "--force", "member", lost, *new_keys)
        wait_for(lambda: f"member {lost} replies and is up to date again" in log(), "the end of the warning")
        wait_for(lambda: cluster.raftctl("health").returncode == 0, "a healthy cluster")
        wait_for(lambda: get(f"{cluster.dir}/{lost}.metrics", "/readyz")[0] == 200, "/readyz to pass")


@pytest.mark.faults
def test_a_member_that_pauses_is_replaced_last(cluster):
    """`member replace` does not remove the old member before the new member votes, even if the old member pauses for a few seconds."""
    cluster.wait_voters(cluster.ids)
    old = cluster.followers(cluster.wait_leader())[0]
    cluster.new_member(4)
    cluster.forget_member(4)
    cluster.members[old].pause()
    command = cluster.raftctl_command("--timeout", 2500, "member", "replace", old, 4, *cluster.endpoints[4])
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as replace:

        def is_silent():
            seen = cluster.member_status()[old]["replication"]
            return seen is not None and seen["silence_seconds"] > 4

        wait_for(is_silent, "some seconds of silence")
        cluster.members[old].resume()
        said = replace.communicate(timeout=DEADLINE_S)
    assert replace.returncode == TIMEOUT and b"has no vote yet" in said[1], said
    cluster.wait_voters([1, 2, 3])


def test_a_removed_member_without_a_key_learns_it(env):
    """If a member and its key are removed while the member is down, it exits after its next start.
    If the other members can no longer inform it, its journal names removal as the first possible cause of the rejected connections."""
    with WithKeys(env, n_members=3) as cluster:
        cluster.wait_voters(cluster.ids)
        shutil.copytree(cluster.dir, f"{cluster.dir}/host3", ignore=shutil.ignore_patterns("data", "host3", "*.sock"))
        removed = cluster.members[3]
        removed.command[removed.command.index("--config") + 1] = f"{cluster.dir}/host3/raft.conf"
        removed.stop()
        cluster.expect("member", "remove", 3)
        cluster.forget_member(3)
        cluster.expect("key", "remove", "--force", public_key(cluster, "member-3.key"))
        for k in cluster.ids:
            cluster.expect("reload", "--id", k)
        removed.start(wait=False)
        removed.wait_exit(REMOVED)
        cluster.write_config()
        for k in cluster.ids:
            cluster.restart(k)
        removed.start()
        wait_for(lambda: "not in the list, it was removed" in removed.log_since_start(), "the refusal to be explained")


def test_a_lost_authorized_keys_is_named(env):
    """A rolling restart is rejected if a member's key file contains another member's key, or if authorized_keys is missing.
    The missing file is also noticed when the private keys are encrypted."""
    with WithKeys(env, n_members=3) as cluster:
        cluster.wait_voters(cluster.ids)
        systemd = Systemd(cluster)
        private, path = f"{cluster.dir}/private", f"{cluster.dir}/authorized_keys"
        shutil.copy(f"{private}/member-3.key", f"{private}/member-2.key")
        result = systemd.raftctl("restart", "--rolling")
        assert result.returncode == NEGATIVE and "does not accept the member's key" in result.stderr, result
        os.remove(path)
        for suffix in ("", ".encrypted"):
            os.rename(f"{private}/cluster.key", f"{private}/cluster.key{suffix}")
            result = systemd.raftctl("restart", "--rolling")
            assert result.returncode == NEGATIVE and f"could not start again: {path} is missing" in result.stderr, result
            health = cluster.raftctl("health")
            assert health.returncode != 0 and f"[-]next start: {path} is missing" in health.stdout.decode(), health
        assert systemd.restarted() == []


def test_no_member_is_stopped_that_could_not_start_again(env):
    """If a member's key, configuration section or data are missing, `restart --rolling` stops no member, and health says why."""
    with WithKeys(env, n_members=3) as cluster:
        cluster.wait_voters(cluster.ids)
        systemd = Systemd(cluster)
        for path, reason in ((f"{cluster.dir}/private/member-2.key", "member-2.key"), (f"{cluster.dir}/private/cluster.key", "cluster.key")):
            wait_for(lambda: cluster.raftctl("health").returncode == 0, "a healthy cluster")
            assert cluster.member_status()[2]["alarms"] == []
            os.rename(path, f"{path}.away")
            result = systemd.raftctl("restart", "--rolling")
            assert result.returncode == NEGATIVE and "could not start again" in result.stderr and reason in result.stderr, result
            health = cluster.raftctl("health", "--id", 2)
            assert health.returncode == NEGATIVE and re.search(rf"\[-]next start: .*{reason}", health.stdout.decode()), health
            assert cluster.member_status()[2]["alarms"] == ["next_start"]
            wait_for(lambda reason=reason: reason in cluster.members[2].log_since_start(), "the journal to name the file")
            os.rename(f"{path}.away", path)
        os.rename(path, f"{path}.encrypted")  # An encrypted key counts as present, because systemd would decrypt it.
        assert systemd.raftctl("restart", "--rolling", "--dry-run").returncode == 0
        os.rename(f"{path}.encrypted", path)
        config = pathlib.Path(cluster.config)
        text = config.read_text(encoding="ascii")
        for old, new, reason in (("[member 2]", "[member 7]", "no section [member 2]"), ("/data\n", "/other\n", "which raft.conf names, does not exist")):
            config.write_text(text.replace(old, new), encoding="ascii")
            result = systemd.raftctl("restart", "--rolling")
            assert result.returncode == NEGATIVE and reason in result.stderr, result
        assert systemd.restarted() == []
