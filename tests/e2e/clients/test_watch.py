"""watch: changes of keys, as clients of the socket see them."""

import contextlib
import selectors
import socket
import struct
import threading
import time

import pytest
import zmtp
from cluster import Cluster, Skip, raise_file_limit, wait_for
from kvclient import Connection, join, split
from load import Load, Worker
from store_clients.watcher import Watcher

SPACES = {"billing": {"prefix": "billing/", "path": "{dir}/billing.sock"}}


@pytest.mark.quick
def test_changes_of_a_prefix_arrive_in_order(env):
    """Every change of the prefix is told once and in order: puts, deletes, computed values, keys that expire; no others."""
    with Cluster(env, n_members=3) as cluster, Connection(cluster.socket) as client:
        client.ask("put", b"jobs/0", b"before")
        with Watcher(cluster.socket, "watch", b"jobs/") as watcher:
            assert watcher.line()[0] == b"AT"
            client.ask("put", b"jobs/1", b"a value")
            client.ask("put", b"job", b"other")
            client.ask("put", b"jobs0", b"other")
            client.ask("cas", b"jobs/1", 1, b"not written")
            client.ask("delete", b"jobs/absent")
            client.ask("delete", b"jobs/0")
            client.ask_lines("txn", "if", b"jobs/2", 0, "put", b"jobs/2", b"x", "delete", b"jobs/1", "put", b"a", b"b")
            client.ask("put", "-t", "50ms", b"jobs/3", b"short")
            assert watcher.texts(6) == [
                "PUT jobs/1 a value", "DELETE jobs/0", "PUT jobs/2 x", "DELETE jobs/1", "PUT jobs/3 short", "EXPIRE jobs/3"]
            revision = int(client.ask("put", b"jobs/4", b"")[1])
            assert watcher.changes(1) == [[b"PUT", b"%d" % revision, b"jobs/4", b""]]


def test_a_watch_ends_with_the_next_request(env):
    """The next request ends the watch with OK and the position, and is answered; another watch goes on from there."""
    with Cluster(env, n_members=1) as cluster, Connection(cluster.socket) as client:
        with Watcher(cluster.socket, "watch", b"") as watcher:
            watcher.wait_at()
            client.ask("put", b"a", b"1")
            assert watcher.texts(1) == ["PUT a 1"]
            watcher.wait_at()
            watcher.ask("put", b"b", b"2")
            assert watcher.line() == [b"OK", b"%d" % watcher.at]
            assert watcher.line()[0] == b"OK"
            client.ask("put", b"c", b"3")
            watcher.ask("watch", b"", watcher.at)
            assert watcher.texts(2) == ["PUT b 2", "PUT c 3"]
            watcher.ask("watch", b"", 1 << 40)
            assert watcher.line()[0] == b"AT" and watcher.line()[0] == b"OK"
            assert watcher.line()[:2] == [b"ERR", b"compacted"]


def test_the_present_keys_come_first(env):
    """watch -i tells the present keys in order, page by page, then AT, then changes, also of keys that changed meanwhile."""
    with Cluster(env, n_members=3) as cluster, Connection(cluster.socket) as client:
        keys = [b"user:%04d" % k for k in range(3000)]
        for key in keys:
            client.send(join("put", key, b"v" * 400))
        for _ in keys:
            assert client.receive()[0] == b"OK"
        with Watcher(cluster.socket, "watch", "-i", b"user:") as watcher:
            for k in range(0, 3000, 100):
                client.send(join("put", keys[k], b"new"))
            client.send(join("delete", keys[-1]))
            last = max(int(client.receive()[1]) for _ in range(31))
            copy = {}
            for words in watcher.wait_at(last):
                if words[0] == b"PUT":
                    copy[words[2]] = words[3]
                else:
                    del copy[words[2]]
            assert copy == {key: b"new" if k % 100 == 0 else b"v" * 400 for k, key in enumerate(keys[:-1])}


def test_an_application_watches_its_own_keys(env):
    """On the socket of an application the changes have the names that it knows, and there are no others."""
    with Cluster(env, n_members=1, sockets=SPACES) as cluster, Connection(cluster.socket) as everything:
        with Watcher(f"{cluster.dir}/billing.sock", "watch", b"") as watcher:
            watcher.wait_at()
            everything.ask("put", b"other", b"1")
            everything.ask("put", b"billing/a", b"2")
            everything.ask("delete", b"billing/a")
            assert watcher.texts(2) == ["PUT a 2", "DELETE a"]


