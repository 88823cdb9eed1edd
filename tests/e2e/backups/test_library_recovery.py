"""Backs up, restores and recovers clusters of the sample bank, as replicator-recovery(7) says, and checks that raftctl leaves their data alone."""

import os
import pathlib
import re
import sys

import pytest
import manual
from cluster import Skip, wait_for
from operating.bank import Bank, Site as BankSite

ROOT = pathlib.Path(__file__).resolve().parents[3]
PAGE = "library-recovery"
# The variants of the bank replace these patterns in its source.
NO_CALLBACKS = (r"\t\.(snapshot|restore)_\w+ = .*\n", "")
PROPOSING = (r"replicator_submit\(", "replicator_propose(")
SNAPSHOTS = "snapshot_log_size = 64KiB"


class Site(BankSite):
    def block(self, heading, word):
        """Returns a code block of the manual, with this site's ports."""
        return self.with_ports(manual.block(PAGE, heading, word))

    def follow(self, heading, word):
        result = self.run("sh", "-ec", self.block(heading, word))
        assert result.returncode == 0, result.stderr
        return result.stdout

    def start_as_documented(self, k, word):
        return self.start_script(k, manual.block(PAGE, "Start the new cluster", word))


@pytest.fixture(name="site")
def site_fixture(env, tmp_path):
    site = Site(env, tmp_path)
    yield site
    site.kill_all()


def add(banks, line):
    """Offers a membership change to each member, until the leader takes it."""
    wait_for(lambda: any(bank.ask(line).startswith("begun") for bank in banks), f"a leader to take '{line}'")


def pay_until_snapshot(bank):
    n_paid = 0
    while not bank.has_logged("snapshot-durable"):
        bank.pay(500)
        n_paid += 500
    return n_paid


def fill(site, state):
    """Starts a cluster with payments, and with member 4 in some of its configurations. Returns the members and the number of payments."""
    site.compile(*[NO_CALLBACKS] * (state == "no-callbacks"))
    site.environ["BANK_SETTINGS"] += f"\n{SNAPSHOTS}" * (state != "no-snapshot-yet")
    banks = site.start_cluster()
    n_paid = pay_until_snapshot(banks[0]) if state == "snapshot" else 0
    for bank, line in zip(banks, (f"add 4 {site.peers[4]}", "remove 4", None)):
        bank.pay(7)
        if line is not None:
            add(banks, line)
    return banks, n_paid + 21


def check_new_cluster(site, n_paid):
    """Starts member 1 beside the old members 2 and 3, replaces these by empty members, and then loses member 1."""
    old = [site.start(k, str(k), (1, 2, 3)) for k in (2, 3)]
    old[0].pay()  # The old members have a quorum, and their logs go beyond the new one.
    first = site.start_as_documented(1, "./bank 1")
    wait_for(lambda: all(bank.has_logged("was recovered without this member") for bank in old), "the old members to be fenced")
    old[0].send("move 0 1 1")
    first.pay()
    assert first.paid() == n_paid + 1
    add([first], site.block("Start the new cluster", "add 2"))
    first.pay()
    assert not (old[0].reply() or "").startswith("ok")
    for bank in old:
        bank.kill()

    second = site.start_as_documented(2, "new-data")
    wait_for(lambda: second.has_logged("became a voter"), "member 2 to vote")
    add([first, second], f"add 3 {site.peers[3]}")
    third = site.start(3, "new-3", (1, 2, 3))
    wait_for(lambda: third.has_logged("became a voter"), "member 3 to vote")
    assert second.paid() == third.paid() == n_paid + 2
    first.kill()
    third.pay()
    assert second.paid() == n_paid + 3


STATES = ["no-callbacks", "no-snapshot-yet", "snapshot"]


@pytest.mark.parametrize("state", STATES)
def test_a_survivor_is_recovered(site, state):
    """The survivor keeps every payment, fences the old members when they return, and grows into a cluster that outlives it."""
    banks, n_paid = fill(site, state)
    banks[2].kill()
    banks[0].pay()  # The quorum needs member 1 now, so every payment is on its disk.
    site.kill_all()
    assert "old-1" in site.follow("Recover from quorum loss", "--recover")
    check_new_cluster(site, n_paid + 1)


@pytest.mark.parametrize("state", STATES)
def test_a_backup_is_restored(site, state):
    """The backup of any member has every acknowledged payment. The restored member fences the old members, and grows into a cluster."""
    banks, n_paid = fill(site, state)
    assert banks[1].ask(site.block("Back up", "bank.backup")) == "saved"
    banks[0].pay(5)
    site.kill_all()
    (site.dir / "data").rename(site.dir / "lost")
    site.follow("Restore", "--restore")
    check_new_cluster(site, n_paid)


def test_a_working_cluster_is_not_replaced(site):
    """A restore or recovery is rejected while other members run. A drill at another address works, and leaves them alone."""
    banks, n_paid = fill(site, "no-snapshot-yet")
    assert banks[1].ask("backup bank.backup") == "saved"
    banks[0].kill()
    for repair, directory in ((["--recover"], "data"), (["--restore", "bank.backup"], "empty")):
        for listed in ([1], [1, 2, 3]):
            result = site.run("./bank", *repair, *site.arguments(1, directory, listed))
            assert result.returncode == 1 and "member 2 seems to be running" in result.stderr, result
    site.peers[1] = site.peers[4]
    assert site.run("./bank", "--restore", "bank.backup", *site.arguments(1, "empty", [1])).returncode == 0
    drill = site.start(1, "empty", [1])
    banks[1].pay()
    assert (drill.paid(), banks[2].paid()) == (n_paid, n_paid + 1)


