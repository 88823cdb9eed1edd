"""The section "Discovery during failures" of docs/guides/discovery.md: healthy services stay in DNS, and a host that leaves or dies goes."""

import concurrent.futures
import contextlib
import pathlib
import shutil
import signal
import socket
import threading
import time

import pytest
import scrape
from agent import CATALOG, Agent
from cluster import free_ports, wait_for, words_ok
from operating.full_store import use_up_reserve

# The agents meet the product's request timeout. FLUSHDB gets the same one, because a stall can outlast the default for Redis clients.
pytestmark = pytest.mark.cluster(n_members=1, bridge={"redis_flush": "yes", "redis_timeout_ms": 5000})
ONE, TWO = "127.0.0.1", "127.0.0.2"
LEASE_S, GRACE_S = 15, 5


def switch_to(hosts, primary):
    for host in hosts:
        host.define("pg", tags=["primary", "master"] if host.address == primary else ["replica"])
    for host in hosts:
        host.wait_resolves("primary.pg", [primary])


@pytest.fixture
def hosts(cluster, agent):
    """Two hosts, each with an instance of web and of pg. The first is the primary."""
    both = agent, Agent(cluster, "host2", TWO)
    for host in both:
        host.define("web")
    switch_to(both, ONE)
    for host in both:
        host.wait_resolves("web", [ONE, TWO])
        host.wait_resolves("pg", [ONE, TWO])
    return both


@contextlib.contextmanager
def always(hosts, name, addresses):
    """Checks every answer of these hosts while the block runs."""
    done = threading.Event()

    def poll():
        is_last = False
        while not is_last:
            is_last = done.wait(0.02)
            for host in hosts:
                assert host.resolve(name) == addresses, f"{host.node} has changed {name}"

    with concurrent.futures.ThreadPoolExecutor() as pool:
        polling = pool.submit(poll)
        try:
            yield
        finally:
            done.set()
        polling.result()


def stored(cluster):
    with cluster.connect() as client:
        return {line[2]: (line[1], line[3]) for line in client.ask_lines("scan", CATALOG)[:-1]}


def raftctl(cluster, *words):
    result = cluster.raftctl(*words)
    assert result.returncode == 0, result
    return result.stdout


def election(cluster, _hosts):
    cluster.members[cluster.wait_leader()].kill()


def long_outage(cluster, hosts):
    cluster.members[1].kill()
    time.sleep(LEASE_S + GRACE_S + 1)
    hosts[0].wait_log("copy of the catalog is at least")
    assert hosts[0].metric("published") == 0 and scrape.get(hosts[0].metrics_socket, "/readyz")[0] == 503
    cluster.members[1].start()


def bridge_restart(cluster, _hosts):
    cluster.restart_bridge()


def pause_of_all_bridges(cluster, _hosts):
    cluster.bridge.pause()
    wait_for(lambda: cluster.member_status()[1]["keys"] == 0, "the leases to expire", interval=1)
    time.sleep(GRACE_S + 1)
    cluster.bridge.resume()


def flushdb(cluster, _hosts):
    with scrape.dial(cluster.socket) as redis:
        redis.sendall(b"FLUSHDB\r\n")
        assert redis.recv(100) == b"+OK\r\n"


def deleted_records(cluster, _hosts):
    raftctl(cluster, "delete", "--prefix", CATALOG.decode() + "service/")


def import_of_old_keys(cluster, _hosts):
    with cluster.connect() as client:
        for key, (_, value) in reversed(stored(cluster).items()):
            words_ok(client.ask("txn", *(["alive", key] if b"/node/" in key else []), "put", key, value.replace(b"127.0.0.", b"127.0.9.")))


def import_that_deletes(cluster, _hosts):
    raftctl(cluster, "put", "plain", "value")
    exported = pathlib.Path(cluster.dir, "export.json")
    exported.write_bytes(raftctl(cluster, "export", ""))
    raftctl(cluster, "import", "--delete", "", "--force", "--yes", str(exported))


@pytest.mark.parametrize("trouble", [pytest.param(election, marks=[pytest.mark.elections, pytest.mark.cluster(n_members=3)]),
                                     pytest.param(long_outage, marks=pytest.mark.faults), bridge_restart,
                                     pause_of_all_bridges, flushdb, deleted_records, import_of_old_keys, import_that_deletes])
