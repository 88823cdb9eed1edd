"""`raftctl connect` on booted hosts: what real units and nginx receive."""

import concurrent.futures
import http.client
import json
import random
import ssl
import threading
import time

import manual
import pytest
from booted.installed_package import install, package
from booted.service_hosts import ServiceHosts, form_cluster
from booted.shared_hosts import lifetime, shared
from cluster import wait_for, words_ok

pytestmark = [pytest.mark.xdist_group("connect"), pytest.mark.long]
TIMEOUT_S = 90
SITE = """server {
    listen 443 ssl;
    ssl_certificate /var/lib/raft-sync/nginx/current/site.crt;
    ssl_certificate_key /var/lib/raft-sync/nginx/current/site.key;
    return 200 %d;
}
"""


@shared
def booted():
    member, other = lifetime.enter_context(ServiceHosts()).add(1, 2, debs=[package()])
    form_cluster([member])
    other.shell(member.raftctl("invite", "--client"))
    return member, other


@pytest.fixture
def hosts():
    """The only member, and a client host."""
    return booted()


@pytest.fixture
def host(hosts):
    yield hosts[1]
    print(hosts[1].journal_text("--lines=60"))


def eventually(condition, what):
    return wait_for(condition, TIMEOUT_S, what, interval=0.2)


def add_service(host, name, *lines):
    text = ["[Service]", "Type=exec", "DynamicUser=yes", "ExecStart=sleep infinity", *lines, "[Install]", "WantedBy=multi-user.target", ""]
    host.path(f"/etc/systemd/system/{name}.service").write_text("\n".join(text), encoding="utf-8")


def put(host, prefix, values):
    with host.connect() as client:
        words_ok(client.ask("txn", *(word for name, value in values.items() for word in ("put", (prefix + name).encode(), value.encode()))))


def variables(host, unit):
    """Returns the environment of the unit's process, which is empty while there is none."""
    try:
        text = host.path(f"/proc/{host.show(unit, 'MainPID')}/environ").read_bytes().decode()
    except OSError:
        return {}
    return dict(item.split("=", 1) for item in text.split("\0") if "=" in item)


def wait_variable(host, unit, name, value):
    return eventually(lambda: (found := variables(host, unit)).get(name) == value and found, f"{unit} to have {name}={value}")


def wait_status(host, name, text):
    eventually(lambda: text in host.show(f"raft-sync@{name}", "StatusText"), f"the status {text!r}")


def test_connect_and_disconnect(host):
    """The manual's commands connect a service, whose files nobody else can read. Failures and repetitions change nothing."""
    add_service(host, "shop", "ExecStartPre=cat ${RAFT_SYNC_DIR}/env")
    store, connect = manual.commands("configuration", "Connect a service")
    assert "has no keys" in host.run("sh", "-c", connect, check=False).stderr
    assert "no unit shpo.service" in host.run("raftctl", "connect", "shpo", "config/shop/", check=False).stderr
    assert host.show("shop", "DropInPaths") == ""
    host.shell(f"umask 077; {store}; {connect}; systemctl start shop")
    before = wait_variable(host, "shop", "PORT", "8080")
    assert host.run("systemd-analyze", "verify", "--man=no", "shop.service", "raft-sync@shop.service").stderr == ""
    reader = host.run("systemd-run", "--pipe", "--property=DynamicUser=yes", "cat", f"{before['RAFT_SYNC_DIR']}/env", check=False, input="")
    assert "Permission denied" in reader.stderr

    assert json.loads(host.shell(f"{connect} --json")) == {"unit": "shop.service", "changed": False}
    assert "has no keys" in host.run("raftctl", "connect", "shop", "wrong/", check=False).stderr
    assert "the check failed" in host.run("sh", "-c", f"{connect} --check false", check=False).stderr
    wait_status(host, "shop", "up to date")
    host.systemctl("kill", "--signal=KILL", "raft-sync@shop")
    eventually(lambda: host.show("raft-sync@shop", "NRestarts") == "1", "sync to be restarted")
    host.raftctl("delete", "config/shop/PORT")
    wait_status(host, "shop", "keeping the last files: the prefix config/shop/ has no keys")
    assert eventually(lambda: host.journal("RAFT_EVENT=sync-kept", "--unit=raft-sync@shop"), "the warning")[-1]["PRIORITY"] == "4"

    host.raftctl("disconnect", "shop.service")
    assert "nothing was changed" in host.raftctl("disconnect", "shop")
    assert not list(host.path("/etc/systemd/system").glob("*shop.service.d"))
    assert host.show("raft-sync@shop", "ActiveState") == "inactive"
    assert variables(host, "shop") == before, "the service was restarted"


