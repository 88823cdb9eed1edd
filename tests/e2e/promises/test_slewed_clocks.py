"""Checks that nothing expires early while chrony runs the members' clocks 8.3 % fast (docs/reference/guarantees.md, "TTLs, locks and leases")."""

import os
import pathlib
import subprocess
import time

import pytest
from cluster import Cluster, wait_for
from store_clients.protocol_clients import Line, Redis

FAST_CLOCK = pathlib.Path(__file__).resolve().parents[1] / "lib/injection/fast_clock.c"
TTL_S = 10  # A bridge's lease has this TTL too.


def now_s():
    return time.clock_gettime(time.CLOCK_MONOTONIC_RAW)


def cluster_with_fast_clocks(env, ids):
    cluster = Cluster(env, n_members=3)
    library = f"{cluster.dir}/fast_clock.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, FAST_CLOCK], check=True)
    sanitizer = f"ASAN_OPTIONS=verify_asan_link_order=0:{os.environ.get('ASAN_OPTIONS', '')}"
    wrapper = ["env", f"LD_PRELOAD={library}", f"FAST_SINCE_NS={time.monotonic_ns()}", sanitizer]
    for k in ids:
        cluster.members[k].command[:0] = wrapper
    return cluster


def write_expiring_keys(cluster):
    """Writes a key with each kind of expiry, and renews none. Returns for each key a time before its TTL began."""
    bridge, path = cluster.add_bridge("doomed")
    began = {}
    with Line(path) as line, Redis(path) as redis:
        began["ttl"] = now_s()
        line.call("put", "-t", TTL_S, "ttl", "1")
        began["redis-lock"] = now_s()
        assert redis.call("SET", "redis-lock", "mine", "NX", "EX", TTL_S) == b"OK"
        began["leased"] = now_s()
        line.call("lease", "grant", "lease", TTL_S)
        line.call("lease", "lock", "lease", "leased", "mine")
        began["held"] = now_s()
        assert line.hold("held", "mine")
        bridge.kill()
    return began


@pytest.mark.parametrize("fast_ids, has_election", [
    pytest.param([1], False, id="leader"),
    pytest.param([1, 2, 3], False, id="all"),
    pytest.param([1], True, id="leader-election", marks=pytest.mark.elections),
    pytest.param([1, 2, 3], True, id="all-election", marks=pytest.mark.elections),
])
def test_fast_clocks_end_nothing_early(env, fast_ids, has_election):
    """A TTL, a Redis lock, a client lease and a held key last their time under a slew, and writes go on meanwhile."""
    with cluster_with_fast_clocks(env, fast_ids) as cluster, Line(cluster.socket) as client:
        cluster.wait_voters(cluster.ids)
        cluster.make_leader(1)
        began = write_expiring_keys(cluster)
        lasted = {}
        if has_election:
            time.sleep(TTL_S / 2)  # Each of the two leaders counts half of the TTL.
            cluster.make_leader(1)  # A stall may have moved the leadership.
            cluster.members[1].kill()

        def all_have_expired():
            client.put("other", "1")
            for key in began.keys() - lasted.keys():
                if client.get(key) is None:
                    lasted[key] = now_s() - began[key]
            return len(lasted) == len(began)

        wait_for(all_have_expired, "the expiry of all keys", interval=0.1)
        assert min(lasted.values()) >= 0.99 * TTL_S, lasted
