"""Tests that `make bench-costs` covers every request, and that it runs."""

import json
import pathlib
import shutil
import subprocess
import sys
import tempfile

import pytest

from cluster import Skip
from deadline import DEADLINE_S

COSTS = pathlib.Path(__file__).resolve().parents[2] / "bench/costs.py"


def run_costs(env, *options):
    result = subprocess.run([sys.executable, COSTS, "--bin", env.bin, *options], capture_output=True, text=True, timeout=4 * DEADLINE_S, check=False)
    assert result.returncode == 0, result.stderr
    return result.stdout


def measure(env, folder, *options):
    """Runs one round with small sizes, and returns the JSON. The sites are not in `folder`, whose path is too long for sockets."""
    if shutil.which("time") is None:
        raise Skip("GNU time is not installed")
    run_costs(env, "--dir", tempfile.gettempdir(), "--json", folder / "costs.json", "--seed", "1", "--scale", "0.01", "--rounds", "1", *options)
    return json.loads((folder / "costs.json").read_text(encoding="utf-8"))


@pytest.mark.quick
def test_every_request_has_a_case_of_its_cost(env):
    """Each raftctl command, line request, Redis command and HTTP route has a case in the benchmark of costs, or a stated reason for having none."""
    assert {name.split()[0] for name in run_costs(env, "--list").splitlines()} == {"raftctl", "line", "redis", "http", "dns"}


def test_the_benchmark_of_costs_counts_round_trips(env, tmp_path):
    """The benchmark measures a case of each protocol, and sees the read of a get and the commit of a put."""
    reads, writes = ["raftctl get one (bridge)", "line get one", "http GET /v1/kv/one"], ["redis SET scratch/key new XX"]
    cases = measure(env, tmp_path, "--only", *reads, *writes, "dns A db")["cases"]
    assert len(cases) == 5 and cases[reads[0]]["large"]["client_mib"] > 0
    assert all(cases[name]["large"]["reads"] >= 1 for name in reads) and all(cases[name]["large"]["commits"] >= 1 for name in writes), cases


@pytest.mark.expensive
def test_all_cases_of_the_benchmark_of_costs_get_right_answers(env, tmp_path):
    """Every case of the benchmark runs, and accepts its answer."""
    assert set(measure(env, tmp_path)["cases"]) == set(run_costs(env, "--list").splitlines())
