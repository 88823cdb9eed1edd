"""OpenTofu, Vault, Traefik, the consul command and nginx use the HTTP gateway, with the recipes of docs/guides/http.md."""

import concurrent.futures
import contextlib
import http.server
import json
import os
import pathlib
import random
import re
import shlex
import shutil
import ssl
import threading

import pytest
import manual
from agent import Agent
from cluster import Cluster, Skip, free_ports, wait_for, words_ok, words_value
from deadline import DEADLINE_S
from third_party.conda_programs import conda_program
from gateway import RESERVED, Gateway, value_of
from injection.held_socket import held_bridge, hold_port
from operating.full_store import expect_full, fill_with_pages
from operating.mixed_cluster import previous_environment, upgrade_hosts
from shown_output import expect_shown
from third_party.other_products import fetch, isolated, must, real_consul, run, running


def recipe(heading, gateway, block=0, page="http"):
    """Returns a code block of the manual, with this gateway's address and token."""
    text = manual.blocks(manual.section(page, heading))[block]
    text = text.replace("127.0.0.1:8500", f"127.0.0.1:{gateway.port}").replace('"TOKEN"', f'"{gateway.token}"')
    return text.replace("$(head -n 1 /etc/raft/private/http.token)", gateway.token)


def raftctl_of_recipe(cluster, heading):
    """Runs the raftctl command with which a recipe checks its result, and returns the output."""
    return cluster.raftctl(*manual.block("http", heading, "raftctl").split()[1:]).stdout.decode()


def with_certificate(text, folder, name):
    """Makes the certificate that a recipe needs, and returns the recipe with its paths."""
    if not os.path.exists(f"{folder}/{name}.crt"):
        must(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=kv.example", "-addext", "subjectAltName=DNS:kv.example,IP:127.0.0.1",
              "-keyout", f"{folder}/{name}.key", "-out", f"{folder}/{name}.crt"])
    return text.replace("/etc/ssl/private", folder).replace("/etc/ssl", folder)


def kill_leader(cluster):
    leader = cluster.wait_leader()
    cluster.members[leader].kill()
    cluster.wait_leader(other_than=leader)
    cluster.members[leader].start()


def restart(gateway):
    gateway.process.kill()
    gateway.process.start()


# The provisioner keeps a run, and so its lock, until the file `go` exists.
TOFU_RESOURCES = """
resource "terraform_data" "text" {
  input            = file("text")
  triggers_replace = filesha256("text")
  provisioner "local-exec" {
    command = "touch applying; until [ -e go ]; do sleep 0.1; done"
  }
}
output "digest" {
  value = sha256(terraform_data.text.output)
}
"""


@pytest.mark.elections
def test_opentofu(env):
    """OpenTofu locks its state across an election, stores a state above 1 MiB, and has workspaces."""
    program = conda_program("tofu")
    with Cluster(env, n_members=3) as cluster:
        gateway = Gateway(cluster)
        folder = pathlib.Path(cluster.dir, "tofu")
        folder.mkdir()
        (folder / "main.tf").write_text(recipe("OpenTofu and Terraform", gateway) + TOFU_RESOURCES, encoding="ascii")
        (folder / "text").write_text("small", encoding="ascii")

        def tofu(*words):
            return isolated(cluster.dir, program, f"-chdir={folder}", *words, CONSUL_HTTP_TOKEN=gateway.token, TF_CLI_ARGS="-no-color")

        (folder / "go").touch()
        steps = recipe("OpenTofu and Terraform", gateway, 1)
        must(isolated(cluster.dir, "sh", "-ec", steps, PATH=f"{os.path.dirname(program)}:/usr/bin:/bin"), cwd=folder, input="yes\n")
        with cluster.connect() as client:
            assert b'"small"' in words_value(client.ask("get", b"tofu/shop"))[1]
        expect_shown("http-tofu-state", raftctl_of_recipe(cluster, "OpenTofu and Terraform"))

        large = random.Random(1).randbytes(400_000).hex()  # The state has it twice.
        (folder / "text").write_text(large, encoding="ascii")
        for name in ("go", "applying"):
            (folder / name).unlink()
        with running(cluster, "tofu", tofu("apply", "-auto-approve")) as first:
            wait_for(lambda: (folder / "applying").exists() or not first.running(), "the first run to apply its plan")
            kill_leader(cluster)
            second = run(tofu("plan"))
            assert second.returncode == 1 and "Error acquiring the state lock" in second.stderr, second.stderr
            (folder / "go").touch()
            first.wait_exit(0)
        state = must(tofu("state", "pull"))
        assert len(state) > 1 << 20 and json.loads(state)["resources"][0]["instances"][0]["attributes"]["output"]["value"] == large
        assert "No changes" in must(tofu("plan", "-detailed-exitcode"))

        must(tofu("workspace", "new", "staging"))
        assert must(tofu("workspace", "list")).split() == ["default", "*", "staging"]
        must(tofu("workspace", "select", "default"))
        must(tofu("workspace", "delete", "staging"))
        assert must(tofu("workspace", "list")).split() == ["*", "default"]


