"""The gateway serves Consul's requests for services, checks, health and the catalog through raft-agent."""

import contextlib
import os
import pathlib
import re
import select
import shutil
import signal
import socket

import pytest
from agent import Agent
from cluster import wait_for
from deadline import DEADLINE_S
from gateway import Gateway, Pending, connect_unix
from injection.held_socket import pass_socket
from operating.applications import UID, AppCluster, app

pytestmark = pytest.mark.cluster(n_members=1)
PASSING = {"TTL": "10m", "Status": "passing"}


def get(server, path):
    return server.request("GET", f"/v1/{path}")


def put(server, path, body=None, status=200):
    reply = server.request("PUT", f"/v1/agent/{path}", body)
    assert reply.status == status, (path, reply)
    return reply.body.decode()


def register(server, name, status=200, **fields):
    return put(server, "service/register", {"Name": name, **fields}, status)


def ids(reply):
    return [entry["Service"]["ID"] for entry in reply.json()]


def park(gateway, path):
    """Begins a blocking query. The read after it takes the same way, so the query has then arrived."""
    pending = gateway.send("GET", f"/v1/{path}&index={get(gateway, path).index}")
    get(gateway, "catalog/datacenters")
    return pending


def is_waiting(pending):
    return not select.select([pending], [], [], 0)[0]


@pytest.fixture
def gateway(cluster, agent):
    return Gateway(cluster, agent=agent)


@pytest.mark.quick
def test_reads(cluster, agent, gateway):
    """Reads show the instances of all hosts, select them by tags and health, and agree with DNS."""
    other = Agent(cluster, "host2", "127.0.0.2")
    rule = 'rule=Host(`é`) && "<b>"'
    register(gateway, "web", ID="web/1", Port=80, Tags=["a", rule], Meta={"zone": "x"}, Check=PASSING)
    register(other, "web", ID="web/2", Port=81, Tags=["a", "b"], Check=PASSING)
    register(other, "web", ID="web/3", Port=82, Address="127.0.0.3", Check=PASSING)
    put(other, "check/warn/service:web/2?note=very+slow")
    put(other, "check/update/service:web%2F3", {"Status": "critical", "Output": "no disk"})

    def summary():
        return [(row["address"], row["status"], row["drained"], row["reason"]) for row in get(gateway, "raft/services").json()]

    rows = [("127.0.0.1", "passing", False, ""), ("127.0.0.2", "warning", False, "very slow"), ("127.0.0.3", "critical", False, "no disk")]
    wait_for(lambda: summary() == rows, "the other host's instances")
    assert agent.resolve("web") == ["127.0.0.1", "127.0.0.2"]
    selections = {"web": "123", "WEB?tag=A&stale&dc=dc1": "12", "web?tag=a&tag=b": "2", "web?passing": "1", "web?passing=True": "1",
                  "web?passing=false&tag=&filter=": "123", "we": ""}
    assert {query: "".join(id[-1] for id in ids(get(gateway, f"health/service/{query}"))) for query in selections} == selections
    assert get(gateway, "catalog/services").json() == {"web": ["a", rule, "b"]}
    assert [(node["Node"], node["Address"]) for node in get(gateway, "catalog/nodes").json()] == [("host1", "127.0.0.1"), ("host2", "127.0.0.2")]
    assert len({entry["Node"]["ID"] for entry in get(gateway, "health/service/web").json()}) == 2
    assert list(get(gateway, "catalog/node/host2").json()["Services"]) == ["web/2", "web/3"] and get(gateway, "catalog/node/none").json() is None
    one = get(gateway, "agent/service/web/1")
    assert get(gateway, "agent/services").json()["web/1"] | {"ContentHash": one.headers["X-Consul-ContentHash"]} == one.json()
    assert {id: service["Datacenter"] for id, service in get(gateway, "agent/services").json().items()} == {"web/1": "dc1"}
    assert get(gateway, "agent/self").json()["Config"] == {"NodeName": "host1", "Datacenter": "dc1", "Version": "1.8.0"}

    put(other, "maintenance?enable=true&reason=new+kernel")
    wait_for(lambda: [row[1:] for row in summary()[1:]] == [("critical", True, "new kernel")] * 2, "the maintenance")
    assert [check["CheckID"] for check in get(gateway, "health/state/critical").json()] == ["_node_maintenance", "service:web/3"]


