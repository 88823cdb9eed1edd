"""Tests that `raftctl import` reads the exports, dumps and scans of earlier releases (tests/data/exports)."""

import pathlib

import pytest
from cluster import Cluster
from operating.applications import fails
from operating.releases import numbers
from stored import archives, views


def expected_keys(reported, version, file):
    """An import brings back no key that ends with its holder. A scan has no TTLs, and only the side keys of 0.6 give it flags and holders."""
    is_scan = file.name == "scan.json"
    if is_scan and version != "0.6":
        return {name: key | {"has_ttl": False, "flags": 0} for name, key in reported.items()}
    return {name: key | {"has_ttl": key["has_ttl"] and not is_scan} for name, key in reported.items() if not name.endswith("/http/delete")}


@pytest.mark.parametrize("version", archives.versions("exports"))
def test_old_exports_are_imported(env, version):
    """Each file gives an empty store all keys, values, TTLs and flags that the release had. The flags of 0.6 are in side keys."""
    with Cluster(env, n_members=1, sockets=views.SOCKETS) as cluster, views.gateways(cluster) as gateways:
        folder = pathlib.Path(cluster.dir, "stored")
        report = archives.unpack("exports", version, folder)
        files = [file for file in sorted(folder.iterdir()) if file.name not in ("report.json", "backup")]
        assert files
        for file in files:
            views.output(cluster, "import", "--revert", file)
            assert views.keys(cluster, gateways) == expected_keys(report["keys"], version, file), file.name
            assert [gateway.request("GET", "/v1/session/list").json() for gateway in gateways.values()] == [[], []], file.name
            views.output(cluster, "delete", "--yes", "-p", "")
            assert cluster.dump(1) == b""


@pytest.mark.parametrize("version", [version for version in archives.versions("exports") if numbers(version) >= (2, 0)])
def test_only_an_old_undo_reverts_unasked(env, version):
    """The cluster that is restored from the release's backup takes the files for its own. Only those of `export --at` revert a later change."""
    with Cluster(env, n_members=1, name="stored") as cluster:
        folder = pathlib.Path(cluster.dir, "stored")
        archives.unpack("exports", version, folder)
        cluster.members[1].stop()
        cluster.wipe(1)
        views.output(cluster, "restore", "--no-wait", "--id", 1, "--data", cluster.data(1), folder / "backup")
        cluster.members[1].start()
        cluster.wait_leader()
        cluster.restart_bridge()
        for suffix in "txt", "json":
            views.output(cluster, "put", "before/02", "changed")
            fails(cluster, 1, "would revert", "import", folder / f"export.{suffix}")
            views.output(cluster, "import", folder / f"undo.{suffix}")
            assert views.output(cluster, "get", "before/02") == b"compared"
