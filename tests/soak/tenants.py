"""Puts the quiet tenants on the hosts, beside their busy neighbour, and runs the checks that concern them together."""

import contextlib
import time

from changes import CHANNEL, QUERIED_SLOTS, WATCHED_SLOTS, Changes
from compactions import Compactions
from complaints import ConsistentQuery, LogReader
from costs import Costs
from deployment import BRIDGES, CLIENT_HOST, GATEWAYS, MEMBERS, QUIET_HOSTS, QUOTA_BYTES, QUOTA_TENANT, SUBSCRIBER_HOST, TENANTS, WATCHER_HOST
from neighbour import BATCH_PAUSE_S, Neighbour, expect_fewer
from observer import observe
from protocols import Failed, LineClient, OverQuota
from quiet_clients import DELAY_MAX_S, SILENCE_MAX_S, BlockingQuery, LockWaiter, Subscriber, Watch
from registers import FILLER
from rolling import Rolling
from witnesses import BridgeWitness, GatewayWitness

# For each tenant, a host has this many watches, blocking queries and waiters for locks.
CLIENTS = {host: (2, 2, 1) for host in BRIDGES} | {WATCHER_HOST: (WATCHED_SLOTS, QUERIED_SLOTS, 3), SUBSCRIBER_HOST: (50, 20, 3)}
# Subscribers stay away from WATCHER_HOST. If they made their bridge fetch the neighbour's writes, that would hide a silence there.
SUBSCRIBER_HOSTS = MEMBERS[0], SUBSCRIBER_HOST
SYNC_HOSTS = CLIENT_HOST, *QUIET_HOSTS
# These are channels and patterns, with the expression that finds the number of the change in a message.
SUBSCRIPTIONS = {
    CHANNEL: r" (\d+)$",
    f"{CHANNEL[:2]}*": r" (\d+)$",
    "__keyspace@0__:watched/0/key": r" set$",
    "__keyspace@0__:events/*": r"/(\d+) set$",
    "__keyevent@0__:set": r" events/(\d+)$",
    "__changes__:watched/1/*": r" put \d+ (\d+)$",
}
CALM_MAX_S = 30
FINISH_TIMEOUT_S = 180


