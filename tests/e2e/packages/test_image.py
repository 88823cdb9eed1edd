"""Tests the container image of `make image` with podman and runc, both as a single container (docs/guides/getting-started.md) and with compose.yaml.

Each test has its own podman instance, with storage in a private tmpfs and an isolated network."""

import contextlib
import json
import os
import pathlib
import re
import select
import subprocess

import pytest
import manual
from cluster import Skip, wait_for
from deadline import DEADLINE_S
from namespaces.hosts import Host
from booted.package_builds import needs, run, scratch
from operating.applications import AppCluster, app
from prerequisites import ROOT, prepared

pytestmark = [pytest.mark.expensive, pytest.mark.xdist_group("image")]
IMAGE = "localhost/raft-kv"

# Lowers the ulimits, because podman's defaults are higher than some hosts allow.
CONTAINERS_CONF = """
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
tmp_dir = "{0}/tmp"
[network]
network_backend = "netavark"
network_config_dir = "{0}/networks"
"""
# The driver vfs would copy and delete the whole image for each container, which takes minutes on a busy disk.
STORAGE_CONF = '[storage]\ndriver = "overlay"\ngraphroot = "{0}/storage"\nrunroot = "{0}/run"\n'


class Engine:
    def __init__(self, env, stack):
        needs("podman", "runc", "docker-compose")
        if os.geteuid() != 0:
            raise Skip("the image is run as root")
        self.archive = f"{prepared('image')}/image.tar"
        self.directory = stack.enter_context(scratch(env))
        (self.directory / "containers.conf").write_text(CONTAINERS_CONF.format(self.directory), encoding="ascii")
        (self.directory / "storage.conf").write_text(STORAGE_CONF.format(self.directory), encoding="ascii")
        host = Host()
        stack.callback(host.close)
        # The temporary directory may itself be on overlayfs, which cannot hold the writable layer of a container.
        (self.directory / "storage").mkdir()
        host.shell(f"mount -n -t tmpfs tmpfs {self.directory}/storage")
        # Podman keeps its addresses and DNS records here, whatever its configuration says.
        host.shell("mkdir -p /run/containers; mount -n -t tmpfs tmpfs /run/containers")
        # A network bridge takes the lowest MAC address of its ports, so a new container can change it. Unless the change is announced,
        # the running containers cannot reach podman's DNS server until their ARP entries expire.
        host.shell("echo 1 >/proc/sys/net/ipv4/conf/all/arp_notify")
        self.enter = [*host.inside(), "env", f"CONTAINERS_CONF={self.directory}/containers.conf",
                      f"CONTAINERS_STORAGE_CONF={self.directory}/storage.conf", f"DOCKER_HOST=unix://{self.directory}/api.sock"]
        stack.callback(self.podman, "rm", "--all", "--force", "--time=0")

    def podman(self, *words, **options):
        return run(*self.enter, "podman", *words, **options)

    def compose(self, *words):
        return run(*self.enter, "docker-compose", "--project-name=kv", "--file", ROOT / "packaging/image/compose.yaml", *words)

    def start(self, stack, *words, **options):
        process = subprocess.Popen([*self.enter, "podman", *words], **options)
        stack.callback(process.wait)
        stack.callback(process.terminate)
        return process


def test_the_two_commands_of_the_manual(env):
    """The `podman run` command in docs/guides/getting-started.md starts three members and an interactive shell.
    A write survives kill -9 of the leader, and leaving the shell ends the container."""
    command = manual.commands("getting-started", "Run it in a container")[1].removeprefix("podman ")
    with contextlib.ExitStack() as stack:
        engine = Engine(env, stack)
        keyboard, terminal = (stack.enter_context(open(fd, "r+b", buffering=0)) for fd in os.openpty())
        words = command.replace("build/raft-kv-image.tar", engine.archive).split()
        podman = engine.start(stack, *words, stdin=terminal, stdout=terminal, stderr=terminal)

        def expect(typed, pattern):
            keyboard.write(typed.encode())
            screen = ""
            while not (found := re.search(pattern, screen, re.S)):
                assert select.select([keyboard], [], [], DEADLINE_S)[0], f"no {pattern!r} in:\n{screen}"
                screen += keyboard.read(1 << 16).decode(errors="replace")
            return found

        leader = expect("", r"3 of 3 members reachable.*?\d  leader [^\n]* (\d+)  [0-9a-f]{16}.*\$ ")[1]
        expect("raftctl put greeting hello\n", r"OK \d+.*\$ ")
        expect(f"kill -9 {leader}; echo get greeting | nc -N -U /run/raft/kv.sock; raftctl status\n", r"VALUE \d+ hello.*2 of 3 members.*\$ ")
        keyboard.write(b"exit\n")
        assert podman.wait(DEADLINE_S) == 0


