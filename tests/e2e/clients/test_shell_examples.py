"""Runs the shell examples of the overview, the line protocol and the page on locks, and compares their output with the manual."""

import pathlib

import manual
import pytest
from cluster import words_ok
from gateway import Gateway
from shown_output import expect_shown
from store_clients.example_shell import run_example

pytestmark = pytest.mark.cluster(n_members=1)


def test_first_requests(cluster):
    """raftctl and nc each write a key and read it back."""
    expect_shown("overview-greeting", run_example(cluster, manual.block("overview", "Description", "raftctl put")))
    expect_shown("line-protocol-nc", run_example(cluster, manual.block("line-protocol", "Send a request", "nc -NU")))


def test_a_job_writes_with_its_fencing_token(cluster, client):
    """The script of the manual writes its key while `raftctl lock` runs it, and the lock is free afterwards."""
    script, command = manual.blocks(manual.section("locks", "Run a command under a lock"))
    job = pathlib.Path(cluster.dir, "make-report")
    job.write_text(script + "\n", encoding="utf-8")
    job.chmod(0o755)
    expect_shown("lock-job-done", run_example(cluster, command))
    assert client.ask("get report/state")[2] == b"done" and client.ask("get locks/report") == [b"NOT_FOUND"]


def test_find_and_break_a_lock(cluster, client):
    """The list shows a lock of each kind. The command that breaks a lock works once, and fails when the token is out of date."""
    listing, breaking = manual.blocks(manual.section("locks", "Find and break a lock"))
    gateway = Gateway(cluster)
    assert gateway.put(f"service/db/leader?acquire={gateway.session(TTL='25s')}")
    words_ok(client.ask("lease grant leases/host7-09af 50s"))
    words_ok(client.ask("lease lock leases/host7-09af locks/import host7"))
    token = words_ok(client.ask("hold locks/report host7:4211:5c1e"))
    expect_shown("locks-listed", run_example(cluster, listing))
    expect_shown("lock-broken", run_example(cluster, breaking, {"932": str(token)}))
    assert client.receive_line().startswith(b"ERR lost ")
    expect_shown("lock-already-gone", run_example(cluster, breaking, {"932": str(token)}, status=1))
