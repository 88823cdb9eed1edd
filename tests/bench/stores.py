"""Starts and stops the servers that the benchmarks measure: raft-kv (of any revision), etcd and Redis."""
import contextlib
import ctypes
import json
import os
import shutil
import signal
import socket
import subprocess
import time
import urllib.request

# Each benchmark load is (name, connections, pipeline depth, percentage of gets).
LOADS = [
    ("put 1", 1, 1, 0),
    ("put 64", 64, 1, 0),
    ("put 1000", 1000, 1, 0),
    ("put 50x16", 50, 16, 0),
    ("get 64", 64, 1, 100),
    ("get 50x16", 50, 16, 100),
    ("mix 50x16", 50, 16, 50),
]
# Only bench.py runs these loads, because Redis and raft-kv before 0.3 do not support them.
MORE_LOADS = [("txn 50x16", 50, 16, 0), ("scan 64", 64, 1, 100)]
LOAD_OPTIONS = {"txn 50x16": ["--transactions"], "scan 64": ["--page", "100"]}
READY_SECONDS = 30
WRAPPED_READY_SECONDS = 300
STOP_SECONDS = 10


def end_with_parent():
    """Makes the kernel kill this child process when its parent exits."""
    pr_set_pdeathsig = 1
    ctypes.CDLL(None).prctl(pr_set_pdeathsig, signal.SIGKILL)


class Failure(Exception):
    pass


class Processes:
    """Tracks the started child processes, so that all of them can be stopped even after an error."""

    def __init__(self, directory):
        self.directory = directory
        self.running = {}  # process name -> Popen object

    def start(self, name, command):
        with open(os.path.join(self.directory, name + ".log"), "wb") as log:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                       preexec_fn=end_with_parent)
        self.running[name] = process
        return process.pid

    def check(self):
        for name, process in self.running.items():
            if process.poll() is not None:
                raise Failure(f"{name} ended with {process.returncode}:\n{self.tail(name)}")

    def tail(self, name):
        with open(os.path.join(self.directory, name + ".log"), errors="replace") as log:
            return "".join(log.readlines()[-15:])

    def stop(self):
        for process in reversed(self.running.values()):
            if process.poll() is None:
                process.terminate()
        deadline = time.monotonic() + STOP_SECONDS
        for process in self.running.values():
            try:
                process.wait(max(0.1, deadline - time.monotonic()))
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        self.running = {}

    def await_end(self, name):
        """Waits for a signalled process to exit, and frees its name for reuse."""
        self.running[name].wait(STOP_SECONDS)
        del self.running[name]


def free_ports(n):
    """Returns n unused TCP ports. All are bound at the same time, so that they are distinct."""
    with contextlib.ExitStack() as stack:
        ports = []
        for _ in range(n):
            held = stack.enter_context(socket.socket())
            held.bind(("127.0.0.1", 0))
            ports.append(held.getsockname()[1])
        return ports


def wait_for(what, processes, condition, seconds=READY_SECONDS, pause=0.05):
    """Polls `condition` until it returns something other than None, and returns that result."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        processes.check()
        result = condition()
        if result is not None:
            return result
        time.sleep(pause)
    raise Failure(f"{what} took more than {seconds} seconds")


class Loopback:
    """Runs all members on this host's loopback interface. The alternative, network.Hosts, simulates a separate host for each member."""

    def address(self, k):
        return "127.0.0.1"

    def enter(self, k):
        """Returns the command prefix that runs a program on the host of member k."""
        return []


