"""Hosts join a cluster with `raftctl init --start`, `invite` and `join`. security/test_tokens.py checks what a token may not do."""

import base64
import concurrent.futures
import fcntl
import os
import shutil
import signal
import subprocess

import pytest
from booted.booted_hosts import printed_steps
from cluster import wait_for
from environment import SLOW_ELECTIONS
from namespaces.advice import gives_up
from namespaces.fresh_hosts import FreshHosts
from operating.unprivileged_user import NOBODY

THREE_VOTERS = {1: "voter", 2: "voter", 3: "voter"}


def empty(directory):
    shutil.rmtree(directory)
    directory.mkdir()


@pytest.mark.elections
@pytest.mark.quick
def test_three_hosts_and_a_client_host(env):
    """The second member stays a learner until the third has joined. Tokens come from a pipe or a file, and every command can be repeated."""
    with FreshHosts(env) as hosts:
        first = hosts[1]
        first.fails(2, "this host does not have the address", "init", "--name", "shop", "--start", "10.0.0.7")
        first.fails(2, "--start takes one argument", "init", "--name", "shop", "--start", "10.0.0.1", "10.0.0.2")
        hosts.form(1)
        assert first.ask("put", "early", "bird")[0] == b"OK"
        files = first.files()
        assert "Nothing was changed" in first.expect("init", "--name", "shop", "--start", first.address) and first.files() == files

        assert "stays a learner" in hosts[2].expect("join", "-", text=first.expect("invite"))
        assert first.roles() == {1: "voter", 2: "learner"}
        assert "no failure" in first.expect("status").lower()

        token = first.invite()["token"]
        wrapped = "\r\n".join(token[k : k + 60] for k in range(0, len(token), 60))
        hosts[3].path("/run/mail").write_text(f"\ufeffRun this:\r\n  raftctl join {wrapped}\r\nRegards\r\n", encoding="utf-8")
        assert "tolerates the loss of 1" in hosts[3].expect("join", "/run/mail").splitlines()[-1]
        assert first.roles() == THREE_VOTERS
        files = hosts[3].files()
        assert "does not use the token" in hosts[3].expect("join", token) and hosts[3].files() == files
        assert sorted(name.removeprefix("etc/raft/") for name in files) == [
            "authorized_keys", *(f"private/{name}.key" for name in ("bridge", "cluster", "member-3", "operator")), "raft.conf"]

        hosts[9].expect("join", first.invite("--client")["token"])
        assert sorted(hosts[9].files()) == ["etc/raft/authorized_keys", "etc/raft/private/bridge.key", "etc/raft/raft.conf"]
        assert [key["role"] for key in first.keys() if key["name"] == "10.0.0.9"] == ["client"]
        hosts[9].fails(4, "may not", "invite")
        assert first.roles() == THREE_VOTERS

        first.wait_saved_members(3)
        first.kill("raft@1")
        for k in (1, 2, 3, 9):
            wait_for(lambda k=k: hosts[k].ask("get", "early")[2:] == [b"bird"], f"a read on host {k}")


def test_setup_without_root(env):
    """Every command that sets up a host advises root, and neither --force nor a look at members that are running."""
    with FreshHosts(env) as hosts:
        first, fresh = hosts.form(1), hosts[2]
        token = first.invite()["token"]
        commands = [f"join {token}", "init --name shop --start {}", "init --force --name other --start {}", "init 3", "init --keys",
                    "init --add 10.0.0.9", "init --from-cluster", "key new bridge", "key remove other", "key adopt 1", "key save"]
        for host in first, fresh:
            shutil.copy(f"{env.bin}/raftctl", host.path("/run"))  # The user may have no access to the build directory.
            for command in commands:
                words = command.format(host.address).split()
                result = host.run("setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", "/run/raftctl", *words)
                assert result.returncode == 4 and result.stderr.count("\n") == 1, result
                assert "as root" in result.stderr and "--force" not in result.stderr, result


