"""The bridge, the gateway, the agent and raftctl of this tree work with members of the previous release, and the other way round.

In each case one host has the members' release, and a client host has the other one."""

import dataclasses
import json
import pathlib
import time

import pytest
from access_keys import write_private_key
from agent import Agent
from cluster import free_ports, wait_for, words_ok
from gateway import Gateway
from injection import full_frames
from operating.app_port import Login, ask
from operating.applications import listed
from operating.mixed_cluster import MixedCluster, previous_programs, restart_with, use
from operating.releases import NEWEST_LEVEL, PREVIOUS
from resp import encode
from store_clients.protocol_clients import Http, Line, Redis, Rejected


@dataclasses.dataclass
class Site:
    cluster: MixedCluster
    own: str  # This directory has the members' programs.
    other: str  # This directory has the programs of the client host, which include the cluster's first bridge.
    own_socket: str
    app_port: int


@pytest.fixture(params=["old-members", "pinned-new-members", "new-members"])
def site(env, request):
    own, other = (previous_programs(), env.bin) if request.param == "old-members" else (env.bin, previous_programs())
    pin = {"feature_level_max": PREVIOUS.level} if request.param == "pinned-new-members" else {}
    with MixedCluster(env, own, env.bin, n_members=2, raft=pin) as cluster:
        level = NEWEST_LEVEL if request.param == "new-members" else PREVIOUS.level
        wait_for(lambda: cluster.level() == level, f"feature level {level}")
        own_socket = cluster.add_bridge_of(own, "own")
        app_port, = free_ports(1)
        cluster.settings["bridge"]["app_listen"] = f"tcp://127.0.0.1:{app_port}"
        cluster.write_config()
        restart_with(other, cluster.bridge)
        yield Site(cluster, own, other, own_socket, app_port)
        cluster.compare_copies()


def test_bridges_and_gateways(site):
    """Writes, watches, messages, expiry, size limits, databases and all kinds of locks work between the hosts."""
    cluster = site.cluster
    near = Gateway(cluster, "near", site.own_socket, program=f"{site.own}/raft-http")
    far = Gateway(cluster, "far", program=f"{site.other}/raft-http")
    with Line(cluster.socket) as line, Redis(cluster.socket) as redis, Line(cluster.socket) as watch, Redis(site.own_socket) as peer:
        assert watch.ask("watch", "key")[0] == b"AT"
        for number, client in enumerate([line, redis, Http(far), peer, Http(near)]):
            client.put("key", str(number))
            assert line.get("key") == peer.get("key") == b"%d" % number
            wait_for(lambda: watch.receive_line().startswith(b"PUT "), "the change")

        with Redis(cluster.socket) as subscriber:
            subscriber.call("SUBSCRIBE", "news")
            peer.call("PUBLISH", "news", "all")
            assert subscriber.receive() == encode([b"message", b"news", b"all"])

        for client in 10 * (redis, Http(far)):
            redis.call("SET", "token", "1", "PX", 1)
            time.sleep(0.002)
            assert client.get("token") is None

        far.put("large", 500_000 * b"x")
        reply = redis.pipeline(["MULTI"], ["MGET", "large", "large", "large"], ["DEL", "large"], ["EXEC"])[-1]
        assert reply.content.startswith(b"LIMIT") and peer.get("large")

        token = line.hold("held", "far")
        assert peer.hold("held", "near") is None and peer.put_fenced("held", token, ["fenced"])
        session, rival = far.session(), near.session()
        assert far.put(f"lock?acquire={session}") and near.put(f"lock?acquire={rival}") is False and near.renew(session).status == 200
        assert far.put(f"lock?release={session}") and near.put(f"lock?acquire={rival}")

        for client in redis, peer:
            client.call("SELECT", 1)
        redis.put("key", "selected")
        assert peer.get("key") == b"selected" and line.get("key") == b"4"
    assert not any("too old" in process.log_since_start() for process in (*cluster.members.values(), cluster.bridge))


def test_writes_to_locks(site):
    """Locks are protected from level 11 on, whichever bridge has taken them. No bridge reports a rejected write as a success."""
    with Line(site.cluster.socket) as line, Redis(site.cluster.socket) as redis:
        line.call("lease grant owner 1h")
        for number, write in enumerate([line.delete, redis.delete, lambda key: redis.put(key, "v"), lambda key: redis.call("MSET", key, "v", "a", "v")]):
            line.call("lease lock owner", f"lock{number}", "holder")
            if site.cluster.level() == NEWEST_LEVEL:
                with pytest.raises(Rejected):
                    write(f"lock{number}")
            else:
                write(f"lock{number}")
            assert (line.get(f"lock{number}") == b"holder") == (site.cluster.level() == NEWEST_LEVEL)


def test_agents(site):
    """Each host resolves the instances of the other one, and notices when they leave."""
    near = Agent(site.cluster, "near", "127.0.0.2", site.own_socket, program=f"{site.own}/raft-agent")
    far = Agent(site.cluster, "far", "127.0.0.3", program=f"{site.other}/raft-agent")
    for agent in near, far:
        agent.define("web", port=80)
    for agent in near, far:
        agent.wait_resolves("web", [near.address, far.address])
    assert b"far" in site.cluster.wait_tool(site.other, "service", "list", "web")
    far.write("web", None)
    near.wait_resolves("web", [near.address])


