"""Provokes the journal lines about a member's data and membership, follows their advice, and checks that the cluster has all members and writes."""

import os
import pathlib
import re
import shutil
import struct

import manual
import pytest
import zmtp
from cluster import Skip, wait_for
from deadline import DEADLINE_S
from environment import SLOW_ELECTIONS
from namespaces.advice import wait_reading
from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import terminal
from operating.exports import ctl, put, state

pytestmark = pytest.mark.expensive
VALUE = "the-newest-value"
SEARCHED_BYTES = 64 << 20  # A sanitizer maps terabytes, so only the beginning of each mapping is searched.


def logged(host, pattern):
    """Waits until the host's member logs the pattern, and returns the pattern's first group."""
    return wait_for(lambda: re.search(pattern, host.log(f"raft@{host.k}")), pattern)[1]


def explained(event, pattern):
    """Returns the first group of the pattern in the event's entry of the journal catalogue."""
    entry = (manual.ROOT / "systemd/raft.catalog").read_text(encoding="utf-8").partition(f"Event: {event}\n")[2].partition("\n-- ")[0]
    return re.search(pattern, " ".join(entry.split()))[1]


def wait_copy(host, k):
    wait_for(lambda: host.raftctl("--id", k, "get", "-s", "key").stdout == VALUE, f"member {k} to have the key")


def form(hosts, n):
    first = hosts.form(n)
    if n > 2:  # The second member stays a learner until a third one has joined.
        wait_for(lambda: list(first.roles().values()) == ["voter"] * n, f"{n} voters", interval=0.2)
    first.expect("put", "key", VALUE)
    for k in range(1, n + 1):
        wait_copy(hosts[k], k)
    return hosts[1], hosts[2]


def expect_voting(host, k):
    wait_for(lambda: host.raftctl("health").returncode == 0 and host.roles().get(k) == "voter", f"member {k} to vote", interval=0.2)
    wait_copy(host, k)


def corrupt_memory(host):
    """Changes the value in the member's memory, as faulty RAM would."""
    pid = int(host.path(f"/run/raft@{host.k}.pid").read_text(encoding="ascii"))
    with open(f"/proc/{pid}/maps", encoding="utf-8") as maps, open(f"/proc/{pid}/mem", "r+b", buffering=0) as memory:
        for bounds in re.findall(r"^(\w+)-(\w+) rw-p", maps.read(), re.M):
            start, end = (int(bound, 16) for bound in bounds)
            for found in re.finditer(VALUE.encode(), os.pread(memory.fileno(), min(end - start, SEARCHED_BYTES), start)):
                os.pwrite(memory.fileno(), b"?", start + found.start())


def corrupt_log(host):
    """Corrupts a record that later records follow, and restarts the member."""
    for _ in range(3):
        host.expect("put", "later", "")
    host.kill("raft@*")
    segment = min(host.path(f"/var/lib/raft/{host.k}").glob("segment-*"))
    segment.write_bytes(segment.read_bytes().replace(VALUE.encode(), VALUE.upper().encode()))
    terminal(host, f"systemctl start raft@{host.k}")


def recover(section, survivor, other):
    stop, recovery, rejoin, *_ = manual.commands("recovery", section)
    for host, command in ((survivor, stop), (other, stop), (survivor, recovery + " --no-wait"), (other, rejoin)):
        terminal(host, command, typed="y\n")
    expect_voting(other, other.k)


@pytest.mark.elections
def test_a_diverged_member(env):
    """The member votes again, with the right value. No line advises moving the directory by hand, which can leave the member without a leader."""
    with FreshHosts(env, timing=SLOW_ELECTIONS) as hosts:
        _, host = form(hosts, 3)
        corrupt_memory(host)
        hosts[3].expect("txn", "equal", "key", VALUE, "put", "seen", "yes")
        wait_for(lambda: hosts[3].ask("put", "filler", "x") and "stopped:" in host.log("raft@2"), "the consistency check", timeout=2 * DEADLINE_S, interval=0)
        host.kill("raft@2")
        assert "aside" not in host.log("raft@2")
        terminal(host, logged(host, r"differs from that of the others.*'(raftctl .*)'"), typed="y\n")
        expect_voting(host, 2)


