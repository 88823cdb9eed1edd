"""A token admits one host, once, in its role and before it expires. It can do nothing else."""

import base64
import json
import os
import re
import shutil
import struct
import time

import access_keys
import curve
import pytest
import zmtp
from cluster import Cluster, Skip, wait_for
from namespaces.fresh_hosts import FreshHosts

PREFIX = "raftkv1_"
KEYS, INVITATIONS, CHANGE_INVITATIONS, TRADE, CLUSTER_KEY = 24, 31, 32, 33, 34
OK, NOT_READY, BAD_REQUEST, REFUSED = 0, 5, 6, 9
MEMBER_INVITATION, CLIENT_INVITATION = 129, 130


@pytest.mark.faults
def test_bad_tokens(env):
    """A mistyped, truncated, foreign, expired, revoked or used token is rejected with its cause, and the host keeps its files."""
    with FreshHosts(env) as hosts:
        first, new = hosts.form(1), hosts[2]
        expired, revoked, used = first.invite("--ttl", "1s"), first.invite(), first.invite("--client")
        token = used["token"]
        for k in (len(PREFIX) + 30, len(token) - 1):
            new.fails(2, "mistyped", "join", token[:k] + ("A" if token[k] != "A" else "B") + token[k + 1 :])
        new.fails(2, "truncated", "join", token[:-5])
        new.fails(2, "neither a token nor a file", "join", token[3:])
        new.fails(2, "the input has no token", "join", "/etc/passwd")
        new.fails(2, "save it as UTF-8", "join", "/bin/sh")
        for words in (["join", "raftctl", "join", token], [token], ["join", f"--token={token}"]):
            result = new.raftctl(*words)
            assert result.returncode == 2 and token[len(PREFIX) :] not in result.stderr, result
        first.expect("invite", "--revoke", first.invite()["token"])
        for ttl in ("0", "31d", "soon", "@1900000000000"):
            first.fails(2, "from 1s to 30d", "invite", "--ttl", ttl)

        wait_for(lambda: expired["id"] not in first.expect("invite", "--list"), "the token to expire", interval=0.2)
        new.fails(4, "the token expired", "join", expired["token"])
        first.expect("invite", "--revoke", revoked["id"].upper())
        first.fails(1, "there is no invitation", "invite", "--revoke", revoked["id"])
        new.fails(4, "it was revoked", "join", revoked["token"])
        new.fails(4, "the token expired", "join", expired["token"])

        hosts[3].expect("join", token)
        new.fails(4, "already used by 10.0.0.3", "join", token)
        listed = json.loads(first.expect("invite", "--list", "--json"))["invitations"]
        assert listed == [{"id": used["id"], "role": "client", "member": None, "uses_left": 0, "expires": None, "used_by": "10.0.0.3"}]
        first.expect("key", "remove", "10.0.0.3")
        hosts[3].fails(4, "already used by 10.0.0.3", "join", token)

        token = first.invite()["token"]
        first.kill()
        first.install()
        hosts.form(1)
        new.fails(4, "the token is for another cluster", "join", token)


def test_a_revocation_names_the_open_invitations(env):
    """`key remove` says on stderr how to revoke each invitation that still admits a host, and names no used or expired one."""
    with FreshHosts(env) as hosts:
        first = hosts.form(1)
        used, shared, for_member = first.invite("--client"), first.invite("--client", "--uses", "3"), first.invite()
        hosts[2].expect("join", used["token"])
        hosts[3].expect("join", shared["token"])
        expired = first.invite("--client", "--ttl", "1s")
        wait_for(lambda: expired["id"] not in first.expect("invite", "--list"), "the token to expire", interval=0.2)
        removal = first.raftctl("key", "remove", "10.0.0.3")
        assert removal.returncode == 0 and "invit" not in removal.stdout, removal
        commands = re.findall(r"raftctl (invite --revoke \w+)$", removal.stderr, re.M)
        assert sorted(commands) == sorted(f"invite --revoke {invitation['id']}" for invitation in (shared, for_member)), removal
        for command in commands:
            first.expect(*command.split())
        hosts[3].fails(4, "it was revoked", "join", shared["token"])
        removal = first.raftctl("key", "remove", "10.0.0.2")
        assert (removal.returncode, removal.stderr) == (0, ""), removal
        # The command removes the only operator key with the member's key, which may not see the invitations.
        removal = first.raftctl("key", "remove", next(key["key"] for key in first.keys() if key["role"] == "operator"))
        assert removal.returncode == 0 and "raftctl invite --list" in removal.stderr, removal


