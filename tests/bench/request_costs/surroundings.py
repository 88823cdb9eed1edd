"""Context managers that add leases, sessions, clients, applications or services to a site, and remove them afterwards."""
import contextlib

import resp
from agent import Agent
from kvclient import join
from operating.applications import app
from request_costs.case import APPLICATIONS, CLIENTS, INSTANCES, LEASES, LOCAL, REPLICAS, SESSIONS

N_DATABASES = 3  # The service db has this many instances at both sites.
N_BUSY_HOSTS = 3  # A host can have at most 1,024 instances.


@contextlib.contextmanager
def backup(site):
    site.raftctl("backup", "--force", "site.backup")
    site.memo["backup keys"] = site.count("")
    yield


@contextlib.contextmanager
def leases(site):
    """Each lease has one lock."""
    names = [f"leases/{k}" for k in range(site.n(LEASES))]
    site.pipeline([("lease", "grant", name, "1h") for name in names])
    site.pipeline([("lease", "lock", name, f"locks/{k}", "holder") for k, name in enumerate(names)])
    yield
    site.pipeline([("lease", "revoke", name) for name in names])


@contextlib.contextmanager
def sessions(site):
    """Each session has one lock. Only the first session is on the node `rare`."""
    ids = [site.gateway.session(Node="common" if k else "rare", TTL="1h", LockDelay="0s", Behavior="delete") for k in range(site.n(SESSIONS))]
    for k, session in enumerate(ids):
        site.gateway.put(f"session-locks/{k}?acquire={session}", b"holder")
    site.memo["session"] = ids[0]
    yield
    for session in ids:
        site.gateway.destroy(session)


@contextlib.contextmanager
def clients(site):
    """Each of the CLIENTS has a watch, a lock, and subscriptions to a channel and a pattern of its own and to the channel `news`."""
    with contextlib.ExitStack() as stack:
        site.memo["subscribers"] = subscribers = [resp.Connection(site.cluster.socket) for _ in range(site.n(CLIENTS))]
        watchers = [stack.enter_context(site.cluster.connect()) for _ in subscribers]
        for k, (subscriber, watcher) in enumerate(zip(subscribers, watchers)):
            stack.callback(subscriber.hang_up)
            for words in ("SUBSCRIBE", f"room:{k}"), ("SUBSCRIBE", "news"), ("PSUBSCRIBE", f"user:{k}:*"):
                subscriber.ask(*words)
            watcher.send(join("hold", f"held/{k}", k) + join("watch", f"watched/{k}/"))
        for watcher in watchers:
            assert [watcher.receive()[0] for _ in range(2)] == [b"OK", b"AT"]
        yield
    site.launcher.wait("the release of the locks", lambda: site.count("held/") == 0)


@contextlib.contextmanager
def blocking_queries(site, paths):
    """Keeps a blocking query waiting for each path, which must end with ? or &."""
    with contextlib.ExitStack() as stack:
        for path in paths:
            pending = site.gateway.send("GET", f"{path}index={site.gateway.request('GET', path).index}&wait=10m")
            stack.callback(pending.connection.close)
        yield


def key_queries(site):
    return blocking_queries(site, [f"/v1/kv/watched/{k}{'/?recurse&' if k % 2 else '?'}" for k in range(site.n(CLIENTS))])


@contextlib.contextmanager
def applications(site):
    """The application shop exists already, and counts as one of the APPLICATIONS."""
    names = [f"app{k}" for k in range(1, site.n(APPLICATIONS))]
    for name in names:
        app(site.cluster, "add", name)
    yield
    for name in names:
        app(site.cluster, "remove", name)


def instances(name, count, network):
    return [{"ID": f"{name}-{k}", "Name": name, "Address": f"10.{network}.{k >> 8}.{k & 255}", "Port": 80, "Tags": ["v1"],
             "Check": {"TTL": "1h", "Status": "passing"}} for k in range(count)]


def n_instances(site):
    return site.n(INSTANCES) + site.n(REPLICAS) + site.n(LOCAL) + N_DATABASES


@contextlib.contextmanager
def services(site):
    """The measured agent, host1, has the LOCAL instances. host2 has web, host3 has db, and further hosts have many services of one instance.

    Each of the CLIENTS waits for a change of one of those services."""
    singles = [instance for k in range(site.n(INSTANCES)) for instance in instances(f"single{k}", 1, 1)]
    hosts = [instances("web", site.n(REPLICAS), 2), instances("db", N_DATABASES, 3), *(singles[k::N_BUSY_HOSTS] for k in range(N_BUSY_HOSTS))]
    others = [Agent(site.launcher, f"host{k}", socket=site.cluster.socket) for k in range(2, 2 + len(hosts))]
    for agent, definitions in zip(others, hosts):
        agent.write("all", {"services": definitions})
    for instance in instances("local", site.n(LOCAL), 4):
        assert site.agent.request("PUT", "/v1/agent/service/register", instance).status == 200
    site.launcher.wait("all instances to arrive", lambda: site.agent.metric("instances") == n_instances(site))
    with blocking_queries(site, [f"/v1/health/service/single{k}?" for k in range(site.n(CLIENTS))]):
        yield
    for agent in others:
        agent.process.stop()
    for instance in site.agent.request("GET", "/v1/agent/services").json():
        site.agent.request("PUT", f"/v1/agent/service/deregister/{instance}")


# The cases run in this order. The backup is small because no case has written yet, and the services come last because stopped agents leave their keys.
ORDER = [backup, None, leases, sessions, clients, key_queries, applications, services]
