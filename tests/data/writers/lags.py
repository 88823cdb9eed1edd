"""Writes the data of a sole member whose cluster time lags behind its host's clock. The recorded lag is in a log, in a snapshot and in a backup."""

import shutil

from injection.wall_clocks import WallClocks
from stored import archives, views
from writers.directories import SMALL, level_of_name, take_snapshot

# A lag shrinks by 0.1 % of the elapsed time, so this one outlasts the files.
LAG_S = 10 * 365 * 86400


def write(env, version):
    with WallClocks(env, [-LAG_S], raft=SMALL, name="stored", keys=False) as cluster:
        cluster.wait_voters([1])
        cluster.wait_feature_level(level_of_name(version))
        views.output(cluster, "put", "-t", "876000h", "late", "Without a TTL in the store, the leader would remove the lag by itself.")
        cluster.set_clocks(0)
        views.output(cluster, "put", "after", "This write waits until the lag is recorded.")
        assert b"record-lag" in views.output(cluster, "log", "--id", 1)
        cluster.members[1].pause()
        shutil.copytree(cluster.data(1), f"{cluster.dir}/log")
        cluster.members[1].resume()
        take_snapshot(cluster, 1)
        views.output(cluster, "backup", f"{cluster.dir}/backup")
        report = {"lag_ms": cluster.member_status()[1]["majority_ahead_ms"]}
        cluster.members[1].kill()
        shutil.copytree(cluster.data(1), f"{cluster.dir}/snapshot")
        archives.pack("lags", version, cluster.dir, ("log", "snapshot", "backup"), report)
