"""Compares the keyspace notifications of two servers while a client sends random commands."""

import rules
from comparison import Comparison, Difference
from resp import encode, parse
from sequences import LAST, Step

# These commands are not compared: malformed requests, WATCH (a documented difference), and FLUSHALL and FLUSHDB, because raft-kv sends a
# notification for each key that they delete.
LEFT_OUT = {b"", b"WATCH", b"FLUSHALL", b"FLUSHDB"}
BEGIN, END = b"(begin)", b"(end)"


def is_compared(step):
    """Returns False for steps with documented differences, such as a SET whose expiry time may be in the past."""
    words = [word.upper() for word in step.words]
    ends = words[0] == b"SET" and (b"EXAT" in words or b"PXAT" in words)
    return step.connection != LAST and not step.gone and words[0] not in LEFT_OUT and not ends


class Subscriber:
    """Subscribes to all channels of a server."""

    def __init__(self, side):
        self.connection = side.connect()
        self.connection.ask("PSUBSCRIBE", "*")

    def messages_until(self, key):
        """Reads notifications until one says that `key` was set, or until the connection ends. Returns them as (channel, message) pairs."""
        messages = []
        while not messages or messages[-1] != (b"__keyevent@0__:set", key):
            reply = self.connection.receive()
            if not reply.startswith(b"*"):
                return [*messages, (reply, b"")]  # The connection was closed or timed out.
            messages.append(tuple(item.content for item in parse(reply).content[2:]))
        return messages


class NotificationsComparison(Comparison):
    def play(self, steps, depth=100, trace=None):
        """Returns the first notification that differs, or None.
        Timing has no effect, because every expiry time is either in the past or far in the future."""
        steps = list(filter(is_compared, steps))
        found, replies = [], []
        for side in self.sides:
            side.begin()
            subscriber = Subscriber(side)
            side.control.ask("SET", BEGIN, "")
            subscriber.messages_until(BEGIN)
            for step in steps:
                side.send([step])
                replies.append(side.receive([step])[0])
            side.control.ask("SET", END, "")
            found.append(subscriber.messages_until(END))
            subscriber.connection.close()
        self.n_commands += len(steps)
        if any(rules.stated(*pair) for pair in zip(replies, replies[len(steps) :])):
            return None
        if not self.uses_databases and any(b"__:" in channel and b"@0__:" not in channel for channel, _ in found[0]):
            return None  # The main socket reports a change in another database as one of database 0, which contains all keys.
        for expected, actual in zip(*found):
            if expected != actual:
                return Difference(Step(0, expected), encode(expected), encode(actual))
        return None
