"""Runs commands in an empty network namespace, so that a test can use any address without reaching a real host."""

from namespaces.hosts import unshare


def offline(command):
    """Returns the command, wrapped to run in a new network namespace."""
    return [*unshare("--net"), *map(str, command)]
