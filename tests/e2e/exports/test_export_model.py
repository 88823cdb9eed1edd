"""Fills a store at random through all three protocols, and compares exports, imports, dumps and backups with a model.

EXPORT_SEEDS="7 8 9" selects other seeds."""

import concurrent.futures
import contextlib
import dataclasses
import json
import os
import random
import subprocess
import urllib.parse

import pytest
from cluster import Cluster, wait_for, words_ok
from deadline import DEADLINE_S
from operating.exports import b64, ctl, load, put, redis, start, state
from gateway import RESERVED, Gateway
from kvclient import ask_all, split
from operating.membership_commands import Unstarted
from operating.releases import PREVIOUS, release

TIMEOUT = 5
SEEDS = os.environ.get("EXPORT_SEEDS", "5").split()
APPLICATION = b"app:"
SOCKETS = {"app": {"prefix": APPLICATION.decode(), "path": "{dir}/app.sock"}}
PREFIXES = ["", "a", "app:", "app:x/", "cfg/", "-"]
ODD_WORDS = [b"-t", b"-f", b"-i", b"--", b"#", b"# raftctl export of", b'"', b"\\", b" ", b"\r\n", b"\xef\xbb\xbf", "é😀".encode(), b"\xc2\x85", b"\0"]


@dataclasses.dataclass(frozen=True)
class Key:
    value: bytes
    flags: int = 0
    expiry: int = 0
    holder: str = ""  # This is a session's ID, "hold" or "lease".
    is_ephemeral: bool = False


class World:
    """The clients of a cluster, and the keys that they must see."""

    def __init__(self, cluster, stack, seed, has_leases):
        self.cluster, self.random, self.has_leases = cluster, random.Random(seed), has_leases
        self.line, self.redis = stack.enter_context(start(cluster)), stack.enter_context(cluster.connect())
        self.gateways = Gateway(cluster), Gateway(cluster, "app-http", f"{cluster.dir}/app.sock")
        self.keys, self.sessions = {}, {}
        self.http_names = [f"{self.random.choice(PREFIXES)}{self.random.choice('!z é#')}{k}".encode() for k in range(40)]
        self.names = sorted({*self.http_names, *ODD_WORDS, *(self.random.choice(PREFIXES[1:]).encode() + self.any_bytes() for _ in range(25))})

    def any_bytes(self):
        return self.random.choice([self.random.choice([b"", *ODD_WORDS]), self.random.randbytes(self.random.randrange(1, 200))])

    def route(self, name):
        return self.gateways[name.startswith(APPLICATION)], urllib.parse.quote(name.removeprefix(APPLICATION))

    def write_http(self, name, value):
        (http, path), behaviour = self.route(name), self.random.choice([None, "release", "delete"])
        flags = self.random.choice([0, 1, 2**64 - 1, self.random.getrandbits(64)])
        session = http.session(Behavior=behaviour, LockDelay="0s") if behaviour else ""
        if session:
            self.sessions[session] = http
            redis(self.redis, "PERSIST", name)  # A session cannot acquire a key with a TTL.
        assert http.put(f"{path}?flags={flags}" + (f"&acquire={session}" if session else ""), value)
        return Key(value, flags, 0, session, behaviour == "delete")

    def write_native(self, name, value):
        kind = self.random.choice(["line", "redis", "ttl", "hold"] + ["lease"] * self.has_leases)
        expiry, mode = 4 * 10**12 + self.random.getrandbits(30), self.random.choice(["delete", "detach"])
        if kind == "hold":
            assert redis(self.redis, "DEL", name) in (b":0", b":1")
            words_ok(self.line.ask("hold", "--", name, value))
            return Key(value, holder="hold", is_ephemeral=True)
        if kind == "lease":
            words_ok(self.line.ask("put", "-l", "anchor", "-m", mode, name, value))
            return Key(value, holder="lease", is_ephemeral=mode == "delete")
        if kind == "line":
            words_ok(self.line.ask("put", name, value))
        else:
            assert redis(self.redis, "SET", name, value, *(["PXAT", expiry] if kind == "ttl" else [])) == b"+OK"
        return Key(value, expiry=expiry if kind == "ttl" else 0)

    def write_randomly(self, n):
        if self.has_leases:
            words_ok(self.line.ask("lease", "grant", "-v", "x", "anchor", "1h"))
            self.keys[b"anchor"] = Key(b"x", holder="lease", is_ephemeral=True)
        for name in self.random.choices(self.names, k=n):
            key, draw = self.keys.get(name), self.random.random()
            if key and key.holder:
                continue
            if key and draw < 0.2:
                assert redis(self.redis, "DEL", name) == b":1"
                del self.keys[name]
            elif key and draw < 0.4:
                assert redis(self.redis, "PEXPIREAT", name, 5 * 10**12) == b":1"
                self.keys[name] = dataclasses.replace(key, expiry=5 * 10**12)
            else:
                self.keys[name] = (self.write_http if name in self.http_names and draw < 0.85 else self.write_native)(name, self.any_bytes())

    def durable(self, prefix=""):
        return {name: dataclasses.replace(key, holder="") for name, key in self.keys.items() if name.startswith(prefix.encode()) and not key.is_ephemeral}

    def end_all_locks(self):
        for session, http in self.sessions.items():
            assert http.request("PUT", f"/v1/session/destroy/{session}").json()
        for name, key in self.keys.items():
            if key.holder == "hold":
                words_ok(self.line.ask("release", "--", name))
            elif key.holder in self.sessions:
                http, path = self.route(name)
                assert "Session" not in (http.get(path) or {})
        if self.has_leases:
            self.line.ask("lease", "revoke", "anchor")
        self.keys, self.sessions = self.durable(), {}

    def check(self):
        """Reads everything as clients do, without the code under test."""
        values = {name: value for name, value in state(self.cluster).items() if RESERVED.encode() not in name}
        assert values == {name: key.value for name, key in self.keys.items()}
        for name, key in self.keys.items():
            assert key.is_ephemeral or redis(self.redis, "PEXPIRETIME", name) == b":%d" % (key.expiry or -1), name
            if name in self.http_names and key.holder not in ("hold", "lease"):
                http, path = self.route(name)
                entry = http.get(path)
                assert (entry["Flags"], entry.get("Session", "")) == (key.flags, key.holder), name
        assert {session["ID"] for http in self.gateways for session in http.request("GET", "/v1/session/list").json()} == set(self.sessions)


