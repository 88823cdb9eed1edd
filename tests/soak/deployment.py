"""A cluster that is set up as the README's installation is: `raftctl init`, a copy of the files for each host, and default settings."""

import json
import pathlib
import subprocess

import scrape
from agent import Agent
from cluster import Launcher, built, wait_for
from gateway import Gateway
from namespaces.hosts import address
from injection.slow_disk import SlowDisk
from protocols import Failed

MEMBERS = (1, 2, 3)  # Member N runs on host N.
CLIENT_HOST = 4  # This host has only a bridge.
BRIDGES = (*MEMBERS, CLIENT_HOST)
GATEWAYS = (1, 2, CLIENT_HOST)
APP_PREFIX = "app/"  # Each bridge has a second socket, for an application that is confined to this prefix.
APP_GATEWAY = 3  # The gateway of this host uses the application's socket.
SPARE_HOST = 5  # This host has the files and keys of a member that was never added. Faults start foreign clusters there.
SPARE_MEMBER = 4
# Nothing that is watched on these hosts changes often, because one busy watch keeps a bridge current and hides a silence of the others.
WATCHER_HOST, SUBSCRIBER_HOST = QUIET_HOSTS = 6, 7
TENANTS = "shop", "billing"  # These applications have the prefix NAME/, and a socket on each host.
QUOTA_TENANT, QUOTA_BYTES = "billing", 128 << 10
WEB_SITE = "web"  # This application has the prefix web/, a socket on each host, and a declared cache.
RAFTCTL_TIMEOUT_S = 120


