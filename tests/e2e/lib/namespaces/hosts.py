"""Simulates hosts and the links between them on one machine, for the end-to-end tests, the soak and the benchmarks.

A host has a network namespace and a mount namespace, and cannot reach the machine's network. Whatever the machine lacks raises Skip."""

import contextlib
import ctypes
import fcntl
import functools
import itertools
import os
import pathlib
import shutil
import socket
import struct
import subprocess

from cluster import Cluster, Skip, built

PEER_PORT, CLIENT_PORT = 7401, 7501
SUBNET, MANUAL_SUBNET = "10.9.0", "10.0.0"  # The manual's examples use the second one.
LARGE_PACKETS = "meta length > 1400"  # This nftables match selects what a tunnel with a wrong MTU loses.

CLONE_NEWNET = 0x40000000
TUNSETIFF, IFF_TUN, IFF_NO_PI, IFF_VNET_HDR = 0x400454CA, 0x1, 0x1000, 0x4000
TUNSETOFFLOAD, TUN_F_CSUM, TUN_F_TSO4 = 0x400454D0, 0x1, 0x2
ETH_P_ALL, SO_RCVBUFFORCE, SOL_PACKET, PACKET_STATISTICS = 3, 33, 263, 6


def need_programs(*programs):
    for program in programs:
        if not shutil.which(program):
            raise Skip(f"there is no {program} here")


@functools.cache
def succeeds(*command):
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False).returncode == 0


def unshare(*options):
    """Returns a command prefix that runs a program as root of new namespaces. A new network has only its loopback interface.

    Containers and some distributions forbid namespaces, even for root, so each prefix is tried once."""
    need_programs("unshare")
    prefix = ["unshare", *([] if os.geteuid() == 0 else ["--map-root-user"]), *options]
    if "--net" in options:
        need_programs("ip")
        prefix += ["sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    if not succeeds(*prefix, "true"):
        raise Skip("namespaces are not allowed here")
    return prefix


def need_hosts():
    if os.geteuid() != 0:
        raise Skip("simulated hosts need root")
    need_programs("nsenter")
    unshare("--net", "--mount")


def address(k, subnet=SUBNET):
    return f"{subnet}.{k}"


class NetworkNamespace:
    """The network namespace of a process."""

    def __init__(self, pid):
        self.pid = pid

    def inside(self, *command):
        """Returns a command line that runs the command there."""
        return ["nsenter", f"--target={self.pid}", "--net", *map(str, command)]

    def shell(self, script):
        result = subprocess.run(self.inside("sh", "-ec", script), capture_output=True, text=True, check=False)
        assert result.returncode == 0, f"{script}: {result.stderr}"

    @contextlib.contextmanager
    def entered(self):
        """Moves this thread into the namespace. The sockets, threads and processes that it creates meanwhile stay there."""

        def enter(namespace):
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "setns failed")

        with open("/proc/thread-self/ns/net", "rb") as own, open(f"/proc/{self.pid}/ns/net", "rb") as other:
            enter(other)
            try:
                yield
            finally:
                enter(own)

    def set_address(self, new, prefix_length=24):
        self.shell(f"ip address flush dev eth0 scope global; ip address add {new}/{prefix_length} dev eth0; ip link set eth0 txqueuelen 10000 up")

    def limit(self, interface, mbit, queue_ms):
        """Limits the rate at which an interface sends. Its queue holds 16 KiB more than it sends in `queue_ms`, and drops the rest."""
        need_programs("tc")
        self.shell(f"tc qdisc replace dev {interface} root tbf rate {mbit}mbit burst 16k latency {queue_ms}ms")

    def counters(self):
        return pathlib.Path(f"/proc/{self.pid}/net/dev").read_text(encoding="ascii").partition("eth0:")[2].split()

    def received_bytes(self):
        return int(self.counters()[0])

    def sent_bytes(self):
        return int(self.counters()[8])


class Host(NetworkNamespace):
    """New network and mount namespaces. The process that keeps them alive reads a pipe, so it cannot outlive this one."""

    def __init__(self):
        need_hosts()
        command = [*unshare("--net", "--mount"), "sh", "-c", "echo; read -r _"]
        self.keeper = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
        assert self.keeper.stdout.readline(), "the namespaces could not be created"
        super().__init__(self.keeper.pid)

    def inside(self, *command):
        return super().inside("--mount", *command)

    def close(self):
        with self.keeper:
            self.keeper.kill()


