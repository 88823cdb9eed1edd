"""Reads the members' counters of reads and commits with a status request.

The metrics are cached for 100 ms, and `raftctl status` costs more than most cases, so neither can be asked before and after each round."""
import re
import struct

import zmtp
from request_costs.coverage import source

REQUEST_STATUS = 3  # from kv/protocol/request.h
FIRST_FACT = 72  # The status fields begin at this offset of the reply's frame.
FACTS = re.findall(r"^\w+_FACT\((\w+),", source("kv/protocol/facts.def"), re.M)


class Counters:
    def __init__(self, cluster, stack):
        self.request = zmtp.client_frame(zmtp.load_xxh3(), cluster.name, [(1, REQUEST_STATUS, b"")])
        self.connections = [stack.enter_context(cluster.dial(k)) for k in cluster.ids]

    def read(self):
        """Returns the reads that the members have served, and the entries that they have appended as leaders."""
        reads = commits = 0
        for connection in self.connections:
            connection.send(self.request)
            facts = dict(zip(FACTS, struct.unpack_from(f"<{len(FACTS)}Q", connection.receive(), FIRST_FACT)))
            reads += facts["reads"] + facts["stale_reads"]
            commits += facts["proposed"]
        return reads, commits
