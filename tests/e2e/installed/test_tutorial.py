"""Runs docs/tutorial.md as printed, on three booted hosts."""

import json

import manual
import pytest
from booted.booted_hosts import on_each
from booted.installed_package import package
from booted.service_hosts import ServiceHosts, form_cluster
from cluster import wait_for


def wait_serving(hosts, text, fetch):
    """Waits until DNS names exactly these hosts, and each of them serves the text."""
    def is_serving(host):
        found = sorted(line.split()[0] for line in host.run("getent", "hosts", "web.service.consul", check=False).stdout.splitlines())
        return found == [other.address for other in hosts] and host.run("curl", "-s", "127.0.0.1:8080", check=False).stdout == text

    wait_for(lambda: all(map(is_serving, hosts)), 90, f"{len(hosts)} hosts to serve {text!r}", interval=0.3)
    # An old worker of nginx can still accept a connection just after the reload.
    wait_for(lambda: all(host.run("sh", "-c", fetch).stdout == text for host in hosts), 30, "the text under the service's name")


@pytest.mark.long
@pytest.mark.timeout(600)
def test_tutorial():
    """A web service gets its configuration, is found through DNS, runs its job once, and survives the loss of the leader's host."""
    store, connect, publish, fetch, job, change = manual.blocks(manual.page("tutorial"))
    with ServiceHosts() as world:
        hosts = world.add(1, 2, 3, debs=[package(), package("raft-kv-agent")])
        form_cluster(hosts)

        def on_every_host(script):
            on_each(hosts, lambda host: host.shell(script))

        # Installing these packages has the same effect.
        on_every_host("ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf; systemctl enable --now systemd-resolved nginx")
        hosts[0].shell(store)
        on_every_host(connect)
        on_every_host(publish)
        wait_serving(hosts, "Hello\n", fetch)
        on_every_host(job)
        assert hosts[0].raftctl("count", "reports/").strip() == "1"

        lost = hosts[json.loads(hosts[0].raftctl("status", "--json"))["leader"] - 1]
        others = [host for host in hosts if host is not lost]
        lost.cut_power()
        others[0].shell(change)
        wait_serving(others, "Still here\n", fetch)
        lost.power_on()
        wait_serving(hosts, "Still here\n", fetch)
