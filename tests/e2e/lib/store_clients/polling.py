"""Waits for input with poll(). select() fails on descriptors above 1023, which a process gets after tests with many connections."""

import select

from deadline import DEADLINE_S


def readable(*files, timeout=DEADLINE_S):
    """Returns those of the sockets or pipes that have data or have ended. The list is empty after `timeout` seconds, unless that is None."""
    poller = select.poll()
    for file in files:
        poller.register(file, select.POLLIN)
    ready = dict(poller.poll(None if timeout is None else 1000 * timeout))
    return [file for file in files if file.fileno() in ready]
