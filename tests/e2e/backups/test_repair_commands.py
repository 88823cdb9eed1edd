"""Runs `restore`, `recover` and `rejoin` as an operator in a hurry might: twice, in the wrong order, on all hosts at once, and killed anywhere.

No order may lose a write or found an empty cluster, and each refusal must say what to do. test_repair_procedures.py has the right order."""

import concurrent.futures
import os
import shutil
import subprocess

import pytest
from cluster import wait_for
from environment import SLOW_ELECTIONS
from namespaces.fresh_hosts import FreshHosts
from namespaces.repairs import (FAILED, LOCKED_OUT, NEGATIVE, RECOVER, REJOIN, RESTORE, UNREACHABLE, USAGE, add_again, agree, expect_complete, form, has_write,
                                old_directory, refuses, start, stop, wait_fenced)
from steps import Steps


def test_the_wrong_order_changes_nothing(env):
    """Each command is refused until its turn has come, and a repetition changes nothing."""
    with FreshHosts(env) as world:
        hosts = first, second, third = form(world)
        for words in (RESTORE, RECOVER):
            refuses(first, FAILED, "stop every member first: systemctl stop 'raft@*'", *words, "--force")
        assert "Nothing was changed" in agree(first, "rejoin")
        stop(first)
        wait_for(lambda: second.raftctl("put", "other", "1").returncode == 0, "a leader")
        for words in (RESTORE, RECOVER):
            refuses(first, FAILED, "run 'raftctl rejoin' instead", *words, "--force")
        stop(second)
        refuses(first, NEGATIVE, "If the other members have their data, start them", *REJOIN)
        refuses(first, FAILED, "member 3 at tcp://10.0.0.3:7501 is running", *RECOVER)
        stop(third)
        refuses(second, NEGATIVE, "first run 'raftctl restore FILE' or 'raftctl recover'", *REJOIN)
        refuses(first, NEGATIVE, "nothing was changed", *RESTORE, answer="n\n")
        refuses(first, NEGATIVE, "A script needs --yes", *RECOVER, answer="")
        refuses(first, USAGE, "--yes needs --id", *RESTORE, "--yes")
        refuses(second, USAGE, "member 1 is not on this host", *RESTORE, "--yes", "--id", 1)
        refuses(first, USAGE, "Add --yes and --id", "restore", "-")
        refuses(first, FAILED, "cannot open /run/missing", "restore", "/run/missing")

        assert has_write(first, old_directory(agree(first, *RESTORE)))
        refuses(first, FAILED, "cluster shop is running", *RESTORE)
        refuses(second, FAILED, "run 'raftctl rejoin' instead", *RECOVER)
        assert "Nothing was changed" in agree(first, "rejoin")
        start(second)
        refuses(second, FAILED, "first run 'systemctl stop raft@2'", "rejoin")
        stop(second)
        refuses(second, NEGATIVE, "nothing was changed", "rejoin", answer="no\n")
        for host in (second, third):
            assert has_write(host, old_directory(agree(host, "rejoin")))
            assert "Nothing was changed" in agree(host, "rejoin")
        expect_complete(hosts, "old")


def test_a_second_restore_repeats_no_revision(env):
    """The same backup is restored twice. The old directories are numbered, and the others rejoin without --force."""
    with FreshHosts(env) as world:
        hosts = form(world)
        revisions = []
        for n in (1, 2):
            stop(*hosts)
            assert old_directory(agree(hosts[0], *RESTORE)) == f"/var/lib/raft/1.old-{n}"
            revisions.append(int(hosts[0].expect("put", "first", "write").split()[1]))
            for host in hosts[1:]:
                assert old_directory(agree(host, "rejoin")) == f"/var/lib/raft/{host.k}.old-{n}"
            revisions.append(int(hosts[0].expect("put", "last", "write").split()[1]))
        assert revisions == sorted(set(revisions))
        expect_complete(hosts, "old")


