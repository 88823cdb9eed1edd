"""Who belongs to the cluster: founding it, members that lose their disks, that are added, removed, replaced."""

import contextlib
import os
import re
import shutil
import subprocess
import time

import pytest
from cluster import GENEROUS_TIMEOUT_MS, Cluster, wait_for, words_ok
from deadline import DEADLINE_S
from kvclient import ask_all, join
from load import Counting
from operating.membership_commands import CTL_NEGATIVE, EXIT_REMOVED, Unstarted, add, done, fill, refused, remove, verify
from operating.releases import NEWEST_LEVEL, PREVIOUS


# Founding


def found(env, order, patience_ms):
    """Members are started one by one; before the last one nobody comes to lead, however long that is waited for."""
    with Unstarted(env, n_members=len(order)) as cluster:
        cluster.bridge.start()
        for k in order[:-1]:
            cluster.members[k].start()
            assert cluster.membership(patience_ms) is None, "founded without having heard from everybody"
        cluster.members[order[-1]].start()
        began = time.monotonic()
        cluster.wait_voters(cluster.ids)
        took = time.monotonic() - began
        verify(cluster, fill(cluster, 100))
        cluster.wait_agreement()
        founded = [k for k in cluster.ids if "bootstrapping the cluster" in cluster.members[k].log_since_start()]
        assert founded == [1], f"founded by {founded}"
        return took


def test_three_found_a_cluster_in_any_order(env):
    """Three members, started seconds apart: the first of them founds it once all were heard, in whatever order."""
    took = [found(env, order, 1200) for order in ([1, 2, 3], [3, 2, 1], [2, 1, 3])]
    env.note(f"all vote {max(took):.1f} s after the last start")


def test_five_found_a_cluster_in_any_order(env):
    """Five members, started one after another in the two extreme orders."""
    took = [found(env, order, 700) for order in ([5, 4, 3, 2, 1], [1, 2, 3, 4, 5])]
    env.note(f"all vote {max(took):.1f} s after the last start")


def test_bootstrap_founds_without_the_one_that_never_comes(env):
    """With one configured member missing nothing is founded, until the operator says so; the missing one joins later."""
    with Unstarted(env, n_members=3) as cluster:
        cluster.bridge.start()
        cluster.members[2].start()
        cluster.members[3].start()
        assert cluster.membership(3000) is None  # many rounds of hellos: nobody comes to lead
        status = cluster.raftctl("status")
        assert status.returncode == 1 and b"Start the missing members" in status.stderr and b"bootstrap" in status.stderr, f"{status}"
        done(cluster.raftctl("bootstrap", "--id", 3))
        cluster.wait_voters([2, 3])
        assert cluster.raftctl("status").stderr == b""
        refused(cluster.raftctl("bootstrap", "--id", 3), "The cluster already exists")
        pairs = fill(cluster, 100)
        assert b"feature level 10" in cluster.raftctl("status").stdout
        refused(cluster.raftctl("bootstrap", "--id", 2), "The cluster already exists")
        cluster.members[1].start()
        cluster.wait_voters([1, 2, 3])
        verify(cluster, pairs)
        cluster.wait_agreement()


@pytest.mark.parametrize("running", [[3], [2, 3]], ids=["one", "two"])
def test_bootstrap_serves_ttls_and_leases_before_the_others_start(env, running):
    """After a forced bootstrap, the cluster's time runs without the missing members, and they join later."""
    with Unstarted(env, n_members=3) as cluster:
        cluster.bridge.start()
        for k in running:
            cluster.members[k].start()
        done(cluster.raftctl("bootstrap", "--id", 3))
        cluster.wait_voters(running)
        pairs = fill(cluster, 10)
        done(cluster.raftctl("lease", "grant", "worker", "1h"))
        done(cluster.raftctl("lease", "lock", "worker", "lock", "1"))
        done(cluster.raftctl("put", "--ttl", "1h", "long", "1"))
        done(cluster.raftctl("put", "--ttl", "1s", "short", "1"))
        wait_for(lambda: cluster.raftctl("get", "short").returncode == CTL_NEGATIVE, "the key to expire")
        for k in cluster.ids:
            if k not in running:
                cluster.members[k].start()
        cluster.wait_voters(cluster.ids)
        verify(cluster, pairs | {b"lock": b"1", b"long": b"1"})
        cluster.wait_agreement()


