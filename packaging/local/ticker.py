"""Shows a line for each second of the demo, with the leader's heartbeats and what the clerks have achieved."""

import json
import os
import select
import sys
import time

from .clerks import Office

RED, GREEN, BOLD = 31, 32, 1
TICK = "♥" if sys.stdout.encoding.lower() == "utf-8" else "*"
TICKS_WIDTH = 14


def say(text: str = "", style: int = 0, end: str = "\n") -> None:
    is_styled = style and sys.stdout.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"
    print(f"\033[{style}m{text}\033[0m" if is_styled else text, end=end, flush=True)


class Ticker:
    """Reads the output of `raftctl watch-cluster --json` from a file descriptor."""

    def __init__(self, watch: int, office: Office) -> None:
        self.watch, self.office = watch, office
        self.unread = b""
        self.seconds = 0
        # The leader and the term are those of the latest heartbeat, and the counts are those of the latest line.
        self.leader = self.term = self.ticks = self.writes = 0

    def show_ticks(self, until: float) -> None:
        """Prints a tick for each heartbeat that a quorum has acknowledged, as it arrives."""
        while (left := until - time.monotonic()) > 0 and select.select([self.watch], [], [], left)[0]:
            if not (data := os.read(self.watch, 65536)):
                return
            *lines, self.unread = (self.unread + data).split(b"\n")
            for event in map(json.loads, lines):
                if event["event"] == "beat" and event["quorum_us"] is not None:
                    self.leader, self.term, self.ticks = event["leader"], event["term"], self.ticks + 1
                    say(TICK, RED, end="")

    def show_second(self) -> None:
        self.seconds += 1
        self.ticks = 0
        say(f"{self.seconds:4} s  ", end="")
        earlier = len(self.office.requests)
        self.show_ticks(time.monotonic() + 1)
        requests = self.office.requests[earlier:]
        self.writes = sum(request.is_acknowledged_write for request in requests)
        reads = sum(request.line.startswith("get ") and request.reply[0] != "ERR" for request in requests)
        errors = sum(request.reply[0] == "ERR" for request in requests)
        leader = f"leader {self.leader}" if self.ticks else "no leader"
        say(f"{'':{max(1, TICKS_WIDTH - self.ticks)}}{leader:9} {self.writes:4} writes {reads:4} reads" + (f" {errors:4} failed" if errors else ""))
