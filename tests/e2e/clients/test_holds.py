"""Tests `hold` and `release`, which tie an ephemeral key (a lock) to a connection, on several hosts and while bridges and members fail."""

import json
import selectors
import socket
import threading
import time

import pytest
from cluster import Cluster, wait_for, words_error, words_ok
from deadline import DEADLINE_S
from kvclient import Connection, join, split

LEASE_S = 10  # According to the manual, the keys that a dead host held are deleted after this time.


class Hosts:
    """A cluster with two bridges, which represent two hosts. The first bridge keeps its lease across restarts, as under systemd."""

    def __init__(self, env, **options):
        self.cluster = Cluster(env, n_members=3, **options)

    def __enter__(self):
        cluster = self.cluster
        cluster.bridge.command = ["env", f"STATE_DIRECTORY={cluster.dir}", *cluster.bridge.command]
        cluster.__enter__()
        try:
            self.other, self.other_path = cluster.add_bridge("other")
        except BaseException:
            cluster.__exit__(AssertionError, None, None)
            raise
        return self

    def __exit__(self, *error):
        return self.cluster.__exit__(*error)

    def here(self):
        return Connection(self.cluster.socket)

    def there(self):
        return Connection(self.other_path)


def wait_gone(client, key):
    wait_for(lambda: client.ask("get", key) == [b"NOT_FOUND"], f"{key!r} to be released")


def ttl_ms(client, key):
    return int(client.ask("ttl", key)[-1])


@pytest.mark.quick
def test_a_key_is_held_as_long_as_its_connection_lives(env):
    """Only one client can hold a key. Other clients that try to hold it receive the key's value.
    A hold ends with `release` or when the connection closes, and each hold gets a new token."""
    with Hosts(env) as hosts, hosts.here() as first, hosts.here() as second, hosts.there() as third:
        token = words_ok(first.ask("hold", b"locks/a", b"host 1"))
        assert third.ask("get", b"locks/a") == [b"VALUE", b"%d" % token, b"host 1"]
        for client in (second, third):
            assert client.ask("hold", b"locks/a", b"mine") == [b"HELD", b"%d" % token, b"host 1"]
            assert client.ask("hold", b"-w", b"0", b"locks/a", b"mine") == [b"HELD", b"%d" % token, b"host 1"]
            assert client.ask("release", b"locks/a") == [b"HELD", b"%d" % token, b"host 1"]
        newer = words_ok(first.ask("hold", b"locks/a", b"host 1, again"))
        assert newer > token and third.ask("get", b"locks/a")[2] == b"host 1, again"
        words_ok(first.ask("release", b"locks/a"))
        assert first.ask("release", b"locks/a") == [b"NOT_FOUND"]
        words_ok(third.ask("hold", b"--", b"-key", b"v"))
        third.close()
        wait_gone(first, b"-key")
        last = words_ok(second.ask("hold", b"locks/a", b"host 1"))
        assert last > newer
        second.send(b"hold locks/b x\nget locks/b\nhold locks/c y\n")
        assert [second.receive()[0] for _ in range(3)] == [b"OK", b"VALUE", b"OK"]
        second.close()
        for key in (b"locks/a", b"locks/b", b"locks/c"):
            wait_gone(first, key)


def test_a_client_that_dies_while_it_waits_loses_its_keys(env):
    """Closing a connection frees its keys at once, even if it has a blocked request with further requests queued after it."""
    with Hosts(env) as hosts, hosts.here() as other:
        words_ok(other.ask("hold", b"busy", b"other"))
        for waits in (b"hold -w 1h busy v\n", b"hold -w 1h busy v\nget x\nget y\n", b"watch w\n"):
            for half_closes in (False, True):
                client = hosts.here()
                words_ok(client.ask("hold", b"mine", b"v"))
                client.send(waits)
                if half_closes:
                    client.half_close()
                assert other.ask("hold", "-w", "100ms", b"mine", b"other")[0] == b"HELD", "a half-closed connection lives"
                client.close()
                words_ok(other.ask("hold", "-w", "1h", b"mine", b"other"))
                words_ok(other.ask("release", b"mine"))


