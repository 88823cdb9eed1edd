"""Provokes alarms, follows the steps of the troubleshooting page or of `raftctl status`, and checks that the cluster has the right data afterwards."""

import re
import shutil

import manual
import pytest
from cluster import wait_for
from namespaces.advice import wait_reading
from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import terminal

pytestmark = pytest.mark.expensive


def steps(alarm):
    """Returns the last code block of the alarm's section as a script."""
    return manual.agreeing(manual.blocks(manual.section("troubleshooting", alarm))[-1].splitlines())


def wait_output(host, script, text):
    wait_for(lambda: text in terminal(host, script, status=None), f"{script} to print {text}", interval=0.2)


def wait_without_alarms(host):
    def is_clear():
        health = host.raftctl("health")
        return health.returncode == 0 and "[!]" not in health.stdout.replace("backups: [!]none", "")

    wait_for(is_clear, "a healthy cluster without alarms", interval=0.5)


@pytest.fixture(name="hosts")
def three_hosts(env):
    with FreshHosts(env) as hosts:
        hosts.form(3).expect("put", "key", "old")
        for k in (1, 2, 3):
            hosts[k].expect("init", "--from-cluster")
            wait_output(hosts[k], f"raftctl --id {k} get -s key", "old")
        yield hosts


def test_old_addresses(hosts):
    """A client host whose raft.conf has only old addresses learns the members from any one of them, even from a follower of member 1."""
    host = hosts[9]
    host.expect("join", hosts[1].invite("--client")["token"])
    host.kill()
    hosts[1].expect("transfer", 1)
    for k in (1, 2):
        said = terminal(host, "rm -f /var/lib/raft-bridge/members; sed -i s/10.0.0./10.0.9./ /etc/raft/raft.conf; raftctl status", status=3)
        terminal(host, re.search(r"raftctl init .*", said)[0].replace("HOST", hosts[k].address))
        assert host.expect("get", "key") == "old"


@pytest.mark.elections
@pytest.mark.parametrize("has_quorum", [True, False])
def test_deleted_data(hosts, has_quorum):
    """The data are saved even if the member has had no leader since its start, and come back from the leader or from that backup."""
    first = hosts[1]
    for _ in range(3):  # A restarted member knows only from later entries that an entry is committed.
        first.expect("put", "key", "old")
    if not has_quorum:
        hosts[2].kill()
        hosts[3].kill()
        terminal(first, "systemctl restart raft@1")
        wait_output(first, "raftctl --id 1 health", "[-]leader")
    terminal(first, "rm -rf /var/lib/raft/1/*")
    wait_output(first, "raftctl --id 1 health", "[!]data_deleted")
    terminal(first, steps("`[!]data_deleted`"))
    assert terminal(first, "raftctl dump FILE") == "put key old\n"
    repair = manual.commands("operations", "Replace a lost disk") if has_quorum else manual.commands("recovery", "Restore a backup")
    terminal(first, manual.agreeing(repair[:2]).replace("raft@3", "raft@1"))
    wait_output(first, "raftctl --id 1 get -s key", "old")


@pytest.mark.elections
def test_giving_up_a_conflicting_log(hosts):
    """An operator who does not need the writes that the leader lacks gets the member back, with the leader's data."""
    hosts[3].kill()
    terminal(hosts[2], "systemctl stop raft@2; cp -a /var/lib/raft/2 /var/lib/raft/earlier; systemctl start raft@2")
    for _ in range(30):
        wait_output(hosts[1], "raftctl put key new", "OK")
    hosts[1].kill()
    hosts[2].kill()
    terminal(hosts[2], "rm -r /var/lib/raft/2; mv /var/lib/raft/earlier /var/lib/raft/2; systemctl start raft@2")
    terminal(hosts[3], "systemctl start raft@3")
    wait_output(hosts[2], "raftctl put later 1", "OK")
    terminal(hosts[1], "systemctl start raft@1")
    wait_output(hosts[1], "raftctl health", "[!]log_conflict")
    terminal(hosts[1], steps("`[-]log`, `[!]log_conflict`"))
    wait_without_alarms(hosts[1])
    assert hosts[1].expect("--id", 1, "dump") == "put key old\nput later 1\n"


@pytest.mark.elections
def test_a_cloned_host(hosts):
    """The alarm ends, and the clone's member does not come back at the next boot."""
    first, clone = hosts[1], hosts[9]
    first.kill("raft@1")
    for folder in ("/etc/raft", "/var/lib/raft"):
        shutil.copytree(first.path(folder), clone.path(folder), dirs_exist_ok=True)
    terminal(first, "systemctl start raft@1")
    terminal(clone, r"sed -i '/^\[member 1\]/a listen = 0.0.0.0' /etc/raft/raft.conf; systemctl enable --now raft@1")
    wait_output(first, "raftctl health", "[!]duplicate_member")
    terminal(clone, steps("`[!]duplicate_member`"))
    wait_without_alarms(first)
    assert not clone.enabled_members()


@pytest.mark.elections
def test_a_second_cluster_on_a_reinstalled_host(hosts):
    """The host's clients read the original cluster again, and no warning remains."""
    first = hosts[1]
    first.kill()
    first.install()
    hosts.form(1).expect("put", "key", "second")
    wait_output(first, "raftctl health", "[!]other_cluster_key")
    first.kill("bridge")  # The fake systemctl cannot stop the bridge.
    terminal(first, steps("`[!]other_cluster_key`"))
    first.expect("join", "--force", hosts[2].invite("--replace", 1)["token"])
    wait_reading(first, "key", "old")
    wait_without_alarms(first)
    # Host 3 still lists the keys that the replacement has revoked.
    terminal(hosts[3], re.search(r"outdated copy.* run '(.*)'", hosts[3].expect("health"))[1])
    wait_without_alarms(hosts[3])
