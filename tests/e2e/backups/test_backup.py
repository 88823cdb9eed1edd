"""Whole states: dumps while clients write, backups and what becomes of them, directories checked and recovered."""

import contextlib
import ctypes
import errno
import json
import os
import pathlib
import platform
import re
import shutil
import struct
import subprocess
import tempfile
import threading
import time

import pytest
import zmtp
import manual
from cluster import GENEROUS_TIMEOUT_MS, Cluster, Skip, wait_for, words_ok
from deadline import DEADLINE_S
from namespaces.hosts import unshare
from load import Counting
from steps import Steps
from operating.membership_commands import CTL_FAILED, Unstarted, done, fill, refused, verify
from operating.releases import NEWEST_LEVEL, PREVIOUS
from prerequisites import ROOT
from store_clients.watcher import Watcher

CTL_UNREACHABLE, CTL_TIMEOUT = 3, 5
HINT_S = 7  # a member without a leader says so after 5 s


class Pairs(threading.Thread):
    """Writes the same number under two keys, the last and the first, one after the other: in every state they are equal
    or one apart, and in two states mixed they are not."""

    def __init__(self, cluster):
        super().__init__()
        self.cluster = cluster
        self.stopping = threading.Event()
        self.failure = None
        self.number = 0

    def __enter__(self):
        self.start()
        wait_for(lambda: self.number > 10 or self.failure, "pairs to be written")
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.join()
        if self.failure:
            raise self.failure

    def run(self):
        try:
            with self.cluster.connect() as client:
                while not self.stopping.is_set():
                    self.number += 1
                    for key in (b"zz-last", b"aa-first"):
                        words_ok(client.ask("put", key, b"%d" % self.number))
        except Exception as error:  # handed to the test, which raises it
            self.failure = error

    @staticmethod
    def check(dump):
        """What a dump says of the two keys is one state."""
        lines = dict(line.split(b" ")[1:3] for line in dump.splitlines() if line.startswith((b"put aa-", b"put zz-")))
        first, last = int(lines[b"aa-first"]), int(lines[b"zz-last"])
        assert last - first in (0, 1), f"a mixture of states: the first key has {first}, the last {last}"


def test_dump_of_a_large_store_is_one_state(env):
    """A dump of many pages ends while clients write as fast as they can, and is of one state."""
    with Cluster(env, n_members=3) as cluster:
        pairs = fill(cluster, 20000, size=1000)
        with Pairs(cluster) as writer, Counting(cluster.socket):
            def dump_during_writes(k):
                """Each dump is checked, but one during which the writer was stalled does not count."""
                before = writer.number
                dump = cluster.dump(k)
                has_written = writer.number > before
                Pairs.check(dump)
                assert sum(line.startswith(b"put fill-") for line in dump.splitlines()) == len(pairs)
                return dump if has_written else None

            for k in cluster.ids:
                dump = wait_for(lambda k=k: dump_during_writes(k), f"writes during a dump of member {k}")
        env.note(f"{len(dump) >> 20} MiB")


# Backups


def dump_lines(cluster, k):
    """The lines of a dump with revisions: the whole visible state."""
    result = cluster.raftctl("dump", "--id", k, "--revisions", timeout=120)
    assert result.returncode == 0, result
    return result.stdout.splitlines()


def revision_of(words):
    """Of what backup, restore print: OK revision N, …"""
    assert words[:2] == [b"OK", b"revision"], words
    return int(words[2].rstrip(b","))


class Restored(Unstarted):
    """A new cluster whose first member has the state of a backup."""

    def __init__(self, env, n_members, file, name="e2e"):
        super().__init__(env, n_members=n_members, name=name)
        self.words = done(self.raftctl("restore", "--no-wait", "--data", self.data(1), file))

    def start(self):
        for k in self.ids:
            self.members[k].start()
        self.bridge.start()
        self.wait_leader()
        self.wait_voters(self.ids)


def test_backup_under_load_is_restored_into_clusters_of_any_size(env):
    """Five members, a backup under load, restored into one and into three: each has the backup's state, and goes on."""
    with Cluster(env, n_members=5) as cluster:
        file = f"{cluster.dir}/backup"
        fill(cluster, 20000, size=400)
        with Pairs(cluster) as writer:
            before = writer.number
            words = done(cluster.raftctl("backup", file))
            after = writer.number
        revision = revision_of(words)
        assert int(words[3]) == os.path.getsize(file)
        refused(cluster.raftctl("backup", file), "Add --force to replace it")
        shutil.copy(file, file + ".old")
        done(cluster.raftctl("backup", "--force", file + ".old"))
        dumps = []
        for size, name in ((1, "e2e"), (3, "another-name")):
            with Restored(env, size, file, name) as restored:
                assert revision_of(restored.words) == revision
                members = restored.wait_agreement()
                lines = dump_lines(restored, 1)
                assert all(dump_lines(restored, k) == lines for k in restored.ids)
                dumps.append(lines)
                assert max(int(line.split(b" ", 1)[0]) for line in lines) <= revision
                plain = restored.dump(1)
                Pairs.check(plain)
                number = int([line for line in plain.splitlines() if line.startswith(b"put aa-")][0].split(b" ")[2])
                assert before - 1 <= number <= after
                with restored.connect() as client:
                    assert words_ok(client.ask("put", b"new", b"1")) > revision
                assert len(members) == size
        assert dumps[0] == dumps[1] and len(dumps[0]) == 20002
        env.note(f"{os.path.getsize(file) >> 20} MiB")


