"""Writes the data directory and a backup of a cluster with one member."""

import json
import pathlib
import tarfile

from cluster import Cluster, wait_for
from operating.releases import level_of, numbers
from stored.archives import DATA
from stored.views import SOCKETS
from writers.content import write_content

SMALL = {"segment_size": "4MiB"}


def level_of_name(version):
    """Returns the feature level for a name such as 0.6 or 0.6-http."""
    return level_of(".".join(map(str, (*numbers(version), 0))))


def take_snapshot(cluster, k):
    assert cluster.raftctl("snapshot", "--id", k).returncode == 0
    wait_for(lambda: any("snapshot" in path.name for path in pathlib.Path(cluster.data(k)).iterdir()), "a snapshot")


def write(env, version):
    level = level_of_name(version)
    has_http = level >= 6
    folder = DATA / (f"{version}-http" if has_http else version)
    folder.mkdir(exist_ok=True)
    with Cluster(env, n_members=1, raft=SMALL, name="stored", keys=False, sockets=SOCKETS if has_http else None, patient=False) as cluster:
        cluster.wait_voters([1])
        if level >= 3:
            cluster.wait_feature_level(level)
        holders = write_content(cluster, b"before", level, has_http)
        take_snapshot(cluster, 1)
        holders += write_content(cluster, b"after", level, has_http)
        # The bridge is killed before it can acknowledge the last results, so that they stay cached in the member's saved data.
        cluster.bridge.kill()
        (folder / "backup").unlink(missing_ok=True)
        made = cluster.raftctl("backup", folder / "backup")
        assert made.returncode == 0, f"{made}"
        member = cluster.member_status()[1]
        (folder / "dump").write_bytes(cluster.dump(1))
        (folder / "state.json").write_text(json.dumps({key: member[key] for key in ("applied", "state_hash", "keys")}) + "\n", encoding="ascii")
        cluster.members[1].kill()
        with tarfile.open(folder / "directory.tar.xz", "w:xz") as archive:
            archive.add(cluster.data(1), ".")
