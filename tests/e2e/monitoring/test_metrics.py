"""What members tell a monitoring system: names and figures, health, and that no client of it disturbs the cluster."""

import json
import os
import re
import subprocess
import tempfile
import time

import manual
import pytest
from cluster import Cluster, Skip, free_ports, wait_for, words_ok
from environment import SLOW_ELECTIONS
from gateway import Gateway
from prerequisites import prepared
from scrape import Metrics, dial, get

NEGATIVE = 1
USAGE = 2
UNREACHABLE = 3
EXIT_CONFIG = 78
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "../../.."))
SOCKETS = {"metrics_listen": "{dir}/%i.metrics"}
QUEUES = (("raftkv_queue_items", "raftkv_queue_limit_items"), ("raftkv_queue_bytes", "raftkv_queue_limit_bytes"))


def where(cluster, k):
    return f"{cluster.dir}/{k}.metrics"


def check_names(metrics):
    """Every metric is explained, and Prometheus' own tool has nothing to say against them."""
    assert all(metrics.helps.get(name) for name in metrics.types), "a metric has no HELP line"
    result = subprocess.run(
        [prepared("promtool") / "promtool", "check", "metrics"],
        input=metrics.text.encode(),
        capture_output=True,
        timeout=300,
        check=False,
    )
    assert result.returncode == 0 and not result.stdout + result.stderr, f"promtool: {result}"


def check_histogram(metrics, name):
    """Buckets grow up to the count."""
    buckets = [value for labels, value in metrics.family(name + "_bucket").items()]
    assert buckets == sorted(buckets) and buckets[-1] == metrics.value(name + "_count"), f"{buckets}"


def test_the_gateway_counts_and_logs_failed_requests(env):
    """The metrics of raft-http count every reply. The journal has each cause of a failure once, and no token."""
    with Cluster(env, n_members=1) as cluster:
        http = Gateway(cluster)
        address = ("127.0.0.1", http.port)
        pending = http.send("GET", f"/v1/kv/a?index={http.read('a').index}")
        wait_for(lambda: Metrics(address).value("raftkv_http_blocking_queries") == 1, "the query to wait")
        assert http.put("a") and pending.reply().status == 200
        for _ in range(20):
            assert http.request("GET", f"/v1/kv/a?token={http.token}x", headers={}).status == 403
            assert http.request("PUT", "/v1/kv/a", headers={"Content-Length": "many"}).status == 400
        metrics = Metrics(address)
        assert [metrics.value("raftkv_http_requests_total", code=code) for code in (400, 403, 404, 500)] == [20, 20, 1, 0]
        assert metrics.value("raftkv_http_blocking_queries") == metrics.value("raftkv_http_outage") == 0
        wait_for(lambda: "not valid HTTP" in http.process.log_since_start(), "the journal")
        log = http.process.log_since_start()
        assert log.count("the token is wrong") == log.count("not valid HTTP") == 1 and http.token not in log
        check_names(metrics)


def test_every_metric_is_named_by_the_rules(env):
    """promtool accepts the metrics of a leader and of a follower, which has fewer."""
    with Cluster(env, n_members=3, raft=SOCKETS) as cluster:
        leader = cluster.wait_leader()
        metrics = Metrics(where(cluster, leader))
        check_names(metrics)
        follower = Metrics(where(cluster, cluster.followers(leader)[0]))
        check_names(follower)
        assert set(follower.types) < set(metrics.types), "a follower shows what only a leader knows"


