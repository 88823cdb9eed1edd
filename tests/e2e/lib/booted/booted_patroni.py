"""Runs Debian's Patroni with its own unit on ServiceHosts, configured as docs/guides/http.md advises, and checks what a client of the database sees."""

import contextlib
import dataclasses
import itertools
import json
import threading
import time

import pytest
import manual
from cluster import wait_for
from deadline import DEADLINE_S

CONFIG = "/etc/patroni/config.yml"
HOME = "/var/lib/postgresql"  # The socket is here too, so that its path outside the host survives a reboot.
# The short loop only makes the tests quicker. The other two times are Patroni's defaults.
SHARED_SETTINGS = {"ttl": 30, "retry_timeout": 10, "loop_wait": 2, "failsafe_mode": True, "postgresql": {"use_pg_rewind": True}}


class Database:
    """Patroni and PostgreSQL on one host, in the scope "shop". `consul` overrides settings of the recipe."""

    def __init__(self, host, **consul):
        self.host, self.name = host, f"db{host.k}"
        self.driver = pytest.importorskip("psycopg2")
        token = host.path("/etc/raft/private/http.token").read_text(encoding="ascii").strip()
        recipe = pytest.importorskip("yaml").safe_load(manual.blocks(manual.section("http", "Patroni"))[0].replace("TOKEN", token))
        recipe["consul"] |= consul
        host.path(CONFIG).write_text(json.dumps(recipe | self.own_settings()), encoding="ascii")
        host.path(CONFIG).chmod(0o644)

    def own_settings(self):
        address = self.host.address
        return {
            "scope": "shop",
            "name": self.name,
            "restapi": {"listen": "0.0.0.0:8008", "connect_address": f"{address}:8008"},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": SHARED_SETTINGS, "initdb": ["data-checksums", "no-sync", {"locale": "C"}]},
            "postgresql": {
                "listen": "0.0.0.0:5432", "connect_address": f"{address}:5432", "data_dir": f"{HOME}/data",
                "bin_dir": self.host.shell("echo /usr/lib/postgresql/*/bin").strip(),
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "pg_hba": ["local all all trust", "host all all all trust", "host replication all all trust"],
                "parameters": {"unix_socket_directories": HOME, "shared_buffers": "16MB", "fsync": "off", "log_min_messages": "log"},
                "basebackup": [{"checkpoint": "fast"}, "no-sync"],
            },
        }

    def start(self):
        self.host.systemctl("enable", "--now", "patroni")

    def connect(self):
        connection = self.driver.connect(host=f"{self.host.root}{HOME}", user="postgres", connect_timeout=30)
        connection.autocommit = True
        return connection

    def sql(self, statement):
        """Returns the first column as a list, or None if the server is down or rejects the statement."""
        with contextlib.suppress(self.driver.Error), contextlib.closing(self.connect()) as connection:
            cursor = connection.cursor()
            cursor.execute(statement)
            return [row[0] for row in cursor] if cursor.description else []
        return None

    def patronictl(self, *words, check=True):
        return self.host.run("patronictl", "-c", CONFIG, *words, check=check).stdout

    def wait_primary(self):
        wait_for(lambda: self.sql("SELECT pg_is_in_recovery()") == [False], f"{self.name} to be primary", timeout=2 * DEADLINE_S, interval=0.3)

    def wait_replica_of(self, primary):
        """Waits until this server has caught up, and Patroni has published that it runs."""
        primary.wait_primary()
        [position] = primary.sql("SELECT pg_current_wal_flush_lsn()")
        query = f"SELECT pg_last_wal_replay_lsn() >= '{position}' FROM pg_stat_wal_receiver WHERE status = 'streaming'"
        wait_for(lambda: self.sql(query) == [True], f"{self.name} to replicate from {primary.name}", timeout=2 * DEADLINE_S, interval=0.3)

        def is_published():
            member = json.loads(self.host.raftctl("get", f"service/shop/members/{self.name}", check=False) or "{}")
            return (member.get("role"), member.get("state")) == ("replica", "running")

        wait_for(is_published, f"{self.name} to publish its state", timeout=2 * DEADLINE_S, interval=0.3)

    def switch_over_to(self, replica):
        said = self.patronictl("switchover", "--candidate", replica.name, "--force")
        assert "Successfully switched over" in said or "status unknown" in said, said
        self.wait_replica_of(replica)


def start_databases(hosts, **consul):
    """Returns a database for each host. The first is the primary, and has the table `writes`."""
    primary, *replicas = databases = [Database(host, **consul) for host in hosts]
    primary.start()
    wait_for(lambda: primary.sql("CREATE TABLE writes (id bigint)") is not None, "the first primary", timeout=2 * DEADLINE_S, interval=0.3)
    for replica in replicas:
        replica.start()
    for replica in replicas:
        replica.wait_replica_of(primary)
    return databases


@dataclasses.dataclass
class Insert:
    id: int
    server: str
    time: float


class Inserts:
    """A context manager that offers inserts to every server in turn, so that two primaries would alternate. The list of databases may change."""

    def __init__(self, databases):
        self.databases, self.acknowledged, self.connections = databases, [], {}
        self.done, self.thread = threading.Event(), threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.done.set()
        self.thread.join()

    def run(self):
        ids = itertools.count()
        while not self.done.wait(0.1):
            for database in list(self.databases):
                self.offer(database, next(ids))
        self.connections.clear()

    def offer(self, database, number):
        with contextlib.suppress(database.driver.Error):
            if database not in self.connections or self.connections[database].closed:
                self.connections[database] = database.connect()
            self.connections[database].cursor().execute("INSERT INTO writes VALUES (%s)", [number])
            self.acknowledged.append(Insert(number, database.name, time.monotonic()))

    def wait_more(self):
        """Waits for two more inserts, and returns the position of the last one in `acknowledged`."""
        position = len(self.acknowledged) + 1
        wait_for(lambda: len(self.acknowledged) > position, "an insert", timeout=2 * DEADLINE_S, interval=0.1)
        return position

    def primaries(self, since=0):
        """Returns the names of the servers in the order in which they took over."""
        return [name for name, _ in itertools.groupby(insert.server for insert in self.acknowledged[since:])]

    def longest_pause(self, since=0):
        return max(later.time - earlier.time for earlier, later in itertools.pairwise(self.acknowledged[since:]))

    def missing_on(self, database):
        expected = {insert.id for insert in self.acknowledged}
        return expected - set(database.sql("SELECT id FROM writes"))
