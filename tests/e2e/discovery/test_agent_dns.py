"""raft-agent as a DNS server."""

import contextlib
import random
import shutil
import socket
import subprocess

import pytest
from agent import Agent
from cluster import Skip, wait_for
from deadline import DEADLINE_S
from manual import blocks, section
from namespaces.hosts import Host
from store_clients import dns_client

pytestmark = pytest.mark.cluster(n_members=1)


def define_many(agent, count):
    addresses = [f"127.1.{k // 250}.{k % 250 + 1}" for k in range(count)]
    agent.write("many", {"services": [{"name": "web", "id": address, "address": address, "port": 80} for address in addresses]})
    agent.wait_resolves("web", addresses)
    return sorted(addresses)


def program(name):
    if not shutil.which(name):
        raise Skip(f"{name} is not installed")
    return name


@pytest.mark.quick
def test_names(cluster, agent):
    """Another host's healthy instances resolve under each of Consul's names."""
    other = Agent(cluster, "Db2.example", "127.0.0.2")
    other.write("all", {"services": [
        {"name": "Web", "id": "a", "port": 80, "tags": ["Blue", "v1.2"]},
        {"name": "web", "id": "b", "port": 81, "weights": {"passing": 9, "warning": 3}, "check": {"ttl": "1h", "status": "warning"}},
        {"name": "web", "id": "c", "port": 82, "address": "::1"},
        {"name": "web", "id": "d", "port": 83, "address": "127.0.0.4", "tags": ["red"], "check": {"ttl": "1h"}},
        {"name": "web-mail", "port": 25, "address": "mail.example"},
    ]})
    agent.wait_resolves("web-mail", ["mail.example"])
    node, own = "Db2.example.node.dc1.consul", f"{1:032x}.addr.dc1.consul"
    expected = {
        ("web", "A"): ["127.0.0.2"], ("web", "AAAA"): ["::1"], ("web", "ANY"): ["127.0.0.2", "::1"],
        ("blue.web.service.dc1.consul", "A"): ["127.0.0.2"], ("v1.2.web", "A"): ["127.0.0.2"],
        ("_web._tcp", "SRV"): [(1, 80, node), (1, 82, own), (3, 81, node)], ("_web._blue", "SRV"): [(1, 80, node)],
        ("_web._tcp.consul", "SRV"): [(1, 80, node), (1, 82, own), (3, 81, node)], ("_web._blue.dc1.consul", "SRV"): [(1, 80, node)],
        ("web-mail", "SRV"): [(1, 25, "mail.example")], (node, "A"): ["127.0.0.2"], (own, "AAAA"): ["::1"],
        ("host1.node.consul", "A"): ["127.0.0.1"],
    }
    assert {question: agent.resolve(*question) for question in expected} == expected
    assert agent.query("web.service.consul", "SRV").additional == [(node, "A", "127.0.0.2"), (own, "AAAA", "::1")]
    assert agent.query("wEb.SERVICE.consuL", tcp=True).answers == [("wEb.SERVICE.consuL", "A", "127.0.0.2")]

    codes = {"red.web.service.consul": "NXDOMAIN", "we.service.consul": "NXDOMAIN", "web.service.dc2.consul": "NXDOMAIN",
             "7f.addr.consul": "NXDOMAIN", "blue.web.service.consul": "NOERROR", "service.consul": "NOERROR",
             "_tcp.consul": "NOERROR", "_blue.service.consul": "NOERROR", "_we._tcp.consul": "NXDOMAIN", "web.consul": "NXDOMAIN"}
    for name, code in codes.items():
        reply = agent.query(name, "AAAA")
        assert (reply.code, reply.answers, [record[:2] for record in reply.authority]) == (code, [], [("consul", "SOA")]), name
    assert agent.query("web.service.notconsul").code == agent.query("consul", "AXFR", tcp=True).code == "REFUSED"