def test_alerts_for_prometheus(env):
    """The sample's rules use figures and labels that exist, and raise an alert for a member that is down or not heard, for each alarm, and
    when no member tells of a leader."""
    rules = f"{TOP}/packaging/examples/prometheus/prometheus-alerts.yml"
    with open(rules, encoding="utf-8") as file:
        text = file.read()
    with Cluster(env, n_members=3, raft=SOCKETS) as cluster:
        metrics = Metrics(where(cluster, cluster.wait_leader()))
        names = {name.removesuffix("_bucket") for name in re.findall(r"\braftkv_\w+", text)}
        names -= set(manual.terms(manual.section("raft-agent", "Metrics")))
        for heading in "Bridges", "HTTP gateways", "Connected services":
            names -= {term.partition("{")[0] for term in manual.terms(manual.section("metrics", heading))}
        assert names and names <= set(metrics.types), names - set(metrics.types)
        assert 'raftkv_alarm{alarm="disk_full"} 0' in metrics.text
    shown = {
        "RaftMemberDown": ({"severity": "warning", "job": "raft-kv", "instance": "c"}, "c does not respond"),
        "RaftAlarm": ({"severity": "warning", "job": "raft-kv", "instance": "a", "alarm": "disk_full"}, "a: alarm disk_full"),
        "RaftMemberNotHeard": ({"severity": "warning", "job": "raft-kv", "instance": "a", "peer": "2"}, "The leader gets no replies from member 2"),
        "RaftHttpOutage": ({"severity": "critical", "job": "raft-kv-http", "instance": "a"}, "The HTTP gateway a cannot reach a quorum"),
        "RaftLogConflict": ({"severity": "critical", "job": "raft-kv", "instance": "a"}, "a has acknowledged writes that the leader lacks"),
        "RaftManyLeases": ({"severity": "warning", "job": "raft-kv"}, "87.5% of a limit for leases and sessions is in use"),
        "RaftSyncBehind": ({"severity": "warning", "host": "a", "unit": "web"}, "web on a lacks its present configuration, or has failed"),
        "RaftSyncUnknown": ({"severity": "warning", "instance": "b"}, "b no longer reports which hosts have their configuration"),
        "RaftNoLeader": ({"severity": "critical", "job": "raft-kv"}, re.search(r'summary: "(No member reports.*)"', text)[1]),
    }
    expected = []
    for name, (labels, summary) in shown.items():
        advice = re.search(rf'alert: {name}\n.*?description: "(.*?)"\n', text, re.S)[1]
        alert = {"exp_labels": labels, "exp_annotations": {"summary": summary, "description": advice}}
        expected.append({"eval_time": "6m" if name == "RaftMemberDown" else "5m", "alertname": name, "exp_alerts": [alert]})
    figures = {'up{job="raft-kv",instance="c"}': "0x40", 'raftkv_alarm{job="raft-kv",instance="a",alarm="disk_full"}': "1x40"}
    figures['raftkv_peer_silent{job="raft-kv",instance="a",peer="2"}'] = "1x40"
    figures['raftkv_http_outage{job="raft-kv-http",instance="a"}'] = "1x40"
    figures['raftkv_log_conflict_index{job="raft-kv",instance="a"}'] = "27x40"
    figures['raftkv_top_application_leases{job="raft-kv",instance="a"}'] = "7168x40"
    figures['raftkv_sync_behind{instance="a",host="a",unit="web"}'] = "1x40"
    figures['raftkv_sync_behind{instance="a",host="recent",unit="web"}'] = "0 1x39"
    figures['raftkv_sync_listed_timestamp_seconds{instance="a"}'] = "0+15x40"
    figures['raftkv_sync_listed_timestamp_seconds{instance="b"}'] = "-301x40"
    series = [{"series": name, "values": values} for name, values in figures.items()]
    with tempfile.NamedTemporaryFile("w", suffix=".yml", encoding="utf-8") as file:
        json.dump({"rule_files": [rules], "tests": [{"interval": "15s", "input_series": series, "alert_rule_test": expected}]}, file)
        file.flush()
        command = [prepared("promtool") / "promtool", "test", "rules", file.name]
        result = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    assert result.returncode == 0, result