@pytest.mark.elections
def test_an_emptied_first_host_creates_no_cluster(env):
    """The first host's raft.conf may name only itself. With an empty directory its member waits, and init --start creates nothing either."""
    with FreshHosts(env, timing=SLOW_ELECTIONS) as hosts:
        first = hosts.form(1)
        for k, token in [(k, first.invite()["token"]) for k in (2, 3)]:
            hosts[k].expect("join", token)
        assert first.ask("put", "kept", "yes")[0] == b"OK"
        assert "[member 2]" not in first.path("/etc/raft/raft.conf").read_text(encoding="utf-8")
        first.kill()
        n_terms_led = first.log("raft@1").count("became leader")
        empty(first.path("/var/lib/raft/1"))
        first.fails(4, "No second cluster was created", "init", "--name", "shop", "--start", first.address)
        wait_for(lambda: "waits for a leader" in first.log("raft@1"), "the member's advice")
        assert first.log("raft@1").count("became leader") == n_terms_led
        first.kill("bridge")
        empty(first.path("/var/lib/raft-bridge"))
        first.fails(1, "with bootstrap = no they wait for a leader", "status")

        first.expect("init", "--from-cluster", "tcp://10.0.0.2:7501")
        first.kill("raft@1")
        first.run("systemctl", "start", "raft@1")
        wait_for(lambda: first.raftctl("health").returncode == 0, "member 1 to rejoin", interval=0.2)
        assert first.expect("get", "-s", "--id", 1, "kept") == "yes"


def test_two_hosts_join_at_once(env):
    """Of two hosts that race for one token, one wins and the other keeps its files. With two tokens, both hosts become voters."""
    with FreshHosts(env) as hosts, concurrent.futures.ThreadPoolExecutor() as pool:
        first = hosts.form(1)
        token = first.invite("--client")["token"]
        rivals = [hosts[2], hosts[3]]
        files = [host.files() for host in rivals]
        results = list(pool.map(lambda host: host.raftctl("join", token), rivals))
        assert sorted(result.returncode for result in results) == [0, 4], results
        loser = [result.returncode for result in results].index(4)
        assert f"already used by {rivals[1 - loser].address}" in results[loser].stderr and rivals[loser].files() == files[loser]
        assert [key["name"] for key in first.keys() if key["name"] in ("10.0.0.2", "10.0.0.3")] == [rivals[1 - loser].address]

        tokens = [first.invite()["token"] for _ in rivals]
        list(pool.map(lambda host, token: host.expect("join", token), rivals, tokens))
        assert first.roles() == THREE_VOTERS


def test_the_leader_joined_after_the_token_was_made(env):
    """A token names only the members of its time. They send the new host to the leader. The first host may be set up without --start."""
    with FreshHosts(env) as hosts:
        first = hosts[1]
        first.expect("init", "--name", "shop", first.address)
        first.run("systemctl", "start", "raft@1")
        wait_for(lambda: first.raftctl("invite", "--list").returncode == 0, "the cluster", interval=0.2)
        token = first.invite("--id", 7)["token"]
        assert "\nbootstrap = no\n" in first.path("/etc/raft/raft.conf").read_text(encoding="utf-8")
        for k in (2, 3):
            hosts[k].expect("join", first.invite("--id", k)["token"])
        first.expect("transfer", 3)
        hosts[4].expect("join", token)
        assert first.roles() == THREE_VOTERS | {7: "voter"}


@pytest.mark.faults
def test_a_silent_learner_gets_no_vote(env):
    """The second host falls silent just before the third joins. The quorum must not come to depend on it, and a repetition finishes."""
    with FreshHosts(env) as hosts:
        first, second, third = hosts.form(2), hosts[2], hosts[3]
        token = first.invite()["token"]
        pid = int(second.path("/run/raft@2.pid").read_text(encoding="ascii"))
        os.kill(pid, signal.SIGSTOP)
        wait_for(lambda: "member 2 is down" in third.raftctl("--timeout", 1500, "join", token).stderr, "join to give up")
        assert first.roles() == {1: "voter", 2: "learner", 3: "learner"} and first.ask("put", "k", "v")[0] == b"OK"
        os.kill(pid, signal.SIGCONT)
        third.fails(2, "has joined with the address 10.0.0.3", "join", token, "10.0.0.33")
        third.expect("join", token)
        assert first.roles() == THREE_VOTERS


