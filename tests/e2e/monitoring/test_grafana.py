"""Tests the Grafana dashboard, the alerts for the agents, and the metric and the alert for the age of the last backup."""

import json
import pathlib
import re
import string
import subprocess
import tempfile
import textwrap
import time

import manual
from agent import Agent
from cluster import Cluster
from gateway import Gateway
from prerequisites import prepared
from scrape import Metrics
from shown_output import expect_shown

TOP = pathlib.Path(__file__).resolve().parents[3]
EXAMPLES = TOP / "packaging/examples/prometheus"
SOCKETS = {"metrics_listen": "{dir}/%i.metrics"}
BACKUP = "raftkv_last_backup_timestamp_seconds"


def read_queries(cluster=""):
    """Returns the queries of each panel, with Grafana's variables filled in."""
    panels = json.loads((EXAMPLES / "grafana-dashboard.json").read_text(encoding="utf-8"))["panels"]
    variables = {"job": "raft-kv", "cluster": cluster, "__rate_interval": "1m"}
    return {p["title"]: [string.Template(t["expr"]).substitute(variables) for t in p["targets"]] for p in panels}


def run_promtool(tests, interval="10m"):
    with tempfile.NamedTemporaryFile("w", suffix=".yml", encoding="utf-8") as file:
        json.dump({"rule_files": [str(EXAMPLES / "prometheus-alerts.yml")], "evaluation_interval": interval, "tests": tests}, file)
        file.flush()
        command = [prepared("promtool") / "promtool", "test", "rules", file.name]
        result = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    assert result.returncode == 0, result


def test_the_dashboard_uses_metrics_that_exist(env):
    """Every metric and label in the dashboard is one that a leader, a gateway or an agent exports."""
    text = (EXAMPLES / "grafana-dashboard.json").read_text(encoding="utf-8")
    with Cluster(env, n_members=2, raft=SOCKETS, sockets={"shop": {"prefix": "shop/", "max": "1MiB", "path": "{dir}/shop.sock"}}) as cluster:
        cluster.wait_voters(cluster.ids)
        exported = Metrics(f"{cluster.dir}/{cluster.wait_leader()}.metrics").text + Metrics(("127.0.0.1", Gateway(cluster).port)).text
        exported += Metrics(Agent(cluster).metrics_socket).text
    names = set(re.findall(r"\b(?:raftkv|process)_\w+", text))
    assert len(names) > 20 and names <= set(re.findall(r"^\w+", exported, re.M)), names
    labels = set(re.findall(r"(?:by \(|\{\{)(\w+)", text)) - {"instance"}
    assert labels <= set(re.findall(r'(\w+)="', exported)), labels


def test_the_dashboard_queries_are_valid():
    """Prometheus accepts every query, and the number of tolerated failures counts only healthy voters."""
    queries = read_queries()
    empty = [{"expr": f"({query}) unless ({query})", "exp_samples": []} for panel in queries.values() for query in panel]
    tests = [{"interval": "1m", "promql_expr_test": empty}]
    # Each follower is (votes, silent).
    for followers, tolerated in (([], 0), ([(1, 0)] * 2, 1), ([(1, 0), (1, 1), (0, 0)], 0), ([(1, 0)] * 4, 2), ([(1, 0)] * 3 + [(1, 1)], 1)):
        samples = {"raftkv_is_leader{%s}": 1, "raftkv_voters{%s}": 1 + sum(votes for votes, _ in followers)}
        for peer, (votes, silent) in enumerate(followers):
            for name, value in (("voter", votes), ("silent", silent), ("behind", 0), ("needs_snapshot", 0)):
                samples[f'raftkv_peer_{name}{{%s,peer="{peer}"}}'] = value
        series = [{"series": name % 'job="raft-kv",instance="a"', "values": str(value)} for name, value in samples.items()]
        check = {"expr": queries["Failures tolerated"][0], "exp_samples": [{"labels": "{}", "value": tolerated}]}
        tests.append({"interval": "1m", "input_series": series, "promql_expr_test": [check]})
    run_promtool(tests)


def test_the_dashboard_shows_one_cluster():
    """Every selector has the chosen cluster, so the leader of another cluster in the same job is not shown."""
    selectors = re.findall(r"\b(?:raftkv_\w+|process_\w+|up\b)(\{.*?\})?", str(list(read_queries("billing").values())))
    assert selectors and all('cluster="billing"' in selector for selector in selectors)
    series = [{"series": f'{name}{{job="raft-kv",instance="a",cluster="shop"}}', "values": "1"} for name in ("raftkv_leader", "raftkv_is_leader")]
    checks = [{"expr": read_queries(cluster)["Leader"][0], "exp_samples": [{"labels": "{}", "value": leader}]}
              for cluster, leader in (("shop", 1), ("billing", 0))]
    run_promtool([{"interval": "1m", "input_series": series, "promql_expr_test": checks}])


def test_only_a_stored_backup_sets_the_metric(env):
    """A backup that was fetched but could not be written does not count."""
    with Cluster(env, n_members=1, raft=SOCKETS) as cluster:
        cluster.wait_leader()
        assert cluster.raftctl("put", "a", "1").returncode == 0
        assert b"cannot write to /dev/full" in cluster.raftctl("backup", "/dev/full").stderr
        assert Metrics(f"{cluster.dir}/1.metrics").value(BACKUP) == 0
        began = int(time.time())
        result = cluster.raftctl("backup", f"{cluster.dir}/backup")
        assert result.returncode == 0 and result.stderr == b"", result
        time.sleep(0.2)  # The member caches its metrics for 100 ms.
        assert began <= Metrics(f"{cluster.dir}/1.metrics").value(BACKUP) <= time.time()


