"""Every command that edits raft.conf takes the lock on its folder, so that no edit overwrites another."""

import contextlib
import fcntl
import os

from namespaces.fresh_hosts import FreshHosts
from namespaces.repairs import RECOVER, stop
from cluster import wait_for

FAILED = 4
BUSY = "another process is changing /etc/raft/raft.conf"
TIMEOUT = ("--timeout", 2000)


@contextlib.contextmanager
def locked(host, name="."):
    folder = os.open(host.path(f"/etc/raft/{name}"), os.O_RDONLY)
    try:
        fcntl.flock(folder, fcntl.LOCK_EX)
        yield
    finally:
        os.close(folder)


def test_no_command_edits_a_locked_raft_conf(env):
    """While another process has the lock, each command leaves raft.conf as it is. Afterwards it makes its edit."""
    with FreshHosts(env) as hosts:
        first, second = hosts.form(1), hosts[2]
        config = first.path("/etc/raft/raft.conf")
        token = first.invite()["token"]
        with locked(second):
            second.fails(FAILED, BUSY, "join", token, "--timeout", 100)
            second.fails(FAILED, BUSY, "init", "3", "--timeout", 100)
        second.expect("join", token)

        before = config.read_bytes()
        assert b"[member 2]" not in before
        with locked(first):
            first.fails(FAILED, BUSY, "app", "listen", "--timeout", 100)
            wait_for(lambda: BUSY in first.raftctl("init", "--from-cluster", *TIMEOUT).stderr, "init to meet the lock")
            wait_for(lambda: BUSY in first.raftctl("invite", "--client", *TIMEOUT).stderr, "invite to meet the lock")
            assert config.read_bytes() == before
        first.expect("init", "--from-cluster")
        assert b"[member 2]" in config.read_bytes()


def test_a_repair_needs_only_the_lock_that_no_other_user_can_take(env):
    """Any user can lock /etc/raft, which must not prevent a recovery. A repair locks private/, so other edits must respect that lock."""
    with FreshHosts(env) as hosts:
        first = hosts.form(1)
        with locked(first, "private"):
            first.fails(FAILED, BUSY, "app", "listen", "--timeout", 100)
        stop(first)
        with locked(first):
            first.expect(*RECOVER, "--yes", "--id", 1)
        assert first.roles() == {1: "voter"}
