"""A member and a bridge on two hosts, joined by a link with a delay, a rate and chosen losses. Needs root and /dev/net/tun."""

import collections
import contextlib
import ctypes
import dataclasses
import fcntl
import os
import select
import shutil
import struct
import subprocess
import threading
import time

from cluster import Cluster, Skip
from hosts import CLIENT_PORT, PEER_PORT, Keeper, shell

MEMBER_ADDRESSES, BRIDGE_ADDRESS = ("10.9.0.1", "10.9.0.2"), "10.9.0.9"
FIN, RST = 0x01, 0x04
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
CLONE_NEWNET = 0x40000000


@dataclasses.dataclass
class Segment:
    """The parts of a TCP segment that tests look at."""

    from_member: bool
    client_port: int
    flags: int
    size: int  # the size of the payload

    @classmethod
    def parse(cls, packet, from_member):
        """Returns None for anything but TCP over IPv4."""
        if packet[0] != 0x45 or packet[9] != 6:
            return None
        source, destination, offset, flags = struct.unpack_from(">HH8xBB", packet, 20)
        return cls(from_member, destination if from_member else source, flags, len(packet) - 20 - (offset >> 4) * 4)


class Link:
    """Carries packets between two network namespaces in a thread. A test can replace loses(segment), which sees every TCP segment."""

    def __init__(self, member_host, bridge_host, round_trip_s, bits_per_s):
        self.delay_s, self.bits_per_s = round_trip_s / 2, bits_per_s
        self.loses = lambda _segment: False
        self.devices = [self.plug(member_host, MEMBER_ADDRESSES), self.plug(bridge_host, [BRIDGE_ADDRESS])]
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.carry, daemon=True)
        self.thread.start()

    @staticmethod
    def plug(host, addresses):
        with entered(host):
            device = os.open("/dev/net/tun", os.O_RDWR)
            fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"wan", IFF_TUN | IFF_NO_PI))
        shell(host.pid, "".join(f"ip address add {address}/24 dev wan; " for address in addresses) + "ip link set lo up; ip link set wan up")
        return device

    def carry(self):
        queues = [collections.deque(), collections.deque()]  # (time of arrival, packet), by the side that has sent it
        busy_until = [0.0, 0.0]
        while not self.stopping.is_set():
            due = min([time.monotonic() + 0.1] + [queue[0][0] for queue in queues if queue])
            for device in select.select(self.devices, [], [], max(0.0, due - time.monotonic()))[0]:
                side, packet = self.devices.index(device), os.read(device, 65536)
                segment = Segment.parse(packet, from_member=side == 0)
                if segment is not None and not self.loses(segment):
                    busy_until[side] = max(busy_until[side], time.monotonic()) + 8 * len(packet) / self.bits_per_s
                    queues[side].append((busy_until[side] + self.delay_s, packet))
            for side, queue in enumerate(queues):
                while queue and queue[0][0] <= time.monotonic():
                    os.write(self.devices[1 - side], queue.popleft()[1])

    def close(self):
        self.stopping.set()
        self.thread.join()
        for device in self.devices:
            os.close(device)


@contextlib.contextmanager
def entered(host):
    """Moves this thread into the host's network namespace. Sockets that it opens meanwhile stay there."""
    libc = ctypes.CDLL(None)
    with open("/proc/thread-self/ns/net", "rb") as own, open(f"/proc/{host.pid}/ns/net", "rb") as other:
        assert libc.setns(other.fileno(), CLONE_NEWNET) == 0
        try:
            yield
        finally:
            assert libc.setns(own.fileno(), CLONE_NEWNET) == 0


def inside(host, command):
    return ["nsenter", "--target", str(host.pid), "--net", "--mount", *command]


class DistantCluster(Cluster):
    """One member with raftctl on its host, and a bridge at the other end of the link. The name kv1 has both addresses of the member."""

    def __init__(self, env, round_trip_s=0.6, bits_per_s=2e6, host=MEMBER_ADDRESSES[0]):
        if os.geteuid() != 0 or not os.access("/dev/net/tun", os.W_OK) or not all(map(shutil.which, ("unshare", "nsenter", "ip"))):
            raise Skip("a slow link needs root, /dev/net/tun, unshare, nsenter and ip")
        self.host = host
        self.cleanup = contextlib.ExitStack()
        try:
            self.member_host, self.bridge_host = self.add_host(), self.add_host()
            self.link = Link(self.member_host, self.bridge_host, round_trip_s, bits_per_s)
            self.cleanup.callback(self.link.close)
            super().__init__(env, n_members=1)
            with open(f"{self.dir}/names", "w", encoding="ascii") as file:
                file.writelines(f"{address} kv1\n" for address in MEMBER_ADDRESSES)
            for keeper in (self.member_host, self.bridge_host):
                subprocess.run(inside(keeper, ["mount", "--bind", f"{self.dir}/names", "/etc/hosts"]), check=True)
        except BaseException:
            self.remove()
            raise

    def add_host(self):
        keeper = Keeper()
        self.cleanup.callback(keeper.end)
        return keeper

    # Methods that override Cluster

    def make_endpoints(self, ids):
        return {k: [f"tcp://{self.host}:{port}" for port in (PEER_PORT, CLIENT_PORT)] for k in ids}

    def make_member(self, k):
        member = super().make_member(k)
        member.command = inside(self.member_host, member.command)
        return member

    def make_bridge(self, name, config, path):
        bridge = super().make_bridge(name, config, path)
        bridge.command = inside(self.bridge_host, bridge.command)
        return bridge

    def raftctl_command(self, *arguments, config=None):
        return inside(self.member_host, super().raftctl_command(*arguments, config=config))

    def dial(self, k, timeout=30.0, as_member=None):
        with entered(self.bridge_host):
            return super().dial(k, timeout, as_member)

    def remove(self):
        self.cleanup.close()
        if hasattr(self, "dir"):
            super().remove()