@pytest.mark.quick
def test_backup_of_a_still_store_equals_it(env):
    """Nothing is written: the restored cluster dumps exactly what the old one did, revisions included."""
    with Cluster(env, n_members=3) as cluster:
        fill(cluster, 500)
        cluster.wait_agreement()
        file = f"{cluster.dir}/backup"
        done(cluster.raftctl("backup", "--id", 2, file))
        with Restored(env, 3, file) as restored:
            assert dump_lines(restored, 3) == dump_lines(cluster, 1)
            restored.wait_agreement()
            heading, *rows = restored.raftctl("status").stdout.decode().split("\n\n")[1].splitlines()
            ends = [(row.rindex("  "), len(row) - 16) for row in rows]  # the last column has 16 digits
            assert len(rows) == 3 and set(ends) == {(heading.index("  state"), heading.index("state"))}, f"{heading}\n{rows}"


def test_single_keys_are_read_from_a_backup(env):
    """dump FILE prints what was backed up, without a member or a configuration; the lines bring deleted keys back."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        for key, value in ((b"shop/a", b"two words"), (b"shop/b", b"\x00\xff\n"), (b"shop", b"1"), (b"shoq", b""), (b"-x", b"2")):
            words_ok(client.ask("put", key, value))
        words_ok(client.ask("put", "-t", "1h", b"shop/c", b"3"))
        file = f"{cluster.dir}/backup"
        done(cluster.raftctl("backup", file))
        everything = dump_lines(cluster, 1)
        assert client.ask("delete", "-p", "shop")[0] == b"COUNT"

        def dump(*words):
            command = [f"{env.bin}/raftctl", "--config", "/nonexistent", "dump", *words]
            return subprocess.run(command, capture_output=True, timeout=DEADLINE_S, check=False)

        assert dump("--revisions", file).stdout.splitlines() == everything
        selected = dump(file, "shop/")
        assert selected.returncode == 0 and selected.stdout.count(b"\n") == 3, selected
        assert dump(file, "-x").stdout == b"put -x 2\n"
        assert dump(file, "shop/a/").stdout == b""
        client.send(selected.stdout)
        for _ in range(3):
            words_ok(client.receive())
        assert client.ask("get", "shop/b")[-1] == b"\x00\xff\n" and client.ask("get", "shop") == [b"NOT_FOUND"]
        assert cluster.raftctl("--id", 1, "dump", file).returncode == 2
        with open(file, "r+b") as damaged:
            damaged.seek(-1, os.SEEK_END)
            last = damaged.read(1)[0]
            damaged.seek(-1, os.SEEK_END)
            damaged.write(bytes([last ^ 1]))
        result = dump(file)
        assert result.returncode == 4 and b"put" not in result.stdout and b"is corrupt" in result.stderr, result


def test_the_manual_brings_a_deleted_key_back(env):
    """raft-kv-recovery(7), "Bring keys back from a backup", as it stands there."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        words_ok(client.ask("put", "shop/price", b"12 EUR"))
        done(cluster.raftctl("backup", f"{cluster.dir}/backup"))
        words_ok(client.ask("delete", "shop/price"))
        for key in ("shop/newer", "other"):
            words_ok(client.ask("put", key, b"yes"))
        for command in manual.commands("recovery", "Bring keys back from a backup"):
            command = command.replace("FILE", "backup").replace("/root/", "").replace("raftctl ", f"raftctl --config {cluster.config} ")
            script = f'PATH="{os.path.abspath(env.bin)}:$PATH"; cd {cluster.dir}; {command}'
            result = subprocess.run(["sh", "-c", script], capture_output=True, timeout=DEADLINE_S, check=False)
            assert result.returncode == 0, result
        assert [client.ask("get", key)[-1] for key in ("shop/price", "shop/newer", "other")] == [b"12 EUR", b"NOT_FOUND", b"yes"]


@pytest.mark.parametrize("raft", [{}, {"feature_level_max": PREVIOUS.level}], ids=["free", "pinned"])
def test_a_restored_cluster_takes_all_requests_before_the_others_start(env, raft):
    """Only the first member of three runs after the restore of a backup of 0.3, and clients lock keys. feature_level_max still holds the level back."""
    with Unstarted(env, n_members=3, name="stored", raft=raft) as restored:
        done(restored.raftctl("restore", "--no-wait", "--data", restored.data(1), ROOT / "tests/data/0.3/backup"))
        restored.members[1].start()
        restored.bridge.start()
        restored.wait_leader()
        with restored.connect() as client:
            words_ok(client.ask("hold", b"lock", b"1"))
        for k in (2, 3):
            restored.members[k].start()
        restored.wait_voters([1, 2, 3])
        restored.wait_agreement()
        wait_for(lambda: restored.status()["feature_level"] == raft.get("feature_level_max", NEWEST_LEVEL), "the feature level")


def restore_only_member_1(cluster):
    """Writes some keys, stops all members, and restores a backup on member 1. The others keep their old data."""
    fill(cluster, 10)
    file = f"{cluster.dir}/backup"
    done(cluster.raftctl("backup", file))
    for k in cluster.ids:
        cluster.members[k].stop()
    shutil.rmtree(cluster.data(1))
    os.mkdir(cluster.data(1), 0o700)
    done(cluster.raftctl("--id", 1, "restore", "--no-wait", "--data", cluster.data(1), file))


@pytest.mark.elections
def test_members_with_old_data_neither_join_nor_take_over_a_restored_cluster(env):
    """Two members keep their old data and elect a leader. They keep these data, and the restored cluster waits until they are emptied."""
    with Cluster(env, n_members=3) as cluster:
        restore_only_member_1(cluster)
        for k in (2, 3):
            cluster.members[k].start(wait=False)
        cluster.wait_leader()
        with cluster.connect() as client, Watcher(cluster.socket, "watch", b"after") as watcher:
            watcher.wait_at()
            words_ok(client.ask("put", b"after", b"1"))
            assert watcher.texts(1) == ["PUT after 1"]
            cluster.members[1].start()
            wait_for(lambda: b"[-]founding" in cluster.raftctl("health", "--id", 1).stdout, "the restored member to restrain itself")
            assert client.ask("get", b"after")[0] == b"VALUE"
            for k in (2, 3):
                cluster.members[k].stop()
            for k in (2, 3):
                cluster.wipe(k)
                cluster.members[k].start()
            cluster.wait_voters(cluster.ids)
            cluster.wait_bridge_moved()
            assert next(words for words in iter(watcher.line, None) if words[0] != b"AT")[:2] == [b"ERR", b"compacted"]
            assert client.ask("get", b"after")[0] == b"NOT_FOUND"
            assert int(words_ok(client.ask("put", b"later", b"1"))) > 10**12