def test_a_unit_receives_what_was_stored(host):
    """Random values arrive exactly, and none becomes a second variable. The restarts do not run into the unit's start limit."""
    pieces = [*"\\\\\"\"'`$#;%= \t\n\nanré\x85\u2028\ufeff\U0001f600", "\nEXTRA=1\n", "${PATH}", "$(id)", "%n", "\\\n", "export "]
    add_service(host, "random", "[Unit]", "StartLimitIntervalSec=1h", "StartLimitBurst=3")
    put(host, "random/", {"SEED": "none"})
    host.shell("raftctl connect random random/ --format env; systemctl start random")
    usual = wait_variable(host, "random", "SEED", "none").keys() - {"SEED"}
    for seed in range(6):
        rng = random.Random(seed)
        values = {f"v_{k}": "".join(rng.choices(pieces, k=rng.randrange(12))) for k in range(300)}
        values |= {"SEED": str(seed), "L": "$" * (127 * 1024 - 1)}
        put(host, "random/", values)
        received = wait_variable(host, "random", "SEED", str(seed))
        assert {name: value for name, value in received.items() if name not in usual} == values


def test_failed_and_stopped_units(host):
    """A correction starts a unit that a wrong value has made fail. A unit that the operator has stopped stays stopped."""
    add_service(host, "picky", "ExecStartPre=grep good ${RAFT_SYNC_DIR}/mode")
    put(host, "picky/", {"mode": "good"})
    host.shell("raftctl connect picky picky/; systemctl start picky")
    put(host, "picky/", {"mode": "bad"})
    wait_status(host, "picky", "the reload will be tried again")
    put(host, "picky/", {"mode": "good again"})
    wait_status(host, "picky", "up to date")
    assert host.show("picky", "ActiveState") == "active"
    host.systemctl("stop", "picky")
    put(host, "picky/", {"mode": "good night"})
    eventually(lambda: host.path("/var/lib/raft-sync/picky/current/mode").read_text() == "good night", "the file")
    wait_status(host, "picky", "up to date")
    assert host.show("picky", "ActiveState") == "inactive"


def test_a_corrected_prefix(host):
    """A service that has failed with the wrong prefix runs again once it is connected to the right one."""
    add_service(host, "moved", "Environment=MODE=good", "ExecStartPre=test ${MODE} = good")
    put(host, "moved/", {"wrong/MODE": "bad", "right/MODE": "good"})
    host.systemctl("start", "moved")
    assert "has not restarted" in host.run("raftctl", "connect", "moved", "moved/wrong/", "--format", "env", check=False).stderr
    host.raftctl("connect", "moved", "moved/right/", "--format", "env")
    assert host.show("moved", "ActiveState") == "active"


def test_an_alias(host):
    """An alias neither gets a second connection, nor passes for a service that is not connected."""
    add_service(host, "proper")
    put(host, "proper/", {"a": "1"})
    host.shell("ln -sf proper.service /etc/systemd/system/nickname.service; raftctl connect proper proper/")
    assert "alias of proper.service" in host.run("raftctl", "disconnect", "nickname", check=False).stderr
    assert "alias of proper.service" in host.run("raftctl", "connect", "nickname", "proper/", check=False).stderr


def test_a_service_of_the_early_boot(host):
    """A service that cannot wait for sync is rejected, because systemd would break the cycle at the next boot by dropping a unit."""
    add_service(host, "early", "[Unit]", "DefaultDependencies=no", "Before=sysinit.target")
    put(host, "early/", {"a": "1"})
    assert "DefaultDependencies=no" in host.run("raftctl", "connect", "early", "early/", check=False).stderr
    assert host.show("early", "DropInPaths") == ""


def test_words_stay_words(host):
    """A prefix and a command pass through the drop-in unchanged, for an instance whose name is too long for a group."""
    unit, prefix, words = "Worker@eu-west.example-1", "-a b%i$HOME/", ["%n", "${PATH}", "$PATH", ";", "", "\"'\\", "é\nUser=x"]
    add_service(host, "Worker@")
    host.raftctl("put", "--", f"{prefix}a", "1")
    script = 'printf "%s|" "$@" >/run/words.new && mv /run/words.new /run/words'
    host.raftctl("connect", "--", unit, prefix, "--", "raftctl", "lock", "locks/worker", "--", "sh", "-c", script, "sh", *words)
    host.systemctl("start", f"{unit}.service")
    host.raftctl("put", "--", f"{prefix}a", "2")
    eventually(host.path("/run/words").exists, "the command")
    assert host.path("/run/words").read_text(encoding="utf-8").split("|") == [*words, ""]


def make_site(host, version):
    """Writes the three files of a site into /root/site, and returns the certificate."""
    host.path("/root/site").mkdir(exist_ok=True)
    host.path("/root/site/site.conf").write_text(SITE % version)
    host.shell("cd /root/site; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=site -keyout site.key -out site.crt")
    return ssl.PEM_cert_to_DER_cert(host.path("/root/site/site.crt").read_text())


