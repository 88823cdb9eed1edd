"""Runs a writer without pauses against everything that consumes its writes (invariant 17).

A backlog is counted in the writer's batches or in log entries, never in seconds. A backlog that grows stays a fixed share of all writes so
far, whereas the share of a bounded one keeps falling. So each consumer must get below SHARE_MAX while the writer continues.
"""

import concurrent.futures
import contextlib
import functools
import itertools
import threading

import manual
import pytest
from cluster import Cluster, wait_for
from deadline import DEADLINE_S
from namespaces.hosts import HostsCluster
from operating.applications import app
from scrape import Metrics
from store_clients.full_speed import BATCH, CHANGES, CONNECTIONS, PREFIX, FullSpeed, pipelined, puts, transactions
from store_clients.protocol_clients import Line
from store_clients.quiet_tenant import QuietTenant, read_until
from variants import variants

pytestmark = pytest.mark.alone

SHARE_MAX = 0.1
WARM_UP_BATCHES = 25 * CONNECTIONS
AWAY_BATCHES = 2 * CONNECTIONS
TURN_WORK_MAX = 100_000  # An iteration with this many units takes about a tenth of a second.
MIB = 1 << 20
CACHE = b".raft-http/db/%s@1/" % PREFIX
LEASE = PREFIX + b"lease" + BATCH

LOADS = {
    "small_puts": pipelined(puts(key_size=80)),
    "large_values": pipelined(puts(value_size=1000)),
    "large_transactions": transactions(puts(count=4096), size=4096),
    "long_keys": transactions(puts(key_size=1024)),
    "ttls": pipelined(puts(key_size=80, options=b"-t 100ms", is_new=True)),
    "ttls_in_transactions": transactions(puts(options=b"-t 100ms", is_new=True, count=4096), size=4096),
    "ttls_of_large_values": pipelined(puts(value_size=500_000, options=b"-t 100ms", is_new=True, count=4)),
    "full_cache": pipelined(puts(key_size=80, prefix=CACHE, is_new=True)),
    "full_cache_of_mixed_values": pipelined(puts(prefix=CACHE, is_new=True) + puts(value_size=500_000, prefix=CACHE + b"large", is_new=True, count=1)),
    "leases": b"lease grant %s 1h\n%slease revoke %s\n" % (LEASE, transactions(puts(options=b"-l " + LEASE, is_new=True, count=4000)), LEASE),
}


class Site:
    def __init__(self, env, stack, n_idle_hosts):
        self.stack = stack
        self.cluster = stack.enter_context(Cluster(env, n_members=3, raft={"metrics_listen": "{dir}/%i.metrics", "store_max": "1GiB"}))
        self.tenant = QuietTenant(self.cluster, stack)
        app(self.cluster, "add", "neighbour", "--prefix", PREFIX.decode(), "--cache", "4MiB")
        self.neighbour_socket = self.cluster.add_bridge("neighbour")[1]
        self.idle_hosts = [self.cluster.add_bridge(f"idle{k}")[1] for k in range(n_idle_hosts)]
        # Each prefix has another length. A request has 32 prefixes, so many lengths need many hosts.
        self.idle_watches = [self.tenant.open_watch(b"idle/%s/" % (b"x" * (31 * host + k)), path)
                             for host, path in enumerate(self.idle_hosts) for k in range(31)]
        self.leader = self.cluster.wait_leader()
        self.follower, self.spare = self.cluster.followers(self.leader)
        self.term = self.metrics().value("raftkv_term")
        self.neighbour = None

    def metrics(self, member=None):
        return Metrics(f"{self.cluster.dir}/{member or self.leader}.metrics")

    def start_neighbour(self, batch):
        self.neighbour = self.stack.enter_context(FullSpeed(self.neighbour_socket, batch))
        self.wait_batches(WARM_UP_BATCHES)

    def wait_batches(self, count):
        end = self.neighbour.n_batches() + count
        wait_for(lambda: self.neighbour.errors or self.neighbour.n_batches() >= end, "the neighbour's writes", timeout=2 * DEADLINE_S, interval=0.005)
        assert not self.neighbour.errors

    def check_undisturbed(self):
        revision = int(self.tenant.writer.call("txn", *(word for k in range(len(self.idle_watches)) for word in ("put", f"idle/{'x' * k}/", 1)))[1])
        for watch in self.idle_watches:
            assert read_until(watch, revision) == [revision]
        metrics = self.metrics()
        assert metrics.value("raftkv_term") == self.term
        assert metrics.value("raftkv_loop_turn_work_max") < TURN_WORK_MAX
        assert self.neighbour is None or not self.neighbour.errors


