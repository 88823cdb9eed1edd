"""Tests access control on three hosts that are set up as README.md says.
The outsiders are a host without a key, a host with a client's or a member's key, and a local user of a member's host."""

import json
import re
import struct

import pytest
import curve
import zmtp
from cluster import GENEROUS_TIMEOUT_MS, Skip, wait_for, words_ok
from prerequisites import prepared
from booted.booted_hosts import Host, booted, follow, healthy, printed_steps, shows_journals
from booted.installed_package import install, package
from booted.shared_hosts import lifetime, shared

pytestmark = pytest.mark.xdist_group("strangers")
REFUSED = 4
VOTE_REQUEST = 1
FAR_TERM = 1000
SECRET = "what-nobody-may-read"
LOOK = [["status"], ["get", "secret"], ["get", "-s", "secret"], ["dump", "--id", "1"], ["member", "list"]]
CHANGE = [["member", "remove", "3"], ["transfer"], ["backup", "/tmp/all"], ["reload", "--id", "1"], ["snapshot", "--id", "1"]]


def dial_from(host, target, client):
    with host.namespace.entered():
        return curve.Connection(target, client)


@shared
def fourth():
    """Returns a fourth host on the same network, with the package installed and the keys that the installation created."""
    booted()
    host = Host(prepared("base-system"), booted()[0].network, 4)
    lifetime.callback(host.stop)
    host.boot()
    host.plug()
    install(host, package())
    host.run("cp", "-a", "/etc/raft", "/root/raft")
    return host


def with_secret():
    """Stores a secret in a healthy cluster. Returns the hosts and the current (leader, term)."""
    hosts = healthy()
    with hosts[0].connect() as client:
        words_ok(client.ask("put", "secret", SECRET))
    return hosts, leadership(hosts)


def leadership(hosts):
    status = json.loads(hosts[0].raftctl("--timeout", GENEROUS_TIMEOUT_MS, "status", "--json"))
    return status["leader"], status["term"]


def gets_nothing(run):
    """Checks that every raftctl command passed to run() fails and does not reveal the secret."""
    for words in [*LOOK, ["put", "secret", "x"], *CHANGE]:
        result = run(words)
        assert result.returncode != 0 and SECRET not in result.stdout, result


def public_key(host):
    keys = json.loads(host.raftctl("key", "show", "--json"))["authorized"]
    return next(entry["key"] for entry in keys if entry["role"] == "cluster")


def endpoint(host, use):
    """Returns the "peer" or "client" endpoint of this host's member."""
    return re.search(rf"^{use} = (tcp://{host.address}:\d+)$", host.read_config(), re.M)[1]


def client_of(host, private):
    """Returns a low-level CURVE client that uses the named private key of this host."""
    text = host.run("cat", f"/etc/raft/private/{private}").stdout
    key = next(line for line in text.splitlines() if line and not line.startswith("#"))
    return curve.Client(curve.parse_key(public_key(host)), curve.parse_key(key))


@shows_journals
def test_a_host_without_a_key_gets_nowhere():
    """A host with the public files and self-made keys can neither read nor change anything, and cannot join as a member."""
    hosts, before = with_secret()
    stranger = fourth()
    files = [f"scp -p /etc/raft/{name} root@{stranger.address}:/etc/raft/" for name in ("raft.conf", "authorized_keys")]
    follow([stranger], hosts[0], files)
    gets_nothing(lambda words: stranger.run("raftctl", *words, check=False))
    with stranger.connect() as client:
        assert client.ask("put", "secret", "x")[0] == b"ERR"
        assert client.ask("get", "secret")[0] == b"ERR"
    stranger.run("rm", "/etc/raft/authorized_keys")
    gets_nothing(lambda words: stranger.run("raftctl", *words, check=False))

    stranger.write_config(hosts[0].read_config().replace(hosts[1].address, stranger.address))  # The outsider now poses as member 2.
    own = stranger.run("cat", "/root/raft/authorized_keys").stdout
    stranger.path("/etc/raft/authorized_keys").write_text(f"{own}cluster {public_key(hosts[0])}\n", encoding="ascii")
    stranger.systemctl("start", "raft@2")
    for host in (hosts[0], hosts[2]):
        text = f"rejected a connection from {stranger.address} to the peer port"
        wait_for(lambda host=host, text=text: text in host.journal_text("-u", f"raft@{host.k}"), "the members to refuse it")
    assert "leader" not in stranger.status_line().split(), stranger.status_line()
    stranger.systemctl("stop", "raft@2")
    assert leadership(hosts) == before
    with hosts[0].connect() as client:
        assert client.ask("get", "secret")[2] == SECRET.encode()


