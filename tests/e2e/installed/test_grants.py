"""Compares what `raftctl app grant` and `revoke` report with what real services can do, on one booted host."""

import json
import re
import subprocess

import pytest
import manual
from booted.interruptions import interrupt
from booted.service_hosts import ServiceHosts, form_cluster
from booted.shared_hosts import lifetime, shared
from cluster import wait_for
from deadline import DEADLINE_S
from shown_output import expect_shown

pytestmark = pytest.mark.xdist_group("grants")
UNITS = "/etc/systemd/system"
PUT = "raftctl --socket /run/raft/app/kv.sock put a b"


@shared
def booted():
    hosts = lifetime.enter_context(ServiceHosts()).add(1)
    form_cluster(hosts)
    hosts[0].shell("for name in billing mail; do raftctl app add $name; groupadd --system raft-app-$name; done")
    return hosts[0]


@pytest.fixture
def host():
    return booted()


def add_unit(host, name, settings="User=nobody"):
    host.path(f"{UNITS}/{name}").write_text(f"[Service]\nType=oneshot\nExecStart={PUT}\n{settings}\n", encoding="ascii")


def writes(host, unit):
    return host.systemctl("start", unit, check=False).returncode == 0


def app(host, *words, status=0):
    """Runs the subcommand, and returns its standard error."""
    result = host.run("raftctl", "app", *words, check=False)
    assert result.returncode == status and ("OK" in result.stdout) == (status == 0), result
    return result.stderr


def follow_advice(host, said):
    host.shell(re.search(r"[Rr]un: (.*)", said)[1])


@pytest.mark.parametrize("file, user, granted, revoked, started", [
    ("worker@.service", "nobody", "worker@.service", "worker@1.service", "worker@1.service"),
    ("job@.service", "nobody", r"job@a\x2db.service", "job@.service", r"job@a\x2db.service"),
    ("report.service", "daemon", "daemon", "report.service", "report.service"),
    ("numbered.service", "2", "bin", "numbered.service", "numbered.service"),
], ids=["template", "instance", "user", "uid"])
def test_a_revoke_names_the_grant_that_remains(host, file, user, granted, revoked, started):
    """A revoke fails while another grant gives the access, and its advice ends the access."""
    add_unit(host, file, f"User={user}")
    app(host, "grant", "billing", granted)
    said = app(host, "revoke", "billing", revoked, status=4)
    assert f"{granted} has a grant" in said and writes(host, started)
    follow_advice(host, said)
    app(host, "revoke", "billing", revoked)
    assert not writes(host, started)


@pytest.mark.parametrize("setting", ["Group", "SupplementaryGroups"])
def test_a_revoke_names_the_file(host, setting):
    """A group that an administrator wrote into a unit makes the revoke fail with that file's name."""
    unit = f"{setting}.service"
    add_unit(host, unit, f"User=nobody\n{setting}=raft-app-billing")
    assert f"{UNITS}/{unit} names the group" in app(host, "revoke", "billing", unit, status=4) and writes(host, unit)


def test_a_revoke_names_other_groups(host):
    """A user's primary group and the group for all keys make the revoke fail."""
    host.shell("useradd --gid raft-app-billing dave; useradd --groups raft-client,raft-app-billing erin")
    assert "primary group" in app(host, "revoke", "billing", "dave", status=4)
    said = app(host, "revoke", "billing", "erin", status=4)
    assert "the grant is removed" in said and "raft-client" in said
    follow_advice(host, said)
    assert host.shell("id -Gn erin") == "erin\n"


def test_a_revoke_ends_the_access_of_running_processes(host):
    """Services are restarted without the group, and a session is killed only on request. A service with its own grant is left alone."""
    def has_group(unit):
        pid = host.show(unit, "MainPID")
        return pid != "0" and gid in host.shell(f"grep ^Groups: /proc/{pid}/status").split()

    gid = host.shell("useradd grace; getent group raft-app-billing | cut -d: -f3").strip()
    units = {"by-user.service": "User=grace", "own.service": "User=grace", "pool@.service": "User=nobody"}
    for unit, user in units.items():
        host.path(f"{UNITS}/{unit}").write_text(f"[Service]\nType=exec\n{user}\nExecStart=sleep infinity\n", encoding="ascii")
    for who in "grace", "own.service", "pool@.service":
        app(host, "grant", "billing", who)
    host.systemctl("start", "by-user", "own", "pool@1")
    host.run("systemd-run", "--unit=session", "setpriv", "--reuid=grace", "--regid=grace", "--init-groups", "sleep", "infinity")
    wait_for(lambda: host.shell(f"cat /proc/{host.show('session', 'MainPID')}/comm") == "sleep\n", "the session")
    own = host.show("own", "MainPID")

    assert f"{host.show('session', 'MainPID')} (sleep)" in app(host, "revoke", "billing", "grace", status=4)
    assert [has_group(unit) for unit in ("by-user", "session", "pool@1")] == [False, True, True]
    app(host, "revoke", "billing", "grace", "--force")
    wait_for(lambda: host.show("session", "MainPID") == "0", "the end of the session")
    app(host, "revoke", "billing", "pool@.service")
    assert not has_group("pool@1") and host.show("own", "MainPID") == own
    host.shell("systemctl is-active by-user; systemctl is-active pool@1; systemctl stop by-user own pool@1; systemctl reset-failed session")


