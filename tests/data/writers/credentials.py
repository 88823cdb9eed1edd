"""Gives a running cluster more credentials than `raftctl init` creates."""

import json
import pathlib
import subprocess

import access_keys
from stored.views import output

# An invitation lasts for at most 30 days from the time of raftctl's host. With this library, that time is a century ahead.
NEXT_CENTURY = b"""
#include <time.h>
time_t time(time_t *ret)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    now.tv_sec += 100 * 365 * 86400LL;
    return ret ? *ret = now.tv_sec : now.tv_sec;
}
"""


def add_keys(cluster, level):
    """Adds the operators alice and bob, and revokes bob. From level 5 on, only the log knows this, because authorized_keys is put back."""
    file = pathlib.Path(cluster.dir, "authorized_keys")
    keys = {name: access_keys.write_private_key(pathlib.Path(cluster.dir, f"{name}.key")) for name in ("alice", "bob")}
    output(cluster, "key", "add", "operator", keys["bob"], "bob")
    outdated = file.read_bytes()
    output(cluster, "key", "add", "operator", keys["alice"], "alice", *(["on", "laptop"] if level >= 5 else []))
    output(cluster, "key", "remove", "--force", keys["bob"])
    if level >= 5:
        file.write_bytes(outdated)


def invite(cluster, level):
    """Invites a member and client hosts, and returns the token of the latter."""
    library = f"{cluster.dir}/next_century.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, "-x", "c", "-"], input=NEXT_CENTURY, check=True)
    for options in [], ["--client", *(["--uses", 3] if level >= 7 else [])]:
        command = cluster.raftctl_command("invite", "--json", *options)
        said = subprocess.run(["env", f"LD_PRELOAD={library}", *command], stdout=subprocess.PIPE, check=True).stdout
    return json.loads(said)["token"]