@pytest.mark.faults
@pytest.mark.quick
def test_figures_follow_what_happens(env):
    """Writes, reads, elections, a dead peer: each shows where it should, and every queue shows its bound."""
    with Cluster(env, n_members=3, raft=SOCKETS) as cluster, cluster.connect() as client:
        leader = cluster.wait_leader()
        for number in range(50):
            words_ok(client.ask("put", b"k%d" % number, b"v"))
            client.ask("get", b"k%d" % number)
        cluster.wait_agreement()

        def without_entry_between():
            before, metrics, after = cluster.member_status()[leader], Metrics(where(cluster, leader)), cluster.member_status()[leader]
            return before["applied"] == after["last"] == metrics.value("raftkv_applied_index") and (metrics, after)

        metrics, status = wait_for(without_entry_between, "the metrics and the status of the same moment")
        assert metrics.value("raftkv_is_leader") == metrics.value("raftkv_has_leader") == 1
        assert metrics.value("raftkv_leader") == leader and metrics.value("raftkv_role", role="leader") == 1
        assert metrics.value("raftkv_term") == status["term"]
        assert metrics.value("raftkv_commit_index") == metrics.value("raftkv_applied_index") == status["applied"]
        assert metrics.value("raftkv_proposals_total", outcome="applied") >= 50
        assert metrics.value("raftkv_reads_total", outcome="answered") >= 50
        assert metrics.value("raftkv_keys") == 50 and metrics.value("raftkv_voters") == 3
        assert metrics.value("raftkv_sync_duration_seconds_count") > 0
        check_histogram(metrics, "raftkv_sync_duration_seconds")
        check_histogram(metrics, "raftkv_loop_turn_duration_seconds")
        for depths, limits in QUEUES:
            for labels, depth in metrics.family(depths).items():
                assert depth <= metrics.family(limits)[labels], f"{depths}{labels}"
            assert metrics.family(depths).keys() == metrics.family(limits).keys()
        victim = cluster.followers(leader)[0]
        cluster.members[victim].kill()

        def noticed():
            words_ok(client.ask("put", b"more", b"v"))
            now = Metrics(where(cluster, leader))
            return (
                now.value("raftkv_peer_connected", peer=victim) == 0
                and now.value("raftkv_peer_lag_entries", peer=victim) > 0
                and now.value("raftkv_peer_dropped_messages_total", peer=victim, reason="unconnected") > 0
                and now.value("raftkv_peer_silence_seconds", peer=victim) > 0
            )

        wait_for(noticed, f"the leader to show that member {victim} is gone")
        cluster.members[victim].start()


def test_refused_frames_and_suppressed_lines_are_counted(env):
    """Fifty frames that nobody understands: fifty in the metrics, some lines in the journal, the rest counted."""
    with Cluster(env, n_members=1, raft=SOCKETS) as cluster:
        cluster.wait_leader()
        with cluster.dial(1) as connection:
            connection.socket.sendall(b"".join(connection.encode(b"nonsense") for _ in range(50)))
            wait_for(lambda: Metrics(where(cluster, 1)).value("raftkv_client_refused_frames_total") == 50, "all frames to be refused", interval=0.11)
        metrics = Metrics(where(cluster, 1))
        lines = 50 - metrics.value("raftkv_journal_suppressed_lines_total")
        assert 0 < lines < 50
        wait_for(lambda: cluster.members[1].log_since_start().count("ignored a request of") == lines, "the journal to have the other lines")
        assert metrics.value("raftkv_journal_lines_total") > lines


