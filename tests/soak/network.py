"""The soak test's hosts and the network between them, which can be partitioned, throttled and delayed. Needs root."""

import contextlib
import ctypes
import fcntl
import os
import shutil
import struct
import subprocess

from cluster import Skip
from hosts import Keeper, shell

CLONE_NEWNET = 0x40000000
TUNSETIFF, IFF_TUN, IFF_NO_PI, IFF_VNET_HDR = 0x400454CA, 0x1, 0x1000, 0x4000
TUNSETOFFLOAD, TUN_F_CSUM, TUN_F_TSO4 = 0x400454D0, 0x1, 0x2
USUAL_ROUND_TRIP_MS = 0.5


def address(host):
    return f"10.9.0.{host}"


def leave_the_real_network():
    """Moves this process into an empty network namespace, so that nothing it does can reach or change the machine's network."""
    if os.geteuid() != 0:
        raise Skip("the soak test needs root, to create network namespaces")
    missing = [program for program in ("unshare", "nsenter", "ip", "tc", "nft") if not shutil.which(program)]
    if missing:
        raise Skip(f"the soak test needs {', '.join(missing)}; `packaging/install-deps soak` installs them")
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise Skip(f"the soak test cannot create a network namespace: {os.strerror(ctypes.get_errno())}")
    if not os.access("/dev/net/tun", os.R_OK | os.W_OK):
        raise Skip("the soak test needs /dev/net/tun")


class Network:
    """Hosts 1 to n, each a network namespace with a TUN device. raft-delay carries the packets between the devices."""

    def __init__(self, tools, n_hosts):
        self.program = os.path.join(tools, "raft-delay")
        self.hosts = range(1, n_hosts + 1)
        self.keepers, self.devices, self.carrier = {}, [], None

    def start(self):
        for host in self.hosts:
            self.keepers[host] = Keeper()
            device = os.open("/dev/net/tun", os.O_RDWR)
            self.devices.append(device)
            fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"eth0", IFF_TUN | IFF_NO_PI | IFF_VNET_HDR))
            fcntl.ioctl(device, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
            subprocess.run(["ip", "link", "set", "eth0", "netns", str(self.keepers[host].pid)], check=True)
            self.run(host, f"ip link set lo up && ip address add {address(host)}/24 dev eth0 && ip link set eth0 txqueuelen 10000 up")
        self.set_round_trip(USUAL_ROUND_TRIP_MS)

    def stop(self):
        self.stop_carrier()
        for device in self.devices:
            os.close(device)
        for keeper in self.keepers.values():
            keeper.end()

    def stop_carrier(self):
        if self.carrier is not None:
            self.carrier.kill()
            self.carrier.wait()

    def set_round_trip(self, milliseconds):
        """Replaces raft-delay. The packets that are in flight are lost, as when a route changes."""
        self.stop_carrier()
        command = [self.program, str(round(milliseconds * 500)), *map(str, self.devices)]
        self.carrier = subprocess.Popen(command, pass_fds=self.devices, start_new_session=True)

    def on(self, host, command):
        """Returns a command line that runs `command` on the host."""
        return ["nsenter", "--target", str(self.keepers[host].pid), "--net", *command]

    def run(self, host, script):
        shell(self.keepers[host].pid, script)

    @contextlib.contextmanager
    def delayed(self, round_trip_ms):
        self.set_round_trip(round_trip_ms)
        yield
        self.set_round_trip(USUAL_ROUND_TRIP_MS)

    @contextlib.contextmanager
    def throttled(self, hosts, mbit, queue_ms):
        """Limits the rate at which these hosts send."""
        for host in hosts:
            self.run(host, f"tc qdisc add dev eth0 root tbf rate {mbit}mbit burst 32k latency {queue_ms}ms")
        yield
        for host in hosts:
            self.run(host, "tc qdisc delete dev eth0 root")

    @contextlib.contextmanager
    def dropping(self, links):
        """Silently drops all packets on these (sender, receiver) pairs."""
        receivers = {receiver for _, receiver in links}
        for host in receivers:
            rules = "".join(f"ip saddr {address(sender)} drop; " for sender, receiver in links if receiver == host)
            self.run(host, f"nft 'table ip soak {{ chain input {{ type filter hook input priority 0; {rules}}}; }}'")
        yield
        for host in receivers:
            self.run(host, "nft delete table ip soak")

    def partitioned(self, side, other_side=None):
        """Drops all packets between two groups of hosts. By default, the second group is all other hosts."""
        links = [(one, other) for one in side for other in other_side or self.hosts if other not in side]
        return self.dropping(links + [(other, one) for one, other in links])
