"""Checks promises of SECURITY.md that belong to no single program."""

import collections
import contextlib
import re

import manual
import pytest
from cluster import Cluster, wait_for
from gateway import Gateway
from scrape import Metrics, get
from store_clients.protocol_clients import Line, Redis, Rejected
from store_clients.watcher import Watcher

SANDBOX = {"CapabilityBoundingSet": [""], "NoNewPrivileges": ["yes"], "ProtectSystem": ["strict"], "ProtectHome": ["yes"], "PrivateDevices": ["yes"]}
CREDENTIALS = {
    "raft@": ["private/cluster.key", "private/member-%i.key"],
    "raft-bridge": ["private/bridge.key", "private/redis.password"],
    "raft-http": ["private/http.token"],
    "raft-http@": ["tokens/%i.token"],
    "raft-agent": [],
    "raft-monitor": [],
}


def read_unit(path):
    """Returns the list of values for each setting."""
    settings = collections.defaultdict(list)
    for name, value in re.findall(r"^(\w+)=(.*)", path.read_text(encoding="utf-8"), re.M):
        settings[name].append(value)
    return settings


@pytest.mark.quick
def test_daemons_are_confined():
    """Each daemon but sync is unprivileged and sandboxed, and gets only its own secrets. The gateways and the relay for metrics have no network.
    The tests on booted hosts limit only the total score of systemd-analyze, which one missing setting need not exceed."""
    units = {path.stem: read_unit(path) for path in (manual.ROOT / "systemd").glob("*.service")}
    assert {name for name, unit in units.items() if unit["Type"] != ["oneshot"]} == {*CREDENTIALS, "raft-sync@"}
    for name, files in CREDENTIALS.items():
        unit = units[name]
        assert (unit["User"] or unit["DynamicUser"] == ["yes"]) and not {"root", "0"} & set(unit["User"]), name
        assert unit["ExecStart"][0].startswith("/"), f"a prefix such as + lifts the sandbox of {name}"
        assert {setting: unit[setting] for setting in SANDBOX} == SANDBOX and "@system-service" in unit["SystemCallFilter"], name
        assert [credential.partition(":/etc/raft/")[2] for credential in unit["LoadCredential"]] == files, name
    for name in ("raft-http", "raft-http@", "raft-monitor"):
        assert (units[name]["PrivateNetwork"], units[name]["RestrictAddressFamilies"]) == (["yes"], ["AF_UNIX"]), name
    assert units["raft-http@"]["SupplementaryGroups"] == ["raft-app-%i"], "an application's gateway must not reach the main socket"


def test_monitoring_shows_no_keys_or_values(env):
    """What members, bridges and gateways serve without authentication names no key, value, lock, lease or channel, even after errors."""
    raft = {"metrics_listen": "{dir}/member.metrics", "store_max": "1MiB"}
    with Cluster(env, n_members=1, raft=raft, bridge={"metrics_listen": "{dir}/bridge.metrics"}) as cluster, contextlib.ExitStack() as stack:
        http, member, bridge = Gateway(cluster), f"{cluster.dir}/member.metrics", f"{cluster.dir}/bridge.metrics"
        line, holder, redis = (stack.enter_context(kind(cluster.socket)) for kind in (Line, Line, Redis))
        stack.enter_context(Watcher(cluster.socket, "watch", "secret")).wait_at()
        line.call("lease grant secret-lease 1h")
        assert http.put("secret-key", "secret-value") and holder.hold("secret-lock", "secret-holder")
        line.call("txn equal secret-lock secret-holder delete secret-lock")
        holder.expect_lost()
        redis.call("PUBLISH", "secret-channel", "secret-message")
        line.put("secret-first", b"secret" * 170000)  # This fills the store.
        for words in (["HSET", "secret-hash", "secret-field", "1"], ["EVAL", "return 'secret'", 1, "secret-key"], ["SET", "secret-next", b"secret" * 100000]):
            with pytest.raises(Rejected):
                redis.call(*words)
        assert http.request("PUT", "/v1/kv/secret-key?acquire=secret-session").status >= 400
        assert Metrics(bridge).value("raftkv_bridge_redis_rejected_total", command="hset") == 1
        wait_for(lambda: "store-full" in get(bridge, "/state.json")[1], "the member's events to reach the dashboard", interval=0.1)

        pages = [get(where, path)[1] for where in (member, bridge) for path in ("/metrics", "/state.json", "/healthz?verbose", "/readyz?verbose")]
        pages.append(http.request("GET", "/metrics", headers={}).body.decode())
        assert "raftkv_http_connections" in pages[-1]
        assert not re.findall(".{0,80}secret.{0,80}", "\n".join(pages))
