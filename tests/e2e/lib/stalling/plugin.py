"""The plugin through which pytest follows the plan of stall.py: it selects the tests, repeats them for each seed, and stalls them."""

import json
import os
import pathlib
import signal
import time

import pytest
from report import case_name, command_for
from stalling.new_tests import tests_in
from stalling.staller import Staller

STALLER, SEED = pytest.StashKey(), pytest.StashKey()
TIME_IS_UP = "the time is up"


class Stalling:
    def __init__(self, path):
        self.plan = json.loads(pathlib.Path(path).read_text(encoding="utf-8"))
        signal.signal(signal.SIGTERM, signal.default_int_handler)  # A sudden end would leave stalled processes stopped for ever.

    def pytest_generate_tests(self, metafunc):
        if len(self.plan["seeds"]) > 1:
            metafunc.parametrize("stall_seed", self.plan["seeds"], indirect=True, ids="seed{}".format)

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items):
        if self.plan["new"] is not None:
            ranks = {name: rank for rank, name in enumerate(self.plan["new"])}
            ranked = {item: ranks.get(f"{item.path.parent.name}/{item.path.name}::{item.originalname}") for item in items}
            items[:] = sorted((item for item in items if ranked[item] is not None), key=ranked.get)

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_protocol(self, item):
        if self.plan["end"] and time.time() < self.plan["last_start"]:
            item.add_marker(pytest.mark.timeout(self.plan["end"] - time.time()), append=False)
        yield

    @pytest.fixture(autouse=True)
    def stall_seed(self, request):
        if self.plan["last_start"] and time.time() > self.plan["last_start"]:
            pytest.skip(TIME_IS_UP)
        item, option, seed = request.node, request.config.option, getattr(request, "param", self.plan["seeds"][0])
        text = tests_in(item.path.read_text(encoding="utf-8")).get(item.originalname, "")
        item.stash[SEED] = seed
        item.stash[STALLER] = Staller(self.plan, seed, case_name(item.nodeid), item.path, text)
        with pytest.MonkeyPatch.context() as patch:
            item.stash[STALLER].install(patch, {os.path.abspath(folder) for folder in (option.bin, option.san_bin) if folder})
            yield seed
        missed = self.plan["at"] and item.stash[STALLER].reached_places.isdisjoint(self.plan["at"])
        del item.stash[STALLER]  # It refers to the test's clusters, and so would keep their descriptors open.
        if missed:
            pytest.fail(f"the test has not reached {' or '.join(self.plan['at'])}; an edit may have moved that line", pytrace=False)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_pyfunc_call(self, pyfuncitem):
        staller = pyfuncitem.stash[STALLER]
        with staller.tracing():
            yield
        pyfuncitem.add_report_section("call", "stalls", "\n".join(staller.log))

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_runtest_makereport(self, item):
        """Adds the command that repeats the test with its stalls. A test that the time limit has interrupted counts as left out."""
        report = (yield).get_result()
        if report.failed and self.plan["end"] and time.time() >= self.plan["end"]:
            report.outcome, report.longrepr = "skipped", (str(item.path), 0, TIME_IS_UP)
        if SEED in item.stash:
            options = [f"--seed={item.stash[SEED]}", *self.plan["options"]]
            report.user_properties.append(("command", command_for(item.config, "stall.py", case_name(item.nodeid), *options)))
