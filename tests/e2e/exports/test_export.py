"""Tests raftctl export, import and history, and the guards against deleting keys by accident."""

import json
import os
import pathlib
import pty
import re
import subprocess
import time

import pytest
from cluster import GENEROUS_TIMEOUT_MS, Cluster, built, wait_for, words_ok
from injection.slow_disk import SlowDisk
from operating.exports import FAILED, NEGATIVE, USAGE, ctl, put, start, state
from kvclient import ask_all, join

ODD = {b"cfg/binary": bytes(range(256)), b"cfg/\x00\xff": b"", b"cfg/a b": "two\r\nlines, é # \"x\"".encode(), b"cfg/#": b"#", b"-t": b"-t"}


@pytest.mark.quick
def test_export_and_import_round_trip(env):
    """Text and JSON bring back any bytes and the exact TTLs, leave locks alone, and write nothing when nothing differs."""
    with Cluster(env, n_members=3) as cluster, start(cluster) as client:
        for key, value in ODD.items():
            words_ok(client.ask("put", key, value))
        expiry = int(time.time() * 1000) + 3600000
        put(cluster, "-t", f"@{expiry}", "cfg/ttl", "x")
        words_ok(client.ask("hold", b"cfg/lock", b"me"))
        before = state(cluster)
        for form in ([], ["--json"]):
            text = ctl(cluster, "export", *form, "").stdout
            assert b"cfg/lock" not in text and str(expiry).encode() in text, text
            assert b"0 added, 0 changed, 0 deleted, 6 unchanged" in ctl(cluster, "import", "--delete", "cfg/", "-", data=text).stdout
            assert b"5 deleted" in ctl(cluster, "import", "--delete", "cfg/", "--yes", "--force", "-").stdout
            assert state(cluster, "cfg/") == {b"cfg/lock": b"me"}
            ctl(cluster, "import", "--force", "--revert", "-", data=text)
            assert state(cluster) == before
            assert ctl(cluster, "export", *form, "").stdout.splitlines()[1:-1] == text.splitlines()[1:-1]
        assert ctl(cluster, "export", "-").stdout.splitlines()[1:-1] == [b"put -t -t"]
        assert b"line 2: a client holds this key" in ctl(cluster, "import", "-", data=b"put n 1\nput cfg/lock x", code=USAGE).stderr
        assert state(cluster) == before


