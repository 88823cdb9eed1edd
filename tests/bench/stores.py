"""The servers that the benchmarks measure: raft-kv (of any revision), etcd and Redis."""
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import tempfile
import urllib.request

from cluster import Cluster, end_with_parent, free_ports
from environment import Env
from script import Failure
from third_party.redis_server import link_program

# Each benchmark load is (name, connections, pipeline depth, percentage of gets).
LOADS = [
    ("put 1", 1, 1, 0),
    ("put 64", 64, 1, 0),
    ("put 1000", 1000, 1, 0),
    ("put 50x16", 50, 16, 0),
    ("get 1", 1, 1, 100),
    ("get 64", 64, 1, 100),
    ("get 50x16", 50, 16, 100),
    ("mix 50x16", 50, 16, 50),
]
# Only bench.py runs these loads by default, because Redis does not support them.
MORE_LOADS = [("txn 50x16", 50, 16, 0), ("scan 64", 64, 1, 100)]
LOAD_OPTIONS = {"txn 50x16": ["--transactions"], "scan 64": ["--page", "100"]}
READY_SECONDS = 30
WRAPPED_READY_SECONDS = 300


def endpoints_on(network, ids):
    """Returns two endpoints for each member, on its host or, without a network, on the loopback interface."""
    ports = free_ports(2 * len(ids))
    return {k: [f"{network.address(k) if network else '127.0.0.1'}:{ports.pop()}" for _ in range(2)] for k in ids}


def enter(network, k):
    return network[k].inside() if network else []


class RaftKv(Cluster):
    """A raft-kv cluster and a bridge, with the default timeouts. The launcher ends their processes.

    `programs` is a folder with the binaries of another revision. `settings` are for the [raft] section. `wrapper` is a
    command prefix such as valgrind. `keys` overrides the option --no-keys."""
    name = "raft-kv"

    def __init__(self, options, directory, launcher, programs=None, settings=None, wrapper=(), keys=None, network=None):
        self.options, self.network, self.wrapper = options, network, wrapper
        keys = options.access_keys if keys is None else keys
        super().__init__(Env(programs or options.bin, elections=True), options.members, {"log_level": "warning", **(settings or {})},
                         name=self.name, keys=keys, directory=directory, patient=False)
        for k, member in self.members.items():
            member.command[:0] = [*enter(network, k), *wrapper]
        self.bridge.command[:0] = wrapper
        launcher.processes += self.processes

    def make_endpoints(self, ids):
        return {k: [f"tcp://{endpoint}" for endpoint in both] for k, both in endpoints_on(self.network, ids).items()}

    @property
    def pids(self):
        return {k: member.pid for k, member in self.members.items()}

    def start(self):
        for process in self.processes:
            process.start(wait=False)  # At this log level, a member does not say that it is ready.
        self.wait("an election", self.ready, WRAPPED_READY_SECONDS if self.wrapper else READY_SECONDS)

    def status(self):
        """Waits longer than a test does, because the members are under full load. Returns None if there is no status."""
        return json.loads(self.raftctl("--timeout", 5000, "status", "--json", timeout=None).stdout or "null")

    def ready(self):
        status = self.status()
        if status is None or status["leader"] is None or not os.path.exists(self.socket):
            return None
        return status if all(member["reachable"] for member in status["members"]) else None

    def begin_load(self):
        """Returns the raft-bench arguments for this cluster: the bridge's socket, and the pids whose CPU time is measured."""
        self.before = self.wait("a leader", self.ready)
        leader = self.before["leader"]
        followers = ",".join(str(pid) for k, pid in self.pids.items() if k != leader)
        arguments = ["--socket", self.socket, "--pids", f"leader={self.pids[leader]}",
                     "--pids", f"bridge={self.bridge.pid}"]
        return arguments + (["--pids", f"followers={followers}"] if followers else [])

    def end_load(self, row):
        after = self.wait("a leader", self.ready)
        if after["leader"] != self.before["leader"] or after["term"] != self.before["term"]:
            row["note"] = "the leader changed during this load"
            return
        first = next(m for m in self.before["members"] if m["id"] == after["leader"])
        last = next(m for m in after["members"] if m["id"] == after["leader"])
        flushes = last["flushes"] - first["flushes"]
        row["syncs_per_second"] = flushes / row["total_seconds"]
        if flushes > 0:
            row["ops_per_sync"] = (last["flushed_entries"] - first["flushed_entries"]) / flushes
            row["sync_us"] = (last["sync_us_total"] - first["sync_us_total"]) / flushes
        row["rss_bytes_max"] = max(member["rss_bytes"] for member in after["members"])

    def end(self):
        """Checks that all members hold identical data, because the speed of a faulty store means nothing."""
        status = self.wait("all members to apply everything", self.settled)
        if not status["copies_agree"]:
            raise Failure("the members' copies differ")

    def settled(self):
        status = self.ready()
        return status if status is not None and status["copies_agree"] is not None else None