def test_requests_of_a_client_that_left_are_executed(env):
    """A pipeline is executed to its end after its client has closed the connection, with or without unread replies, and under its lock.
    Only the requests after a wait for a key are dropped."""
    puts = 3000
    with Hosts(env) as hosts, hosts.here() as other:
        def leave(name, first):
            with hosts.here() as client:
                client.send(first + b"".join(b"put %s/%d v\n" % (name, k) for k in range(puts)))

        def count(name):
            return int(other.ask("count", name + b"/")[2])

        for name, first in (b"plain", b""), (b"unread", b"ping\n"), (b"watched", b"watch w\n"), (b"locked", b"hold mine v\n"):
            leave(name, first)
            wait_for(lambda name=name: count(name) > 0, "the first put")
            words_ok(other.ask("hold", "-w", "1m", b"mine", b"other"))
            assert name != b"locked" or count(name) == puts, "the lock was released before its holder's writes"
            wait_for(lambda name=name: count(name) == puts, f"all puts of {name}")
            words_ok(other.ask("release", b"mine"))
        words_ok(other.ask("hold", b"busy", b"other"))
        leave(b"waited", b"hold mine v\nput began 1\nhold -w 1h busy v\n")
        wait_for(lambda: other.ask("get", b"began")[0] == b"VALUE", "the put before the wait")
        wait_gone(other, b"mine")
        assert count(b"waited") == 0


def test_a_half_closed_connection_gets_the_key_that_it_waits_for(env):
    """A client that has shut down its sending side, like `nc -N`, still gets all replies, however long they take."""
    with Hosts(env) as hosts, hosts.here() as other, hosts.here() as client:
        words_ok(other.ask("hold", b"busy", b"other"))
        client.send(b"hold mine v\nhold -w 1h busy v\nput a b\nget a\n")
        client.half_close()
        words_ok(client.receive())
        assert other.ask("hold", "-w", "100ms", b"mine", b"other")[0] == b"HELD"
        words_ok(other.ask("release", b"busy"))
        assert [client.receive()[0] for _ in range(3)] == [b"OK", b"OK", b"VALUE"]
        assert client.receive_line() is None


def test_waiting_clients_of_a_host_get_the_key_in_order(env):
    """With `hold -w`, the connections of one host get a key in the order of their requests."""
    with Hosts(env) as hosts, hosts.here() as holder:
        words_ok(holder.ask("hold", b"k", b"0"))
        waiting = [hosts.here() for _ in range(5)]
        for client in waiting:
            client.send(b"hold -w 1m k v\n")
            assert holder.ask("ping") == [b"PONG"]  # The PONG shows that the bridge has also read the hold request sent above.
        began = time.monotonic()
        with hosts.here() as impatient:
            assert impatient.ask("hold", "-w", "200ms", b"k", b"v")[0] == b"HELD"
        assert time.monotonic() - began >= 0.199  # The bridge counts whole milliseconds.
        holder.close()
        tokens = []
        for client in waiting:
            tokens.append(words_ok(client.receive()))
            client.close()
        assert tokens == sorted(tokens)


def test_who_waits_hears_of_a_key_that_a_transaction_puts_and_deletes(env):
    """A client that waits to hold a key gets it when a single transaction first writes and then deletes the key."""
    with Hosts(env) as hosts, hosts.here() as other, hosts.there() as client:
        words_ok(other.ask("put", b"k", b"v"))
        assert client.ask("hold", "-w", "100ms", b"k", b"mine")[0] == b"HELD"
        client.send(b"hold -w 1h k mine\n")
        with hosts.there() as second:
            # Waiting 6 s gives the bridge time to start watching the key.
            assert second.ask("hold", "-w", "6s", b"k", b"mine")[0] == b"HELD"
        assert other.ask("txn", "put", b"k", b"done", "delete", b"k")[0] != b"ERR"
        words_ok(client.receive())


