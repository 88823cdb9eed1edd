"""Debian's Patroni manages two PostgreSQL servers through the HTTP gateway, with the recipe of docs/guides/http.md.

Each of three hosts has a member. The first two also have a bridge, a gateway at its usual address, Patroni and PostgreSQL."""

import contextlib
import glob
import itertools
import json
import os
import pathlib
import secrets
import shutil
import signal
import threading

import pytest
import manual
from agent import Agent
from cluster import Cluster, Process, Skip, wait_for
from namespaces.hosts import CLIENT_PORT, PEER_PORT, HostsCluster
from operating.applications import app
from operating.full_store import expect_full, fill_with_pages
from operating.mixed_cluster import previous_environment, upgrade_hosts
from shown_output import expect_shown
from third_party.other_products import isolated, must, run, running

REST_PORT = 8008
APPLICATION_GID = 50000
AS_POSTGRES = ["setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups"]
# Patroni requires loop_wait + 2 * retry_timeout <= ttl, and a TTL of 20 s is the shortest that it allows.
TIMING = {"ttl": 20, "loop_wait": 2, "retry_timeout": 9}
LEADER_CYCLE = "the leader with the lock"


def postgres_programs():
    found = sorted(glob.glob("/usr/lib/postgresql/*/bin/initdb"))
    if not found or not all(map(shutil.which, ("/usr/bin/patroni", "nft"))) or run(["/usr/bin/python3", "-c", "import consul"]).returncode != 0:
        raise Skip("this needs Debian's patroni, python3-consul, postgresql and nftables; packaging/install-deps installs them")
    return os.path.dirname(found[-1])


class DatabaseHost:
    """`settings` are added to Patroni's dynamic configuration. With `application`, the gateway is confined to that application."""

    def __init__(self, cluster, k, programs, registers=False, settings=None, application=None):
        self.cluster, self.k, self.programs = cluster, k, programs
        self.settings, self.application = settings or {}, application
        self.name = f"db{k}"
        self.dir = pathlib.Path(cluster.dir, self.name)
        self.dir.mkdir()
        shutil.chown(self.dir, "postgres", "postgres")
        self.token = secrets.token_hex(16)
        self.socket = f"{cluster.dir}/{self.name}.sock"
        self.agent = Agent(cluster, self.name, f"10.9.0.{k}", self.socket, cluster.network[k], start=False) if registers else None
        self.write_config()
        self.patroni = None

    def write_config(self):
        address = f"10.9.0.{self.k}"
        rest = {
            "scope": "shop",
            "name": self.name,
            "restapi": {"listen": f"{address}:{REST_PORT}", "connect_address": f"{address}:{REST_PORT}"},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": TIMING | self.settings | {"postgresql": {"use_pg_rewind": True}}, "initdb": ["data-checksums", "no-sync"]},
            "postgresql": {
                "listen": f"{address}:5432", "connect_address": f"{address}:5432", "data_dir": f"{self.dir}/data", "bin_dir": self.programs,
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "pg_hba": ["local all all trust", "host all all 10.9.0.0/24 trust", "host replication all 10.9.0.0/24 trust"],
                "parameters": {"unix_socket_directories": str(self.dir), "shared_buffers": "16MB", "fsync": "off", "log_min_messages": "log"},
                "basebackup": [{"checkpoint": "fast"}, "no-sync"],
            },
        }
        recipe = manual.blocks(manual.section("http", "Patroni"))[0].replace("TOKEN", self.token)
        if self.agent:
            recipe = recipe.replace("register_service: false", "register_service: true")
        (self.dir / "patroni.yml").write_text("\n".join([recipe, *(f"{key}: {json.dumps(value)}" for key, value in rest.items())]))
        (self.dir / "patroni.yml").chmod(0o644)

    def as_postgres(self, *command):
        return self.cluster.inside(self.k, [*AS_POSTGRES, *isolated(self.dir, "env", "-C", self.dir, *command)])

    def start_gateway(self):
        cluster, socket, token = self.cluster, self.socket, pathlib.Path(self.cluster.dir, f"{self.name}.token")
        token.touch(0o600)
        token.write_text(self.token)
        self.bridge = Cluster.make_bridge(cluster, f"{self.name}-bridge", cluster.config, socket)
        wrapper = []
        if self.application:
            socket, wrapper = f"{cluster.dir}/{self.name}-apps.sock", ["setpriv", "--groups", str(APPLICATION_GID)]
            self.bridge.command += ["--app-socket", socket]
            groups = self.dir / "group"
            groups.write_text(f"{pathlib.Path('/etc/group').read_text()}raft-app-{self.application}:x:{APPLICATION_GID}:\n")
            cluster.on(self.k, f"mount --bind {groups} /etc/group")
        command = [*wrapper, cluster.program("raft-http"), "--socket", socket, "--token-file", str(token)]
        command += ["--agent", self.agent.socket] if self.agent else []
        self.gateway = Process(f"{self.name}-gateway", command, f"{cluster.dir}/{self.name}-gateway.log", lambda it: "is ready" in it.log_since_start())
        for process in (self.bridge, self.gateway):
            process.command = cluster.inside(self.k, process.command)
            cluster.processes.append(process)
            process.start()

    @contextlib.contextmanager
    def started(self):
        self.start_gateway()
        if self.agent:
            self.agent.process.start()
        with self.running_patroni():
            yield

    @contextlib.contextmanager
    def running_patroni(self):
        try:
            with running(self.cluster, self.name, self.as_postgres("/usr/bin/patroni", "patroni.yml")) as self.patroni:
                yield
        finally:
            self.stop_postgres()

    def stop_postgres(self):
        """PostgreSQL has a session of its own, so it survives the kill of Patroni's process group."""
        pid_file = self.dir / "data/postmaster.pid"
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            os.kill(int(pid_file.read_text().split()[0]), signal.SIGQUIT)
            wait_for(lambda: not pid_file.exists(), f"PostgreSQL on {self.name} to stop")

    def sql(self, statement):
        """Returns the output, or None if the server is down or rejects the statement."""
        result = run(isolated(self.dir, f"{self.programs}/psql", "-XAtq", "-h", self.dir, "-U", "postgres", "-c", statement))
        return result.stdout.strip() if result.returncode == 0 else None

    def count_in_log(self, text):
        return self.patroni.log_since_start().lower().count(text)

    def wait_leader_cycles(self, count):
        """Waits until Patroni has renewed its leader lock this many more times."""
        goal = self.count_in_log(LEADER_CYCLE) + count
        wait_for(lambda: self.count_in_log(LEADER_CYCLE) >= goal, f"{self.name} to keep its lock", interval=0.2)

    def wait_replica_of(self, primary):
        mark = wait_for(lambda: primary.sql("INSERT INTO writes DEFAULT VALUES RETURNING id"), f"{primary.name} to be primary", interval=0.3)
        query = f"SELECT pg_is_in_recovery() FROM writes WHERE id = {mark} AND EXISTS (SELECT FROM pg_stat_wal_receiver)"
        wait_for(lambda: self.sql(query) == "t", f"{self.name} to replicate from {primary.name}", interval=0.3)

    @contextlib.contextmanager
    def cut_off_from_the_store(self):
        """Also drops Patroni's REST API, or the replica would wait until the primary has stepped down, whatever the store says."""
        rules = "".join(f'iifname "eth0" tcp {end} {{ {PEER_PORT}, {CLIENT_PORT}, {REST_PORT} }} drop; ' for end in ("sport", "dport"))
        self.cluster.on(self.k, f"nft 'table ip cut {{ chain input {{ type filter hook input priority 0; {rules}}}; }}'")
        yield
        self.cluster.on(self.k, "nft delete table ip cut")


