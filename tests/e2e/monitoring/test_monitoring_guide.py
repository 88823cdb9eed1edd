"""Runs the commands of docs/monitoring.md, and compares their output with the output that the page shows."""

import re

import manual
import pytest
from cluster import wait_for
from deadline import DEADLINE_S
from namespaces.fresh_hosts import FreshHosts
from namespaces.hosts import need_programs
from shown_output import expect_shown, wait_shown
from third_party.other_products import isolated, must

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
        assert first.raftctl("health").returncode == 1


def test_the_metrics_of_a_host(env):
    """With the page's settings, the bridge and the member serve their ports. The command of the timer's service writes its file."""
    need_programs("curl")
    dashboard, prometheus = "View the dashboard in a browser", "Monitor with Prometheus"
    with FreshHosts(env) as hosts:
        host = hosts.form(1)
        host.kill()
        config = host.path("/etc/raft/raft.conf")
        text = config.read_text(encoding="utf-8")
        for section, heading in ("\n[bridge]\n", dashboard), ("\n[raft]\n", prometheus):
            assert section in text
            text = text.replace(section, f"{section}{command(heading, 'metrics_listen')}\n")
        config.write_text(text, encoding="utf-8")
        host.run("systemctl", "start", "raft@1", "raft-bridge.service")
        expect_soon("monitoring-bridge-live", host, command(dashboard, "curl"))
        expect_soon("monitoring-member-metric", host, command(prometheus, "curl").splitlines()[-1])
        config.write_text(text.replace(command(dashboard, "metrics_listen"), command("Monitor the bridges", "metrics_listen")), encoding="utf-8")
        for verb in "try-restart", "start":  # The fake systemctl only stops the bridge for a restart.
            host.run("systemctl", verb, "raft-bridge.service")
        expect_soon("monitoring-bridge-live", host, command(dashboard, "curl").replace("127.0.0.1", "10.0.0.1"))

        unit = (manual.ROOT / "systemd/raft-sync-metrics.service").read_text(encoding="utf-8")
        folder, start = re.search(r"^Environment=(.*)\nExecStart=/usr/bin/(.*)$", unit, re.M).groups()
        expect_soon("monitoring-sync-metric", host, f"{folder}; mkdir -p $FOLDER; {start} >/dev/null; {command('Monitor connected services', 'grep')}")


@pytest.mark.cluster(n_members=1)
def test_the_metrics_of_a_gateway(cluster, gateway):
    """The gateway serves its metrics without a token."""
    need_programs("curl")
    line = command("Monitor the HTTP gateway", "curl").splitlines()[-1].replace(":7603", f":{gateway.port}")
    expect_shown("monitoring-gateway-metric", must(isolated(cluster.dir, "sh", "-ec", line)))
