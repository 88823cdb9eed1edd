"""What a test, or a tool that starts clusters, tells the harness: where the programs are, how much work to do, and which faults may happen."""

import dataclasses
import pathlib
import shutil

# No stall outlasts these election timeouts. They must still end within a test's deadline, because members also use them to repeat a message
# that a restart has lost. The heartbeat interval is the product's, which would change if only the timeouts were set.
STEADY_TIMING = {"heartbeat_ms": 100, "election_timeout_min_ms": 20000, "election_timeout_max_ms": 22000}
# These timeouts suit a test that needs one of their timers, but no election. They end soon, and yet no stall of stall.py outlasts them.
SLOW_ELECTIONS = {"heartbeat_ms": 100, "election_timeout_min_ms": 4000, "election_timeout_max_ms": 4500}


def leads(journal):
    """Returns whether the member with this journal is the leader. Unlike raftctl, the journal also tells that of a paused member."""
    return journal.rfind("became leader of term") > journal.rfind("stepped down as leader")


class UndeclaredFault(AssertionError):
    """The test has injected a fault without the marker that allows it."""


@dataclasses.dataclass
class Env:
    bin: str
    san_bin: str = ""
    records: int = 0  # The number of records of the package index to load, or 0 for all.
    kills: int = 0  # The number of leaders that a long test kills.
    hostile: int = 0  # The number of random strings for each port and socket.
    files: int = 0  # The number of descriptors that a process may open.
    full: bool = False
    keep: bool = False
    faults: bool = False  # Members may be killed, paused and cut off, but the cluster stays steady.
    elections: bool = False  # Members have the product's election timeouts, and every fault is allowed.
    notes: list = dataclasses.field(default_factory=list)
    logs: list = dataclasses.field(default_factory=list)
    directories: list | None = None  # In a test, the directories of clusters that have ended wait here for the test's outcome.

    def note(self, text):
        self.notes.append(text)

    @staticmethod
    def sanitized(programs):
        """Returns whether the programs were built with a sanitizer, which needs more memory and keeps what was freed."""
        data = pathlib.Path(programs, "raftd").read_bytes()
        return b"__asan_init" in data or b"__tsan_init" in data

    def timing(self):
        """Returns the settings for the section [raft] that keep a cluster steady, unless the test wants elections."""
        return {} if self.elections else STEADY_TIMING

    def check_fault(self, action):
        if not (self.faults or self.elections):
            raise UndeclaredFault(f"only a test with the marker `faults` or `elections` may {action}")

    def check_kill(self, name, journal, has_peers):
        """A leader's death usually causes an election at once. But if that election fails, only a timeout starts the next one."""
        self.check_fault(f"kill {name}")
        if leads(journal) and has_peers and not self.elections:
            raise UndeclaredFault(f"only a test with the marker `elections` may kill {name}, which is the leader")

    def dispose(self, directory):
        if self.directories is None:
            shutil.rmtree(directory, ignore_errors=True)
        else:
            self.directories.append(directory)

    def clean_up(self, has_failed=False):
        """Deletes the directories of the test's clusters, unless --keep or a failure is a reason to look at them."""
        while self.directories:
            directory = self.directories.pop(0)
            if has_failed or self.keep:
                self.note(f"kept {directory}")
            else:
                shutil.rmtree(directory, ignore_errors=True)
