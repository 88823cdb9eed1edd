"""Hosts that joined with tokens need no further step, and their provisioning can run again."""

import concurrent.futures
import json
import os
import pathlib
import re
import shutil

import pytest
from cluster import Cluster, wait_for
from environment import SLOW_ELECTIONS
from namespaces.advice import gives_up
from namespaces.fresh_hosts import FreshHosts

CONFIG = "/etc/raft/raft.conf"


def join_at_once(hosts, tokens):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        return list(pool.map(lambda host, token: host.raftctl("join", "--json", token), hosts, tokens))


def form_in_parallel(hosts):
    """Forms a cluster of three members, and of client host 9. The files of hosts 1 and 9 name only member 1."""
    first = hosts.form(1)
    assert hosts[9].changes("join", first.invite("--client")["token"])
    for result in join_at_once([hosts[2], hosts[3]], [first.invite()["token"] for _ in range(2)]):
        assert result.returncode == 0 and json.loads(result.stdout) == {"changed": True}, result
    first.expect("put", "kept", "yes")
    for host in (first, hosts[9]):
        saved = host.path("/var/lib/raft-bridge/members")
        wait_for(lambda saved=saved: saved.exists() and all(b"10.0.0.%d:" % k in saved.read_bytes() for k in (2, 3)), "the saved members")
    return first


def health(host):
    def passed():
        result = host.raftctl("health")
        return result.returncode == 0 and result.stdout

    return wait_for(passed, f"health on host {host.k}", interval=0.2)


@pytest.mark.elections
def test_no_further_step_after_parallel_joins(env):
    """health has no warning, and raftctl works while the only member in raft.conf is down. The saved members never lead to another cluster."""
    with FreshHosts(env, timing=SLOW_ELECTIONS) as hosts:
        first = form_in_parallel(hosts)
        for host in hosts.all.values():
            assert "access keys" not in health(host)
        first.kill()
        first.path("/var/lib/raft-bridge/members").unlink()  # The backup service can read only the member's file.
        for host in (first, hosts[9]):
            wait_for(lambda host=host: host.raftctl("get", "kept").stdout == "yes", f"a read on host {host.k}")

        text = first.path(CONFIG).read_text(encoding="utf-8")
        first.path(CONFIG).write_text(text.replace("10.0.0.1", "10.0.0.11"), encoding="utf-8")
        gives_up(first, 3, "cannot connect", "delete", "kept")
        first.path(CONFIG).write_text(text, encoding="utf-8")

        result = first.raftctl("backup", "/run/backup", patient=True)
        assert (result.returncode, result.stderr) == (0, ""), result
        assert first.changes("init", "--from-cluster")

        # Another cluster with the same name and credentials now replies at a saved address.
        for k in (9, 2, 3):
            hosts[k].kill()
        hosts[2].expect("--id", 2, "recover", "--no-wait", "--data", "/var/lib/raft/2", "--yes", "--force")
        hosts[2].run("systemctl", "start", "raft@2")
        wait_for(lambda: hosts[2].raftctl("get", "kept").returncode == 0, "the recovered cluster")
        gives_up(hosts[9], 3, "cannot connect", "delete", "kept")


@pytest.mark.elections
def test_a_restore_with_outdated_files(env):
    """restore names the members and keys that the first host's files lack. Following its advice brings all three members back."""
    with FreshHosts(env, timing=SLOW_ELECTIONS) as hosts:
        first = form_in_parallel(hosts)
        hosts[2].expect("backup", "/run/backup")  # On the first host, this would update the keys.
        shutil.copy(hosts[2].path("/run/backup"), first.path("/run"))
        for k in (1, 2, 3):
            hosts[k].kill("raft@*")
            shutil.move(hosts[k].path(f"/var/lib/raft/{k}"), hosts[k].path("/var/lib/raft/old"))
            hosts[k].path(f"/var/lib/raft/{k}").mkdir()
        restore = ("--id", 1, "restore", "--no-wait", "--data", "/var/lib/raft/1", "/run/backup")
        result = first.raftctl(*restore)
        assert result.returncode == 4 and not list(first.path("/var/lib/raft/1").iterdir()), result
        with first.path(CONFIG).open("a", encoding="utf-8") as file:
            file.writelines(f"\n{section}\n" for section in result.stderr.split("\n\n")[2:])
        result = first.raftctl(*restore)
        assert result.returncode == 0 and "no key of member 3" in result.stderr, result
        first.expect("--id", 1, "key", "save", "--data", "/var/lib/raft/old")
        for k in (1, 2, 3):
            hosts[k].run("systemctl", "start", f"raft@{k}")
        assert health(first).count(": ready") == 3 and hosts[9].expect("get", "kept") == "yes"


@pytest.mark.elections
def test_no_second_cluster_beside_members_that_the_file_lacks(env):
    """recover, restore and bootstrap notice running members that joined after this host's raft.conf was written."""
    with FreshHosts(env, timing=SLOW_ELECTIONS) as hosts:
        first = form_in_parallel(hosts)
        first.expect("backup", "/run/backup")
        first.kill("raft@*")
        running = "is running and has data"
        first.fails(4, running, "--id", 1, "recover", "--data", "/var/lib/raft/1", "--yes")
        shutil.move(first.path("/var/lib/raft/1"), first.path("/var/lib/raft/old"))
        first.path("/var/lib/raft/1").mkdir()
        first.fails(4, running, "--id", 1, "restore", "--data", "/var/lib/raft/1", "/run/backup")
        first.run("systemctl", "start", "raft@1")
        first.fails(4, running, "--id", 1, "bootstrap")


