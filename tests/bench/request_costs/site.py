"""A cluster with a bridge, a gateway, an agent and seeded data, and the clients through which the cases reach it."""
import contextlib
import os
import pathlib
import subprocess

import resp
from agent import Agent
from cache import CACHE_DATABASE, CacheCluster
from gateway import Gateway
from kvclient import join
from request_costs.case import Size
from request_costs.counters import Counters
from request_costs.data import Data
from script import Failure

KEYS_PER_WRITE = 500
LIST_LINES = (b"KEY", b"LEASED", b"APP", b"member", b"PORT", b"REJECTED")  # A reply continues after these lines.


def chunks(items):
    return (items[k : k + KEYS_PER_WRITE] for k in range(0, len(items), KEYS_PER_WRITE))


def pair_words(keys):
    return [word for pair in keys for word in pair]


class Site(contextlib.ExitStack):
    """`scale` multiplies all sizes. `memo` passes values from a case's preparation to its run."""

    def __init__(self, options, directory, launcher, scale):
        super().__init__()
        self.scale, self.launcher, self.dir, self.memo = scale, launcher, pathlib.Path(directory), {}
        self.client_cpu_s = self.client_bytes = 0
        self.data = Data(options.seed, self.n)
        self.cluster = CacheCluster(options, directory, launcher)
        self.cluster.patient = True
        # A snapshot in the background would be charged to whichever case is running.
        self.cluster.settings["raft"]["snapshot_log_size"] = "1GiB"
        self.cluster.write_config()
        self.cluster.start()
        self.cluster.wait_voters(self.cluster.ids)
        self.counters = Counters(self.cluster, self)
        self.line = self.enter_context(self.cluster.connect())
        self.redis = self.enter_context(resp.Connection(self.cluster.socket))
        self.login = self.cluster.add_cache("shop")
        self.cache = self.enter_context(self.login.connect(CACHE_DATABASE))
        self.agent = Agent(launcher, socket=self.cluster.socket)
        self.gateway = Gateway(launcher, socket=self.cluster.socket, agent=self.agent)
        self.servers = [*self.cluster.processes, self.agent.process, self.gateway.process]
        self.store(self.data.initial_keys())
        self.ask("lease", "grant", "few-leases/web", "1h")
        self.ask("lease", "lock", "few-leases/web", "few-locks/report", "web")

    def n(self, size):
        """Returns the count that a Size has at this site. A plain number stays as it is."""
        return self.scale(size.usual) if isinstance(size, Size) else size

    def ask(self, *words):
        """Sends a request of the line protocol, and returns the lines of its reply as words."""
        self.line.send(join(*words))
        lines = [self.line.receive()]
        while lines[-1][0] in LIST_LINES and words[0] != "inspect":
            lines.append(self.line.receive())
        if lines[-1][0] == b"ERR":
            raise Failure(f"{words!r:.200} got {lines[-1]}")
        return lines

    def count(self, prefix):
        return int(self.ask("count", prefix.encode())[0][2])

    def revision(self):
        return int(self.ask("count", "one")[0][1])

    def store(self, keys, connection=None):
        for chunk in chunks(list(keys.items())):
            if (reply := (connection or self.redis).ask("MSET", *pair_words(chunk))).content != b"OK":
                raise Failure(f"MSET got {reply}")

    def transact(self, operations):
        for chunk in chunks(operations):
            self.ask("txn", *pair_words(chunk))

    def pipeline(self, requests):
        """Sends requests of the line protocol that are each answered by OK."""
        for chunk in chunks(requests):
            self.line.send(b"".join(join(*words) for words in chunk))
            if failed := [reply for reply in [self.line.receive() for _ in chunk] if reply[0] != b"OK"]:
                raise Failure(f"a request such as {chunk[0]} got {failed[0]}")

    def raftctl(self, *words, data=b"", statuses=(0,)):
        """Runs raftctl in the site's directory, records its CPU time and memory, and returns its output.

        GNU time reports the memory, because the peak of a direct child would include the memory of this process."""
        paths = {name: self.dir / f"raftctl.{name}" for name in ("in", "out", "err", "kib")}
        paths["in"].write_bytes(data)
        command = ["time", "--quiet", "--format=%M", f"--output={paths['kib']}", *self.cluster.raftctl_command(*words)]
        environment = os.environ | {"EDITOR": "sed -i /NAME_000000/s/NAME/EDITED/", "TMPDIR": str(self.dir)}
        with paths["in"].open("rb") as stdin, paths["out"].open("wb") as stdout, paths["err"].open("wb") as stderr:
            process = subprocess.Popen(command, stdin=stdin, stdout=stdout, stderr=stderr, cwd=self.dir, env=environment)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode not in statuses:
            raise Failure(f"raftctl {words!r:.200} ended with {process.returncode}: {paths['err'].read_text(errors='replace'):.500}")
        self.client_cpu_s += usage.ru_utime + usage.ru_stime
        self.client_bytes = max(self.client_bytes, int(paths["kib"].read_text()) * 1024)
        return paths["out"].read_bytes()