def test_a_backup_that_was_restored_on_two_members(env):
    """They notice it, also when one of them was ahead: nobody votes for entries that it does not have."""
    with Cluster(env, n_members=1) as cluster:
        fill(cluster, 10)
        file = f"{cluster.dir}/backup"
        done(cluster.raftctl("backup", file))
        with Unstarted(env, n_members=3) as restored:
            for k in (1, 2):
                done(restored.raftctl("--id", k, "restore", "--no-wait", "--data", restored.data(k), file))
            for _ in range(2):
                restored.members[1].start()
                restored.wait_leader()
                restored.members[1].stop()
            for k in restored.ids:
                restored.members[k].start(wait=False)
            for k in restored.ids:
                restored.members[k].wait_ready()
            wait_for(lambda: b"[-]founding" in restored.raftctl("health").stdout, "a member to notice the other founding")


def dated_backup(cluster, directory, date):
    """A backup of a new revision, with this date in its name."""
    name = f"e2e-{date}-000000.backup"
    done(cluster.raftctl("put", "date", date))
    done(cluster.raftctl("backup", f"{directory}/{name}"))
    return name


def test_backup_keeps_the_newest_files(env):
    """--keep writes a checked file, and deletes the oldest backups of this cluster by their revisions, whatever their dates are."""
    with Cluster(env, n_members=1) as cluster, Cluster(env, n_members=1) as namesake:
        fill(cluster, 100)
        directory = f"{cluster.dir}/backups"
        os.mkdir(directory)
        old = [dated_backup(cluster, directory, date) for date in ("20990101", "20250104", "20990102", "19700101")]
        others = ["e2e-20250101-000000.backup.old", "shop-20250101-000000.backup", "e2e-x-20250101-000000.backup", "notes"]
        for name in others:
            shutil.copy(f"{directory}/{old[0]}", f"{directory}/{name}")
        others += [dated_backup(namesake, directory, "20200101"), "e2e-20200102-000000.backup"]
        pathlib.Path(directory, others[-1]).write_bytes(b"no backup")
        pathlib.Path(directory, "e2e-20250105-000000.backup.partial").touch()
        os.utime(f"{directory}/e2e-20250105-000000.backup.partial", (1, 1))
        done(cluster.raftctl("put", "last", "1"))
        done(cluster.raftctl("backup", "--keep", 3, directory))
        left = set(os.listdir(directory))
        assert {*old[2:], *others} < left and len(left) == 3 + len(others), left
        (newest,) = left - {*old, *others}
        with Restored(env, 1, f"{directory}/{newest}") as restored:
            assert dump_lines(restored, 1) == dump_lines(cluster, 1)
            assert restored.member_status()[1]["identity"] not in (cluster.member_status()[1]["identity"], "0" * 16)


def test_a_new_cluster_spares_the_backups_of_its_predecessor(env):
    """A cluster is wiped and created again. Its backups succeed while it is empty, and they only ever replace each other."""
    def back_up(nights):
        for _ in range(nights):
            done(cluster.raftctl("backup", "--keep", 2, directory))
        return {path: path.read_bytes() for path in directory.iterdir()}

    with Cluster(env, n_members=1) as cluster:
        directory = pathlib.Path(cluster.dir, "backups")
        directory.mkdir()
        done(cluster.raftctl("put", "a", "1"))
        old = back_up(2)
        for path in old:
            os.utime(path, (1, 1))
        cluster.members[1].stop()
        cluster.wipe(1)
        cluster.members[1].start()
        cluster.wait_leader()
        (first,) = back_up(1).keys() - old.keys()
        with Restored(env, 1, first) as restored:
            assert not dump_lines(restored, 1)
        for k in range(10):  # The new cluster's revisions overtake those of the old backups.
            done(cluster.raftctl("put", "b", k))
        left = back_up(3)
        assert old.items() < left.items() and len(left) == 4 and first not in left, list(left)


def test_backups_without_an_identity_are_kept(env):
    """A backup of 0.4 may be another cluster's, so --keep deletes none and says so."""
    with Cluster(env, n_members=1, name="stored") as cluster:
        directory = f"{cluster.dir}/backups"
        os.mkdir(directory)
        for date in "20250101", "20250102":
            shutil.copy(ROOT / "tests/data/0.4/backup", f"{directory}/stored-{date}-000000.backup")
        done(cluster.raftctl("put", "a", "1"))
        result = cluster.raftctl("backup", "--keep", 1, directory)
        assert result.returncode == 0 and b"kept 2 backups" in result.stderr, result
        assert len(os.listdir(directory)) == 3


