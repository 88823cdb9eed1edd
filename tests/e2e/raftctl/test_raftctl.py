"""The operator's tool on a live cluster and on what a stopped member left."""

import concurrent.futures
import os
import pathlib
import re
import socket
import subprocess
import tempfile
import threading
import time

import pytest
from cluster import GENEROUS_TIMEOUT_MS, Cluster, wait_for, words_ok, words_value
from deadline import DEADLINE_S
from environment import SLOW_ELECTIONS
from kvclient import ask_all, join, quote, split
from namespaces.offline import offline
from steps import Steps

NOT_FOUND = 1
USAGE = 2
UNREACHABLE = 3
FAILED = 4
TIMEOUT = 5
SHORT_TIMEOUT = ("--timeout", 5000)  # This timeout is meant to expire, but not because of a stall.


@pytest.mark.faults
@pytest.mark.quick
def test_status_says_who_leads_and_who_is_missing(env):
    """status --json has what scripts need, for running and for missing members; the table names the leader."""
    with Cluster(env, n_members=3) as cluster:
        leader = cluster.wait_leader()
        cluster.wait_agreement()
        status = cluster.status()
        assert status["cluster"] == cluster.name and status["leader"] == leader and status["term"] > 0
        assert [member["id"] for member in status["members"]] == cluster.ids
        for member in status["members"]:
            assert member["reachable"] is True and member["pid"] == cluster.members[member["id"]].pid
            assert member["role"] == ("leader" if member["id"] == leader else "follower")
            for field in ("term", "commit", "applied", "last", "state_hash", "rss_bytes"):
                assert field in member, f"no {field} in {member}"
        table = wait_for(lambda: (said := cluster.raftctl("status")).stdout.endswith(b"\nall copies agree\n") and said, "three equal copies")
        assert table.returncode == 0 and f"leader {leader}".encode() in table.stdout, f"{table}"
        victim = cluster.followers(leader)[0]
        cluster.members[victim].kill()
        status = cluster.status()
        assert status["leader"] == leader
        assert {member["id"]: member["reachable"] for member in status["members"]}[victim] is False
        wait_for(lambda: cluster.raftctl("status").stdout.endswith(b"\n2 of 3 copies were compared, and agree\n"), "two equal copies")
        cluster.members[victim].start()


@pytest.mark.faults
def test_verify_names_all_copies_that_it_did_not_compare(env):
    """Of three members one does not answer, and then two."""
    with Cluster(env, n_members=3) as cluster:
        cluster.make_leader(2)
        cluster.wait_agreement()
        result = cluster.raftctl("verify")
        assert result.returncode == 0 and result.stdout.endswith(b"all 3 copies are the same\n"), result
        cluster.members[1].kill()
        result = cluster.raftctl(*SHORT_TIMEOUT, "verify")
        assert result.returncode == UNREACHABLE and b"member 1 does not reply. The other 2 copies are the same\n" in result.stderr, result
        cluster.members[3].kill()
        result = cluster.raftctl(*SHORT_TIMEOUT, "verify")
        assert result.returncode == UNREACHABLE and b"members 1 and 3 do not reply. Only one copy is left, so nothing was compared\n" in result.stderr, result


class Incomplete(Cluster):
    """Its last member is not started, so that there is no cluster yet."""

    def start(self):
        for k in self.ids[:-1]:
            self.members[k].start(wait=False)


def test_status_before_there_is_a_cluster(env):
    """Members without data have no copies that could agree."""
    with Incomplete(env, n_members=3) as cluster:
        result = wait_for(lambda: b"2 of 3 members reachable" in (said := cluster.raftctl("status")).stdout and said, "two members to answer")
        assert result.returncode == 1 and b"no leader" in result.stdout and b"is not ready" in result.stdout and b"copies" not in result.stdout, result


@pytest.mark.elections
def test_status_ends_the_line_of_a_warning(env):
    """What is wrong with a member stands on a line of its own, the last one, too."""
    with Cluster(env, n_members=3) as cluster:
        for k in (2, 3):
            cluster.members[k].kill()
        table = wait_for(lambda: b"is not ready" in (said := cluster.raftctl("status").stdout) and said, "member 1 to miss its leader")
        assert table.endswith(b"\n"), table


