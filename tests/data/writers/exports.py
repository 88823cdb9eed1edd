"""Writes one store in each format of the release that `raftctl import` reads."""

import pathlib

from cluster import Cluster
from kvclient import Connection
from stored import archives, views
from writers.content import ask, write_gateways, write_keys
from writers.directories import level_of_name

# Each file has the first feature level of its command, and that command. The JSON of 0.3 could not hold binary values.
FILES = {"dump.txt": (1, "dump", "--id", 1), "scan.json": (4, "scan", "--json", ""),
         "export.txt": (6, "export", ""), "export.json": (6, "export", "--json", "")}
# These exports say that they are meant to revert later changes. The backup gives a test a cluster that takes them for its own.
UNDO_FILES = {"undo.txt": (), "undo.json": ("--json",)}


def fill(cluster, level):
    with Connection(cluster.socket) as client:
        write_keys(client, b"before")
        if level >= 3:
            ask(client, "put", "-t", "876000h", "before/late", b"a hundred years")
        if level >= 10:
            ask(client, "put", ".raft-http/db/@2/page", b"in database 2")
    if level >= 6:
        write_gateways(cluster, b"before", level)


def write(env, version):
    level = level_of_name(version)
    with Cluster(env, n_members=1, name="stored", keys=False, sockets=views.SOCKETS if level >= 6 else None, patient=False) as cluster:
        cluster.wait_voters([1])
        if level >= 3:
            cluster.wait_feature_level(level)
        fill(cluster, level)
        for name, (first_level, *command) in FILES.items():
            if level >= first_level:
                pathlib.Path(cluster.dir, name).write_bytes(views.output(cluster, *command))
        if level >= 11:
            for name, options in UNDO_FILES.items():
                revision = cluster.member_status()[1]["applied"]
                pathlib.Path(cluster.dir, name).write_bytes(views.output(cluster, "export", "--at", revision, *options, ""))
            views.output(cluster, "backup", f"{cluster.dir}/backup")
        with views.gateways(cluster, level >= 6) as gateways:
            report = {"keys": views.keys(cluster, gateways, has_ttls=level >= 3)}
        archives.pack("exports", version, cluster.dir, [*FILES, *UNDO_FILES, "backup"], report)
