"""Every command that edits raft.conf takes its lock, so that no edit overwrites another."""

import contextlib
import fcntl
import os

from namespaces.fresh_hosts import FreshHosts
from namespaces.repairs import RECOVER, stop
from cluster import wait_for

FAILED = 4
BUSY = "another raftctl is changing /etc/raft/raft.conf"
TIMEOUT = ("--timeout", 2000)


@contextlib.contextmanager
def locked(host, name="raft.conf.lock", flags=os.O_CREAT):
    fd = os.open(host.path(f"/etc/raft/{name}"), os.O_RDONLY | flags, 0o600)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX)
        yield
    finally:
        os.close(fd)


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
        assert "etc/raft/raft.conf.lock" not in first.files() | second.files()


def test_a_lock_that_any_user_can_take_prevents_no_edit(env):
    """Any user can lock /etc/raft and raft.conf. That must prevent neither the first credentials nor a recovery."""
    with FreshHosts(env) as hosts:
        host = hosts[1]
        with locked(host, ".", 0), locked(host, "raft.conf", 0):
            hosts.form(1)
            stop(host)
            host.expect(*RECOVER, "--yes", "--id", 1)
        assert host.roles() == {1: "voter"}
