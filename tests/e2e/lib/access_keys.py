"""Writes the key files of a test cluster, in the formats of `raftctl init --keys`, and reads them for hand-written clients."""

import base64
import os
import pathlib

import curve

# Members with these ids get a key from the start, so that a test can add one without a leader that would accept its key.
MEMBER_IDS = range(1, 16)


def write_private_key(path):
    """Writes a new private key, and returns its public key as text."""
    public, private = (base64.b64encode(key).decode() for key in curve.new_pair())
    path.touch(0o600)
    path.write_text(f"{private}\n", encoding="ascii")
    return public


def write_keys(directory):
    """Writes authorized_keys and private/ into the directory of a raft.conf."""
    owners = [("cluster", "cluster"), ("client", "bridge"), ("operator", "operator")]
    owners += [(f"member {k}", f"member-{k}") for k in MEMBER_IDS]
    os.mkdir(f"{directory}/private", 0o700)
    lines = [f"{role} {write_private_key(pathlib.Path(directory, 'private', f'{name}.key'))} {name}\n" for role, name in owners]
    pathlib.Path(directory, "authorized_keys").write_text("".join(lines), encoding="ascii")


def read_private_key(directory, name):
    lines = pathlib.Path(directory, "private", f"{name}.key").read_text(encoding="utf-8").splitlines()
    return curve.parse_key(next(line for line in lines if line and not line.startswith("#")))


def curve_client(directory, name):
    """Returns a client that authenticates with private/NAME.key to the members of the cluster in this directory."""
    return curve.Client(curve.public_of(read_private_key(directory, "cluster")), read_private_key(directory, name))
