"""A cluster of real processes in a temporary directory, and what a test needs to hurt it and to look at it.

Every cluster has its own ports, sockets and data, waits for conditions with deadlines, and ends its processes by their
ids. A member that dies without having been killed, or that does not stop cleanly at the end, fails the test.
"""

import collections
import contextlib
import ctypes
import json
import os
import random
import re
import resource
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import unittest

import access_keys
import curve
import zmtp
from deadline import DEADLINE_S
from environment import Env
from kvclient import Connection

# A busy machine must not make a request time out. This timeout ends before the deadline of a test, so that a failure shows the product's error.
GENEROUS_TIMEOUT_MS = 60000
BRIDGE_TIMEOUTS = ("request_timeout_ms", "redis_timeout_ms")
REDIS_PASSWORD = "secret"  # A cluster that is created with redis_listen gets this password for that port.
# The harness adds no --timeout to a raftctl command with one of these words. These commands give the option another meaning.
OWN_TIMEOUT = {"--timeout", "connect", "lock", "restart"}
# These raftctl commands need replies only from the leader, so a minority of stopped or paused members does not make them wait.
LEADER_COMMANDS = {"get", "inspect", "scan", "range", "count", "watch", "put", "expire", "ttl", "delete", "txn", "locks", "lease", "export", "import"}
REST_MIN_S, REST_MAX_S = 0.01, 0.1
# Below the range from which the kernel takes the ports of outgoing connections, or a member that is down for a moment
# could find its port taken by a neighbour, even by a connection that reached itself.
PORT_MIN, PORT_MAX = 12000, 30000
RECENT_PORTS = collections.deque(maxlen=64)  # The programs that got these ports may not have bound them yet.


class Skip(unittest.SkipTest):
    """The machine lacks what the test needs."""


def share_ports(k, n):
    """Tests that run side by side take their ports from different parts of the range: this process from part k of n."""
    global PORT_MIN, PORT_MAX
    size = (PORT_MAX - PORT_MIN) // n
    PORT_MIN, PORT_MAX = PORT_MIN + k * size, PORT_MIN + (k + 1) * size - 1


def wait_for(condition, what, *, timeout=DEADLINE_S, interval=None):
    """Returns the first true value of condition(); a failure names what was waited for.

    Without an interval, it rests about as long as the condition took, so that one which starts a process does not occupy a whole core."""
    deadline = time.monotonic() + timeout
    while True:
        began = time.monotonic()
        value = condition()
        if value:
            return value
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {timeout} s for {what}")
        time.sleep(min(max(time.monotonic() - began, REST_MIN_S), REST_MAX_S) if interval is None else interval)


def free_ports(count):
    """Ports of the loopback that nobody listens at."""
    ports = set()
    while len(ports) < count:
        port = random.randint(PORT_MIN, PORT_MAX)
        if port in RECENT_PORTS:
            continue
        with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
            try:
                probe.bind(("127.0.0.1", port))
                ports.add(port)
            except OSError:
                continue
    RECENT_PORTS.extend(ports)
    return sorted(ports)


def process_field(pid, name):
    """A field of /proc/PID/status; those in kB come in bytes."""
    with open(f"/proc/{pid}/status", encoding="ascii", errors="replace") as file:
        for line in file:
            if line.startswith(name + ":"):
                words = line.split()
                return int(words[1]) * 1024 if words[-1] == "kB" else words[1]
    raise KeyError(name)


def cpu_seconds(pid):
    """Processor time that all threads of a process have used, to the nanosecond."""
    total = 0
    for task in os.listdir(f"/proc/{pid}/task"):
        # A thread may end meanwhile.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(f"/proc/{pid}/task/{task}/schedstat", encoding="ascii") as file:
            total += int(file.read().split()[0])
    return total / 1e9


def built(folder, name):
    """Returns the absolute path of a test tool, which `make programs` does not build."""
    path = os.path.abspath(os.path.join(folder, name))
    if not os.path.exists(path):
        raise Skip(f"{path} is not built")
    return path


def end_with_parent():
    """Makes the kernel kill this child process when the thread that started it exits."""
    pr_set_pdeathsig = 1
    ctypes.CDLL(None).prctl(pr_set_pdeathsig, signal.SIGKILL)