@shows_journals
def test_a_host_with_a_clients_key_changes_nothing():
    """A host set up with `raftctl init --add` can read and write. It cannot vote, change the membership or make a backup."""
    hosts, before = with_secret()
    guest = fourth()
    *steps, enable = printed_steps(hosts[0].raftctl("init", "--add", guest.address))
    follow([*hosts, guest], hosts[0], steps)
    follow([], guest, [enable, "systemctl restart raft-bridge"])
    with guest.connect() as client:
        words_ok(client.ask("put", "from-a-guest", "x"))
        assert client.ask("get", "secret")[2] == SECRET.encode()
    for words in (["status"], ["get", "secret"], ["put", "from-a-guest", "y"], ["member", "list"]):
        guest.raftctl(*words)
    for words in CHANGE:
        result = guest.run("raftctl", *words, check=False)
        assert result.returncode == REFUSED and "the key of an operator" in result.stderr, result
    client = client_of(guest, "bridge.key")
    dial_from(guest, endpoint(hosts[0], "client"), client).socket.close()
    try:
        dial_from(guest, endpoint(hosts[0], "peer"), client)
        raise AssertionError("a client may connect as a member")
    except ConnectionError:
        pass
    assert leadership(hosts) == before


@shows_journals
def test_a_members_key_speaks_for_that_member():
    """A vote request that claims to be from member 3 but uses member 2's key is ignored and logged."""
    xxh3 = zmtp.load_xxh3()
    if not xxh3:
        raise Skip("there is no libxxhash")
    hosts, before = with_secret()
    client = client_of(hosts[1], "member-2.key")
    frame = zmtp.peer_frame(xxh3, "shop", 3, 1, FAR_TERM, VOTE_REQUEST, struct.pack("<QQQ", FAR_TERM, FAR_TERM, 0))
    with dial_from(fourth(), endpoint(hosts[0], "peer"), client) as connection:
        connection.send(frame)
        wait_for(lambda: hosts[0].journal("-u", "raft@1", "RAFT_EVENT=wrong-sender"), "member 1 to notice it")
    assert leadership(hosts) == before


@shows_journals
def test_a_user_outside_the_group_gets_nothing():
    """A local user outside the socket's group gets no access through the socket or the ports, even with copies of the public files."""
    hosts, before = with_secret()
    host = hosts[0]
    host.run("useradd", "--create-home", "mallory")

    def run(line):
        return host.run("runuser", "-u", "mallory", "--", "sh", "-c", line, check=False)

    refused = run("echo get secret | nc -N -U /run/raft/kv.sock")
    assert refused.returncode != 0 and refused.stdout == "" and "Permission denied" in refused.stderr, refused
    gets_nothing(lambda words: run(f"raftctl {' '.join(words)}"))
    assert run("cp /etc/raft/raft.conf /etc/raft/authorized_keys ~").returncode == 0
    gets_nothing(lambda words: run(f"raftctl --config ~/raft.conf {' '.join(words)}"))
    run("rm ~/authorized_keys; echo '[cluster]\nkeyed_ports = none' >> ~/raft.conf")
    gets_nothing(lambda words: run(f"raftctl --config ~/raft.conf {' '.join(words)}"))
    assert leadership(hosts) == before
