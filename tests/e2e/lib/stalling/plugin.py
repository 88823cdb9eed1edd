"""The plugin through which pytest follows the plan of stall.py: it selects the tests, repeats them for each seed, and stalls them."""

import json
import os
import pathlib
import time

import pytest
from report import case_name, command_for
from stalling.new_tests import tests_in
from stalling.staller import Staller

STALLER, SEED = pytest.StashKey(), pytest.StashKey()


class Stalling:
    def __init__(self, path):
        self.plan = json.loads(pathlib.Path(path).read_text(encoding="utf-8"))

    def pytest_generate_tests(self, metafunc):
        if len(self.plan["seeds"]) > 1:
            metafunc.parametrize("stall_seed", self.plan["seeds"], indirect=True, ids="seed{}".format)

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items):
        if self.plan["new"] is not None:
            ranks = {name: rank for rank, name in enumerate(self.plan["new"])}
            ranked = {item: ranks.get(f"{item.path.parent.name}/{item.path.name}::{item.originalname}") for item in items}
            items[:] = sorted((item for item in items if ranked[item] is not None), key=ranked.get)

    @pytest.fixture(autouse=True)
    def stall_seed(self, request):
        if self.plan["last_start"] and time.time() > self.plan["last_start"]:
            pytest.skip("the time is up")
        item, option, seed = request.node, request.config.option, getattr(request, "param", self.plan["seeds"][0])
        n_lines = tests_in(item.path.read_text(encoding="utf-8"))[item.originalname].count("\n")
        item.stash[SEED] = seed
        item.stash[STALLER] = Staller(self.plan, seed, case_name(item.nodeid), item.path, n_lines)
        with pytest.MonkeyPatch.context() as patch:
            item.stash[STALLER].install(patch, {os.path.abspath(folder) for folder in (option.bin, option.san_bin) if folder})
            yield seed
        del item.stash[STALLER]  # It refers to the test's clusters, and so would keep their descriptors open.

    @pytest.hookimpl(hookwrapper=True)
    def pytest_pyfunc_call(self, pyfuncitem):
        staller = pyfuncitem.stash[STALLER]
        with staller.tracing():
            yield
        pyfuncitem.add_report_section("call", "stalls", "\n".join(staller.log))

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self, item):
        """Replaces the command that repeats the test by one that also repeats its stalls."""
        report = (yield).get_result()
        if SEED in item.stash:
            options = [f"--seed={item.stash[SEED]}", *self.plan["options"]]
            report.user_properties.append(("command", command_for(item.config, "stall.py", case_name(item.nodeid), *options)))