def request_until(ended, host, certificates, first_seen):
    """Requests the site over new connections, each of which must have the certificate of its page. Returns their number."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    n_requests = 0
    with host.namespace.entered():
        while not ended.wait(0.005):
            connection = http.client.HTTPSConnection("127.0.0.1", timeout=TIMEOUT_S, context=context)
            connection.request("GET", "/")
            certificate = connection.sock.getpeercert(binary_form=True)
            version = int(connection.getresponse().read())
            connection.close()
            assert certificate == certificates[version]
            first_seen.setdefault((host, version), time.monotonic())
            n_requests += 1
    return n_requests


def test_nginx(env, hosts, host):
    """On two hosts under requests, nginx changes its configuration and certificate together, and never gets broken files."""
    store, *connect = manual.commands("configuration", "Check before reloading")
    certificates, first_seen, ended, delays = {0: make_site(host, 0)}, {}, threading.Event(), []
    host.shell(f"cd /root; {store}")
    for each in hosts:
        each.shell("; ".join(["systemctl start nginx", *connect]))
    masters = [each.show("nginx", "MainPID") for each in hosts]

    def wait_served(version):
        eventually(lambda: all((each, version) in first_seen for each in hosts) or [load.result() for load in loads if load.done()], "the page")
        return max(first_seen[each, version] for each in hosts)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        loads = [pool.submit(request_until, ended, each, certificates, first_seen) for each in hosts]
        try:
            wait_served(0)
            for version, broken in enumerate(["site.conf", "site.key", "site.crt"], 1):
                certificates[version] = make_site(host, version)
                files = {path.name: path.read_text() for path in host.path("/root/site").iterdir()}
                put(host, "web/", {broken: "server {" if broken == "site.conf" else files[broken]})
                for each in hosts:
                    wait_status(each, "nginx", "keeping the last files: the check failed")
                    each.run("nginx", "-t")
                began = time.monotonic()
                host.shell(f"cd /root; {store}")
                delays.append(wait_served(version) - began)
        finally:
            ended.set()
        n_requests = sum(load.result() for load in loads)
    assert [each.show("nginx", "MainPID") for each in hosts] == masters
    eventually(lambda: host.journal_text("--unit=nginx").count("Reloading") == len(delays), "one reload for each good version")
    assert "key values mismatch" in host.journal_text("--unit=raft-sync@nginx")
    env.note(f"{n_requests} requests; from the write until both hosts served it: {', '.join(f'{delay:.2f}' for delay in delays)} s")


def test_a_boot_without_a_quorum(hosts, host):
    """After a power cut, a service starts with its last files. One that has none waits for them, and then starts only once."""
    put(host, "boot/", {"MODE": "old"})
    for name in ("kept", "bare"):
        add_service(host, name, "ExecStartPre=cat ${RAFT_SYNC_DIR}/env")
        host.raftctl("connect", name, "boot/", "--format", "env")
    host.shell("systemctl enable kept; systemctl stop raft-sync@bare; rm -r /var/lib/raft-sync/bare/*")
    host.cut_power()
    put(hosts[0], "boot/", {"MODE": "new"})
    hosts[0].systemctl("stop", "raft@1")
    try:
        host.power_on()
        wait_variable(host, "kept", "MODE", "old")
        host.systemctl("start", "--no-block", "bare")
        wait_status(host, "kept", "quorum")
        wait_status(host, "bare", "no files yet: cannot read the keys")
        assert host.show("bare", "ActiveState") == "inactive"
    finally:
        hosts[0].systemctl("start", "raft@1")
    for name in ("kept", "bare"):
        wait_variable(host, name, "MODE", "new")
        wait_status(host, name, "up to date")
    assert host.journal_text("--unit=bare").count("Starting") == 1


# This test comes last, because it leaves the host without the package.
def test_upgrade_and_purge(host):
    """An upgrade restarts sync but not the service. The service can start after a removal, and a purge deletes its files."""
    add_service(host, "stays")
    put(host, "stays/", {"MODE": "1"})
    host.shell("raftctl connect stays stays/ --format env; systemctl start stays")
    before, pid = wait_variable(host, "stays", "MODE", "1"), host.show("raft-sync@stays", "MainPID")
    install(host, package())
    eventually(lambda: host.show("raft-sync@stays", "MainPID") not in (pid, "0"), "sync to be restarted")
    wait_status(host, "stays", "up to date")
    host.run("dpkg", "--remove", "raft-kv")
    assert host.show("raft-sync@stays", "ActiveState") == "inactive" and variables(host, "stays") == before
    host.systemctl("restart", "stays")
    wait_variable(host, "stays", "MODE", "1")
    host.shell("dpkg --purge raft-kv; systemctl restart stays")
    assert not host.path("/var/lib/raft-sync").exists() and "MODE" not in variables(host, "stays")
