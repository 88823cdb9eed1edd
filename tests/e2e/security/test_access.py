"""Runs the procedures of the manual that grant and revoke access, verbatim on simulated hosts, and checks which keys work afterwards."""

import os
import re
import shutil
import time

import pytest
from cluster import wait_for
from environment import SLOW_ELECTIONS
from namespaces.manual_hosts import MOVE_ASIDE, RECOVER, RESTORE, World, carry_out, procedure
from operating.keyed_cluster import PADDING, RELOAD_MEMBERS, pad_list

UNREACHABLE, FAILED = 3, 4
NOT_READY = "have heard from no leader since their start"
FOUNDERS = {(f"host{k}", name) for k in (1, 2, 3) for name in ("bridge", "operator", f"member-{k}")}
UNHURRIED = "".join(f"{name} = {value}\n" for name, value in SLOW_ELECTIONS.items())


def keep_keys(world):
    """Saves copies of all hosts' private keys on host1, so that the test can try them after they are revoked."""
    for host in world.hosts.values():
        for path in host.path("/etc/raft/private").glob("*.key"):
            public = re.search(r"The public key is (\S+)", path.read_text(encoding="ascii"))
            if public and path.name != "cluster.key":
                shutil.copy(path, world[1].path(f"/run/{host.name},{path.stem},{public[1].encode().hex()[:16]}"))


def try_key(world, path, member):
    """Returns the result of a stale read with this key. A restarted member serves none until the leader has confirmed its list of keys."""

    def decided():
        result = world[1].attempt(f"raftctl --key /run/{path.name} --id {member.k} count -s ''")
        return NOT_READY not in result.stderr and result

    return wait_for(decided, f"member {member.k} to accept or reject {path.name}")


def expect_access(world, expected):
    """Tries every key that any host ever had. Each running member must accept exactly one key per (host, name) in `expected`."""
    keep_keys(world)
    for member in (host for host in world.hosts.values() if host.member.running()):
        accepted = []
        for path in world[1].path("/run").glob("host*"):
            result = try_key(world, path, member)
            assert result.returncode == 0 or "rejects the connection" in result.stderr, result
            accepted += [tuple(path.name.split(",")[:2])] * (result.returncode == 0)
        assert sorted(accepted) == sorted(expected), f"member {member.k}: {set(accepted) ^ set(expected) or accepted}"


def connect_host9(world):
    steps = ["raftctl init --add host9", "scp -rp /etc/raft/hosts/host9/* root@host9:/etc/raft/", "rm -r /etc/raft/hosts",
             "systemctl enable --now raft-bridge.socket", "systemctl try-restart raft-bridge"]
    carry_out(world, steps, [1, 1, 1, 9, 9])
    wait_for(world[9].writes, "a write from host9")
    keep_keys(world)


@pytest.mark.elections
def test_access_that_was_taken_away_stays_away(env):
    """Removing a host revokes all its keys. Neither an old authorized_keys file nor a member that was down restores the access."""
    with World(env, UNHURRIED) as world:
        connect_host9(world)
        began = time.time()
        make, use = procedure("security", "Let an operator in from another computer")
        world[9].follow(world[9].run(make.replace("alice", '"alice\'s"')))
        world[9].run(use)
        alice = next(key for key in world[1].keys()["authorized"] if key["name"] == "alice's")
        assert (alice["host"], alice["may"]) == ("host9", "do everything"), alice
        assert began - 1 < alice["added"] <= alice["last_used"] <= time.time(), alice
        old_list = world[1].path("/etc/raft/authorized_keys").read_bytes()
        keep_keys(world)

        world[2].member.kill()
        removal = world[1].attempt(*procedure("security", "Revoke access"))
        assert "on host9:\n  /etc/raft/private/bridge.key\n  /etc/raft/private/operator.key\n" in removal.stdout, removal
        assert "member 2 does not have the new list yet" in removal.stderr and "scp" not in removal.stdout, removal
        for k in (1, 3):
            world[k].member.stop()
        world[2].member.start()
        for command in ("get -s host9", "dump", "backup /run/all"):
            early = world[9].attempt(f"raftctl --timeout 4000 --key /etc/raft/private/operator.key --id 2 {command}")
            assert early.returncode != 0 and early.stdout in ("", '\n"incomplete: raftctl failed here'), early
        assert "--key /etc/raft/private/member-2.key" in early.stderr, early
        assert "here" in world[2].run("raftctl --key /etc/raft/private/member-2.key --id 2 dump")
        assert world[1].attempt("raftctl --timeout 500 key remove host3").returncode != 0, "there is no leader"
        for k in (1, 3):
            world[k].path("/etc/raft/authorized_keys").write_bytes(old_list)
            world[k].member.start()
        world.wait_healthy()
        expect_access(world, FOUNDERS)


