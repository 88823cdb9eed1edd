"""Tests the bridge as a Redis server, mostly by comparing it with Debian's redis-server (see tests/redis)."""

import contextlib
import pathlib
import re
import signal
import socket
import subprocess

import pytest
from cluster import REDIS_PASSWORD, Cluster, free_ports, wait_for
from third_party.redis_server import RedisServer
from comparison import Comparison, report
from notifications import NotificationsComparison
from scrape import Metrics
from resp import CLOSED, Connection, Tree, encode, parse

FLUSH = {"redis_flush": "yes"}


@pytest.mark.quick
def test_the_comparison_finds_a_difference():
    """The tool that compares two servers finds a real difference and reduces it to a minimal case. Between a server with one database
    and a server with two, that case is SELECT 1."""
    with RedisServer("--databases", "1") as server, RedisServer("--databases", "2") as other:
        comparison = Comparison(server.socket, other.socket)
        found = next(filter(None, map(comparison.run, range(1000))))
        difference, steps = found
        assert [[word.upper() for word in step.words[:2]] for step in steps] == [[b"SELECT", b"1"]], steps
        assert difference.expected == b"-ERR DB index is out of range\r\n" and difference.actual == b"+OK\r\n", difference


@pytest.mark.quick
def test_replies(env):
    """Random commands get the same reply bytes as from Debian's redis-server. tests/redis/run.py runs longer comparisons."""
    seeds = 5000 if env.full else 120
    with RedisServer() as redis, Cluster(env, n_members=3, bridge=FLUSH) as cluster:
        comparison = Comparison(redis.socket, cluster.socket)
        for seed in range(seeds):
            found = comparison.run(seed)
            assert found is None, report(seed, *found)
        env.note(f"{comparison.n_commands} commands, allowed differences: {dict(comparison.allowed)}")


def test_locks_that_select_a_database(env):
    """The lock scripts of @sesamecare-oss/redlock, which call SELECT first, use the same database as on Redis."""
    select = 'redis.pcall("SELECT", tonumber(ARGV[1])) '
    set_all = 'for i, key in ipairs(KEYS) do redis.call("set", key, ARGV[2], "PX", ARGV[3]) end return #KEYS'
    take = select + 'for i, key in ipairs(KEYS) do if redis.call("exists", key) == 1 then return 0 end end ' + set_all
    extend = select + 'for i, key in ipairs(KEYS) do if redis.call("get", key) ~= ARGV[2] then return 0 end end ' + set_all
    release = select + ('local count = 0 for i, key in ipairs(KEYS) do if redis.call("get", key) == ARGV[2] then '
                        'redis.pcall("del", key) count = count + 1 end end return count')
    with (RedisServer("--databases", "16") as redis, Cluster(env, n_members=1) as cluster,
          Connection(redis.socket) as old, Connection(cluster.socket) as new):
        for script, keys, *arguments, expected in (
            (take, "ab", "0", "mine", "100000", 2),
            (take, "bc", "0", "other", "100000", 0),
            (take, "c", "16", "other", "100000", 1),  # The lock is taken in database 0, because database 16 does not exist.
            (take, "ac", "3", "third", "100000", 2),
            (take, "a", "3", "other", "100000", 0),
            (release, "abc", "3", "third", 2),
            (extend, "ab", "0", "mine", "200000", 2),
            (extend, "bc", "0", "mine", "200000", 0),
            (release, "abc", "0", "mine", 2),
            (release, "abc", "0", "mine", 0),
            (release, "c", "0", "other", 1),
        ):
            replies = [client.ask("EVAL", script, str(len(keys)), *keys, *arguments).number() for client in (old, new)]
            assert replies == [expected, expected], (script, keys, arguments, replies)


def test_notifications(env):
    """A subscriber gets the same keyspace notifications as from Redis, in the same order."""
    with RedisServer("--notify-keyspace-events", "AKE") as redis, Cluster(env, n_members=3, bridge=FLUSH) as cluster:
        comparison = NotificationsComparison(redis.socket, cluster.socket)
        for seed in range(1000 if env.full else 20):
            found = comparison.run(seed)
            assert found is None, report(seed, *found)