@pytest.mark.elections
@pytest.mark.quick
def test_a_watch_goes_on_over_a_new_leader(env):
    """The leader is killed: the connection stays, and no change is missing or told twice."""
    with Cluster(env, n_members=3) as cluster, Connection(cluster.socket) as client:
        with Watcher(cluster.socket, "watch", b"k") as watcher:
            watcher.wait_at()
            for round_number in range(3):
                assert client.ask("put", b"k1", b"%d" % round_number)[0] == b"OK"
                leader = cluster.wait_leader()
                cluster.members[leader].kill()
                assert client.ask("put", b"k2", b"%d" % round_number)[0] == b"OK"
                assert watcher.texts(2) == [f"PUT k1 {round_number}", f"PUT k2 {round_number}"]
                cluster.members[leader].start()


@pytest.mark.faults
def test_silence_is_no_news_without_a_majority(env):
    """While the leader has no majority a watch is not told that nothing has changed; afterwards it goes on."""
    with Cluster(env, n_members=3) as cluster, Connection(cluster.socket) as client:
        with Watcher(cluster.socket, "watch", b"k") as watcher:
            watcher.wait_at()
            leader = cluster.wait_leader()
            followers = cluster.followers(leader)
            for k in followers:
                cluster.members[k].pause()
            told = 0
            try:
                while True: # what was confirmed before may still be on its way
                    assert watcher.line(timeout=7)[0] == b"AT"
                    told += 1
            except TimeoutError:
                assert told < 3, f"{told}"
            for k in followers:
                cluster.members[k].resume()
            client.ask("put", b"k", b"1")
            assert watcher.texts(1) == ["PUT k 1"]


def test_a_restore_brings_no_revision_back(env):
    """After a restore of an older backup revisions are larger than all before. A position from after the backup cannot be gone on from, one
    from before it can, and so can that of a scan."""
    with Cluster(env, n_members=1) as cluster:
        with Connection(cluster.socket) as client:
            client.ask("put", b"k1", b"old")
            position = int(client.ask("put", b"k2", b"old")[1])
            done = cluster.raftctl("backup", f"{cluster.dir}/backup")
            assert done.returncode == 0, done.stderr
            newest = [int(client.ask("put", b"k1", b"%d" % k)[1]) for k in range(10)][-1]
        cluster.bridge.stop()
        cluster.members[1].stop()
        cluster.wipe(1)
        done = cluster.raftctl("restore", "--no-wait", "--id", 1, "--data", cluster.data(1), f"{cluster.dir}/backup")
        assert done.returncode == 0, done.stderr
        cluster.members[1].start()
        cluster.bridge.start()
        with Connection(cluster.socket) as client:
            assert client.ask("get", b"k1")[2] == b"old"
            for after, code in ((newest, None), (position, b"PUT")):
                with Watcher(cluster.socket, "watch", b"k", after) as watcher:
                    if code is None:
                        assert watcher.line()[:2] == [b"ERR", b"compacted"]
                        assert int(client.ask("put", b"k3", b"new")[1]) > newest
                    else:
                        assert watcher.texts(1) == ["PUT k3 new"]
            at = int(client.ask_lines("scan", b"")[-1][1])
            client.ask("put", b"k4", b"new")
            with Watcher(cluster.socket, "watch", b"k", at) as watcher:
                assert watcher.texts(1) == ["PUT k4 new"]


def test_a_new_founding_ends_watches(env):
    """The cluster is founded anew under a running bridge: whoever watches is told that changes are missing, and can begin again."""
    with Cluster(env, n_members=1) as cluster, Connection(cluster.socket) as client, Watcher(cluster.socket, "watch", b"k") as watcher:
        watcher.wait_at(int(client.ask("put", b"k1", b"old")[1]))
        cluster.members[1].stop()
        cluster.wipe(1)
        cluster.members[1].start()
        words = next(words for words in (watcher.line() for _ in range(4)) if words[0] != b"AT")
        assert words[:2] == [b"ERR", b"compacted"], f"{words}"
        watcher.ask("watch", "-i", b"k")
        assert watcher.wait_at() == []
        client.ask("put", b"k1", b"new")
        assert watcher.texts(1) == ["PUT k1 new"]


def test_a_watch_goes_on_after_a_restart_of_the_bridge(env):
    """A bridge that stops ends its watches with the position; from there nothing is missing when it is back."""
    with Cluster(env, n_members=3) as cluster:
        with Watcher(cluster.socket, "watch", b"k") as watcher, Connection(cluster.socket) as client:
            watcher.wait_at()
            client.ask("put", b"k1", b"1")
            assert watcher.texts(1) == ["PUT k1 1"]
            cluster.bridge.stop()
            words = watcher.line()
            while words[0] == b"AT":
                words = watcher.line()
            assert words == [b"OK", b"%d" % watcher.at]
            assert watcher.connection.receive_line() is None
        cluster.bridge.start()
        with Connection(cluster.socket) as client:
            client.ask("put", b"k2", b"2")
            with Watcher(cluster.socket, "watch", b"k", watcher.at) as again:
                assert again.texts(1) == ["PUT k2 2"]


