"""Tests how raftctl verifies and reads the file of a backup."""

import contextlib
import gzip
import json
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import time

import manual
import pytest
from cluster import Cluster, words_ok
from deadline import DEADLINE_S
from operating.membership_commands import CTL_FAILED, CTL_NEGATIVE, done
from shown_output import expect_shown


def make_backup(cluster):
    """Backs up two plain keys and a lock. Returns the file and the revision."""
    with cluster.connect() as connection:
        words_ok(connection.ask("put", "shop/large", "x" * 100000))
        words_ok(connection.ask("put", "shop/price", "5"))
        words_ok(connection.ask("hold", "shop/web/old", "10.0.0.5:80"))
        file = pathlib.Path(cluster.dir, "backup")
        result = cluster.raftctl("backup", file)
        revision = int(done(result)[2].rstrip(b","))
        expect_shown("backup-written", result.stdout.decode().replace(str(file), time.strftime("/srv/backup/raft-%F")))
        return file, revision


def piped(cluster, data, *words):
    return subprocess.run(cluster.raftctl_command(*words), input=data, capture_output=True, timeout=DEADLINE_S, check=False)


def test_check_describes_a_backup(env):
    """`raftctl check FILE` prints the cluster, time, revision and number of keys, and needs neither raft.conf nor a running member."""
    with Cluster(env, n_members=1) as cluster:
        file, revision = make_backup(cluster)
        cluster.members[1].stop()
        facts = json.loads(cluster.raftctl("check", "--json", file).stdout)
        assert (facts["cluster"], facts["revision"], facts["keys"], facts["bytes"]) == ("e2e", revision, 3, file.stat().st_size), facts
        assert abs(facts["time_ms"] / 1000 - time.time()) < 3600
        text = cluster.raftctl("check", file).stdout.decode()
        date = time.strftime("%F %T UTC", time.gmtime(facts["time_ms"] // 1000))
        assert text == f"cluster   e2e, id {facts['identity']}\ntime      {date}\nrevision  {revision}\nkeys      3\nthe backup is intact\n"
        expect_shown("backup-checked", text.replace("e2e,", "shop,"))
        elsewhere = cluster.raftctl("check", file, config=f"{cluster.dir}/missing.conf")
        assert elsewhere.returncode == 0 and facts["name_hash"].encode() in elsewhere.stdout, elsewhere


def test_backups_from_standard_input(env):
    """restore, dump and check read '-', and say whether a file is compressed, truncated, empty, corrupt or no backup."""
    with Cluster(env, n_members=1) as cluster:
        data = make_backup(cluster)[0].read_bytes()
        cluster.members[1].stop()
        cluster.wipe(1)
        restore = ("restore", "--no-wait", "--data", cluster.data(1), "-")
        flipped = data[:5000] + bytes([data[5000] ^ 1]) + data[5001:]
        for bad, cause in ((gzip.compress(data), "compressed with gzip. Pipe it through zcat"), (data[:30], "truncated"), (b"", "empty"),
                           (data[:50000], f"truncated: it has 50000 of {len(data)} bytes"), (data[:-1], "truncated"),
                           (flipped, "is corrupt"), (data + b"\n", "is corrupt"), (b"put a 1\n", "not a raftctl backup")):
            for words, status in ((restore, CTL_FAILED), (("dump", "-"), CTL_FAILED), (("check", "-"), CTL_NEGATIVE)):
                result = piped(cluster, bad, *words)
                output = b'\n"incomplete: raftctl failed here' if words[0] == "dump" else b""
                assert (result.returncode, result.stdout) == (status, output) and cause in result.stderr.decode(), (cause, result.stderr)
        assert not list(pathlib.Path(cluster.data(1)).iterdir())
        assert b"intact" in piped(cluster, data, "check", "-").stdout
        assert piped(cluster, data, "dump", "-", "shop/p").stdout == b"put shop/price 5\n"
        done(piped(cluster, data, *restore))
        cluster.members[1].start()
        assert done(cluster.raftctl("get", "shop/price")) == [b"5"]


def test_dump_of_a_backup_takes_no_locks(env):
    """The dump of a backup can be sent to a bridge without taking the locks of other programs. --revisions still shows them."""
    with Cluster(env, n_members=1) as cluster:
        file, _ = make_backup(cluster)
        result = cluster.raftctl("dump", file, "shop/")
        assert [line.split()[1] for line in result.stdout.splitlines()] == [b"shop/large", b"shop/price"]
        assert b"left out locks" in result.stderr
        assert b" hold shop/web/old " in cluster.raftctl("dump", "--revisions", file, "shop/w").stdout


def test_restore_drill_beside_the_cluster(env, cluster):
    """The manual's check and restore drill run word for word on a member's host, and leave the live cluster untouched."""
    cluster.wait_voters([1, 2, 3])
    file, _ = make_backup(cluster)
    done(cluster.raftctl("put", "after", "the backup"))
    term = cluster.member_status()[1]["term"]
    begin, end = manual.blocks(manual.section("backup", "Run a restore drill"))
    look = "raftctl --config $drill/raft.conf get shop/price; echo; echo $drill"
    script = "\n".join([*manual.commands("backup", "Verify a backup"), begin, look, end]).replace("FILE", str(file))
    with subprocess.Popen(["sh", "-ec", script], env={**os.environ, "PATH": f"{cluster.bin}:{os.environ['PATH']}"}, text=True,
                          stdout=subprocess.PIPE, start_new_session=True) as shell:
        try:
            assert shell.wait(DEADLINE_S) == 0
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
        *_, restored, count, put, price, directory = shell.stdout.read().splitlines()
    expect_shown("backup-drill", "\n".join([restored, count, put]))
    assert count in ("2", "3") and put.startswith("OK") and price == "5" and not os.path.exists(directory), (count, put, price)
    assert done(cluster.raftctl("get", "after")) == [b"the", b"backup"]
    assert cluster.raftctl("get", "drill/works").returncode == CTL_NEGATIVE
    assert cluster.raftctl("health").returncode == 0 and cluster.member_status()[1]["term"] == term


def test_encrypted_backup(env):
    """The manual's recipe for age hides the keys, gives a backup that can be read, and keeps that file when the next backup fails."""
    if not shutil.which("age"):
        pytest.skip("there is no age here")
    make_keys, encrypt, check = manual.blocks(manual.section("backup", "Encrypt a backup"))
    with Cluster(env, n_members=1) as cluster:
        def shell(script):
            raftctl = f'raftctl() {{ {shlex.join(map(str, cluster.raftctl_command()))} "$@"; }}'
            return subprocess.run(["bash", "-ec", f"{raftctl}\n{script}"], cwd=cluster.dir, capture_output=True, timeout=DEADLINE_S, check=False)

        done(cluster.raftctl("put", "shop/password", "secret"))
        result = shell("\n".join([make_keys, encrypt, check]))
        assert result.returncode == 0, result.stderr
        assert b"shop/password" not in pathlib.Path(cluster.dir, "raft.age").read_bytes()
        cluster.members[1].stop()
        assert shell(encrypt).returncode != 0
        assert shell(check.replace("check", "dump")).stdout == b"put shop/password secret\n"


@pytest.mark.expensive
@pytest.mark.cluster(n_members=1)
def test_dated_backups_in_the_same_second(cluster, tmp_path):
    """Each of several backups in a row gets its own file, although the names count only whole seconds."""
    done(cluster.raftctl("put", "a", "1"))
    for _ in range(4):
        result = cluster.raftctl("backup", "--keep", 7, tmp_path)
        assert result.returncode == 0, result
    assert len(list(tmp_path.glob("*.backup"))) == 4
