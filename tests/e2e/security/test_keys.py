"""Tests clusters that require credentials: which keys are accepted, and how each key is replaced while clients write."""

import base64
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import tempfile

import pytest
import zmtp
from cluster import Cluster, Skip, wait_for, words_error, words_ok, words_value
from deadline import DEADLINE_S
from environment import SLOW_ELECTIONS
from namespaces.hosts import HostsCluster
from load import Counting
from operating.key_folder import folder as host_folder
from operating.keyed_cluster import HostsWithKeys, WithKeys, WithKeysInFiles, public_key

NEGATIVE = 1
UNREACHABLE = 3
FAILED = 4
NOBODY = 65534


@pytest.mark.quick
def test_who_has_no_key_gets_nothing(env):
    """Another user of the host can neither read nor change anything, even with copies of the public files and self-made keys."""
    with WithKeys(env, n_members=3) as cluster, tempfile.TemporaryDirectory() as folder:
        if os.geteuid() != 0:
            raise Skip("another user needs root")
        words_ok(cluster.connect().ask("put", "hello", "world"))
        os.chmod(folder, 0o755)
        shutil.copy(cluster.config, folder)
        shutil.copy(f"{cluster.dir}/authorized_keys", folder)
        program = shutil.copy(cluster.program("raftctl"), folder)
        before = cluster.status()

        def ask(*words, user=NOBODY):
            command = [program, "--config", f"{folder}/raft.conf", *map(str, cluster.with_timeout(words))]
            return subprocess.run(command, user=user, group=user, extra_groups=[], capture_output=True, text=True, timeout=DEADLINE_S, check=False)

        commands = [["status"], ["get", "hello"], ["get", "-s", "hello"], ["put", "hello", "x"], ["dump", "--id", "1"]]
        commands += [["member", "remove", "3"], ["member", "list"], ["transfer"], ["backup", f"{folder}/all"], ["reload", "--id", "1"]]
        for words in commands:
            result = ask(*words)
            assert result.returncode == FAILED and "world" not in result.stdout, result
            assert "private/bridge.key is missing" in result.stderr and "--key" in result.stderr, result
        other = f"{folder}/other"
        os.mkdir(other)
        shutil.copy(cluster.config, other)
        subprocess.run([program, "--config", f"{other}/raft.conf", "init", "--keys", "--rolling"], check=True, capture_output=True, timeout=DEADLINE_S)
        for path in pathlib.Path(other).rglob("*.key"):
            os.chown(path, NOBODY, NOBODY)
        os.chmod(f"{other}/private", 0o755)
        for words in commands:
            result = ask("--key", f"{other}/private/operator.key", *words)
            assert result.returncode == UNREACHABLE and "world" not in result.stdout, result
            assert "rejects the connection" in result.stderr and "raftctl key add operator" in result.stderr, result
        os.remove(f"{folder}/authorized_keys")
        for words in commands:
            result = ask(*words)
            assert result.returncode == UNREACHABLE and "world" not in result.stdout, result
            assert "it requires a credential" in result.stderr, result
        after = cluster.status()
        assert (after["leader"], after["term"]) == (before["leader"], before["term"])
        assert words_value(cluster.connect().ask("get", "hello"))[1] == b"world"


@pytest.mark.quick
def test_each_key_does_its_part(env):
    """A client key allows reads, writes and status queries. Membership changes, backups and reloads need an operator key."""
    with WithKeys(env, n_members=3) as cluster:
        client = ["--key", f"{cluster.dir}/private/bridge.key"]
        for words in (["put", "a", "b"], ["get", "a"], ["status"], ["health"], ["member", "list"]):
            cluster.expect(*client, *words)
        for words in (["member", "remove", "3"], ["transfer"], ["backup", f"{cluster.dir}/all"], ["reload", "--id", "1"], ["snapshot", "--id", "1"]):
            result = cluster.raftctl(*client, *words)
            assert result.returncode == FAILED and b"the key of an operator" in result.stderr, result
        said = cluster.expect("--key", f"{cluster.dir}/private/member-2.key", "reload", "--id", "2")
        assert "The list of credentials is in the cluster's log" in said, said
        assert cluster.raftctl("--key", f"{cluster.dir}/private/member-2.key", "put", "a", "c").returncode == FAILED