def test_backup_into_a_pipe(env):
    """Standard output, a named pipe and a descriptor get the whole backup. --force replaces none of them."""
    with Cluster(env, n_members=1) as cluster:
        fill(cluster, 3000, size=1000)
        file, fifo, link = (pathlib.Path(cluster.dir, name) for name in ("backup", "fifo", "link"))
        expected = dump_lines(cluster, 1)

        def check(data):
            file.write_bytes(data)
            with Restored(env, 1, str(file)) as restored:
                assert dump_lines(restored, 1) == expected

        def backup_without_a_reader():
            """The short timeout also limits the search for the leader, which comes first."""
            result = cluster.raftctl("--timeout", 100, "backup", fifo)
            return None if result.returncode in (CTL_UNREACHABLE, CTL_TIMEOUT) else result

        result = cluster.raftctl("backup", "-")
        assert result.returncode == 0 and result.stderr.startswith(b"OK revision"), result.stderr
        check(result.stdout)
        os.mkfifo(fifo)
        link.symlink_to(fifo)
        refused(wait_for(backup_without_a_reader, "the leader to reply in time"), "no program reads from it")
        for name in (fifo, link):
            with subprocess.Popen(cluster.raftctl_command("backup", "--force", name), stderr=subprocess.DEVNULL) as backup:
                check(fifo.read_bytes())
            assert backup.returncode == 0 and fifo.is_fifo() and link.is_symlink()
        with open(file, "wb") as output:
            subprocess.run(cluster.raftctl_command("backup", "/dev/fd/1"), stdout=output, stderr=subprocess.DEVNULL, check=True)
        check(file.read_bytes())
        with tempfile.TemporaryDirectory(dir="/dev/shm") as directory:
            os.symlink(file, f"{directory}/latest")
            refused(cluster.raftctl("backup", f"{directory}/latest"), "already exists")


def test_restore_takes_the_time_of_the_backup(env):
    """The first entry of the new directory has the cluster's time from the backup, whatever the dates of the host and of the file are."""
    with Cluster(env, n_members=1) as cluster:
        fill(cluster, 10)
        file, directory = pathlib.Path(cluster.dir, "backup"), pathlib.Path(cluster.dir, "restored")
        before = cluster.member_status()[1]["time_ms"]
        done(cluster.raftctl("backup", file))
        time_bytes = file.read_bytes()[48:56]
        assert before <= int.from_bytes(time_bytes, "little") <= cluster.member_status()[1]["time_ms"]
        os.utime(file, (1000, 1000))
        directory.mkdir()
        done(cluster.raftctl("restore", "--no-wait", "--id", 1, "--force", "--data", directory, file))
        (snapshot,) = directory.glob("snapshot-*")
        assert time_bytes in snapshot.read_bytes()


def test_backup_that_the_disk_has_changed_gets_no_name(env):
    """The file is read back: one that is damaged by then is no backup, and the older ones stay."""
    with Cluster(env, n_members=1) as cluster:
        fill(cluster, 100)
        file = f"{cluster.dir}/backup"

        def written():
            with contextlib.suppress(FileNotFoundError), open(f"{file}.partial", "rb") as part:
                return any(part.read(8))
            return False

        with Steps(cluster.raftctl_command("backup", file)) as backup:
            backup.until(written)
            flip(f"{file}.partial", 500)
            refused(backup.finish(), "is corrupt")
        assert not os.path.exists(file) and not os.path.exists(f"{file}.partial")


def health_with_timer(cluster, *ages_h, enabled_h=1000, options=(), drop_in=""):
    """raftctl health on a host where the timer was enabled some hours ago, with backups of these ages. Its own mounts make it one."""
    script = """
        set -e
        mount -t tmpfs none /var/lib && mkdir /var/lib/raft-backup
        mount -t tmpfs none /etc/systemd && mkdir -p /etc/systemd/system/timers.target.wants
        link=/etc/systemd/system/timers.target.wants/raft-backup.timer
        [ "$ENABLED" = never ] || { ln -s x $link; touch -h -d "-$ENABLED hours" $link; }
        mkdir /etc/systemd/system/raft-backup.timer.d && echo "$DROP_IN" >/etc/systemd/system/raft-backup.timer.d/override.conf
        for age in $AGES; do
            touch -d "$((-age)) hours" /var/lib/raft-backup/e2e-$(date -u -d "$((-age)) hours" +%Y%m%d-%H%M%S).backup
        done
        exec "$@"
    """
    namespace = unshare("--mount")
    command = cluster.raftctl_command("health", *options)
    environ = os.environ | {"AGES": " ".join(map(str, ages_h)), "ENABLED": str(enabled_h), "DROP_IN": drop_in}
    return subprocess.run([*namespace, "sh", "-c", script, "sh", *command], capture_output=True, check=False, env=environ, timeout=DEADLINE_S)


def test_health_says_when_backups_are_too_old(env):
    """Only where the timer is enabled, and not before it had two days, or two hours if it is hourly. Readiness does not depend on backups."""
    with Cluster(env, n_members=1, endpoints="tcp") as cluster:
        cluster.wait_leader()
        wait_for(lambda: cluster.raftctl("health").returncode == 0, "a healthy cluster")
        if not os.path.isdir("/etc/systemd") or health_with_timer(cluster, enabled_h="never").returncode != 0:
            raise Skip("nothing may be mounted here")
        quiet = health_with_timer(cluster, 200, enabled_h="never")
        assert quiet.returncode == 0 and b"backup" not in quiet.stdout, quiet
        for ages, enabled_h, code, text in (
            ((200, 5), 1000, 0, b"5 hours old"),
            ((200, 50), 1000, 1, b"too old"),
            ((-9000, 50), 1000, 1, b"50 hours old"),
            ((-9000, 5), 1000, 0, b"5 hours old"),
            ((200,), 5, 0, b"200 hours old"),
            ((), 5, 0, b"none yet"),
            ((), 50, 1, b"none yet"),
        ):
            result = health_with_timer(cluster, *ages, enabled_h=enabled_h)
            assert result.returncode == code and text in result.stdout, (ages, enabled_h, result)
        hourly = "[Timer]\nOnCalendar=\nOnCalendar=hourly\n"
        for drop_in, age, is_overdue in ((hourly, 1, False), (hourly, 3, True), (hourly + "OnCalendar=daily", 3, True),
                                         (hourly + "OnCalendar=\nOnCalendar=daily", 3, False), ("#OnCalendar=hourly", 3, False)):
            result = health_with_timer(cluster, age, drop_in=drop_in)
            assert result.returncode == is_overdue == (b"should run hourly" in result.stdout), (drop_in, age, result)
        result = health_with_timer(cluster, 50, options=["--ready"])
        assert result.returncode == 0 and b"backup" not in result.stdout, result
        result = health_with_timer(cluster, 50, options=["--json"])
        found = json.loads(result.stdout)["backups"]
        assert result.returncode == 1 and found["fresh"] is False and found["age_seconds"] // 3600 == 50, result