def test_a_slow_reader_is_told_once_that_it_is_too_far_behind(env):
    """One that does not read while the logs are compacted gets what was on its way, then ERR compacted. The others get everything."""
    value = b"v" * 20000
    with Cluster(env, n_members=3, raft={"snapshot_log_size": "64KiB"}) as cluster, Connection(cluster.socket) as client:
        with Watcher(cluster.socket, "watch", b"k") as slow_one, Watcher(cluster.socket, "watch", b"k") as other:
            slow_one.wait_at()
            other.wait_at()
            for k in range(600):
                client.ask("put", b"k%d" % (k % 10), value)
                assert other.changes(1)[0][2] == b"k%d" % (k % 10)
            told = 0
            words = slow_one.line()
            while words[0] != b"ERR":
                told += words[0] == b"PUT"
                words = slow_one.line()
            assert words[:2] == [b"ERR", b"compacted"] and 0 < told < 600, f"{told} {words}"
            slow_one.ask("ping")
            assert slow_one.line() == [b"PONG"]


def test_a_large_value_reaches_all_watchers(env):
    """More watchers than can be told a large value at once: each is told it once, and the next change after it."""
    value = b"v" * (1 << 20)
    with Cluster(env, n_members=1) as cluster, Connection(cluster.socket) as client, contextlib.ExitStack() as stack:
        watchers = [stack.enter_context(Watcher(cluster.socket, "watch", b"k")) for _ in range(80)]
        for watcher in watchers:
            watcher.wait_at()
        client.ask("put", b"k1", value)
        client.ask("put", b"k2", b"next")
        for watcher in watchers:
            large, following = watcher.changes(2)
            assert large[2:] == [b"k1", value] and following[2:] == [b"k2", b"next"]


def test_a_request_that_waits_can_come_with_others(env):
    """One frame has reads, a request for changes and one that waits for a change: each is answered, the last one after a put."""
    xxh3 = zmtp.load_xxh3()
    if xxh3 is None:
        raise Skip("libxxhash cannot be loaded")
    get = bytes(8) + b"k"
    now, wait = (struct.pack("<QIBB2xH", 0, 0, flags, 1, 1) + b"k" for flags in (4, 2))
    with Cluster(env, n_members=1) as cluster, Connection(cluster.socket) as client:
        assert client.ask("get", b"k") == [b"NOT_FOUND"]
        with cluster.dial(1) as connection:
            items = [(71, 2, get), (72, 17, wait), (73, 17, now), (74, 2, get)]
            connection.send(zmtp.client_frame(xxh3, cluster.name, items))
            received = b""
            while not all(struct.pack("<Q", number) in received for number in (71, 73, 74)):
                received += connection.receive()
            assert struct.pack("<Q", 72) not in received
            client.ask("put", b"k", b"the change")
            while b"the change" not in received:
                received += connection.receive()
            assert struct.pack("<Q", 72) in received


class Listener:
    """One of many connections that watch: it reads what has come, and comes back with its last AT when it was broken off."""

    def __init__(self, path, prefix):
        self.path, self.prefix = path, prefix
        self.told = {}  # revision and key: value, None: deleted
        self.at = 0
        self.socket = None
        self.connect()

    def connect(self):
        self.buffer = b""
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.socket.connect(self.path)
        self.socket.sendall(join("watch", self.prefix, *([self.at] if self.at else [])))
        self.socket.setblocking(False)

    def read(self):
        data = self.socket.recv(1 << 18)
        assert data, "the connection was closed"
        *lines, self.buffer = (self.buffer + data).split(b"\n")
        for line in lines:
            words = split(line)
            assert words[0] in (b"AT", b"PUT", b"DELETE"), line
            if words[0] == b"AT":
                self.at = int(words[1])
            else:
                self.told[int(words[1]), words[2]] = words[3] if words[0] == b"PUT" else None