class SlowLink(threading.Thread):
    """Passes connections on to a port of this host, each piece of data after a delay. The delay is the fault that is tested."""

    def __init__(self, port, delay_s):
        super().__init__(daemon=True)
        self.port, self.delay_s = port, delay_s
        self.listener = socket.create_server(("127.0.0.1", 0))

    def endpoint(self):
        return f"tcp://127.0.0.1:{self.listener.getsockname()[1]}"

    def run(self):
        while True:
            near = self.listener.accept()[0]
            far = socket.create_connection(("127.0.0.1", self.port))
            for ends in ((near, far), (far, near)):
                threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source, target):
        try:
            while data := source.recv(65536):
                time.sleep(self.delay_s)
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)
        except OSError:
            pass  # one end has gone


def test_timeout_reaches_a_member_on_a_slow_link(env):
    """A member answers after some seconds because its link is slow: --timeout waits for it, in each command that asks members."""
    with Cluster(env, n_members=1) as cluster:
        cluster.wait_leader()
        peer, client = cluster.endpoints[1]
        link = SlowLink(int(client.rsplit(":", 1)[1]), 0.25)
        link.start()
        moved = cluster.raftctl("member", "move", 1, peer, link.endpoint(), patient=False)
        assert moved.returncode == 0 and b"member 1 does not respond at " in moved.stderr, moved
        # raftctl keeps the fast address from raft.conf if the list of members arrives before the leader's reply, so this file lacks it.
        slow = pathlib.Path(cluster.dir, "slow.conf")
        slow.write_text(pathlib.Path(cluster.config).read_text(encoding="ascii").replace(client, link.endpoint()), encoding="ascii")
        assert b"unreachable" in cluster.raftctl("status", config=slow).stdout
        for command in (["status"], ["verify"], ["get", "k"], ["member", "move", 1, peer, client]):
            result = cluster.raftctl("--timeout", 20000, *command)
            assert result.returncode == (NOT_FOUND if command[0] == "get" else 0), f"{command}: {result}"
        assert result.stderr == b"" and b"restart" not in result.stdout, f"the member answers at this address: {result}"


@pytest.mark.faults
@pytest.mark.quick
def test_get_put_delete_for_scripts(env):
    """get, put and delete with exit codes that a script can use."""
    with Cluster(env, n_members=3) as cluster:
        assert cluster.raftctl("get", "k").returncode == NOT_FOUND
        assert cluster.raftctl("put", "k", "a value").returncode == 0
        result = cluster.raftctl("get", "k")
        assert result.returncode == 0 and result.stdout.rstrip(b"\n") == b"a value", f"{result}"
        with cluster.connect() as client:
            assert words_value(client.ask("get", b"k"))[1] == b"a value"
        assert cluster.raftctl("delete", "k").returncode == 0
        assert cluster.raftctl("delete", "k").returncode == NOT_FOUND
        for key in ("-x", "-key", "-s", "--force", "--", "-"):
            for command in (["put", key, "-1"], ["get", key], ["delete", key]):
                result = cluster.raftctl(command[0], "--", *command[1:])
                assert result.returncode == 0 and (command[0] != "get" or result.stdout == b"-1"), f"{command}: {result}"
                if key not in ("--", "-") and command != ["get", "-s"]:
                    result = cluster.raftctl(*command)
                    assert result.returncode == USAGE and b"write -- before" in result.stderr, f"{command}: {result}"
        assert cluster.raftctl("frobnicate").returncode == USAGE
        assert cluster.raftctl("put", "k").returncode == USAGE
        leader = cluster.wait_leader()
        for k in (*cluster.followers(leader), leader):
            cluster.members[k].kill()
        result = cluster.raftctl("--timeout", "1000", "get", "k")
        assert result.returncode == UNREACHABLE, f"{result}"


@pytest.mark.faults
def test_a_write_without_a_leader_changes_nothing(env):
    """The exit status is that of a missing answer; the message says that nothing was changed, because no write was sent."""
    with Cluster(env, n_members=3) as cluster:
        assert cluster.raftctl("put", "k", "v").returncode == 0
        followers = [cluster.members[k] for k in cluster.followers(cluster.wait_leader())]
        for member in followers:
            member.pause()
        writes = (["put", "k", "x"], ["put", "-t", "1h", "k", "x"], ["delete", "k"], ["txn", "put", "k", "x"], ["expire", "k", "1h"], ["delete", "-p", "k"])
        with concurrent.futures.ThreadPoolExecutor(len(writes) + 1) as pool:
            *results, read = pool.map(lambda words: cluster.raftctl(*SHORT_TIMEOUT, *words), (*writes, ["get", "k"]))
        for result in results:
            assert result.returncode == TIMEOUT and b"Nothing was changed." in result.stderr, f"{result}"
        assert read.returncode == TIMEOUT and b"changed" not in read.stderr, f"{read}"
        for member in followers:
            member.resume()
        assert cluster.raftctl("get", "k").stdout == b"v"


