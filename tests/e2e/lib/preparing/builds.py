"""Builds this tree in other ways than `make` does, and builds the previous release from git's history."""

import os
import pathlib
import platform
import re
import shutil
import subprocess
import tempfile

from booted.package_builds import BUILD_TIMEOUT_S, needs, run
from cluster import Skip
from operating.releases import LATER_VERSION
from prerequisites import BUILD, CACHE, ROOT

JOBS = len(os.sched_getaffinity(0))
# The tests need the behaviour of these programs, and not their speed. gcc cannot follow xxHash's forced inlining at -Og.
QUICKLY = ("LTO=", "CFLAGS=-Og -g0 -w -DXXH_NO_INLINE_HINTS=1")


def make(*arguments):
    run("make", "-s", "-C", ROOT, f"-j{JOBS}", *arguments)


def remove(path):
    if path.is_symlink():
        path.unlink()
    elif path.exists():
        shutil.rmtree(path)


def link(path, target):
    remove(path)
    path.symlink_to(target)


def debs(path):
    needs("dpkg-buildpackage", "dh", "lintian")
    run(ROOT / "packaging/build-deb", "--out", path)


def debs_elsewhere(path):
    """Builds the Debian packages in a path with spaces, as somebody with other habits would."""
    needs("dpkg-buildpackage", "dh")
    with tempfile.TemporaryDirectory(prefix="raft-packages-") as home:
        environ = os.environ | {"TZ": "Pacific/Auckland", "LC_ALL": "C.UTF-8", "USER": "somebody", "HOME": home}
        run(ROOT / "packaging/build-deb", "--out", path, "--work", f"{home}/a place with a much longer name", env=environ, umask=0o077)


def rpms(path, *options):
    needs("rpmbuild")
    run(ROOT / "packaging/build-rpm", "--out", path / "my packages", *options)


def release(path):
    """Builds an unsigned release. The tests sign a copy with a key of their own."""
    needs("mmdebstrap", "apt-ftparchive", "micromamba")
    if platform.freedesktop_os_release()["ID"] != "debian":
        raise Skip("this is not Debian")
    run("make", "-s", "-C", ROOT, f"BUILD={path}", "SIGNING_KEY=", "release", timeout=3 * BUILD_TIMEOUT_S)


def image(path):
    needs("mmdebstrap")
    path.mkdir(exist_ok=True)
    run(ROOT / "packaging/image/build-image", BUILD, path / "image.tar")


def arm64(path):
    needs("clang-22", "aarch64-linux-gnu-ld", "qemu-aarch64", "mmdebstrap")
    run(ROOT / "tests/tools/build-arm64", path)


def thread_sanitizer(path):
    make(f"BUILD={BUILD}", "SAN=thread", "CFLAGS=-O0", "programs")
    link(path, BUILD / "san-thread")


def uses_version_or_level(file):
    code = re.sub(rb"/\*.*?\*/|#(ifndef|define) RAFT_LEVEL_MAX\b", b"", file.read_bytes(), flags=re.S)
    return b"RAFT_KV_VERSION" in code or b"RAFT_LEVEL_MAX" in code


def later_release(path, level):
    """Builds this tree as a later version with that feature level. It reuses the ordinary build's objects that depend on neither."""
    sources = (file for top in ("bridge", "common", "daemon", "kv") for file in (ROOT / top).rglob("*") if file.suffix in (".c", ".h", ".def"))
    users = {os.path.relpath(file, ROOT) for file in sources if uses_version_or_level(file)}
    remove(path)
    shutil.copytree(BUILD / "generated", path / "generated")
    for dependencies in (BUILD / "obj").rglob("*.d"):
        built = dependencies.with_suffix(".o").relative_to(BUILD)
        is_affected = users & set(map(os.path.normpath, dependencies.read_text(encoding="utf-8").split()))
        if built.parts[1] != "tests" and not is_affected:
            (path / built).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(BUILD / built, path / built)
    make(f"BUILD={path}", *QUICKLY, "LDFLAGS=-fno-lto", f"VERSION={LATER_VERSION}", f"CPPFLAGS=-DRAFT_LEVEL_MAX={level}u",
         *(path / program for program in ("raftd", "raft-bridge", "raftctl")))


def cached_build(kind, commit):
    """Returns the place in the cache for a build of that commit, which fits only the libraries of this host's distribution."""
    needs("git")
    in_history = subprocess.run(["git", f"--git-dir={ROOT}/.git", "cat-file", "-e", commit], capture_output=True, check=False).returncode == 0
    if not in_history:
        raise Skip(f"git's history does not reach back to {commit}")
    system = platform.freedesktop_os_release()
    return CACHE / f"{kind}-{commit}-{system['ID']}-{system.get('VERSION_ID', 'rolling')}"


def release_programs(path, commit):
    folder = cached_build("programs", commit)
    run(ROOT / "tests/tools/build-revision", commit, folder, *QUICKLY)
    link(path, folder)


def release_packages(path, kind, commit, build):
    """Calls build(scripts, folder) with that commit's folder packaging/, unless the cache has the packages."""
    folder = cached_build(kind, commit)
    if not folder.exists():
        with tempfile.TemporaryDirectory(prefix="part-", dir=CACHE) as name:
            work = pathlib.Path(name)
            run("git", "-C", ROOT, "archive", "--prefix=source/", f"--output={work}/source.tar", commit)
            run("tar", "-x", "-C", work, "-f", work / "source.tar")
            build(work / "source/packaging", work / kind)
            (work / kind).rename(folder)
    link(path, folder)


def release_debs(path, commit):
    needs("dpkg-buildpackage", "dh")
    environ = os.environ | {"LTO": "", "DEB_BUILD_OPTIONS": f"nocheck noopt noautodbgsym parallel={JOBS}"}
    release_packages(path, "debs", commit, lambda scripts, out: run(scripts / "build-deb", "--out", out, "--work", out.with_name("work"), env=environ))


def release_rpms(path, commit):
    needs("rpmbuild")
    release_packages(path, "rpms", commit, lambda scripts, out: run(scripts / "build-rpm", "--out", out / "packages", "--unoptimised"))