def refuse_renameat2():
    """The calling process, and what it executes, find file systems like those of cloud storage: renameat2 and link fail with EINVAL.
    The instructions for seccomp: load the call's number, compare it three times, refuse, allow."""
    renameat2, link, linkat = {"x86_64": (316, 86, 265)}.get(platform.machine(), (276, 37, 37))
    compare = (0x15, 2, 0, renameat2, 0x15, 1, 0, link, 0x15, 0, 1, linkat)
    code = struct.pack("HBBI" * 6, 0x20, 0, 0, 0, *compare, 6, 0, 0, 0x50000 | errno.EINVAL, 6, 0, 0, 0x7FFF0000)
    program = struct.pack("HP", 6, ctypes.cast(code, ctypes.c_void_p).value)
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    if prctl(38, 1, 0, 0, 0) != 0 or prctl(22, 2, program) != 0:  # PR_SET_NO_NEW_PRIVS, PR_SET_SECCOMP
        raise OSError(ctypes.get_errno(), "no seccomp")


def raftctl_on_nfs(cluster, *arguments):
    command = cluster.raftctl_command(*arguments)
    return subprocess.run(command, preexec_fn=refuse_renameat2, capture_output=True, timeout=DEADLINE_S, check=False)


def test_backup_where_nothing_is_renamed_without_replacing(env):
    """A backup gets its name also on a file system that has neither RENAME_NOREPLACE nor links, like mounted cloud storage."""
    with Cluster(env, n_members=1) as cluster:
        fill(cluster, 100)
        os.mkdir(f"{cluster.dir}/nfs")
        done(raftctl_on_nfs(cluster, "backup", f"{cluster.dir}/nfs/backup"))
        assert os.listdir(f"{cluster.dir}/nfs") == ["backup"]


def refused_beside_a_member(cluster, directory, text, *words):
    """Checks that `restore --data` or `recover --data` rejects the directory because of a running member, and changes nothing.

    They overlook a member that takes more than a second to reply, whatever --timeout is. So each attempt gets a copy of the directory."""

    def is_refused():
        with tempfile.TemporaryDirectory(dir=cluster.dir) as folder:
            copy = shutil.copytree(directory, f"{folder}/data")
            result = cluster.raftctl(*words, "--no-wait", "--data", copy)
            assert result.returncode in (0, CTL_FAILED), result
            assert result.returncode == 0 or sorted(os.listdir(copy)) == sorted(os.listdir(directory)), result
            return result.returncode == CTL_FAILED and text in result.stderr.decode()

    wait_for(is_refused, f"raftctl to say: {text}")


def test_bad_backups_are_refused(env):
    """Damaged, cut, foreign files, a directory that is not empty or in use: refused, and nothing is written."""
    with Cluster(env, n_members=1) as cluster:
        file = f"{cluster.dir}/backup"
        fill(cluster, 500)
        refused(cluster.raftctl("backup", f"{cluster.dir}/missing/backup"), "cannot create")
        for options in ([], ["--force"]):
            refused(cluster.raftctl("backup", *options, cluster.dir), "is a directory. Name a new file in it, or add --keep")
        done(cluster.raftctl("backup", file))
        good = open(file, "rb").read()
        empty = f"{cluster.dir}/empty"
        os.mkdir(empty)

        def attempt(data, text, directory=empty):
            with open(f"{cluster.dir}/bad", "wb") as bad:
                bad.write(data)
            refused(cluster.raftctl("restore", "--id", 1, "--data", directory, f"{cluster.dir}/bad"), text)

        for at in (5, 20, 40, 60, 64, 100, len(good) // 2, len(good) - 1):
            attempt(good[:at] + bytes([good[at] ^ 1]) + good[at + 1 :], "is")
        attempt(good[:40], "truncated")
        refused(cluster.raftctl("restore", "--id", 1, "--data", empty, cluster.dir), "Is a directory")
        attempt(good[:-1], "truncated")
        attempt(good + b"x", "is corrupt")
        attempt(b"x" * 1000, "not a raftctl backup")
        assert os.listdir(empty) == []
        cluster.new_member(2)
        with open(f"{cluster.dir}/bad", "wb") as copy:
            copy.write(good)
        refused_beside_a_member(cluster, empty, "member 1 at", "restore", "--id", 2, f"{cluster.dir}/bad")
        cluster.forget_member(2)
        attempt(good, "is in use by a running member", cluster.data(1))
        cluster.members[1].stop()
        attempt(good, "is not empty", cluster.data(1))
        other = f"{cluster.dir}/other.conf"
        with open(cluster.config, encoding="ascii") as file, open(other, "w", encoding="ascii") as copy:
            copy.write(file.read().replace("name = e2e", "name = shop"))
        command = ["--id", 1, "restore", "--no-wait", "--data", cluster.data(1), f"{cluster.dir}/bad"]
        refused(cluster.raftctl(*command, config=other), "another cluster than shop")


def test_restore_leaves_a_directory_alone_that_holds_other_things(env):
    """--data names the directory above the member's, or somebody's home: nothing is written there, and nothing removed."""
    with Cluster(env, n_members=1) as cluster:
        fill(cluster, 100)
        done(cluster.raftctl("backup", f"{cluster.dir}/backup"))
        cluster.members[1].stop()
        home = f"{cluster.dir}/home"
        os.mkdir(home)
        shutil.copy(cluster.config, f"{home}/letter.tmp")
        new_home = f"{cluster.dir}/new_home"
        os.mkdir(new_home)
        shutil.copy(cluster.config, f"{new_home}/.profile")
        for directory, names in ((home, ["letter.tmp"]), (new_home, [".profile"]), (f"{cluster.dir}/data", ["1"])):
            result = cluster.raftctl("restore", "--no-wait", "--id", 1, "--data", directory, f"{cluster.dir}/backup")
            assert os.listdir(directory) == names, result
            refused(result, "is not empty")


@pytest.mark.elections
def test_restore_takes_the_directory_of_a_member_that_waited_for_a_cluster(env):
    """A member was started on the new host before the backup was restored there: it has left files, and nothing in them."""
    with Cluster(env, n_members=3, raft={"read_mode": "lease"}) as cluster:
        pairs = fill(cluster, 100)
        done(cluster.raftctl("backup", f"{cluster.dir}/backup"))
        for k in cluster.ids:
            cluster.members[k].stop()
            shutil.rmtree(cluster.data(k))
            os.mkdir(cluster.data(k))
        cluster.members[1].start()
        wait_for(lambda: os.path.exists(f"{cluster.data(1)}/promise"), "member 1 to begin")
        cluster.members[1].stop()
        done(cluster.raftctl("restore", "--no-wait", "--id", 1, "--data", cluster.data(1), f"{cluster.dir}/backup"))
        for k in cluster.ids:
            cluster.members[k].start()
        cluster.restart_bridge()
        verify(cluster, pairs)


# Directories


def snapshots(cluster, k):
    """The complete ones in the member's directory."""
    return [name for name in os.listdir(cluster.data(k)) if re.fullmatch("snapshot-[0-9a-f]{16}", name)]


def flip(path, offset):
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 0x10]))


