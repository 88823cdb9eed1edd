"""Everything at once: what many clients see of a few keys while members are killed, restarted and paused is one history."""

import random
import time

import pytest
from cluster import Cluster
from history import History
from load import Load, Worker
from injection.cluster_faults import CLIENTS, kill_all, kill_leader, lose_majority, pause_leader, restart_follower

KEYS = [b"key-%d" % k for k in range(4)]
SEED = 20


class Client(Worker):
    """Asks for anything, about any key, as fast as it is answered; remembers revisions so that its cas can succeed."""

    def __init__(self, path, number, history):
        super().__init__(path, number, history)
        self.random = random.Random(SEED * 1000 + number)
        self.revisions = dict.fromkeys(KEYS, 0)
        self.replies = {}  # by first words

    def round(self, client):
        key = self.random.choice(KEYS)
        value = b"%d.%d" % (self.number, self.requests)
        chance = self.random.random()
        if chance < 0.4:
            reply = client.ask("get", key)
        elif chance < 0.6:
            reply = client.ask("put", key, value)
        elif chance < 0.7:
            reply = client.ask("delete", key)
        else:
            reply = client.ask("cas", key, self.revisions[key], value)
        if reply[0] in (b"OK", b"VALUE", b"MISMATCH"):
            self.revisions[key] = int(reply[1])
        elif reply[0] == b"NOT_FOUND":
            self.revisions[key] = 0
        self.requests += 1
        kind = b" ".join(reply[:2] if reply[0] == b"ERR" else reply[:1]).decode()
        self.replies[kind] = self.replies.get(kind, 0) + 1


@pytest.mark.elections
def test_what_clients_see_while_members_die_and_sleep_is_linearizable(env):
    """Concurrent get, put, delete and cas on a few keys through kills, pauses and restarts: raft-linearizability agrees."""
    faults = [kill_leader, pause_leader, restart_follower, lose_majority, kill_all]
    history = History()
    began = time.monotonic()
    with Cluster(env, bridge={"request_timeout_ms": 1000}) as cluster:
        with Load(Client, CLIENTS, cluster.socket, history) as load:
            load.wait_progress(500)
            for fault in faults * (6 if env.full else 1):
                fault(cluster, load)
                load.wait_progress(500)
        cluster.wait_agreement()
        replies = {}
        for client in load.workers:
            for kind, count in client.replies.items():
                replies[kind] = replies.get(kind, 0) + count
        for kind in ("OK", "VALUE", "NOT_FOUND", "MISMATCH"):
            assert replies.get(kind, 0) > 100, f"too few answers of a kind: {replies}"
        assert any(kind.startswith("ERR") for kind in replies), f"no request was in doubt: {replies}"
    env.note(f"{history.check(env)}, {time.monotonic() - began:.0f} s")
