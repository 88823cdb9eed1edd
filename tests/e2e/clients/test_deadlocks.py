"""Tests which connections the bridge closes when their clients do not read.

The bridge waits for a minute, so each test runs its cases side by side. A deadlocked client that starts last serves as the clock: when it has been
disconnected, the bridge has had the time to disconnect the others too."""

import concurrent.futures
import contextlib
import os
import select
import socket

import pytest
from cluster import REDIS_PASSWORD, DEADLINE_S, Cluster, free_ports, wait_for, words_ok, words_value
from resp import encode

pytestmark = pytest.mark.long

MIB = 1 << 20
KEY = b"k" * 1000
VALUE = b"v" * 2000
GET = b"get " + KEY + b"\n"
ECHO = encode([b"ECHO", b"e" * 50_000])
ECHO_REPLY = ECHO.partition(b"ECHO\r\n")[2]
CLOSED = "closed the deadlocked connection of "


class Client:
    """A connection that repeats one request, and reads only when it is told to."""

    def __init__(self, address, request):
        self.socket = socket.socket(socket.AF_INET if isinstance(address, tuple) else socket.AF_UNIX)
        # A fixed size keeps the amount that TCP must read to open its window independent of the machine's settings.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        self.socket.connect(address)
        if isinstance(address, tuple):
            self.socket.sendall(encode([b"AUTH", REDIS_PASSWORD.encode()]))
            assert self.socket.recv(5, socket.MSG_WAITALL) == b"+OK\r\n"
        self.request = request
        self.sent = 0
        self.thread = concurrent.futures.ThreadPoolExecutor(1)

    def send_next(self, flags=0):
        self.sent += self.socket.send(self.request[self.sent % len(self.request) :], flags)

    def send_for_ever(self):
        def send():
            while True:
                self.send_next()

        self.thread.submit(send)
        return self

    def send_until_full(self):
        """Fills all buffers, and then does nothing, like a process that is stopped in the middle of its pipeline."""
        while select.select([], [self.socket], [], 2)[1]:
            with contextlib.suppress(BlockingIOError):
                while True:
                    self.send_next(socket.MSG_DONTWAIT)
        return self

    def is_closed(self):
        poll = select.poll()
        poll.register(self.socket, select.POLLRDHUP)
        return bool(poll.poll(0))

    def expect_replies(self, reply):
        """Checks that every complete request gets this reply."""
        self.socket.settimeout(DEADLINE_S)
        with self.socket.makefile("rb") as replies:
            assert all(replies.read(len(reply)) == reply for _ in range(self.sent // len(self.request)))

    def close(self):
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.thread.shutdown()
        self.socket.close()


class Site(Cluster):
    """One member that stores KEY, and a bridge that also listens on TCP."""

    def __init__(self, env, **bridge):
        self.tcp = ("127.0.0.1", free_ports(1)[0])
        self.clients = contextlib.ExitStack()
        super().__init__(env, n_members=1, bridge={"redis_listen": f"tcp://127.0.0.1:{self.tcp[1]}", **bridge})

    def start(self):
        super().start()
        with self.connect() as client:
            self.get_reply = b"VALUE %d %s\n" % (words_ok(client.ask("put", KEY, VALUE)), VALUE)

    def __exit__(self, *error):
        self.clients.close()
        return super().__exit__(*error)

    def client(self, request, address=None):
        return self.clients.enter_context(contextlib.closing(Client(address or self.socket, request)))

    def each_kind(self):
        return [self.client(GET), self.client(ECHO), self.client(ECHO, self.tcp)]

    def expect_to_survive(self, clients, each_second=lambda: None):
        """Waits until a new deadlocked client is disconnected, and checks that `clients` are still connected."""
        clock = self.client(b"help" + b" " * 1000 + b"\n").send_for_ever()

        def has_passed():
            each_second()
            return clock.is_closed()

        wait_for(has_passed, "the end of a deadlock", timeout=2 * DEADLINE_S, interval=1)
        assert not [k for k, client in enumerate(clients) if client.is_closed()]


def wait_closed(clients):
    wait_for(lambda: all(client.is_closed() for client in clients), "the end of the deadlocks", timeout=2 * DEADLINE_S, interval=0.5)


def test_a_deadlocked_client_is_disconnected_and_logged(env):
    """A client that keeps sending and never reads is disconnected, in both protocols and on both kinds of sockets. The log names it."""
    with Site(env) as site:
        clients = [client.send_for_ever() for client in site.each_kind()]
        port = clients[-1].socket.getsockname()[1]
        wait_closed(clients)
        wait_for(lambda: site.bridge.log_since_start().count(CLOSED) == 3, "a log line for each client")
        log = site.bridge.log_since_start()
        assert log.count(f"{CLOSED}user {os.getuid()}, process {os.getpid()}:") == 2 and f"{CLOSED}127.0.0.1:{port}:" in log, log


def test_deadlocks_end_when_they_have_used_all_memory(env):
    """Deadlocked clients that together fill the memory for requests are disconnected, but a small client that pauses beside them is not."""
    with Site(env) as site:
        paused = site.client(GET).send_until_full()
        wait_closed([site.client(ECHO).send_for_ever() for _ in range(8)])
        paused.expect_replies(site.get_reply)


def test_a_slow_reader_stays_connected(env):
    """A client that keeps sending stays connected although it reads too slowly to make the bridge's socket writable."""
    with Site(env) as site:
        clients = [client.send_until_full() for client in site.each_kind()]
        for client in clients:
            client.send_for_ever()

        def read_a_little():
            for client in clients:
                assert client.socket.recv(2048 if client.socket.family == socket.AF_UNIX else 8192)

        site.expect_to_survive(clients, read_a_little)


def test_a_used_tcp_connection_gets_more_time(env):
    """A TCP client that has received many replies outlasts a deadlocked client, because it may be reading them from its own kernel's buffer."""
    with Site(env) as site:
        client = site.client(ECHO, site.tcp)
        for _ in range(32 * MIB // len(ECHO)):
            client.socket.sendall(ECHO)
            assert client.socket.recv(len(ECHO_REPLY), socket.MSG_WAITALL) == ECHO_REPLY
        site.expect_to_survive([client.send_until_full().send_for_ever()])


def test_a_client_that_pauses_gets_all_replies(env):
    """A client that has filled all buffers, but sends no more, stays connected. It keeps its lock or watch, and gets its replies later."""
    with Site(env) as site, site.connect() as other:
        watcher, holder = site.client(GET), site.client(GET)
        for client, request in ((watcher, b"watch big\n"), (holder, b"hold lock mine\n")):
            client.socket.sendall(request)
            assert not client.socket.recv(100).startswith(b"ERR")
        for _ in range(3):
            words_ok(other.ask("put", "big", b"v" * MIB))
        half_closed, *redis_clients = (client.send_until_full() for client in site.each_kind())
        half_closed.socket.shutdown(socket.SHUT_WR)
        holder.send_until_full()
        site.expect_to_survive([watcher, holder, half_closed, *redis_clients])
        assert words_value(other.ask("get", "lock"))[1] == b"mine"
        for client in (holder, half_closed):
            client.expect_replies(site.get_reply)
        for client in redis_clients:
            client.expect_replies(ECHO_REPLY)


@pytest.mark.faults
def test_a_client_that_waits_for_the_cluster_stays_connected(env):
    """A client with unread replies stays connected if it cannot send only because the cluster does not answer."""
    with Site(env, request_timeout_ms=600_000) as site, site.connect() as other:
        words_ok(other.ask("put", "big", b"v" * (MIB // 2)))
        client = site.client(GET)
        client.socket.sendall(b"get big\n")
        assert client.socket.recv(5) == b"VALUE"
        site.members[1].pause()
        site.expect_to_survive([client.send_until_full().send_for_ever()])
        site.members[1].resume()