@pytest.mark.elections
def test_the_bridge_tells_what_its_clients_do(env):
    """Names by the table and by promtool; requests, connections, bounds; ready only while a leader can be reached; bad
    clients of its metrics hold up nobody."""
    with Cluster(env, n_members=3, raft=SLOW_ELECTIONS, bridge={"metrics_listen": "{dir}/bridge.metrics"}) as cluster:
        with cluster.connect() as client, cluster.connect() as second:
            place = f"{cluster.dir}/bridge.metrics"
            for number in range(20):
                words_ok(client.ask("put", b"k%d" % number, b"v"))
                second.ask("get", b"k%d" % number)
            metrics = Metrics(place)
            check_names(metrics)
            check_histogram(metrics, "raftkv_bridge_loop_turn_duration_seconds")
            assert metrics.value("raftkv_bridge_connections") == 2
            assert metrics.value("raftkv_bridge_requests_total", kind="write") == 20
            assert metrics.value("raftkv_bridge_requests_total", kind="read") >= 20
            assert metrics.value("raftkv_bridge_leader") == cluster.wait_leader()
            wait_for(lambda: all(Metrics(place).value("raftkv_bridge_member_connected", member=k) == 1 for k in cluster.ids), "all connections")
            for unit in ("items", "bytes"):
                depths = metrics.family(f"raftkv_bridge_queue_{unit}")
                limits = metrics.family(f"raftkv_bridge_queue_limit_{unit}")
                assert depths.keys() == limits.keys() and all(depths[key] <= limits[key] for key in depths)
            crowd = [dial(place) for _ in range(20)]
            for number in range(50):
                words_ok(client.ask("put", b"k", b"%d" % number))
            assert get(place, "/healthz")[0] == 200
            for connection in crowd:
                connection.close()
            assert get(place, "/readyz") == (200, "[+]loop: running\n[+]clients: served\n[+]leader: known\nok\n")
            assert cluster.raftctl("transfer", "3").returncode == 0  # it lives on, without a majority
            # Between two leaders the bridge also reports none, which the wait below must not take for the loss of the quorum.
            wait_for(lambda: cluster.make_leader(3) or Metrics(place).value("raftkv_bridge_leader") == 3, "the bridge to find the new leader")
            for k in (1, 2):
                cluster.members[k].kill()
            wait_for(lambda: Metrics(place).value("raftkv_bridge_leader") == 0, "the bridge to notice it without requests")
            status, body = get(place, "/readyz")  # the first for a while: it counts for now
            assert status == 503 and "[-]leader: none can be reached" in body, body
            assert get(place, "/healthz")[0] == 200
            for k in (1, 2):
                cluster.members[k].start()
            wait_for(lambda: get(place, "/readyz")[0] == 200, "the bridge to be ready again")


@pytest.mark.elections
@pytest.mark.quick
def test_health_says_which_check_fails(env):
    """With the quorum gone members are live and not ready; raftctl health says the same by its exit code."""
    with Cluster(env, n_members=3, raft=SOCKETS) as cluster:
        cluster.wait_leader()
        wait_for(lambda: get(where(cluster, 1), "/readyz")[0] == 200, "member 1 to be ready")
        wait_for(lambda: cluster.raftctl("health").returncode == 0, "all members to be ready")
        survivor, others = cluster.isolate_leader()
        for k in others:
            cluster.members[k].kill()

        def replied(*words):
            """These commands wait only briefly for the survivor, because they would wait as long for the dead members."""
            return wait_for(lambda: (result := cluster.raftctl(*words)).returncode != UNREACHABLE and result, "the survivor to reply")

        wait_for(lambda: "[-]leader: none is known\n" in get(where(cluster, survivor), "/readyz")[1], "the survivor to know no leader")
        status, body = get(where(cluster, survivor), "/readyz")
        assert status == 503 and "[-]leader: none is known\n" in body and "[+]disk: responsive\n" in body and body.endswith("failed\n")
        status, body = get(where(cluster, survivor), "/healthz")
        assert status == 200 and body.endswith("ok\n") and "leader:" not in body, body
        assert cluster.raftctl("health", "--id", survivor, "--live").returncode == 0
        ready = cluster.raftctl("health", "--id", survivor)
        assert ready.returncode == NEGATIVE and b"[-]leader: none is known" in ready.stdout and b"[+]disk: responsive" in ready.stdout, ready
        assert replied("health", "--live").returncode == NEGATIVE, "two of three are dead"
        assert cluster.raftctl("health", "--id", others[0]).returncode == UNREACHABLE
        assert cluster.raftctl("health", "--live", "--ready").returncode == USAGE
        assert b"member %d is not ready: leader" % survivor in replied("status").stdout
        for k in others:
            cluster.members[k].start()
        wait_for(lambda: cluster.raftctl("health", "--json").returncode == 0, "all members to be ready again")


