"""Upgrades booted hosts from the previous release with apt, and rolls them back under Patroni, connected services, a web site and Redis clients.

Hosts 1 to 3 have the members. Host 4 is a client host, and is upgraded last. Host 1 has the primary of PostgreSQL, and host 4 its replica.
The web site runs on hosts 2 and 4."""

import collections
import itertools
import json
import time

import pytest
import resp
from booted.booted_site import Site, replace_packages, upgrade
from booted.connected_services import eventually
from booted.installed_package import SOCKET
from booted.service_hosts import CURL, GATEWAY, ServiceHosts, form_cluster
from load import Load, Worker
from manual import block
from operating.app_port import ask
from operating.releases import NEWEST_LEVEL, PREVIOUS, release_debs
from third_party.web_sites import MANUAL_ADDRESS, SiteError, web_server

OLD = PREVIOUS.version
PIN = f"feature_level_max = {PREVIOUS.level}"


def redis_on(host):
    return resp.Connection(str(host.path(SOCKET)))


class Writer(Worker):
    """Sets a new key with each command, and connects again when its bridge is restarted."""

    def __init__(self, sockets, number, history):
        super().__init__(sockets[number], number, history)
        self.acknowledged, self.errors = {}, collections.Counter()

    def work(self):
        keys = (f"load/{self.number}/{n}" for n in itertools.count())
        while not self.stopping.is_set():
            # systemd keeps the socket open while the packages are replaced, so a rejected connection fails the test.
            with resp.Connection(self.path) as client:
                while not client.closed and not self.stopping.wait(0.01):
                    self.write(client, next(keys))

    def write(self, client, key):
        client.send(resp.encode([b"SET", key.encode(), key.encode()]))
        reply = client.receive()
        if reply == b"+OK\r\n":
            self.acknowledged[key] = time.monotonic()
            self.requests += 1
        else:
            self.errors[reply.decode().strip()] += 1


class Clients(Load):
    """Each worker has the time of each write in `acknowledged`, and counts its failed requests in `errors`."""

    def wait_each(self):
        for worker in self.workers:
            goal = worker.requests + 20
            eventually(lambda: self.check() or worker.requests >= goal, f"{type(worker).__name__} {worker.number} to write")

    def longest_pause(self, since):
        times = (list(worker.acknowledged.values()) for worker in self.workers)
        return max(later - earlier for each in times for earlier, later in itertools.pairwise(each) if later > since)

    def errors(self):
        return dict(sum((worker.errors for worker in self.workers), collections.Counter()))


class Writers(Clients):
    """One Redis client on each of the hosts."""

    def __init__(self, hosts):
        super().__init__(Writer, len(hosts), [str(host.path(SOCKET)) for host in hosts], None)

    def missing_on(self, host):
        keys, missing = [key for writer in self.workers for key in list(writer.acknowledged)], []
        with redis_on(host) as client:
            for start in range(0, len(keys), 500):
                batch = keys[start:start + 500]
                missing += [key for key, value in zip(batch, ask(client, "MGET", *batch), strict=True) if value.content != key.encode()]
        return missing


class Visitor(Worker):
    """Logs in as a new user with each visit, and lets the site cache a page for that user."""

    def __init__(self, site, number, history):
        super().__init__(None, number, history)
        self.site, self.acknowledged, self.errors = site, {}, collections.Counter()

    def work(self):
        users = (f"user-{self.number}-{n}" for n in itertools.count())
        while not self.stopping.is_set():
            # A request can fail if the bridge closes its connection for a restart. The web server then ends, and another one takes its place.
            try:
                with self.site.server_on(self.site.hosts[self.number]) as server:
                    while not self.stopping.wait(0.1):
                        self.visit(server, next(users))
            except SiteError as error:
                assert "ConnectionError" in str(error) and "Connection refused" not in str(error), error
                self.errors["closed connection"] += 1

    def visit(self, server, user):
        session = server.ask("log_in", user)
        assert server.ask("add", f"page:{user}", "page", None)
        self.acknowledged[user, session] = time.monotonic()
        self.requests += 1


