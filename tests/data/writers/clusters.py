"""Writes the files of three members and a bridge that were killed, with their credentials.

Member 3 is behind, and lacks a snapshot that member 2 has. Member 1 was the leader, and its log ends with a write that no other member has."""

import pathlib
import time

from cluster import wait_for
from stored import archives, views
from stored.loopback_cluster import LoopbackCluster
from writers import credentials
from writers.content import write_content
from writers.directories import SMALL, level_of_name, take_snapshot

FILES = ("data", "bridge", "authorized_keys", "private", "alice.key", "bob.key")
TIMING = {"heartbeat_ms": 100, "election_timeout_min_ms": 3000, "election_timeout_max_ms": 4000}  # Member 1 must stay the leader.
SIDE_KEYS_LEVEL = 6


def begin(cluster, level):
    if level >= 3:
        views.output(cluster, "init", "--keys")
    for member in cluster.members.values():
        member.start()
    cluster.wait_voters(cluster.ids)
    if level >= 3:
        cluster.wait_feature_level(level)
    cluster.make_leader(1)
    cluster.bridge.start()


def lift_pin(cluster, level):
    """The cluster reaches the release's level, but nobody runs `upgrade-http` or `upgrade-redis`."""
    del cluster.settings["raft"]["feature_level_max"]
    cluster.write_config()
    for k in cluster.ids:
        views.output(cluster, "reload", "--id", k)
    cluster.wait_feature_level(level)


def crash(cluster):
    """Kills all programs while a write waits for a quorum."""
    cluster.members[2].pause()
    with cluster.connect() as client:
        client.send(b"put unacknowledged 1\n")
        time.sleep(1)
        for process in cluster.members[1], cluster.members[2], cluster.bridge:
            process.kill()
    assert b"unacknowledged" in views.output(cluster, "log", "--data", cluster.data(1))


def write_cluster(env, name, level, pin=None):
    raft = SMALL | TIMING | ({"feature_level_max": pin} if pin else {})
    content_level, report = pin or level, {}
    with LoopbackCluster(env, raft=raft, sockets=views.SOCKETS if level >= 6 else None, patient=False) as cluster:
        begin(cluster, content_level)
        holders = write_content(cluster, b"before", content_level, level >= 6)
        if pin:
            lift_pin(cluster, level)
        if level >= 3:
            wait_for(lambda: level < 5 or views.output_json(cluster, "key", "show")["in_log"], "the list of credentials to be in the log")
            wait_for(pathlib.Path(cluster.dir, "bridge/members").exists, "the bridge to save the members")
        cluster.members[3].kill()
        if level >= 3:
            credentials.add_keys(cluster, level)
            report["credentials"] = views.credentials(cluster)
        take_snapshot(cluster, 2)
        holders += write_content(cluster, b"after", content_level, level >= 6)
        if level >= 6:
            report["token"] = credentials.invite(cluster, level)
            report |= {"invitations": views.output_json(cluster, "invite", "--list"), "http": views.http(cluster)}
        if level >= 7:
            report["applications"] = views.applications(cluster)
        report |= {"dump": views.dump(cluster, 1), "voters": sorted(cluster.voters().items())}
        wait_for(lambda: views.dump(cluster, 2) == views.dump(cluster, 1), "member 2 to catch up")
        crash(cluster)
        archives.pack("clusters", name, cluster.dir, FILES, report)


def write(env, version):
    level = level_of_name(version)
    write_cluster(env, version, level)
    if version == "1.1":
        write_cluster(env, "1.1-unconverted", level, pin=SIDE_KEYS_LEVEL)