@pytest.mark.elections
def test_deleted_data(env):
    """The backup has the data, and the member votes again."""
    with FreshHosts(env, timing=SLOW_ELECTIONS) as hosts:
        _, host = form(hosts, 3)
        terminal(host, "rm /var/lib/raft/2/*")
        assert VALUE in terminal(host, logged(host, r"save the data with '(.*)'") + "; raftctl dump FILE")
        terminal(host, "systemctl stop raft@2; " + explained("data-deleted", r'and run "(.*?)"'), typed="y\n")
        expect_voting(host, 2)


@pytest.mark.elections
def test_an_empty_member_that_knows_no_other(env):
    """The member votes again, although its files name only a member that has left."""
    with FreshHosts(env, timing=SLOW_ELECTIONS) as hosts:
        first, host = form(hosts, 4)
        host.wait_saved_members(4)
        terminal(hosts[3], "raftctl transfer 3; raftctl member remove 1 --keep-credentials")
        first.kill()
        terminal(host, "systemctl stop raft@2; rm /var/lib/raft/2/*; systemctl start raft@2")
        terminal(host, "systemctl stop raft@2; " + logged(host, r"bootstrap = no.*'(raftctl .*)'"), typed="y\n")
        expect_voting(host, 2)


@pytest.mark.faults
def test_the_host_of_a_removed_member(env):
    """The host runs a voter again."""
    with FreshHosts(env) as hosts:
        first, host = form(hosts, 3)
        first.expect("member", "remove", 2, "--keep-credentials")
        invite, join, *_ = manual.commands("installation", logged(host, r'was removed.*"(.*)" in raft-kv-installation'))
        host.kill("raft@2")
        terminal(host, explained("removed", r'Run "(.*?)"').replace("@RAFT_NODE@", "2"))
        terminal(host, join.replace("TOKEN", re.search(r"raftkv1_\S+", terminal(first, invite))[0]))
        expect_voting(host, 4)


@pytest.mark.faults
def test_corruption_in_a_cluster_of_two(env):
    """The member cannot repair itself, because the other one is no quorum. The procedure that the catalogue names loses no write."""
    with FreshHosts(env) as hosts:
        first, host = form(hosts, 3)
        first.expect("member", "remove", 3, "--keep-credentials")
        hosts[3].kill()
        assert first.roles() == {1: "voter", 2: "voter"}
        corrupt_log(host)
        logged(host, "(Keep the quarantined files)")
        assert host.raftctl("--timeout", 1000, "verify").returncode != 0
        recover(explained("damaged", r'see "(.*?)" in raft-kv-recovery'), first, host)
        host.expect("verify")


@pytest.mark.faults
def test_connected_voters_without_data(env):
    """The procedure that the remaining member names brings back the quorum and the data."""
    with FreshHosts(env) as hosts:
        first, host = form(hosts, 3)
        first.expect("member", "remove", 3, "--keep-credentials")
        hosts[3].kill()
        terminal(first, "systemctl stop raft@1")
        terminal(host, "systemctl stop raft@2; rm /var/lib/raft/2/*; systemctl start raft@2")
        terminal(first, "systemctl start raft@1")
        recover(logged(first, r'enough voters are connected.* see "(.*?)"'), first, host)


@pytest.mark.elections
def test_corruption_of_the_only_voter(env):
    """A learner has the writes that a restore would lose, so the member leaves the choice of the procedure to the manual."""
    with FreshHosts(env) as hosts:
        first, host = form(hosts, 2)
        first.expect("member", "remove", 2, "--keep-credentials")
        host.kill("raft@2")
        first.expect("member", "add", "--learner", 2, f"tcp://{host.address}:7401", f"tcp://{host.address}:7501")
        host.expect("rejoin", "--yes")
        corrupt_log(first)
        assert logged(first, r"the only copy of its data\. (.*)") == "See raft-kv-recovery(7)"
        recover("Recover from quorum loss", host, first)


def test_a_cluster_that_was_bootstrapped_again(cluster):
    """The procedure that the catalogue names brings back the data of the earlier directory."""
    put(cluster, "key", VALUE)
    cluster.wait_agreement()
    for member in cluster.members.values():
        member.stop()
    earlier = shutil.copytree(cluster.data(1), f"{cluster.dir}/earlier")
    for k in cluster.ids:
        cluster.wipe(k)
        cluster.members[k].start()
    cluster.wait_voters(cluster.ids)
    for member in cluster.members.values():
        member.stop()
    command, _rejoin = manual.commands("recovery", explained("founded", r'see "(.*?)"'))
    ctl(cluster, *re.sub(r"/var/\S+", earlier, command).split()[1:], "--id", 1, "--yes", "--no-wait")
    cluster.members[1].start()
    cluster.wait_leader()
    assert state(cluster) == {b"key": VALUE.encode()}