@pytest.mark.quick
def test_a_host_that_dies_loses_its_keys_in_time(env):
    """The keys of a killed bridge are deleted when its lease expires.
    After a quick restart, clients can hold their keys again, with new tokens."""
    with Hosts(env) as hosts, hosts.here() as watcher:
        lost = hosts.there()
        words_ok(lost.ask("hold", b"services/there", b"10.0.0.2:80"))
        hosts.other.kill()
        killed = time.monotonic()
        (lock,) = json.loads(hosts.cluster.raftctl("locks", "--json", "services/there").stdout)
        assert lock["left_ms"] <= LEASE_S * 1000, lock
        client = hosts.here()
        token = words_ok(client.ask("hold", b"services/here", b"10.0.0.1:80"))
        hosts.cluster.bridge.stop()
        hosts.cluster.bridge.start()
        with hosts.here() as stranger, hosts.here() as client:
            assert stranger.ask("hold", b"services/here", b"another")[0] == b"HELD"
            newer = words_ok(client.ask("hold", b"services/here", b"10.0.0.1:80"))
            assert newer > token
            assert stranger.ask("get", b"services/there")[0] == b"VALUE"
            wait_gone(stranger, b"services/there")
            gone_s = time.monotonic() - killed
            assert stranger.ask("get", b"services/here")[1] == b"%d" % newer
        watcher.close()
        env.note(f"gone {gone_s:.1f} s after the host died")


@pytest.mark.faults
def test_a_client_is_told_before_others_can_get_its_key(env):
    """Without a quorum, the bridge notifies the client after 8 s that its key is lost, and closes the connection."""
    with Hosts(env) as hosts, hosts.here() as client:
        words_ok(client.ask("hold", b"k", b"v"))
        for k in (1, 2, 3):
            hosts.cluster.members[k].pause()
        words_error(client.receive(), "lost")
        assert client.receive_line() is None
        for k in (1, 2, 3):
            hosts.cluster.members[k].resume()
        with hosts.there() as other:
            words_ok(other.ask("hold", "-w", "30s", b"k", b"other"))


@pytest.mark.faults
def test_a_loss_is_told_before_any_answer(env):
    """If a client loses its held key while a get is pending, it receives "ERR lost" instead of the value."""
    with Hosts(env) as hosts, hosts.here() as client, hosts.here() as neighbour, hosts.there() as other:
        words_ok(client.ask("hold", b"k", b"v"))
        leader = hosts.cluster.members[hosts.cluster.wait_leader()]
        leader.pause()
        client.send(b"get k\n")
        for _ in range(2):  # Two pings on another connection give the bridge time to forward the get.
            assert neighbour.ask("ping") == [b"PONG"]
        hosts.cluster.bridge.pause()
        leader.resume()
        words_ok(other.ask("hold", "-w", "30s", b"k", b"other"))
        hosts.cluster.bridge.resume()
        words_error(client.receive(), "lost")


def test_a_client_is_told_at_once_when_its_key_is_changed(env):
    """A put or delete that names the held key's value ends the hold, and the holder is notified at once."""
    with Hosts(env) as hosts, hosts.there() as other:
        for change in (["put", b"k", b"theirs"], ["delete", b"k"]):
            with hosts.here() as client:
                words_ok(client.ask("hold", "-w", "1m", b"k", b"mine"))
                words_ok(other.ask("txn", "equal", b"k", b"mine", *change))
                words_error(client.receive(), "lost")
                assert client.receive_line() is None
            other.ask("delete", b"k")


def test_a_lock_with_a_ttl_must_be_renewed(env):
    """Repeating `hold -t` restarts the TTL and keeps the token. A holder that stops renewing loses the key, and is notified that it expired."""
    with Hosts(env) as hosts, hosts.here() as holder, hosts.there() as rival:
        token = words_ok(holder.ask("hold", "-t", "1m", b"k", b"mine"))
        assert rival.ask("hold", "-t", "1h", b"k", b"mine") == [b"HELD", b"%d" % token, b"mine"]
        assert 0 < ttl_ms(rival, b"k") <= 60000
        assert words_ok(holder.ask("hold", "-t", "1h", "-w", "1s", b"k", b"mine")) == token
        assert ttl_ms(rival, b"k") > 60000
        rival.send(b"hold -w 1m -t 1h k theirs\n")
        assert words_ok(holder.ask("hold", "-t", "1s", b"k", b"mine")) == token
        assert words_ok(rival.receive()) > token
        assert "expired" in words_error(holder.receive(), "lost")
        assert holder.receive_line() is None
        with hosts.here() as other:
            words_ok(rival.ask("hold", "-t", "1h", b"k", b"theirs"))
            words_ok(other.ask("txn equal k theirs delete k"))
            assert "deleted" in words_error(rival.receive(), "lost")
            for wrong in "0", "soon", "@1900000000000":
                words_error(other.ask("hold", "-t", wrong, b"k", b"v"), "bad_request")
            with hosts.there() as leaver:
                for _ in range(2):
                    words_ok(leaver.ask("hold", "-t", "1h", b"k", b"v"))
            wait_gone(other, b"k")


