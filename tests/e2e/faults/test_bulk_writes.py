"""Tests leases behind a bulk write on a link of 2 Mbit/s: a renewed lease lives, and the lease of a dead holder ends."""

import os
import threading

import pytest
from cluster import words_ok
from namespaces.hosts import HostsCluster

N_KEYS = 300
VALUE_SIZE = 10000


def write_in_bulk(cluster):
    """Pipelines 3 MB of writes on one connection, and waits for their replies."""
    lines = b"".join(b"put bulk/%d %s\n" % (number, os.urandom(VALUE_SIZE // 2).hex().encode()) for number in range(N_KEYS))
    with cluster.connect(120) as connection:
        threading.Thread(target=connection.send, args=(lines,), daemon=True).start()
        for _ in range(N_KEYS):
            words_ok(connection.receive())


@pytest.mark.parametrize("slow_host, ttl", [(1, "10s"), (4, "15s")], ids=["leader", "bridge"])
def test_leases_behind_a_bulk_write(env, slow_host, ttl):
    """The holder shares its bridge with the bulk write. The slow link is the leader's, or only the bridge's, for which the manual asks for 15 s."""
    with HostsCluster(env, bridge_host=slow_host) as cluster, cluster.connect(120) as client:
        cluster.wait_voters(cluster.ids)
        cluster.make_leader(1)
        words_ok(client.ask("lease", "grant", "alive", ttl))
        command = cluster.raftctl_command("--timeout", 60000, "--socket", cluster.socket, "lease", "keep-alive", "alive")
        keep_alive = cluster.launch("keep-alive", command)
        cluster.network.limit([slow_host], mbit=2)
        words_ok(client.ask("lease", "grant", "dead", "1s"))
        write_in_bulk(cluster)
        assert client.ask("lease", "ttl", "dead")[0] == b"NOT_FOUND"
        assert client.ask("lease", "ttl", "alive")[0] != b"NOT_FOUND"
        keep_alive.kill()
