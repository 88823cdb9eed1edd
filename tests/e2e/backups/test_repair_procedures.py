"""Follows the manual's procedures for a reinstalled host, a lost quorum, lost data and a total loss word for word, on hosts that joined with tokens."""

import manual
import pytest
from cluster import wait_for
from environment import SLOW_ELECTIONS
from manual import block
from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import terminal, terminal_without_the_wait
from shown_output import expect_shown

SOCKET = "\n[socket billing]\nprefix = billing/\n"


def run(host, line):
    result = host.run("sh", "-ec", line)
    assert result.returncode == 0, (line, result)
    return result.stdout


def reinstall(host):
    host.kill()
    host.install()


def credentials_of(viewer, *hosts):
    return {key["key"] for key in viewer.keys() for host in hosts if host.address in (key["name"], key["host"])}


def expect_repaired(hosts, voters):
    """All hosts read the old data and write with a TTL, and the cluster tolerates a failure again."""
    assert hosts[1].roles() == dict.fromkeys(voters, "voter")
    for host in hosts.all.values():
        wait_for(lambda host=host: host.ask("get", "kept")[2:] == [b"yes"], f"a read on host {host.k}")
        assert host.ask("put", "-t", "60", "session", "new")[0] == b"OK"
    wait_for(lambda: "1 failure is tolerated" in hosts[1].raftctl("status").stdout, "three healthy voters", interval=0.2)


@pytest.mark.faults
def test_a_reinstalled_host(env):
    """The steps of "Replace a host" work for a host that comes back empty at its old address."""
    invite, join = manual.commands("operations", "Replace a host")[:2]
    with FreshHosts(env) as hosts:
        hosts.form(3).expect("put", "kept", "yes")
        reinstall(hosts[3])
        invitation = terminal(hosts[1], invite)
        expect_shown("operations-replace-invite", invitation)
        expect_shown("operations-replace-join", terminal(hosts[3], join.replace("TOKEN", invitation.split()[-1])))
        expect_repaired(hosts, (1, 2, 4))


@pytest.mark.elections
def test_a_lost_quorum(env):
    """status points to "Recover from quorum loss", whose steps lead back to three voters and revoke the lost hosts' credentials."""
    stop, recover, _rejoin, invite, join, health = manual.commands("recovery", "Recover from quorum loss")
    with FreshHosts(env, timing=SLOW_ELECTIONS) as hosts:
        hosts.form(3).expect("put", "kept", "yes")
        survivor = hosts[2]
        wait_for(lambda: survivor.raftctl("get", "-s", "--id", 2, "kept").stdout == "yes", "the write to reach member 2")
        lost = credentials_of(survivor, hosts[1], hosts[3])
        for k in (1, 3):
            reinstall(hosts[k])
        wait_for(lambda: "Recover from quorum loss" in survivor.raftctl("status").stdout, "the advice of status")
        run(survivor, stop)
        expect_shown("recovery-recover", terminal_without_the_wait(survivor, recover))
        for k in (1, 3):
            run(hosts[k], join.replace("TOKEN", run(survivor, invite.replace("1", str(k))).split()[-1]))
        assert len(lost) == 6 and not lost & credentials_of(survivor, hosts[1], hosts[3])
        expect_repaired(hosts, (2, 4, 5))
        wait_for(lambda: survivor.run("sh", "-c", health).returncode == 0, "health to succeed")


def test_lost_data(env):
    """The steps of "Restore a backup" work on a host that has lost its data, and whose files are from before the others joined.
    "Put the newer files back" then writes a service's files to the store."""
    stop, restore, rejoin, health = manual.commands("recovery", "Restore a backup")
    with FreshHosts(env) as hosts:
        first = hosts.form(3)
        first.expect("txn", "put", "kept", "yes", "put", "shop/price", "12 EUR", "put", "web/site.conf", "server { listen 80; }")
        first.expect("backup", "/run/backup")
        first.wait_saved_members(3)
        for host in hosts.all.values():
            run(host, stop)
        run(first, "rm -r /var/lib/raft/1")
        expect_shown("recovery-restore", terminal_without_the_wait(first, restore.replace("FILE", "/run/backup")))
        for k in (2, 3):
            expect_shown("recovery-rejoin", terminal(hosts[k], rejoin, typed="y\n"))
        wait_for(lambda: first.run("sh", "-c", health).returncode == 0, "health to succeed")
        expect_repaired(hosts, (1, 2, 3))

        files = first.path("/var/lib/raft-sync/nginx/current")
        files.mkdir(parents=True)
        (files / "site.conf").write_text("server { listen 8080; }", encoding="ascii")
        compare = block("recovery", "Put the newer files back", "raft-sync/nginx/")
        expect_shown("recovery-compare-files", terminal(first, compare))
        terminal(first, compare.replace(" --dry-run", ""))
        assert first.expect("get", "web/site.conf") == "server { listen 8080; }"


def test_a_restore_is_undone(env):
    """"Return to the old data" brings back a write that is newer than the backup, although a host was replaced since the restore."""
    stop, restore, rejoin, _health = manual.commands("recovery", "Restore a backup")
    with FreshHosts(env) as hosts:
        first = hosts.form(3)
        first.expect("put", "kept", "no")
        first.expect("backup", "/run/backup")
        first.expect("put", "kept", "yes")
        wait_for(lambda: first.raftctl("get", "-s", "--id", 1, "kept").stdout == "yes", "the write to reach member 1")
        for host in hosts.all.values():
            run(host, stop)
        reinstall(hosts[3])
        run(first, manual.agreeing([restore.replace("FILE", "/run/backup")]))
        run(hosts[2], manual.agreeing([rejoin]))
        run(hosts[3], first.expect("invite", "--replace", 3))
        assert first.expect("get", "kept") == "no"
        discarded = int(first.expect("put", "discarded", "yes").split()[1])

        for host in hosts.all.values():
            run(host, stop)
        recover, rejoin = manual.commands("recovery", "Return to the old data")
        run(first, manual.agreeing([recover]))
        for k in (2, 3):
            run(hosts[k], manual.agreeing([rejoin]))
        assert int(first.expect("put", "later", "yes").split()[1]) > discarded
        expect_repaired(hosts, (1, 2, 4))
        assert first.ask("get", "discarded") == [b"NOT_FOUND"]


@pytest.mark.faults
def test_a_total_loss(env):
    """The steps of "Restore onto new hosts" need only the backup. A surviving client host keeps its sockets."""
    init, restore, invite = manual.commands("recovery", "Restore onto new hosts")[:3]
    with FreshHosts(env) as hosts:
        first, client = hosts.form(1), hosts[9]
        client.expect("join", first.invite("--client")["token"])
        with client.path("/etc/raft/raft.conf").open("a", encoding="utf-8") as file:
            file.write(SOCKET)
        assert client.ask("put", "kept", "yes")[0] == b"OK"
        first.expect("lease", "grant", "jobs/owner", "never")
        first.expect("lease", "grant", "jobs/report", "10m")
        first.expect("backup", "/run/backup")
        reinstall(first)
        assert "'raftctl restore FILE'" in run(first, init)
        expect_shown("recovery-leases", terminal(first, manual.agreeing([restore.replace("FILE", "/run/backup")])))
        for k in (2, 3):
            run(hosts[k], run(first, invite))
        run(client, run(first, f"{invite} --client").replace("join", "join --force", 1))
        assert SOCKET in client.path("/etc/raft/raft.conf").read_text(encoding="utf-8")
        expect_repaired(hosts, (1, 2, 3))