def test_import_of_an_edited_file(env):
    """A file as editors save it is one transaction, --dry-run shows the difference, and --delete stays within its prefix."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        ctl(cluster, "import", "-", data=b"put a 0\nput cfg/same 1\nput cfg/old 2\nput cfg/gone 3\nput -t 1h cfg/ttl 4\nput cfh 5\nput x 6")
        before = state(cluster)
        lines = ["\ufeff# settings", "", "put cfg/same 1  # as before", "\tPUT\tcfg/old\t\"a\tb\" ", "put cfg/color #fff", "put cfg/ttl 4",
                 "put -t @1000000000000 x expired", "hold cfg/lock me"]
        for end in ("\n", "\r\n", "\r"):
            result = ctl(cluster, "import", "-", "--dry-run", "--force", "--delete", "cfg/", data=end.join(lines).encode())
            assert re.sub(rb"@\d{13}", b"@T", result.stdout).splitlines() == [
                b"+put cfg/color #fff", b"-put cfg/gone 3", b"-put cfg/old 2", b'+put cfg/old "a\\tb"', b"-put -t @T cfg/ttl 4", b"+put cfg/ttl 4"], result
            assert b"already expired: 1, the first in line 7" in result.stderr and b"1 to add, 2 to change, 1 to delete" in result.stderr, result
        assert state(cluster) == before
        revision = ctl(cluster, "import", "--force", "--delete", "cfg/", "-", data="\r\n".join(lines).encode()).stdout.split()[2].rstrip(b",")
        assert state(cluster) == {b"a": b"0", b"cfg/same": b"1", b"cfg/old": b"a\tb", b"cfg/color": b"#fff", b"cfg/ttl": b"4", b"cfh": b"5", b"x": b"6"}
        changes = [line.split() for line in ctl(cluster, "history", "-p", "").stdout.splitlines()]
        assert [words[3] for words in changes if words[0] == revision] == [b"cfg/color", b"cfg/old", b"cfg/ttl", b"cfg/gone"], changes


def test_a_large_import_and_export(env):
    """An import that exceeds a transaction says so first and shows progress, and an export of many pages has one revision under load."""
    wanted = {b"big/%05d" % k: b"v" * 500 for k in range(9000)} | {b"big/largest": b"w" * 2**20}
    library, cluster = built(env.bin, "libslow-disk.so"), Cluster(env, n_members=1)
    disk = SlowDisk(library, f"{cluster.dir}/delay")
    cluster.members[1].command[:0] = disk.wrapper
    with cluster, start(cluster) as client:
        text = b"".join(b"put %s %s\n" % pair for pair in wanted.items())
        assert b"not atomic" in ctl(cluster, "import", "--dry-run", "-", data=text).stderr
        disk.set_sync_ms(300)  # The import takes long, whatever the speed of the machine.
        terminal, stderr = pty.openpty()
        with subprocess.Popen(cluster.raftctl_command("import", "-"), stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=stderr) as run:
            os.close(stderr)
            run.stdin.write(text)
            run.stdin.close()
            shown = b""
            while b"keys written" not in shown.partition(b"not atomic")[2]:
                shown += os.read(terminal, 4096)
            disk.set_sync_ms(0)
        os.close(terminal)
        assert run.returncode == 0 and state(cluster) == wanted
        assert b"1 added, 1 changed, 0 deleted, 0 unchanged" in ctl(cluster, "import", "-", data=b"put a 1\nput big/08999 2").stdout
        with open(f"{cluster.dir}/export", "w+b") as file:
            words_ok(client.ask("txn", b"put", b"big/00000", b"0", b"put", b"big/08999", b"0"))
            with subprocess.Popen(cluster.raftctl_command("export", "big/"), stdout=file) as run:
                while run.poll() is None:
                    value = b"%d" % time.monotonic_ns()
                    words_ok(client.ask("txn", b"put", b"big/00000", value, b"put", b"big/08999", value))
            file.seek(0)
            lines = file.read().splitlines()
        assert len(lines) == 9003 and lines[1].split()[2] == lines[9000].split()[2], (lines[1], lines[9000])


@pytest.mark.quick
def test_history_and_undo(env):
    """history lists only changes that took effect, and an export at the revision or time before a mistake undoes it."""
    with Cluster(env, n_members=3) as cluster, start(cluster) as client:
        first = put(cluster, "cfg/a", "one")
        assert client.ask("cas", b"cfg/a", b"1", b"never written")[0] == b"MISMATCH"
        ctl(cluster, "expire", "cfg/a", "1h")
        put(cluster, "-t", "1ms", "cfg/ab", "brief")
        wait_for(lambda: b"cfg/ab" not in state(cluster), "the key to expire")
        good = put(cluster, "cfg/b", "two words")
        before = ctl(cluster, "export", "cfg/").stdout.splitlines()[1:-1]
        assert ctl(cluster, "delete", "-p", "--dry-run", "cfg/").stdout == b"cfg/a\ncfg/b\n" and len(state(cluster)) == 2
        ctl(cluster, "delete", "--dry-run", "cfg/a", code=USAGE)
        ctl(cluster, "delete", "-p", "cfg/")
        result = ctl(cluster, "history", "-p", "cfg/")
        changes = [line.decode().partition(" by ")[0].split(" ", 4) for line in result.stdout.splitlines()]
        assert [" ".join(words[2:4]) for words in changes] == [
            "put cfg/a", "ttl cfg/a", "put cfg/ab", "expire cfg/ab", "put cfg/b", "delete cfg/a", "delete cfg/b"], result
        assert (int(changes[0][0]), changes[0][4], changes[4][4]) == (first, "one", '"two words"') and b"revision 0" in result.stderr, result
        one = json.loads(ctl(cluster, "history", "--json", "cfg/a").stdout)["changes"]
        assert [(change["event"], change["value"], change["expires_ms"] is None) for change in one] == [
            ("put", "one", True), ("ttl", None, False), ("delete", None, True)], one
        assert abs(one[0]["time_ms"] / 1000 - time.time()) < 600
        for point in (good, changes[4][1], changes[4][1].replace("T", " ").replace("Z", "+00:00"), f"@{one[2]['time_ms'] - 1}"):
            text = ctl(cluster, "export", "--at", point, "cfg/").stdout
            assert text.splitlines()[1:-1] == before, (point, text)
        ctl(cluster, "import", "--force", "--delete", "cfg/", "-", data=text)
        assert ctl(cluster, "export", "cfg/").stdout.splitlines()[1:-1] == before
        assert ctl(cluster, "export", "--at", "1h ago", "cfg/").stdout.splitlines()[1:-1] == []
        for point, message in (("1790000000", "newest revision"), ("@1790000000", "append 000"), ("2999-01-01", "time zone"),
                               ("yesterday", "write a revision"), ("2026-02-30", "write a revision")):
            assert message in ctl(cluster, "export", "--at", point, "cfg/", code=USAGE).stderr.decode()


def test_history_after_compaction(env):
    """After compaction, the history starts at the older snapshot or a backup, and it and `ERR compacted` name the oldest revision."""
    with Cluster(env, n_members=1) as cluster, start(cluster) as client:
        def snapshot():
            revision = put(cluster, "filler", "x")
            ctl(cluster, "snapshot", "--id", 1)
            wait_for(lambda: cluster.member_status()[1]["snapshot_index"] >= revision, "the snapshot")
        put(cluster, "cfg/a", "oldest")
        assert b"reaches back to the creation" in ctl(cluster, "status").stdout
        old_backup, backup = f"{cluster.dir}/old.backup", f"{cluster.dir}/new.backup"
        ctl(cluster, "backup", old_backup)
        ask_all(cluster.socket, [join(b"put", b"cfg/a", b"older")] * 10)
        snapshot()
        ctl(cluster, "backup", backup)
        changed = put(cluster, "cfg/a", "new")
        snapshot()
        wait_for(lambda: cluster.member_status()[1]["first"] > 1, "the compaction")
        oldest = cluster.member_status()[1]["first"] - 1

        elsewhere = pathlib.Path(cluster.dir, "elsewhere.conf")
        elsewhere.write_text(pathlib.Path(cluster.config).read_text().replace("/data\n", "/none\n"))
        assert b"reaches back to revision %d;" % oldest in ctl(cluster, "--timeout", GENEROUS_TIMEOUT_MS, "status", config=elsewhere).stdout
        reach = json.loads(ctl(cluster, "status", "--json").stdout)["history"]
        assert reach["oldest_time_ms"] and reach.items() < json.loads(ctl(cluster, "history", "--json", "cfg/a").stdout).items()
        assert b"s," + ctl(cluster, "history", "cfg/a").stderr.splitlines()[0].split(b"reaches back")[1] in ctl(cluster, "status").stdout
        for said in ctl(cluster, "history", "cfg/a").stderr, ctl(cluster, "export", "--at", 1, "cfg/", code=NEGATIVE).stderr:
            assert all(way_out in said for way_out in (b"--id N", b"--backup FILE", b"snapshot_log_size", b"export after each change"))
        assert b"on the host of a running member" in ctl(cluster, "history", "cfg/a", config=elsewhere, code=FAILED).stderr
        for options, config in (([], None), (["--backup", backup], elsewhere)):
            result = ctl(cluster, "history", *options, "cfg/a", config=config)
            assert re.fullmatch(rb"%d \S+ put cfg/a new by .*\n" % changed, result.stdout) and b"reaches back to revision" in result.stderr, result
            assert ctl(cluster, "export", *options, "--at", changed - 1, "cfg/", config=config).stdout.splitlines()[1:-1] == [b"put cfg/a older"]
        assert b"only to revision %d " % oldest in ctl(cluster, "export", "--at", oldest - 1, "cfg/", code=NEGATIVE).stderr
        assert b"does not continue" in ctl(cluster, "history", "--backup", old_backup, "cfg/a", code=FAILED).stderr
        assert ctl(cluster, "export", "--backup", old_backup, "cfg/").stdout.splitlines()[1:-1] == [b"put cfg/a oldest"]
        os.truncate(backup, 2**43)  # The file is sparse.
        assert b"are available here" in ctl(cluster, "history", "--backup", backup, "cfg/a", code=FAILED).stderr

        client.send(b"watch cfg/ 0\n")
        error = client.receive_line()
        assert error.startswith(b"ERR compacted ") and b"oldest available revision is %d" % oldest in error, error
        assert ctl(cluster, "watch", "--count", 1, "cfg/", oldest).stdout.count(b"PUT %d cfg/a new" % changed) == 1


def test_a_date_in_seconds_is_rejected(env):
    """put, expire and txn reject a date in seconds, which would delete the key."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        put(cluster, "k", "old")
        date = f"@{int(time.time()) + 86400}"
        for words in (["put", "-t", date, "k", "v"], ["expire", "k", date], ["txn", "get", "k", "put", "-t", date, "k", "v"],
                      ["txn", "expire", "a", "5", "expire", "--", "k", date]):
            assert b"milliseconds" in ctl(cluster, *words, code=USAGE).stderr
        assert state(cluster) == {b"k": b"old"}
        ctl(cluster, "txn", "put", "k", date, "put", "-t", date + "000", "other", date)


@pytest.mark.cluster(n_members=1)
def test_undo_of_deletions(cluster, client):
    """--deleted-at exports only what the listed revisions have deleted, and --only-missing overwrites nothing."""
    for key in ("a/1", "a/10", "a/2", "a/3", "a/4", "b"):
        words_ok(client.ask("put -f 7", key, "old"))
    first = words_ok(client.ask("txn delete a/4 delete a/3 delete b put a/brief 1 delete a/brief"))
    for request in ("delete a/2", "put a/1 newer", "put a/10 newer"):
        words_ok(client.ask(request))
    second = words_ok(client.ask("delete a/1"))
    words_ok(client.ask("put a/3 again"))
    exported = ctl(cluster, "export", "--deleted-at", f"{first},{second}", "a/").stdout
    assert b"2 added, 0 changed" in ctl(cluster, "import", "--only-missing", "-", data=exported).stdout
    assert ctl(cluster, "export", "").stdout.splitlines()[1:-1] == [b"put a/1 newer", b"put a/10 newer", b"put a/3 again", b"put -f 7 a/4 old"]
    for wrong in ("", "0", "x", f"{first},", f"{second},{first}", str(second + 1000)):
        ctl(cluster, "export", "--deleted-at", wrong, "a/", code=USAGE)
