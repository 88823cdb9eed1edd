"""Runs the README's trial, its installation and the example playbook word for word, on three booted hosts that have only the package."""

import re

import pytest
import manual
from booted.booted_hosts import boot_hosts, is_healthy, on_each, printed_steps
from booted.clean_health import back_up_and_expect_no_warning
from cluster import wait_for
from booted.installed_package import install, package
from booted.playbook import attempt_playbook, run_playbook
from shown_output import expect_shown, wait_shown

TRIAL = "Five members under systemd"
TOKEN_PREFIX = "raftkv1_"
PLAYBOOK = (manual.ROOT / "packaging/examples/ansible/ansible-playbook.yml").read_text(encoding="utf-8")


def run(host, line):
    return host.run("bash", "-ec", line).stdout


def try_five_members(host):
    start, watch = manual.commands("README", TRIAL)
    run(host, start)
    host.run("systemd-run", "--unit=watch", "--property=StandardOutput=file:/run/watched", "bash", "-c", watch)
    wait_for(lambda: "became leader" in host.run("cat", "/run/watched", check=False).stdout, "journalctl to show the election", interval=0.2)
    host.systemctl("stop", "watch")
    wait_for(host.writes, "a write")
    wait_shown("installation-one-host", lambda: host.raftctl("status", check=False))
    connect, heartbeat, log = re.findall(r"`(nc -U /run/.*?|raftctl .*?)`", manual.section("README", TRIAL))
    assert re.fullmatch(r"OK \d+\n", run(host, f"echo put greeting hello | {connect} -N"))
    assert " beat " in run(host, f"{heartbeat} --count 1")
    wait_for(lambda: " put greeting " in run(host, log), "the put in the log of member 1")


def let_a_user_connect(host):
    add_to_group, put = manual.blocks(manual.section("installation", "Let users and hosts connect"))
    assert host.terminal(f"useradd alice; {add_to_group}") == ""
    expect_shown("installation-user-put", host.terminal(put))


def reinstall(host):
    host.run("dpkg", "--purge", "raft-kv")
    assert not run(host, "find /etc/systemd/system -name 'raft*' -type l")
    install(host, package())


def provision_twice(hosts):
    """The second run comes after a reboot, so it would report a change if a unit had not started by itself."""
    groups = {"raft_members": hosts[:2], "raft_clients": hosts[2:]}
    checksums = "find /etc/raft -type f | sort | xargs md5sum"
    hosts[1].systemctl("disable", "raft.target")
    changes = run_playbook(PLAYBOOK, groups)
    assert all(changes[host.name] > 0 for host in hosts), changes
    # The hosts have joined side by side, so a member's copy of the keys may lack the client's. The next `invite` would add it.
    on_each(groups["raft_members"], lambda host: host.raftctl("key", "save"))
    files = [run(host, checksums) for host in hosts]
    on_each(hosts[1:], lambda host: (host.cut_power(), host.boot(), host.plug()))
    wait_for(lambda: hosts[0].raftctl("health", check=False).count(": ready") == 2, "two members that are ready", interval=0.2)
    assert run_playbook(PLAYBOOK, groups) == {host.name: 0 for host in hosts}
    assert [run(host, checksums) for host in hosts] == files
    assert "expires" not in hosts[0].raftctl("invite", "--list")
    for host in hosts:
        wait_for(host.writes, f"a write on {host.name}")


def provision_a_new_first_host(hosts):
    """A new host at the head of the inventory never creates a cluster, even if the play is limited to it."""
    first, second, new = hosts
    arguments = (PLAYBOOK, {"raft_members": [new, first, second], "raft_clients": []}, f"--limit={new.name}", "-vvv")

    def fails(reason):
        result = attempt_playbook(*arguments)
        assert result.returncode != 0 and reason in result.stdout, result.stdout[-3000:]
        assert re.findall(r"^name *= *(\S+)", new.read_config(), re.M) == ["example"]
        assert TOKEN_PREFIX not in result.stdout + result.stderr

    reinstall(new)
    run(new, "mkdir -p /var/lib/raft/1; touch /var/lib/raft/1/old")
    fails("/var/lib/raft/1 is not empty")
    assert "expires" not in first.raftctl("invite", "--list")
    run(new, "rm -r /var/lib/raft/1")
    run_playbook(*arguments)
    wait_for(lambda: is_healthy(new), "three members that are ready", interval=0.2)

    reinstall(new)
    first.systemctl("stop", "raft@*")
    second.cut_power()
    fails("host1, host2 may belong to a cluster")


@pytest.mark.expensive
@pytest.mark.long
def test_trial_and_installation(env):
    """Two hosts try five members, and clean up as join and the manual advise. Then three hosts form a cluster, and survive a power cut.
    After a purge, the Ansible playbook sets them up again, and its second run changes nothing. It never creates a second cluster."""
    hosts = boot_hosts(own_disks=False)
    try:
        first, second, third = hosts
        try_five_members(second)
        init, join = manual.commands("README", "Install on three hosts")
        invite = re.search(r"run `(raftctl invite)` on the first", manual.section("README", "Install on three hosts"))[1]
        run(first, init)
        printed = run(first, invite)
        assert re.fullmatch(join.replace("TOKEN", r"\S+\n"), printed), printed
        rejected = second.run("bash", "-c", printed, check=False)
        assert rejected.returncode == 4 and "from the sample cluster" in rejected.stderr, rejected
        run(second, "\n".join(printed_steps(rejected.stderr)))
        try_five_members(third)
        run(third, "\n".join(manual.commands("installation", "Start a cluster on one host")[1:]))
        run(second, printed)
        assert "tolerates the loss of 1" in run(third, run(first, invite))
        wait_for(lambda: all(map(is_healthy, hosts)), "three members that are ready", interval=0.2)
        for host in hosts:
            wait_for(host.writes, f"a write on {host.name}")
        let_a_user_connect(first)
        back_up_and_expect_no_warning(hosts)

        for host in hosts:
            host.cut_power()
        on_each([second, third], lambda host: (host.boot(), host.plug()))
        for host in (second, third):
            wait_for(host.writes, f"a write on {host.name} after the power cut")

        first.boot()
        first.plug()
        on_each(hosts, reinstall)
        provision_twice(hosts)
        provision_a_new_first_host(hosts)
    except Exception:
        env.logs += [host.run("journalctl", "-u", "raft*", "--lines=40", check=False).stdout for host in hosts if host.is_running()]
        raise
    finally:
        on_each(hosts, lambda host: host.stop())