@pytest.mark.elections
def test_delete_of_a_prefix_that_is_cut_off(env):
    """The leader dies after some of the keys were deleted: the message says how many, and not that nothing was changed."""
    with Cluster(env, n_members=2) as cluster, cluster.connect() as client:
        cluster.wait_voters([1, 2])
        for reply in ask_all(cluster.socket, [join("put", b"many/%d" % k, b"") for k in range(3500)]):
            words_ok(reply)
        with Steps(cluster.raftctl_command("--timeout", 10000, "delete", "-p", "many/")) as command:
            command.until(lambda: int(client.ask("count", b"many/")[2]) <= 1500)  # it has the answer for the first 1000
            cluster.members[cluster.wait_leader()].kill()
            result = command.finish()
        assert result.returncode == TIMEOUT and b"000 keys had been deleted" in result.stderr, result
        assert b"Nothing was changed" not in result.stderr, result


@pytest.mark.quick
def test_transfer_moves_the_leadership(env):
    """transfer N makes N the leader; clients see nothing of it."""
    with Cluster(env) as cluster, cluster.connect() as client:
        for _ in range(4):
            leader = cluster.wait_leader()
            target = cluster.followers(leader)[0]
            words_ok(client.ask("put", b"k", b"%d" % target))
            result = cluster.raftctl("transfer", target)
            assert result.returncode == 0, f"{result}"
            wait_for(lambda wanted=target: cluster.leader() == wanted, f"member {target} to lead")
            words_ok(client.ask("put", b"k", b"%d" % target))
        assert cluster.raftctl("transfer", "77").returncode not in (0, -6, -11)


@pytest.mark.elections
def test_transfer_that_comes_to_nothing_is_no_success(env):
    """transfer N says who leads when that is not N: the old leader still, or somebody else."""
    with Cluster(env, n_members=3, raft=SLOW_ELECTIONS) as cluster:
        old = cluster.wait_leader()
        target, other = cluster.followers(old)
        cluster.members[target].pause()
        result = cluster.raftctl(*SHORT_TIMEOUT, "transfer", target)
        assert result.returncode == TIMEOUT and b"member %d still leads" % old in result.stderr, f"{result}"
        given_up = f"leadership transfer to member {target} timed out"
        attempts = wait_for(lambda: cluster.members[old].log_since_start().count(given_up), "the first attempt to be given up")
        command = cluster.raftctl_command("--timeout", GENEROUS_TIMEOUT_MS, "transfer", target)
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as waiting:
            wait_for(lambda: cluster.members[old].log_since_start().count(given_up) > attempts, "it to be given up")
            assert cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "transfer", other).returncode == 0
            err = waiting.communicate(timeout=DEADLINE_S)[1]
        assert waiting.returncode == FAILED and b"member %d became the leader, not member %d" % (other, target) in err, f"{waiting} {err}"
        cluster.members[target].resume()


def test_dump_is_ordered_and_can_be_pasted_back(env):
    """dump prints put lines in key order; sent to a bridge as they are, they make the same store again."""
    pairs = {b"b": b"2", b"a a": b"1 1", b"c\n": b"\x00\xff", "ключ".encode(): "значение".encode(), b"empty": b""}
    with Cluster(env, n_members=3) as cluster, cluster.connect() as client:
        for key, value in pairs.items():
            words_ok(client.ask("put", key, value))
        cluster.wait_agreement()
        dump = cluster.dump(1)
        assert dump == cluster.dump(2) == cluster.dump(3)
        assert [split(line)[1:] for line in dump.splitlines()] == [[key, pairs[key]] for key in sorted(pairs)]
        assert dump.splitlines()[0] == b"put " + quote(b"a a") + b" " + quote(b"1 1")
        with Cluster(env, n_members=1, name="other") as other, other.connect() as copy:
            copy.send(dump)
            for _ in pairs:
                words_ok(copy.receive())
            assert other.dump(1) == dump


