"""Jobs that compete under `raftctl lock`, and the check that no two of them run at the same time."""

import itertools
import subprocess

JOB_LOCK = "locks/job"
JOB_STOP_TIMEOUT_S = 60
# A job appends its name to a shared file ten times a second until its stop file exists. The order of the lines shows any overlap.
JOB = 'until echo "$0" >>"$1/ticks"; [ -e "$1/$0.stop" ]; do sleep 0.1; done'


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