def test_status_names_the_missing_member_that_holds_the_level(env):
    """A cluster was bootstrapped at a lower feature level, and cannot raise it until the missing member has joined."""
    with Unstarted(env, n_members=2, raft={"feature_level_max": PREVIOUS.level}) as cluster:
        cluster.bridge.start()
        cluster.members[2].start()
        done(cluster.raftctl("bootstrap", "--id", 2))
        cluster.wait_voters([2])
        del cluster.settings["raft"]["feature_level_max"]
        cluster.write_config()
        done(cluster.raftctl("reload", "--id", 2))
        wait_for(lambda: b"feature level %d; to raise it, start member 1\n" % PREVIOUS.level in cluster.raftctl("status").stdout, "status to name member 1")
        cluster.members[1].start()
        cluster.wait_feature_level(NEWEST_LEVEL)


def test_bootstrap_is_refused_beside_a_member_with_data(env):
    """Two of three members come back with empty disks at the same time: nothing leads, and no empty cluster is founded beside the data."""
    with Cluster(env, n_members=3) as cluster:
        pairs = fill(cluster, 10)
        cluster.wait_agreement()
        data = cluster.data(1)
        for k in cluster.ids:
            cluster.members[k].stop()
        for k in (2, 3):
            cluster.wipe(k)
        for k in cluster.ids:
            cluster.members[k].start()
        assert b"bootstrap" not in cluster.raftctl("status").stderr
        for k in (2, 3):
            refused(cluster.raftctl("bootstrap", "--id", k), "member 1 at")
        for k in cluster.ids:
            cluster.members[k].stop()
        done(cluster.raftctl("recover", "--no-wait", "--data", data, "--yes"))
        cluster.members[1].start()
        cluster.wait_voters([1])
        cluster.restart_bridge()
        verify(cluster, pairs)
        for k in (2, 3):
            cluster.wipe(k)
            cluster.members[k].start()
            done(cluster.raftctl("member", "add", k, *cluster.endpoints[k]))
        cluster.wait_voters(cluster.ids)


@pytest.mark.faults
def test_one_of_two_clusters_is_kept_without_a_backup(env):
    """Two members founded a cluster each, and both serve nobody: raftctl recover makes the chosen one the only cluster."""
    with Unstarted(env, n_members=2) as cluster:
        cluster.bridge.start()
        for k in cluster.ids:
            cluster.members[k].start()
            done(cluster.raftctl("bootstrap", "--id", k))
            cluster.wait_voters([k])
            pairs = fill(cluster, 50, prefix=b"of-%d" % k)
            cluster.members[k].stop()
        for k in cluster.ids:
            cluster.members[k].start()
        for k in cluster.ids:
            wait_for(lambda k=k: b"[-]founding" in cluster.raftctl("health", "--id", k).stdout, f"member {k} to yield")
        for k in cluster.ids:
            cluster.members[k].stop()
        done(cluster.raftctl("recover", "--no-wait", "--data", cluster.data(2), "--yes"))
        cluster.members[2].start()
        cluster.wait_voters([2])
        cluster.wipe(1)
        cluster.members[1].start()
        # The recovered member may be committing a change of its own.
        wait_for(lambda: cluster.raftctl("member", "add", 1, *cluster.endpoints[1]).returncode == 0, "member 1 to be added")
        cluster.wait_voters([1, 2])
        cluster.restart_bridge()
        verify(cluster, pairs)
        cluster.wait_agreement()


def test_an_old_member_runs_beside_a_recovered_cluster(env):
    """raftctl shows the recovered cluster, whichever member answers first, and the old member beside it."""
    with Cluster(env, n_members=3) as cluster:
        cluster.wait_voters([1, 2, 3])
        fill(cluster, 10)
        cluster.wait_agreement()
        for k in cluster.ids:
            cluster.members[k].stop()
        done(cluster.raftctl("recover", "--no-wait", "--data", cluster.data(2), "--yes"))
        cluster.members[2].start()
        cluster.wait_voters([2])
        cluster.members[1].start()
        wait_for(lambda: b"[-]founding" in cluster.raftctl("health", "--id", 1).stdout, "member 1 to yield")
        for _ in range(5):
            health = cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "health")
            assert health.returncode == 1 and b"member 2: ready" in health.stdout and b"member 1: not ready" in health.stdout, health
            assert b"member 3" not in health.stdout, health
            status = cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "status")
            assert status.returncode == 0 and b"leader 2 in" in status.stdout and b"1 of 1 members reachable" in status.stdout, status
            assert b"member 1 is running, but does not belong to the cluster\n" in status.stdout, status
            verify_copies = cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "verify")
            assert verify_copies.returncode == 0 and b"member 1" not in verify_copies.stdout, verify_copies
        cluster.members[1].stop()
        cluster.forget_member(1)
        cluster.forget_member(3)