def test_tagged_addresses(cluster, gateway):
    """An instance's tagged addresses reach the other hosts, and survive a restart of its agent."""
    other = Agent(cluster, "host2", "127.0.0.2")
    register(other, "web", tagged_addresses={"lan": {"address": "127.0.0.3", "port": 80}, "wan": {"Address": "shop.example"}})
    tagged = {"lan": {"Address": "127.0.0.3", "Port": 80}, "wan": {"Address": "shop.example", "Port": 0}}
    entry, = wait_for(lambda: get(gateway, "health/service/web").json(), "the other host's instance")
    assert entry["Service"]["TaggedAddresses"] == get(gateway, "catalog/service/web").json()[0]["ServiceTaggedAddresses"] == tagged
    other.process.kill()
    other.start()
    assert get(other, "agent/service/web").json()["TaggedAddresses"] == tagged


def test_blocking_queries(cluster, agent, gateway):
    """A query wakes when its result changes, and not for heartbeats, keys, other services or instances that it does not select."""
    other = Agent(cluster, "host2", "127.0.0.2")
    register(other, "web", Tags=["a"], Check=PASSING)
    register(other, "db", Check=PASSING)
    for name in ("web", "db"):
        agent.wait_resolves(name, ["127.0.0.2"])
    path = "health/service/Web?tag=a&passing"
    index = get(gateway, path).index
    queries, names = [park(gateway, path) for _ in range(3)], park(gateway, "catalog/services?stale")
    put(other, "check/pass/service:web?note=again")
    gateway.put("web", b"1")
    register(gateway, "web", ID="untagged")
    names.reply()
    names = park(gateway, "catalog/services?stale")
    put(other, "check/fail/service:db")
    agent.wait_resolves("db", [])
    assert get(gateway, f"{path}&index={index}&wait=300ms").index == index
    assert get(gateway, f"{path}&index={index + 10**12}").index == index, "an index from the future must not wait"
    assert all(map(is_waiting, [*queries, names]))

    put(other, "check/fail/service:web")
    replies = [query.reply() for query in queries]
    assert all(reply.json() == [] and reply.index > index for reply in replies)
    put(other, "check/pass/service:web")
    agent.wait_resolves("a.web", ["127.0.0.2"])
    assert ids(get(gateway, f"{path}&index={replies[0].index}")) == ["web"], "a change between two queries must not be missed"
    assert get(other, "agent/service/deregister/db").status == 200
    assert names.reply().json() == {"web": ["a"]}


def test_watch_of_one_instance(gateway):
    """With the hash of its last reply, a read of one of this host's instances waits until that instance changes or is removed."""
    def wait_with(reply):
        pending = gateway.send("GET", f"/v1/agent/service/web?hash={reply.headers['X-Consul-ContentHash']}")
        get(gateway, "agent/services")
        return pending

    register(gateway, "web", Port=1, Check=PASSING)
    first = get(gateway, "agent/service/web")
    query = wait_with(first)
    register(gateway, "db")
    put(gateway, "check/fail/service:web")
    assert get(gateway, f"agent/service/web?wait=300ms&hash={first.headers['X-Consul-ContentHash']}").body == first.body and is_waiting(query)
    register(gateway, "web", Port=2)
    second = query.reply()
    assert second.json()["Port"] == wait_with(first).reply().json()["Port"] == 2
    query = wait_with(second)
    put(gateway, "service/deregister/web")
    assert query.reply().status == 404


@pytest.mark.parametrize("limited", ["agent", "gateway"])
def test_hangups_and_limits(cluster, limited):
    """Queries past the limit get 429 while heartbeats work, a client that leaves frees its place, and a stopping gateway answers the rest."""
    wrappers = {"agent": [], "gateway": [], limited: ["prlimit", "--nofile=128"]}
    agent = Agent(cluster, wrapper=wrappers["agent"])
    gateway = Gateway(cluster, agent=agent, wrapper=wrappers["gateway"])
    register(gateway, "web", Check=PASSING)
    path = "health/service/web?stale"
    blocking = f"{path}&index={get(gateway, path).index}"
    brief = f"{blocking}&wait=1ms"
    queries = [park(gateway, path) for _ in range(24)]

    def is_full():
        # The agent also counts the connection of park's second read, so it may have rejected each query for the last place.
        queries.append(gateway.send("GET", f"/v1/{blocking}"))
        return get(gateway, brief).status == 429

    wait_for(is_full, "the limit")
    put(gateway, "check/pass/service:web")
    for query in queries[2:]:
        query.connection.close()
    wait_for(lambda: get(gateway, brief).status == 200, "the agent to notice the hang-ups")
    queries[0].connection.sock.shutdown(socket.SHUT_WR)
    assert ids(queries[0].reply()) == ["web"]
    gateway.process.stop()
    assert ids(queries[1].reply()) == ["web"]


