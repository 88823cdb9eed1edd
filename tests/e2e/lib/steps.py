"""A program held at each of its system calls: what is true at every one of them holds wherever the program is killed."""

import ctypes
import os
import signal
import subprocess

from cluster import Skip
from deadline import DEADLINE_S

TRACEME, SYSCALL, DETACH = 0, 24, 17
LIBC = ctypes.CDLL(None, use_errno=True)


def ptrace(request, pid, number=0):
    if LIBC.ptrace(ctypes.c_long(request), ctypes.c_long(pid), None, ctypes.c_long(number)) != 0:
        raise OSError(ctypes.get_errno(), "ptrace")


class Steps:
    """Iterate to go from one system call of the program's first thread to the next. finish() lets it run to its end. Use as
    a context manager."""

    def __init__(self, command):
        try:
            self.process = subprocess.Popen(
                command, preexec_fn=lambda: ptrace(TRACEME, 0), stdout=subprocess.PIPE, stderr=subprocess.PIPE
            )
        except subprocess.SubprocessError as error:
            raise Skip("no program may be traced here") from error
        self.held = os.WIFSTOPPED(os.waitpid(self.process.pid, 0)[1])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.returncode is None:
            self.process.kill()
            self.process.communicate()

    def __iter__(self):
        number = 0
        while self.held:
            ptrace(SYSCALL, self.process.pid, number)
            _, status = os.waitpid(self.process.pid, 0)
            self.held = os.WIFSTOPPED(status)
            if not self.held:
                self.process.returncode = os.waitstatus_to_exitcode(status)
                return
            number = os.WSTOPSIG(status) if os.WSTOPSIG(status) != signal.SIGTRAP else 0
            yield

    def until(self, condition):
        """Holds it at the first system call where this is true."""
        assert any(condition() for _ in self), f"it ended before that: {self.finish()}"

    def finish(self):
        """What subprocess.run returns."""
        if self.held:
            ptrace(DETACH, self.process.pid)
            self.held = False
        out, err = self.process.communicate(timeout=DEADLINE_S)
        return subprocess.CompletedProcess(self.process.args, self.process.returncode, out, err)