@contextlib.contextmanager
def open_site(env, n_idle_hosts=2):
    with contextlib.ExitStack() as stack:
        yield Site(env, stack, n_idle_hosts)


# Consumers that must keep up. Each function returns whether the backlog is small at present.


def is_prompt(probe, site):
    before = site.neighbour.n_batches()
    probe(site.tenant)
    return site.neighbour.n_batches() - before <= SHARE_MAX * before


def prompt(probe):
    return functools.partial(is_prompt, probe)


def finishes(probe):
    """The probe has a fixed amount of work of its own, and fails if it cannot finish beside the writer."""
    return lambda site: probe(site.tenant) is None


def has_applied(site, member):
    last = site.metrics().value("raftkv_last_index")
    return last - site.metrics(member).value("raftkv_applied_index") <= SHARE_MAX * last


def resumes(site):
    return is_prompt(lambda tenant: tenant.resume_watch(lambda: site.wait_batches(AWAY_BATCHES)), site)


def has_few_overdue_keys(site):
    metrics = site.metrics()
    return metrics.value("raftkv_overdue_keys") <= SHARE_MAX * metrics.value("raftkv_expired_keys_total")


def has_few_excess_keys(site):
    metrics = site.metrics()
    keys, used, size, evicted = (metrics.value(f"raftkv_cache_{name}", socket="neighbour") for name in ("keys", "bytes", "limit_bytes", "evictions_total"))
    return used <= size or keys * (used - size) / used <= SHARE_MAX * evicted


def compacts(site):
    metrics = site.metrics()
    is_short = metrics.value("raftkv_log_since_snapshot_bytes") < metrics.value("raftkv_log_snapshot_due_bytes")
    return is_short and metrics.value("raftkv_first_index") > 1


def trims_history(site):
    """The history has 32 MiB. The metric also counts the replies that are cached for retries."""
    return site.metrics().value("raftkv_queue_bytes", queue="sessions") < 48 * MIB


def frees_trees(site):
    return site.cluster.members[site.leader].rss() < 2 * site.metrics().value("raftkv_store_memory_bytes") + 256 * MIB


PROBES = {
    "the search for watches, and the bridge's feed": QuietTenant.watch_change,
    "the expiry of a TTL": QuietTenant.expire_key,
    "the keys of an ended lease": QuietTenant.revoke_lease,
    "the end of a lock": QuietTenant.pass_lock,
    "reads and replies": QuietTenant.read,
    "a subscriber": QuietTenant.publish,
    "a blocking query": QuietTenant.query,
    "sync": QuietTenant.synchronize,
    "the agent's catalog": QuietTenant.resolve,
    "the renewal of a bridge lease": QuietTenant.keep_lock,
}
KEEP_UP = {
    "applying on the leader": lambda site: has_applied(site, site.leader),
    "applying and hashing on the faster follower": lambda site: has_applied(site, site.follower) or has_applied(site, site.spare),
    **{name: prompt(probe) for name, probe in PROBES.items()},
    "the expiry of the neighbour's keys": has_few_overdue_keys,
    "the eviction of the neighbour's cache": has_few_excess_keys,
    "a resumed watch": resumes,
    "a watch that lists": finishes(QuietTenant.list_by_watch),
    "an HTTP list": finishes(QuietTenant.list_by_http),
    "a KEYS of several pages": lambda site: site.tenant.can_list_by_keys(),
    "an export": finishes(QuietTenant.export),
    "a backup": finishes(QuietTenant.back_up),
    "snapshots and compaction": compacts,
    "trimming the history": trims_history,
    "freeing old trees": frees_trees,
}


def check_consumers(site, excused=None):
    for name, keeps_up in KEEP_UP.items():
        if name != excused:
            wait_for(functools.partial(keeps_up, site), f"a small backlog of {name}", timeout=2 * DEADLINE_S, interval=0.1)
    site.check_undisturbed()