def test_restarts(cluster):
    """Registrations, heartbeats and maintenance survive the death of gateway and agent, and a waiting client sees no error."""
    agent = Agent(cluster, start=False)
    pass_socket(agent.process, socket.create_server(agent.socket, family=socket.AF_UNIX))
    agent.process.start()
    gateway = Gateway(cluster, agent=agent)
    for name in ("up", "drained"):
        register(gateway, "web", ID=name, Check={"TTL": "10m"})
        put(gateway, f"check/pass/service:{name}?note=ready")
    put(gateway, "service/maintenance/drained?enable=true&reason=repair")
    path = "health/service/web?passing"
    wait_for(lambda: get(gateway, path).status == 200, "the copy")
    before, checks = get(gateway, path), get(gateway, "agent/checks").json()
    assert sorted(check["Output"] for check in checks.values()) == ["ready", "ready", "repair"]
    query = park(gateway, path)
    agent.process.stop()
    agent.process.start()
    after = query.reply()
    assert ids(before) == ids(after) == ["up"] and after.index > before.index
    for process in (agent.process, gateway.process):
        process.kill()
        process.start()
    assert ids(get(gateway, path)) == ["up"] and get(gateway, "agent/checks").json() == checks


@pytest.mark.faults
@pytest.mark.cluster(n_members=1, patient=False)
def test_outages(cluster, agent, gateway):
    """Without a quorum, registrations go on, but only reads that allow stale data do. Without a copy or an agent, the reply is an error, and
    never an empty list."""
    path = "health/service/web"
    strict, limited, lenient = (park(gateway, f"health/service/db?{option}") for option in ("passing", "max_stale=1s", "stale"))
    cluster.members[1].kill()
    register(gateway, "web")
    assert strict.reply().status == limited.reply().status == 500
    for read in (*(f"{path}?{options}" for options in ("", "leader", "consistent&stale", "stale&max_stale=11s")), "catalog/services", "catalog/nodes",
                 "catalog/node/host1", "catalog/service/web", "health/checks/web", "health/node/host1", "health/state/any", "raft/services"):
        reply = get(gateway, read)
        assert reply.status == 500 and b"stale data" in reply.body, (read, reply)
    for option in ("stale", "cached", "max_stale=1h"):
        reply = get(gateway, f"{path}?{option}")
        assert ids(reply) == ["web"] and reply.headers["X-Consul-KnownLeader"] == "false" and int(reply.headers["X-Consul-LastContact"]) > 0
    assert {get(gateway, read).status for read in ("catalog/datacenters", "agent/services", "agent/service/web", "agent/checks")} == {200}
    register(gateway, "db")
    assert ids(lenient.reply()) == ["db"]

    # A saved copy can be of any age. The gateway may give up first on a slow machine, so the test asks the agent.
    agent.process.stop()
    agent.process.start()
    assert get(agent, f"{path}?stale").headers["X-Consul-KnownLeader"] == "false"
    assert get(agent, f"{path}?max_stale=1h").status == get(agent, path).status == 500

    new = Agent(cluster, "host2", start=False)
    new_gateway = Gateway(cluster, "new", agent=new)
    assert "install the package raft-kv-agent" in register(new_gateway, "web", 501)
    new.process.start()
    assert get(new_gateway, path).status == 503
    new.process.kill()
    assert "systemctl status raft-agent" in register(new_gateway, "web", 503)


def test_a_query_waits_for_a_current_copy(cluster, agent):
    """A query that arrives before a restarted agent has read the store gets neither an error nor the saved copy."""
    other = Agent(cluster, "host2")
    register(other, "web", ID="old")
    agent.wait_resolves("web", ["127.0.0.1"])
    agent.process.stop()
    register(other, "web", ID="new")
    wait_for(lambda: not get(other, "raft/agent").json()["publishing"], "the new instance to be in the store")
    cluster.bridge.pause()
    agent.process.start()
    connection = connect_unix(agent.socket, DEADLINE_S)
    connection.request("GET", "/v1/health/service/web")
    assert ids(get(agent, "health/service/web?stale")) == ["old"]
    cluster.bridge.resume()
    assert ids(Pending(connection).reply()) == ["new", "old"]


