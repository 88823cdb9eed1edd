"""Runs the commands of a guide, and waits for the output that the guide shows."""

import contextlib
import os

from cluster import wait_for
from shown_output import expect_shown, is_shown

SETTLE_S = 120  # A warning about a slow machine stays in the output for 30 seconds.


def terminal(host, script, status=0):
    """Runs a script on a host of FreshHosts, and checks its exit status. Returns standard output and standard error together, as a terminal shows them."""
    result = host.run("sh", "-ec", f"exec 2>&1\n{script}")
    assert result.returncode == status, result
    return result.stdout


def expect_shown_soon(name, get_output):
    """Waits until get_output() returns what the manual shows. A run that saves the outputs waits only briefly, because the manual may be outdated."""
    outputs = []

    def has_settled():
        outputs.append(get_output())
        return is_shown(name, outputs[-1])

    with contextlib.suppress(TimeoutError):
        wait_for(has_settled, 10 if os.environ.get("RAFT_E2E_OUTPUTS") else SETTLE_S, name, interval=0.2)
    expect_shown(name, outputs[-1])
