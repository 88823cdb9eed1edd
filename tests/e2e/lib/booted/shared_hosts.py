"""Lets the tests of one file share booted hosts, until one of them fails.

A failed test may have left the hosts in any state. So conftest.py discards them then, and the next test boots new ones."""

import contextlib
import functools

# What is entered or registered here ends at the next discard().
lifetime = contextlib.ExitStack()


def shared(make):
    """Decorates a function without arguments, so that it returns the same result until the next discard()."""

    @functools.cache
    def cached():
        lifetime.callback(cached.cache_clear)
        return make()

    return cached


def discard():
    lifetime.close()
