"""Sets up and operates raft-kv on three hosts with their own systemd, exactly as README.md and raft-kv(7) describe.

The tests run in file order, and each leaves a healthy cluster. A test that runs alone sets up the cluster itself."""

import atexit
import concurrent.futures
import functools
import pathlib
import re
import shutil
import subprocess
import time

from cluster import Skip, wait_for
from hosts import Keeper
from kvclient import Connection
from machine import Machine, base_tree, check_host
from test_systemd import SOCKET, install, package

SLOW = True  # applies to all tests in this file
TOGETHER = "packages"
DISK_MIB = 128
PIECE = 512 * 1024


def in_network(pid, script):
    command = ["nsenter", "--target", str(pid), "--net", "sh", "-c", script]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"{script}: {result.stderr}"


class Host(Machine):
    """Host k runs member k. Its data directory is a separate file system, mounted before the host boots."""

    def __init__(self, base, switch, k):
        super().__init__(base, f"host{k}")
        self.k, self.switch, self.address = k, switch, f"10.0.0.{k}"
        self.disk = self.root / "var/lib/raft" / str(k)
        self.disk.mkdir(parents=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "tmpfs", self.disk], check=True)

    def plug(self):
        """Connects the host to the switch, and assigns its address."""
        in_network(self.switch.pid, f"ip link add p{self.k} type veth peer name eth0 netns {self.pid}")
        in_network(self.switch.pid, f"ip link set p{self.k} master br0 up")
        in_network(self.pid, f"ip address add {self.address}/16 dev eth0; ip link set eth0 up")

    def set_link(self, state):
        """Disconnects the host with "down", or reconnects it with "up"."""
        in_network(self.switch.pid, f"ip link set p{self.k} {state}")

    def write_config(self, text):
        self.path("/etc/raft/raft.conf").write_text(text, encoding="utf-8")

    def read_config(self):
        return self.path("/etc/raft/raft.conf").read_text(encoding="utf-8")

    def status_line(self):
        return self.show(f"raft@{self.k}", "StatusText")

    def raftctl(self, *words, check=True):
        return self.run("raftctl", *words, check=check).stdout

    def connect(self):
        return Connection(str(self.path(SOCKET)), 60.0)

    def writes(self):
        with self.connect() as client:
            return client.ask("put", b"k", b"v")[0] == b"OK"

    def stop(self):
        subprocess.run(["umount", "--lazy", self.disk], check=False)
        super().stop()


def on_each(hosts, what):
    """Calls what(host) for all hosts in parallel, and returns the results."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        return list(pool.map(what, hosts))


@functools.cache
def booted():
    check_host()
    if not shutil.which("ip"):
        raise Skip("there is no ip here")
    base = base_tree(package())
    switch = Keeper()
    atexit.register(switch.end)
    in_network(switch.pid, "ip link add br0 type bridge; ip link set br0 up")

    def make(k):
        host = Host(base, switch, k)
        atexit.register(host.stop)
        host.boot()
        host.plug()
        install(host, package())
        return host

    return on_each([1, 2, 3], make)


def follow(hosts, on, commands):
    """Runs the commands on host `on`, and returns the last command's output. scp is emulated with cp, because the hosts have no SSH."""
    said = ""
    for command in commands:
        copy = re.fullmatch(r"scp -r?p (\S+) root@(\S+):(\S+)", command)
        fetch = re.fullmatch(r"scp -p root@(\S+):(\S+) (\S+)", command)
        if fetch:
            source = next(host for host in hosts if host.address == fetch[1])
            subprocess.run(["cp", "-p", source.path(fetch[2]), on.path(fetch[3])], check=True)
        elif copy:
            target = next(host for host in hosts if host.address == copy[2])
            subprocess.run(["sh", "-ec", f"cp -rp {on.path(copy[1])} {target.path(copy[3])}"], check=True)
        else:
            said = on.run("sh", "-ec", command).stdout
    return said


def printed_steps(said):
    """Extracts the commands from instructions that raftctl printed."""
    return re.findall(r"^ {5}(\S.*)$", said, re.M)


def readme_steps():
    """Returns the commands in the section "Three hosts" of README.md."""
    text = pathlib.Path(__file__, "../../../../README.md").resolve().read_text(encoding="utf-8")
    text = re.search(r"^\*\*Three hosts\*\*.*?^The cluster forms", text, re.M | re.S)[0]
    return [words[0] or words[1] for words in re.findall(r"`((?:raftctl|systemctl) [^`]+)`|^ {7}(\S.*)$", text, re.M)]


