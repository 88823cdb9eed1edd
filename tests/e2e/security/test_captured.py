"""Tests what an eavesdropper can read in the traffic between hosts."""

import functools
import json

import pytest
from cluster import wait_for, words_ok
from environment import SLOW_ELECTIONS
from namespaces.hosts import Capture, HostsCluster
from operating.keyed_cluster import HostsWithKeys
from zmtp import load_xxh3

NAME = "secretshop"
KEY, VALUE = b"name-of-a-key", b"what-nobody-may-read"


def find_secrets(env, kind):
    """Captures all traffic of a busy cluster. Returns the secrets and the ZeroMQ security mechanisms that appear in the capture."""
    with kind(env, n_members=3, name=NAME, raft=SLOW_ELECTIONS) as cluster:
        with Capture(cluster.network.switch) as capture:
            # Moves the leader away from the bridge's host, so that client traffic crosses the switch.
            assert cluster.raftctl("transfer", 2).returncode == 0
            cluster.wait_leader(other_than=1)
            with cluster.connect() as client:
                for _ in range(50):
                    words_ok(client.ask("put", KEY, VALUE * 200))
                assert client.ask("get", KEY)[2] == VALUE * 200
            for words in (["get", KEY.decode()], ["status"], ["member", "list"], ["dump", "--id", 3]):
                assert cluster.raftctl(*words).returncode == 0, words
            cluster.members[3].stop()
            cluster.wipe(3)
            cluster.members[3].start()
            cluster.wait_agreement()
            wait_for(lambda: len(b"".join(capture.packets())) > 50 * len(VALUE) * 200, "the capture to have the writes")
            captured = b"".join(capture.packets())
    secrets = {"key": KEY, "value": VALUE, "name": NAME.encode()}
    xxh3 = load_xxh3()
    if xxh3:
        secrets["hash of the name"] = xxh3(NAME.encode()).to_bytes(8, "little")
    env.note(f"{len(captured)} bytes captured")
    return {name for name, secret in secrets.items() if secret in captured}, {word for word in (b"NULL\0", b"CURVE\0") if word in captured}


@pytest.mark.elections
def test_encrypted_traffic_tells_nothing(env):
    """With credentials, no packet contains a stored key, a value or the cluster's name, even while an empty member copies the data."""
    secrets, mechanisms = find_secrets(env, HostsWithKeys)
    assert not secrets, secrets
    assert mechanisms == {b"CURVE\0"}, mechanisms


@pytest.mark.elections
def test_traffic_without_keys_can_be_read(env):
    """Without credentials, the packet capture does contain keys and values, which shows that the capture works."""
    secrets, mechanisms = find_secrets(env, functools.partial(HostsCluster, keys=False))
    assert secrets >= {"key", "value"} and len(secrets) > 2, secrets
    assert mechanisms == {b"NULL\0"}, mechanisms


def shows_open_ports(cluster):
    """Returns whether the journal, health, status and status --json each warn about ports that need no credential."""
    log = cluster.members[1].log_since_start()
    health, status = (cluster.raftctl(word).stdout.decode() for word in ("health", "status"))
    member = json.loads(cluster.raftctl("status", "--json").stdout)["members"][0]
    return [
        "every user of every host that reaches tcp://kv1:7401, tcp://kv1:7501" in log,
        "open_to_network" in health,
        "open_to_network" in status,
        "open_to_network" in json.dumps(member),
    ]


def test_open_ports_are_named(env):
    """The journal, health and status warn if other hosts can connect without a credential. With credentials there is no warning."""
    with HostsCluster(env, keys=False) as cluster:
        assert shows_open_ports(cluster) == [True] * 4, shows_open_ports(cluster)
    with HostsWithKeys(env) as cluster:
        assert shows_open_ports(cluster) == [False] * 4, shows_open_ports(cluster)
