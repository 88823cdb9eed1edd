"""Configures pytest for the end-to-end tests: the options, the fixtures, the order of the tests, and the report."""

import dataclasses
import os
import pathlib
import resource

import pytest
from agent import Agent
from booted import shared_hosts
from cluster import Cluster, raise_file_limit, share_ports
from gateway import Gateway

FULL_TEST_TIMEOUT_S = 3600
PASSED = pytest.StashKey()
CPU_AT_START = pytest.StashKey()


@dataclasses.dataclass
class Env:
    """Tells a test where the programs are and how much work to do, and collects its figures and logs."""

    bin: str
    san_bin: str
    records: int  # The number of records of the package index to load, or 0 for all.
    kills: int  # The number of leaders that a long test kills.
    hostile: int  # The number of random strings for each port and socket.
    files: int  # The number of descriptors that a process may open.
    full: bool
    keep: bool
    notes: list = dataclasses.field(default_factory=list)
    logs: list = dataclasses.field(default_factory=list)

    def note(self, text):
        self.notes.append(text)

    @staticmethod
    def sanitized(programs):
        """Returns whether the programs were built with a sanitizer, which needs more memory and keeps what was freed."""
        data = pathlib.Path(programs, "raftd").read_bytes()
        return b"__asan_init" in data or b"__tsan_init" in data


def pytest_addoption(parser):
    add, variable = parser.getgroup("raft-kv").addoption, os.environ.get
    add("--bin", default="build", help="the folder with the programs")
    add("--san-bin", default=variable("RAFT_E2E_SAN_BIN"), help="the folder with sanitized programs, for the tests of bad input")
    add("--full", action="store_true", default=variable("RAFT_E2E_FULL") == "1", help="use all records and 100,000 random strings")
    add("--records", type=int, default=variable("RAFT_E2E_RECORDS"), help="records of the package index to load, or 0 for all")
    add("--hostile", type=int, default=variable("RAFT_E2E_HOSTILE"), help="random strings for each port and socket")
    add("--keep", action="store_true", help="keep the directories of the clusters")
    add("--name", action="append", default=[], help="select the tests whose FILE.FUNCTION contains this text, or those in the folder NAME/")


@pytest.fixture
def env(pytestconfig):
    option = pytestconfig.option
    assert os.access(f"{option.bin}/raftd", os.X_OK), f"there is no raftd in {option.bin}; build first, or use --bin=DIR"
    return Env(
        bin=os.path.abspath(option.bin),
        san_bin=os.path.abspath(option.san_bin or option.bin),
        records=option.records if option.records is not None else (0 if option.full else 20000),
        kills=30 if option.full else 8,
        hostile=option.hostile if option.hostile is not None else (100000 if option.full else 4000),
        files=raise_file_limit(),
        full=option.full,
        keep=option.keep,
    )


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
    if hasattr(config, "workerinput"):
        share_ports(int(config.workerinput["workerid"].removeprefix("gw")), config.workerinput["workercount"])
        return
    config.pluginmanager.register(Report(config))


def short_name(nodeid):
    """Turns `clients/test_watch.py::test_order@group` into `watch.order`."""
    path, _, function = nodeid.partition("@")[0].partition("::")
    return f"{pathlib.Path(path).stem.removeprefix('test_')}.{function.removeprefix('test_')}"


def has_name(item, name):
    return name == f"{item.path.parent.name}/" if name.endswith("/") else name in short_name(item.nodeid)


def pytest_collection_modifyitems(config, items):
    names = config.option.name
    items[:] = [item for item in items if not names or any(has_name(item, name) for name in names)]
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
    """Adds the CPU time and the notes to the report of each phase, and the journals to that of a failure."""
    report = (yield).get_result()
    env, cluster = item.funcargs.get("env"), item.funcargs.get("cluster")
    report.user_properties += [("cpu", cpu_used() - item.stash[CPU_AT_START]), ("notes", "; ".join(env.notes) if env else "")]
    if call.when == "call":
        item.stash[PASSED] = report.passed
    if report.failed and env:
        running = [cluster.log_tails()] if cluster and call.when != "teardown" else []
        report.sections.append(("journals", "\n".join(env.logs + running)))


class Report:
    """Prints a line for each test, and ends with the skips and totals in the form that tests/steps reads."""

    def __init__(self, config):
        self.config = config
        self.phases = {}

    def write(self, line):
        terminal = self.config.pluginmanager.get_plugin("terminalreporter")
        terminal.write_line(line)
        terminal.flush()

    def pytest_collection_finish(self, session):
        if self.config.option.collectonly:
            for item in session.items:
                claim = (item.function.__doc__ or "").strip().split("\n")[0]
                print(f"{short_name(item.nodeid)}: {claim}")

    def pytest_report_teststatus(self, report):
        """Turns off pytest's progress dots."""
        if report.when != "call":
            return None
        return report.outcome, "", "" if report.passed else report.outcome.upper()

    def pytest_runtest_logreport(self, report):
        self.phases.setdefault(report.nodeid, []).append(report)
        if report.when == "teardown":
            phases = self.phases.pop(report.nodeid)
            outcome = next((phase.outcome for phase in phases if not phase.passed), "passed")
            duration = sum(phase.duration for phase in phases)
            details = dict(report.user_properties)
            notes = f" [{details['notes']}]" if details.get("notes") else ""
            self.write(f"{outcome:7} {duration:5.1f} s, CPU {details.get('cpu', 0):4.1f} s  {short_name(report.nodeid)}{notes}")

    def pytest_terminal_summary(self, terminalreporter):
        passed, failed, errors, skipped = (terminalreporter.stats.get(key, []) for key in ("passed", "failed", "error", "skipped"))
        for report in skipped:
            self.write(f"SKIPPED {short_name(report.nodeid)}: {report.longrepr[2].removeprefix('Skipped: ')}")
        if passed or failed or errors or skipped:
            self.write(f"{len(passed)} passed, {len(failed) + len(errors)} failed, {len(skipped)} skipped")
