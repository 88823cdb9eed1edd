"""Runs all clients in threads, and checks what they saw. Every client pauses between its requests, which bounds the load."""

import contextlib
import functools
import random
import subprocess
import threading
import time
import traceback

import ledger
from deployment import APP_GATEWAY, APP_PREFIX, BRIDGES, CLIENT_HOST, GATEWAYS
from discovery import Discovery
from history import History
from holders import Hold, Lease, Session
from http_clients import FOLLOWED, Follower, HttpClient
from imports import Importer
from jobs import Jobs
from locks import KEYS, Editor, Locks
from protocols import PROTOCOLS, Failed, LineClient
from registers import FILLER, RegisterClient
from tenants import Tenants
from web_site import WebSite

# How long the cluster may take to serve again. It is far above the usual time, so that only a stuck cluster exceeds it.
RECOVERY_TIMEOUT_S = 60
SLOW_TIMEOUT_S = 180
CHECKER_TIMEOUT_S = 600
CONTENDERS = Hold.kind, Lease.kind, Session.kind, Editor.kind


class Workload:
    def __init__(self, deployment, seed, clock, say, contenders):
        self.deployment, self.seed, self.say, self.contenders = deployment, seed, say, contenders
        self.stopping = threading.Event()
        self.history = History()
        self.ledger = ledger.Ledger(clock)
        self.tenants = Tenants(self)
        self.web_site = WebSite(self, clock)
        self.watchers = [ledger.Watcher(f"the watcher on host {host}", self.client(host, host), self.tenants.bridges[host], self.tenants.compactions)
                         for host in BRIDGES]
        self.locks = Locks(clock, self.stopping)
        self.editor = Editor(deployment, self.stopping)
        self.followers = [Follower(f"the blocking query on host {host}", self.http_client(host)) for host in GATEWAYS]
        self.discovery = Discovery(deployment.agents, clock)
        self.jobs = Jobs(deployment)
        self.importers = {host: Importer(host, deployment.socket(host)) for host in BRIDGES}
        self.threads, self.imports = [], []
        self.failures = []
        self.large_values = threading.Lock()  # A client holds this while it transfers a large value.

    def client(self, host, protocol=0):
        return PROTOCOLS[protocol % len(PROTOCOLS)](self.deployment.socket(host))

    def http_client(self, host):
        return HttpClient(self.deployment.http_socket(host))

    def rng(self, name):
        return random.Random(f"{self.seed}/{name}")

    # Clients

    def start(self):
        self.tenants.start()
        self.web_site.start()
        for host, watcher in zip(BRIDGES, self.watchers):
            for protocol in range(len(PROTOCOLS)):
                name = f"registers-{host}-{protocol}"
                self.repeat(name, 0.12, RegisterClient(self.history, self.rng(name)).small_operation, self.client(host, protocol))
            self.repeat(f"reader-{host}", 0.08, RegisterClient(self.history, self.rng(f"reader-{host}")).small_read, self.client(host, host))
            self.repeat(f"ledger-{host}", 0.2, self.ledger.append, self.client(host, host + 1))
            self.repeat(f"watcher-{host}", 0, watcher.poll)
            self.repeat(f"jobs-{host}", 0.5, self.jobs.run_one, host, self.rng(f"jobs-{host}"), self.stopping)
        for host, follower in zip(GATEWAYS, self.followers):
            name = f"http-{host}"
            self.repeat(f"{name}-registers", 0.15, RegisterClient(self.history, self.rng(name)).small_operation, self.http_client(host))
            self.repeat(f"{name}-ledger", 0.3, self.ledger.append, self.http_client(host))
            self.repeat(f"{name}-follower", 0, follower.poll)
        self.repeat("large-values", 0.3, self.large_operation, RegisterClient(self.history, self.rng("large-values")))
        self.start_contenders()
        self.discovery.register()
        self.check_switchover()
        for host in self.deployment.agents:
            self.repeat(f"dns-{host}", 0.5, self.discovery.check_answers, host)
            self.repeat(f"dns-{host}-writes", 0.25, self.discovery.write, host, self.client(host))

    def start_contenders(self):
        """Each kind of holder runs on every host, and uses the main socket on some and the application's socket on others."""
        for host in BRIDGES:
            path, prefix = (self.deployment.app_socket(host), "") if host % 2 else (self.deployment.socket(host), APP_PREFIX)
            self.compete(host, Hold, PROTOCOLS[host // 2 % len(PROTOCOLS)](path), prefix)
            self.compete(host, Lease, LineClient(path), prefix)
            self.compete(host, Session, self.http_client(host), "" if host == APP_GATEWAY else APP_PREFIX)
        if Editor.kind in self.contenders:
            self.repeat("editor", 0.5, self.editor.export_and_import, self.rng("editor"))

    def compete(self, host, holder_class, client, prefix):
        if holder_class.kind in self.contenders:
            name = f"{holder_class.kind}-host{host}"
            self.repeat(name, 0.4, self.locks.compete, holder_class(name, client, prefix, self.rng(name)))

    @contextlib.contextmanager
    def keeping_locks(self, rng):
        """A lease and a session each take a contested lock. They renew nothing during the block, and must still have their locks after it."""
        with self.client(rng.choice(BRIDGES)) as line, self.http_client(rng.choice(GATEWAYS)) as http:
            both = Lease("lease-survivor", line, APP_PREFIX, rng, [2 * Session.ttl_s]), Session("session-survivor", http, APP_PREFIX, rng)
            claims = []

            def renew():
                for claim in claims:
                    assert claim.renew(), f"{claim.name} lost its lock, although its time does not run without a quorum"

            def acquire(holder):
                renew()
                return self.locks.acquire(holder)

            self.locks.reserved = True
            for holder in both:
                if holder.kind in self.contenders:
                    claims.append(self.retry(f"{holder.name} got no lock", functools.partial(acquire, holder)))
            self.locks.reserved = False
            self.sleep(0.5)  # The contenders take the remaining lock.
            self.retry("a lock could not be renewed", renew)
            yield
            self.retry("a lock could not be renewed", renew)
            for claim in claims:
                self.locks.release(claim.holder)

    def large_operation(self, registers):
        rng = registers.rng
        client = self.http_client(rng.choice(GATEWAYS)) if rng.random() < 0.2 else self.client(rng.choice(BRIDGES), rng.randrange(len(PROTOCOLS)))
        with self.large_values, client:
            registers.large_operation(client)

    def spawn(self, name, function):
        def run():
            try:
                function()
            except Exception as error:
                self.failures.append(f"client {name}: {error if isinstance(error, (AssertionError, TimeoutError)) else traceback.format_exc()}")

        thread = threading.Thread(target=run, name=name, daemon=True)
        thread.start()
        return thread

    def repeat(self, name, mean_pause, step, *arguments):
        def loop():
            rng = self.rng(f"{name}/pauses")
            while not self.stopping.wait(rng.uniform(0, 2 * mean_pause)):
                try:
                    step(*arguments)
                except Failed:
                    self.stopping.wait(0.1)

        self.threads.append(self.spawn(name, loop))

    def start_import(self, host, shape, rng):
        self.imports.append(self.spawn(f"import-{host}", functools.partial(self.importers[host].run, shape, rng)))

    def join_imports(self):
        while self.imports:
            self.imports.pop().join()

    def put_watched_large_value(self, host):
        """Sends one value of 1 MiB, which every watcher receives. It may fail, but must not stop the cluster."""
        with self.client(host) as client, contextlib.suppress(Failed):
            client.put(ledger.PREFIX + b"large", FILLER)

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    # Checks

    def check_running(self, remark=""):
        assert not self.failures, self.failures[0] + remark
        self.deployment.check_running()

    def sleep(self, seconds):
        end = time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            self.check_running()
            time.sleep(min(left, 0.2))

    def retry(self, what, attempt, timeout=RECOVERY_TIMEOUT_S):
        """Repeats attempt() until it does not raise Failed, and returns its result."""
        deadline, remark = time.monotonic() + timeout, ""
        while True:
            self.check_running(remark)
            try:
                return attempt()
            except Failed as error:
                assert time.monotonic() < deadline, f"{what} within {timeout} s; last error: {error}"
                remark = f"; meanwhile {what}: {error}"
                time.sleep(0.1)

    def check_service(self, slow=False):
        """Checks that every bridge serves writes, reads and locks in both protocols, and that its watcher has missed nothing.

        A slow cluster gets more time. It need not serve locks or Redis clients, whose deadlines are fixed and shorter than its commits."""
        timeout = SLOW_TIMEOUT_S if slow else RECOVERY_TIMEOUT_S
        entries = list(self.ledger.acknowledged)
        revision = 0
        for host in BRIDGES:
            for protocol in [LineClient] if slow else PROTOCOLS:
                with protocol(self.deployment.socket(host)) as client:
                    who = f"bridge {host} ({client.name} protocol)"
                    entry = self.retry(f"{who} acknowledged no write", lambda: self.ledger.append(client), timeout)
                    found = self.retry(f"{who} served no read", lambda: client.get(entry.key), timeout)
                    assert found[0] == entry.value, f"{who} acknowledged {entry.key.decode()}, and then read {found}"
                    revision = max(revision, entry.revision or 0)
                    if not slow:
                        self.retry(f"{who} granted no lock", lambda: take_free_lock(client, b"locks/" + entry.value), timeout)
        for watcher in self.watchers:
            self.retry(f"{watcher.name} did not reach revision {revision}", functools.partial(expect_position, watcher, revision), timeout)
            watcher.check(entries)
        if not slow:
            self.check_gateways()
            self.check_switchover()

    def check_switchover(self):
        if self.deployment.agents:
            self.discovery.switch_over()
            self.retry("a switchover did not show in DNS", self.discovery.expect_current)

    def check_large_writes(self, hosts):
        """Checks that these bridges serve writes that need full-size packets."""
        for host in hosts:
            with self.client(host) as client:
                self.retry(f"bridge {host} acknowledged no large write", lambda: client.put(b"large-probe", FILLER[:100_000]))

    def check_gateways(self):
        """Checks that every gateway serves writes and reads, and that a change ends its blocking query."""
        for host in GATEWAYS:
            with self.http_client(host) as client:
                entry = self.retry(f"gateway {host} acknowledged no write", lambda: self.ledger.append(client))
                found = self.retry(f"gateway {host} served no read", lambda: client.get(entry.key))
                assert found[0] == entry.value, f"gateway {host} acknowledged {entry.key.decode()}, and then read {found}"
        with self.client(CLIENT_HOST) as client:
            revision = self.retry("the followed key could not be written", lambda: client.put(FOLLOWED, entry.value))
        for follower in self.followers:
            self.retry(f"{follower.name} did not return revision {revision}", functools.partial(expect_position, follower, revision))

    def check_safety(self):
        """Runs the checks that are cheap enough to follow every fault."""
        with self.client(CLIENT_HOST) as client:
            self.retry("the ledger could not be counted", lambda: self.ledger.check_count(client))
            for importer in self.importers.values():
                self.retry("an import could not be read", functools.partial(importer.check, client))
        self.locks.check()
        self.jobs.check()
        self.web_site.check()

    def check_locks_change_hands(self):
        """Checks that no fault has left the contended locks with a holder that is gone, and that each kind of contender gets its turn."""

        def counts():
            turns = self.locks.count() | {Editor.kind: self.editor.n_imports, "job": self.jobs.check()}
            return {name: turns.get(name, 0) for name in (*self.contenders, *KEYS, "job")}

        before = counts()

        def attempt():
            for kind, count in counts().items():
                if count == before[kind]:
                    raise Failed(f"nothing has happened for {kind}")

        self.retry("a lock did not change hands", attempt)

    def check_everything(self):
        """Runs all checks after the clients have stopped. Returns a summary."""
        self.check_safety()
        self.web_site.finish()
        self.retry("a watch that ended with compacted could not be checked", self.tenants.compactions.check)
        with LineClient(self.deployment.socket(CLIENT_HOST)) as client:
            self.retry("the ledger could not be read", lambda: self.ledger.check_store(client))
            for importer in self.importers.values():
                self.retry("an import could not be read", functools.partial(importer.check, client, everything=True))
        writes = len(self.ledger.acknowledged) + sum(importer.n_acknowledged for importer in self.importers.values())
        counts = self.locks.count()
        holders = ", ".join(f"{counts.get(each.kind, 0)} {each.kind}" for each in (Hold, Lease, Session))
        holders = f"lock holders ({holders}) beside {self.editor.n_imports} imported files"
        return f"{writes} acknowledged writes, {holders}, {self.jobs.check()} jobs, {self.discovery.n_answers} DNS answers; history: {self.check_history()}"

    def check_history(self):
        path = self.deployment.dir / "history.txt"
        self.history.write(path)
        command = [f"{self.deployment.tools}/raft-linearizability", path]
        result = subprocess.run(command, capture_output=True, text=True, errors="replace", timeout=CHECKER_TIMEOUT_S, check=False)
        assert result.returncode == 0, f"raft-linearizability exited with {result.returncode}: {result.stdout}{result.stderr}"
        return result.stdout.removeprefix(f"{path}: ").strip()


def take_free_lock(client, key):
    try:
        if client.hold(key, b"probe", 1000) is None:
            raise Failed("the key is still held after an earlier attempt")
    finally:
        client.close()


def expect_position(watcher, revision):
    if not watcher.has_reached(revision):
        raise Failed(f"it is at revision {watcher.position}")