@pytest.mark.quick
def test_a_redis_lock_with_a_ttl(env):
    """RAFT.HOLD takes EX or PX, and is renewed and expires like `hold -t`."""
    with Hosts(env) as hosts, hosts.here() as client:
        def ask(command, n_lines=1):
            client.send(command + b"\r\n")
            return [client.receive_line().strip() for _ in range(n_lines)]

        for wrong in b"PX 0", b"EX -1", b"PX soon", b"PX", b"PX 1 EX 1", b"PXAT 1", b"WAIT 1 WAIT 1", b"EX 9223372036854775807":
            assert ask(b"RAFT.HOLD k v " + wrong)[0].startswith(b"-ERR "), wrong
        granted = ask(b"RAFT.HOLD k v EX 3600 WAIT 100", 3)
        assert granted[:2] == [b"*2", b":1"] and 60 < int(ask(b"TTL k")[0][1:]) <= 3600
        assert ask(b"RAFT.HOLD k v px 500", 3) == granted
        assert client.receive_line().startswith(b"-LOST the key has expired")


def test_a_stopping_bridge_leaves_its_keys_to_their_lease(env):
    """A bridge that lingers for a client that reads nothing does not end its lease. Its successor gives the key back to the holder."""
    with Hosts(env, patient=False) as hosts, hosts.here() as holder, hosts.here() as deaf, hosts.there() as other:
        token = words_ok(holder.ask("hold", b"k", b"mine"))
        words_ok(deaf.ask("put", b"big", b"x" * 900000))
        deaf.send(b"get big\n")
        assert holder.ask("ping") == [b"PONG"]
        hosts.cluster.bridge.stop()
        hosts.cluster.bridge.start()
        assert other.ask("get", b"k") == [b"VALUE", b"%d" % token, b"mine"]
        with hosts.here() as again:
            assert words_ok(again.ask("hold", b"k", b"mine")) > token


@pytest.mark.elections
def test_a_lock_survives_a_silent_leader(env):
    """While the leader is replaced, a holder's reads of its key wait for the next renewal of the lease, and the key stays."""
    with Hosts(env) as hosts, hosts.here() as holder:
        token = words_ok(holder.ask("hold", b"k", b"mine"))
        leader = hosts.cluster.members[hosts.cluster.wait_leader()]
        leader.pause()
        wait_for(lambda: holder.ask("get", b"k") == [b"VALUE", b"%d" % token, b"mine"], "a read to find the key")
        leader.resume()


class Locker:
    """A client that repeatedly takes a lock, writes with its token, and releases the lock. Each reply triggers the next request."""

    def __init__(self, path, number, names):
        self.path, self.number, self.name = path, number, names[number % len(names)]
        self.tokens, self.writes, self.lost = [], [], 0
        self.connect()

    def connect(self):
        self.buffer = b""
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(self.path)
        self.hold()

    def hold(self):
        self.asked = "hold"
        self.socket.sendall(join("hold", "-w", "20s", self.name, b"%d" % self.number))

    def read(self):
        """Returns the words of a reply, or None if the reply is still incomplete."""
        data = self.socket.recv(4096)
        assert data, f"client {self.number}: the connection was closed while it waited for the answer to {self.asked}"
        line, end, self.buffer = (self.buffer + data).partition(b"\n")
        if not end:
            self.buffer = line
        return split(line) if end else None

    def go_on(self, words):
        """Sends the next request after any reply other than "ERR lost"."""
        if self.asked == "hold" and words[0] == b"OK":
            token = int(words[1])
            self.tokens.append((self.name, token))
            self.asked = "txn"
            self.socket.sendall(join("txn", "if", self.name, token, "put", b"written/" + self.name, b"%d" % token))
        elif self.asked == "txn":
            assert words[0] in (b"OK", b"MISMATCH", b"ERR"), words
            if words[0] == b"OK":
                self.writes.append((int(words[1]), self.tokens[-1][1]))
            self.asked = "release"
            self.socket.sendall(join("release", self.name))
        else:
            assert self.asked == "release" or words[0] == b"HELD" or words[1] in (b"unknown", b"no_quorum"), words
            self.hold()