def test_trouble(cluster, hosts, trouble):
    """No answer lacks a healthy instance, a switchover right afterwards shows, and the store is repaired."""
    with always(hosts, "web", [ONE, TWO]):
        with always(hosts, "primary.pg", [ONE]):
            trouble(cluster, hosts)
        switch_to(hosts, TWO)
        wait_for(lambda: len(stored(cluster)) == 6 and not any(host.metric("unconfirmed_instances") for host in hosts), "the repair", interval=0.2)
        wait_for(lambda: all(scrape.get(host.metrics_socket, "/readyz")[0] == 200 for host in hosts), "the agents to be ready", interval=0.2)


def test_restore(cluster, hosts):
    """A restore brings no old primary back, and a host that reaches the restored store later than the others stays in DNS."""
    raftctl(cluster, "backup", f"{cluster.dir}/backup")
    switch_to(hosts, TWO)
    with always(hosts[1:], "primary.pg", [TWO]), always(hosts[1:], "replica.pg", [ONE]), always(hosts[1:], "web", [ONE, TWO]):
        hosts[0].process.pause()
        cluster.members[1].stop()
        cluster.wipe(1)
        raftctl(cluster, "restore", "--no-wait", "--data", cluster.data(1), f"{cluster.dir}/backup")
        cluster.members[1].start()
        cluster.restart_bridge()
        wait_for(lambda: hosts[1].metric("unconfirmed_instances") and len(stored(cluster)) == 3, "host2 to publish again", interval=0.1)
        time.sleep(GRACE_S + 3)
        hosts[0].process.resume()
    switch_to(hosts, ONE)


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_restart_of_the_agent(cluster, hosts, end):
    """A restart rewrites no record, but withdraws a service whose file has gone meanwhile, and a switchover then shows."""
    with socket.create_server((ONE, 0)) as server:
        hosts[0].define("checked", check={"tcp": f":{server.getsockname()[1]}", "interval": "1s"})
        hosts[1].wait_resolves("checked", [ONE])
        expected = stored(cluster)
        del expected[CATALOG + b"service/pg/host1/pg"]
        getattr(hosts[0].process, end)()
        hosts[0].write("pg", None)
        hosts[0].process.start()
        assert hosts[0].resolve("checked") == [ONE]
        hosts[1].wait_resolves("primary.pg", [])
        wait_for(lambda: stored(cluster) == expected, "the other records to be as before")
    switch_to(hosts, TWO)


@pytest.mark.faults
def test_boot_without_a_quorum(cluster, hosts):
    """A host answers from its saved copy, and without an intact one denies no service. Its switchover does not wait for its old lease."""
    token = stored(cluster)[CATALOG + b"node/host1"][1]
    saved = hosts[0].dir / "state/catalog"
    wait_for(lambda: saved.exists() and saved.read_text().count("host2") == 2, "the copy to be saved", interval=0.1)
    cluster.members[1].kill()
    hosts[0].process.kill()
    hosts[0].boot()
    assert hosts[0].resolve("web") == [ONE, TWO] and hosts[0].query("none.service.consul").code == "NXDOMAIN"
    hosts[0].process.kill()
    saved.write_bytes(saved.read_bytes()[:50])
    hosts[0].boot()
    assert hosts[0].resolve("primary.pg") == [ONE] and hosts[0].query("replica.pg.service.consul").code == "SERVFAIL"
    cluster.members[1].start()
    with always(hosts[1:], "web", [ONE, TWO]):
        hosts[0].wait_resolves("web", [ONE, TWO])
        switch_to(hosts, TWO)
    assert stored(cluster)[CATALOG + b"node/host1"][1] == token


def test_boot_after_withdrawals(cluster, hosts):
    """A host that was off drops a dead host's replaced instance when it reads the store, and a live host's removed one soon afterwards."""
    live, dead = hosts
    live.define("reports")
    away = Agent(cluster, "host3", "127.0.0.3")
    away.wait_resolves("reports", [ONE])
    away.process.stop()
    dead.process.signal(signal.SIGUSR1)
    dead.process.wait_exit(0)
    live.write("reports", None)
    wait_for(lambda: len(stored(cluster)) == 3, "the withdrawals", interval=0.1)
    away.boot()
    for marker in "first", "second":  # The listing may contain the first marker, but it has ended when the second one arrives.
        live.define(marker)
        away.wait_resolves(marker, [ONE])
    assert away.resolve("web") == [ONE]
    away.wait_resolves("reports", [])
    assert away.resolve("replica.pg") == [TWO], "the last instance of a host without a lease stays for ten minutes"


