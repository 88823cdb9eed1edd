"""Runs raft-hosts, which plays many client hosts in one process. Each host has its own credential, one lock, one watch and one reader."""
import json
import math
import pathlib
import resource
import subprocess
import time

import access_keys
from cluster import end_with_parent, words_ok
from script import Failure
from store_clients.client_hosts import WATCHED_KEY
from stores import RaftKv

# A host has two connections to each member. Each takes a TCP socket, and libzmq takes three more descriptors for it and its monitor.
DESCRIPTORS_PER_MEMBER = 8
DESCRIPTORS_RESERVED = 500
RAMP_MS = 5000  # This is the longest period among a bridge's regular requests.
SETTLE_SECONDS = 90
# The figures of several processes are added, except for these.
MAXIMA = ("last_change_ms", "silence_ms", "lease_age_ms")


def count_processes(n_hosts: int, n_members: int) -> int:
    """Returns how many processes the hosts need, which is one unless the limit of open files is too low for that."""
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return math.ceil(n_hosts / ((limit - DESCRIPTORS_RESERVED) // (DESCRIPTORS_PER_MEMBER * n_members + 1)))


class PlayedHosts:
    """Create this before the cluster starts, which is when the members read the credentials. Use it as a context manager."""

    def __init__(self, store: RaftKv, count: int):
        self.store, self.count = store, count
        self.players: list[subprocess.Popen] = []
        authorized = pathlib.Path(store.dir, "authorized_keys")
        if authorized.exists():
            with authorized.open("a", encoding="ascii") as file:
                for k in range(count):
                    file.write(f"client {access_keys.write_private_key(pathlib.Path(store.dir, 'private', f'host-{k}.key'))} host-{k}\n")

    def __enter__(self) -> "PlayedHosts":
        return self

    def __exit__(self, *_exception) -> None:
        for player in self.players:
            player.kill()
            player.communicate()

    def start(self) -> None:
        n = count_processes(self.count, len(self.store.ids))
        bounds = [self.count * k // n for k in range(n + 1)]
        for first, end in zip(bounds, bounds[1:]):
            command = [self.store.program("raft-hosts"), self.store.config, str(first), str(end - first), str(RAMP_MS)]
            self.players.append(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, preexec_fn=end_with_parent))
        self.wait_settled()

    def figures(self, reset: bool = False) -> dict[str, int]:
        """Returns what the hosts have seen since the last reset. tests/bench/hosts/host.h describes the figures."""
        for player in self.players:
            player.stdin.write(b"r" if reset else b"?")
        lines = [player.stdout.readline() for player in self.players]
        if not all(lines):
            raise Failure("raft-hosts has ended")
        parts = [json.loads(line) for line in lines]
        return {key: (max if key in MAXIMA else sum)(part[key] for part in parts) for key in parts[0]}

    def wait_settled(self) -> None:
        """Waits until each host is connected to all members, and its lock and its watch have been confirmed since the last reset."""
        self.store.wait("all hosts to have their locks and watches", lambda: self.figures()["unsettled"] == 0, SETTLE_SECONDS, 0.25)

    def time_change(self) -> float:
        """Changes the watched key, and returns the milliseconds until every host has seen that change."""
        self.figures(reset=True)
        with self.store.connect() as connection:
            began = time.monotonic()
            words_ok(connection.ask("put", WATCHED_KEY, "value"))
        self.store.wait("the change to reach all hosts", lambda: self.figures()["changes"] == self.count, SETTLE_SECONDS, 0.25)
        return self.figures()["last_change_ms"] - 1000 * began
