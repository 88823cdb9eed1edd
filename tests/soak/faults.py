"""The table of faults. To add one, write a generator that starts the fault, yields a description, and ends the fault."""

import contextlib
import dataclasses
import random
import re
import shutil
import signal
import typing

from deployment import BRIDGES, CLIENT_HOST, MEMBERS, QUIET_HOSTS, SPARE_HOST, SPARE_MEMBER, Deployment
from namespaces.hosts import LARGE_PACKETS, address
from neighbour import CACHE_KEYS, CACHE_PREFIX, FULL_SPEED_LOADS, expect_fewer, fill_cache
from protocols import Failed, LineClient
from registers import FILLER
from store_clients.full_speed import FullSpeed
from workload import Workload

REQUEST_TIMEOUT_MS = 5000  # The default of request_timeout_ms.


@dataclasses.dataclass
class Scene:
    """What a fault works with. All random choices must come from `rng`, so that the seed repeats them."""

    deployment: Deployment
    workload: Workload
    rng: random.Random
    leader: int

    def any_member(self):
        """Returns the leader half of the time. The seed chooses a role, because it cannot know which member will lead."""
        return self.rng.choice([self.leader, self.any_follower()])

    def any_follower(self):
        return self.rng.choice([member for member in MEMBERS if member != self.leader])

    def any_bridge(self):
        """Returns the host of the job that has the lock half of the time."""
        host = self.rng.choice(BRIDGES)
        return self.rng.choice([host, self.workload.jobs.running_host() or host])

    def role(self, host):
        return f"{'leader' if host == self.leader else 'follower' if host in MEMBERS else 'host'} {host}"


@dataclasses.dataclass(frozen=True)
class Fault:
    name: str
    apply: typing.Callable
    seconds: tuple  # The fault lasts for a random time in this range.
    layer: str  # A "process" fault and a "network" fault can coincide. Faults of the layer "" always come alone.
    imports: bool  # Bulk imports may run during the fault.
    short: bool  # The fault is part of the short run in CI.
    floods: bool  # The neighbour writes 10 MB a second throughout the round. Otherwise it does so in some rounds that allow imports.
    site: bool  # The round exists for the quiet tenants, and decides itself when their keys change.


FAULTS = {}


def fault(seconds, layer="", imports=True, short=False, floods=False, site=False):
    def register(function):
        name = function.__name__.replace("_", "-")
        FAULTS[name] = Fault(name, contextlib.contextmanager(function), seconds, layer, imports, short, floods, site)
        return function

    return register


# Kills, pauses and restarts


@contextlib.contextmanager
def killed(*processes):
    for process in processes:
        process.kill(wait=False)
    for process in processes:
        process.reap()
    yield
    for process in processes:
        process.start()


@contextlib.contextmanager
def paused(*processes):
    for process in processes:
        process.signal(signal.SIGSTOP)
    yield
    for process in processes:
        process.resume()


@contextlib.contextmanager
def stopped(*processes):
    for process in processes:
        process.stop()
    yield
    for process in processes:
        process.start()


@fault((0.5, 4), "process", short=True)
def kill_leader(scene):
    with killed(scene.deployment.members[scene.leader]):
        yield scene.role(scene.leader)


@fault((0.5, 7), "process")
def kill_quorum(scene):
    members = sorted({scene.any_follower(), *scene.rng.choice([[scene.leader], MEMBERS])})
    with killed(*(scene.deployment.members[member] for member in members)):
        yield ", ".join(map(scene.role, members))


@fault((21, 40), short=True)
def long_outage(scene):
    """There is no quorum for longer than any lease or session lasts."""
    members = sorted({scene.any_follower(), *scene.rng.choice([[scene.leader], MEMBERS, set(MEMBERS) - {scene.leader}])})
    processes, network = [scene.deployment.members[member] for member in members], scene.deployment.network
    links = {link for member in members for link in network.links([member], MEMBERS)}
    how, outage = scene.rng.choice([("paused", paused(*processes)), ("cut off", network.dropping(links)), ("killed", killed(*processes))])
    with scene.workload.keeping_locks(random.Random(scene.rng.random())), outage:
        yield f"{', '.join(map(scene.role, members))} are {how}"


@fault((0.2, 3), "process")
def kill_bridge(scene):
    host = scene.any_bridge()
    with killed(scene.deployment.bridges[host]):
        yield f"host {host}"


@fault((0.2, 3), "process", short=True)
def kill_gateway(scene):
    host = scene.rng.choice(sorted(scene.deployment.gateways))
    with killed(scene.deployment.gateways[host]):
        yield f"host {host}"


