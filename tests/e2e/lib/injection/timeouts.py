"""Lets a test provoke one timeout of the product, although a stall of the machine can provoke others."""

from cluster import wait_for

TIMED_OUT = [b"ERR", b"no_quorum"], [b"ERR", b"unknown"]


def ask_until_served(client, *words):
    """Repeats an idempotent request for as long as it meets the bridge's short timeout. Returns the first other reply."""

    def served():
        reply = client.ask(*words)
        return None if reply[:2] in TIMED_OUT else reply

    return wait_for(served, f"a reply to {words!r:.100} within the bridge's timeout")
