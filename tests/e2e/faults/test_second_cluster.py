"""Tests that restored, recovered and cloned clusters do not harm the cluster whose name, keys and data they have."""

import os
import pathlib
import shutil

import manual
import pytest
from cluster import GENEROUS_TIMEOUT_MS, Cluster, Process, member_ready, wait_for, words_ok
from injection.timeouts import ask_until_served
from operating.membership_commands import done
from shown_output import expect_shown


def use_state_directory(bridge, directory):
    os.makedirs(directory, exist_ok=True)
    bridge.kill()
    bridge.command = ["env", f"STATE_DIRECTORY={directory}", *bridge.command]
    bridge.start()


def write_second_config(cluster, moved):
    """Writes a copy of raft.conf with another data_root, in which the members in `moved` have new addresses."""
    text = pathlib.Path(cluster.config).read_text(encoding="ascii").replace(f"{cluster.dir}/data", f"{cluster.dir}/second")
    for k, endpoints in cluster.make_endpoints(moved).items():
        for old, new in zip(cluster.endpoints[k], endpoints):
            text = text.replace(f"{old}\n", f"{new}\n")
    path = pathlib.Path(cluster.dir, "second.conf")
    path.write_text(text, encoding="ascii")
    return path


def start_second_member(cluster, config, k):
    command = [cluster.program("raftd"), "--config", config, "--id", str(k)]
    member = Process(f"second member {k}", command, f"{cluster.dir}/second-{k}.log", member_ready)
    cluster.processes.append(member)
    member.start()
    return member


def value_of(cluster, key, path=None):
    """Returns the key's value as the bridge reads it, or None while the bridge finds no leader."""
    with cluster.connect_to(path or cluster.socket) as client:
        reply = client.ask("get", key)
    assert reply[0] == b"VALUE" or reply[:2] == [b"ERR", b"no_quorum"], f"{reply}"
    return reply[2] if reply[0] == b"VALUE" else None


def restore_drill(env, moved):
    """Restores a backup as a second member 1. The first cluster must keep the write that the backup lacks, and keep serving."""
    with Cluster(env, n_members=3) as cluster, cluster.connect() as client:
        cluster.wait_voters(cluster.ids)
        words_ok(client.ask("put", b"before", b"yes"))
        done(cluster.raftctl("backup", f"{cluster.dir}/backup"))
        words_ok(client.ask("put", b"paid", b"yes"))
        if not moved:
            cluster.members[1].stop()
        config = write_second_config(cluster, moved)
        os.makedirs(f"{cluster.dir}/second/1")
        done(cluster.raftctl("--id", 1, "restore", "--no-wait", "--force", "--data", f"{cluster.dir}/second/1", f"{cluster.dir}/backup", config=config))
        drill = start_second_member(cluster, config, 1)
        for k in (2, 3):
            log = cluster.members[k].log_since_start
            wait_for(lambda log=log: "belongs to another cluster" in log(), f"member {k} to name the drill")
            assert "member 1 at " in log() and "data directory" not in log(), log()
            health = cluster.raftctl("health", "--id", k)
            assert b"[!]other_cluster" in health.stdout and b"[-]founding" not in health.stdout, f"{health}"
            expect_shown("recovery-other-cluster", health.stdout.decode())
        if not moved:
            wait_for(lambda: "rejects writes and reads" in drill.log_since_start(), "the drill to restrain itself")
        for k in (2, 3):  # The bridge has to find its leader again while the drill, with its higher term, is running.
            cluster.members[k].stop()
            cluster.members[k].start()
            assert wait_for(lambda: value_of(cluster, b"paid"), "a leader") == b"yes"
        words_ok(client.ask("put", b"later", b"yes"))
        drill.stop()
        wait_for(lambda: all(b"paid" in cluster.raftctl("dump", "--id", k).stdout for k in (2, 3)), "the data of the restarted members")


@pytest.mark.elections
def test_restore_drill_on_a_spare_host(env):
    """The drill has the cluster's name and keys, and another address."""
    restore_drill(env, moved=[1])


@pytest.mark.elections
def test_restore_drill_in_the_place_of_a_stopped_member(env):
    """The drill replies to members and bridges at the address of member 1."""
    restore_drill(env, moved=[])


