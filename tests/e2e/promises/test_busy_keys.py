"""Checks what import and edit do with a key that changes between every comparison and its write (docs/reference/export.md)."""

import contextlib
import itertools
import os
import socket
import threading

from cluster import Cluster, words_ok
from operating.exports import NEGATIVE, ctl, load, named_keys, start, state
from store_clients.polling import readable

WANTED = b"wanted-value"


@contextlib.contextmanager
def before_each_write(cluster, action):
    """Puts a proxy in the place of the member's Unix socket, which holds each request with the value WANTED until `action` has seen it.

    The bridge keeps its direct connection, so the action can write through it."""
    path = cluster.endpoints[1][1].removeprefix("ipc://")
    moved = f"{path}.moved"

    def forward(client):
        with client, socket.socket(socket.AF_UNIX) as member, contextlib.suppress(ConnectionError):
            member.connect(moved)
            while data := (source := readable(client, member, timeout=None)[0]).recv(65536):
                if source is client and WANTED in data:
                    action(data)
                (member if source is client else client).sendall(data)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=forward, args=(listener.accept()[0],), daemon=True).start()

    os.link(path, moved)
    with socket.create_server(f"{path}.proxy", family=socket.AF_UNIX) as listener:
        os.replace(f"{path}.proxy", path)
        threading.Thread(target=accept, daemon=True).start()
        try:
            yield
        finally:
            os.replace(moved, path)
            listener.shutdown(socket.SHUT_RDWR)


def test_edit_and_the_import_of_an_export_give_up_on_a_busy_key(env):
    """Neither command overwrites a key that keeps changing, and neither writes the other keys without it."""
    with Cluster(env, n_members=1, endpoints="ipc") as cluster, start(cluster) as client:
        load(cluster, b"put -t 1h c/busy old\nput c/quiet old")
        before, expiries = state(cluster), itertools.count(4 * 10**12)
        with before_each_write(cluster, lambda _: words_ok(client.ask("expire", "c/busy", f"@{next(expiries)}"))):
            editor = {"EDITOR": f"sed -i s/old$/{WANTED.decode()}/", "TMPDIR": cluster.dir}
            result = ctl(cluster, "edit", "--yes", "c/", env=os.environ | editor, code=NEGATIVE)
        assert b"during each of 5 attempts" in result.stderr and state(cluster) == before

        words_ok(client.ask("put", "c/busy", "old"))
        text = ctl(cluster, "export", "c/").stdout.replace(b" old\n", b" %s\n" % WANTED)
        with before_each_write(cluster, lambda _: words_ok(client.ask("put", "c/busy", "theirs"))):
            assert named_keys(load(cluster, text, code=NEGATIVE)) == ["c/busy"]
        assert state(cluster) == {b"c/busy": b"theirs", b"c/quiet": b"old"}


def test_import_overwrites_a_busy_key_unless_it_becomes_a_lock(env):
    """The last attempt of an import overwrites a key that keeps changing. If the key has got a TTL by then, nothing is written."""
    text = b"put c/busy %s\nput c/quiet %s" % (WANTED, WANTED)
    with Cluster(env, n_members=1, endpoints="ipc") as cluster, start(cluster) as client:
        attempts = itertools.count(1)

        def lock_at_last(_request):
            words_ok(client.ask("put", *(["-t", "1h"] if next(attempts) >= 5 else []), "c/busy", "theirs"))

        with before_each_write(cluster, lambda _: words_ok(client.ask("put", "c/busy", "theirs"))):
            load(cluster, text)
        assert state(cluster) == {b"c/busy": WANTED, b"c/quiet": WANTED}

        load(cluster, b"put c/busy old\nput c/quiet old")
        with before_each_write(cluster, lock_at_last):
            load(cluster, text, code=NEGATIVE)
        assert state(cluster) == {b"c/busy": b"theirs", b"c/quiet": b"old"}
