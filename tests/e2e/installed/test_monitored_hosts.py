"""Follows "Monitor with Prometheus" of docs/guides/monitoring.md on three booted hosts. Debian's Prometheus runs on a fourth."""

import json
import string
import urllib.parse

import manual
import pytest
from booted.installed_package import package
from booted.service_hosts import ServiceHosts, form_cluster
from cluster import wait_for
from deadline import DEADLINE_S
from shown_output import expect_shown, wait_shown

CONFIG = "/etc/prometheus/prometheus.yml"
NODE_JOB = "  - job_name: node\n    static_configs: [{targets: ['10.0.0.1:9100'], labels: {cluster: shop}}]\n"
PROGRAMS = ["raft@{k}", "raft-bridge", "raft-http", "raft-agent"]
DOWN_ALERTS = {"RaftMemberDown", "RaftBridgeOrGatewayDown", "RaftAgentDown", "RaftHostDown"}


def ask(monitor, path):
    result = monitor.run("curl", "-fs", f"http://127.0.0.1:9090/api/v1/{path}", check=False)
    return json.loads(result.stdout)["data"] if result.returncode == 0 else {}


def query(monitor, expression):
    return ask(monitor, f"query?query={urllib.parse.quote(expression)}").get("result", [])


def wait_equal(what, observe, expected):
    def is_equal():
        seen = observe()
        print(what, "differ in", seen ^ expected)
        return seen == expected

    wait_for(is_equal, what, timeout=3 * DEADLINE_S, interval=2)


def expect_all_well(monitor, targets):
    """Waits until all targets are up, and the rules have seen their samples without raising an alert."""
    wait_equal("the targets", lambda: {each["metric"]["instance"] for each in query(monitor, "up == 1")}, targets)
    evaluations = set()

    def is_quiet():
        (group,) = ask(monitor, "rules")["groups"]
        evaluations.add(group["lastEvaluation"])
        raised = [rule["name"] for rule in group["rules"] if rule["health"] != "ok" or rule.get("alerts")]
        print("raised:", raised)
        return len(evaluations) > 1 and not raised

    wait_for(is_quiet, "an evaluation without alerts", timeout=3 * DEADLINE_S, interval=3)


def expect_down(monitor, expected):
    """The alerts count while they are pending, because they fire only after several minutes."""
    def raised():
        labels = [alert["labels"] for alert in ask(monitor, "alerts")["alerts"]]
        return {(each["alertname"], each.get("instance")) for each in labels if each["alertname"] in DOWN_ALERTS}

    wait_equal("the alerts", raised, expected)


def expect_grafana_has_data(monitor):
    panels = json.loads(monitor.path("/usr/share/doc/raft-kv/examples/grafana-dashboard.json").read_text(encoding="utf-8"))["panels"]
    variables = {"job": "raft-kv", "cluster": "shop", "__rate_interval": "1m"}
    queries = {panel["title"]: [string.Template(target["expr"]).substitute(variables) for target in panel["targets"]] for panel in panels}
    empty = {title for title, expressions in queries.items() if not any(query(monitor, expression) for expression in expressions)}
    print("panels without data:", empty)
    assert len(empty) <= 4 and not empty & {"Failures tolerated", "Keys", "Last backup", "Applications", "CPU"}, empty


def listeners(host):
    return [line.split()[3] for line in host.shell("ss -Hltn").splitlines() if ":77" in line.split()[3]]


def check_the_command(host):
    """The port opens on loopback, stays where it is, survives a rejected move, and closes without a trace."""
    def change(*words):
        return json.loads(host.raftctl("monitor", "--json", *words))

    assert "url: http://127.0.0.1:7700/targets" in host.shell(manual.block("monitoring", "View the dashboard in a browser", "monitor"))
    assert listeners(host) == ["127.0.0.1:7700"] and json.loads(host.shell("curl -fsS 127.0.0.1:7700/state.json"))["cluster"] == "shop"
    assert [change("7701"), change()] == [{"address": "127.0.0.1:7701", "changed": changed} for changed in (True, False)]
    for words, status, said in ("0.0.0.0", 2, "add --open-to-network"), ("8500", 4, "already in use"), ("10.0.0.99 --open-to-network", 4, "another address"):
        assert said in host.terminal(f"raftctl monitor {words}", status=status)
        assert listeners(host) == ["127.0.0.1:7701"]
    assert [change("--off"), change("--off")] == [{"address": "off", "changed": changed} for changed in (True, False)]
    assert listeners(host) == [] and host.shell("find /etc/systemd/system -name 'raft-monitor*'") == ""


