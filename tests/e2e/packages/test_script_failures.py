"""Makes single steps of the scripts for packages, images and checks fail. A script must not report success with its work missing."""

import os
import re
import shutil

import pytest
from booted.package_builds import needs, run
from namespaces.fresh_hosts import FreshHosts
from prerequisites import ROOT


def run_with(folder, programs, *command):
    """Runs the command with these shell scripts in place of the programs of the same names."""
    (folder / "bin").mkdir(exist_ok=True)
    for name, text in programs.items():
        (folder / "bin" / name).write_text(f"#!/bin/sh\n{text}\n", encoding="utf-8")
        (folder / "bin" / name).chmod(0o755)
    return run(*command, env=os.environ | {"PATH": f"{folder}/bin:{os.environ['PATH']}"}, check=False)


# This cp leaves an empty package, as on a full disk.
CP = f"""case $* in *.deb* | *.rpm*) touch "$OUT/cut.deb" "$OUT/cut.rpm"; echo 'No space left' >&2; exit 1 ;; esac
exec {shutil.which("cp")} "$@" """


@pytest.mark.parametrize("script, builders", [
    ("build-deb", {"dh": "", "dpkg-buildpackage": "echo package >../raft-kv_1_all.deb"}),
    ("build-rpm", {"rpmbuild": 'cd "${3#_topdir }"; mkdir RPMS SRPMS; echo package >RPMS/raft-kv.rpm'})], ids=["deb", "rpm"])
def test_a_package_that_cannot_be_copied(tmp_path, script, builders):
    """The build fails if a finished package does not reach the output folder."""
    needs("dpkg-parsechangelog")
    command = ["env", f"OUT={tmp_path}/out", ROOT / "packaging" / script, "--out", tmp_path / "out"]
    result = run_with(tmp_path, builders, *command)
    assert result.returncode == 0 and f"{tmp_path}/out/raft-kv" in result.stdout, result
    result = run_with(tmp_path, {"cp": CP}, *command)
    assert result.returncode != 0 and "No space left" in result.stderr, result


@pytest.mark.parametrize("program", ["ln", "sha256sum"])
def test_an_image_without_its_blobs(env, tmp_path, program):
    """build-image writes no archive if it cannot add a blob."""
    needs("dpkg-query", "readelf", "gcc")
    tools = {"mmdebstrap": 'for word; do case $word in */layer.tar) echo layer >"$word" ;; esac; done',
             "apt-get": '. /etc/os-release; echo "$ID deb file:/nowhere $VERSION_CODENAME main"'}
    command = [ROOT / "packaging/image/build-image", env.bin]
    result = run_with(tmp_path, tools, *command, tmp_path / "good.tar")
    assert result.returncode == 0 and len(re.findall(r"sha256/\w{64}", run("tar", "-tf", tmp_path / "good.tar").stdout)) == 3, result
    result = run_with(tmp_path, {program: "exit 1"}, *command, tmp_path / "bad.tar")
    assert result.returncode != 0 and not (tmp_path / "bad.tar").exists(), result


@pytest.mark.parametrize("program", ["grep", "readelf", "size"])
def test_check_symbols_fails_if_it_cannot_look(tmp_path, program):
    """A tool that fails has found nothing, but that is no pass."""
    command = ["env", f"--chdir={ROOT}", "tests/checks/check-symbols", tmp_path]
    assert run_with(tmp_path, dict.fromkeys(("readelf", "size", "nm"), ""), *command).stdout == "symbols: ok\n"
    result = run_with(tmp_path, {program: "exit 2"}, *command)
    assert result.returncode != 0 and "ok" not in result.stdout, result


def test_make_keys_finishes_an_interrupted_run(env):
    """After a run that has filled only some volumes, the next one gives all of them matching keys. Later runs change nothing."""
    with FreshHosts(env) as hosts:
        host, names = hosts[1], ("one", "two", "bridge")
        host.shell("id raft || useradd --system --no-log-init raft; mkdir /run/keys; cd /run/keys; mkdir one two bridge\n"
                   "mount -n -t tmpfs -o size=4k disk two")

        def make_keys():
            return host.run(ROOT / "packaging/image/raft-make-keys", "/run/keys", "one", "two")

        def authorized_keys():
            return {host.path(f"/run/keys/{name}/authorized_keys").read_bytes() for name in names}

        assert "No space left" in make_keys().stderr
        host.shell("umount -n /run/keys/two")
        assert make_keys().returncode == 0
        keys = authorized_keys()
        assert len(keys) == 1
        assert "nothing was changed" in make_keys().stdout and authorized_keys() == keys