def on_a_small_disk(env, work):
    """The only member has 24 MiB: six segments, and not a byte more."""
    cluster = Cluster(env, n_members=1, raft=SOCKETS | {"segment_size": "4MiB", "snapshot_log_size": "1GiB"}, bridge={"request_timeout_ms": 5000})
    mount = ["mount", "-t", "tmpfs", "-o", "size=24m", "raft-e2e", cluster.data(1)]
    if os.geteuid() != 0 or subprocess.run(mount, capture_output=True, check=False).returncode != 0:
        cluster.remove()
        raise Skip("a small disk needs root, and mounts")
    try:
        with cluster, cluster.connect() as client:
            work(cluster, client)
    finally:
        subprocess.run(["umount", "--lazy", cluster.data(1)], check=True)
        cluster.remove()


def test_the_log_alone_fills_no_disk_for_good(env):
    """Four times the size of the disk is written to one key, and no snapshot is due by the configuration."""

    def write(_cluster, client):
        for _ in range(200):
            wait_for(lambda: client.ask("put", b"k", b"v" * 500_000)[0] == b"OK", "room for a write")

    on_a_small_disk(env, write)


def test_a_full_disk_raises_an_alarm_until_there_is_room(env):
    """The disk of the only member fills: writes are refused by name, status and metrics say why. It grows: all is well again."""
    on_a_small_disk(env, fill_the_disk)


def fill_the_disk(cluster, client):
    value = b"v" * 500_000
    words_ok(client.ask("put", b"k", value))
    subprocess.run(["dd", "if=/dev/zero", f"of={cluster.data(1)}/ballast", "bs=64k"], capture_output=True, check=False)
    refused = next(words for words in (client.ask("put", b"k", value) for _ in range(100)) if words[0] == b"ERR")
    assert refused[1] == b"disk_full", f"{refused}"
    wait_for(lambda: cluster.member_status()[1]["alarms"] == ["disk_full", "snapshot_no_room"], "both alarms")
    assert b"member 1: ALARM disk_full" in cluster.raftctl("status").stdout
    health = cluster.raftctl("health")
    assert health.returncode != 0 and b"[-]disk space: none" in health.stdout, health.stdout
    metrics = Metrics(where(cluster, 1))
    assert metrics.value("raftkv_disk_full") == 1
    assert metrics.value("raftkv_proposals_total", outcome="disk_full") > 0
    subprocess.run(["mount", "-o", "remount,size=128m", cluster.data(1)], check=True)
    wait_for(lambda: cluster.member_status()[1]["alarms"] == [], "the alarm to end")
    words_ok(client.ask("put", b"k", value))
    wait_for(lambda: Metrics(where(cluster, 1)).value("raftkv_disk_full") == 0, "the cached metrics to be replaced")


def test_a_crowd_of_bad_clients_disturbs_nobody(env):
    """Silent, slow, rude and many clients of /metrics on every member: no leader changes, no request fails, and a good
    client is still served."""
    # Patient enough for a machine that does other things: only a loop that stands still for seconds loses its leader.
    with Cluster(env, n_members=3, raft=SOCKETS | SLOW_ELECTIONS) as cluster, cluster.connect() as client:
        cluster.wait_leader()
        cluster.wait_agreement()
        term = cluster.status()["term"]
        crowd = []
        for k in cluster.ids:
            for bytes_sent in (b"", b"GET /metrics", b"GET /metrics HTTP/1.1\r\nX: ", b"POST / HTTP/1.1\r\nContent-Length: 9\r\n\r\n"):
                for _ in range(4):
                    connection = dial(where(cluster, k))
                    connection.sendall(bytes_sent)
                    crowd.append(connection)
        for number in range(300):
            words_ok(client.ask("put", b"k", b"%d" % number))
        for k in cluster.ids:
            assert get(where(cluster, k), "/healthz")[0] == 200
            for _ in range(100):
                assert get(where(cluster, k), "/metrics")[0] == 200
        for connection in crowd:
            connection.close()
        assert cluster.status()["term"] == term, "the leader changed"
        name = "raftkv_metrics_longest_render_seconds"  # in the next rendering
        slowest = wait_for(lambda: Metrics(where(cluster, 1)).value(name), "a second rendering")
        env.note(f"longest rendering {slowest * 1e6:.0f} us")


