"""Follows the advice about members' keys and the cluster's list of keys, and checks who may connect afterwards."""

import base64
import json
import os
import re
import shutil

import manual
import pytest
from access_keys import write_private_key
from cluster import Cluster, wait_for
from namespaces.advice import printed_commands
from namespaces.fresh_hosts import FreshHosts
from namespaces.repairs import expect_complete, form
from namespaces.terminal import terminal
from operating.exports import ctl

pytestmark = pytest.mark.expensive


def test_a_member_that_runs_with_the_key_of_another(env):
    """After the catalogue's rotation, the key's owner votes, and its old key is no longer authorized."""
    with FreshHosts(env) as world:
        hosts = first, owner, other = form(world)
        first.expect("transfer", 1)
        key = other.path("/etc/raft/private/member-3.key")
        own_key = key.read_bytes()
        shutil.copy(owner.path("/etc/raft/private/member-2.key"), key)
        terminal(other, "systemctl restart raft@3")
        peer = wait_for(lambda: re.search(r"came with the key of member (\d)", first.log("raft@1")), "the event wrong-sender")[1]
        key.write_bytes(own_key)
        terminal(other, "systemctl restart raft@3")
        expect_complete(hosts, "new")
        old = re.search(r"The public key is (\S+)", owner.path("/etc/raft/private/member-2.key").read_text(encoding="ascii"))[1]
        command = re.search(r'Rotate it with\s"(.*?)"', (manual.ROOT / "systemd/raft.catalog").read_text(encoding="utf-8"))[1]
        for step in printed_commands(terminal(owner, command.replace("@RAFT_PEER@", peer))):
            terminal(owner, "systemctl restart raft@2" if "--rolling" in step else step)  # The fake systemd lists no units to restart.
            expect_complete(hosts, "new")
        assert old not in first.expect("key", "show", "--json")


def test_a_full_list_of_keys(env, tmp_path):
    """A new key works after another has been removed."""
    def random_key():
        return base64.b64encode(os.urandom(31) + b"\0").decode()

    cluster = Cluster(env, n_members=1)
    with open(f"{cluster.dir}/authorized_keys", "a", encoding="ascii") as file:
        file.writelines(f"client {random_key()} n{k:059}\n" for k in range(1169))
    with cluster:
        wait_for(lambda: json.loads(ctl(cluster, "key", "show", "--json").stdout)["in_log"], "the list to move into the log")
        for k in range(1169, 1180):
            add = ("key", "add", "client", write_private_key(tmp_path / "key"), f"n{k:059}")
            if (result := ctl(cluster, *add, code=None)).returncode != 0:
                break
        assert b"Remove keys" in result.stderr, result
        ctl(cluster, "key", "remove", f"n{k - 1:059}")
        ctl(cluster, *add)
        ctl(cluster, "--key", tmp_path / "key", "put", "a", "1")