class Process:
    """One program of the cluster: started, killed, paused, resumed, stopped by its id; its stderr goes to a file."""

    popen_options = {"start_new_session": True}

    def __init__(self, name, command, log_path, ready):
        self.name = name
        self.command = command
        self.log_path = log_path
        self.ready = ready  # called with the process: true once it can be used
        self.process = None
        self.paused = False
        self.may_exit = False  # If this is set, an exit of its own is no failure.
        self.pass_fds = ()  # descriptors that it inherits

    @property
    def pid(self):
        return self.process.pid

    def running(self):
        return self.process is not None and self.process.poll() is None

    def replies(self):
        return self.running() and not self.paused

    def start(self, wait=True):
        assert not self.running(), f"{self.name} runs already"
        with open(self.log_path, "ab") as log:
            self.log_start = log.tell()
            self.process = subprocess.Popen(
                self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, pass_fds=self.pass_fds, **self.popen_options
            )
        if wait:
            self.wait_ready()

    def wait_ready(self):
        def ready():
            code = self.process.poll()
            if code is not None:
                raise AssertionError(f"{self.name} ended with {code} instead of starting")
            return self.ready(self)

        wait_for(ready, f"{self.name} to be ready")

    def log_since_start(self):
        with open(self.log_path, "rb") as log:
            log.seek(self.log_start)
            return log.read().decode(errors="replace")

    def signal(self, number):
        assert self.running(), f"{self.name} ended by itself with {self.process and self.process.returncode}"
        os.kill(self.process.pid, number)

    def kill(self, wait=True):
        self.signal(signal.SIGKILL)
        self.paused = False
        if wait:
            self.reap()

    def reap(self):
        self.process.wait(DEADLINE_S)
        self.process = None

    def pause(self):
        self.signal(signal.SIGSTOP)
        self.paused = True
        wait_for(lambda: process_field(self.pid, "State") == "T", f"{self.name} to be stopped by SIGSTOP")

    def resume(self):
        self.signal(signal.SIGCONT)
        self.paused = False

    def terminate(self):
        self.signal(signal.SIGTERM)

    def terminate_at_once(self):
        self.terminate()

    def stop(self):
        """The clean stop: SIGTERM, and exit status 0. Returns the seconds that it took."""
        began = time.monotonic()
        self.terminate()
        code = self.process.wait(DEADLINE_S)
        assert code == 0, f"{self.name} ended with {code} on SIGTERM"
        self.process = None
        return time.monotonic() - began

    def wait_exit(self, code):
        """Until it has ended by itself, with this exit status."""
        actual = self.process.wait(DEADLINE_S)
        assert actual == code, f"{self.name} ended with {actual} instead of {code}"
        self.process = None

    def rss(self):
        return process_field(self.pid, "VmRSS")


class Member(Process):
    """A raftd. It rejects the faults that its launcher's test has not declared."""

    def __init__(self, launcher, name, command):
        super().__init__(name, list(map(str, command)), launcher.log_path(name), member_ready)
        self.launcher = launcher

    def signal(self, number):
        if number == signal.SIGKILL:
            has_peers = any(member.running() for member in self.launcher.current_members() if member is not self)
            self.launcher.env.check_kill(self.name, self.log_since_start(), has_peers)
        elif number == signal.SIGSTOP:
            self.launcher.env.check_fault(f"pause {self.name}")
        super().signal(number)

    def terminate(self):
        """The leader of a steady cluster would wait long for a successor that no quorum can elect."""
        if self.launcher.env.elections or self.launcher.has_quorum():
            super().terminate()
        else:
            self.terminate_at_once()

    def terminate_at_once(self):
        """A second signal ends a leader's wait for a successor. The member is stopped meanwhile, so that it cannot begin to exit between them."""
        for number in (signal.SIGSTOP, signal.SIGTERM, signal.SIGINT, signal.SIGCONT):
            super().signal(number)


def member_ready(process):
    return " is ready" in process.log_since_start()


def bridge_serves(path):
    """A bridge listens before it handles signals. Once it has closed an empty connection, its event loop runs."""
    with socket.socket(socket.AF_UNIX) as probe:
        probe.settimeout(DEADLINE_S)
        try:
            probe.connect(path)
            probe.shutdown(socket.SHUT_WR)
            probe.recv(1)
            return True
        except (FileNotFoundError, ConnectionError):
            return False


