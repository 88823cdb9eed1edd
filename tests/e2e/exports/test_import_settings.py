"""Tests the import of settings as people keep them: .env files, JSON with comments, and directories."""

import bisect
import json
import os
import subprocess

import manual
import pytest
from cluster import Skip
from deadline import DEADLINE_S
from operating.applications import app
from operating.exports import FAILED, NEGATIVE, USAGE, ctl, load, named_keys, put, start, state

pytestmark = pytest.mark.cluster(n_members=1)


@pytest.fixture(autouse=True)
def transactions(cluster):
    start(cluster).close()


def load_settings(cluster, form, text, *options, code=0):
    return load(cluster, text.encode(), "--format", form, "--prefix", "s/", *options, code=code)


def settings(cluster):
    return {key[2:].decode(): value.decode() for key, value in state(cluster, "s/").items()}


def test_env_expands_earlier_names(cluster):
    """${NAME} becomes the value of an earlier line, once, and never in single quotes."""
    result = load_settings(cluster, "env", "; note\nA='${x} '\nB=\"<${A}>\\`\"\nC=${B}${A} # note\nD='${A}'\nE=$A\nF=\u0085\\\\\nG=c:\\\n")
    assert settings(cluster) == {"A": "${x} ", "B": "<${x} >`", "C": "<${x} >`${x} ", "D": "${A}", "E": "$A", "F": "\u0085\\\\", "G": "c:\\"}
    assert b"line 6: $NAME stays" in result.stderr


@pytest.mark.parametrize("rest", ["MODE=fast\n", "export MODE = fast", "\nMODE=fast\n", "  # note\nMODE=fast\n", "; note\nMODE=fast\n"])
@pytest.mark.parametrize("indent, end", [("", "\n"), ("  ", "\r\n")])
def test_env_value_that_ends_in_a_backslash(cluster, indent, end, rest):
    """A Windows path keeps its last backslash as in 0.7, with a warning, if a setting, a comment or an empty line follows."""
    result = load_settings(cluster, "env", f"{indent}DIR=C:\\data\\{end}{indent}{rest}")
    assert settings(cluster) == {"DIR": "C:\\data\\", "MODE": "fast"}
    assert b"warning: standard input, line 1: the value keeps the backslash" in result.stderr


def test_env_warns_once_about_backslashes(cluster):
    """The warning names the first line and counts all. Single quotes avoid it."""
    result = load_settings(cluster, "env", "A='C:\\a\\'\nB=C:\\My Files\\\nC=\\\nD=${B}d\\\ndb.host=h\n")
    assert settings(cluster) == {"A": "C:\\a\\", "B": "C:\\My Files\\", "C": "\\", "D": "C:\\My Files\\d\\", "db.host": "h"}
    (warning,) = result.stderr.splitlines()
    assert b"line 2: " in warning and warning.endswith(b"Such lines: 3")


def test_env_rejects_continued_lines(cluster):
    """A line is continued in double quotes, after a blank, and before an option, a deeper indentation, or text that is no setting."""
    for text in 'A="a\\\nB=b"', "A=a \\\nB=b", "A=a\t\\\n\nB=b", "A=a\\\n-Dport=80", "A=a,\\\n  b=2", " A=a,\\\n  b=2", "A=/a:\\\n/b", "A=a\\\nb c=d":
        assert b"line 1: the line ends in a backslash" in load_settings(cluster, "env", text, code=USAGE).stderr, text
    assert not state(cluster)


def test_json_with_comments(cluster):
    """Comments and trailing commas are ignored, except in strings."""
    load_settings(cluster, "json", '// "1\n{"url": "http://a/*b*/\\\\", /* 2 "\n*/ "list": [1.10, ",]", /**/ ], // 3\n} // end')
    assert settings(cluster) == {"url": "http://a/*b*/\\", "list/0": "1.10", "list/1": ",]"}
    assert b"--format json" in load(cluster, b'{\n// note\n"a": 1}', code=USAGE).stderr


