"""A systemctl that starts and stops the members of a test's cluster, and a systemd that reports their states."""

import os
import pathlib
import subprocess
import threading
import time

from deadline import DEADLINE_S
from operating.fake_systemd_bus import FakeBus


class Systemd:
    """A thread that stands in for systemd. The members of the cluster are its units, or only the member `only`, as on a host of its own.

    The bridge and any other unit that a test adds exist only as states."""

    def __init__(self, cluster, only=None):
        self.cluster = cluster
        self.dir = pathlib.Path(cluster.dir, f"systemd{only or ''}")
        self.dir.mkdir()
        self.units = {f"raft@{k}.service": "active" for k in cluster.ids if only in (None, k)}
        self.units["raft-bridge.service"] = "active"
        self.asked = []
        self.shown = []  # the states that successive queries get for a unit that did not start
        self.entered_us = {}  # the time at which each unit last became active
        self.restart = self.restart_member
        self.restart_other = self.mark_started
        for pipe in ("asked", "answer"):
            os.mkfifo(self.dir / pipe)
        script = self.dir / "systemctl"
        script.write_text(
            "#!/bin/sh\n"
            f'echo "$*" >{self.dir}/asked\n'
            f"exec <{self.dir}/answer\n"
            "read -r code\n"
            'exit "$code"\n',
            encoding="ascii",
        )
        script.chmod(0o755)
        self.bus = FakeBus(self.dir / "run", self.read_unit, self.list_units)
        self.stopping = False
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def list_units(self):
        return [(unit, state, 0) for unit, state in self.units.items()]

    def read_unit(self, unit):
        state = self.shown.pop(0) if self.shown else self.units[unit]
        return {"ActiveState": state, "Result": "exit-code" if state == "failed" else "success", "ActiveEnterTimestampMonotonic": self.entered_us.get(unit, 0)}

    def mark_started(self, unit):
        self.units[unit], self.entered_us[unit] = "active", time.monotonic_ns() // 1000
        return 0

    def restart_member(self, unit):
        member = self.cluster.members[int(unit.removeprefix("raft@").removesuffix(".service"))]
        if member.running():
            member.stop()
        member.start()
        return self.mark_started(unit)

    def serve(self):
        while not self.stopping:
            try:
                with open(self.dir / "asked", encoding="ascii") as pipe:
                    words = pipe.read().split()
            except FileNotFoundError:
                return  # the test is over, and its directory was removed
            if not words:
                continue
            self.asked.append(" ".join(words))
            code = 0
            if "restart" in words:
                code = (self.restart if words[-1].startswith("raft@") else self.restart_other)(words[-1])
            if code is not None:
                with open(self.dir / "answer", "w", encoding="ascii") as pipe:
                    pipe.write(f"{code}\n")

    def raftctl_command(self, *arguments):
        """A restart has next to no trial, unless the arguments ask for one."""
        if "restart" in arguments and "--trial" not in arguments:
            arguments += ("--trial", "1ms")
        return self.bus.inside("env", f"PATH={self.dir}:{os.environ['PATH']}", *self.cluster.raftctl_command(*arguments))

    def raftctl(self, *arguments):
        return subprocess.run(self.raftctl_command(*arguments), capture_output=True, text=True, timeout=DEADLINE_S, check=False)

    def expect_failure(self, code, message, *arguments):
        """Runs `restart --rolling`, which must fail with this message when its timeout ends.

        On a slow machine, a short timeout can end an earlier step. If nothing was restarted then, the command is repeated with a longer one."""
        before = self.restarted()
        for timeout_ms in (500, 4000, 30000):
            result = self.raftctl("--timeout", timeout_ms, "restart", "--rolling", *arguments)
            if result.returncode == 0 or self.restarted() != before or (result.returncode == code and message in result.stderr):
                break
        assert result.returncode == code and message in result.stderr, result
        return result

    def restarted(self):
        return [int(words[13:].removesuffix(".service")) for words in self.asked if words.startswith("restart raft@")]
