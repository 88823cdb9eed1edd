"""The packaged raft.conf differs from release to release, and still no package manager asks about the host's file, or changes it."""

import pytest
from booted.connected_services import eventually
from booted.installed_package import package, upload
from booted.package_builds import run
from booted.service_hosts import ServiceHosts
from operating.releases import PREVIOUS, release_debs
from prerequisites import prepared

pytestmark = [pytest.mark.expensive, pytest.mark.long]
# Without a terminal and without a --force option, a question of dpkg fails the installation.
APT = "DEBIAN_FRONTEND=noninteractive apt-get --yes --allow-downgrades --reinstall install"


def old_package():
    return next(deb for deb in release_debs(PREVIOUS.version) if deb.name.startswith("raft-kv_"))


def replace_package(host, command, path):
    """Installs the package unattended, and checks that the host keeps its file and its cluster."""
    before = host.read_config()
    upload(host, path)
    said = host.shell(f"{command} /root/{path.name} </dev/null 2>&1")
    assert host.read_config() == before and "Configuration file" not in said, said
    eventually(host.writes, "a write")


def form_pinned_cluster(host):
    """The rollbacks of these tests need the feature level of the previous release."""
    host.raftctl("init", "--name", "shop", host.address)
    host.write_config(host.read_config().replace("[raft]\n", f"[raft]\nfeature_level_max = {PREVIOUS.level}\n"))
    host.systemctl("enable", "--now", "raft@1", "raft-bridge.socket")
    eventually(host.writes, "a write")


def expect_purged(host):
    host.run("dpkg", "--purge", "raft-kv")
    assert not host.path("/etc/raft").exists(), list(host.path("/etc/raft").iterdir())


def as_conffile_package(deb, folder):
    """Makes raft.conf a conffile of the package, as it was up to 0.11. dpkg remembers that on a host that has been upgraded since."""
    tree, repacked = folder / "tree", folder / deb.name
    run("dpkg-deb", "--raw-extract", deb, tree)
    (tree / "etc/raft").mkdir(exist_ok=True)
    (tree / "etc/raft/raft.conf").write_text((tree / "usr/share/raft-kv/raft.conf").read_text() + "# An older sample.\n")
    with open(tree / "DEBIAN/conffiles", "a", encoding="ascii") as conffiles:
        conffiles.write("/etc/raft/raft.conf\n")
    run("dpkg-deb", "--root-owner-group", "-Znone", "--build", tree, repacked)
    return repacked


def test_an_upgraded_host_keeps_its_file(tmp_path):
    """raft.conf was a conffile. It stays through the upgrade, a reinstallation, a rollback and a second upgrade, and a purge deletes it."""
    with ServiceHosts() as hosts:
        (host,) = hosts.add(1, debs=[as_conffile_package(old_package(), tmp_path)])
        form_pinned_cluster(host)
        for deb in (package(), package(), old_package(), package()):
            replace_package(host, APT, deb)
        expect_purged(host)


def test_a_new_host_gets_the_packaged_file():
    """The installation copies the sample, which a removal and a rollback keep. A purge deletes the file."""
    with ServiceHosts() as hosts:
        (host,) = hosts.add(1, debs=[package()])
        assert host.read_config() == host.path("/usr/share/raft-kv/raft.conf").read_text()
        form_pinned_cluster(host)
        host.run("dpkg", "--remove", "raft-kv")
        for deb in (package(), old_package(), package()):
            replace_package(host, APT, deb)
        host.path("/etc/raft/raft.conf").unlink()
        assert "raft.conf was missing" in host.terminal("dpkg-reconfigure raft-kv")
        assert "raft.conf was missing" not in host.terminal("dpkg-reconfigure raft-kv")
        expect_purged(host)


def test_the_rpm_keeps_the_file():
    """The upgrade from the previous release's rpm, and the rollback, leave the host's file in place."""
    old, new = (next(prepared(name).glob("*/raft-kv-[0-9]*.x86_64.rpm")) for name in (f"{PREVIOUS.version}-rpms", "rpms"))
    with ServiceHosts() as hosts:
        (host,) = hosts.add(1, debs=[])
        upload(host, old)
        host.run("rpm", "--install", "--nodeps", f"/root/{old.name}")
        form_pinned_cluster(host)
        for rpm in (new, old):
            replace_package(host, "rpm --upgrade --oldpackage --nodeps", rpm)
