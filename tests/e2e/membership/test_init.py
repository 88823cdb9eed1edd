"""Tests that `raftctl init` never destroys the setup of a host by accident."""

import pathlib
import re
import shlex
import shutil
import subprocess

import pytest
from cluster import Cluster
from deadline import DEADLINE_S
from operating.key_folder import Folder, folder
from operating.keyed_cluster import WithKeys
from namespaces.offline import offline

FAILED = 4
SAMPLE = pathlib.Path(__file__).resolve().parents[3] / "packaging/raft.conf"
SHOP = ("--name", "shop", "10.0.0.1", "10.0.0.2", "10.0.0.3")
ADDITIONS = "\n# Ask the billing team first.\n[socket billing]\nprefix = billing/ ; since March\nmax = 64MiB\n"


def contents(path):
    """Returns the setup in a folder, without the dated copies."""
    names = ("raft.conf", "authorized_keys", "private/*", "hosts/**/*")
    return {str(file.relative_to(path)): file.read_bytes() for name in names for file in path.glob(name) if file.is_file()}


def install_package(here):
    shutil.copy(SAMPLE, here.path / "raft.conf")
    here.expect("init", "--force", "--keys")


def undo(output):
    commands = re.findall(r"^ {5}(.*)$", output.partition("To undo this command:")[2], re.M)
    assert commands, output
    subprocess.run(["sh", "-ec", "\n".join(commands)], check=True, timeout=DEADLINE_S)


def run_with_mount(env, source, target, config, *words):
    """Runs raftctl in a mount namespace of its own, in which `source` is mounted at `target`."""
    script = f'mount --bind {shlex.quote(str(source))} {shlex.quote(str(target))} && exec "$@"'
    command = ["unshare", "--mount", "sh", "-c", script, "sh", f"{env.bin}/raftctl", "--config", config, *words]
    return subprocess.run(offline(command), capture_output=True, text=True, timeout=DEADLINE_S, check=False)


@pytest.mark.quick
def test_init_replaces_the_sample_and_can_be_repeated(env):
    """The package's sample needs no --force, and the same arguments change nothing the second time, even with --force."""
    with folder(env) as here:
        install_package(here)
        result = here.run("init", *SHOP)
        assert result.returncode == 0 and result.stderr == "" and "undo" not in result.stdout, result
        before = contents(here.path)
        assert sorted(name for name in before if name.startswith("private/")) == ["private/bridge.key", "private/operator.key"]
        assert b"\ndata =" not in before["raft.conf"] and b"[member 4]" not in before["raft.conf"]
        for flags in ((), ("--force",)):
            assert "nothing was changed" in here.expect("init", *flags, *SHOP)
        assert here.run("init", *SHOP[:-1]).returncode == FAILED
        assert contents(here.path) == before and not list(here.path.glob("replaced-*"))
        shutil.copy(SAMPLE, here.path / "raft.conf")
        assert here.run("init", "3").returncode == FAILED, "a real cluster's credentials are protected, also beside the sample"


def test_init_protects_a_sample_that_was_used(env):
    """A sample with another setting, or whose members have data, is somebody's cluster."""
    with folder(env) as here:
        install_package(here)
        config = here.path / "raft.conf"
        (here.path / "lib/raft/2").mkdir(parents=True)
        (here.path / "lib/raft/2/lock").touch()
        result = run_with_mount(env, here.path / "lib", "/var/lib", config, "init", *SHOP)
        assert result.returncode == FAILED and "mv /var/lib/raft/[1-5]" in result.stderr and "rm " not in result.stderr, result
        config.write_text(SAMPLE.read_text(encoding="utf-8").replace("#heartbeat_ms = 100", "heartbeat_ms = 90"), encoding="utf-8")
        result = here.run("init", *SHOP)
        assert result.returncode == FAILED and "--force" in result.stderr, result


def test_init_with_force_can_be_undone(env):
    """Where a member runs, --force warns and keeps copies, and the printed command restores access to the cluster."""
    with WithKeys(env, n_members=1) as cluster:
        path = pathlib.Path(cluster.dir)
        cluster.wait_voters(cluster.ids)
        before = contents(path)
        result = cluster.raftctl("init", "--name", "drill", 2)
        assert result.returncode == FAILED and b"member 1 of cluster e2e is running" in result.stderr, result
        for words in (("--name", "drill", 2), ("--keys",)):
            result = cluster.raftctl("init", "--force", *words)
            assert result.returncode == 0 and b"warning: member 1 of cluster e2e is running" in result.stderr, result
            assert contents(path)["private/operator.key"] != before["private/operator.key"]
            undo(result.stdout.decode())
            assert before.items() <= contents(path).items()
        assert [copies.stat().st_mode & 0o777 for copies in path.glob("replaced-*")] == [0o700, 0o700]
        assert cluster.raftctl("put", "a", "1").returncode == 0