def test_flush_with_a_slow_host(cluster, hosts):
    """After FLUSHDB, a host has as much time to publish again as after a restore."""
    with always(hosts[1:], "web", [ONE, TWO]):
        hosts[0].process.pause()
        flushdb(cluster, hosts)
        time.sleep(GRACE_S + 3)
        hosts[0].process.resume()
        wait_for(lambda: len(stored(cluster)) == 6, "the repair", interval=0.1)


def fill_store(client):
    """Uses up the reserve too, because the agents would otherwise publish from it."""
    size = 0
    for bit in reversed(range(20)):
        if client.ask("put", b"filler", b"x" * (size + 2**bit))[0] == b"OK":
            size += 2**bit
    use_up_reserve(client)


@pytest.mark.cluster(n_members=1, raft={"store_max": "1MiB"})
def test_full_store(cluster, client, hosts):
    """In a full store a failure, a drain and a switchover still show, and a new service is reported until it fits."""
    port = free_ports(1)[0]
    with socket.create_server((ONE, port)):
        hosts[0].define("checked", check={"tcp": f":{port}", "interval": "1s"})
        hosts[1].wait_resolves("checked", [ONE])
        fill_store(client)
        hosts[0].define("new")
        hosts[0].wait_log("services are not published")
    with always(hosts, "web", [ONE, TWO]):
        hosts[1].wait_resolves("checked", [])
        hosts[1].define("pg", tags=["a-longer-list-of-tags" * 4, "grown"])
        hosts[0].wait_resolves("grown.pg", [TWO])
        switch_to(hosts, TWO)
        assert hosts[0].resolve("new") == [ONE] and hosts[1].resolve("new") == []
        assert hosts[0].request("PUT", "/v1/agent/service/maintenance/pg?enable=true&reason=" + "x" * 200).status == 200
        hosts[1].wait_resolves("pg", [TWO])
        hosts[0].write("new", None)
        wait_for(lambda: hosts[0].metric("published"), "the agent to give up the removed service", interval=0.1)
        hosts[0].define("new")
        wait_for(lambda: not hosts[0].metric("published"), "the store to reject it again", interval=0.1)
        words_ok(client.ask("delete", b"filler"))
        hosts[1].wait_resolves("new", [ONE])


@pytest.mark.cluster(n_members=1, raft={"store_max": "1MiB"})
def test_host_that_returns_to_a_full_store(cluster, client, hosts):
    """A host whose lease has expired stays out of DNS and says so, until the store has space again."""
    hosts[0].process.pause()
    wait_for(lambda: len(stored(cluster)) == 3, "the lease to expire", interval=0.5)
    fill_store(client)
    hosts[0].process.resume()
    hosts[0].wait_log("services are not published")
    hosts[1].wait_resolves("web", [TWO])
    assert b"[-]not published" in cluster.raftctl("health").stdout
    words_ok(client.ask("delete", b"filler"))
    hosts[1].wait_resolves("web", [ONE, TWO])


@pytest.mark.cluster(n_members=1, raft={"store_max": "1MiB"})
def test_outgrown_record(cluster, client, hosts):
    """A definition that has outgrown its record in a full store still shows its role and health, and the rest when there is room."""
    fill_store(client)
    tags = [f"{k:060}" for k in range(20)] + ["a=b", "demoted"]
    with always(hosts, "pg", [ONE, TWO]):
        hosts[0].define("pg", tags=tags, meta={"a": "x" * 500}, check={"ttl": "1h", "status": "passing", "notes": "x" * 500})
        hosts[1].wait_resolves("primary.pg", [])
    assert hosts[1].request("GET", "/v1/catalog/service/pg").json()[0]["ServiceTags"] == ["demoted"]
    for path, addresses in (("check/fail/service:pg", []), ("check/pass/service:pg", [ONE]),
                            ("maintenance?enable=true", []), ("maintenance?enable=false", [ONE])):
        assert hosts[0].request("PUT", f"/v1/agent/{path}").status == 200
        hosts[1].wait_resolves("demoted.pg", addresses)
    before = stored(cluster)[CATALOG + b"service/pg/host1/pg"]
    hosts[0].define("web", address=".".join(["x" * 60] * 4))  # Not even the address fits, and the old one is wrong.
    hosts[1].wait_resolves("web", [TWO])
    assert not hosts[0].metric("published") and stored(cluster)[CATALOG + b"service/pg/host1/pg"] == before
    words_ok(client.ask("delete", b"filler"))
    hosts[1].wait_resolves(f"{tags[0]}.pg", [ONE])
    wait_for(lambda: len(hosts[1].resolve("web", "SRV")) == 2, "the new address")


