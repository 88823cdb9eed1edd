"""Upgrades booted hosts from the packages of 1.0.0 with apt, and rolls them back, while Patroni, connected services and Redis clients work.

Hosts 1 to 3 have the members. Host 4 is a client host that stays on 1.0. Host 1 has the primary of PostgreSQL, and host 4 its replica."""

import collections
import itertools
import json
import time

import pytest
import resp
from booted.booted_site import Site, replace_packages, upgrade
from booted.connected_services import eventually
from booted.installed_package import SOCKET
from booted.service_hosts import ServiceHosts, form_cluster
from load import Load, Worker
from manual import block
from operating.app_port import ask, error_of
from operating.releases import RELEASES, release_debs
from store_clients.watcher import Watcher

OLD = "1.0.0"
PIN = "feature_level_max = 9"
CACHE_FOLDER = ".raft-http/db/site/@1/"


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


class Writers(Load):
    """One Redis client on each of the hosts."""

    def __init__(self, hosts):
        super().__init__(Writer, len(hosts), [str(host.path(SOCKET)) for host in hosts], None)

    def wait_each(self):
        for writer in self.workers:
            goal = writer.requests + 20
            eventually(lambda: self.check() or writer.requests >= goal, f"Redis client {writer.number} to write")

    def missing_on(self, host):
        keys, missing = [key for writer in self.workers for key in list(writer.acknowledged)], []
        with redis_on(host) as client:
            for start in range(0, len(keys), 500):
                batch = keys[start:start + 500]
                missing += [key for key, value in zip(batch, ask(client, "MGET", *batch), strict=True) if value.content != key.encode()]
        return missing

    def longest_pause(self, since):
        times = (list(writer.acknowledged.values()) for writer in self.workers)
        return max(later - earlier for each in times for earlier, later in itertools.pairwise(each) if later > since)

    def errors(self):
        return dict(sum((writer.errors for writer in self.workers), collections.Counter()))


def version_of(host, program):
    return host.run(program, "--version").stdout.split()[-1]


def is_monitored(host):
    return host.run("curl", "-fs", "http://127.0.0.1:7700/targets", check=False).returncode == 0


