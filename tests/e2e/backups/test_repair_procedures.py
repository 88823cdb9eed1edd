"""Follows the manual's procedures for a reinstalled host, a lost quorum, lost data and a total loss word for word, on hosts that joined with tokens."""

import manual
from cluster import wait_for
from manual import block
from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import in_seconds, terminal, terminal_without_the_wait
from shown_output import expect_shown, wait_shown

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
        wait_for(lambda host=host: host.ask("get", "kept")[2:] == [b"yes"], 60, f"a read on host {host.k}")
        assert host.ask("put", "-t", "60", "session", "new")[0] == b"OK"
    wait_for(lambda: "1 failure is tolerated" in hosts[1].raftctl("status").stdout, 30, "three healthy voters", interval=0.2)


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


def test_a_lost_quorum(env):
    """status points to "Recover from quorum loss", whose steps lead back to three voters and revoke the lost hosts' credentials."""
    status, last_entry, recover, start, update, invite = manual.commands("recovery", "Recover from quorum loss")[:6]
    with FreshHosts(env) as hosts:
        hosts.form(3).expect("put", "kept", "yes")
        survivor = hosts[2]
        run(survivor, update)
        wait_for(lambda: survivor.raftctl("get", "-s", "--id", 2, "kept").stdout == "yes", 30, "the write to reach member 2")
        lost = credentials_of(survivor, hosts[1], hosts[3])
        for k in (1, 3):
            reinstall(hosts[k])
        wait_for(lambda: "Recover from quorum loss" in survivor.raftctl("status").stdout, 30, "the advice of status")
        wait_shown("recovery-no-quorum", lambda: in_seconds(terminal(survivor, status, status=1)))
        survivor.kill("raft@2")
        expect_shown("recovery-last-entry", terminal(survivor, last_entry))
        expect_shown("recovery-recover", terminal_without_the_wait(survivor, recover))
        run(survivor, start)
        expect_shown("recovery-update-file", terminal(survivor, update))
        for k in (1, 3):
            run(hosts[k], run(survivor, invite.replace("1", str(k))))
        assert len(lost) == 6 and not lost & credentials_of(survivor, hosts[1], hosts[3])
        expect_repaired(hosts, (2, 4, 5))


def test_lost_data(env):
    """The steps of "Restore a backup" bring three members back, and "Put the newer files back" writes a service's files to the store."""
    _stop, save, move_aside, _make_directory, restore, start = manual.commands("recovery", "Restore a backup")
    status, read = manual.commands("recovery", "Check the new cluster")
    with FreshHosts(env) as hosts:
        first = hosts.form(3)
        for host in hosts.all.values():
            host.expect("init", "--from-cluster")
        first.expect("txn", "put", "kept", "yes", "put", "shop/price", "12 EUR", "put", "web/site.conf", "server { listen 80; }")
        first.expect("backup", "/run/backup")
        for k, host in hosts.all.items():
            run(host, "\n".join(["systemctl stop raft@1", save, move_aside, "mkdir /var/lib/raft/1"]).replace("1", str(k)))
        expect_shown("recovery-restore", terminal_without_the_wait(first, restore.replace("FILE", "/run/backup")))
        for k, host in hosts.all.items():
            run(host, start.replace("1", str(k)))

        def status_with_leader_1():
            first.raftctl("transfer", 1)
            return in_seconds(terminal(first, status, status=None))

        wait_for(lambda: first.raftctl("health").returncode == 0, 60, "three members that are ready", interval=0.2)
        wait_shown("recovery-status", status_with_leader_1)
        expect_repaired(hosts, (1, 2, 3))
        assert run(hosts[3], read) == "12 EUR"

        files = first.path("/var/lib/raft-sync/nginx/current")
        files.mkdir(parents=True)
        (files / "site.conf").write_text("server { listen 8080; }", encoding="ascii")
        compare = block("recovery", "Put the newer files back", "raft-sync/nginx/")
        expect_shown("recovery-compare-files", terminal(first, compare))
        expect_shown("recovery-import-files", terminal(first, compare.replace(" --dry-run", "")))


def test_a_restore_is_undone(env):
    """The steps of "Undo a recovery or a restore" bring back a write that is newer than the backup, and discard the writes since the restore."""
    _stop, save, move_aside, _make_directory, restore, start = manual.without_wait(manual.commands("recovery", "Restore a backup"))
    move_back, start_again = manual.blocks(manual.section("recovery", "Undo a recovery or a restore"))
    # The simulated systemctl restarts the bridge only in this spelling.
    start_again = start_again.replace("restart raft-bridge", "try-restart raft-bridge.service")
    with FreshHosts(env) as hosts:
        def on_every_host(script):
            for k, host in hosts.all.items():
                run(host, script.replace("1", str(k)))

        first = hosts.form(3)
        on_every_host("raftctl init --from-cluster")
        first.expect("put", "kept", "no")
        first.expect("backup", "/run/backup")
        first.expect("put", "kept", "yes")
        on_every_host("\n".join(["systemctl stop raft@1", save, move_aside, "mkdir /var/lib/raft/1"]))
        run(first, restore.replace("FILE", "/run/backup"))
        on_every_host(start)
        wait_for(lambda: first.ask("put", "discarded", "yes")[0] == b"OK", 60, "a write to the restored cluster", interval=0.2)
        assert first.ask("get", "kept")[2:] == [b"no"]

        on_every_host(move_back)
        on_every_host(start_again)
        expect_repaired(hosts, (1, 2, 3))
        assert first.ask("get", "discarded") == [b"NOT_FOUND"]


def test_a_total_loss(env):
    """The steps of "Restore onto new hosts" need only the backup. A surviving client host keeps its sockets."""
    steps = manual.without_wait(manual.commands("recovery", "Restore onto new hosts"))
    init, _make_directory, restore, start, bridge, invite, _enable_timer = steps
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
        run(first, init)
        restored = terminal(first, restore.replace("FILE", "/run/backup"))
        expect_shown("recovery-leases", restored)
        expect_shown("recovery-restore-new-hosts", restored)
        for line in (start, bridge):
            run(first, line)
        for k in (2, 3):
            run(hosts[k], run(first, invite))
        run(client, run(first, f"{invite} --client").replace("join", "join --force", 1))
        assert SOCKET in client.path("/etc/raft/raft.conf").read_text(encoding="utf-8")
        expect_repaired(hosts, (1, 2, 3))