class RaftKv:
    """A raft-kv cluster and a bridge, with the default timeouts.

    `programs` is a folder with the binaries of another revision. `settings` holds extra lines for the [raft] section. `wrapper` is a
    command prefix such as valgrind. `keys` overrides the option --no-keys."""
    name = "raft-kv"

    def __init__(self, options, directory, processes, programs=None, settings="", wrapper=(), keys=None, hosts=Loopback()):
        self.options = options
        self.hosts = hosts
        self.programs = programs or options.bin
        self.wrapper = list(wrapper)
        self.processes = processes
        self.config = os.path.join(directory, "raft.conf")
        self.socket = os.path.join(directory, "kv.sock")
        ports = free_ports(2 * options.members)
        text = "[cluster]\nname = bench\n"
        for k in range(options.members):
            data = os.path.join(directory, str(k + 1))
            os.mkdir(data)
            text += (f"[member {k + 1}]\npeer = tcp://{hosts.address(k + 1)}:{ports[2 * k]}\n"
                     f"client = tcp://{hosts.address(k + 1)}:{ports[2 * k + 1]}\ndata = {data}\n")
        text += f"[bridge]\nsocket = {self.socket}\n[raft]\nlog_level = warning\n{settings}"
        self.write_config(text)
        if options.access_keys if keys is None else keys:
            self.create_keys()

    def create_keys(self):
        done = subprocess.run([self.program("raftctl"), "--config", self.config, "init", "--keys"], capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Failure(f"{self.program('raftctl')} cannot create credentials; revisions before 0.3 need --no-keys\n{done.stderr.strip()}")

    def write_config(self, text):
        with open(self.config, "w", encoding="utf-8") as file:
            file.write(text)

    def program(self, name):
        return os.path.join(self.programs, name)

    def start(self):
        self.pids = {}
        for k in range(1, self.options.members + 1):
            self.start_raftd(k)
        command = [*self.wrapper, self.program("raft-bridge"), "--config", self.config]
        self.bridge = self.processes.start("bridge", command)
        wait_for("an election", self.processes, self.ready, WRAPPED_READY_SECONDS if self.wrapper else READY_SECONDS)

    def start_raftd(self, k):
        # For each remote host, `raftctl init` writes a separate folder with that host's configuration and keys.
        own = os.path.join(os.path.dirname(self.config), "hosts", self.hosts.address(k), "raft.conf")
        config = own if os.path.exists(own) else self.config
        command = [*self.hosts.enter(k), *self.wrapper, self.program("raftd"), "--config", config, "--id", str(k)]
        self.pids[k] = self.processes.start(f"raftd-{k}", command)

    def status(self):
        done = subprocess.run([self.program("raftctl"), "--config", self.config, "--timeout", "5000", "status", "--json"],
                              stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, check=False)
        try:
            return json.loads(done.stdout)
        except ValueError:
            return None

    def ready(self):
        status = self.status()
        if status is None or status["leader"] is None or not os.path.exists(self.socket):
            return None
        return status if all(member["reachable"] for member in status["members"]) else None

    def begin_load(self):
        """Returns the raft-bench arguments for this cluster: the bridge's socket, and the pids whose CPU time is measured."""
        self.before = wait_for("a leader", self.processes, self.ready)
        leader = self.before["leader"]
        followers = ",".join(str(pid) for k, pid in self.pids.items() if k != leader)
        arguments = ["--socket", self.socket, "--pids", f"leader={self.pids[leader]}",
                     "--pids", f"bridge={self.bridge}"]
        return arguments + (["--pids", f"followers={followers}"] if followers else [])

    def end_load(self, row):
        after = wait_for("a leader", self.processes, self.ready)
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
        status = wait_for("until all members had applied everything", self.processes, self.settled)
        if not status["copies_agree"]:
            raise Failure("the members' copies differ")

    def settled(self):
        status = self.ready()
        return status if status is not None and status["copies_agree"] is not None else None


class Etcd:
    """An etcd cluster from the distribution's package, with default settings. The load goes to the leader over gRPC."""
    name = "etcd"

    def __init__(self, options, directory, processes, program="etcd", hosts=Loopback()):
        self.options = options
        self.directory = directory
        self.processes = processes
        self.program = program
        self.hosts = hosts
        endpoints = [f"{hosts.address(k // 2 + 1)}:{port}" for k, port in enumerate(free_ports(2 * options.members))]
        self.clients, self.peers = endpoints[0::2], endpoints[1::2]

    def start(self):
        if shutil.which(self.program) is None:
            raise Failure("--peer etcd needs etcd: apt-get install etcd-server")
        client = [f"http://{endpoint}" for endpoint in self.clients]
        peer = [f"http://{endpoint}" for endpoint in self.peers]
        cluster = ",".join(f"m{k}={url}" for k, url in enumerate(peer))
        self.pids = []
        for k in range(self.options.members):
            self.pids.append(self.processes.start(f"etcd-{k}", [
                *self.hosts.enter(k + 1), self.program, "--name", f"m{k}", "--data-dir", os.path.join(self.directory, f"etcd-{k}"),
                "--listen-client-urls", client[k], "--advertise-client-urls", client[k],
                "--listen-peer-urls", peer[k], "--initial-advertise-peer-urls", peer[k],
                "--initial-cluster", cluster, "--logger", "zap", "--log-level", "error"]))
        self.leader = wait_for("etcd's election", self.processes, self.find_leader)

    def find_leader(self):
        found = None
        for k, endpoint in enumerate(self.clients):
            try:
                request = urllib.request.Request(f"http://{endpoint}/v3/maintenance/status", data=b"{}")
                with urllib.request.urlopen(request, timeout=1) as reply:
                    status = json.load(reply)
            except (OSError, ValueError):
                return None
            if status.get("leader") == status["header"]["member_id"]:
                found = k
        return found

    def syncs(self):
        count = seconds = 0.0
        with urllib.request.urlopen(f"http://{self.clients[self.leader]}/metrics", timeout=5) as reply:
            for line in reply.read().decode().splitlines():
                if line.startswith("etcd_disk_wal_fsync_duration_seconds_count "):
                    count = float(line.split()[1])
                elif line.startswith("etcd_disk_wal_fsync_duration_seconds_sum "):
                    seconds = float(line.split()[1])
        return count, seconds

    def begin_load(self):
        self.leader = wait_for("etcd's leader", self.processes, self.find_leader)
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


class Redis:
    """A single, unreplicated redis-server from the distribution's package. By default it syncs its log before each reply."""
    name = "redis"

    def __init__(self, options, directory, processes, appendfsync="always"):
        self.options = options
        self.directory = directory
        self.processes = processes
        self.socket = os.path.join(directory, "redis.sock")
        self.appendfsync = appendfsync

    def start(self):
        if shutil.which("redis-server") is None:
            raise Failure("--peer redis needs redis-server: apt-get install redis-server")
        self.pid = self.processes.start(f"redis-{self.appendfsync}", [
            "redis-server", "--port", "0", "--unixsocket", self.socket, "--dir", self.directory,
            "--appendonly", "yes", "--appendfsync", self.appendfsync, "--save", ""])
        wait_for("Redis' start", self.processes, self.responds)

    def responds(self):
        with socket.socket(socket.AF_UNIX) as connection:
            try:
                connection.connect(self.socket)
                connection.sendall(b"PING\r\n")
                return True if connection.recv(100) == b"+PONG\r\n" else None
            except OSError:
                return None

    def begin_load(self):
        return ["--redis", self.socket, "--pids", f"leader={self.pid}"]

    def end_load(self, row):
        pass

    def end(self):
        pass


def run_bench(options, arguments):
    command = [os.path.join(options.bin, "raft-bench"), "--json"] + arguments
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