class Launcher:
    """Starts, supervises and ends the programs of a test, a soak or a benchmark, and keeps their logs in one directory.

    A `wrapper` is a command prefix, for example one that enters a host. Without an `env`, every fault is allowed."""

    def __init__(self, programs, directory, env=None):
        self.bin, self.dir = programs, directory
        self.env = env or Env(programs, elections=True)
        self.processes = []

    def program(self, name):
        return os.path.join(self.bin, name)

    def log_path(self, name):
        return f"{self.dir}/{name.replace(' ', '-')}.log"

    def make_process(self, name, command, ready):
        return Process(name, list(map(str, command)), self.log_path(name), ready)

    def member_process(self, name, config, k, wrapper=()):
        return Member(self, name, [*wrapper, self.program("raftd"), "--config", config, "--id", k])

    def current_members(self):
        """Returns the members that have been started at least once."""
        return [process for process in self.processes if isinstance(process, Member) and os.path.exists(process.log_path)]

    def has_quorum(self):
        members = self.current_members()
        return 2 * sum(member.replies() for member in members) > len(members)

    def bridge_process(self, name, config, path, wrapper=()):
        command = [*wrapper, self.program("raft-bridge"), "--config", config, "--socket", path]
        return self.make_process(name, command, lambda _process: bridge_serves(path))

    def supervise(self, process):
        self.processes.append(process)
        return process

    def launch(self, name, command, ready=lambda _process: True):
        """Starts and supervises any other program."""
        process = self.supervise(self.make_process(name, command, ready))
        process.start()
        return process

    def check_running(self):
        for process in self.processes:
            if process.process is not None and not process.may_exit:
                code = process.process.poll()
                assert code is None, f"{process.name} ended by itself with {code}"

    def wait(self, what, condition, timeout=DEADLINE_S, interval=0.05):
        """Like wait_for, but fails as soon as a process has ended by itself."""
        return wait_for(lambda: self.check_running() or condition(), what, timeout=timeout, interval=interval)

    def finish(self):
        """Everything that should run still runs, and stops cleanly."""
        self.check_running()
        running = [process for process in self.processes if process.running()]
        for process in running:
            if process.paused:
                process.resume()
        for process in reversed(running):
            process.terminate_at_once()
        for process in running:
            code = process.process.wait(DEADLINE_S)
            assert code == 0, f"{process.name} ended with {code} on SIGTERM"

    def kill_all(self):
        for process in self.processes:
            if process.running():
                process.process.kill()
                process.process.wait()

    def log_tails(self, lines=25):
        parts = []
        for process in self.processes:
            code = process.process.returncode if process.process is not None else "not running"
            parts.append(f"--- {process.name} ({code})")
            try:
                with open(process.log_path, encoding="utf-8", errors="replace") as log:
                    parts += [line.rstrip("\n")[:300] for line in log.readlines()[-lines:]]
            except FileNotFoundError:
                parts.append("(never started)")
        return "\n".join(parts)


