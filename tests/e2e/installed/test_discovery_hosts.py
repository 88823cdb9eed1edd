"""Follows docs/guides/discovery.md on three booted hosts. nginx runs on the first two. host2 resolves with dnsmasq, and host3 with systemd-resolved."""

import concurrent.futures
import json
import os
import signal
import socket
import statistics
import time

import manual
import pytest
import scrape
from booted.booted_hosts import is_healthy, on_each
from booted.booted_patroni import start_databases
from booted.installed_package import install, package
from booted.service_hosts import ServiceHosts, form_cluster
from booted.shared_hosts import lifetime, shared
from cluster import wait_for
from shown_output import expect_shown
from store_clients import dns_client

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("discovery")]
WEB = "web.service.consul"
ONE, TWO = BOTH = ["10.0.0.1", "10.0.0.2"]
OUTSIDE = "10.0.9.9"  # The site's name server, dnsmasq on host1, gives this address to all names in site.example.


def recipe(heading):
    return manual.blocks(manual.section("discovery", heading))


def resolve(host, name=WEB):
    with host.namespace.entered():
        return sorted(record.value for record in dns_client.ask(8600, dns_client.encode(name, "A", None), False).answers)


def getent(host, name=WEB):
    return sorted(line.split()[0] for line in host.run("getent", "hosts", name, check=False).stdout.splitlines())


def resolves_other_names(host):
    return getent(host, f"uncached-{time.monotonic_ns()}.site.example") == [OUTSIDE]


def wait_resolves(hosts, addresses, name=WEB):
    wait_for(lambda: all(resolve(host, name) == addresses for host in hosts), f"{name} to be {addresses}", interval=0.005)


def instances(host, name):
    return json.loads(host.raftctl("service", "list", name, "--json", check=False))["instances"]


def edit_agent(host, drop_in):
    """Does what `systemctl edit --runtime raft-agent` does."""
    host.shell("mkdir -p /run/systemd/system/raft-agent.service.d")
    host.path("/run/systemd/system/raft-agent.service.d/override.conf").write_text(f"{drop_in}\n")
    host.systemctl("daemon-reload")


def set_up_site(first, second, third):
    for host, setting in (first, f"address=/site.example/{OUTSIDE}\nlocal=/site.example/"), (second, f"server={ONE}"):
        host.path("/etc/dnsmasq.d/site.conf").write_text(f"no-resolv\nexcept-interface=none\n{setting}\n")
        host.path("/etc/nginx/nginx.conf").write_text("pid /run/nginx.pid; events {} http { server { listen 8080; } }\n")
        # dnsmasq would otherwise call the resolvconf of systemd-resolved, which does not run on these hosts.
        host.shell("rm -f /etc/resolv.conf /sbin/resolvconf; echo nameserver 127.0.0.1 >/etc/resolv.conf; systemctl enable --now dnsmasq nginx")
    third.shell(f"echo DNS={ONE} >>/etc/systemd/resolved.conf; ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf")
    third.systemctl("enable", "--now", "systemd-resolved")


@shared
def booted():
    world = lifetime.enter_context(ServiceHosts())
    hosts = world.add(1, 2, 3, debs=[package(), package("raft-kv-http"), package("raft-kv-agent")])
    form_cluster(hosts)
    assert "neither systemd-resolved nor dnsmasq" in hosts[2].run("raftctl", "service", "resolver", check=False).stderr
    set_up_site(*hosts)
    for host in hosts[:2]:
        assert f"on {host.name}, at {host.address}\n" in host.shell(recipe("Publish a service")[0])
    wait_resolves(hosts, BOTH)
    for host in hosts[1:]:
        host.shell(recipe("Connect the resolver")[0])
    return world


@pytest.fixture
def hosts():
    world = booted()
    three = sorted(world.all, key=lambda host: host.k)[:3]
    on_each([host for host in three if not host.is_running()], lambda host: host.power_on())
    wait_for(lambda: all(map(is_healthy, three)), "three healthy hosts", interval=0.3)
    wait_resolves(three, BOTH)
    yield three
    world.print_journals()


def list_web(host, *reasons):
    """Runs the page's `service list` once both instances are confirmed, and each has a reason that ends with the given text."""
    def is_settled():
        found = instances(host, "web")
        return len(found) == len(reasons) and all(each["confirmed"] and each["reason"].endswith(reason) and bool(each["reason"]) == bool(reason)
                                                  for each, reason in zip(found, reasons))

    wait_for(is_settled, f"the instances to have the reasons {reasons}", interval=0.2)
    return host.shell(recipe("See which instances are healthy")[0])


