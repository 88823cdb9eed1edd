"""Tests Redis databases with real processes, at each kind of address."""

import dataclasses

import pytest

import resp
from operating.app_port import PortCluster, ask, error_of, read_databases, write_databases

DATABASES = {0: {"key": "zero"}, 1: {"key": "one"}, 15: {"key": "fifteen"}}
SOCKETS = {"twin": {"path": "{dir}/twin.sock", "prefix": "shop/", "access": "read"}}


def next_message(subscriber):
    reply = subscriber.receive()
    assert not subscriber.closed, reply
    return [word.content.decode() for word in resp.parse(reply).content]


@pytest.mark.quick
def test_a_new_cluster_has_databases_at_once(env):
    """The very first request of a cluster can be SELECT, and a pipeline that changes its database gets the replies of each one."""
    with PortCluster(env, n_members=3) as cluster, resp.Connection(cluster.socket) as client:
        commands = [words for number in (1, 2, 1) for words in (["SELECT", str(number)], ["INCR", f"n{number}"], ["KEYS", "*"])]
        client.send(b"".join(resp.encode([word.encode() for word in words]) for words in commands))
        replies = b"".join(client.receive() for _ in commands)
        assert replies == b"".join(b"+OK\r\n:%d\r\n*1\r\n$2\r\nn%d\r\n" % pair for pair in ((1, 1), (1, 2), (2, 1))), replies
        assert b"db1:keys=1,expires=0\r\ndb2:keys=1," in ask(client, "INFO")


@pytest.mark.quick
def test_a_flush_spares_the_neighbours(env):
    """FLUSHDB of a cache leaves sessions, locks, configuration and other applications alone, and FLUSHALL all but the sessions."""
    with PortCluster(env, n_members=1, sockets=SOCKETS) as cluster, resp.Connection(cluster.socket) as main:
        shop, blog = cluster.add_application("shop", "--cache", "16MiB"), cluster.add_application("blog")
        for login in (shop, blog):
            login.write(DATABASES)
        ask(main, "SET", "web/site.conf", "text")
        with resp.Connection(f"{cluster.dir}/twin.sock") as twin, shop.connect(database=2) as holder, shop.connect(database=1) as cache:
            assert read_databases(twin) == DATABASES
            ask(holder, "RAFT.HOLD", "lock", "mine")
            assert "cannot change" in error_of(holder, "SELECT", 0)
            write_databases(cache, {1: {f"page{k}": "x" for k in range(2500)}})
            ask(cache, "FLUSHDB")
            assert shop.read() == {0: DATABASES[0], 2: {"lock": "mine"}, 15: DATABASES[15]}
            assert error_of(twin, "FLUSHALL").startswith("NOPERM") and "all keys of the cluster" in error_of(main, "FLUSHDB")
            ask(cache, "FLUSHALL")
            assert shop.read() == {2: {"lock": "mine"}}
        assert blog.read() == DATABASES and ask(main, "GET", "web/site.conf") == b"text"


def test_a_prefix_that_includes_databases_cannot_be_flushed(env):
    """The databases of other applications lie below these prefixes, so FLUSHDB would delete more than the application's own keys."""
    with PortCluster(env, n_members=1) as cluster:
        shop = cluster.add_application("shop")
        shop.write(DATABASES)
        for name, prefix in (("dot", "."), ("inside", ".raft-http/db/shop/")):
            with cluster.add_application(name, "--prefix", prefix).connect() as client:
                assert "keys that are not its own" in error_of(client, "FLUSHDB")
        assert shop.read() == DATABASES