def test_truncated_reply(cluster):
    """If the agent dies in the middle of a reply, the client gets an error, and the outcome of its write is unknown."""
    agent = Agent(cluster, start=False)
    with socket.create_server(agent.socket, family=socket.AF_UNIX) as listener:
        pending = Gateway(cluster, agent=agent).send("PUT", "/v1/agent/reload")
        for part in (b"HTTP/1.0 200 OK\r\nContent-Length: 9\r\n\r\n[]", b"HTTP/1.0 200 OK\r\n"):
            with listener.accept()[0] as connection:
                connection.recv(1000)
                connection.sendall(part)
        reply = pending.reply()
    assert (reply.status, reply.headers["X-Raft-Outcome"]) == (503, "unknown")


def test_rejections(gateway):
    """What is wrong or not supported is rejected by its name, and changes nothing."""
    cases = [
        *(("GET", f"health/service/web?{option}=x", None, 400, option) for option in "filter node-meta ns peer passing index wait max_stale pasing".split()),
        ("GET", "catalog/services?tag=a", None, 400, "tag"),
        ("GET", "agent/services?filter=x", None, 400, "filter"),
        ("GET", "catalog/nodes?dc=other", None, 500, "dc=dc1"),
        ("GET", "health/service/", None, 400, "name"),
        ("GET", "health/service/web%00x", None, 400, "zero byte"),
        ("GET", "health/connect/web", None, 501, "health/connect"),
        ("GET", "agent/health/service/name/web", None, 501, "agent/health/service"),
        ("GET", "agent/service/none", None, 404, "no service"),
        ("GET", "agent/maintenance?enable=true", None, 405, "PUT"),
        ("POST", "agent/service/register", {"Name": "web"}, 405, "PUT"),
        ("PUT", "catalog/register", {}, 501, "catalog/register"),
        ("PUT", "agent/maintenance", None, 400, "enable"),
        ("PUT", "agent/service/maintenance/?enable=true", None, 400, "ID"),
        ("PUT", "agent/service/maintenance/none?enable=true", None, 404, "none"),
        ("PUT", "agent/check/pass/none", None, 500, "none"),
        ("PUT", "agent/check/deregister/_node_maintenance", None, 400, "Register services"),
        ("PUT", "agent/check/update/none", {"Status": "fine"}, 400, "status"),
        ("PUT", "agent/check/register", {"Name": "c", "Args": ["true"], "Interval": "1s"}, 400, "Args"),
        ("PUT", "agent/service/register", {"Name": "web", "Connect": {"Native": True}}, 400, "connect"),
        ("PUT", "agent/service/register", {"Name": "web", "Connect": {"SidecarService": {}}}, 400, "connect"),
        ("PUT", "agent/service/register", None, 400, "empty"),
        ("PUT", "agent/service/register", "[" * 60000, 400, "JSON"),
        ("PUT", "agent/service/register", " " * 70000, 413, "too large"),
    ]
    for method, path, body, status, word in cases:
        reply = gateway.request(method, f"/v1/{path}", body)
        assert reply.status == status and word in reply.body.decode() and reply.headers["X-Raft-Outcome"] == "not-executed", (path, reply)
    assert get(gateway, "agent/services").json() == get(gateway, "agent/checks").json() == {}


def test_journal_names_rejections(agent, gateway):
    """Each cause has one line, and many unknown IDs or paths do not use up the limit of lines."""
    for k in range(40):
        put(gateway, f"check/pass/unknown-{k}", status=500)
        assert get(gateway, f"health/connect/service-{k}").status == 501
    for _ in range(2):
        for option in ("filter", "peer"):
            get(gateway, f"health/service/web?{option}=x")
        for name, field in (("orders", "GRPC"), ("orders", "Args"), ("billing", "GRPC")):
            register(gateway, name, 400, Check={field: "x"})
    put(gateway, "check/register", {"Name": "last"}, 400)
    wait_for(lambda: "the check 'last'" in agent.process.log_since_start() and "exactly one" in gateway.process.log_since_start(), "the last lines")
    lines = re.findall(r"rejected the registration of the service '(\w+)': the field '(\w+)'", agent.process.log_since_start())
    assert lines == [("orders", "GRPC"), ("orders", "Args"), ("billing", "GRPC")]
    assert [gateway.process.log_since_start().count(text) for text in ("unknown-", "option filter", "option peer")] == [1, 1, 1]


