"""A client that keeps renewing keeps its lease, writes follow one rule for holders, and no application takes the others' leases."""

import contextlib
import json
import socket
import subprocess
import time

import pytest
from cluster import wait_for, words_ok
from deadline import DEADLINE_S
from gateway import Gateway
from injection.slow_disk import SlowDisks
from kvclient import Connection, ask_all
from operating.membership_commands import add, done, remove

SHOP = {"prefix": "shop/", "path": "{dir}/shop.sock"}


def left_ms(client, name):
    reply = client.ask("lease", "ttl", name.encode())
    assert reply[0] == b"TTL", reply
    return int(reply[2])


def wait_renewal(client, name):
    seen = [left_ms(client, name)]

    def has_risen():
        seen.append(left_ms(client, name))
        return seen[-1] > min(seen) + 500

    wait_for(has_risen, "a renewal", interval=0.1)


@contextlib.contextmanager
def keeping_alive(cluster, name, *options):
    with subprocess.Popen(cluster.raftctl_command(*options, "lease", "keep-alive", name), stderr=subprocess.PIPE) as keeper:
        try:
            yield keeper
        finally:
            keeper.kill()


def test_hundreds_of_sessions_are_renewed_on_slow_disks(env):
    """With syncs of 2 s, renewals that arrive one by one share their commits, so no session expires."""
    with SlowDisks(env) as cluster:
        cluster.wait_voters(cluster.ids)
        gateway = Gateway(cluster)
        sessions = [gateway.session(TTL="15s") for _ in range(400)]
        cluster.set_sync_ms(2000)
        renewals = []
        for session in sessions:
            renewals.append(gateway.send("PUT", f"/v1/session/renew/{session}"))
            time.sleep(0.02)
        sent = time.monotonic()
        assert all(renewal.reply().status == 200 for renewal in renewals)
        env.note(f"the last renewal took {time.monotonic() - sent:.1f} s")
        cluster.set_sync_ms(0)


def test_hanging_disks_hardly_age_a_lease(env):
    """The leader appends writes for longer than the TTL, and cannot commit them. The lease is alive afterwards, and then expires."""
    with SlowDisks(env) as cluster, cluster.connect() as client:
        cluster.wait_voters(cluster.ids)
        followers = cluster.followers(cluster.wait_leader())
        words_ok(client.ask("lease", "grant", "l", "8"))
        cluster.set_sync_ms(12000, followers)
        for _ in range(40):
            client.send(b"put other 1\n")
            time.sleep(0.25)
        cluster.set_sync_ms(0)
        for _ in range(40):
            words_ok(client.receive())
        left = left_ms(client, "l")
        assert left > 1, "the lease is overdue"
        env.note(f"12 s cost {8000 - left} ms")
        wait_for(lambda: client.ask("get", "l") == [b"NOT_FOUND"], "the lease to expire", interval=0.2)


@pytest.mark.cluster(n_members=1)
def test_keep_alive_follows_the_members(cluster, client):
    """With a credential, it renews through a new leader without waiting for a timeout, and after its first member is gone."""
    words_ok(client.ask("lease", "grant", "l", "9"))
    with keeping_alive(cluster, "l", "--timeout", 600000):
        wait_renewal(client, "l")
        add(cluster, 2)
        done(cluster.raftctl("transfer", 2))
        wait_renewal(client, "l")
        remove(cluster, 1)
        wait_renewal(client, "l")


@pytest.mark.cluster(n_members=1, sockets={"shop": {**SHOP, "connections_max": 1}})
def test_keep_alive_needs_one_connection(cluster, client):
    """It is never turned away at its application's limit, and reconnects to a restarted bridge."""
    words_ok(client.ask("lease", "grant", "shop/l", "9"))
    with keeping_alive(cluster, "l", "--socket", f"{cluster.dir}/shop.sock") as keeper:
        wait_renewal(client, "shop/l")
        wait_renewal(client, "shop/l")
        assert "rejected a connection" not in cluster.bridge.log_since_start()
        cluster.restart_bridge()
        with cluster.connect() as again:
            wait_renewal(again, "shop/l")
        # A quick restart usually falls between two renewals, so this one lasts until a renewal has failed.
        cluster.bridge.stop()
        assert any(b"cannot connect" in line for line in keeper.stderr)
        cluster.bridge.start()
        with cluster.connect() as again:
            wait_renewal(again, "shop/l")


