"""Upgrades booted hosts from the previous release with apt, and rolls them back, while Patroni, connected services and Redis clients work.

Hosts 1 to 3 have the members. Host 4 is a client host, and is upgraded last. Host 1 has the primary of PostgreSQL, and host 4 its replica."""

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

    def wait_level(self, level):
        """Waits until all members run the installed release, at this feature level."""
        version = version_of(self.hosts[0], "raftctl")

        def is_reached():
            status = json.loads(self.hosts[0].raftctl("status", "--json", check=False))
            return status["feature_level"] == level and [member.get("version") for member in status["members"]] == 3 * [version]

        eventually(is_reached, f"all members to run {version} at level {level}")

    def replace_on_each_member(self, replace):
        """The services must get a change, the Redis clients must write, and the locks must stay, in each mix of releases."""
        for host in self.members:
            said = replace(host)
            assert "did not finish" not in said, said
            self.shop.change()
            self.writers.wait_each()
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
    """No stage loses an acknowledged write, an insert or a lock, demotes Patroni's primary unasked, or keeps a change from a connected service.
    With the level pinned, the members return to the previous release. At the new level, that release keeps working on a client host."""
    with ServiceHosts() as world:
        site = Upgrade(world)
        with site.inserts, site.writers as writers:
            for stage in site.pinned_upgrade, site.rollback, site.final_upgrade, site.work_on_the_old_host, site.client_host_upgrade:
                writers.wait_each()
                began = time.monotonic()
                insert_pause = site.check(stage)
                writers.wait_each()
                assert not writers.missing_on(site.hosts[0]), f"{stage.__name__} lost acknowledged writes"
                env.note(f"{stage.__name__.replace('_', ' ')} paused Redis for {writers.longest_pause(began):.2f} s and inserts for {insert_pause:.2f} s")
        assert not writers.missing_on(site.client_host)
        site.hosts[0].raftctl("verify")
        env.note(f"{writers.requests()} Redis writes and {len(site.inserts.acknowledged)} inserts were acknowledged; Redis errors: {writers.errors()}")
