"""Follows the advice of import, edit and export, and checks which keys the store has afterwards."""

import os
import pathlib
import re
import shlex
import subprocess

import pytest
from deadline import DEADLINE_S
from operating.exports import FAILED, NEGATIVE, ctl, load, put, start, state

pytestmark = pytest.mark.expensive

# Each row has a command, a pattern for its advice, the command that follows the advice, and the resulting changes of the keys below p/.
# In the second command, {} stands for the text that the pattern has matched.
ADVICE = [
    ("printf 'put p/a 2\ndelete p/list/1\n' | raftctl import -", "raftctl delete", "{} p/list/1", {"list/1": None}),
    ("""echo '{"list": [1]}' | raftctl import --format json --prefix p/ -""", "raftctl delete", "{} p/list/1", {"list/1": None}),
    ("raftctl backup FILE; raftctl delete p/a; raftctl import FILE", "raftctl export --backup FILE", "{} p/ | raftctl import -", {}),
    ("echo a=2 >f; raftctl import f", "--format env --prefix", "raftctl import {} p/ f", {"a": "2"}),
    ("""echo '{"a": 2}' >f; raftctl import f""", "--format json --prefix", "raftctl import {} p/ f", {"a": "2"}),
    ("""echo '{/* note */ "a": 2}' >f; raftctl import f""", "--format json --prefix", "raftctl import {} p/ f", {"a": "2"}),
    ("""echo '[{"key": "p/a"}]' >f; raftctl import f""", "--format consul", "raftctl import {} f", {"a": ""}),
    ("""echo '[{"key": "p/a", "value": "/w=="}]' >f; raftctl import f""", "--format consul", "raftctl import {} f", {"a": "\xff"}),
    ("raftctl expire p/a 1h; echo put p/a 2 >f; raftctl import f", "--force", "raftctl import {} f", {"a": "2"}),
    ("raftctl expire p/a 1h; echo a=1 | raftctl import --format env --prefix p/ -", "raftctl expire", "{} p/a never; raftctl ttl p/a | grep never", {}),
    (": >f; raftctl import --delete p/a f", "--yes", "raftctl import {} --delete p/a f", {"a": None}),
    ("echo put p/b 2 >f; raftctl import --delete p/a f", "--yes", "raftctl import {} --delete p/a f", {"a": None, "b": "2"}),
    ("echo put p/a 1 >f; raftctl import --delete '' f", "--yes", "raftctl import {} --delete '' f", {"list/0": None, "list/1": None}),
    ("raftctl export p/ >f; raftctl put p/a 2; raftctl import f", "raftctl edit", "EDITOR='sed -i /^put/s/2/3/' {} --yes p/a", {"a": "3"}),
    ("raftctl export p/ >f; raftctl put p/a 2; raftctl import f", "--revert", "raftctl import {} f", {}),
    ("EDITOR='sed -i d' raftctl edit p/a", "keep its first and last line", "EDITOR='sed -i 2,/^put/d' raftctl edit --yes p/a", {"a": None}),
    ("EDITOR='sed -i /^put/d' raftctl edit p/a", "--yes", "EDITOR='sed -i /^put/d' raftctl edit {} p/a", {"a": None}),
]


def shell(cluster, script):
    prelude = f'unset VISUAL; raftctl() {{ {shlex.join(cluster.raftctl_command())} "$@"; }}\n'
    return subprocess.run(["bash", "-ec", prelude + script], cwd=cluster.dir, env=dict(os.environ, TMPDIR=cluster.dir), input="", capture_output=True,
                          encoding="utf-8", timeout=DEADLINE_S, check=False)


@pytest.mark.cluster(n_members=1)
@pytest.mark.parametrize("command, pattern, remedy, changes", ADVICE, ids=range(len(ADVICE)))
def test_the_advice_changes_only_the_intended_keys(cluster, command, pattern, remedy, changes):
    """The store has what the user wanted, and keeps all other keys."""
    start(cluster).close()
    before = {"a": "1", "list/0": "1", "list/1": "1"}
    for key, value in before.items():
        put(cluster, f"p/{key}", value)
    said = shell(cluster, command).stderr
    advice = re.search(pattern, said)
    assert advice, said
    result = shell(cluster, remedy.format(advice[0]))
    assert result.returncode == 0, result
    assert state(cluster) == {f"p/{key}".encode(): value.encode("latin-1") for key, value in (before | changes).items() if value is not None}


@pytest.mark.cluster(n_members=1, raft={"store_max": "8MiB"})
def test_changes_that_fill_the_store(cluster):
    """An import finishes when it is repeated after the deletions. An edit would not, so it does not advise that."""
    start(cluster).close()
    old, new = (b"".join(b"put p/%s%d %s\n" % (name, k, b"x" * 600000) for k in range(9)) for name in (b"old", b"new"))
    load(cluster, old)
    pathlib.Path(cluster.dir, "new").write_bytes(new)
    said = shell(cluster, "EDITOR='cp new' raftctl edit --yes --allow-parts p/new").stderr
    assert "changes were written\n" in said, said
    ctl(cluster, "delete", "-p", "p/new")
    said = load(cluster, new, "--allow-parts", "--delete", "p/", code=FAILED).stderr
    assert b"Delete those keys first" in said and b"Run the same command again" in said, said
    ctl(cluster, "delete", "-p", "p/old")
    load(cluster, new, "--delete", "p/")
    assert sorted(state(cluster)) == [b"p/new%d" % k for k in range(9)]


@pytest.mark.cluster(raft={"log_cache_size": "1MiB"})
def test_an_undo_after_a_corrupt_record(cluster):
    """The member has discarded its history, but the export succeeds with the option that names another member."""
    revision = put(cluster, "key", "the-old-value")
    for _ in range(5):
        ctl(cluster, "put", "key", "-", data=b"x" * 1000000)
    cluster.wait_agreement()
    with min(pathlib.Path(cluster.data(1)).glob("segment-*")).open("r+b") as segment:
        segment.seek(segment.read().index(b"the-old-value"))
        segment.write(b"?")
    said = ctl(cluster, "export", "--id", 1, "--at", revision, "key", code=NEGATIVE).stderr.decode()
    load(cluster, ctl(cluster, "export", re.search(r"add (\S+) N", said)[1], 2, "--at", revision, "key").stdout)
    assert state(cluster) == {b"key": b"the-old-value"}
