"""`raftctl service`, and what the other commands show of services. installed/test_discovery_hosts.py has units and resolvers."""

import json
import os
import pathlib
import signal
import socket
import subprocess

import pytest
from agent import CATALOG, Agent
from cluster import free_ports, process_field, wait_for
from deadline import DEADLINE_S
from gateway import Gateway

NEGATIVE, USAGE, UNREACHABLE, FAILED = 1, 2, 3, 4
HERE = ["127.0.0.1"]
pytestmark = pytest.mark.cluster(n_members=1)


class Commands:
    def __init__(self, cluster):
        self.cluster = cluster

    def text(self, *words, status=0):
        result = self.cluster.raftctl("service", *words)
        assert result.returncode == status, result
        return (result.stdout + result.stderr).decode(errors="replace")

    def json(self, *words):
        return json.loads(self.text(*words, "--json").splitlines()[0])

    def changes_once(self, *words):
        assert [self.json(*words)["changed"] for _ in range(2)] == [True, False]


@pytest.fixture
def service(cluster, agent):
    pathlib.Path(cluster.dir, "services").symlink_to(agent.services)
    return Commands(cluster)


def problems(cluster, *options):
    result = cluster.raftctl(*options, "health", "--json")
    found = {problem["check"]: problem["text"] for problem in json.loads(result.stdout).get("agent_problems", [])}
    assert not found or result.returncode != 0
    return found


@pytest.mark.quick
def test_a_service_is_added_drained_and_removed(cluster, agent, service):
    """Each command reaches DNS on another host, and changes nothing when it is repeated."""
    other = Agent(cluster, "host2", "10.0.0.2")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        add = ["add", "web", listener.getsockname()[1], "--tag", "blue", "--tag", "v2"]
        service.changes_once(*add)
        assert agent.resolve("blue.web") == agent.resolve("v2.web") == HERE
        assert service.text(*add) == "web.service.consul has the instance web on host1, at 127.0.0.1\n"
        for target in "web", "--host":
            other.wait_resolves("web", HERE)
            service.changes_once("drain", target, "--reason", "100% & more")
            other.wait_resolves("web", [])
            assert " drained " in service.text("list") and "100% & more" in service.text("list")
            assert not service.json(*add)["healthy"]
            service.changes_once("drain", target, "--off")
        other.wait_resolves("web", HERE)
        service.changes_once("remove", "web")
        other.wait_resolves("web", [])
    assert service.json("list") == {"instances": []} and not os.listdir(agent.services)


def test_the_id_of_an_instance_cannot_control_the_terminal(agent, service):
    """Earlier releases accepted this ID, so it stays valid, and JSON has its exact text."""
    name = "é\u009b2J\u202e"
    agent.define("web", id=name, port=80)
    agent.wait_resolves("web", HERE)
    for words in ["list"], ["drain", name], ["drain", name, "--off"]:
        for said in service.text(*words), service.text(*words, "--json"):
            assert "é" in said and "\u009b" not in said and "\u202e" not in said, words
    assert [instance["id"] for instance in service.json("list")["instances"]] == [name]


def test_the_list_shows_all_hosts_and_why_an_instance_fails(cluster, agent, gateway, service):
    """A closed port and an HTTP error are named, and the tags of another host cannot control the terminal."""
    closed, = free_ports(1)
    assert "refused" in service.text("add", "web", closed)
    assert "status 403" in service.json("add", "web", gateway.port, "--instance", "web2", "--http", "/v1/kv/a")["reason"]
    assert service.json("add", "ntp", closed, "--no-tcp", "--address", "10.0.0.9")["healthy"]
    assert (agent.resolve("web"), agent.resolve("ntp")) == ([], ["10.0.0.9"])
    Agent(cluster, "host2", "10.0.0.2").define("web", port=80, tags=["\x1b[2J\n"])
    agent.wait_resolves("web", ["10.0.0.2"])
    listed = [(each["node"], each["id"], each["status"]) for each in service.json("list", "WEB")["instances"]]
    assert sorted(listed) == [("host1", "web", "critical"), ("host1", "web2", "critical"), ("host2", "web", "passing")]
    text = service.text("list")
    assert "refused" in text and "status 403" in text and "\x1b" not in text and len(text.splitlines()) == 7, text
    service.text("list", "unknown", status=NEGATIVE)
    assert [len(agent.request("GET", f"/v1/raft/services/{name}").json()) for name in ("WEB", "unknown")] == [3, 0]


def test_an_instance_is_unconfirmed_while_the_store_cannot_be_read(cluster, agent, service):
    """The store still has the record of such an instance, so the list must not claim that it is gone."""
    Agent(cluster, "host2", "127.0.0.2").define("web")
    agent.wait_resolves("web", ["127.0.0.2"])
    agent.process.stop()
    cluster.bridge.kill()
    agent.start()
    assert "unconfirmed: the store has no record of it, or this host has not been able to read the store" in service.text("list")


