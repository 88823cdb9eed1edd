"""Tests clusters whose data are from below feature level 10. The previous release writes such data if feature_level_max tells it to."""

import dataclasses
import json
import re
import uuid

import pytest
import resp
from cluster import Cluster, wait_for
from gateway import Gateway
from kvclient import Connection, ask_all, join
from operating.membership_commands import Unstarted, done
from operating.releases import NEWEST_LEVEL, PREVIOUS, release

SIDE_KEYS_LEVEL = 6
LEASES_MAX = 32768
ADVICE = "member 3 holds the level back; start or upgrade that member, or run 'raftctl member remove 3' if it is lost"


class Old(Cluster):
    """A cluster of the previous release, pinned below level 10. Its bridge stays at that release."""

    def __init__(self, env, level, n_members=3):
        super().__init__(dataclasses.replace(env, bin=release(PREVIOUS.version)), n_members, raft={"feature_level_max": level})
        self.new = env.bin

    def upgrade(self, ids):
        """Stops all members, and starts those of `ids` with this tree. From then on raftctl and new processes are those of this tree, too."""
        for member in self.members.values():
            member.stop()
        self.write_config(f"{self.dir}/pinned.conf")
        del self.settings["raft"]["feature_level_max"]
        self.write_config()
        self.bin = self.new
        for k in ids:
            self.start_new(k)
        self.wait_leader()

    def start_new(self, k):
        self.members[k].command[:3] = [self.program("raftd"), "--config", self.config]
        self.members[k].start()

    def hasty_bridge(self):
        """Starts a bridge with short timeouts, and returns its socket."""
        self.settings["bridge"] = {"request_timeout_ms": 500, "redis_timeout_ms": 500}
        return self.add_bridge("hasty")[1]

    def journal(self):
        return "".join(member.log_since_start() for member in self.members.values())


def ask_redis(path, *words):
    with resp.Connection(path) as client:
        return client.ask(*words)


def ask_line(path, *words):
    with Connection(path) as client:
        return client.ask(*words)


def expect_advice(cluster):
    """Each request is repeated, because after a stall it can time out before the leader has replied."""
    path = cluster.hasty_bridge()
    gateway = Gateway(cluster, "hasty-http", path)
    requests = [lambda words=words: b" ".join(ask_line(path, *words.split())) for words in
                ("get key", "get -s key", "put other 1", "hold lock 1", "watch key")]
    requests += [lambda words=words: ask_redis(path, *words.split()).content for words in ("GET key", "SET other 1", "SELECT 1")]
    requests += [lambda: gateway.read("key").body, lambda: gateway.request("PUT", "/v1/kv/other", b"1").body]
    requests += [lambda words=words: cluster.raftctl("--timeout", 500, *words.split()).stderr for words in
                 ("get key", "put other 1", "app list", "export key")]
    for k, request in enumerate(requests):
        wait_for(lambda request=request: ADVICE.encode() in request(), f"request {k} to name the member")


def expect_service(cluster):
    cluster.wait_feature_level(NEWEST_LEVEL)
    assert ask_line(cluster.socket, "get", "key")[2] == b"old" and ask_line(cluster.socket, "get", "other") == [b"NOT_FOUND"]
    wait_for(lambda: cluster.raftctl("health", "--ready").returncode == 0, "all members to be ready")
    assert b"upgrade:" not in cluster.raftctl("health", "--id", 1).stdout
    assert ask_redis(cluster.socket, "SELECT", 1).kind == b"-", "only upgrade-redis gives an old cluster databases"


def test_a_dead_member_is_named_until_it_is_removed(env):
    """Clients of all protocols and `health` name the member and the way out. A backup works meanwhile, and so does the advice."""
    with Old(env, 9) as cluster:
        done(cluster.raftctl("put", "key", "old"))
        cluster.wait_agreement()
        cluster.upgrade([1, 2])
        expect_advice(cluster)
        wait_for(lambda: "because member 3 holds it at feature level 9" in cluster.journal(), "the leader to log the member")
        wait_for(lambda: json.loads(cluster.raftctl("health", "--json").stdout).get("level_held_by") == 3, "health to name the member")
        health = cluster.raftctl("health", "--id", cluster.wait_leader())
        assert health.returncode == 1 and ADVICE.encode() in health.stdout, health
        done(cluster.raftctl("--timeout", 60000, "backup", f"{cluster.dir}/backup"))
        advised = re.search(r"'raftctl (member remove \d+)'", health.stdout.decode())[1]
        done(cluster.raftctl("--timeout", 60000, *advised.split()))
        cluster.forget_member(3)
        expect_service(cluster)


