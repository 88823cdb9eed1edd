"""Tests the formats that raftctl import reads, and the files that it must reject."""

import base64
import json
import pathlib
import resource
import signal
import subprocess

from cluster import Cluster
from operating.exports import FAILED, USAGE, b64, ctl, load, put, start, state


def test_import_of_consul_and_etcd(env):
    """The JSON of `consul kv export`, `etcdctl get -w json` and `raftctl scan` is read, and what cannot be kept is named."""
    consul = [{"key": "c/a", "flags": 2**64 - 1, "value": b64(b"\x00\xff")}, {"key": "c/dir/", "flags": 0.0, "value": ""}]
    kvs = [{"key": b64(b"e/\x00"), "version": 1, "value": b64(b"1")}, {"key": b64(b"e/empty")}, {"key": b64(b"e/up"), "value": "", "lease": 7}]
    with Cluster(env, n_members=1) as cluster, start(cluster):
        ctl(cluster, "import", "-", data=b"\xef\xbb\xbf" + json.dumps(consul, indent=1).encode())
        assert b"lease" in ctl(cluster, "import", "-", data=json.dumps({"header": {}, "kvs": kvs, "count": 3}).encode()).stderr
        assert state(cluster, "c/") | state(cluster, "e/") == {b"c/a": b"\x00\xff", b"c/dir/": b"", b"e/\x00": b"1", b"e/empty": b""}
        assert b"4 unchanged" in ctl(cluster, "import", "-", data=ctl(cluster, "scan", "--json", "").stdout).stdout
        assert b"put -f 18446744073709551615 c/a " in ctl(cluster, "export", "c/").stdout
        for entry, value, *options in (({"Key": "k", "Value": b64(b"1"), "Flags": 0, "LockIndex": 0, "CreateIndex": 1, "ModifyIndex": 1}, b"1"),
                                       ({"key": "k", "VALUE": base64.encodebytes(b"long" * 40).decode()}, b"long" * 40),
                                       ({"key": "k", "flags": None, "value": None, "namespace": "default"}, b""),
                                       ({"key": "k", "value": "AP8="}, b"\x00\xff", "--format", "consul"),
                                       ({"key": b64(b"k"), "mod_revision": 2, "value": b64(b"etcd")}, b"etcd"),
                                       ({"key": "k", "value": "dGV4dA==", "expires_ms": None}, b"dGV4dA==")):
            load(cluster, json.dumps([entry]).encode(), *options)
            assert state(cluster, "k") == {b"k": value}, entry


MISTAKES = [
    (b'{"keys": [\n{"key": "a\\n", "value": "\xc3\xa4"}, {"key": "b", "value": x}]}', "line 2: invalid JSON at column 53: invalid token"),
    (b'{"keys": [{"key": "a", "value": "\\n"},\n {"key": "b",\n  "value": "2"} {}]}', "line 3: invalid JSON at column 17: ']' expected"),
    (b'{"keys": [{"key": "a", "value": "1"},]}', "line 1: invalid JSON at column 38: unexpected token"),
    (b'{"revert": [], "keys": [{"key": "a", "value": "1"}]}', '"revert" must not be a list'),
    (b"put a 1\n\nput b two words\n", "line 3: there are too many words"),
    (b"put a 1\r\nput b issue #5\r\n", "line 2: there are too many words"),
    (b"", "is empty"),
    (b"\n", "is empty"),
    (" \r\n".encode("utf-8-sig"), "is empty"),
    (b"put a 1\nput b\n", "line 2: the key or the value is missing"),
    (b"put a 1\nb = 2\n", "line 2: a line must be put"),
    (b"put a 1\nput b 1\nput a 2\n", "line 3: line 1 has the same key"),
    (b"put a 1\nput -t soon b 1\n", "line 2: the time is invalid"),
    (b"put a 1\nput -t @1790000000 b 1\n", "line 2: a date after @ is in milliseconds"),
    (b"put a 1\nput b caf\xe9\n", "line 2: the line is not valid UTF-8"),
    (b"put a 1\nput " + b"k" * 1025 + b" 1\n", "line 2: the key has 1025 bytes"),
    (b"put a 1\nput b " + b"v" * (2**20 + 1), "line 2: the value has 1048577 bytes"),
    (b'put a 1\n"incomplete: raftctl failed here', "the raftctl command that wrote it has failed"),
    (b'put a 1\nput b "open', "line 2: a quoted word has no closing quote"),
    ("put a 1\n".encode("utf-16"), "it is not text; save it as UTF-8"),
    (b"#" * 600 + b"\0\nput a 1\n", "it is not text; save it as UTF-8"),
    (b"# raftctl export of c at revision 1\nput c 25", "seems truncated"),
    (b"put -f -1 a 1", "the flags after -f"),
    (b'A="b c"', "--format env"),
    (b'{"header":{"title":"Shop"},"port":1}', "--format json"),
    (b'{"keys":[],"colour":"red"}', "a field is unknown: colour"),
    (b'[{"key":"a","flags":0,"Val":"YQ=="}]', "a field is unknown: Val"),
    (b'[{"key":"a","flags":0,"value":"","Value":"YQ=="}]', '"Value" appears twice'),
    (b'[{"key":"a","flags":18446744073709551616,"value":""}]', '"flags" must be a whole number'),
    (b'[{"key":"a"}]', "no key has a value"),
    (b'{"keys":[\n{"key":"a","value":"1"},\n]}', "line 3: invalid JSON"),
    (b'{"keys":[\n{"key":"a","value":"{\\"["},\n\n{"key":"b","value":2}]}', 'line 4, entry 2: "value" must be a string'),
    (b'{"keys":[{"key":"a","value":"1","ttl":5}]}', "a field is unknown"),
    (b'[{"key":"a","value":"abcd"}]', "unclear whether the values are in base64"),
    (b'[{"key":"a","flags":0,"value":"plain text"}]', "must be in base64"),
    (b'{"header":{},"kvs":[{"key":"YQ==","value":"YQ=="}],"more":true,"count":2}', "--limit"),
    (b'{"header":{},"kvs":[{"key":"YQ=="}],"count":1}', "--keys-only"),
]