def test_old_members_return_after_a_restore(env):
    """rejoin chooses neither of two leaders, and gives up the newer log only with --force. That takes the restore back."""
    with FreshHosts(env) as world:
        hosts = first, second, third, fourth, fifth = form(world, 5)
        stop(*hosts)
        agree(first, *RESTORE)
        start(second, third, fourth)
        wait_for(lambda: "two clusters" in fifth.raftctl(*REJOIN, text="n\n").stderr, "the old members to elect a leader")
        refuses(fifth, FAILED, "Stop all members of the cluster that you want to discard", *REJOIN)
        stop(first)
        refuses(first, FAILED, "To give them up, add --force", "rejoin")
        agree(first, "rejoin", "--force")
        start(fifth)
        expect_complete(hosts, "new")


def test_rejoin_spares_a_vote_that_the_leader_needs(env):
    """A leader that has just lost its quorum still calls itself the leader. Emptying the missing member would stop the cluster."""
    with FreshHosts(env) as world:
        first, second, third = form(world)
        first.expect("transfer", 1)
        stop(third, second)
        refuses(second, NEGATIVE, "no leader with a quorum", "--timeout", 300, "rejoin")


def test_a_member_stops_while_rejoin_asks(env):
    """The cluster needs the asking host's data by the time of the answer, so they stay in place."""
    with FreshHosts(env) as world:
        hosts = first, second, third = form(world)
        first.expect("transfer", 1)
        stop(third)
        with subprocess.Popen(third.inside("raftctl", "--timeout", "3000", "rejoin"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              encoding="utf-8") as asking:
            assert any(line.startswith("data ") for line in asking.stdout)
            stop(second)
            assert "no leader with a quorum" in asking.communicate("y\n")[0] and asking.returncode == NEGATIVE
        assert has_write(third, "/var/lib/raft/3")
        start(third, second)
        expect_complete(hosts, "new")


@pytest.mark.parametrize("words, value", [(RESTORE, "old"), (RECOVER, "new")], ids=["restore", "recover"])
def test_on_all_hosts_at_once(env, words, value):
    """At most one of the hosts creates a cluster, and the others then rejoin at once."""
    with FreshHosts(env) as world, concurrent.futures.ThreadPoolExecutor() as pool:
        hosts = form(world)
        stop(*hosts)
        # The third host has not noticed the others, and asks. The first one has been told yes, and waits for the lock holders.
        asking = subprocess.Popen(hosts[2].inside("raftctl", *words), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, encoding="utf-8")
        waiting = subprocess.Popen(hosts[0].inside("raftctl", "--yes", "--id", "1", *(word for word in words if word != "--no-wait")), stdout=subprocess.PIPE,
                                   stderr=subprocess.STDOUT, encoding="utf-8") if any("two holders" in line for line in asking.stdout) else None
        with asking, waiting:
            try:
                assert any("waiting 60 s" in line for line in waiting.stdout)
                assert "must run on one host only" in asking.communicate("y\n")[0] and asking.returncode == FAILED
            finally:
                waiting.kill()

        results = list(pool.map(lambda host: host.raftctl(*words, text="y\n"), hosts))
        assert sorted(result.returncode for result in results) in ([0, FAILED, FAILED], [FAILED] * 3), results
        if all(result.returncode == FAILED for result in results):
            agree(hosts[0], *words)
        list(pool.map(lambda host: agree(host, "rejoin"), hosts))
        expect_complete(hosts, value)


def test_another_cluster_and_a_missing_key(env):
    """restore needs --force for both. The member whose key is missing is then told how to come back, and that works."""
    with FreshHosts(env) as world:
        hosts = first, second, third = form(world)
        other = world[8]
        other.expect("init", "--name", "staging", "--start", "--ignore-peers", other.address)
        other.expect("put", "k", "staging")
        other.expect("backup", "/run/backup")
        shutil.copy(other.path("/run/backup"), second.path("/run/staging"))
        stop(*hosts)
        refuses(second, FAILED, "another name than shop", "restore", "--no-wait", "/run/staging")
        shutil.rmtree(second.path("/var/lib/raft/2"))
        refuses(second, FAILED, "does not know the key of member 3", *RESTORE)
        refuses(second, FAILED, "nothing to recover", *RECOVER)
        agree(second, "restore", "--no-wait", "--force", "/run/staging")
        agree(first, "rejoin")
        refuses(third, UNREACHABLE, LOCKED_OUT, *REJOIN)
        add_again(second, third, "--id 6 --replace 3")
        assert third.expect("get", "k") == "staging" and len(third.roles()) == 3


@pytest.mark.elections
def test_a_host_that_has_forgotten_the_others(env):
    """The first host loses all of /var/lib, and its raft.conf lists only itself. It must not create a second cluster beside the running one."""
    with FreshHosts(env, timing=SLOW_ELECTIONS) as world:
        first = world.form(1)
        tokens = {k: first.invite()["token"] for k in (2, 3)}
        for k, token in tokens.items():
            world[k].expect("join", token)
        first.expect("put", "k", "new")
        first.expect("backup", "/run/backup")
        first.kill()
        assert first.run("sh", "-c", "rm -r /var/lib/raft/1 /var/lib/raft-bridge/*").returncode == 0
        refuses(first, FAILED, "run 'raftctl rejoin tcp://HOST:7501' with its address", *RESTORE)
        refuses(first, NEGATIVE, "name one: 'raftctl rejoin tcp://HOST:7501'", *REJOIN)
        agree(first, "--timeout", 30000, "rejoin", "tcp://10.0.0.3:7501")
        expect_complete([world[k] for k in (1, 2, 3)], "new")


def test_a_revoked_key_does_not_return_unnoticed(env):
    """The second host's authorized_keys still has the key. Its old directory does not, and neither does the first host's."""
    with FreshHosts(env) as world:
        hosts = first, second, _ = form(world)
        world[9].expect("join", first.invite("--client")["token"])
        revoked = next(key["key"] for key in first.keys() if world[9].address in (key["host"], key["name"]))
        second.expect("backup", "/run/newer")
        first.expect("key", "remove", revoked)
        stop(*hosts)
        second.path("/var/lib/raft/2").rename(second.path("/var/lib/raft/saved"))
        outdated = second.path("/etc/raft/authorized_keys").read_bytes()

        assert "Revoke again those that you have revoked since" in second.raftctl(*RESTORE, text="y\n").stderr
        assert revoked in refuses(first, NEGATIVE, "Revoke them again with 'raftctl key remove KEY'", "rejoin", answer="n\n").stderr
        second.expect("key", "remove", revoked)
        assert revoked not in {key["key"] for key in second.keys()}

        stop(second)
        shutil.rmtree(second.path("/var/lib/raft/2"))
        second.path("/etc/raft/authorized_keys").write_bytes(outdated)
        agree(second, *RECOVER, "/var/lib/raft/saved")
        assert revoked not in {key["key"] for key in second.keys()}


@pytest.mark.elections
def test_corrupt_data(env):
    """rejoin repairs the member, without the advice to restore a backup, and keeps the corrupt files."""
    with FreshHosts(env, timing=SLOW_ELECTIONS) as world:
        hosts = _, _, third = form(world)
        stop(third)
        with min(third.path("/var/lib/raft/3").glob("segment-*")).open("r+b") as segment:
            segment.write(b"corrupt")
        result = third.raftctl("--timeout", 30000, "rejoin", text="y\n")
        assert result.returncode == 0 and "cannot be read" in result.stdout and "backup" not in result.stderr, result
        assert list(third.path(old_directory(result.stdout)).glob("segment-*"))
        expect_complete(hosts, "new")


def test_a_removed_member(env):
    """A removed member does not become the first of a new cluster. It rejoins only as long as the cluster has its key."""
    with FreshHosts(env) as world:
        hosts = first, _, third = form(world)
        stop(third)
        first.expect("member", "remove", 3, "--keep-credentials")
        assert "does not have member 3, which will be added" in agree(third, "rejoin")
        expect_complete(hosts, "new")
        stop(third)
        first.expect("member", "remove", 3, "--keep-credentials")
        first.expect("key", "remove", next(key["key"] for key in first.keys() if key["role"] == "member" and key["host"] == third.address))
        refuses(third, FAILED, "does not have the key of member 3", "rejoin")
        third.ask("put", "through", "the bridge")
        saved = third.path("/var/lib/raft-bridge/members")
        wait_for(lambda: saved.exists() and saved.read_bytes().count(b"10.0.0.3:7401") < 2, "the bridge to save the removal")
        stop(*hosts)
        refuses(third, FAILED, "member 3 is not among the members", *RECOVER)


def test_several_members_on_one_host(env):
    """--id chooses the member. The others stay stopped and in raft.conf, and an emptied cluster does not bootstrap again."""
    with FreshHosts(env) as world:
        host = world[1]
        host.expect("init", "--name", "shop", 3)
        assert host.run("systemctl", "start", "raft@1", "raft@2", "raft@3").returncode == 0
        wait_for(lambda: host.raftctl("health").returncode == 0, "the cluster to bootstrap")
        host.expect("put", "k", "new")
        wait_for(lambda: host.raftctl("get", "-s", "--id", 2, "k").stdout == "new", "the write to reach member 2")
        stop(host)
        refuses(host, USAGE, "the members 1, 2, 3. Choose one with --id", *RECOVER)
        host.expect(*RECOVER, "--yes", "--id", 2)
        assert host.roles() == {2: "voter"}
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda k: host.expect("rejoin", "--yes", "--id", k), (1, 3)))
        assert host.roles() == dict.fromkeys((1, 2, 3), "voter") and host.expect("get", "-s", "--id", 1, "k") == "new"
        assert "\nbootstrap = no\n" in host.path("/etc/raft/raft.conf").read_text(encoding="utf-8")


