"""Tests application quotas (`max` in [socket NAME]), and the usage that operators see for each application."""

import json

import pytest
from cluster import Cluster, wait_for, words_error, words_ok
from environment import SLOW_ELECTIONS
from kvclient import Connection, join
from scrape import Metrics, exchange
from injection.slow_disk import SlowDisks

QUOTA = 256 * 1024
VALUE = b"v" * 1000
PLACES = {"raft": {"metrics_listen": "{dir}/%i.metrics"}, "bridge": {"metrics_listen": "{dir}/bridge.metrics"}}
SOCKETS = {
    "shop": {"prefix": "shop/", "max": "256KiB", "path": "{dir}/shop.sock"},
    "mail": {"prefix": "mail/", "path": "{dir}/mail.sock"},
}


def by_name(document):
    return {row["name"]: row for row in document["applications"]}


def fill(client, name, count=1000):
    """Writes new keys in a pipeline, and returns the first two words of each reply."""
    client.send(b"".join(join(b"put", b"%s%d" % (name, k), VALUE) for k in range(count)))
    return [tuple(client.receive()[:2]) for _ in range(count)]


@pytest.mark.elections
@pytest.mark.quick
def test_a_quota_holds_on_whichever_member_leads(env):
    """A pipeline fills a prefix up to its quota and no further.
    Other applications are unaffected, deleting keys frees capacity, and a reload changes the quota."""
    with Cluster(env, n_members=3, raft=SLOW_ELECTIONS, sockets=SOCKETS) as cluster:
        with Connection(f"{cluster.dir}/shop.sock") as shop, Connection(f"{cluster.dir}/mail.sock") as mail:
            written = sum(answer[0] == b"OK" for answer in fill(shop, b"a"))
            used = by_name(cluster.status())["shop"]
            assert used["keys"] == written and QUOTA - 2 * len(VALUE) < used["bytes"] <= used["max_bytes"] == QUOTA, used
            assert {answer[0] for answer in fill(mail, b"a")} == {b"OK"}
            refused = cluster.raftctl("put", "shop/other", "v" * 2000)
            assert refused.returncode == 4 and b"exceeds the quota" in refused.stderr, refused
            words_ok(shop.ask("put", b"a0", VALUE))
            for k in range(3):
                words_ok(shop.ask("delete", b"a%d" % k))
            words_ok(shop.ask("put", b"new", VALUE))

            cluster.sockets["shop"]["max"] = "512KiB"
            cluster.write_config()
            for k in cluster.ids:
                assert b"reloaded [socket shop] max" in cluster.raftctl("--id", k, "reload").stdout
            leader = cluster.wait_leader()
            cluster.members[leader].kill()
            cluster.wait_leader(other_than=leader)
            cluster.members[leader].start()
            fill(shop, b"b")
            assert 2 * QUOTA - 2 * len(VALUE) < by_name(cluster.status())["shop"]["bytes"] <= 2 * QUOTA


def redis(path, *commands):
    """Sends inline Redis commands, and returns their replies."""
    with Connection(path) as client:
        client.send(b"".join(command + b"\r\n" for command in commands))
        return [client.receive_line().strip() for _ in commands]


