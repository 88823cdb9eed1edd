"""Quotas of applications (max in [socket NAME]), and what operators see of each application."""

from cluster import Cluster, wait_for, words_ok
from kvclient import Connection, join

QUOTA = 256 * 1024
VALUE = b"v" * 1000
SOCKETS = {
    "shop": {"prefix": "shop/", "max": "256KiB", "path": "{dir}/shop.sock"},
    "mail": {"prefix": "mail/", "path": "{dir}/mail.sock"},
}


def by_name(document):
    return {row["name"]: row for row in document["applications"]}


def fill(client, name, count=1000):
    """The first words of the answers to a pipeline of new keys."""
    client.send(b"".join(join(b"put", b"%s%d" % (name, k), VALUE) for k in range(count)))
    return [tuple(client.receive()[:2]) for _ in range(count)]


def test_a_quota_holds_on_whichever_member_leads(env):
    """A pipeline fills a prefix up to its quota and no further. Others go on, deletes make room, and a reload changes the quota."""
    with Cluster(env, n_members=3, sockets=SOCKETS) as cluster:
        with Connection(f"{cluster.dir}/shop.sock") as shop, Connection(f"{cluster.dir}/mail.sock") as mail:
            written = sum(answer[0] == b"OK" for answer in fill(shop, b"a"))
            used = by_name(cluster.status())["shop"]
            assert used["keys"] == written and QUOTA - 2 * len(VALUE) < used["bytes"] <= used["max_bytes"] == QUOTA, used
            assert {answer[0] for answer in fill(mail, b"a")} == {b"OK"}
            refused = cluster.raftctl("put", "shop/other", "v" * 2000)
            assert refused.returncode == 4 and b"quota of [socket shop]" in refused.stderr, refused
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
