"""Tests the programs in packaging/examples that use a Redis library, and the exactly-once counting recipe of raft-redis(7)."""

import pathlib
import re
import subprocess
import threading
import urllib.error
import urllib.parse
import urllib.request

import manual
import pytest
from cluster import Cluster, free_ports, wait_for
from deadline import DEADLINE_S
from injection.held_socket import held_bridge
from third_party.redis_server import RedisServer, copy_from_redis
from resp import Connection
from shown_output import expect_shown
from store_clients.example_shell import run_example
from system_python import PYTHON

EXAMPLES = pathlib.Path(__file__).resolve().parents[3] / "packaging/examples"
VISITS = 20  # number of HTTP requests to each web server after each injected fault
COUNTERS = 8  # number of concurrent counting clients
COUNTS = 20  # number of increments that each counting client makes after each injected fault


class Instance:
    """Runs an instance of the sample web server web-sessions."""

    def __init__(self, socket, log):
        command = [PYTHON, EXAMPLES / "web-sessions/web-sessions", "--socket", socket, "--port", "0", "--limit", "1000"]
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, text=True)
        self.address = self.process.stdout.readline().strip()

    def ask(self, path="", cookie="", form=None):
        """Sends an HTTP request, and returns (status, text, cookie)."""
        data = urllib.parse.urlencode(form).encode() if form is not None else None
        request = urllib.request.Request(self.address + path, data, {"Cookie": cookie})
        try:
            with urllib.request.urlopen(request, timeout=DEADLINE_S) as reply:
                return reply.status, reply.read().decode(), (reply.headers["Set-Cookie"] or "").split(";")[0]
        except urllib.error.HTTPError as error:
            with error:
                return error.code, error.read().decode(), ""

    def stop(self):
        self.process.kill()
        self.process.wait()
        self.process.stdout.close()


@pytest.mark.elections
def test_web_sessions(env):
    """Two web servers on two bridges share sessions and rate limits.
    Every request succeeds while each member dies in turn, and after a bridge restart."""
    # If the leader dies just after a follower has restarted, the election can take longer than the default timeout of Redis requests.
    with Cluster(env, n_members=3) as cluster, open(f"{cluster.dir}/web.log", "wb") as log:
        instances = [Instance(path, log) for path in (cluster.socket, cluster.add_bridge("second")[1])]
        try:
            assert instances[0].ask()[:2] == (401, "log in first\n")
            cookie = instances[0].ask("login", form={"user": "alice"})[2]
            visits = 0
            for member in cluster.members.values():
                member.kill()
                for k in range(2 * VISITS):
                    visits += 1
                    assert instances[k % 2].ask(cookie=cookie)[:2] == (200, f"alice, visit {visits}\n")
                member.start()
            cluster.bridge.stop()
            cluster.bridge.start()
            for _ in range(VISITS):
                visits += 1
                assert instances[0].ask(cookie=cookie)[:2] == (200, f"alice, visit {visits}\n")
            with Connection(cluster.socket) as store:
                limits = [key.content for key in store.ask("KEYS", "limit/alice/*").content]
                assert sum(int(store.ask("GET", key).content) for key in limits) == visits, "a request was counted twice, or not at all"
                assert all(0 < store.ask("TTL", key).number() <= 120 for key in limits)
            assert instances[1].ask("logout", cookie, {})[0] == 200
            assert instances[0].ask(cookie=cookie)[0] == 401
        finally:
            for instance in instances:
                instance.stop()


def copy(redis, cluster, *options):
    return copy_from_redis(f"unix://{redis.socket}", "--to", cluster.socket, *options)


def test_copy_from_redis(env):
    """copy-from-redis copies binary strings with their TTLs, and reports keys of other types.
    A second run applies the changes since the first."""
    binary = bytes(range(256))
    with RedisServer() as redis, Cluster(env, n_members=3) as cluster:
        with Connection(redis.socket) as old, Connection(cluster.socket) as new:
            for k in range(1200):
                old.ask("SET", f"app:{k}", k, *(["EX", 1000] if k % 2 else []))
            old.ask("SET", binary, binary)
            old.ask("HSET", "app:hash", "field", "1")
            new.ask("SET", "app:left over", "1")
            new.ask("SET", "other", "1")
            result = copy(redis, cluster)
            assert result.returncode == 1 and result.stdout == "1201 keys copied, 0 deleted, 1 left out: hash\n", result
            assert "app:hash" in result.stderr, result
            assert new.ask("GET", binary).content == binary
            assert new.ask("TTL", "app:2").number() == -1 and 900 < new.ask("TTL", "app:1").number() <= 1000
            old.ask("DEL", "app:1", "app:hash")
            old.ask("PERSIST", "app:3")
            assert "name the keys" in copy(redis, cluster, "--delete").stderr
            result = copy(redis, cluster, "--match", "app:*", "--delete")
            assert result.returncode == 0 and re.match("1199 keys copied, 2 deleted\n", result.stdout), result
            assert new.ask("TTL", "app:3").number() == -1 and new.ask("EXISTS", "app:1", "other").number() == 1
            assert new.ask("DBSIZE").number() == 1201