def start(hosts, wrong=None):
    """Sets up the cluster as "Three hosts" in README.md says. `wrong` is a mistyped address to use for the second host."""
    *steps, enable = readme_steps()
    assert len(steps) == 4 and enable.endswith("raft@1"), steps
    right = hosts[1].address
    hosts[1].address = wrong or right  # The emulated scp looks up hosts by their address.
    follow(hosts, hosts[0], [step.replace(right, hosts[1].address) for step in steps])
    hosts[1].address = right
    on_each(hosts, lambda host: follow(hosts, host, [enable.replace("raft@1", f"raft@{host.k}")]))


def is_healthy(host):
    result = host.run("raftctl", "health", check=False)
    return result.returncode == 0 and result.stdout.count(": ready") == 3


def healthy():
    hosts = booted()
    if "name = shop" not in hosts[0].read_config():
        start(hosts)
    wait_for(lambda: all(map(is_healthy, hosts)), 60, "three members that are ready", interval=0.2)
    return hosts


def leader_of(hosts):
    found = [host for host in hosts if host.status_line().startswith("leader")]
    return found[0] if len(found) == 1 else None


def shows_journals(test):
    """A decorator that attaches the journals of members and bridges to a test failure."""

    @functools.wraps(test)
    def run(env):
        try:
            test(env)
        except Exception:
            if booted.cache_info().currsize:
                env.logs += [host.run("journalctl", "-u", "raft*", "--lines=40", check=False).stdout for host in booted()]
            raise

    return run


@shows_journals
def test_first_start_with_a_wrong_address(_env):
    """If raft.conf has a mistyped address, the status line of every member shows it. Once all files are corrected, the cluster forms."""
    hosts = booted()
    start(hosts, wrong="10.0.0.22")
    assert "cannot listen on tcp://10.0.0.22:7401: this host does not have the address" in hosts[1].status_line()
    for host in (hosts[0], hosts[2]):
        wait_for(lambda host=host: "member 2 at tcp://10.0.0.22:7401 was not heard" in host.status_line(), 10, "the status line")
    for host in hosts:
        host.write_config(host.read_config().replace("10.0.0.22", "10.0.0.2"))
    healthy()
    assert all(host.writes() for host in hosts)


@shows_journals
def test_power_cut_and_late_addresses(_env):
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
def test_new_addresses_for_all_hosts(_env):
    """All hosts get new addresses as raft-kv(7) describes in "Change the address of a host". The bridges keep running."""
    hosts = healthy()
    assert all(host.writes() for host in hosts)
    for host in hosts:
        host.systemctl("stop", "raft@*")
    for host in hosts:
        old, host.address = host.address, f"10.0.1.{host.k}"
        in_network(host.pid, f"ip address del {old}/16 dev eth0; ip address add {host.address}/16 dev eth0")
        host.write_config(host.read_config().replace("10.0.0.", "10.0.1."))
    on_each(hosts, lambda host: host.systemctl("start", f"raft@{host.k}"))
    healthy()
    for host in hosts:
        wait_for(host.writes, 30, f"a write on {host.name}")


@shows_journals
def test_the_client_port_of_the_leader_is_blocked(_env):
    """If a packet filter blocks the leader's client port, another member takes over, and the journal says to open the port."""
    hosts = healthy()
    assert all(host.writes() for host in hosts)
    leader = leader_of(hosts)
    others = [host for host in hosts if host is not leader]
    # The kernel's routing rule for local addresses has priority 0, so this rule with priority 1 does not block local traffic.
    in_network(leader.pid, "ip rule add pref 1 ipproto tcp sport 7501 blackhole")
    for host in others:
        wait_for(host.writes, 60, f"a write on {host.name}")
    assert leader_of(others)
    assert "Open its port to the other hosts" in leader.journal_text("-u", f"raft@{leader.k}", "--lines=20")
    in_network(leader.pid, "ip rule del pref 1")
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
def test_a_majority_is_lost(_env):
    """One member recovers as a new cluster and the other hosts rejoin, as in "Recover from the loss of a majority" in raft-kv(7)."""
    hosts = healthy()
    left, *lost = hosts
    assert left.writes()
    for host in lost:
        host.cut_power()
    left.systemctl("stop", "raft@*")
    assert "no damage found" in left.raftctl("--id", "1", "check", "--data", "/var/lib/raft/1")
    left.raftctl("--id", "1", "recover", "--data", "/var/lib/raft/1", "--yes")
    left.systemctl("start", "raft@1")
    wait_for(left.writes, 30, "a write")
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
        assert client.ask("get", b"k")[2] == b"v"
