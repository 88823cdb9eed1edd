"""A cluster whose operator has not run `raftctl upgrade-redis`."""

import contextlib

from cluster import Cluster
from operating.mixed_cluster import previous_environment, upgrade_with_downtime
from operating.releases import NEWEST_LEVEL


@contextlib.contextmanager
def cluster_without_databases(env, kind=Cluster, **options):
    """Yields a cluster of one member that was created below feature level 10, and now runs the programs under test."""
    with kind(previous_environment(env), n_members=1, raft={"feature_level_max": 9}, **options) as cluster:
        upgrade_with_downtime(cluster, env.bin)
        cluster.wait_feature_level(NEWEST_LEVEL)
        yield cluster
