"""Runs a real Prometheus with the example configuration and the shipped rules against two clusters."""

import contextlib
import http.client
import itertools
import json
import pathlib
import re
import shutil
import textwrap

import manual
import pytest
from agent import Agent
from cluster import Cluster, free_ports
from deadline import DEADLINE_S
from gateway import Gateway
from prerequisites import prepared
from third_party.other_products import isolated

RULES = manual.ROOT / "packaging/examples/prometheus/prometheus-alerts.yml"


class MonitoredCluster(Cluster):
    """A cluster with a gateway. `ports` has the metrics ports of each of the manual's jobs."""

    def __init__(self, env, name, n_members, **more):
        bridge, *members = free_ports(1 + n_members)
        self.ports = {"raft-kv": members, "raft-kv-bridge": [bridge]}
        super().__init__(env, n_members, name=name, bridge={"metrics_listen": f"tcp://127.0.0.1:{bridge}"}, **more)
        config = pathlib.Path(self.config)
        text = config.read_text(encoding="ascii")
        for k, port in zip(self.ids, members):
            text = text.replace(f"[member {k}]\n", f"[member {k}]\nmetrics_listen = tcp://127.0.0.1:{port}\n")
        config.write_text(text, encoding="ascii")

    def start(self):
        super().start()
        self.gateway = Gateway(self)
        self.ports["raft-kv-http"] = [self.gateway.port]


def with_targets(block, ports):
    return re.sub(r"targets: .*", f"targets: {[f'127.0.0.1:{port}' for port in ports]}", block)


def configuration(shop, billing):
    """Returns the example with the clusters' addresses, and with shorter intervals."""
    head, *jobs = re.split(r"(?=  - job_name)", RULES.with_name("prometheus.yml").read_text(encoding="utf-8"))
    lines = [head.replace("15s", "2s")]
    second_entry = textwrap.indent(manual.block("metrics", "A port for each program", "targets"), " " * 6)
    for job in jobs:
        name = re.search(r"job_name: (.*)", job)[1]
        lines += [with_targets(job, shop.ports.get(name, [])), with_targets(second_entry, billing.ports.get(name, []))]
    return "\n".join(lines) + "\n"


class Prometheus:
    """Listens on the loopback interface, and ends with the cluster. Prometheus sends no telemetry, and this one has no Alertmanager."""

    def __init__(self, cluster, config):
        self.cluster, self.port = cluster, free_ports(1)[0]
        shutil.copy(RULES, cluster.dir)
        pathlib.Path(cluster.dir, "prometheus.yml").write_text(config, encoding="utf-8")
        command = isolated(cluster.dir, prepared("promtool") / "prometheus", f"--config.file={cluster.dir}/prometheus.yml",
                           f"--storage.tsdb.path={cluster.dir}/samples", f"--web.listen-address=127.0.0.1:{self.port}")
        cluster.launch("prometheus", command, lambda process: "Server is ready" in process.log_since_start())

    def get(self, path):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=DEADLINE_S)) as connection:
            connection.request("GET", f"/api/v1/{path}")
            return json.load(connection.getresponse())["data"]

    def critical(self, *states):
        """Returns the critical alerts that are in one of the states, each as its cluster and its name."""
        alerts = [alert["labels"] for alert in self.get("alerts")["alerts"] if alert["state"] in states]
        return {(labels.get("cluster"), labels["alertname"]) for labels in alerts if labels["severity"] == "critical"}

    def wait(self, what, observe, expected):
        seen = []
        try:
            self.cluster.wait(what, lambda: seen.append(observe()) or seen[-1] == expected, timeout=2 * DEADLINE_S, interval=0.5)
        except TimeoutError as error:
            raise AssertionError(f"{error}, but saw {seen[-1]} instead of {expected}") from None


@pytest.mark.elections
def test_outages_of_two_clusters_raise_alerts(env):
    """One cluster loses its quorum, while the other has a full store and a dead gateway. Each gets its own critical alerts, which end with the repair."""
    prepared("promtool")
    with MonitoredCluster(env, "shop", 1, raft={"store_max": "1MiB"}) as shop, MonitoredCluster(env, "billing", 2, patient=False) as billing:
        shop.ports["raft-kv-agent"] = free_ports(1)
        Agent(shop, options=["--metrics", f"tcp://127.0.0.1:{shop.ports['raft-kv-agent'][0]}"])
        prometheus = Prometheus(shop, configuration(shop, billing))
        n_targets = sum(len(ports) for cluster in (shop, billing) for ports in cluster.ports.values())
        prometheus.wait("all targets", lambda: [target["health"] for target in prometheus.get("targets")["activeTargets"]], ["up"] * n_targets)
        prometheus.wait("no outage", lambda: prometheus.critical("pending", "firing"), set())

        billing.members[2].kill()
        shop.gateway.process.kill()
        numbers = itertools.count()
        with shop.connect() as client:
            shop.wait("a full store", lambda: client.ask("put", f"fill/{next(numbers)}", b"v" * 20_000)[:2] == [b"ERR", b"store_full"], interval=0)
        # The rules keep their delays, so the test waits only for the shortest one. test_alerts.py checks that the other alerts fire, too.
        outages = {("billing", "RaftNoLeader"), ("billing", "RaftBridgeOutage"), ("billing", "RaftHttpOutage"),
                   ("shop", "RaftWritesFail"), ("shop", "RaftBridgeOrGatewayDown")}
        prometheus.wait("the outages", lambda: prometheus.critical("pending", "firing"), outages)
        prometheus.wait("RaftNoLeader to fire", lambda: ("billing", "RaftNoLeader") in prometheus.critical("firing"), True)
        rules = prometheus.get("rules")["groups"][0]["rules"]
        assert not [rule for rule in rules if rule["health"] != "ok" or rule["name"] == "RaftTargetsMislabelled" and rule["alerts"]]

        billing.members[2].start()
        shop.gateway.process.start()
        with shop.connect() as client:
            shop.wait("the deletion", lambda: client.ask("txn", "clear", "fill/")[0] != b"ERR")
        prometheus.wait("the alerts to end", lambda: prometheus.critical("pending", "firing"), set())