def test_aliases(host):
    """Either name of a unit revokes its grant, also one that release 0.7 saved under the alias."""
    add_unit(host, "real.service")
    host.shell(f"ln -s real.service {UNITS}/alias.service")
    app(host, "grant", "billing", "alias.service")
    assert writes(host, "real.service")
    host.shell(f"cd {UNITS}; cp -r real.service.d alias.service.d")
    assert "only one" in app(host, "grant", "mail", "alias.service", status=4)
    app(host, "revoke", "billing", "real.service")
    assert not writes(host, "alias.service")


@pytest.mark.parametrize("verb", ["grant", "revoke"])
@pytest.mark.parametrize("name, who, status, message", [
    ("biling", "daemon", 1, "no application biling"), ("billing", "demon", 2, "no user demon"), ("billing", "54321", 2, "in a container"),
    ("billing", "typo.service", 2, "no unit typo.service"), ("billing", "typo@.service", 2, "no unit typo@.service"),
], ids=["application", "user", "uid", "unit", "template"])
def test_misspelt_names(host, verb, name, who, status, message):
    """A name that exists nowhere is an error."""
    assert message in app(host, verb, name, who, status=status)


def test_a_repetition_finishes_an_interrupted_command(host):
    """systemd keeps the old settings of a running service until a reload, which the interrupted command has left out."""
    host.path(f"{UNITS}/running.service").write_text("[Service]\nUser=nobody\nExecStart=sleep infinity\n", encoding="ascii")
    host.systemctl("start", "running")
    for verb, groups in ("grant", "raft-app-billing"), ("revoke", ""):
        assert interrupt(host, f"raftctl app {verb} billing running.service", 1)
        app(host, verb, "billing", "running.service")
        assert host.show("running", "SupplementaryGroups") == groups
    host.systemctl("stop", "running")


def test_a_grant_that_would_not_work(host):
    """A grant that has no effect, or that locks a service out, fails and leaves nothing behind. One for root's unit warns of its workers."""
    add_unit(host, "reset.service")
    host.shell(f"cd {UNITS}; mkdir reset.service.d; printf '[Service]\\nSupplementaryGroups=\\n' >reset.service.d/zz.conf; useradd frank")
    assert "zz.conf" in app(host, "grant", "billing", "reset.service", status=4)
    assert host.shell(f"ls {UNITS}/reset.service.d") == "zz.conf\n"

    add_unit(host, "mailer.service", "User=frank")
    app(host, "grant", "mail", "mailer.service")
    assert "mailer.service runs as frank and keeps its own access" in app(host, "revoke", "mail", "frank")
    said = app(host, "grant", "billing", "frank", status=4)
    assert writes(host, "mailer.service")
    follow_advice(host, said)
    app(host, "grant", "billing", "frank")
    assert "revoke billing frank" in app(host, "grant", "mail", "mailer.service", status=4) and writes(host, "mailer.service")

    assert "raftctl app grant billing USER" in app(host, "grant", "billing", "nginx.service")


def test_the_list_of_grants(host):
    """`app list` shows users and units. Grants that outlast their application or unit are shown, and can be revoked."""
    add_unit(host, "listed@.service")
    add_unit(host, "by-hand.service", "SupplementaryGroups=raft-app-shop")
    host.shell("raftctl app add shop; raftctl app grant shop games; raftctl app grant shop listed@.service; useradd --gid raft-app-shop ann")
    expected = ["ann", "by-hand.service", "games", "listed@.service"]
    assert {row["name"]: row["grants"] for row in json.loads(host.raftctl("app", "list", "--json"))["applications"]}["shop"] == expected
    assert re.search(rf"^shop .* shop/ +{','.join(expected)}$", host.raftctl("app", "list"), re.M)
    host.shell(f"raftctl app remove shop; rm {UNITS}/listed@.service")
    assert "games has a grant for shop" in host.run("raftctl", "app", "list").stderr
    app(host, "revoke", "shop", "listed@.service")
    assert not host.path(f"{UNITS}/listed@.service.d").exists()


