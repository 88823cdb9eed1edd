"""The services of the manual's examples on ServiceHosts, and the manual's steps that keep them through a restore or a host's replacement.

Each host runs nginx, which is connected to files and published as "web", and shop.service, which is connected to variables. The third host
also has the grants and the gateway of the application "billing", the backup timer, and a drop-in for the agent."""

import contextlib
import json
import re

from booted.booted_hosts import on_each
from booted.connected_services import add_service, eventually, listed, put, variables
from booted.installed_package import SOCKET
from manual import block
from shown_output import expect_shown
from store_clients import dns_client

NGINX_CONF = "pid /run/nginx.pid; events {} http { include /var/lib/raft-sync/nginx/current/site.conf; }\n"
# The quotes, the dollar sign and the line break must survive the way from the store to the files and back.
GREETING = 'a "$b" \\\nc'
SET_UP = """
raftctl connect nginx web/ --check 'nginx -t'
raftctl connect shop config/shop/ --format env
systemctl start nginx shop
raftctl service add web 8080 --unit nginx --interval 1s
"""
# After the removal, the gateway accepts a token only together with the application's generation.
SET_UP_BILLING = """
raftctl app add billing
raftctl app remove billing
raftctl app add billing
raftctl app grant billing carol
raftctl app grant billing shop.service
raftctl app http billing 8510
raftctl put billing/greeting hello
raftctl service allow billing invoices
"""
SET_UP_UNITS = """
systemctl enable --now raft-backup.timer
mkdir /etc/systemd/system/raft-agent.service.d
printf '[Service]\\nNice=1\\n' >/etc/systemd/system/raft-agent.service.d/override.conf
"""


def install_services(host):
    """Gives a host what does not come from raft-kv."""
    host.path("/etc/nginx/nginx.conf").write_text(NGINX_CONF, encoding="ascii")
    add_service(host, "shop")
    host.shell("useradd carol; systemctl enable nginx shop")


def served(host):
    """Returns the versions of the configuration with which nginx and shop.service run."""
    return host.run("curl", "-s", "-m", "5", "http://127.0.0.1:8080/", check=False).stdout, variables(host, "shop").get("VERSION")


def stored_version(host):
    """Asks the bridge, as sync does, because it moves to a new cluster later than raftctl."""
    return host.raftctl("--socket", SOCKET, "get", "config/shop/VERSION", check=False)


def resolved(host):
    with host.namespace.entered():
        return {record.value for record in dns_client.ask(8600, dns_client.encode("web.service.consul", "A", None), False).answers}


class Shop:
    """The caller may replace the entries of `hosts`."""

    def __init__(self, hosts):
        self.hosts, self.version = hosts, 0
        self.store_next_version()
        on_each(hosts, install_services)
        hosts[2].shell(SET_UP_BILLING + SET_UP_UNITS)
        on_each(hosts, lambda host: host.shell(SET_UP))

    def store_next_version(self):
        self.version += 1
        put(self.hosts[0], "", {"web/site.conf": f"server {{ listen 8080; return 200 {self.version}; }}",
                                "config/shop/VERSION": str(self.version), "config/shop/GREETING": GREETING})

    def wait_served(self, hosts):
        expected = (str(self.version), str(self.version))
        eventually(lambda: all(served(host) == expected for host in hosts), f"the services to run with version {self.version}")

    def change(self):
        self.store_next_version()
        self.wait_served(self.hosts)

    @contextlib.contextmanager
    def keeping_files(self, hosts):
        """The block must take the store back by one version. The services on these hosts keep the newer one, which then returns to the store."""
        on_each(hosts, lambda host: host.shell(block("recovery", "Keep the files of connected services", "systemctl mask")))
        yield
        for host in hosts:
            eventually(lambda: stored_version(host) == str(self.version - 1), "the bridge to serve the older keys")
            # A service starts only after its sync has compared the files, so these restarts would show a sync that is not masked.
            host.systemctl("restart", "nginx", "shop")
            assert served(host) == (str(self.version), str(self.version)), f"the services on {host.name} were reverted"
            assert host.show("raft-sync-start", "Result") == "success"

        for word in "/nginx/", "/shop/":
            compare = block("recovery", "Put the newer files back", f"raft-sync{word}")
            changes = [line for line in hosts[0].shell(compare).splitlines() if line.startswith("+put")]
            assert len(changes) == 1, changes
            hosts[0].shell(compare.replace(" --dry-run", ""))
        invocations = [host.show("shop", "InvocationID") for host in hosts]
        on_each(hosts, lambda host: host.shell(block("recovery", "Put the newer files back", "unmask")))
        eventually(lambda: {host.name for host in hosts} <= self.up_to_date_hosts(), "sync to resume")
        assert [host.show("shop", "InvocationID") for host in hosts] == invocations, "a service was restarted, although its files equal the keys"

    def up_to_date_hosts(self):
        """Returns the names of the hosts for which `connect --list` shows both services as up to date."""
        names = [row["host"] for row in (listed(self.hosts[0]) or {}).get("connections", []) if row["up_to_date"]]
        return {name for name in names if names.count(name) == 2}

    def save_setup(self, host):
        """Saves the host's setup, and returns the file's content."""
        expect_shown("backup-setup-saved", host.shell(block("backup", "Save the setup of each host", "raft-host-setup")))
        return host.path(f"/srv/backup/{host.name}.setup").read_bytes()

    def repeat_setup(self, host, lost, saved):
        """Follows the manual and the printed list. A second run finds nothing to do."""
        install_services(host)
        host.path(f"/root/{lost.name}.setup").write_bytes(saved)
        apply, restart = (block("backup", "Repeat the setup of a lost host", word) for word in ("raft-host-setup", "nginx"))
        apply = f"cd /root; {apply.replace('host3', lost.name)}"
        said = host.shell(apply)
        expect_shown("backup-setup-applied", said)
        assert "restarted raft-agent.service" in said, said
        host.shell("\n".join([f"{restart} shop", *re.findall(r"raftctl delete .*", said)]))
        assert host.shell(apply).strip() == f"This host has the setup of {lost.name}."

    def published_addresses(self):
        """Returns the addresses of the healthy instances that the store has, and not only the agent's copy."""
        instances = json.loads(self.hosts[0].raftctl("service", "list", "web", "--json", check=False))["instances"]
        return {instance["address"] for instance in instances if instance["confirmed"] and instance["status"] == "passing"}

    def check(self):
        """All hosts run and publish the newest version, and the third one has its access to the application."""
        self.wait_served(self.hosts)
        eventually(lambda: self.up_to_date_hosts() == {host.name for host in self.hosts}, "the list to show these hosts as up to date")
        assert listed(self.hosts[0])["behind"] == 0
        # A lost host stays in DNS for some time, so the sets may have further addresses.
        addresses = {host.address for host in self.hosts}
        eventually(lambda: addresses <= self.published_addresses(), "all instances to be published")
        eventually(lambda: all(addresses <= resolved(host) for host in self.hosts), "all instances to be in DNS")

        third = self.hosts[2]
        assert variables(third, "shop")["GREETING"] == GREETING
        assert third.show("raft-backup.timer", "ActiveState") == "active" and "invoices" in third.raftctl("service", "allow", "billing")
        assert "raft-app-billing" in third.show("shop", "SupplementaryGroups")
        assert third.shell("runuser -u carol -- raftctl --socket /run/raft/app/kv.sock get greeting") == "hello"
        assert third.shell(block("applications", "Give an application an HTTP gateway", "curl")) == "hello"
