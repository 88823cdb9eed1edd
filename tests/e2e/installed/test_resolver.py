"""`raftctl service resolver` and the manual's other recipes for resolvers, on one booted host whose set-up each test changes."""

import json
import os
import re
import signal
import subprocess
import time

import manual
import pytest
from booted.installed_package import install, package
from booted.interruptions import interrupt
from booted.service_hosts import ServiceHosts, form_cluster
from booted.shared_hosts import discard, lifetime, shared
from cluster import wait_for
from prerequisites import prepared
from shown_output import expect_shown
from third_party.conda_programs import conda_program

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("resolver")]
WEB, ADDRESS = "web.service.consul", "10.0.0.1"
SITE_SERVER, OUTSIDE = "10.0.0.53", "10.0.9.9"  # The site's name server gives the second address to all names in site.example and consul.
UNIT, REPAIR_UNIT = "raft-agent-resolver.service", "raft-agent-resolver-repair.service"
NETWORK_FILE, MANAGER_FILE = "/usr/lib/systemd/network/00-raft-dns.network", "/usr/lib/NetworkManager/conf.d/raft-dns.conf"
RESOLVED_FILE, DNSMASQ_FILE = "/run/systemd/resolved.conf.d/site.conf", "/etc/dnsmasq.d/site.conf"
DNSMASQ_TEXT = "no-resolv\nbind-interfaces\nlisten-address=127.0.0.1\n"
UPSTREAM = f"server={SITE_SERVER}\n"


def write(host, path, text):
    host.path(path).parent.mkdir(parents=True, exist_ok=True)
    host.path(path).write_text(text, encoding="utf-8")


def recipe(heading, page="discovery"):
    return [block + "\n" for block in manual.blocks(manual.section(page, heading))]


def getent(host, name, prefix=""):
    return "".join(host.shell(f"{prefix} timeout 20 getent ahostsv4 {name} || true").split()[:1])


def resolves_other_names(host, prefix=""):
    return getent(host, f"uncached-{time.monotonic_ns()}.site.example", prefix) == OUTSIDE


def resolves_both(host, prefix=""):
    return getent(host, WEB, prefix) == ADDRESS and resolves_other_names(host, prefix)


def traces(host):
    """Lists what the command has left on the host."""
    return host.shell(f"""find /etc /sys/class/net -name raft-agent.conf -o -name {UNIT} -o -name 'raft-dns*'
                          systemctl list-units --no-legend --state=active,failed {UNIT}""").split()


def check_fails_without_traces(host, status, *words):
    result = host.run("raftctl", "service", "resolver", "--timeout", 2000, check=False)
    assert result.returncode == status and all(word in result.stderr for word in words), result
    assert traces(host) == []


def restart(host, unit):
    host.shell(f"systemctl reset-failed; systemctl restart {unit}")


def set_name_server(host, address):
    write(host, "/etc/resolv.conf", f"nameserver {address}\n")


def use_resolved(host, settings=f"DNS={SITE_SERVER}"):
    write(host, RESOLVED_FILE, f"[Resolve]\nFallbackDNS=\nLLMNR=no\nMulticastDNS=no\n{settings}\n")
    set_name_server(host, "127.0.0.53")
    restart(host, "systemd-resolved")


def use_dnsmasq(host):
    write(host, DNSMASQ_FILE, DNSMASQ_TEXT + UPSTREAM)
    set_name_server(host, "127.0.0.1")
    restart(host, "dnsmasq")


@shared
def booted():
    world = lifetime.enter_context(ServiceHosts())
    (host,) = world.add(1, debs=[package(), package("raft-kv-agent")])
    # dnsmasq would otherwise call the resolvconf of systemd-resolved.
    host.shell(f"""rm -f /etc/resolv.conf /sbin/resolvconf; touch /etc/resolv.conf; ip address add {SITE_SERVER}/32 dev lo
                   systemd-run --unit site-dns dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file= --no-resolv --no-hosts \
                       --bind-interfaces --listen-address={SITE_SERVER} --local=/#/ --address=/site.example/node.consul/{OUTSIDE}""")
    wait_for(lambda: OUTSIDE in host.run("dig", "+short", f"@{SITE_SERVER}", "site.example", check=False).stdout, "the site's name server")
    form_cluster([host])
    host.raftctl("service", "add", "web")
    return world


