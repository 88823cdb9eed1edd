"""A release publishes only the key that has signed it, and only the files that git tracks. These tests build no real package."""

import os
import shutil

import pytest
from booted.package_builds import needs, run
from prerequisites import ROOT, prepared
from third_party.signing import generate_key, keyring

INDEX = ROOT / "packaging/index-release"
STRONG = {"ed25519": ["ed25519"], "rsa2048": ["rsa2048"], "nistp256": ["nistp256/ecdsa"]}
WEAK = {"sha1": ["rsa2048", "--cert-digest-algo=SHA1", "--allow-weak-key-signatures"], "rsa1024": ["rsa1024"], "dsa": ["dsa2048"],
        "secp256k1": ["secp256k1/ecdsa"]}


@pytest.fixture(name="folder")
def release_with_an_empty_package(env, monkeypatch):
    needs("gpg", "apt-ftparchive", "dpkg-deb")
    with keyring(env, monkeypatch) as top:
        (top / "package/DEBIAN").mkdir(parents=True)
        (top / "package/DEBIAN").chmod(0o755)
        (top / "package/DEBIAN/control").write_text("Package: sample\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: sample\n")
        for suite in ("bookworm", "trixie", "rpm"):
            (top / "release" / suite).mkdir(parents=True)
            run("dpkg-deb", "--build", top / "package", top / "release" / suite / f"sample.{'rpm' if suite == 'rpm' else 'deb'}")
        (top / "release/sample.tar.gz").touch()
        yield top / "release"


def files(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def test_only_the_signing_key_is_published(folder):
    """The name also matches another person's public key, and a second secret key. The published key alone verifies both kinds of signature."""
    other = generate_key("devops@example.org", "ed25519")
    run("gpg", "--batch", "--yes", "--delete-secret-keys", other)
    for name in ("ops@example.org", "netops@example.org"):
        generate_key(name, "ed25519")
    run(INDEX, folder, "ops@example.org")
    assert run("gpg", "--with-colons", "--show-keys", folder / "raft-kv.asc").stdout.count("pub:") == 1
    run("gpg", "--output", "published.gpg", "--dearmor", "raft-kv.asc", cwd=folder)
    for signed in (["trixie/InRelease"], ["SHA256SUMS.asc", "SHA256SUMS"]):
        run("gpgv", "--keyring", folder / "published.gpg", *signed, cwd=folder)


@pytest.mark.parametrize("kind", WEAK)
def test_a_weak_key_changes_nothing(folder, kind):
    """The build is refused at once, and an existing folder keeps its signatures."""
    run(INDEX, folder, generate_key("site", "ed25519"))
    before, weak = files(folder), generate_key("weak", *WEAK[kind])
    for command in ([INDEX, folder], [ROOT / "packaging/build-release", folder / "new"]):
        result = run(*command, weak, check=False)
        assert result.returncode == 1 and "Debian 13 would reject" in result.stderr and "building" not in result.stderr, result
    assert files(folder) == before


@pytest.mark.expensive
@pytest.mark.parametrize("kind", STRONG | WEAK)
def test_debian_13_judges_a_key_alike(folder, kind):
    """export-key accepts a key exactly if the verifier of Debian 13's apt does, with apt's policy."""
    key = generate_key("site", *(STRONG | WEAK)[kind])
    run("gpg", "--output", "key", "--export", key, cwd=folder)
    run("gpg", "--local-user", key, "--digest-algo", "SHA512", "--output", "signature", "--detach-sign", "sample.tar.gz", cwd=folder)
    verify = "SEQUOIA_CRYPTO_POLICY=/usr/share/apt/default-sequoia.config sqv --keyring /mnt/key --signature-file /mnt/signature /mnt/sample.tar.gz"
    verdict = run("unshare", "--mount", "sh", "-ec", 'mount -n --bind "$1" "$0/mnt"; chroot "$0" sh -c "$2"', prepared("debian-13-system"), folder,
                  verify, check=False)
    assert (verdict.returncode == 0) == (kind in STRONG), verdict
    assert (run(ROOT / "packaging/export-key", key, check=False).returncode == 0) == (kind in STRONG)


@pytest.fixture(name="checkout")
def checkout_with_an_inventory(tmp_path):
    """A repository with the packaging scripts, and with a file that git does not track."""
    needs("git", "dpkg-parsechangelog")
    shutil.copytree(ROOT / "packaging", tmp_path / "tree/packaging")
    shutil.copy(ROOT / "Makefile", tmp_path / "tree")
    run("sh", "-ec", "git init -q; git add .; echo password >inventory.yml", cwd=tmp_path / "tree")
    return tmp_path / "tree"


def build_archive(checkout):
    """Runs build-release until its first build, which a stand-in for mmdebstrap turns into a listing of the source archive."""
    tools = checkout.parent / "bin"
    tools.mkdir()
    (tools / "mmdebstrap").write_text('#!/bin/sh\nfor word; do case $word in *=upload\\ *) set -- $word; tar -tf "$2" | grep -v /packaging/ ;; esac; done; exit 1\n')
    (tools / "mmdebstrap").chmod(0o755)
    (checkout / "packaging/apt-sources").write_text("#!/bin/sh\n")
    script = checkout / "packaging/build-release"
    script.write_text(script.read_text().replace("env -i PATH=", f"env -i PATH={tools}:"))
    return run(script, checkout.parent / "release", check=False).stderr


def test_the_source_archive_has_no_untracked_file(checkout):
    """The archive has the tracked files, and the build names a file that it has left out."""
    said = build_archive(checkout)
    assert "/Makefile\n" in said and "/inventory.yml" not in said and "  inventory.yml" in said, said


@pytest.mark.parametrize("fault", ["rm -rf .git", "echo corrupt >.git/HEAD", "echo corrupt >.git/index"])
def test_no_release_without_git(checkout, fault):
    """Without git's list, the release cannot tell which files are meant to be published, so it fails before any build."""
    run("sh", "-ec", fault, cwd=checkout)
    said = build_archive(checkout)
    assert "git" in said and "building" not in said, said


def test_a_package_never_gets_a_broken_repository(checkout):
    """If git fails in a checkout, the export of the tree fails too, instead of copying .git and the ignored files."""
    (checkout / ".git/HEAD").write_text("corrupt")
    result = run(checkout / "packaging/export-tree", checkout.parent / "copy", env=os.environ | {"SOURCE_DATE_EPOCH": "1"}, check=False)
    assert result.returncode != 0 and not (checkout.parent / "copy/.git").exists(), result
