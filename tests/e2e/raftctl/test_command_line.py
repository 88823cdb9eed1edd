"""Tests raftctl's help, its suggestions, and where options can stand."""

import json
import pathlib
import shlex
import subprocess

import pytest
from deadline import DEADLINE_S
from operating.exports import USAGE, ctl, put, start, state

pytestmark = pytest.mark.cluster(n_members=1)


@pytest.fixture
def offline(env, tmp_path):
    """Runs raftctl with a configuration file that does not exist."""
    def run(*words):
        return subprocess.run([f"{env.bin}/raftctl", "--config", tmp_path / "raft.conf", *words],
                              capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    return run


@pytest.fixture
def rows(offline):
    return json.loads(offline("help", "commands", "--json").stdout)["commands"][1:]


def example_with(row, *options):
    """Returns the words of the row's example, with the options after its arguments."""
    words = shlex.split(row["example"] or row["name"])
    end = words.index("--") if "--" in words else len(words)
    return [*words[:end], *options, *words[end:]]


@pytest.mark.quick
def test_help_changes_nothing(cluster, rows):
    """Every command explains itself on one screen, wherever --help stands, and touches neither the cluster nor a file."""
    def everything():
        folder = pathlib.Path(cluster.config).parent
        files = {path: path.read_bytes() for pattern in ("*.conf", "authorized_keys", "private/*") for path in folder.glob(pattern)}
        return files, sorted(folder.iterdir()), [ctl(cluster, *words).stdout for words in (["history", "-p", ""], ["app", "list"])]
    cluster.wait("the feature level of applications", lambda: cluster.raftctl("app", "add", "shop").returncode == 0)
    before = everything()
    for row in rows:
        name = row["name"].split()
        text = ctl(cluster, "help", *name).stdout.decode()
        assert text.startswith(f"usage: raftctl {row['name']}") and row["summary"] in text and text.count("\n") <= 50, text
        assert all(f"--{option['name']}" in text for option in row["options"])
        for words in ["--help", *name], [*name, "-h"], example_with(row, "--help"):
            result = ctl(cluster, *words, cwd=cluster.dir)
            assert (result.stdout.decode(), result.stderr) == (text, b""), words
    assert everything() == before


def test_examples_are_valid(offline, rows):
    """The example of each command passes all checks of the command line. An empty --socket then stops it."""
    for row in rows:
        if not row["needs_subcommand"] and not row["name"].startswith("help"):
            assert row["example"].startswith(row["name"])
            result = offline(*example_with(row, "--socket="))
            assert result.returncode == USAGE and "--socket" in result.stderr and result.stderr.count("\n") == 1, result


def test_overview(offline, rows):
    """The overview and the table for scripts have one line for each command."""
    overview = offline("--help").stdout.splitlines()
    commands = [[row["name"], row["summary"]] for row in rows if " " not in row["name"]]
    assert [line.split(None, 1) for line in overview if line[:2] == "  " and line[2].isalpha()] == commands
    assert max(map(len, overview)) <= 80
    table = [line.split("\t") for line in offline("help", "commands").stdout.splitlines()]
    assert [[name, summary] for name, _, _, summary in table] == [["", ""], *commands]
    assert ["member", "--json --learner --revoke-credentials --keep-credentials", "list add remove promote replace move"] in [line[:3] for line in table]


@pytest.mark.parametrize("line, message", [
    ("stauts", "Did you mean 'raftctl status'?"), ("GET k", "'raftctl get'"), ("help hlth-x", "unknown command"),
    ("member remvoe 1", "'raftctl member remove'"), ("help lease keepalive", "'raftctl lease keep-alive'"),
    ("import f --dryrun", "Did you mean --dry-run?"), ("status -json", "Did you mean --json?"), ("--timout=5 status", "--timeout?"),
    ("log --value", "--values?"), ("import --f x", "several options"), ("status --json=no", "takes no value"),
    ("sync --c", "several options"), ("connect --m", "several options"), ("sync --ow", "after --owner"), ("sync --tr", "after --trial"),
    ("--o sync", "several options"), ("--on sync", "an argument is missing"),
    ("member", "raftctl member promote ID"), ("member replace 1 2 a b --learner", "unknown option --learner"),
    ("member remove 1 --json", "unknown option --json"), ("member remove 1 --id 2", "'member remove' ignores --id"),
    ("init 0 --rolling", "ignored without --keys"),
    ("lock k --key f", "'lock' ignores --key"), ("service list --id 1", "'service list' ignores --id"),
    ("key new operator --hlep", "--hlep is taken as an argument"), ("lock k --", "a command is missing"), ("raftkv1_secret", "command TOKEN\n"),
])
def test_typing_errors(offline, line, message):
    """A mistyped word gets a suggestion, and an option without effect gets a warning."""
    assert message in offline(*line.split()).stderr


def test_options_after_the_arguments(cluster, tmp_path):
    """Options can follow the arguments, but keys, values and the words of a locked command stay what they are."""
    start(cluster).close()
    put(cluster, "--", "-k", "--help")
    assert json.loads(ctl(cluster, "txn", "put", "a", "--json", "put", "--revisions", "1", "--json").stdout)["done"]
    assert state(cluster) == {b"-k": b"--help", b"a": b"--json", b"--revisions": b"1"}
    assert json.loads(ctl(cluster, "get", "--", "-k", "--js").stdout)["value"] == "--help"
    assert ctl(cluster, "--no", "history", "a").stdout.endswith(b" a --json\n")
    assert b"/none" in ctl(cluster, "--conf", tmp_path / "none", "app", "add", "shop", code=USAGE).stderr
    assert ctl(cluster, "lock", "l", "--wait=1m", "echo", "--help", "--", "-h").stdout == b"--help -- -h\n"
    backup = tmp_path / "backup"
    ctl(cluster, "backup", backup)
    assert ctl(cluster, "dump", backup, "--revisions").stdout == ctl(cluster, "dump", "--revisions", backup).stdout != b""
    assert ctl(cluster, "dump", backup, "-k").stdout == b"put -k --help\n"
    assert ctl(cluster, "dump", "--", backup, "--revisions").stdout == b"put --revisions 1\n"