@pytest.fixture
def host():
    """A host on which neither a resolver nor a network manager runs."""
    world = booted()
    (only,) = world.all
    yield only
    if not only.is_running():
        discard()
        return
    world.print_journals()
    only.shell("""raftctl service resolver --off
                  systemctl stop systemd-resolved dnsmasq unbound NetworkManager systemd-networkd.socket systemd-networkd raft-agent-resolver-repair
                  rm -rf /run/systemd/network /run/systemd/netif/links/* /run/systemd/system/*; systemctl daemon-reload""")
    assert traces(only) == []


def test_fallback_servers_are_not_lost(host):
    """A systemd-resolved that would drop them is left as it is. The loss would otherwise show only after its next restart."""
    use_resolved(host, f"FallbackDNS={SITE_SERVER}")
    if int(host.shell("systemctl --version").split()[1]) < 257:
        check_fails_without_traces(host, 4, "only fallback servers")
    else:
        host.raftctl("service", "resolver")
    restart(host, "systemd-resolved")
    assert resolves_other_names(host)
    use_resolved(host, f"FallbackDNS={SITE_SERVER}\nDNS={SITE_SERVER}")
    host.raftctl("service", "resolver")
    assert resolves_both(host)


@pytest.mark.parametrize("use", [use_resolved, use_dnsmasq])
def test_a_change_that_programs_do_not_see_is_undone(host, use):
    """The message names resolv.conf."""
    use(host)
    set_name_server(host, SITE_SERVER)
    check_fails_without_traces(host, 1, "/etc/resolv.conf", "the change is undone")


def test_a_change_that_loses_a_members_name_is_undone(host):
    """The name is one that the site's own Consul resolves."""
    use_resolved(host)
    config = host.read_config()
    host.write_config(config.replace(ADDRESS, "db1.node.consul"))
    check_fails_without_traces(host, 1, "could resolve the member db1.node.consul before", "the change is undone\n")
    host.write_config(config)
    assert getent(host, "db1.node.consul") == OUTSIDE


def test_a_search_domain_that_hides_services_is_named(host):
    """The domain of another datacenter does no harm. With the manual's drop-in, short names resolve, also on a host that was connected before."""
    use_resolved(host, f"DNS={SITE_SERVER}\nDomains=site.example service.consul")
    check_fails_without_traces(host, 4, "search domain service.consul", "Domains= in /etc/systemd/resolved.conf", "the change is undone")
    use_resolved(host, f"DNS={SITE_SERVER}\nDomains=consul ~service.dc2.consul ~myservice.consul")
    host.raftctl("service", "resolver")
    host.shell("raftctl service resolver --off; resolvectl domain eth0 ~Service.DC1.consul")
    check_fails_without_traces(host, 4, "search domain Service.DC1.consul", "of the link eth0")
    host.shell("resolvectl revert eth0; raftctl service resolver")
    use_resolved(host, f"DNS={SITE_SERVER}\nDomains=service.consul")
    assert "search domain service.consul" in host.run("raftctl", "service", "resolver", check=False).stderr
    write(host, f"/run/systemd/system/{UNIT}.d/override.conf", recipe("Short names", "raft-agent")[0])
    host.shell("systemctl daemon-reload; raftctl service resolver")
    assert resolves_both(host) and host.shell("resolvectl query --legend=no web").split()[1] == ADDRESS


