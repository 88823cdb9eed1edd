"""Runs the commands for ncat and socat that the page on the line protocol shows."""

import shutil

import manual
import pytest
from cluster import Skip
from shown_output import expect_shown
from store_clients.example_shell import run_example


@pytest.mark.elections
@pytest.mark.parametrize("program", ["ncat", "socat"])
def test_the_command_waits_through_a_failover(cluster, client, program):
    """The command prints both replies, although they arrive only after a hung leader has been replaced."""
    if shutil.which(program) is None:
        raise Skip(f"{program} is not installed")
    assert client.ask("put colour red")[0] == b"OK"
    leader = cluster.members[cluster.wait_followed_leader()]
    leader.pause()
    output = run_example(cluster, manual.block("line-protocol", "Send a request", f"| {program} "))
    leader.resume()
    expect_shown("line-protocol-nc", output)