def test_reads_without_a_token(gateway):
    """Three reads succeed without any token and show no service. A wrong token, a watch, a write, a web page and the list of a proxy get 403."""
    register(gateway, "web")
    assert gateway.request("GET", "/v1/status/leader", headers={}).json() == f"127.0.0.1:{gateway.port}"
    for path in ("catalog/services", "agent/services"):
        for headers in ({}, {"X-Consul-Token": ""}):
            assert gateway.request("GET", f"/v1/{path}", headers=headers).json() == {}
        assert list(get(gateway, path).json()) == ["web"]
        wait_for(lambda: f"a client without a token has read /v1/{path}" in gateway.process.log_since_start(), "the line in the journal")
    denied = [("GET", "", {"X-Consul-Token": "wrong"}), ("GET", "?token=wrong", {"X-Consul-Token": ""}), ("GET", "?index=1", {}), ("PUT", "", {}), ("GET", "/", {}),
              ("GET", "", {"Host": "shop.example"}), ("GET", "", {"Origin": "http://shop.example"}), ("GET", "", {"Sec-Fetch-Site": "same-origin"})]
    for path in ("status/leader", "catalog/services", "agent/services"):
        assert [gateway.request(method, f"/v1/{path}{rest}", headers=headers).status for method, rest, headers in denied] == [403] * len(denied)
    go = {"User-Agent": "Go-http-client/1.1"}
    for path in ("catalog/services", "agent/services"):
        assert [gateway.request("GET", f"/v1/{path}{query}", headers=headers).status for query, headers in (("?stale", {}), ("", go))] == [403, 403]
    assert gateway.request("GET", "/v1/status/leader?dc=dc1", headers=go).status == 200
    for path in ("catalog/service/web", "health/service/web", "agent/checks", "agent/service/web", "raft/services", "agent/self"):
        assert gateway.request("GET", f"/v1/{path}", headers={}).status == 403


def gateway_in_groups(cluster, agent, name, *gids):
    """Starts a gateway as an ordinary user, who may be unable to reach the folder of the build."""
    program = shutil.copy(cluster.program("raft-http"), f"{cluster.dir}/raft-http-{name}")
    groups = f"--groups={','.join(map(str, gids))}" if gids else "--clear-groups"
    return Gateway(cluster, name, cluster.app_socket, agent=agent, program=program, wrapper=["setpriv", f"--reuid={UID}", f"--regid={UID}", groups])