def test_descriptions_of_clients(env):
    """CLIENT INFO and CLIENT LIST have all fields of Debian's redis-server in the same order, because client libraries parse them."""
    with RedisServer() as redis, Cluster(env, n_members=1) as cluster, Connection(redis.socket) as old, Connection(cluster.socket) as new:
        for command in ("INFO", "LIST"):
            expected, actual = ([field.split(b"=")[0] for field in client.ask("CLIENT", command).content.split()] for client in (old, new))
            in_7_0 = [field for field in expected if field not in (b"lib-name", b"lib-ver", b"watch", b"io-thread")]
            assert actual == [*in_7_0, b"lib-name", b"lib-ver"], (expected, actual)


def test_lists_of_commands(env):
    """With each filter, COMMAND LIST matches Debian's redis-server for the commands that both servers support."""
    with RedisServer() as redis, Cluster(env, n_members=1) as cluster, Connection(redis.socket) as old, Connection(cluster.socket) as new:
        def names(client, *words):
            return {name.content for name in client.ask("COMMAND", "LIST", *words).content}

        both = names(old) & names(new)
        if b"redis_version:7.0." not in old.ask("INFO", "server").content:
            both.remove(b"wait")  # Redis after 7.0 also puts WAIT in the category "blocking"
        categories = [name.content.decode() for name in old.ask("ACL", "CAT").content]
        filters = [("ACLCAT", name) for name in [*categories, "STRING", "other"]]
        filters += [("PATTERN", pattern) for pattern in ("GE*", "client|*", "*[st]", "")] + [("MODULE", "json")]
        for words in filters:
            expected, actual = (names(client, "FILTERBY", *words) & both for client in (old, new))
            # CLUSTER is left out, because it has no subcommands in the bridge, and so has other ACL categories than in Redis.
            assert expected - {b"cluster"} == actual - {b"cluster"}, (words, expected ^ actual)
        for words in (["x"], ["FILTERBY"], ["FILTERBY", "MODULE"], ["FILTERBY", "x", "y"], ["FILTERBY", "MODULE", "x", "y"]):
            expected, actual = (client.ask("COMMAND", "LIST", *words) for client in (old, new))
            assert expected == actual, (words, expected, actual)


def test_messages_follow_writes(env):
    """A subscriber that reads a key after a message sees the write that preceded the PUBLISH, in a pipeline or a transaction."""
    with (
        Cluster(env, n_members=3, bridge=FLUSH) as cluster,
        Connection(cluster.socket) as writer,
        Connection(cluster.socket) as listener,
        Connection(cluster.socket) as reader,
    ):
        assert listener.ask("SUBSCRIBE", "news").is_list()
        for number in range(60):
            value = b"%d" % number
            requests = [[b"SET", b"key", value], [b"PUBLISH", b"news", value]]
            if number % 2 == 1:
                requests = [[b"MULTI"], *requests, [b"EXEC"]]
            writer.send(b"".join(encode(words) for words in requests))
            message = parse(listener.receive()).content[2].content
            seen = reader.ask("GET", "key").content
            assert message == seen == value, (message, seen, value)
            for _ in requests:
                reply = parse(writer.receive())
            assert reply == (Tree(b"*", [Tree(b"+", b"OK"), Tree(b":", b"1")]) if number % 2 == 1 else Tree(b":", b"1"))


def log_in(port):
    return Connection(("127.0.0.1", port), password=REDIS_PASSWORD)


def timers(port):
    """Returns the output of `ss` with the kernel's timers, such as keepalive, for the connections to this port."""
    return subprocess.run(["ss", "-tnoH", "sport", "=", str(port)], capture_output=True, text=True, check=True).stdout


