"""Work on tens of thousands of leases at once must not cost the leader its role."""

import pytest

from cluster import Cluster, wait_for
from gateway import SIDE_KEYS
from kvclient import ask_all
from operating.mixed_cluster import previous_environment, stop_for_upgrade, upgrade_with_downtime

LEASES = 30000
BATCH = 100


def write_all(cluster, count, steps_of):
    lines = [b"txn" + "".join(" " + steps_of(k) for k in range(first, first + BATCH)).encode() + b"\n" for first in range(0, count, BATCH)]
    assert {reply[0] for reply in ask_all(cluster.socket, lines, connections=1, depth=8)} == {b"OK"}


def old_session(k):
    """A session of raft-http 0.6 that lives for three seconds, with one lock and a lock-delay of one second."""
    session = f"{k:036}"
    return (f'put .raft-http/id/{session} "3000 1000 release 0 10s node name k/{k}" put k/{k} value put .raft-http/meta/k/{k} "0 1 {session} 0" '
            f"put .raft-http/lock/k/{k} {session} put .raft-http/wait/k/{k} {session}")


@pytest.mark.alone
def test_converting_and_ending_30000_leases_causes_no_election(env):
    """The conversion gives all sessions the same life, so they also end in the same instant."""
    with Cluster(previous_environment(env), n_members=3, raft=SIDE_KEYS) as cluster:
        write_all(cluster, LEASES, old_session)
        cluster.wait_agreement()
        stop_for_upgrade(cluster, env.bin)
        for k in 1, 2:
            cluster.members[k].start()
        leader = cluster.wait_followed_leader()
        term = cluster.member_status()[leader]["term"]
        cluster.members[3].start()  # Only now can the feature level rise, which the conversion needs.
        cluster.bridge.start()
        with cluster.connect() as client:
            wait_for(lambda: client.ask("count", ".raft-http/")[2] == b"0", "all leases and lock-delays to end", interval=0.2)
        for member in cluster.wait_agreement():
            assert [member[name] for name in ("term", "keys", "leased_keys", "expired_keys")] == [term, LEASES, 0, 2 * LEASES], member


def test_a_full_store_is_converted_and_releases_its_locks(env):
    """The conversion, a renewal, a release and a revocation all pass while a new key is rejected."""
    with Cluster(previous_environment(env), n_members=1, raft=SIDE_KEYS) as cluster:
        write_all(cluster, BATCH, lambda k: old_session(k).replace('"3000 ', '"3000000 ') + f" put filler/{k} " + "x" * 9000)
        with cluster.connect() as client:
            assert client.ask("put", "filler", b"x" * 500000)[0] == b"OK"
        cluster.settings["raft"]["store_max"] = "1MiB"
        upgrade_with_downtime(cluster, env.bin)
        session = f".raft-http/session/{0:036}"
        with cluster.connect() as client:
            wait_for(lambda: client.ask("lease", "renew", session)[0] == b"TTL", "the conversion")
            assert client.ask("put", "new", "1")[:2] == [b"ERR", b"store_full"]
            assert client.ask("txn", "owned", "k/0", session, "put", "-i", 1, "k/0", "value")[0] == b"OK"
            assert client.ask("lease", "revoke", session)[0] == b"OK"
