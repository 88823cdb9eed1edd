"""Tests host names and addresses as they come from installers, DNS and renumbered networks."""

import sys

import pytest
from cluster import Process, wait_for, words_ok
from namespaces.hosts import CLIENT_PORT, PEER_PORT, HostsCluster

# A DNS server that resolves kv1 to kv9. Its argument is the address to listen on.
DNS_SERVER = r"""
import re, socket, struct, sys
server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind((sys.argv[1], 53))
print("ready", file=sys.stderr, flush=True)
while True:
    query, client = server.recvfrom(1500)
    end = 13 + query[12]
    name, kind = query[13:end].decode(), struct.unpack(">H", query[end + 1 : end + 3])[0]
    known = re.fullmatch("kv[1-9]", name) is not None
    answer = b""
    if known and kind == 1:
        answer = struct.pack(">HHHIH4B", 0xC00C, 1, 1, 30, 4, 10, 9, 0, int(name[2]))
    head = query[:2] + struct.pack(">5H", 0x8180 if known else 0x8183, 1, answer != b"", 0, 0)
    server.sendto(head + query[12 : end + 5] + answer, client)
"""


class Unstarted(HostsCluster):
    """The test starts the members itself."""

    def start(self):
        pass


def test_own_names_that_lead_to_loopback(env):
    """If a host's own name resolves to loopback, its member logs that other hosts cannot reach it, and why.
    Debian's installer writes such an entry into /etc/hosts. The cluster forms once the entry is corrected."""
    with Unstarted(env) as cluster:
        for k in cluster.ids:
            cluster.write_names(k, cluster.names() | {f"kv{k}": "127.0.1.1"})
            cluster.members[k].start()
        for k, member in cluster.members.items():
            log = member.log_since_start()
            assert f"other hosts cannot reach this member: the name kv{k} leads to 127.0.1.1 here" in log, log
        for k, member in cluster.members.items():
            cluster.write_names(k, cluster.names())
            member.stop()
            member.start()
        cluster.wait_leader()
        assert not any("cannot reach" in member.log_since_start() for member in cluster.members.values())


def test_names_with_several_addresses(env):
    """Members find each other when their names have both IPv6 and IPv4 addresses, even if some addresses do not work."""
    with Unstarted(env) as cluster:
        for k in cluster.ids:
            names = {f"kv{n}": f"fd00:9::{n} 10.9.0.{n}" for n in cluster.ids}
            cluster.write_names(k, names | {f"kv{k}": f"127.0.1.1 fd00:9::{k} 10.9.0.{k}"})
            if k != 3:  # Host 3 has no IPv6 address, although its name resolves to such an address.
                cluster.on(k, f"ip address add fd00:9::{k}/64 dev eth0 nodad")
        for member in cluster.members.values():
            member.start()
        cluster.wait_leader()
        cluster.wait_agreement()


class Numeric(Unstarted):
    """A cluster whose raft.conf has IP addresses instead of host names."""

    def make_endpoints(self, ids):
        return {k: [f"tcp://10.9.0.{k}:{port}" for port in (PEER_PORT, CLIENT_PORT)] for k in ids}


def test_all_hosts_get_new_addresses(env):
    """All hosts get new addresses while the members are down. With the new raft.conf, the members and a running bridge reconnect."""
    with Numeric(env, patient=False) as cluster:
        for member in cluster.members.values():
            member.start()
        cluster.wait_voters([1, 2, 3])
        cluster.bridge.start()
        with cluster.connect() as client:
            assert client.ask("put", b"k", b"old")[0] == b"OK"
        for k, member in cluster.members.items():
            member.stop()
            cluster.set_address(k, f"10.9.0.{k + 10}")
            cluster.endpoints[k] = [endpoint.replace(f".{k}:", f".{k + 10}:") for endpoint in cluster.endpoints[k]]
        cluster.write_config()
        cluster.members[1].start()
        status = cluster.raftctl("status").stdout
        assert b"1 of 3 members reachable" in status, status
        for k in (2, 3):
            cluster.members[k].start()
        with cluster.connect() as client:
            wait_for(lambda: client.ask("put", b"k", b"v")[0] == b"OK", "a write")
        wait_for(lambda: all(f"10.9.0.{m['id'] + 10}:" in m["peer"] for m in wait_for(cluster.membership, "the members")["members"]),
                 "the log to have the new addresses")


