"""Compares docs/reference/metrics.md with what the three programs emit."""

import manual
import pytest
from cluster import Cluster
from operating.applications import app
from operating.exports import redis
from gateway import Gateway
from scrape import Metrics

# The page lists the values of these labels. Those of the others depend on the installation, or have a page of their own.
ENUMERATED = {"cause", "confirmed_by", "kind", "outcome", "protocol", "queue", "reason", "role", "state"}


def row_of(metrics, name):
    """Returns the table row that the page must have for a metric."""
    pairs = {pair for sample in (name, f"{name}_count") for labels in metrics.family(sample) for pair in labels}
    labels = sorted({label for label, _ in pairs})
    values = ", ".join(f"`{value}`" for label, value in sorted(pairs) if label in ENUMERATED)
    selector = f"{name}{{{','.join(labels)}}}" if labels else name
    return f"| `{selector}` | {metrics.helps[name]}{values and f' Label values: {values}.'} |"


def type_of(name):
    return "counter" if name.endswith("_total") else "histogram" if name.endswith("_duration_seconds") else "gauge"


@pytest.mark.quick
def test_the_reference_has_every_metric(env):
    """The page has exactly the metrics of a leader, a bridge and a gateway, with their types, labels and help texts."""
    sockets = {"app": {"prefix": "app/", "path": "{dir}/app.sock", "max": "1MiB"}}
    with Cluster(env, n_members=2, raft={"metrics_listen": "{dir}/%i.metrics"}, bridge={"metrics_listen": "{dir}/bridge.metrics"},
                 sockets=sockets) as cluster, cluster.connect() as client:
        assert redis(client, "LPUSH", "list", "item").startswith(b"-UNSUPPORTED")  # The metric of rejections appears with the first one.
        app(cluster, "add", "shop", "--cache", "1MiB")
        programs = {"Members": Metrics(f"{cluster.dir}/{cluster.wait_leader()}.metrics"), "Bridges": Metrics(f"{cluster.dir}/bridge.metrics"),
                    "HTTP gateways": Metrics(("127.0.0.1", Gateway(cluster).port))}
    corrections = []
    for heading, metrics in programs.items():
        assert metrics.types == {name: type_of(name) for name in metrics.helps}
        text = manual.section("metrics", heading) + manual.section("metrics", "All programs")
        documented = {line for line in text.splitlines() if line.startswith("| `")}
        emitted = {row_of(metrics, name) for name in metrics.types}
        corrections += [f"{heading}: add {row}" for row in sorted(emitted - documented)]
        corrections += [f"{heading}: remove {row}" for row in sorted(documented - emitted)]
    assert not corrections, "\n".join(["docs/reference/metrics.md is outdated:", *corrections])