# Lost disks


@pytest.mark.elections
@pytest.mark.quick
def test_a_wiped_member_rejoins_by_itself(env):
    """A member whose directory was emptied votes again under another incarnation, with all data, unnoticed by clients."""
    with Cluster(env, n_members=3) as cluster:
        before = cluster.wait_voters([1, 2, 3])
        pairs = fill(cluster, 2000)
        with Counting(cluster.socket) as load:
            victim = cluster.followers(cluster.wait_leader())[0]
            cluster.members[victim].kill()
            load.wait_progress()
            cluster.wipe(victim)
            cluster.members[victim].start()
            began = time.monotonic()
            wait_for(lambda: (cluster.voters() or {}).get(victim, before[victim]) != before[victim], "the wiped member to vote again", interval=0.05)
            took = time.monotonic() - began
            load.wait_progress()
        after = cluster.wait_voters([1, 2, 3])
        assert [k for k in before if before[k] != after[k]] == [victim]
        cluster.wait_agreement()
        verify(cluster, pairs)
        assert cluster.dump(victim) == cluster.dump(cluster.wait_leader())
        env.note(f"voted again after {took:.1f} s; longest request {load.longest() * 1000:.0f} ms")


@pytest.mark.elections
def test_members_wiped_one_after_another(env):
    """Every member of three loses its disk in turn, the leader too: nothing is lost, no request fails."""
    with Cluster(env, n_members=3) as cluster:
        before = cluster.wait_voters([1, 2, 3])
        pairs = fill(cluster, 1000)
        with Counting(cluster.socket) as load:
            for victim in [cluster.wait_leader(), *cluster.followers(cluster.wait_leader())]:
                incarnation = cluster.wait_voters([1, 2, 3])[victim]
                cluster.members[victim].kill()
                cluster.wipe(victim)
                cluster.members[victim].start()
                wait_for(
                    lambda k=victim, old=incarnation: (cluster.voters() or {}).get(k, old) != old,
                    f"member {victim} to vote again",
                    interval=0.05,
                )
                load.wait_progress()
        after = cluster.wait_voters([1, 2, 3])
        assert all(before[k] != after[k] for k in before)
        cluster.wait_agreement()
        verify(cluster, pairs)


@pytest.mark.elections
def test_a_disk_that_was_not_mounted_comes_back(env):
    """A member that voted from an empty directory for a while votes again from its first one, with all data."""
    with Cluster(env, n_members=3) as cluster:
        before = cluster.wait_voters([1, 2, 3])
        pairs = fill(cluster, 1000)
        victim = cluster.followers(cluster.wait_leader())[0]
        for pause in (0, 1):  # the leader has heard the other directory a moment ago, or not any more
            cluster.members[victim].kill()
            os.rename(cluster.data(victim), cluster.data(victim) + ".unmounted")
            os.makedirs(cluster.data(victim))
            cluster.members[victim].start()
            wait_for(
                lambda: (cluster.voters() or {}).get(victim, before[victim]) != before[victim],
                "the member to vote from an empty directory",
                interval=0.05,
            )
            cluster.members[victim].kill()
            shutil.rmtree(cluster.data(victim))
            os.rename(cluster.data(victim) + ".unmounted", cluster.data(victim))
            time.sleep(pause)  # a person mounts it; nothing is waited for
            cluster.members[victim].start()
            wait_for(lambda: (cluster.voters() or {}).get(victim) == before[victim], "the member to vote from its first directory", interval=0.05)
            pairs.update(fill(cluster, 100, prefix=b"after-%d" % pause))
        cluster.wait_agreement()
        verify(cluster, pairs)


# Changes