def test_redis_flush_no_protects_all_databases_but_a_cache(env):
    """An application can flush only its declared cache, both at the port and at the applications' socket."""
    with PortCluster(env, n_members=1, bridge={"redis_flush": "no"}) as cluster:
        shop, blog = cluster.add_application("shop", "--cache", "1MiB"), cluster.add_application("blog")
        for login, caches in ((shop, {1}), (blog, set())):
            with login.connect() as by_password, cluster.connect_as(login.name, kind=resp.Connection) as by_group:
                for client in (by_password, by_group):
                    write_databases(client, DATABASES)
                    for number in DATABASES:
                        ask(client, "SELECT", number)
                        for command in ("FLUSHALL", "FLUSHDB"):
                            if command == "FLUSHDB" and number in caches:
                                ask(client, command)
                            else:
                                error = error_of(client, command)
                                assert error.startswith("NOPERM") and "redis_flush = no" in error, error
                    assert login.read() == {number: keys for number, keys in DATABASES.items() if number not in caches}


def test_redis_flush_yes_lets_an_outer_application_flush(env):
    """The setting also permits a flush that deletes keys of another application. That application keeps its databases above 0."""
    with PortCluster(env, n_members=1, bridge={"redis_flush": "yes"}) as cluster:
        shop, cart = cluster.add_application("shop"), cluster.add_application("cart", "--prefix", "shop/cart/")
        for login in (shop, cart):
            login.write(DATABASES)
        with shop.connect() as client:
            ask(client, "FLUSHALL")
        assert shop.read() == {} and cart.read() == {1: DATABASES[1], 15: DATABASES[15]}


def test_a_database_notifies_other_hosts(env):
    """An expiry in database 1 reaches the subscribers of its own application. Channels are shared by all databases of one application."""
    with PortCluster(env, n_members=1) as cluster:
        shop, blog = cluster.add_application("shop"), cluster.add_application("blog")
        port = cluster.add_port_bridge("other")
        # The subscribers use the other bridge, where no client selects database 1 or writes anything.
        with dataclasses.replace(shop, port=port).connect(database=3) as own, dataclasses.replace(blog, port=port).connect(database=3) as foreign:
            for subscriber in (own, foreign):
                for words in (["PSUBSCRIBE", "__keyevent@*__:expired"], ["SUBSCRIBE", "__keyevent@0__:set"], ["SUBSCRIBE", "news"]):
                    ask(subscriber, *words)
            # Each message arrives before the next one is caused, so one that reached the wrong subscriber would precede an expected one.
            for login, subscriber in ((blog, foreign), (shop, own), (blog, foreign)):
                with login.connect(database=1) as writer:
                    ask(writer, "SET", login.name, "x", "PX", 1)
                    assert next_message(subscriber) == ["pmessage", "__keyevent@*__:expired", "__keyevent@1__:expired", login.name]
                    ask(writer, "PUBLISH", "news", login.name)
                    assert next_message(subscriber) == ["message", "news", login.name]
                login.write({0: {"home": "x"}})
                assert next_message(subscriber) == ["message", "__keyevent@0__:set", "home"]


@pytest.mark.faults
def test_select_without_a_leader(env):
    """A bridge that does not know whether the cluster has databases closes the connection, so no later command reaches database 0."""
    with PortCluster(env, n_members=1, bridge={"redis_timeout_ms": 300}) as cluster, resp.Connection(cluster.socket) as client:
        cluster.members[1].pause()
        client.send(b"SELECT 1\r\nSET key one\r\n")
        replies = [client.receive(), client.receive()]
        cluster.members[1].resume()
        assert replies[0].startswith(b"-NOMAJORITY") and replies[1] == resp.CLOSED, replies
        assert cluster.raftctl("get", "key").returncode == 1


@pytest.mark.parametrize("database", [0, 15])
def test_flushall_of_a_lock_holder(env, database):
    """FLUSHALL empties all databases, but spares the lock of the very connection that sends it."""
    with PortCluster(env, n_members=1) as cluster:
        shop = cluster.add_application("shop")
        shop.write(DATABASES)
        with shop.connect(database) as holder:
            ask(holder, "RAFT.HOLD", "lock", "mine")
            ask(holder, "FLUSHALL")
            assert shop.read() == {database: {"lock": "mine"}}
