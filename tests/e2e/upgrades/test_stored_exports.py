"""Tests that `raftctl import` reads the exports, dumps and scans of earlier releases (tests/data/exports)."""

import pathlib

import pytest
from cluster import Cluster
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
        files = [file for file in sorted(folder.iterdir()) if file.name != "report.json"]
        assert files
        for file in files:
            views.output(cluster, "import", "--revert", file)
            assert views.keys(cluster, gateways) == expected_keys(report["keys"], version, file), file.name
            assert [gateway.request("GET", "/v1/session/list").json() for gateway in gateways.values()] == [[], []], file.name
            views.output(cluster, "delete", "--yes", "-p", "")
            assert cluster.dump(1) == b""