def test_a_reload_among_reads_harms_nobody(env):
    """A member does not crash when a single frame contains a reload request between get requests."""
    xxh3 = zmtp.load_xxh3()
    if xxh3 is None:
        raise Skip("libxxhash cannot be loaded")
    get, reload = (2, b"\0" * 8 + b"hello"), (13, b"")  # The request types are from kv/protocol/request.h.
    with WithKeys(env, n_members=1) as cluster:
        words_ok(cluster.connect().ask("put", "hello", "world"))
        with cluster.dial(1) as connection:
            items = [(number, *item) for number, item in enumerate([get, reload] + [get] * 50, 1)]
            connection.send(zmtp.client_frame(xxh3, cluster.name, items))
            assert connection.receive()
        assert words_value(cluster.connect().ask("get", "hello"))[1] == b"world"


def test_a_bridge_without_a_key_says_what_to_do(env):
    """A bridge without a valid key refers its clients to the journal, which names the missing file or the command to run.
    A reload then fixes the bridge."""
    with WithKeys(env, n_members=3, bridge={"request_timeout_ms": 1000}) as cluster:
        path = f"{cluster.dir}/private/bridge.key"
        key = public_key(cluster, "bridge.key")
        cluster.bridge.stop()
        os.rename(path, f"{path}.away")
        cluster.bridge.start()
        text = words_error(cluster.connect().ask("put", "a", "b"), "no_quorum")
        assert "reject this host's credential" in text and "journalctl -u raft-bridge" in text, text
        assert f"{path} is missing" in cluster.bridge.log_since_start()
        os.rename(f"{path}.away", path)
        cluster.reload_bridge()
        wait_for(lambda: cluster.connect().ask("put", "a", "b")[0] == b"OK", "the bridge to use its key")
        cluster.follow(cluster.expect("key", "remove", key))
        wait_for(lambda: cluster.connect().ask("get", "a")[0] == b"ERR", "the members to refuse the removed key")
        wait_for(lambda: f"raftctl key add client {key}" in cluster.bridge.log_since_start(), "the reason in the journal")
        cluster.follow(cluster.expect("key", "add", "client", key))
        wait_for(lambda: cluster.connect().ask("get", "a")[0] == b"VALUE", "the bridge to be let in again")


def test_a_bridge_that_started_before_its_key_came_asks_for_a_restart(env):
    """If the key file appears after the bridge has started, the journal advises a restart, because systemd passes keys only at startup."""
    with WithKeys(env, n_members=1) as cluster:
        cluster.bridge.stop()
        credentials = f"{cluster.dir}/credentials"
        os.mkdir(credentials)
        with open(f"{credentials}/bridge.key", "w", encoding="ascii") as file:
            file.write("#")  # For a missing key file, SetCredential= in raft-bridge.service supplies this placeholder.
        cluster.bridge.command = ["env", f"CREDENTIALS_DIRECTORY={credentials}", *cluster.bridge.command]
        cluster.bridge.start()
        wait_for(lambda: "serving clients" in cluster.bridge.log_since_start(), "the bridge to take signals")
        assert "If the file exists now, restart the program" in cluster.bridge.log_since_start()


