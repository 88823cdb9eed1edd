"""Follows the manual's procedures for lost data on booted hosts, with the package's units, its user, and a strict umask."""

import shutil

import pytest
import manual
from booted.booted_hosts import is_healthy, on_each
from booted.installed_package import SOCKET, package
from booted.service_hosts import ServiceHosts, form_cluster
from cluster import wait_for

BACKUP = "/var/lib/raft-backup/*"


def follow(host, *lines):
    return host.shell("umask 077\n" + manual.agreeing(lines))


def expect_repaired(hosts, value):
    """Every host is healthy, and its clients read the value."""
    wait_for(lambda: all(is_healthy(host, len(hosts)) for host in hosts), "all members to be ready", interval=0.3)
    for host in hosts:
        wait_for(lambda host=host: host.raftctl("--socket", SOCKET, "get", "k", check=False) == value, f"a read on {host.name}", interval=0.3)


def restore_after_losing_all_data(hosts):
    """The first host's files are from before the last join, so only the backup's unit can have saved the last host's credentials."""
    stop, restore, rejoin, _health = manual.commands("recovery", "Restore a backup")
    hosts[0].systemctl("start", "raft-backup")
    hosts[0].raftctl("put", "k", "lost")
    saved = hosts[0].path("/var/lib/raft-bridge/members")
    wait_for(lambda: saved.exists() and b"10.0.0.3" in saved.read_bytes(), "the bridge to save the members")
    on_each(hosts, lambda host: follow(host, stop, "rm -r /var/lib/raft"))
    follow(hosts[0], restore.replace("FILE", BACKUP))
    on_each(hosts[1:], lambda host: follow(host, rejoin))
    expect_repaired(hosts, "backed up")


def replace_a_disk(hosts):
    """The new disk belongs to root, as a new file system does."""
    stop, rejoin, _health = manual.commands("operations", "Replace a lost disk")
    follow(hosts[2], stop, "mount -t tmpfs disk /var/lib/raft/3", rejoin)
    expect_repaired(hosts, "backed up")


def recover_on_that_disk(world, hosts):
    stop, recover, rejoin, invite, join, _health = manual.commands("recovery", "Recover from quorum loss")
    first, second, third = hosts
    first.raftctl("put", "k", "acknowledged")
    wait_for(lambda: third.raftctl("get", "-s", "--id", "3", "k") == "acknowledged", "the write to reach member 3")
    world.destroy(first)
    on_each([second, third], lambda host: follow(host, stop))
    assert "The old files are in /var/lib/raft/3/old-1." in follow(third, recover)
    follow(second, rejoin)
    [fourth] = world.add(4, debs=[package()])
    follow(fourth, join.replace("TOKEN", follow(third, invite).split()[-1]))
    expect_repaired([second, third, fourth], "acknowledged")
    return [second, third, fourth]


def restore_onto_a_new_host(world, backup):
    init, restore, _invite, _join, enable_backups, _health = manual.commands("recovery", "Restore onto new hosts")
    [host] = world.add(5, debs=[package()])
    shutil.copy(backup, host.path("/root/backup"))
    follow(host, init.replace("10.0.0.1", host.address), restore.replace("FILE", "/root/backup"), enable_backups, "systemctl start raft-backup")
    expect_repaired([host], "backed up")
    host.power_off()
    host.power_on()
    expect_repaired([host], "backed up")


@pytest.mark.long
def test_the_printed_procedures(env, tmp_path):
    """One site loses all its data, then a disk, then its quorum, and at last all its hosts."""
    with ServiceHosts() as world:
        hosts = world.add(1, 2, 3, debs=[package()])
        form_cluster(hosts)
        hosts[0].raftctl("put", "k", "backed up")
        restore_after_losing_all_data(hosts)
        backup = shutil.copy(next(hosts[0].path("/var/lib/raft-backup").iterdir()), tmp_path)
        replace_a_disk(hosts)
        on_each(recover_on_that_disk(world, hosts), world.destroy)
        restore_onto_a_new_host(world, backup)
