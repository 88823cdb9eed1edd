"""Tests `raftctl app password`: its files, its limits, and its advice."""

import concurrent.futures
import os
import pathlib
import re
import shutil
import stat
import subprocess
import urllib.parse

import manual
import pytest
import resp
from cluster import GENEROUS_TIMEOUT_MS, Cluster, words_value
from deadline import DEADLINE_S
from operating.app_port import PortCluster, ask
from operating.applications import app, fails, follow_advice, listed
from store_clients.example_shell import run_example

PASSWORD = b"0123456789abcdef" * 3


@pytest.fixture(name="cluster")
def cluster_with_shop(env):
    with Cluster(env, n_members=1) as cluster:
        app(cluster, "add", "shop")
        yield cluster


def is_registered(cluster, name, path):
    """The probe's prefix allows no password, but the error names the password's application if it has one."""
    app(cluster, "add", "probe", "--prefix", "probe@/")
    result = cluster.raftctl("app", "password", "probe", path)
    app(cluster, "remove", "probe")
    is_owned = f"a password of the application {name},".encode() in result.stderr
    assert is_owned or b"contains '@'" in result.stderr, result
    return is_owned


@pytest.mark.quick
def test_a_password_is_created_once_and_never_shown(cluster):
    path = pathlib.Path(cluster.dir, "shop.password")
    app(cluster, "set", "shop", "--cache", "1MiB")
    created = cluster.raftctl("app", "password", "shop", path)
    password = path.read_bytes()
    assert created.returncode == 0 and re.fullmatch(rb"[0-9a-f]{48}\n", password) and stat.S_IMODE(path.stat().st_mode) == 0o600
    address = "redis://shop:PASSWORD@127.0.0.1:6381"
    assert re.findall(r"redis://\S+", created.stdout.decode()) == [address, f"{address}/1"]
    assert app(cluster, "password", "shop", path) == {
        "name": "shop", "changed": False, "passwords": 1, "created": False, "address": address, "cache_address": f"{address}/1"}
    assert path.read_bytes() == password and is_registered(cluster, "shop", path)
    assert not list(path.parent.glob(".raftctl-password*"))

    assert not app(cluster, "add", "shop", "--cache", "1MiB")["changed"]
    app(cluster, "set", "shop", "--cache", "none", "--quota", "1MiB")
    assert "cache_address" not in app(cluster, "password", "shop", path) and is_registered(cluster, "shop", path)
    stored = b"".join(file.read_bytes() for file in pathlib.Path(cluster.data(1)).rglob("*") if file.is_file())
    log = cluster.raftctl("log", "--id", 1, "--values").stdout
    assert all(password.strip() not in text for text in (created.stdout, created.stderr, stored, log))


def test_the_printed_addresses_open_the_application_and_its_cache(env):
    with PortCluster(env, n_members=1) as cluster, cluster.connect() as root:
        path = pathlib.Path(cluster.dir, "password")
        app(cluster, "add", "shop", "--cache", "1MiB")
        output = cluster.raftctl("app", "password", "shop", path).stdout.decode()
        for address, key in zip(re.findall(r"redis://\S+", output), (b"shop/a", b".raft-http/db/shop/@1/a"), strict=True):
            url = urllib.parse.urlsplit(address.replace("PASSWORD", path.read_text(encoding="ascii").strip()))
            with resp.Connection((url.hostname, url.port)) as client:
                ask(client, "AUTH", url.username, url.password)
                ask(client, "SELECT", url.path.lstrip("/") or 0)
                ask(client, "SET", "a", address)
            assert words_value(root.ask("get", key))[1] == address.encode()