def parse(text):
    """Returns the keys of an export or a dump."""
    keys = {}
    for command, *words, name, value in (split(line) for line in text.splitlines() if not line.startswith(b"#")):
        options = dict(zip(words[::2], words[1::2]))
        holder = "" if command == b"put" else options.get(b"-o", b"lease" if b"-m" in options else b"hold").decode()
        keys[name] = Key(value, int(options.get(b"-f", 0)), int(options.get(b"-t", b"@0")[1:]), holder, bool(holder) and options.get(b"-m") != b"detach")
    return keys


def outlasts_restore(line, durable):
    """Judges a line of `dump --revisions`. Leases and sessions end."""
    ((name, key),) = parse(line.split(b" ", 1)[1]).items()
    return not key.holder and (not key.expiry or name in durable)


def export(cluster, prefix, *options):
    return ctl(cluster, "export", *options, "--", prefix).stdout


def exact_state(cluster):
    return ctl(cluster, "dump", "--revisions", "--id", 1).stdout


def check_unedited_files(world, files):
    for session, http in world.sessions.items():
        assert http.request("PUT", f"/v1/session/renew/{session}").json()
    before = exact_state(world.cluster)
    for prefix, data in files:
        load(world.cluster, data, "--delete", prefix, "--yes")
    assert exact_state(world.cluster) == before


def check_undo(world, saved, prefix, data, force):
    """The locks pass to other holders, and other keys change. An import must then restore all keys except for the locks."""
    world.end_all_locks()
    world.write_randomly(35)
    load(world.cluster, data, "--delete", prefix, "--yes", "--revert", *["--force"] * force)

    def stays(name, key):
        return key.holder or not name.startswith(prefix.encode()) or (key.expiry and not force)
    restored = {name: key for name, key in saved.items() if force or not key.expiry or name in world.keys}
    world.keys = restored | {name: key for name, key in world.keys.items() if stays(name, key)}
    world.check()


def check_other_formats(world, saved):
    """Each format brings back what it can express."""
    consul = {name: Key(key.value, key.flags) for name, key in saved.items() if name in world.http_names}
    plain = {name: Key(key.value) for name, key in saved.items()}
    for keys, document in ((consul, [{"key": name.decode(), "flags": key.flags, "value": b64(key.value)} for name, key in consul.items()]),
                           (plain, {"header": {}, "kvs": [{"key": b64(name), "value": b64(key.value)} for name, key in plain.items()]}), (plain, None)):
        data = json.dumps(document).encode() if document else ctl(world.cluster, "scan", "--json", "").stdout
        ctl(world.cluster, "delete", "-p", "--yes", "")
        load(world.cluster, data, "--revert")
        world.keys = dict(keys)
        world.check()