def test_a_member_that_was_never_added(cluster):
    """The member votes after the command of either event that it logs."""
    for k, event, pattern in ((4, "not-a-member", r'run "raftctl (.*?)"'), (5, "member-missing", r'and run "raftctl (.*?)"')):
        member = cluster.new_member(k)
        member.start()
        wait_for(lambda: "'raftctl member add'" in member.log_since_start(), "the member to ask for its addition")
        member.stop()
        command = explained(event, pattern).replace("ID PEER CLIENT", " ".join([str(k), *cluster.endpoints[k]]))
        ctl(cluster, *command.replace("rejoin", f"rejoin --id {k}").split(), data=b"y\n")
        member.start()
        cluster.wait_voters(cluster.ids)


def test_an_implausible_term(cluster):
    """The member follows the leader again. It gets the wrong term while it is empty, because it then accepts the term of any leader."""
    xxh3 = zmtp.load_xxh3()
    if xxh3 is None:
        raise Skip("libxxhash cannot be loaded")
    for member in cluster.members.values():
        member.stop()
    *others, wrong = cluster.members.values()
    cluster.wipe(3)
    wrong.start()
    heartbeat = zmtp.peer_frame(xxh3, cluster.name, 1, 3, 1 << 60, 3, struct.pack("<QQQQII", 0, 0, 0, 1, 0, 0))
    with cluster.dial(3, as_member=1) as connection:
        wait_for(lambda: connection.send(heartbeat) or f"in term {1 << 60}" in wrong.log_since_start(), "the wrong term", interval=0.1)
    for member in others:
        member.start()
    line = wait_for(lambda: re.search("implausibly.*", "".join(member.log_since_start() for member in others)), "the warning")[0]
    wrong.stop()
    ctl(cluster, re.search(r"'raftctl (\w+)'", line)[1], "--id", 3, "--yes")
    wrong.start()
    cluster.wait_agreement()


@pytest.mark.cluster(n_members=1, raft={"segment_size": "4MiB"})
def test_the_only_member_without_its_newest_log_file(cluster):
    """The member serves its older writes once the file that raftd(8) names is deleted."""
    put(cluster, "key", VALUE)
    for _ in range(5):
        ctl(cluster, "put", "filler", "-", data=b"x" * 1000000)
    member, data = cluster.members[1], pathlib.Path(cluster.data(1))
    member.stop()
    max(data.glob("segment-*")).unlink()
    member.start(wait=False)
    member.wait_exit(65)
    (marker,) = data.glob(re.search(r"empty\s+file\s+`(.*?)`", manual.page("raftd"))[1])
    marker.unlink()
    member.start()
    assert state(cluster, "key") == {b"key": VALUE.encode()}


def test_a_rejected_client_key(env):
    """The host's clients read again after the catalogue's command, with the key and the address from the member's journal."""
    with FreshHosts(env) as hosts:
        first, host = hosts.form(1), hosts[9]
        first.expect("put", "key", VALUE)
        host.expect("join", first.invite("--client")["token"])
        first.expect("key", "remove", host.address)
        key = logged(first, rf"rejected a connection from {host.address} .* key (\S+)")
        terminal(first, explained("refused-key", r'run "(.*?)"').replace("KEY ADDRESS", f"{key} {host.address}"))
        wait_reading(host, "key", VALUE)


def test_the_key_list_of_another_cluster(env):
    """The host's clients read again after the file is copied from a member's host, and the bridge is restarted."""
    with FreshHosts(env) as hosts:
        first, host = hosts.form(1), hosts[9]
        first.expect("put", "key", VALUE)
        host.expect("join", first.invite("--client")["token"])
        host.kill()
        shutil.copy(hosts[5].path("/etc/raft/authorized_keys"), host.path("/etc/raft"))
        terminal(host, "rm -f /var/lib/raft-bridge/members; systemctl start raft-bridge")
        logged(first, "(it expects another cluster key)")
        shutil.copy(first.path("/etc/raft/authorized_keys"), host.path("/etc/raft"))
        verb = explained("refused-handshake", r"Copy the file from a member's host, and (\w+)")
        terminal(host, f"systemctl {verb} raft-bridge")
        wait_reading(host, "key", VALUE)