def test_a_container_through_a_restart_of_the_socket(host):
    """The recipe admits a process that cannot change its groups, also after raft-app.socket has restarted. systemd stands in for Docker."""
    recipe = manual.block("applications", "Run an application in a container", "--user")
    words = host.shell(f'docker() {{ echo "$@"; }}\n{recipe}')
    pattern = r"run --user ([1-9]\d*):(\d+) --cap-drop ALL --security-opt no-new-privileges -v (\S+) IMAGE\n"
    user, group, mount = re.fullmatch(pattern, words).groups()
    images_group = host.shell("getent group raft-app-mail | cut -d: -f3").strip()
    host.run("systemd-run", "--unit=container", "-pType=exec", "-pTemporaryFileSystem=/run", f"-pBindPaths={mount}", "sleep", "infinity")
    inside = f"nsenter -m -t {host.show('container', 'MainPID')} setpriv --reuid={user} --regid={group} --groups={images_group} --bounding-set=-all --no-new-privs"
    assert "not permitted" in host.shell(f"! {inside} setpriv --regid=0 --keep-groups true 2>&1")
    host.shell(f"{inside} test ! -e /run/raft/kv.sock; {inside} {PUT}")
    host.systemctl("restart", "raft-app.socket")
    host.shell(f"{inside} raftctl --socket /run/raft/app/kv.sock put from container")
    assert host.raftctl("get", "billing/from") == "container"


def test_a_web_site_gets_its_address(host):
    """The three commands of "Move a web site" print what the manual shows. Its check then writes a key of the application through the port."""
    commands, check, *_ = manual.blocks(manual.section("web-site", "Move a web site"))
    expect_shown("redis-site-ready", host.terminal(f"cd /root\n{commands}"))
    # The booted host has no redis-cli, so the check runs outside, in that host's network and folder.
    in_network = ["nsenter", "--net", "--target", str(host.pid)]
    expect_shown("redis-site-checked", subprocess.check_output([*in_network, "sh", "-ec", check], cwd=host.path("/root"), text=True, timeout=DEADLINE_S))
    assert host.raftctl("get", "shop/greeting") == "hello"
    app(host, "listen", "off")


def test_clients_stop_before_their_gateway(host):
    """At a shutdown, an application's service and a service with the manual's drop-in can still use their gateway and the bridge."""
    host.shell(manual.blocks(manual.section("applications", "Give an application an HTTP gateway"))[0])
    [order] = manual.blocks(manual.section("applications", "Start and stop in order"))
    # In a real cluster, the other hosts' members keep running.
    host.shell(f"cd {UNITS}; mkdir raft@1.service.d; printf '[Unit]\\nBefore=raft-bridge.service\\n' >raft@1.service.d/last.conf")
    for name, port, token, lines in (("granted", 8510, "tokens/billing", ""), ("ordered", 8500, "private/http", order)):
        curl = f"curl -sf -m 20 -H 'X-Consul-Token: {host.shell(f'cat /etc/raft/{token}.token').strip()}' 127.0.0.1:{port}/v1/kv/{name} -X PUT -d"
        text = f"{lines}\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart={curl} started\nExecStop=sleep 2\nExecStop={curl} stopped\n"
        host.path(f"{UNITS}/{name}.service").write_text(text, encoding="ascii")
    app(host, "grant", "billing", "granted.service")
    host.systemctl("start", "granted", "ordered")
    host.power_off()
    host.power_on()
    wait_for(host.writes, "the cluster")
    assert host.raftctl("get", "billing/granted") == host.raftctl("get", "ordered") == "stopped"
    assert "a copy of the gateway's token stays valid" in app(host, "revoke", "billing", "granted.service")


def test_the_versions_of_a_prefix_survive_a_busy_cache(host):
    """Follows "Keep the versions of a prefix". Between the changes, a cache writes enough to end the history."""
    unit, enable = manual.blocks(manual.section("export", "Keep the versions of a prefix"))
    host.path(f"{UNITS}/config-versions.service").write_text(unit + "\n", encoding="ascii")
    host.shell(f"raftctl app add busy --cache 2MiB; head -c 1000000 /dev/zero >/root/page; {enable}")
    revision = host.raftctl("put", "config/mode", "good").split()[1]

    def saved_with(text):
        return [path for path in sorted(host.path("/var/lib/config-versions").glob("*.txt")) if text in path.read_text(encoding="utf-8")]

    def has_lost_history():
        host.shell("for k in $(seq 10); do raftctl put .raft-http/db/busy/@1/$k - </root/page; done; raftctl snapshot --id 1")
        return "reaches back only" in host.run("raftctl", "export", "--at", revision, "config/", check=False).stderr

    try:
        wait_for(lambda: saved_with("config/mode good"), "the first version")
        host.raftctl("txn", "put", "config/mode", "bad", "put", "config/extra", "1")
        wait_for(has_lost_history, "the end of the history")
        wait_for(lambda: saved_with("config/mode bad"), "the second version")
        host.raftctl("import", "--revert", "--delete", "config/", f"/var/lib/config-versions/{saved_with('config/mode good')[0].name}")
        assert host.raftctl("get", "config/mode") == "good" and "extra" not in host.raftctl("scan", "config/")
    finally:
        host.systemctl("disable", "--now", "config-versions")
