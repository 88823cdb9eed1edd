"""Boots three hosts with the package installed, and runs the steps of the manual on them."""

import concurrent.futures
import functools
import re
import subprocess

from cluster import wait_for
from namespaces.hosts import MANUAL_SUBNET, Network, NetworkNamespace
from kvclient import Connection
from machine import Machine, check_host
from prerequisites import prepared
from booted.installed_package import SOCKET, install, package
from booted.shared_hosts import lifetime, shared

DISK_MIB = 128
ON_ALL = re.compile(r"each (host with a member|of these hosts)|On each host, one after another|On every host")
ELSEWHERE = re.compile(r"(On|of) each host (without a member|that has programs)")


class Host(Machine):
    """Host k runs member k. With own_disk, its data directory is a separate file system, mounted before the host boots."""

    def __init__(self, base, network, k, own_disk=True):
        super().__init__(base, f"host{k}")
        self.k, self.network, self.address = k, network, network.address(k)
        self.disk = self.root / "var/lib/raft" / str(k) if own_disk else None
        if own_disk:
            self.disk.mkdir(parents=True)
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "tmpfs", self.disk], check=True)

    @property
    def namespace(self):
        return NetworkNamespace(self.pid)

    def plug(self):
        """Connects the host to the switch, and assigns its address."""
        self.network.plug(self.k, self.namespace)
        self.namespace.set_address(self.address, 16)

    def power_on(self):
        self.boot()
        # The kernel removes the port of the previous boot only some time after the shutdown.
        self.network.switch.shell(f"ip link delete p{self.k} || true")
        self.plug()

    def set_link(self, state):
        """Disconnects the host with "down", or reconnects it with "up"."""
        self.network.switch.shell(f"ip link set p{self.k} {state}")

    def write_config(self, text):
        self.path("/etc/raft/raft.conf").write_text(text, encoding="utf-8")

    def read_config(self):
        return self.path("/etc/raft/raft.conf").read_text(encoding="utf-8")

    def status_line(self):
        return self.show(f"raft@{self.k}", "StatusText")

    def raftctl(self, *words, check=True):
        return self.run("raftctl", *words, check=check).stdout

    def connect(self):
        return Connection(str(self.path(SOCKET)))

    def writes(self):
        with self.connect() as client:
            return client.ask("put", b"k", b"v")[0] == b"OK"

    def stop(self):
        if self.disk:
            subprocess.run(["umount", "--lazy", self.disk], check=False)
        super().stop()


def on_each(hosts, what):
    """Calls what(host) for all hosts in parallel, and returns the results."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        return list(pool.map(what, hosts))


def boot_hosts(own_disks):
    """Returns three new hosts on which the package was just installed."""
    check_host()
    network = Network(MANUAL_SUBNET)
    lifetime.callback(network.close)
    base = prepared("base-system")

    def make(k):
        host = Host(base, network, k, own_disks)
        lifetime.callback(host.stop)
        host.boot()
        host.plug()
        install(host, package())
        return host

    return on_each([1, 2, 3], make)


@shared
def booted():
    return boot_hosts(own_disks=True)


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


def carry_out(hosts, said):
    """Runs the numbered steps that raftctl printed on hosts[0], each on the hosts that the step names."""
    steps = re.findall(r"^\d+\. (.*):\n((?: {5}.*\n|  .*:\n)+)", said, re.M)
    assert steps, said
    for heading, text in steps:
        hosts_of_step = [] if ELSEWHERE.search(heading) else hosts if ON_ALL.search(heading) else hosts[:1]
        for host in hosts_of_step:
            for command in printed_steps(text):
                more = follow(hosts, host, [command])
                if command.startswith("raftctl key remove") and re.search(r"^1\. ", more, re.M):
                    carry_out([host, *(other for other in hosts if other is not host)], more)


def start(hosts, wrong=None):
    """Sets up the cluster with scp instead of join tokens. `wrong` is a mistyped address to use for the second host."""
    steps = ["raftctl init --name shop 10.0.0.1 10.0.0.2 10.0.0.3",
             "scp -rp /etc/raft/hosts/10.0.0.2/* root@10.0.0.2:/etc/raft/",
             "scp -rp /etc/raft/hosts/10.0.0.3/* root@10.0.0.3:/etc/raft/",
             "rm -r /etc/raft/hosts"]
    enable, restart = "systemctl enable --now raft-bridge.socket raft@1", "systemctl try-restart raft-bridge"
    right = hosts[1].address
    hosts[1].address = wrong or right  # The emulated scp looks up hosts by their address.
    follow(hosts, hosts[0], [step.replace(right, hosts[1].address) for step in steps])
    hosts[1].address = right
    on_each(hosts, lambda host: follow(hosts, host, [enable.replace("raft@1", f"raft@{host.k}"), restart]))


def is_healthy(host, n_members=3):
    result = host.run("raftctl", "health", check=False)
    return result.returncode == 0 and result.stdout.count(": ready") == n_members


def healthy():
    hosts = booted()
    if "name = shop" not in hosts[0].read_config():
        start(hosts)
    wait_for(lambda: all(map(is_healthy, hosts)), "three members that are ready", interval=0.2)
    return hosts


def shows_journals(test):
    """A decorator that attaches the journals of members and bridges to a test failure."""

    @functools.wraps(test)
    def run(**fixtures):
        try:
            test(**fixtures)
        except Exception:
            if booted.cache_info().currsize:
                for host in booted():
                    print(host.run("journalctl", "-u", "raft*", "--lines=40", check=False).stdout)
            raise

    return run
