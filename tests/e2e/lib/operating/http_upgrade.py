"""Upgrades a cluster with HTTP gateways from 0.6, in the order of docs/reference/older-installations.md."""

import dataclasses
import json

import manual
from cluster import wait_for
from gateway import RESERVED
from operating.releases import release


def old_environment(env):
    return dataclasses.replace(env, bin=release("0.6.0"))


def restart_upgraded(env, *processes):
    """Does what installing the packages does to these programs."""
    for process in processes:
        process.stop()
        process.command = [word.replace(release("0.6.0"), env.bin) for word in map(str, process.command)]
        process.start()


def upgrade_hosts(env, cluster, services, after_each):
    """`services` maps a member's ID to the bridge and the gateway on its host."""
    cluster.bin = env.bin
    for k, member in cluster.members.items():
        restart_upgraded(env, member, *services.get(k, ()))
        wait_for(lambda: cluster.raftctl("health").returncode == 0, "a healthy cluster", interval=0.2)
        after_each()
    cluster.wait_feature_level(7)


def convert(cluster):
    command, = (line.split() for line in manual.commands("older-installations", "Convert HTTP sessions and locks") if "upgrade-http" in line)
    result = cluster.raftctl(*command[1:])
    assert result.returncode == 0 and b"now use leases" in result.stdout, result


def wait_renewal(cluster, session):
    """Waits until the session's client has renewed the lease that it has become."""
    seen = []

    def has_grown():
        seen.append(json.loads(cluster.raftctl("lease", "show", "--json", f"{RESERVED}session/{session}").stdout)["left_ms"])
        return seen[-1] > min(seen)

    wait_for(has_grown, "a renewal", interval=0.5)
