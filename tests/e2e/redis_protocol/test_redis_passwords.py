"""Tests the authentication at the applications' port with real processes."""

import contextlib
import re
import socket
import threading

import pytest

import resp
from cluster import process_field, wait_for
from operating.app_port import PortCluster, ask, error_of
from operating.applications import app
from scrape import Metrics

UNKNOWN = "0123456789abcdef" * 3


def is_closed(connection):
    connection.ask("PING")
    return connection.closed


@pytest.mark.quick
def test_a_password_opens_exactly_one_application(env):
    """Every form of AUTH and HELLO selects the password's application, and nothing works before that."""
    with PortCluster(env, n_members=1) as cluster:
        shop, blog = cluster.add_application("shop"), cluster.add_application("blog")
        shop.write({0: {"name": "shop"}, 1: {"name": "cache"}})
        blog.write({0: {"name": "blog"}})
        for login in (["AUTH", shop.password], ["AUTH", "shop", shop.password], ["AUTH", "default", shop.password],
                      ["HELLO", 3, "AUTH", "shop", shop.password], ["HELLO", 2, "SETNAME", "web", "AUTH", "default", shop.password]):
            with shop.dial() as client:
                for words in (["GET", "name"], ["SELECT", 1], ["HELLO", 3], ["MONITOR"], ["INFO"], ["SUBSCRIBE", "news"]):
                    assert error_of(client, *words).startswith("NOAUTH"), words
                for words in (["blog", shop.password], ["shop", UNKNOWN], ["default", ""], [shop.password[:-1]], [shop.password.upper()]):
                    assert error_of(client, "AUTH", *words).startswith("WRONGPASS"), words
                assert error_of(client, "HELLO", 3, "AUTH", "shop", UNKNOWN, "AUTH", "shop", UNKNOWN[::-1]).startswith("WRONGPASS")
                ask(client, *login)
                assert error_of(client, "GET", "name").endswith("SELECT 1 was rejected; nothing was done. Send SELECT again")
                ask(client, "SELECT", 0)
                assert ask(client, "GET", "name") == b"shop" and b" user=shop " in ask(client, "CLIENT", "INFO")
                ask(client, "SELECT", 1)
                ask(client, "RESET")
                assert error_of(client, "GET", "name").startswith("NOAUTH")
                ask(client, "AUTH", "blog", blog.password)
                assert ask(client, "GET", "name") == b"blog"


def describe(connection):
    """Returns the fields of CLIENT INFO."""
    return dict(field.split("=") for field in ask(connection, "CLIENT", "INFO").decode().split())


@pytest.mark.quick
def test_a_password_can_name_a_database(env):
    """PASSWORD/N always selects database N, and the plain password then selects database 0. Otherwise AUTH keeps the database."""
    with PortCluster(env, n_members=1) as cluster:
        shop = cluster.add_application("shop")
        shop.write({number: {"number": str(number)} for number in (0, 1, 15)})
        plain, sessions, cache = (["AUTH", shop.password + suffix] for suffix in ("", "/0", "/1"))
        steps = [(cache, 1), (cache, 1), (plain, 0), (["SELECT", 1], 1), (plain, 1), (sessions, 0), (cache, 1), (["SELECT", 0], 0), (cache, 1),
                 (["SELECT", 15], 15), (plain, 0), (["HELLO", 3, "AUTH", "shop", shop.password + "/15"], 15)]
        with shop.dial() as client:
            # In one pipeline, each AUTH arrives while the read before it is unanswered.
            client.send(b"".join(resp.encode([str(word).encode() for word in words]) + b"GET number\r\n" for words, _ in steps))
            replies = [client.receive() for _ in range(2 * len(steps))]
            assert [int(reply.split()[1]) for reply in replies[1::2]] == [number for _, number in steps], replies
        with shop.dial() as client:
            for wrong in (shop.password + "/", shop.password + "/16", shop.password + "/-1", shop.password + "/1/1", UNKNOWN + "/1", "/1"):
                assert error_of(client, "AUTH", wrong).startswith("WRONGPASS"), wrong