def test_a_new_key_keeps_the_name_of_the_old_one(env):
    """`key remove HOST` removes all keys of a host, including keys that were created there as replacements."""
    with host_folder(env) as here, host_folder(env) as member_host, host_folder(env) as web:
        here.expect("init", "10.0.0.1", "10.0.0.2")
        shutil.copytree(here.path / "hosts/10.0.0.1", member_host.path, dirs_exist_ok=True)
        for words, role in ((["bridge"], "client"), (["operator"], "operator"), (["member", "1"], "member 1")):
            member_host.expect("key", "new", *words)
            assert [line[1] for line in member_host.lines(role)].count("10.0.0.1") == 2, member_host.lines(role)
        member_host.expect("init", "--add", "10.0.0.9")
        shutil.copytree(member_host.path / "hosts/10.0.0.9", web.path, dirs_exist_ok=True)
        for words in (["bridge"], ["operator"]):
            printed = re.search(r"^ +raftctl (key add .*)$", web.expect("key", "new", *words), re.MULTILINE)
            member_host.expect(*shlex.split(printed[1]))
        assert "10.0.0.9" in member_host.lines("operator")[-1]
        member_host.expect("key", "remove", "10.0.0.9")
        member_host.expect("key", "remove", "--force", "10.0.0.1")
        left = [line for role in ("client", "operator", "member 1", "member 2") for line in member_host.lines(role)]
        assert {line[1] for line in left} == {"10.0.0.2", os.uname().nodename}, left
        unknown = member_host.run(*shlex.split(printed[1]))
        assert unknown.returncode == NEGATIVE and "Write the address of the host" in unknown.stderr, unknown


def test_the_steps_for_a_key_that_waits_are_printed_again(env):
    """Repeating `key new` fails and changes nothing, but prints the same steps again."""
    with host_folder(env) as here, host_folder(env) as web:
        here.expect("init", "2")
        shutil.copy(here.path / "raft.conf", web.path)
        web.authorized.write_text(f"cluster {here.lines('cluster')[0][0]}\n", encoding="ascii")
        web.expect("key", "new", "bridge")
        for place, words in ((here, ["member", "2"]), (here, ["cluster"]), (here, ["operator"]), (web, ["bridge"])):
            steps = place.expect("key", "new", *words).split("\n", 1)[1]
            before = place.authorized.read_bytes()
            again = place.run("key", "new", *words)
            assert again.returncode == FAILED and ".key.new exists and was not changed" in again.stderr, again
            assert steps.startswith("1. ") and again.stdout.split("\n", 1)[1] == steps, again
            assert place.authorized.read_bytes() == before
        key = here.lines("member 2")[-1][0]
        here.expect("key", "remove", key)
        again = here.run("key", "new", "member", "2")
        assert again.returncode == FAILED and f"raftctl key add member 2 {key}" in again.stdout, again


def rotate(cluster, name, *words):
    """Replaces a key by the steps that `key new` prints, while clients write."""
    old = public_key(cluster, f"{name}.key")
    with Counting(cluster.socket) as load:
        cluster.follow(cluster.expect("key", "new", *words))
        load.wait_progress()
    shown = cluster.expect("key", "show")
    assert old not in shown and ".new" not in shown and not re.search("not in authorized_keys|not accepted", shown), shown
    cluster.wait_agreement()


def test_the_keys_of_bridge_and_operator_are_replaced_under_load(env):
    """No request fails while the operator's and the bridge's keys are replaced, and the old keys are gone afterwards."""
    with WithKeys(env, n_members=3) as cluster:
        rotate(cluster, "operator", "operator", "alice")
        rotate(cluster, "bridge", "bridge")


@pytest.mark.expensive
def test_all_keys_are_replaced_in_files(env):
    """The steps for replacing keys also work while each member uses its own authorized_keys."""
    with WithKeysInFiles(env, n_members=3) as cluster:
        for name, *words in (("operator", "operator"), ("bridge", "bridge"), ("member-2", "member", "2"), ("cluster", "cluster")):
            rotate(cluster, name, *words)


def test_health_finds_a_key_that_the_cluster_would_refuse(env):
    """`raftctl health` reports a wrong key file while the member still runs with its old key, before a restart would lock it out."""
    with WithKeys(env, n_members=3) as cluster:
        cluster.wait_voters([1, 2, 3])
        shutil.copy(f"{cluster.dir}/private/member-3.key", f"{cluster.dir}/private/member-2.key")
        result = cluster.raftctl("health")
        assert result.returncode == NEGATIVE and result.stdout.count(b"does not accept the member's key") == 1, result