@pytest.mark.faults
def test_members_that_swap_addresses(env):
    """Two members restart with each other's IP addresses, and the third learns that late. It has reached the wrong peers by then."""
    with HostsCluster(env) as cluster:
        cluster.wait_voters(cluster.ids)
        swapped = cluster.names() | {"kv2": "10.9.0.3", "kv3": "10.9.0.2"}
        for k in (2, 3):
            cluster.members[k].kill()
        for k in (2, 3):
            cluster.set_address(k, swapped[f"kv{k}"])
            cluster.write_names(k, swapped)
        for k in cluster.ids:
            cluster.on(k, "ip neighbour flush all")
        for k in (2, 3):
            cluster.members[k].start()
        for k in (2, 3):
            log = cluster.members[k].log_since_start
            wait_for(lambda log=log: "ignored a frame from member 1" in log(), f"member 1 to reach member {k} by mistake")
        cluster.write_names(1, swapped)
        wait_for(lambda: cluster.raftctl("health").returncode == 0, "member 1 to look the names up again", interval=0.2)


def test_an_address_is_corrected_before_the_cluster_is_founded(env):
    """Before the cluster has formed, correcting an address in raft.conf is enough.
    Once the cluster has formed, `raftctl reload` reports that it ignores a changed address."""
    with Numeric(env) as cluster:
        right = cluster.endpoints[2]
        cluster.endpoints[2] = [endpoint.replace(".2:", ".22:") for endpoint in right]
        cluster.write_config()
        for k in (1, 3):
            cluster.members[k].start()
        cluster.members[2].start(wait=False)
        wait_for(lambda: "cannot listen on" in cluster.members[2].log_since_start(), "the wrong address to be named")
        cluster.endpoints[2] = right
        cluster.write_config()
        cluster.members[2].wait_ready()
        cluster.wait_voters([1, 2, 3])
        assert "reloaded [member 2] peer" in cluster.members[1].log_since_start()
        cluster.endpoints[2] = [endpoint.replace(".2:", ".22:") for endpoint in right]
        cluster.write_config()
        result = cluster.raftctl("reload", "--id", 1)
        assert b"not used, because only 'raftctl member move' changes addresses: [member 2]" in result.stdout, result


def test_dns_server_that_is_gone(env):
    """The host with the DNS server and one member fails.
    The two remaining members keep accepting writes, and log that the third member's name cannot be resolved."""
    with Unstarted(env, patient=False) as cluster:
        with open(f"{cluster.dir}/resolv.conf", "w", encoding="ascii") as file:
            file.write("nameserver 10.9.0.3\noptions timeout:1 attempts:1\n")
        with open(f"{cluster.dir}/nsswitch.conf", "w", encoding="ascii") as file:
            file.write("hosts: files dns\n")
        for k in cluster.ids:
            cluster.write_names(k, {})
            for name in ("resolv.conf", "nsswitch.conf"):
                cluster.on(k, f"mount --bind {cluster.dir}/{name} /etc/{name}")
        command = cluster.inside(3, [sys.executable, "-c", DNS_SERVER, "10.9.0.3"])
        server = Process("DNS server", command, f"{cluster.dir}/dns.log", lambda it: "ready" in it.log_since_start())
        cluster.processes.append(server)
        server.start()
        for member in cluster.members.values():
            member.start()
        cluster.bridge.start()
        cluster.wait_leader()
        cluster.wait_voters([1, 2, 3])
        cluster.on(3, "ip link set eth0 down")
        server.kill()
        with cluster.connect() as client:

            def write():
                words_ok(client.ask("put", b"k", b"v"))
                missing = "cannot connect to member 3 at tcp://kv3:7401: its host name cannot be resolved"
                return all(missing in cluster.members[k].log_since_start() for k in (1, 2))

            wait_for(write, "the name to be missed", interval=0.05)
