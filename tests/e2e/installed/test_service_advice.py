"""Follows the advice of sync, the agent and the gateway that changes credentials or data, on one booted host."""

import re
import shutil

import manual
import pytest
from booted.installed_package import package
from booted.service_hosts import ServiceHosts, form_cluster
from booted.shared_hosts import lifetime, shared
from cluster import wait_for
from third_party.conda_programs import conda_program

pytestmark = [pytest.mark.expensive, pytest.mark.xdist_group("service_advice")]
MAIN_TOKEN, SHOP_TOKEN = "/etc/raft/private/http.token", "/etc/raft/tokens/shop.token"
PORTS = {MAIN_TOKEN: 8500, SHOP_TOKEN: 8510}


@shared
def booted():
    (only,) = lifetime.enter_context(ServiceHosts()).add(1, debs=[package(), package("raft-kv-http"), package("raft-kv-agent")])
    form_cluster([only])
    only.shell("raftctl app add shop --quota 1MiB; raftctl app http shop 8510")
    return only


@pytest.fixture
def host():
    return booted()


def eventually(condition, what):
    return wait_for(condition, what, interval=0.3)


def request(host, file, path, body="", method="PUT", token=None):
    """Sends a request to the gateway that has this token file, and returns the body of the reply."""
    header = f"X-Consul-Token: {token or host.path(file).read_text().split()[0]}"
    return host.run("curl", "-s", "-X", method, "-H", header, "-d", "@-", f"http://127.0.0.1:{PORTS[file]}/v1/{path}", input=body).stdout.strip()


def write_unit(host, name, text):
    host.path(f"/etc/systemd/system/{name}.service").write_text(text + "\n", encoding="ascii")
    host.systemctl("daemon-reload")


def connect(host, name, prefix, *options):
    """Starts a service that runs the key `run` of the prefix as a script."""
    write_unit(host, name, "[Service]\nExecStart=sh ${RAFT_SYNC_DIR}/run")
    host.raftctl("put", f"{prefix}run", "exec sleep infinity")
    host.raftctl("connect", name, prefix, *options)
    host.systemctl("start", name)
    eventually(lambda: re.search(rf"{name}.service +up to date at revision \d+$", listed(host), re.M), f"{name} to run")


def listed(host):
    return host.raftctl("connect", "--list", check=False)


@pytest.mark.parametrize("file", PORTS, ids=["main", "application"])
def test_replacing_a_token(host, file):
    """A client with the manual's drop-in can start after every step, and the old token is rejected in the end."""
    shutil.copy(conda_program("consul"), host.path("/usr/bin"))
    text, unit, old = manual.section("http", "Replace a token"), "raft-http", host.path(file).read_text().strip()
    if file == SHOP_TOKEN:
        path, unit = re.search(r"the file `(.+)` and the unit\s`(.+)`", text.replace("NAME", "shop")).groups()
        text = text.replace(MAIN_TOKEN, path).replace("restart raft-http", f"restart {unit}")
    copy, add = manual.blocks(text)
    drop_in = manual.block("http", "Give the token to a service", "LoadCredential").replace(MAIN_TOKEN, copy.split()[-1])
    write_unit(host, "client", f"{drop_in}\nType=oneshot\nEnvironment=CHECKPOINT_DISABLE=1\nExecStart=consul kv put -http-addr=127.0.0.1:{PORTS[file]} a 1")
    for step in copy, add, f"head -n 1 {file} >{copy.split()[-1]}", f"sed -i 2d {file}; systemctl restart {unit}":
        host.shell(f"{step}\nsystemctl start client")
    assert "the token is wrong" in request(host, file, "kv/a", token=old)