@pytest.mark.quick
def test_check_finds_a_flipped_bit(env):
    """A stopped member's directory is fine; one flipped bit in its log, or in a snapshot, is found and named."""
    with Cluster(env, n_members=1) as cluster:
        fill(cluster, 2000)
        done(cluster.raftctl("snapshot", "--id", 1))
        wait_for(lambda: snapshots(cluster, 1), "a snapshot")
        refused(cluster.raftctl("check", "--data", cluster.data(1)), "in use by a running member")
        cluster.members[1].stop()
        good = cluster.raftctl("check", "--data", cluster.data(1))
        assert good.returncode == 0 and b"no damage found" in good.stdout, good
        for name in os.listdir(cluster.data(1)):
            if not name.startswith(("snapshot-", "segment-")):
                continue
            copy = f"{cluster.dir}/copy"
            shutil.copytree(cluster.data(1), copy)
            flip(f"{copy}/{name}", 6000)
            bad = cluster.raftctl("check", "--data", copy)
            assert bad.returncode == 1 and f"DAMAGED {name}".encode() in bad.stdout, bad
            shutil.rmtree(copy)
        for nothing in (f"{cluster.dir}/data", f"{cluster.dir}/empty"):
            os.makedirs(nothing, exist_ok=True)
            refused(cluster.raftctl("check", "--data", nothing), "nothing to check")


@pytest.mark.faults
def test_verify_compares_all_members_under_load(env):
    """verify ends while clients write, and says who cannot be reached."""
    with Cluster(env, n_members=3) as cluster:
        fill(cluster, 5000)
        with Counting(cluster.socket):
            for _ in range(3):
                result = cluster.raftctl("verify")
                assert result.returncode == 0 and b"all 3 copies are the same" in result.stdout, result
        k = cluster.followers(cluster.wait_leader())[-1]
        cluster.members[k].kill()
        missing = cluster.raftctl("verify")
        assert missing.returncode == 3 and b"member %d does not reply" % k in missing.stderr, missing
        cluster.members[k].start()
        wait_for(lambda: cluster.raftctl("snapshot", "--id", k).returncode == 0, f"member {k} to hear the leader", interval=0.05)
        wait_for(lambda: snapshots(cluster, k), "a snapshot")
        cluster.members[k].kill()
        cluster.members[k].start()  # begins in the middle of the entries
        with Counting(cluster.socket):
            done(cluster.raftctl("verify"))


@pytest.mark.faults
@pytest.mark.quick
def test_recover_makes_a_cluster_of_one(env):
    """Two of three are lost: the third becomes a cluster of one with everything, and grows to three again."""
    with Cluster(env, n_members=3) as cluster:
        pairs = fill(cluster, 2000)
        leader = cluster.wait_leader()
        survivor, follower = cluster.followers(leader)
        cluster.wait_agreement()
        done(cluster.raftctl("snapshot", "--id", survivor))
        pairs |= fill(cluster, 500, prefix=b"more")
        cluster.wait_agreement()
        old = cluster.wait_voters([1, 2, 3])[survivor]
        data = cluster.data(survivor)
        cluster.members[survivor].kill()
        has_leader = "is running and has data of cluster e2e. The cluster has a leader"
        refused_beside_a_member(cluster, data, has_leader, "--id", survivor, "recover", "--yes")
        for k in (follower, leader):
            cluster.members[k].kill()
        before = sorted(os.listdir(data))
        unsure = cluster.raftctl("recover", "--data", data)
        assert unsure.returncode == 2 and b"LOST" in unsure.stderr and b"--yes" in unsure.stderr, unsure
        assert sorted(os.listdir(data)) == before
        done(cluster.raftctl("recover", "--no-wait", "--data", data, "--yes"))
        assert sorted(os.listdir(data + ".before-recovery")) == before
        cluster.members[survivor].start()
        voters = cluster.wait_voters([survivor])
        assert voters[survivor] != old
        cluster.wait_bridge_moved()
        verify(cluster, pairs)
        for k in cluster.ids:
            if k != survivor:
                cluster.wipe(k)
                cluster.members[k].start()
                done(cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "member", "add", k, *cluster.endpoints[k]))
                wait_for(lambda k=k: k in (cluster.voters() or {}), f"member {k} to vote", interval=0.05)
        verify(cluster, pairs)
        cluster.wait_agreement()