@pytest.mark.parametrize("code", ["disk_full", "busy", "no_quorum", "unknown"])
def test_keep_alive_outlasts_temporary_errors(env, tmp_path, code):
    """A stand-in for the bridge fails a renewal. keep-alive tries again on the same connection, until the lease is gone."""
    with socket.create_server(f"{tmp_path}/s", family=socket.AF_UNIX) as listener:
        listener.settimeout(DEADLINE_S)
        with subprocess.Popen([f"{env.bin}/raftctl", "--socket", f"{tmp_path}/s", "lease", "keep-alive", "l"]) as keeper:
            try:
                with listener.accept()[0] as connection, connection.makefile() as requests:
                    for reply in 'KEY 5 l "" lease 8 mode anchor left 1 ttl 9000', f'ERR {code} "try again"', "NOT_FOUND":
                        assert requests.readline()
                        connection.sendall(reply.encode() + b"\n")
                    assert keeper.wait(DEADLINE_S) == 1
            finally:
                keeper.kill()


@pytest.mark.parametrize("query", ["", "?cas={revision}"])
@pytest.mark.cluster(n_members=1)
def test_putting_values_back_keeps_only_live_leases(cluster, client, gateway, query):
    """An unchanged HTTP put leaves anchors, locks and held keys alone, but takes a key out of a lease that has ended."""
    words_ok(client.ask("txn lease grant -v 1 -d 60 l 1h put -l l lock 1 put -l l -m linger last 1"))
    words_ok(client.ask("hold held 1"))

    def put_back(key):
        before = client.ask("get", key)
        assert gateway.put(key + query.format(revision=int(before[1])), b"1")
        return client.ask("get", key) == before, b"lease" in client.ask("inspect", key)

    assert [put_back(key) for key in ("l", "lock", "last", "held")] == [(True, True)] * 4
    words_ok(client.ask("lease revoke l"))
    assert put_back("last") == (False, False)


@pytest.mark.cluster(n_members=1, sockets={"shop": SHOP})
def test_an_application_cannot_use_up_the_leases(cluster, gateway):
    """A [socket] section has the limit too. health warns before it, and the line protocol, HTTP and raftctl name it."""
    shop = f"{cluster.dir}/shop.sock"

    def grant(path, numbers):
        assert {reply[0] for reply in ask_all(path, [b"lease grant %d never\n" % n for n in numbers])} == {b"OK"}

    assert b"[!]leases" not in cluster.raftctl("health").stdout
    grant(shop, range(7000))
    assert b"[!]leases: shop has 7000 of at most 8192" in cluster.raftctl("health").stdout
    grant(shop, range(7000, 8192))
    text = b"the application has 8192 leases"
    with Connection(shop) as client:
        reply = client.ask("lease grant more 5")
        assert reply[1] == b"store_full" and text in reply[2]
    assert text in cluster.raftctl("--socket", shop, "lease", "grant", "more", 5).stderr
    assert text in Gateway(cluster, "shop-http", shop).request("PUT", "/v1/session/create").body
    gateway.session(TTL="1h")
    grant(cluster.socket, range(32768 - 8193))
    assert b"the cluster has 32768 client leases and" in gateway.request("PUT", "/v1/session/create").body
    assert json.loads(cluster.raftctl("health", "--json").stdout)["lease_limits"] == ["application", "cluster"]


@pytest.mark.parametrize("application", ["shop", "all"])
@pytest.mark.cluster(n_members=1, sockets={"shop": SHOP, "all": {"prefix": "*", "path": "{dir}/all.sock"}})
def test_the_largest_transaction_keeps_the_limit_of_leases(cluster, application):
    """A transaction that leaves no space in its entry for the application's name grants no lease beyond the limit."""
    path = f"{cluster.dir}/{application}.sock"
    assert {reply[0] for reply in ask_all(path, [b"lease grant %d never\n" % n for n in range(8192)])} == {b"OK"}
    with Connection(path) as client:
        request = "txn lease grant more never put a " + "x" * (1 << 20) + " put b "
        errors = {client.ask(request + "x" * size)[1] for size in range(3700, 4096, 16)}
        assert errors == {b"store_full", b"too_big"}
