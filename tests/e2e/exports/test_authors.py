"""Tests that `raftctl history` says who made a change."""

import json
import os

import pytest
from cluster import Cluster, wait_for, words_ok
from namespaces.fresh_hosts import FreshHosts
from gateway import Gateway
import resp
from operating.unprivileged_user import NOBODY, User


@pytest.mark.quick
def test_history_names_the_application_and_the_user(env):
    """Writes of all protocols, of locks and of raftctl have their credential, socket and uid. An expiry has no author."""
    me = os.geteuid()
    with Cluster(env, n_members=1, sockets={"billing": {"prefix": "billing/", "path": "{dir}/billing.sock"}}) as cluster:
        path = f"{cluster.dir}/billing.sock"
        with cluster.connect() as main, cluster.connect_to(path) as billing, resp.Connection(path) as redis:
            words_ok(main.ask("put", "-t", "1ms", b"billing/key", b"short"))
            wait_for(lambda: b" expire " in cluster.raftctl("history", "billing/key").stdout, "the expiry", interval=0.1)
            words_ok(billing.ask("hold", b"key", b"held"))
            words_ok(billing.ask("release", b"key"))
            assert redis.ask("SET", "key", "redis").content == b"OK"
        assert Gateway(cluster, socket=path).put("key", b"http")
        assert cluster.raftctl("put", "billing/key", "by uid=7").returncode == 0
        assert User(cluster).run("delete", "billing/key").returncode == 0

        authors = [change["author"] for change in json.loads(cluster.raftctl("history", "--json", "billing/key").stdout)["changes"]]
        assert [author and (author["role"], author["application"], author["uid"]) for author in authors] == [
            ("client", None, me), None, *[("client", "billing", me)] * 4, ("operator", None, me), ("client", None, me or NOBODY)]
        lines = cluster.raftctl("history", "billing/key").stdout.decode().splitlines()
        assert lines[1].endswith(" expire billing/key") and ' "by uid=7" by ' in lines[6]
        assert lines[2].endswith(f" credential={authors[2]['credential']} application=billing uid={me}")
        assert cluster.raftctl("history", "--no-authors", "billing/key").stdout.endswith(b" delete billing/key\n")


def test_history_names_the_host(env):
    """A write has the host and the beginning of the key that `key show` lists. The key stays in the history after it was revoked."""
    with FreshHosts(env) as hosts:
        first, client = hosts.form(1), hosts[9]
        client.expect("join", first.invite("--client")["token"])
        words_ok(client.ask("put", "key", "1"))
        (key,) = (line["key"] for line in first.keys() if line["host"] == client.address)
        assert first.expect("history", "key").endswith(f" put key 1 by host={client.address} credential={key[:12]} uid=0\n")
        first.expect("key", "remove", key)
        assert first.expect("history", "key").endswith(f" put key 1 by credential={key[:12]} uid=0\n")