def agent_for_applications(cluster, *names):
    """Adds the applications, and starts an agent that shares the bridge's groups."""
    for name in names:
        app(cluster, "add", name)
    pathlib.Path(cluster.dir, "group").write_text("raft-client:x:49999:\n", encoding="ascii")
    agent = Agent(cluster, wrapper=["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/group && exec "$@"', f"{cluster.dir}/group"])
    pathlib.Path(cluster.dir, "services").symlink_to(agent.services)
    return agent


def test_a_removed_application_loses_its_names(env):
    """Its instances leave and its requests fail, also if the agent was down. A new application need not wait, and an outage removes nothing."""
    with AppCluster(env, n_members=1, patient=False) as cluster:
        agent = agent_for_applications(cluster, "shop", "blog")
        shop, blog = (gateway_in_groups(cluster, agent, name, cluster.gid(name)) for name in ("shop", "blog"))
        for name, gateway in (("shop", shop), ("blog", blog)):
            assert cluster.raftctl("service", "allow", name, name).returncode == 0
            register(gateway, name)

        def is_accepted_at_once():
            """The agent waits only a second for the new list, which a stall can outlast. Its last poll is always too recent to help."""
            app(cluster, "remove", "shop")
            agent.wait_resolves("shop", [])
            assert "no application 'shop'" in register(shop, "shop", 403) and get(shop, "catalog/services").status == 403
            app(cluster, "add", "shop", "--prefix", "shop/")
            is_accepted = shop.request("PUT", "/v1/agent/service/register", {"Name": "shop"}).status == 200
            wait_for(lambda: shop.request("PUT", "/v1/agent/service/register", {"Name": "shop"}).status == 200, "the new list", interval=0.1)
            return is_accepted

        wait_for(is_accepted_at_once, "a new application's first request to succeed")

        agent.process.stop()
        app(cluster, "remove", "shop")
        agent.start()
        agent.wait_resolves("shop", [])
        cluster.members[1].stop()
        register(shop, "shop", 403)
        register(blog, "blog", Port=1)
        agent.process.stop()
        agent.start()
        register(blog, "blog", Port=2)
        assert agent.resolve("blog") == [agent.address]


def test_applications(env):
    """An application registers only its allowed names, and changes only its own instances. Other users get nothing, and displace nobody."""
    with AppCluster(env, n_members=1) as cluster, contextlib.ExitStack() as stack:
        agent = agent_for_applications(cluster, "shop", "blog")
        groups = {"main": [49999], "shop": [cluster.gid("shop")], "blog": [cluster.gid("blog")], "both": list(cluster.gids.values()), "stranger": []}
        main, shop, blog, both, stranger = (gateway_in_groups(cluster, agent, name, *gids) for name, gids in groups.items())
        assert get(both, "catalog/services").status == get(stranger, "catalog/services").status == 403

        assert "raftctl service allow shop web" in register(shop, "web", 403)
        assert cluster.raftctl("service", "allow", "shop", "web").returncode == 0
        (agent.services / "blog.allow").write_bytes(b"\xef\xbb\xbf Web \r\n")
        for name, gateway in (("main", main), ("shop", shop), ("blog", blog)):
            register(gateway, "web", ID=name, Check=PASSING)
        before = get(shop, "health/service/web?passing")
        assert ids(before) == ["blog", "main", "shop"]
        register(shop, "web2", 403, ID="shop")
        for other in ("main", "blog"):
            register(shop, "web", 403, ID=other)
            put(shop, "service/register?replace-existing-checks=true", {"Name": "web", "ID": other}, 403)
            register(shop, "web", 400, ID="shop", Check={"CheckID": f"service:{other}", "TTL": "1s"})
            put(shop, "check/register", {"Name": "c", "ServiceID": other, "TTL": "1s"}, 403)
            put(shop, f"check/update/service:{other}", {"Status": "critical"}, 403)
            for path in ("service/deregister/%s", "service/maintenance/%s?enable=true", "check/fail/service:%s", "check/deregister/service:%s"):
                put(shop, path % other, status=403)
        for path, body in (("maintenance?enable=true", None), ("reload", None), ("check/register", {"Name": "c", "TTL": "1s"})):
            put(shop, path, body, 403)
        assert get(shop, "health/service/web?passing").index == before.index

        register(shop, "web", ID="db", Check={"TTL": "10m"})
        register(main, "db")
        put(shop, "service/deregister/db", status=403)
        assert ids(get(shop, "health/service/db?passing")) == ["db"], "taking an ID first must give no hold on another's service"

        assert cluster.raftctl("service", "drain", "shop").returncode == 0
        assert "raftctl service drain" in put(shop, "service/maintenance/shop?enable=false", status=403)
        assert cluster.raftctl("service", "drain", "shop", "--off").returncode == 0

        os.seteuid(UID)
        try:
            idle = [stack.enter_context(contextlib.closing(connect_unix(agent.socket, DEADLINE_S))) for _ in range(40)]
        finally:
            os.seteuid(0)
        assert idle[-1].sock.recv(1) == b"" and is_waiting(Pending(idle[0]))
        put(shop, "check/fail/service:shop")
        assert cluster.raftctl("service", "allow", "--off", "shop", "web").returncode == 0
        assert ids(get(shop, "health/service/web")) == ["blog", "main"]

        for revoked, reread in ((b"web\n\0\n", lambda: agent.process.signal(signal.SIGHUP)), (b"# web\n", lambda: (agent.process.stop(), agent.start()))):
            (agent.services / "blog.allow").write_bytes(b"web\n")
            register(blog, "web", ID="blog")
            (agent.services / "blog.allow").write_bytes(revoked)
            reread()
            wait_for(lambda: ids(get(shop, "health/service/web")) == ["main"], "the revoked instance to go", interval=0.1)