def test_import_rejects_mistakes(env):
    """An error anywhere in a file is reported with its line, and nothing is written or deleted."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        put(cluster, "cfg/k", "v")
        for data, message in MISTAKES:
            assert message in (said := ctl(cluster, "import", "-", data=data, code=USAGE).stderr.decode()), (data[:80], said)
        for prefix, data in (("cfg/", b""), ("cfg/", b"put other/k v\n"), ("", b"put a 1\n")):
            assert b"add --yes" in ctl(cluster, "import", "--delete", prefix, "-", data=data, code=USAGE).stderr
        assert state(cluster) == {b"cfg/k": b"v"}


def test_import_rejects_a_truncated_export(env):
    """An export is rejected wherever it was cut. Appended lines, concatenated exports and those of version 0.6 are read."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        load(cluster, b'put a/1 250004\nput a/2 "two words"\nput b/1 ' + b"x" * 20000)
        before = state(cluster)
        text, other = (ctl(cluster, "export", prefix).stdout for prefix in ("a/", "b/"))
        for whole in (text, ctl(cluster, "export", "--json", "a/").stdout):
            for size in {*range(1, len(whole) - 1, 7), *(at + 1 for at in range(len(whole) - 1) if whole[at] == ord("\n"))}:
                assert b"truncated" in load(cluster, whole[:size], "--delete", "a/", "--yes", code=USAGE).stderr, whole[:size]
        assert b"truncated" in load(cluster, text[:text.index(b"put a/2")] + other, code=USAGE).stderr
        limited = ctl(cluster, "export", "b/", code=FAILED, preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (16384, 16384)))
        assert b"temporary file" in limited.stderr and b"put" not in limited.stdout and state(cluster) == before
        lines = text.splitlines(keepends=True)
        for kept in sorted(lines), lines[::-1], *([line for line in lines if word in line] for word in (b"a/", b"2", b"revision", b"put")):
            assert b"0 added, 0 changed" in load(cluster, b"".join(kept)).stdout
        assert b"truncated" in load(cluster, b"".join(sorted(lines[:-1])), code=USAGE).stderr
        assert b"1 changed" in load(cluster, b'# raftctl export of a/ at revision 1\nput a/1 7\n# a note', "--revert").stdout
        load(cluster, text.rstrip(), "--revert")
        assert b"1 added, 0 changed, 0 deleted, 3 unchanged" in load(cluster, text + other + b"put c 1").stdout
        assert b"1 changed" in load(cluster, b"# raftctl export of c at revision 1\nput c 2\n", "--revert").stdout
        assert b"1 changed" in load(cluster, b'{"revision":1,"keys":[\n{"key":"c","value":"3","expires_ms":null}\n]}\n', "--revert").stdout