class WebSite(Clients):
    """The manual's Django site has its sessions in database 0 and its cache in database 1. Carol logs in once, before the first upgrade."""

    def __init__(self, member_host, hosts):
        add, set_password, listen = block("web-site", "Move a web site", "app add").splitlines()
        member_host.shell(f"cd /root\n{add}\n{set_password}")
        for host in hosts:
            host.shell(listen)
        self.hosts, self.address = hosts, MANUAL_ADDRESS.replace("PASSWORD", member_host.shell("cat /root/shop.password").strip())
        with self.server_on(hosts[0]) as server:
            self.session = server.ask("log_in", "carol")
        super().__init__(Visitor, len(hosts), self, None)

    def server_on(self, host):
        """The booted system has no Django, so the server uses only the host's network."""
        return web_server(None, "django-redis", self.address, host.namespace.inside())

    def expect_visits(self):
        """Each host has the sessions and pages that the other one has stored. The cache is far from full, so it may evict nothing."""
        for host, visitor in zip(self.hosts, reversed(self.workers), strict=True):
            visits = list(visitor.acknowledged)
            with self.server_on(host) as server:
                assert server.ask("user", self.session) == "carol"
                assert not [user for user, session in visits if server.ask("user", session) != user], "users were logged out"
                assert server.ask("count", [f"page:{user}" for user, _ in visits]) == len(visits)


def version_of(host, program):
    return host.run(program, "--version").stdout.split()[-1]


def is_monitored(host):
    return host.run("curl", "-fs", "http://127.0.0.1:7700/targets", check=False).returncode == 0


class Locks:
    """A connection of the client host, a lease and an HTTP session hold one lock each. A connection's lock ends with its bridge's restart."""

    def __init__(self, member_host, client_host):
        self.host = member_host
        client_host.shell("systemd-run --unit=holder raftctl lock locks/held -- sleep infinity")
        member_host.shell("raftctl lease grant owner 1h; raftctl lease lock owner locks/leased mine")
        self.session = json.loads(member_host.shell(f"""{CURL} -X PUT -d '{{"TTL": "1h"}}' {GATEWAY}/session/create"""))["ID"]
        assert member_host.shell(f"{CURL} -X PUT -d mine '{GATEWAY}/kv/locks/session?acquire={self.session}'").strip() == "true"
        eventually(lambda: len(self.read()) == 3, "three locks")
        self.expected = self.read()

    def read(self):
        """A lock that was lost and taken again would have another revision."""
        entries = json.loads(self.host.shell(f"{CURL} '{GATEWAY}/kv/locks/?recurse'"))
        return {entry["Key"]: (entry["ModifyIndex"], entry["Value"], entry.get("Session")) for entry in entries}

    def check(self):
        assert self.read() == self.expected and self.expected["locks/session"][2] == self.session


