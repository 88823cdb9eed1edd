"""Lets a test provoke one timeout of the product, although a stall of the machine can provoke others."""

import contextlib
import functools

from cluster import wait_for

TIMED_OUT = [b"ERR", b"no_quorum"], [b"ERR", b"unknown"]
ATTEMPTS = 4


def ask_until_served(client, *words):
    """Repeats an idempotent request for as long as it meets the bridge's short timeout. Returns the first other reply."""

    def served():
        reply = client.ask(*words)
        return None if reply[:2] in TIMED_OUT else reply

    return wait_for(served, f"a reply to {words!r:.100} within the bridge's timeout")


class Disturbed(AssertionError):
    """A timer has fired that must not fire on a machine without stalls."""


def expect_undisturbed(condition, message):
    if not condition:
        raise Disturbed(message)


def repeated_if_disturbed(test):
    """Decorates a test which claims that one of the product's short timers does not fire. A stall rightly fires it, so the test starts again.

    The test must create its own cluster. Any other failure ends it at once, and a product that always fires the timer fails every attempt."""

    @functools.wraps(test)
    def attempts(env, **parameters):
        for _ in range(ATTEMPTS - 1):
            with contextlib.suppress(Disturbed):
                return test(env, **parameters)
            env.note("repeated after a disturbance")
        return test(env, **parameters)

    return attempts
