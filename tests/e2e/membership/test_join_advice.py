"""Follows the advice of `raftctl init`, `invite` and `join` until the new member is ready."""

import shutil

import manual
import pytest
from cluster import wait_for
from namespaces.advice import advice, join, wait_ready
from namespaces.fresh_hosts import FreshHosts
from namespaces.repairs import RESTORE, agree, form, start, stop
from namespaces.terminal import terminal

pytestmark = pytest.mark.expensive
CONFIG = "/etc/raft/raft.conf"


@pytest.fixture
def hosts(env):
    with FreshHosts(env) as fresh:
        yield fresh


def test_commands_that_are_repeated(hosts):
    """init and join finish after systemctl has failed, the member has not started, or the cluster has had no leader."""
    first, init = hosts[1], "raftctl init --name shop --start --ignore-peers 10.0.0.1"
    for program, message in (("false", "the units did not start"), ("true", "Start it")):
        advice(first, f"ln -sf /bin/{program} systemctl; PATH=/run:$PATH {init} --timeout 1000", f"{message}.* the same command again")
    terminal(first, f"systemctl start raft@1; {init}")
    others = [join(hosts, k) for k in (2, 3)]
    command = first.expect("invite").strip()
    stop(*others)
    advice(hosts[4], f"{command} --timeout 3000", "no leader has admitted.* the same command again")
    start(*others)
    terminal(hosts[4], command)
    wait_ready(first, 4)


def test_rejected_invitations(hosts):
    """The token of a lost host is revoked, and its replacement joins although the member is gone and the highest id is taken."""
    first = hosts.form(2)
    lost = first.invite("--client")["token"]
    stop(hosts[2])
    first.expect("invite", "--revoke", advice(first, "raftctl invite --replace 2", r"\S+(?= is still open)"))
    advice(hosts[9], f"raftctl join {lost}", "Get a new token")
    invite = advice(first, "raftctl invite --replace 2", "raftctl invite(?=' without)")
    first.invite("--id", 2**63 - 1)
    terminal(hosts[4], first.expect("invite", advice(first, invite, "(?<=Choose one with )--id"), 4))
    wait_ready(first, 4)


def test_a_leader_that_has_moved(hosts):
    """Two members have new ports only in raft.conf. The commands work once the log has them too."""
    first, second, third = form(hosts)
    for host in (first, second):
        terminal(host, r"raftctl init --from-cluster; sed -i -E 's/(10.0.0.[12]):7401/\1:7402/' " + CONFIG)
    stop(first, second, third)
    start(first, second)
    wait_for(lambda: first.raftctl("get", "k").returncode == 0, "a leader")
    (move,) = {advice(first, f"raftctl {command}", "raftctl member move") for command in ("invite", "init --from-cluster")}
    for k in (1, 2):
        terminal(first, f"{move} {k} tcp://10.0.0.{k}:7402 tcp://10.0.0.{k}:7501")
    terminal(third, f"raftctl init --from-cluster; grep 10.0.0.1:7402 {CONFIG}; systemctl start raft@3")
    wait_ready(join(hosts, 4), 4)


@pytest.mark.elections
def test_a_host_that_has_joined_before(hosts):
    """The host corrects its address. Then it joins again, after another change of address, and after its removal."""
    first, host = hosts.form(1), hosts[3]
    command = first.expect("invite", "--id", 3).strip()
    terminal(host, command)
    host.set_address("10.0.0.13")
    heading = advice(host, f"{command} 10.0.0.13", '(?<=follow ")[^"]+')
    move, update = manual.commands("operations", heading)[:2]
    terminal(first, move)
    terminal(host, f"{update}; systemctl restart raft@3; {command} 10.0.0.13")
    wait_ready(first, 3)

    stop(host)
    host.set_address("10.0.0.3")
    replace = advice(host, first.expect("invite"), "(?<=stop it, and get a token with ')[^']+")
    host.expect("join", "-", text=terminal(first, replace))
    wait_ready(first, 5)

    first.expect("member", "remove", 5, "--keep-credentials")
    host.kill()
    terminal(host, f"sed -i s/10.0.0.1:7501/10.0.0.1:7502/ {CONFIG}; rm -f /var/lib/raft-bridge/members")
    command = first.expect("invite").strip()
    terminal(host, f"{command} {advice(host, f'{command} --timeout 1000', '(?<=If so, add )--force')}")
    wait_ready(first, 6)
    assert set(first.roles()) == {1, 6}


def test_a_cluster_without_credentials(hosts):
    """The manual's other step 2 adds a member."""
    first, host = hosts[1], hosts[4]
    _, enable, add, _, delete = manual.blocks(manual.section("special-setups", "Add a member without a token"))
    terminal(first, rf"raftctl init --name shop 10.0.0.1; {delete}; sed -i '/^\[cluster\]/a keyed_ports = none' {CONFIG}; systemctl start raft@1")
    wait_ready(first, 1)
    shutil.copy(first.path(CONFIG), host.path(CONFIG))
    terminal(host, rf"printf '[member 4]\npeer = tcp://10.0.0.4:7401\nclient = tcp://10.0.0.4:7501\n' >>{CONFIG}; {delete}; {enable}")
    terminal(first, add)
    wait_ready(first, 4)


def test_a_replacement_after_a_restore(hosts):
    """The clock of a learner does not count, so writes with a TTL work only after the other lost member is removed."""
    first, *lost = form(hosts)
    stop(first, *lost)
    agree(first, *RESTORE)
    command = first.expect("invite", "--replace", 2).strip()
    advice(hosts[4], f"{command} --timeout 15000", "member 3 is down. Start that member or remove it")
    advice(first, "raftctl expire k 1h", "needs the clocks of a quorum")
    first.expect("member", "remove", 3, "--keep-credentials")
    terminal(hosts[4], command)
    wait_for(lambda: first.raftctl("expire", "k", "1h").returncode == 0, "a write with a TTL")
