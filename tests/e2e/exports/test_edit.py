"""Tests raftctl edit. The editor is a shell script, which can also play a colleague."""

import os
import pathlib
import pty
import shlex
import subprocess

import pytest
from cluster import Cluster, words_ok
from operating.exports import FAILED, NEGATIVE, USAGE, ctl, load, named_keys, put, start, state


class Editor:
    def __init__(self, cluster):
        self.cluster, self.folder = cluster, pathlib.Path(cluster.dir, "my $texts")
        self.folder.mkdir()

    def environment(self, script):
        script = f'raftctl() {{ {shlex.join(self.cluster.raftctl_command())} "$@" >/dev/null; }}; {script}'
        return {**os.environ, "VISUAL": "", "EDITOR": shlex.join(["sh", "-ec", script, "editor"]), "TMPDIR": str(self.folder)}

    def run(self, script, *options, answer=b"", code=0):
        return ctl(self.cluster, "edit", *options, "c/", data=answer, code=code, env=self.environment(script))

    def take_text(self, stderr):
        [file] = self.folder.iterdir()
        assert bytes(file) in stderr and file.stat().st_mode & 0o077 == 0
        text = file.read_bytes()
        file.unlink()
        return text


@pytest.mark.quick
def test_edit_writes_only_what_the_user_changed(env):
    """Colleagues' changes to other keys, locks, flags and renewed TTLs survive an edit, and the temporary file is removed."""
    with Cluster(env, n_members=1) as cluster, start(cluster) as client:
        editor = Editor(cluster)
        load(cluster, b"put -f 7 c/a red\nput c/b 1\nput c/gone 1\nput c/removed 1\nput -t 1h c/ttl red")
        words_ok(client.ask("hold", b"c/lock", b"me"))
        assert b"no changes" in editor.run("raftctl put c/b 2").stderr
        result = editor.run('sed -i "s/red$/blue/; /gone/d" "$1"; echo put c/new 1 >>"$1"; raftctl put c/b 3; raftctl put c/theirs 1;'
                            "raftctl delete c/removed; raftctl expire c/ttl @4000000000000", answer=b" Yes\r\n")
        *lines, summary = result.stdout.decode().splitlines()
        assert lines == ["-put -f 7 c/a red", "+put -f 7 c/a blue", "-put c/gone 1", "+put c/new 1", "-put -t @4000000000000 c/ttl red",
                         "+put -t @4000000000000 c/ttl blue"] and summary.endswith("1 added, 2 changed, 1 deleted")
        assert ctl(cluster, "export", "c/").stdout.splitlines()[1:-1] == [
            b"put -f 7 c/a blue", b"put c/b 3", b"put c/new 1", b"put c/theirs 1", b"put -t @4000000000000 c/ttl blue"]
        assert state(cluster)[b"c/lock"] == b"me" and not list(editor.folder.iterdir())


def test_edit_keeps_the_text_after_a_conflict_or_an_error(env):
    """Every kind of conflict or error writes nothing and keeps the text, which a terminal offers for another try."""
    mine = 'sed -i "s/red$/blue/; /gone/d" "$1"; echo put c/new blue >>"$1"; '
    with Cluster(env, n_members=1) as cluster, start(cluster) as client:
        editor = Editor(cluster)
        words_ok(client.ask("hold", b"c/lock", b"me"))
        for script, code, message in (("raftctl put c/b green", NEGATIVE, b"  c/b\n"), ("raftctl delete c/b", NEGATIVE, b"  c/b\n"),
                                      ("raftctl put c/gone 2", NEGATIVE, b"  c/gone\n"), ("raftctl put c/new 2", NEGATIVE, b"  c/new\n"),
                                      ('echo put c/lock x >>"$1"', NEGATIVE, b"  c/lock\n"), ('echo put other 1 >>"$1"', USAGE, b"begin with c/"),
                                      ('echo put c/x two words >>"$1"', USAGE, b"line 7: there are too many"), ("exit 1", FAILED, b"editor failed")):
            load(cluster, b"put c/a red\nput c/b red\nput c/gone 1", "--delete", "c/")
            result = editor.run(mine + script, "--yes", code=code)
            assert message in result.stderr and b"put c/a blue" in editor.take_text(result.stderr) and b"blue" not in state(cluster).values()
        before = state(cluster)
        editor.take_text(editor.run(': >"$1"', "--yes", code=USAGE).stderr)
        for answer in (b"", b"n\n"):
            assert b"put c/a blue" in editor.take_text(editor.run(mine, answer=answer, code=NEGATIVE).stderr)
        assert state(cluster) == before

        command = cluster.raftctl_command("edit", "c/")
        with subprocess.Popen(command, env=editor.environment(mine), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as run:
            assert run.stdout.readline() == b"-put c/a red\n"
            put(cluster, "c/b", "written during the question")
            result = subprocess.CompletedProcess(command, None, *run.communicate(b"y\n"))
        assert run.returncode == NEGATIVE and named_keys(result) == ["c/b"] and state(cluster)[b"c/a"] == b"red"

        with open((ends := pty.openpty())[0], "wb", buffering=0) as keyboard, open(ends[1], "rb") as terminal:
            keyboard.write(b"y\ny\n")
            ctl(cluster, "edit", "c/", data=None, stdin=terminal, env=editor.environment('sed -i "s/dark blue/navy/; s/red$/dark blue/" "$1"'))
        assert state(cluster)[b"c/a"] == b"navy"


@pytest.mark.cluster(n_members=1)
@pytest.mark.parametrize("options, chosen", [([], b"visual"), (["--yes"], b"editor")])
def test_choice_of_the_editor(cluster, options, chosen):
    """A person gets VISUAL and a script gets EDITOR. Either is a shell command, and one that saves nothing is told to wait."""
    start(cluster).close()
    editors = {"VISUAL": "LC_ALL=C echo visual", "EDITOR": "LC_ALL=C echo editor"}
    master, terminal = pty.openpty()
    with os.fdopen(master), os.fdopen(terminal):
        result = ctl(cluster, "edit", *options, "c/", data=None, stdin=terminal, env=os.environ | editors)
    assert result.stdout.split()[0] == chosen and b"code --wait" in result.stderr
