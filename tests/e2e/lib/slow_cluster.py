"""Clusters with slow disks, and clusters whose hosts are joined by slow links. The links need root, tc and /dev/net/tun."""

import fcntl
import os
import pathlib
import shutil
import struct
import subprocess

from cluster import Cluster, Skip
from hosts import HostsCluster, shell

TUNSETIFF, IFF_TUN, IFF_NO_PI, IFF_VNET_HDR = 0x400454CA, 0x1, 0x1000, 0x4000


def needs(env, name):
    path = os.path.join(env.bin, name)
    if not os.path.exists(path):
        raise Skip(f"{path} is not built")
    return os.path.abspath(path)


class SlowDisks(Cluster):
    """Three members, each of whose syncs can be made to take longer."""

    def __init__(self, env, **more):
        library = needs(env, "libslow-disk.so")
        super().__init__(env, n_members=3, **more)
        preload = ["env", f"LD_PRELOAD={library}", "ASAN_OPTIONS=verify_asan_link_order=0"]
        for k, member in self.members.items():
            member.command = [*preload, f"SLOW_DISK={self.dir}/delay-{k}", *member.command]

    def set_sync_ms(self, milliseconds, ids=None):
        for k in ids or self.ids:
            pathlib.Path(self.dir, f"delay-{k}").touch()
            os.truncate(f"{self.dir}/delay-{k}", milliseconds)


class SlowLinks(HostsCluster):
    """Three hosts. raft-delay carries the packets between them, and each takes half the round trip."""

    def __init__(self, env, round_trip_ms=1, **more):
        self.devices, self.carrier = [], None
        if not shutil.which("tc") or not os.access("/dev/net/tun", os.R_OK | os.W_OK):
            raise Skip("slow links need tc and /dev/net/tun")
        program = needs(env, "raft-delay")
        super().__init__(env, **more)
        self.carrier = subprocess.Popen([program, str(round_trip_ms * 500), *map(str, self.devices)], pass_fds=self.devices)

    def add_host(self, k):
        pid = self.keepers[k].pid
        self.devices.append(os.open("/dev/net/tun", os.O_RDWR))
        request = struct.pack("16sH22x", f"raft{pid}".encode(), IFF_TUN | IFF_NO_PI | IFF_VNET_HDR)
        fcntl.ioctl(self.devices[-1], TUNSETIFF, request)
        subprocess.run(["ip", "link", "set", f"raft{pid}", "netns", str(pid), "name", "eth0"], check=True)
        self.write_names(k, self.names())
        shell(pid, f"mount --bind {self.dir}/{k}.hosts /etc/hosts; ip link set lo up; ip link set eth0 txqueuelen 10000 up")
        self.set_address(k, f"10.9.0.{k}")

    def limit(self, mbit):
        """Limits the rate at which each host sends."""
        for k in self.ids:
            self.on(k, f"tc qdisc replace dev eth0 root tbf rate {mbit}mbit burst 16k latency 100ms")

    def received_bytes(self, k):
        lines = pathlib.Path(f"/proc/{self.keepers[k].pid}/net/dev").read_text(encoding="ascii").splitlines()
        return next(int(line.split(":")[1].split()[0]) for line in lines if "eth0:" in line)

    def remove(self):
        if self.carrier is not None:
            self.carrier.kill()
            self.carrier.wait()
        while self.devices:
            os.close(self.devices.pop())
        super().remove()