class Listeners:
    """All of them, served by one thread until the context is left."""

    def __init__(self, path, prefixes, count):
        self.all = [Listener(path, prefixes[k % len(prefixes)]) for k in range(count)]
        self.selector = selectors.DefaultSelector()
        self.thread = threading.Thread(target=self.run)
        self.failure = None
        self.over = False

    def run(self):
        try:
            for listener in self.all:
                self.selector.register(listener.socket, selectors.EVENT_READ, listener)
            rounds = 0
            while not self.over:
                for key, _ in self.selector.select(0.1):
                    key.data.read()
                rounds += 1
                if rounds % 50 == 0:  # one leaves in the middle of everything, and comes back
                    self.come_back(self.all[rounds // 50 % len(self.all)])
        except Exception as error:  # handed to the test
            self.failure = error

    def come_back(self, listener):
        self.selector.unregister(listener.socket)
        listener.socket.close()
        listener.connect()
        self.selector.register(listener.socket, selectors.EVENT_READ, listener)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_error):
        self.over = True
        self.thread.join()
        for listener in self.all:
            listener.socket.close()

    def reached(self, revision):
        if self.failure:
            raise self.failure
        return all(listener.at >= revision for listener in self.all)


class Writer(Worker):
    """Puts and deletes keys of all prefixes, and remembers what was acknowledged."""

    def __init__(self, path, number, history):
        super().__init__(path, number, history)
        self.done = {}
        self.count = 0

    def round(self, client):
        self.count += 1
        key = b"p%d/%d-%d" % (self.count % PREFIXES, self.number, self.count % 97)
        value = b"%d" % self.count if self.count % 5 else None
        reply = client.ask("put", key, value) if value else client.ask("delete", key)
        if reply[0] == b"OK":
            self.done[int(reply[1]), key] = value
            self.requests += 1
        time.sleep(0.002)


PREFIXES = 20


def changes_of_log(text, last):
    """{(revision, key): value, None if it was deleted}, from what `raftctl log --values` prints of a whole log, up to this entry.
    A request that is repeated, or comes too early for its session, has no effect."""
    changes, done, present = {}, {}, set()
    for number, line in enumerate(text.splitlines(), 1):
        index, _term, _time, request, operation, *words = split(line)
        assert int(index) == number, f"the log has no entry {number}"
        if number > last:
            break
        if b":" not in request:
            continue
        session, sequence = map(int, request.split(b":"))
        if sequence != done.get(session, 0) + 1:
            continue
        done[session] = sequence
        if operation == b"put":
            changes[number, words[0]] = words[1]
            present.add(words[0])
        elif operation == b"delete" and words[0] in present:
            changes[number, words[0]] = None
            present.remove(words[0])
    return changes


def watch_while_leaders_die(env, connections, kills):
    """Compares what each connection was told with the log of a member, which has all acknowledged writes."""
    raise_file_limit()
    prefixes = [b"p%d/" % k for k in range(PREFIXES)]
    with Cluster(env, n_members=3, bridge={"connections_max": connections + 100}) as cluster:
        cluster.wait_leader()
        with Listeners(cluster.socket, prefixes, connections) as listeners:
            wait_for(lambda: listeners.reached(1), "all watches to begin")
            with Load(Writer, 3, cluster.socket, None) as load:
                began = time.monotonic()
                for k in range(kills):
                    leader = cluster.wait_leader()
                    cluster.members[leader].kill()
                    cluster.members[leader].start()
                    load.wait_progress(50)
                    time.sleep(max(0, began + 2 * (k + 1) - time.monotonic()))  # a leader dies every two seconds
                took = time.monotonic() - began
            done = {change: value for worker in load.workers for change, value in worker.done.items()}
            last = max(revision for revision, _ in done)
            wait_for(lambda: listeners.reached(last), "all watches to reach the last write")
        log = cluster.raftctl("log", "--id", cluster.wait_leader(), "--values")
        assert log.returncode == 0, log.stderr
        changes = changes_of_log(log.stdout, last)
        assert done.items() <= changes.items(), f"not in the log: {sorted(done.items() - changes.items(), key=str)[:3]}"
        for listener in listeners.all:
            mine = {change: value for change, value in changes.items() if change[1].startswith(listener.prefix)}
            told = {change: value for change, value in listener.told.items() if change[0] <= last}
            wrong = mine.items() ^ told.items()
            assert not wrong, f"{len(wrong)} of {len(mine)} changes were not told as the log has them: {sorted(wrong, key=str)[:3]}"
        told = sum(len(one.told) for one in listeners.all)
        env.note(f"{connections} connections, {kills} leaders killed in {took:.0f} s, {len(changes)} changes in the log, {told} told")


@pytest.mark.elections
def test_no_change_is_missed_while_leaders_die(env):
    """Connections that watch, some of which break off and come back, are told every change in the log while leaders are killed."""
    watch_while_leaders_die(env, 60, 3)


@pytest.mark.elections
@pytest.mark.expensive
@pytest.mark.long
def test_a_thousand_connections_miss_no_change(env):
    """The same for 1,000 connections, and a leader is killed every two seconds for a minute."""
    watch_while_leaders_die(env, 1000, 30)