@contextlib.contextmanager
def writing_everywhere(hosts):
    """Tries to write to each server in turn. Yields a growing list with the name of the server that accepted each write."""
    accepted, done = [], threading.Event()

    def write():
        while not done.wait(0.2):
            accepted.extend(host.name for host in hosts if host.sql("INSERT INTO writes DEFAULT VALUES") is not None)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield accepted
    finally:
        done.set()
        thread.join()


@contextlib.contextmanager
def leader_killed(cluster):
    leader = cluster.members[cluster.wait_leader()]
    leader.kill()
    yield
    leader.start()


def start_databases(cluster, stack, programs, registers=False):
    """Returns the primary and its replica."""
    os.chmod(cluster.dir, 0o711)
    first, second = hosts = [DatabaseHost(cluster, k, programs, registers) for k in (1, 2)]
    stack.enter_context(first.started())
    first.wait_leader_cycles(1)
    assert first.sql("CREATE TABLE writes (id serial)") is not None
    stack.enter_context(second.started())
    second.wait_replica_of(first)
    return hosts


def wait_names(primary, replica):
    for host in (primary, replica):
        host.agent.wait_resolves("primary.shop", [primary.agent.address])
        host.agent.wait_resolves("replica.shop", [replica.agent.address])


def check_elections_demote_nobody(cluster, primary):
    started = primary.sql("SELECT pg_postmaster_start_time()")
    with leader_killed(cluster):
        primary.wait_leader_cycles(2)
    cluster.wait_agreement()
    silent = cluster.members[cluster.wait_leader()]
    silent.pause()
    primary.wait_leader_cycles(2)
    silent.resume()
    for process in (primary.gateway, primary.agent.process):
        process.kill()
        process.start()
    primary.wait_leader_cycles(2)
    assert primary.count_in_log("demot") == 0 and primary.sql("SELECT pg_postmaster_start_time()") == started


