"""A cluster runs under ThreadSanitizer."""

import concurrent.futures
import dataclasses
import pathlib

import pytest
from agent import Agent
from cluster import Cluster, wait_for
from gateway import Gateway
from load import Counting
from operating.membership_commands import add, done, fill, remove, verify
from prerequisites import ROOT, prepared

# Beside other tests, an instrumented raftctl can take longer to connect than its timeout allows.
pytestmark = [pytest.mark.expensive, pytest.mark.alone]


class NamedCluster(Cluster):
    """Its members have host names, so that the threads for name lookups run too."""

    def make_endpoints(self, ids):
        return {k: [endpoint.replace("127.0.0.1", "localhost") for endpoint in pair] for k, pair in super().make_endpoints(ids).items()}


@pytest.fixture
def instrumented(env, monkeypatch, tmp_path):
    """An `env` with instrumented programs. Any report fails the test, also that of a process that was killed."""
    monkeypatch.setenv("TSAN_OPTIONS", f"suppressions={ROOT}/tests/e2e/builds/tsan-suppressions log_path={tmp_path}/report atexit_sleep_ms=0")
    yield dataclasses.replace(env, bin=str(prepared("thread-sanitizer")))
    reports = "".join(report.read_text() for report in tmp_path.iterdir())
    assert not reports, reports[:20000]


@pytest.mark.elections
def test_no_data_race(instrumented):
    """No threads race under load, through snapshots, a membership change, a new credential, a backup and reconnects."""
    settings = {"snapshot_log_size": "1MiB", "segment_size": "4MiB"}
    with NamedCluster(instrumented, n_members=3, raft=settings) as cluster:
        gateway = Gateway(cluster)
        with Counting(cluster.socket) as load:
            for _ in range(4):
                pairs = fill(cluster, 40, size=100000)
            add(cluster, 4)
            assert list(pathlib.Path(cluster.data(4)).glob("snap*")), "the new member has no snapshot"
            leader = cluster.wait_leader()
            cluster.members[leader].kill()
            load.wait_progress()
            cluster.members[leader].start()
            done(cluster.raftctl("key", "new", "operator", "another"))
            done(cluster.raftctl("backup", f"{cluster.dir}/backup"))
            load.wait_progress()
        cluster.wait_agreement()
        remove(cluster, cluster.followers(cluster.wait_leader())[0])
        cluster.restart_bridge()
        assert gateway.put("after")
        verify(cluster, pairs)


def test_no_data_race_in_the_agent(instrumented):
    """The agent's event loop races with neither of its writer threads, which save the copy of the catalog and the drains."""
    with Cluster(instrumented, n_members=1) as cluster:
        agent, other = Agent(cluster), Agent(cluster, "host2", "10.0.0.2")
        saved_copy, saved_drains = agent.dir / "state/catalog", agent.dir / "state/maintenance.json"
        agent.define("web")
        agent.wait_resolves("web", ["127.0.0.1"])

        def drain_and_query(_):
            for words in (["--reason", "a test"], ["--off"]):
                done(cluster.raftctl("service", "drain", "web", *words))
                agent.resolve("web")

        for name in ("first", "second"):
            other.define(name)

            def is_saved(name=name):
                """Each poll changes the drains from several clients, so that requests arrive while the threads write."""
                with concurrent.futures.ThreadPoolExecutor(3) as pool:
                    list(pool.map(drain_and_query, range(3)))
                return saved_copy.exists() and name.encode() in saved_copy.read_bytes()

            wait_for(is_saved, "the agent to save its copy", interval=0.5)
        assert saved_drains.exists()
        agent.process.stop()
        agent.start()
        agent.wait_resolves("second", ["10.0.0.2"])