class Lockers:
    """Drives all Locker clients from a single thread. After stop(), each client still waits for its last reply."""

    def __init__(self, lockers):
        self.all, self.stopping, self.failure = lockers, False, None
        self.selector = selectors.DefaultSelector()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        try:
            for locker in self.all:
                self.selector.register(locker.socket, selectors.EVENT_READ, locker)
            while self.selector.get_map():
                for key, _ in self.selector.select(0.1):
                    self.serve(key.data)
        except Exception as error:  # pylint: disable=broad-except
            self.failure = error

    def serve(self, locker):
        words = locker.read()
        if words is None:
            return
        lost = words[:2] == [b"ERR", b"lost"]
        locker.lost += lost
        if lost or self.stopping:
            self.selector.unregister(locker.socket)
            locker.socket.close()
        if self.stopping:
            return
        if lost:
            locker.connect()
            self.selector.register(locker.socket, selectors.EVENT_READ, locker)
        else:
            locker.go_on(words)

    def stop(self):
        self.stopping = True
        self.thread.join(DEADLINE_S)
        assert self.failure is None, f"{self.failure!r}"
        assert not self.thread.is_alive(), f"{len(self.selector.get_map())} clients still wait for an answer"


def lock_while_leaders_die(env, n_clients, kills):
    """Lets clients on two hosts take locks while the leader is killed `kills` times, at intervals of two seconds."""
    with Hosts(env) as hosts:
        cluster = hosts.cluster
        names = [b"lock-%d" % k for k in range(max(4, n_clients // 10))]
        lockers = [Locker((cluster.socket, hosts.other_path)[k % 2], k // 2, names) for k in range(n_clients)]
        clients = Lockers(lockers)
        began = time.monotonic()
        for k in range(kills):
            leader = cluster.wait_leader()
            cluster.members[leader].kill()
            cluster.members[leader].start()
            cluster.wait_leader()
            time.sleep(max(0, began + 2 * (k + 1) - time.monotonic()))  # This sleep only paces the kills.
        took = time.monotonic() - began
        clients.stop()
        check_log(cluster, lockers)
        locks, writes, lost = (sum(numbers) for numbers in zip(*((len(k.tokens), len(k.writes), k.lost) for k in lockers)))
        env.note(f"{kills} leaders killed in {took:.0f} s, {locks} locks, {writes} writes, {lost} lost")


def check_log(cluster, lockers):
    """Checks that no token was issued twice, that no write with an old token followed a write with a newer token,
    and that all locks are freed."""
    tokens = [token for locker in lockers for token in locker.tokens]
    assert tokens and len(set(tokens)) == len(tokens), "a token was given twice"
    given = {}
    for name, token in tokens:
        given.setdefault(name, set()).add(token)
    with cluster.connect() as client:
        for name, all_tokens in given.items():
            by_revision = [token for _, token in sorted(write for k in lockers if k.name == name for write in k.writes)]
            assert by_revision == sorted(by_revision), f"{name!r} was written with an old token"
            words = client.ask("get", b"written/" + name)
            assert words == [b"NOT_FOUND"] or int(words[2]) in all_tokens, (name, words)
            assert not by_revision or int(words[2]) >= by_revision[-1], (name, words)
            wait_gone(client, name)


@pytest.mark.elections
def test_locks_while_leaders_die(env):
    """No lock token is issued twice while the leader is killed every two seconds."""
    lock_while_leaders_die(env, 20, 4)


@pytest.mark.elections
@pytest.mark.expensive
@pytest.mark.long
def test_a_thousand_locks_while_leaders_die(env):
    """No lock token is issued twice while 1,000 clients take locks and leaders are killed for a minute."""
    lock_while_leaders_die(env, 1000, 30)
