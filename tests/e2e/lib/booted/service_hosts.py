"""Booted hosts that have our packages, and the dependent services of SERVICE_PACKAGES in preparing/downloads.py."""

import re

from booted.booted_hosts import Host, is_healthy, on_each
from cluster import wait_for
from namespaces.hosts import MANUAL_SUBNET, Network
from booted.installed_package import install, package
from machine import check_host
from prerequisites import prepared

CURL = 'curl -fsS -m 60 -H "X-Consul-Token: $(cat /etc/raft/private/http.token)"'
GATEWAY = "127.0.0.1:8500/v1"
NOISE = re.compile(r"patroni\[\d+\]: (  |.*(no action|INSERT))")  # Patroni's tracebacks and idle cycles, and inserts on a replica


class ServiceHosts:
    """A context manager for hosts on one switch. Host k is named hostK, and has the address 10.0.0.k."""

    def __init__(self, base="services-system"):
        check_host()
        self.base, self.network, self.all = prepared(base), Network(MANUAL_SUBNET), []

    def __enter__(self):
        return self

    def __exit__(self, kind, _error, _trace):
        try:
            if kind is not None:
                self.print_journals()
        finally:
            on_each(list(self.all), self.destroy)
            self.network.close()

    def add(self, *numbers, debs=None):
        """Boots hosts, and installs these package files on them, by default raft-kv and raft-kv-http. Returns the hosts."""
        if debs is None:
            debs = [package(), package("raft-kv-http")]

        def make(k):
            host = Host(self.base, self.network, k, own_disk=False)
            self.all.append(host)
            (host.root / "etc/hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {host.name}\n", encoding="ascii")
            host.power_on()
            if debs:
                install(host, *debs)
            return host

        return on_each(numbers, make)

    def destroy(self, host):
        self.all.remove(host)
        if host.is_running():
            host.cut_power()
        host.stop()

    def print_journals(self):
        for host in filter(Host.is_running, self.all):
            lines = host.run("journalctl", "--lines=3000", check=False).stdout.splitlines()
            print(*[line for line in lines if not NOISE.search(line)][-200:], sep="\n")


def form_cluster(hosts):
    """Creates the cluster "shop" on the first host, and lets the others join it as members."""
    first = hosts[0]
    first.raftctl("init", "--name", "shop", "--start", "--ignore-peers", first.address)
    for host in hosts[1:]:
        host.shell(first.raftctl("invite"))
    wait_for(lambda: is_healthy(first, len(hosts)), "all members to be ready", interval=0.2)
