"""Tests members that others reach at an address which their hosts do not have."""

import pathlib
import shutil

import pytest
from cluster import Skip, wait_for, words_ok
from namespaces.hosts import CLIENT_PORT, PEER_PORT, HostsCluster


class BehindNat(HostsCluster):
    """Host N has the address 10.9.0.N, and raft.conf names it 10.9.0.10N. Every host translates the addresses of its own packets."""

    listen = {}

    def make_endpoints(self, ids):
        return {k: [f"tcp://10.9.0.10{k}:{port}" for port in (PEER_PORT, CLIENT_PORT)] for k in ids}

    def write_config(self, path=None, ids=None):
        super().write_config(path, ids)
        file = pathlib.Path(path or self.config)
        text = file.read_text(encoding="ascii")
        for k, address in self.listen.items():
            text = text.replace(f"[member {k}]\n", f"[member {k}]\nlisten = {address}\n")
        file.write_text(text, encoding="ascii")

    def add_host(self, k):
        super().add_host(k)
        rules = "".join(f"ip daddr 10.9.0.10{other} dnat to 10.9.0.{other}; " for other in self.ids)
        self.on(k, f"nft 'table ip nat {{ chain output {{ type nat hook output priority -100; {rules}}}; }}'")


@pytest.mark.elections
def test_members_behind_nat(env):
    """With `listen`, members bind a local address and are known by another. Without it, the log names the setting."""
    if not shutil.which("nft"):
        raise Skip("address translation needs nft")

    class Listening(BehindNat):
        listen = {1: "10.9.0.1", 2: "0.0.0.0", 3: "::"}

    with Listening(env) as cluster:
        cluster.wait_voters([1, 2, 3])
        assert {member["peer"] for member in wait_for(cluster.membership, "the members")["members"]} == {f"tcp://10.9.0.10{k}:7401" for k in cluster.ids}
        cluster.members[cluster.wait_leader()].kill()
        with cluster.connect() as connection:
            words_ok(connection.ask("put", "key", "value"))
        cluster.listen = {}
        cluster.write_config()
        member = next(member for member in cluster.members.values() if not member.running())
        member.start(wait=False)
        wait_for(lambda: "behind NAT, set listen" in member.log_since_start(), "the advice")
        member.kill()