def test_no_removal_locks_the_operators_out(env):
    """After the last operator key is removed, a member's key can add a new operator key.
    Editing authorized_keys has no effect, and the journal says so."""
    with WithKeys(env, n_members=3) as cluster:
        key, path = public_key(cluster, "operator.key"), pathlib.Path(cluster.dir, "authorized_keys")
        cluster.expect("key", "remove", key)
        assert cluster.raftctl("transfer").returncode == FAILED
        client = cluster.raftctl("--key", f"{cluster.dir}/private/bridge.key", "key", "add", "operator", key)
        assert client.returncode == FAILED and b"the key of an operator or a member" in client.stderr, client
        path.write_text(path.read_text(encoding="utf-8") + f"operator {key}\n", encoding="utf-8")
        cluster.expect("--key", f"{cluster.dir}/private/member-1.key", "reload", "--id", "1")
        assert "ignored a change of authorized_keys" in cluster.members[1].log_since_start()
        assert cluster.raftctl("snapshot", "--id", "1").returncode == UNREACHABLE
        cluster.expect("key", "add", "operator", key)
        cluster.expect("transfer")


def test_a_new_cluster_serves_with_a_copied_list(env):
    """A new cluster works with an authorized_keys that was saved from a former cluster's log, also while a member is missing."""
    with WithKeys(env, n_members=3) as cluster:
        cluster.wait_voters(cluster.ids)
        cluster.expect("key", "save")
        for k in cluster.ids:
            cluster.members[k].stop()
            cluster.wipe(k)
        for k in (1, 2):
            cluster.members[k].start(wait=False)
        wait_for(lambda: cluster.raftctl("bootstrap", "--id", 1).returncode == 0, "the founding")
        wait_for(lambda: cluster.raftctl("--timeout", 1000, "put", "a", "b").returncode == 0, "a write")
        wait_for(lambda: json.loads(cluster.expect("key", "show", "--json"))["in_log"], "the list to move into the log")
        cluster.members[3].start()
        cluster.wait_voters(cluster.ids)


class WithManyKeys(WithKeys):
    """A cluster whose authorized_keys has more keys than the log can hold."""

    def start(self):
        self.expect("init", "--keys")
        with open(f"{self.dir}/authorized_keys", "a", encoding="ascii") as file:
            for k in range(2100):
                file.write(f"client {base64.b64encode(os.urandom(32)).decode()} {'needed' if k < 2000 else 'unused'}.example\n")
        Cluster.start(self)


@pytest.mark.elections
def test_a_long_list(env):
    """A key list that is too long for the log stays in the files.
    A list of 2,000 keys moves into the log, is carried by snapshots, and cannot grow past the limit."""
    with WithManyKeys(env, n_members=3, raft=SLOW_ELECTIONS) as cluster:
        path = pathlib.Path(cluster.dir, "authorized_keys")
        wait_for(lambda: "cannot move into the log" in cluster.members[1].log_since_start(), "the leader to say why")
        cluster.wait_voters([1, 2, 3])
        founding = re.sub(r".* unused.example\n", "", path.read_text(encoding="ascii"))
        path.write_text(founding, encoding="ascii")
        for k in cluster.ids:
            cluster.expect("reload", "--id", k)
        wait_for(lambda: json.loads(cluster.expect("key", "show", "--json"))["in_log"], "the list to move into the log")
        added = []
        while (result := cluster.raftctl("key", "add", "client", key := base64.b64encode(os.urandom(32)).decode(), "n" * 100)).returncode == 0:
            added.append(key)
        assert added and b"the limit is 131072" in result.stderr, result
        for k in cluster.ids:
            cluster.expect("snapshot", "--id", k)
        wait_for(lambda: all(member["snapshot_index"] > 0 for member in cluster.member_status().values()), "the snapshots")
        path.write_text(founding, encoding="ascii")
        for k in cluster.ids:
            cluster.members[k].stop()
        cluster.wipe(3)
        for k in cluster.ids:
            cluster.members[k].start()
        wait_for(lambda: f"version {len(added) + 1} of the list" in cluster.members[3].log_since_start(), "the empty member to get the list")
        assert set(added) < {key["key"] for key in json.loads(cluster.expect("key", "show", "--json"))["authorized"]}


