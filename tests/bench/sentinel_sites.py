"""The two deployments that sentinel.py compares. Each has three hosts, and the first host leads.

A site's `servers` are the processes that hold the data, and its `helpers` are the bridges or Sentinels. Both are indexed by the host."""
import argparse
import os
import pathlib
from typing import NamedTuple

import resp
from cluster import Launcher, Process
from members import Members
from namespaces.hosts import Network
from third_party.redis_server import link_program

HOSTS = (1, 2, 3)
FIRST_LEADER = 1
REDIS_PORT, SENTINEL_PORT = 6379, 26379
SERVICE = "bench"


class RaftKvSite:
    def __init__(self, options: argparse.Namespace, launcher: Launcher, network: Network) -> None:
        self.store = store = Members(argparse.Namespace(**vars(options), members=len(HOSTS)), launcher.dir, launcher, settings={"log_level": "info"},
                                     network=network)
        self.servers = store.members
        self.helpers = {k: launcher.supervise(store.bridge_process(f"bridge {k}", store.config, self.socket(k), network[k].inside())) for k in HOSTS}

    def socket(self, k: int) -> str:
        return f"{self.store.dir}/{k}.sock"

    def start(self) -> None:
        self.store.start()
        self.store.wait_voters(HOSTS)
        self.store.make_leader(FIRST_LEADER)
        for bridge in self.helpers.values():
            bridge.start()

    def client_options(self, k: int) -> list[str]:
        return ["--socket", self.socket(k)]

    def settled_socket(self) -> str | None:
        """Returns a socket that serves the final data, once all hosts follow one leader."""
        return self.store.socket if self.store.undisputed() else None


class RedisSetup(NamedTuple):
    server: tuple[str, ...] = ()  # lines of redis.conf
    sentinel: tuple[tuple[str, int], ...] = ()  # Sentinel's settings for the service
    has_wait: bool = False


def info(path: str, section: str) -> dict[str, str]:
    """Returns the fields of a section of INFO, or none while the process does not listen."""
    try:
        with resp.Connection(path) as connection:
            lines = connection.ask("INFO", section).content.decode().splitlines()
    except (FileNotFoundError, ConnectionRefusedError):
        return {}
    return dict(line.split(":", 1) for line in lines if ":" in line)


class RedisSite:
    """A primary, two replicas and three Sentinels. They have configuration files, because a failover stores the new roles there."""

    def __init__(self, setup: RedisSetup, launcher: Launcher, network: Network) -> None:
        self.setup, self.launcher, self.network = setup, launcher, network
        self.program = link_program(launcher.dir)
        primary = f"{network.address(FIRST_LEADER)} {REDIS_PORT}"
        monitor = [f"sentinel monitor {SERVICE} {primary} 2", *(f"sentinel {name} {SERVICE} {value}" for name, value in setup.sentinel)]
        self.servers = {k: self.configure("redis", k, REDIS_PORT, [*setup.server, *([] if k == FIRST_LEADER else [f"replicaof {primary}"])]) for k in HOSTS}
        self.helpers = {k: self.configure("sentinel", k, SENTINEL_PORT, monitor, "--sentinel") for k in HOSTS}

    def socket(self, kind: str, k: int) -> str:
        return f"{self.launcher.dir}/{kind}-{k}.sock"

    def configure(self, kind: str, k: int, port: int, lines: list[str], *flags: str) -> Process:
        directory = f"{self.launcher.dir}/{kind}-{k}"
        os.mkdir(directory)
        config = pathlib.Path(directory, f"{kind}.conf")
        access = [f"bind {self.network.address(k)}", f"port {port}", "protected-mode no", f"unixsocket {self.socket(kind, k)}"]
        config.write_text("\n".join([*access, f"dir {directory}", *lines, ""]), encoding="utf-8")
        command = self.network[k].inside(self.program, config, *flags)
        return self.launcher.supervise(self.launcher.make_process(f"{kind} {k}", command, lambda _process: info(self.socket(kind, k), "server")))

    def start(self) -> None:
        for server in self.servers.values():
            server.start()
        self.launcher.wait("the replicas", self.settled_socket)
        for sentinel in self.helpers.values():
            sentinel.start()
        self.launcher.wait("the Sentinels to find the replicas and each other", self.sentinels_are_ready)

    def sentinels_are_ready(self) -> bool:
        return all(info(self.socket("sentinel", k), "sentinel")["master0"].endswith("slaves=2,sentinels=3") for k in HOSTS)

    def client_options(self, k: int) -> list[str]:
        """A client asks the Sentinel of the failing host last, unless that is its own, because each attempt there costs a timeout."""
        order = sorted(HOSTS, key=lambda host: (host != k, host == FIRST_LEADER))
        return ["--service", SERVICE, "--sentinels", *(f"{self.network.address(host)}:{SENTINEL_PORT}" for host in order),
                *(["--wait"] if self.setup.has_wait else [])]

    def settled_socket(self) -> str | None:
        """Returns the primary's socket, once both other servers replicate. They are asked, because a deposed primary still lists its replicas."""
        fields = {k: info(self.socket("redis", k), "replication") for k in HOSTS}
        primaries = [k for k in HOSTS if fields[k].get("role") == "master"]
        n_replicas = sum(fields[k].get("master_link_status") == "up" for k in HOSTS)
        return self.socket("redis", primaries[0]) if primaries and n_replicas == len(HOSTS) - 1 else None
