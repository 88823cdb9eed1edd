"""Goes through the manual's procedures on booted hosts, while PostgreSQL under Patroni takes inserts.

Hosts 1 and 2 have a member and a database. The third member's host has no database, and is replaced twice. All hosts have connected and
published services."""

import contextlib
import json

import pytest
import manual
from booted.booted_hosts import carry_out, on_each
from booted.booted_site import Site, new_packages, upgrade
from cluster import wait_for
from deadline import DEADLINE_S
from manual import block
from namespaces.hosts import need_programs
from operating.releases import RELEASED, release_debs
from booted.service_hosts import ServiceHosts, form_cluster

OLD_RELEASE = RELEASED[-1].version


class Procedures(Site):
    """Each procedure is a method."""

    def __init__(self, world, debs):
        self.world, hosts = world, world.add(1, 2, 3, debs=debs)
        form_cluster(hosts)
        super().__init__(hosts, hosts[:2])

    @contextlib.contextmanager
    def lagging_replica(self):
        """Blocks replication until Patroni has reacted to what the block did. A promotion of the replica would lose inserts."""
        firewall = self.primary.host.namespace
        firewall.shell("nft 'table ip lag { chain input { type filter hook input priority 0; iifname eth0 tcp dport 5432 reject with tcp reset; }; }'")
        self.primary.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
        wait_for(lambda: len(self.inserts.missing_on(self.replica)) > 10, "the replica to lag", timeout=2 * DEADLINE_S, interval=0.3)
        yield
        self.wait_for_patroni()
        firewall.shell("nft delete table ip lag")

    def join_new_host(self, printed):
        [self.hosts[2]] = self.world.add(self.hosts[2].k + 1, debs=new_packages())
        self.hosts[2].shell(printed)

    def upgrade(self):
        for host in self.hosts:
            upgrade(host)

        def is_upgraded():
            members = json.loads(self.hosts[0].raftctl("status", "--json", check=False))["members"]
            return all(it.get("version") not in (None, OLD_RELEASE) and it["feature_level"] == it["feature_level_known"] for it in members)

        wait_for(is_upgraded, "all members to run the new release at its feature level", interval=0.5)

    def rolling_restart(self):
        for host in self.hosts:
            host.shell(block("operations", "Restart", "--rolling"))

    def reboot(self):
        self.primary.host.power_off()
        self.swap_roles()
        assert self.lock_holder() != self.replica.name, "Patroni could not release its lock during the shutdown"
        self.primary.wait_primary()
        self.replica.host.power_on()

    def host_replacement(self):
        lost = self.hosts[2]
        saved = self.shop.save_setup(lost)
        self.world.destroy(lost)
        self.join_new_host(self.hosts[0].shell(block("operations", "Replace a host", "--replace")))
        self.shop.repeat_setup(self.hosts[2], lost, saved)

    def credential_rotation(self):
        first, second, third = self.hosts
        for command in manual.commands("security", "Rotate a credential"):
            carry_out([second, first, third], second.shell(command))
            self.wait_healthy()

    def switchover_after_a_backup(self):
        self.hosts[0].shell(block("backup", "Back up", "raftctl backup"))
        self.shop.change()
        self.switch_over()

    def restore(self):
        """The backup lacks the last change of the services. The third host is off meanwhile, and comes back with its old data."""
        first, second, third = self.hosts
        stop, restore, rejoin, _health = manual.commands("recovery", "Restore a backup")
        with self.shop.keeping_files(self.hosts), self.lagging_replica():
            on_each(self.hosts, lambda host: host.shell(stop))
            third.power_off()
            first.shell("echo y | " + restore.replace("FILE", "/srv/backup/raft-*"))
            second.shell(manual.agreeing([rejoin]))
            third.power_on()
            third.shell(manual.agreeing([stop, rejoin]))
        self.replica.host.systemctl("restart", "patroni")  # "Locks after a restore or a recovery" says why.

    def switchover_without_member_2(self):
        self.hosts[1].systemctl("stop", "raft@2")
        self.shop.change()
        self.switch_over()

    def recovery(self):
        """Member 2 has missed the switchover and a change of the services. Then the third host dies, and member 1 loses its data."""
        first, second, third = self.hosts
        stop, recover, rejoin, invite = manual.commands("recovery", "Recover from quorum loss")[:4]
        saved = self.shop.save_setup(third)
        with self.shop.keeping_files([first, second]):
            with self.lagging_replica():
                self.world.destroy(third)
                first.shell(stop)
                second.shell(f"echo y | {recover}")
            first.shell(manual.agreeing([rejoin]))
            self.join_new_host(second.shell(invite.replace("1", str(third.k))))
        self.shop.repeat_setup(self.hosts[2], third, saved)


@pytest.mark.expensive
@pytest.mark.long
@pytest.mark.timeout(1500)
def test_procedures_under_patroni(env):
    """No procedure loses an acknowledged insert or makes two primaries, and only a reboot or a switchover changes the primary.
    No procedure reverts a connected service, and each leaves the services connected and published on all hosts."""
    need_programs("nft")
    with ServiceHosts() as world:
        site = Procedures(world, release_debs(OLD_RELEASE))
        with site.inserts:
            for procedure in (site.upgrade, site.rolling_restart, site.reboot, site.host_replacement, site.credential_rotation,
                              site.switchover_after_a_backup, site.restore, site.switchover_without_member_2, site.recovery):
                pause = site.check(procedure, ends_healthy=procedure != site.switchover_without_member_2)
                env.note(f"{procedure.__name__.replace('_', ' ')} paused for {pause:.1f} s")
        env.note(f"{len(site.inserts.acknowledged)} inserts")