@pytest.mark.faults
def test_restore_and_recovery_revive_no_token(env):
    """A backup and a copy of the data directory are from before a token was used. Neither brings the token back."""
    with FreshHosts(env) as hosts:
        first = hosts.form(1)
        data, token = first.path("/var/lib/raft/1"), first.invite("--client")["token"]
        authorized = first.path("/etc/raft/authorized_keys")
        outdated = authorized.read_bytes()
        first.expect("key", "add", "client", base64.b64encode(os.urandom(32)).decode(), "later")
        authorized.write_bytes(outdated)  # recover now has to copy the list from the data directory.
        first.expect("put", "k", "v")
        first.expect("backup", "/run/backup")
        first.kill("raft@1")
        shutil.copytree(data, first.path("/run/old"))
        first.run("systemctl", "start", "raft@1")
        hosts[2].expect("join", token)
        for repair in (("recover", "--yes"), ("restore", "/run/backup")):
            first.kill("raft@1")
            shutil.rmtree(data)
            if repair[0] == "recover":
                shutil.copytree(first.path("/run/old"), data)
            else:
                data.mkdir()
            first.expect("--id", 1, repair[0], "--no-wait", "--data", "/var/lib/raft/1", repair[1])
            first.run("systemctl", "start", "raft@1")
            wait_for(lambda: first.raftctl("invite", "--list").returncode == 0, "the cluster", interval=0.2)
            hosts[3].fails(4, "from before a restore", "join", token)
            assert b"later" in authorized.read_bytes() and b"invitation" not in authorized.read_bytes()


class Caller:
    """A connection to the client port of a cluster's only member, with any private key."""

    def __init__(self, cluster, private_key):
        self.xxh3, self.name = zmtp.load_xxh3(), cluster.name
        if self.xxh3 is None:
            raise Skip("there is no libxxhash here")
        server = curve.public_of(access_keys.read_private_key(cluster.dir, "cluster"))
        self.connection = curve.Connection(cluster.endpoints[1][1], curve.Client(server, private_key))

    def ask(self, kind, body=b""):
        """Returns the answer and its data, once the member is ready."""

        def attempt():
            self.connection.send(zmtp.client_frame(self.xxh3, self.name, [(1, kind, body)]))
            frame = self.connection.receive()
            reply = frame[48 : 48 + struct.unpack_from("<I", frame, 44)[0]]
            return reply[0] != NOT_READY and (reply[0], reply[24:])

        return wait_for(attempt, f"an answer to request {kind}", interval=0.02)


def add_invitation(operator, role, member=0):
    """Returns the new invitation's private key."""
    public, private = curve.new_pair()
    line = bytes([role, 0, 0]) + public + struct.pack("<QQ", member, int(time.time()) + 3600)
    assert operator.ask(CHANGE_INVITATIONS, operator.ask(INVITATIONS)[1] + line)[0] == OK
    wait_for(lambda: public in operator.ask(INVITATIONS)[1], "the invitation to be committed")
    return private


def test_an_invitation_can_only_trade(env):
    """Every other request is denied. A client invitation adds only a client key, and only a new member gets the private cluster key."""
    with Cluster(env, n_members=1) as cluster:
        operator = Caller(cluster, access_keys.read_private_key(cluster.dir, "operator"))
        secrets = add_invitation(operator, CLIENT_INVITATION), add_invitation(operator, MEMBER_INVITATION, 20)
        assert not [secret for secret in secrets if curve.public_of(secret) in operator.ask(KEYS)[1]], "older programs ask for this list"
        assert cluster.raftctl("key", "add", "client", base64.b64encode(os.urandom(32)).decode()).returncode == 0
        for secret, roles in zip(secrets, (["client"], ["client", "member", "operator"])):
            invited = Caller(cluster, secret)
            pairs = [curve.new_pair() for _ in range(3)]
            keys, host = b"".join(public for public, _ in pairs), f"host-{len(roles)}"
            for bad in (b"", keys, keys + b"a b", keys + b"a\0b", keys + b"x" * 101):
                assert invited.ask(TRADE, bad)[0] == BAD_REQUEST
            for bad in (bytes(96), curve.public_of(secret) * 3):
                assert invited.ask(TRADE, bad + b"host")[0] == REFUSED
            for _ in range(2):
                for kind in set(range(256)) - {TRADE}:
                    answer, text = invited.ask(kind)
                    assert answer == REFUSED and text.startswith(b"a token may not"), (kind, answer, text)
                assert invited.ask(TRADE, keys + host.encode()) == (OK, b"")
            listed = json.loads(cluster.raftctl("key", "show", "--json").stdout)["authorized"]
            assert sorted(key["role"] for key in listed if key["name"] == host) == roles
        client, member, new_operator = (Caller(cluster, private) for _, private in pairs)
        assert member.ask(CLUSTER_KEY) == (OK, access_keys.read_private_key(cluster.dir, "cluster"))
        for other in (client, new_operator, Caller(cluster, access_keys.read_private_key(cluster.dir, "member-2"))):
            assert other.ask(CLUSTER_KEY)[0] == REFUSED and other.ask(TRADE, keys + b"host")[0] == REFUSED