class HostWithFiles(Host):
    """A host with its own /etc, /var/lib and /run below `root`, on which the manual's commands run unchanged."""

    def __init__(self, root, program_folders):
        super().__init__()
        self.root, self.search_path = root, ":".join([*map(os.path.abspath, program_folders), os.environ["PATH"]])
        for folder in ("etc", "var/lib", "run"):
            (root / folder / "raft").mkdir(parents=True)
        for name in ("passwd", "group", "nsswitch.conf", "ld.so.cache"):
            shutil.copy(f"/etc/{name}", root / "etc")
        self.shell("; ".join(f"mount -n --bind {root}{path} {path}" for path in ("/var/lib", "/run", "/etc")))

    def path(self, path):
        """Returns where this process finds a file of the host."""
        return self.root / path.lstrip("/")

    def inside(self, *command):
        return super().inside("env", f"PATH={self.search_path}", *command)


class Capture:
    """A context manager that captures the IP packets on all interfaces of a host, including those that its firewall then drops."""

    def __init__(self, host):
        self.seen = []
        with host.entered():
            self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETH_P_ALL))
        self.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 256 << 20)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def packets(self):
        """Returns all packets so far."""
        with contextlib.suppress(BlockingIOError):
            while True:
                self.seen.append(self.socket.recv(1 << 17, socket.MSG_DONTWAIT))
        _, n_missed = struct.unpack("II", self.socket.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
        assert n_missed == 0, f"the capture missed {n_missed} packets"
        return self.seen


class Network:
    """Numbered hosts on one switch, and the faults of their links. network[k] is host k, whose address ends in k."""

    def __init__(self, subnet=SUBNET):
        self.subnet, self.hosts = subnet, {}
        self.env = None  # If the hosts are those of a test's cluster, the test must have declared its faults.
        self.cleanup = contextlib.ExitStack()
        self.table_numbers = itertools.count()
        self.switch = self.make_switch()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.cleanup.close()

    def __getitem__(self, k):
        return self.hosts[k]

    def address(self, k):
        return address(k, self.subnet)

    def make_switch(self):
        switch = Host()
        self.cleanup.callback(switch.close)
        switch.shell("ip link add br0 type bridge; ip link set br0 up")
        return switch

    def add_host(self, k, host=None):
        """Connects a host, by default a new one, which the network closes at its end."""
        host = host or Host()
        self.cleanup.callback(host.close)
        self.plug(k, host)
        host.set_address(self.address(k))
        self.hosts[k] = host
        return host

    def plug(self, k, namespace):
        """Gives the namespace the interface eth0. Its other end is the switch's port pK."""
        self.switch.shell(f"ip link add p{k} type veth peer name eth0 netns {namespace.pid}; ip link set p{k} master br0 up")

    def limit(self, ids, mbit, queue_ms=100):
        """Limits the rate at which these hosts send."""
        for k in ids:
            self[k].limit("eth0", mbit, queue_ms)

    def limit_towards(self, k, mbit, queue_ms=100):
        """Limits the rate at which host k receives. The queue is in the switch, so packets to other hosts do not wait in it."""
        self.switch.limit(f"p{k}", mbit, queue_ms)

    @contextlib.contextmanager
    def throttled(self, ids, mbit, queue_ms):
        self.limit(ids, mbit, queue_ms)
        yield
        for k in ids:
            self[k].shell("tc qdisc delete dev eth0 root")

    def links(self, side, other_side=None):
        """Returns the (sender, receiver) pairs between two groups of hosts. By default, the second group is all other hosts."""
        outward = [(one, other) for one in side for other in other_side or self.hosts if other not in side]
        return outward + [(other, one) for one, other in outward]

    @contextlib.contextmanager
    def dropping(self, links, match=""):
        """Drops the packets on these (sender, receiver) pairs, or only those that an nftables expression matches.

        The receiver drops them, so that the sender's kernel notices nothing. An exception leaves the fault in place, for the diagnosis."""
        need_programs("nft")
        if self.env:
            self.env.check_fault("cut off a host")
        table, receivers = f"table ip fault{next(self.table_numbers)}", {receiver for _, receiver in links}
        for k in receivers:
            rules = "".join(f"ip saddr {self.address(sender)} {match} drop; " for sender, receiver in links if receiver == k)
            self[k].shell(f"nft '{table} {{ chain input {{ type filter hook input priority 0; {rules}}}; }}'")
        yield
        for k in receivers:
            self[k].shell(f"nft delete {table}")

    def partitioned(self, side, other_side=None):
        return self.dropping(self.links(side, other_side))

    def losing_large_packets(self, side, other_side=None):
        """Handshakes and heartbeats still pass, but a connection stalls at its first full-size packet."""
        return self.dropping(self.links(side, other_side), LARGE_PACKETS)


class DelayedNetwork(Network):
    """A network in which raft-delay takes the place of the switch. It carries only IPv4, and routes by the last byte of the address.

    `sites` has a letter for each host, and its last one also stands for all further hosts. Only the links between sites then have the delay."""

    def __init__(self, tools, round_trip_ms, subnet=SUBNET, sites=None):
        need_hosts()
        if not os.access("/dev/net/tun", os.R_OK | os.W_OK):
            raise Skip("links with a delay need /dev/net/tun")
        super().__init__(subnet)
        self.program, self.round_trip_ms = built(tools, "raft-delay"), round_trip_ms
        self.options = ["-s", sites] if sites else []
        self.devices, self.carrier = [], None

    def close(self):
        self.stop_carrier()
        super().close()

    def make_switch(self):
        return None

    def plug(self, k, namespace):
        assert k == len(self.devices) + 1, "raft-delay needs the hosts in the order 1, 2, 3"
        with namespace.entered():
            device = os.open("/dev/net/tun", os.O_RDWR)
        self.cleanup.callback(os.close, device)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"eth0", IFF_TUN | IFF_NO_PI | IFF_VNET_HDR))
        fcntl.ioctl(device, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
        self.devices.append(device)

    def add_host(self, k, host=None):
        host = super().add_host(k, host)
        self.set_round_trip(self.round_trip_ms)
        return host

    def stop_carrier(self):
        if self.carrier is not None:
            self.carrier.kill()
            self.carrier.wait()

    def set_round_trip(self, milliseconds):
        """Replaces raft-delay. The packets that are in flight are lost, as when a route changes."""
        self.stop_carrier()
        self.round_trip_ms = milliseconds
        command = [self.program, *self.options, str(round(milliseconds * 500)), *map(str, self.devices)]
        self.carrier = subprocess.Popen(command, pass_fds=self.devices)

    @contextlib.contextmanager
    def delayed(self, round_trip_ms):
        usual = self.round_trip_ms
        self.set_round_trip(round_trip_ms)
        yield
        self.set_round_trip(usual)


class HostsCluster(Cluster):
    """Runs member N on a host named kvN at 10.9.0.N, resolved through /etc/hosts. raftctl runs on kv1, and by default the bridge does, too."""

    def __init__(self, env, n_members=3, bridge_host=1, round_trip_ms=None, sites=None, **more):
        self.network = Network() if round_trip_ms is None else DelayedNetwork(env.bin, round_trip_ms, sites=sites)
        self.network.env, self.bridge_host = env, bridge_host
        try:
            super().__init__(env, n_members=n_members, **more)
        except BaseException:
            self.remove()
            raise

    def add_host(self, k):
        host = self.network.add_host(k)
        self.write_names(k, self.names())
        host.shell(f"mount --bind {self.dir}/{k}.hosts /etc/hosts")

    def names(self):
        return {f"kv{k}": address(k) for k in self.ids}

    def write_names(self, k, names):
        """Writes /etc/hosts of host k. `names` maps each name to its addresses, separated by spaces."""
        lines = ["127.0.0.1 localhost", *(f"{each} {name}" for name, addresses in names.items() for each in addresses.split())]
        pathlib.Path(self.dir, f"{k}.hosts").write_text("\n".join(lines) + "\n", encoding="ascii")

    def set_address(self, k, new):
        self.network[k].set_address(new)

    def on(self, k, script):
        self.network[k].shell(script)

    def inside(self, k, command):
        return self.network[k].inside(*command)

    def place(self, k, process):
        """Makes a process run on host k, which is created if it is new."""
        if k not in self.network.hosts:
            self.add_host(k)
        process.command = self.inside(k, process.command)
        return process

    # Methods that override Cluster

    def make_endpoints(self, ids):
        return {k: [f"tcp://kv{k}:{port}" for port in (PEER_PORT, CLIENT_PORT)] for k in ids}

    def make_member(self, k):
        return self.place(k, super().make_member(k))

    def make_bridge(self, name, config, path, host=None):
        return self.place(host or self.bridge_host, super().make_bridge(name, config, path))

    def raftctl_command(self, *arguments, **options):
        return self.inside(1, super().raftctl_command(*arguments, **options))

    def remove(self):
        self.network.close()
        if hasattr(self, "dir"):
            super().remove()