def names_below(folder):
    return tuple(sorted(os.path.join(path, name) for path, folders, files in os.walk(folder) for name in folders + files))


def copy_files(source, target):
    """Steps holds only the first thread of a program, so another one may rename a file meanwhile."""
    while subprocess.run(["cp", "-aT", source, target], capture_output=True, check=False).returncode != 0:
        shutil.rmtree(target)


def collect_states(host, words, folder):
    """Holds the command at each system call, and copies each different state of the host's files. Ends when the member is started."""
    states = {}
    log = host.path("/run/systemctl.log")
    n_started = log.stat().st_size
    with Steps(host.inside("raftctl", *map(str, words))) as command:
        for _ in command:
            if log.stat().st_size != n_started:
                break
            key = names_below(host.path("/var/lib/raft")), host.path(f"/var/lib/raft/{host.k}").stat().st_ino, tuple(sorted(host.files().items()))
            if key not in states:
                states[key] = folder / str(len(states))
                states[key].mkdir(parents=True)
                for name in ("etc", "var/lib"):
                    copy_files(host.path(f"/{name}/raft"), states[key] / name.replace("/", "-"))
        assert command.finish().returncode == 0
    return list(states.values())


def put_back(host, state):
    """Gives the host the files that a kill in this state would have left. A mount point stays in place."""
    data = host.path(f"/var/lib/raft/{host.k}")
    for path in [*host.path("/etc/raft").iterdir(), *data.iterdir(), *(path for path in data.parent.iterdir() if path != data)]:
        subprocess.run(["rm", "-r", path], check=True)
    for name in ("etc", "var/lib"):
        copy_files(state / name.replace("/", "-"), host.path(f"/{name}/raft"))