class Cluster(Launcher):
    """Members 1 … n and a bridge. Use as a context manager.

    By default it has the shipped configuration: access keys, TCP, and default settings, except for generous timeouts.
    If `patient` is false, the bridges and raftctl have the product's timeouts. If `bridge` sets one of its two timeouts, the other one
    has the product's default. The cluster is steady unless `env` asks for elections: a busy machine cannot change its leader."""

    def __init__(self, env, n_members=5, raft=None, bridge=None, name="e2e", endpoints="tcp", sanitized=False, sockets=None, keys=True,
                 directory=None, patient=True):
        super().__init__(env.san_bin if sanitized else env.bin, directory or tempfile.mkdtemp(prefix="raft-e2e-"), env)
        self.name = name
        self.patient = patient
        self.ids = list(range(1, n_members + 1))
        self.config = os.path.join(self.dir, "raft.conf")
        self.socket = os.path.join(self.dir, "kv.sock")
        self.settings = {"raft": dict(raft or {}), "bridge": dict(bridge or {})}
        if patient and self.settings["bridge"].keys().isdisjoint(BRIDGE_TIMEOUTS):
            self.settings["bridge"] |= dict.fromkeys(BRIDGE_TIMEOUTS, GENEROUS_TIMEOUT_MS)
        self.sockets = {name: dict(settings) for name, settings in (sockets or {}).items()}
        self.kind = endpoints
        self.has_open_ports = keys is False  # With keys=None, the caller provides the credentials.
        self.endpoints = self.make_endpoints(self.ids)
        self.write_config()
        if keys:
            access_keys.write_keys(self.dir)
        if "redis_listen" in self.settings["bridge"]:
            self.write_redis_password()
        self.members = {k: self.make_member(k) for k in self.ids}
        self.bridge = self.make_bridge("bridge", self.config, self.socket)
        self.processes = [*self.members.values(), self.bridge]

    def make_endpoints(self, ids):
        if self.kind == "ipc":
            return {k: [f"ipc://{self.dir}/{k}.{use}" for use in ("peer", "client")] for k in ids}
        ports = free_ports(2 * len(ids))
        return {k: [f"tcp://127.0.0.1:{ports.pop()}" for _ in range(2)] for k in ids}

    def write_config(self, path=None, ids=None):
        """Writes the configuration; with ids, one that names only these members."""
        lines = ["[cluster]", f"name = {self.name}"]
        is_on_network = any(not end.startswith(("ipc://", "tcp://127.")) for ends in self.endpoints.values() for end in ends)
        if is_on_network and self.has_open_ports:
            lines += ["keyed_ports = none"]
        for k in ids or self.ids:
            peer, client = self.endpoints[k]
            lines += [f"[member {k}]", f"peer = {peer}", f"client = {client}"]
        lines += ["[raft]", f"data_root = {self.dir}/data"]
        lines += [self.setting(key, value) for key, value in (self.env.timing() | self.settings["raft"]).items()]
        lines += ["[bridge]", f"socket = {self.socket}"]
        lines += [self.setting(key, value) for key, value in self.settings["bridge"].items()]
        for name, settings in self.sockets.items():
            lines += [f"[socket {name}]", *(self.setting(key, value) for key, value in settings.items())]
        with open(path or self.config, "w", encoding="ascii") as file:
            file.write("\n".join(lines) + "\n")

    def write_redis_password(self, text=f"{REDIS_PASSWORD}\n", mode=0o600):
        os.makedirs(f"{self.dir}/private", 0o700, exist_ok=True)
        with open(f"{self.dir}/private/redis.password", "w", encoding="utf-8") as file:
            os.fchmod(file.fileno(), mode)
            file.write(text)

    def setting(self, key, value):
        """A line of the configuration; {dir} in a value is the cluster's directory."""
        return f"{key} = {value}".replace("{dir}", self.dir)

    def data(self, k):
        """The member's data directory."""
        return f"{self.dir}/data/{k}"

    def make_member(self, k):
        os.makedirs(self.data(k))
        return self.member_process(f"member {k}", self.config, k)

    def current_members(self):
        return [self.members[k] for k in self.ids]

    def make_bridge(self, name, config, path):
        return self.bridge_process(name, config, path)

    def add_bridge(self, name, ids=None, **more):
        """Another bridge with a socket of its own; with ids, one that knows only these members."""
        config = f"{self.dir}/{name}.conf"
        self.write_config(config, ids)
        bridge = self.make_bridge(name, config, f"{self.dir}/{name}.sock", **more)
        self.processes.append(bridge)
        bridge.start()
        return bridge, f"{self.dir}/{name}.sock"

    def new_member(self, k):
        """One more member: endpoints, directory, a section in the configuration file. It is neither started nor added."""
        assert k not in self.members
        self.ids = sorted([*self.ids, k])
        self.endpoints |= self.make_endpoints([k])
        self.write_config()
        self.members[k] = self.make_member(k)
        self.processes.append(self.members[k])
        return self.members[k]

    def forget_member(self, k):
        """It does not belong to the cluster any more: nothing waits for it."""
        self.ids.remove(k)

    def delete_data_while_running(self, k):
        """Deletes the data directory of a running member. This can take several passes, because the member keeps creating files in it."""

        def deleted():
            shutil.rmtree(self.data(k), ignore_errors=True)
            return not os.path.exists(self.data(k))

        wait_for(deleted, f"the data directory of member {k} to be deleted", interval=0)

    def wipe(self, k):
        """The member's disk is lost. It must not run."""
        assert not self.members[k].running()
        shutil.rmtree(self.data(k))
        os.makedirs(self.data(k))

    # Life

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.abandon()
            raise
        return self

    def __exit__(self, kind, _error, _trace):
        if kind is None:
            try:
                self.finish()
            except BaseException:
                self.abandon()
                raise
            self.remove()
        else:
            self.abandon()

    def start(self):
        for member in self.members.values():
            member.start(wait=False)
        for member in self.members.values():
            member.wait_ready()
        self.bridge.start()
        self.wait_leader()
        # A new cluster tolerates no failure until it has promoted its members to voters, so the test waits for that.
        self.wait_voters(self.ids)

    def abandon(self):
        """Ends whatever is left, and keeps the tails of the logs for the report."""
        self.kill_all()
        self.env.logs.append(self.log_tails())
        self.remove()

    def remove(self):
        self.env.dispose(self.dir)

    # Looking

    def raftctl_command(self, *arguments, config=None, patient=True):
        """Returns a command line. It has the product's timeouts if `patient` is false, or if `config` may name other members."""
        arguments = self.with_timeout(arguments) if patient and config is None else arguments
        return [self.program("raftctl"), "--config", config or self.config, *map(str, arguments)]

    def replies_to(self, arguments):
        """Returns whether all processes run that this raftctl command would wait for."""
        words = [str(word) for word in arguments]
        if any(process.paused for process in self.processes if not isinstance(process, Member)):
            return False
        if "--id" in words[:-1]:
            named = next((member for k, member in self.members.items() if str(k) == words[words.index("--id") + 1]), None)
            if named is not None and named.replies():
                return True
        if words and words[0] in LEADER_COMMANDS and "--id" not in words:
            return self.has_quorum()
        return all(member.replies() for member in self.members.values())

    def with_timeout(self, arguments):
        """Adds a generous --timeout to the arguments of raftctl, unless raftctl would spend it waiting for a stopped or paused process."""
        if self.patient and OWN_TIMEOUT.isdisjoint(arguments) and self.replies_to(arguments):
            return ("--timeout", GENEROUS_TIMEOUT_MS, *arguments)
        return arguments

    def raftctl(self, *arguments, config=None, timeout=DEADLINE_S, patient=True):
        command = self.raftctl_command(*arguments, config=config, patient=patient)
        return subprocess.run(command, capture_output=True, timeout=timeout, check=False)

    def status(self, patient=True):
        """Returns the decoded JSON of `raftctl status`, once every running member that is not paused has replied.

        A test in which such a member is cut off passes patient=False, and gets the first status. The alarm slow_cpu is left out,
        because any stall of the machine raises it."""

        def ask():
            result = self.raftctl("status", "--json", patient=patient)
            try:
                status = json.loads(result.stdout)
            except ValueError as error:
                raise AssertionError(f"raftctl status --json: {result}") from error
            for member in status["members"]:
                if "slow_cpu" in member.get("alarms", ()):
                    member["alarms"].remove("slow_cpu")
            silent = (self.members.get(member["id"]) for member in status["members"] if not member["reachable"])
            return None if patient and any(member and member.replies() for member in silent) else status

        return wait_for(ask, "all running members to report their status")

    def wait_feature_level(self, level):
        """Waits until the cluster has at least this feature level. The status has no level while there is no leader."""
        wait_for(lambda: (self.status()["feature_level"] or 0) >= level, f"feature level {level}", interval=0.1)

    def member_status(self):
        return {member["id"]: member for member in self.status()["members"]}

    def membership(self, timeout_ms=1000):
        """What raftctl member list says: the decoded JSON, or None while nobody leads."""
        result = self.raftctl("--timeout", timeout_ms, "member", "list", "--json")
        assert result.returncode != 2, f"raftctl member list --json: {result}"
        return json.loads(result.stdout) if result.returncode == 0 else None

    def voters(self):
        """{id: incarnation} of the members that vote, when that is committed, otherwise None."""
        membership = self.membership()
        if membership is None or not membership["committed"]:
            return None
        return {m["id"]: m["incarnation"] for m in membership["members"] if m["role"] == "voter"}

    def wait_voters(self, ids):
        """Until exactly these members vote. Returns {id: incarnation}."""

        def reached():
            voters = self.voters()
            return voters if voters is not None and sorted(voters) == sorted(ids) else None

        return wait_for(reached, f"{sorted(ids)} to be the voters", interval=0.05)

    def leader(self, patient=True):
        """The id of a running member that leads in the highest term known, or None. A test that needs an id uses wait_leader."""
        leaders = [
            member
            for member in self.status(patient)["members"]
            if member.get("reachable") and member.get("role") == "leader" and self.members[member["id"]].running()
        ]
        return max(leaders, key=lambda member: member["term"])["id"] if leaders else None

    def wait_leader(self, other_than=None):
        """Returns the id of the leader. This also works while some members are cut off."""

        def found():
            leader = self.leader(patient=False)
            return leader if leader != other_than else None

        return wait_for(found, f"a leader{f' other than {other_than}' if other_than else ''}")

    def wait_followed_leader(self):
        """Returns the id of the leader, once every member that runs and is not paused follows it in its term."""

        def followed():
            members = [member for member in self.status()["members"] if member["reachable"]]
            leaders = [member["id"] for member in members if member["role"] == "leader"]
            return leaders[0] if leaders and len({(member["follows"], member["term"]) for member in members}) == 1 else None

        return wait_for(followed, "a leader that all running members follow")

    def isolate_leader(self, n_paused=None):
        """Pauses all followers, or this many. Returns the leader and the paused members, once it is confirmed that the leader has survived.

        If the leadership has moved before the pause, they are resumed, and the attempt is repeated."""

        def isolated():
            leader = self.wait_followed_leader()
            paused = self.followers(leader)[:n_paused]
            for k in paused:
                self.members[k].pause()
            if self.role(leader) == "leader":
                return leader, paused
            for k in paused:
                self.members[k].resume()
            return None

        return wait_for(isolated, "the leader to be the member that survives")

    def role(self, k):
        """Returns the role that member k reports, or None if it does not reply. No other member is waited for."""
        result = self.raftctl("--timeout", 500, "--id", k, "status", "--json")
        return next((member.get("role") for member in json.loads(result.stdout or "{}").get("members", ()) if member["id"] == k), None)

    def make_leader(self, k):
        """Transfers the leadership to member k, unless it has it already."""

        def leads():
            if self.wait_leader() == k:
                return True
            self.raftctl("transfer", k)
            return False

        wait_for(leads, f"member {k} to lead")

    def wait_bridge_moved(self):
        """Waits until the bridge serves again. It leaves its cluster for a new one only after ten seconds without a leader."""

        def serves():
            with self.connect() as client:
                return client.ask("get", b"any")[0] != b"ERR"

        wait_for(serves, "the bridge to move to the new cluster")

    def restart_bridge(self):
        """Spares a test the wait of wait_bridge_moved: a new bridge without a state directory uses the first cluster that it finds."""
        self.bridge.stop()
        self.bridge.start()

    def followers(self, leader):
        return [k for k in self.ids if k != leader and self.members[k].running()]

    def wait_caught_up(self, k):
        """Waits until member k has applied all that any member has applied by now. Unlike wait_agreement, this also works while clients write."""
        goal = max(member.get("applied", 0) for member in self.status()["members"])
        wait_for(lambda: self.member_status()[k]["applied"] >= goal, f"member {k} to catch up")

    def wait_agreement(self):
        """Until all members are reachable and have applied the same index, with the same hash. Returns the members."""

        def agreed():
            members = [member for member in self.status()["members"] if member.get("reachable")]
            if len(members) < len(self.ids) or len({member["applied"] for member in members}) > 1:
                return None
            hashes = {member["id"]: member["state_hash"] for member in members}
            assert len(set(hashes.values())) == 1, f"the members differ at the same index: {hashes}"
            return members

        return wait_for(agreed, "all members to have applied the same", interval=0.05)

    def dump(self, k):
        result = self.raftctl("dump", "--id", k, timeout=120)
        assert result.returncode == 0, f"raftctl dump --id {k}: {result.returncode} {result.stderr!r}"
        return result.stdout

    def connect(self, timeout=DEADLINE_S):
        return Connection(self.socket, timeout)

    def dial(self, k, as_member=None):
        """Opens a ZeroMQ connection to member k, for frames that a test builds itself.
        It goes to the client port with the operator's key, or to the peer port with the key of the member `as_member`."""
        endpoint = self.endpoints[k][0 if as_member else 1]
        if endpoint.startswith("ipc://") or not os.path.exists(f"{self.dir}/authorized_keys"):
            return zmtp.Connection(endpoint)
        return curve.Connection(endpoint, access_keys.curve_client(self.dir, f"member-{as_member}" if as_member else "operator"))

    @staticmethod
    def connect_to(path):
        return Connection(path)


def raise_file_limit():
    """As many descriptors as the machine allows, inherited by what is started; returns how many that are."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return hard


def words_ok(words):
    """The revision of an OK reply; a failure shows the reply."""
    assert len(words) == 2 and words[0] == b"OK" and re.fullmatch(rb"[0-9]+", words[1]), f"not OK: {words!r:.500}"
    return int(words[1])


def words_value(words):
    """(revision, value) of a VALUE reply."""
    assert len(words) == 3 and words[0] == b"VALUE", f"not VALUE: {words!r:.500}"
    return int(words[1]), words[2]


def words_error(words, code):
    """The text of an ERR reply with this code."""
    assert len(words) >= 2 and words[0] == b"ERR" and words[1] == code.encode(), f"not ERR {code}: {words!r:.500}"
    return b" ".join(words[2:]).decode(errors="replace")