MEBIBYTE = "A=" + "x" * 1024 + "\nB=" + "${A}" * 1024 + "\n"
DOUBTFUL = {
    "line 1: the line ends in a backslash": ("env", "OPTS=-Xmx1g \\\r\n-Dport=80\r\n"),
    "line 2: the line ends in a backslash": ("env", 'OPTS="a\nb \\\nc"\n'),
    "no earlier line defines ${PATH}": ("env", "A=${PATH}\nPATH=1"),
    "${NAME:-default}": ("env", "A=1\nB=${A:-2}"),
    "escapes ${NAME}": ("env", "A=1\nB=$${A}"),
    "in single quotes": ("env", "A='it\\'s'"),
    "line 3: the value has 1048577 bytes": ("env", MEBIBYTE + "C=${B}x"),
    "more than 64 MiB": ("env", MEBIBYTE + "".join(f"C{k}=${{B}}\n" for k in range(5000))),
    "line 2: the comment has no closing": ("json", '{"a": 1}\n/*/'),
    "line 3: invalid JSON": ("json", '/*\n*/\n{"a": [,]}'),
    "truncated": ("json", '{"a": "\\'),
}


@pytest.mark.parametrize("message", DOUBTFUL, ids=range(len(DOUBTFUL)))
def test_doubtful_settings(cluster, message):
    """What readers disagree about, or what exceeds a limit, is rejected with its cause."""
    assert message in load_settings(cluster, *DOUBTFUL[message], code=USAGE).stderr.decode()
    assert not state(cluster)


def test_setting_that_begins_like_a_backup(cluster, tmp_path):
    """The magic number of a backup is also a possible name, so it marks a backup only in a binary file."""
    load_settings(cluster, "env", "RKVB_HOST=a\n")
    assert settings(cluster) == {"RKVB_HOST": "a"}
    ctl(cluster, "backup", str(tmp_path / "backup"))
    assert b"this is a backup" in ctl(cluster, "import", str(tmp_path / "backup"), code=USAGE).stderr


@pytest.mark.parametrize("name", ["€" * 300, "a" + "€" * 300, "aa" + "€" * 300], ids=range(3))
def test_errors_shorten_names_between_characters(cluster, tmp_path, name):
    """An error that shortens a long name is still UTF-8, so that a script can decode it."""
    put(cluster, f"unfit/{name}", "1")
    results = [load_settings(cluster, "json", json.dumps({name * 2: 1}), code=USAGE),
               load_settings(cluster, "json", json.dumps({f"{name}/b": 1, name: {"b": 2}}), code=USAGE),
               load(cluster, json.dumps([{name: 1}]).encode(), code=USAGE),
               ctl(cluster, "edit", "--yes", name, env=os.environ | {"EDITOR": "echo put other 1 >>", "TMPDIR": str(tmp_path)}, code=USAGE),
               *(ctl(cluster, "sync", "--once", prefix, str(tmp_path / "files"), code=NEGATIVE) for prefix in (name, "unfit/"))]
    for result in results:
        assert name[:20] in result.stderr.decode()


def test_shortened_array(cluster):
    """The elements that an array has lost are named, and the import removes them only with --delete."""
    load_settings(cluster, "json", '{"z": [1], "a": [{"x": 1, "y": 2}, 3], "m": {"0": 1}, "b": 1}')
    before, shorter = settings(cluster), '{"z": [], "a": [{"x": 1}]}'
    result = load_settings(cluster, "json", shorter)
    assert named_keys(result) == ["s/a/0/y", "s/a/1", "s/z/0"] and b"raftctl delete" in result.stderr and settings(cluster) == before
    assert named_keys(load_settings(cluster, "json", shorter, "--delete", "s/a/")) == ["s/z/0"]
    assert sorted(settings(cluster)) == ["a/0/x", "b", "m/0", "z/0"]


@pytest.mark.parametrize("value", ["null", '"text"', "5", "false"])
def test_array_becomes_a_plain_value(cluster, value):
    """All its elements are named and stay. Other keys that the file lacks are not named."""
    load_settings(cluster, "json", '{"a": [{"x": 1}, 2], "ab": [1], "m": {"x": 1}}')
    before = settings(cluster)
    assert named_keys(load_settings(cluster, "json", '{"a": %s, "m": 1}' % value)) == ["s/a/0/x", "s/a/1"]
    assert before.items() < settings(cluster).items()