@fault((0.2, 3))
def kill_agents(scene):
    agents = [agent for agent in scene.deployment.agents.values() if scene.rng.random() < 0.6]
    with killed(*(agent.process for agent in agents)):
        yield ", ".join(agent.node for agent in agents) or "none"


@fault((1, 12))
def crash_host(scene):
    """The host loses power, so its connections are not closed."""
    host, deployment = scene.any_member(), scene.deployment
    with deployment.network.partitioned([host]), killed(deployment.members[host], deployment.bridges[host]):
        yield scene.role(host)


@fault((1, 8), "process", short=True)
def pause_member(scene):
    member = scene.any_member()
    with paused(scene.deployment.members[member]):
        yield scene.role(member)


@fault((1, 14), "process")
def pause_bridge(scene):
    host = scene.any_bridge()
    with paused(scene.deployment.bridges[host]):
        yield f"host {host}"


@fault((0, 0))
def short_pauses(scene):
    """An overloaded host. This should cause no election, but a busy test machine can lengthen the pauses, so that is only reported."""
    for _ in range(5):
        with paused(*(scene.deployment.members[member] for member in scene.rng.choice([[scene.any_member()], MEMBERS]))):
            scene.workload.sleep(scene.rng.uniform(0.3, 0.7))
        scene.workload.sleep(0.5)
    yield "five, of up to 700 ms"


@fault((0, 2), "process", short=True)
def restart_member(scene):
    member = scene.any_member()
    with stopped(scene.deployment.members[member]):
        yield scene.role(member)


@fault((0, 2), short=True)
def replace_disk(scene):
    member = scene.any_member()
    with killed(scene.deployment.members[member]):
        shutil.rmtree(scene.deployment.data(member))
        scene.deployment.data(member).mkdir()
        yield scene.role(member)


@fault((6, 12), imports=False, short=True)
def slow_bridge_stop(scene):
    """The bridge of the running job restarts, as in an upgrade. A client that reads nothing makes it slow to stop."""
    jobs = scene.workload.jobs
    jobs.endless = True
    scene.workload.sleep(1)
    host = jobs.running_host() or BRIDGES[0]
    with LineClient(scene.deployment.socket(host)) as lazy:
        scene.workload.retry(f"bridge {host} acknowledged no large write", lambda: lazy.put(b"unread", FILLER))
        lazy.send("get", b"unread")
        lazy.is_silent(5)
        scene.deployment.bridges[host].stop()
    scene.deployment.bridges[host].start()
    yield f"host {host}"
    jobs.endless = False


# The quiet tenants. The members and the links work in these rounds, so the costs are bounded.


@contextlib.contextmanager
def without_a_fault(scene):
    tenants = scene.workload.tenants
    with tenants.measuring(scene.leader), tenants.staying_calm():
        yield


@fault((11, 25), imports=False, short=True, site=True)
def calm(scene):
    """Nothing fails, and nothing changes for the quiet tenants, for longer than a watch may be silent."""
    with without_a_fault(scene):
        yield "no fault"


@fault((11, 40), imports=False, floods=True, site=True)
def flood(scene):
    with without_a_fault(scene):
        yield "no fault"


@fault((12, 25), imports=False, short=True, site=True)
def full_speed(scene):
    """The neighbour writes without pauses. A change must reach the quiet tenants before it stops."""
    tenants = scene.workload.tenants
    load = scene.rng.choice(sorted(FULL_SPEED_LOADS))
    with tenants.measuring(scene.leader), FullSpeed(scene.deployment.socket(CLIENT_HOST), FULL_SPEED_LOADS[load]):
        yield load
        tenants.check_delivery()
        tenants.check_expiry()


@fault((0.1, 1), imports=False, site=True)
def mass_expiry(scene):
    """The names of the keys that expire together are several times as large as the change history."""
    workload = scene.workload
    with workload.tenants.measuring(scene.leader), workload.client(CLIENT_HOST) as client:
        workload.retry("the neighbour's cache could not be filled", lambda: fill_cache(scene.deployment.socket(CLIENT_HOST)))
        workload.retry("the neighbour's cache did not begin to expire", lambda: expect_fewer(client, CACHE_PREFIX, CACHE_KEYS))
        yield f"{CACHE_KEYS} keys"
        workload.tenants.check_delivery()
        workload.retry("the neighbour's cache did not expire", lambda: expect_fewer(client, CACHE_PREFIX, 1))


@fault((2, 4), imports=False, short=True, floods=True, site=True)
def restart_quiet_bridges(scene):
    """Hundreds of watches resume together, as after an upgrade. They must find a change that they have missed, and then catch up."""
    tenants = scene.workload.tenants
    with tenants.measuring(scene.leader, resumes=True), stopped(*(scene.deployment.bridges[host] for host in QUIET_HOSTS)):
        tenants.changes.request()
        yield "all"