def test_rejected_service_commands_change_nothing(agent, service):
    """The message names the cause, and the earlier definition and the files that a person wrote stay as they were."""
    agent.define("mine")
    service.text("add", "web")
    before = {path: path.read_bytes() for path in agent.services.iterdir()}
    for words, status, cause in (
        (["add", "web.service.consul"], USAGE, "is not a name"),
        (["add", "web", "--instance", "../web"], USAGE, "is not a name"),
        (["add", "web", "localhost:80"], USAGE, "--address"),
        (["add", "web", "--http", "/up"], USAGE, "no port"),
        (["add", "web", 80, "--interval", "soon"], USAGE, "interval"),
        (["add", "web", "--tag", os.fsdecode(b"\xff")], USAGE, "UTF-8"),
        (["add", "mine"], FAILED, "mine.json"),
        (["remove", "mine"], FAILED, "mine.json"),
        (["drain", "wbe"], FAILED, "wbe"),
        (["drain", ""], USAGE, "--host"),
        (["drain"], USAGE, "--host"),
        (["allow", "billing", "a,b"], USAGE, "is not a name"),
    ):
        assert cause in service.text(*words, status=status), words
        assert {path: path.read_bytes() for path in agent.services.iterdir()} == before, words
    assert agent.resolve("web") == agent.resolve("mine") == HERE


def test_an_instance_past_the_limit_is_rejected(cluster, agent, service):
    """The command names the limit, and leaves no file that would trouble the next start."""
    agent.write("many", {"services": [{"name": f"s{k}"} for k in range(1023)]})
    service.text("add", "last")
    assert "limit of 1024" in service.text("add", "another", status=FAILED)
    assert "definition" not in problems(cluster) and len(os.listdir(agent.services)) == 2


def test_registrations_over_http_are_drained_and_removed(agent, service):
    """Their IDs may have characters that mean something in a URL."""
    agent.request("PUT", "/v1/agent/service/register", {"Name": "pg", "ID": "pg/db#1"})
    service.changes_once("drain", "pg/db#1")
    assert agent.resolve("pg") == []
    service.changes_once("remove", "pg/db#1")


def test_a_drain_outlasts_the_restart_of_its_service(cluster, agent, service):
    """While the instance is not registered, the drain is listed, and `--off` or `remove` ends it. No client can pose as raftctl."""
    gateway = Gateway(cluster, agent=agent)

    def put(path, body=None):
        reply = gateway.request("PUT", f"/v1/agent/service/{path}", body, {"X-Consul-Token": gateway.token, "User-Agent": "raftctl"})
        assert reply.status == 200, reply

    def restart():
        put("deregister/pg")
        put("register", {"Name": "pg"})
        return agent.resolve("pg")

    restart()
    put("maintenance/pg?enable=true")
    assert restart() == HERE
    for end in ["drain", "pg", "--off"], ["remove", "pg"]:
        put("maintenance/pg?enable=true&reason=upgrade")
        service.changes_once("drain", "pg", "--reason", "upgrade")
        assert restart() == [] and "unregistered_drains" not in service.json("list")
        put("deregister/pg")
        assert service.json("list")["unregistered_drains"] == {"pg": "upgrade"} and "pg is drained" in service.text("list")
        assert service.json(*end)["changed"]
        assert restart() == HERE
    service.text("drain", "pg")
    service.changes_once("remove", "pg")
    assert restart() == HERE


@pytest.mark.parametrize("words", [("drain", "web"), ("remove", "web"), ("add", "api")], ids=lambda words: words[0])
def test_a_change_that_other_hosts_cannot_see_is_reported(cluster, service, words):
    """That holds from the first moment of an outage, before the agent counts the outage as a problem."""
    assert "not acknowledged" not in service.text("add", "web")
    cluster.bridge.pause()
    result = cluster.raftctl("service", *words, patient=False)
    cluster.bridge.resume()
    assert result.returncode == 0 and (b"has not acknowledged the change" in result.stderr or b"not published" in result.stderr), result


def test_raftctl_still_waits_for_the_agent_after_a_suspension(cluster):
    """After Ctrl-Z and `fg`, raftctl goes on waiting, and prints the reply. A mock agent delays its reply until then."""
    with socket.create_server(f"{cluster.dir}/agent.sock", family=socket.AF_UNIX) as listener:
        listener.settimeout(DEADLINE_S)
        with subprocess.Popen(cluster.raftctl_command("service", "drain", "web"), stderr=subprocess.PIPE, text=True) as raftctl:
            with listener.accept()[0] as connection, connection.makefile("rb") as request:
                assert b"\r\n" in iter(request.readline, b"")
                for state, number in ("S", signal.SIGSTOP), ("T", signal.SIGCONT):
                    wait_for(lambda state=state: process_field(raftctl.pid, "State") == state, f"raftctl to have the state {state}")
                    raftctl.send_signal(number)
                wait_for(lambda: process_field(raftctl.pid, "State") in "SZ", "raftctl to wait again, or to give up")
                connection.sendall(b"HTTP/1.0 404 Not Found\r\n\r\nthe late reply\n")
            listener.close()
            assert "the late reply" in raftctl.stderr.read() and raftctl.wait() == FAILED