def test_host_names_in_consul(agent):
    """A CNAME whose target is in .consul comes with the target's addresses, because glibc and dnsmasq do not ask for them again."""
    targets = {"web": "Host1.node.consul.", "www": "web.service.consul", "lost": "none.node.consul", "circle": "circle.service.consul"}
    agent.write("all", {"services": [{"name": name, "address": address} for name, address in targets.items()]})
    agent.wait_resolves("lost", ["none.node.consul"])
    assert agent.query("www.service.consul").answers == [
        ("www.service.consul", "CNAME", "web.service.consul"), ("web.service.consul", "CNAME", "Host1.node.consul"), ("Host1.node.consul", "A", "127.0.0.1")]
    assert agent.resolve("web", "AAAA") == agent.resolve("web", "CNAME") == ["Host1.node.consul"]
    assert set(agent.resolve("circle")) == {"circle.service.consul"}


@pytest.mark.parametrize("wildcard, servers", [("0.0.0.0", ["127.0.0.53"]), ("[::]", ["127.0.0.53", "2001:db8::53"])], ids=["ipv4", "ipv6"])
def test_reply_comes_from_the_address_that_was_asked(cluster, wildcard, servers):
    """A client discards a reply from any other address of the host."""
    with contextlib.closing(Host()) as host:
        host.shell("ip link set lo up; ip address add 2001:db8::53/128 dev lo")
        agent = Agent(cluster, host=host, start=False)
        agent.process.command += ["--dns", f"{wildcard}:{agent.port}"]
        agent.start()
        for server in servers:
            family, source = (socket.AF_INET6, "::1") if ":" in server else (socket.AF_INET, "127.0.0.1")
            with host.entered(), socket.socket(family, socket.SOCK_DGRAM) as client:
                client.settimeout(DEADLINE_S)
                client.bind((source, 0))
                client.sendto(dns_client.encode("host1.node.consul"), (server, agent.port))
                assert client.recvfrom(512)[1][0] == server


def test_large_answers(agent):
    """An answer has the whole records that fit, and says if more exist. Addresses are shuffled, and SRV records are stable."""
    addresses = define_many(agent, 600)
    # An A record has 16 bytes, so one of 16 consecutive sizes leaves no byte to spare.
    for edns, size in (None, 512), (100, 512), *((size, size) for size in range(1232, 1248)):
        for kind in "A", "SRV":
            first, second = (agent.query("web.service.consul", kind, edns) for _ in range(2))
            assert first.truncated and size - 64 < first.size <= size
            assert (first.answers == second.answers) == (kind == "SRV")
    # HAProxy offers these sizes, and would discard addresses that come with the flag.
    for size in 512, 8192:
        assert [agent.query("web.service.consul", kind, size).truncated for kind in ("A", "SRV")] == [False, True]
    whole = agent.query("web.service.consul", "SRV", tcp=True)
    targets = {record.name: record.value for record in whole.additional}
    assert not whole.truncated and sorted(targets[record.value[2]] for record in whole.answers) == addresses


def test_dig(agent):
    """dig gets all of 60 instances over UDP, over TCP, and by changing to TCP or to our version of EDNS."""
    addresses = define_many(agent, 60)

    def dig(*words):
        return subprocess.check_output([program("dig"), "@127.0.0.1", "-p", str(agent.port), *words], text=True)

    for option in "+ignore", "+tcp", "+noedns", "+edns=1", "+dnssec":
        assert sorted(line for line in dig("web.service.consul", "+short", option).splitlines() if line[0] != ";") == addresses
    assert "flags: qr aa rd; QUERY: 1, ANSWER: 60, AUTHORITY: 0, ADDITIONAL: 61" in dig("web.service.consul", "SRV")
    assert "consul. 0 IN SOA ns.consul. hostmaster.consul. 1 3600 600 86400 0" in " ".join(dig("none.service.consul").split())


