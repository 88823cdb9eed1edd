"""How the agent finds its address and its sockets on hosts with an unusual network."""

import contextlib
import pathlib
import select
import signal
import socket
import subprocess
import threading

import pytest
from agent import CATALOG, Agent
from cluster import wait_for
from deadline import DEADLINE_S
from namespaces.hosts import Host
from store_clients import dns_client

pytestmark = pytest.mark.cluster(n_members=1)


@pytest.fixture
def host():
    with contextlib.closing(Host()) as new:
        new.shell("ip link set lo up; ip link add eth0 type veth peer name peer; ip link set peer up")
        new.set_address("10.9.0.1")
        yield new


def agent_with_member_at(cluster, host, member, start=True):
    config = pathlib.Path(cluster.dir, "routed.conf")
    config.write_text(pathlib.Path(cluster.config).read_text().replace("127.0.0.1", member))
    return Agent(cluster, address=None, host=host, options=["--config", config], start=start)


class Resolver:
    """The host's resolver, which forwards .consul to the agent, as dnsmasq would. The search list makes the agent's own lookup go there first.

    All other names have the address `member`. Their queries wait while that is None."""

    def __init__(self, cluster, host):
        self.agent = agent_with_member_at(cluster, host, "kv1", start=False)
        self.member, self.is_closed = "10.9.0.9", False
        resolv_conf = pathlib.Path(cluster.dir, "resolv.conf")
        resolv_conf.write_text("nameserver 127.0.0.1\nsearch service.consul site.invalid\noptions timeout:30 attempts:5\n")
        host.shell(f"mount --bind {resolv_conf} /etc/resolv.conf")
        with host.entered():
            self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", 53))
        self.thread = threading.Thread(target=self.serve)
        self.thread.start()

    def reply(self, query):
        is_for_ipv4 = query[-4:-2] == b"\0\1"
        record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + socket.inet_aton(self.member) if is_for_ipv4 else b""
        return query[:2] + b"\x81\x80\0\1\0" + bytes([is_for_ipv4]) + bytes(4) + query[12:] + record

    def serve(self):
        agent, clients, waiting = ("127.0.0.1", self.agent.port), {}, []
        while not self.is_closed:
            if select.select([self.socket], [], [], 0.05)[0]:
                message, sender = self.socket.recvfrom(4096)
                if sender == agent:
                    self.socket.sendto(message, clients[message[:2]])
                elif dns_client.read_name(message, 12)[0].endswith(".consul"):
                    clients[message[:2]] = sender
                    self.socket.sendto(message, agent)
                else:
                    waiting.append((message, sender))
            while waiting and self.member is not None:
                message, sender = waiting.pop()
                self.socket.sendto(self.reply(message), sender)

    def close(self):
        self.is_closed = True
        self.thread.join()
        self.socket.close()


@pytest.fixture
def resolver(cluster, host):
    with contextlib.closing(Resolver(cluster, host)) as new:
        yield new


def first_reply(agent, name):
    """Returns the reply to the first query that finds the starting agent's port open."""
    def ask():
        with contextlib.suppress(ConnectionRefusedError):
            return agent.query(name)
        return None

    return wait_for(ask, "the agent to open its port")


def test_first_start_behind_a_resolver_that_asks_the_agent(cluster, resolver):
    """Until it has its address, the agent replies SERVFAIL, publishes nothing, and obeys signals."""
    agent, resolver.member = resolver.agent, None
    agent.define("web")
    agent.process.start(wait=False)
    assert first_reply(agent, "web.service.consul").code == "SERVFAIL"
    agent.process.stop()
    agent.process.start(wait=False)
    assert first_reply(agent, "host1.node.consul").code == "SERVFAIL"
    agent.process.signal(signal.SIGHUP)
    assert agent.query("web.service.consul", tcp=True).code == "SERVFAIL" and agent.query("site.invalid").code == "REFUSED"
    assert cluster.raftctl("get", CATALOG.decode() + "node/host1").returncode == 1
    resolver.member = "10.9.0.9"
    agent.process.wait_ready()
    assert agent.resolve("web") == ["10.9.0.1"]


def test_restart_while_a_lookup_hangs(host, resolver):
    """The agent goes on with its saved address, and fails no query. If the lookup then yields another address, a restart keeps that one."""
    agent = resolver.agent
    agent.define("web")
    agent.start()
    host.shell("ip address add 10.8.0.1/24 dev eth0")
    resolver.member = None
    agent.process.stop()
    agent.process.start(wait=False)
    assert [record.value for record in first_reply(agent, "web.service.consul").answers] == ["10.9.0.1"]
    resolver.member = "10.8.0.9"
    agent.process.wait_exit(75)
    resolver.member = None
    agent.start()
    assert agent.resolve("web") == ["10.8.0.1"]