def test_a_member_that_is_too_old_is_named_until_it_is_upgraded(env):
    """The pinned member looks like one of a release before 1.1. The request of an old bridge waits, and is then served."""
    with Old(env, 9) as cluster:
        done(cluster.raftctl("put", "key", "old"))
        cluster.wait_agreement()
        cluster.upgrade([1, 2])
        cluster.members[3].command[2] = f"{cluster.dir}/pinned.conf"
        cluster.members[3].start()
        wait_for(lambda: "ignoring member 3, which is too old" in cluster.journal(), "a member to log the old one")
        wait_for(lambda: ADVICE.encode() in cluster.raftctl("health").stdout, "health to name the member")
        with cluster.connect() as client:
            client.send(join("get", "key"))
            cluster.members[3].stop()
            cluster.start_new(3)
            assert client.receive()[2] == b"old"
        expect_service(cluster)


def test_the_conversion_is_repeated_until_the_leases_fit(env):
    """Only the new gateway waits meanwhile. The old one keeps its session and lock across the conversion, without a restart."""
    with Old(env, SIDE_KEYS_LEVEL, n_members=1) as cluster:
        old = Gateway(cluster, "old-http")
        session = old.session(TTL="1h")
        assert old.put(f"lock?acquire={session}", b"mine")
        surplus = [f".raft-http/id/{uuid.UUID(int=k)}" for k in range(LEASES_MAX)]
        assert all(reply[0] == b"OK" for reply in ask_all(cluster.socket, [join("put", key, b"0 0") for key in surplus]))
        cluster.upgrade([1])
        new = Gateway(cluster)
        wait_for(lambda: cluster.raftctl("log", "--id", 1, "--from", LEASES_MAX).stdout.count(b"convert-http") >= 2, "the leader to try twice")
        assert cluster.journal().count("exceed the limit of 32768 leases") == 1
        assert b"has not converted" in cluster.raftctl("health").stdout
        assert new.read("lock").status == 500 and old.get("lock")["Session"] == session
        assert all(reply[0] == b"OK" for reply in ask_all(cluster.socket, [join("delete", key) for key in surplus[:10]]))
        wait_for(lambda: "converted the HTTP sessions, locks" in cluster.journal(), "the conversion")
        for gateway in old, new:
            assert gateway.get("lock")["Session"] == session and gateway.renew(session).status == 200
            assert gateway.put(f"lock?acquire={gateway.session()}") is False


def expect_present_behaviour(cluster):
    gateway = Gateway(cluster, f"http-{uuid.uuid4()}")
    assert gateway.put(f"{uuid.uuid4()}?acquire={gateway.session()}")
    assert ask_redis(cluster.socket, "SELECT", 1).content == b"OK"
    assert cluster.status()["feature_level"] >= 10


def test_a_forced_bootstrap_has_the_present_behaviour(env):
    """The cluster has HTTP leases and Redis databases from its first request, although a member is missing."""
    with Unstarted(env, n_members=3) as cluster:
        for process in cluster.members[2], cluster.members[3], cluster.bridge:
            process.start()
        done(cluster.raftctl("--timeout", 60000, "bootstrap", "--id", 3))
        expect_present_behaviour(cluster)
        cluster.members[1].start()
        cluster.wait_feature_level(NEWEST_LEVEL)


@pytest.mark.parametrize("command", ["restore", "recover"])
@pytest.mark.cluster(n_members=1)
def test_new_data_keep_the_present_behaviour(cluster, command):
    """A restored or recovered cluster does not count as new, so its data must carry the HTTP leases and the Redis databases."""
    done(cluster.raftctl("put", "key", "new"))
    done(cluster.raftctl("backup", f"{cluster.dir}/backup"))
    cluster.members[1].stop()
    if command == "restore":
        cluster.wipe(1)
    done(cluster.raftctl(command, "--data", cluster.data(1), "--no-wait", f"{cluster.dir}/backup" if command == "restore" else "--yes"))
    cluster.members[1].start()
    cluster.restart_bridge()
    expect_present_behaviour(cluster)