@pytest.mark.expensive
@pytest.mark.parametrize("is_connected", [True, False], ids=["connected", "not_connected"])
def test_the_recipe_for_short_names(host, is_connected):
    """Programs resolve a short name after the manual's steps, whether or not the resolver was connected before."""
    use_resolved(host)
    if is_connected:
        host.raftctl("service", "resolver")
    unit, steps = re.search(r"`systemctl edit (\S+)`(.*?)```", manual.section("raft-agent", "Short names"), re.S).groups()
    write(host, f"/run/systemd/system/{unit}.service.d/override.conf", recipe("Short names", "raft-agent")[0])
    host.shell("\n".join(["systemctl daemon-reload", *re.findall(r"`(.+?)`", steps)]))
    host.shell("cp /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf")  # On a usual host, resolv.conf is a link to that file.
    assert getent(host, "web") == ADDRESS and resolves_both(host)


def check_restart_keeps_the_link(host):
    link = host.show(UNIT, "InvocationID")
    for command in "systemctl restart systemd-resolved", "systemctl stop systemd-resolved; systemctl start systemd-resolved":
        host.shell(f"systemctl reset-failed; {command}")
        assert resolves_both(host) and host.show(UNIT, "InvocationID") == link


def test_a_restart_of_resolved_keeps_the_link(host):
    """The first lookup after the restart reaches the agent."""
    use_resolved(host)
    host.raftctl("service", "resolver")
    check_restart_keeps_the_link(host)


def test_a_link_that_cannot_be_set_up_is_undone(host):
    """Its unit is neither left enabled nor failed."""
    write(host, f"/run/systemd/system/{UNIT}.d/fail.conf", "[Service]\nExecStart=false\n")
    use_resolved(host)
    check_fails_without_traces(host, 4, "cannot set up the link", "the change is undone")


def test_edits_that_dnsmasq_has_not_read_are_named(host):
    """With an error, dnsmasq is not restarted, not even for --off. The loss of its server is noticed."""
    use_dnsmasq(host)
    host.raftctl("service", "resolver")
    write(host, DNSMASQ_FILE, "misspelt\n")
    assert "keeps its old configuration" in host.run("raftctl", "service", "resolver", "--off", check=False).stderr
    check_fails_without_traces(host, 4, f"line 1 of {DNSMASQ_FILE}")
    assert resolves_other_names(host)
    write(host, DNSMASQ_FILE, DNSMASQ_TEXT)
    check_fails_without_traces(host, 1, "still cannot resolve names outside .consul", "edits that it had not read")


def test_a_repetition_restarts_dnsmasq(host):
    """The interrupted command has changed the file, but dnsmasq has not read it yet."""
    use_dnsmasq(host)
    for command, address in ("raftctl service resolver", ADDRESS), ("raftctl service resolver --off", ""):
        assert interrupt(host, command, 1)
        host.shell(command)
        assert getent(host, WEB) == address


def test_off_fails_if_systemd_is_silent(host):
    """A unit whose state is unknown does not count as stopped."""
    use_dnsmasq(host)
    host.raftctl("service", "resolver")
    os.kill(host.pid, signal.SIGSTOP)
    try:
        assert "systemd does not respond" in host.terminal("raftctl service resolver --off --timeout 500", status=5)
    finally:
        os.kill(host.pid, signal.SIGCONT)
    host.raftctl("service", "resolver", "--off")
    assert getent(host, WEB) == ""


def test_an_agent_on_another_port_is_named(host):
    """Nothing is changed then."""
    use_resolved(host)
    write(host, "/run/systemd/system/raft-agent.socket.d/port.conf",
          "[Socket]\nListenDatagram=\nListenDatagram=127.0.0.1:8601\nListenStream=/run/raft/agent.sock\n")
    host.shell("systemctl daemon-reload; systemctl restart raft-agent.socket raft-agent")
    check_fails_without_traces(host, 1, "the agent does not answer DNS queries at 127.0.0.1:8600")
    host.shell("rm -r /run/systemd/system/*; systemctl daemon-reload; systemctl restart raft-agent.socket raft-agent")


