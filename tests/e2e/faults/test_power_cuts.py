"""Cuts the power of real members on real file systems under load, which loses everything that they have not synced."""

import contextlib
import itertools
import os
import pathlib
import random
import signal
import subprocess

import pytest
from cluster import Cluster, words_ok
from injection.volatile_disk import VolatileDisk
from kvclient import Pipeline, ask_all, join, run_pipelines, split_reply

pytestmark = [pytest.mark.expensive, pytest.mark.alone, pytest.mark.parametrize("kind", ["ext4", "xfs"])]

NO_SYNC = pathlib.Path(__file__).resolve().parents[1] / "lib/injection/no_sync.c"
ROUNDS = 12


class Site:
    """Three members with a VolatileDisk each, and the writes that they have acknowledged."""

    def __init__(self, env, stack, kind, raft):
        self.cluster = Cluster(env, n_members=3, raft=raft, bridge={"request_timeout_ms": 120_000})
        stack.callback(self.cluster.remove)
        self.disks = {k: VolatileDisk(stack, kind, f"{self.cluster.dir}/disk-{k}") for k in self.cluster.ids}
        for k, disk in self.disks.items():
            os.rmdir(self.cluster.data(k))
            os.symlink(f"{disk.root}/data", self.cluster.data(k))
        stack.enter_context(self.cluster)
        self.pipelines = [stack.enter_context(contextlib.closing(Pipeline(self.cluster.socket, 16))) for _ in range(4)]
        self.chance, self.numbers, self.acknowledged = random.Random(1), itertools.count(), {}

    def record(self, _pipeline, write, line):
        key, value = write
        revision = words_ok(split_reply(line))
        if key != b"large":
            self.acknowledged[key] = [b"VALUE", b"%d" % revision, value]

    def write(self, count):
        """Returns while further writes are in flight. The large values fill segments, and make snapshots due."""
        for pipeline in self.pipelines:
            small = [(b"key-%d" % next(self.numbers), b"%x" % self.chance.getrandbits(400)) for _ in range(count)]
            writes = [write for pair in small for write in (pair, (b"large", b"x" * self.chance.choice((10, 300, 9000))))]
            pipeline.waiting.clear()
            pipeline.give([(write, join("put", *write)) for write in writes])
        enough = len(self.acknowledged) + count
        run_pipelines(self.pipelines, self.record, 120, until=lambda: len(self.acknowledged) >= enough)

    def cut_power(self, ids):
        members = [self.cluster.members[k] for k in ids]
        for member in members:
            member.signal(signal.SIGSTOP)  # A host without power does not see its disk fail.
        for k in ids:
            self.disks[k].cut_power()
        for member in members:
            member.kill()
        for k in ids:
            self.disks[k].boot()

    def start(self, ids):
        for k in ids:
            self.cluster.members[k].start()

    def lost_keys(self):
        replies = ask_all(self.cluster.socket, [join("get", key) for key in self.acknowledged])
        return [key for (key, expected), reply in zip(self.acknowledged.items(), replies) if reply != expected]


@pytest.mark.elections
def test_every_acknowledged_write_survives(env, kind):
    """All members lose power together, or one does. Each write keeps its value and revision, and no member takes a cut for corruption."""
    with contextlib.ExitStack() as stack:
        site = Site(env, stack, kind, {"segment_size": "4MiB", "snapshot_log_size": "1MiB"})
        cluster = site.cluster
        voters = cluster.wait_voters(cluster.ids)
        for number in range(ROUNDS):
            victims = cluster.ids if number % 3 else [site.chance.choice(cluster.ids)]
            site.write(site.chance.randrange(200, 3000))
            site.cut_power(victims)
            site.start(victims)
        run_pipelines(site.pipelines, site.record, 120)
        assert site.lost_keys() == []
        assert all(member["snapshot_index"] > 0 for member in cluster.wait_agreement())
        assert cluster.wait_voters(cluster.ids) == voters
        env.note(f"{len(site.acknowledged)} writes, {ROUNDS} power cuts")


@pytest.mark.elections
def test_writes_are_lost_without_syncs(env, kind):
    """This shows that the other test can fail. The members run with a library that leaves out their syncs."""
    with contextlib.ExitStack() as stack:
        site = Site(env, stack, kind, {})
        cluster, library = site.cluster, f"{site.cluster.dir}/no_sync.so"
        subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", NO_SYNC, "-o", library], check=True)
        wrapper = ["env", f"LD_PRELOAD={library}", "ASAN_OPTIONS=verify_asan_link_order=0"]
        for member in cluster.members.values():
            member.stop()
            member.command[:0] = wrapper
            member.start()
            del member.command[:len(wrapper)]
        site.write(500)
        site.cut_power(cluster.ids)
        cluster.bridge.kill()  # It would send the writes in flight again, and distrust a cluster that has lost entries.
        site.start(cluster.ids)
        cluster.bridge.start()
        lost = site.lost_keys()
        env.note(f"{len(lost)} of {len(site.acknowledged)} writes were lost")
        assert lost
        assert ask_all(cluster.socket, [join("get", lost[0])]) == [[b"NOT_FOUND"]]
