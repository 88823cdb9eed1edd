"""Breaks the programs of one booted host, and checks that `raftctl health` notices each fault and its repair."""

import re

import manual
import pytest
from booted.booted_hosts import is_healthy
from booted.installed_package import install, package
from booted.service_hosts import ServiceHosts, form_cluster
from booted.shared_hosts import lifetime, shared
from cluster import wait_for
from deadline import DEADLINE_S

pytestmark = [pytest.mark.expensive, pytest.mark.xdist_group("dying_programs")]


@shared
def booted():
    (host,) = lifetime.enter_context(ServiceHosts()).add(1, debs=[package(), package("raft-kv-http"), package("raft-kv-agent")])
    form_cluster([host])
    host.shell("raftctl app add billing; raftctl app http billing 8510; raftctl put web/a 1; raftctl connect nginx web/")
    return host


@pytest.fixture
def host():
    return booted()


def wait_healthy(host):
    wait_for(lambda: is_healthy(host, 1), "health to pass", timeout=2 * DEADLINE_S, interval=0.2)


def unit_lines(host):
    return re.findall(r"^units on this host: (.*)", host.raftctl("health", check=False), re.M)


def follow_advice(host, unit):
    """Requires that `health` fails because of the unit, and returns the output of the command that it advises."""
    said = host.terminal("raftctl health", status=1)
    return host.shell(re.search(rf"\[-\]{re.escape(unit)}: .*'(.*)'", said)[1])


def crash(host, unit):
    """Kills the unit's program, and waits until it runs again."""
    before = host.show(unit, "NRestarts")
    host.systemctl("kill", "--kill-who=main", "--signal=KILL", unit)
    wait_for(lambda: host.show(unit, "NRestarts") != before and host.show(unit, "ActiveState") == "active", "the restart", interval=0.1)


def occupy_the_gateways_port(host):
    host.run("systemd-run", "--unit=other", "--socket-property=ListenStream=127.0.0.1:8500", "true")


@pytest.mark.parametrize("name", ["raft-http", "raft-http@billing"], ids=["main", "application"])
def test_a_gateway_that_cannot_start(host, name):
    """A gateway rejects its address every second. `health` leads to the reason, and passes once the operator has stopped the gateway."""
    drop_in = host.path(f"/etc/systemd/system/{name}.socket.d/override.conf")
    drop_in.parent.mkdir(exist_ok=True)
    drop_in.write_text("[Socket]\nListenStream=0.0.0.0:8520\n", encoding="ascii")
    reopen = f"systemctl daemon-reload; systemctl stop {name}.service; systemctl restart {name}.socket"
    host.shell(f"{reopen}; systemctl start --no-block {name}.service")
    wait_for(lambda: int(host.show(name, "NRestarts")) > 0, "a restart", interval=0.1)
    wait_for(lambda: "loopback" in follow_advice(host, f"{name}.service"), "the reason in the journal", interval=0.2)
    host.systemctl("stop", f"{name}.socket", f"{name}.service")
    host.raftctl("health")
    drop_in.unlink()
    host.shell(f"{reopen}; systemctl start {name}.service")
    wait_healthy(host)


@pytest.mark.parametrize("name", ["raft@1", "raft-bridge", "raft-http", "raft-http@billing", "raft-agent", "raft-sync@nginx"],
                         ids=["member", "bridge", "gateway", "application", "agent", "sync"])
def test_a_program_that_is_up_between_its_crashes(host, name):
    """One crash leaves the host healthy. After three, `health` fails although the program runs, and a planned restart ends that."""
    unit = f"{name}.service"
    host.shell(f"systemctl restart {unit}; systemctl reset-failed {unit}")  # The member would otherwise reach its start limit.
    crash(host, unit)
    assert not unit_lines(host)
    crash(host, unit)
    crash(host, unit)
    assert "status=9/KILL" in follow_advice(host, unit)
    host.systemctl("restart", unit)
    assert not unit_lines(host)
    wait_healthy(host)


def test_a_gateway_that_rejects_its_token(host):
    """`health` warns once a gateway has rejected a token from before a removal, and the section that it names ends the warning."""
    def write():
        return host.shell('curl -s -H "X-Consul-Token: $(cat /etc/raft/tokens/billing.token)" -X PUT http://127.0.0.1:8510/v1/kv/a')

    host.shell("raftctl app remove billing; raftctl app add billing --prefix billing/")
    wait_for(lambda: "the token is from before" in write() and unit_lines(host), "a warning", interval=0.2)
    heading = re.search(r'\[!\]raft-http@billing.service: .*"(.*)"', host.raftctl("health"))[1]
    host.shell(re.search(r"run `(raftctl .*?)`", manual.section("special-setups", heading))[1].replace("NAME", "billing"))
    wait_for(lambda: write().strip() == "true", "a write", interval=0.2)
    assert not unit_lines(host)


def test_health_passes_with_twenty_gateways(host):
    """Root, an ordinary user with a credential, and a sandbox without a bus all get the status 0."""
    names = [f"app{k}" for k in range(20)]
    gateways = " ".join(f"raft-http@{name}" for name in names)
    host.shell("\n".join(f"raftctl app add {name}; raftctl app http {name}" for name in names) + f"\nsystemctl start {gateways}")
    host.shell("install -o nobody -m 600 /etc/raft/private/bridge.key /run/monitor.key")
    sandbox = "systemd-run --wait --pipe --quiet --property 'InaccessiblePaths=/run/systemd/private -/run/dbus'"
    for command in "raftctl", "runuser -u nobody -- raftctl --key /run/monitor.key", f"{sandbox} raftctl":
        assert "units on this host" not in host.terminal(f"{command} health --timeout 60000")
    host.shell(" ; ".join(f"raftctl app http {name} off" for name in names))


def test_a_socket_whose_port_is_taken(host):
    """An enabled socket that cannot listen fails `health`, whereas an idle socket is healthy."""
    host.systemctl("stop", "raft-http.socket", "raft-http.service")
    occupy_the_gateways_port(host)
    host.systemctl("start", "raft-http.socket", check=False)
    wait_for(lambda: "Address already in use" in follow_advice(host, "raft-http.socket"), "the reason in the journal", interval=0.2)
    host.shell("systemctl stop other.socket; systemctl restart raft-http.socket")
    assert not unit_lines(host)


def test_a_gateway_that_its_package_has_disabled():
    """A host is healthy without a gateway, and also after the gateway's installation has left port 8500 to another program."""
    with ServiceHosts() as world:
        (host,) = world.add(1, debs=[package()])
        form_cluster([host])
        occupy_the_gateways_port(host)
        assert "raft-http.socket is disabled" in install(host, package("raft-kv-http")).stderr
        host.raftctl("health")
