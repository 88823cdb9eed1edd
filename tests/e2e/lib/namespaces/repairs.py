"""The steps that the tests of `restore`, `recover` and `rejoin` share. They work on the hosts of fresh_hosts.py."""

import re
import shutil

import manual
from cluster import wait_for
from namespaces.terminal import terminal

NEGATIVE, USAGE, UNREACHABLE, FAILED = 1, 2, 3, 4
RESTORE = ("restore", "--no-wait", "/run/backup")
RECOVER = ("recover", "--no-wait")
REJOIN = ("--timeout", 1000, "rejoin")
LOCKED_OUT = "Add a host that the cluster rejects"


def form(hosts, n=3):
    """Forms a cluster whose key "k" is "old" in each host's /run/backup, and "new" in each member's directory."""
    first = hosts.form(n)
    first.expect("put", "k", "old")
    first.expect("backup", "/run/backup")
    first.expect("put", "k", "new")
    for k in range(2, n + 1):
        shutil.copy(first.path("/run/backup"), hosts[k].path("/run/backup"))
    for k in range(1, n + 1):
        wait_value(hosts[k], "new")
        hosts[k].wait_saved_members(n)
    return [hosts[k] for k in range(1, n + 1)]


def stop(*hosts):
    for host in hosts:
        assert host.run("systemctl", "stop", "raft@*").returncode == 0


def start(*hosts):
    """Starts the members, and waits until each holds its directory, as systemd does."""
    for host in hosts:
        assert host.run("systemctl", "start", f"raft@{host.k}").returncode == 0
    for host in hosts:
        wait_for(lambda host=host: host.run("ss", "-Hltn", "sport", "7501").stdout, f"member {host.k} to listen")


def agree(host, *words):
    return host.expect(*words, text="y\n")


def quoted(result, word):
    """Returns the first command in the message that contains the word."""
    return next(command for command in re.findall(r"'(raftctl [^']+)'", result.stderr) if word in command)


def follow(host, command):
    return terminal(host, manual.agreeing([command]))


def wait_value(host, value):
    wait_for(lambda: host.raftctl("get", "-s", "--id", host.k, "k").stdout == value, f"member {host.k} to have the value {value}")


def wait_fenced(*hosts):
    for host in hosts:
        wait_for(host.path(f"/var/lib/raft/{host.k}/fenced").exists, f"member {host.k} to be fenced")


def add_again(inviter, host, options="--id 6"):
    """Follows the manual's section to which the messages about rejected credentials refer."""
    stop_member, invite, join = manual.commands("recovery", LOCKED_OUT)
    terminal(host, stop_member)
    terminal(host, join.replace("TOKEN", terminal(inviter, invite.replace("--id 6", options)).split()[-1]))


def data_folders(host):
    return {path.name: path.stat().st_ino for path in host.path("/var/lib/raft").iterdir()}


def refuses(host, code, advice, *words, answer="y\n"):
    before = host.files(), data_folders(host)
    result = host.raftctl(*words, text=answer)
    assert result.returncode == code and advice in result.stderr, result
    assert (host.files(), data_folders(host)) == before, result
    return result


def expect_complete(hosts, value):
    wait_for(lambda: hosts[0].raftctl("health").returncode == 0, "health to succeed", interval=0.2)
    assert hosts[0].roles() == {host.k: "voter" for host in hosts}
    assert [host.expect("get", "-s", "--id", host.k, "k") for host in hosts] == [value] * len(hosts)


def has_write(host, directory):
    return "put k new" in host.raftctl("--id", host.k, "log", "--values", "--data", directory).stdout


def old_directory(output):
    return re.search(r"The old files are in (\S+)\.$", output, re.M)[1]
