"""Floods members with connections that have wrong keys or no keys, while the firewall rules of the manual are active."""

import json
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import time

import pytest
import manual
from cluster import Skip, wait_for
from history import History
from namespaces.hosts import CLIENT_PORT, PEER_PORT, HostsCluster
from load import Counter, Load
from operating.keyed_cluster import HostsWithKeys, public_key

MIB = 1024 * 1024
RATE = 1000
GUEST = 9  # 10.9.0.9 is the client host that the manual's firewall rules allow.
# The most journal lines that a flood may cause: 16 about rejected keys for each of two ports, 16 about addresses, and a few others.
LINES_MAX = 60
PAUSE_S = 0.005


def manual_rules():
    """Returns the manual's nftables rules, with the test's addresses substituted."""
    (rules,) = manual.blocks(manual.section("security", "Firewall rules"))
    return rules.replace("10.0.0.", "10.9.0.")


class Flood:
    """A context manager that runs flood.py on the client host against all members' ports."""

    def __init__(self, cluster, seconds):
        targets = [f"10.9.0.{k}:{port}" for k in cluster.ids for port in (PEER_PORT, CLIENT_PORT)]
        command = [sys.executable, str(pathlib.Path(__file__).resolve().parents[1] / "lib/flood.py"), "--rate", str(RATE), "--seconds", str(seconds)]
        command += ["--server", public_key(cluster, "cluster.key"), *targets]
        self.process = subprocess.Popen(cluster.inside(GUEST, command), stdout=subprocess.PIPE)

    def finish(self):
        """Waits for flood.py to end, and returns its counts of connection outcomes."""
        output = self.process.communicate()[0]
        assert self.process.returncode == 0, self.process.returncode
        return json.loads(output)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()


class Steady(Counter):
    """A client that records the latency of each request. It pauses between requests, so that they do not queue up."""

    def __init__(self, path, number, history):
        super().__init__(path, number, history)
        self.times = []

    def ask(self, client, *words):
        began = time.monotonic()
        reply = super().ask(client, *words)
        self.times.append(time.monotonic() - began)
        return reply

    def round(self, client):
        super().round(client)
        self.stopping.wait(PAUSE_S)


def take_p99(load):
    """Returns the 99th percentile latency since the last call, in milliseconds."""
    times = []
    for worker in load.workers:
        taken, worker.times = worker.times, []
        times += taken
    return statistics.quantiles(times, n=100)[98] * 1000


class Guarded(HostsWithKeys):
    """A cluster with firewall rules on each member's host, and an additional client host."""

    def start(self):
        if not shutil.which("nft"):
            raise Skip("the rules need nft")
        self.add_host(GUEST)
        rules = f"{self.dir}/rules"
        pathlib.Path(rules).write_text(manual_rules(), encoding="ascii")
        for k in self.ids:
            self.on(k, f"nft -f {rules}")
        super().start()


@pytest.mark.expensive
@pytest.mark.alone
def test_a_flood_behind_the_firewall_rules(env):
    """1,000 bad connections a second cause no election, no failed request, and only a few journal lines."""
    seconds = 600 if env.full else 10
    quiet = 5000 if env.full else 2000  # number of requests that are measured before and after the flood
    with Guarded(env, n_members=3) as cluster, Load(Steady, 4, cluster.socket, History()) as load:
        load.wait_progress()
        take_p99(load)  # Discards the warm-up requests.
        load.wait_progress(quiet)
        p99 = [take_p99(load)]
        before = cluster.status()
        memory = {k: member.rss() for k, member in cluster.members.items()}
        with Flood(cluster, seconds) as flood:
            counts = flood.finish()
            p99.append(take_p99(load))
        load.wait_progress(quiet)
        p99.append(take_p99(load))
        after = cluster.status()
        assert (after["leader"], after["term"]) == (before["leader"], before["term"])
        assert 0 < counts["unknown key: refused"] < counts["begun"] / 10, counts  # The firewall lets only a few connections through.
        lines = {k: member.log_since_start().count("\n") for k, member in cluster.members.items()}
        for k, member in cluster.members.items():
            assert lines[k] < LINES_MAX, f"member {k}: {lines[k]} lines"
            assert member.rss() - memory[k] < 64 * MIB, f"member {k}: {memory[k]} bytes, then {member.rss()}"
        env.note(f"{counts['begun']} connections, {counts['unknown key: refused']} refused for their key; lines in the journals {sum(lines.values())}")
        env.note("p99 before, during and after {:.1f}, {:.1f} and {:.1f} ms".format(*p99))


def test_the_firewall_rules_admit_reconnects(env):
    """While a member is down, the rules drop none of the attempts of another host's member and bridge."""
    with HostsCluster(env, n_members=2, bridge_host=1) as cluster:
        if not shutil.which("nft"):
            raise Skip("the rules need nft")
        cluster.members[2].stop()
        rules = pathlib.Path(cluster.dir, "rules")
        rules.write_text(manual_rules().replace("} drop", "} counter drop").replace("} accept", "} counter accept"), encoding="ascii")
        cluster.on(2, f"nft -f {rules}")

        def count(verdict):
            listed = subprocess.check_output(cluster.inside(2, ["nft", "list", "ruleset"]), text=True)
            return sum(map(int, re.findall(rf"counter packets (\d+) bytes \d+ {verdict}", listed)))

        wait_for(lambda: count("accept") > 300, "three times the permitted burst", interval=0.5)
        assert count("drop") == 0