@pytest.mark.parametrize("load", variants(LOADS, in_ci=["ttls"]))
def test_no_backlog_grows(env, load):
    """Every consumer keeps up, no write fails, and no iteration is long."""
    with open_site(env, n_idle_hosts=32 if load == "long_keys" else 2) as site:
        site.start_neighbour(LOADS[load])
        check_consumers(site)
        env.note(f"{site.neighbour.n_batches()} batches, at most {site.metrics().value('raftkv_loop_turn_work_max'):.0f} units in an iteration")


@pytest.mark.expensive
def test_many_hosts_follow_a_prefix_with_rare_changes(env):
    """Only one entry in a thousand concerns the 32 hosts, so the leader cannot afford to search all entries for each of them."""

    def follow(tenant):
        revision = tenant.change("rare")
        for watch in watches:
            read_until(watch, revision)

    with open_site(env, n_idle_hosts=32) as site:
        watches = [site.tenant.open_watch(b"rare", path) for path in site.idle_hosts]
        site.start_neighbour(LOADS["small_puts"] + b"put rare 1\n")
        site.wait_batches(5 * WARM_UP_BATCHES)
        wait_for(lambda: is_prompt(follow, site), "a small backlog of all hosts")
        site.check_undisturbed()


# A host that keeps opening watches. Each of them needs a confirmation from the leader.


def take_lock(client, name):
    assert client.hold(name, "mine")
    client.call("release", name)


def open_watch(path, name):
    with Line(path) as watch:
        assert watch.call("watch", name)[0] == b"AT"


@contextlib.contextmanager
def repeating(actions):
    """Repeats each action in a thread of its own, and gives it a new key each time."""
    ends, numbers = threading.Event(), itertools.count()

    def repeat(action):
        while not ends.wait(0.02):
            action(f"brief/{next(numbers)}/")

    with concurrent.futures.ThreadPoolExecutor(len(actions)) as pool:
        futures = [pool.submit(repeat, action) for action in actions]
        try:
            yield
        finally:
            ends.set()
        for future in futures:
            future.result()


@pytest.mark.expensive
def test_a_host_that_keeps_opening_watches_keeps_up(env):
    """The tenant's host also takes short locks, opens watches and sends blocking queries, each for a new key."""
    with open_site(env) as site:
        site.start_neighbour(LOADS["large_transactions"])
        actions = [functools.partial(take_lock, site.tenant.connect()), functools.partial(open_watch, site.cluster.socket),
                   lambda name: site.tenant.gateway.read(f"{name}?index=1&wait=10ms")]
        with repeating(4 * actions[1:] + actions[:1]):
            site.wait_batches(WARM_UP_BATCHES)
            check_consumers(site)


@pytest.mark.expensive
@pytest.mark.parametrize("kind", ["locks", "watches"])
def test_a_distant_host_that_keeps_opening_watches_keeps_up(env, kind):
    """The writer is beside the leader, and writes several pages in each round trip of that host. The quiet watch opens under this load."""
    with HostsCluster(env, n_members=1, round_trip_ms=300) as cluster, contextlib.ExitStack() as stack:
        far = cluster.add_bridge("far", host=2)[1]
        writer, watch, *lockers = (stack.enter_context(Line(path)) for path in [cluster.socket] + 13 * [far])
        neighbour = stack.enter_context(FullSpeed(cluster.socket, LOADS["large_transactions"]))
        actions = [functools.partial(take_lock, client) if kind == "locks" else functools.partial(open_watch, far) for client in lockers]

        def keeps_up():
            before = neighbour.n_batches()
            revision = int(writer.call("put", "quiet", 1)[1])
            assert read_until(watch, revision) == [revision]
            return neighbour.n_batches() - before <= SHARE_MAX * before

        with repeating(actions):
            wait_for(lambda: neighbour.n_batches() >= WARM_UP_BATCHES, "the neighbour's writes")
            assert watch.call("watch", "quiet")[0] == b"AT"
            for _ in range(12):  # The bridge would take a watch for a busy one after eight late pages.
                wait_for(keeps_up, "a small backlog of the watch")
        assert not neighbour.errors


# Consumers that may fall behind. Each function starts one on the quiet tenant's host, or among the members.


def start_reader(site, request):
    """Repeats the request whenever it has ended, and reads its replies at once."""
    ends = threading.Event()

    def read():
        while not ends.is_set():
            with contextlib.suppress(OSError), site.cluster.connect(timeout=1) as client:
                client.send(request)
                while not ends.is_set() and (data := client.socket.recv(MIB)) and b"ERR " not in data and b"COUNT " not in data:
                    pass

    thread = threading.Thread(target=read)
    thread.start()
    site.stack.callback(thread.join)
    site.stack.callback(ends.set)