def test_the_boot_gets_no_ordering_cycle(host):
    """A path unit may wait for the network. One that waits for nss-lookup.target is named, and nothing is changed."""
    write(host, "/run/systemd/system/inbox.service", "[Service]\nExecStart=true\n")
    path_unit = "[Unit]\nWants={0}\nAfter={0}\n[Path]\nPathExists=/inbox\n[Install]\nWantedBy=paths.target\n"
    write(host, "/run/systemd/system/inbox.path", path_unit.format("nss-lookup.target"))
    use_resolved(host)
    host.shell("systemctl enable --runtime systemd-resolved; systemctl enable --runtime --now inbox.path")
    check_fails_without_traces(host, 4, "inbox.path starts after nss-lookup.target")
    write(host, "/run/systemd/system/inbox.path", path_unit.format("network-online.target"))
    host.shell("systemctl daemon-reload; raftctl service resolver")
    assert "cycle" not in host.run("systemd-analyze", "verify", "--man=no", "default.target", check=False).stderr
    host.systemctl("stop", "inbox.path")


def start_networkd(host):
    """Starts a systemd-networkd that wants DHCP on all further Ethernet links."""
    write(host, "/run/systemd/network/10-eth0.network", "[Match]\nName=eth0\n[Network]\nKeepConfiguration=yes\nLinkLocalAddressing=no\n")
    write(host, "/run/systemd/network/90-wired.network", "[Match]\nType=ether\n[Network]\nDHCP=yes\n")
    restart(host, "systemd-networkd")


def networkd_states(host):
    return [line.split()[-1] for line in host.shell("networkctl list --no-legend raft-dns raft-dns-peer").splitlines()]


def wait_for_repair(host):
    """Waits until the repair that follows a start of networkd has ended, and also the job that it may have queued for the link."""
    wait_for(lambda: host.shell(f"systemctl list-jobs --no-legend {REPAIR_UNIT} {UNIT}") == "", "the repair to end", interval=0.1)


def check_beside_networkd(host):
    wait_for_repair(host)  # A repair that is still running would take the place of the next one.
    assert networkd_states(host) == ["unmanaged"] * 2 and resolves_both(host)
    host.shell("resolvectl revert raft-dns")  # With udev, which these hosts lack, the restart itself can do this to an old systemd-resolved.
    restart(host, "systemd-networkd")
    host.run("/usr/lib/systemd/systemd-networkd-wait-online", "--timeout", 30)
    wait_for(lambda: resolves_both(host), "names to resolve after the restart of networkd", interval=0.2)


def test_networkd_leaves_the_link_alone(host):
    """That holds for one that started before the package was installed. A file that overrides the package's is named."""
    use_resolved(host)
    host.run("mv", NETWORK_FILE, "/root/saved")
    start_networkd(host)
    check_fails_without_traces(host, 4, "systemd-networkd manages the links", "the change is undone")
    host.run("mv", "/root/saved", NETWORK_FILE)
    host.raftctl("service", "resolver")
    check_beside_networkd(host)


def test_a_late_repair_keeps_a_link_that_works(host):
    """The repair finds the settings missing, but acts only after the command has replaced the link and reported success."""
    folder = f"/run/systemd/system/{REPAIR_UNIT}.d"
    write(host, f"{folder}/hold.conf", f"[Service]\nEnvironment=PATH={folder}:/usr/bin:/bin\n")
    write(host, f"{folder}/systemctl", f'#!/bin/sh\necho held\nuntil [ -e {folder}/go ]; do sleep 0.1; done\nexec /bin/systemctl "$@"\n')
    use_resolved(host)
    host.shell(f"chmod +x {folder}/systemctl; systemctl daemon-reload; raftctl service resolver; resolvectl revert raft-dns")
    start_networkd(host)
    wait_for(lambda: "held" in host.shell(f"journalctl --output=cat --unit {REPAIR_UNIT}").split(), "the repair to decide", interval=0.1)
    host.raftctl("service", "resolver")
    link = host.show(UNIT, "InvocationID")
    write(host, f"{folder}/go", "")
    wait_for_repair(host)
    assert host.show(UNIT, "InvocationID") == link and resolves_both(host)