@pytest.mark.elections
def test_lost_members_that_come_back_after_a_recovery(env):
    """Two of three were lost and come back with their old data: the recovered cluster goes on, and they say what they are."""
    with Cluster(env, n_members=3) as cluster:
        pairs = fill(cluster, 200)
        cluster.wait_agreement()
        for k in cluster.ids:
            cluster.members[k].stop()
        done(cluster.raftctl("recover", "--no-wait", "--data", cluster.data(1), "--yes"))
        cluster.members[1].start()
        cluster.wait_voters([1])
        cluster.restart_bridge()
        pairs |= fill(cluster, 100, prefix=b"recovered")
        with Counting(cluster.socket) as load:
            for k in (2, 3):
                cluster.members[k].start()
            started = time.monotonic()
            for k in (2, 3):
                says = "the cluster was recovered without this member"
                wait_for(lambda k=k: says in cluster.members[k].log_since_start(), f"member {k} to know what it is")
                wait_for(lambda k=k: b"[-]founding" in cluster.raftctl("health", "--id", k).stdout, "health to say so")
            load.wait_progress()
        pairs |= fill(cluster, 100, prefix=b"beside them")
        verify(cluster, pairs)
        wait_for(lambda: time.monotonic() - started > HINT_S, "the time of the hint on a missing leader")
        for k in (2, 3):
            assert "no leader for" not in cluster.members[k].log_since_start(), "it would lead to a second recovery"
            cluster.members[k].stop()
            was_recovered = "The cluster was recovered or restored without this data directory"
            refused_beside_a_member(cluster, cluster.data(k), was_recovered, "--id", k, "recover", "--yes")
            cluster.wipe(k)
            cluster.members[k].start()
            done(cluster.raftctl("member", "add", k, *cluster.endpoints[k]))
            wait_for(lambda k=k: k in (cluster.voters() or {}), f"member {k} to vote", interval=0.05)
        verify(cluster, pairs)
        cluster.wait_agreement()


def test_recover_from_a_term_that_no_elections_led_to(env):
    """An empty member takes over whatever term a leader repeats. A cluster that is made of it begins after its last entry's."""
    xxh3 = zmtp.load_xxh3()
    if xxh3 is None:
        raise Skip("libxxhash cannot be loaded")
    with Cluster(env, n_members=1) as cluster:
        cluster.wait_leader()
        cluster.new_member(2).start()
        entries = 2 * struct.pack("<QQII", 7, 0, 0, 1)  # of term 7, without data
        append = struct.pack("<QQQQII", 0, 0, 2, 1, 2, 0) + entries
        with cluster.dial(2, as_member=1) as connection:
            frame = zmtp.peer_frame(xxh3, cluster.name, 1, 2, 1 << 60, 3, append)
            follows = f"follows member 1 in term {1 << 60}"

            def followed():
                connection.send(frame)
                return follows in cluster.members[2].log_since_start()

            wait_for(followed, "the term to be taken over", interval=0.1)
        for k in cluster.ids:
            cluster.members[k].stop()
        done(cluster.raftctl("recover", "--no-wait", "--data", cluster.data(2), "--yes"))
        cluster.members[2].start()
        wait_for(lambda: "became leader of term 100009" in cluster.members[2].log_since_start(), "member 2 to lead")
        cluster.forget_member(1)


@pytest.mark.faults
def test_recover_where_nothing_is_renamed_without_replacing(env):
    """recover works also on a file system that refuses RENAME_NOREPLACE, as ZFS did until 2.2."""
    with Cluster(env, n_members=1) as cluster:
        pairs = fill(cluster, 100)
        cluster.members[1].kill()
        done(raftctl_on_nfs(cluster, "recover", "--no-wait", "--data", cluster.data(1), "--yes"))
        cluster.members[1].start()
        cluster.restart_bridge()
        verify(cluster, pairs)


@pytest.mark.faults
def test_no_member_starts_while_its_directory_is_recovered(env):
    """One that systemd starts meanwhile waits, and starts with the new files: with the old ones it would be lost with them."""
    with Cluster(env, n_members=1) as cluster:
        pairs = fill(cluster, 100)
        old = cluster.wait_voters([1])[1]
        member, data = cluster.members[1], cluster.data(1)
        member.kill()
        with Steps(cluster.raftctl_command("recover", "--no-wait", "--data", data, "--yes")) as recover:
            recover.until(lambda: os.path.exists(data + ".recovered"))
            member.start(wait=False)
            wait_for(lambda: "is in use by another process" in member.log_since_start(), "the member to wait")
            done(recover.finish())
        member.wait_ready()
        assert cluster.wait_voters([1])[1] != old
        cluster.restart_bridge()
        verify(cluster, pairs)


@pytest.mark.faults
def test_recover_always_leaves_a_directory(env):
    """Wherever recover is killed, the member has a directory with its entries: without any it would start blank."""
    with Cluster(env, n_members=1) as cluster:
        fill(cluster, 100)
        data = cluster.data(1)
        cluster.members[1].kill()
        with Steps(cluster.raftctl_command("recover", "--no-wait", "--data", data, "--yes")) as recover:
            for _ in recover:
                assert os.path.exists(data), os.listdir(f"{cluster.dir}/data")
            done(recover.finish())
        cluster.members[1].start()