def restart_member(site, needs_snapshot):
    site.cluster.members[site.spare].kill()
    last = site.metrics().value("raftkv_last_index")
    site.wait_batches(AWAY_BATCHES)
    wait_for(lambda: not needs_snapshot or site.metrics().value("raftkv_first_index") > last + 1, "the compaction of the log", timeout=2 * DEADLINE_S)
    site.cluster.members[site.spare].start()


# Each has the words with which the manual names it.
MAY_FALL_BEHIND = {
    "watch": ("A watch", lambda site: start_reader(site, b"watch %s\n" % PREFIX)),
    "sync": ("sync", lambda site: site.tenant.start_sync(PREFIX.decode(), "busy")),
    "lock": ("A lock", lambda site: site.tenant.connect().hold(PREFIX[:-1], "busy")),
    "subscriber": ("Redis subscribers", lambda site: start_reader(site, b"*2\r\n$10\r\nPSUBSCRIBE\r\n$18\r\n__changes__:bulk/*\r\n")),
    "deletion": ("`delete -p`", lambda site: start_reader(site, b"delete -p %s\n" % PREFIX)),
    "returning_member": ("A member that returns", lambda site: restart_member(site, needs_snapshot=False)),
    "receiving_member": ("receives a snapshot", lambda site: restart_member(site, needs_snapshot=True)),
}


@pytest.mark.faults
@pytest.mark.parametrize("consumer", variants(MAY_FALL_BEHIND, in_ci=["watch"]))
def test_a_consumer_that_may_fall_behind_takes_no_other_with_it(env, consumer):
    """The manual names it. Only the Redis subscribers of one host share their fate."""
    words, start = MAY_FALL_BEHIND[consumer]
    assert any(words in row[0] for row in manual.rows(manual.section("guarantees", "A busy neighbour")))
    with open_site(env) as site:
        site.start_neighbour(LOADS["large_values"])
        start(site)
        site.wait_batches(WARM_UP_BATCHES)
        check_consumers(site, excused="a subscriber" if consumer == "subscriber" else None)


# Many keys that end at once


def fill(site, n_keys, key_size, options):
    with FullSpeed(site.neighbour_socket, transactions(puts(key_size, options=options, is_new=True)), n_keys // CHANGES) as writer:
        writer.join()
    assert not writer.errors


def expire_together(site, n_keys, key_size):
    end_ms = int(site.tenant.publisher.call("TIME")[0].content) * 1000 + 15_000
    for first in range(0, n_keys, 500):
        pairs = (word for k in range(first, first + 500) for word in ((b"%s%d:" % (PREFIX, k)).ljust(key_size, b"k"), 1))
        site.tenant.publisher.call("MSETEX", 500, *pairs, "PXAT", end_ms)


def revoke_together(site, n_keys, key_size):
    site.tenant.writer.call("lease", "grant", "huge", "1h")
    fill(site, n_keys, key_size, b"-l huge")
    site.tenant.writer.call("lease", "revoke", "huge")


@pytest.mark.expensive
@pytest.mark.parametrize("n_keys, key_size", [(400_000, 150), (100_000, 1024)])
@pytest.mark.parametrize("end_keys", [expire_together, revoke_together])
def test_a_mass_deletion_ends_nothing_of_a_quiet_tenant(env, end_keys, n_keys, key_size):
    """The names of the keys exceed the change history, and a program on the tenant's host watches them. A metric shows the overdue keys."""
    with open_site(env) as site:
        start_reader(site, b"watch %s\n" % PREFIX)
        end_keys(site, n_keys, key_size)
        wait_for(lambda: site.metrics().value("raftkv_overdue_keys") > CHANGES, "overdue keys", interval=0.05)
        # The store deletes keys in order, so the tenant's own deletions come after the neighbour's.
        deletions = QuietTenant.expire_key, QuietTenant.revoke_lease
        while site.metrics().value("raftkv_overdue_keys") > 0:
            site.tenant.resume_watch(site.tenant.read)
            for probe in PROBES.values():
                if probe not in deletions:
                    probe(site.tenant)
        for probe in PROBES.values():
            probe(site.tenant)
        assert site.tenant.client.call("count", PREFIX)[2] == b"0"
        site.check_undisturbed()