def test_the_printed_address_follows_app_listen(cluster):
    """Only raftctl reads this copy of raft.conf, so nothing listens at these addresses."""
    path, config = f"{cluster.dir}/password", f"{cluster.dir}/copy.conf"
    assert b"raftctl app listen" in cluster.raftctl("app", "password", "shop", path).stdout
    addresses = {"tcp://127.0.0.2:7000": "127.0.0.2:7000", "tcp://[::1]:7000": "[::1]:7000",
                 "open-to-network tcp://0.0.0.0:7000": "127.0.0.1:7000", "open-to-network tcp://[::]:7000": "127.0.0.1:7000"}
    for setting, address in addresses.items():
        cluster.settings["bridge"]["app_listen"] = setting
        cluster.write_config(config)
        output = cluster.raftctl("--timeout", GENEROUS_TIMEOUT_MS, "app", "password", "shop", path, config=config).stdout.decode()
        assert re.findall(r"redis://\S+", output) == [f"redis://shop:PASSWORD@{address}"] and "app listen" not in output


def advised_commands(result):
    """Returns {application: line} for the commands that a successful restore or recovery has printed."""
    assert result.returncode == 0, result
    return {name.decode(): line for line, name in re.findall(rb"^(  for (\S+): raftctl app password .*)$", result.stderr, re.M)}


def test_a_restore_keeps_only_the_passwords_that_the_hosts_data_confirm(env):
    """The printed commands let the other applications' clients in again, and all members get the same state."""
    with Cluster(env, n_members=3) as cluster:
        for name in "kept", "leaked", "rotating", "closed", "without":
            app(cluster, "add", name)
        for name in "kept", "leaked", "rotating", "closed":
            app(cluster, "password", name, f"{cluster.dir}/{name}.old")
        assert cluster.raftctl("backup", f"{cluster.dir}/backup").returncode == 0
        for name in "leaked", "rotating":
            app(cluster, "password", name, f"{cluster.dir}/{name}.new")
        app(cluster, "password", "leaked", f"{cluster.dir}/leaked.new", "--only")
        app(cluster, "password", "closed", "--off")
        cluster.wait_agreement()
        for member in cluster.members.values():
            member.stop()
        advice = advised_commands(cluster.raftctl("restore", "--yes", "--no-wait", "--id", 1, f"{cluster.dir}/backup"))
        assert set(advice) == {"leaked", "rotating", "closed"}
        for k in 2, 3:
            cluster.wipe(k)
        for member in cluster.members.values():
            member.start()
        cluster.wait_voters([1, 2, 3])
        assert {name for name, row in listed(cluster).items() if row["passwords"] > 0} == {"kept", "rotating"}
        assert is_registered(cluster, "kept", f"{cluster.dir}/kept.old")
        for name in "leaked", "rotating":
            follow_advice(cluster, advice[name].replace(b"FILE_IN_USE", f"{cluster.dir}/{name}.new".encode()))
            assert is_registered(cluster, name, f"{cluster.dir}/{name}.new")
        assert not is_registered(cluster, "leaked", f"{cluster.dir}/leaked.old")
        cluster.wait_agreement()


@pytest.mark.parametrize("case", ["no data", "--data", "data from before the backup", "recover"])
def test_passwords_after_a_repair_without_newer_data(cluster, case):
    """A restore ends all passwords then, and its command registers one again. A recovery keeps them."""
    path, backup, copy = (f"{cluster.dir}/{name}" for name in ("password", "backup", "copy"))
    app(cluster, "password", "shop", path)
    cluster.members[1].stop()
    shutil.copytree(cluster.data(1), copy)
    cluster.members[1].start()
    app(cluster, "add", "without-password")
    assert cluster.raftctl("backup", backup).returncode == 0
    cluster.members[1].stop()
    cluster.wipe(1)
    if case in ("data from before the backup", "recover"):
        shutil.copytree(copy, cluster.data(1), dirs_exist_ok=True)
    target = ["--data", cluster.data(1)] if case == "--data" else ["--yes", "--id", 1]
    advice = advised_commands(cluster.raftctl(*(["recover"] if case == "recover" else ["restore", backup]), "--no-wait", *target))
    cluster.members[1].start()
    assert list(advice) == ([] if case == "recover" else ["shop"])
    if advice:
        assert not is_registered(cluster, "shop", path)
        follow_advice(cluster, advice["shop"].replace(b"FILE_IN_USE", path.encode()))
    assert is_registered(cluster, "shop", path)
    assert b"nothing was changed" in cluster.raftctl("upgrade-redis").stdout


