"""A cluster on ServiceHosts with connected services and with PostgreSQL under Patroni, and the checks that they outlast a procedure."""

import json

from booted.booted_hosts import is_healthy
from booted.booted_patroni import Inserts, start_databases
from booted.booted_shop import Shop
from booted.installed_package import package, upload
from cluster import wait_for
from deadline import DEADLINE_S
from manual import block

START_TIME = "SELECT pg_postmaster_start_time()"


def new_packages():
    return [package(name) for name in ("raft-kv", "raft-kv-http", "raft-kv-agent")]


def replace_packages(host, debs, apt_command):
    """Runs the command in a folder that has only these packages, waits until the cluster is healthy, and returns what apt has printed."""
    host.shell("rm /root/*.deb")
    upload(host, *debs)
    # A question about raft.conf, which init and join have rewritten, would fail for lack of input.
    kept = host.shell("sha256sum /etc/raft/raft.conf /etc/raft/private/http.token")
    said = host.terminal(f"cd /root\n{apt_command} -y </dev/null")
    host.shell(block("upgrading", "Upgrade one host at a time", "until"))
    host.run("sha256sum", "--check", input=kept)
    return said


def upgrade(host):
    return replace_packages(host, new_packages(), block("upgrading", "Upgrade one host at a time", "raft-kv-http"))


class Site:
    """The first three hosts have the members. `primaries` lists the servers that are meant to take inserts, in their order."""

    def __init__(self, hosts, database_hosts):
        self.hosts, self.shop = hosts, Shop(hosts)
        self.primary, self.replica = start_databases(database_hosts)
        self.primaries = [self.primary.name]
        self.inserts = Inserts([self.primary, self.replica])

    def wait_healthy(self):
        wait_for(lambda: all(map(is_healthy, self.hosts)), "three members that are ready", timeout=2 * DEADLINE_S, interval=0.5)

    def lock_holder(self):
        return self.primary.host.raftctl("get", "service/shop/leader", check=False)

    def wait_for_patroni(self):
        """Waits until each Patroni has read the store twice, and so has acted on the first result."""
        for database in (self.primary, self.replica):
            seen = set()

            def has_cycled(host=database.host, seen=seen):
                status = host.run("curl", "-s", "http://127.0.0.1:8008/patroni", check=False).stdout
                seen.add(json.loads(status or "{}").get("dcs_last_seen"))
                return len(seen - {None}) > 2

            wait_for(has_cycled, f"Patroni on {database.name} to read the store", timeout=2 * DEADLINE_S, interval=0.5)
        holder = wait_for(self.lock_holder, "a holder of the leader lock", timeout=2 * DEADLINE_S, interval=0.5)
        assert holder == self.primary.name, "the replica has the leader lock"

    def swap_roles(self):
        self.primary, self.replica = self.replica, self.primary
        self.primaries.append(self.primary.name)

    def switch_over(self):
        self.primary.switch_over_to(self.replica)
        self.swap_roles()

    def check(self, procedure, ends_healthy=True):
        """Carries out the procedure, and returns the longest time without an acknowledged insert."""
        began = self.inserts.wait_more()
        primary, started = self.primary, self.primary.sql(START_TIME)
        procedure()
        if ends_healthy:
            self.wait_healthy()
        self.wait_for_patroni()
        self.replica.wait_replica_of(self.primary)
        self.inserts.wait_more()
        self.shop.check()
        assert self.inserts.primaries() == self.primaries, f"{procedure.__name__} caused a failover or a second primary"
        assert not self.inserts.missing_on(self.primary), f"{procedure.__name__} lost acknowledged inserts"
        assert self.primary is not primary or primary.sql(START_TIME) == started, f"{procedure.__name__} demoted the primary for a while"
        return self.inserts.longest_pause(began)