def test_network_manager_leaves_the_link_alone(host):
    """That holds for one that started before the package was installed, and has its own list of unmanaged devices."""
    def state(link):
        return host.shell(f"nmcli --get-values GENERAL.STATE device show {link} || true")

    use_resolved(host)
    write(host, "/etc/NetworkManager/conf.d/site.conf", "[main]\ndns=none\n[keyfile]\nunmanaged-devices=interface-name:eth0\n")
    host.shell(f"mv {MANAGER_FILE} /root/saved; systemctl start NetworkManager; nm-online --wait-for-startup; mv /root/saved {MANAGER_FILE}")
    host.raftctl("service", "resolver")
    # NetworkManager examines links in the order of their creation, so it has decided about ours when it has taken this one.
    host.shell("ip link add later type veth peer name later-peer")
    wait_for(lambda: state("later") and "unmanaged" not in state("later"), "NetworkManager to take another link", interval=0.1)
    host.shell("ip link delete later")
    assert all("unmanaged" in state(link) for link in ("raft-dns", "raft-dns-peer", "eth0")) and resolves_both(host)


@pytest.mark.expensive
def test_an_old_resolved_reaches_the_agent(host):
    """The systemd-resolved of Debian 11 sends queries through the link, as that of Ubuntu 22.04 does. The agent still listens only on loopback."""
    subprocess.run(["cp", "-a", f"{prepared('debian-11-systemd')}/.", host.path("/opt/old")], check=True)
    libraries = next(host.path("/opt/old/lib").glob("*-linux-gnu")).name
    write(host, "/run/systemd/system/systemd-resolved.service.d/old.conf",
          f"[Service]\nType=notify\nExecStart=\nExecStart=!!/opt/old/lib/{libraries}/ld-2.31.so "
          f"--library-path /opt/old/lib/systemd:/opt/old/lib/{libraries}:/opt/old/usr/lib/{libraries} /opt/old/lib/systemd/systemd-resolved\n")
    host.systemctl("daemon-reload")
    use_resolved(host)
    host.raftctl("service", "resolver")
    assert resolves_both(host)
    check_restart_keeps_the_link(host)
    assert {line.split()[4] for line in host.shell("ss -Hlntu sport 8600").splitlines()} == {"127.0.0.1:8600"}
    # systemd-resolved must fetch so many SRV records over TCP.
    many = [{"name": "many", "id": f"many{k}", "address": f"10.1.0.{k}", "port": 80} for k in range(1, 101)]
    write(host, "/etc/raft/services/many.json", json.dumps({"services": many}))
    host.systemctl("reload", "raft-agent")
    wait_for(lambda: host.shell("dig +short +tcp many.service.consul SRV || true").count("\n") == len(many), "all records", interval=0.2)
    host.shell("rm /etc/raft/services/many.json; systemctl reload raft-agent")
    start_networkd(host)
    host.shell("raftctl service resolver --off; raftctl service resolver")
    check_beside_networkd(host)


def test_the_recipe_for_unbound(host):
    """This unbound validates with DNSSEC, and filters private addresses."""
    settings, commands = recipe("Connect unbound", "raft-agent")
    # No reply matches this trust anchor, so only the domains that are declared insecure resolve.
    write(host, "/etc/unbound/unbound.conf.d/root-auto-trust-anchor-file.conf", f'server:\n trust-anchor: ". DS 1 8 2 {"0" * 64}"\n')
    write(host, "/etc/unbound/unbound.conf.d/site.conf",
          'server:\n interface: 127.0.0.1\n private-address: 10.0.0.0/8\n private-domain: site.example\n domain-insecure: site.example\n'
          f'forward-zone:\n name: "."\n forward-addr: {SITE_SERVER}\n')
    write(host, "/etc/unbound/unbound.conf.d/raft-agent.conf", settings)
    set_name_server(host, "127.0.0.1")
    said = host.shell(commands)
    expect_shown("discovery-unbound", said)
    assert ADDRESS in said and resolves_both(host)
    host.shell("raftctl service drain web")
    assert getent(host, WEB) == ""
    host.shell("raftctl service drain web --off; rm /etc/unbound/unbound.conf.d/raft-agent.conf")
    assert getent(host, WEB) == ADDRESS