@pytest.mark.faults
def test_joining_again_and_after_a_replacement(env):
    """A new token changes nothing on a member's host, unless that member was replaced. status then shows the replacement once."""
    with FreshHosts(env) as hosts:
        first, second, third = hosts.form(3), hosts[2], hosts[3]
        token, files = first.invite()["token"], second.files()
        assert not second.changes("join", token) and not second.changes("join", "--force", token)
        second.kill("raft@2")
        assert second.changes("join", token) and second.files() == files and sorted(first.roles()) == [1, 2, 3]
        first.expect("invite", "--revoke", token)

        second.kill()
        token = first.invite("--replace", 2)["token"]
        second.shell("ip rule add pref 1 ipproto 6 sport 7401 blackhole")  # The old member must not learn of its removal.
        second.run("systemctl", "start", "raft@2")
        wait_for(lambda: second.raftctl("--id", 2, "health", "--live").returncode == 0, "the old member")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            join = pool.submit(second.changes, "join", token)
            wait_for(lambda: join.done() or "stop raft@2" in second.log("systemctl"), "join to stop the old member")
            second.shell("ip rule del pref 1")
            assert join.result() and second.enabled_members() == ["raft@4.service"]

        assert "'raftctl init --from-cluster'" in health(third)
        assert re.findall(r"(?m)^ +(\d+)  ", third.expect("status")) == ["1", "3", "4"]
        third.fails(2, "there is no member 2", "--id", 2, "health")
        assert third.changes("init", "--from-cluster") and "access keys" not in health(third)


@pytest.mark.faults
def test_a_join_that_fails_on_a_members_host(env):
    """The exit codes are those of release 0.6. With --force, another address asks for a new member."""
    with FreshHosts(env) as hosts:
        first = hosts.form(1)
        token = first.invite()["token"]
        first.fails(4, "has joined with the address 10.0.0.1", "join", token, "10.0.0.11")
        first.fails(2, "does not have the address", "join", "--force", token, "10.0.0.11")
        hosts[2].expect("init", "--name", "other", hosts[2].address)
        hosts[2].fails(4, "--force", "join", token, "127.0.0.1")
        first.kill()
        gives_up(first, 4, "cannot tell whether member 1", "join", token)


def test_saving_the_members_blocks_nothing(env):
    """A member serves while the write of its file `members` hangs, and repeats a write that has failed."""
    with Cluster(env, n_members=1) as cluster:
        member, saved = cluster.members[1], pathlib.Path(cluster.data(1), "members")
        wait_for(saved.exists, "the file")
        member.stop()
        fresh = saved.with_suffix(".new")
        saved.unlink()
        saved.mkdir()  # The rename fails.
        os.mkfifo(fresh)  # The write waits for a reader.
        member.start()
        wait_for(lambda: cluster.raftctl("put", "key", "value").returncode == 0, "a write")
        fresh.read_bytes()
        wait_for(lambda: f"cannot write {saved}" in member.log_since_start(), "the warning")
        assert not fresh.is_fifo()
        saved.rmdir()
        wait_for(saved.is_file, "the next attempt")
        assert cluster.endpoints[1][1].encode() in saved.read_bytes()


@pytest.mark.faults
def test_a_token_for_several_client_hosts(env):
    """Of three hosts that race for two uses, one is rejected. Neither a repeated join nor a restart changes the count."""
    with FreshHosts(env) as hosts:
        first = hosts.form(1)
        first.fails(2, "--uses needs --client", "invite", "--uses", 2)
        first.fails(2, "from 1 to 1000", "invite", "--client", "--uses", 1001)
        token = first.invite("--client", "--uses", 3)["token"]
        assert hosts[2].changes("join", token) and not hosts[2].changes("join", token)
        first.kill("raft@1")
        assert first.changes("init", "--name", "shop", "--start", first.address)
        assert "2 uses left" in first.expect("--timeout", 30000, "invite", "--list")
        results = join_at_once([hosts[k] for k in (3, 4, 5)], [token] * 3)
        assert sorted(result.returncode for result in results) == [0, 0, 4], results
        assert sum(key["role"] == "client" for key in first.keys()) == 4
        assert [entry["uses_left"] for entry in first.invite("--list")["invitations"]] == [0]


def test_a_failed_systemctl_is_named_with_its_verb(env):
    """The error says which action has failed, also if an option precedes the verb."""
    with FreshHosts(env) as hosts:
        (hosts.dir / "bin/systemctl").write_text('#!/bin/sh\ntest "$2" != enable\n', encoding="ascii")
        result = hosts[1].raftctl("init", "--name", "shop", "--start", "--ignore-peers", hosts[1].address)
        assert result.returncode == 4 and "raftctl: systemctl enable has failed\n" in result.stderr, result
