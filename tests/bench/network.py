"""`make bench HOSTS=1`: a network namespace for each member and one for the clients, with a delay between them. Needs root."""
import contextlib
import ctypes
import fcntl
import os
import socket
import statistics
import struct
import subprocess
import threading
import time

from stores import Failure, end_with_parent

APT_SOURCES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "packaging", "apt-sources")
ETCD_RELEASE = "trixie"  # Debian 13
CLONE_NEWNET = 0x40000000
TUNSETIFF, IFF_TUN, IFF_NO_PI, IFF_VNET_HDR = 0x400454CA, 0x1, 0x1000, 0x4000
TUNSETOFFLOAD, TUN_F_CSUM, TUN_F_TSO4 = 0x400454D0, 0x1, 0x2
CLOSED_PORT = 9
CALIBRATIONS_MAX = 8


def unpack_etcd(build):
    """Unpacks etcd of Debian 13 into a root of its own, once, and returns the program's path."""
    root = os.path.join(build, f"etcd-{ETCD_RELEASE}")
    if not os.path.exists(root):
        sources = subprocess.run([APT_SOURCES, ETCD_RELEASE], stdout=subprocess.PIPE, check=True).stdout
        subprocess.run(["rm", "-rf", root + ".part"], check=True)
        subprocess.run(["mmdebstrap", "--quiet", "--variant=extract", "--include=etcd-server", ETCD_RELEASE, root + ".part", "-"],
                       input=sources, check=True)
        os.rename(root + ".part", root)
    return os.path.join(root, "usr/bin/etcd")


def physical_limit_us(operation, members, round_trip_us, sync_us):
    """Returns the lowest possible latency of a "put" or a "get".

    A request takes one round trip to the leader. The leader needs another one to replicate a write or to confirm its leadership for a
    read, unless it is the only member. A write also waits for one sync, because the members sync in parallel."""
    return (1 if members == 1 else 2) * round_trip_us + (sync_us if operation == "put" else 0)


class Hosts:
    """Gives each member its own network namespace, as an alternative to stores.Loopback. Also moves this process into the clients'
    namespace."""

    def __init__(self, options):
        self.program = os.path.join(options.bin, "raft-delay")
        self.namespaces, self.devices = {}, []
        for k in range(1, options.members + 2):
            self.move_to_new_host(k)
        os.environ["no_proxy"] = "*"
        # Waking raft-delay adds latency of its own, which varies. Correct the delay until the round trip is within 10 % of its target.
        one_way_us = options.round_trip_us / 2
        self.delay = self.start_delay(one_way_us)
        self.idle_us = self.idle_round_trip_us()
        for _ in range(CALIBRATIONS_MAX):
            excess_us = self.idle_us - options.round_trip_us
            if abs(excess_us) <= options.round_trip_us / 10:
                break
            one_way_us = max(0, one_way_us - excess_us / 2)
            self.delay.kill()
            self.delay.wait()
            self.delay = self.start_delay(one_way_us)
            self.idle_us = self.idle_round_trip_us()

    def move_to_new_host(self, k):
        if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
            raise Failure("hosts of their own need root")
        self.namespaces[k] = os.open("/proc/self/ns/net", os.O_RDONLY)
        device = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"eth0", IFF_TUN | IFF_NO_PI | IFF_VNET_HDR))
        fcntl.ioctl(device, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
        self.devices.append(device)
        commands = f"link set lo up\naddress add {self.address(k)}/24 dev eth0\nlink set eth0 txqueuelen 10000 up\n"
        subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)

    def start_delay(self, one_way_us):
        command = [self.program, str(round(one_way_us)), *map(str, self.devices)]
        return subprocess.Popen(command, pass_fds=self.devices, preexec_fn=end_with_parent)

    def address(self, k):
        return f"10.9.0.{k}"

    def enter(self, k):
        return ["nsenter", f"--net=/proc/{os.getpid()}/fd/{self.namespaces[k]}"]

    def round_trip_us(self):
        """Measures one round trip, as the time until the first host refuses a connection to a closed port."""
        with socket.socket() as probe:
            began = time.perf_counter()
            probe.connect_ex((self.address(1), CLOSED_PORT))
            return (time.perf_counter() - began) * 1e6

    def idle_round_trip_us(self):
        return statistics.median(self.round_trip_us() for _ in range(500))

    @contextlib.contextmanager
    def sample_round_trips(self):
        """Yields a list to which a background thread appends twenty round-trip times per second, until the `with` block ends."""
        samples, done = [], threading.Event()

        def sample():
            while not done.wait(0.05) or not samples:
                samples.append(self.round_trip_us())

        thread = threading.Thread(target=sample, daemon=True)
        thread.start()
        try:
            yield samples
        finally:
            done.set()
            thread.join()
