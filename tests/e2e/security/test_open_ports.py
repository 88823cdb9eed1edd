"""A member listens outside loopback only with credentials, or if keyed_ports asks for open ports."""

import manual
import pytest
from cluster import wait_for
from namespaces.advice import wait_ready
from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import terminal

CONFIG = "/etc/raft/raft.conf"
RAFTD = f"timeout 60 raftd --config {CONFIG} --id 1"
REJECTION = 'needs credentials, but there is no file authorized_keys beside the configuration. See "Ports without credentials"'
ON_NETWORK = "peer = tcp://10.0.0.1:7401\nclient = tcp://10.0.0.1:7501"
ON_LOOPBACK = "peer = tcp://127.0.0.1:7401\nclient = tcp://127.0.0.1:7501"


@pytest.fixture
def hosts(env):
    with FreshHosts(env) as fresh:
        yield fresh


def write_by_hand(host, member, setting=""):
    terminal(host, "rm -rf /etc/raft/*")
    host.path(CONFIG).write_text(f"[cluster]\nname = shop\n{setting}\n[member 1]\n{member}\n[raft]\n", encoding="ascii")


def test_a_member_does_not_open_its_ports_unasked(hosts):
    """Each setting that leads to a port outside loopback stops the start, before the member has written any data."""
    host = hosts[1]
    for member in (ON_LOOPBACK.replace("127.0.0.1:74", "10.0.0.1:74"), ON_LOOPBACK.replace("127.0.0.1:75", "10.0.0.1:75"),
                   f"{ON_LOOPBACK}\nlisten = 0.0.0.0", f"{ON_LOOPBACK}\nalso_client = tcp://10.0.0.1:7511"):
        write_by_hand(host, member)
        assert REJECTION in terminal(host, RAFTD, status=78)
    assert REJECTION in terminal(host, f"{RAFTD} --check-config", status=78)
    assert not list(host.path("/var/lib/raft/1").iterdir())


def test_open_ports_are_closed_by_new_credentials(hosts):
    """keyed_ports = none serves every host. Without that line the member is not restarted, and `init --keys` removes the line."""
    first, stranger = hosts[1], hosts[2]
    for host in first, stranger:
        write_by_hand(host, ON_NETWORK, "keyed_ports = none")
    terminal(first, "systemctl start raft@1")
    wait_ready(first, 1)
    stranger.expect("put", "k", "v")

    terminal(first, f"sed -i 's/^keyed_ports/#&/' {CONFIG}")
    wait_for(lambda: REJECTION in first.raftctl("health").stdout, "health to warn of the next start", interval=0.2)
    wait_for(lambda: REJECTION in first.log("raft@1"), "the member to warn of its next start")

    terminal(first, f"sed -i 's/^#keyed_ports/keyed_ports/' {CONFIG}; systemctl stop raft@1")
    terminal(first, manual.block("security", "Ports without credentials", "init"))
    terminal(first, "systemctl start raft@1")
    wait_ready(first, 1)
    assert first.expect("get", "k") == "v"
    terminal(stranger, "raftctl --timeout 500 get k", status=3)
