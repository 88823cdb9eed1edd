"""A revoked credential receives nothing that is written after its revocation, even through a request that was already waiting."""

import base64
import select
import struct

import access_keys
import curve
import pytest
import zmtp
from cluster import Skip, wait_for, words_ok
from operating.keyed_cluster import WithKeys, WithKeysInFiles, public_key
from store_clients.watcher import Watcher

GET, LEADER, WATCH = 2, 7, 17  # The request types are from kv/protocol/request.h.
GET_STALE, WATCH_WAIT = 1, 2
SECRET = "written-after-the-revocation"


def send_and_fall_silent(cluster, k, requests):
    """Sends requests to member k with the bridge's key. Returns the connection after the member has accepted them."""
    xxh3 = zmtp.load_xxh3()
    if xxh3 is None:
        raise Skip("libxxhash cannot be loaded")
    connection = curve.Connection(cluster.endpoints[k][1], access_keys.curve_client(cluster.dir, "bridge"), 30.0)
    connection.send(zmtp.client_frame(xxh3, cluster.name, [(n, *request) for n, request in enumerate([*requests, (LEADER, b"")], 1)]))
    connection.receive()
    return connection


def expect_closed_without_secret(cluster, connection):
    """A member cannot close a connection whose only frame may stem from an earlier one with the same descriptor. A further frame settles that."""
    ping = zmtp.client_frame(zmtp.load_xxh3(), cluster.name, [(9999, LEADER, b"")])
    n_pings = 0
    with connection, pytest.raises(ConnectionError):
        while n_pings < 30:
            if not select.select([connection.socket], [], [], 1.0)[0]:
                n_pings += 1
                connection.send(ping)
                continue
            has_secret = SECRET.encode() in connection.receive()
            assert not has_secret, "the revoked credential has received the new value"


def revoke_bridge(cluster):
    key = base64.b64encode(curve.public_of(access_keys.read_private_key(cluster.dir, "bridge"))).decode()
    said = cluster.expect("key", "remove", key)
    cluster.reload_members(said)


def check_silent_watch(cluster):
    revision = words_ok(cluster.connect().ask("put", "db/password", "old"))
    watch = struct.pack("<QIBB2xH", revision, 0, WATCH_WAIT, 1, 3) + b"db/"
    connection = send_and_fall_silent(cluster, cluster.wait_leader(), [(WATCH, watch)])
    revoke_bridge(cluster)
    cluster.expect("put", "db/password", SECRET)
    expect_closed_without_secret(cluster, connection)


@pytest.mark.quick
def test_a_revocation_ends_a_waiting_watch(env):
    """The leader closes a revoked connection that waits for a change and sends nothing more."""
    with WithKeys(env, n_members=1) as cluster:
        check_silent_watch(cluster)


def test_a_revocation_by_reload_ends_a_waiting_watch(env):
    """While the list of credentials is not in the log, the reload of authorized_keys has the same effect."""
    with WithKeysInFiles(env, n_members=1) as cluster:
        check_silent_watch(cluster)


def test_a_revocation_ends_queued_reads(env):
    """A client that does not read its replies keeps reads waiting on a follower. They are not served after the revocation."""
    with WithKeys(env, n_members=3) as cluster:
        follower = next(k for k in cluster.ids if k != cluster.wait_leader())

        def has(value):
            return value.encode() in cluster.raftctl("--id", follower, "get", "-s", "db/password").stdout

        cluster.expect("put", "db/password", "old" * 30000)
        wait_for(lambda: has("old"), "the follower to have the old value")
        connection = send_and_fall_silent(cluster, follower, [(GET, struct.pack("<B7x", GET_STALE) + b"db/password")] * 2000)
        revoke_bridge(cluster)
        cluster.expect("put", "db/password", SECRET)
        wait_for(lambda: has(SECRET), "the follower to have the new value")
        expect_closed_without_secret(cluster, connection)


def test_a_revoked_bridge_gets_its_changes_only_after_it_is_authorized_again(env):
    """The bridge is paused during its revocation. Its watch reports nothing until the key is added again, and then has no gap."""
    with WithKeys(env, n_members=3) as cluster, Watcher(cluster.socket, "watch", "db/") as watcher:
        key = public_key(cluster, "bridge.key")
        watcher.wait_at()
        words_ok(cluster.connect().ask("put", "db/password", "old"))
        assert watcher.texts(1) == ["PUT db/password old"]
        cluster.connect().ask("get", "db/password")  # The bridge has renewed its waiting request by the end of this one.
        cluster.bridge.pause()
        revoke_bridge(cluster)
        cluster.expect("put", "db/password", SECRET)
        cluster.expect("put", "db/user", "new")
        cluster.bridge.resume()
        wait_for(lambda: f"raftctl key add client {key}" in cluster.bridge.log_since_start(), "the bridge to be rejected")
        with pytest.raises(TimeoutError):
            while True:
                words = watcher.line(timeout=0.1)
                assert words[0] == b"AT", words
        cluster.expect("key", "add", "client", key)
        assert watcher.texts(2) == [f"PUT db/password {SECRET}", "PUT db/user new"]
