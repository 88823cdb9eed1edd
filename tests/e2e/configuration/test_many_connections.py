"""`raftctl connect --list` with records that the test writes in the name of other hosts."""

import pathlib
import re

import pytest
from cluster import words_ok


@pytest.mark.cluster(n_members=1)
def test_rows_are_compared_by_prefix_host_and_unit(cluster, client):
    """The list warns of a service without --rolling if other hosts differ. A service with two rows has one series in the metrics."""
    rows = {"a/1/web": ("p/", 1), "a/1/cron": ("p/", 0), "b/2/web": ("p/", 0), "b/2/api": ("p/", 1), "c/3/cron": ("p/", 0), "d/4/web": ("q/", 0)}
    for name, (prefix, rolling) in rows.items():
        record = f"prefix {prefix} hash 0 up_to_date 1 status fine rolling {rolling}"
        words_ok(client.ask("put", f".raft-http/sync/hosts/{name}".encode(), record.encode()))
    words_ok(client.ask("put", b".raft-http/sync/turns/z/", b"d/4/web"))
    assert re.findall(r"warning: (\w+ on \w+) gets", cluster.raftctl("connect", "--list").stderr.decode()) == ["web on b", "cron on c"]
    path = pathlib.Path(cluster.dir, "sync.prom")
    assert cluster.raftctl("connect", "--list", "--metrics", path).returncode == 0
    series = re.findall(r'host="(\w+)",machine_id="(\w+)",unit="(\w+)"} (\d)', path.read_text())
    assert sorted(("/".join(name), behind) for *name, behind in series) == sorted((name, "1" if name == "d/4/web" else "0") for name in rows)