@pytest.mark.faults
def test_closed_ports(env):
    """A closed client port leaves the token unused, and a closed peer port leaves a learner. The message names the port, and a repetition works."""
    with FreshHosts(env) as hosts:
        first, new = hosts.form(1), hosts[2]
        token = first.invite()["token"]
        first.kill("raft@1")
        gives_up(new, 3, "cannot connect to tcp://10.0.0.1:7501: Connection refused", "join", token)
        first.run("systemctl", "start", "raft@1")
        new.shell("ip neighbour replace 10.0.0.1 lladdr 02:00:00:00:00:99 dev eth0")  # Packets vanish, as in a firewall.
        gives_up(new, 3, "firewalls admit this host to TCP port 7501", "join", token)
        new.shell("ip neighbour del 10.0.0.1 dev eth0")

        first.shell("ip rule add pref 1 ipproto 6 dport 7401 blackhole")
        for timeout_ms in (3000, 20000):  # On a slow machine, the short timeout can end an earlier step.
            result = new.raftctl("--timeout", timeout_ms, "join", token)
            if result.returncode == 0 or "TCP port 7401" in result.stderr:
                break
        assert result.returncode == 5 and "TCP port 7401" in result.stderr, result
        assert first.roles() == {1: "voter", 2: "learner"} and first.ask("put", "k", "v")[0] == b"OK"
        first.shell("ip rule del pref 1")
        assert "has the data" in new.expect("join", token)


@pytest.mark.elections
def test_a_reinstalled_first_host_creates_no_cluster(env):
    """init --start fails while the old members connect. If it is overridden, the second cluster has an alarm, and its host can still rejoin."""
    with FreshHosts(env, timing=SLOW_ELECTIONS) as hosts:
        first = hosts.form(3)
        assert first.ask("put", "primary", "db3")[0] == b"OK"
        first.kill()
        first.install()
        provision = ("init", "--name", "shop", "--start")
        first.fails(4, "raftctl invite --replace", *provision, first.address)
        first.fails(4, "probably reinstalled", *provision, "--force", first.address)

        first.expect(*provision, "--ignore-peers", first.address)
        wait_for(lambda: "[!]other_cluster_key" in first.raftctl("health").stdout, "the alarm", interval=0.3)
        assert "other_cluster_key" not in hosts[2].raftctl("--id", 2, "health").stdout

        first.kill()
        empty(first.path("/var/lib/raft/1"))
        first.expect("join", "--force", hosts[2].invite("--replace", 1)["token"])
        assert "db3" in first.expect("get", "primary") and "other_cluster_key" not in first.raftctl("health").stdout
        assert first.enabled_members() == ["raft@4.service"]
        assert not first.changes(*provision, "--force", first.address)


def test_the_advice_after_a_cluster_was_created_by_mistake(env):
    """With and without --force, join prints the commands that let this host leave its own cluster for the real one."""
    with FreshHosts(env) as hosts:
        first, new = hosts.form(1), hosts[2]
        token = first.invite()["token"]
        first.expect("put", "cluster", "real")
        new.expect("init", "--name", "shop", "--start", "--ignore-peers", new.address)
        plain, forced = (printed_steps(new.raftctl("join", *options, token).stderr) for options in ([], ["--force"]))
        assert plain == forced and new.run("sh", "-ec", "\n".join(plain)).returncode == 0
        new.expect("join", "--force", token)
        assert new.ask("get", "cluster")[2] == b"real" and new.enabled_members() == ["raft@2.service"]


@pytest.mark.elections
def test_a_host_that_is_in_use(env):
    """join replaces another cluster's files only with --force, keeps the host's own settings, and never starts a member on old data."""
    with FreshHosts(env) as hosts:
        first, new = hosts.form(1), hosts[2]
        token = first.invite()["token"]
        new.expect("init", "--name", "other", "--start", new.address)
        new.fails(4, "member 1 of cluster other is running", "join", token)
        new.fails(4, "/var/lib/raft/1 is not empty", "init", "--force", "--name", "third", "--start", new.address)
        new.kill()
        with open(new.path("/etc/raft/raft.conf"), "a", encoding="utf-8") as file:
            file.write("\n# Ours.\n[socket billing]\nprefix = billing/\n")
        new.path("/var/lib/raft/2/old").touch()
        new.fails(4, "/var/lib/raft/2 is not empty", "join", "--force", token)
        new.path("/var/lib/raft/2/old").unlink()
        new.fails(2, "this host does not have the address", "join", "--force", token, "10.0.0.77")
        assert "To undo this command" in new.expect("join", "--force", token)
        assert "# Ours.\n[socket billing]\n" in new.path("/etc/raft/raft.conf").read_text(encoding="utf-8")

        first.expect("member", "remove", 2, "--keep-credentials")
        new.fails(4, "has been removed since", "join", token)
        new.kill()
        assert "undo" not in new.expect("join", first.invite()["token"]) and "disable raft@2" in new.log("systemctl")