class Etcd:
    """An etcd cluster from the distribution's package, with default settings. The load goes to the leader over gRPC."""
    name = "etcd"
    scheme, tls_context = "http", None

    def __init__(self, options, directory, launcher, program="etcd", network=None):
        self.options = options
        self.directory = directory
        self.launcher = launcher
        self.program = program
        self.network = network
        self.clients, self.peers = zip(*endpoints_on(network, range(1, options.members + 1)).values())
        self.http_endpoints = list(self.clients)

    def more_flags(self, k):
        return []

    def start(self):
        if shutil.which(self.program) is None:
            raise Failure("--peer etcd needs etcd: apt-get install etcd-server")
        client = [f"{self.scheme}://{endpoint}" for endpoint in self.clients]
        peer = [f"{self.scheme}://{endpoint}" for endpoint in self.peers]
        cluster = ",".join(f"m{k}={url}" for k, url in enumerate(peer))
        self.pids = []
        for k in range(self.options.members):
            self.pids.append(self.launcher.launch(f"etcd-{k}", [
                *enter(self.network, k + 1), self.program, "--name", f"m{k}", "--data-dir", os.path.join(self.directory, f"etcd-{k}"),
                "--listen-client-urls", client[k], "--advertise-client-urls", client[k],
                "--listen-peer-urls", peer[k], "--initial-advertise-peer-urls", peer[k],
                "--initial-cluster", cluster, "--logger", "zap", "--log-level", "error", *self.more_flags(k)]).pid)
        self.wait_leader()

    def wait_leader(self):
        self.leader = self.http_endpoints.index(self.launcher.wait("etcd's leader", self.find_leader))

    def find_leader(self):
        found = None
        for endpoint in self.http_endpoints:
            try:
                request = urllib.request.Request(f"{self.scheme}://{endpoint}/v3/maintenance/status", data=b"{}")
                with urllib.request.urlopen(request, timeout=1, context=self.tls_context) as reply:
                    status = json.load(reply)
            except (OSError, ValueError):
                return None
            if status.get("leader") == status["header"]["member_id"]:
                found = endpoint
        return found

    def syncs(self):
        count = seconds = 0.0
        with urllib.request.urlopen(f"{self.scheme}://{self.http_endpoints[self.leader]}/metrics", timeout=5, context=self.tls_context) as reply:
            for line in reply.read().decode().splitlines():
                if line.startswith("etcd_disk_wal_fsync_duration_seconds_count "):
                    count = float(line.split()[1])
                elif line.startswith("etcd_disk_wal_fsync_duration_seconds_sum "):
                    seconds = float(line.split()[1])
        return count, seconds

    def begin_load(self):
        self.wait_leader()
        self.before = self.syncs()
        followers = ",".join(str(pid) for k, pid in enumerate(self.pids) if k != self.leader)
        arguments = ["--etcd", self.clients[self.leader], "--pids", f"leader={self.pids[self.leader]}"]
        return arguments + (["--pids", f"followers={followers}"] if followers else [])

    def end_load(self, row):
        count, seconds = self.syncs()
        count -= self.before[0]
        seconds -= self.before[1]
        row["syncs_per_second"] = count / row["total_seconds"]
        if count > 0:
            row["ops_per_sync"] = row["put"]["count"] / row["seconds"] * row["total_seconds"] / count
            row["sync_us"] = seconds * 1e6 / count

    def end(self):
        pass


