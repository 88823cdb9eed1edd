"""Tests how raftctl creates and edits the key files next to raft.conf. No member runs."""

import json
import os
import re
import shlex
import shutil
import subprocess

from deadline import DEADLINE_S
from operating.key_folder import Folder, folder

NEGATIVE = 1
USAGE = 2
FAILED = 4
KEY = re.compile(r"[A-Za-z0-9+/]{43}=")
OTHER_KEY = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAE="


def test_init_makes_keys_for_one_host(env):
    """`init N` creates keys for each member, the bridge and the operator. Private keys are readable only by their owner."""
    with folder(env) as here:
        said = here.expect("init", "3", umask=0o077)
        assert f"raftd --config {here.path}/raft.conf --id 3" in said and "scp" not in said, said
        private = ["bridge", "cluster", "member-1", "member-2", "member-3", "operator"]
        assert here.files() == {"raft.conf": 0o644, "authorized_keys": 0o644, "private": 0o700} | {
            f"private/{name}.key": 0o600 for name in private
        }
        assert [len(here.lines(role)) for role in ("cluster", "member 2", "client", "operator")] == [1, 1, 1, 1]
        kept = here.authorized.read_bytes()
        assert here.run("init", "4").returncode == FAILED and here.run("init", "--keys").returncode == FAILED
        os.remove(here.path / "raft.conf")
        assert here.run("init", "3").returncode == FAILED, "keys without a configuration stay, too"
        assert here.authorized.read_bytes() == kept
        here.expect("init", "--force", "1")
        assert here.authorized.read_bytes() != kept
        assert "private/member-2.key" not in here.files(), "the key of a member that is no more"


def test_init_makes_the_files_of_every_host(env):
    """`init HOST HOST` creates a folder of files for each host. Each folder has only that host's private keys."""
    with folder(env) as here:
        said = here.expect("init", "--name", "shop", "10.0.0.1", "10.0.0.2", "fd00::3", "10.0.0.2")
        assert f"scp -rp {here.path}/hosts/10.0.0.2/* root@10.0.0.2:/etc/raft/" in said, said
        assert f"scp -rp {here.path}/hosts/fd00::3/* 'root@[fd00::3]':/etc/raft/" in said, said
        files = here.files()
        assert files["hosts"] == 0o700
        for host, members in {"10.0.0.1": [1], "10.0.0.2": [2, 4], "fd00::3": [3]}.items():
            place = f"hosts/{host}/"
            wanted = {"raft.conf", "authorized_keys", "private", "private/cluster.key", "private/bridge.key", "private/operator.key"}
            wanted |= {f"private/member-{k}.key" for k in members}
            assert {name.removeprefix(place) for name in files if name.startswith(place)} == wanted
            for name in ("raft.conf", "authorized_keys"):
                assert (here.path / place / name).read_bytes() == (here.path / name).read_bytes(), "one file for all hosts"
        assert "private/cluster.key" not in files, "no member is on this host"
        keys = KEY.findall(here.authorized.read_text(encoding="ascii"))
        assert len(keys) == len(set(keys)) == 1 + 4 + 4 + 4