@pytest.mark.quick
def test_members_are_added_and_removed_under_load(env):
    """A cluster of three becomes one of five, then of three others, its leader removed too: no failed request."""
    with Cluster(env, n_members=3) as cluster:
        pairs = fill(cluster, 1000)
        with Counting(cluster.socket) as load:
            add(cluster, 4)
            load.wait_progress()
            add(cluster, 5)
            load.wait_progress()
            remove(cluster, cluster.followers(cluster.wait_leader())[0])
            load.wait_progress()
            load.reset()
            leader = cluster.wait_leader()
            remove(cluster, leader)
            assert "was removed from the cluster" in cluster.members[leader].log_since_start()
            load.wait_progress()
            env.note(f"longest request over the leader's removal {load.longest() * 1000:.0f} ms")
        cluster.wait_voters(cluster.ids)
        cluster.wait_agreement()
        verify(cluster, pairs)


@pytest.mark.faults
@pytest.mark.expensive
def test_members_are_replaced_the_living_and_the_dead(env):
    """member replace under load: a living leader leaves when the new one votes, a dead one first; repeated, it goes on."""
    with Cluster(env, n_members=3) as cluster:
        pairs = fill(cluster, 500)
        with Counting(cluster.socket) as load:
            leader = cluster.wait_leader()
            cluster.new_member(4).start()
            result = cluster.raftctl("--timeout", 60000, "member", "replace", leader, 4, *cluster.endpoints[4])
            assert result.returncode == 0 and b"removed first" not in result.stdout, result
            cluster.members[leader].wait_exit(69)
            cluster.forget_member(leader)
            cluster.wait_voters(cluster.ids)
            load.wait_progress()

            dead = cluster.followers(cluster.wait_leader())[0]
            cluster.members[dead].kill()
            cluster.forget_member(dead)
            member = cluster.new_member(5)
            result = cluster.raftctl("--timeout", 3000, "member", "replace", dead, 5, *cluster.endpoints[5])
            assert result.returncode == 5 and b"Is it running?" in result.stderr and b"removed first" in result.stdout, result
            member.start()
            result = cluster.raftctl("--timeout", 60000, "member", "replace", dead, 5, *cluster.endpoints[5])
            assert result.returncode == 0, result
            cluster.wait_voters(cluster.ids)
            load.wait_progress()
        for words in ((9, 6), (4, 4)):
            result = cluster.raftctl("member", "replace", *words, "tcp://127.0.0.1:1", "tcp://127.0.0.1:2")
            assert result.returncode in (2, 4) and result.stderr, result
        cluster.wait_agreement()
        verify(cluster, pairs)


def test_a_cluster_that_grew_from_one_hands_over(env):
    """The founder's file names only itself; stopped as the leader of three it hands over like any other."""
    with Cluster(env, n_members=1) as cluster:
        alone = f"{cluster.dir}/alone.conf"
        shutil.copy(cluster.config, alone)
        command = cluster.members[1].command
        command[command.index(cluster.config)] = alone
        cluster.members[1].stop()
        cluster.members[1].start()
        add(cluster, 2)
        add(cluster, 3)
        cluster.make_leader(1)
        _, path = cluster.add_bridge("all")
        with Counting(path) as load:
            cluster.members[1].stop()
            load.wait_progress()
        assert "transferring leadership" in cluster.members[1].log_since_start()
        cluster.members[1].start()
        cluster.wait_agreement()


def test_a_member_removed_while_it_was_away(env):
    """It comes back, hears that it was removed, says so and ends with status 69, every time."""
    with Cluster(env, n_members=4) as cluster:
        cluster.wait_voters([1, 2, 3, 4])
        victim = cluster.followers(cluster.wait_leader())[-1]
        cluster.members[victim].stop()
        done(cluster.raftctl("member", "remove", victim))
        fill(cluster, 100)
        for _ in range(2):
            cluster.members[victim].start(wait=False)
            cluster.members[victim].wait_exit(EXIT_REMOVED)
            assert "was removed from the cluster" in cluster.members[victim].log_since_start()
        cluster.forget_member(victim)
        cluster.wait_agreement()


