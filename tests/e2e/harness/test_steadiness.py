"""The harness keeps a cluster steady unless its test opts out, and rejects the faults that the test has not declared."""

import pytest
from cluster import GENEROUS_TIMEOUT_MS, Cluster, wait_for
from environment import UndeclaredFault
from namespaces.fresh_hosts import FreshHosts
from namespaces.hosts import HostsCluster
from namespaces.manual_hosts import World


def election_timeouts_s(cluster):
    return [member["election_timeout_us"] / 1e6 for member in cluster.status()["members"]]


@pytest.mark.quick
def test_a_cluster_is_steady_by_default(cluster):
    """Without a marker, the election timeouts are far longer than a stall, and no member may be killed or paused."""
    assert min(election_timeouts_s(cluster)) >= 20
    for member in cluster.members.values():
        for fault in member.kill, member.pause:
            with pytest.raises(UndeclaredFault, match="marker `faults` or `elections`"):
                fault()
    cluster.wait_agreement()


def test_a_steady_cluster_cannot_be_partitioned(env):
    """Without a marker, no host may be cut off."""
    with HostsCluster(env) as cluster, pytest.raises(UndeclaredFault, match="cut off"), cluster.network.partitioned([2]):
        pass


def test_hosts_without_systemd_are_steady(env):
    """Hosts that `raftctl init` has set up get the steady timeouts too, and their members may not be killed."""
    with FreshHosts(env) as fresh, World(env) as world:
        for host, kill in (fresh.form(1), fresh[1].kill), (world[1], world[1].member.kill):
            assert "\nelection_timeout_min_ms = 20000\n" in host.path("/etc/raft/raft.conf").read_text(encoding="utf-8")
            with pytest.raises(UndeclaredFault):
                kill()


@pytest.mark.faults
def test_faults_spare_the_leader(cluster):
    """With the marker `faults`, the cluster stays steady. A follower may be killed, but the leader may only be paused."""
    assert min(election_timeouts_s(cluster)) >= 20
    cluster.make_leader(2)
    cluster.members[1].kill()
    cluster.members[2].pause()
    with pytest.raises(UndeclaredFault, match="member 2, which is the leader"):
        cluster.members[2].kill()


@pytest.mark.elections
def test_the_isolated_member_is_the_leader(cluster, monkeypatch):
    """If the leadership moves just before the followers are paused, isolate_leader() notices that, and isolates the new leader."""
    real_followers, former_leaders = cluster.followers, []

    def followers(leader):
        if not former_leaders:
            former_leaders.append(leader)
            cluster.make_leader(real_followers(leader)[0])
        return real_followers(leader)

    monkeypatch.setattr(cluster, "followers", followers)
    leader, paused = cluster.isolate_leader()
    assert former_leaders and sorted([leader, *paused]) == cluster.ids
    assert [k for k, member in cluster.members.items() if member.paused] == paused
    last_terms = {k: max((int(line.split("term ")[1].split(",")[0]) for line in member.log_since_start().splitlines() if "became leader" in line), default=0)
                  for k, member in cluster.members.items()}
    assert max(last_terms, key=last_terms.get) == leader, last_terms
    wait_for(lambda: cluster.role(leader) not in ("leader", None), "the product's election timeout to depose the leader")


@pytest.mark.cluster(raft={"election_timeout_min_ms": 300000, "election_timeout_max_ms": 600000})
def test_a_leader_without_a_quorum_stops_without_a_successor(cluster):
    """The leader of a steady cluster stops with status 0 after its followers, although its wait for a successor would last minutes."""
    leader = cluster.wait_leader()
    for k in [*cluster.followers(leader), leader]:
        cluster.members[k].stop()
    assert "stopping on" in cluster.members[leader].log_since_start()


@pytest.mark.elections
def test_teardown_waits_for_no_successor(env):
    """At the end of a test, the leader stops with status 0, although its wait for a successor would last minutes."""
    with Cluster(env, n_members=3, raft={"election_timeout_min_ms": 300000, "election_timeout_max_ms": 600000}) as cluster:
        for k in cluster.followers(cluster.wait_leader()):
            cluster.members[k].stop()
    assert [member.process.returncode for member in cluster.members.values() if member.process] == [0]


def test_raftctl_is_patient_with_the_members_that_run(cluster):
    """While a member is down, raftctl keeps its generous timeout for the commands that do not wait for that member."""

    def is_patient(*words):
        return str(GENEROUS_TIMEOUT_MS) in cluster.raftctl_command(*words)

    assert is_patient("status")
    cluster.members[3].stop()
    assert is_patient("get", "key") and is_patient("health", "--id", 2)
    assert not is_patient("status") and not is_patient("health", "--id", 3)
    cluster.members[2].stop()
    assert not is_patient("get", "key")
