"""Follows "Monitor with Prometheus" of docs/monitoring.md on three booted hosts. Debian's Prometheus runs on a fourth."""

import json
import re

import manual
import pytest
from booted.installed_package import package
from booted.service_hosts import ServiceHosts, form_cluster
from cluster import wait_for
from deadline import DEADLINE_S
from shown_output import expect_shown, wait_shown

CONFIG = "/etc/prometheus/prometheus.yml"
MOVED = "10.0.0.13"


def steps(heading):
    return manual.blocks(manual.section("monitoring", heading))


def add_setting(host, section, line):
    host.write_config(host.read_config().replace(f"\n[{section}]\n", f"\n[{section}]\n{line}\n"))


def open_members_and_bridges(hosts):
    setting, restart, backup = steps("Monitor the members")
    for host in hosts:
        add_setting(host, "raft", setting)
        expect_shown("monitoring-member-metric", host.terminal(restart))
    hosts[0].shell(backup)
    for host in hosts:
        add_setting(host, "bridge", *steps("Monitor the bridges"))
        host.shell(manual.block("monitoring", "View the dashboard in a browser", "add-wants"))


def open_gateways(hosts):
    """The first host also has the gateway of an application."""
    server, check = steps("Monitor the HTTP gateway")
    for host in hosts:
        second = server.replace("7603", "7610").replace("8500", "8510") if host is hosts[0] else ""
        host.path("/etc/nginx/conf.d/raft-metrics.conf").write_text(f"{server}\n{second}\n", encoding="ascii")
        expect_shown("monitoring-gateway-metric", host.terminal(check))


def open_agents_and_reports(hosts):
    drop_in, check, _own_rule = steps("Monitor the agents")
    for host in hosts:
        folder = host.path("/etc/systemd/system/raft-agent.service.d")
        folder.mkdir(exist_ok=True)
        (folder / "override.conf").write_text(drop_in + "\n", encoding="ascii")
        host.shell("systemctl daemon-reload; systemctl restart raft-agent")
        expect_shown("monitoring-agent-metric", host.terminal(check))
    enable, check = steps("Monitor connected services")
    for host in hosts[:2]:
        host.shell(enable)
    wait_shown("monitoring-sync-metric", lambda: hosts[0].shell(f"{check} || true"))


def configure_prometheus(monitor):
    copy, load = steps("Configure Prometheus")
    monitor.shell(copy)
    monitor.run("sed", "-i", "s/'10.0.0.1:7603'/&, '10.0.0.1:7610'/", CONFIG)
    expect_shown("monitoring-promtool", monitor.terminal(load))


def ask(monitor, path):
    return json.loads(monitor.run("curl", "-fs", f"http://127.0.0.1:9090/api/v1/{path}").stdout)["data"]


def expect_all_well(monitor):
    """Waits until all targets are up, and the rules have seen their samples without raising an alert."""
    wait_for(lambda: monitor.run("curl", "-fs", "http://127.0.0.1:9090/-/ready", check=False).returncode == 0,
             "Prometheus", timeout=2 * DEADLINE_S, interval=0.5)
    targets = re.findall(r"'(.*?)'", re.sub("#.*", "", monitor.path(CONFIG).read_text(encoding="utf-8")))
    wait_for(lambda: {each["labels"]["instance"] for each in ask(monitor, "targets")["activeTargets"] if each["health"] == "up"} == set(targets),
             "all targets to be up", timeout=2 * DEADLINE_S, interval=1)
    wait_for(lambda: len(ask(monitor, "query?query=raftkv_sync_behind")["result"]) == 2,
             "both reports of the connected service", timeout=2 * DEADLINE_S, interval=1)
    evaluations = set()

    def is_quiet():
        (group,) = ask(monitor, "rules")["groups"]
        evaluations.add(group["lastEvaluation"])
        raised = [rule["name"] for rule in group["rules"] if rule["health"] != "ok" or rule["alerts"]]
        print("raised:", raised)
        return len(evaluations) > 2 and not raised  # The second evaluation may have begun before the last target was scraped.

    wait_for(is_quiet, "an evaluation without alerts", timeout=2 * DEADLINE_S, interval=3)


def expect_only_metrics(monitor, host):
    for port, token_file in (7603, "private/http.token"), (7610, "tokens/billing.token"):
        token = host.shell(f"head -n 1 /etc/raft/{token_file}").strip()
        for path in "/", "/v1/status/leader", "/v1/kv/?keys", "/metrics/../v1/status/leader":
            reply = monitor.run("curl", "-s", "--path-as-is", "-H", f"X-Consul-Token: {token}", f"http://{host.address}:{port}{path}").stdout
            assert "<title>404 Not Found</title>" in reply, (path, reply)


def move_third_host(hosts, monitor):
    move, update = manual.commands("operations", "Change the address of a host")[:2]
    moved = hosts[2]
    monitor.shell(f"sed -i s/{moved.address}:/{MOVED}:/ {CONFIG}; systemctl restart prometheus")
    moved.power_off()
    moved.address = MOVED
    moved.power_on()
    hosts[0].shell(move)
    for host in hosts:
        host.shell(update)
    moved.shell("systemctl restart raft@3 raft-agent")


@pytest.mark.expensive
@pytest.mark.long
def test_the_guide_to_monitoring():
    """After the page's steps, every target is up, no alert is pending, and no gateway's API is exposed. The metrics survive a new address."""
    with ServiceHosts("monitoring-system") as world:
        hosts = world.add(1, 2, 3, debs=[package(), package("raft-kv-http"), package("raft-kv-agent")])
        (monitor,) = world.add(4, debs=[package()])
        form_cluster(hosts)
        hosts[0].shell("raftctl app add billing --quota 1MiB; raftctl app http billing 8510; raftctl put web/a 1; raftctl connect nginx web/")
        hosts[0].shell(manual.block("backup", "Back up", "raft-backup.timer"))
        open_members_and_bridges(hosts)
        open_gateways(hosts)
        open_agents_and_reports(hosts)
        configure_prometheus(monitor)
        expect_all_well(monitor)
        assert len(ask(monitor, "query?query=raftkv_application_bytes/raftkv_application_limit_bytes")["result"]) == len(hosts)
        assert not ask(monitor, "query?query=up+unless+process_start_time_seconds")["result"]
        expect_only_metrics(monitor, hosts[0])
        move_third_host(hosts, monitor)
        expect_all_well(monitor)