def test_impossible_changes_are_refused(env):
    """A used id or address, an unknown member, a voter to be promoted, the last voter to be removed: refused, with words."""
    with Cluster(env, n_members=3) as cluster:
        cluster.wait_voters([1, 2, 3])
        endpoints = cluster.make_endpoints([9])[9]
        refused(cluster.raftctl("member", "add", 2, *endpoints), "member 2 already exists")
        refused(cluster.raftctl("member", "remove", 9), "there is no member 9")
        refused(cluster.raftctl("member", "promote", 1), "member 1 is already a voter")
        refused(cluster.raftctl("member", "move", 3, *cluster.endpoints[2]), f"member 2 has the address {cluster.endpoints[2][0]}")
        refused(cluster.raftctl("member", "add", 9, endpoints[0], cluster.endpoints[2][1]), "member 2 has the address")
        assert cluster.raftctl("member", "add", 9, "tcp://nowhere", endpoints[1]).returncode == 2
        spelled = cluster.endpoints[2][1].replace("127.0.0.1", "localhost")  # the leader cannot know that this is member 2
        result = cluster.raftctl("member", "add", 9, endpoints[0], spelled)
        assert result.returncode == 0 and f"member 2 responds at {spelled}" in result.stderr.decode(), result
        done(cluster.raftctl("member", "remove", 9))
        for k in list(cluster.ids)[:2]:
            remove(cluster, k)
        refused(cluster.raftctl("member", "remove", 3), "last voter cannot be removed")
        with cluster.connect() as client:
            words_ok(client.ask("put", b"alone", b"1"))


def test_a_member_without_a_vote_is_not_ready(env):
    """Who stops the next host when health is well must not stop the majority. Here the others cannot reach the new one."""
    with Cluster(env, n_members=1) as cluster:
        spare = cluster.make_endpoints([9])[9]
        cluster.new_member(2).start()
        done(cluster.raftctl("member", "add", 2, spare[0], cluster.endpoints[2][1]))
        health = cluster.raftctl("health")
        assert health.returncode == CTL_NEGATIVE and b"[-]vote" in health.stdout, health
        assert b'"vote"' in cluster.raftctl("health", "--json").stdout
        assert b"[-]vote" not in cluster.raftctl("health", "--live").stdout
        wait_for(lambda: cluster.raftctl("member", "move", 2, *cluster.endpoints[2]).returncode == 0,
                 "the move, which is refused while an earlier change is not committed")
        wait_for(lambda: cluster.raftctl("health").returncode == 0, "both members to be ready")
        cluster.wait_voters([1, 2])


@pytest.mark.faults
def test_two_changes_at_once(env):
    """While one change is not committed another is refused; it is committed when the members answer again."""
    # The leader must stay when it is alone, however long the test takes.
    with Cluster(env, n_members=3, raft={"election_timeout_min_ms": 300000, "election_timeout_max_ms": 600000}) as cluster:
        cluster.wait_voters([1, 2, 3])
        for k in (2, 3):
            cluster.members[k].pause()
        command = cluster.raftctl_command("--timeout", 60000, "member", "add", 9, *cluster.make_endpoints([9])[9])
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as first:
            wait_for(lambda: not (cluster.membership() or {}).get("committed", True), "the first change")
            refused(cluster.raftctl("member", "remove", 2), "the previous membership change is not committed yet")
            for k in (2, 3):
                cluster.members[k].resume()
            output = first.communicate(timeout=DEADLINE_S)
            assert first.returncode == 0 and output[0].startswith(b"OK "), output
            assert b"no member responds at tcp://" in output[1] and b"Start member 9" in output[1], output
        done(cluster.raftctl("member", "remove", 9))


def test_replace_takes_corrected_addresses(env):
    """A repeated `member replace` moves a new member that was added with wrong addresses, but never a voter."""
    with Cluster(env, n_members=3) as cluster:
        cluster.wait_voters(cluster.ids)
        old, other = cluster.followers(cluster.wait_leader())
        cluster.new_member(4).start()
        wrong = [f"ipc://{cluster.dir}/wrong-{name}" for name in ("peer", "client")]
        result = cluster.raftctl("member", "replace", old, other, *wrong)
        assert result.returncode == 4 and b"already a voter" in result.stderr, result
        done(cluster.raftctl("member", "add", 4, *wrong))
        result = cluster.raftctl("--timeout", 60000, "member", "replace", old, 4, *cluster.endpoints[4])
        assert result.returncode == 0 and b"moved to the new addresses" in result.stdout, result
        cluster.members[old].wait_exit(69)
        cluster.forget_member(old)
        cluster.wait_voters(cluster.ids)