class Deployment(Launcher):
    """Host N keeps everything in the folder hostN. Only the sockets, the applications and the path of the data differ from what `raftctl init` wrote."""

    def __init__(self, programs, tools, directory, network):
        super().__init__(programs, pathlib.Path(directory))
        self.tools, self.network = tools, network
        self.members, self.bridges, self.gateways, self.agents, self.disks = {}, {}, {}, {}, {}

    def folder(self, host):
        return self.dir / f"host{host}"

    def config(self, host):
        return self.folder(host) / "etc" / "raft.conf"

    def data(self, member):
        return self.folder(member) / "data" / str(member)

    def socket(self, host):
        return str(self.folder(host) / "kv.sock")

    def app_socket(self, host):
        return str(self.folder(host) / "app.sock")

    def tenant_socket(self, host, tenant):
        return str(self.folder(host) / f"{tenant}.sock")

    def metrics_socket(self, host, member):
        return str(self.folder(host) / f"metrics-{member}.sock")

    def http_socket(self, host):
        return str(self.folder(host) / "http.sock")

    def start(self):
        for host in (*BRIDGES, SPARE_HOST, *QUIET_HOSTS):
            self.network.add_host(host)
            self.folder(host).mkdir()
            self.disks[host] = SlowDisk(built(self.tools, "libslow-disk.so"), self.folder(host) / "sync-delay")
        self.config(1).parent.mkdir()
        self.must(1, "init", "--name", "soak", *map(address, MEMBERS))
        for host in MEMBERS:
            self.install(host)
            self.data(host).mkdir(parents=True)
            self.members[host] = self.new_member(f"member-{host}", host, self.config(host), host)
            self.members[host].start()
        wait_for(lambda: self.raftctl(1, "health").returncode == 0, "the cluster to form", interval=0.2)
        for host in (CLIENT_HOST, *QUIET_HOSTS):
            self.must(1, "init", "--add", address(host))
            self.install(host)
        self.must(1, "init", "--add", "--id", SPARE_MEMBER, address(SPARE_HOST))
        self.install(SPARE_HOST)
        for host in (*BRIDGES, *QUIET_HOSTS):
            self.bridges[host] = self.new_bridge(f"bridge-{host}", host, self.folder(host))
            self.bridges[host].start()
        for host in (*GATEWAYS, APP_GATEWAY, *QUIET_HOSTS):
            socket = self.app_socket(host) if host == APP_GATEWAY else self.socket(host)
            # The gateway listens on a Unix socket, because the clients run outside the host's network namespace.
            self.gateways[host] = Gateway(self, f"gateway-{host}", socket, self.http_socket(host), self.network[host].inside()).process
        for host in self.bridges:
            self.agents[host] = Agent(self, f"host{host}", address(host), self.socket(host), self.network[host])

    def install(self, host):
        """Moves the files that `raftctl init` made for a host to that host, and points data and socket into its folder."""
        if host != 1:
            (self.config(1).parent / "hosts" / address(host)).rename(self.config(host).parent)
        paths = {"[raft]": f"data_root = {self.folder(host)}/data\nmetrics_listen = {self.metrics_socket(host, '%i')}",
                 "[bridge]": f"socket = {self.socket(host)}",
                 "[socket app]": f"prefix = {APP_PREFIX}\npath = {self.app_socket(host)}"}
        for tenant in (*TENANTS, WEB_SITE):
            quota = f"\nmax = {QUOTA_BYTES >> 10}KiB" if tenant == QUOTA_TENANT else ""
            paths[f"[socket {tenant}]"] = f"prefix = {tenant}/\npath = {self.tenant_socket(host, tenant)}{quota}"
        replaced = "data_root =", "metrics_listen =", "socket =", "prefix =", "path =", "max ="
        lines = [line for line in self.config(host).read_text().splitlines() if not line.startswith(replaced)]
        lines += [section for section in paths if section not in lines]
        self.config(host).write_text("".join(f"{line}\n{paths[line]}\n" if line in paths else f"{line}\n" for line in lines))

    def new_member(self, name, host, config, member):
        return self.supervise(self.member_process(name, config, member, self.network[host].inside(*self.disks[host].wrapper)))

    def new_bridge(self, name, host, folder):
        (folder / "bridge-state").mkdir(exist_ok=True)
        wrapper = self.network[host].inside("env", f"STATE_DIRECTORY={folder}/bridge-state")
        return self.supervise(self.bridge_process(name, folder / "etc/raft.conf", f"{folder}/kv.sock", wrapper))

    def raftctl_command(self, host, *words, config=None):
        return self.network[host].inside(self.program("raftctl"), "--config", config or self.config(host), *words)

    def raftctl(self, host, *words, config=None):
        command = self.raftctl_command(host, *words, config=config)
        return subprocess.run(command, capture_output=True, text=True, errors="replace", timeout=RAFTCTL_TIMEOUT_S, check=False)

    def must(self, host, *words, config=None):
        result = self.raftctl(host, "--timeout", 60000, *words, config=config)
        assert result.returncode == 0, f"raftctl {' '.join(map(str, words))} on host {host} exited with {result.returncode}: {result.stderr}"
        return result.stdout

    def status(self):
        return json.loads(self.raftctl(1, "status", "--json").stdout or "{}")

    def metrics(self, member):
        try:
            return scrape.Metrics(self.metrics_socket(member, member), timeout=10)  # The member may be paused.
        except (OSError, IndexError) as error:  # A member that is killed meanwhile leaves an empty reply.
            raise Failed(f"member {member} serves no metrics: {error}") from error

    def wait_leader(self):
        """Returns the leader and its term."""
        status = wait_for(lambda: (found := self.status()).get("leader") and found, "a leader", interval=0.2)
        return status["leader"], status["term"]

    def check_running(self):
        super().check_running()
        assert self.network.carrier.poll() is None, "raft-delay exited"

    def mark_logs(self, text):
        """Appends a line to the logs, to show where a fault began or ended."""
        for process in (*self.members.values(), *self.bridges.values(), *self.gateways.values(), *(agent.process for agent in self.agents.values())):
            with open(process.log_path, "a", encoding="utf-8") as log:
                log.write(f"-- soak: {text}\n")
