"""Checks the answers of the agents. Each host has an instance of `web` and of `pg`, and the only one of `onlyN`."""

import threading

from namespaces.hosts import address
from protocols import Failed

# A host's lease has at least ten seconds left when it is cut off. After half of that, the check allows it to leave DNS.
SILENT_SECONDS = 5


class Discovery:
    def __init__(self, agents, clock):
        self.agents, self.clock = agents, clock
        self.lock = threading.Lock()
        self.missed = {}  # the seconds in which others have written since this host last did
        self.silent = set()
        self.n_switchovers = self.n_answers = 0

    def register(self):
        for host, agent in self.agents.items():
            agent.define("web")
            agent.define(f"only{host}")

    def resolve(self, host, name):
        try:
            return self.agents[host].resolve(name)
        except OSError as error:
            raise Failed(f"agent {host} does not answer: {error}") from error

    def write(self, host, client):
        """Finds the hosts that cannot write while others can. An outage of all hosts excuses none."""
        client.put(b"discovery-probe", b"")
        with self.lock:
            self.missed[host] = set()
            for other, seconds in self.missed.items():
                seconds.add(int(self.clock()))
                if len(seconds) > SILENT_SECONDS:
                    self.silent.add(other)

    def check_answers(self, host):
        excused = set(self.silent)
        web = self.resolve(host, "web")
        excused = (excused | self.silent) - {host}
        for other in self.agents:
            assert address(other) in web or other in excused, f"agent {host} has dropped the healthy host {other}"
            assert self.resolve(host, f"only{other}") == [address(other)], f"agent {host} has dropped the last instance, on host {other}"
        self.n_answers += 1 + len(self.agents)

    def primary(self):
        return sorted(self.agents)[self.n_switchovers % len(self.agents)]

    def switch_over(self):
        self.n_switchovers += 1
        for host, agent in self.agents.items():
            agent.define("pg", tags=["primary" if host == self.primary() else "replica", f"round{self.n_switchovers}"])

    def expect_current(self):
        everybody = sorted(map(address, self.agents))
        expected = {"web": everybody, f"round{self.n_switchovers}.pg": everybody, "primary.pg": [address(self.primary())]}
        expected |= {f"only{host}": [address(host)] for host in self.agents}
        for host in self.agents:
            for name, addresses in expected.items():
                if (found := self.resolve(host, name)) != addresses:
                    raise Failed(f"agent {host} resolves {name} to {found}")
        self.silent.clear()