def test_a_host_gets_its_first_operator_key(env):
    """While the list of credentials is not in the log, the printed steps work without an operator key that the members know."""
    with WithKeysInFiles(env, n_members=3) as cluster:
        key = public_key(cluster, "operator.key")
        for words in (["remove", key], ["add", "operator", key], ["remove", key]):
            said = cluster.expect("key", *words)
            # `raftctl transfer` is rejected and suggests `key add`. The steps that a second `key add` prints must still work.
            if words[0] == "add":
                refusal = cluster.raftctl("transfer").stderr.decode()
                assert f"raftctl key add operator {key}" in refusal, refusal
                said = cluster.expect("key", *words)
            cluster.follow(said)
            assert cluster.raftctl("transfer").returncode == (0 if words[0] == "add" else FAILED), words
        os.remove(f"{cluster.dir}/private/operator.key")
        cluster.follow(cluster.expect("key", "new", "operator"))
        cluster.expect("transfer")
        assert "key remove" not in cluster.expect("key", "new", "member", "4")


def test_the_key_of_a_member_is_replaced_under_load(env):
    """No request fails while a member switches to its new key, and the member replicates afterwards."""
    with WithKeys(env, n_members=3) as cluster:
        rotate(cluster, "member-2", "member", "2")


def test_the_key_of_the_cluster_is_replaced_under_load(env):
    """Members with the old and the new cluster key work together, and no request fails."""
    with WithKeys(env, n_members=3) as cluster:
        rotate(cluster, "cluster", "cluster")


def test_a_bridge_follows_the_key_of_the_cluster(env):
    """A bridge learns a new cluster key and drops the old key without any change to its files. It still connects after a restart."""
    with WithKeys(env, n_members=1) as cluster:
        web, socket = pathlib.Path(cluster.dir, "web"), f"{cluster.dir}/web.sock"
        shutil.copytree(f"{cluster.dir}/private", web / "private")
        for name in ("raft.conf", "authorized_keys"):
            shutil.copy(f"{cluster.dir}/{name}", web)
        bridge = cluster.make_bridge("web", f"{web}/raft.conf", socket)
        bridge.command = ["env", f"STATE_DIRECTORY={web}", *bridge.command]
        cluster.processes.append(bridge)
        bridge.start()
        said = cluster.expect("key", "new", "cluster")
        wait_for(lambda: "it has 2" in bridge.log_since_start(), "the bridge to learn the new key")
        cluster.follow(said)
        wait_for(lambda: "it has 1" in bridge.log_since_start(), "the bridge to drop the old key")
        bridge.stop()
        bridge.start()
        words_ok(cluster.connect_to(socket).ask("put", "a", "b"))


def test_a_running_cluster_gets_keys_under_load(env):
    """A running cluster gets credentials without a failed request, by temporarily serving on a second pair of ports.
    The ports without keys are closed at the end."""
    with Cluster(env, n_members=3, keys=False) as plain:
        plain.__class__ = WithKeys
        with Counting(plain.socket) as load:
            said = plain.expect("init", "--keys", "--rolling")
            moves = re.findall(r"raftctl (member move .*)", said)
            assert len(moves) == 3, said
            for k in plain.ids:
                plain.restart(k)
            plain.reload_bridge()
            load.wait_progress()
            for move in moves:
                plain.expect(*move.split())
            load.wait_progress()
            plain.expect("init", "--from-cluster")
            for k in plain.ids:
                plain.restart(k)
            plain.reload_bridge()
            load.wait_progress()
        text = pathlib.Path(plain.config).read_text(encoding="ascii")
        assert "also_" not in text and "keyed_ports" not in text, text
        for ends in plain.endpoints.values():
            for endpoint in ends:
                assert endpoint not in text, text
        os.rename(f"{plain.dir}/authorized_keys", f"{plain.dir}/away")
        assert plain.raftctl("get", "worker-1").returncode == UNREACHABLE
        os.rename(f"{plain.dir}/away", f"{plain.dir}/authorized_keys")