def test_the_move_of_the_manual(env):
    """The steps under "Moving from Redis" in raft-redis(7) print what the manual shows, and leave only the wanted keys in raft-kv."""
    checking, copying, finishing = manual.blocks(manual.section("redis", "Moving from Redis"))[:3]
    folder = EXAMPLES / "copy-from-redis"
    with RedisServer() as redis, Cluster(env, n_members=1) as cluster, Connection(redis.socket) as old, Connection(cluster.socket) as new:
        here = {"./copy-from-redis": f"{PYTHON} {folder}/copy-from-redis --to {cluster.socket}", "redis://localhost": f"unix://{redis.socket}"}
        for key in [*(f"session:{k}" for k in range(118)), "flag:dark-mode", "flag:new-cart", "lock:report"]:
            old.ask("SET", key, "1")
        for k in range(14):
            old.ask("HSET", "cart:7", k, "1")
        expect_shown("redis-move-checked", run_example(cluster, checking, {"/usr/share/doc/raft-kv/examples": str(folder)} | here, status=1))
        expect_shown("redis-move-copied", run_example(cluster, copying, here))
        old.ask("DEL", "session:1", "session:2")
        expect_shown("redis-move-finished", run_example(cluster, finishing, here))
        assert new.ask("DBSIZE").number() == 118 and new.ask("EXISTS", "session:1", "lock:report").number() == 0


def test_copy_takes_a_password_that_others_cannot_see(env):
    """copy-from-redis reads the password from a file or from the environment, where other users cannot see it."""
    with RedisServer() as redis, Cluster(env, n_members=1) as cluster:
        with Connection(redis.socket) as old:
            old.ask("CONFIG", "SET", "requirepass", "se/cr@t")
        path = pathlib.Path(cluster.dir, "password")
        path.write_text("se/cr@t\n", encoding="ascii")
        assert copy(redis, cluster).returncode == 1
        assert copy(redis, cluster, "--password-file", path).returncode == 0
        assert copy_from_redis(redis.socket, "--to", cluster.socket, prefix=["env", "REDISCLI_AUTH=se/cr@t"]).returncode == 0


def test_copy_prints_no_password():
    """A password that breaks the address, or is given as an argument, is not printed, and the message names --password-file."""
    for words in (["redis://:secret#1@127.0.0.1:1"], ["redis://user:1/secret@127.0.0.1:1"], [":a/secret@127.0.0.1:1"], ["unix://:secret?@/none"],
                  ["unix:///none?password=a&secret=b"], ["/none", "--password", "secret"], ["/none", "-a", "secret"]):
        result = copy_from_redis("--check", *words)
        assert result.returncode != 0 and "secret" not in result.stdout + result.stderr and "--password-file" in result.stderr, result