def test_the_bank_in_python(site):
    """bank.py backs up, restores and recovers as bank.c does."""
    python = next((p for p in (sys.executable, "/usr/bin/python3") if os.path.exists(p) and site.run(p, "-c", "import cffi").returncode == 0), None)
    if python is None or "san-" in site.bin.name:
        raise Skip("this needs Python's cffi, and a library without sanitizers")
    program = [python, ROOT / "packaging/examples/bank/bank.py"]
    site.compile()
    bank = site.start(1, "data", [1])
    bank.pay(3)
    bank.kill()
    assert site.run(*program, "--recover", *site.arguments(1, "data", [1])).returncode == 0
    bank = Bank(site, 1, [*program, *site.arguments(1, "data", [1])])
    wait_for(lambda: bank.ask("backup bank.backup") == "saved", "a backup")
    bank.kill()
    assert site.run(*program, "--restore", "bank.backup", *site.arguments(1, "empty", [1])).returncode == 0
    assert site.start(1, "empty", [1]).paid() == 3


# The bank gives its members no client endpoint, which alone would show that they are not raftd.
WITH_CLIENT = (r"member->peer = ", 'member->client = "ipc:///client"; member->peer = ')


@pytest.mark.parametrize("state", ["no-command", "submitted", "proposed", "snapshot"])
def test_raftctl_leaves_the_data_of_a_program_alone(site, state):
    """Every command of raftctl that would interpret or replace a bank's directory or backup fails, names the manual, and changes no file."""
    site.compile(*[WITH_CLIENT] * (state != "no-command"), *[PROPOSING] * (state == "proposed"))
    site.environ["BANK_SETTINGS"] += f"\n{SNAPSHOTS}"
    bank = site.start(1, "1", [1])
    assert bank.paid() == 0
    if state == "snapshot":
        pay_until_snapshot(bank)
    elif state != "no-command":
        bank.pay()
    assert bank.ask("backup bank.backup") == "saved"
    bank.kill()
    client = site.peers[2]
    (site.dir / "raft.conf").write_text(f"[cluster]\nname = bank\n[member 1]\npeer = {site.peers[1]}\nclient = {client}\n[raft]\ndata_root = {site.dir}\n")
    backup = ROOT / "tests/data/0.6/backup"
    before = site.files()
    for command in (["recover", "--data", "1", "--yes"], ["recover", "--yes"], ["restore", "--data", "1", backup], ["restore", "--yes", "--force", backup],
                    ["rejoin", "--yes"], ["restore", "--data", "empty", "bank.backup"], ["check", "bank.backup"], ["dump", "bank.backup"]):
        member = ["--id", "1"] * (command[0] not in ("check", "dump"))
        result = site.run("raftctl", "--config", "raft.conf", *command, *member)
        assert result.returncode == 4 and "replicator-recovery(7)" in result.stderr, result
        assert site.files() == before, command
    # The directory is also recognised if the file gives its member another id, or its cluster another name.
    for name, k in ("bank", 2), ("other", 1):
        (site.dir / "raft.conf").write_text(f"[cluster]\nname = {name}\n[member {k}]\npeer = {site.peers[1]}\nclient = {client}\ndata = {site.dir}/1\n")
        before = site.files()
        result = site.run("raftctl", "--config", "raft.conf", "restore", "--yes", "--force", backup, "--id", str(k))
        assert result.returncode == 4 and "replicator-recovery(7)" in result.stderr and site.files() == before, result


@pytest.mark.parametrize("how", ["submitted", "proposed"])
def test_raftctl_prints_the_commands_of_a_program(site, how):
    """`raftctl log` shows each command's size and bytes, even if the key-value store could decode it."""
    # The first bytes of this command are those of the store's "register", and 24 zeros complete it.
    site.compile(*[PROPOSING] * (how == "proposed"), (r"bytes\[3\] = \{htole64\(a\)", "bytes[6] = {htole64(a == 9 ? 257 : a)"),
                 (r"size != sizeof words", "size < sizeof words"))
    bank = site.start(1, "data", [1])
    assert bank.paid() == 0
    assert bank.ask("move 9 0 0").startswith("poor") and bank.ask("move 0 10 34").startswith("ok")
    bank.kill()
    lines = site.follow("Print a member's log", "raftctl").splitlines()
    words = [line.split(" ", 3)[3] for line in lines if how in line]
    tags = [r"[0-9a-f]{16}:1", r"[0-9a-f]{16}:2"] if how == "submitted" else ["-", "-"]
    beginnings = [r'"\x01\x01\x00', '"' + r"\x00" * 8 + r"\n" + r"\x00" * 7 + r"\""]
    assert len(words) == 2 and all(re.match(f"{tag} {how} 48 {re.escape(bytes_)}", line) for tag, bytes_, line in zip(tags, beginnings, words)), lines
