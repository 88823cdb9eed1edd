"""Hosts on which the package was just installed, for `raftctl init --start`, `invite` and `join`. Needs root.

Host N has the address 10.0.0.N, and its own /etc, /var/lib and /run. A shell script takes the place of systemctl, and a FakeBus
reports what that script has done."""

import contextlib
import fcntl
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile

import manual
from cluster import GENEROUS_TIMEOUT_MS, OWN_TIMEOUT, wait_for
from namespaces.hosts import MANUAL_SUBNET, DelayedNetwork, HostWithFiles, Network, need_programs
from kvclient import Connection
from operating.fake_systemd_bus import ENVIRONMENT, FakeBus


# A program holds the lock on its file /run/NAME.pid while it runs. /run/timing has the test's election timeouts, or is empty.
SYSTEMCTL = r"""#!/bin/sh
echo "$*" >>/run/systemctl.log
start() {
	name=$1
	shift
	setsid flock -n -F "/run/$name.pid" sh -c 'echo $$ >"/run/$0.pid"; exec "$@"' "$name" "$@" >>"/run/$name.log" 2>&1 </dev/null &
	until [ -s "/run/$name.pid" ]; do sleep 0.01; done
}
stop() {
	flock -n "/run/$1.pid" true && exit
	pid=$(cat "/run/$1.pid")
	kill "$pid"
	# A steady leader without a quorum would wait long for a successor. A second signal ends that wait.
	case $1 in raft@*) [ -s /run/timing ] && ! flock -w 4 "/run/$1.pid" true && kill "$pid" ;; esac
	flock "/run/$1.pid" truncate -s 0 "/run/$1.pid"
}
enabled=/etc/systemd/system/raft.target.wants
mkdir -p $enabled /var/lib/raft-bridge
[ "$1" = --quiet ] && shift
case $1 in
try-restart)
	stop bridge
	[ -e /run/last-members ] && cp /run/last-members /var/lib/raft-bridge/members && rm /run/last-members ;;
restart)
	set -- restart "${2%.service}"
	(stop "${2#raft-}") ;;
stop) for file in /run/$2.pid; do (stop "$(basename "$file" .pid)"); done; exit 0 ;;
disable)
	[ "$2" = --now ] && shift && (stop "$2")
	exec rm "$enabled/$2.service" ;;
add-wants) exit ;;
esac
for unit; do
	case $unit in
	raft@*)
		[ "$1" = enable ] && touch "$enabled/$unit.service"
		grep -q '^election_timeout' /etc/raft/raft.conf || sed -i '/^\[raft\]/r /run/timing' /etc/raft/raft.conf
		start "$unit" raftd --config /etc/raft/raft.conf --id "${unit#raft@}" ;;
	raft-agent) start "$unit" raft-agent --node "$(cat /etc/hostname)" --state /var/lib/raft-agent --runtime /run/raft-agent ;;
	raft-bridge | raft-bridge.service) start bridge env STATE_DIRECTORY=/var/lib/raft-bridge raft-bridge --config /etc/raft/raft.conf ;;
	esac
done
"""


def kill_holder(path):
    """Kills the process that the file names, if it holds the lock. Returns True once the lock is free."""
    with open(path, "r+", encoding="ascii") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            with contextlib.suppress(ValueError, ProcessLookupError):
                os.kill(int(file.read()), signal.SIGKILL)
            return False
        file.truncate()
        return True