def test_an_old_backup_raises_an_alert():
    """The alert fires two days after the last backup, and not earlier if the member loses its data and forgets it."""
    rules = (EXAMPLES / "prometheus-alerts.yml").read_text(encoding="utf-8").partition("RaftBackupTooOld")[2]
    annotations = dict(re.findall(r'(summary|description): "(.*)"', rules)[:2])
    alert = {"exp_labels": {"severity": "warning", "job": "raft-kv"}, "exp_annotations": annotations}
    # The test's clock begins in 1970, so the backup is taken on day 3. The member forgets it an hour later.
    series = [{"series": f'{BACKUP}{{job="raft-kv",instance="a"}}', "values": f"0x71 {72 * 3600} 0x60"}]
    checks = [{"eval_time": at, "alertname": "RaftBackupTooOld", "exp_alerts": alerts} for at, alerts in (("71h", [alert]), ("119h", []), ("122h", [alert]))]
    run_promtool([{"interval": "1h", "input_series": series, "alert_rule_test": checks}])


def test_the_manuals_lines_configure_prometheus(tmp_path):
    """The example configuration and the page's own rule are valid, and the example has every job that the dashboard or the rules name."""
    blocks = manual.blocks(manual.page("monitoring"))
    config = (EXAMPLES / "prometheus.yml").read_text(encoding="utf-8")
    shipped = (EXAMPLES / "prometheus-alerts.yml").read_text(encoding="utf-8")
    (own_rule,) = (textwrap.indent(block, " " * 6) for block in blocks if "alert:" in block)
    (tmp_path / "prometheus.yml").write_text(config)
    (tmp_path / "prometheus-alerts.yml").write_text(shipped + own_rule)
    check = manual.block("monitoring", "Monitor with Prometheus", "promtool").replace("/etc/prometheus", str(tmp_path)).splitlines()[1].split()
    said = subprocess.run([prepared("promtool") / check[0], *check[1:]], stdout=subprocess.PIPE, text=True, timeout=300, check=True).stdout
    expect_shown("monitoring-promtool", said.replace(str(tmp_path), "/etc/prometheus"))
    suffixes = {suffix for choice in re.findall(r'job[=!]~"[^"]*\*-\(?([\w|]+)', shipped) for suffix in choice.split("|")}
    named = {"raft-kv", *(f"raft-kv-{suffix}" for suffix in suffixes), *re.findall(r'job="(.*?)"', shipped + str(read_queries()))}
    assert named == set(re.findall(r"job_name: (raft-kv.*)", config))


def expect_alerts(name, at, instances):
    rule = (EXAMPLES / "prometheus-alerts.yml").read_text(encoding="utf-8").partition(f"alert: {name}\n")[2]
    texts = re.findall(r'(summary|description): "(.*)"', rule)[:2]
    alerts = [{"exp_labels": {"severity": "warning", "job": "raft-kv-agent", "instance": instance},
               "exp_annotations": {key: text.replace("{{ $labels.instance }}", instance) for key, text in texts}} for instance in instances]
    return {"eval_time": at, "alertname": name, "exp_alerts": alerts}


def test_an_agent_with_a_problem_raises_an_alert():
    """Each rule fires for the agent a, and neither for the healthy agent b nor for c, whose problem is brief."""
    rules = {"RaftAgentDown": ("up", 1, 0), "RaftAgentCannotPublish": ("raftkv_agent_published", 1, 0),
             "RaftAgentCopyOld": ("raftkv_agent_copy_age_seconds", 10, 11), "RaftAgentRejectsDefinition": ("raftkv_agent_rejected_files", 0, 1)}
    series = [{"series": f'{metric}{{job="raft-kv-agent",instance="{instance}"}}', "values": values}
              for metric, good, bad in rules.values()
              for instance, values in (("a", f"{bad}x6"), ("b", f"{good}x6"), ("c", f"{good}x5 {bad}"))]
    run_promtool([{"interval": "1m", "input_series": series, "alert_rule_test": [expect_alerts(name, "6m", "a") for name in rules]}], "1m")


def test_a_missing_instance_raises_an_alert():
    """The alert names the host that has lost an instance, and ends an hour later. A switchover or a warning raises none."""
    tests = []
    for instances, missing in (({("a", "passing"): "2x70 1x70", ("a", "critical"): "0x70 1x70", ("b", "passing"): "1x141"}, "a"),
                               ({("a", "passing"): "1x70 0x70", ("b", "passing"): "0x70 1x70"}, ""),
                               ({("a", "passing"): "1x70 0x70", ("a", "warning"): "0x70 1x70"}, "")):
        series = [{"series": f'raftkv_agent_local_instances{{job="raft-kv-agent",instance="{instance}",status="{status}"}}', "values": values}
                  for (instance, status), values in instances.items()]
        checks = [expect_alerts("RaftInstanceMissing", at, hosts) for at, hosts in (("73m", ""), ("77m", missing), ("135m", ""))]
        tests.append({"interval": "1m", "input_series": series, "alert_rule_test": checks})
    run_promtool(tests, "1m")