def test_passwords_are_rotated_by_the_advice(cluster):
    old, new, third = (pathlib.Path(cluster.dir, name) for name in ("old", "old.new", "it's the third"))
    assert app(cluster, "password", "shop", new, "--only")["created"], "without a password, --only locks nobody out"
    assert app(cluster, "password", "shop", old)["passwords"] == 2
    rejected = fails(cluster, 4, "which is the limit", "app", "password", "shop", third)
    assert not third.exists()
    follow_advice(cluster, rejected.stderr.replace(b"FILE_IN_USE", bytes(new)))
    assert not is_registered(cluster, "shop", old) and is_registered(cluster, "shop", new)

    added = cluster.raftctl("app", "password", "shop", third)
    fails(cluster, 4, "which is the limit", "app", "password", "shop", old, "--force")
    follow_advice(cluster, added.stdout)
    assert not is_registered(cluster, "shop", new) and is_registered(cluster, "shop", third)
    fails(cluster, 1, "no password was ended", "app", "password", "shop", third, "--only")

    typo = pathlib.Path(cluster.dir, "thrid")
    rejected = fails(cluster, 4, "would lock out", "app", "password", "shop", typo, "--only")
    assert not typo.exists() and is_registered(cluster, "shop", third)
    follow_advice(cluster, rejected.stderr)
    assert app(cluster, "password", "shop", "--off") == {"name": "shop", "changed": False, "passwords": 0}
    assert app(cluster, "password", "shop", typo, "--only")["created"] and not is_registered(cluster, "shop", third)


def test_the_manuals_rotation_can_be_repeated(cluster):
    """Each rotation ends the password before it, and the setup's command then changes nothing."""
    path, before = pathlib.Path(cluster.dir, "shop.password"), pathlib.Path(cluster.dir, "before")
    app(cluster, "password", "shop", path)
    for _ in range(2):
        shutil.copy(path, before)
        for commands in manual.blocks(manual.section("web-site", "Rotate a password")):
            run_example(cluster, commands, {"raftctl ": f"raftctl --timeout {GENEROUS_TIMEOUT_MS} "})
        assert not is_registered(cluster, "shop", before) and not app(cluster, "password", "shop", path)["changed"]


@pytest.mark.parametrize("ending", ["--only", "--off", "remove"])
def test_an_ended_password_returns_only_by_force(cluster, ending):
    """No application gets it from a repeated command. An attempt to end it without the right to do so leaves no record."""
    old, new = f"{cluster.dir}/old", f"{cluster.dir}/new"
    for path in old, new:
        app(cluster, "password", "shop", path)
    words = {"--only": ["password", "shop", new, "--only"], "--off": ["password", "shop", "--off"], "remove": ["remove", "shop"]}[ending]
    fails(cluster, 4, "change the applications", "--key", f"{cluster.dir}/private/bridge.key", "app", *words)
    with cluster.connect() as root:
        assert root.ask("count", b".raft-http/apps/")[-1] == b"0"
    app(cluster, *words)
    for name in "shop", "blog":
        app(cluster, "add", name)
        for options in [], ["--only"]:
            fails(cluster, 4, "a password that was ended", "app", "password", name, old, *options)
    assert not is_registered(cluster, "shop", old) and is_registered(cluster, "shop", new) == (ending == "--only")
    assert app(cluster, "password", "shop", old, "--force")["changed"] and not app(cluster, "password", "shop", old)["changed"]


def test_parallel_commands_register_at_most_two_passwords(cluster):
    paths = [f"{cluster.dir}/{k}.password" for k in range(6)]
    with concurrent.futures.ThreadPoolExecutor(len(paths)) as pool:
        accepted = [result.returncode == 0 for result in pool.map(lambda path: cluster.raftctl("app", "password", "shop", path), paths)]
    assert accepted.count(True) == 2
    assert [os.path.exists(path) and is_registered(cluster, "shop", path) for path in paths] == accepted


