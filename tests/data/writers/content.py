"""Fills a store with each kind of entry that a feature level has."""

import pathlib
import random

from cluster import wait_for
from gateway import Gateway
from kvclient import Connection
from operating.applications import app

PASSWORD_DIGITS = {"before": "12", "after": "3"}  # A password repeats its digit 48 times.
ENDED_DIGIT = {"before": "4", "after": "5"}


def ask(client, *words):
    replies = client.ask_lines(*words)
    assert replies[-1][0] not in (b"ERR", b"MISMATCH"), f"{words}: {replies}"
    return replies


def write_keys(client, name):
    """Writes, overwrites, compares and deletes keys, using only requests that every version supports."""
    for k in range(60):
        ask(client, "put", b"%s/%02d" % (name, k), b"%d" % k)
    for k in range(0, 60, 3):
        ask(client, "delete", b"%s/%02d" % (name, k))
    for k in range(1, 60, 3):
        ask(client, "put", b"%s/%02d" % (name, k), b"again")
    revision = ask(client, "get", b"%s/02" % name)[0][1]
    ask(client, "cas", b"%s/02" % name, int(revision), b"compared")
    ask(client, "put", name + b" \x00\xff\"'\n", bytes(range(256)))
    ask(client, "put", name + b"/empty", b"")
    ask(client, "put", name + b"/large", random.Random(1).randbytes(3000))


def write_requests_of_0_3(client, name):
    """Writes keys with deadlines. The key "soon" expires before any test opens the data.
    Also runs transactions, so that the data contain a session with the cached results of the last transaction."""
    ask(client, "put", "-t", "876000h", name + b"/late", b"a hundred years")
    ask(client, "put", "-t", "30s", name + b"/soon", b"half a minute")
    ask(client, "expire", name + b"/01", "876000h")
    ask(client, "txn", "put", name + b"/a", b"1", "put", name + b"/b", b"2", "get", name + b"/a")
    ask(client, "txn", "get", name + b"/large", "get", name + b"/a", "put", name + b"/a", b"3")


def write_http(cluster, name, socket, level):
    """Writes flags, a lock of each behaviour, and a running lock-delay through a gateway on that socket."""
    gateway = Gateway(cluster, f"{name}-{pathlib.Path(socket).stem}", socket)
    assert gateway.put(f"{name}/http/flags?flags={2**64 - 1}", "flagged")
    for key, behaviour in (("release", "release"), ("delete", "delete"), ("ended", "release")):
        session = gateway.session(Name=key, Behavior=behaviour, TTL="24h", LockDelay="60s")
        assert gateway.put(f"{name}/http/{key}?acquire={session}&flags=7", session)
    assert gateway.request("PUT", f"/v1/session/destroy/{session}").json()
    gateway.process.stop()
    if level == 6:
        # These sessions expire by the date, so they would not outlast their time in the repository. A new TTL changes no revision.
        with Connection(socket) as client:
            for key in [f"{name}/http/delete", *(line[2] for line in ask(client, "scan", "-k", ".raft-http/")[:-1])]:
                if client.ask("ttl", key)[2] != b"never":
                    ask(client, "expire", key, "876000h")


def write_leases(client, name):
    for lease, ttl in ((name + b"/lease/long", "49h"), (name + b"/lease/endless", "never")):
        ask(client, "lease", "grant", "-d", "5s", lease, ttl)
        for mode in (b"delete", b"detach", b"linger"):
            ask(client, "put", "-l", lease, "-m", mode, "-o", "holder", "-f", 3, lease + b"/" + mode, mode)
    ask(client, "txn", "inspect", name + b"/lease/long", "lease", "renew", name + b"/lease/long")


def write_holder_rules(client, name, level):
    """Makes the writes whose effect differs between the feature levels 7 and 8."""
    anchor, ended = name + b"/rules/endless", name + b"/rules/gone"
    ask(client, "lease", "grant", "-d", "5s", anchor, "never")
    ask(client, "put", "-l", anchor, "-m", "linger", anchor + b"/linger", "1")
    ask(client, "update", anchor + b"/linger", "2")
    ask(client, "update", anchor, b"")
    ask(client, "txn", "lease", "grant", ended, "1h", "put", "-l", ended, ended + b"/a", "1", "put", "-l", ended, ended + b"/b", "1")
    naming = ("alive", ended) if level >= 11 else ()  # From level 11 on, a write must name the lease that it ends.
    ask(client, "txn", *naming, "delete", ended, "update", ended + b"/a", "2", "put", "-t", "keep", ended + b"/b", "2")


def write_rules_of_level_9(cluster, client, name):
    """Makes the writes whose effect differs between the feature levels 8 and 9. Returns the connection that holds a lock."""
    folder = name + b"/atomic/"
    reply = client.ask("txn", "put", folder + b"from", "90", "expire", name + b"/rules/endless", "10", "put", folder + b"to", "110")
    assert reply[0] == b"ERR", reply
    holder = Connection(cluster.socket)
    ask(holder, "hold", "-t", "876000h", folder + b"soon", "same")
    ask(client, "update", folder + b"soon", "same")
    with Connection(cluster.socket) as redis:  # The copy outlives the lock, and shows whether it has kept its TTL.
        redis.send(b"COPY %ssoon %scopy\r\n" % (folder, folder))
        assert redis.receive_line().startswith(b":1")
    return holder


