"""A cluster that is set up as the README's installation is: `raftctl init`, a copy of the files for each host, and default settings."""

import json
import os
import pathlib
import subprocess

from cluster import Process, member_ready, wait_for
from kvclient import Connection
from network import Network, address

MEMBERS = (1, 2, 3)  # Member N runs on host N.
CLIENT_HOST = 4  # This host has only a bridge.
BRIDGES = (*MEMBERS, CLIENT_HOST)
GATEWAYS = (1, 2, CLIENT_HOST)
SPARE_HOST = 5  # This host has the files and keys of a member that was never added. Faults start foreign clusters there.
SPARE_MEMBER = 4
RAFTCTL_TIMEOUT_S = 120


def accepts_connections(path):
    try:
        Connection(path).close()
        return True
    except (FileNotFoundError, ConnectionRefusedError):
        return False


class Deployment:
    """Host N keeps everything in the folder hostN. Only the paths of data and sockets differ from what `raftctl init` wrote."""

    def __init__(self, programs, tools, directory):
        self.programs, self.tools, self.dir = programs, tools, pathlib.Path(directory)
        self.network = Network(tools, SPARE_HOST)
        self.members, self.bridges, self.gateways = {}, {}, {}
        self.processes = []

    def folder(self, host):
        return self.dir / f"host{host}"

    def config(self, host):
        return self.folder(host) / "etc" / "raft.conf"

    def data(self, member):
        return self.folder(member) / "data" / str(member)

    def socket(self, host):
        return str(self.folder(host) / "kv.sock")

    def http_socket(self, host):
        return str(self.folder(host) / "http.sock")

    def start(self):
        self.network.start()
        for host in self.network.hosts:
            self.folder(host).mkdir()
            self.set_sync_delay(host, 0)
        self.config(1).parent.mkdir()
        self.must(1, "init", "--name", "soak", *map(address, MEMBERS))
        for host in MEMBERS:
            self.install(host)
            self.data(host).mkdir(parents=True)
            self.members[host] = self.new_member(f"member-{host}", host, self.config(host), host)
            self.members[host].start()
        wait_for(lambda: self.raftctl(1, "health").returncode == 0, 60, "the cluster to form", interval=0.2)
        self.must(1, "init", "--add", address(CLIENT_HOST))
        self.install(CLIENT_HOST)
        self.must(1, "init", "--add", "--id", SPARE_MEMBER, address(SPARE_HOST))
        self.install(SPARE_HOST)
        for host in BRIDGES:
            self.bridges[host] = self.new_bridge(f"bridge-{host}", host, self.folder(host))
            self.bridges[host].start()
        for host in GATEWAYS:
            self.gateways[host] = self.new_gateway(host)
            self.gateways[host].start()

    def install(self, host):
        """Moves the files that `raftctl init` made for a host to that host, and points data and socket into its folder."""
        if host != 1:
            (self.config(1).parent / "hosts" / address(host)).rename(self.config(host).parent)
        paths = {"[raft]": f"data_root = {self.folder(host)}/data", "[bridge]": f"socket = {self.socket(host)}"}
        lines = [line for line in self.config(host).read_text().splitlines() if not line.startswith(("data_root =", "socket ="))]
        lines += [section for section in paths if section not in lines]
        self.config(host).write_text("".join(f"{line}\n{paths[line]}\n" if line in paths else f"{line}\n" for line in lines))

    def new_member(self, name, host, config, member):
        # AddressSanitizer's runtime otherwise insists on being loaded first.
        sanitizer = f"ASAN_OPTIONS=verify_asan_link_order=0:{os.environ.get('ASAN_OPTIONS', '')}"
        environment = [f"LD_PRELOAD={self.tools}/libslow-disk.so", f"SLOW_DISK={self.folder(host)}/sync-delay", sanitizer]
        command = ["env", *environment, f"{self.programs}/raftd", "--config", str(config), "--id", str(member)]
        return self.new_process(name, host, command, member_ready)

    def new_bridge(self, name, host, folder):
        (folder / "bridge-state").mkdir(exist_ok=True)
        command = ["env", f"STATE_DIRECTORY={folder}/bridge-state", f"{self.programs}/raft-bridge", "--config", f"{folder}/etc/raft.conf"]
        return self.new_process(name, host, command, lambda _: accepts_connections(f"{folder}/kv.sock"))

    def new_gateway(self, host):
        """The gateway listens on a Unix socket, because the clients run outside the host's network namespace."""
        command = [f"{self.programs}/raft-http", "--socket", self.socket(host), "--listen", f"unix:{self.http_socket(host)}"]
        return self.new_process(f"gateway-{host}", host, command, lambda _: accepts_connections(self.http_socket(host)))

    def new_process(self, name, host, command, ready):
        process = Process(name, self.network.on(host, command), str(self.dir / f"{name}.log"), ready)
        self.processes.append(process)
        return process

    def set_sync_delay(self, host, milliseconds):
        with open(self.folder(host) / "sync-delay", "ab") as file:
            file.truncate(milliseconds)

    def raftctl_command(self, host, *words, config=None):
        return self.network.on(host, [f"{self.programs}/raftctl", "--config", str(config or self.config(host)), *map(str, words)])

    def raftctl(self, host, *words, config=None):
        command = self.raftctl_command(host, *words, config=config)
        return subprocess.run(command, capture_output=True, text=True, errors="replace", timeout=RAFTCTL_TIMEOUT_S, check=False)

    def must(self, host, *words, config=None):
        result = self.raftctl(host, "--timeout", 60000, *words, config=config)
        assert result.returncode == 0, f"raftctl {' '.join(map(str, words))} on host {host} exited with {result.returncode}: {result.stderr}"
        return result.stdout

    def status(self):
        return json.loads(self.raftctl(1, "status", "--json").stdout or "{}")

    def wait_leader(self):
        """Returns the leader and its term."""
        status = wait_for(lambda: (found := self.status()).get("leader") and found, 60, "a leader", interval=0.2)
        return status["leader"], status["term"]

    def check_processes(self):
        for process in (*self.members.values(), *self.bridges.values(), *self.gateways.values()):
            assert process.process is None or process.running(), f"{process.name} exited by itself with {process.process.returncode}"
        assert self.network.carrier.poll() is None, "raft-delay exited"

    def mark_logs(self, text):
        """Appends a line to the logs, to show where a fault began or ended."""
        for process in (*self.members.values(), *self.bridges.values(), *self.gateways.values()):
            with open(process.log_path, "a", encoding="utf-8") as log:
                log.write(f"-- soak: {text}\n")

    def stop(self):
        """Checks that every program stops cleanly on SIGTERM."""
        for process in (*self.gateways.values(), *self.bridges.values(), *self.members.values()):
            process.stop()

    def destroy(self):
        for process in self.processes:
            if process.running():
                process.kill()
        self.network.stop()
