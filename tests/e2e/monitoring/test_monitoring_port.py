"""Tests the monitoring port beside real programs."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import shutil
import socket
import stat

import pytest
import scrape
from agent import Agent
from deadline import DEADLINE_S
from gateway import Gateway
from operating.mixed_cluster import PROGRAMS, restart_with
from operating.monitored_host import MonitoredHost

JOBS = {"raft@1": "raft-kv", "raft@2": "raft-kv", "raft-bridge": "raft-kv-bridge", "raft-http@billing": "raft-kv-http", "raft-agent": "raft-kv-agent"}
OWN_METRIC = {"raft-kv": "raftkv_has_leader", "raft-kv-bridge": "raftkv_bridge_has_leader", "raft-kv-http": "raftkv_http_outage",
              "raft-kv-agent": "raftkv_agent_published"}


@pytest.fixture
def host(env):
    with MonitoredHost(env) as host:
        yield host


def test_one_port_serves_all_programs(host):
    """The port lists every program with its job, and serves its metrics and the dashboard. No reply has a key, a value or a token."""
    gateway = Gateway(host, wrapper=host.with_socket("raft-http@billing"))
    Agent(host, wrapper=host.with_socket("raft-agent"))
    host.enable("sockets.target.wants/raft-http.socket", target="/the-unit-of-a-removed-package")
    assert gateway.put("hidden-key", b"hidden-value")
    assert host.jobs() == JOBS
    shown = ""
    for group in json.loads(host.get("/targets")[1]):
        status, headers, text = scrape.exchange(host.port, group["labels"]["__metrics_path__"])
        assert (status, group["targets"]) == (200, ["localhost"]) and headers["content-type"].startswith("text/plain; version=0.0.4")
        assert f"\n{OWN_METRIC[group['labels']['job']]} " in text
        shown += text
    assert scrape.Metrics(host.port).value("process_start_time_seconds") > 0
    assert "<html" in host.get("/")[1] and host.get("/page.js")[0] == 200
    host.wait("a ready member", lambda: host.get("/raft@2/readyz")[0] == 200)
    assert host.get("/raft-http@billing/readyz")[0] == 404
    for path, seen_by in ("/state.json", None), ("/raft@2/state.json", 2):
        text = host.get(path)[1]
        assert json.loads(text)["seen_by"] == seen_by and len(json.loads(text)["members"]) == 2
        shown += text
    assert "hidden" not in shown.replace("/proc is hidden", "") and gateway.token not in shown

    token = f"X-Consul-Token: {gateway.token}\r\n"
    for path in "/v1/kv/hidden-key", "/raft-http@billing/v1/kv/hidden-key", "/raft@../raft-bridge/metrics", "/raft@./metrics", "/raft@1/../x", "/raft/metrics":
        assert host.status_of(f"GET {path} HTTP/1.0\r\n{token}\r\n") == 404, path
    for method in "PUT", "POST", "DELETE":
        assert host.status_of(f"{method} /raft-agent/metrics HTTP/1.0\r\nContent-Length: 0\r\n\r\n") in (405, 501), method
    for path, status in ("/state.json", 421), ("/raft@1/state.json", 421), ("/raft@1/metrics", 200), ("/targets", 200):
        assert host.status_of(f"GET {path} HTTP/1.0\r\nHost: rebound.example\r\n\r\n") == status, path
    assert not os.stat(host.local_socket("raft/1")).st_mode & stat.S_IRWXO


def test_programs_report_a_replaced_executable(host):
    """Each program reports that a new file has taken its executable's name, also if the old file has another link. A restart ends that."""
    def replaced():
        return {unit for unit in JOBS if "\nraftkv_executable_replaced 0\n" not in host.get(f"/{unit}/metrics")[1]}

    gateway = Gateway(host, wrapper=host.with_socket("raft-http@billing"))
    agent = Agent(host, wrapper=host.with_socket("raft-agent"))
    processes = [host.members[2], host.bridge, gateway.process, agent.process]
    folder = pathlib.Path(host.dir, "programs")
    folder.mkdir()
    for name in PROGRAMS:
        shutil.copy(host.program(name), folder)
    restart_with(folder, *processes)
    host.wait("all programs to be current", lambda: not replaced())
    (folder / "raftd.old").hardlink_to(folder / "raftd")
    for name in PROGRAMS:
        shutil.copy(host.program(name), folder / "new").rename(folder / name)
    host.wait("the replacement to be reported", lambda: replaced() == JOBS.keys() - {"raft@1"})
    restart_with(folder, *processes)
    host.wait("all programs to be current again", lambda: not replaced())


def test_a_hung_or_dead_program_hides_no_other(host):
    """While requests wait for a paused bridge, the members' metrics are served. A dead member stays a target, and only its own path fails."""
    host.bridge.pause()
    with contextlib.ExitStack() as stack:
        # These are more requests than a program's own endpoint admits, and they fit into its backlog.
        waiting = [stack.enter_context(host.send("GET /raft-bridge/metrics HTTP/1.0\r\n\r\n")) for _ in range(12)]
        host.send("GET /state.json HTTP/1.0\r\n\r\n").close()
        assert host.get("/raft@1/metrics")[0] == 200
        host.bridge.resume()
        # A relay that had waited for the bridge would have given up the first of these requests before it served the member.
        assert {connection.makefile("rb").readline().split()[1] for connection in waiting} == {b"200"}
    host.members[2].stop()
    assert host.jobs() == {name: JOBS[name] for name in ("raft@1", "raft@2", "raft-bridge")}
    assert [host.get(f"/{name}/metrics")[0] for name in ("raft@1", "raft@2", "raft-bridge")] == [200, 503, 200]
    host.bridge.kill()
    assert [host.get(f"/{name}/metrics")[0] for name in ("raft@1", "raft-bridge")] == [200, 503]


def test_an_incomplete_reply_is_an_error(host):
    """Prometheus gets no part of a reply that a program has broken off, and learns that a silent program has not replied."""
    with socket.socket(socket.AF_UNIX) as program, concurrent.futures.ThreadPoolExecutor() as pool:
        program.bind(str(host.local_socket("raft-agent")))
        program.listen()
        program.settimeout(DEADLINE_S)
        reply = pool.submit(host.get, "/raft-agent/metrics")
        with program.accept()[0] as connection:
            connection.recv(4096)
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nraftkv_agent_published 1\n")
        assert reply.result()[0] == 502
        assert host.get("/raft-agent/metrics") == (504, "raft-agent does not reply\n")
