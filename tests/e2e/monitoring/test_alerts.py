"""Lets promtool evaluate the shipped alerting rules against the samples of a whole site, in which one thing goes wrong at a time."""

import json
import re
import subprocess

import manual
import pytest
from prerequisites import prepared
from variants import variants

RULES = manual.ROOT / "packaging/examples/prometheus/prometheus-alerts.yml"
MEMBERS = ("m1", "m2", "m3")
# There is one sample a minute. A fault begins in the minute FAULT, and the alerts are compared in the minute END.
FAULT, END = 5, 25
ALL_MEMBERS_DOWN = [f"RaftMemberDown warning {member}" for member in MEMBERS]


def instance_of(network, target):
    """The bridge, the gateway and the agent share a host, and each other target has its own."""
    port = {"bridge": 7600, "agent": 7602, "gateway": 7603}.get(target)
    return f"{network}-clients:{port}" if port else f"{network}-{target}"


class Cluster:
    """The samples of a healthy cluster, whose leader is m1. It also has a bridge, a gateway, an agent, and a reporter of connected services."""

    def __init__(self, name, job="raft-kv", has_label=True, node_job="node", members=MEMBERS, network=None):
        self.name, self.members, self.samples = name, members, {}
        jobs = dict.fromkeys(members, job) | {"bridge": f"{job}-bridge", "gateway": f"{job}-http", "agent": f"{job}-agent", "node": node_job}
        self.labels = {target: f'job="{job}",instance="{instance_of(network or name, target)}"' + f',cluster="{name}"' * has_label
                       for target, job in jobs.items()}
        for target in jobs:
            self.set(target, {"up": 1, "raftkv_executable_replaced": 0}, start=0)
        for member in members:
            self.set(member, {"raftkv_has_leader": 1, "raftkv_is_leader": int(member == "m1"), "raftkv_term": 1, "process_start_time_seconds": 0,
                              "raftkv_last_index": lambda minute: 100 * minute + 5, "raftkv_commit_index": lambda minute: 100 * minute}, start=0)
        self.set("bridge", {"raftkv_bridge_has_leader": 1, "raftkv_bridge_connections": 9, "raftkv_bridge_connections_limit": 10,
                            'raftkv_bridge_port_closed{setting="app_listen"}': 0}, start=0)
        self.set("gateway", {"raftkv_http_outage": 0}, start=0)
        self.set("agent", {"raftkv_agent_published": 1, 'raftkv_agent_local_instances{status="passing"}': 1}, start=0)
        self.set("node", {"raftkv_sync_listed_timestamp_seconds": lambda minute: 60 * minute}, start=0)

    def set(self, targets, values, start=FAULT, minutes=END + 1):
        """Changes some metrics of the targets. A value is a number, a function of the minute, or None for no sample."""
        for target in targets.split():
            for metric, value in values.items():
                samples = self.samples.setdefault((target, metric), [None] * (END + 1))
                for minute in range(start, min(start + minutes, END + 1)):
                    samples[minute] = value(minute) if callable(value) else value

    def stop(self, targets, up=0, **when):
        for target in targets.split():
            self.set(target, {metric: None for each, metric in self.samples if each == target} | {"up": up}, **when)

    def series(self):
        for (target, metric), samples in self.samples.items():
            name, _, labels = metric.rstrip("}").partition("{")
            values = " ".join("stale" if sample is None else str(sample) for sample in samples)
            yield {"series": f"{name}{{{self.labels[target]},{labels}}}", "values": values}


def alarm(name):
    return {f'raftkv_alarm{{alarm="{name}"}}': 1}


def lose_quorum(cluster):
    cluster.stop("m1 m2")
    cluster.set("m3", {"raftkv_has_leader": 0})


def hang_disks_and_lose_leader(cluster):
    """A member whose disk hangs starts no election, so it keeps naming the dead leader."""
    cluster.stop("m1")
    cluster.set("m2 m3", alarm("disk_stalled"))