def test_init_with_force_saves_unfinished_files(env):
    """The copies include each NAME.new that an interrupted command has left, in whatever order the directory lists the names."""
    with folder(env) as here:
        here.expect("init", 1)
        for k in range(16):
            for name in (f"{k}.key", f"{k}.key.new")[::1 if k % 2 else -1]:
                (here.path / "private" / name).write_text(name, encoding="ascii")
        before = contents(here.path / "private")
        here.expect("init", "--force", *SHOP)
        (copies,) = here.path.glob("replaced-*")
        assert contents(copies / "private") == before


def test_an_interrupted_init_advises_force(env):
    """The first run has written keys, but no raft.conf."""
    with folder(env) as here:
        here.expect("init", 3)
        for name in ("raft.conf", "authorized_keys"):
            (here.path / name).unlink()
        result = here.run("init", 3)
        assert result.returncode == FAILED and "add --force" in result.stderr, result
        here.expect("init", "--force", 3)


def test_init_keeps_sockets_comments_and_links(env):
    """A new cluster keeps the rest of raft.conf, but not the previous cluster's ports. Undoing it also removes the new credentials."""
    with folder(env) as outer:
        here = Folder(env, outer.path / "the operator's files")
        here.path.mkdir()
        managed = outer.path / "managed.conf"
        old = "# Our site.\n[cluster]\nname = old\nkeyed_ports = none\n[member 1]\npeer = tcp://10.0.0.8:1\nclient = tcp://10.0.0.8:2\n"
        old += "also_peer = tcp://10.0.0.8:3\n" + ADDITIONS
        managed.write_text(old, encoding="utf-8")
        (here.path / "raft.conf").symlink_to("../managed.conf")
        said = here.expect("init", "--force", *SHOP)
        text = managed.read_text(encoding="utf-8")
        assert text.startswith("# Our site.\n[cluster]\nname = shop\n[member 1]") and text.endswith(ADDITIONS), text
        assert "10.0.0.8" not in text and (here.path / "hosts/10.0.0.2/raft.conf").read_text(encoding="utf-8") == text
        undo(said)
        assert (here.path / "raft.conf").is_symlink() and managed.read_text(encoding="utf-8") == old and not here.authorized.exists()


@pytest.mark.quick
def test_init_rejects_a_mounted_configuration_first(env):
    """A raft.conf that is a mount point is reported before any credential is replaced."""
    with folder(env) as here:
        here.expect("init", "1")
        before = contents(here.path)
        config = here.path / "raft.conf"
        result = run_with_mount(env, config, config, config, "init", "--force", *SHOP)
        assert result.returncode == FAILED and "mount point" in result.stderr and result.stdout == "", result
        assert contents(here.path) == before


def test_init_from_cluster_reports_only_what_it_wrote(env):
    """--from-cluster writes through a symbolic link and keeps the file's mode. If it cannot write, it lists no change."""
    with Cluster(env, n_members=2) as cluster:
        cluster.wait_voters(cluster.ids)
        managed, link = pathlib.Path(cluster.dir, "managed.conf"), pathlib.Path(cluster.dir, "link.conf")
        peer, client = cluster.endpoints[1]
        managed.write_text(f"[cluster]\nname = e2e\n[member 1]\npeer = {peer}\nclient = {client}\n{ADDITIONS}", encoding="utf-8")
        managed.chmod(0o640)
        link.symlink_to(managed)
        blocker = pathlib.Path(f"{managed}.new")
        blocker.mkdir()
        update = cluster.with_timeout(("init", "--from-cluster"))
        result = cluster.raftctl(*update, config=link)
        assert result.returncode == FAILED and result.stdout == b"", result
        blocker.rmdir()
        result = cluster.raftctl(*update, config=link)
        assert result.returncode == 0 and b"member 2: added" in result.stdout, result
        text = managed.read_text(encoding="utf-8")
        assert link.is_symlink() and "[member 2]" in text and text.endswith(ADDITIONS) and managed.stat().st_mode & 0o777 == 0o640