class Tenants:
    def __init__(self, workload):
        self.workload, self.deployment = workload, workload.deployment
        self.bridges = {host: BridgeWitness(f"bridge {host}", self.deployment.socket(host)) for host in CLIENTS}
        self.gateways = {host: GatewayWitness(f"gateway {host}", self.deployment.http_socket(host)) for host in (*GATEWAYS, *QUIET_HOSTS)}
        for host, witness in self.gateways.items():
            self.bridges[host].dependents.append(witness)
        self.witnesses = [*self.bridges.values(), *self.gateways.values()]
        self.neighbour = Neighbour()
        self.changes = Changes(self.deployment)
        self.compactions = Compactions(self.deployment)
        self.costs = Costs(self.deployment, self.neighbour)
        self.rolling = Rolling(self.deployment, self.bridges)
        self.clients, self.logs, self.agent_queries = [], [], []
        self.snapshots = {}  # This maps (member, process id) to a count, because a member's counter starts again when it restarts.

    def make_clients(self, host, tenant, revision):
        n_watches, n_queries, n_waiters = CLIENTS[host]
        bridge = self.deployment.tenant_socket(host, tenant), self.bridges[host], self.changes
        for slot in range(n_watches):
            # A bridge lists the keys for one watch after another, so hundreds of listings would depend on the speed of the machine.
            yield Watch(f"watched/{slot}/{'key' if slot % 2 else ''}", revision if slot % 25 else None, self.compactions.record, *bridge)
        for slot in range(n_queries if host in self.gateways else 0):
            yield BlockingQuery(tenant, slot, slot % 4 != 0 and slot % 8 != 3, self.deployment.http_socket(host), self.gateways[host], self.changes)
        for number in range(n_waiters):
            yield LockWaiter(tenant, f"host{host}-{number}", *bridge)
        if host in SUBSCRIBER_HOSTS:
            yield from (Subscriber(pattern, numbering, *bridge) for pattern, numbering in SUBSCRIPTIONS.items())
            yield Subscriber(f"__keyspace@0__:{tenant}/events/*", r"/(\d+) set$", self.deployment.socket(host), *bridge[1:])

    def start(self):
        self.start_site()
        self.workload.repeat("compactions", 0.2, self.compactions.check)
        streams = [*self.witnesses, *self.clients, *self.agent_queries]
        self.workload.threads.append(self.workload.spawn("observer", lambda: observe(streams, self.workload.stopping, self.check_logs)))

    def start_site(self):
        workload = self.workload
        with workload.client(CLIENT_HOST) as writer:
            revision = workload.retry("the first key could not be written", lambda: writer.put(b"probe", b"1"))
        self.clients = [client for host in CLIENTS for tenant in TENANTS for client in self.make_clients(host, tenant, revision)]
        self.changes.request()
        workload.retry("the tenants' keys could not be written", self.changes.write_next)
        self.write_settings(0)
        self.rolling.start(SYNC_HOSTS)
        self.logs += [LogReader(service.process, self.bridges[service.host]) for service in self.rolling.services]
        self.logs += [LogReader(agent.process, self.bridges[host]) for host, agent in self.deployment.agents.items()]
        self.agent_queries = [ConsistentQuery(agent, self.bridges[host]) for host, agent in self.deployment.agents.items()]
        workload.repeat("changes", 0.05, self.changes.write_next)
        self.neighbour.small.is_on = True
        for writer in self.neighbour.writers:
            workload.repeat(f"neighbour-{writer.name}", BATCH_PAUSE_S, writer.write, workload.client(CLIENT_HOST))

    def write_settings(self, version):
        with self.workload.client(CLIENT_HOST) as client:
            self.workload.retry("the settings could not be written", lambda: self.rolling.write(client, version))

    # What faults use

    @contextlib.contextmanager
    def without_deadlines(self):
        """Stops the witnesses' clocks during a fault that lets their small probes through, but may hold up a page of changes."""
        for witness in self.witnesses:
            witness.is_suspended = True
        yield
        for witness in self.witnesses:
            witness.is_suspended = False

    @contextlib.contextmanager
    def measuring(self, leader, resumes=False):
        """Bounds the costs from the beginning of the block until a change after it has arrived everywhere."""
        before = self.workload.retry("the leader's counters could not be read", lambda: self.costs.sample(leader))
        yield
        self.check_delivery()
        after = self.workload.retry("the leader's counters could not be read", lambda: self.costs.sample(leader))
        self.workload.say(f"    {self.costs.check(before, after, resumes)}")

    @contextlib.contextmanager
    def staying_calm(self):
        """Extends the block until the quiet hosts had a quorum for long enough to show a silence. A starved machine may not get that far."""
        ends = {host: self.bridges[host].now() + SILENCE_MAX_S + 1 for host in QUIET_HOSTS}
        give_up = time.monotonic() + CALM_MAX_S
        yield
        while any(self.bridges[host].served < end for host, end in ends.items()):
            if time.monotonic() > give_up:
                self.workload.say("    the replies were too slow to judge a silence")
                break
            self.workload.sleep(0.2)

    # Checks

    def check_logs(self):
        for log in self.logs:
            log.check()

    def check_delivery(self):
        """Makes a change once all clients wait for it. The clients have their own deadline, so this one ends only a stuck cluster."""

        def expect(what, condition):
            if others := [client.name for client in self.clients if not condition(client)]:
                raise Failed(f"{len(others)} clients {what}, such as {others[0]}")

        self.workload.retry("the quiet clients did not resume", lambda: expect("do not wait", lambda client: client.is_waiting()))
        number = self.changes.request()

        def has_change(client):
            return min(self.changes.acknowledged, client.reached()) >= number

        self.workload.retry(f"change {number} did not arrive", lambda: expect("lack it", has_change))

    def check_expiry(self):
        """A quiet tenant's key must expire within the time that a change may take."""
        witness = self.bridges[WATCHER_HOST]

        def expect_expiry():
            assert witness.served < deadline, f"a key has outlived its TTL by {DELAY_MAX_S} s in which its host had a quorum"
            expect_fewer(client, "brief", 1)

        with LineClient(self.deployment.tenant_socket(WATCHER_HOST, QUOTA_TENANT)) as client:
            self.workload.retry("a key with a TTL could not be written", lambda: client.ask("put -t 1ms brief 1"))
            deadline = witness.now() + DELAY_MAX_S
            self.workload.retry("a key did not expire", expect_expiry)

    def check_service(self):
        """Runs the checks that follow every fault, and starts the next rolling change if the last one is complete."""
        self.check_delivery()
        with LineClient(self.deployment.tenant_socket(WATCHER_HOST, QUOTA_TENANT)) as client:
            self.workload.retry("the quota rejected no write", lambda: expect_quota(client))
        self.workload.retry("the members' snapshots could not be counted", self.count_snapshots)
        self.rolling.check()
        if not self.rolling.behind():
            self.write_settings(self.rolling.version + 1)

    def count_snapshots(self):
        """Returns the members that have written none."""
        for member in MEMBERS:
            self.snapshots[member, self.deployment.members[member].pid] = int(self.deployment.metrics(member).value("raftkv_snapshots_total"))
        return sorted(set(MEMBERS) - {member for (member, _), count in self.snapshots.items() if count})

    def finish(self):
        """Waits until each member has written a snapshot, and until at least one rolling change is complete."""

        def expect_snapshots():
            if members := self.count_snapshots():
                time.sleep(0.5)
                raise Failed(f"the members {members} have written none")

        with self.neighbour.flooding():
            self.workload.retry("the neighbour caused no snapshot", expect_snapshots, FINISH_TIMEOUT_S)
        self.workload.retry("no rolling change finished", self.rolling.expect_one_complete, FINISH_TIMEOUT_S)
        self.check_delivery()

    def summary(self):
        silence, delay = max(client.longest_silence for client in self.clients), max(client.longest_delay for client in self.clients)
        judged = self.bridges[WATCHER_HOST].served
        return (f"{len(self.clients)} quiet clients got {self.changes.acknowledged} changes beside {self.neighbour.small.n_acknowledged} small and "
                f"{self.neighbour.large.n_acknowledged} large writes; in {judged:.0f} s with a quorum, the longest silence was {silence:.1f} s and "
                f"the longest delay {delay:.1f} s; {self.compactions.n_allowed} watches were rightly compacted; "
                f"{self.rolling.count_complete()} rolling changes, {sum(self.snapshots.values())} snapshots, {self.costs.summary()}")


def expect_quota(client):
    with contextlib.suppress(OverQuota):
        client.put(b"too-large", FILLER[: QUOTA_BYTES + 1])
        raise AssertionError(f"{QUOTA_TENANT} has written a value that is larger than its quota")