def check_shown_outputs(first, second, client):
    """Runs the page's commands from the installation to the drain. Those that the setup has already run print the same when they are repeated."""
    add, addresses, srv = recipe("Publish a service")
    expect_shown("discovery-node", first.shell(recipe("Install the agent")[0]))
    expect_shown("discovery-added", first.shell(add))
    assert first.shell("stat --format '%a %G' /etc/raft/services/web.raftctl.json").split() == ["640", "raft-client"]
    list_web(client, "", "")
    said = client.shell(addresses)
    assert sorted(said.split()) == BOTH, said
    expect_shown("discovery-addresses", said)
    expect_shown("discovery-srv", client.shell(srv))
    connect, look_up = recipe("Connect the resolver")[:2]
    expect_shown("discovery-resolver", client.shell(connect))
    expect_shown("discovery-getent", client.shell(look_up))

    second.systemctl("stop", "nginx")
    expect_shown("discovery-list-critical", list_web(client, "", "is inactive"))
    second.systemctl("start", "nginx")
    drain, finish = recipe("Drain for maintenance")
    expect_shown("discovery-drained", first.shell(drain))
    assert " drained " in list_web(client, "upgrade", "")
    expect_shown("discovery-undrained", first.shell(finish))
    wait_resolves([first, second, client], BOTH)


def test_the_agent_is_at_home_under_systemd(hosts):
    """The page's commands print what the page shows. The agent's units are valid and sandboxed, it pings the watchdog, it logs with fields,
    and the manual's drop-in gives it metrics."""
    host = hosts[2]
    check_shown_outputs(*hosts)
    verify = host.run("systemd-analyze", "verify", "--man=no", "raft-agent.socket", "raft-agent.service", "raft-agent-resolver.service")
    assert verify.stdout + verify.stderr == ""
    host.run("systemd-analyze", "security", "--threshold=20", "raft-agent.service", "raft-agent-resolver.service")
    ping = host.show("raft-agent", "WatchdogTimestampMonotonic")
    wait_for(lambda: host.show("raft-agent", "WatchdogTimestampMonotonic") != ping, "a ping", interval=0.3)
    assert host.journal("-u", "raft-agent", "RAFT_EVENT=started")
    edit_agent(host, "[Service]\n" + scrape.own_port_setting("Agent"))
    host.systemctl("restart", "raft-agent")
    wait_for(lambda: "raftkv_agent_instances 2\n" in hosts[0].shell(f"curl -s {host.address}:7602/metrics"), "the metrics", interval=0.2)


def test_a_restart_without_root(hosts):
    """The member's key is unreadable only for this user, which is no reason for --force."""
    said = hosts[0].run("runuser", "-u", "nobody", "--", "raftctl", "restart", "--rolling", check=False).stderr
    assert "Run the command as root" in said and "--force" not in said, said


@pytest.mark.parametrize("k", [2, 3])
def test_a_wrong_option_is_named_once(hosts, k):
    """The agent stays down with closed sockets, although a query was waiting. raftctl says so, and one restart ends it. A crash does not."""
    host = hosts[k - 1]
    edit_agent(host, '[Service]\nEnvironment="OPTIONS=--misspelt"\nExecStartPre=sleep 1')
    host.systemctl("stop", "raft-agent")
    with host.namespace.entered(), socket.socket(type=socket.SOCK_DGRAM) as client:
        client.sendto(dns_client.encode(WEB, "A", None), ("127.0.0.1", 8600))
    assert "Job for raft-agent.service failed" in host.systemctl("start", "raft-agent", check=False).stderr
    wait_for(lambda: host.show("raft-agent.socket", "ActiveState") == "inactive", "the sockets to close", interval=0.1)
    with pytest.raises(ConnectionRefusedError):
        resolve(host)
    assert resolves_other_names(host) and "agent on this host: [-]failed" in host.raftctl("health", check=False)
    assert "systemctl restart raft-agent" in host.run("raftctl", "service", "list", check=False).stderr
    assert host.show("raft-agent", "ActiveState") == "failed"
    wait_for(lambda: host.journal_text().count("unrecognized option '--misspelt'") == 1, "one line about the option", interval=0.2)

    edit_agent(host, "")
    host.systemctl("restart", "raft-agent")
    wait_for(lambda: getent(host) == BOTH, "the resolver to use the agent again", interval=0.2)
    host.systemctl("kill", "--kill-who=main", "--signal=KILL", "raft-agent")
    wait_for(lambda: host.show("raft-agent", "NRestarts") == "1", "a restart", interval=0.2)
    wait_resolves([host], BOTH)