@pytest.mark.quick
def test_a_pooled_connection_carries_nothing_over(env):
    """A connection that logs in as another application has only that one's keys, rights, limits and password."""
    with PortCluster(env, n_members=1, bridge={"metrics_listen": "{dir}/bridge.metrics"}) as cluster:
        shop, blog = cluster.add_application("shop", "--connections", "2"), cluster.add_application("blog")
        report = cluster.add_application("report", "--prefix", "blog/", "--access", "read")
        with shop.connect(database=1) as pooled, shop.connect() as other:
            for words in (["MSET", "a", 1, "b", 2], ["CLIENT", "SETNAME", "till"], ["CLIENT", "SETINFO", "lib-name", "till"], ["READONLY"]):
                ask(pooled, *words)
            cursor = ask(pooled, "SCAN", 0, "COUNT", 1)[0].content
            error_of(pooled, "SELECT", 16)
            ask(pooled, "AUTH", blog.password)
            assert describe(pooled).items() >= {"user": "blog", "db": "0", "name": "", "lib-name": ""}.items()
            ask(pooled, "SET", "name", "blog")
            assert "application=blog" in cluster.raftctl("history", "blog/name").stdout.decode()
            ask(pooled, "SELECT", 1)
            assert error_of(pooled, "SCAN", cursor).startswith("LIMIT invalid cursor")
            assert blog.read() == {0: {"name": "blog"}} and len(ask(other, "CLIENT", "LIST").splitlines()) == 1
            assert shop.is_accepted(), "the pooled connection still counts against the limit of shop"
            ask(other, "SET", "name", "shop")
            sessions = {key: session for session, key in re.findall(rb" (\d+):\d+ put (\S+)", cluster.raftctl("log", "--id", 1).stdout)}
            assert sessions[b"blog/name"] != sessions[b"shop/name"], "a backlog of shop's writes would delay those of blog"

            app(cluster, "password", "shop", "--off")
            assert other.receive() == resp.CLOSED
            ask(pooled, "AUTH", report.password)
            assert ask(pooled, "GET", "name") == b"blog"
            assert Metrics(f"{cluster.dir}/bridge.metrics").value("raftkv_bridge_requests_total", kind="stale_read") == 1, "only the SCAN was stale"
            for words in (["SET", "name", "report"], ["FLUSHDB"]):
                error_of(pooled, *words)
            app(cluster, "password", "report", "--off")
            assert pooled.receive() == resp.CLOSED


def test_a_wrong_password_ends_a_connection_that_has_logged_in(env):
    """Otherwise a client that ignores the error would use the previous application's keys, or keep getting its messages."""
    with PortCluster(env, n_members=1) as cluster, cluster.add_application("shop").connect() as pooled:
        assert error_of(pooled, "AUTH", UNKNOWN).startswith("WRONGPASS") and pooled.receive() == resp.CLOSED


def test_an_application_sees_and_resets_only_its_own_counts(env):
    def count_misses(connection):
        return int(re.search(rb"keyspace_misses:(\d+)", ask(connection, "INFO", "stats"))[1])

    with PortCluster(env, n_members=1) as cluster, resp.Connection(cluster.socket) as main:
        shop, blog = cluster.add_application("shop"), cluster.add_application("blog")
        with shop.connect() as client, shop.connect() as pooled:
            ask(pooled, "MGET", "a", "b")
            ask(pooled, "AUTH", blog.password)
            ask(pooled, "GET", "a")
            assert [count_misses(connection) for connection in (client, pooled, main)] == [2, 1, 3]
            ask(pooled, "CONFIG", "RESETSTAT")
            assert [count_misses(connection) for connection in (client, pooled, main)] == [2, 0, 2]


def test_a_connection_in_use_keeps_its_application_and_database(env):
    """An AUTH that would carry a lock, a subscription, MONITOR, WATCH or MULTI elsewhere ends the connection, so that a pool discards it."""
    with PortCluster(env, n_members=1) as cluster:
        shop, blog = cluster.add_application("shop"), cluster.add_application("blog")
        for words in (["RAFT.HOLD", "lock", "mine"], ["SUBSCRIBE", "news"], ["MONITOR"], ["WATCH", "key"], ["MULTI"]):
            for password in (blog.password, shop.password + "/1"):
                with shop.connect() as client:
                    ask(client, "HELLO", 3)
                    client.send(resp.encode([word.encode() for word in words]))
                    assert not client.receive().startswith(b"-"), words
                    if words != ["MULTI"]:
                        ask(client, "AUTH", shop.password)
                    assert error_of(client, "AUTH", password).startswith("UNSUPPORTED") and client.receive() == resp.CLOSED, words