def test_a_host_for_programs_needs_no_step_when_ports_close(env):
    """A client host that is set up during the switch to credentials keeps working when the ports without keys close."""
    with HostsCluster(env, n_members=3, keys=False) as cluster:
        cluster.__class__ = HostsWithKeys
        moves = re.findall(r"raftctl (member move .*)", cluster.expect("init", "--keys", "--rolling"))
        cluster.share_private_keys()
        for k in cluster.ids:
            cluster.restart(k)
        cluster.reload_members(cluster.expect("init", "--add", "web1"))
        config, socket = f"{cluster.dir}/hosts/web1/raft.conf", f"{cluster.dir}/web1.sock"
        bridge = cluster.make_bridge("web1", config, socket)
        cluster.processes.append(bridge)
        bridge.start()
        revision = words_ok(cluster.connect_to(socket).ask("put", "a", "b"))
        for move in moves:
            cluster.expect(*move.split())
        cluster.expect("init", "--from-cluster")
        for k in cluster.ids:
            cluster.restart(k)
        for _ in range(2):
            wait_for(lambda: cluster.connect_to(socket).ask("get", "a") == [b"VALUE", b"%d" % revision, b"b"], "an answer")
            bridge.stop()
            bridge.start()
        assert cluster.raftctl(*cluster.with_timeout(["status"]), config=config).returncode == 0


def test_the_key_of_another_cluster_is_not_used(env):
    """On a client host, raftctl uses the bridge's key and ignores the unrelated member keys that the package installation created."""
    with HostsWithKeys(env, n_members=3) as cluster:
        cluster.reload_members(cluster.expect("init", "--add", "web1"))
        here, other = f"{cluster.dir}/hosts/web1", f"{cluster.dir}/other"
        os.mkdir(other)
        assert cluster.raftctl("init", "1", config=f"{other}/raft.conf").returncode == 0
        shutil.copy(f"{other}/private/member-1.key", f"{here}/private")
        words_ok(cluster.connect().ask("put", "a", "b"))
        result = cluster.raftctl(*cluster.with_timeout(["--id", "1", "get", "-s", "a"]), config=f"{here}/raft.conf")
        assert result.returncode == 0, result


def test_a_host_for_programs_follows_the_membership(env):
    """A bridge set up with `init --add` follows membership changes.
    It finds the cluster even after all members in its raft.conf were replaced."""
    with HostsWithKeys(env, n_members=3) as cluster:
        cluster.reload_members(cluster.expect("init", "--add", "web1"))
        state, socket = f"{cluster.dir}/web1-state", f"{cluster.dir}/web1.sock"
        os.mkdir(state)
        bridge = cluster.make_bridge("web1", f"{cluster.dir}/hosts/web1/raft.conf", socket)
        bridge.command = ["env", f"STATE_DIRECTORY={state}", *bridge.command]
        cluster.processes.append(bridge)
        bridge.start()
        revision = words_ok(cluster.connect_to(socket).ask("put", "a", "b"))
        for old in (1, 2, 3):
            cluster.join(old + 3)
            cluster.expect("member", "remove", old, "--keep-credentials")
            cluster.members[old].wait_exit(69)
            cluster.forget_member(old)
        saved = pathlib.Path(state, "members")
        wait_for(lambda: saved.exists() and b"kv6" in saved.read_bytes(), "the bridge to know the members")
        bridge.stop()
        bridge.start()
        wait_for(lambda: cluster.connect_to(socket).ask("get", "a") == [b"VALUE", b"%d" % revision, b"b"], "the bridge to find the members")
