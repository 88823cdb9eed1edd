"""Tests the applications' port with the real package and systemd: a host with a member, a client host, and a container."""

import concurrent.futures
import contextlib
import json
import re
import shutil
import threading
import urllib.parse

import pytest
import manual
import resp
from booted.booted_hosts import is_healthy
from booted.installed_package import SOCKET, install, package
from booted.service_hosts import ServiceHosts, form_cluster
from booted.shared_hosts import lifetime, shared
from cluster import wait_for
from machine import Machine
from namespaces.hosts import NetworkNamespace
from operating.app_port import ask
from prerequisites import prepared

pytestmark = [pytest.mark.expensive, pytest.mark.xdist_group("app-port")]
BRIDGE, PORTS = "raft-bridge.service", "raft-bridge-ports.service"
DROP_IN = f"/run/systemd/system/{BRIDGE}.d"


@shared
def booted():
    hosts = lifetime.enter_context(ServiceHosts())
    [first] = hosts.add(1, debs=[package()])
    form_cluster([first])
    first.shell("raftctl app add billing --cache 1MiB; raftctl app password billing /root/billing.password")
    return hosts


@pytest.fixture
def host():
    first = booted().all[0]
    first.raftctl("app", "listen", "127.0.0.1:6381", "--force")
    return first


def password():
    return booted().all[0].path("/root/billing.password").read_text(encoding="ascii").strip()


def dial(host, port=6381):
    with host.namespace.entered():
        return resp.Connection(("127.0.0.1", port))


def log_in(host, port=6381):
    connection = dial(host, port)
    ask(connection, "AUTH", password())
    return connection


def is_refused(host, port=6381):
    try:
        with dial(host, port):
            return False
    except ConnectionRefusedError:
        return True


def await_new_bridge(host, old_pid):
    wait_for(lambda: host.show(BRIDGE, "MainPID") not in ("0", old_pid) and host.show(BRIDGE, "ActiveState") == "active", "a new bridge", interval=0.2)


@contextlib.contextmanager
def connecting(host):
    """Connects again and again until the block ends, and fails if a connection is refused. A killed bridge may reset an accepted one."""
    ended = threading.Event()

    def loop():
        n_served = 0
        while not ended.wait(0.005):
            with dial(host) as connection:
                n_served += connection.ask("AUTH", secret).kind == b"+"
        return n_served

    secret = password()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(loop)
        try:
            yield
        finally:
            ended.set()
        print(f"{result.result()} connections were served, and none was refused")
        assert result.result() > 0


def test_app_listen_under_systemd_disconnects_nobody(host):
    """The bridge keeps its process and its clients while the port moves, fails to move, closes and opens. systemd stores only an open port."""
    pid = host.show(BRIDGE, "MainPID")
    with log_in(host) as remote, resp.Connection(str(host.path(SOCKET))) as local:
        host.raftctl("app", "listen", "6382", "--force")
        assert is_refused(host) and not is_refused(host, 6382)
        before = host.read_config()
        assert "Permission denied" in host.terminal("raftctl app listen 81 --force", status=4)
        assert host.read_config() == before and not is_refused(host, 6382) and host.show(BRIDGE, "NFileDescriptorStore") == "1"
        host.raftctl("app", "listen", "off")
        assert is_refused(host, 6382) and host.show(BRIDGE, "NFileDescriptorStore") == "0"
        assert host.raftctl("app", "listen") == "OK the applications' port is open at 127.0.0.1:6381\n"
        assert ask(remote, "SET", "a", "1") == b"OK" and ask(local, "GET", "billing/a") == b"1"
    assert host.show(BRIDGE, "MainPID") == pid and "bridge on this host" not in host.raftctl("health")