@pytest.mark.elections
@pytest.mark.expensive
@pytest.mark.long
def test_patroni(env):
    """Patroni starts, switches over and fails over, and DNS follows. There are never two primaries, and a raft-kv election demotes nobody."""
    programs = postgres_programs()
    with HostsCluster(env, patient=False) as cluster, contextlib.ExitStack() as stack:
        first, second = hosts = start_databases(cluster, stack, programs, registers=True)

        with writing_everywhere(hosts) as accepted:
            check_elections_demote_nobody(cluster, first)
            wait_names(first, second)

            with leader_killed(cluster):
                said = must(first.as_postgres("/usr/bin/patronictl", "-c", "patroni.yml", "switchover", "--candidate", second.name, "--force"))
                assert "Successfully switched over" in said, said
                first.wait_replica_of(second)
                wait_names(second, first)
            wait_for(lambda: accepted[-1] == second.name, "a write after the switchover", interval=0.2)
            cluster.wait_agreement()

            with second.cut_off_from_the_store():
                wait_for(lambda: accepted[-1] == first.name, "the failover", interval=0.2)
                first.wait_leader_cycles(2)
                first.agent.wait_resolves("primary.shop", [first.agent.address])
            second.wait_replica_of(first)
            wait_names(first, second)

        primaries = [name for name, _ in itertools.groupby(accepted)]
        assert primaries == [first.name, second.name, first.name], f"two primaries accepted writes at the same time: {primaries}"
        leader = cluster.raftctl(*manual.block("http", "Patroni", "raftctl").split()[1:]).stdout.decode()
        assert leader == first.name
        expect_shown("http-patroni-leader", leader)
        env.note(f"{len(accepted)} writes")


@pytest.mark.expensive
def test_patroni_through_the_upgrade(env):
    """The primary keeps its lock through a rolling upgrade from the previous release, and for longer than its TTL afterwards."""
    programs = postgres_programs()
    with HostsCluster(previous_environment(env), patient=False) as cluster, contextlib.ExitStack() as stack:
        first, second = hosts = start_databases(cluster, stack, programs)
        lock = cluster.raftctl("get", "--json", "service/shop/leader").stdout
        upgrade_hosts(cluster, env.bin, {host.k: [host.bridge, host.gateway] for host in hosts}, lambda: first.wait_leader_cycles(1))
        first.wait_leader_cycles(TIMING["ttl"] // TIMING["loop_wait"] + 2)
        second.wait_replica_of(first)
        assert first.count_in_log("demot") == 0
        assert json.loads(cluster.raftctl("get", "--json", "service/shop/leader").stdout)["revision"] == json.loads(lock)["revision"]


def wait_synchronous(cluster, key, primary, standby):
    """Patroni promotes only a standby that its key names, so PostgreSQL's own view is not enough."""

    def is_recorded():
        state = json.loads(cluster.raftctl("get", key).stdout or "{}")
        return (state.get("leader"), state.get("sync_standby")) == (primary.name, standby.name)

    wait_for(is_recorded, f"{standby.name} to be the synchronous standby of {primary.name}", interval=0.3)
    assert primary.sql("SELECT sync_state FROM pg_stat_replication") == "sync"


@pytest.mark.expensive
@pytest.mark.long
@pytest.mark.parametrize("application", [None, "pg"], ids=["no_applications", "applications"])
def test_patroni_in_a_full_store(env, application):
    """In a store that an undeclared cache has filled, Patroni in synchronous mode fails over, regains its standby and switches back."""
    programs = postgres_programs()
    sync_key = f"{application}/service/shop/sync" if application else "service/shop/sync"
    with HostsCluster(env, raft={"store_max": "8MiB"}) as cluster, contextlib.ExitStack() as stack:
        os.chmod(cluster.dir, 0o711)
        for name in (application, "cache") if application else ():
            app(cluster, "add", name)
        first, second = (DatabaseHost(cluster, k, programs, settings={"synchronous_mode": True}, application=application) for k in (1, 2))
        with first.started():  # The end of this block kills the primary.
            first.wait_leader_cycles(1)
            assert first.sql("CREATE TABLE writes (id serial)") is not None
            stack.enter_context(second.started())
            wait_synchronous(cluster, sync_key, first, second)
            fill_with_pages(cluster)
        second.wait_leader_cycles(1)

        stack.enter_context(first.running_patroni())
        wait_synchronous(cluster, sync_key, second, first)
        said = must(second.as_postgres("/usr/bin/patronictl", "-c", "patroni.yml", "switchover", "--candidate", first.name, "--force"))
        assert "Successfully switched over" in said, said
        wait_synchronous(cluster, sync_key, first, second)
        second.wait_replica_of(first)
        expect_full(cluster)
