"""A web site whose declared cache overflows all the time, beside sessions and locks of the same application, which eviction must not touch."""

import collections
import functools
import itertools
import json

from deployment import BRIDGES, CLIENT_HOST, WEB_SITE
from protocols import Failed, RedisClient
from registers import FILLER

CACHE_DATABASE, SESSION_DATABASES = 1, (0, 2)
CACHE_BYTES, PAGE_SIZE, PAGES_PER_VISIT = 128 << 10, 2000, 4
VISIT_PAUSE_S = 0.5
VISITS_PER_LOCK = 5
TTL_S = 30 * 86400  # No key expires during a run, so each missing key was evicted or lost.
KEYS_PER_READ = 500
LEASE, LEASED_KEY = f"{WEB_SITE}/lease", "leased-lock"
Session = collections.namedtuple("Session", "key value time")


class Database(RedisClient):
    """Selects its database on each new connection."""

    def __init__(self, path, number):
        super().__init__(path)
        self.number = number

    def ask(self, *words, **options):
        if self.connection is None:
            try:
                super().ask("SELECT", self.number)
            except Failed:
                self.close()
                raise
        return super().ask(*words, **options)


class Server:
    """The site's server on one host. An error for lack of space fails the test, because protocols.py lets no fault excuse it."""

    def __init__(self, site, host):
        self.site, self.host, self.rng = site, host, site.workload.rng(f"web-site-{host}")
        self.databases = {number: site.database(host, number) for number in (CACHE_DATABASE, *SESSION_DATABASES)}
        self.lock, self.n_locked_visits = None, 0

    def visit(self):
        self.site.cache_pages(self.databases[CACHE_DATABASE], self.rng.random() < 0.5)
        self.rng.choice([self.log_in, self.use_lock])()

    def log_in(self):
        database, number = self.rng.choice(SESSION_DATABASES), next(self.site.numbers)
        key, value = f"session/{number}", b"user-%d" % number
        assert self.databases[database].ask("SET", key, value, *self.rng.choice([(), ("EX", TTL_S)])) == b"OK"
        self.site.sessions[database].append(Session(key, value, self.site.clock()))

    def use_lock(self):
        """Each lock has a new name, because a request with an unknown outcome may leave the last one behind."""
        client = self.databases[0]
        if self.lock is None:
            key = f"lock/{next(self.site.numbers)}"
            assert client.ask("SET", key, self.host, "NX", "PX", TTL_S * 1000) == b"OK", f"the site did not get the free lock {key}"
            self.lock, self.n_locked_visits = key, 0
            self.site.locks.append(key)
            return
        assert client.get(self.lock)[0] == b"%d" % self.host, f"the site on host {self.host} has lost {self.lock}"
        self.n_locked_visits += 1
        if self.n_locked_visits == VISITS_PER_LOCK:
            key, self.lock = self.lock, None
            client.ask("DEL", key)


class WebSite:
    def __init__(self, workload, clock):
        self.workload, self.deployment, self.clock = workload, workload.deployment, clock
        self.numbers = itertools.count()
        # These lists have only what was acknowledged.
        self.pages, self.locks, self.sessions = [], [], {database: [] for database in SESSION_DATABASES}
        self.n_cached = 0

    def database(self, host, number):
        return Database(self.deployment.tenant_socket(host, WEB_SITE), number)

    def start(self):
        workload = self.workload
        self.deployment.must(1, "app", "add", WEB_SITE, "--cache", f"{CACHE_BYTES >> 10}KiB")
        with workload.client(CLIENT_HOST) as client:
            workload.retry("the site got no lease", lambda: client.expect("OK MISMATCH", "lease", "grant", LEASE, "never"))
            # RAFT.HOLD may lose its lock during a fault, which would look like an eviction. A key under this lease has no such excuse.
            key = f".raft-http/db/{WEB_SITE}/@{CACHE_DATABASE}/{LEASED_KEY}"
            workload.retry("the site got no lock in its cache", lambda: client.expect("OK", "lease", "lock", LEASE, key, "held"))
        for host in BRIDGES:
            workload.repeat(f"web-site-{host}", VISIT_PAUSE_S, Server(self, host).visit)

    def cache_pages(self, client, with_ttl):
        keys = [f"page/{next(self.numbers)}" for _ in range(PAGES_PER_VISIT)]
        pairs = [word for key in keys for word in (key, FILLER[:PAGE_SIZE])]
        client.ask(*(["MSETEX", len(keys), *pairs, "EX", TTL_S] if with_ttl else ["MSET", *pairs]))
        self.pages += keys

    # Checks

    def check(self):
        """Checks the sessions and the leased key. Nothing else reads them, so they are the least recently used keys of the application."""
        for number, sessions in self.sessions.items():
            with self.database(CLIENT_HOST, number) as client:
                for first in range(0, len(sessions), KEYS_PER_READ):
                    self.workload.retry("the site's sessions could not be read",
                                        functools.partial(check_sessions, client, sessions[first : first + KEYS_PER_READ]))
        with self.database(CLIENT_HOST, CACHE_DATABASE) as client:
            value, _ = self.workload.retry("the site's cache could not be read", lambda: client.get(LEASED_KEY))
            assert value == b"held", f"the leased key in the site's cache has the value {value}"

    def expect_size(self):
        result = self.deployment.raftctl(1, "app", "list", "--json")
        if result.returncode != 0:
            raise Failed(result.stderr)
        row, = (row for row in json.loads(result.stdout)["applications"] if row["name"] == WEB_SITE)
        if row["cache_bytes"] > CACHE_BYTES:
            raise Failed(f"it has {row['cache_bytes']} bytes")
        return row["cache_keys"] - 1  # The leased key is no page.

    def finish(self):
        """Checks the cache after the servers have stopped. A very short run has not overflowed it yet."""
        with self.database(CLIENT_HOST, CACHE_DATABASE) as client:
            while len(self.pages) * PAGE_SIZE < 2 * CACHE_BYTES:
                self.workload.retry("the site's cache accepted no pages", lambda: self.cache_pages(client, with_ttl=False))
        self.n_cached = self.workload.retry(f"the site's cache did not return to {CACHE_BYTES} bytes", self.expect_size)
        assert 0 < self.n_cached <= CACHE_BYTES // PAGE_SIZE, f"the site's cache has kept {self.n_cached} of {len(self.pages)} pages"
        self.check()

    def summary(self):
        n_sessions = sum(map(len, self.sessions.values()))
        return f"the cache has kept {self.n_cached} of {len(self.pages)} pages, beside {n_sessions} sessions and {len(self.locks)} locks"


def check_sessions(client, sessions):
    for session, found in zip(sessions, client.ask("MGET", *(session.key for session in sessions)), strict=True):
        assert found.content == session.value, (
            f"the site's {session.key} in database {client.number} was acknowledged at {session.time:.1f} s, but has the value {found.content}")
