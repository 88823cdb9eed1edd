"""The agents and sync may blame the quorum only when their host is without one."""

import re

from observer import HttpStream

BLAME = "no quorum"
# Such a line sums up a complaint a minute after it has ended, or is the test's own.
NOT_CURRENT = re.compile(r"over after \d+ s|^-- soak")
QUERY_PAUSE_S = 1


class LogReader:
    def __init__(self, process, witness):
        self.process, self.witness = process, witness
        self.offset = 0

    def check(self):
        with open(self.process.log_path, "rb") as log:
            log.seek(self.offset)
            text, end, _unfinished = log.read().rpartition(b"\n")
        self.offset += len(text + end)
        for line in text.decode(errors="replace").splitlines():
            if BLAME in line and not NOT_CURRENT.search(line):
                self.witness.suspect(f"{self.process.name} logged '{line}'")


class ConsistentQuery(HttpStream):
    """An agent rejects this query while its copy of the catalog is old. Its log does not suffice, because it leaves out repetitions."""

    def __init__(self, agent, witness):
        super().__init__(agent.process.name, agent.socket)
        self.witness = witness

    def on_connect(self):
        self.ask("catalog/service/web?consistent")

    def on_reply(self, reply):
        status, _, body = reply
        message = f"{self.name} replied to a consistent query with {status} '{body.decode().strip():.200}'"
        assert status in (200, 500), message
        if status == 500 and BLAME in message:
            self.witness.suspect(message)
        self.close(QUERY_PAUSE_S)