class EtcdTls(Etcd):
    """The same with TLS for clients and between the members. etcd makes self-signed certificates for that."""
    name = "etcd-tls"
    scheme, tls_context = "https", ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls_context.check_hostname = False
    tls_context.verify_mode = ssl.CERT_NONE

    def more_flags(self, k):
        """With TLS, gRPC takes a slower path if it shares its port with HTTP. So HTTP gets its own port, if this etcd offers that."""
        flags = ["--auto-tls", "--peer-auto-tls"]
        usage = subprocess.run([self.program, "--help"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False).stdout
        if b"--listen-client-http-urls" in usage:
            self.http_endpoints[k] = endpoints_on(self.network, [k + 1])[k + 1][0]
            flags += ["--listen-client-http-urls", f"https://{self.http_endpoints[k]}"]
        return flags


class Redis:
    """A single, unreplicated redis-server from the distribution's package. By default it syncs its log before each reply."""
    name = "redis"

    def __init__(self, options, directory, launcher, appendfsync="always", network=None):
        self.options = options
        self.directory = directory
        self.launcher = launcher
        self.socket = os.path.join(directory, "redis.sock")
        self.appendfsync = appendfsync
        self.network = network
        self.target = endpoints_on(network, [1])[1][0] if network else self.socket

    def start(self):
        address, _, port = self.target.partition(":")
        listen = ["--bind", address, "--port", port, "--protected-mode", "no"] if self.network else ["--port", "0"]
        self.pid = self.launcher.launch(f"redis-{self.appendfsync}", [
            *enter(self.network, 1), link_program(self.directory), *listen, "--unixsocket", self.socket, "--dir", self.directory,
            "--appendonly", "yes", "--appendfsync", self.appendfsync, "--save", ""]).pid
        self.launcher.wait("Redis' start", self.responds)

    def responds(self):
        with socket.socket(socket.AF_UNIX) as connection:
            try:
                connection.connect(self.socket)
                connection.sendall(b"PING\r\n")
                return True if connection.recv(100) == b"+PONG\r\n" else None
            except OSError:
                return None

    def begin_load(self):
        return ["--redis", self.target, "--pids", f"leader={self.pid}"]

    def end_load(self, row):
        pass

    def end(self):
        pass


def redis_version():
    with tempfile.TemporaryDirectory() as directory:
        return re.search(r" v=(\S+)", subprocess.check_output([link_program(directory), "--version"], text=True))[1]


def run_bench(options, arguments, tls=False):
    command = [os.path.join(options.bin, "raft-bench-tls" if tls else "raft-bench"), "--json"] + arguments
    done = subprocess.run(command, stdout=subprocess.PIPE, check=False, preexec_fn=end_with_parent)
    if done.returncode != 0:
        raise Failure(f"{' '.join(command)} ended with {done.returncode}")
    return json.loads(done.stdout)


def sizes(options):
    return ["--key-size", str(options.key_size), "--value-size", str(options.value_size), "--keys", str(options.keys)]


def load_arguments(options, load, seed):
    name, connections, depth, get_percent = load
    return sizes(options) + LOAD_OPTIONS.get(name, []) + ["-c", str(connections), "-d", str(depth), "--get", str(get_percent), "--seed", str(seed),
                             "--distribution", options.distribution,
                             "--duration", str(options.duration), "--warmup", str(options.warmup)]


def fill_arguments(options):
    """Returns the raft-bench arguments that write every key once."""
    return sizes(options) + ["-c", "50", "-d", "16", "--distribution", "sequential", "--ops", str(options.keys)]


def server_cpu(row):
    """Returns the CPU microseconds per operation, summed over all server processes."""
    return sum(us for name, us in row["cpu_us_per_op"].items() if name != "load")


def measure_disk(options, directory):
    result = run_bench(options, ["--disk", directory, "--duration", str(min(2.0, options.duration))])
    return {"syncs_per_second": result["ops_per_second"], "p50_us": result["all"]["p50_us"],
            "p99_us": result["all"]["p99_us"]}


def describe_disk(disk):
    return f"the disk alone: {disk['syncs_per_second']:,.0f} syncs/s, p50 {disk['p50_us']:,.0f} us"


def choose_loads(options, parser, known=tuple(LOADS)):
    if options.loads is None:
        return list(known)
    names = [name.strip() for name in options.loads.split(",")]
    unknown = [name for name in names if name not in [load[0] for load in known]]
    if unknown:
        parser.error(f"no such load: {unknown[0]}")
    return [load for load in known if load[0] in names]