def test_without_a_terminal(env):
    """The image contains no key and does not run as root. A detached container keeps its data when it is stopped and started."""
    with contextlib.ExitStack() as stack:
        engine = Engine(env, stack)
        assert IMAGE in engine.podman("load", "--input", engine.archive).stdout
        assert engine.podman("run", "--rm", "--network=none", IMAGE, "sh", "-c", "id -un; ls -A /etc/raft").stdout == "raft\n"
        engine.podman("run", "--detach", "--network=none", "--name=trial", IMAGE)
        for words in (["put", "greeting", "hello"], ["get", "greeting"]):
            wait_for(lambda: engine.podman("exec", "trial", "raftctl", *words, check=False).returncode == 0, f"raftctl {words[0]}")
            engine.podman("stop", "trial")
            assert engine.podman("inspect", "--format={{.State.ExitCode}}", "trial").stdout == "0\n"
            engine.podman("start", "trial")


def test_a_container_is_its_own_application(env):
    """With the command of docs/guides/applications.md, the image's user is billing, although its group has the number of another application."""
    recipe = manual.block("applications", "Run an application in a container", "--user")
    with contextlib.ExitStack() as stack:
        engine, cluster = Engine(env, stack), stack.enter_context(AppCluster(env, n_members=1))
        engine.podman("load", "--input", engine.archive)
        images_group = engine.podman("run", "--rm", "--network=none", IMAGE, "id", "-g", "raft").stdout.strip()
        pathlib.Path(cluster.dir, "group").write_text(f"raft-app-payroll:x:{images_group}:\n", encoding="ascii")
        for name in ("billing", "payroll"):
            app(cluster, "add", name)
        stand_ins = f'groupadd() {{ :; }}; getent() {{ echo "$2:x:{cluster.gid("billing")}:"; }}; docker() {{ shift; echo "$@"; }}'
        for user in ("1000", "raft"):
            options = run("sh", "-ec", stand_ins + "\n" + re.sub(r"--user \d+(:\d+)?", f"--user {user}", recipe)).stdout
            words = options.replace("IMAGE", IMAGE).replace("-v /run/raft/app", f"-v {cluster.dir}").split()
            said = engine.podman("run", "--rm", "--network=none", *words, "sh", "-c", "echo whoami | nc -N -U /run/raft/app/apps.sock").stdout
            assert said.split()[2:4] == ["billing", "billing/"], said


def test_compose(env):
    """Three containers form a cluster that serves an application and rejects clients without permission.
    The data survive a killed member and `docker-compose down`."""
    with contextlib.ExitStack() as stack:
        engine = Engine(env, stack)
        engine.podman("load", "--input", engine.archive)
        api = engine.directory / "api.sock"
        engine.start(stack, "system", "service", "--time=0", f"unix://{api}")
        wait_for(pathlib.Path(api).exists, "podman's socket")

        def ask(line, *options):
            # The request is an argument, because podman drops the remaining output of a container that exits without reading its input.
            command = ["run", "--rm", "--network=none", "--user=1000:1000", "--volume=kv_socket:/run/raft", *options, IMAGE]
            return engine.podman(*command, "sh", "-c", 'echo "$0" | nc -N -U /run/raft/kv.sock', line, check=False)

        def up():
            engine.compose("up", "-d")
            members = engine.podman("ps", "--quiet", "--filter=name=member", "--sort=names").stdout.split()
            wait_for(lambda: engine.podman("exec", members[0], "raftctl", "health", check=False).stdout.count(": ready") == 3, "three members")
            return members

        members = up()
        assert ask("put greeting hello", "--group-add=7401").stdout.startswith("OK ")
        assert "Permission denied" in ask("get greeting").stderr
        assert engine.podman("exec", members[1], "sh", "-c", "echo /etc/raft/private/member*").stdout == "/etc/raft/private/member-2.key\n"
        without_keys = "cp /etc/raft/raft.conf /tmp && raftctl --config /tmp/raft.conf --timeout 1000 get greeting"
        assert engine.podman("exec", members[0], "sh", "-c", without_keys, check=False).returncode in (3, 4)

        def status():
            return json.loads(engine.podman("exec", members[0], "raftctl", "status", "--json").stdout)

        wait_for(lambda: status()["failures_tolerated"] == 1, "three healthy voters")
        leader = status()["leader"]
        engine.podman("kill", members[leader - 1])
        assert ask("put greeting again", "--group-add=7401").stdout.startswith("OK ")
        key = engine.podman("exec", members[leader % 3], "cat", "/etc/raft/private/cluster.key").stdout
        engine.compose("down")
        assert engine.podman("exec", up()[leader % 3], "cat", "/etc/raft/private/cluster.key").stdout == key
        assert ask("get greeting", "--group-add=7401").stdout.endswith(" again\n")
        engine.compose("down", "--volumes")
        assert "kv_" not in engine.podman("volume", "ls", "--quiet").stdout