@pytest.mark.elections
def test_cloned_hosts_form_a_cluster_of_their_own(env):
    """The clones have new addresses, and copies of all directories. Their bridge never reaches the original, even before they start."""
    with Cluster(env, n_members=3, bridge={"request_timeout_ms": 3000}) as cluster:
        cluster.wait_voters(cluster.ids)
        use_state_directory(cluster.bridge, f"{cluster.dir}/state")
        with cluster.connect() as client:
            words_ok(ask_until_served(client, "put", b"customer", b"original"))
        cluster.wait_agreement()
        wait_for(lambda: os.path.exists(f"{cluster.dir}/state/members"), "the bridge to remember the members")
        for k in cluster.ids:
            cluster.members[k].stop()
            shutil.copytree(cluster.data(k), f"{cluster.dir}/second/{k}")
            cluster.members[k].start()
        shutil.copytree(f"{cluster.dir}/state", f"{cluster.dir}/second/state")
        config, path = write_second_config(cluster, cluster.ids), f"{cluster.dir}/second.sock"
        bridge = cluster.make_bridge("second-bridge", config, path)
        bridge.command = ["env", f"STATE_DIRECTORY={cluster.dir}/second/state", *bridge.command]
        cluster.processes.append(bridge)
        bridge.start()
        assert value_of(cluster, b"customer", path) is None
        start_second_member(cluster, config, 1)
        assert value_of(cluster, b"customer", path) is None
        for k in (2, 3):
            start_second_member(cluster, config, k)
        assert wait_for(lambda: value_of(cluster, b"customer", path), "the clones to elect a leader") == b"original"
        with cluster.connect_to(path) as client:
            words_ok(ask_until_served(client, "put", b"customer", b"clone"))
        assert wait_for(lambda: value_of(cluster, b"customer"), "the original's leader") == b"original"
        wait_for(lambda: cluster.raftctl("health", config=config).returncode == 0, "the clones to be healthy")
        listed = cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "member", "list", config=config).stdout.decode()
        assert "tcp://" in listed and not any(f"{peer} " in listed for peer, _client in cluster.endpoints.values()), listed


@pytest.mark.elections
def test_fence_and_bridge_outlast_restarts_until_they_are_undone(env):
    """After a recovery neither the old members nor the bridge serve the old data again, until the operator deletes their files."""
    with Cluster(env, n_members=3, bridge={"request_timeout_ms": 1000}) as cluster:
        cluster.wait_voters(cluster.ids)
        use_state_directory(cluster.bridge, f"{cluster.dir}/state")
        done(cluster.raftctl("put", "k", "old"))
        assert wait_for(lambda: value_of(cluster, b"k"), "a leader") == b"old"
        cluster.wait_agreement()
        for k in cluster.ids:
            cluster.members[k].stop()
        done(cluster.raftctl("recover", "--no-wait", "--data", cluster.data(3), "--yes"))
        cluster.members[3].start()
        cluster.wait_voters([3])
        done(cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "put", "k", "new"))
        assert wait_for(lambda: value_of(cluster, b"k"), "the bridge to move") == b"new"
        fences = [pathlib.Path(cluster.data(k), "fenced") for k in (1, 2)]
        for k in (1, 2):
            cluster.members[k].start()
        wait_for(lambda: all(fence.exists() for fence in fences), "the old members to be fenced")

        cluster.members[3].stop()
        for k in (1, 2):
            cluster.members[k].stop()
            cluster.members[k].start()
            assert "the cluster was recovered without this member" in cluster.members[k].log_since_start()
        for k, fence in zip((1, 2), fences):
            cluster.members[k].stop()
            fence.unlink()
            cluster.members[k].start()
        cluster.bridge.stop()
        cluster.bridge.start()
        wait_for(lambda: "This bridge has left that cluster" in cluster.bridge.log_since_start(), "the bridge to meet the old leader")
        assert value_of(cluster, b"k") is None

        assert manual.commands("recovery", "Recover from split brain")[-2:] == ["rm -f /var/lib/raft-bridge/cluster", "systemctl restart raft-bridge"]
        os.unlink(f"{cluster.dir}/state/cluster")
        cluster.bridge.stop()
        cluster.bridge.start()
        assert wait_for(lambda: value_of(cluster, b"k"), "the bridge to return") == b"old"
