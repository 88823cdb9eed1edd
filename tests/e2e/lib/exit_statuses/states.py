"""The states of a host in which the rows of the table run."""

import contextlib
import dataclasses
import errno
import os
import signal
import threading
import typing

from cluster import GENEROUS_TIMEOUT_MS, wait_for

# raftctl waits five seconds for a query to systemd, and a minute for systemctl.
PAUSE_PAST_QUERIES_S, PAUSE_PAST_ACTIONS_S = 8, 70


def unchanged(_site, _n_commands):
    return contextlib.nullcontext()


@contextlib.contextmanager
def members_stopped(site, n_spared):
    """Stops the running members of each host, except the first `n_spared`, and waits until those know that they have no quorum."""
    stopped = {}
    for host in site.all:
        units = host.running_members()
        stopped[host] = units[n_spared:]
        if stopped[host]:
            host.systemctl("stop", *stopped[host])
            wait_for(lambda host=host: not host.has_ready_member(units[:n_spared]), "the loss of the quorum", interval=0.2)
    yield
    for host, units in stopped.items():
        if units:
            host.systemctl("start", "--no-block", *units)


def without_quorum(site, _n_commands):
    return members_stopped(site, n_spared=1)


def without_members(site, _n_commands):
    return members_stopped(site, n_spared=0)


@contextlib.contextmanager
def systemd_paused(site, n_commands):
    """systemd continues when the commands have ended, or after some time. Only commands that wait together get the long pause."""
    seconds = PAUSE_PAST_ACTIONS_S if n_commands > 1 else PAUSE_PAST_QUERIES_S
    resume = threading.Timer(seconds, os.kill, (site.host.pid, signal.SIGCONT))
    os.kill(site.host.pid, signal.SIGSTOP)
    resume.start()
    try:
        yield
    finally:
        resume.cancel()
        os.kill(site.host.pid, signal.SIGCONT)


@contextlib.contextmanager
def filled(folder):
    """Takes all free space of a file system, until the block ends."""
    with open(folder / ".filler", "wb", buffering=0) as filler:
        os.unlink(filler.name)
        size = 1 << 26
        while size >= 4096:
            try:
                os.posix_fallocate(filler.fileno(), os.fstat(filler.fileno()).st_size, size)
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
                size //= 2
        yield


def root_disk_full(site, _n_commands):
    return filled(site.host.layers)


def data_disk_full(site, _n_commands):
    return filled(site.host.disk)


@dataclasses.dataclass(frozen=True)
class State:
    name: str
    entered: typing.Callable = unchanged  # This gets the site and the number of commands, and returns a context manager.
    is_concurrent: bool = False  # Commands mostly wait in this state, so the rows that share a cluster run at the same time.
    has_quorum: bool = True
    timeout_ms: typing.Optional[int] = None  # This is raftctl's --timeout.
    limit_s: int = 30  # A command is killed after this time, because some wait for the end of an outage.
    output: str = "$OUT"
    omitted_parts: tuple = ()  # For these parts of the table, the state would cost time and add little to the other states.

    def __str__(self):
        return self.name


NORMAL = State("normal", timeout_ms=GENEROUS_TIMEOUT_MS, limit_s=300)
ADVERSE_STATES = [
    State("no-quorum", without_quorum, is_concurrent=True, has_quorum=False, timeout_ms=2000, limit_s=20),
    State("no-members", without_members, is_concurrent=True, has_quorum=False, timeout_ms=2000, limit_s=20,
          omitted_parts=("host", "members", "repairs")),
    State("slow-systemd", systemd_paused, is_concurrent=True, limit_s=PAUSE_PAST_ACTIONS_S + 30),
    # The rows run one at a time, so that none of them gets the space that another has freed.
    State("full-root-disk", root_disk_full),
    State("full-data-disk", data_disk_full, is_concurrent=True, limit_s=60, omitted_parts=("host",)),
    State("unwritable-output", output="/dev/full"),
]
