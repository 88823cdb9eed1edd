"""Signs the folder of `make release` with a new key, serves it to booted hosts, and follows "Serve the packages to your hosts" there."""

import contextlib
import os
import shutil
import subprocess
import sys
import tarfile

import manual
import pytest
from booted.booted_hosts import is_healthy
from booted.installed_package import SOCKET
from booted.package_builds import needs, run
from cluster import wait_for
from machine import Machine, check_host
from operating.releases import PREVIOUS, RELEASES, release_debs
from prerequisites import ROOT, prepared
from third_party.signing import generate_key, keyring

pytestmark = pytest.mark.expensive

VERSION = RELEASES[-1].version
PROGRAMS = {"raft-kv", "raft-kv-http", "raft-kv-agent", "libreplicator0"}


@pytest.fixture(name="folder")
def copy_of_the_release(env, monkeypatch):
    """Yields a copy that is signed with the key "site". gpg also has the key "stranger"."""
    needs("gpg", "apt-ftparchive")
    with keyring(env, monkeypatch) as top:
        folder = shutil.copytree(prepared("release") / "release", top / "www/raft-kv")
        for name in ("site", "stranger"):
            generate_key(name, "ed25519")
        index(folder, "site")
        yield folder


def index(folder, *key):
    run(ROOT / "packaging/index-release", folder, *key)


@contextlib.contextmanager
def host_with_web_server(system, root):
    """The server listens on the host's own loopback interface. Debian's mirrors are out of reach, so apt forgets them."""
    check_host()
    with contextlib.ExitStack() as stack:
        host = Machine(prepared(system))
        stack.callback(host.stop)
        host.boot()
        host.shell("rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*")
        command = ["nsenter", f"--target={host.pid}", "--net", sys.executable, "-m", "http.server", "--bind", "127.0.0.1", "--directory", root, "80"]
        stack.callback(stack.enter_context(subprocess.Popen(command)).kill)
        wait_for(lambda: host.run("nc", "-z", "127.0.0.1", 80, check=False).returncode == 0, "the web server")
        yield host


def test_the_contents(folder):
    """Every package and the source archive are there, and the signed checksums cover exactly these files."""
    for suite, parser in (("bookworm", "libiniparser1"), ("trixie", "libiniparser4")):
        assert {path.name.split("_")[0] for path in folder.glob(f"{suite}/*_{VERSION}_*.deb")} >= PROGRAMS | {"libreplicator-dev"}
        assert parser in run("dpkg-deb", "--field", *folder.glob(f"{suite}/libreplicator0_*.deb"), "Depends").stdout
    assert {path.name.split(f"-{VERSION}-")[0] for path in folder.glob("rpm/*.rpm")} == PROGRAMS | {"libreplicator-devel"}
    with tarfile.open(folder / f"raft-kv-{VERSION}.tar.gz") as archive:
        top_level = {name.split("/")[1] for name in archive.getnames() if "/" in name}
    assert {"Makefile", "tests"} <= top_level and not {".git", "build"} & top_level

    run("gpg", "--verify", "SHA256SUMS.asc", "SHA256SUMS", cwd=folder)
    checked = {line.rpartition(":")[0] for line in run("sha256sum", "--check", "SHA256SUMS", cwd=folder).stdout.splitlines()}
    assert checked == {os.path.relpath(path, folder) for path in folder.rglob("*") if path.suffix in (".deb", ".rpm", ".gz")}


def test_an_unknown_key_changes_nothing(folder):
    """The build is refused at once, and an existing folder keeps its signatures."""
    built = run(ROOT / "packaging/build-release", folder / "new", "nobody", check=False)
    assert built.returncode == 1 and "no secret key nobody" in built.stderr and "building" not in built.stderr, built
    assert run(ROOT / "packaging/index-release", folder, "nobody", check=False).returncode != 0
    run("gpg", "--verify", folder / "bookworm/InRelease")


def installation_lines():
    return manual.block("special-setups", "Serve the packages to your hosts", "signed-by").replace("SERVER", "127.0.0.1").splitlines()


@pytest.mark.parametrize("system", ["base-system", "debian-13-system"])
def test_a_host_installs_from_the_folder(folder, system):
    """apt rejects a changed package, also with a new index that lacks the site's signature. The genuine package runs five members."""
    *add_source, update, install = installation_lines()
    genuine = {path: path.read_bytes() for path in folder.glob("*/raft-kv_*.deb")}
    with host_with_web_server(system, folder.parent) as host:
        shutil.copy(folder / "raft-kv.asc", host.path("/root"))
        host.shell("\n".join(["cd /root; umask 077", *add_source]))
        assert "W: " not in host.terminal(update)

        for path, content in genuine.items():
            # The last digit of the date in the first header of the archive changes, so the package stays valid and keeps its size.
            path.write_bytes(content[:33] + bytes([content[33] ^ 1]) + content[34:])
        assert "Hash Sum mismatch" in host.terminal(install, status=100)
        for key in (["stranger"], []):
            index(folder, *key)
            assert "is not signed" in host.terminal(f"rm -r /var/lib/apt/lists; {update}", status=100)
            host.terminal(install, status=100)
        assert not host.path("/usr/sbin/raftd").exists()

        for path, content in genuine.items():
            path.write_bytes(content)
        index(folder, "site")
        host.terminal("\n".join([update, install, manual.commands("installation", "Start a cluster on one host")[0]]))
        wait_for(lambda: is_healthy(host, 5), "five members to be ready", interval=0.3)
        assert host.shell(f"printf 'put k served\\nget k\\n' | nc -NU {SOCKET}").split()[-1] == "served"


def test_a_rollback_and_a_renewed_key(folder):
    """With the manual's commands, the served folder keeps an older version, and a host accepts the folder again after its key has expired."""
    section = "Keep older versions, and renew the key"
    with host_with_web_server("base-system", folder.parent) as host:
        def on_the_server(word, key):
            commands = manual.block("special-setups", section, word).replace("/var/www/html/raft-kv", str(folder)).replace("FINGERPRINT", key)
            run("sh", "-ec", commands.replace("KEY", key), cwd=ROOT)

        *add_source, update, install = installation_lines()
        for deb in release_debs(PREVIOUS.version):
            shutil.copy(deb, folder / "bookworm")
        key = generate_key("expiring", "ed25519", "--faked-system-time=20200101T000000", expiry="2021-01-01")
        run("gpg", "--armor", "--output", host.path("/root/raft-kv.asc"), "--export", key)
        host.shell("\n".join(["cd /root", *add_source]))
        on_the_server("--quick-set-expire", key)
        assert "EXPKEYSIG" in host.terminal(update, status=100)
        shutil.copy(folder / "raft-kv.asc", host.path("/root"))
        host.terminal("\n".join(["cd /root", add_source[0], update, install]))
        assert VERSION in host.shell("raftd --version")
        rollback = manual.block("upgrading", "Roll back (downgrade)", "raft-kv=")
        host.terminal(rollback.partition(" raft-kv-http")[0].replace("VERSION", PREVIOUS.version).replace("apt install", "apt install --yes"))
        assert PREVIOUS.version in host.shell("raftd --version")