@pytest.mark.faults
def test_recover_works_after_one_that_was_killed(env):
    """recover is killed while it writes: what it has left is in nobody's way."""
    with Cluster(env, n_members=1) as cluster:
        pairs = fill(cluster, 100)
        data = cluster.data(1)
        cluster.members[1].kill()
        with Steps(cluster.raftctl_command("recover", "--no-wait", "--data", data, "--yes")) as recover:
            recover.until(lambda: os.path.exists(data + ".recovered"))
        done(cluster.raftctl("recover", "--no-wait", "--data", data, "--yes"))
        assert sorted(os.listdir(f"{cluster.dir}/data")) == ["1", "1.before-recovery"]
        cluster.members[1].start()
        cluster.restart_bridge()
        verify(cluster, pairs)


# A data directory that is a mount point: a disk of its own


def on_a_disk_of_its_own(directory, command):
    """The command where the directory is a mount point. The mount ends with it, the files stay."""
    namespace = unshare("--mount")
    script = 'mount --bind "$0" "$0" && exec "$@"'
    if subprocess.run([*namespace, "sh", "-c", script, directory, "true"], capture_output=True, check=False).returncode != 0:
        raise Skip("nothing may be mounted here")
    return [*namespace, "sh", "-c", script, directory, *command]


def entries_of(cluster, directory):
    """The last entry that a member would start with in a copy of the directory; None: it would refuse to start."""
    result = cluster.raftctl("--id", 1, "recover", "--data", directory)
    assert result.returncode in (2, 4), result
    found = re.search(rb"all entries up to (\d+)", result.stderr)
    assert found or b"was interrupted" in result.stderr, result
    return int(found[1]) if found else None


@pytest.mark.faults
def test_recover_on_a_mount_point(env):
    """The data directory is a disk of its own, which cannot be renamed: recover works, and keeps the old files on that disk."""
    with Cluster(env, n_members=3) as cluster:
        pairs = fill(cluster, 1000)
        cluster.wait_agreement()
        data = cluster.data(1)
        leader = cluster.wait_leader()
        for k in (*cluster.followers(leader), leader):
            cluster.members[k].kill()
        os.mkdir(f"{data}/lost+found")
        before = set(os.listdir(data)) - {"lock", "lost+found"}
        command = cluster.raftctl_command("recover", "--no-wait", "--data", data, "--yes")
        for place in (f"{data}/before-recovery", None):
            result = subprocess.run(on_a_disk_of_its_own(data, command), capture_output=True, timeout=DEADLINE_S, check=False)
            if place:
                assert f"old files are in {place}".encode() in result.stdout, result
                assert set(os.listdir(place)) == before
        refused(result, "Move it elsewhere")
        assert sorted(os.listdir(f"{cluster.dir}/data")) == ["1", "2", "3"]
        cluster.members[1].start()
        cluster.wait_voters([1])
        cluster.restart_bridge()
        verify(cluster, pairs)
        for k in (2, 3):
            cluster.wipe(k)
            cluster.members[k].start()
        for k in (2, 3):
            done(cluster.raftctl("member", "add", k, *cluster.endpoints[k]))
        cluster.wait_voters(cluster.ids)


def copy_tree(source, target):
    """Only the first thread of a program is held by Steps: another one may rename a file meanwhile, and then the copy begins again."""
    while True:
        try:
            shutil.copytree(source, target)
            return
        except shutil.Error:
            shutil.rmtree(target)


@pytest.mark.faults
def test_recover_on_a_mount_point_can_be_killed_anywhere(env):
    """At every step a member would start with all entries, or not at all; and the same command, given again, finishes."""
    with Cluster(env, n_members=1) as cluster:
        pairs = fill(cluster, 100)
        data, copy = cluster.data(1), f"{cluster.dir}/copy"
        cluster.members[1].kill()
        last = entries_of(cluster, data)
        recovered = last + 1_000_000_000
        seen = {}
        command = cluster.raftctl_command("recover", "--no-wait", "--data", data, "--yes")
        with Steps(on_a_disk_of_its_own(data, command)) as recover:
            for _ in recover:
                names = tuple(sorted(f"{os.path.relpath(path, data)}/{name}" for path, _, files in os.walk(data) for name in files))
                folders = tuple(sorted(os.listdir(data)))
                if (names, folders) in seen:
                    continue
                copy_tree(data, copy)
                found = seen[names, folders] = entries_of(cluster, copy)
                assert found in (last, recovered, None), f"a member would start with entry {found} of {last}: {names}"
                if found is None:
                    result = subprocess.run(
                        [cluster.program("raftd"), "--config", write_copy_config(cluster, copy), "--id", "1"],
                        capture_output=True, timeout=DEADLINE_S, check=False,
                    )  # fmt: skip
                    assert result.returncode == 65 and b"raftctl recover" in result.stderr, result
                    done(cluster.raftctl("--id", 1, "recover", "--no-wait", "--data", copy, "--yes"))
                    assert entries_of(cluster, copy) == recovered
                shutil.rmtree(copy)
            done(recover.finish())
        assert list(seen.values()).count(None) > 5, seen
        env.note(f"{len(seen)} states of the directory")
        cluster.members[1].start()
        cluster.restart_bridge()
        verify(cluster, pairs)


def write_copy_config(cluster, directory):
    """A configuration for member 1 with its data in this directory."""
    path = f"{cluster.dir}/copy.conf"
    with open(cluster.config, encoding="ascii") as file:
        text = file.read().replace("[member 1]\n", f"[member 1]\ndata = {directory}\n")
    with open(path, "w", encoding="ascii") as file:
        file.write(text)
    return path