@pytest.mark.cluster(n_members=1)
def test_registrations_through_an_upgrade_and_a_rollback(env, cluster):
    """Registrations over HTTP pass from either agent to the other one. What the old agent has removed does not return at a later boot."""
    old, new = previous_programs(), env.bin
    agent = Agent(cluster, program=f"{old}/raft-agent")

    def switch(programs, start):
        agent.process.stop()
        use(agent.process, programs)
        start()
        return list(agent.request("GET", "/v1/agent/services").json())

    assert agent.request("PUT", "/v1/agent/service/register", {"Name": "web"}).status == 200
    assert switch(new, agent.start) == switch(new, agent.boot) == switch(old, agent.start) == ["web"]
    assert agent.request("PUT", "/v1/agent/service/deregister/web").status == 200
    assert switch(new, agent.boot) == []


def test_applications_passwords_and_caches(site):
    """Each raftctl keeps what the other one has set. The client host's port accepts the password, and its writes cause evictions."""
    cluster = site.cluster
    login = Login("shop", pathlib.Path(cluster.dir, "password"), site.app_port)
    cluster.expect_tool(site.own, "app", "add", "shop", "--cache", "64KiB")
    cluster.expect_tool(site.other, "app", "password", "shop", login.password_file)
    cluster.expect_tool(site.own, "app", "set", "shop", "--quota", "2MiB")
    cluster.expect_tool(site.other, "app", "set", "shop", "--connections", 9)
    assert [listed(cluster)["shop"][key] for key in ("quota", "cache", "passwords", "connections_max")] == [2 * 2**20, 2**16, 1, 9]
    wait_for(login.is_accepted, "the password to reach the client host")
    with login.connect(1) as cache:
        for key in "first", "second":
            ask(cache, "SET", key, "v" * 40_000)
        wait_for(lambda: ask(cache, "EXISTS", "first") == b"0", "the eviction")
    cluster.expect_tool(site.other, "app", "remove", "shop")
    wait_for(lambda: not login.is_accepted(), "the password to end")


def test_raftctl(site):
    """The client host's raftctl reads the members' status, log and backups, and changes keys, credentials and the leader."""
    cluster = site.cluster

    def run(*words):
        return cluster.expect_tool(site.other, *words)

    run("put", "app/key", "first")
    export, backup = pathlib.Path(cluster.dir, "export"), f"{cluster.dir}/backup"
    export.write_bytes(run("export", "app/").replace(b"first", b"second"))
    run("import", export)
    assert run("get", "app/key") == b"second"
    if cluster.level() == PREVIOUS.level:  # The previous raftctl cannot replay the entries of a newer level.
        assert len(json.loads(run("history", "--json", "app/key"))["changes"]) == 2
    assert run("lock", "job", "--", "echo", "done") == b"done\n"
    run("backup", backup)
    assert b"second" in run("dump", backup)
    run("key", "add", "client", write_private_key(pathlib.Path(cluster.dir, "added.key")), "added")
    run("transfer", cluster.followers(cluster.wait_leader())[0])
    for words in ["status"], ["health"], ["member", "list"], ["key", "show"], ["locks"], ["time"], ["log", "--id", 1], ["dump", "--id", 2], ["verify"]:
        cluster.wait_tool(site.other, *words)


@pytest.mark.elections
@pytest.mark.expensive
@pytest.mark.parametrize("is_member_old", [True, False], ids=["old-member", "old-bridge"])
def test_the_largest_requests_and_replies(env, is_member_old):
    """Full frames pass over an encrypted connection between a bridge and a member of different releases."""
    member, bridge = (previous_programs(), env.bin) if is_member_old else (env.bin, previous_programs())
    cluster = MixedCluster(env, member, env.bin, n_members=1)
    use(cluster.bridge, bridge)
    with cluster:
        for size in full_frames.CRITICAL_SIZES:
            full_frames.write_during_a_failover(cluster, size)
            full_frames.read_at_once(cluster, size)
        assert "dropped a reply" not in cluster.bridge.log_since_start()


@pytest.mark.elections
@pytest.mark.expensive
@pytest.mark.parametrize("leader, follower", [(1, 2), (2, 1)], ids=["new-leader", "old-leader"])
def test_the_largest_entries_and_snapshot_chunks(env, leader, follower):
    """Full frames pass over an encrypted connection between members of different releases."""
    def write_largest_entries(count):
        with cluster.connect() as client:
            for _ in range(count):
                words_ok(client.ask(*full_frames.transaction_of(full_frames.STEPS_SIZE_MAX)))

    cluster = MixedCluster(env, previous_programs(), env.bin, raft={"segment_size": "4MiB"})
    use(cluster.members[1], cluster.new)
    with cluster:
        cluster.make_leader(leader)
        cluster.members[follower].stop()
        write_largest_entries(9)  # These are more than one frame between members can hold.
        cluster.members[follower].start()
        cluster.wait_agreement()
        for _ in range(2):  # The log is compacted up to the older of two snapshots.
            write_largest_entries(1)
            goal = cluster.member_status()[leader]["applied"]
            cluster.expect_tool(cluster.new, "snapshot", "--id", leader)
            wait_for(lambda: cluster.member_status()[leader]["snapshot_index"] >= goal, "the snapshot", interval=0.05)
        cluster.replace_disk(follower, leader)
        cluster.wait_agreement()
