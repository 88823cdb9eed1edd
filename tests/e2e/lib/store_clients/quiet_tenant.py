"""A tenant that uses every kind of notification on one host. Each probe causes one change, and returns when that change has arrived."""

import itertools
import pathlib

from agent import Agent
from cluster import wait_for
from deadline import DEADLINE_S
from gateway import Gateway
from kvclient import ask_all
from store_clients.protocol_clients import Line, Redis, resp

LISTED_KEYS = 4500  # These keys need several pages, and so do their names alone.


def read_until(watch, revision):
    """Returns the revisions of the changes that a watch delivers until it has reached this one."""
    changes = []
    while (line := watch.receive())[0] != b"AT" or int(line[1]) < revision:
        assert line[0] != b"ERR", line
        changes += [int(line[1])] * (line[0] != b"AT")
    return changes


def wait(condition, what):
    wait_for(condition, what, interval=0.01)


class QuietTenant:
    """It waits on the host of the cluster's first bridge, and makes its changes on another host. `stack` closes its connections."""

    def __init__(self, cluster, stack):
        self.cluster, self.stack = cluster, stack
        self.numbers = itertools.count()
        _, other = cluster.add_bridge("other")
        self.writer, self.client, self.holder = self.connect(other), self.connect(), self.connect()
        self.publisher, self.subscriber = stack.enter_context(Redis(other)), stack.enter_context(Redis(cluster.socket))
        self.subscriber.call("SUBSCRIBE", "quiet")
        self.token = self.holder.hold("quiet/held", "mine")
        self.watch = self.open_watch(b"quiet/watched")
        ask_all(other, [b"put quiet/listed/%0100d %s\n" % (k, b"v" * 1000) for k in range(LISTED_KEYS)])
        self.gateway = Gateway(cluster)
        self.agent, self.other_agent = Agent(cluster), Agent(cluster, "host2", "127.0.0.2", socket=other)
        self.change("quiet/synced/file")
        self.start_sync("quiet/synced/", "synced")

    def connect(self, path=None):
        return self.stack.enter_context(Line(path or self.cluster.socket))

    def open_watch(self, prefix, path=None):
        watch = self.connect(path)
        assert watch.call("watch", prefix)[0] == b"AT"
        return watch

    def start_sync(self, prefix, name):
        return self.cluster.launch(name, self.cluster.raftctl_command("--socket", self.cluster.socket, "sync", "--force", prefix, f"{self.cluster.dir}/{name}"))

    def change(self, key):
        return int(self.writer.call("put", key, next(self.numbers))[1])

    # Probes

    def watch_change(self):
        revision = self.change("quiet/watched")
        assert read_until(self.watch, revision) == [revision]

    def resume_watch(self, stay_away):
        revision = self.change("quiet/resumed")
        stay_away()
        with self.connect() as watch:
            watch.send(b"watch quiet/resumed %d\n" % (revision - 1))
            assert read_until(watch, revision) == [revision]

    def expire_key(self):
        self.writer.call("put", "-t", "1ms", "quiet/brief", "1")
        wait(lambda: self.client.get("quiet/brief") is None, "the end of a TTL")

    def revoke_lease(self):
        self.writer.call("lease", "grant", "quiet/lease", "1h")
        self.writer.call("txn", *(word for k in range(2500) for word in ("put", "-l", "quiet/lease", f"quiet/leased/{k}", "1")))
        self.writer.call("lease", "revoke", "quiet/lease")
        wait(lambda: self.client.call("count", "quiet/leased/")[2] == b"0", "the deletion of a revoked lease's keys")

    def pass_lock(self):
        assert self.writer.hold("quiet/lock", "first")
        self.client.send(b"hold -w %ds quiet/lock second\n" % DEADLINE_S)
        self.holder.put("quiet/mark", "1")  # The waiter's first attempt fails meanwhile, so only its watch can wake it.
        self.writer.call("release", "quiet/lock")
        assert self.client.receive()[0] == b"OK"
        self.client.call("release", "quiet/lock")

    def keep_lock(self):
        """The bridge answers this read only while it renews its lease."""
        assert self.holder.revision("quiet/held") == self.token

    def read(self):
        assert self.change("quiet/read") == self.client.revision("quiet/read")

    def publish(self):
        text = b"%d" % next(self.numbers)
        self.publisher.call("PUBLISH", "quiet", text)
        assert resp.parse(self.subscriber.receive()).content[-1].content == text

    def query(self):
        pending = self.gateway.send("GET", f"/v1/kv/quiet/queried?index={self.change('quiet/queried')}")
        self.gateway.read("quiet/queried")  # The query begins to wait meanwhile.
        revision = self.change("quiet/queried")
        while (reply := pending.reply()).json()[0]["ModifyIndex"] < revision:
            pending = self.gateway.send("GET", f"/v1/kv/quiet/queried?index={reply.index}")

    def synchronize(self):
        self.change("quiet/synced/file")
        value, file = self.writer.get("quiet/synced/file"), pathlib.Path(self.cluster.dir, "synced/current/file")
        wait(lambda: file.exists() and file.read_bytes() == value, "sync to write a file")

    def resolve(self):
        assert self.other_agent.request("PUT", "/v1/agent/service/register", {"Name": "web", "Port": 80}).status == 200
        wait(lambda: self.agent.resolve("web") == ["127.0.0.2"], "DNS to have an instance")
        assert self.other_agent.request("PUT", "/v1/agent/service/deregister/web").status == 200
        wait(lambda: not self.agent.resolve("web"), "DNS to drop an instance")

    def list_by_watch(self):
        with self.connect() as watch:
            watch.send(b"watch -i quiet/listed/\n")
            assert len(read_until(watch, 0)) == LISTED_KEYS

    def list_by_http(self):
        assert len(self.gateway.read("quiet/listed/?recurse").json()) == LISTED_KEYS

    def can_list_by_keys(self):
        """KEYS may fail if the history ends before its last page, but it must not lose a name."""
        reply = self.publisher.ask("KEYS", "quiet/listed/*")
        if reply.kind == b"-" and reply.content.startswith(b"OVERLOADED"):
            return False
        assert reply.kind == b"*" and len(reply.content) == LISTED_KEYS, reply.content[:100]
        return True

    def export(self):
        result = self.cluster.raftctl("export", "quiet/listed/")
        assert result.returncode == 0, result.stderr

    def back_up(self):
        result = self.cluster.raftctl("backup", "--force", f"{self.cluster.dir}/backup")
        assert result.returncode == 0, result.stderr
