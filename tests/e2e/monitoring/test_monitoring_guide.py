"""Runs the commands of docs/guides/monitoring.md, and compares their output with the output that the page shows."""

import re

import manual
import pytest
from cluster import wait_for
from deadline import DEADLINE_S
from namespaces.fresh_hosts import FreshHosts
from namespaces.hosts import need_programs
from scrape import own_port_setting
from shown_output import wait_shown

SLOWNESS = re.compile(r"^(?:election timeouts in effect|.*(?:ALARM |\[!\])(?:slow_|disk_stalled)).*\n", re.M)


def command(heading, word):
    return manual.block("monitoring", heading, word)


def without_slowness(output):
    """Removes what a busy machine changes in the output: the warnings about slowness, and the minutes of an uptime."""
    return re.sub(r"\b\d+m(\d+s)", r"\1", SLOWNESS.sub("", output))


def expect_soon(name, host, line):
    """Repeats a command until the cluster has settled, and the output has the form that the page shows."""
    results = []

    def output():
        results.append(host.run("sh", "-ec", f"export no_proxy=*; {line}"))
        return without_slowness(results[-1].stdout) if results[-1].returncode == 0 else f"an unexpected exit status: {results[-1]}"

    wait_shown(name, output)
    assert results[-1].returncode == 0, results[-1]


@pytest.mark.faults
def test_status(env):
    """`status` has the page's output. With one member down, it still succeeds, and `health` fails."""
    status = f"raftctl transfer 1 >/dev/null; {command('See the state of the members', 'status')}"  # The page shows member 1 as the leader.
    with FreshHosts(env) as hosts:
        first = hosts.form(3)
        first.expect("init", "--from-cluster")
        first.expect("put", "greeting", "hello world")
        expect_soon("monitoring-status", first, status)
        hosts[3].kill()
        wait_for(lambda: (result := first.raftctl("status")).returncode == 0 and "no further failure is tolerated" in result.stdout,
                 "the status", timeout=2 * DEADLINE_S)
        assert first.raftctl("health", patient=True).returncode == 1


@pytest.mark.elections
def test_the_metrics_of_a_host(env):
    """With the reference's settings, the bridge and the member serve ports of their own. The command of the timer's service writes its file."""
    need_programs("curl")
    with FreshHosts(env) as hosts:
        host = hosts.form(1)
        host.kill()
        config = host.path("/etc/raft/raft.conf")
        text = config.read_text(encoding="utf-8")
        for section, program in ("\n[bridge]\n", "Bridge"), ("\n[raft]\n", "Member"):
            assert section in text
            text = text.replace(section, f"{section}{own_port_setting(program)}\n")
        config.write_text(text, encoding="utf-8")
        host.run("systemctl", "start", "raft@1", "raft-bridge.service")
        for port, line in (7601, "raftkv_has_leader 1"), (7600, "raftkv_bridge_has_leader 1"):
            wait_for(lambda: line in host.run("curl", "-s", "--noproxy", "*", f"10.0.0.1:{port}/metrics").stdout.splitlines(), line, interval=0.1)

        unit = (manual.ROOT / "systemd/raft-sync-metrics.service").read_text(encoding="utf-8")
        folder, start = re.search(r"^Environment=(.*)\nExecStart=/usr/bin/(.*)$", unit, re.M).groups()
        expect_soon("monitoring-sync-metric", host, f"{folder}; mkdir -p $FOLDER; {start} >/dev/null; {command('Monitor connected services', 'grep')}")