@pytest.mark.elections
def test_a_member_joins_and_another_leaves(env):
    """If a new member joins and becomes leader while another member is down, that member learns the leader's key on its return.
    After a member is removed, only the bridge key of its host still works."""
    with World(env, UNHURRIED) as world:
        keep_keys(world)
        assert "First remove it from the cluster" in world[1].attempt("raftctl key remove host3").stderr
        assert "is not on this host" in world[1].attempt("raftctl key new member 2").stderr
        world[2].member.stop()
        carry_out(world, procedure("special-setups", "Add a member without a token"), [1, 1, 1, 4, 4, 1, [1, 3, 4], None])
        wait_for(lambda: world[4].attempt("raftctl health --id 4").returncode == 0, "member 4 to vote")
        wait_for(lambda: world[1].attempt("raftctl transfer 4").returncode == 0, "member 4 to lead")
        world[2].member.start()
        world.wait_healthy()
        assert "version 2 of the list" in world[2].member.log_since_start()

        said = carry_out(world, procedure("operations", "Remove a member"), [1, 3, None])[0]
        world[3].member.wait_exit(69)
        remains = re.findall(r"^  (/etc/\S+)$", said, re.M)
        assert sorted(map(os.path.basename, remains)) == ["cluster.key", "member-3.key", "operator.key"] and "/var/lib/raft/3" in said, said
        assert world[3].attempt("raftctl transfer").returncode != 0
        world[3].run(f"rm {' '.join(remains)}")
        world[3].follow(world[3].run("raftctl key new bridge"))
        wait_for(world[3].writes, "a write from host3")
        joined = {("host4", name) for name in ("bridge", "operator", "member-4")}
        expect_access(world, FOUNDERS - {("host3", "member-3"), ("host3", "operator")} | joined)


@pytest.mark.faults
def test_keys_of_a_reinstalled_host_are_named(env):
    """A new member has the address of a removed one. Removing the old member's key lists the host's keys that stay valid."""
    with World(env) as world:
        old = [key["key"] for key in world[1].keys()["authorized"] if key["name"] == "host3" and key["role"] != "member"]
        world[3].member.kill()
        world[1].run("raftctl member remove 3 --keep-credentials && raftctl init --add --id 4 host3")
        _, _, still_valid = world[1].run("raftctl key remove member 3").partition("stay valid")
        assert len(old) == 2 and all(key in still_valid for key in old), still_valid


@pytest.mark.elections
def test_each_key_is_replaced(env):
    """After all keys are replaced, no old key works and no bridge trusts the old cluster key.
    A key that a member uses cannot be removed."""
    with World(env, UNHURRIED) as world:
        connect_host9(world)
        old_cluster = next(key["key"] for key in world[1].keys()["authorized"] if key["role"] == "cluster")
        for command, k in zip(procedure("security", "Rotate a credential"), (9, 3, 2, 1), strict=True):
            said = world[k].run(command)
            if k < 3:
                removal = re.search(r"raftctl key remove \S+", said)[0]
                assert "uses this key" in world[k].attempt(removal).stderr
                world[2].member.stop()
                assert world[k].attempt(removal + " --force").returncode in (2, FAILED)
                assert "member 2 does not respond" in world[3 if k == 2 else 1].attempt(removal).stderr or k == 1
                world[2].member.start()
                world.wait_healthy()
            world[k].follow(said)
            keep_keys(world)
        expect_access(world, FOUNDERS | {("host9", "bridge")})
        for host in world.hosts.values():
            assert old_cluster not in host.path("/etc/raft/authorized_keys").read_text(encoding="ascii")
            wait_for(host.writes, f"a write from {host.name}")


class WorldWithKeysInFiles(World):
    """The list of credentials stays out of the log."""

    def configure(self, settings):
        super().configure(settings)
        for host in self.hosts.values():
            pad_list(host.path("/etc/raft/authorized_keys"))


