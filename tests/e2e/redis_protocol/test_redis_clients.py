"""Runs Redis client libraries with their default settings against the bridge. The test programs are in tests/redis/clients."""

import os
import pathlib
import shutil
import subprocess

import pytest
from cluster import Cluster, Skip, wait_for
from deadline import DEADLINE_S
from injection.held_socket import held_bridge
from prerequisites import prepared
from system_python import PYTHON

CLIENTS = pathlib.Path(__file__).resolve().parents[2] / "redis/clients"
COUNTS = 50  # Each client must make this many increments after each fault.


def run(command, timeout=DEADLINE_S, **options):
    result = subprocess.run(command, capture_output=True, timeout=timeout, check=False, **options)
    assert result.returncode == 0, f"{command}: {result}"


class Client:
    """Runs a program that increments its own counter. tests/redis/clients/README.md describes the output."""

    def __init__(self, cluster, path, name, command):
        self.name = name
        self.output = f"{cluster.dir}/client-{name}.out"
        self.errors = f"{cluster.dir}/client-{name}.err"
        with open(self.output, "wb") as output, open(self.errors, "wb") as errors:
            self.process = subprocess.Popen([*command, path, name], stdin=subprocess.DEVNULL, stdout=output, stderr=errors)

    def lines(self):
        status = self.process.poll()
        assert status in (None, 0), f"{self.name} ended with {status}: {pathlib.Path(self.errors).read_text(errors='replace')[-2000:]}"
        return pathlib.Path(self.output).read_text(errors="replace").splitlines()

    def again(self):
        """Returns the output lines that report a reconnect."""
        return [line for line in self.lines() if line.startswith("again")]

    def finish(self, value):
        """Checks that the program counted up to `value`, and that no increment was lost or applied twice."""
        assert self.process.wait(DEADLINE_S) == 0, f"{self.name}: {self.lines()[-3:]}"
        numbers = [int(line) for line in self.lines() if not line.startswith("again")]
        assert numbers == list(range(1, len(numbers) + 1)) or self.again(), f"{self.name} did not count in order"
        assert numbers[-1] == value, f"{self.name}: the store has {value}, the client {numbers[-1]}"


def wait_counts(clients):
    """Waits until each program has printed COUNTS more lines."""
    goals = {client: len(client.lines()) + COUNTS for client in clients}
    for client, goal in goals.items():
        wait_for(lambda: len(client.lines()) >= goal, f"{client.name} to count", interval=0.05)


def check_faults(env, commands):
    """Runs all client programs concurrently, while the leader is killed and the bridge is restarted."""
    with Cluster(env, n_members=3) as cluster:
        bridge, path = held_bridge(cluster)
        clients = [Client(cluster, path, name, command) for name, command in commands.items()]
        try:
            wait_counts(clients)
            cluster.members[cluster.wait_leader()].kill()
            wait_counts(clients)
            for client in clients:
                assert not client.again(), f"{client.name} noticed that a member died: {client.again()}"
            bridge.stop()
            bridge.start()
            wait_counts(clients)
            with cluster.connect() as connection:
                connection.ask("put", "stop", "1")
                for client in clients:
                    client.process.wait(DEADLINE_S)
                    client.finish(int(connection.ask("get", f"count/{client.name}")[2]))
        finally:
            for client in clients:
                client.process.kill()
                client.process.wait()
        env.note(", ".join(f"{client.name} {len(client.lines())}, again {len(client.again())}" for client in clients))


@pytest.fixture
def folder(tmp_path):
    """A folder with the Node programs and their libraries."""
    (tmp_path / "node_modules").symlink_to(prepared("npm-clients") / "node_modules")
    for file in [CLIENTS / "package.json", *CLIENTS.glob("*.js")]:
        shutil.copy(file, tmp_path)
    return tmp_path


@pytest.mark.elections
def test_python(env):
    """redis-py can use strings, transactions, scans and locks, and loses no write when the leader dies or the bridge restarts."""
    check_faults(env, {"redis-py": [PYTHON, CLIENTS / "client.py"]})


def test_libraries_with_scripts(env):
    """The Lua scripts of django-redis and Symfony's locks either work as with Redis, or raise an exception in the program."""
    if not pathlib.Path("/usr/share/php/Symfony/Component/Lock").exists():
        raise Skip("only Debian has both as packages")
    with Cluster(env, n_members=3) as cluster:
        run([PYTHON, CLIENTS / "django_cache.py", cluster.socket])
        run(["php", CLIENTS / "symfony_lock.php", cluster.socket])


@pytest.mark.parametrize("library", ["Predis", "phpredis"])
def test_symfony_takes_no_error_for_a_lock(env, library):
    """Without a leader, Symfony's lock raises an exception, although Symfony turns the exceptions of Predis off."""
    if not pathlib.Path("/usr/share/php/Symfony/Component/Lock").exists():
        raise Skip("only Debian has Symfony as a package")
    if library == "Predis" and subprocess.run(["php", "-r", "require 'Predis/autoload.php';"], capture_output=True, check=False).returncode:
        raise Skip("php-predis is not installed")
    with Cluster(env, n_members=1, bridge={"redis_timeout_ms": 200}) as cluster:
        cluster.members[1].stop()
        run(["php", CLIENTS / "symfony_errors.php", cluster.socket, library])


@pytest.mark.elections
@pytest.mark.long
def test_other_languages(env, folder):
    """hiredis, phpredis, redis-rb, node-redis, ioredis and connect-redis lose no write when the leader dies or the bridge restarts."""
    program = folder / "hiredis"
    run([os.environ.get("CC", "cc"), "-Wall", "-Wextra", "-Werror", "-o", program, CLIENTS / "client.c", "-lhiredis"])
    commands = {"hiredis": [program], "phpredis": ["php", CLIENTS / "client.php"], "redis-rb": ["ruby", CLIENTS / "client.rb"]}
    commands |= {name: ["node", folder / f"{name}.js"] for name in ("node-redis", "ioredis", "connect-redis")}
    check_faults(env, commands)


@pytest.mark.elections
@pytest.mark.expensive
def test_rate_limiters(env, folder):
    """Rate limiters and the lock library warlock enforce their limits. Under faults, no increment is lost or applied twice.
    The limiters are those of Flask, Express, Fastify and NestJS, and rate-limiter-flexible."""
    names = ("rate-limit-redis", "rate-limit-redis-4.3", "rate-limit-redis-4.0", "fastify", "fastify-rate-limit-10", "flexible", "nest")
    commands = {name: ["node", folder / "limiters.js"] for name in names} | {"warlock": ["node", folder / "warlock.js"]}
    if pathlib.Path("/usr/lib/python3/dist-packages").exists():  # Flask-Limiter is available as a package only on Debian.
        commands["flask"] = [PYTHON, CLIENTS / "limiter.py"]
    check_faults(env, commands)