def test_copy_from_a_redis_cluster(env):
    """copy-from-redis copies the keys of all masters of a Redis Cluster, and fails while slots are unassigned or moving."""
    ports = free_ports(4)
    settings = [("--bind", "127.0.0.1", "--port", str(ports[k]), "--cluster-enabled", "yes", "--cluster-port", str(ports[2 + k])) for k in (0, 1)]
    with RedisServer(*settings[0]) as first, RedisServer(*settings[1]) as second, Cluster(env, n_members=1) as cluster:
        with Connection(first.socket) as one, Connection(second.socket) as two, Connection(cluster.socket) as new:
            one.ask("CLUSTER", "ADDSLOTSRANGE", 0, 8191)
            assert "some slots have no master" in copy(first, cluster).stderr
            two.ask("CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
            one.ask("CLUSTER", "MEET", "127.0.0.1", ports[1], ports[3])
            wait_for(lambda: all(b"cluster_state:ok" in node.ask("CLUSTER", "INFO").content for node in (one, two)), "the Redis Cluster")
            for k in range(40):
                assert b"OK" in [node.ask("SET", f"app:{k}", k, "EX", 1000).content for node in (one, two)]
            new.ask("MSET", "app:{a}gone", 1, "app:{b}gone", 1)
            result = copy(first, cluster, "--match", "app:*", "--delete")
            assert (result.returncode, result.stdout) == (0, "40 keys copied, 2 deleted\n"), result
            assert new.ask("DBSIZE").number() == 40 and new.ask("TTL", "app:7").number() > 900
            assert copy(second, cluster, "--check").stdout.count("of the Redis Cluster") == 2
            one.ask("CLUSTER", "SETSLOT", 1, "MIGRATING", two.ask("CLUSTER", "MYID").content)
            result = copy(second, cluster)
            assert result.returncode == 1 and "moving slots" in result.stderr, result


def test_copy_several_patterns(env):
    """copy-from-redis accepts several --match options."""
    with RedisServer() as redis, Cluster(env, n_members=1) as cluster, Connection(cluster.socket) as new:
        with Connection(redis.socket) as old:
            for key in ("flag:1", "counter:1", "counter:flag:1", "session:1"):
                old.ask("SET", key, "1")
        result = copy(redis, cluster, "--match", "flag:*", "--match", "counter:*", "--match", "*flag*")
        assert result.stdout == "3 keys copied, 0 deleted\n" and new.ask("EXISTS", "flag:1", "counter:1", "session:1").number() == 2, result


def test_check_for_a_move():
    """--check lists everything that raft-kv would reject and nothing that it supports, without needing a running raft-kv."""
    known = set(re.findall(r'^COMMAND\("([^"]+)"', (EXAMPLES.parents[1] / "bridge/proxy/resp/commands/commands.def").read_text(encoding="ascii"), re.M))
    text = (EXAMPLES / "copy-from-redis/copy-from-redis").read_text(encoding="utf-8")
    assert set(re.search(r'COMMANDS = """(.*?)"""', text, re.S)[1].split()) == {name for name in known if not name.startswith("raft.")}
    with RedisServer("--databases", "17") as redis, Connection(redis.socket) as old:
        def check(*options):
            result = copy_from_redis(f"unix://{redis.socket}", "--check", *options)
            assert "Traceback" not in result.stderr
            return result.returncode, result.stdout, result.stderr

        old.ask("SET", "a", "1")
        old.ask("SELECT", "0")
        assert check()[0] == 0
        lock = 'if redis.call("get",KEYS[1]) == ARGV[1] then\n    return redis.call("del",KEYS[1])\nelse\n    return 0\nend'
        old.ask("EVAL", lock, "1", "a", "2")
        status, output, _ = check()
        assert status == 0 and "KEYS" not in output, f"the script of Laravel's locks: {output}"
        old.ask("KEYS", "*")
        status, output, _ = check()
        assert status == 0 and "warning: KEYS was called 1 times" in output, output
        for words, line in (
            (("FLUSHDB",), "flushdb: rejected without redis_flush = yes, which lets it delete every key"),
            (("SELECT", "2"), "warning: FLUSHDB was called 1 times"),
            (("SELECT", "16"), "select: raft-kv has the databases 0 to 15, and programs use 16"),
            (("EVAL", "return 1", "0"), "eval: raft-kv may reject 1 of 2 scripts"),
            (("HSET", "hash", "field", "1"), "hset: 1 calls, and raft-kv does not have it"),
            (("PUBSUB", "NUMSUB", "channel"), "Socket.IO and Hocuspocus"),
            (("CLIENT", "UNPAUSE"), "client|unpause: 1 calls"),
        ):
            assert line not in output
            old.ask(*words)
            status, output, _ = check()
            assert status == (0 if line.startswith("warning") else 1) and line in output, (line, output)
        status, output, errors = check("--to", "/nowhere/kv.sock")
        assert status == 1 and output == "" and "/nowhere/kv.sock" in errors and "--to" in errors, (status, output, errors)
        errors = copy_from_redis(f"unix://{redis.socket}", "--to", "/nowhere/kv.sock").stderr
        assert "--to" in errors and "copied" not in errors, errors


def test_check_of_keys_and_eviction(env):
    """--check reports exactly the keys that a copy would leave out, and warns about an eviction policy."""
    size = 1024 * 1024
    with RedisServer("--proto-max-bulk-len", "2mb") as redis, Cluster(env, n_members=1) as cluster, Connection(redis.socket) as old:
        for key, value in (("k" * 1024, "1"), ("largest", "v" * size)):
            old.ask("SET", key, value)
        assert copy(redis, cluster, "--check").returncode == copy(redis, cluster).returncode == 0
        old.ask("SET", "k" * 1025, "1")
        old.ask("SET", "", "1")
        old.ask("SET", "too large", "v" * (size + 1))
        old.ask("SADD", "members", "1")
        result = copy(redis, cluster, "--check")
        assert result.returncode == 1 and "maxmemory-policy" not in result.stdout, result
        for line in ("keys: 2 rejected, such as .*: the key does not have 1 to 1024 bytes", "keys: 1 rejected, such as b'too large': the value",
                     "keys: 1 rejected, such as b'members': type set", "Redis started 0:0.* ago"):
            assert re.search(f"^{line}", result.stdout, re.M), (line, result)
        assert "2 keys copied" in copy(redis, cluster).stdout
        assert "keys: " not in copy(redis, cluster, "--check", "--match", "largest").stdout
        old.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        assert "maxmemory-policy" not in copy(redis, cluster, "--check").stdout, "without a limit, nothing is evicted"
        old.ask("CONFIG", "SET", "maxmemory", "100mb")
        assert "maxmemory-policy: allkeys-lru, and" in copy(redis, cluster, "--check").stdout


def test_check_sees_that_flush_is_allowed(env):
    """With --to, --check accepts FLUSHALL if the bridge has redis_flush enabled."""
    with RedisServer() as redis, Cluster(env, n_members=1, bridge={"redis_flush": "yes"}) as cluster, Connection(redis.socket) as old:
        old.ask("FLUSHALL")
        assert copy(redis, cluster, "--check").returncode == 0 and copy_from_redis(f"unix://{redis.socket}", "--check").returncode == 1


class Counter(threading.Thread):
    """A thread that keeps incrementing the key "n" with the exactly-once recipe of raft-redis(7)."""

    def __init__(self, path, name, steps):
        super().__init__()
        self.path, self.name, self.steps = path, name, steps
        self.connection = Connection(path)
        self.stopping = threading.Event()
        self.n_counted = self.n_repeated = self.n_found = 0

    def run(self):
        with self.connection:
            while not self.stopping.is_set():
                while not self.count(f"{self.name}-{self.n_counted}"):
                    self.n_repeated += 1
                self.n_counted += 1

    def count(self, identity):
        """Tries the increment with this unique id. Returns True if it has been applied, now or in an earlier attempt."""
        if self.connection.closed:
            self.connection.close()
            self.connection = Connection(self.path)
        for step in self.steps:
            reply = self.connection.ask(*step.replace("ID", identity).split())
            if self.connection.closed or reply.kind == b"-":
                return False
            if step.startswith("GET") and reply.content is not None:
                self.n_found += 1
                return True
        return reply.content is not None


@pytest.mark.elections
def test_the_exact_count_of_the_manual(env):
    """The recipe in raft-redis(7) counts exactly once while leaders and the bridge are killed."""
    steps = [line.split("#")[0] for line in manual.commands("redis", "Clients that retry writes")]
    with Cluster(env, n_members=3) as cluster:
        bridge, path = held_bridge(cluster)
        counters = [Counter(path, f"c{k}", steps) for k in range(COUNTERS)]
        for counter in counters:
            counter.start()

        def wait_counts():
            goals = [counter.n_counted + COUNTS for counter in counters]
            wait_for(lambda: all(counter.n_counted >= goal for counter, goal in zip(counters, goals)), "all to count")

        try:
            wait_counts()
            for victim in (bridge, cluster.members[cluster.wait_leader()]) * 3:
                victim.kill()
                victim.start()
                wait_counts()
        finally:
            for counter in counters:
                counter.stopping.set()
            for counter in counters:
                counter.join(DEADLINE_S)
        with Connection(path) as connection:
            assert connection.ask("GET", "n").number() == sum(counter.n_counted for counter in counters)
        env.note(", ".join(f"{name} {sum(getattr(counter, f'n_{name}') for counter in counters)}" for name in ("counted", "repeated", "found")))
