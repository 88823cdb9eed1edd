"""Hosts without systemd on which the procedures of the manual run word for word."""

import json
import os
import pathlib
import re
import shlex
import signal
import subprocess
import tempfile

import manual
from cluster import Launcher, wait_for
from deadline import DEADLINE_S
from namespaces.hosts import MANUAL_SUBNET, HostWithFiles, Network
from kvclient import Connection


def procedure(page, heading):
    """Returns the command lines in a section of the manual, with names in place of the hosts' addresses, and without waits."""
    return [re.sub(r"10\.0\.0\.(\d)", r"host\1", line) for line in manual.without_wait(manual.commands(page, heading))]


# Scripts repair a cluster with --data, and start the members themselves.
MOVE_ASIDE = ["systemctl stop 'raft@*'", "raftctl --id 1 key save --data /var/lib/raft/1", "mv /var/lib/raft/1 /var/lib/raft/1.old", "mkdir /var/lib/raft/1"]
RESTORE = ["raftctl --id 1 restore --no-wait --data /var/lib/raft/1 FILE", "systemctl start raft@1"]
RECOVER = ["raftctl --id 2 recover --no-wait --data /var/lib/raft/2 --yes", "systemctl start raft@2"]


class Host(HostWithFiles):
    """There is no systemd or SSH, so this emulates systemctl, scp and `raftctl restart`."""

    def __init__(self, world, k):
        self.world, self.k, self.name = world, k, f"host{k}"
        super().__init__(world.dir / self.name, [world.bin])
        self.path(f"/var/lib/raft/{k}").mkdir()
        self.path("/etc/hosts").write_text("127.0.0.1 localhost\n" + "".join(f"10.0.0.{j} host{j}\n" for j in range(1, 10)), encoding="ascii")
        self.socket = str(self.path("/run/raft/kv.sock"))
        self.member = world.supervise(world.member_process(f"member {k}", "/etc/raft/raft.conf", k, self.inside()))
        self.bridge = world.supervise(world.bridge_process(f"bridge {k}", "/etc/raft/raft.conf", self.socket, self.inside()))

    def attempt(self, line):
        return subprocess.run(self.inside("sh", "-ec", line), capture_output=True, text=True, timeout=DEADLINE_S, check=False)

    def run(self, line):
        """Runs a command line from the manual or from raftctl's instructions, and returns its output."""
        if " && " in line:
            return "".join(self.run(part) for part in line.split(" && "))
        copy = re.fullmatch(r"scp -r?p (\S+) root@host(\d):(\S+)", line)
        if copy:
            subprocess.run(["sh", "-ec", f"cp -rp {self.path(copy[1])} {self.world[int(copy[2])].path(copy[3])}"], check=True)
        elif line.startswith("systemctl "):
            self.systemctl(*shlex.split(line)[1:])
        elif re.fullmatch(r"raftctl (--id \d )?restart --rolling", line):
            self.systemctl("restart", f"raft@{self.k}")
            wait_for(lambda: self.attempt(f"raftctl health --id {self.k}").returncode == 0, f"member {self.k} to be ready")
        else:
            result = self.attempt(line)
            assert result.returncode == 0, f"{self.name}: {line}: {result}"
            return result.stdout
        return ""

    def systemctl(self, verb, *units):
        for process in (self.member if unit.startswith("raft@") else self.bridge for unit in units if unit != "--now"):
            ran = process.running()
            if verb == "try-reload-or-restart" and ran:
                self.reload(process)
            if verb in ("stop", "restart", "try-restart") and ran:
                process.stop()
            if verb in ("start", "enable", "restart") and not process.running() or verb == "try-restart" and ran:
                process.start()

    @staticmethod
    def reload(process):
        before = process.log_since_start().count("raft.conf: ")
        process.signal(signal.SIGHUP)
        wait_for(lambda: process.log_since_start().count("raft.conf: ") > before, f"{process.name} to reload")

    def follow(self, said):
        """Runs the numbered steps in a command's output, each on the hosts named in its heading.
        If a step prints further steps, these are run too."""
        for heading, lines in re.findall(r"^\d+\. (.*):\n((?: {5}.*\n)+)", said, re.M):
            hosts = [self]
            if heading.startswith("On every host"):
                hosts = list(self.world.hosts.values())
            elif re.search(r"each of these hosts|each host with a member", heading):
                hosts = [host for host in self.world.hosts.values() if host.member.running()]
            elif re.search(r"(On a|on the) host of a member", heading):
                hosts = [self.world[1]]
            for host in hosts:
                for line in lines.splitlines():
                    host.follow(host.run(line.strip()))

    def keys(self):
        return json.loads(self.run("raftctl key show --json"))

    def writes(self):
        """Returns True if a write through this host's bridge succeeds."""
        with Connection(self.socket) as client:
            return client.ask("put", self.name, "here")[0] == b"OK"


class World(Launcher):
    """A context manager with three member hosts, set up as the manual says. Indexing with a new number creates another host."""

    def __init__(self, env, settings=""):
        self.network = Network(MANUAL_SUBNET)
        super().__init__(os.path.abspath(env.bin), pathlib.Path(tempfile.mkdtemp(prefix="raft-e2e-", dir="/tmp")), env)
        self.network.env, self.settings = env, settings
        self.hosts = self.network.hosts

    def __getitem__(self, k):
        return self.hosts.get(k) or self.network.add_host(k, Host(self, k))

    def configure(self, settings):
        """Replaces the extra settings in the [raft] section of raft.conf on every host."""
        settings += "".join(f"{name} = {value}\n" for name, value in self.env.timing().items())
        for host in self.hosts.values():
            path = host.path("/etc/raft/raft.conf")
            path.write_text(path.read_text(encoding="utf-8").replace(f"\n[raft]\n{self.settings}", f"\n[raft]\n{settings}"), encoding="utf-8")
        self.settings = settings

    def __enter__(self):
        try:
            for line in re.findall(r"^ {5}((?:scp|rm) .*)$", self[1].run("raftctl init --name shop host1 host2 host3"), re.M):
                self[1].run(line)
            settings, self.settings = self.settings, ""
            self.configure(settings)
            for k in (1, 2, 3):
                self[k].run(f"systemctl enable --now raft-bridge.socket raft@{k}")
            self.wait_healthy()
        except BaseException:
            self.__exit__(AssertionError, None, None)
            raise
        return self

    def wait_healthy(self, on=1):
        wait_for(lambda: self[on].attempt("raftctl health").returncode == 0, "all members to be ready", interval=0.1)

    def __exit__(self, kind, _error, _trace):
        self.kill_all()
        if kind is not None:
            self.env.logs.append(self.log_tails(12))
        self.network.close()
        self.env.dispose(self.dir)


def carry_out(world, commands, hosts):
    """Runs commands[i] on hosts[i], which is a host number, a list of host numbers, or None to skip the command."""
    assert len(commands) == len(hosts), commands
    return [world[k].run(command) for command, on in zip(commands, hosts) if on for k in (on if isinstance(on, list) else [on])]
