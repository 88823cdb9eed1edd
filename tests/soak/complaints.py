"""Reads the logs of the agents and of sync. They may blame the quorum only when their host is without one."""

BLAME = "no quorum"


class Complaints:
    def __init__(self, process, witness):
        self.process, self.witness = process, witness
        self.offset = 0

    def check(self):
        with open(self.process.log_path, "rb") as log:
            log.seek(self.offset)
            text, end, _unfinished = log.read().rpartition(b"\n")
        self.offset += len(text + end)
        for line in text.decode(errors="replace").splitlines():
            if BLAME in line and not line.startswith("-- soak"):
                self.witness.suspect(f"{self.process.name} logged '{line}'")