def test_a_restart_of_the_bridge_refuses_no_connection(host):
    """This holds for each way in which the bridge restarts, including an upgrade of the package."""
    steps = [f"systemctl restart {BRIDGE}", "systemctl restart raft-bridge.socket", f"systemctl kill --signal=KILL {BRIDGE}",
             f"systemctl daemon-reexec; systemctl kill --signal=ABRT {BRIDGE}"]
    with connecting(host):
        for step in [*steps, None]:
            pid = host.show(BRIDGE, "MainPID")
            if step:
                host.shell(step)
            else:
                install(host, package())
            await_new_bridge(host, pid)
            log_in(host).close()


def free_for_others(host, *ports):
    """Returns those of the ports at which the user nobody can listen."""
    listen = "timeout 2 setpriv --reuid=nobody --regid=nogroup --clear-groups nc -l 127.0.0.1"
    return [port for port in ports if "Address already in use" not in host.terminal(f"{listen} {port} || true")]


def test_no_other_user_takes_the_ports_of_a_stopped_bridge(host):
    """The reservations follow a restart and a reload, outlast an error in raft.conf, and begin and end with the bridge's socket unit."""
    config = host.read_config()
    host.write_config(config.replace("[bridge]\n", "[bridge]\nredis_listen = tcp://127.0.0.1:6380\n"))
    host.shell(f"(umask 077; echo sesame >/etc/raft/private/redis.password); systemctl restart {BRIDGE}")
    with dial(host, 6380) as redis, log_in(host):
        ask(redis, "AUTH", "sesame")
        host.systemctl("stop", BRIDGE)
    assert free_for_others(host, 6380, 6381, 6382) == [6382] and is_refused(host)

    host.shell(f"systemctl start {BRIDGE}; raftctl app listen 6382 --force; systemctl stop {BRIDGE}")
    assert free_for_others(host, 6380, 6381, 6382) == [6381]
    host.shell("echo nonsense >>/etc/raft/raft.conf; systemctl restart raft-bridge-ports; sed -i '$d' /etc/raft/raft.conf")
    assert free_for_others(host, 6380, 6382) == []
    host.systemctl("stop", "raft-bridge.socket")
    wait_for(lambda: host.show(PORTS, "ActiveState") == "inactive", "the end of the reservations")
    assert free_for_others(host, 6380, 6382) == [6380, 6382]
    host.systemctl("start", "raft-bridge.socket")
    wait_for(lambda: host.show(PORTS, "ActiveState") == "active", "the reservations")
    assert free_for_others(host, 6380, 6382) == []

    host.write_config(config)
    host.systemctl("restart", BRIDGE)
    log_in(host).close()
    assert free_for_others(host, 6380, 6381, 6382) == [6380, 6382]


def test_no_other_user_takes_the_port_of_a_crashed_bridge(host):
    """A client that connects while the bridge is down is served by its successor."""
    host.shell(f"mkdir {DROP_IN}; printf '[Service]\\nRestartSec=1h\\n' >{DROP_IN}/pause.conf; systemctl daemon-reload; systemctl kill --signal=KILL {BRIDGE}")
    wait_for(lambda: host.show(BRIDGE, "SubState") == "auto-restart", "the bridge to be down")
    assert free_for_others(host, 6381, 6390) == [6390]
    with dial(host) as waiting:
        # The reload comes last, because it would end the pause, and the restart could then stop a bridge that has accepted the client.
        host.shell(f"systemctl restart {BRIDGE}; rm -r {DROP_IN}; systemctl daemon-reload")
        ask(waiting, "AUTH", password())


def test_a_stored_port_follows_the_setting(host):
    """A restart after an edit drops the old address. A restart without the setting closes the port."""
    host.shell(f"sed -i 's/:6381$/:6383/' /etc/raft/raft.conf; systemctl restart {BRIDGE}")
    log_in(host, 6383).close()
    assert is_refused(host)
    host.shell(f"sed -i /^app_listen/d /etc/raft/raft.conf; systemctl restart {BRIDGE}")
    assert is_refused(host, 6383) and host.show(BRIDGE, "NFileDescriptorStore") == "0"