@pytest.mark.faults
def test_replace_at_the_same_address(env):
    """invite --replace removes a dead member and revokes all keys of its host. The reinstalled host takes the same address and ports."""
    with FreshHosts(env) as hosts:
        first, third = hosts.form(3), hosts[3]
        assert first.ask("put", "kept", "yes")[0] == b"OK"
        first.fails(4, "member 3 is running", "invite", "--replace", 3)
        first.fails(4, "there is no member 8", "invite", "--replace", 8)
        third.expect("key", "new", "operator", "alice")
        old_keys = {key["key"] for key in first.keys() if "10.0.0.3" in (key["name"], key["host"])}
        assert len(old_keys) == 4
        third.kill()
        third.shell("ip address add 10.0.0.33/24 dev eth0")
        third.fails(4, "member 3 has joined with the address", "join", first.invite("--id", 8)["token"], "10.0.0.33")
        earlier = base64.b64encode(os.urandom(32)).decode()
        first.expect("key", "add", "member", 7, earlier, "10.0.0.3")  # The host had another member once.
        old_keys.add(earlier)
        shutil.copytree(third.path("/etc/raft/private"), first.path("/run/dead-disk"))
        third.install()
        third.fails(4, "raftctl invite --replace 3", "join", first.invite("--id", 9)["token"])

        token = first.invite("--replace", 3, "--id", 4)["token"]
        assert not old_keys & {key["key"] for key in first.keys()}
        third.expect("join", token)
        assert first.roles() == {1: "voter", 2: "voter", 4: "voter"}
        assert "tcp://10.0.0.3:7401" in first.expect("member", "list") and third.expect("get", "-s", "--id", 4, "kept") == "yes"
        for name in ("bridge", "operator", "member-3"):
            first.fails(3, "does not accept", "--key", f"/run/dead-disk/{name}.key", "member", "list")


def run_until(command, directories, condition):
    """Runs a command, and has the kernel stop it at each change in the directories. Kills it as soon as the condition holds.
    Returns its exit status, or None if it was killed."""
    process = subprocess.Popen(["sh", "-c", 'kill -STOP $$; exec "$@"', "sh", *command], stdout=subprocess.DEVNULL, start_new_session=True)
    watches = [os.open(directory, os.O_RDONLY) for directory in directories if directory.exists()]
    try:
        for fd in watches:
            fcntl.fcntl(fd, fcntl.F_SETOWN, process.pid)
            fcntl.fcntl(fd, fcntl.F_SETSIG, signal.SIGSTOP)
            fcntl.fcntl(fd, fcntl.F_NOTIFY, fcntl.DN_CREATE | fcntl.DN_DELETE | fcntl.DN_MODIFY | fcntl.DN_MULTISHOT)
        while os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT).si_code == os.CLD_STOPPED:
            if condition():
                return None
            os.kill(process.pid, signal.SIGCONT)
        return process.wait()
    finally:
        for fd in watches:
            os.close(fd)
        if process.returncode is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()


@pytest.mark.elections
def test_the_leader_fails_after_the_trade(env):
    """The leader is killed as soon as it has admitted the new host. The same run of join goes on with the next leader."""
    with FreshHosts(env, timing=SLOW_ELECTIONS) as hosts:
        first, new = hosts.form(3), hosts[4]
        first.expect("transfer", 1)
        command = new.inside("raftctl", "join", first.invite("--client")["token"])
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as join:
            assert "has admitted this host" in join.stdout.readline()
            first.kill("raft@1")
            assert "can connect" in join.stdout.read()
        assert join.returncode == 0