class Vault:
    """One Vault node with its own bridge and gateway, whose sockets stay open as under systemd."""

    def __init__(self, cluster, name, program, registers=False):
        self.bridge, path = held_bridge(cluster, f"{name}-bridge")
        self.agent = Agent(cluster, name, socket=path) if registers else None
        self.gateway = Gateway(cluster, f"{name}-gateway", path, agent=self.agent)
        hold_port(self.gateway)
        self.port, cluster_port = free_ports(2)
        config = pathlib.Path(cluster.dir, f"{name}.hcl")
        text = "\n".join(recipe("Vault", self.gateway, block) for block in range(3 if registers else 2))
        text = text.replace("10.0.0.1:8200", f"127.0.0.1:{self.port}").replace("10.0.0.1:8201", f"127.0.0.1:{cluster_port}")
        config.write_text(with_certificate(text, cluster.dir, "vault"), encoding="ascii")
        self.tls = ssl.create_default_context(cafile=f"{cluster.dir}/vault.crt")
        self.command = isolated(cluster.dir, program, "server", "-config", config, DBUS_SESSION_BUS_ADDRESS="disabled:")

    def call(self, method, path, body=None, token=""):
        status, text, _ = fetch(self.port, method, f"/v1/{path}", body, {"X-Vault-Token": token}, self.tls)
        assert status in (200, 204), f"{method} {path}: {status} {text}"
        return json.loads(text or "{}")

    def wait_name(self, tag, *nodes):
        """The nodes share an address, so only their ports tell them apart."""
        ports = [node.port for node in nodes]
        wait_for(lambda: [value[-2] for value in self.agent.resolve(f"{tag}.vault", "SRV")] == ports, f"{tag}.vault to be {ports}", interval=0.2)

    def wait_state(self, state):
        status = {"uninitialized": 501, "sealed": 503, "standby": 429, "active": 200}[state]
        wait_for(lambda: fetch(self.port, "GET", "/v1/sys/health", tls=self.tls)[0] == status, f"Vault to be {state}", timeout=2 * DEADLINE_S, interval=0.2)