@fault((0.5, 3), imports=False, short=True, floods=True, site=True)
def restart_quiet_gateways(scene):
    """Hundreds of blocking queries resume together, with indexes that the neighbour has left far behind. They must not search the log."""
    with scene.workload.tenants.measuring(scene.leader):
        scene.workload.sleep(5)
        with stopped(*(scene.deployment.gateways[host] for host in QUIET_HOSTS)):
            yield "all"
        scene.workload.sleep(1)  # A query that finds a change at once would not have to wait from its old index.


# Partitions


@fault((1, 14), "network", short=True)
def isolate_host(scene):
    """The host of a member is cut off, together with its bridge and clients."""
    host = scene.any_member()
    with scene.deployment.network.partitioned([host]):
        yield scene.role(host)


@fault((2, 40), "network")
def isolate_quiet_host(scene):
    """If the neighbour floods meanwhile, the host can be away for longer than the history reaches."""
    host = scene.rng.choice(QUIET_HOSTS)
    with scene.deployment.network.partitioned([host]):
        yield scene.role(host)


@fault((2, 14), "network")
def split_network(scene):
    """The leader loses its followers, but keeps the host that has only a bridge."""
    side = [scene.leader, CLIENT_HOST]
    with scene.deployment.network.partitioned(side):
        yield f"{scene.role(scene.leader)} and host {CLIENT_HOST} from the others"


@fault((2, 14), "network")
def cut_one_link(scene):
    other = scene.rng.choice([host for host in BRIDGES if host != scene.leader])
    with scene.deployment.network.partitioned([scene.leader], [other]):
        yield f"between {scene.role(scene.leader)} and host {other}"


@fault((2, 10), "network")
def one_way_partition(scene):
    host, deaf = scene.any_member(), scene.rng.random() < 0.5
    with scene.deployment.network.dropping([(other, host) if deaf else (host, other) for other in BRIDGES if other != host]):
        yield f"{scene.role(host)} cannot {'receive' if deaf else 'send'}"


# Lost large packets, as behind a tunnel with a wrong MTU. The other hosts must serve while these faults last.


@contextlib.contextmanager
def without_large_packets(scene, links, affected):
    with scene.workload.tenants.without_deadlines(), scene.deployment.network.dropping(links, LARGE_PACKETS):
        yield
        scene.workload.put_watched_large_value(scene.leader)  # It reaches the leader without crossing a link.
        scene.workload.check_large_writes([host for host in BRIDGES if host not in affected])


@fault((0, 4), imports=False, short=True)
def leader_sends_no_large_packets(scene):
    """The leader's heartbeats still arrive, so it has to step down by itself."""
    with without_large_packets(scene, [(scene.leader, host) for host in BRIDGES if host != scene.leader], [scene.leader]):
        yield scene.role(scene.leader)


@fault((2, 20))
def host_loses_large_packets(scene):
    host = scene.rng.choice([scene.leader, scene.any_follower(), CLIENT_HOST])
    with without_large_packets(scene, scene.deployment.network.links([host]), [host]):
        yield scene.role(host)


@fault((2, 20))
def link_loses_large_packets(scene):
    one = scene.any_member()
    other = scene.rng.choice([host for host in BRIDGES if host != one])
    there, back = (one, other), (other, one)
    links = scene.rng.choice([[there], [back], [there, back]])
    with without_large_packets(scene, links, [one, other]):
        yield " and ".join(f"from {scene.role(sender)} to {scene.role(receiver)}" for sender, receiver in links)


# Slowness. The cluster must make progress while these faults last.


@contextlib.contextmanager
def making_progress(scene, slowness):
    """The neighbour pauses, and large values are limited to one. A steady stream would exceed the capacity, and then no store could keep up."""
    tenants = scene.workload.tenants
    with scene.workload.large_values, tenants.neighbour.paused(), tenants.without_deadlines(), slowness:
        yield
        scene.workload.put_watched_large_value(scene.rng.choice(BRIDGES))
        scene.workload.check_service(slow=True)


@fault((2, 6), imports=False)
def slow_links(scene):
    mbit, queue_ms = scene.rng.choice([2, 2, 5, 10, 50]), scene.rng.choice([50, 400])
    hosts = scene.rng.choice([BRIDGES, [scene.any_member()]])
    with making_progress(scene, scene.deployment.network.throttled(hosts, mbit, queue_ms)):
        yield f"{mbit} Mbit/s with a queue of {queue_ms} ms from {'all hosts' if hosts == BRIDGES else scene.role(hosts[0])}"


