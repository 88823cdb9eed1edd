"""Clients and jobs that compete for locks, and the checks that no two of them ever believe that they hold the same one."""

import collections
import itertools
import subprocess
import time

from protocols import Disconnected, Failed

LOCK = b"locks/client"
JOB_LOCK = "locks/job"
TRUST_S = 5  # The manual lets a holder work until it has not found its key for this long.
READ_INTERVAL_S = 0.2
JOB_STOP_TIMEOUT_S = 60
Tenure = collections.namedtuple("Tenure", "start end token holder")
# A job appends its name to a shared file ten times a second until its stop file exists. The order of the lines shows any overlap.
JOB = 'until echo "$0" >>"$1/ticks"; [ -e "$1/$0.stop" ]; do sleep 0.1; done'


class ClientLocks:
    """Records the time during which each client may believe that it holds the lock. That can be longer than its key exists."""

    def __init__(self, clock):
        self.clock = clock
        self.numbers = itertools.count()
        self.tenures = []

    def hold_for_a_while(self, name, client, rng):
        holder = f"{name}-{next(self.numbers)}"
        try:
            asked = self.clock()
            token = client.hold(LOCK, holder.encode(), 1000)
            if token is not None:
                start = self.clock()
                end = self.work(client, holder.encode(), asked, start + rng.uniform(0.1, 1.5))
                if end > start:
                    self.tenures.append(Tenure(start, end, token, holder))
                if client.connection is not None:
                    client.release(LOCK)
        except Failed:
            client.close()  # The outcome may be unknown, and only closing is certain to release the lock.
            raise

    def work(self, client, value, found, until):
        """Reads the key until the work is done or the lock is lost. Returns the last moment at which the client could trust the lock."""
        trusted = found
        while (asked := self.clock()) < found + TRUST_S:
            try:
                if client.get(LOCK, timeout=found + TRUST_S - asked)[0] != value:
                    break
                found = asked
            except Disconnected:
                break
            except Failed:
                pass
            except TimeoutError:
                if client.is_silent():
                    trusted = found + TRUST_S
                break
            trusted = asked
            if found > until:
                return trusted
            time.sleep(READ_INTERVAL_S)
        client.close()
        return trusted

    def check(self):
        tenures = sorted(self.tenures)
        for first, second in zip(tenures, tenures[1:]):
            assert first.end <= second.start, (
                f"two clients held the lock: {first.holder} from {first.start:.2f} to {first.end:.2f} s, and {second.holder} from {second.start:.2f} s")
            assert first.token < second.token, f"the fencing token went from {first.token} ({first.holder}) to {second.token} ({second.holder})"


class Jobs:
    """Runs jobs under `raftctl lock`. Some ignore SIGTERM, and some keep running while their bridge restarts."""

    def __init__(self, deployment):
        self.deployment = deployment
        self.dir = deployment.dir / "jobs"
        self.dir.mkdir()
        (self.dir / "ticks").touch()
        self.numbers = itertools.count()
        self.endless = False  # A fault sets this to keep the running job from finishing.

    def ticks(self):
        return (self.dir / "ticks").read_text().split()

    def last_tick(self):
        with open(self.dir / "ticks", "rb") as file:
            file.seek(max(0, file.seek(0, 2) - 100))
            return (file.read().decode().split() or [None])[-1]

    def running_host(self):
        """Returns the host of the job that ran last."""
        name = self.last_tick()
        return name and int(name.split("-")[0].removeprefix("host"))

    def run_one(self, host, rng, stopping):
        name = f"host{host}-{next(self.numbers)}"
        options = ["--keep-running"] if rng.random() < 0.7 else []
        script = rng.choice(["", "trap '' TERM; "]) + JOB
        command = self.deployment.raftctl_command(host, "lock", *options, JOB_LOCK, "--", "sh", "-c", script, name, self.dir)
        with open(self.deployment.dir / f"jobs-{host}.log", "ab", buffering=0) as log:
            log.write(f"-- soak: {name} {' '.join(options)}\n".encode())
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        seconds_left = rng.uniform(1, 4)
        while process.poll() is None and (seconds_left > 0 or self.endless) and not stopping.wait(0.2):
            seconds_left -= 0.2 if self.last_tick() == name else 0
        (self.dir / f"{name}.stop").touch()
        if stopping.is_set():
            process.terminate()
        try:
            process.wait(JOB_STOP_TIMEOUT_S)
        finally:
            process.kill()

    def check(self):
        """Returns the number of jobs that have run."""
        order = [name for name, _ in itertools.groupby(self.ticks())]
        seen = set()
        for previous, name in zip([None, *order], order):
            assert name not in seen, f"two jobs ran under one lock: {name} was still running after {previous} had started"
            seen.add(name)
        return len(order)
