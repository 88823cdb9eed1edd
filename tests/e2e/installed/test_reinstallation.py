"""What a removal, a new installation and a purge of the packages do to a booted host that uses sync, applications and discovery."""

import manual
import pytest
from booted.connected_services import add_service, eventually, put, wait_status, wait_variable
from booted.installed_package import package, upload
from booted.service_hosts import ServiceHosts, form_cluster
from booted.shared_hosts import discard, lifetime, shared
from prerequisites import prepared
from shown_output import expect_shown

pytestmark = [pytest.mark.expensive, pytest.mark.long, pytest.mark.xdist_group("reinstallation")]
CORE, GATEWAY, AGENT = NAMES = ("raft-kv", "raft-kv-http", "raft-kv-agent")
UNITS = ["raft@1.service", "raft-bridge.socket", "raft-bridge.service", "raft-app.socket", "raft-socket@mail.socket", "raft-sync@shop.service",
         "raft-backup.timer", "raft-sync-metrics.timer", "raft-http.socket", "raft-http@billing.socket", "raft-agent.socket", "raft-agent.service",
         "raft-agent-resolver.service", "raft-wanted@shop.service.target", "raft-monitor.socket"]
SETUP = """
systemctl start raft-http.socket raft-agent systemd-resolved
printf 'no-resolv\\nbind-interfaces\\nlisten-address=127.0.0.1\\n' >/etc/dnsmasq.d/site.conf
rm -f /etc/resolv.conf /sbin/resolvconf; echo nameserver 127.0.0.53 >/etc/resolv.conf; systemctl start dnsmasq
printf '[socket mail]\\nprefix = mail/\\n' >>/etc/raft/raft.conf
systemctl enable raft-socket@mail.socket; systemctl restart raft-bridge.socket
raftctl put shop/MODE first; raftctl connect shop shop/ --format env; systemctl enable --now shop
raftctl app add billing; raftctl app http billing 8510
raftctl service add web; raftctl service resolver
raftctl monitor 7701
mkdir -p /var/lib/prometheus/node-exporter; systemctl enable --now raft-backup.timer raft-sync-metrics.timer
"""


def install(host, kind, *names):
    if kind == "deb":
        command, files = "dpkg --install", [package(name) for name in names]
    else:
        command, files = "rpm --install --nodeps", [next(prepared("rpms").glob(f"*/{name}-[0-9]*.x86_64.rpm")) for name in names]
    upload(host, *files)
    return host.shell(f"cd /root; {command} {' '.join(file.name for file in files)} 2>&1")


def remove(host, kind, *names):
    command = "dpkg --remove" if kind == "deb" else "rpm --erase"
    return host.shell(f"{command} {' '.join(names)} 2>&1")


def set_up(kind):
    """Boots a host on which all of UNITS run. The Debian base system has rpm too, so it can install both kinds of packages."""
    (host,) = lifetime.enter_context(ServiceHosts()).add(1, debs=[])
    install(host, kind, *NAMES)
    # The host is now like one from an image that was booted once, and whose gateway runs.
    host.shell("cp /etc/raft/private/http.token /root/image.token; systemctl start raft-http")
    form_cluster([host])
    get = 'curl -s -o /dev/null -w "%{{http_code}}" -H "X-Consul-Token: $(cat {})" 127.0.0.1:8500/v1/kv/missing'
    assert [host.shell(get.format(path)) for path in ("/root/image.token", "/etc/raft/private/http.token")] == ["403", "404"]
    add_service(host, "shop", "ExecStartPre=cat ${RAFT_SYNC_DIR}/env")
    host.shell(SETUP)
    return host


@shared
def debian_host():
    return set_up("deb")


def running(host):
    states = host.systemctl("is-active", *UNITS, check=False).stdout.split()
    return [unit for unit, state in zip(UNITS, states) if state == "active"]


def check_works(host, mode):
    """The units are checked before any request, because a request would start some of them."""
    eventually(lambda: running(host) == UNITS, "all units to run")
    eventually(host.writes, "a write")
    for unit in "raft@1", "raft-bridge", "raft-http", "raft-http@billing", "raft-agent":
        eventually(lambda: host.run("curl", "-fs", f"127.0.0.1:7701/{unit}/metrics", check=False).returncode == 0, f"the metrics of {unit}")
    put(host, "shop/", {"MODE": mode})
    wait_variable(host, "shop", "MODE", mode)
    assert host.shell('curl -sS -X PUT -d 1 -H "X-Consul-Token: $(cat /etc/raft/tokens/billing.token)" 127.0.0.1:8510/v1/kv/billing/a') == "true"
    for resolver in ("127.0.0.53", "127.0.0.1"):
        eventually(lambda: host.shell(f"dig +short @{resolver} web.service.consul").split() == [host.address], f"an answer from {resolver}")


