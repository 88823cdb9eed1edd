"""Sets up and operates raft-kv on three hosts with their own systemd, exactly as README.md and the manual describe.

The tests run in file order, and each leaves a healthy cluster. A test that runs alone, or after a failed one, sets up a new cluster."""

import time

import pytest
from cluster import wait_for
from booted.booted_hosts import DISK_MIB, Host, booted, healthy, on_each, shows_journals, start

pytestmark = pytest.mark.xdist_group("hosts")
PIECE = 512 * 1024


def leader_of(hosts):
    def find():
        found = [host for host in hosts if host.status_line().startswith("leader")]
        return found[0] if len(found) == 1 else None

    return wait_for(find, "one leader", interval=0.1)


@shows_journals
def test_first_start_with_a_wrong_address():
    """If raft.conf has a mistyped address, the status line of every member shows it. Once all files are corrected, the cluster forms."""
    hosts = booted()
    start(hosts, wrong="10.0.0.22")
    assert "cannot listen on tcp://10.0.0.22:7401: this host does not have the address" in hosts[1].status_line()
    for host in (hosts[0], hosts[2]):
        wait_for(lambda host=host: "waiting for member 2 at tcp://10.0.0.22:7401" in host.status_line(), "the status line")
    for host in hosts:
        host.write_config(host.read_config().replace("10.0.0.22", "10.0.0.2"))
    healthy()
    assert all(host.writes() for host in hosts)


@shows_journals
def test_power_cut_and_late_addresses():
    """After a power cut, the cluster recovers by itself even if the hosts get their addresses long after booting."""
    hosts = healthy()
    for host in hosts:
        host.cut_power()
    on_each(hosts, Host.boot)
    assert all("this host does not have the address" in host.status_line() for host in hosts)
    for host in hosts:
        host.plug()
    healthy()
    assert all(host.writes() for host in hosts)


@shows_journals
def test_new_addresses_for_all_hosts():
    """All hosts get new addresses, as "Change the addresses of several hosts at once" in raft-kv-special-setups(7) describes. The bridges keep running."""
    hosts = healthy()
    assert all(host.writes() for host in hosts)
    for host in hosts:
        host.systemctl("stop", "raft@*")
    for host in hosts:
        host.address = f"10.0.1.{host.k}"
        host.namespace.set_address(host.address, 16)
        host.write_config(host.read_config().replace("10.0.0.", "10.0.1."))
    on_each(hosts, lambda host: host.systemctl("start", f"raft@{host.k}"))
    healthy()
    for host in hosts:
        wait_for(host.writes, f"a write on {host.name}")


@shows_journals
def test_the_client_port_of_the_leader_is_blocked():
    """If a firewall blocks the leader's client port, another member takes over, and the journal says to open the port."""
    hosts = healthy()
    assert all(host.writes() for host in hosts)
    leader = leader_of(hosts)
    others = [host for host in hosts if host is not leader]
    # The kernel's routing rule for local addresses has priority 0, so this rule with priority 1 does not block local traffic.
    leader.namespace.shell("ip rule add pref 1 ipproto tcp sport 7501 blackhole")
    for host in others:
        wait_for(host.writes, f"a write on {host.name}")
    assert leader_of(others)
    assert "Open the client port in this host's firewall" in leader.journal_text("-u", f"raft@{leader.k}", "--lines=20")
    leader.namespace.shell("ip rule del pref 1")
    healthy()


@shows_journals
def test_the_disk_of_the_leader_is_full(env):
    """When the leader's disk is full, no write fails and health names the member.
    The member resumes without a restart once space is freed."""
    hosts = healthy()
    full, other = hosts[0], hosts[1]
    other.raftctl("transfer", "1")
    pid = full.show("raft@1", "MainPID")
    full.run("sh", "-c", "cat /dev/zero > /var/lib/raft/1/ballast", check=False)
    slowest = 0.0
    with other.connect() as client:
        # The test writes more than the preallocated log segments hold, so that the leader needs new disk space.
        for number in range(DISK_MIB * 1024 * 1024 // 3 // PIECE):
            began = time.monotonic()
            reply = client.ask("put", b"%d" % (number % 10), b"x" * PIECE)
            assert reply[0] == b"OK", reply
            slowest = max(slowest, time.monotonic() - began)
    env.note(f"slowest write {slowest:.2f} s")
    health = other.run("raftctl", "health", check=False)
    assert health.returncode == 1 and "member 1: not ready" in health.stdout and "[!]disk_full" in health.stdout, health
    full.run("rm", "/var/lib/raft/1/ballast")
    healthy()
    assert full.show("raft@1", "MainPID") == pid


@shows_journals
def test_a_majority_is_lost():
    """One member recovers as a new cluster and the other hosts rejoin, as in "Recover from quorum loss" in raft-kv-recovery(7)."""
    hosts = healthy()
    left, *lost = hosts
    assert left.writes()
    for host in lost:
        host.cut_power()
    left.systemctl("stop", "raft@*")
    assert "no damage found" in left.raftctl("--id", "1", "check", "--data", "/var/lib/raft/1")
    left.raftctl("--id", "1", "recover", "--no-wait", "--data", "/var/lib/raft/1", "--yes")
    left.systemctl("start", "raft@1")
    wait_for(left.writes, "a write")
    on_each(lost, Host.boot)  # The hosts boot without a network connection.
    for host in lost:
        host.systemctl("stop", "raft@*")
        # The directory is a mount point, so only its contents can be moved.
        host.run("sh", "-c", f"mkdir /root/old && mv /var/lib/raft/{host.k}/* /root/old")
        host.plug()
        host.systemctl("start", f"raft@{host.k}")
        left.raftctl("member", "add", host.k, f"tcp://{host.address}:7401", f"tcp://{host.address}:7501")
    for host in hosts:
        host.raftctl("init", "--from-cluster")
    healthy()
    with lost[0].connect() as client:
        wait_for(lambda: client.ask("get", b"k")[2] == b"v", "the bridge to move to the recovered cluster")