def test_further_hosts_get_their_files(env):
    """`init --add` creates the files for a client host, without a member key. With --id it creates the files for a new member's host."""
    with folder(env) as here:
        assert here.run("init", "--add", "web1").returncode == USAGE, "there is no configuration"
        here.expect("init", "--force", "10.0.0.1", "10.0.0.2")
        subprocess.run(["cp", "-a", f"{here.path}/hosts/10.0.0.1/private", here.path], check=True)
        before = here.authorized.read_text(encoding="ascii")
        said = here.expect("init", "--add", "web1")
        web = here.path / "hosts/web1"
        assert "systemctl reload 'raft@*'" in said and f"scp -p {here.authorized} root@10.0.0.2:" in said, said
        private = {path.name: KEY.findall(path.read_text(encoding="ascii")) for path in (web / "private").iterdir()}
        assert sorted(private) == ["bridge.key", "operator.key"], "it replaces the one that the package has made"
        assert private["operator.key"] == [] and len(private["bridge.key"]) == 2, private
        assert KEY.findall((web / "authorized_keys").read_text(encoding="ascii")) == KEY.findall(before)[:1]
        assert [line[1] for line in here.lines("client")][-1] == "web1"
        check = [f"{env.bin}/raft-bridge", "--check-config", "--config", web / "raft.conf"]
        assert subprocess.run(check, check=False, timeout=DEADLINE_S).returncode == 0
        again = here.run("init", "--add", "web1")
        assert again.returncode == FAILED and "Delete the folder" in again.stderr and len(here.lines("client")) == 4, again
        there = Folder(env, web)
        for words in (["init", "--add", "web2"], ["key", "new", "cluster"]):
            refused = there.run(*words)
            assert refused.returncode == FAILED and "Run the command on " in refused.stderr, refused
        shutil.copy(here.path / "private/member-1.key", web / "private")
        shown = [line for line in there.expect("key", "show").splitlines() if "can be deleted" in line]
        assert len(shown) == 1 and shown[0].startswith("member-1.key "), shown
        said = there.expect("key", "new", "bridge")
        assert re.search(r"raftctl key add client \S{44} ", said) and "systemctl restart raft-bridge" in said, said
        assert "raftctl key add operator" in there.expect("key", "new", "operator", "alice")
        assert "systemctl try-reload-or-restart raft-bridge" in there.expect("key", "add", "cluster", OTHER_KEY)
        said = here.expect("init", "--add", "--id", "7", "10.0.0.7")
        assert "raftctl member add 7 tcp://10.0.0.7:7401 tcp://10.0.0.7:7501" in said, said
        new = here.path / "hosts/10.0.0.7"
        assert (new / "authorized_keys").read_bytes() == here.authorized.read_bytes()
        assert "[member 7]" in (new / "raft.conf").read_text(encoding="utf-8")
        assert (new / "private/cluster.key").read_bytes() == (here.path / "private/cluster.key").read_bytes()
        assert here.run("init", "--add", "--id", "2", "10.0.0.8").returncode == USAGE, "the cluster has a member 2"


def test_printed_steps_follow_the_ports_of_the_members(env):
    """`init --add` gives a new member the same port numbers as the other members.
    While a cluster switches to credentials, a new client host is configured with the new ports, which require keys."""
    restart = "     systemctl try-restart raft-bridge\n"
    with folder(env) as here:
        config = here.path / "raft.conf"
        said = here.expect("init", "10.0.0.1", "10.0.0.2")
        assert "allow TCP ports 7401 and 7501 " in said and restart in said, said
        subprocess.run(["cp", "-a", f"{here.path}/hosts/10.0.0.1/private", here.path], check=True)
        config.write_text(config.read_text(encoding="utf-8").replace(":74", ":84").replace(":75", ":85"), encoding="utf-8")
        said = here.expect("init", "--add", "--id", "4", "10.0.0.4")
        assert "allow TCP ports 8401 and 8501 between" in said and "add 4 tcp://10.0.0.4:8401 tcp://10.0.0.4:8501" in said, said
        assert restart in said, "the host may have run a bridge with another key"
        shutil.rmtree(here.path / "hosts")
        said = here.expect("init", "--add", "--id", "5", "10.0.0.1")
        assert "add 5 tcp://10.0.0.1:8402 tcp://10.0.0.1:8502" in said, said
        said = here.expect("init", "--add", "web1")
        assert "allow TCP port 8501 of the members" in said and said.endswith(restart), said
        shutil.rmtree(here.path / "hosts")
        keys = here.authorized.read_text(encoding="ascii")
        here.authorized.unlink()
        said = here.expect("init", "--keys", "--rolling", "--force")
        assert "allow TCP ports 8411 and 8511 in the same way as 8401 and 8501" in said, said
        assert "close TCP ports 8401 and 8501" in said and f"/raft.conf {here.path}/hosts/10.0.0.1/raft.conf.old\n" in said, said
        here.authorized.write_text(keys, encoding="ascii")
        here.expect("init", "--add", "--force", "web1")
        text = (here.path / "hosts/web1/raft.conf").read_text(encoding="utf-8")
        assert "client = tcp://10.0.0.2:8511" in text and "8501" not in text, text