class Upgrade(Site):
    """Each stage is a method."""

    def __init__(self, world):
        hosts = world.add(1, 2, 3, 4, debs=release_debs(OLD))
        self.members, self.client_host = hosts[:3], hosts[3]
        form_cluster(self.members)
        self.client_host.shell(hosts[0].raftctl("invite", "--client"))
        super().__init__(hosts, [hosts[0], self.client_host])
        self.writers = Writers(hosts)

    def wait_level(self, level):
        """Waits until all members run the installed release, at this feature level."""
        version = version_of(self.hosts[0], "raftctl")

        def is_reached():
            status = json.loads(self.hosts[0].raftctl("status", "--json", check=False))
            return status["feature_level"] == level and [member.get("version") for member in status["members"]] == 3 * [version]

        eventually(is_reached, f"all members to run {version} at level {level}")

    def replace_on_each_member(self, replace):
        """The services must get a change, and the Redis clients must write, in each mix of releases."""
        for host in self.members:
            said = replace(host)
            assert "did not finish" not in said, said
            self.shop.change()
            self.writers.wait_each()

    def pinned_upgrade(self):
        """The hosts also take a backup and open the monitoring port, so that the rollback meets files and units that 1.0 does not know."""
        def pin_and_upgrade(host):
            host.shell(rf"sed -i '/^\[raft\]/a {PIN}' /etc/raft/raft.conf")
            return upgrade(host)

        self.replace_on_each_member(pin_and_upgrade)
        self.wait_level(9)
        self.hosts[0].shell(block("backup", "Back up", "raftctl backup"))
        for host in self.members:
            host.raftctl("monitor")
            assert is_monitored(host) and host.path(f"/var/lib/raft/{host.k}/last-backup").exists()

    def rollback(self):
        def roll_back(host):
            host.shell(f"raftd --config /etc/raft/raft.conf --check-release {OLD}")
            return replace_packages(host, release_debs(OLD), block("upgrading", "Roll back (downgrade)", "./raft-kv_"))

        self.replace_on_each_member(roll_back)
        self.wait_level(9)
        for host in self.members:
            assert version_of(host, "raftctl") == OLD and not host.systemctl("list-units", "--failed", "--no-legend", "raft*").stdout
            assert not is_monitored(host) and not host.shell("find /etc/systemd/system -name 'raft-monitor*'")

    def final_upgrade(self):
        self.replace_on_each_member(upgrade)
        self.wait_level(9)
        for host in self.members:
            host.shell(f"sed -i '/^{PIN}$/d' /etc/raft/raft.conf; systemctl reload 'raft@*'")
        self.wait_level(RELEASES[-1].level)
        self.shop.change()

    def new_features(self):
        """The cache overflows, and a watcher on the host of 1.0 sees an eviction as a plain delete."""
        first = self.hosts[0]
        first.shell("raftctl app add site --cache 1MiB; raftctl app password site /root/site.password; raftctl app listen")
        first.shell(block("upgrading", "Switch on Redis databases", "upgrade-redis"))
        with first.namespace.entered():
            site = resp.Connection(("127.0.0.1", 6381))
        with site, Watcher(str(self.client_host.path(SOCKET)), "watch", CACHE_FOLDER) as watcher:
            watcher.wait_at()
            ask(site, "AUTH", "site", first.path("/root/site.password").read_text(encoding="ascii").strip())
            ask(site, "SET", "session", "alice")
            ask(site, "SELECT", 1)
            for page in range(30):
                ask(site, "SET", page, 50_000 * "x")
            assert {change[0] for change in watcher.changes(31)} == {b"PUT", b"DELETE"}
        with redis_on(first) as client:
            eventually(lambda: client.ask("SELECT", 2).kind == b"+", "the bridge to offer databases")
            ask(client, "SET", "only-in-2", "1")
        self.shop.change()

    def work_on_the_old_host(self):
        """Site.check covers this host's sync and agent. Its gateway gets Patroni's leader lock."""
        old = self.client_host
        for program in "raftctl", "raft-bridge", "raft-http", "raft-agent":
            assert version_of(old, program) == OLD
        with redis_on(old) as client:
            error_of(client, "SELECT", 2)
            assert ask(client, "MGET", "site/session", "only-in-2") == [resp.Tree(b"$", b"alice"), resp.Tree(b"$", None)]
        assert "site/" in old.raftctl("app", "list") and "alice" in old.raftctl("export", "site/")
        assert old.shell("raftctl status >/dev/null; raftctl put greeting hello >/dev/null; raftctl lock job -- raftctl get greeting") == "hello"
        old.shell("raftctl app grant site carol")
        assert old.shell("runuser -u carol -- raftctl --socket /run/raft/app/kv.sock get session") == "alice"
        self.switch_over()
        self.shop.change()


@pytest.mark.expensive
@pytest.mark.long
@pytest.mark.timeout(1500)
def test_upgrade_from_1_0_and_rollback_under_load(env):
    """No stage loses an acknowledged write or insert, demotes Patroni's primary unasked, or keeps a change from a connected service.
    With the level pinned, the members return to 1.0. At level 10, the programs of 1.0 keep working on a client host."""
    with ServiceHosts() as world:
        site = Upgrade(world)
        with site.inserts, site.writers as writers:
            for stage in site.pinned_upgrade, site.rollback, site.final_upgrade, site.new_features, site.work_on_the_old_host:
                writers.wait_each()
                began = time.monotonic()
                insert_pause = site.check(stage)
                writers.wait_each()
                assert not writers.missing_on(site.hosts[0]), f"{stage.__name__} lost acknowledged writes"
                env.note(f"{stage.__name__.replace('_', ' ')} paused Redis for {writers.longest_pause(began):.2f} s and inserts for {insert_pause:.2f} s")
        assert not writers.missing_on(site.client_host)
        site.hosts[0].raftctl("verify")
        env.note(f"{writers.requests()} Redis writes and {len(site.inserts.acknowledged)} inserts were acknowledged; Redis errors: {writers.errors()}")