def initialise_vault(first, second):
    """Makes the first node active and the second its standby, and returns the root token."""
    first.wait_state("uninitialized")
    created = first.call("PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1})
    token = created["root_token"]
    for node, state in ((first, "active"), (second, "standby")):
        node.wait_state("sealed")
        node.call("PUT", "sys/unseal", {"key": created["keys"][0]})
        node.wait_state(state)
    first.call("POST", "sys/mounts/secret", {"type": "kv"}, token)
    return token


@pytest.mark.elections
def test_vault(env):
    """Vault's active node stays active through an election. After it is killed, the standby takes over its secrets and its name in DNS."""
    program = conda_program("vault")
    with Cluster(env, n_members=3) as cluster:
        first, second = (Vault(cluster, name, program, registers=True) for name in ("vault-1", "vault-2"))
        with running(cluster, "vault-1", first.command) as active, running(cluster, "vault-2", second.command):
            token = initialise_vault(first, second)
            expect_shown("http-vault-lock", raftctl_of_recipe(cluster, "Vault"))
            first.call("PUT", "secret/before", {"password": "one"}, token)
            kill_leader(cluster)
            first.call("PUT", "secret/after", {"password": "two"}, token)
            assert first.call("GET", "sys/leader")["is_self"] and not second.call("GET", "sys/leader")["is_self"]
            assert "leadership lost" not in active.log_since_start()
            second.wait_name("active", first)
            first.wait_name("standby", second)

            active.kill()
            first.gateway.process.kill()
            second.wait_state("active")
            for node in (first, second):
                node.wait_name("active", second)
                node.wait_name("standby")
            assert second.call("LIST", "secret", token=token)["data"]["keys"] == ["after", "before"]
            assert [second.call("GET", f"secret/{name}", token=token)["data"]["password"] for name in ("before", "after")] == ["one", "two"]
            second.call("DELETE", "secret/before", token=token)
            assert second.call("LIST", "secret", token=token)["data"]["keys"] == ["after"]


@pytest.mark.expensive
def test_vault_fails_over_in_a_full_store(env):
    """Vault has too many secrets for its whole folder to get the reserve, but the new active node writes only near its lock."""
    program = conda_program("vault")
    with Cluster(env, n_members=1, raft={"store_max": "8MiB"}) as cluster:
        first, second = (Vault(cluster, name, program) for name in ("vault-1", "vault-2"))
        with running(cluster, "vault-1", first.command) as active, running(cluster, "vault-2", second.command):
            token = initialise_vault(first, second)
            for number in range(300):
                first.call("PUT", f"secret/{number}", {"password": "one"}, token)
            fill_with_pages(cluster)
            active.stop()
            second.wait_state("active")
            assert second.call("GET", "secret/0", token=token)["data"]["password"] == "one"
            expect_full(cluster)


def wait_renewal(cluster, session):
    """Waits until the session's client has renewed its lease."""
    seen = []

    def has_grown():
        seen.append(json.loads(cluster.raftctl("lease", "show", "--json", f"{RESERVED}session/{session}").stdout)["left_ms"])
        return seen[-1] > min(seen)

    wait_for(has_grown, "a renewal", interval=0.5)


@pytest.mark.expensive
def test_vault_through_the_upgrade(env):
    """Vault's active node keeps its session through a rolling upgrade from the previous release. It can then hand over to the standby."""
    program = conda_program("vault")
    with Cluster(previous_environment(env), n_members=3) as cluster:
        first, second = (Vault(cluster, name, program) for name in ("vault-1", "vault-2"))
        with running(cluster, "vault-1", first.command) as active, running(cluster, "vault-2", second.command):
            token = initialise_vault(first, second)
            lock = first.gateway.get("vault/core/lock")

            def check_still_active():
                first.call("PUT", "secret/a", {"password": "one"}, token)
                assert second.gateway.get("vault/core/lock") == lock and "leadership lost" not in active.log_since_start()

            upgrade_hosts(cluster, env.bin, {k: [node.bridge, node.gateway.process] for k, node in ((1, first), (2, second))}, check_still_active)
            wait_renewal(cluster, lock["Session"])
            check_still_active()
            active.stop()
            second.wait_state("active")
            assert second.call("GET", "secret/a", token=token)["data"]["password"] == "one"


class Backend(http.server.BaseHTTPRequestHandler):
    """Replies with its own address."""

    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(self.server.server_address[0].encode())

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def backend(address, port):
    with http.server.ThreadingHTTPServer((address, port), Backend) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield
        finally:
            server.shutdown()


@contextlib.contextmanager
def requesting(ask):
    """Yields the growing list of replies to a steady stream of requests."""
    replies, done = [], threading.Event()

    def repeat():
        while not done.wait(0.01):
            replies.append(ask())

    with concurrent.futures.ThreadPoolExecutor() as pool:
        stream = pool.submit(repeat)
        try:
            yield replies
        finally:
            done.set()
        stream.result()


def check_traefik_loses_no_request(cluster, gateway, agents, port):
    backend_port, = free_ports(1)
    near, far = agents

    def raftctl(agent, line):
        """raftctl expects the definitions beside its configuration, and the agent's socket beside that of the bridge."""
        settings = pathlib.Path(cluster.config).read_text(encoding="ascii")
        assert cluster.socket in settings
        (agent.dir / "raft.conf").write_text(settings.replace(cluster.socket, f"{os.path.dirname(agent.socket)}/kv.sock"), encoding="ascii")
        must([cluster.program("raftctl"), "--config", agent.dir / "raft.conf", *shlex.split(line.replace("\\\n", ""))[1:]])

    def ask():
        return fetch(port, "GET", "/", headers={"Host": "shop.example"})[:2]

    def wait_served_by(*serving):
        start, wanted = len(replies), {(200, agent.address.encode()) for agent in serving}
        wait_for(lambda: len(replies) > start + 20 and set(replies[-20:]) == wanted, f"replies from {wanted}", interval=0.1)

    with backend(near.address, backend_port), contextlib.ExitStack() as far_backend:
        far_backend.enter_context(backend(far.address, backend_port))
        for agent in agents:
            raftctl(agent, recipe("Traefik", gateway, 1).replace("8080", str(backend_port)))
        wait_for(lambda: ask()[0] == 200, "the route from the tags", interval=0.1)
        status = must(isolated(cluster.dir, "sh", "-ec", recipe("Traefik", gateway, 2).replace(":80/", f":{port}/")))
        assert status == "200\n"
        expect_shown("http-traefik-status", status)
        with requesting(ask) as replies:
            wait_served_by(near, far)
            kill_leader(cluster)
            wait_served_by(near, far)
            raftctl(far, "raftctl service drain web")
            wait_served_by(near)
            far_backend.close()
            for process in (gateway.process, near.process):
                process.kill()
                wait_served_by(near)
                process.start()
            far_backend.enter_context(backend(far.address, backend_port))
            raftctl(far, "raftctl service drain web --off")
            wait_served_by(near, far)
    assert {status for status, _ in replies} == {200}
    cluster.env.note(f"{len(replies)} requests")


@pytest.mark.elections
def test_traefik(env):
    """Traefik follows routes in keys and in tags. It loses no request to a drain, an election, or a restart of gateway and agent."""
    program = conda_program("traefik")
    with Cluster(env, n_members=3) as cluster, cluster.connect() as client:
        agents = [Agent(cluster, f"host{k}", f"127.0.0.{k}") for k in (1, 2)]
        gateway = Gateway(cluster, agent=agents[0])
        port, = free_ports(1)
        config = pathlib.Path(cluster.dir, "traefik.yml")
        rest = {
            "  providersThrottleDuration": "100ms",  # This line and the next one continue the recipe's providers.
            "  consul": {"endpoints": [f"127.0.0.1:{gateway.port}"], "token": gateway.token},
            "global": {"checkNewVersion": False, "sendAnonymousUsage": False},
            "entryPoints": {"web": {"address": f"127.0.0.1:{port}"}},
            "ping": {"manualRouting": True},
        }
        config.write_text("\n".join([recipe("Traefik", gateway), *(f"{key}: {json.dumps(value)}" for key, value in rest.items())]), encoding="ascii")

        def add_route(name):
            words_ok(client.ask("put", f"traefik/http/routers/{name}/service", "ping@internal"))
            words_ok(client.ask("put", f"traefik/http/routers/{name}/rule", f"Path(`/{name}`)"))

        def wait_status(name, status):
            wait_for(lambda: fetch(port, "GET", f"/{name}")[0] == status, f"status {status} for the route {name}", interval=0.1)

        add_route("first")
        with running(cluster, "traefik", isolated(cluster.dir, program, f"--configFile={config}")):
            wait_status("first", 200)
            for name, fault in (("second", lambda: kill_leader(cluster)), ("third", lambda: restart(gateway))):
                wait_status(name, 404)
                fault()
                add_route(name)
                wait_status(name, 200)
            client.ask("delete", "-p", "traefik/http/routers/first/")
            wait_status("first", 404)
            wait_status("second", 200)
            check_traefik_loses_no_request(cluster, gateway, agents, port)


@pytest.mark.elections
def test_consul_command(env):
    """consul kv, services, catalog and maint work. consul lock admits one job across two gateways, and its semaphore two."""
    program = conda_program("consul")
    with Cluster(env, n_members=3) as cluster:
        gateways = [Gateway(cluster, "gateway-1", agent=Agent(cluster)), Gateway(cluster, "gateway-2")]

        def consul(*words, gateway=gateways[0]):
            return isolated(cluster.dir, program, *words, CONSUL_HTTP_ADDR=f"127.0.0.1:{gateway.port}", CONSUL_HTTP_TOKEN=gateway.token)

        must(consul("kv", "put", "-flags=42", "app/name", "café au lait"))
        must(consul("kv", "put", "app/db/port", "5432"))
        assert cluster.raftctl("get", "app/name").stdout.decode() == "café au lait"
        assert must(consul("kv", "get", "-keys", "app/")).split() == ["app/db/", "app/name"]
        details = dict(line.split(maxsplit=1) for line in must(consul("kv", "get", "-detailed", "app/name")).splitlines())
        assert details["Flags"] == "42", details
        cas = consul("kv", "put", "-cas", f"-modify-index={details['ModifyIndex']}", "-flags=43", "app/name", "tea")
        assert [run(cas).returncode for _ in range(2)] == [0, 1]
        exported = must(consul("kv", "export", "app/"))
        must(consul("kv", "delete", "-recurse", "app/"))
        assert "No key exists" in run(consul("kv", "get", "app/name")).stderr
        must(consul("kv", "import", "-"), input=exported)
        assert must(consul("kv", "export", "app/")) == exported and [entry["flags"] for entry in json.loads(exported)] == [0, 43]

        must(consul("services", "register", "-name=web", "-port=80", "-tag=a", "-tag=b", "-meta=zone=x"))
        assert must(consul("catalog", "services", "-tags")).split() == ["web", "a,b"]
        assert must(consul("catalog", "nodes", "-service=web")).split()[-2:] == ["127.0.0.1", "dc1"]
        must(consul("maint", "-enable", "-service=web", "-reason=new disk"))
        assert "new disk" in must(consul("maint"))
        must(consul("services", "deregister", "-id=web"))
        assert must(consul("catalog", "services")) == ""
        assert "install the package raft-kv-agent" in run(consul("catalog", "services", gateway=gateways[1])).stderr

        missing = manual.section("http", "What is missing")
        for command in ("members", "info"):
            assert run(consul(command)).returncode != 0 and f"`consul {command}`" in missing

        for limit in (1, 2):
            events = pathlib.Path(cluster.dir, f"events-{limit}")
            events.touch()
            job = f"echo 1 >>{events}; until [ -e {events}.go ]; do sleep 0.1; done; echo -1 >>{events}"
            with contextlib.ExitStack() as stack:
                commands = [consul("lock", "-verbose", f"-n={limit}", f"locks/{limit}", job, gateway=gateways[k % 2]) for k in range(3)]
                jobs = [stack.enter_context(running(cluster, f"lock-{limit}-{k}", command)) for k, command in enumerate(commands)]
                wait_for(lambda: all("Attempting lock acquisition" in each.log_since_start() for each in jobs), "all jobs to compete")
                wait_for(lambda: len(events.read_text().split()) >= limit, "the first jobs to run")
                kill_leader(cluster)
                pathlib.Path(f"{events}.go").touch()
                for each in jobs:
                    each.wait_exit(0)
            steps = [int(word) for word in events.read_text().split()]
            assert len(steps) == 6 and max(sum(steps[:k]) for k in range(6)) == limit, steps


def write_consul_files(folder):
    """Writes a folder as Consul's users have it: settings, ordinary definitions, and two that raft-agent rejects."""
    closed = f"localhost:{free_ports(1)[0]}"
    http_check = {"id": "api", "name": "API", "http": f"http://{closed}/up", "method": "HEAD", "header": {"X-A": ["b"]}, "interval": "10s", "timeout": "1s"}
    files = {
        "consul": {"log_level": "warn"},
        "my web": {"service": {"name": "web", "tags": ["v1"], "port": 80, "meta": {"a": "b"}, "enable_tag_override": False, "check": http_check}},
        "db": {"services": [{"id": "db1", "name": "db", "address": "db.example", "port": 5432, "weights": {"passing": 5, "warning": 1}},
                            {"id": "db2", "name": "db", "checks": [{"tcp": closed, "interval": "5s"}, {"ttl": "1m", "notes": "n"}]}]},
        "acl": {"service": {"name": "acl", "token": "secret"}},
        "rpc": {"service": {"name": "rpc", "check": {"grpc": closed, "interval": "10s"}}},
        "disk": {"check": {"name": "disk", "ttl": "1m"}},
        "mail": {"Service": {"Name": "mail", "Port": 25}},
    }
    folder.mkdir()
    for name, content in files.items():
        (folder / f"{name}.json").write_text(json.dumps(content, indent=2), encoding="ascii")


def test_move_from_consul(env):
    """The manual's commands move the names, keys and services of a running Consul, and a lock that was used there works afterwards."""
    program = conda_program("consul")
    with Cluster(env, n_members=1) as cluster:
        names = re.search('"OPTIONS=(.*)"', manual.block("special-setups", "Move from Consul", "OPTIONS"))[1].split()
        edited = re.search(r"`systemctl edit ([^`]*)`", manual.section("special-setups", "Move from Consul"))[1].split()
        for unit in ("raft-http", "raft-http@", "raft-agent"):
            assert unit in edited, unit
            assert re.search(r"(?m)^ExecStart=.* \$OPTIONS$", (manual.ROOT / f"systemd/{unit}.service").read_text(encoding="utf-8")), unit
        agent, folder = Agent(cluster, start=False, options=names), pathlib.Path(cluster.dir, "consul.d")
        gateway = Gateway(cluster, agent=agent, options=names)
        write_consul_files(folder)

        def shell(script, port, **variables):
            path = f"{os.path.dirname(program)}:/usr/bin:/bin"
            return must(isolated(cluster.dir, "sh", "-ec", script, PATH=path, CONSUL_HTTP_ADDR=f"127.0.0.1:{port}", **variables), cwd=cluster.dir)

        lock_flags = 3304740253564472344  # Lock clients reject a key without these flags.
        keys = {"app/": b"", "app/caf%C3%A9%20100%25": bytes(range(256)), "large": b"x" * (512 << 10), f"job/.lock?flags={lock_flags}": b""}
        with real_consul(cluster, program, "-config-dir", folder) as port:
            services, checks = (json.loads(fetch(port, "GET", f"/v1/agent/{what}")[1]) for what in ("services", "checks"))
            assert all(fetch(port, "PUT", f"/v1/kv/{key}", value)[0] == 200 for key, value in keys.items())
            shell(recipe("Move from Consul", gateway, 1, page="special-setups"), port)
        expect_shown("http-consul-import", shell(recipe("Move from Consul", gateway, 3, page="special-setups"), gateway.port))
        assert {key: value_of(gateway.get(key)) for key in keys} == keys
        assert shell("consul lock job echo done", gateway.port, CONSUL_HTTP_TOKEN_FILE=gateway.token_file) == "done\n"

        copy, _, health = recipe("Move from Consul", gateway, 4, page="special-setups").splitlines()
        shell(copy.replace("/etc/consul.d", str(folder)).replace("/etc/raft/services", str(agent.services)).replace("raft-agent", str(os.getgid())), gateway.port)
        agent.process.start()
        said = cluster.raftctl(*health.split()[1:]).stdout.decode()
        assert "rpc.json" in said and "'grpc'" in said and "acl.json" not in said and "consul.json" not in said, said
        assert "disk.json" in said and "'check'" in said, said
        del services["rpc"], checks["service:rpc"], checks["disk"]
        assert gateway.request("GET", "/v1/agent/services").json() == {id: service | {"Datacenter": "prod"} for id, service in services.items()}
        assert gateway.request("GET", "/v1/agent/checks?dc=prod").json().keys() == checks.keys()


def test_tls_proxy(env):
    """Behind the manual's nginx configuration, clients need the token, Prometheus gets the metrics, and OpenTofu saves a state above 2 MB."""
    nginx = shutil.which("nginx", path="/usr/sbin:/usr/bin")
    if not nginx or not shutil.which("openssl"):
        raise Skip("there is no nginx or no openssl here; packaging/install-deps installs them")
    with Cluster(env, n_members=1, sockets={"ci": {"prefix": "ci/", "path": "{dir}/ci.sock"}}) as cluster:
        gateway = Gateway(cluster, socket=f"{cluster.dir}/ci.sock")
        folder, (port,) = cluster.dir, free_ports(1)
        server = recipe("A TLS proxy for remote clients", gateway, page="special-setups").replace("listen 8501", f"listen 127.0.0.1:{port}")
        server = with_certificate(server.replace("127.0.0.1:8510", f"127.0.0.1:{gateway.port}"), folder, "raft-http")
        paths = "".join(f"{use}_temp_path {folder}/{use};" for use in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        config = pathlib.Path(folder, "nginx.conf")
        config.write_text(f"daemon off; master_process off; pid {folder}/nginx.pid; events {{}} http {{ access_log off; {paths}\n{server}\n}}")

        def curl(path, *words, token=gateway.token, **options):
            command = ["curl", "-s", "--cacert", f"{folder}/raft-http.crt", "--resolve", f"kv.example:{port}:127.0.0.1", "-w", " %{http_code}"]
            return run(isolated(folder, *command, "-H", f"X-Consul-Token: {token}", *words, f"https://kv.example:{port}/v1/kv/{path}"), **options).stdout

        with running(cluster, "nginx", isolated(folder, nginx, "-e", "stderr", "-c", config)):
            wait_for(lambda: curl("a") == " 404", "nginx to serve", interval=0.1)
            check = recipe("A TLS proxy for remote clients", gateway, 1, page="special-setups").replace(":8501", f":{port}")
            check += f" --cacert {folder}/raft-http.crt --resolve kv.example:{port}:127.0.0.1"
            expect_shown("http-proxy-leader", must(isolated(folder, "sh", "-ec", check)))
            value = "x" * (512 << 10)
            assert curl("a/b%20c", "-X", "PUT", "--data-binary", "@-", input=value).split() == ["true", "200"]
            assert curl("a/b%20c?raw") == f"{value} 200"
            assert cluster.raftctl("get", "ci/a/b c").stdout.decode() == value
            assert curl("a/b%20c?raw", token="wrong").endswith(" 403")
            assert b"raftkv_http_outage 0" in fetch(port, "GET", "/metrics", tls=ssl.create_default_context(cafile=f"{folder}/raft-http.crt"))[1]

            backend = recipe("OpenTofu and Terraform", gateway).replace(f":{gateway.port}", f":{port}")
            pathlib.Path(folder, "main.tf").write_text(backend + '\noutput "text" {\nvalue = file("text")\nsensitive = true\n}\n', encoding="ascii")
            pathlib.Path(folder, "text").write_text(value * 4, encoding="ascii")
            steps = recipe("OpenTofu and Terraform", gateway, 1) + "\ntofu output -raw text | cmp - text"
            path = f"{os.path.dirname(conda_program('tofu'))}:/usr/bin:/bin"
            must(isolated(folder, "sh", "-ec", steps, PATH=path, CONSUL_HTTP_SSL="true", CONSUL_CACERT=f"{folder}/raft-http.crt"), cwd=folder, input="yes\n")