def test_the_advice_for_a_closed_port(host):
    """The command in each warning opens the port."""
    for cause in (f"systemctl stop raft-bridge.socket raft-app.socket {BRIDGE}", "sed -i 's/:6381$/:6384/' /etc/raft/raft.conf"):
        host.shell(cause)
        [warning] = json.loads(host.raftctl("health", "--json"))["closed_ports"]
        host.shell(re.search(r"run '(.*)'", warning["text"])[1])
        log_in(host, int(warning["address"].partition(":")[2])).close()
        assert "[!]" not in "".join(line for line in host.raftctl("health").splitlines() if "on this host" in line)


def test_the_port_of_a_client_host_survives_a_reboot(host):
    """The host was set up from copied files, so its bridge was neither running nor enabled at boot. Its raft.conf has no section [bridge]."""
    [client] = booted().add(2, debs=[package()])
    host.raftctl("init", "--add", client.address)
    shutil.copytree(host.path(f"/etc/raft/hosts/{client.address}"), client.path("/etc/raft"), dirs_exist_ok=True)
    client.write_config(client.read_config().partition("[bridge]")[0].rstrip())
    assert client.show(BRIDGE, "ActiveState") == "inactive"
    client.raftctl("app", "listen")
    log_in(client).close()
    client.power_off()
    client.power_on()
    wait_for(lambda: client.show(BRIDGE, "ActiveState") == "active", "the bridge to start without a client", interval=0.2)

    def is_accepted():
        with dial(client) as connection:
            return connection.ask("AUTH", password()).kind == b"+"

    wait_for(is_accepted, "the bridge to reach the cluster", interval=0.2)
    booted().destroy(client)


def test_a_container_reaches_the_port(host):
    """The manual's recipe works, also after a reboot in which the container network appears after the bridge has started.

    systemd-nspawn stands in for Docker. The container gets the network, the host name and the variable that the recipe asks of Docker."""
    add_network = "ip link add docker0 type bridge; ip address add 172.17.0.1/16 dev docker0; ip link set docker0 up"
    host.namespace.shell(add_network)
    recipe = manual.block("applications", "Run an application in a container", "app listen")
    refusal = host.terminal(recipe.splitlines()[0], status=2)
    host.shell(re.search(r"run: (.*)", refusal)[1].strip())
    log_in(host).close()
    host.raftctl("app", "listen", "off")
    said = host.shell(f'cd /root; docker() {{ echo "$@"; printenv REDIS_URL; }}\n{recipe}')
    name, url = re.search(r"^run --add-host (\S+):host-gateway --env REDIS_URL IMAGE\n(.*)$", said, re.M).groups()
    host.power_off()
    host.power_on()
    wait_for(lambda: is_healthy(host, 1), "the member", interval=0.2)
    assert "this host has no address 172.17.0.1" in host.raftctl("health") and host.show(BRIDGE, "NFileDescriptorStore") == "1"
    host.namespace.shell(add_network)

    container = Machine(prepared("services-system"), "container")
    try:
        (container.root / "etc/hosts").write_text(f"172.17.0.1 {name}\n", encoding="ascii")
        container.boot()
        host.namespace.shell(f"ip link add veth0 type veth peer name eth0 netns {container.pid}; ip link set veth0 master docker0 up")
        NetworkNamespace(container.pid).set_address("172.17.0.2", 16)
        address = urllib.parse.urlsplit(url)
        requests = f"AUTH {address.username} {address.password}\r\nSET from container\r\nSELECT 1\r\nSET page cached\r\n"
        script = f"exec 3<>/dev/tcp/{address.hostname}/{address.port}; cat >&3; head -n 4 <&3"
        assert container.run("bash", "-ec", script, input=requests).stdout.split() == 4 * ["+OK"]
    finally:
        container.stop()
    assert host.raftctl("get", "billing/from") == "container" and "closed port" not in host.raftctl("health")