def test_log_of_a_running_and_of_a_stopped_member(env):
    """log tells each entry in words, the same from a running member and from a stopped member's directory."""
    with Cluster(env, n_members=3) as cluster, cluster.connect() as client:
        revision = words_ok(client.ask("put", b"first key", b"value"))
        words_ok(client.ask("delete", b"first key"))
        cluster.wait_agreement()
        live = cluster.raftctl("log", "--id", "2")
        assert live.returncode == 0, f"{live}"
        lines = live.stdout.splitlines()
        entry = next(line for line in lines if line.startswith(b"%d " % revision))
        assert b" put " in entry and quote(b"first key") in entry, f"{entry!r}"
        assert any(b" delete " in line for line in lines), f"{lines}"
        cluster.members[2].stop()
        stopped = cluster.raftctl("log", "--data", f"{cluster.dir}/data/2")
        assert stopped.returncode == 0, f"{stopped}"
        assert stopped.stdout.splitlines()[: len(lines)] == lines
        cluster.members[2].start()


def test_log_says_which_entries_it_does_not_have(env):
    """After a snapshot the log begins later. Standard error says where, and the exit status is 0."""
    with Cluster(env, n_members=1) as cluster:
        cluster.wait_leader()
        last = cluster.member_status()[1]["last"]
        ends = cluster.raftctl("log", "--id", 1, "--from", last + 1000)
        assert ends.returncode == 0 and ends.stdout == b"" and b"the log ends with entry " in ends.stderr, ends
        assert cluster.raftctl("log", "--id", 1, "--from", 1).stderr == b""
        cluster.members[1].stop()
        assert cluster.raftctl("recover", "--no-wait", "--data", cluster.data(1), "--yes").returncode == 0  # leaves a snapshot and an empty log
        empty = cluster.raftctl("log", "--data", cluster.data(1))
        assert empty.returncode == 0 and empty.stdout == b"", empty
        assert re.search(rb"the log has no entries after entry 10000\d+ of term \d+, which is only in the snapshot", empty.stderr), empty
        cluster.members[1].start()
        cluster.wait_leader()
        first = cluster.member_status()[1]["first"]
        begins = cluster.raftctl("log", "--id", 1, "--from", 3, "--to", 10)
        assert begins.returncode == 0 and begins.stdout == b"" and b"the log begins with entry %d." % first in begins.stderr, begins
        whole = cluster.raftctl("log", "--id", 1)
        assert whole.stdout.startswith(b"%d " % first) and whole.stderr == b"", whole


