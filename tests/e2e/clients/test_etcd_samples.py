"""Tests the programs in packaging/examples that help users migrate from etcd."""

import json
import os
import pathlib
import shutil
import subprocess
import sys

import manual
import pytest
from cluster import Cluster, Process, Skip, free_ports, wait_for, words_ok
from deadline import DEADLINE_S
from shown_output import expect_shown
from store_clients.example_shell import run_example

EXAMPLES = pathlib.Path(__file__).resolve().parents[3] / "packaging/examples"


class Etcd:
    """A context manager that runs a single etcd member."""

    def __init__(self, directory):
        if shutil.which("etcd") is None or shutil.which("etcdctl") is None:
            raise Skip("needs etcd and etcdctl: apt-get install etcd-server etcd-client")
        client, peer = (f"http://127.0.0.1:{port}" for port in free_ports(2))
        self.environment = {**os.environ, "ETCDCTL_API": "3", "ETCDCTL_ENDPOINTS": client}
        command = ["etcd", "--data-dir", os.path.join(directory, "etcd"), "--listen-client-urls", client, "--advertise-client-urls", client,
                   "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}"]
        self.process = Process("etcd", command, os.path.join(directory, "etcd.log"), lambda _: self.run("endpoint", "health").returncode == 0)

    def run(self, *arguments, data=None):
        return subprocess.run(["etcdctl", *arguments], env=self.environment, input=data, capture_output=True, timeout=DEADLINE_S, check=False)

    def ask(self, *arguments, data=None):
        result = self.run(*arguments, data=data)
        assert result.returncode == 0, result
        return result.stdout

    def __enter__(self):
        self.process.start()
        return self

    def __exit__(self, *_):
        if self.process.running():
            self.process.kill()


def test_copy_from_etcd(env):
    """copy-from-etcd copies binary keys and values over several pages.
    Keys with a lease need --leases, and keep the lease's remaining TTL."""
    lines = b'{\n  "text": "a \\"word\\""\n}\n'
    with Cluster(env, n_members=3) as cluster, Etcd(cluster.dir) as etcd, cluster.connect() as client:
        lease = etcd.ask("lease", "grant", "1000").split()[1].decode()
        etcd.ask("put", "config/json", data=lines)
        etcd.ask("put", "config/empty", "")
        etcd.ask("put", "--lease", lease, "services/a", "10.0.0.5:80")
        etcd.ask("put", "big", data=bytes(1024 * 1024 + 1))
        etcd.ask("put", "--", b"-\xff\x01", b"-1")
        for first in range(0, 450, 90):  # An etcd transaction has at most 128 operations.
            steps = "".join(f"put many/{k} {k}\n" for k in range(first, first + 90))
            etcd.ask("txn", data=f"\n{steps}\n\n".encode())

        def copy(*prefixes):
            command = [sys.executable, EXAMPLES / "copy-from-etcd/copy-from-etcd", "--socket", cluster.socket, *prefixes]
            return subprocess.run(command, env=etcd.environment, capture_output=True, text=True, timeout=DEADLINE_S, check=False)

        result = copy("config/", "services/")
        assert result.returncode == 0 and result.stdout.startswith("2 keys of revision "), result
        assert "1 keys with a lease were not copied: services/a." in result.stdout, result
        assert client.ask("get", b"services/a") == [b"NOT_FOUND"]
        result = copy("--leases", "config/", "services/")
        assert result.returncode == 0 and result.stdout.startswith("3 keys of revision ") and "with a lease" not in result.stdout, result
        assert client.ask("get", b"config/json")[2] == lines
        assert client.ask("get", b"config/empty")[2] == b""
        assert 900_000 < int(client.ask("ttl", b"services/a")[2]) <= 1_000_000
        assert client.ask("ttl", b"config/json")[2] == b"never"
        assert client.ask("count", b"")[2] == b"3"
        result = copy()
        assert result.returncode == 1 and "453 keys" in result.stdout and "1 left out" in result.stdout and "'big'" in result.stderr, result
        assert client.ask("count", b"many/")[2] == b"450"
        assert client.ask("get", b"-\xff\x01")[2] == b"-1"

        for first in range(0, 270, 90):
            steps = "".join(f'put "zero/\\x00{k}" {k}\n' for k in range(first, first + 90))
            etcd.ask("txn", data=f"\n{steps}\n\n".encode())
        etcd.ask("put", "--lease", etcd.ask("lease", "grant", "9000000000").split()[1].decode(), "zero/longest", "1")
        result = copy("--leases", "zero/", "nothing/")
        assert result.returncode == 0 and result.stdout.startswith("271 keys") and "API v2" in result.stderr, result
        assert client.ask("get", b"zero/\x00269")[2] == b"269" and int(client.ask("ttl", b"zero/longest")[2]) > 8_999_000_000_000
        result = copy("--user", "root:secret", "--password=secret")
        assert result.returncode == 2 and "secret" not in result.stderr, result