def test_files_that_differ_wait_for_the_operator(env):
    """While the list of credentials is not in the log, health warns if the members' files differ, and raftctl refuses to edit an outdated file.
    The operator is shown the differences, and chooses which list goes into the log."""
    with WorldWithKeysInFiles(env) as world:
        assert "[!]differ" not in world[1].run("raftctl health")
        for k in (1, 2, 3):
            path = world[k].path("/etc/raft/authorized_keys")
            path.write_text(path.read_text(encoding="ascii").replace(PADDING, ""), encoding="ascii")
        for k in (1, 3):
            os.utime(world[k].path("/etc/raft/authorized_keys"), (1, 1))
            world[k].run(f"raftctl reload --id {k}")
        said = world[2].run("raftctl init --add host9")
        assert "scp -p /etc/raft/authorized_keys root@host1:/etc/raft/\n" in said and RELOAD_MEMBERS in said, said
        world[2].run("scp -rp /etc/raft/hosts/host9/* root@host9:/etc/raft/ && raftctl reload --id 2")
        assert "access keys: [!]differ" in world[1].run("raftctl health")
        outdated = world[3].attempt("raftctl key new bridge")
        assert outdated.returncode == FAILED and "member 2 has a newer one" in outdated.stderr, outdated
        assert not world[3].path("/etc/raft/private/bridge.key.new").exists()

        shown, _ = carry_out(world, procedure("security", "Move the list of credentials into the log"), [1, 1])
        assert re.search(r"Member 2 accepts other keys.*\n  only there  client +\S+  host9\n", shown) and "Member 3" not in shown, shown
        assert world[3].keys()["in_log"] and "[!]differ" not in world[1].run("raftctl health")
        expect_access(world, FOUNDERS | {("host9", "bridge")})


def test_new_clusters_keep_the_list(env):
    """Restore and recovery keep the list of credentials, even on a host whose authorized_keys is outdated."""
    with World(env) as world:
        connect_host9(world)
        world[1].run("raftctl backup /run/backup")
        operator = next(key["key"] for key in world[2].keys()["authorized"] if (key["role"], key["host"]) == ("operator", "host3"))
        world[3].run(f"raftctl key remove {operator}")
        expected = FOUNDERS - {("host3", "operator")} | {("host9", "bridge")}
        for k in (1, 2, 3):
            world[k].run("systemctl stop 'raft@*'")
        assert world[2].attempt("raftctl key remove host9").returncode == UNREACHABLE, "a change of the file would count for nothing"

        carry_out(world, [line.replace("FILE", "/run/backup") for line in MOVE_ASIDE + RESTORE], [1] * 6)
        wait_for(world[9].writes, "a write to the restored cluster")
        expect_access(world, expected)
        world[1].member.stop()

        carry_out(world, RECOVER, [2, 2])
        wait_for(lambda: world[2].attempt("raftctl put a b").returncode == 0, "a write to the recovered cluster")
        world[1].run("raftctl init --from-cluster")
        expect_access(world, expected)


def test_an_outdated_copy_is_found(env):
    """`raftctl health` warns about an outdated authorized_keys.
    After a recovery, a member without data needs an up-to-date file, because it learns the leader's key from that file."""
    with World(env) as world:
        assert "[!]outdated copy" not in world[3].run("raftctl health")
        world[2].follow(world[2].run("raftctl key new member 2"))
        assert "[!]outdated copy" not in world[2].run("raftctl health") and "[!]outdated copy" in world[3].run("raftctl health")
        for k in (1, 2, 3):
            world[k].run("systemctl stop 'raft@*'")
        carry_out(world, RECOVER, [2, 2])
        wait_for(lambda: world[2].attempt("raftctl put a b").returncode == 0, "a write to the recovered cluster")
        start_empty = ["mv /var/lib/raft/3 /var/lib/raft/3.old", "mkdir /var/lib/raft/3", "raftctl key save", "systemctl start raft@3"]
        carry_out(world, [*start_empty, "raftctl member add 3 tcp://host3:7401 tcp://host3:7501"], [3, 3, 3, 3, 2])
        world.wait_healthy(3)
        assert "[!]outdated copy" not in world[3].run("raftctl health")

        operator = next(key["key"] for key in world[2].keys()["authorized"] if (key["role"], key["host"]) == ("operator", "host3"))
        world[2].run(f"raftctl key remove {operator}")
        advice = re.search(r"'(rm .*?)'", world[3].attempt("raftctl reload --id 3").stderr)
        assert advice, "the copy there still has the key"
        world[3].run(f"{advice[1]} && raftctl reload --id 3")


def test_all_keys_are_replaced_at_once(env):
    """After `init --keys --force` on a stopped cluster, only the new keys work, although the log still holds the old list."""
    with World(env) as world:
        connect_host9(world)
        for k in (1, 2, 3):
            world[k].run("systemctl stop 'raft@*'")
        for line in re.findall(r"^ {5}(scp -rp .*)$", world[1].run("raftctl init --keys --force"), re.M):
            world[1].run(line)
        for _ in range(2):
            for k in (1, 2, 3):
                world[k].run(f"systemctl restart raft@{k}")
            world.wait_healthy()
            wait_for(lambda: world[1].keys()["in_log"], "the new list to move into the log")
        expect_access(world, FOUNDERS)
