"""Makes a bridge and a member send each other their largest frames, and builds the largest log entry."""

import contextlib
import fcntl
import itertools
import struct
import termios

from cluster import wait_for, words_ok, words_value
from kvclient import join

# These sizes are from kv/protocol/request.h, and from command.h and transaction.h in kv/format.
FRAME_MAX = 4 << 20
FRAME_FILL_MAX = FRAME_MAX - 40
FRAME_HEADER, ITEM_HEADER, COMMAND_HEADER, REPLY_HEADER, STEP_HEADER = 32, 16, 48, 24, 16
VALUE_MAX = 1 << 20
STEPS_SIZE_MAX = VALUE_MAX + 4096 - COMMAND_HEADER
KEYS = [b"full/%03d" % k for k in range(4)]  # Their 8 bytes need no padding.
# Encryption adds 33 bytes to a frame, so a sender that fills it above FRAME_FILL_MAX exceeds the limit of the receiver.
CRITICAL_SIZES = (FRAME_FILL_MAX, FRAME_FILL_MAX + 8, FRAME_MAX, FRAME_MAX + 8)

_serials = itertools.count()


def text(size):
    """Returns a value that differs from all earlier ones, and needs no quoting."""
    return (b"%d." % next(_serials)).ljust(size, b"v")


def values_for(frame_size, overhead):
    """Returns a value for each of KEYS, so that items with this overhead make a frame of this size."""
    total = frame_size - FRAME_HEADER - len(KEYS) * (ITEM_HEADER + overhead)
    return [text(size) for size in (VALUE_MAX, VALUE_MAX, VALUE_MAX, total - 3 * VALUE_MAX)]


def wait_taken(client):
    """Waits until the bridge has read all that the client has sent."""
    wait_for(lambda: struct.unpack("i", fcntl.ioctl(client.socket, termios.TIOCOUTQ, bytes(4))) == (0,), "the bridge to read")


def write_during_a_failover(cluster, frame_size):
    """Kills the leader while four writes wait in the bridge, which may then send them all in one frame of this size."""
    values = values_for(frame_size, COMMAND_HEADER + len(KEYS[0]))
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(cluster.connect()) for _ in KEYS]
        words_ok(clients[0].ask("put", b"session", b"is open"))
        leader = cluster.members[cluster.wait_leader()]
        for member in cluster.members.values():
            member.pause()
        for client, key, value in zip(clients, KEYS, values):
            client.send(join("put", key, value))
            wait_taken(client)
        leader.kill()
        for member in cluster.members.values():
            if member is not leader:
                member.resume()
        leader.start()
        for client in clients:
            words_ok(client.receive())
        assert [words_value(clients[0].ask("get", key))[1] for key in KEYS] == values


def read_at_once(cluster, frame_size):
    """Asks for four values together, whose replies would make one frame of this size."""
    values = values_for(frame_size, REPLY_HEADER)
    with cluster.connect() as client:
        for key, value in zip(KEYS, values):
            words_ok(client.ask("put", key, value))
        client.send(b"".join(join("get", key) for key in KEYS))
        assert [words_value(client.receive())[1] for _ in KEYS] == values


def transaction_of(size):
    """Returns the words of a transaction of two puts whose encoded operations have this size."""
    total = size - 2 * (STEP_HEADER + len(KEYS[0]))
    return ["txn", "put", KEYS[0], text(total // 2), "put", KEYS[1], text(total - total // 2)]