@pytest.mark.parametrize("first_login, reason", [
    (["{password}", "shop"], "does not have the 48 digits"),
    ([UNKNOWN], "no application has its password"),
    (["blog", "{password}"], "its user name is not the application"),
], ids=["swapped", "unknown", "other-user"])
def test_no_password_is_shown(env, first_login, reason):
    """Neither a right nor a wrong password reaches MONITOR, a log or a metric, even when it is sent in the wrong place."""
    with PortCluster(env, n_members=1, bridge={"metrics_listen": "{dir}/bridge.metrics"}) as cluster:
        shop = cluster.add_application("shop")
        with shop.connect() as monitor, shop.dial() as client:
            ask(monitor, "MONITOR")
            # The bridge logs only the first failed login of an address, so each kind of failure needs a case of its own.
            assert error_of(client, "AUTH", *(word.format(password=shop.password) for word in first_login)).startswith("WRONGPASS")
            for words in ([shop.password], ["AUTH", shop.password, "shop"], ["AUTH", UNKNOWN], ["AUTH", shop.password], [shop.password],
                          ["HELLO", 2, "AUTH", "shop", shop.password], ["AUTH", shop.password + "/1"],
                          ["SET", "key", "last-write"], ["ECHO", "end"]):
                client.ask(*words)
            shown = b""
            while b'"end"' not in shown and not monitor.closed:
                shown += monitor.receive()
            assert b'[1 unix:shop] "ECHO" "end"' in shown, shown
        wait_for(lambda: reason in cluster.bridge.log_since_start(), "the log to have the failed login")
        with socket.socket(socket.AF_UNIX) as metrics:
            metrics.connect(f"{cluster.dir}/bridge.metrics")
            metrics.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
            shown += metrics.makefile("rb").read()
        assert b"raftkv_" in shown
        raft_log = cluster.raftctl("log", "--id", 1, "--values")
        assert raft_log.returncode == 0 and b"set-applications shop" in raft_log.stdout and b"last-write" in raft_log.stdout, raft_log
        shown = str([shown, raft_log.stdout, *(process.log_since_start() for process in cluster.processes)])
        assert shop.password not in shown and UNKNOWN not in shown


@pytest.mark.quick
def test_a_rotation_fails_no_request(env):
    """Clients log in all the time while the password is replaced. Ending the old one closes only its own connections, but keeps their locks."""
    with PortCluster(env, n_members=3) as cluster:
        logins = [cluster.add_application("shop")]
        done, failures, rounds = threading.Event(), [], []

        def work():
            while not done.is_set():
                login = logins[-1]
                try:
                    with login.connect(database=1) as client:
                        ask(client, "INCR", "count")
                except AssertionError as failure:
                    failures.append(failure)
                rounds.append(login)

        thread = threading.Thread(target=work)
        thread.start()
        try:
            with logins[0].connect() as old, logins[0].connect() as holder, logins[0].connect() as renewed:
                ask(holder, "RAFT.HOLD", "lock", "old")
                new = cluster.add_password("shop", "new.password")
                logins.append(new)
                ask(renewed, "AUTH", new.password)
                wait_for(lambda: new in rounds, "a login with the new password")
                cluster.make_leader(cluster.followers(cluster.wait_leader())[0])
                app(cluster, "password", "shop", new.password_file, "--only")
                wait_for(lambda: is_closed(old) and is_closed(holder), "the end of the old connections")
                assert ask(renewed, "GET", "lock") == b"old" and not logins[0].is_accepted()
        finally:
            done.set()
            thread.join()
        assert not failures and new.read()[1] == {"count": str(len(rounds))}, failures
        with new.connect() as last:
            app(cluster, "password", "shop", "--off")
            wait_for(lambda: is_closed(last), "the end of the last connection")


def test_a_change_disconnects_only_the_clients_that_it_concerns(env):
    """The users of both passwords of an application, a member of its group and a read-only client stay when another password ends."""
    with PortCluster(env, n_members=1) as cluster, contextlib.ExitStack() as stack:
        first, second = cluster.add_application("shop"), cluster.add_password("shop", "second.password")
        report, blog = cluster.add_application("report", "--prefix", "shop/", "--access", "read"), cluster.add_application("blog")
        first.write({0: {"name": "shop"}})
        clients = {"first password": first.connect(), "second password": second.connect(), "read-only": report.connect(),
                   "group": cluster.connect_as("shop", kind=resp.Connection)}
        for client in clients.values():
            assert ask(stack.enter_context(client), "GET", "name") == b"shop"
        with blog.connect() as ended:
            app(cluster, "password", "blog", "--off")
            # The bridge checks all its clients in one pass, so it has also checked the others once it closes this connection.
            assert ended.receive() == resp.CLOSED
        assert [name for name, client in clients.items() if is_closed(client)] == []


def test_an_application_that_returns_with_another_prefix_is_disconnected(env):
    """A bridge that has missed the removal finds the same name in the table, but its client must not keep the keys of the old prefix."""
    with PortCluster(env, n_members=1) as cluster:
        app(cluster, "add", "shop")
        with cluster.connect_as("shop", kind=resp.Connection) as old:
            ask(old, "SET", "name", "old")
            cluster.bridge.pause()
            app(cluster, "remove", "shop")
            new = cluster.add_application("shop", "--prefix", "new/")
            cluster.bridge.resume()
            assert new.read() == {}
            assert old.receive() == resp.CLOSED


