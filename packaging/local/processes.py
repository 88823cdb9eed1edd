"""Starts and stops child processes, so that none of them outlives its parent."""

import contextlib
import ctypes
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any

STOP_TIMEOUT_S = 10
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)
PR_SET_PDEATHSIG = 1
PRCTL = ctypes.CDLL(None).prctl


def interrupt_on_stop_signals() -> None:
    """Makes SIGTERM raise KeyboardInterrupt. SIGINT is set too, because a shell's background job begins with it ignored."""
    for number in STOP_SIGNALS:
        signal.signal(number, signal.default_int_handler)


@contextlib.contextmanager
def stop_signals_deferred() -> Iterator[None]:
    signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)


def die_with_parent(death_signal: int) -> Callable[[], None]:
    """Returns a preexec_fn after which the child gets this signal when its parent dies."""
    parent = os.getpid()

    def prepare_child() -> None:
        PRCTL(PR_SET_PDEATHSIG, int(death_signal))
        if os.getppid() != parent:
            os._exit(1)
        signal.pthread_sigmask(signal.SIG_SETMASK, [])

    return prepare_child


def run_to_its_end(command: list[str], **options: Any) -> subprocess.CompletedProcess[Any]:
    """A stop signal waits until the command has ended, because Python would kill the command without waiting for it."""
    with stop_signals_deferred():
        return subprocess.run(command, preexec_fn=die_with_parent(signal.SIGTERM), check=False, **options)


def describe_end(code: int) -> str:
    return f"was killed by {signal.Signals(-code).name}" if code < 0 else f"ended with exit status {code}"


class Processes(dict[str, subprocess.Popen[bytes]]):
    """The children by name, in the order in which they were started. They get `death_signal` if their parent is killed."""

    def __init__(self, death_signal: int = signal.SIGTERM) -> None:
        super().__init__()
        self.death_signal = death_signal

    def start(self, name: str, command: list[str], **options: Any) -> None:
        # Ctrl-C waits until stop() knows the child. In a session of its own, the child does not get the terminal's Ctrl-C itself.
        with stop_signals_deferred():
            self[name] = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, start_new_session=True, preexec_fn=die_with_parent(self.death_signal), **options
            )

    def take_dead(self) -> dict[str, subprocess.Popen[bytes]]:
        """Returns the children that have ended, and forgets them."""
        return {name: self.pop(name) for name in list(self) if self[name].poll() is not None}

    def stop(self) -> list[str]:
        """Terminates all children, the newest first, and ignores further stop signals. Returns the names of those that needed SIGKILL."""
        for number in STOP_SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        for process in reversed(self.values()):
            process.terminate()
        deadline = time.monotonic() + STOP_TIMEOUT_S
        killed = []
        for name, process in self.items():
            try:
                process.wait(max(0.0, deadline - time.monotonic()))
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
                killed.append(name)
        return killed