@pytest.mark.parametrize("seed", SEEDS)
def test_nothing_is_lost_on_the_way(env, seed):
    """Exports, dumps and backups show the model's keys, and imports restore them without touching a lock."""
    with Cluster(env, n_members=1, sockets=SOCKETS) as cluster, contextlib.ExitStack() as stack:
        world, backup = World(cluster, stack, "leases" + seed, has_leases=True), f"{cluster.dir}/backup"
        world.write_randomly(120)
        revision, world.keys[b"last"] = put(cluster, "last", "x"), Key(b"x")
        world.check()
        saved, dump = {prefix: world.durable(prefix) for prefix in PREFIXES}, cluster.dump(1)
        files = [(prefix, export(cluster, prefix)) for prefix in PREFIXES]
        assert {prefix: parse(text) for prefix, text in files} == saved
        assert {name: key for name, key in parse(dump).items() if RESERVED.encode() not in name} == world.keys
        files += [("", export(cluster, "", "--json")), ("app:", export(cluster, "app:").decode().encode("utf-8-sig"))]
        old_export = b'# raftctl export of "" at revision %d\n' % revision + dump  # Version 0.6 exported all keys as they are.
        check_unedited_files(world, [*files, ("", dump), ("", old_export), ("", ctl(cluster, "scan", "--json", "").stdout)])
        ctl(cluster, "backup", backup)
        at_backup = exact_state(cluster)

        for number, (prefix, data) in enumerate(files):
            check_undo(world, saved[prefix], prefix, data, force=number % 2)
        for prefix in world.random.sample(PREFIXES, 3):
            for text in (export(cluster, prefix, "--at", revision), export(cluster, prefix, "--backup", backup), ctl(cluster, "dump", backup, prefix).stdout):
                assert parse(text) == saved[prefix]
        world.end_all_locks()
        check_other_formats(world, saved[""])
        check_undo(world, saved[""], *files[0], force=True)

        world.end_all_locks()
        ctl(cluster, "delete", "-p", "--yes", "")
        load(cluster, old_export, "--revert")
        assert state(cluster) == {name: key.value for name, key in saved[""].items()} and saved[""].items() <= parse(export(cluster, "")).items()
        ctl(cluster, "delete", "-p", "--yes", "")
        ask_all(cluster.socket, ctl(cluster, "dump", backup).stdout.splitlines(keepends=True))
        world.keys = saved[""]
        world.check()

        assert ctl(cluster, "dump", "--revisions", backup).stdout == at_backup
        with Unstarted(env, n_members=1) as restored:
            ctl(restored, "restore", "--no-wait", "--data", restored.data(1), backup)
            restored.members[1].start()
            restored.wait_leader()
            assert parse(export(restored, "")) == saved[""]
            lasting = {line for line in at_backup.splitlines() if outlasts_restore(line, saved[""])}
            assert lasting <= set(exact_state(restored).splitlines())


@pytest.mark.parametrize("seed", SEEDS)
def test_side_keys_are_read_but_never_written(env, seed):
    """The previous release writes side keys. Exports, backups and the history have their flags, and an import waits for their conversion."""
    old = dataclasses.replace(env, bin=release(PREVIOUS.version))
    with Cluster(old, n_members=1, sockets=SOCKETS, raft={"feature_level_max": 6}) as cluster, contextlib.ExitStack() as stack:
        world, backup = World(cluster, stack, "side_keys" + seed, has_leases=False), f"{cluster.dir}/backup"
        world.write_randomly(120)
        revision, world.keys[b"last"] = put(cluster, "last", "x"), Key(b"x")
        saved = {prefix: world.durable(prefix) for prefix in PREFIXES}
        del cluster.settings["raft"]["feature_level_max"]
        cluster.write_config()
        ctl(cluster, "reload", "--id", 1)
        cluster.wait_feature_level(PREVIOUS.level)
        convert = cluster.raftctl_command("upgrade-http", "--yes")

        cluster.bin = env.bin  # The member keeps running the previous release, which converts side keys only on command.
        assert {prefix: parse(export(cluster, prefix)) for prefix in PREFIXES} == saved
        old_export = b'# raftctl export of "" at revision %d\n' % revision + cluster.dump(1)  # Version 0.6 exported the side keys as they are.
        ctl(cluster, "backup", backup)
        change = b"put -f 7 last y\n"
        wait_for(lambda: b"has not converted" in load(cluster, change, "--timeout", 2000, code=TIMEOUT).stderr, "the import to give up")
        assert b"[!]unfinished" in ctl(cluster, "health", code=None).stdout and state(cluster, "last") == {b"last": b"x"}
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiting = pool.submit(load, cluster, change)
            assert parse(export(cluster, "")) == saved[""]
            subprocess.run(convert, capture_output=True, timeout=DEADLINE_S, check=True)
            waiting.result()
        assert parse(export(cluster, "")) == saved[""] | {b"last": Key(b"y", 7)}
        for prefix in PREFIXES:
            for text in (export(cluster, prefix, "--at", revision), export(cluster, prefix, "--backup", backup), ctl(cluster, "dump", backup, prefix).stdout):
                assert parse(text) == saved[prefix]

        with Unstarted(env, n_members=1) as restored:
            ctl(restored, "restore", "--no-wait", "--data", restored.data(1), backup)
            restored.members[1].start()
            load(restored, change)
            assert parse(export(restored, "")) == saved[""] | {b"last": Key(b"y", 7)}
            for anchor in (name for name in state(restored) if b".raft-http/session/" in name):
                ctl(restored, "lease", "revoke", anchor.decode())
            ctl(restored, "delete", "-p", "--yes", "")
            wait_for(lambda: not state(restored), "the held keys of the backup to expire")
            load(restored, old_export, "--revert")
            flagged = {name: key for name, key in saved[""].items() if key.flags}
            assert flagged and flagged.items() <= parse(export(restored, "")).items()
            assert state(restored) == {name: key.value for name, key in saved[""].items()}