class Upgrade(Site):
    """Each stage is a method."""

    def __init__(self, world):
        hosts = world.add(1, 2, 3, 4, debs=release_debs(OLD))
        self.members, self.client_host = hosts[:3], hosts[3]
        form_cluster(self.members)
        self.client_host.shell(hosts[0].raftctl("invite", "--client"))
        super().__init__(hosts, [hosts[0], self.client_host])
        self.writers, self.locks = Writers(hosts), Locks(hosts[0], self.client_host)
        self.web_site = WebSite(hosts[0], [hosts[1], self.client_host])

    def wait_level(self, level):
        """Waits until all members run the installed release, at this feature level."""
        version = version_of(self.hosts[0], "raftctl")

        def is_reached():
            status = json.loads(self.hosts[0].raftctl("status", "--json", check=False))
            return status["feature_level"] == level and [member.get("version") for member in status["members"]] == 3 * [version]

        eventually(is_reached, f"all members to run {version} at level {level}")

    def replace_on_each_member(self, replace):
        """The services must get a change, the Redis clients and the site must write, and the locks must stay, in each mix of releases."""
        for host in self.members:
            said = replace(host)
            assert "did not finish" not in said, said
            self.shop.change()
            self.writers.wait_each()
            self.web_site.wait_each()
            self.locks.check()

    def pinned_upgrade(self):
        """The hosts also take a backup and open the monitoring port, which the rollback must keep working."""
        def pin_and_upgrade(host):
            host.shell(rf"sed -i '/^\[raft\]/a {PIN}' /etc/raft/raft.conf")
            return upgrade(host)

        self.replace_on_each_member(pin_and_upgrade)
        self.wait_level(PREVIOUS.level)
        self.hosts[0].shell(block("backup", "Back up", "raftctl backup"))
        for host in self.members:
            host.raftctl("monitor")
            assert is_monitored(host) and host.path(f"/var/lib/raft/{host.k}/last-backup").exists()

    def rollback(self):
        def roll_back(host):
            host.shell(f"raftd --config /etc/raft/raft.conf --check-release {OLD}")
            return replace_packages(host, release_debs(OLD), block("upgrading", "Roll back (downgrade)", "./raft-kv_"))

        self.replace_on_each_member(roll_back)
        self.wait_level(PREVIOUS.level)
        for host in self.members:
            assert version_of(host, "raftctl") == OLD and not host.systemctl("list-units", "--failed", "--no-legend", "raft*").stdout
            eventually(lambda: is_monitored(host), "the monitoring port")

    def final_upgrade(self):
        self.replace_on_each_member(upgrade)
        self.wait_level(PREVIOUS.level)
        for host in self.members:
            host.shell(f"sed -i '/^{PIN}$/d' /etc/raft/raft.conf; systemctl reload 'raft@*'")
        self.wait_level(NEWEST_LEVEL)
        self.shop.change()

    def work_on_the_old_host(self):
        """Site.check covers this host's sync and agent. Its gateway gets Patroni's leader lock."""
        old = self.client_host
        for program in "raftctl", "raft-bridge", "raft-http", "raft-agent":
            assert version_of(old, program) == OLD
        self.hosts[0].shell("raftctl app add site; raftctl put site/session alice")
        with redis_on(old) as client:
            assert ask(client, "GET", "site/session") == b"alice"
        assert "site/" in old.raftctl("app", "list") and "alice" in old.raftctl("export", "site/")
        assert old.shell("raftctl status >/dev/null; raftctl put greeting hello >/dev/null; raftctl lock job -- raftctl get greeting") == "hello"
        old.shell("raftctl app grant site carol")
        assert old.shell("runuser -u carol -- raftctl --socket /run/raft/app/kv.sock get session") == "alice"
        self.switch_over()
        self.shop.change()
        self.locks.check()

    def client_host_upgrade(self):
        assert "did not finish" not in upgrade(self.client_host)
        self.shop.change()
        del self.locks.expected["locks/held"]
        eventually(lambda: self.locks.read() == self.locks.expected, "only the connection's lock to end")


@pytest.mark.expensive
@pytest.mark.long
@pytest.mark.timeout(1500)
def test_upgrade_and_rollback_under_load(env):
    """No stage loses an acknowledged write, an insert, a session or a lock, demotes Patroni's primary unasked, or keeps a change from a connected
    service. With the level pinned, the members return to the previous release. At the new level, that release keeps working on a client host."""
    with ServiceHosts() as world:
        site = Upgrade(world)
        with site.inserts, site.writers as writers, site.web_site as web_site:
            for stage in site.pinned_upgrade, site.rollback, site.final_upgrade, site.work_on_the_old_host, site.client_host_upgrade:
                writers.wait_each()
                began = time.monotonic()
                insert_pause = site.check(stage)
                writers.wait_each()
                assert not writers.missing_on(site.hosts[0]), f"{stage.__name__} lost acknowledged writes"
                web_site.wait_each()
                web_site.expect_visits()
                env.note(f"{stage.__name__.replace('_', ' ')} paused Redis for {writers.longest_pause(began):.2f} s, "
                         f"the site for {web_site.longest_pause(began):.2f} s, and inserts for {insert_pause:.2f} s")
        assert not writers.missing_on(site.client_host)
        site.hosts[0].raftctl("verify")
        env.note(f"{writers.requests()} Redis writes and {len(site.inserts.acknowledged)} inserts were acknowledged; Redis errors: {writers.errors()}")
        env.note(f"{web_site.requests()} users logged in; errors of the site: {web_site.errors()}")
