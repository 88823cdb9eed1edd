"""Finds the processes of a test, and stops them for a while without undoing the test's own SIGSTOP."""

import collections
import contextlib
import os
import pathlib
import signal
import threading

from cluster import process_field

VARIABLE = "RAFT_E2E_STALLED_BY"  # The processes of a test inherit this variable, by which daemons are found that have left their parent.

Found = collections.namedtuple("Found", "started pid parent is_marked")


def read_process(folder):
    fields = (folder / "stat").read_bytes().rsplit(b") ", 1)[1].split()
    mark = f"{VARIABLE}={os.getpid()}".encode()
    environ = b""
    with contextlib.suppress(PermissionError):
        environ = (folder / "environ").read_bytes()
    return Found(int(fields[19]), int(folder.name), int(fields[1]), mark in environ.split(b"\0"))


def own_processes():
    """Returns the pids of all processes that this one has started, directly or not, in the order of their start."""
    everybody = []
    for folder in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError, IndexError):  # The process has ended meanwhile.
            everybody.append(read_process(folder))
    own = []
    for process in sorted(everybody):
        if process.is_marked or process.parent == os.getpid() or process.parent in own:
            own.append(process.pid)
    return own


class Holder:
    def __init__(self):
        self.lock = threading.RLock()
        self.held = {}  # For each pid, this has a pidfd and the timer that resumes the process.
        self.paused_by_test = set()
        self.real_kill = os.kill

    def kill(self, pid, number):
        """Takes the place of os.kill, to learn which processes the test itself has paused."""
        with self.lock:
            if number == signal.SIGSTOP:
                self.paused_by_test.add(pid)
            elif number == signal.SIGCONT:
                self.paused_by_test.discard(pid)
            self.real_kill(pid, number)

    def hold(self, pid, seconds):
        """Stops a process for a while, and returns its name. A process that is stopped, traced or gone is left alone, and gives None."""
        with self.lock, contextlib.suppress(OSError):
            is_free = process_field(pid, "State") not in "TtZ" and process_field(pid, "TracerPid") == "0"
            if is_free and pid not in self.held and pid not in self.paused_by_test:
                name, handle = process_field(pid, "Name"), os.pidfd_open(pid)
                self.held[pid] = handle, threading.Timer(seconds, self.release, [pid])
                self.held[pid][1].start()
                signal.pidfd_send_signal(handle, signal.SIGSTOP)
                return f"{name}[{pid}]"
        return None

    def release(self, pid):
        with self.lock:
            if pid in self.held:
                handle, timer = self.held.pop(pid)
                timer.cancel()
                with contextlib.suppress(ProcessLookupError):
                    signal.pidfd_send_signal(handle, 0 if pid in self.paused_by_test else signal.SIGCONT)
                os.close(handle)

    def release_all(self):
        for pid in list(self.held):
            self.release(pid)
