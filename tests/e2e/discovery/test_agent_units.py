"""Checks of units, against a mock of systemd on a private bus."""

import contextlib
import pathlib
import shutil
import signal
import socket
import subprocess
import time

import pytest
from agent import CATALOG, Agent
from cluster import Skip, free_ports, member_ready
from system_python import PYTHON

pytestmark = pytest.mark.cluster(n_members=1)
THERE = ["127.0.0.2"]


@pytest.fixture
def host(cluster):
    if not shutil.which("dbus-daemon") or subprocess.run([PYTHON, "-c", "import dbus, gi"], check=False).returncode != 0:
        raise Skip("dbus-daemon, python3-dbus or python3-gi is not installed")
    return Agent(cluster, "host2", THERE[0], wrapper=["INVOCATION_ID=1"])


@contextlib.contextmanager
def mock_systemd(cluster, host):
    bus = cluster.launch("bus", ["dbus-daemon", "--session", "--print-address", f"--address={host.bus}"], lambda bus: "guid=" in bus.log_since_start())
    mock = cluster.launch("systemd", [PYTHON, pathlib.Path(__file__).with_name("mock_systemd.py"), host.bus], member_ready)
    send = ["dbus-send", f"--bus={host.bus}", "--print-reply", "--dest=org.freedesktop.systemd1", "/org/freedesktop/systemd1"]
    yield lambda method, *states: subprocess.check_output([*send, f"test.Mock.{method}", *(f"string:{state}" for state in states)])
    mock.kill()
    bus.stop()


def test_states(env, cluster, agent, host):
    """Another host follows a unit, also under an alias. Without the bus, the last status stays even through a restart."""
    with mock_systemd(cluster, host) as systemd:
        host.define("web", check={"unit": "www"})
        host.define("typo", check={"unit": "ngnix"})
        host.wait_log("unit www.service is inactive")
        host.wait_log("unit ngnix.service is not-found")
        began, n_queries = time.monotonic(), int(systemd("CountQueries").split()[-1])
        for state, addresses in ("active", THERE), ("deactivating", []), ("reloading", THERE), ("failed", []), ("active", THERE):
            systemd("SetUnit", state)
            agent.wait_resolves("web", addresses)
        # The agent also asks for the state every 30 s. Without the signals, each change would need one of these queries.
        assert int(systemd("CountQueries").split()[-1]) - n_queries < 5
        env.note(f"{(time.monotonic() - began) / 5:.3f} s for a change")
        assert agent.resolve("typo") == []
    host.wait_log("keep their last status")
    host.process.stop()
    host.process.start()
    host.wait_log("keep their last status")
    assert agent.resolve("web") == host.resolve("web") == THERE
    with mock_systemd(cluster, host):
        agent.wait_resolves("web", [])


def test_start_of_a_unit(cluster, agent, host):
    """A unit that starts again is in DNS only when it listens, and does not wait for the interval of its check."""
    address = THERE[0], free_ports(1)[0]
    with mock_systemd(cluster, host) as systemd:
        with socket.create_server(address):
            systemd("SetUnit", "active")
            host.define("web", checks=[{"unit": "nginx"}, {"tcp": f":{address[1]}", "interval": "1h"}])
            agent.wait_resolves("web", THERE)
        systemd("SetUnit", "failed")
        agent.wait_resolves("web", [])
        systemd("SetUnit", "active")
        with cluster.connect() as client:
            cluster.wait("the refusal", lambda: b"refused" in client.ask("get", CATALOG + b"service/web/host2/web")[2])
        assert agent.resolve("web") == []
        with socket.create_server(address):
            agent.wait_resolves("web", THERE)
        systemd("SetUnit", "failed")
        host.wait_resolves("web", [])
        # A full backlog leaves the next probe without a result, and the success of the unit's last run must not stand in for it.
        with socket.create_server(address, backlog=0), socket.create_connection(address):
            systemd("SetUnit", "active")
            cluster.wait("the unit to start", lambda: b"is active" in host.request("GET", "/v1/agent/checks").body)
            assert host.resolve("web") == []


@pytest.mark.parametrize("state, n_keys", [("running", b"2"), ("stopping", b"0")])
def test_stop(cluster, client, agent, host, state, n_keys):
    """SIGTERM withdraws the services only while the host shuts down."""
    host.define("web")
    agent.wait_resolves("web", THERE)
    with mock_systemd(cluster, host) as systemd:
        systemd("SetSystem", state)
        host.process.stop()
    assert client.ask("count", CATALOG)[2] == n_keys


def test_shutdown(cluster, agent, host):
    """The agent withdraws at once, but answers until no other unit is stopping. After a soft reboot, its checks are critical."""
    agent.define("db")
    assert host.request("PUT", "/v1/agent/service/register", {"Name": "web", "Check": {"TTL": "1h", "Status": "passing"}}).status == 200
    agent.wait_resolves("web", THERE)
    with mock_systemd(cluster, host) as systemd:
        systemd("SetSystem", "stopping")
        systemd("SetUnit", "deactivating")
        host.process.signal(signal.SIGTERM)
        agent.wait_resolves("web", [])
        host.wait_log("still answering, because nginx.service has not stopped")
        host.wait_resolves("db", ["127.0.0.1"])
        systemd("SetUnit", "inactive")
        n_polls = int(systemd("CountPolls").split()[-1])
        host.process.wait_exit(0)
        # The agent would also exit after 90 s, but only after many more polls.
        assert int(systemd("CountPolls").split()[-1]) - n_polls < 10
    host.start()
    assert host.resolve("web") == [] and host.request("PUT", "/v1/agent/check/pass/service:web").status == 200
    agent.wait_resolves("web", THERE)
