"""Configures pytest for the end-to-end tests: the options, the fixtures, the order of the tests, and what their reports contain."""

import os
import resource
import tempfile

import pytest
from agent import Agent
from booted import shared_hosts
from cluster import Cluster, raise_file_limit, share_ports
from environment import Env
from gateway import Gateway
from report import Report, case_name, command_for, short_name
from stalling.plugin import Stalling
from third_party.browser import Browser

FULL_TEST_TIMEOUT_S = 3600
PASSED = pytest.StashKey()
FAILED = pytest.StashKey()
ENV = pytest.StashKey()
CPU_AT_START = pytest.StashKey()

os.environ.pop("RAFT_CONFIG", None)  # The developer's shell may name the cluster of `make run`.


def pytest_addoption(parser):
    add, variable = parser.getgroup("raft-kv").addoption, os.environ.get
    add("--bin", default="build", help="the folder with the programs")
    add("--san-bin", default=variable("RAFT_E2E_SAN_BIN"), help="the folder with sanitized programs, for the tests of bad input")
    add("--full", action="store_true", default=variable("RAFT_E2E_FULL") == "1", help="use all records and 100,000 random strings")
    add("--records", type=int, default=variable("RAFT_E2E_RECORDS"), help="records of the package index to load, or 0 for all")
    add("--hostile", type=int, default=variable("RAFT_E2E_HOSTILE"), help="random strings for each port and socket")
    add("--keep", action="store_true", help="keep the directories of the clusters")
    add("--stall-plan", help="the file in which stall.py says how to stall the tests")
    add("--name", action="append", default=[], help="select the tests whose FILE.FUNCTION contains this text, or those in the folder NAME/")


@pytest.fixture
def env(request):
    option = request.config.option
    assert os.access(f"{option.bin}/raftd", os.X_OK), f"there is no raftd in {option.bin}; build first, or use --bin=DIR"
    request.node.stash[ENV] = Env(
        bin=os.path.abspath(option.bin),
        san_bin=os.path.abspath(option.san_bin or option.bin),
        records=option.records if option.records is not None else (0 if option.full else 20000),
        kills=30 if option.full else 8,
        hostile=option.hostile if option.hostile is not None else (100000 if option.full else 4000),
        files=raise_file_limit(),
        full=option.full,
        keep=option.keep,
        faults=bool(request.node.get_closest_marker("faults")),
        elections=bool(request.node.get_closest_marker("elections")),
        directories=[],
    )
    request.config.add_cleanup(request.node.stash[ENV].clean_up)  # After Ctrl-C, the test has no outcome.
    return request.node.stash[ENV]


@pytest.fixture
def cluster(env, request):
    """A running cluster of three members. The marker `cluster` has other arguments for Cluster."""
    marker = request.node.get_closest_marker("cluster")
    with Cluster(env, **{"n_members": 3, **(marker.kwargs if marker else {})}) as started:
        yield started
        if not request.node.stash.get(PASSED, False):
            # The test has been reported already, and may have left its processes in any state.
            started.kill_all()
            started.processes.clear()


@pytest.fixture
def client(cluster):
    """A connection that speaks the line protocol to the cluster's bridge."""
    with cluster.connect() as connection:
        yield connection


@pytest.fixture
def gateway(cluster):
    return Gateway(cluster)


@pytest.fixture
def agent(cluster):
    return Agent(cluster)


@pytest.fixture(scope="module")
def chromium():
    with tempfile.TemporaryDirectory(prefix="raft-e2e-", ignore_cleanup_errors=True) as directory:
        browser = Browser(directory)
        yield browser
        browser.driver.quit()


@pytest.fixture
def page(chromium):
    """A browser, which the tests of a file share. Give the file an `xdist_group`. An error in a script fails the test."""
    yield chromium
    chromium.driver.get("about:blank")
    assert chromium.script_errors() == []


@pytest.fixture(scope="module", autouse=True)
def discard_hosts_after_a_file():
    yield
    shared_hosts.discard()


@pytest.fixture(autouse=True)
def discard_hosts_after_a_failure(request):
    yield
    if not request.node.stash.get(PASSED, False):
        shared_hosts.discard()


def pytest_configure(config):
    if config.option.stall_plan:
        config.pluginmanager.register(Stalling(config.option.stall_plan), "stalling")
    if hasattr(config, "workerinput"):
        share_ports(int(config.workerinput["workerid"].removeprefix("gw")), config.workerinput["workercount"])
        return
    config.pluginmanager.register(Report(config))


def select(items, name):
    """A test's whole name selects only that test."""
    if name.endswith("/"):
        return [item for item in items if name == f"{item.path.parent.name}/"]
    return [item for item in items if name == case_name(item.nodeid)] or [item for item in items if name in case_name(item.nodeid)]


def pytest_collection_modifyitems(config, items):
    if config.option.name:
        selected = {item for name in config.option.name for item in select(items, name)}
        items[:] = [item for item in items if item in selected]
    # Groups and long tests start first, so that all workers finish at about the same time.
    items.sort(key=lambda item: (not item.get_closest_marker("xdist_group"), not item.get_closest_marker("long")))
    if config.option.full:
        for item in items:
            item.add_marker(pytest.mark.timeout(FULL_TEST_TIMEOUT_S))


def cpu_used():
    """Returns the CPU time of this process and of the children that it has waited for."""
    return sum(sum(resource.getrusage(who)[:2]) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_setup(item):
    item.stash[CPU_AT_START] = cpu_used()
    yield


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """Adds the CPU time and the notes to the report of each phase, and the journals and the kept directories to that of a failure."""
    report = (yield).get_result()
    env, cluster = item.stash.get(ENV, None), (item.funcargs or {}).get("cluster")
    if call.when == "call":
        item.stash[PASSED] = report.passed
    if report.failed:
        item.stash[FAILED] = True
    if report.failed and env:
        running = [cluster.log_tails()] if cluster and call.when != "teardown" else []
        report.sections.append(("journals", "\n".join(env.logs + running)))
    if env and call.when == "teardown":
        env.clean_up(FAILED in item.stash)
    # These go first, so that the command of the plugin for stalls replaces this one.
    report.user_properties[:0] = [("cpu", cpu_used() - item.stash[CPU_AT_START]), ("notes", "; ".join(env.notes) if env else ""),
                                  ("command", command_for(item.config, "run.py", short_name(item.nodeid)))]