def test_init_writes_a_configuration(env):
    """init writes what raftd accepts: N members here or one on each host; never over a file without --force, never a wrong one."""
    with tempfile.TemporaryDirectory() as directory:
        path = f"{directory}/raft.conf"

        def init(*arguments):
            command = [f"{env.bin}/raftctl", "--config", path, "init", *arguments]
            return subprocess.run(offline(command), capture_output=True, text=True, timeout=DEADLINE_S, check=False)

        def lines():
            check = [f"{env.bin}/raftd", "--check-config", "--config", path]
            result = subprocess.run(check, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
            assert result.returncode == 0, f"{result}"
            with open(path, encoding="utf-8") as file:
                return file.read().splitlines()

        result = init("--name", "shop", "3")
        assert result.returncode == 0 and "systemctl" not in result.stdout, f"{result}"
        for command in (f"raftd --config {path} --id 3", f"raft-bridge --config {path}", f"raftctl --config {path} status"):
            assert f"     {command}\n" in result.stdout, f"{result}"
        written = lines()
        assert "name = shop" in written and sum(line.startswith("[member ") for line in written) == 3
        assert init("5").returncode == FAILED and lines() == written, "an existing file stays"
        result = init("--force", "a.example", "10.0.0.2", "fd00::3")
        assert result.returncode == 0 and "on 10.0.0.2:  systemctl enable --now raft-bridge.socket raft@2" in result.stdout, f"{result}"
        assert "TCP ports 7401 and 7501 from" in result.stdout and f"'raftd --config {path} --id N' in place" in result.stdout
        assert "a.example is a name. IP addresses are safer" in result.stdout
        written = lines()
        for line in ("peer = tcp://a.example:7401", "client = tcp://10.0.0.2:7501", "peer = tcp://[fd00::3]:7401"):
            assert line in written, f"no {line}"
        result = init("--force", "10.0.0.1", "10.0.0.2", "10.0.0.1")
        assert "TCP ports 7401-7402 and 7501-7502 from" in result.stdout and "is a name" not in result.stdout
        written = lines()
        for line in ("peer = tcp://10.0.0.1:7401", "client = tcp://10.0.0.2:7501", "peer = tcp://10.0.0.1:7402"):
            assert line in written, f"no {line}"
        for wrong in (["16"], ["0"], [], ["--name", "two words", "3"], ["a b"], ["--values", "3"]):
            assert init("--force", *wrong).returncode == USAGE and lines() == written, f"{wrong}"
        assert sorted(name.split("-")[0] for name in os.listdir(directory)) == ["authorized_keys", "hosts", "private", "raft.conf", "replaced", "replaced"]
        with open(f"{path}.new", "w", encoding="ascii") as file:
            file.write("the operator's next one")
        assert init("--force", "3").returncode == FAILED and lines() == written
        with open(f"{path}.new", encoding="ascii") as file:
            assert file.read() == "the operator's next one"


STALE = """# Our shop. Ask the night shift before you change anything.
[cluster]
name = e2e

# in the cellar
[member 1]
peer = {peer1}
client = {client1} ; behind the door
[member 2]
# on the roof
peer = tcp://127.0.0.1:1 ; ask before it moves
client = {client2}
data = {dir}/data/2

# the disks are slow
[raft]
data_root = {dir}/data
heartbeat_ms = 49
"""


def test_init_from_cluster_brings_a_stale_file_up_to_date(env):
    """Members have moved, gone and come since the file was written: their sections change, and all else stays."""
    with Cluster(env, n_members=3) as cluster:
        path = f"{cluster.dir}/stale.conf"
        ends = cluster.endpoints

        def write(text):
            with open(path, "w", encoding="ascii") as file:
                file.write(text)

        def refresh(*arguments):
            result = cluster.raftctl(*SHORT_TIMEOUT, "init", "--from-cluster", *arguments, config=path)
            with open(path, encoding="ascii") as file:
                return result, file.read()

        stale = STALE.format(dir=cluster.dir, peer1=ends[1][0], client1=ends[1][1], client2=ends[2][1])
        write(stale)
        cluster.wait_voters(cluster.ids)
        assert cluster.raftctl("member", "remove", 1).returncode == 0
        cluster.members[1].wait_exit(69)
        cluster.forget_member(1)
        result, text = refresh()
        assert result.returncode == 0, result
        for said in (b"member 1: removed", b"member 3: added", b"member 2: peer = " + ends[2][0].encode() + b" (was tcp://127.0.0.1:1)"):
            assert said in result.stdout, result
        begin = stale.index("[member 1]")
        wanted = stale[:begin] + stale[stale.index("[member 2]") :]
        wanted = wanted.replace("tcp://127.0.0.1:1 ;", ends[2][0] + " ;")
        wanted = wanted.replace("/data/2\n", f"/data/2\n\n[member 3]\npeer = {ends[3][0]}\nclient = {ends[3][1]}\n")
        assert text == wanted, text
        result, again = refresh()
        assert result.returncode == 0 and b"was up to date" in result.stdout and again == text, result
        gone = stale[: stale.index("[member 2]")]
        write(gone)
        result, text = refresh()
        example = b"--from-cluster tcp://HOST:" + ends[1][1].rpartition(":")[2].encode()
        assert result.returncode == UNREACHABLE and example in result.stderr and text == gone, result
        result = cluster.raftctl("status", config=path)
        assert result.returncode == UNREACHABLE and example in result.stdout, result
        result, text = refresh(ends[1][1])
        assert result.returncode == UNREACHABLE and f"{ends[1][1]} does not respond".encode() in result.stderr and text == gone, result
        result, text = refresh(ends[3][1])
        assert result.returncode == 0 and "[member 1]" not in text and ends[2][0] in text and ends[3][0] in text, text
        assert cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "status", config=path).returncode == 0


def test_init_writes_what_members_can_read(env):
    """Members run as a user of their own: a root with a umask of 077 writes a file for them all the same."""
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as directory:
        path = f"{directory}/raft.conf"
        subprocess.run([f"{env.bin}/raftctl", "--config", path, "init", "3"], check=True, capture_output=True, timeout=DEADLINE_S, umask=0o077)
        assert os.stat(path).st_mode & 0o777 == 0o644, oct(os.stat(path).st_mode)