class Host(HostWithFiles):
    def __init__(self, hosts, k):
        super().__init__(hosts.dir / f"host{k}", [hosts.dir / "bin", hosts.env.bin])
        self.env, self.k, self.address = hosts.env, k, hosts.network.address(k)
        self.neighbours = hosts.all
        self.set_timing(hosts.timing)
        self.bus = FakeBus(self.path("/run"), self.read_unit, self.list_members)

    def set_timing(self, settings):
        """The host's raft.conf gets these settings when a member starts, unless it has election timeouts already."""
        self.path("/run/timing").write_text("".join(f"{name} = {value}\n" for name, value in settings.items()), encoding="ascii")

    def inside(self, *command):
        return super().inside(*ENVIRONMENT, *command)

    def read_unit(self, unit):
        pid_file = self.path("/run/bridge.pid" if unit == "raft-bridge.service" else f"/run/{unit.removesuffix('.service')}.pid")
        is_active = pid_file.exists() and pid_file.stat().st_size > 0
        is_enabled = self.path(f"/etc/systemd/system/raft.target.wants/{unit}").exists()
        return {"ActiveState": "active" if is_active else "inactive", "UnitFileState": "enabled" if is_enabled else "disabled",
                "DropInPaths": [f"/etc/systemd/system/{unit}.d/raft-sync.conf"] if unit == "nginx.service" else []}

    def list_members(self):
        units = [f"{path.stem}.service" for path in self.path("/run").glob("raft@*.pid")]
        return [(unit, self.read_unit(unit)["ActiveState"], 0) for unit in units]

    def install(self):
        """Leaves the files that the package leaves. The data directories of the first members stand in for StateDirectory=."""
        for folder in ("etc/raft", "var/lib/raft", "var/lib/raft-bridge"):
            shutil.rmtree(self.root / folder, ignore_errors=True)
            (self.root / folder).mkdir()
        for k in range(1, 10):
            self.path(f"/var/lib/raft/{k}").mkdir()
        shutil.copy(manual.ROOT / "packaging/raft.conf", self.path("/etc/raft"))
        self.expect("init", "--force", "--keys")

    def run(self, *command, text=None):
        result = subprocess.run(self.inside(*command), input=text or "", capture_output=True, encoding="utf-8", timeout=120, check=False)
        result.args = [f"host{self.k}", *(str(word)[:40] for word in command)]  # A failure prints this.
        return result

    def raftctl(self, *words, text=None, patient=False):
        """Has the product's timeouts unless `patient` is true, because a command that fails or is polled may wait until its timeout."""
        timeout = ("--timeout", GENEROUS_TIMEOUT_MS) if patient and OWN_TIMEOUT.isdisjoint(words) else ()
        return self.run("raftctl", *timeout, *words, text=text)

    def expect(self, *words, text=None, patient=True):
        """Runs a raftctl command that must succeed, with a generous timeout, and returns its output."""
        result = self.raftctl(*words, text=text, patient=patient)
        assert result.returncode == 0, result
        return result.stdout

    def fails(self, code, message, *words):
        """Runs a raftctl command that must fail, and change none of this host's files."""
        before = self.files()
        result = self.raftctl(*words)
        assert result.returncode == code and message in result.stderr, result
        assert self.files() == before, (result, before.keys() ^ self.files().keys())

    def files(self):
        return {str(path.relative_to(self.root)): path.read_bytes() for path in self.path("/etc/raft").rglob("*") if path.is_file()}

    def invite(self, *options):
        """Returns the invitation with its token."""
        return json.loads(self.expect("invite", "--json", *options))

    def changes(self, command, *words):
        """Runs init or join, and returns whether it reports a change."""
        return json.loads(self.expect(command, "--json", *words))["changed"]

    def enabled_members(self):
        return self.run("ls", "/etc/systemd/system/raft.target.wants").stdout.split()

    def roles(self):
        return {member["id"]: member["role"] for member in json.loads(self.expect("member", "list", "--json"))["members"]}

    def keys(self):
        return json.loads(self.expect("key", "show", "--json"))["authorized"]

    def wait_saved_members(self, n):
        """Waits until the bridge has saved n members, which it learns in the background. The file has the members of raft.conf too."""
        path = self.path("/var/lib/raft-bridge/members")
        wait_for(lambda: path.exists() and len(set(re.findall(rb"tcp://[\d.]+:7401", path.read_bytes()))) == n, "the bridge to save the members")

    def save_members_late(self, n):
        """Waits for n saved members. At its next try-restart, the bridge seems to save them again just before it ends."""
        self.wait_saved_members(n)
        shutil.copy(self.path("/var/lib/raft-bridge/members"), self.path("/run/last-members"))

    def log(self, unit):
        path = self.path(f"/run/{unit}.log")
        return path.read_text(encoding="utf-8") if path.exists() else ""

    def ask(self, *words):
        """Sends a request through this host's bridge."""
        wait_for(lambda: "serving clients" in self.log("bridge"), "the bridge")
        with Connection(str(self.path("/run/raft/kv.sock"))) as client:
            return client.ask(*words)

    def kill(self, pattern="*"):
        """Kills the programs of this host, or the one of a unit."""
        n_members = sum(state == "active" for host in self.neighbours.values() for _, state, _ in host.list_members())
        for path in self.path("/run").glob(f"{pattern}.pid"):
            if path.stem.startswith("raft@") and path.stat().st_size > 0:
                self.env.check_kill(path.stem, self.log(path.stem), has_peers=n_members > 1)
        self.end(pattern)

    def end(self, pattern="*"):
        for path in self.path("/run").glob(f"{pattern}.pid"):
            wait_for(lambda path=path: kill_holder(path), f"the holder of {path.name} to end")


class FreshHosts:
    """A context manager for hosts on one switch. Indexing with a new number creates that host.

    `timing` replaces the election timeouts that the test's marker implies."""

    def __init__(self, env, round_trip_ms=None, timing=None):
        need_programs("flock", "setsid")
        self.network = Network(MANUAL_SUBNET) if round_trip_ms is None else DelayedNetwork(env.bin, round_trip_ms, MANUAL_SUBNET)
        self.env = self.network.env = env
        self.timing = env.timing() if timing is None else timing
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="raft-e2e-", dir="/tmp"))
        (self.dir / "bin").mkdir()
        (self.dir / "bin/systemctl").write_text(SYSTEMCTL, encoding="ascii")
        (self.dir / "bin/systemctl").chmod(0o755)
        self.all = self.network.hosts

    def __getitem__(self, k):
        if k not in self.all:
            self.network.add_host(k, Host(self, k)).install()
        return self.all[k]

    def form(self, n):
        """Starts a cluster on host 1, and lets the hosts up to n join it. Returns host 1."""
        self[1].expect("init", "--name", "shop", "--start", "--ignore-peers", self[1].address)
        for k in range(2, n + 1):
            self[k].expect("join", self[1].invite()["token"])
        return self[1]

    def __enter__(self):
        return self

    def __exit__(self, kind, _error, _trace):
        logs = {}
        for host in self.all.values():
            host.end()
            logs |= {f"{path.name} on host{host.k}": path.read_text(encoding="utf-8") for path in host.path("/run").glob("*.log")}
        self.network.close()
        crashed = [name for name, log in logs.items() if "Sanitizer" in log or "runtime error" in log or "assertion" in log.lower()]
        self.env.dispose(self.dir)
        if kind is not None or crashed:
            self.env.logs += ["\n".join([f"--- {name}", *log.splitlines()[-12:]]) for name, log in logs.items()]
        assert not crashed, crashed