def test_delete_beyond_the_prefix(cluster):
    """`--delete s` removes the keys of s-dev/ only with --yes, whatever the format of the file."""
    assert not load_settings(cluster, "env", "A=1\nB=1", "--delete", "s").stderr
    put(cluster, "s-dev/A", "1")
    assert named_keys(load_settings(cluster, "env", "A=2", "--delete", "s", code=USAGE)) == ["s-dev/A"]
    for data in b"put s/A 2", b"put s/A 2\nput s_port 80", ctl(cluster, "export", "s/").stdout:
        assert named_keys(load(cluster, data, "--delete", "s", code=USAGE)) == ["s-dev/A"]
    assert named_keys(load(cluster, b"put s/A 2\nput sA 1", "--delete", "s", code=USAGE)) == ["s-dev/A"]
    assert named_keys(load(cluster, ctl(cluster, "export", "s/A").stdout, "--delete", "s/", code=USAGE)) == ["s/B"]
    assert b" 2 deleted" in load_settings(cluster, "env", "A=2", "--delete", "s", "--yes").stdout
    assert state(cluster) == {b"s/A": b"2"}


def test_settings_delete_no_key_of_an_application(cluster):
    """Only --force lets --delete remove keys that an application may have written. A read-only application has written none."""
    app(cluster, "add", "orders", "--prefix", "s/orders/")
    app(cluster, "add", "reader", "--prefix", "s/read/", "--access", "read")
    load(cluster, b"put s/orders/1 paid\nput -t 1h s/orders/lock 1\nput s/read/old 1")
    assert named_keys(load_settings(cluster, "env", "A=1", "--delete", "s/", "--yes", code=USAGE)) == ["s/orders/1", "s/orders/lock"]
    assert sorted(settings(cluster)) == ["orders/1", "orders/lock", "read/old"]
    load_settings(cluster, "env", "A=1", "--delete", "s/", "--force")
    assert settings(cluster) == {"A": "1"}


def test_a_setting_that_may_be_a_lock(cluster, client):
    """A setting that will expire is named. One that cannot be written prevents the whole import."""
    put(cluster, "-t", "1h", "s/A", "debug")
    assert b"will expire" in load_settings(cluster, "env", "A=debug").stderr
    result = load_settings(cluster, "env", "A=info\nB=1", code=NEGATIVE)
    assert named_keys(result) == ["s/A"] and not result.stdout and settings(cluster) == {"A": "debug"}
    assert client.ask("hold", b"s/C", b"mine")[0] == b"OK"
    assert b"holds this key" in load_settings(cluster, "env", "B=1\nC=1", code=USAGE).stderr and "B" not in settings(cluster)