@pytest.mark.parametrize("k, resolver", [(2, "dnsmasq"), (3, "systemd-resolved")])
def test_programs_resolve_services_and_other_names(hosts, k, resolver):
    """getent follows a drain without a cache. Other names work while the agent is down, and the setup survives the resolver's restart."""
    host = hosts[k - 1]
    assert getent(host) == BOTH and resolves_other_names(host)
    drain, finish = recipe("Drain for maintenance")
    for steps, addresses in (drain, []), (finish, BOTH):
        for server in hosts[:2]:
            server.shell(steps)
        wait_resolves([host], addresses)
        assert getent(host) == addresses
    host.systemctl("stop", "raft-agent.socket", "raft-agent")
    assert host.run("timeout", 2, "getent", "hosts", WEB, check=False).stdout == "" and resolves_other_names(host)
    host.systemctl("start", "raft-agent")
    wait_for(lambda: getent(host) == BOTH, "the resolver to use the agent again", interval=0.2)
    host.systemctl("restart", resolver)
    wait_for(lambda: getent(host) == BOTH, "the restarted resolver to use the agent", interval=0.2)
    for options, addresses in (["--off"], []), ([], BOTH):
        host.systemctl("reset-failed")  # So many restarts would reach the start limit.
        assert [json.loads(host.raftctl("service", "resolver", "--json", *options))["changed"] for _ in range(2)] == [True, False]
        assert getent(host) == addresses and resolves_other_names(host)


def test_a_host_name_in_consul_resolves(hosts):
    """dnsmasq does not follow a CNAME, so programs behind it depend on the address that the agent adds."""
    name = "alias.service.consul"
    hosts[0].raftctl("service", "add", "alias", "--address", f"{hosts[0].name}.node.consul")
    wait_for(lambda: all(getent(host, name) == [ONE] for host in hosts[1:]), "both resolvers to find the address", interval=0.2)
    hosts[0].raftctl("service", "remove", "alias")
    wait_resolves(hosts, [], name)


def test_a_unit_that_stops_or_crashes_leaves_dns(env, hosts):
    """No periodic check is needed for that, nor for its return. A reload keeps it in DNS, and a misspelt unit is named."""
    host, name, delays = hosts[0], "slow.service.consul", []
    assert "ngnix" in host.raftctl("service", "add", "slow", "--unit", "ngnix")
    host.raftctl("service", "add", "slow", 8080, "--unit", "nginx", "--interval", "1h")
    host.systemctl("reload", "nginx")
    assert resolve(host, name) == [ONE]
    host.systemctl("stop", "nginx")
    wait_resolves(hosts, [], name)
    for _ in range(9):
        host.shell("systemctl reset-failed; systemctl start nginx")
        wait_resolves(hosts, [ONE], name)
        pid = host.show("nginx", "MainPID")
        process = os.open(host.path(f"/proc/{pid}"), os.O_RDONLY)
        began = time.monotonic()
        signal.pidfd_send_signal(process, signal.SIGKILL)
        os.close(process)
        wait_resolves(hosts, [], name)
        delays.append((time.monotonic() - began) * 1000)
        wait_for(lambda: "nginx.service is failed" in instances(hosts[2], "slow")[0]["reason"], "the reason", interval=0.1)
    env.note(f"a crashed unit left DNS on all hosts in {statistics.median(delays):.0f} ms (median of 9; at most {max(delays):.0f} ms)")
    host.shell("systemctl start nginx; raftctl service remove slow")


@pytest.mark.parametrize("action", ["upgrade", "crash"])
def test_a_new_agent_process_withdraws_nothing(hosts, action):
    """Both its own host and another one answer every query in full meanwhile."""
    host = hosts[0]
    before = host.show("raft-agent", "InvocationID")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        if action == "upgrade":
            done = pool.submit(install, host, package(), package("raft-kv-agent"))
        else:
            done = pool.submit(host.shell, "systemctl kill --kill-who=main --signal=KILL raft-agent; sleep 2; systemctl start raft-agent")
        while not concurrent.futures.wait([done], 0.02).done:
            assert resolve(hosts[2]) == BOTH
            assert action == "crash" or resolve(host) == BOTH
        done.result()
    assert resolve(host) == BOTH and host.show("raft-agent", "InvocationID") != before


def test_a_host_that_shuts_down_leaves_dns(env, hosts):
    """Even a last instance without checks leaves, which would outlast a silent host by ten minutes. A drain outlasts the reboot, and a
    service without any ordering still gets an answer while it stops."""
    host, name = hosts[0], "alone.service.consul"
    host.shell("raftctl service add alone; raftctl service drain web")
    host.run("systemd-run", "--unit=client", "--property", f"ExecStop=/bin/sh -c 'sleep 2; dig +short -p 8600 @127.0.0.1 {WEB} >/var/lib/at-stop'",
             "sleep", "infinity")
    wait_resolves(hosts, [ONE], name)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        began, done = time.monotonic(), pool.submit(host.power_off)
        wait_resolves(hosts[1:], [], name)
        env.note(f"the host left DNS {time.monotonic() - began:.2f} s after its shutdown began")
        done.result()
    host.power_on()
    wait_resolves(hosts[1:], [ONE], name)
    assert resolve(host) == [TWO] == host.path("/var/lib/at-stop").read_text().split()
    host.shell("raftctl service remove alone; raftctl service drain web --off")