def test_health_names_a_corrupt_file_of_drains(cluster, agent, service):
    """The report and the file's contents outlast a new drain and a restart, until the operator follows the advice."""
    service.text("add", "web")
    agent.process.stop()
    (agent.dir / "state/maintenance.json").write_text('{"web": "upgr')
    agent.start()
    assert "maintenance.json" in problems(cluster)["drains"]
    service.text("drain", "web")
    agent.process.stop()
    agent.start()
    kept = agent.dir / "state/maintenance.json.damaged-1"
    assert f"delete {kept}" in problems(cluster)["drains"] and kept.read_text() == '{"web": "upgr'
    kept.unlink()
    assert "drains" not in problems(cluster) and agent.resolve("web") == []


def test_allowed_names_accumulate(agent, service):
    """`allow` adds and withdraws single names, in any case."""
    service.changes_once("allow", "billing", "invoices", "pdf")
    service.changes_once("allow", "billing", "PDF", "mail")
    service.changes_once("allow", "billing", "Invoices", "--off")
    assert service.json("allow", "billing")["names"] == (agent.services / "billing.allow").read_text().split() == ["pdf", "mail"]


def test_health_reports_the_agent(cluster, agent, service):
    """It names a bad file, an old copy, unpublished services, and an agent that hangs or is gone."""
    service.text("add", "web")
    wait_for(lambda: cluster.raftctl("health").returncode == 0, "a healthy host")
    agent.write("bad", b"{")
    assert "bad.json" in wait_for(lambda: problems(cluster).get("definition"), "the file to be reported")
    result = cluster.raftctl("health")
    assert result.returncode == NEGATIVE and b"agent on this host: [-]definition: " in result.stdout
    agent.write("bad", None)
    cluster.bridge.stop()
    service.text("add", "late")
    wait_for(lambda: set(problems(cluster)) == {"old copy", "not published"}, "the outage to be reported", interval=0.5)
    assert "[-]old copy" in service.text("list", "late")
    cluster.bridge.start()
    wait_for(lambda: not problems(cluster), "the agent to recover", interval=0.2)
    cluster.bridge.pause()  # Unlike a stopped bridge, one that hangs makes no request fail.
    wait_for(lambda: set(problems(cluster, "--timeout", 1000)) == {"old copy", "not published"}, "the silence to be reported", interval=1)
    cluster.bridge.resume()
    wait_for(lambda: not problems(cluster), "the agent to recover again", interval=0.2)
    agent.process.signal(signal.SIGSTOP)
    assert set(problems(cluster, "--timeout", 1000)) == {"stuck"}
    agent.process.signal(signal.SIGCONT)
    agent.process.stop()
    assert set(problems(cluster)) == {"not published"}
    assert "raft-kv-agent" in service.text("add", "more", status=UNREACHABLE)


def test_a_loopback_address_is_named_if_other_hosts_use_the_cluster(cluster, agent, service):
    """The agent has 127.0.0.1. The members in raft.conf decide whether that deserves a warning."""
    def warns(*members):
        sections = [f"[member {k}]\npeer = tcp://{host}:740{k}\nclient = tcp://{host}:750{k}\n" + "".join(f"listen = {each}\n" for each in listen)
                    for k, (host, *listen) in enumerate(map(str.split, members), 1)]
        path = pathlib.Path(cluster.dir, "other.conf")
        path.write_text("".join([f"[cluster]\nname = other\n[bridge]\nsocket = {cluster.socket}\n", *sections]), encoding="ascii")
        result = cluster.raftctl("service", "list", config=path)
        assert result.returncode == 0, result
        return result.stderr.startswith(b"agent on this host: [!]address: ")

    assert not warns("10.0.0.1"), "this host has no instance yet"
    assert "agent on this host" not in service.text("add", "web")
    for members in (["10.0.0.1"], ["[fd00::1]"], ["kv1 0.0.0.0"], ["kv1 ::"], ["kv1", "kv2"], ["127.0.0.1", "10.0.0.2"]):
        assert warns(*members), members
    for members in (["kv1"], ["kv1", "kv1"], ["kv1 ::1"], ["kv1", "localhost"], ["localhost 0.0.0.0"], ["127.0.0.1", "127.0.0.2", "[::1]"]):
        assert not warns(*members), members


def test_instances_are_no_locks_and_no_data(cluster, gateway, service):
    """`locks`, exports and the key browser show the same before and after a service is published."""
    def views():
        results = [cluster.raftctl(*words) for words in (["locks"], ["locks", "--json"])]
        pages = [gateway.request("GET", f"/ui/api/{view}") for view in ("folder", "search", "sessions")]
        assert all(result.returncode == 0 for result in results) and all(page.status == 200 for page in pages)
        return [*(result.stdout for result in results), *(page.json() | {"revision": 0} for page in pages)]

    cluster.raftctl("put", "visible", "1")
    before = views()
    service.text("add", "web")
    wait_for(lambda: cluster.raftctl("count", CATALOG.decode()).stdout == b"2\n", "the instance to be published")
    assert views() == before
    assert [each["key"] for each in json.loads(cluster.raftctl("export", "--json", "").stdout)["keys"]] == ["visible"]