def test_leaving(env, cluster, hosts):
    """A host that leaves withdraws even a last instance, and an agent without services keeps no key."""
    began = time.monotonic()
    hosts[0].process.signal(signal.SIGUSR1)
    hosts[1].wait_resolves("primary.pg", [])
    env.note(f"gone after {time.monotonic() - began:.3f} s")
    hosts[0].process.wait_exit(0)
    assert not any(b"host1" in key for key in stored(cluster))
    hosts[1].write("web", None)
    hosts[1].write("pg", None)
    wait_for(lambda: not stored(cluster), "the catalog to be empty")


def test_silent_host(env, hosts):
    """A silent host leaves each name that another instance can answer, and returns when it wakes."""
    began = time.monotonic()
    hosts[0].process.pause()
    with always(hosts[1:], "primary.pg", [ONE]):
        hosts[1].wait_resolves("web", [TWO])
        env.note(f"gone after {time.monotonic() - began:.1f} s")
        hosts[1].wait_resolves("pg", [TWO])
    switch_to(hosts[1:], TWO)
    hosts[0].process.resume()
    hosts[1].wait_resolves("web", [ONE, TWO])


@pytest.mark.parametrize("path, read, before, after", [
    ("health/service/pg?passing", len, 2, 1),
    ("catalog/service/pg?stale", len, 2, 1),
    ("raft/services?stale", lambda rows: rows[0]["confirmed"], True, False),
], ids=["health", "catalog", "summary"])
def test_silent_host_over_http(cluster, hosts, path, read, before, after):
    """Blocking queries follow DNS when an instance is kept only for the sake of its tag, and when it returns."""
    def changed(reply):
        return hosts[1].request("GET", f"/v1/{path}&index={reply.index}")

    hosts[0].write("web", None)
    hosts[1].wait_resolves("web", [TWO])
    first = hosts[1].request("GET", f"/v1/{path}")
    hosts[0].process.pause()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(changed, first)
        raftctl(cluster, "delete", "--prefix", CATALOG.decode() + "service/pg/host1/")
        second = waiting.result()
        waiting = pool.submit(changed, second)
        assert len(hosts[1].request("GET", "/v1/health/service/pg?passing&tag=primary").json()) == 1
        hosts[0].process.resume()
        assert [read(reply.json()) for reply in (first, second, waiting.result())] == [before, after, before]


def test_two_hosts_of_one_name(cluster, hosts):
    """The second host, a clone of the first one's disk, changes nothing and complains, until the first has left."""
    before = stored(cluster)
    twin = Agent(cluster, "HOST1", "127.0.0.3", start=False)
    shutil.copytree(hosts[0].dir / "state", twin.dir / "state", ignore=shutil.ignore_patterns("catalog*"))
    twin.start()
    twin.define("web")
    twin.wait_log("another host has the name")
    assert stored(cluster) == before
    hosts[0].process.signal(signal.SIGUSR1)
    hosts[0].process.wait_exit(0)
    hosts[1].wait_resolves("web", [TWO, "127.0.0.3"])


def test_clone_with_the_same_token(cluster, hosts):
    """Two hosts with one name and token overwrite each other only with their renewals, and both name the other one."""
    def revision():
        return stored(cluster)[CATALOG + b"service/web/host1/web"][0]

    clone = Agent(cluster, "host1", "127.0.0.3", name="clone", start=False)
    for folder in "run", "services":
        shutil.copytree(hosts[0].dir / folder, clone.dir / folder, dirs_exist_ok=True)
    clone.start()
    hosts[0].wait_log("the host at 127.0.0.3 also publishes as 'host1'")
    clone.wait_log("the host at 127.0.0.1 also publishes as 'host1'")
    assert b"the host at 127.0.0.3" in cluster.raftctl("health").stdout
    began, before = time.monotonic(), revision()
    wait_for(lambda: revision() != before, "the next repair", interval=0.1)
    assert int(revision()) - int(before) < 20 + 10 * (time.monotonic() - began)
    clone.process.kill()
    wait_for(lambda: hosts[0].metric("published"), "the complaint to end", interval=0.5)
    hosts[1].wait_resolves("web", [ONE, TWO])


def test_no_clutter(cluster, hosts, gateway):
    """Instances appear neither among the locks, nor in an export, nor among the gateway's keys."""
    assert gateway.put("plain", b"value")
    assert gateway.read("?keys").json() == ["plain"]
    assert b"host1" not in raftctl(cluster, "export", "") + raftctl(cluster, "locks")