def test_a_bridge_follows_when_all_members_are_replaced(env):
    """A bridge whose file names only the first three keeps serving when all of them were replaced, one by one."""
    with Cluster(env, n_members=3) as cluster:
        old = cluster.ids[:]
        _, path = cluster.add_bridge("old", old)
        pairs = fill(cluster, 200, path=path)
        with Counting(path) as load:
            for k in old:
                add(cluster, k + 3)
                load.wait_progress()
                remove(cluster, k)
                load.wait_progress()
        verify(cluster, pairs, path)
        cluster.wait_voters([4, 5, 6])
        cluster.wait_agreement()
        env.note(f"{load.requests()} requests, the longest {load.longest() * 1000:.0f} ms")


# Snapshots


def directory_bytes(path):
    total = 0
    for entry in os.scandir(path):
        with contextlib.suppress(FileNotFoundError):  # snapshots get their names, and go, meanwhile
            total += entry.stat().st_blocks * 512
    return total


def newest_snapshot(cluster, k):
    """The name of the member's newest snapshot, which has the index in it; empty if there is none."""
    return max((n for n in os.listdir(cluster.data(k)) if re.fullmatch("snapshot-[0-9a-f]{16}", n)), default="")


@pytest.mark.elections
@pytest.mark.quick
def test_snapshots_bound_the_directory_and_reach_a_wiped_member(env):
    """With a snapshot after little log: directories stay bounded, a wiped member gets one, a restart loses nothing."""
    settings = {"snapshot_log_size": "64KiB", "snapshot_log_percent": 50, "segment_size": "4MiB"}
    with Cluster(env, n_members=3, raft=settings) as cluster:
        cluster.wait_voters([1, 2, 3])
        sizes = []
        for _ in range(8):
            before = {k: newest_snapshot(cluster, k) for k in cluster.ids}
            pairs = fill(cluster, 2000, size=1000)
            for k in cluster.ids:
                wait_for(lambda k=k, old=before[k]: newest_snapshot(cluster, k) > old, f"a snapshot of member {k}")
            sizes.append(max(directory_bytes(cluster.data(k)) for k in cluster.ids))
        # Two snapshots of 2 MiB, the log since the older of them, spare segments.
        assert sizes[-1] <= 24 << 20, f"the directories grow: {sizes}"
        assert all(member["first"] > 6000 for member in cluster.status()["members"]), "the log was not compacted"
        victim = cluster.followers(cluster.wait_leader())[0]
        old = cluster.wait_voters([1, 2, 3])[victim]
        cluster.members[victim].kill()
        cluster.wipe(victim)
        cluster.members[victim].start()
        wait_for(lambda: (cluster.voters() or {}).get(victim, old) != old, "the wiped member to vote again")
        assert "installed the snapshot" in cluster.members[victim].log_since_start()
        cluster.wait_agreement()
        for k in cluster.ids:
            cluster.members[k].kill()
        for k in cluster.ids:
            cluster.members[k].start()
        cluster.wait_leader()
        verify(cluster, pairs)
        cluster.wait_agreement()
        assert len({cluster.dump(k) for k in cluster.ids}) == 1
        env.note(f"largest directory {max(sizes) >> 20} MiB")


def test_leader_behind_a_closed_client_port(env):
    """The host of member 3 lets the members in and no clients: its client endpoint is not where the cluster says."""
    with Unstarted(env, 3, patient=False) as cluster:
        cluster.members[1].start()
        cluster.members[2].start()
        said = cluster.endpoints[3]
        cluster.endpoints[3] = [said[0], cluster.make_endpoints([0])[0][1]]
        cluster.write_config(f"{cluster.dir}/3.conf")
        cluster.endpoints[3] = said
        cluster.members[3].command[2] = f"{cluster.dir}/3.conf"
        cluster.members[3].start()
        cluster.bridge.start()
        cluster.wait_voters([1, 2, 3])
        cluster.raftctl("--timeout", 1000, "transfer", 3)  # it cannot see that this succeeds
        put = [join("put", b"a", b"1")]
        wait_for(lambda: ask_all(cluster.socket, put)[0][0] == b"OK", "a write to be taken", interval=0.1)
        assert "are connected here): transferring leadership" in cluster.members[3].log_since_start()
        assert cluster.leader(patient=False) != 3