def test_the_migration_of_the_manual(env):
    """The steps in raft-kv-etcd(7) print what the manual shows. A key that is deleted in etcd after the trial copy does not arrive."""
    copying, deleting, listing = manual.blocks(manual.section("etcd", "Migrate the keys"))
    with Cluster(env, n_members=1) as cluster, Etcd(cluster.dir) as etcd:
        here = {"/usr/share/doc/raft-kv/examples": str(EXAMPLES / "copy-from-etcd"), "http://10.0.0.20:2379": etcd.environment["ETCDCTL_ENDPOINTS"],
                "./copy-from-etcd": f"{sys.executable} copy-from-etcd --socket {cluster.socket}"}
        for key, value in ("db/host", "10.0.0.7"), ("db/port", "5432"), ("obsolete", "1"):
            etcd.ask("put", f"/config/{key}", value)
        expect_shown("etcd-copied", run_example(cluster, copying, here))
        etcd.ask("del", "/config/obsolete")
        etcd.ask("put", "/config/mode", "fast")
        expect_shown("etcd-copy-deleted", run_example(cluster, deleting))
        run_example(cluster, copying, here)
        expect_shown("etcd-keys-arrived", run_example(cluster, listing))


@pytest.mark.elections
def test_follow_configuration(cluster):
    """follow-configuration mirrors keys to a file and runs its command after each change.
    It catches up after the bridge was down, and after the cluster was recreated."""
    path, log = os.path.join(cluster.dir, "config.json"), os.path.join(cluster.dir, "reloads")
    command = [sys.executable, EXAMPLES / "follow-configuration/follow-configuration", "--socket", cluster.socket, "config/", path]
    follower = Process("follower", [*command, "sh", "-c", f"echo reload >> {log}"], os.path.join(cluster.dir, "follower.log"), lambda _: os.path.exists(log))

    def wait_file(expected):
        def reached():
            with open(path, encoding="utf-8") as file:
                return json.load(file) == expected

        wait_for(reached, f"{path} to be {expected}")

    text = 'two\nlines, a "word" and é'
    with cluster.connect() as client:
        words_ok(client.ask("put", b"config/text", text.encode()))
        words_ok(client.ask("put", b"config/old", b"1"))
        words_ok(client.ask("put", b"other", b"1"))
        follower.start()
        try:
            wait_file({"text": text, "old": "1"})
            os.chmod(path, 0o640)
            cluster.members[cluster.wait_leader()].kill()
            words_ok(client.ask("put", b"config/new", b"2"))
            wait_file({"text": text, "old": "1", "new": "2"})
            assert os.stat(path).st_mode & 0o777 == 0o640, "a private file stays private"
            cluster.bridge.kill()
            assert cluster.raftctl("delete", "config/old").returncode == 0
            cluster.bridge.start()
            wait_file({"text": text, "new": "2"})
            cluster.bridge.stop()  # Unlike a killed bridge, a stopped bridge ends each watch with a final line and removes its socket.
            assert cluster.raftctl("put", "config/new", "3").returncode == 0
            cluster.bridge.start()
            wait_file({"text": text, "new": "3"})
            wait_for(lambda: pathlib.Path(log).read_text(encoding="utf-8") == "reload\n" * 4, "the command to run after each change")
            with cluster.connect() as other:
                for k in range(100):  # Raises the revision, so that the recreated cluster will have lower revisions than this one.
                    words_ok(other.ask("put", b"config/new", b"%d" % k))
            wait_file({"text": text, "new": "99"})
            cluster.bridge.stop()
            for id_, member in cluster.members.items():
                if member.running():
                    member.stop()
                cluster.wipe(id_)
            for member in cluster.members.values():
                member.start()
            cluster.bridge.start()
            wait_for(lambda: "the prefix is empty" in follower.log_since_start(), "the empty cluster to be noticed")
            wait_file({"text": text, "new": "99"})
            assert cluster.raftctl("put", "config/new", "4").returncode == 0
            wait_file({"new": "4"})
        finally:
            follower.kill()