def test_directory(cluster, tmp_path):
    """Each file becomes a key with its exact bytes, except for those of a git repository."""
    assert b"is empty" in ctl(cluster, "import", "--prefix", "s/", tmp_path, code=USAGE).stderr
    files = {b".hidden": b"", b"a b/c/\xe9\n": b"\xef\xbb\xbf\0\r\n", b"large": b"x" * 2**20}
    for name, value in (files | {b".git/objects/1": b"1"}).items():
        path = tmp_path / os.fsdecode(name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(value)
    assert b"needs --prefix" in ctl(cluster, "import", tmp_path, code=USAGE).stderr
    assert b"is a directory" in ctl(cluster, "import", "--format", "env", "--prefix", "s/", tmp_path, code=USAGE).stderr
    assert b"skipping the git repository" in ctl(cluster, "import", "./", "--prefix", "s/", cwd=tmp_path).stderr
    assert state(cluster) == {b"s/" + name: value for name, value in files.items()}


@pytest.mark.parametrize("message, create", [("link", lambda path: path.symlink_to("good")), ("pipe", os.mkfifo),
                                             ("1048577", lambda path: path.write_bytes(bytes(2**20 + 1)))])
def test_directory_with_an_unfit_file(cluster, tmp_path, message, create):
    """A file that cannot become a key is named, and nothing is written."""
    (tmp_path / "good").write_text("1")
    create(tmp_path / "unfit")
    said = ctl(cluster, "import", "--prefix", "s/", tmp_path, code=USAGE).stderr.decode()
    assert message in said.partition("key unfit: ")[2] and not state(cluster)


def import_with_limit(env, cluster, path, limit, code):
    if env.sanitized(cluster.bin):
        raise Skip("sanitizers need all address space")
    command = ["prlimit", limit, *cluster.raftctl_command("import", "--prefix", "s/", path)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert result.returncode == code and not state(cluster), result
    return result.stderr


def data_mib_to_start(cluster):
    """Returns the lowest `ulimit -d` under which an import gets as far as its file. That depends on the build and on the size of stacks."""
    def starts(mib):
        command = ["prlimit", "--core=0", f"--data={mib << 20}", *cluster.raftctl_command("import", "-")]
        return subprocess.run(command, input=b"", capture_output=True, timeout=DEADLINE_S, check=False).returncode == USAGE

    return bisect.bisect_left(range(1024), True, key=starts)


def create_sparse(path, size):
    with open(path, "wb") as file:
        file.truncate(size)


def test_directory_above_the_limit(env, cluster, tmp_path):
    """The limit of 1 GiB for names and contents is checked before any file is read, so it is named even if memory is short."""
    for k in range(1024):
        create_sparse(tmp_path / f"{k:04}", 2**20 - 4)
    assert "out of memory" in import_with_limit(env, cluster, tmp_path, f"--as={64 << 20}", FAILED)
    create_sparse(tmp_path / "x", 0)
    assert "larger than 1 GiB" in import_with_limit(env, cluster, tmp_path, f"--as={64 << 20}", USAGE)


@pytest.mark.parametrize("option, name", [("--as", "ulimit -v"), ("--data", "ulimit -d")])
def test_import_that_exceeds_the_memory(env, cluster, tmp_path, option, name):
    """If memory runs out, the error names the limit of the process, and the size of a directory."""
    for k in range(100):
        create_sparse(tmp_path / str(k), 10**6)
    said = import_with_limit(env, cluster, tmp_path, f"{option}={64 << 20}", FAILED)
    assert f"'{name}' allows 64 MiB" in said and "100 files with 96 MiB" in said
    create_sparse(tmp_path / "large", 10**8)
    assert f"'{name}' allows 64 MiB" in import_with_limit(env, cluster, tmp_path / "large", f"{option}={64 << 20}", FAILED)


@pytest.mark.parametrize("n_folders, message", [(1, "too many files"), (100, "10000 files")])
def test_directory_with_too_many_files(env, cluster, tmp_path, n_folders, message):
    """Empty files need memory, too, both for the listing of one folder and for their keys."""
    for k in range(n_folders):
        (tmp_path / f"{k:0250}").mkdir()
    for k in range(10000):
        (tmp_path / f"{k % n_folders:0250}" / f"{k:0250}").touch()
    limit_mib = data_mib_to_start(cluster) + 2
    said = import_with_limit(env, cluster, tmp_path, f"--data={limit_mib << 20}", FAILED)
    assert f"'ulimit -d' allows {limit_mib} MiB" in said and message in said


def test_the_manuals_import_of_a_directory(cluster, tmp_path):
    """The command needs no terminal and can be repeated. It renames a file in one transaction, and an empty directory deletes nothing."""
    (words,) = [line.split()[1:] for line in manual.commands("export", "Load a file of settings") if line.endswith(" conf.d")]
    folder = tmp_path / "conf.d"
    folder.mkdir()
    (folder / "draft.conf").write_text("old")
    put(cluster, "nginx-test/site.conf", "other")
    for summary in b"1 added, 0 changed, 0 deleted, 0 unchanged", b"0 added, 0 changed, 0 deleted, 1 unchanged":
        result = ctl(cluster, *words, cwd=tmp_path)
        assert summary in result.stdout and not result.stderr
    (folder / "draft.conf").rename(folder / "shop.conf")
    ctl(cluster, *words, cwd=tmp_path)
    expected = {b"nginx/shop.conf": b"old", b"nginx-test/site.conf": b"other"}
    assert state(cluster) == expected
    _, added, deleted = json.loads(ctl(cluster, "history", "--json", "-p", "nginx/").stdout)["changes"]
    assert added["revision"] == deleted["revision"]
    (folder / "shop.conf").unlink()
    assert b"is empty" in ctl(cluster, *words, cwd=tmp_path, code=USAGE).stderr and state(cluster) == expected