def check_local_sockets(host):
    """A reload does not lock the port's user out. That user cannot use the store, and other users cannot use the programs' sockets."""
    host.systemctl("reload", "raft@1", "raft-bridge", "raft-agent")
    for folder in "raft/1", "raft-bridge", "raft-http", "raft-http@billing", "raft-agent":
        for user, status in ("raft-monitor", 0), ("nobody", 7):
            result = host.run("runuser", "-u", user, "--", "curl", "-fs", "--unix-socket", f"/run/{folder}/monitor.sock", "localhost/metrics", check=False)
            assert result.returncode == status, (folder, user, result)
    assert host.run("runuser", "-u", "raft-monitor", "--", "raftctl", "get", "web/a", check=False).returncode != 0


@pytest.mark.expensive
@pytest.mark.long
def test_the_guide_to_monitoring():
    """After the page's steps, which restart nothing, every program is a target that is up. The alerts name a dead member and a dead bridge."""
    open_port, load = manual.blocks(manual.section("monitoring", "Monitor with Prometheus"))[:2]
    enable_reports, read_report = manual.blocks(manual.section("monitoring", "Monitor connected services"))
    with ServiceHosts("monitoring-system") as world:
        hosts = first, second, third = world.add(1, 2, 3, debs=[package(), package("raft-kv-http"), package("raft-kv-agent")])
        (monitor,) = world.add(4, debs=[package()])
        form_cluster(hosts)
        first.shell("raftctl app add billing --quota 1MiB; raftctl app http billing 8510; raftctl put web/a 1; raftctl connect nginx web/")
        first.shell(manual.block("backup", "Back up", "raft-backup.timer"))
        first.shell(enable_reports)
        wait_shown("monitoring-sync-metric", lambda: first.shell(f"{read_report} || true"))
        starts = "systemctl show --property=InvocationID raft@1 raft-bridge raft-agent"
        before = first.shell(starts)
        check_the_command(first)

        for host in hosts:
            printed = host.terminal(open_port)
            expect_shown("monitoring-configuration", printed)
        monitor.path(CONFIG).write_text(printed + NODE_JOB + "global: {evaluation_interval: 5s}\n", encoding="ascii")
        expect_shown("monitoring-promtool", monitor.terminal(load))
        targets = {f"{host.address}:7700/{name.format(k=k)}" for k, host in enumerate(hosts, 1) for name in PROGRAMS}
        targets |= {"10.0.0.1:7700/raft-http@billing", "10.0.0.1:9100", *(f"{host.address}:7700" for host in hosts)}
        expect_all_well(monitor, targets)
        assert first.shell(starts) == before and "raft-monitor" not in first.raftctl("health")
        assert query(monitor, "raftkv_sync_behind") and not query(monitor, "up unless process_start_time_seconds")
        check_local_sockets(first)

        second.systemctl("stop", "raft@2")
        third.systemctl("stop", "raft-bridge.socket")
        assert "raft@2 serves no metrics" in second.terminal("raftctl monitor")
        expect_down(monitor, {("RaftMemberDown", "10.0.0.2:7700/raft@2"), ("RaftBridgeOrGatewayDown", "10.0.0.3:7700/raft-bridge")})
        expect_grafana_has_data(monitor)

        second.systemctl("start", "raft@2")
        third.power_off()
        third.power_on()
        third.shell("raftctl app http billing")
        expect_all_well(monitor, targets | {"10.0.0.3:7700/raft-http@billing"})