def test_keys_are_shown_added_and_removed(env):
    """`key add` and `key remove` change only their own line, and preserve the other lines, comments and order."""
    with folder(env) as here:
        here.expect("init", "3")
        text = "\ufeff# ours\r\n" + here.authorized.read_text(encoding="ascii") + "# the end"
        here.authorized.write_text(text, encoding="utf-8", newline="")
        said = here.expect("key", "add", "client", OTHER_KEY, "web 1")
        assert "systemctl reload 'raft@*'" in said and "scp" not in said, said
        lines = here.authorized.read_bytes().decode().splitlines(keepends=True)
        added = f"client     {OTHER_KEY}  web 1\n"
        assert added in lines and lines[lines.index(added) - 1].startswith("client ")
        shown = json.loads(here.expect("key", "show", "--json"))
        assert {"role": "client", "key": OTHER_KEY, "name": "web 1", "may": "read and write", "host": "web 1", "added": None, "last_used": None} in shown["authorized"]
        assert [entry["file"] for entry in shown["private"]][:2] == ["bridge.key", "cluster.key"]
        assert all(entry["allowed"] for entry in shown["private"])
        assert OTHER_KEY in here.expect("key", "show")
        here.expect("key", "add", "client", OTHER_KEY)
        assert here.run("key", "add", "operator", OTHER_KEY).returncode == FAILED, "a key has one role"
        here.expect("key", "remove", "web 1")
        assert here.authorized.read_bytes().decode() == text
        here.expect("key", "add", "client", OTHER_KEY, "10.0.0.9")
        here.expect("key", "add", "operator", OTHER_KEY.replace("E=", "I="), "alice", "on", "10.0.0.9")
        here.expect("key", "remove", "10.0.0.9")
        assert here.authorized.read_bytes().decode() == text, "all keys of a host go together"
        cluster, member = here.lines("cluster")[0][0], here.lines("member 2")[0][0]
        for key, code in {cluster: FAILED, member: FAILED, OTHER_KEY: NEGATIVE}.items():
            assert here.run("key", "remove", key).returncode == code, key
        here.expect("key", "remove", "--force", member)
        wrong = [["add", "client", "short"], ["add", "guest", OTHER_KEY], ["add", "member", "x", OTHER_KEY], ["lose"]]
        for words in [*wrong, ["add", "client", OTHER_KEY, "a\nb"], ["new", "client"], ["show", "it"]]:
            assert here.run("key", *words).returncode == USAGE, words


def test_a_new_key_waits_beside_the_old_one(env):
    """`key new` never overwrites a key, because the members must learn the new key first. It prints the steps for switching over."""
    with folder(env) as here:
        here.expect("init", "1")
        for words, name, role in (
            (["member", "1"], "member-1", "member 1"),
            (["bridge"], "bridge", "client"),
            (["operator", "alice"], "operator", "operator"),
            (["cluster"], "cluster", "cluster"),
        ):
            path = here.path / f"private/{name}.key"
            old, old_line = path.read_bytes(), here.lines(role)[0]
            said = here.expect("key", "new", *words)
            assert path.read_bytes() == old and len(here.lines(role)) == 2
            assert f"mv {path}.new {path}\n" in said and f"key remove {old_line[0]}" in said, said
            assert here.files()[f"private/{name}.key.new"] == 0o600
            assert here.run("key", "new", *words).returncode == FAILED, "the one before waits still"
            assert len(here.lines(role)) == 2
        assert here.lines("operator")[1][1] == "alice"
        here.expect("key", "new", "member", "2")
        assert "private/member-2.key" in here.files(), "the first key of a member can be used at once"