@fault((1, 4), imports=False)
def long_round_trips(scene):
    """A member restarts meanwhile, so that handshakes have to complete at this distance."""
    milliseconds, member = scene.rng.choice([50, 150, 320, 600]), scene.any_member()
    with making_progress(scene, scene.deployment.network.delayed(milliseconds)), killed(scene.deployment.members[member]):
        yield f"{milliseconds} ms, and {scene.role(member)} is killed"


@contextlib.contextmanager
def delayed_syncs(deployment, members, milliseconds):
    for member in members:
        deployment.disks[member].set_sync_ms(milliseconds)
    yield
    for member in members:
        deployment.disks[member].set_sync_ms(0)


@fault((3, 10), imports=False)
def slow_disks(scene):
    milliseconds = scene.rng.choice([100, 400, 2000, 3000])
    members = scene.rng.choice([MEMBERS, MEMBERS, [scene.any_member()]])
    slowness = delayed_syncs(scene.deployment, members, milliseconds)
    # A write can wait for two syncs. Where these exceed the request timeout, the cluster only has to recover afterwards.
    with making_progress(scene, slowness) if 2 * milliseconds < REQUEST_TIMEOUT_MS else slowness:
        yield f"syncs take {milliseconds} ms on {'all members' if members == MEMBERS else scene.role(members[0])}"


# Foreign clusters. The real one must lose nothing, and must keep serving beside them.


@contextlib.contextmanager
def foreign_folder(scene, host):
    """Yields a folder with a copy of the host's configuration and keys, and with data and a socket of its own."""
    deployment = scene.deployment
    folder = deployment.dir / "foreign"
    shutil.copytree(deployment.config(host).parent, folder / "etc")
    (folder / "etc/raft.conf").write_text(deployment.config(host).read_text().replace(str(deployment.folder(host)), str(folder)))
    (folder / "data").mkdir()
    yield folder
    shutil.rmtree(folder)


@contextlib.contextmanager
def beside_the_cluster(scene, processes):
    """Foreign programs may refuse to start or may exit, so they are neither awaited nor checked."""
    for process in processes:
        process.may_exit = True
        process.start(wait=False)
    yield
    scene.workload.check_service()
    for process in processes:
        process.process.kill()
        process.reap()


@contextlib.contextmanager
def restored_member(scene, host, member):
    """Restores a fresh backup as this member. Yields the process, which is not started."""
    deployment = scene.deployment
    with foreign_folder(scene, host) as folder:
        config, data = folder / "etc/raft.conf", folder / "data" / str(member)
        data.mkdir()
        deployment.must(1, "backup", folder / "backup")
        deployment.must(host, "--id", member, "restore", "--no-wait", "--force", "--data", data, folder / "backup", config=config)
        yield deployment.new_member("restored", host, config, member)


@fault((4, 15), short=True)
def restored_copy(scene):
    """A restore drill on a spare host, whose raft.conf has the cluster's name and members."""
    with restored_member(scene, SPARE_HOST, SPARE_MEMBER) as copy, beside_the_cluster(scene, [copy]):
        yield "on the spare host"


@fault((4, 15))
def restored_copy_as_member(scene):
    """A restore drill on the host of a member, which is stopped meanwhile. The copy has that member's address and keys."""
    member = scene.any_member()
    with restored_member(scene, member, member) as copy, stopped(scene.deployment.members[member]), beside_the_cluster(scene, [copy]):
        yield f"in place of {scene.role(member)}"


@fault((8, 15), imports=False)
def cloned_cluster(scene):
    """Copies of all disks and of a bridge's state run with new addresses. A client of the clone then deletes all keys."""
    deployment = scene.deployment
    with foreign_folder(scene, 1) as folder:
        config = folder / "etc/raft.conf"
        config.write_text(re.sub(r"tcp://10\.9\.0\.(\d):(7\d)01", rf"tcp://{address(SPARE_HOST)}:\g<2>0\1", config.read_text()))
        shutil.copytree(deployment.folder(1) / "bridge-state", folder / "bridge-state")
        for member in MEMBERS:
            shutil.copytree(deployment.config(member).parent / "private", folder / "etc/private", dirs_exist_ok=True)
            with stopped(deployment.members[member]):
                shutil.copytree(deployment.data(member), folder / "data" / str(member))
        clones = [deployment.new_member(f"clone-{member}", SPARE_HOST, config, member) for member in MEMBERS]
        with beside_the_cluster(scene, [*clones, deployment.new_bridge("clone-bridge", SPARE_HOST, folder)]):
            yield "on the spare host"
            with LineClient(str(folder / "kv.sock")) as client, contextlib.suppress(Failed):
                client.ask("delete", "-p", "--yes", b"")
