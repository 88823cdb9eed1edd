"""Two counters that show on any machine whether the delivery of changes scales: what the leader reads, and what a quiet host receives."""

import collections
import pathlib
import time

from deployment import QUIET_HOSTS

MB = 1_000_000
# Each follower that lags and each bridge that is behind may read an entry once more, which happens on a starved machine.
READS_PER_WRITE_MAX = 4
READ_ALLOWANCE = 32 * MB
# When a bridge restarts, four programs on its host resume their watches, each at its own time: the tenants' clients, the gateway, the agent
# and sync. The bridge keeps no history, so each of them can cost two passes over the log. A bridge that read for each watch would make hundreds.
RESUME_PASSES_MAX = len(QUIET_HOSTS) * 4 * 2
POSITION_AGE_MAX_S = 5  # A quiet watch reports its position this often, so a pass can begin that long before the restart.
# A quiet host receives heartbeats and the replies to the test's probes. While it catches up, it also gets an empty page for each part of
# the log. The allowance is for the changes and for resumed clients.
RECEIVED_PER_SECOND_MAX = 30_000
RECEIVED_PER_WRITE_MAX = 0.02
RECEIVED_ALLOWANCE = 1 * MB

Sample = collections.namedtuple("Sample", "time leadership read written received n_small_writes")


class Costs:
    def __init__(self, deployment, neighbour):
        self.deployment, self.neighbour = deployment, neighbour
        self.read = self.written = self.received = self.seconds = 0

    def sample(self, leader):
        metrics, pid = self.deployment.metrics(leader), self.deployment.members[leader].pid
        # The first line, rchar, counts what the process has read from files. It leaves out the sockets, for which libzmq uses recv.
        read = int(pathlib.Path(f"/proc/{pid}/io").read_text(encoding="ascii").split()[1])
        received = {host: self.deployment.network[host].received_bytes() for host in QUIET_HOSTS}
        leadership = metrics.value("raftkv_is_leader"), metrics.value("raftkv_term")
        return Sample(time.monotonic(), leadership, read, metrics.value("raftkv_written_bytes_total"), received, self.neighbour.small.n_acknowledged)

    def check(self, before, after, resumes):
        """Checks a time in which no member or link had a fault. Returns the figures as a text."""
        if before.leadership != after.leadership or not after.leadership[0]:
            return "the costs were not measured, because the leader changed"
        seconds, read, written = after.time - before.time, after.read - before.read, after.written - before.written
        received, host = max((after.received[host] - before.received[host], host) for host in QUIET_HOSTS)
        self.read, self.written, self.received, self.seconds = self.read + read, self.written + written, self.received + received, self.seconds + seconds
        figures = (f"in {seconds:.0f} s with {(after.n_small_writes - before.n_small_writes) / seconds:.0f} small writes a second, the leader wrote "
                   f"{written / MB:.0f} MB and read {read / MB:.0f} MB, and quiet host {host} received {received / MB:.2f} MB")
        missed = written * (seconds + POSITION_AGE_MAX_S) / seconds if resumes else 0
        assert read <= READS_PER_WRITE_MAX * written + READ_ALLOWANCE + RESUME_PASSES_MAX * missed, f"the leader reads its log too often: {figures}"
        received_max = RECEIVED_PER_SECOND_MAX * seconds + RECEIVED_PER_WRITE_MAX * written + RECEIVED_ALLOWANCE
        assert received <= received_max, f"a quiet host receives what nobody there asked for: {figures}"
        return figures

    def summary(self):
        if not self.written:
            return "costs not measured"
        return f"{self.read / self.written:.2f} log bytes read for each byte written, {self.received / self.seconds / 1000:.0f} kB/s to a quiet host"
