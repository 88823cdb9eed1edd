"""Helpers for benchmarks that stop, restart, wipe or snapshot individual members while a load runs in the background."""
import json
import os
import socket
import subprocess
import time

from cluster import end_with_parent
from script import Failure
from stores import RaftKv, sizes

CATCH_UP_SECONDS = 600
PAUSE_SECONDS = 0.02  # polling interval; polling faster would take CPU time from the members


class Members(RaftKv):
    def expect(self, *words):
        result = self.raftctl(*words, timeout=60)
        if result.returncode != 0:
            raise Failure(f"raftctl failed: {result}")
        return result.stdout

    def member(self, k):
        status = self.status()
        return next((m for m in status["members"] if m["id"] == k and m["reachable"]), None) if status else None

    def leader_and_follower(self):
        leader = self.status()["leader"]
        return leader, next(k for k in self.pids if k != leader)

    def undisputed(self):
        """Returns the status if all members are reachable and exactly one claims to be leader. A deposed leader may still claim that role."""
        status = self.ready()
        return status if status is not None and [member["role"] for member in status["members"]].count("leader") == 1 else None

    def wait_leader(self):
        return self.wait("a leader", self.undisputed)["leader"]

    # Stop and start ----------------------------------------------------------------------------------

    def listens(self, k):
        host, port = self.endpoints[k][1].removeprefix("tcp://").rsplit(":", 1)
        with socket.socket() as client:
            return client.connect_ex((host, int(port))) == 0

    def start_member(self, k, condition, what):
        """Starts member k, and returns the seconds until `condition` holds.

        The condition is checked only once the member listens, because raftctl's reconnect backoff would distort the time."""
        began = time.monotonic()
        self.members[k].start(wait=False)
        self.wait(what, lambda: self.listens(k) and condition(), CATCH_UP_SECONDS, PAUSE_SECONDS)
        return time.monotonic() - began

    def has_applied(self, k, leader, lag_max=0):
        """Returns True if member k has applied the leader's committed entries, except for at most `lag_max` of them."""
        status = self.status()
        members = {m["id"]: m for m in status["members"] if m["reachable"]} if status else {}
        return k in members and leader in members and members[k]["applied"] + lag_max >= members[leader]["commit"]

    def join_empty(self, k, leader, lag_max=0):
        """Restarts member k with an empty data directory. Returns the seconds until the member is a voter and has caught up."""
        def listed():
            return next(member for member in json.loads(self.expect("member", "list", "--json"))["members"] if member["id"] == k)

        def has_joined():
            if any(name.endswith(".part") for name in os.listdir(self.data(k))):
                return False  # Running raftctl would take CPU time from the transfer.
            member = listed()
            return member["role"] == "voter" and member["incarnation"] != lost and self.has_applied(k, leader, lag_max)

        lost = listed()["incarnation"]
        self.members[k].stop()
        self.wipe(k)
        return self.start_member(k, has_joined, "the empty member")

    # Snapshots ---------------------------------------------------------------------------------------

    def wait_quiet(self):
        """Waits until no member is writing a snapshot."""
        def quiet():
            status = self.ready()
            return status if status and not any(member["snapshot_writing"] for member in status["members"]) else None

        self.wait("the last snapshot", quiet, CATCH_UP_SECONDS)

    def snapshot_index(self, k):
        """Returns the last log index covered by the newest snapshot file of member k."""
        names = (name for name in os.listdir(self.data(k)) if name.startswith("snapshot-") and "." not in name)
        return max((int(name.removeprefix("snapshot-"), 16) for name in names), default=0)

    def take_snapshot(self, k):
        """Asks member k for a snapshot, and returns the seconds until the file exists. A member without new entries writes no snapshot."""
        applied = self.wait("the member's status", lambda: self.member(k))["applied"]
        before = self.snapshot_index(k)
        began = time.monotonic()
        self.expect("snapshot", "--id", k)
        if before < applied:
            self.wait("a snapshot", lambda: self.snapshot_index(k) > before, CATCH_UP_SECONDS, PAUSE_SECONDS)
        return time.monotonic() - began

    def snapshot_bytes(self, k):
        """Returns the size of a snapshot of member k's present state. A small store may not have written one by itself."""
        self.wait_quiet()
        self.take_snapshot(k)
        return os.path.getsize(os.path.join(self.data(k), f"snapshot-{self.snapshot_index(k):016x}"))


class Load:
    """Runs raft-bench in the background. The process exits by itself when its load is complete."""

    def __init__(self, store, arguments):
        command = [os.path.join(store.options.bin, "raft-bench"), "--json", *store.begin_load(), *sizes(store.options), *arguments]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, preexec_fn=end_with_parent)

    def running(self):
        return self.process.poll() is None

    def result(self):
        output = self.process.communicate()[0]
        if self.process.returncode != 0:
            raise Failure(f"raft-bench ended with {self.process.returncode}")
        row = json.loads(output)
        if row["errors"] > 0:
            raise Failure(f"{row['errors']} errors: {row['first_error']}")
        return row
