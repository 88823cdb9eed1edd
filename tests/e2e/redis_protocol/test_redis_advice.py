"""Follows the manual's advice against the retries of Redis libraries, with the real libraries."""

import contextlib
import itertools
import os
import re
import shutil
import subprocess

import manual
import pytest
from cluster import Cluster, wait_for
from injection.held_socket import held_bridge
from prerequisites import prepared
from store_clients.polling import readable
from third_party.newer_libraries import PROGRAMS, with_newer_libraries

RETRIES = manual.ROOT / "tests/redis/clients/retries"
# These are the names in the manual's table. ioredis-5 is an earlier version of ioredis, which npm installs under that name.
LIBRARIES = ["ioredis-5", "ioredis", *(pytest.param(name, marks=pytest.mark.expensive) for name in ("redis-py", "redis-rb", "Rails"))]


def advised_rows():
    return manual.rows(manual.section("redis", "Clients that retry writes"))


def is_row_of(library, row):
    return library.removesuffix("-5") in row[0].replace(",", "").split()


def command_of(cluster, library):
    if library.startswith("ioredis"):
        shutil.copy(RETRIES / "incr.js", f"{cluster.dir}/incr.mjs")
        os.symlink(prepared("npm-clients") / "node_modules", f"{cluster.dir}/node_modules")
        return ["node", f"{cluster.dir}/incr.mjs", library]
    if library == "redis-py":
        return with_newer_libraries(cluster, "/usr/bin/python3", f"{PROGRAMS}/retries/incr.py")
    return with_newer_libraries(cluster, "/usr/bin/ruby", f"{PROGRAMS}/retries/incr.rb", library)


class Counter:
    """Lets a program increment one new key at a time, and records its reply for each key."""

    def __init__(self, process):
        self.process, self.keys, self.replies = process, (f"counter/{k:04}" for k in itertools.count()), {}
        self.key = None

    def send(self):
        self.key = next(self.keys)
        self.process.stdin.write(f"{self.key}\n".encode())

    def receive(self):
        """Returns whether the command has succeeded."""
        assert readable(self.process.stdout), f"the command for {self.key} hangs"
        reply = self.replies[self.key] = self.process.stdout.readline().decode().strip()
        assert reply == "1" or reply.startswith("error"), f"the first increment of {self.key} has returned {reply!r}"
        return reply == "1"

    def wait_working(self):
        wait_for(lambda: self.send() or self.receive(), "a command to succeed")


@contextlib.contextmanager
def paused(*processes):
    for process in processes:
        process.pause()
    yield
    for process in processes:
        process.resume()


def is_in_log(cluster, k, key):
    return subprocess.run(["grep", "-rqF", key, cluster.data(k)], check=False).returncode == 0


def crash_after_the_write(cluster, bridge, counter):
    """The bridge dies when the leader has appended the write, which cannot commit until then."""
    leader = cluster.wait_leader()
    with paused(*(cluster.members[k] for k in cluster.followers(leader))):
        counter.send()
        # The command may also end first, if the leader has lost its leadership.
        wait_for(lambda: is_in_log(cluster, leader, counter.key) or readable(counter.process.stdout, timeout=0), "the write")
        bridge.kill()
        bridge.start()
    counter.receive()


def read_despite_timeouts(client, key):
    """The bridge has the product's timeouts, which an election on a busy machine can exceed."""
    return wait_for(lambda: (reply := client.ask("get", key))[0] != b"ERR" and reply, f"a read of {key}")


@pytest.mark.elections
@pytest.mark.parametrize("library", LIBRARIES)
def test_no_command_hangs_or_counts_twice(env, library):
    """With the settings of its row, a library ends every command through a restart and a crash of the bridge, and through a hung leader."""
    (row,) = [row for row in advised_rows() if is_row_of(library, row)]
    with Cluster(env, n_members=3, patient=False) as cluster:
        bridge, path = held_bridge(cluster)
        command = [*command_of(cluster, library), path, *re.findall(r"`([^`]+)`", row[1])]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
            try:
                counter = Counter(process)
                counter.wait_working()
                bridge.stop()
                counter.send()
                bridge.start()
                counter.receive()
                counter.wait_working()
                crash_after_the_write(cluster, bridge, counter)
                counter.wait_working()
                with paused(cluster.members[cluster.wait_leader()]):
                    counter.wait_working()
                counter.wait_working()
            finally:
                process.kill()
        with cluster.connect() as client:
            for key, reply in counter.replies.items():
                stored = read_despite_timeouts(client, key)[2:]
                assert stored == [b"1"] or (reply != "1" and stored == []), (key, reply, stored)
        env.note("; ".join(reply for reply in counter.replies.values() if reply != "1"))


@pytest.mark.quick
def test_each_row_is_run_or_says_that_it_is_not():
    """The table's last column names the tested versions only for the libraries that the test above runs."""
    names = [getattr(library, "values", [library])[0] for library in LIBRARIES]
    for row in advised_rows():
        assert any(is_row_of(name, row) for name in names) != ("not run" in row[2].lower()), row