def test_an_address_for_each_member_and_nothing_by_default(env):
    """tcp with %i; a port that is taken is named, costs no vote, and is used once it is free; without metrics_listen nothing listens."""
    with Cluster(env, n_members=2) as cluster:
        cluster.wait_leader()
        assert not [name for name in os.listdir(cluster.dir) if "metrics" in name]

        def first_of_two_ports():
            ports = free_ports(200)
            return next((p for p in ports if p % 10 == 1 and p + 1 in ports), None)

        port = wait_for(first_of_two_ports, "two free ports that end in 1 and 2")
        cluster.settings["raft"]["metrics_listen"] = f"tcp://127.0.0.1:{port // 10}%i"
        cluster.write_config()
        for k in cluster.ids:
            cluster.members[k].stop()
        for k in cluster.ids:
            cluster.members[k].start(wait=False)
        for k in cluster.ids:
            cluster.members[k].wait_ready()
            assert Metrics(("127.0.0.1", port - 1 + k)).value("raftkv_member_info", member=k, cluster="e2e") == 1
        cluster.members[1].stop()
        cluster.settings["raft"]["metrics_listen"] = f"tcp://127.0.0.1:{port + 1}"
        cluster.write_config()
        cluster.members[1].start(wait=False)
        taken = f"cannot serve metrics at 127.0.0.1, port {port + 1}"
        wait_for(lambda: taken in cluster.members[1].log_since_start(), "the port to be named")
        cluster.wait_leader()  # one of two cannot lead
        cluster.members[2].stop()
        wait_for(lambda: "metrics are served" in cluster.members[1].log_since_start(), "the port to be used")
        assert Metrics(("127.0.0.1", port + 1)).value("raftkv_member_info", member=1, cluster="e2e") == 1
        cluster.members[1].stop()
        cluster.settings["raft"]["metrics_listen"] = f"tcp://0.0.0.0:{port}"
        cluster.write_config()
        cluster.members[1].start(wait=False)
        cluster.members[1].wait_exit(EXIT_CONFIG)
        assert "open-to-network" in cluster.members[1].log_since_start()
        del cluster.settings["raft"]["metrics_listen"]
        cluster.write_config()
        cluster.members[1].start()


def wakeups(pid):
    """How often the main thread has gone to sleep."""
    with open(f"/proc/{pid}/task/{pid}/status", encoding="ascii") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("voluntary_ctxt_switches:"))


@pytest.mark.alone
def test_metrics_cost_nothing_while_nobody_asks(env):
    """An idle member alone in its cluster sleeps although it serves metrics, also after it was asked."""
    with Cluster(env, n_members=1, raft=SOCKETS) as cluster:
        cluster.wait_leader()
        cluster.bridge.stop()
        Metrics(where(cluster, 1))
        rendered = time.monotonic()
        wait_for(lambda: time.monotonic() - rendered > 0.5, "the answer to be forgotten")
        first = wakeups(cluster.members[1].pid)
        begin = time.monotonic()
        wait_for(lambda: time.monotonic() - begin > 2, "two seconds to pass")
        count = wakeups(cluster.members[1].pid) - first
        env.note(f"{count} wakeups in 2 s")
        assert count < 20, f"{count} wakeups in two seconds without work"