def test_a_failed_export_deletes_nothing(env):
    """Whatever makes an export fail, the import rejects its output even with --yes, also between the outputs of other exports."""
    with Cluster(env, n_members=1) as cluster, start(cluster):
        load(cluster, b"put a/1 1\nput b/1 1\n")
        before, whole = state(cluster), ctl(cluster, "export", "b/").stdout
        ctl(cluster, "backup", backup := pathlib.Path(cluster.dir, "backup"))
        backup.write_bytes(backup.read_bytes()[:-1])
        failures = [["export"], ["export", "--colour", "a/"], ["--colour", "export", "a/"], ["--config", "/nonexistent", "export", "a/"],
                    ["export", "--at", "soon", "a/"], ["export", "--backup", "/nonexistent", "a/"], ["export", "--backup", backup, "a/"]]
        outputs = [ctl(cluster, *words, *form, code=None).stdout for words in failures for form in ([], ["--json"])]
        outputs.append(ctl(cluster, "dump", backup, code=None).stdout)
        cluster.members[1].stop()
        for form in [], ["--json"]:
            outputs.append(ctl(cluster, "export", "--timeout", 100, *form, "a/", code=None).stdout)
            with subprocess.Popen(cluster.raftctl_command("export", *form, "a/"), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as export:
                first = export.stdout.read(1)
                export.send_signal(signal.SIGKILL)
                outputs.append(first + export.stdout.read())
        cluster.members[1].start()
        cluster.wait_leader()
        for output in outputs:
            for data in output, output + b"\n", output + whole, whole + output:
                load(cluster, data, "--delete", "a/", "--yes", code=USAGE)
        assert state(cluster) == before
        assert b"1 deleted" in load(cluster, b"", "--delete", "a/", "--yes").stdout


ENV_FILE = r"""# settings
export HOST = db.example  # primary
COLOUR=#fff
EMPTY= # none
URL=a=b&c=$d e
LITERAL='${HOME}\n #'
ESCAPED="a\tb \"é😀\" \${x} \d"
PEM="one
two"
"""
ENV_KEYS = {"HOST": "db.example", "COLOUR": "#fff", "EMPTY": "", "URL": "a=b&c=$d e", "LITERAL": r"${HOME}\n #", "ESCAPED": 'a\tb "é😀" ${x} \\d',
            "PEM": "one\ntwo"}
NESTED_FILE = '{"header": {"1\\"2": "é😀"},\n"z": 1.10, "db": {"id": 18446744073709551616, "hosts": ["a", {"port": -1e3}], "tls": false, "x": null}}'
NESTED_KEYS = {'header/1"2': "é😀", "z": "1.10", "db/id": "18446744073709551616", "db/hosts/0": "a", "db/hosts/1/port": "-1e3", "db/tls": "false",
               "db/x": ""}


def test_import_of_settings_with_any_line_ends(env):
    """A .env file, a nested object and the text format give the same keys with any line ends, and doubtful settings are rejected."""
    files = [(["--format", "env"], ENV_FILE, ENV_KEYS), (["--format", "json"], NESTED_FILE, NESTED_KEYS), ([], "put é 😀\n", {"é": "😀"})]
    with Cluster(env, n_members=1) as cluster, start(cluster):
        for mark, end in (("", "\n"), ("\ufeff", "\r\n"), ("", "\r")):
            for options, text, keys in files:
                load(cluster, (mark + text.replace("\n", end)).encode(), *options, "--prefix", "s/", "--delete", "s/")
                assert state(cluster) == {f"s/{key}".encode(): value.encode() for key, value in keys.items()}
        before = state(cluster)
        for name, data, message in (("env", b'A="1\n2"\nB=${C}', b"line 3: no earlier"), ("env", b"A=1\nB='x\n", b"line 2: the value has no closing"),
                                    ("env", b"A: 1", b"NAME=VALUE"), ("env", b"A=1\nA=2", b"line 1 has the same key"), ("env", b"A=\xe9", b"UTF-8"),
                                    ("env", b"A='it''s'", b"follows the closing quote"), ("json", b'{"a/b": 1, "a": {"b": 2}}', b"key s/a/b: two paths"),
                                    ("json", b'{"a":' * 600 + b"1" + b"}" * 600, b"1024 bytes"), ("yaml", b"a: 1", b"env, json or consul"),
                                    ("json", ctl(cluster, "export", "--json", "").stdout, b"leave out --format")):
            assert message in load(cluster, data, "--format", name, "--prefix", "s/", code=USAGE).stderr
        assert b"needs --prefix" in load(cluster, b"A=1", "--format", "env", code=USAGE).stderr and state(cluster) == before