def test_locks_end_with_tcp_connections(env):
    """A blocked TCP client loses its locks as soon as it closes its connection. Keepalive probes detect a dead host quickly."""
    port = free_ports(1)[0]
    with Cluster(env, n_members=3, bridge={"redis_listen": f"tcp://127.0.0.1:{port}"}) as cluster, Connection(cluster.socket) as other:
        assert other.ask("RAFT.HOLD", "busy", "other").is_list()
        for waits in ([b"RAFT.HOLD", b"busy", b"me", b"WAIT", b"3600000"], [b"RAFT.WATCH", b"w"]):
            for behind in (b"", encode([b"GET", b"x"]) * 2000):
                with log_in(port) as client:
                    assert client.ask("RAFT.HOLD", "mine", "me").content[0].content == b"1"
                    if waits[0] == b"RAFT.HOLD" or not behind:  # Nothing is pipelined after RAFT.WATCH, because any request ends a watch.
                        client.send(encode(waits) + behind)
                    due = wait_for(lambda: re.findall(r"timer:\(keepalive,([^,]*)", timers(port)), "a keepalive timer")
                    assert all(re.fullmatch(r"(\d|1[0-5])(\.\d+)?sec|[\d.]*ms|", each) for each in due), f"a probe is not due within 15 s: {due}"
                    assert other.ask("RAFT.HOLD", "mine", "other").content[0].content == b"0"
                assert other.ask("RAFT.HOLD", "mine", "other", "WAIT", "3600000").content[0].content == b"1"
                assert other.ask("RAFT.RELEASE", "mine").content[0].content == b"1"


def test_a_key_that_was_given_back_leaves_no_time_limit(env):
    """A TCP client that holds a key is disconnected if it reads nothing for 30 s. After it releases the key, this limit no longer
    applies."""
    port = free_ports(1)[0]
    with Cluster(env, n_members=1, bridge={"redis_listen": f"tcp://127.0.0.1:{port}"}) as cluster, Connection(cluster.socket) as other:
        other.ask("SET", "page", "x" * 900000)
        with log_in(port) as former, log_in(port) as holder:
            former.ask("RAFT.HOLD", "first", "me")
            former.ask("RAFT.RELEASE", "first")
            former.send(encode([b"GET", b"page"]) * 12)
            holder.ask("RAFT.HOLD", "second", "me")
            holder.send(encode([b"GET", b"page"]) * 12)
            wait_for(lambda: other.ask("EXISTS", "second").content == b"0", "the holder to be cut off")
            assert [len(parse(former.receive()).content) for _ in range(12)] == [900000] * 12


def test_a_watch_ends_with_its_connection(env):
    """The connection closes when a RAFT.WATCH ends for any reason, so that no event can be mistaken for another command's reply."""
    with Cluster(env, n_members=1) as cluster, contextlib.ExitStack() as stack:

        def connect():
            return stack.enter_context(Connection(cluster.socket))

        def watch(*options):
            client = connect()
            assert client.ask("RAFT.WATCH", "", *options).content[1].content == b"at"
            return client

        def rest(client):
            """Skips the watch events, and returns the first other reply."""
            while (reply := client.receive()).startswith(b"*") and parse(reply).content[0].content == b"raft.watch":
                pass
            return reply

        assert connect().ask("SET", "a", "1").content == b"OK"
        for request in (b"GET a", b"PING", b"NONE", b"RAFT.WATCH b", b"QUIT", b"SUBSCRIBE a", b"SET a 2"):
            client = watch()
            client.send(encode(request.split()))
            assert rest(client) == CLOSED, request
        client = connect()
        client.send(encode([b"RAFT.WATCH", b""]) + encode([b"GET", b"a"]))
        assert rest(client) == CLOSED
        client = connect()
        assert client.ask("GET", "a").content == b"1", "a command was executed on a connection that watched"
        assert client.ask("RAFT.WATCH", "", "AFTER", 1 << 40).content.startswith(b"COMPACTED ")
        assert client.receive() == CLOSED
        client = watch()
        cluster.bridge.stop()
        assert rest(client) == CLOSED


