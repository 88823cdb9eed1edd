"""Counts what raftctl spends on scans, exports and imports: system calls, bytes, memory, instructions and mispredicted branches."""

import json
import random
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from cluster import Skip
from deadline import DEADLINE_S
from operating.exports import b64, ctl, load, named_keys, start

pytestmark = pytest.mark.cluster(n_members=1)

# A child's peak memory begins at that of its parent, so a small process starts raftctl.
PEAK_MEMORY = "import os, sys; _, status, used = os.wait4(os.spawnv(os.P_NOWAIT, sys.argv[1], sys.argv[1:]), 0); print(used.ru_maxrss); sys.exit(status != 0)"


@pytest.fixture(autouse=True)
def measurable(env, cluster):
    if env.sanitized(env.bin) or shutil.which("valgrind") is None or shutil.which("strace") is None:
        raise Skip("needs valgrind and strace, and a build without sanitizers")
    start(cluster).close()


def run_under(tool, cluster, *words, data=b""):
    result = subprocess.run([*tool, *cluster.raftctl_command(*words)], input=data, capture_output=True, timeout=DEADLINE_S, check=False)
    assert result.returncode == 0, result.stderr
    return result


def system_calls(cluster, *words, data=b""):
    """Returns raftctl's result, and what each of its system calls has returned, by the name of the call."""
    log = Path(cluster.dir, "calls")
    result = run_under(["strace", "-f", "-s", "0", "-o", log], cluster, *words, data=data)
    calls = {}
    for name, returned in re.findall(r"^\d+ +(?:<\.\.\. )?(\w+).* = (\d+)", log.read_text(), re.M):
        calls.setdefault(name, []).append(int(returned))
    return result, calls


def simulated_events(cluster, *words, data=b""):
    """Returns raftctl's output, its instructions, and its mispredicted branches."""
    log = Path(cluster.dir, "events")
    tool = ["valgrind", "-q", "--tool=cachegrind", "--cache-sim=no", "--branch-sim=yes", f"--cachegrind-out-file={log}"]
    result = run_under(tool, cluster, *words, data=data)
    names, counts = (line.split() for line in re.findall(r"^(?:events|summary): (.*)", log.read_text(), re.M))
    events = dict(zip(names, map(int, counts)))
    return result.stdout, events["Ir"], events["Bcm"]


def lines_of(pairs):
    return "".join(f"put {key} {value}\n" for key, value in pairs).encode()


def test_binary_values_are_quoted_without_a_branch_for_each_byte(cluster):
    """Random bytes cause few mispredicted branches, and their import from JSON takes at most three times the instructions of a text."""
    size, generator = 500_000, random.Random(1)
    ctl(cluster, "put", "binary", "-", data=generator.randbytes(size))
    ctl(cluster, "put", "text", "-", data=bytes(generator.choices(b"abcdefghijklmnopqrstuvwxyz", k=size)))
    assert simulated_events(cluster, "scan", "binary")[2] < size / 2
    export, _, mispredictions = simulated_events(cluster, "export", "--json", "binary")
    assert len(export) > 4 * size and mispredictions < 0.8 * size
    text, binary = (simulated_events(cluster, "import", "-", data=data) for data in (ctl(cluster, "export", "--json", "text").stdout, export))
    assert b"1 unchanged" in binary[0] and binary[1] <= 3 * text[1]


def test_lines_of_the_bridge_share_system_calls(cluster):
    """A scan and a watch through the bridge make far fewer system calls than they print lines."""
    n_keys = 10_000
    load(cluster, lines_of((f"k/{k}", "v") for k in range(n_keys)))
    for words in ("scan", "k/"), ("watch", "-i", "--count", n_keys, "k/"):
        result, calls = system_calls(cluster, "--socket", cluster.socket, *words)
        assert result.stdout.count(b"\n") == n_keys and sum(map(len, calls.values())) < n_keys / 10, words


def test_import_fetches_only_its_own_keys(cluster, tmp_path):
    """In every format, an import of scattered keys fetches few of the keys between them, and needs no request for each of its own."""
    value = "x" * 200
    names = [f"{k:05}" for k in range(20_000)]
    load(cluster, lines_of([("s/0/0", "old"), ("s/z/7/a", "old"), *((f"s/{name}", value) for name in names)]))
    own = dict.fromkeys(names[::20], value)
    (tmp_path / "files").mkdir()
    for name in own:
        (tmp_path / "files" / name).write_text(value)
    consul = [{"key": name, "flags": 0, "value": b64(value.encode())} for name in own]
    for words, data in [
        (["-"], lines_of(own.items())),
        (["-"], json.dumps(consul).encode()),
        ([tmp_path / "files"], b""),
        (["--format", "json", "-"], json.dumps({**own, "0": [], "z": []}).encode()),
    ]:
        result, calls = system_calls(cluster, "import", "--prefix", "s/", *words, data=data)
        assert f"0 added, 0 changed, 0 deleted, {len(own)} unchanged".encode() in result.stdout
        assert sum(calls["recvfrom"]) < 2 * len(own) * len(value) and len(calls["sendto"]) < len(own) / 5, words
    assert named_keys(result) == ["s/0/0", "s/z/7/a"]


@pytest.mark.parametrize("n_keys, value", [(40_000, "x" * 20), (40, "x" * 500_000)], ids=["small", "large"])
def test_import_of_json_takes_at_most_twice_the_memory_of_lines(cluster, n_keys, value):
    """The limit holds for raftctl's export and for those of Consul and etcd."""
    keys, encoded = [f"k/{k:07}" for k in range(n_keys)], b64(value.encode())
    lines = lines_of((key, value) for key in keys)
    load(cluster, lines)

    def peak(data):
        *output, kibibytes = run_under([sys.executable, "-S", "-c", PEAK_MEMORY], cluster, "import", "-", data=data).stdout.splitlines()
        assert output[0].endswith(b" %d unchanged" % n_keys)
        return int(kibibytes)

    limit = 2 * peak(lines)
    assert peak(ctl(cluster, "export", "--json", "k/").stdout) <= limit
    assert peak(json.dumps([{"key": key, "flags": 0, "value": encoded} for key in keys], indent="\t").encode()) <= limit
    entries = [{"key": b64(key.encode()), "create_revision": 2, "mod_revision": 2, "version": 1, "value": encoded} for key in keys]
    assert peak(json.dumps({"header": {"raft_term": 2}, "kvs": entries, "count": n_keys}).encode()) <= limit
