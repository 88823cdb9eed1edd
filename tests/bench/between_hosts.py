"""Parts of `make bench HOSTS=1`: the calibration and sampling of round trips, the limits that follow from them, and a current etcd."""
import contextlib
import os
import socket
import statistics
import subprocess
import threading
import time

from namespaces.hosts import DelayedNetwork

APT_SOURCES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "packaging", "apt-sources")
ETCD_RELEASE = "trixie"  # Debian 13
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

    A request takes one round trip to the leader. The leader needs another one to replicate a write, unless it is the only member. A
    write also waits for one sync, because the members sync in parallel."""
    return round_trip_us if operation == "get" else (1 if members == 1 else 2) * round_trip_us + sync_us


def add_hosts_options(parser, what):
    parser.add_argument("--hosts", action="store_true", help=f"members and clients on hosts of their own, which needs root; {what}")
    parser.add_argument("--round-trip-us", type=int, default=500, help="between these hosts")


@contextlib.contextmanager
def on_client_host(options):
    """Yields a network with a host for each member and one for the clients, on which this process runs meanwhile."""
    with MeasuredNetwork(options.bin, options.round_trip_us / 1000) as network:
        for k in range(1, options.members + 1):
            network.add_host(k)
        with network.add_host(options.members + 1).entered():
            os.environ["no_proxy"] = "*"
            network.calibrate(options.round_trip_us)
            yield network


class MeasuredNetwork(DelayedNetwork):
    def calibrate(self, target_us):
        """Waking raft-delay adds latency of its own, which varies. This corrects the delay until the round trip is within 10 % of its target."""
        self.idle_us = self.idle_round_trip_us()
        for _ in range(CALIBRATIONS_MAX):
            excess_us = self.idle_us - target_us
            if abs(excess_us) <= target_us / 10:
                break
            self.set_round_trip(max(0, self.round_trip_ms - excess_us / 1000))
            self.idle_us = self.idle_round_trip_us()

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