def cut_off_follower(cluster):
    cluster.set("m3", {"raftkv_has_leader": 0, "raftkv_last_index": 505, "raftkv_commit_index": 500})
    cluster.set("m1", {'raftkv_peer_silent{peer="3"}': 1})


def fill_disks_of_followers(cluster):
    """The leader has no alarm of its own, but cannot commit."""
    cluster.set("m2 m3", alarm("disk_full"))
    cluster.set("m1 m2 m3", {"raftkv_last_index": 505, "raftkv_commit_index": 500})


def fill_all_disks(cluster):
    """A leader with a full disk transfers the leadership, so the alert must not depend on one member."""
    for k, member in enumerate(MEMBERS):
        cluster.set(member, alarm("disk_full") | {"raftkv_is_leader": lambda minute, k=k: int(minute % 3 == k)})


def crash_repeatedly(cluster):
    cluster.set("m1", {"process_start_time_seconds": lambda minute: 60 * minute})
    cluster.set("m1 m2 m3", {"raftkv_term": lambda minute: minute})


def crash_with_pauses(cluster):
    """The member is down for three minutes of four, which is never long enough for RaftMemberDown."""
    cluster.set("m3", {"process_start_time_seconds": lambda minute: 240 * (minute // 4)}, start=0)
    for minute in range(1, END, 4):
        cluster.stop("m3", start=minute, minutes=3)


def use_quota(cluster, percent):
    cluster.set("m1 m2 m3", {'raftkv_application_bytes{socket="mail"}': percent, 'raftkv_application_limit_bytes{socket="mail"}': 100,
                             'raftkv_application_bytes{socket="unlimited"}': 1000})


def lose_reporter(cluster):
    cluster.set("node", {'raftkv_sync_behind{host="a",unit="web"}': 1}, start=0)
    cluster.stop("node", up=None)


# Each fault has the alerts that it must raise, and no others. An alert is its name, its severity, and its target if it has one.
FAULTS = {
    "nothing": (lambda cluster: None, []),
    "no quorum": (lose_quorum, ["RaftNoLeader critical", *ALL_MEMBERS_DOWN[:2]]),
    "all members down": (lambda cluster: cluster.stop("m1 m2 m3"), ["RaftNoLeader critical", *ALL_MEMBERS_DOWN]),
    "members never started": (lambda cluster: cluster.stop("m1 m2 m3", start=0), ["RaftNoLeader critical", *ALL_MEMBERS_DOWN]),
    "hung disks, dead leader": (hang_disks_and_lose_leader, ["RaftNoLeader critical", ALL_MEMBERS_DOWN[0], "RaftAlarm warning m2", "RaftAlarm warning m3"]),
    "follower down": (lambda cluster: cluster.stop("m3"), ALL_MEMBERS_DOWN[2:]),
    "follower cut off": (cut_off_follower, ["RaftMemberNotHeard warning m1"]),
    "full store": (lambda cluster: cluster.set("m1", alarm("store_full")), ["RaftWritesFail critical", "RaftAlarm warning m1"]),
    "nearly full store": (lambda cluster: cluster.set("m1", alarm("store_nearly_full")), ["RaftAlarm warning m1"]),
    "deleted data": (lambda cluster: cluster.set("m1", alarm("data_deleted")), ["RaftWritesFail critical", "RaftAlarm warning m1"]),
    "one full disk": (lambda cluster: cluster.set("m2", alarm("disk_full")), ["RaftAlarm warning m2"]),
    "two full disks": (fill_disks_of_followers, ["RaftWritesFail critical", "RaftAlarm warning m2", "RaftAlarm warning m3"]),
    "three full disks": (fill_all_disks, ["RaftWritesFail critical", *(f"RaftAlarm warning {member}" for member in MEMBERS)]),
    "log conflict": (lambda cluster: cluster.set("m2", {"raftkv_log_conflict_index": 7}), ["RaftLogConflict critical m2"]),
    "many elections": (lambda cluster: cluster.set("m1 m2 m3", {"raftkv_term": lambda minute: minute // 3 + 1}), ["RaftManyElections warning"]),
    "crashing leader": (crash_repeatedly, ["RaftManyElections warning", "RaftKeepsRestarting warning m1"]),
    "crashing follower": (crash_with_pauses, ["RaftKeepsRestarting warning m3"]),
    "crashing programs": (lambda cluster: cluster.set("bridge gateway agent node", {"process_start_time_seconds": lambda minute: 60 * minute}),
                          [f"RaftKeepsRestarting warning {target}" for target in ("bridge", "gateway", "agent")]),
    "nearly full quota": (lambda cluster: use_quota(cluster, 90), ["RaftQuotaNearlyFull warning"]),
    "quota with space": (lambda cluster: use_quota(cluster, 89), []),
    "many leases": (lambda cluster: cluster.set("m1", {"raftkv_client_leases": 30000}), ["RaftManyLeases warning"]),
    "bridge down": (lambda cluster: cluster.stop("bridge"), ["RaftBridgeOrGatewayDown critical bridge"]),
    "bridge never started": (lambda cluster: cluster.stop("bridge", start=0), ["RaftBridgeOrGatewayDown critical bridge"]),
    "bridge rarely up": (lambda cluster: cluster.set("bridge", {"up": lambda minute: int(minute % 5 == 0)}), ["RaftBridgeOrGatewayDown critical bridge"]),
    "bridge cut off": (lambda cluster: cluster.set("bridge", {"raftkv_bridge_has_leader": 0}), ["RaftBridgeOutage critical bridge"]),
    "bridge stuck": (lambda cluster: cluster.set("bridge", {'raftkv_bridge_stuck{cause="slow"}': 1}), ["RaftBridgeOutage critical bridge"]),
    "bridge at its limit": (lambda cluster: cluster.set("bridge", {"raftkv_bridge_connections": 10}), ["RaftBridgeOutage critical bridge"]),
    "closed port": (lambda cluster: cluster.set("bridge", {'raftkv_bridge_port_closed{setting="app_listen"}': 1}), ["RaftPortClosed critical bridge"]),
    "gateway down": (lambda cluster: cluster.stop("gateway"), ["RaftBridgeOrGatewayDown critical gateway"]),
    "gateway cut off": (lambda cluster: cluster.set("gateway", {"raftkv_http_outage": 1}), ["RaftHttpOutage critical gateway"]),
    "agent down": (lambda cluster: cluster.stop("agent"), ["RaftAgentDown warning agent"]),
    "agent cut off": (lambda cluster: cluster.set("agent", {"raftkv_agent_published": 0}), ["RaftAgentCannotPublish warning agent"]),
    "service behind": (lambda cluster: cluster.set("node", {'raftkv_sync_behind{host="a",unit="web"}': 1}), ["RaftSyncBehind warning"]),
    "timer stopped": (lambda cluster: cluster.set("node", {"raftkv_sync_listed_timestamp_seconds": 300}), ["RaftSyncUnknown warning node"]),
    "reporter lost": (lose_reporter, ["RaftSyncUnknown warning node"]),
}
# Each setup has the arguments of the cluster with the fault, and those of a healthy cluster beside it.
SETUPS = {
    "one_job_without_labels": ({"has_label": False}, None),
    "shared_jobs": ({}, {}),
    "same_addresses": ({}, {"network": "billing"}),
    "own_jobs": ({"job": "raft-kv-billing", "has_label": False, "node_job": "node-billing"}, {"has_label": False}),
}


def case(title, clusters, alerts, ever=False):
    """Returns a test for promtool. Exactly these alerts of the first cluster must fire at the end, or with `ever` at any time."""
    firing = 'ALERTS{alertstate="firing"}'
    firing = f"max_over_time({firing}[{END}m])" if ever else firing
    expected = []
    for name, severity, *target in map(str.split, alerts):
        instance = "".join(f',instance="{instance_of(clusters[0].name, each)}"' for each in target)
        expected.append({"labels": f'{{alertname="{name}",severity="{severity}"{instance}}}', "value": 1})
    # promtool does not print the name of a failed test, but it prints the expression with its comment.
    checks = [{"expr": f"count by (alertname, severity, instance) ({firing}) # {title}", "eval_time": f"{END}m", "exp_samples": expected}]
    if clusters and "cluster=" in clusters[0].labels["m1"]:
        checks.append({"expr": f'ALERTS{{cluster!="{clusters[0].name}"}} # {title}', "eval_time": f"{END}m", "exp_samples": []})
    return {"interval": "1m", "input_series": [series for cluster in clusters for series in cluster.series()], "promql_expr_test": checks}


@pytest.fixture
def evaluate(tmp_path):
    def run(*cases):
        (tmp_path / "cases.yml").write_text(json.dumps({"rule_files": [str(RULES)], "evaluation_interval": "1m", "tests": cases}), encoding="utf-8")
        result = subprocess.run([prepared("promtool") / "promtool", "test", "rules", tmp_path / "cases.yml"], capture_output=True, text=True,
                                timeout=200, check=False)
        assert result.returncode == 0, result.stdout + result.stderr

    return run


@pytest.mark.parametrize("setup", variants(SETUPS, in_ci=["shared_jobs"]))
def test_each_fault_raises_its_alerts(evaluate, setup):
    """A fault raises a critical alert exactly if clients lose the store, also beside a healthy cluster."""
    faulty, healthy = SETUPS[setup]
    cases = []
    for title, (cause, alerts) in FAULTS.items():
        clusters = [Cluster("billing", **faulty), *([] if healthy is None else [Cluster("shop", **healthy)])]
        cause(clusters[0])
        cases.append(case(title, clusters, alerts))
    evaluate(*cases)


# Each form has the instance of a program, and the address of its host. The first three give each program a port of its own.
ADDRESSES = {"own ports": ("10.0.0.{k}:760{n}", "10.0.0.{k}"), "IPv6": ("[fd00::{k}]:760{n}", "[fd00::{k}]"), "names": ("host{k}", "host{k}"),
             "monitoring port": ("10.0.0.{k}:7700/{program}", "10.0.0.{k}:7700"), "tunnels": ("localhost:770{k}/{program}", "localhost:770{k}")}


class Hosts(Cluster):
    """A cluster whose three hosts have all programs. The targets of host 3 are m3, bridge3, gateway3, agent3, and perhaps port3."""

    def __init__(self, name, form):
        super().__init__(name)
        instance, self.address = ADDRESSES[form]
        self.targets = {k: f"m{k} bridge{k} gateway{k} agent{k}" for k in (1, 2, 3)}
        jobs = {"m": "raft-kv", "bridge": "raft-kv-bridge", "gateway": "raft-kv-http", "agent": "raft-kv-agent"}
        self.samples = {key: samples for key, samples in self.samples.items() if key[0] in MEMBERS}
        for k in self.targets:
            for n, (program, job) in enumerate(jobs.items()):
                self.labels[f"{program}{k}"] = f'job="{job}",cluster="{name}",instance="{instance.format(k=k, n=n, program=program)}"'
            if "/" in instance:
                self.labels[f"port{k}"] = f'job="raft-monitor-{name}",cluster="{name}",instance="{self.address.format(k=k)}"'
                self.targets[k] += f" port{k}"
            self.set(self.targets[k], {"up": 1, "raftkv_executable_replaced": 0}, start=0)


def host_case(title, hosts, alerts, neighbours=()):
    """Returns a test in which exactly these alerts fire at any time. An alert is its name, its severity, and its host if it names one."""
    expected = [{"labels": f'{{alertname="{name}",severity="{severity}",cluster="{hosts.name}"'
                           + "".join(f',address="{hosts.address.format(k=k)}"' for k in host) + "}", "value": 1}
                for name, severity, *host in map(str.split, alerts)]
    firing = f'count by (alertname, severity, cluster, address) (max_over_time(ALERTS{{alertstate="firing"}}[{END}m])) # {title}'
    return {"interval": "1m", "input_series": [series for cluster in (hosts, *neighbours) for series in cluster.series()],
            "promql_expr_test": [{"expr": firing, "eval_time": f"{END}m", "exp_samples": expected}]}


def lose_host(hosts):
    """Prometheus scrapes the targets at different times, so it misses the bridge first."""
    hosts.stop("bridge3")
    hosts.stop(hosts.targets[3], start=FAULT + 1)
    hosts.set("m1", {'raftkv_peer_silent{peer="3"}': 1})


def lose_bridge_beside_crashes(hosts):
    """The host seems dead for four minutes of five, which must not restart the wait of the bridge's alert."""
    hosts.stop("bridge3")
    for minute in range(FAULT, END, 5):
        hosts.stop(hosts.targets[3], start=minute, minutes=4)
    hosts.stop("gateway3", up=None)


@pytest.mark.parametrize("form", ADDRESSES)
def test_a_dead_host_raises_one_critical_alert(evaluate, form):
    """A dead host's programs raise no alerts of their own. A dead program on a live host does, and a reboot raises nothing."""
    faults = {"dead host": (lose_host, ["RaftHostDown critical 3", "RaftMemberNotHeard warning"]),
              "reboot": (lambda hosts: hosts.stop(hosts.targets[3], minutes=5), []),
              "dead bridge": (lambda hosts: hosts.stop("bridge3"), ["RaftBridgeOrGatewayDown critical"]),
              "dead gateway and member": (lambda hosts: hosts.stop("gateway3 m3"), ["RaftBridgeOrGatewayDown critical", "RaftMemberDown warning"]),
              "dead bridge beside crashes": (lose_bridge_beside_crashes, ["RaftBridgeOrGatewayDown critical"])}
    cases = []
    for title, (cause, alerts) in faults.items():
        hosts = Hosts("billing", form)
        cause(hosts)
        cases.append(host_case(title, hosts, alerts, [Hosts("shop", form)]))
    evaluate(*cases)


def test_a_monitoring_port_that_never_replied_raises_alerts(evaluate):
    """A Prometheus that starts while a port is down learns of none of that host's programs. The port's own target raises the alerts."""
    cases = []
    for title, lost, alerts in ("one host", [3], []), ("all hosts", [1, 2, 3], ["RaftNoLeader critical"]):
        hosts = Hosts("billing", "monitoring port")
        for k in lost:
            hosts.stop(hosts.targets[k], up=None, start=0)
            hosts.set(f"port{k}", {"up": 0}, start=0)
        cases.append(host_case(title, hosts, alerts + [f"RaftHostDown critical {k}" for k in lost], [Cluster("shop")]))
    evaluate(*cases)


def test_a_pending_restart_raises_an_alert(evaluate):
    """A host whose programs were replaced, or lack the metric, has one warning after half an hour. A timely restart or a dead program has none."""
    replaced = {"a:1": "1x40", "a:2": "1x40", "a:3": "0x40", "old:1": "stale", "restarted:1": "1x25 0x14", "down:1": "stale"}
    series = [{"series": f'{metric}{{job="raft-kv",cluster="shop",instance="{instance}"}}', "values": values} for instance, samples in replaced.items()
              for metric, values in (("raftkv_executable_replaced", samples), ("up", "0x40" if instance == "down:1" else "1x40"))]
    checks = [{"expr": 'count by (address) (ALERTS{alertname="RaftRestartPending",alertstate="firing",severity="warning"})', "eval_time": at,
               "exp_samples": [{"labels": f'{{address="{host}"}}', "value": 1} for host in hosts]} for at, hosts in (("29m", []), ("31m", ["a", "old"]))]
    evaluate({"interval": "1m", "input_series": series, "promql_expr_test": checks})


def test_planned_restarts_raise_nothing(evaluate):
    """Every host is upgraded and then rebooted for four minutes, and each of these restarts moves the leadership."""
    cases = []
    for members, reboot_minutes in (MEMBERS, 4), (tuple(f"m{k}" for k in range(1, 8)), 1):
        cluster, minute = Cluster("shop", members=members), 2
        restarts = [(k, minutes) for minutes in (0, reboot_minutes) for k in range(len(members))]
        for term, (k, minutes) in enumerate(restarts, 2):
            member, successor = members[k], members[(k + 1) % len(members)]
            cluster.set(" ".join(members), {"raftkv_term": term, "raftkv_is_leader": 0}, start=minute)
            cluster.set(successor, {"raftkv_is_leader": 1}, start=minute)
            cluster.set(successor, {f'raftkv_peer_silent{{peer="{member}"}}': 1}, start=minute, minutes=minutes)
            cluster.set(member, {"process_start_time_seconds": 60 * minute}, start=minute)
            cluster.stop(member, start=minute, minutes=minutes)
            minute += minutes + 1
        assert minute <= END
        for start in 0, 1, 2, 3, FAULT:  # The programs also restart for a rollback and a second upgrade.
            cluster.set("bridge gateway agent", {"process_start_time_seconds": 60 * start}, start=start)
        cluster.stop("bridge gateway agent node", minutes=4)
        cases.append(case(f"{len(members)} members", [cluster], [], ever=True))
    evaluate(*cases)


def test_a_new_leader_with_a_shorter_log_raises_nothing(evaluate):
    """Entries that were truncated do not count as waiting for their commit."""
    cluster = Cluster("shop")
    cluster.set("m1", {"raftkv_last_index": lambda minute: 1000 - minute, "raftkv_commit_index": lambda minute: 1000 - minute})
    evaluate(case("truncated", [cluster], [], ever=True))


def test_another_reporter_ends_the_alert(evaluate):
    """A lost reporter of connected services is not missed if another host reports for its cluster, or if only its labels have changed."""
    lost, successor, unlabelled = Cluster("shop"), Cluster("shop"), Cluster("shop", has_label=False)
    for cluster in lost, successor:
        cluster.set("node", {'raftkv_sync_behind{machine_id="a",unit="web"}': 0}, start=0)
    lost.stop("node", up=None, start=10)
    successor.labels["node"] = successor.labels["node"].replace("shop-node", "shop-successor")
    successor.samples = {key: samples for key, samples in successor.samples.items() if key[0] == "node"}
    renamed = Cluster("old", network="shop")
    for cluster in unlabelled, renamed:
        cluster.stop(" ".join(cluster.labels), up=None)
    evaluate(case("successor", [lost, successor], [], ever=True), case("new label", [Cluster("shop"), unlabelled], []),
             case("other label", [Cluster("shop"), renamed], []))


def test_an_old_report_raises_only_its_own_alert(evaluate):
    """One of two reporters keeps an old file, which shows a service that has caught up since, and lacks a new one."""
    old, fresh = Cluster("shop"), Cluster("shop")
    web = 'raftkv_sync_behind{machine_id="a",unit="web"}'
    old.set("node", {web: 1, "raftkv_sync_listed_timestamp_seconds": 0}, start=0)
    fresh.set("node", {web: 0, 'raftkv_sync_behind{machine_id="a",unit="new"}': 0}, start=0)
    fresh.labels["node"] = fresh.labels["node"].replace("shop-node", "shop-fresh")
    fresh.samples = {key: samples for key, samples in fresh.samples.items() if key[0] == "node"}
    evaluate(case("old report", [old, fresh], ["RaftSyncUnknown warning node"]))


def test_labels_that_would_hide_a_fault_raise_an_alert(evaluate):
    """The rules say so if they cannot tell two clusters apart, cannot recognise a job, or get no samples at all."""
    misplaced = Cluster("shop")
    misplaced.labels["gateway"] = misplaced.labels["gateway"].replace("raft-kv-http", "raft-kv")
    other_names = case("other names", [Cluster("shop", job="shop")], ["RaftTargetsMislabelled warning"])
    other_names["promql_expr_test"][0]["exp_samples"][0]["value"] = 4  # Each of the four jobs has an alert.
    reporters = [Cluster("billing", job="raft-kv-billing", has_label=False), Cluster("shop", has_label=False)]
    for cluster in reporters:
        cluster.set("node", {f'raftkv_sync_behind{{machine_id="{cluster.name}",unit="web"}}': 0})
    evaluate(case("no labels", [Cluster("billing", has_label=False), Cluster("shop", has_label=False)], ["RaftTargetsMislabelled warning"]),
             case("a gateway among the members", [misplaced], ["RaftTargetsMislabelled warning"]), other_names,
             case("reporters without labels", reporters, ["RaftTargetsMislabelled warning"]), case("no targets", [], ["RaftNoLeader critical"]))


def test_slow_rules_keep_clusters_apart(evaluate):
    """Another cluster's backup or new instance hides nothing, and a cluster that was retired or relabelled needs no backup."""
    backup = 'raftkv_last_backup_timestamp_seconds{job="raft-kv",instance="%s",cluster="%s"}'
    instances = 'raftkv_agent_local_instances{job="raft-kv-agent",instance="%s",cluster="%s",status="passing"}'
    old = "-200000"  # The test's clock begins in 1970.
    series = {backup % ("a", "billing"): f"{old}x80", backup % ("b", "shop"): "0x80", backup % ("c", "retired"): f"{old}x5 stale",
              instances % ("a", "billing"): "2x65 1x14", instances % ("b", "shop"): "1x65 2x14"}
    names = ("RaftBackupTooOld", "RaftInstanceMissing")
    check = {"expr": f'count by (alertname, cluster) (ALERTS{{alertstate="firing",alertname=~"{"|".join(names)}"}})', "eval_time": "80m",
             "exp_samples": [{"labels": f'{{alertname="{name}",cluster="billing"}}', "value": 1} for name in names]}
    evaluate({"interval": "1m", "input_series": [{"series": name, "values": values} for name, values in series.items()], "promql_expr_test": [check]})


def test_every_join_includes_the_cluster():
    """No join or aggregation mixes clusters, except to find that all members' metrics are missing, or that a reporter has got its label."""
    rules = re.sub(r"#.*", "", RULES.read_text(encoding="utf-8"))
    for exception in "or on () absent(raftkv_has_leader)", "max by (instance) (raftkv_sync_listed_timestamp_seconds)":
        rules = rules.replace(exception, "", 1)
    clauses = re.findall(r"\b(on|by|ignoring|without) *\((.*?)\)", rules)
    assert clauses and not [(word, labels) for word, labels in clauses if ("cluster" in labels.split(", ")) != (word in ("on", "by"))]
    assert not re.findall(r"\b(?:sum|min|max|avg|count|group) *\(.*", rules)


def test_the_manual_has_every_alert():
    """The troubleshooting page has exactly the alerts of the rules, each with its severity."""
    shipped = dict(re.findall(r"alert: (\w+)\n.*?severity: (\w+)", RULES.read_text(encoding="utf-8"), re.S))
    documented = {name: severity for severity, heading in (("critical", "Critical alerts"), ("warning", "Warning alerts"))
                  for name in manual.terms(manual.section("troubleshooting", heading))}
    assert documented == shipped