@pytest.mark.elections
def test_passwords_without_a_quorum(env):
    """A known password still works for stale reads. An unknown one is not called wrong, because it may be new."""
    # The unknown password waits for this timeout. A stall can exceed the product's shorter default, which would fail the other requests.
    with PortCluster(env, n_members=3, bridge={"redis_timeout_ms": 5000}) as cluster:
        shop = cluster.add_application("shop")
        wait_for(shop.is_accepted, "the first login")
        with shop.connect(database=1) as client:
            wait_for(lambda: client.ask("SET", "a", "1").content == b"OK", "the write")
        cluster.wait_agreement()  # The leadership can move, so the survivor may be a follower. It must have applied the write.
        survivor = cluster.wait_leader()
        for k in cluster.followers(survivor):
            cluster.members[k].kill()
        wait_for(lambda: cluster.role(survivor) not in ("leader", None), "the leader to step down")
        with shop.connect(database=1) as client, shop.dial() as stranger:
            ask(client, "READONLY")
            wait_for(lambda: client.ask("GET", "a").content == b"1", "a stale read")
            assert error_of(stranger, "AUTH", UNKNOWN).startswith("NOMAJORITY") and is_closed(stranger)


def test_unauthenticated_connections_are_limited(env):
    """Idle connections make way for a client with a password, and end after a while. So does one that sends too much."""
    with PortCluster(env, n_members=1, bridge={"connections_max": 40}) as cluster, contextlib.ExitStack() as stack:
        shop = cluster.add_application("shop", "--connections", "2")
        with shop.dial() as chatty, shop.dial() as large, shop.dial() as eager:
            chatty.send(b"PING\r\n" * 2000)
            assert 0 < len(list(iter(chatty.receive, resp.CLOSED))) < 1000
            large.send(resp.encode([b"SET", b"key", b"x" * 9000])[:-10])
            assert large.receive().startswith(b"-NOAUTH") and large.receive() == resp.CLOSED
            eager.send(resp.encode([b"AUTH", shop.password.encode()]) + resp.encode([b"SET", b"key", b"x" * 100000]))
            assert [eager.receive(), eager.receive()] == [b"+OK\r\n"] * 2
            eager.hang_up()
        idle = [stack.enter_context(shop.dial()) for _ in range(100)]
        with shop.connect() as first, shop.connect(), shop.dial() as third, cluster.connect() as local:
            assert local.ask("ping") == [b"PONG"]
            assert error_of(third, "AUTH", shop.password) == "ERR max number of clients reached"
            assert idle[0].receive() == b"-ERR max number of clients reached\r\n"
            assert sum(connection.ask("PING").content.startswith(b"NOAUTH") for connection in idle) <= 40
            assert all(connection.receive() == resp.CLOSED for connection in idle)
            assert first.ask("STRLEN", "key").number() == 100000


def test_a_burst_of_logins_is_served(env):
    """As many clients as connections_max allows arrive at once, before the bridge has fetched any password."""
    with PortCluster(env, n_members=1, bridge={"connections_max": 120}) as cluster, contextlib.ExitStack() as stack:
        shop = cluster.add_application("shop")
        cluster.bridge.pause()
        clients = [stack.enter_context(shop.dial()) for _ in range(120)]
        for client in clients:
            client.send(resp.encode([b"AUTH", shop.password.encode()]))
        cluster.bridge.resume()
        assert [client.receive() for client in clients] == [b"+OK\r\n"] * len(clients)


def test_a_login_after_a_long_pipeline_is_checked_at_once(env):
    """The bridge parses the end of a long pipeline in a later event loop iteration. If nothing else woke it, the login would time out."""
    with PortCluster(env, n_members=1, bridge={"redis_timeout_ms": 100}) as cluster:
        shop = cluster.add_application("shop")
        wait_for(shop.is_accepted, "the first login")
        wakeups = [None]

        def is_idle():
            wakeups.append(process_field(cluster.bridge.pid, "voluntary_ctxt_switches"))
            return wakeups[-1] == wakeups[-2]

        def is_checked():
            with shop.connect() as client:
                wait_for(is_idle, "an idle bridge", interval=0.3)
                client.send(b"\r\n" * 100000 + resp.encode([b"AUTH", UNKNOWN.encode()]))
                return client.receive().startswith(b"-WRONGPASS")

        wait_for(lambda: all(is_checked() for _ in range(5)), "five logins in a row that do not time out")