@pytest.mark.elections
@pytest.mark.expensive
@pytest.mark.parametrize("on_a_mount_point", [False, True], ids=["directory", "mount_point"])
@pytest.mark.parametrize("words, value", [(RESTORE, "old"), (RECOVER, "new"), (("rejoin",), "new")], ids=["restore", "recover", "rejoin"])
def test_killed_at_each_step(env, words, value, on_a_mount_point):
    """Wherever the command is killed, its repetition succeeds, and an old directory has the last write. A recovery still fences."""
    with FreshHosts(env) as world:
        first, second = form(world, 2)
        host = second if words == ("rejoin",) else first
        data, command = f"/var/lib/raft/{host.k}", (*words, "--yes", "--id", host.k)
        stop(second, host)
        if on_a_mount_point:
            host.shell(f"mount -n --bind {data} {data}")
        states = collect_states(host, command, world.dir / "states")
        assert len(states) > (8 if on_a_mount_point else 3), states
        for state in states:
            stop(host)
            put_back(host, state)
            host.expect(*command)
            wait_for(lambda: host.raftctl("get", "-s", "--id", host.k, "k").stdout == value, f"the value after the state {state.name}")
            if words == RECOVER:
                start(second)
                wait_fenced(second)
                stop(second)
                second.path("/var/lib/raft/2/fenced").unlink()
            old = host.run("sh", "-c", f"ls -d {data}{'/' if on_a_mount_point else '.'}old-*").stdout.split()
            assert any(has_write(host, directory) for directory in old), (state.name, old)
        env.note(f"{len(states)} states of the files")