@pytest.mark.faults
def test_killed_at_every_stage(env):
    """The third host's join is killed after each change to its files or to the cluster, also before the reply to its trade has arrived.
    The cluster keeps its quorum while that host is down, and the last repetition finishes with one set of keys."""
    with FreshHosts(env) as hosts:
        first, new = hosts.form(2), hosts[3]
        invitation = first.invite()
        command = new.inside("raftctl", "join", invitation["token"])
        saved = new.path(f"/etc/raft/joining-{invitation['id']}/private")
        saved.mkdir(parents=True)
        directories = [new.path("/etc/raft"), new.path("/etc/raft/private"), saved, new.path("/run"), first.path("/run")]
        deletable = {"etc/raft/private/member-1.key"}

        def stage():
            """Returns what the join has done so far, as a set of facts."""
            files = new.files()
            deletable.update(name for name in files if "joining" in name and not name.endswith(".new"))
            facts = {(name, None if name.endswith(".new") else text) for name, text in files.items()} | (deletable - files.keys())
            facts |= {line for line in first.log("raft@1").splitlines() if "joins with" in line or "changes the membership" in line}
            return facts | set(new.log("systemctl").splitlines())

        seen, n_kills = stage(), 0
        while (status := run_until(command, directories, lambda: not stage() <= seen)) is None:
            n_kills += 1
            seen.update(stage())
            new.kill()
            assert first.ask("put", "stage", str(n_kills))[0] == b"OK" and n_kills < 100
        env.note(f"killed {n_kills} times")
        assert status == 0 and n_kills > 15, (status, n_kills)
        assert first.roles() == THREE_VOTERS and first.log("raft@1").count("host 10.0.0.3, connected") == 1
        assert sorted(key["role"] for key in first.keys() if key["name"] == "10.0.0.3") == ["client", "member", "operator"]
        assert not [name for name in new.files() if "joining" in name or "replaced" in name or name.endswith(".new")]


def test_hosts_from_one_image_get_their_own_http_tokens(env):
    """A host's first cluster replaces the generated tokens, also if the image has other settings. An operator's token stays, and so does a used one."""
    image, chosen = "0123456789ABCDEF" * 3 + "\n", "chosen-by-the-operator\n"
    files = {"private/http.token": image, "tokens/billing.token": image, "tokens/mail.token": chosen}

    def tokens(host):
        return [host.path(f"/etc/raft/{name}").read_text(encoding="ascii") for name in files]

    with FreshHosts(env) as hosts:
        for host in (hosts[1], hosts[2], hosts[3]):
            host.path("/etc/raft/tokens").mkdir()
            for name, token in files.items():
                host.path(f"/etc/raft/{name}").write_text(token, encoding="ascii")
                host.path(f"/etc/raft/{name}").chmod(0o640)
        first = hosts.form(2)
        hosts[3].run("sed", "-i", "s/^#store_max.*//; s/^\\[raft\\]/&\\nstore_max = 1GiB/", "/etc/raft/raft.conf")
        hosts[3].expect("join", "--force", first.invite("--client")["token"])
        found = [tokens(hosts[k]) for k in (1, 2, 3)]
        assert len({image, *(token for row in found for token in row[:2])}) == 7 and {row[2] for row in found} == {chosen}
        assert first.path("/etc/raft/tokens/billing.token").stat().st_mode & 0o777 == 0o640
        hosts[3].expect("init", "--force", "--name", "other", hosts[3].address)
        assert tokens(hosts[3]) == found[2]


def test_new_credentials_replace_only_the_http_tokens_of_the_sample(env):
    """A cluster on one host keeps its tokens through `init --keys --force`, although it has the sample's name and address."""
    token = "0123456789ABCDEF" * 3 + "\n"
    with FreshHosts(env) as hosts:
        sample, real = hosts[1], hosts[2]
        real.expect("init", "127.0.0.1")
        for host in (sample, real):
            host.path("/etc/raft/tokens").mkdir()
            host.path("/etc/raft/tokens/billing.token").write_text(token, encoding="ascii")
            host.expect("init", "--keys", "--force")
        assert [host.path("/etc/raft/tokens/billing.token").read_text(encoding="ascii") == token for host in (sample, real)] == [False, True]
        assert [path.read_text(encoding="ascii") for path in real.path("/etc/raft").glob("replaced-*/tokens/billing.token")] == [token]