def start_haproxy(cluster, agent, resolvers, template):
    """Returns the process, and a function that lists the addresses of the servers that are up."""
    (agent.dir / "haproxy.cfg").write_text(f"""
global
    maxconn 100
    stats socket {agent.dir}/stats
{resolvers.replace(":8600", f":{agent.port}")}
listen web
    bind {agent.dir}/front
    {template}
""")

    def servers():
        with contextlib.suppress(FileNotFoundError, ConnectionError), socket.socket(socket.AF_UNIX) as stats:
            stats.connect(f"{agent.dir}/stats")
            stats.sendall(b"show servers state\n")
            rows = [line.split() for line in stats.makefile() if " web " in line]
            return sorted(row[4] for row in rows if row[5] == "2" and row[4] != "-")

    return cluster.launch("haproxy", [program("haproxy"), "-db", "-f", agent.dir / "haproxy.cfg"]), servers


def test_haproxy(cluster, agent):
    """With the manual's settings, HAProxy fills a server template with 200 instances, and drops those that go."""
    addresses = define_many(agent, 200)
    resolvers, backend = blocks(section("discovery", "Balance with HAProxy"))[0].split("backend web\n")
    haproxy, servers = start_haproxy(cluster, agent, resolvers, backend)
    wait_for(lambda: servers() == addresses, "HAProxy to have 200 servers", interval=0.2)
    addresses = define_many(agent, 55)
    wait_for(lambda: servers() == addresses, "HAProxy to have 55 servers", interval=0.2)
    haproxy.kill()


def test_haproxy_with_its_defaults(cluster, agent):
    """HAProxy gets servers from A records although they do not all fit into its 512 bytes."""
    addresses = define_many(agent, 60)
    haproxy, servers = start_haproxy(cluster, agent, "resolvers agent\n    nameserver local 127.0.0.1:8600",
                                     "server-template web 70 web.service.consul:80 resolvers agent resolve-prefer ipv4 init-addr none")
    wait_for(lambda: len(set(servers() or []) & set(addresses)) >= 20, "HAProxy to have servers", interval=0.2)
    haproxy.kill()


@pytest.mark.cluster(n_members=1, sanitized=True)
def test_malformed_queries(agent):
    """A truncated or garbled query gets a well-formed reply, and a reply or a fragment gets none."""
    addresses = define_many(agent, 3)
    query, rng = dns_client.encode("_web._tcp.service.consul", "SRV", 1232), random.Random(1)
    assert dns_client.ask(agent.port, query[:20]).code == "FORMERR"
    assert agent.query(".".join(["x" * 63] * 3 + ["y" * 46, "service.consul"])).code == "NXDOMAIN"
    for _ in range(2000):
        garbled = bytearray(query[: rng.choice([len(query), rng.randint(12, len(query))])])
        garbled[rng.randrange(len(garbled))] = rng.randrange(256)
        garbled[2] &= 0x7F
        dns_client.ask(agent.port, garbled)
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        for message in b"", query[:11], b"\0\0\x80" + query[3:], query:
            client.sendto(message, ("127.0.0.1", agent.port))
        assert client.recv(2) == query[:2]
    assert agent.resolve("web") == addresses


def test_slow_clients(agent):
    """Clients that send half a query or read nothing keep nobody out, and pipelined queries are all answered."""
    addresses = define_many(agent, 600)
    query = dns_client.framed(dns_client.encode("web.service.consul", "SRV"))
    with contextlib.ExitStack() as stack:

        def send(data):
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", agent.port), DEADLINE_S))
            connection.sendall(data)
            return connection

        halves = [send(query[:9]) for _ in range(200)]
        send(query * 1000)
        pipelined = send(query * 3)
        pipelined.shutdown(socket.SHUT_WR)
        stream = pipelined.makefile("rb")
        assert [len(dns_client.read_framed(stream).answers) for _ in range(3)] == [600] * 3 and stream.read() == b""
        assert agent.resolve("web") == addresses
        halves[-1].sendall(query[9:])
        assert len(dns_client.read_framed(halves[-1].makefile("rb")).answers) == 600