def test_a_host_boots_without_a_quorum(hosts):
    """Its programs resolve the other hosts' services from the saved copy, and `health` calls that old."""
    host = hosts[2]
    on_each(hosts[:2], lambda other: other.systemctl("stop", "raft.target"))
    host.power_off()
    host.power_on()
    assert resolve(host) == getent(host) == BOTH and resolves_other_names(host)
    assert "ordering cycle" not in host.journal_text()
    wait_for(lambda: "[-]old copy" in host.raftctl("health", check=False), "health to report the copy", interval=0.5)
    on_each(hosts[:2], lambda other: other.systemctl("start", "raft.target"))

    def has_recovered():
        assert [resolve(each) for each in hosts] == [BOTH] * 3
        return all(map(is_healthy, hosts))

    wait_for(has_recovered, "the quorum", interval=0.1)


def test_an_application_registers_only_allowed_names(hosts):
    """Its sandboxed gateway reaches the agent, and withdrawing the name removes the instance."""
    host = hosts[0]
    host.shell("raftctl app add billing; raftctl app http billing 8510")
    register = ("""curl -s -o /dev/null -w '%{http_code}' -H "X-Consul-Token: $(head -n 1 /etc/raft/tokens/billing.token)" """
                """-X PUT -d '{"Name": "invoices"}' 127.0.0.1:8510/v1/agent/service/register""")
    assert host.shell(register) == "403"
    host.raftctl("service", "allow", "billing", "invoices")
    assert host.shell(register) == "200"
    wait_resolves(hosts, [ONE], "invoices.service.consul")
    host.raftctl("service", "allow", "billing", "invoices", "--off")
    wait_resolves(hosts, [], "invoices.service.consul")


def test_removing_the_package_and_installing_it_beside_consul(hosts):
    """A removal withdraws the services and disconnects the resolver. An installation leaves port 8600 to a program that has or needs it."""
    host, name = hosts[2], "removed.service.consul"
    host.raftctl("service", "add", "removed")
    wait_resolves(hosts, [host.address], name)
    host.run("dpkg", "--purge", "raft-kv-agent")
    wait_resolves(hosts[:2], [], name)
    assert "raft-dns" not in host.shell("ip link") and resolves_other_names(host) and is_healthy(host)
    assert host.shell("find /etc /var/lib -name 'raft-agent*' -o -path /etc/raft/services") == ""

    def check_stays_disabled():
        assert "the agent is disabled" in install(host, package("raft-kv-agent")).stderr
        assert host.systemctl("is-enabled", "raft-agent.socket", "raft-agent", check=False).stdout.split() == ["disabled"] * 2
        assert host.show("raft-agent.socket", "ActiveState") != "active"

    with host.namespace.entered():
        listener = socket.create_server(("127.0.0.1", 8600))
    with listener:
        check_stays_disabled()
    host.run("dpkg", "--purge", "raft-kv-agent")
    consul = host.path("/etc/systemd/system/multi-user.target.wants/consul.service")
    consul.symlink_to("/etc/systemd/system/consul.service")
    check_stays_disabled()
    consul.unlink()
    host.shell("systemctl enable --now raft-agent; raftctl service resolver")


def test_psql_follows_patroni(env, hosts):
    """The name leads to the primary after a switchover and after a power cut. So does the name that Patroni registers itself."""
    publish, look_up, psql = recipe("Find the PostgreSQL primary")
    client = hosts[2]
    first, second = start_databases(hosts[:2], register_service=True)
    on_each(hosts[:2], lambda host: host.shell(publish))

    def wait_reaches(database):
        database.wait_primary()
        began, address = time.monotonic(), database.host.address
        insert = f"PGCONNECT_TIMEOUT=3 {psql} -qAtc 'INSERT INTO writes VALUES (1) RETURNING inet_server_addr()' || true"
        wait_for(lambda: client.shell(insert).strip() == address, f"psql to reach {database.name}", interval=0.2)
        delay = time.monotonic() - began
        for service in "pg", "shop":
            wait_resolves([client], [address], f"primary.{service}.service.consul")
        return delay

    wait_reaches(first)
    expect_shown("discovery-primary", client.shell(look_up))
    first.switch_over_to(second)
    wait_reaches(second)
    second.host.cut_power()
    began = time.monotonic()
    wait_resolves([client], [ONE])
    env.note(f"a silent host left DNS after {time.monotonic() - began:.0f} s")
    env.note(f"psql reached the new primary {wait_reaches(first):.1f} s after its promotion")