def test_password_files_as_people_save_them(cluster):
    path = pathlib.Path(cluster.dir, "password")
    path.write_bytes(PASSWORD)
    path.chmod(0o644)
    warned = fails(cluster, 0, "lets all users read", "app", "password", "shop", path)
    subprocess.run(["sh", "-c", warned.stderr.split(b"Run: ")[1]], check=True, timeout=DEADLINE_S)
    assert cluster.raftctl("app", "password", "shop", path).stderr == b""
    for content in (PASSWORD + b"\r\n", b"\xef\xbb\xbf" + PASSWORD + b"\n", b"\n \t" + PASSWORD + b" \n\n"):
        path.write_bytes(content)
        assert not app(cluster, "password", "shop", path)["changed"], content
    link = pathlib.Path(cluster.dir, "link")
    link.symlink_to(path)
    assert not app(cluster, "password", "shop", link)["changed"]
    command = cluster.raftctl_command("app", "password", "shop", "-")
    piped = subprocess.run(command, input=PASSWORD, capture_output=True, timeout=DEADLINE_S, check=True)
    assert piped.stdout.startswith(b"OK nothing was changed")

    causes = {b"": "is empty", PASSWORD[1:]: "too few", PASSWORD + b"0": "too many", PASSWORD.upper(): "uppercase",
              b"REDIS_PASSWORD=" + PASSWORD: "not hexadecimal", PASSWORD + b"\n" + PASSWORD: "more than one line",
              PASSWORD.decode().encode("utf-16"): "save it as UTF-8", PASSWORD + b" " * 5000 + b"0": "too large"}
    for content, cause in causes.items():
        path.write_bytes(content)
        result = fails(cluster, 2, cause, "app", "password", "shop", path, "--only")
        assert PASSWORD[1:17] not in result.stderr.lower() and path.read_bytes() == content


def test_a_rejected_command_creates_no_password_file(cluster):
    folder = pathlib.Path(cluster.dir, "passwords")
    folder.mkdir()
    path = folder / "file"
    fails(cluster, 4, "change the applications", "--key", f"{cluster.dir}/private/bridge.key", "app", "password", "shop", path)
    fails(cluster, 1, "no application other", "app", "password", "other", path)
    fails(cluster, 0, "neither a cache nor a password", "app", "add", "mail", "--prefix", "user@example/")
    fails(cluster, 4, "contains '@'", "app", "password", "mail", path)
    fails(cluster, 2, "neither a file nor --only", "app", "password", "shop", path, "--off")
    fails(cluster, 2, "neither a file nor --only", "app", "password", "shop", "--only", "--off")
    fails(cluster, 2, "file is missing", "app", "password", "shop")
    fails(cluster, 2, "is empty", "app", "password", "shop", "")
    fails(cluster, 4, "Is a directory", "app", "password", "shop", folder)
    fails(cluster, 4, "directory does not exist", "app", "password", "shop", folder / "missing/file")
    link = pathlib.Path(cluster.dir, "link")
    link.symlink_to(path)
    fails(cluster, 4, "symbolic link to a missing file", "app", "password", "shop", link)

    secret = PASSWORD.decode()
    for words in (["shop", secret], ["shop", secret[:40]], ["shop", f"redis://shop:{secret}@127.0.0.1:6381"], ["shop", f"./{secret}"],
                  ["shop", "file", secret], ["shop", f"--password={secret}"], [secret, "file"]):
        result = subprocess.run(cluster.raftctl_command("app", "password", *words), cwd=folder, capture_output=True, timeout=DEADLINE_S, check=False)
        assert result.returncode == 2 and PASSWORD[:16] not in result.stdout + result.stderr, result
    assert not list(folder.iterdir())
    assert not app(cluster, "password", "shop", "--off")["changed"]