def test_the_recipe_for_containers(host):
    """A network namespace with its own resolv.conf stands in for the container. Its network appears after the socket has opened."""
    drop_in, commands = recipe("Resolve from containers", "raft-agent")
    command, check = commands.splitlines()
    resolv_conf = f"nameserver 172.17.0.1\nnameserver {SITE_SERVER}\n"
    inside = "ip netns exec box"
    use_resolved(host)
    write(host, "/run/systemd/system/raft-agent.socket.d/override.conf", drop_in)
    write(host, "/etc/netns/box/resolv.conf", resolv_conf)
    host.shell(f"""systemctl daemon-reload; {command}
                   ip netns add box; ip link add docker0 up type veth peer name eth0 netns box; ip address add 172.17.0.1/16 dev docker0
                   ip -n box address add 172.17.0.2/16 dev eth0; ip -n box link set eth0 up; ip -n box route add default via 172.17.0.1""")
    expect_shown("discovery-container-address", host.shell(check))
    assert resolves_both(host, inside) and getent(host, WEB, f"{inside} env RES_OPTIONS=use-vc") == ADDRESS
    host.shell("rm -r /run/systemd/system/*; systemctl daemon-reload; systemctl restart raft-agent.socket")
    write(host, "/etc/netns/box/resolv.conf", resolv_conf.splitlines()[0])
    write(host, DNSMASQ_FILE, f"no-resolv\nbind-interfaces\nlisten-address=172.17.0.1\n{UPSTREAM}")
    host.shell("systemctl start dnsmasq; raftctl service resolver")
    assert resolves_both(host, inside)
    host.shell("raftctl service resolver --off; ip link delete docker0; ip netns delete box")


def test_consul_needs_its_address_beside_the_link(host, tmp_path):
    """The manual quotes its error, and has the setting that ends it."""
    def validate(**settings):
        (tmp_path / "consul.json").write_text(json.dumps({"data_dir": str(tmp_path), "disable_update_check": True, **settings}), encoding="ascii")
        command = host.namespace.inside("env", "CHECKPOINT_DISABLE=1", conda_program("consul"), "validate", tmp_path / "consul.json")
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False).stdout

    use_resolved(host)
    assert "is valid" in validate()
    host.raftctl("service", "resolver")
    assert "Multiple private IPv4 addresses found" in validate()
    assert "is valid" in validate(**json.loads(recipe("The address 192.0.0.8", "raft-agent")[0]))


@pytest.mark.parametrize("is_running", [True, False])
def test_a_removal_leaves_nothing_behind(host, is_running):
    """That includes the removal from a system that is not running, for which a /run without systemd stands in."""
    use_dnsmasq(host)
    use_resolved(host)
    host.raftctl("service", "resolver")
    if is_running:
        host.run("dpkg", "--remove", "raft-kv-agent")
    else:
        host.run("unshare", "--mount", "sh", "-ec", "mount -t tmpfs none /run; dpkg --remove raft-kv-agent")
        host.shell(f"systemctl stop {UNIT}")
    assert traces(host) == [] and host.shell("find /usr/lib/systemd /usr/lib/NetworkManager -name '*raft-dns*'") == ""
    assert resolves_other_names(host)
    install(host, package("raft-kv-agent"))


def test_the_link_outlasts_its_unit_in_a_shutdown(host):
    """A service without any ordering resolves names while it stops."""
    use_resolved(host)
    host.raftctl("service", "resolver")
    lookup = f"until systemctl is-active {UNIT} | grep -q inactive; do sleep 0.1; done; getent hosts 7f000001.addr.consul >/var/lib/at-stop"
    host.run("systemd-run", "--unit=client", "--property", f"ExecStop=/bin/sh -c '{lookup}'", "sleep", "infinity")
    host.power_off()
    assert (host.root / "var/lib/at-stop").read_text(encoding="ascii").startswith("127.0.0.1 ")