def listens(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


def test_a_taken_tcp_port(env):
    """While another program occupies the redis_listen port, the bridge serves its Unix socket. It binds the port once it is free."""
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        with Cluster(env, n_members=1, bridge={"redis_listen": f"tcp://127.0.0.1:{port}"}) as cluster, Connection(cluster.socket) as client:
            assert client.ask("SET", "a", "1").content == b"OK"
            wait_for(lambda: f"port {port}: Address already in use" in cluster.bridge.log_since_start(), "the log to name the taken port")
            other.close()
            wait_for(lambda: "listening for Redis clients" in cluster.bridge.log_since_start(), "the bridge to take the port")
            with log_in(port) as remote:
                assert remote.ask("GET", "a").content == b"1"


def restart_with_password(cluster, **file):
    cluster.bridge.stop()
    cluster.write_redis_password(**file)
    cluster.bridge.start()
    wait_for(lambda: "serving clients" in cluster.bridge.log_since_start(), "the bridge to serve clients")


def exchange(address, pieces):
    """Sends each chunk and waits for a reply to it, and then reads until the connection closes.
    Returns all replies, without the parts that differ between versions of Redis."""
    with Connection(address) as client:
        replies = []
        for piece in pieces:
            client.send(piece)
            replies.append(client.receive())
        while not client.closed:
            replies.append(client.receive())
    return [re.sub(rb"(?s)\d[.]\d+[.]\d+|\r\n[$][56]\r\n|:\d+|modules.*| <proto>", b"", reply) for reply in replies]


def test_a_password_guards_the_tcp_port(env):
    """Before AUTH, a TCP client gets the same replies as from Redis with requirepass. The Unix socket needs no password."""
    port = free_ports(1)[0]
    requests = [
        *(text.split() for text in (
            "GET a", "NOSUCH", "GET", "MULTI", "EXEC", "AUTH wrong", "AUTH default wrong", "AUTH other secret", "AUTH secre", "AUTH secrets", "HELLO 3",
            "HELLO 2 AUTH default wrong", "SUBSCRIBE a", "CLIENT ID", "AUTH secret", "GET a", "RESET", "GET a", "HELLO 2 AUTH default secret SETNAME me",
            "CLIENT GETNAME", "AUTH wrong", "GET a", "RESET", "QUIT")),
    ]
    malformed = [b"*11\r\n", b"*1\r\n$16385\r\n", encode([b"ECHO"] + [b"x"] * 10)]
    with RedisServer() as redis, Cluster(env, n_members=1, bridge={"redis_listen": f"tcp://127.0.0.1:{port}"}) as cluster:
        with Connection(redis.socket) as client:
            client.ask("CONFIG", "SET", "requirepass", "secret")
        restart_with_password(cluster, mode=0o644)
        assert "chmod 600" in cluster.bridge.log_since_start() and not listens(port)
        cluster.write_redis_password()
        wait_for(lambda: listens(port), "the TCP port")
        for pieces in [[encode([word.encode() for word in words]) for words in requests], *([raw] for raw in malformed)]:
            # Only the bridge gets the requests as a pipeline, because Redis 8 drops its reply to a wrong password in a pipeline.
            replies = [exchange(redis.socket, pieces), exchange(("127.0.0.1", port), [b"".join(pieces)])]
            assert replies[0] == replies[1], replies
        with Connection(cluster.socket) as client:
            assert client.ask("GET", "a").content is None


def test_a_password_file_never_means_no_password(env):
    """A password file with an empty first line keeps the TCP port closed. A password may begin with "#"."""
    port = free_ports(1)[0]
    with Cluster(env, n_members=1, bridge={"redis_listen": f"tcp://127.0.0.1:{port}"}) as cluster:
        for text in ("", "\nsecret\n"):
            restart_with_password(cluster, text=text)
            assert "is empty" in cluster.bridge.log_since_start() and not listens(port)
        restart_with_password(cluster, text="# the password\nsecret\n")
        assert "looks like a comment" in cluster.bridge.log_since_start() and not listens(port)
        for text, password in (("#", "#"), ("#secret\n", "#secret"), ("\ufeffsecret\r\n", "secret")):
            restart_with_password(cluster, text=text)
            wait_for(lambda: listens(port), "the TCP port")
            with Connection(("127.0.0.1", port)) as client:
                assert client.ask("GET", "a").content.startswith(b"NOAUTH")
                assert client.ask("AUTH", password).content == b"OK"


@pytest.mark.parametrize("address", ["tcp://127.0.0.1", "open-to-network tcp://0.0.0.0"], ids=["loopback", "network"])
def test_the_tcp_port_always_needs_a_password(env, address):
    """Without a password file, the port stays closed on every address, also after a reload. The Unix socket is served meanwhile."""
    port = free_ports(1)[0]
    with Cluster(env, n_members=1, bridge={"redis_listen": f"{address}:{port}"}) as cluster:
        pathlib.Path(cluster.dir, "private/redis.password").unlink()
        cluster.restart_bridge()
        wait_for(lambda: "redis_listen needs a password" in cluster.bridge.log_since_start(), "the error")
        cluster.bridge.signal(signal.SIGHUP)
        with Connection(cluster.socket) as client:
            assert client.ask("SET", "a", "1").content == b"OK" and not listens(port)


def test_a_password_from_systemd(env):
    """If the password file is missing, systemd passes a placeholder. That placeholder is no password.
    Error messages name the operator's file, not systemd's copy."""
    port = free_ports(1)[0]
    unit = pathlib.Path(__file__, "../../../../systemd/raft-bridge.service").resolve().read_text(encoding="utf-8")
    with Cluster(env, n_members=1, bridge={"redis_listen": f"tcp://127.0.0.1:{port}"}) as cluster:
        cluster.bridge.command = ["env", f"CREDENTIALS_DIRECTORY={cluster.dir}", *cluster.bridge.command]
        placeholder = re.search(r"SetCredential=redis.password:(.*)", unit)[1]
        for text, error in (("", "{} is empty"), ("p\0w\0", "{}: it has a zero byte"), (placeholder, "needs a password; write one to {}"), ("#", None)):
            pathlib.Path(cluster.dir, "redis.password").write_text(text, encoding="ascii")
            restart_with_password(cluster)
            if error is not None:
                assert error.format(f"{cluster.dir}/private/redis.password") in cluster.bridge.log_since_start() and not listens(port)
                continue
            wait_for(lambda: listens(port), "the TCP port")
            with Connection(("127.0.0.1", port)) as client:
                assert client.ask("PING").content.startswith(b"NOAUTH")


def test_clients_that_do_not_read_share_a_limit(env):
    """The output buffers of all subscribers share a limit.
    The subscribers with the largest buffers are disconnected, and the others get all messages."""
    text = b"x" * 900_000
    with (
        Cluster(env, n_members=1, bridge={"metrics_listen": "{dir}/bridge.metrics"}) as cluster,
        contextlib.ExitStack() as stack,
    ):
        slow, modest = ([stack.enter_context(Connection(cluster.socket)) for _ in range(n)] for n in (90, 10))
        reader, publisher = (stack.enter_context(Connection(cluster.socket)) for _ in range(2))
        for client in slow:
            client.ask("SUBSCRIBE", "large")
        for client in modest:
            client.ask("SUBSCRIBE", "small")
        reader.ask("SUBSCRIBE", "large", "small")
        reader.receive()  # Reads the confirmation for the second channel.
        assert publisher.ask("PUBLISH", "small", text).content == b"11"
        assert parse(reader.receive()).content[2].content == text
        for _ in range(8):
            publisher.ask("PUBLISH", "large", text)
            assert parse(reader.receive()).content[2].content == text
            metrics = Metrics(f"{cluster.dir}/bridge.metrics")
            assert metrics.value("raftkv_bridge_queue_bytes", queue="output") <= 512 << 20

        def count_closed():
            return Metrics(f"{cluster.dir}/bridge.metrics").value("raftkv_bridge_closed_slow_connections_total")

        wait_for(lambda: count_closed() > 10, "the cached metrics to show the closed connections")
        n_closed = count_closed()
        assert 10 < n_closed < 90 and cluster.bridge.rss() < 700 << 20, (n_closed, cluster.bridge.rss())
        wait_for(lambda: "closed" in cluster.bridge.log_since_start(), "the log to report the closed connections")
        large, small = (int(count.content) for count in publisher.ask("PUBSUB", "NUMSUB", "large", "small").content[1::2])
        assert 1 <= large < 81 and small == 11, (n_closed, large, small)
        assert parse(modest[0].receive()).content[2].content == text


def test_applications_hear_only_of_their_own_keys(env):
    """Messages reach only sockets with the same key prefix, and a read-only socket's messages reach no other socket.
    Notifications use key names without the socket's prefix."""
    sockets = {"app": {"prefix": "app/", "path": "{dir}/app.sock"}, "reader": {"prefix": "*", "access": "read", "path": "{dir}/reader.sock"}}
    with Cluster(env, n_members=1, sockets=sockets) as cluster, contextlib.ExitStack() as stack:
        paths = (cluster.socket, f"{cluster.dir}/app.sock", f"{cluster.dir}/reader.sock")
        everything, app, reader = (stack.enter_context(Connection(path)) for path in paths)
        publishers = [stack.enter_context(Connection(path)) for path in paths]
        for listener in (everything, app, reader):
            listener.ask("PSUBSCRIBE", "__keyspace@0__:*")
        for key in ("other", "app/k"):
            publishers[0].ask("SET", key, "1")

        def heard(listener):
            return parse(listener.receive()).content[2].content

        assert heard(app) == b"__keyspace@0__:k"
        for listener in (everything, reader):
            assert [heard(listener), heard(listener)] == [b"__keyspace@0__:other", b"__keyspace@0__:app/k"]
        # A message from the read-only socket reaches that socket's subscribers, but not the main socket's.
        assert [one.ask("PUBLISH", "__keyspace@0__:x", "y").content for one in publishers] == [b"2", b"1", b"1"]


def test_a_rejected_watch_in_a_pipeline_aborts_its_transaction(env):
    """The bridge rejects a WATCH whose key is too long with the socket's prefix. The error waits behind the earlier write, and still counts as that of a WATCH."""
    with Cluster(env, n_members=1, sockets={"app": {"prefix": "app/", "path": "{dir}/app.sock"}}) as cluster, Connection(f"{cluster.dir}/app.sock") as app:
        requests = [[b"SET", b"k", b"1"], [b"WATCH", b"k" * 1024], [b"MULTI"], [b"SET", b"k", b"2"], [b"EXEC"], [b"GET", b"k"]]
        app.send(b"".join(encode(request) for request in requests))
        replies = [app.receive() for _ in requests]
        assert replies[1].startswith(b"-LIMIT ")
        assert replies[4:] == [b"*-1\r\n", b"$1\r\n1\r\n"]


def test_client_list_shows_addresses_and_idle_time(env):
    """CLIENT LIST shows both addresses of a TCP connection, and an idle time that grows while the client sends nothing."""
    port = free_ports(1)[0]
    with Cluster(env, n_members=1, bridge={"redis_listen": f"tcp://127.0.0.1:{port}"}):
        with log_in(port) as quiet, log_in(port) as asker:
            number, own = quiet.ask("CLIENT", "ID").number(), quiet.socket.getsockname()[1]
            assert f" addr=127.0.0.1:{own} laddr=127.0.0.1:{port} ".encode() in asker.ask("CLIENT", "LIST", "ID", 99, number, 50).content
            wait_for(lambda: b" idle=0 " not in asker.ask("CLIENT", "LIST", "ID", number).content, "the idle time to grow", interval=0.1)
            assert b" idle=0 " in quiet.ask("CLIENT", "INFO").content