def test_a_key_from_a_host_without_a_member(env):
    """On a host without a member, `key new` prints a `key add` command. That command works when it is run on a member's host."""
    with folder(env) as here, folder(env) as there:
        here.expect("init", "1")
        shutil.copy(here.path / "raft.conf", there.path)
        cluster = [line for line in here.authorized.read_text(encoding="ascii").splitlines(keepends=True) if line.startswith("cluster ")]
        there.authorized.write_text("".join(cluster), encoding="ascii")
        for words, role in ((["member", "2"], "member 2"), (["bridge"], "client"), (["operator", "alice's"], "operator")):
            printed = re.search(r"^ +raftctl (key add .*)$", there.expect("key", "new", *words), re.MULTILINE)
            before = len(here.lines(role))
            here.expect(*shlex.split(printed[1]))
            assert len(here.lines(role)) == before + 1, printed
        assert here.lines("operator")[-1][1] == "alice's"
        assert "The roles are: cluster, member N, bridge, operator\n" in there.run("key", "new").stderr
        assert "The roles are: cluster, member N, client, operator\n" in here.run("key", "add").stderr


def test_an_encrypted_key_is_decrypted_before_it_is_replaced(env):
    """`key new` refuses to replace an encrypted key, because the new key would never be used and the old key would stay valid."""
    with folder(env) as here:
        here.expect("init", "1")
        for words in (["member", "1"], ["cluster"]):
            private = here.path / "private" / f"{'-'.join(words)}.key"
            text = private.read_text(encoding="utf-8")
            private.rename(f"{private}.encrypted")
            result = here.run("key", "new", *words)
            assert result.returncode == FAILED and f"{private}.encrypted is in use" in result.stderr, result
            private.touch(mode=0o600)
            private.write_text(text, encoding="utf-8")
            assert f"systemd-creds encrypt --name={private.name} {private} " in here.expect("key", "new", *words)


def test_a_damaged_or_open_key_is_refused_by_name(env):
    """raftctl rejects a key file that other users can read, and prints the chmod command that fixes it."""
    with folder(env) as here:
        here.expect("init", "1")
        path = here.path / "private/member-1.key"
        path.chmod(0o640)
        result = here.run("key", "new", "member", "1")
        assert result.returncode == FAILED and f"chmod 600 {path}" in result.stderr, result
        here.authorized.write_text("client x\n", encoding="ascii")
        result = here.run("key", "add", "client", OTHER_KEY)
        assert result.returncode == USAGE and "authorized_keys:1:" in result.stderr, result
        here.authorized.unlink()
        result = here.run("key", "show")
        assert result.returncode == NEGATIVE and "Ports without credentials" in result.stderr, result


def test_a_running_cluster_gets_second_ports(env):
    """`init --keys --rolling` adds a pair of ports with keys for each member, and preserves the rest of raft.conf."""
    with folder(env) as here:
        config = here.path / "raft.conf"
        text = "# ours\n[cluster]\nname = shop ; it\n[member 1]\npeer = tcp://127.0.0.1:{0}1\nclient = tcp://127.0.0.1:{0}2\n"
        text = text.format(3001) + "[member 2]\npeer = tcp://127.0.0.1:30013\nclient = ipc:///none"
        config.write_text(text, encoding="ascii")
        said = here.expect("init", "--keys", "--rolling")
        assert "raftctl member move 1 tcp://127.0.0.1:30021 tcp://127.0.0.1:30022" in said, said
        wanted = text.replace("shop ; it\n", "shop ; it\nkeyed_ports = 30021-30023\n") + "\n"
        for port in (1, 3):
            wanted = wanted.replace(f"peer = tcp://127.0.0.1:3001{port}\n", f"peer = tcp://127.0.0.1:3001{port}\nalso_peer = tcp://127.0.0.1:3002{port}\n")
        wanted = wanted.replace("client = tcp://127.0.0.1:30012\n", "client = tcp://127.0.0.1:30012\nalso_client = tcp://127.0.0.1:30022\n")
        assert config.read_text(encoding="ascii") == wanted
        assert "private/member-2.key" in here.files()