def write_eviction(cluster, client, name):
    """Overfills the application's cache, and deletes only the keys that were not evicted. So a replay that skips an eviction leaves keys."""
    folder = f".raft-http/db/{name}/@1/"
    app(cluster, "set", name, "--cache", "1MiB")
    for k in range(30):
        ask(client, "put", f"{folder}{k}", 50_000 * "x")
    wait_for(lambda: int(ask(client, "count", folder)[0][2]) < 30, "an eviction")
    app(cluster, "set", name, "--cache", "2GiB")
    for line in ask(client, "scan", "-k", folder)[:-1]:
        client.ask("delete", line[2])
    ask(client, "put", f"{folder}page", name)


def add_password(cluster, name, digit):
    password = pathlib.Path(cluster.dir, f"{digit}.password")
    password.write_text(48 * digit + "\n", encoding="ascii")
    password.chmod(0o600)
    app(cluster, "password", name, password)


def write_databases(cluster, name):
    """Gives the application its passwords, and writes a key into the databases 1 and 15 of the main socket."""
    for digit in PASSWORD_DIGITS[name]:
        add_password(cluster, name, digit)
    with Connection(cluster.socket) as redis:
        for command in (f"SELECT 1\r\nSET {name} 1\r\n", f"SELECT 15\r\nSET {name} 15\r\n"):
            redis.send(command.encode())
            assert [redis.receive_line().strip() for _ in range(2)] == [b"+OK"] * 2


def write_rules_of_level_10(cluster, client, name):
    """Writes a transaction whose results are too large, which below level 10 would keep its put. Also makes a read remove an expired key."""
    large = name + b"/strict/large"
    ask(client, "put", large, 500_000 * "x")
    reply = client.ask_lines("txn", "put", name + b"/strict/partial", "1", *3 * ("get", large))
    assert client.ask("get", name + b"/strict/partial")[0] == b"NOT_FOUND", reply
    ask(client, "delete", large)

    def has_read_an_overdue_key():
        ask(client, "put", "-t", "1ms", name + b"/strict/brief", "1")
        while ask(client, "get", name + b"/strict/brief")[0][0] == b"VALUE":
            pass
        return b"expire-keys" in cluster.raftctl("log", "--id", 1, "--from", first).stdout

    first = cluster.member_status()[1]["applied"]
    wait_for(has_read_an_overdue_key, "a read to come before the periodic removal")


def write_rules_of_level_11(client, name):
    """Takes a lock under a lease, and makes the writes that would end it below level 11. So a replay that does not protect locks loses it."""
    folder = name + b"/protected/"
    anchor, lock = folder + b"endless", folder + b"endless/lock"
    ask(client, "lease", "grant", anchor, "never")
    ask(client, "lease", "lock", anchor, lock, "mine")
    ask(client, "put", folder + b"plain", "1")
    for request in ("put", lock, "stolen"), ("delete", anchor), ("txn", "put", folder + b"partial", "1", "delete", lock):
        assert client.ask(*request)[:2] == [b"ERR", b"locked"], request
    assert ask(client, "delete", "-p", folder)[-1][-2:] == [b"spared", b"2"]


def write_ended_password(cluster, name):
    add_password(cluster, name, ENDED_DIGIT[name])
    app(cluster, "password", name, "--off")


def write_gateways(cluster, name, level):
    for socket in (cluster.socket, f"{cluster.dir}/app.sock"):
        write_http(cluster, name.decode(), socket, level)


def write_content(cluster, name, level, has_http):
    """Writes everything under the name b"before" or b"after". Member 1 must lead.

    Returns the connections that hold locks. They must stay open until the bridge is killed, so that the saved data contain its lease."""
    holders = []
    with Connection(cluster.socket) as client:
        write_keys(client, name)
        if has_http:
            write_gateways(cluster, name, level)
        if level >= 7:
            access = "read" if name == b"before" else "write"
            app(cluster, "add", name.decode(), "--prefix", f"{name.decode()}/", "--quota", "1GiB", "--access", access, "--connections", 7)
        if level >= 11:
            write_rules_of_level_11(client, name)
            write_ended_password(cluster, name.decode())
        if level >= 10:
            write_eviction(cluster, client, name.decode())
            write_databases(cluster, name.decode())
            write_rules_of_level_10(cluster, client, name)
        if level >= 5:
            with Connection(cluster.socket) as redis:
                redis.send(b"PUBLISH news hello\r\n")
                assert redis.receive_line().startswith(b":")
        if level >= 3:
            write_requests_of_0_3(client, name)
        if level >= 4:
            holders.append(Connection(cluster.socket))
            ask(holders[-1], "hold", name + b"/held/soon", b"by a client")
        if level >= 7:
            write_holder_rules(client, name, level)
        if level >= 8:
            holders.append(write_rules_of_level_9(cluster, client, name))
        if level >= 7:
            write_leases(client, name)
    return holders