def check_purge_by_hand(host):
    """The manual's commands for rpm leave nothing but the service's own drop-in, which no longer starts sync."""
    remove(host, "rpm", *NAMES)
    host.shell(manual.blocks(manual.section("special-setups", "Clean up after the rpms"))[0])
    assert host.shell("find /etc/systemd/system -name 'raft*' -not -type d").split() == ["/etc/systemd/system/shop.service.d/raft-sync.conf"]
    assert "raft-sync@" not in host.show("shop", "Wants")
    host.systemctl("restart", "shop")
    wait_variable(host, "shop", "MODE", "third")


@pytest.mark.parametrize("kind", ["rpm", "deb"])
def test_an_installation_restores_what_the_removal_has_stopped(kind):
    """That holds for all packages together, and for the gateway and the agent without the store. What the operator has turned off stays off."""
    host = debian_host() if kind == "deb" else set_up(kind)
    assert "this host no longer resolves names in .consul" in remove(host, kind, GATEWAY, AGENT)
    assert running(host) == [unit for unit in UNITS if not unit.startswith(("raft-http", "raft-agent"))]
    with_apt, check_units = manual.blocks(manual.section("installation", "Install the gateway and the agent"))
    if kind == "deb":
        host.shell(f"cd /root; {with_apt}")
    else:
        install(host, kind, GATEWAY, AGENT)
    check_works(host, "second")
    expect_shown("installation-optional-units", host.terminal(check_units))

    remove(host, kind, *NAMES)
    assert running(host) == [] and host.terminal("systemctl list-units --no-legend --state=active 'raft*'") == ""
    host.systemctl("restart", "shop")
    wait_variable(host, "shop", "MODE", "second")
    install(host, kind, *NAMES)
    check_works(host, "third")

    turned_off = ["raft-backup.timer", "raft-http@billing.socket"]
    host.shell(f"systemctl disable --now {' '.join(turned_off)}; raftctl service resolver --off")
    remove(host, kind, *NAMES)
    install(host, kind, *NAMES)
    wait_status(host, "shop", "up to date")
    assert set(UNITS) - set(running(host)) == {*turned_off, "raft-agent-resolver.service"}
    host.raftctl("service", "resolver")
    if kind == "rpm":
        check_purge_by_hand(host)
        discard()


def test_a_purge_leaves_services_their_configuration():
    """A service still gets its variables and can read its files after a reboot. A new cluster changes them only after a new `connect`."""
    host = debian_host()
    put(host, "shop/", {"MODE": "last"})
    wait_variable(host, "shop", "MODE", "last")
    host.shell("systemctl mask raft-sync@.service; mkdir /run/systemd/system/raft-agent.service.d")
    host.path("/run/systemd/system/raft-agent.service.d/wrong.conf").write_text("[Service]\nEnvironment=OPTIONS=--misspelt\n")
    host.shell("systemctl daemon-reload; ! systemctl restart raft-agent")
    said = host.shell(f"dpkg --purge {' '.join(NAMES)} 2>&1")
    assert "raft" not in host.systemctl("--failed").stdout and "raft-wanted" not in host.systemctl("list-units", "--all").stdout
    [clean_up] = manual.blocks(manual.section("special-setups", "Delete the files of connected services"))
    assert "shop.service keeps its last files and variables" in said, said
    assert all(line in said for line in clean_up.splitlines()), said
    left = host.shell("find /etc /var/lib -name 'raft*' -not -path '/var/lib/dpkg/*' -not -name raft-backup").split()
    assert sorted(left) == ["/etc/systemd/system/shop.service.d/raft-sync.conf", "/var/lib/raft-sync"]
    host.power_off()
    host.power_on()
    wait_variable(host, "shop", "MODE", "last")

    install(host, "deb", CORE)
    form_cluster([host])
    put(host, "shop/", {"MODE": "new"})
    assert "raft-sync@" not in host.show("shop", "Wants") and "shop" not in host.raftctl("health")
    host.raftctl("connect", "shop", "shop/", "--format", "env")
    wait_variable(host, "shop", "MODE", "new")

    host.run("dpkg", "--purge", CORE)
    host.shell(clean_up)
    assert host.shell("find /etc /var/lib -name 'raft-sync*'") == "" and host.show("shop", "DropInPaths") == ""
    discard()