def test_the_quota_error_says_that_deletions_need_a_separate_write(env):
    """The deletions of a transaction make no space for its writes. The error says so, and its advice works."""
    with Cluster(env, n_members=1, sockets=SOCKETS) as cluster, Connection(f"{cluster.dir}/shop.sock") as shop:
        words_ok(shop.ask("put", "q/old", b"v" * (QUOTA * 3 // 4)))
        value = b"v" * (QUOTA // 2)
        text = words_error(shop.ask("txn", "clear", "q/", "put", "q/new", value), "quota")
        assert "Deletions in the same transaction make no space" in text and text.endswith("raft.conf"), text
        words_ok(shop.ask("txn", "clear", "q/"))
        words_ok(shop.ask("put", "q/new", value))


def test_a_quota_has_an_error_of_its_own(env):
    """Line protocol and Redis clients get a distinct quota error, even when a short command would create a large value."""
    with Cluster(env, n_members=1, sockets=SOCKETS) as cluster, Connection(f"{cluster.dir}/shop.sock") as shop:
        assert {answer for answer in fill(shop, b"a") if answer[0] != b"OK"} == {(b"ERR", b"quota")}
        growing = [b"SET new " + 2 * VALUE, b"SETRANGE a0 500000 x", b"APPEND a0 " + 2 * VALUE]
        *refused, deleted = redis(f"{cluster.dir}/shop.sock", *growing, b"DEL a1 a2")
        assert all(reply.startswith(b"-QUOTA ") for reply in refused) and deleted == b":2", (refused, deleted)
        assert redis(f"{cluster.dir}/shop.sock", b"COPY a0 new") == [b":1"]


def test_counters_go_on_in_a_full_quota(env):
    """A pipeline of INCR on an existing key succeeds even when the quota is full."""
    with Cluster(env, n_members=1, sockets=SOCKETS) as cluster, Connection(f"{cluster.dir}/shop.sock") as shop:
        path = f"{cluster.dir}/shop.sock"
        words_ok(shop.ask("put", b"n", b"0"))
        fill(shop, b"a")
        assert redis(path, b"INCR n") == [b":1"]
        wait_for(lambda: redis(path, b"APPEND a0 x")[0].startswith(b"-QUOTA "), "the last byte to be taken", interval=0)
        assert redis(path, *[b"INCR n"] * 1000) == [b":%d" % k for k in range(2, 1002)]


def test_counters_stay_within_their_margin(env):
    """Neither one transaction nor a pipeline of increments takes an application more than 5 % above its quota."""
    with Cluster(env, n_members=1, sockets=SOCKETS) as cluster, Connection(f"{cluster.dir}/shop.sock") as shop:
        path = f"{cluster.dir}/shop.sock"
        assert redis(path, b"INCR n") == [b":1"]
        assert set(redis(path, *[b"SET %d 1" % k for k in range(1000)])) == {b"+OK"}
        fill(shop, b"a")
        increments = [b"INCRBY %d 1000000000000000000" % k for k in range(1000)]
        assert redis(path, b"MULTI", *increments, b"EXEC")[-1].startswith(b"-QUOTA ")
        assert {reply[:6] for reply in redis(path, *increments)} == {b":10000", b"-QUOTA"}
        assert QUOTA < by_name(cluster.status())["shop"]["bytes"] <= QUOTA * 1.05
        assert b"[!]full: shop uses 104 % of its quota" in cluster.raftctl("health").stdout


def test_health_names_members_whose_quotas_differ(env):
    """A quota that only some members know, or only the application's host, is a warning until all members have reloaded it."""
    with Cluster(env, n_members=3, sockets=SOCKETS) as cluster:
        def warnings():
            return [line for line in cluster.raftctl("health").stdout.decode().splitlines() if line.startswith("quotas: ")]

        assert warnings() == []
        cluster.sockets = {**SOCKETS, "mail": {**SOCKETS["mail"], "max": "64KiB"}}
        cluster.write_config()
        for k, lacking in zip(cluster.ids, ("members 1, 2, 3", "members 2, 3", "member 3")):
            (line,) = warnings()
            assert "[!]differ: [socket mail] " in line and f" of {lacking};" in line, line
            assert json.loads(cluster.raftctl("health", "--json").stdout)["quotas_differ"] == ["mail"]
            cluster.raftctl("--id", k, "reload")
        assert warnings() == []


def length_behind(cluster, path, pipeline):
    """Sends a pipeline of commands that each lengthen the value of shop/log, and then a write on another connection.
    Returns the value's length at the time of that write, which shows how much of the pipeline ran before it."""
    with Connection(path) as busy, Connection(cluster.socket) as other:
        for client in busy, other:
            client.send(b"PING\r\n")
            client.receive_line()
        cluster.bridge.pause()
        busy.send(b"".join(command + b"\r\n" for command in pipeline))
        other.send(b"MULTI\r\nSET other 1\r\nSTRLEN shop/log\r\nEXEC\r\n")
        cluster.bridge.resume()
        length = int([other.receive_line() for _ in range(6)][-1][1:])
        lengths = [int(busy.receive_line()[1:]) for _ in pipeline]
        assert lengths == list(range(lengths[0], lengths[0] + len(pipeline))), lengths
        return length


def test_writes_at_the_edge_of_a_quota_make_way(env):
    """A pipeline that is slowed down by a nearly full quota does not make another application's write wait until it ends.
    The quota has capacity for only one of the pipeline's SETRANGE commands at a time, and slow syncs make each of them wait."""
    with SlowDisks(env, sockets=SOCKETS) as cluster:
        assert redis(cluster.socket, b"INCR n") == [b":1"]
        cluster.set_sync_ms(60)
        assert length_behind(cluster, f"{cluster.dir}/shop.sock", [b"SETRANGE log %d x" % (150000 + k) for k in range(40)]) < 150010


def test_writes_that_rewrite_large_values_make_way(env):
    """Another client's write does not wait for a whole pipeline of SETRANGE commands on a 1 MB value.
    Such a pipeline is executed even if its client disconnects."""
    with Cluster(env, n_members=1) as cluster:
        assert redis(cluster.socket, b"INCR n") == [b":1"]
        assert length_behind(cluster, cluster.socket, [b"SETRANGE shop/log %d x" % (1000000 + k) for k in range(400)]) < 1000200
        with Connection(cluster.socket) as leaver:
            leaver.send(b"".join(b"SETRANGE shop/log %d x\r\n" % (1000400 + k) for k in range(200)))
        wait_for(lambda: redis(cluster.socket, b"STRLEN shop/log") == [b":1000600"], "the writes of a client that has left")


def test_operators_see_what_each_application_uses(env):
    """raftctl status, the web pages and the metrics show each application's memory, connections and requests, summed over all hosts."""
    with Cluster(env, n_members=3, sockets=SOCKETS, **PLACES) as cluster:
        cluster.sockets = {"mail": {"prefix": "mail/", "path": "{dir}/mail2.sock"}, "jobs": {"prefix": "jobs/", "path": "{dir}/jobs.sock"}}
        cluster.settings["bridge"].pop("metrics_listen")
        cluster.add_bridge("other")
        clients = [Connection(f"{cluster.dir}/{name}.sock") for name in ("shop", "mail", "mail2", "jobs")]
        fill(clients[0], b"a")

        def seen(document):
            for client in clients[1:]:
                for _ in range(10):
                    words_ok(client.ask("put", b"k", b"v"))
            rows = by_name(document)
            found = {name: (row["keys"] > 0, row["connections"]) for name, row in rows.items()}
            return found == {"shop": (True, 1), "mail": (True, 2), "jobs": (True, 1)} and rows["mail"]["requests_per_second"] > 0

        wait_for(lambda: seen(cluster.status()), "raftctl status to show all applications")
        for page in ("1", "2", "bridge"):
            wait_for(lambda page=page: seen(json.loads(exchange(f"{cluster.dir}/{page}.metrics", "/state.json")[2])), f"the page of {page}")
        line = next(line for line in cluster.raftctl("status").stdout.decode().splitlines() if line.startswith("shop "))
        assert line.split()[4:7] == ["256.0", "KiB", "1"], line
        member = Metrics(f"{cluster.dir}/{cluster.wait_leader()}.metrics")
        assert 0 < member.value("raftkv_application_bytes", socket="shop") <= member.value("raftkv_application_limit_bytes", socket="shop") == QUOTA
        assert member.value("raftkv_application_refused_total", socket="shop") > 0
        assert Metrics(f"{cluster.dir}/bridge.metrics").value("raftkv_bridge_socket_requests_total", socket="shop") == 1000
        for client in clients:
            client.close()
        wait_for(lambda: not any(row["connections"] for row in cluster.status()["applications"]), "the connections to be gone")


@pytest.mark.quick
def test_a_quota_holds_against_copies_from_outside(env):
    """A pipeline on the main socket cannot exceed a quota by enlarging a key elsewhere, and then copying or renaming it into the prefix."""
    with Cluster(env, n_members=1, sockets=SOCKETS) as cluster:
        for verb in (b"COPY", b"RENAMENX"):
            for enlarge in (b"SETRANGE source 1000000 x", b"RENAME large source", b"COPY large source REPLACE"):
                assert redis(cluster.socket, b"SET source small", b"SETRANGE large 1000000 x") == [b"+OK", b":1000001"]
                assert redis(cluster.socket, enlarge, verb + b" source shop/copy")[1].startswith(b"-QUOTA ")
            replies = redis(cluster.socket, b"APPEND small x", verb + b" small shop/copy", b"DEL small shop/copy")
            assert replies[:2] == [b":1", b":1"]