def test_a_saved_loopback_address_is_not_used(resolver):
    """The cluster may have grown beyond this host since the address was saved, so the agent waits for the lookup."""
    agent, resolver.member = resolver.agent, "127.0.1.1"
    agent.define("web")
    agent.start()
    assert agent.resolve("web") == ["127.0.0.1"]
    agent.process.stop()
    resolver.member = None
    agent.process.start(wait=False)
    assert first_reply(agent, "web.service.consul").code == "SERVFAIL"
    resolver.member = "10.9.0.9"
    agent.process.wait_ready()
    assert agent.resolve("web") == ["10.9.0.1"]


def test_start_while_dns_is_down(cluster, host):
    """The agent starts with its saved address for as long as an interface has it, and otherwise names the failed lookup."""
    hosts_file, resolv_conf = pathlib.Path(cluster.dir, "hosts"), pathlib.Path(cluster.dir, "resolv.conf")
    hosts_file.write_text("10.9.0.9 kv1.site.invalid\n")
    resolv_conf.write_text("nameserver 127.0.0.1\n")  # Nothing listens there in this namespace.
    host.shell(f"mount --bind {hosts_file} /etc/hosts; mount --bind {resolv_conf} /etc/resolv.conf")
    agent = agent_with_member_at(cluster, host, "kv1.site.invalid")
    agent.process.stop()
    hosts_file.write_text("")
    agent.start()
    agent.wait_log("using 10.9.0.1, the address that this host had before")
    assert agent.resolve("host1.node.consul") == ["10.9.0.1"]
    agent.process.stop()
    host.set_address("10.9.0.2")
    result = subprocess.run(agent.process.command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert result.returncode == 74 and "does not resolve" in result.stderr


def test_one_host_starts_while_dns_is_down(cluster, host):
    """A host whose only member has a loopback address in /etc/hosts needs no saved address."""
    hosts_file, resolv_conf = pathlib.Path(cluster.dir, "hosts"), pathlib.Path(cluster.dir, "resolv.conf")
    hosts_file.write_text("127.0.1.1 kv1.site.invalid\n")
    resolv_conf.write_text("nameserver 127.0.0.1\n")  # Nothing listens there in this namespace.
    host.shell(f"mount --bind {hosts_file} /etc/hosts; mount --bind {resolv_conf} /etc/resolv.conf")
    agent = agent_with_member_at(cluster, host, "kv1.site.invalid")
    agent.process.stop()
    agent.start()
    assert agent.resolve("host1.node.consul") == ["127.0.0.1"]


def test_temporary_ipv6_address(cluster, host):
    """With privacy extensions, the agent publishes the stable address, although connections use the temporary one."""
    host.shell("cd /proc/sys/net/ipv6/conf/eth0; echo 2 >use_tempaddr; echo 0 >accept_dad; ip address add 2001:db8::1/64 dev eth0 mngtmpaddr nodad")

    def default_source():
        with host.entered(), socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as probe:
            probe.connect(("2001:db8::9", 1))
            return probe.getsockname()[0]

    wait_for(lambda: default_source() != "2001:db8::1", "a temporary address", interval=0.1)
    assert agent_with_member_at(cluster, host, "[2001:db8::9]").resolve("host1.node.consul", "AAAA") == ["2001:db8::1"]


def test_check_that_connects_to_itself(cluster, host):
    """A check of a closed port fails even if the kernel picks that port as the source, which connects the socket to itself."""
    agent = Agent(cluster, host=host)  # Its start needs source ports for DNS queries.
    host.shell("echo 40000 40000 >/proc/sys/net/ipv4/ip_local_port_range")
    agent.define("web", check={"tcp": "127.0.0.1:40000", "interval": "1s"})
    agent.wait_log("the check 'service:web' is")
    assert "is critical: TCP 127.0.0.1 port 40000: Connection refused" in agent.process.log_since_start()


@pytest.mark.parametrize("is_same", [True, False], ids=["same", "other"])
def test_option_that_systemd_overrides(cluster, is_same):
    """The journal says that --dns has no effect, unless systemd's socket has that address."""
    agent = Agent(cluster, start=False)
    with socket.socket(type=socket.SOCK_DGRAM) as passed:
        passed.bind(("127.0.0.1", agent.port if is_same else 0))
        agent.port = passed.getsockname()[1]
        command = ["bash", "-c", f'LISTEN_PID=$$ LISTEN_FDS=1 exec "$@" 3<&{passed.fileno()}', "sh", *agent.process.command]
        with subprocess.Popen(command, pass_fds=[passed.fileno()], stderr=subprocess.PIPE, text=True) as process:
            try:
                assert agent.resolve("host1.node.consul") == ["127.0.0.1"]
            finally:
                process.terminate()
            assert ("has no effect, because systemd passes the sockets" in process.stderr.read()) != is_same