@pytest.mark.parametrize("mistake, advice, remedy", [
    ("echo short", "must be a token.*make one with: (.*)", r"\1"),
    ("echo", "must contain a token.*make one with: (.*)", r"\1"),
    ("seq -f %020g 65", "has more than 64 tokens; remove unused ones", "head -n 1"),
    ("seq -f %020g 1 | iconv -t UTF-16", "not text; save it as UTF-8", "iconv -f UTF-16 -t UTF-8"),
], ids=["short", "empty", "too_many", "utf16"])
def test_a_wrong_token_file(host, mistake, advice, remedy):
    """The error leads to the operator's file instead of systemd's read-only copy, and the gateway accepts the corrected file."""
    host.shell(f"{mistake} >{MAIN_TOKEN}; systemctl restart raft-http || true")
    error = eventually(lambda: re.search(f".*{advice}", host.shell("journalctl -u raft-http -o cat")), "the error")
    assert "the file in the unit's LoadCredential=" in error[0]
    file = re.search("^LoadCredential=token:(.*)", host.shell("systemctl cat raft-http"), re.M)[1]
    host.path(file).write_text(host.shell(f"({error.expand(remedy)}) <{file}"), encoding="ascii")
    assert request(host, MAIN_TOKEN, "kv/a") == "true"


@pytest.mark.parametrize("name", ["web", "add.rpc"])
def test_allowing_and_undraining_a_service(host, name):
    """The commands in the agent's rejections let an application register its service, and end the operator's drain."""
    def follow(*arguments):
        host.shell(re.search("'(raftctl .*)'", request(host, SHOP_TOKEN, *arguments))[1].replace("INSTANCE", name))
        assert request(host, SHOP_TOKEN, *arguments) == ""

    follow("agent/service/register", f'{{"name": "{name}"}}')
    host.raftctl("service", "drain", name)
    follow(f"agent/service/maintenance/{name}?enable=false")
    assert name in request(host, SHOP_TOKEN, f"health/service/{name}?passing", method="GET")


@pytest.mark.parametrize("file", PORTS, ids=["store", "quota"])
def test_deleting_keys_at_a_limit(host, file):
    """A client can delete keys while the store is full or its quota is used up, and its write then succeeds."""
    def write(k):
        return request(host, file, f"kv/large/{k}", "x" * 400_000)

    if file == MAIN_TOKEN:
        host.shell(r"sed -i '/^\[raft\]/a store_max = 8MiB' /etc/raft/raft.conf; systemctl restart raft@1")
    assert any("; delete keys" in write(k) for k in range(30))
    assert request(host, file, "kv/large/?recurse", method="DELETE") == write(30) == "true"


def test_freeing_the_turn_of_a_lost_holder(host):
    """After the commands that the list prints, the other service gets the corrected keys, and nothing is behind."""
    for name in "one", "two":
        connect(host, name, "pair/", "--rolling", "--trial", "5s")
    host.raftctl("put", "pair/run", "exit 1")
    holder = eventually(lambda: re.search(r"(\w+).service has failed .* keeps the turn", listed(host)), "the failure")[1]
    host.shell(f"systemctl stop raft-sync@{holder}; raftctl put pair/run 'exec sleep 1d'")
    host.shell("\n".join(re.findall(rf"{holder}.service on .* run: (.*)", listed(host))))
    eventually(lambda: "all connections are up to date" in listed(host), "the correction")
    assert host.shell(f"cat /var/lib/raft-sync/{'two' if holder == 'one' else 'one'}/current/run") == "exec sleep 1d"


def test_disconnecting_without_a_quorum(host):
    """The printed command removes the connection from the list, and the service can start after its directory is deleted."""
    connect(host, "gone", "gone/")
    said = host.terminal("systemctl stop raft@1; raftctl disconnect gone --timeout 1000; systemctl restart raft-bridge; systemctl start raft@1")
    eventually(lambda: "gone.service" in listed(host), "the outdated record")
    host.shell(re.search("Later, run: (.*)", said)[1])
    eventually(lambda: "OK " in (text := listed(host)) and "gone.service" not in text, "a list without the record")
    write_unit(host, "gone", "[Service]\nExecStart=sleep infinity")
    host.run("rm", "-r", re.search(r"Delete (/var/lib/\S+)", said)[1])
    host.systemctl("restart", "gone")
