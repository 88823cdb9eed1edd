"""raft-kv installed from its package on a booted systemd, used as an operator uses it.

One machine for all tests here, with five members; they run in the order of the file and each leaves it healthy. A test that runs
alone, or after a failed one, gets a new machine with the package installed.
"""

import functools
import json
import pathlib
import re
import subprocess
import tempfile
import time

import pytest
import manual
from cluster import wait_for
from deadline import DEADLINE_S
from machine import Machine, check_host, repack, seconds_since
from prerequisites import ROOT, prepared
from booted.installed_package import Load, SOCKET, connect, install, package
from booted.shared_hosts import lifetime, shared
from shown_output import expect_shown

pytestmark = pytest.mark.xdist_group("systemd")
IDS = [1, 2, 3, 4, 5]
UNITS = [f"raft@{k}.service" for k in IDS]
ALL = "raft@*.service"
EXPOSURE_MAX = 14  # tenths
QUIET_S = 3.0


@shared
def booted():
    check_host()
    machine = Machine(prepared("base-system"))
    lifetime.callback(machine.stop)
    machine.boot()
    return machine


def installed():
    machine = booted()
    if machine.run("dpkg-query", "-W", "-f", "${db:Status-Status}", "raft-kv", check=False).stdout != "installed":
        install(machine, package())
    return machine


def healthy():
    """A machine with five members that agree."""
    machine = installed()
    if any(machine.show(unit, "ActiveState") != "active" for unit in UNITS):
        machine.systemctl("reset-failed", check=False)
        machine.systemctl("start", *UNITS)
    wait_healthy(machine)
    return machine


def shows_journal(test):
    """A failure comes with what the machine's journal has said since the test began."""

    @functools.wraps(test)
    def run(**fixtures):
        began = time.time()
        try:
            test(**fixtures)
        except Exception:
            if booted.cache_info().currsize:
                print(booted().journal_text(f"--since=@{began:.3f}", "--output=short-precise")[-12000:])
            raise

    return run


def status(machine):
    text = machine.run("raftctl", "status", "--json", check=False).stdout
    return json.loads(text) if text else {"members": []}


def members(machine):
    return {member["id"]: member for member in status(machine)["members"] if member.get("reachable")}


def agree(machine):
    """The members, when all five are there, follow one leader and have applied the same; otherwise None."""
    found = members(machine)
    roles = sorted(member["role"] for member in found.values())
    if roles != ["follower"] * 4 + ["leader"]:
        return None
    same = len({(member["applied"], member["state_hash"]) for member in found.values()}) == 1
    return found if same and len({member["term"] for member in found.values()}) == 1 else None


def wait_healthy(machine):
    return wait_for(lambda: agree(machine), "five members that agree", interval=0.1)


def leader_of(machine):
    def find():
        leaders = [k for k, member in members(machine).items() if member["role"] == "leader"]
        return leaders[0] if len(leaders) == 1 else None

    return wait_for(find, "one leader", interval=0.1)


def pid_of(machine, k):
    return int(machine.show(f"raft@{k}.service", "MainPID"))


def status_line(machine, k):
    return machine.show(f"raft@{k}.service", "StatusText")


def as_user(machine, user, line):
    return machine.run("runuser", "-u", user, "--", "sh", "-c", line, check=False)


def story(machine, *words):
    """Who led in which term, as the journal has it: [(member, term)]."""
    lines = machine.journal("RAFT_EVENT=leader", *words)
    return [(int(line["RAFT_NODE"]), int(line["RAFT_TERM"])) for line in lines]


@shows_journal
def test_installing_starts_no_member(env):
    """dpkg --install makes users, opens the socket for clients, starts no member; the units are tight and without mistakes."""
    machine = booted()
    install(machine, package())
    assert machine.show("raft-bridge.socket", "ActiveState") == "active"
    assert machine.show("raft.target", "ActiveState") == "active"
    assert machine.show("raft-bridge.service", "ActiveState") == "inactive"
    assert machine.systemctl("list-units", "--all", "--no-legend", ALL).stdout == ""
    assert machine.run("stat", "-c", "%U %G %a", SOCKET).stdout == "root raft-client 660\n"
    assert not machine.path("/var/lib/raft/1").exists()
    found = machine.run("find", "/etc/raft", "-printf", "%U %m %P\n").stdout.splitlines()
    names = ["cluster", "bridge", "operator", *(f"member-{k}" for k in IDS)]
    wanted = ["0 755 ", "0 644 raft.conf", "0 644 authorized_keys", "0 700 private", *(f"0 600 private/{name}.key" for name in names)]
    assert sorted(found) == sorted(wanted), found
    assert machine.run("getent", "passwd", "raft").returncode == 0
    assert machine.show("raft-backup.timer", "UnitFileState") == "disabled"
    units = ["raft@1.service", "raft.target", "raft-bridge.socket", "raft-bridge.service", "raft-bridge-ports.service", "raft-socket@a.socket"]
    units += ["raft-backup.service", "raft-backup.timer", "raft-backup-retry.timer", "raft-clock.service", "raft-monitor.socket", "raft-monitor.service"]
    units += ["raft-sync-metrics.service", "raft-sync-metrics.timer", "raft-sync-start.service", "raft-wanted@raft-bridge.service.target"]
    verify = machine.run("systemd-analyze", "verify", "--man=no", *units, check=False)
    assert (verify.returncode, verify.stdout, verify.stderr) == (0, "", ""), f"{verify}"
    for unit in ("raft@1.service", "raft-bridge.service", "raft-backup.service", "raft-monitor.service"):
        machine.run("systemd-analyze", "security", f"--threshold={EXPOSURE_MAX}", unit)
    listed = machine.run("journalctl", "--list-catalog").stdout
    catalogue = (pathlib.Path(__file__).parents[3] / "systemd" / "raft.catalog").read_text(encoding="utf-8")
    ids = re.findall(r"^-- ([0-9a-f]{32})$", catalogue, re.M)
    missing = [number for number in ids if number not in listed]
    assert len(ids) > 60 and not missing, f"not in the catalogue of the machine: {missing}"
    env.note(f"{len(ids)} entries in the catalogue")


@shows_journal
def test_five_members_elect_a_leader(env):
    """systemctl start raft@{1..5}: roles in the status lines; the journal has one election, explained; then it is quiet."""
    machine = installed()
    began = time.monotonic()
    machine.systemctl("start", *UNITS)
    found = wait_healthy(machine)
    env.note(f"{seconds_since(began):.1f} s to a healthy cluster")
    leader = next(k for k, member in found.items() if member["role"] == "leader")
    wait_for(lambda: status_line(machine, leader).endswith("5 of 5 voters respond"), "the leader's status line")
    assert status_line(machine, leader).startswith(f"leader of 5, term {found[leader]['term']}, commit ")
    for k in IDS:
        if k != leader:
            wait_for(lambda k=k: status_line(machine, k).endswith(f", leader {leader}"), f"the status line of {k}")
            assert status_line(machine, k).startswith("follower of 5, term ")
    assert f"Status: \"{status_line(machine, leader)[:20]}" in machine.systemctl("status", f"raft@{leader}").stdout

    assert story(machine) == [(leader, found[leader]["term"])]
    text = machine.journal_text("--catalog", "-u", "raft@*")
    assert f"Subject: Member {leader} leads in term" in text and "A quorum voted for it." in text
    lines = machine.journal("-u", "raft@*", "_COMM=raftd")
    assert lines and all(int(line["PRIORITY"]) <= 6 and "MESSAGE_ID" in line for line in lines)
    assert {line["RAFT_NODE"] for line in lines} == {str(k) for k in IDS}
    assert {line["SYSLOG_IDENTIFIER"] for line in lines} == {f"raftd@{k}" for k in IDS}
    assert len(lines) <= 9 + 4 * 5 + 2, "\n".join(line["MESSAGE"] for line in lines)
    follows = [line for line in lines if line.get("RAFT_EVENT") == "follower"]
    assert {line["RAFT_LEADER"] for line in follows} == {str(leader)}

    time.sleep(QUIET_S)  # to show that nothing happens
    assert len(machine.journal("-u", "raft@*")) == len(machine.journal("-u", "raft@*", f"--until=-{int(QUIET_S) - 1}s"))


@shows_journal
def test_clients_need_the_group(env):
    """A user in raft-client puts, gets and deletes with nc; one outside is refused by the socket."""
    machine = healthy()
    if machine.run("id", "alice", check=False).returncode != 0:
        machine.run("useradd", "--groups", "raft-client", "alice")
        machine.run("useradd", "bob")
    line = f"printf 'put greeting \"hello world\"\\nget greeting\\ndelete greeting\\nget greeting\\n' | nc -N -U {SOCKET}"
    result = as_user(machine, "alice", line)
    pattern = r'OK (\d+)\nVALUE \1 "hello world"\nOK \d+\nNOT_FOUND\n'
    assert result.returncode == 0 and re.fullmatch(pattern, result.stdout), f"{result}"
    result = as_user(machine, "alice", "raftctl put greeting 'hello world' && raftctl get greeting && raftctl delete greeting")
    assert result.returncode == 0 and re.fullmatch(r"OK \d+\nhello worldOK \d+\n", result.stdout), f"{result}"
    refused = as_user(machine, "bob", line)
    assert refused.returncode != 0 and refused.stdout == "" and "Permission denied" in refused.stderr, f"{refused}"
    for command, code in (("status", 4), ("get greeting", 3), ("put greeting bob", 3), ("member remove 5", 4), ("backup /tmp/all", 4)):
        refused = as_user(machine, "bob", f"raftctl {command}")
        assert refused.returncode == code and refused.stdout == "" and "Run raftctl as root" in refused.stderr, f"{refused}"
    assert machine.show("raft-bridge.service", "ActiveState") == "active"
    env.note(machine.show("raft-bridge.service", "StatusText"))


@shows_journal
def test_an_application_has_a_socket_of_its_own(env):
    """raft-socket@NAME.socket, opened as the manual says: its group sees its keys there, and neither the others nor other users."""
    machine = healthy()
    machine.run("useradd", "--user-group", "billing")
    config = machine.path("/etc/raft/raft.conf")
    before = config.read_text(encoding="utf-8")
    config.write_text(f"{before}\n[socket billing]\nprefix = billing/\n", encoding="utf-8")
    steps = [line for line in manual.commands("raft.conf", "Section [socket NAME]") if line.startswith("systemctl ")]
    assert len(steps) == 2, steps
    for step in steps:
        machine.systemctl(*step.split()[1:])
    try:
        with connect(machine) as client:
            assert client.ask("put", b"other", b"secret")[0] == b"OK"
        line = "printf 'put a 1\\nget other\\nscan \"\"\\n' | nc -N -U /run/raft/billing.sock"
        result = as_user(machine, "billing", line)
        assert re.fullmatch(r"OK (\d+)\nNOT_FOUND\nKEY \1 a 1\nOK \d+\n", result.stdout), f"{result}"
        with connect(machine) as client:
            assert client.ask("get", b"billing/a")[2] == b"1"
            assert client.ask("delete", b"billing/a")[0] == b"OK"  # A later test adds an application with this prefix.
        assert "Permission denied" in as_user(machine, "billing", f"printf 'get other\\n' | nc -N -U {SOCKET}").stderr
        assert "Permission denied" in as_user(machine, "nobody", line).stderr
    finally:
        config.write_text(before, encoding="utf-8")
        machine.systemctl("disable", "--now", "raft-socket@billing.socket")
        machine.systemctl("restart", "raft-bridge.service")


@shows_journal
def test_the_http_gateway():
    """raft-kv-http opens its port with a new token, serves the manual's curl commands from a sandbox, and leaves nothing behind."""
    machine = healthy()
    token = machine.path("/etc/raft/private/http.token")
    assert not machine.path("/usr/sbin/raft-http").exists() and not token.exists()

    def curl(*words):
        """Runs this host's curl in the machine's network, because the base system has none."""
        command = ["nsenter", "-t", str(machine.pid), "--net", *words]
        return subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False).stdout

    def put_and_get():
        script = manual.blocks(manual.section("http", "Put and get with curl"))[0].replace("/etc/raft/private/http.token", str(token))
        return curl("sh", "-ec", script).replace("\n", "")

    install(machine, package("raft-kv-http"))
    try:
        secret = token.read_text(encoding="ascii")
        assert machine.run("stat", "-c", "%U %a", "/etc/raft/private/http.token").stdout == "root 600\n"
        assert machine.show("raft-http.service", "ActiveState") == "inactive"
        assert put_and_get() == "truehello world"
        assert machine.run("raftctl", "get", "greeting").stdout == "hello world"
        assert curl("curl", "-so", "/dev/null", "-w", "%{http_code}", "http://127.0.0.1:8500/v1/kv/greeting") == "403"
        verify = machine.run("systemd-analyze", "verify", "--man=no", "raft-http.socket", "raft-http.service", check=False)
        assert (verify.returncode, verify.stdout, verify.stderr) == (0, "", ""), f"{verify}"
        machine.run("systemd-analyze", "security", "--threshold=6", "raft-http.service")

        for restart in (lambda: install(machine, package("raft-kv-http")), lambda: machine.systemctl("kill", "--signal=KILL", "raft-http.service")):
            pid = machine.show("raft-http.service", "MainPID")
            restart()
            wait_for(lambda: machine.show("raft-http.service", "MainPID") != pid, "the gateway to exit")
            assert put_and_get() == "truehello world" and token.read_text(encoding="ascii") == secret

        reader = """[Service]\nType=oneshot\nUser=nobody\nExecStart=/bin/sh -c 'cat "$$CONSUL_HTTP_TOKEN_FILE" >/tmp/token'\n"""
        drop_in, = manual.blocks(manual.section("http", "Give the token to a service"))
        machine.path("/run/systemd/system/reader.service").write_text(f"{reader}{drop_in}\n", encoding="ascii")
        assert machine.run("sh", "-ec", "systemctl daemon-reload; systemctl start reader; cat /tmp/token").stdout == secret

        drop_in, steps = manual.blocks(manual.section("http", "Change the address"))
        machine.path("/run/systemd/system/raft-http.socket.d").mkdir()
        machine.path("/run/systemd/system/raft-http.socket.d/override.conf").write_text(f"{drop_in}\n", encoding="ascii")
        machine.run("sh", "-ec", f"systemctl daemon-reload\n{steps}")
        get = ["curl", "-s", "-H", f"X-Consul-Token: {secret.strip()}", "http://127.0.0.1:8520/v1/kv/greeting?raw"]
        assert curl(*get) == curl(*get, "--unix-socket", str(machine.path("/run/raft/http.sock"))) == "hello world"
    finally:
        machine.run("rm", "-rf", "/run/systemd/system/raft-http.socket.d", "/run/systemd/system/reader.service", "/tmp/token")
        machine.run("dpkg", "--purge", "raft-kv-http")
    assert not token.exists() and machine.show("raft-http.socket", "ActiveState") == machine.show("raft-http.service", "ActiveState") == "inactive"


@shows_journal
def test_an_application_is_set_up_as_the_manual_says():
    """A user, a service and a gateway get access while other clients stay connected. Repeating a command changes nothing."""
    machine = healthy()
    add, grant, put, list_applications = manual.blocks(manual.section("applications", "Add an application"))
    gateway, get = manual.blocks(manual.section("applications", "Give an application an HTTP gateway"))
    change, revoke, remove = manual.blocks(manual.section("applications", "Change or remove an application"))
    token = "/etc/raft/tokens/billing.token"

    def run_as(user, script):
        return machine.run("runuser", "-u", user, "--", "sh", "-ec", script, check=False)

    def app(*words):
        result = machine.run("raftctl", "app", *words, "--json", check=False)
        return json.loads(result.stdout)["changed"] if result.returncode == 0 else result.stderr

    def curl(token_file, port="8510"):
        script = get.replace(token, str(machine.path(token_file))).replace("8510", port)
        return subprocess.run(["nsenter", "-t", str(machine.pid), "--net", "sh", "-ec", script],
                              capture_output=True, text=True, timeout=DEADLINE_S, check=False).stdout

    # The bridge of an older release runs without the applications' socket, and an upgrade restarts it.
    machine.run("sh", "-ec", "systemctl start raft-bridge; systemctl stop --job-mode=ignore-dependencies raft-app.socket; systemctl try-restart raft-bridge; useradd carol")
    machine.path("/run/systemd/system/invoices.service").write_text(f"[Service]\nType=oneshot\nDynamicUser=yes\nExecStart={put}\n", encoding="ascii")
    assert "package raft-kv-http" in app("http", "billing")
    install(machine, package("raft-kv-http"))
    try:
        with connect(machine) as bystander:
            assert bystander.ask("hold", b"bystander", b"1")[0] == b"OK"
            expect_shown("applications-added", machine.terminal(add))
            expect_shown("applications-granted", machine.terminal(grant))
            expect_shown("applications-put", machine.terminal(f"runuser -u carol -- {put}"))
            expect_shown("applications-listed", machine.terminal(list_applications))
            expect_shown("applications-gateway", machine.terminal(gateway))
            expect_shown("applications-curl", curl(token))
            assert "belongs to no application" in run_as("nobody", put).stderr
            machine.run("sg", "raft-app-billing", put)
            assert curl(token) == "hello" != curl("/etc/raft/private/http.token")
            assert [run_as(user, f"cat {token}").returncode for user in ("carol", "nobody")] == [0, 1]
            assert app("grant", "billing", "carol") is app("http", "billing", "8510") is False
            assert "choose another port" in app("http", "billing", "8500")
            assert app("http", "billing", "8502") is True and curl(token, "8502") == "hello"
            for verb, works in (("grant", True), ("revoke", False)):
                assert [app(verb, "billing", "invoices.service") for _ in range(2)] == [True, False]
                assert (machine.systemctl("start", "invoices", check=False).returncode == 0) == works
            assert "no unit" in app("grant", "billing", "typo.service") and "no user" in app("grant", "billing", "typo")
            assert "no application mail" in app("grant", "mail", "carol")
            assert app("add", "mail") is True and "only one" in app("grant", "mail", "carol")
            machine.systemctl("enable", "--now", "raft-http@mail")
            assert bystander.ask("get", b"billing/greeting")[2] == b"hello"
        verify = machine.run("systemd-analyze", "verify", "--man=no", "raft-app.socket", "raft-http@billing.socket", "raft-http@billing.service")
        assert verify.stdout + verify.stderr == ""
        machine.run("systemd-analyze", "security", "--threshold=6", "raft-http@billing.service")

        pid = machine.show("raft-http@billing.service", "MainPID")
        install(machine, package("raft-kv-http"))
        assert machine.show("raft-http@billing.service", "MainPID") != pid
        machine.run("sh", "-ec", "systemctl stop raft-bridge.socket raft-app.socket; systemctl start raft-bridge.socket")
        wait_for(lambda: machine.show("raft-app.socket", "ActiveState") == "active", "the applications' socket")
        assert curl(token, "8502") == "hello"
        assert app("http", "billing", "off") is True and not machine.path(token).exists()
        # An upgrade leaves the applications' socket closed if it has not restarted the bridge.
        machine.systemctl("stop", "--job-mode=ignore-dependencies", "raft-app.socket")
        assert "systemctl restart raft-bridge" in str(app("grant", "billing", "carol"))
        machine.systemctl("stop", "raft-bridge.service")
        assert app("grant", "billing", "carol") is True and run_as("carol", put).returncode == 0
        app("http", "billing", "8502")
        machine.run("sh", "-ec", f"cp {token} /root/old.token; {remove}; {add} --prefix billing/")
        wait_for(lambda: "before the application was removed" in curl(token, "8502"), "the end of the token", interval=0.2)
        assert [app("http", "billing") for _ in range(2)] == [True, False] and run_as("carol", f"cat {token}").returncode == 0
        assert curl(token, "8502") == "hello" and "the token is wrong" in curl("/root/old.token", "8502")
        assert app("http", "billing", "off") is True
        expect_shown("applications-changed", machine.terminal(change))
        expect_shown("applications-revoked", machine.terminal(revoke))
        expect_shown("applications-removed", machine.terminal(remove))
        machine.run("raftctl", "app", "remove", "mail")
        assert "belongs to no application" in run_as("carol", put).stderr
    finally:
        machine.run("sh", "-c", "systemctl reset-failed invoices; rm -f /run/systemd/system/invoices.service /root/old.token; userdel carol; dpkg --purge raft-kv-http")
    assert machine.run("find", "/etc", "-name", "raft-http@*", "-o", "-name", "*.token").stdout == ""
    assert machine.show("raft-http@mail.service", "ActiveState") == "inactive"


@shows_journal
def test_the_gateway_leaves_a_taken_port_alone():
    """Beside a program on port 8500, or a Consul that starts at boot, the socket stays disabled until the manual's steps hand the port over."""
    machine = installed()
    unit = machine.path("/etc/systemd/system/consul.service")
    unit.write_text("[Service]\nExecStart=/bin/nc.openbsd -dlk 127.0.0.1 8500\n[Install]\nWantedBy=multi-user.target\n", encoding="ascii")

    def is_listening():
        return machine.run("/bin/nc.openbsd", "-z", "127.0.0.1", "8500", check=False).returncode == 0

    def opens_at_boot():
        return machine.systemctl("is-enabled", "raft-http.socket", check=False).returncode == 0

    try:
        for verb in ("start", "enable"):
            machine.systemctl("daemon-reload")
            machine.systemctl(verb, "consul.service")
            wait_for(lambda: is_listening() == (verb == "start"), "the other program")
            assert "raft-http.socket is disabled" in install(machine, package("raft-kv-http")).stderr and not opens_at_boot()
            assert machine.run("stat", "-c", "%U %a %s", "/etc/raft/private/http.token").stdout == "root 600 49\n"
            token = machine.path("/etc/raft/private/http.token").read_bytes()
            machine.systemctl("stop", "consul.service")
            install(machine, package("raft-kv-http"))
            assert not opens_at_boot() and not is_listening(), "an upgrade keeps the socket disabled"
            machine.systemctl("start", "consul.service")
            machine.run("sh", "-ec", manual.block("special-setups", "Move from Consul", "disable --now"))
            install(machine, package("raft-kv-http"))
            assert opens_at_boot() and machine.show("raft-http.socket", "ActiveState") == "active"
            assert machine.path("/etc/raft/private/http.token").read_bytes() == token
            machine.run("dpkg", "--purge", "raft-kv-http")
    finally:
        machine.systemctl("disable", "--now", "consul.service", check=False)
        unit.unlink()
        machine.run("dpkg", "--purge", "raft-kv-http", check=False)
        machine.systemctl("daemon-reload")
        machine.systemctl("reset-failed", check=False)


def back_up_hourly_to_another_place(machine):
    """Follows the manual, and undoes its steps."""
    machine.run("sh", "-ec", manual.block("backup", "Back up to another place", "fstab"))
    [first] = machine.run("find", "/srv/backup/raft", "-type", "f").stdout.split()
    machine.run("sh", "-ec", f"for k in $(seq 10 89); do cp -p {first} /srv/backup/raft/example-20200101-0000$k.backup; done; rm {first}")
    machine.run("sh", "-ec", manual.block("backup", "Back up hourly", "hourly"))
    assert len(machine.run("ls", "/srv/backup/raft").stdout.split()) == 72
    assert "*:00:00" in machine.show("raft-backup.timer", "TimersCalendar")
    assert "is 0 hours old" in machine.run("raftctl", "health").stdout
    machine.systemctl("stop", "raft-backup.timer", "raft-backup.service")
    machine.run("sh", "-ec", "touch -h -d '-3 hours' /srv/backup/raft/* /etc/systemd/system/timers.target.wants/raft-backup.timer")
    assert "the timer should run hourly" in machine.run("raftctl", "health", check=False).stdout
    machine.run("sh", "-ec", """umount /var/lib/raft-backup; sed -i /raft-backup/d /etc/fstab
                                rm -r /srv/backup /etc/systemd/system/raft-backup.*.d; systemctl daemon-reload""")


@shows_journal
def test_the_timer_makes_backups_that_can_be_restored(env):
    """systemctl enable --now raft-backup.timer, and a run of its service: a backup that raftctl restores; health knows its age."""
    machine = healthy()
    with connect(machine) as client:
        assert client.ask("put", b"saved", b"yes")[0] == b"OK"
    assert "backups: [!]none" in machine.run("raftctl", "health").stdout
    machine.run("sh", "-ec", manual.block("backup", "Back up", "enable"))
    assert machine.show("raft-backup.timer", "ActiveState") == "active"
    names = machine.run("ls", "/var/lib/raft-backup").stdout.split()
    assert len(names) == 1 and names[0].startswith("example-"), names
    assert machine.run("stat", "-c", "%U %a", f"/var/lib/raft-backup/{names[0]}").stdout == "raft 600\n"
    health = machine.run("raftctl", "health").stdout
    assert "is 0 hours old" in health and "[!]none" not in health
    expect_shown("backup-age", health)
    machine.run("mkdir", "/root/restored")
    restore = ["raftctl", "--id", "1", "restore", "--no-wait", "--force", "--data", "/root/restored", f"/var/lib/raft-backup/{names[0]}"]
    env.note(machine.run(*restore).stdout.strip())
    back_up_hourly_to_another_place(machine)
    machine.systemctl("disable", "--now", "raft-backup.timer")
    machine.run("rm", "-r", "/root/restored")


@shows_journal
def test_a_failed_backup_is_repeated_and_can_be_started_by_hand():
    """The service fails at once, a timer tries again and again, and systemctl start does not wait for that timer."""
    machine = healthy()
    units = machine.path("/run/systemd/system")
    drop_ins = {
        units / "raft-backup.service.d/fail.conf": "[Service]\nExecStartPre=/bin/false\n",
        units / "raft-backup-retry.timer.d/soon.conf": "[Timer]\nOnActiveSec=\nOnActiveSec=3s\nAccuracySec=100ms\n",
    }
    for path, text in drop_ins.items():
        path.parent.mkdir()
        path.write_text(text, encoding="ascii")
    machine.systemctl("daemon-reload")
    assert machine.run("systemctl", "start", "raft-backup", check=False).returncode != 0
    attempts = set()
    wait_for(lambda: attempts.add(machine.show("raft-backup.service", "InvocationID")) or len(attempts - {""}) >= 3, "two more attempts")
    for path in drop_ins:
        path.unlink()
        path.parent.rmdir()
    machine.systemctl("daemon-reload")
    # The last attempt may still be running, and can now succeed. A second backup in the same second would have the same name.
    wait_for(lambda: machine.show("raft-backup.service", "ActiveState") in ("inactive", "failed"), "the last attempt to end")
    machine.run("sh", "-c", "rm -f /var/lib/raft-backup/*")
    machine.systemctl("start", "raft-backup")
    assert machine.show("raft-backup.service", "Result") == "success"
    machine.systemctl("stop", "raft-backup-retry.timer")
    machine.run("sh", "-c", "rm /var/lib/raft-backup/*")  # A later test may take its backup in the same second.


@shows_journal
def test_members_wait_for_the_clock_but_not_for_ever():
    """While time-sync.target waits for a time server, a member does not start. After a minute it does."""
    machine = healthy()
    unit = machine.path("/run/systemd/system/no-time-server.service")
    unit.write_text(
        "[Unit]\nWants=time-sync.target\nBefore=time-sync.target\n[Service]\nType=oneshot\nExecStart=/bin/sleep infinity\n",
        encoding="ascii",
    )
    machine.systemctl("daemon-reload")
    machine.systemctl("stop", "raft@1", "raft-clock", "time-sync.target")
    machine.systemctl("start", "--no-block", "no-time-server")
    machine.systemctl("start", "--no-block", "raft@1")
    group = "/sys/fs/cgroup/system.slice/raft-clock.service/cgroup.procs"
    names = f"for pid in $(cat {group}); do cat /proc/$pid/comm; done"
    wait_for(lambda: "sleep" in machine.run("sh", "-c", names, check=False).stdout, "raft-clock to wait", interval=0.1)
    assert machine.show("raft@1", "ActiveState") == "inactive"
    wait_for(lambda: machine.show("raft@1", "ActiveState") == "active", "the member to start", interval=1)
    assert machine.show("time-sync.target", "ActiveState") == "inactive"
    assert machine.show("raft-clock", "Result") == "success", "systemd's start timeout has ended the wait"
    machine.systemctl("stop", "no-time-server")
    machine.systemctl("reset-failed", "no-time-server", check=False)
    unit.unlink()
    machine.systemctl("daemon-reload")
    wait_healthy(machine)


@shows_journal
def test_a_killed_leader_is_replaced_and_comes_back(env):
    """systemctl kill -s KILL of the leader: another one leads; systemd starts the old one again; it catches up."""
    machine = healthy()
    old = leader_of(machine)
    pid = pid_of(machine, old)
    before = len(story(machine))
    began = time.monotonic()
    machine.systemctl("kill", "--signal=KILL", "--kill-who=main", f"raft@{old}")
    with connect(machine) as client:
        assert client.ask("put", b"k", b"after the kill")[0] == b"OK"
    env.note(f"a write after {seconds_since(began):.2f} s")
    wait_for(lambda: pid_of(machine, old) not in (0, pid), "systemd to start the old leader again", interval=0.1)
    found = wait_healthy(machine)
    new = next(k for k, member in found.items() if member["role"] == "leader")
    elections = story(machine)[before:]
    assert elections[-1] == (new, found[new]["term"]) and len(elections) == 1, f"{elections}"
    assert machine.show(f"raft@{old}.service", "NRestarts") != "0"
    votes = machine.journal("RAFT_EVENT=vote-granted", f"RAFT_TERM={found[new]['term']}")
    assert len(votes) >= 2 and {line["RAFT_PEER"] for line in votes} == {str(new)}


@shows_journal
def test_a_hanging_member_is_restarted_by_the_watchdog(env):
    """SIGSTOP a member: the watchdog kills and restarts it after WatchdogSec, and the others go on meanwhile."""
    machine = healthy()
    victim = min(set(IDS) - {leader_of(machine)})
    pid = pid_of(machine, victim)
    limit = int(machine.show(f"raft@{victim}.service", "WatchdogUSec").removesuffix("s"))
    began = time.monotonic()
    machine.systemctl("kill", "--signal=STOP", "--kill-who=main", f"raft@{victim}")
    with connect(machine) as client:
        assert client.ask("put", b"k", b"while one hangs")[0] == b"OK"
    wait_for(lambda: pid_of(machine, victim) not in (0, pid), "the watchdog to restart it", interval=0.2)
    env.note(f"restarted after {seconds_since(began):.0f} s, WatchdogSec={limit}s")
    text = machine.journal_text("-u", f"raft@{victim}")
    assert "Watchdog timeout" in text, text[-2000:]
    wait_healthy(machine)


@shows_journal
def test_restarts_one_by_one_fail_no_request(env):
    """systemctl restart raft@N, one after another, under load: no failed request."""
    machine = healthy()
    pids = {k: pid_of(machine, k) for k in IDS}
    with Load(machine) as load:
        for k in IDS:
            machine.systemctl("restart", f"raft@{k}")
            target = max(member["commit"] for member in members(machine).values())
            wait_for(lambda k=k, target=target: members(machine).get(k, {}).get("applied", 0) >= target, f"{k} to catch up")
    env.note(f"{load.n_requests} requests, the slowest {load.slowest:.2f} s")
    assert all(pid_of(machine, k) != pids[k] for k in IDS)
    wait_healthy(machine)


@shows_journal
def test_without_a_majority_nothing_is_promised(env):
    """Three of five stopped: ERR no_quorum or unknown, and a status line that says why; started again, it resumes."""
    machine = healthy()
    down, up = UNITS[:3], IDS[3:]
    machine.systemctl("stop", *down)
    with connect(machine) as client:
        reply = wait_for(lambda: (lambda words: words if words[:2] == [b"ERR", b"no_quorum"] else None)(client.ask("get", b"k")), "ERR no_quorum")
        env.note(reply[2].decode(errors="replace")[:60])
        for k in up:
            wait_for(lambda k=k: "no leader" in status_line(machine, k), f"member {k} to say that nobody leads")
        wait_for(lambda: machine.journal("RAFT_EVENT=no-leader"), "a line in the journal")
        assert "The cluster has no leader" in machine.journal_text("--catalog", "RAFT_EVENT=no-leader")
        machine.systemctl("start", *down)
        wait_healthy(machine)
        assert client.ask("put", b"k", b"again")[0] == b"OK"


@shows_journal
def test_the_socket_outlives_the_bridge(env):
    """The bridge stopped: the next connection starts it. Killed: connections made meanwhile are served by the next one."""
    machine = healthy()
    machine.systemctl("stop", "raft-bridge.service")
    assert machine.show("raft-bridge.socket", "ActiveState") == "active"
    began = time.monotonic()
    with connect(machine) as client:
        assert client.ask("put", b"k", b"woken")[0] == b"OK"
    env.note(f"a write {seconds_since(began):.2f} s after the first connection")
    pid = int(machine.show("raft-bridge.service", "MainPID"))
    machine.systemctl("kill", "--signal=KILL", "--kill-who=main", "raft-bridge.service")
    wait_for(lambda: int(machine.show("raft-bridge.service", "MainPID")) != pid, "the bridge to die")
    with connect(machine) as client:
        assert client.ask("get", b"k")[2] == b"woken"


@shows_journal
def test_the_socket_outlives_an_error_in_the_configuration():
    """A client that connects while raft.conf has an error is served once the file is corrected, without any systemctl command."""
    machine = healthy()
    config = machine.path("/etc/raft/raft.conf")
    before = config.read_text(encoding="utf-8")
    machine.systemctl("stop", "raft-bridge.service")
    config.write_text(f"{before}\nthis is no setting\n", encoding="utf-8")
    try:
        with connect(machine) as client:
            wait_for(lambda: int(machine.show("raft-bridge.service", "NRestarts")) > 5, "more starts than systemd allows by default")
            config.write_text(before, encoding="utf-8")
            assert client.ask("ping") == [b"PONG"]
    finally:
        config.write_text(before, encoding="utf-8")


@shows_journal
def test_reload_waits_for_the_result(env):
    """systemctl reload takes a changed log level over, names what needs a restart, and fails when the file has mistakes."""
    machine = healthy()
    path = machine.path("/etc/raft/raft.conf")
    original = path.read_text(encoding="utf-8")
    pids = [pid_of(machine, k) for k in IDS]
    try:
        path.write_text(original.replace("[raft]", "[raft]\nlog_level = notice\nheartbeat_ms = 49", 1), encoding="utf-8")
        machine.systemctl("reload", ALL)
        reloaded = machine.journal("RAFT_EVENT=reloaded")
        assert {line["RAFT_NODE"] for line in reloaded} == {str(k) for k in IDS}
        assert len(machine.journal("RAFT_EVENT=restart-needed")) == 5
        machine.systemctl("start", "raft-bridge.service")
        machine.systemctl("reload", "raft-bridge.service")
        path.write_text(original + "\nnonsense = 1\n", encoding="utf-8")
        for unit in ("raft@1.service", "raft-bridge.service"):
            assert machine.systemctl("reload", unit, check=False).returncode != 0, unit
            assert machine.show(unit, "ActiveState") == "active"
    finally:
        path.write_text(original, encoding="utf-8")
    machine.systemctl("reload", ALL)
    assert [pid_of(machine, k) for k in IDS] == pids


@shows_journal
def test_what_cannot_start_is_not_tried_again(env):
    """An instance that raft.conf does not name, and a file with mistakes: failed at once, one start, with the reason."""
    machine = healthy()
    assert machine.systemctl("start", "raft@9", check=False).returncode != 0
    assert "has no section [member 9]" in machine.journal_text("-u", "raft@9")
    assert machine.show("raft@9.service", "ActiveState") == "failed"
    assert machine.show("raft@9.service", "NRestarts") == "0"
    machine.systemctl("reset-failed", "raft@9")


@shows_journal
def test_a_data_directory_that_the_sandbox_hides():
    """The message names the setting of the unit that is in the way, and the member starts when that setting is changed."""
    machine = installed()
    drop_in = machine.path("/etc/systemd/system/raft@8.service.d/own.conf")
    machine.shell("install -d -o raft /home/raft8 /var/tmp/raft8 /srv/raft8; mkdir /etc/raft8 /etc/systemd/system/raft@8.service.d")

    def start(data, *lines):
        machine.path("/etc/raft8/raft.conf").write_text(f"[cluster]\nname = own\nkeyed_ports = none\n[member 8]\npeer = tcp://127.0.0.1:7408\n"
                                                        f"client = tcp://127.0.0.1:7508\ndata = {data}\n")
        drop_in.write_text("\n".join(["[Service]", "Restart=no", "ExecStart=", "ExecStart=raftd --config /etc/raft8/raft.conf --id 8", *lines]))
        machine.shell("systemctl daemon-reload; systemctl restart --no-block raft@8")

    for data, setting in ("/home/raft8", "set ProtectHome=read-only"), ("/var/tmp/raft8", "PrivateTmp=yes"), ("/srv/raft8", "must be in ReadWritePaths="):
        start(data)
        wait_for(lambda: setting in machine.journal_text("-u", "raft@8"), f"the advice {setting!r}")
    start("/home/raft8", "ProtectHome=read-only", "ReadWritePaths=/home/raft8")
    wait_for(lambda: machine.show("raft@8.service", "ActiveState") == "active", "the member to start")
    machine.shell("systemctl stop raft@8; rm -r /home/raft8 /var/tmp/raft8 /srv/raft8 /etc/raft8 /var/lib/raft/8 /etc/systemd/system/raft@8.service.d;"
                  "systemctl daemon-reload")


@shows_journal
def test_the_target_is_the_handle_of_all(env):
    """Enabled instances stop and start with raft.target; enabling one starts no other."""
    machine = healthy()
    machine.systemctl("enable", *UNITS)
    machine.systemctl("stop", "raft.target")
    wait_for(lambda: {machine.show(unit, "ActiveState") for unit in UNITS} == {"inactive"}, "all to have stopped")
    machine.systemctl("start", "raft.target")
    assert {machine.show(unit, "ActiveState") for unit in UNITS} == {"active"}
    wait_healthy(machine)


@shows_journal
def test_an_upgrade_fails_no_request(env):
    """The next version of the package installed under load: every member is restarted, no request fails."""
    machine = healthy()
    pids = [pid_of(machine, k) for k in IDS]
    with tempfile.TemporaryDirectory(prefix="raft-upgrade-") as directory:
        newer = repack(package(), "99.0", directory)
        began = time.monotonic()
        with Load(machine, may_reconnect=True) as load:
            result = install(machine, newer)
    env.note(f"{load.n_requests} requests in {seconds_since(began):.0f} s, the slowest {load.slowest:.2f} s")
    assert "the rolling restart did not finish" not in result.stderr, result.stderr
    assert all(pid_of(machine, k) not in (0, pid) for k, pid in zip(IDS, pids)), "a member was not restarted"
    wait_healthy(machine)


@shows_journal
def test_removal_keeps_data_and_purge_does_not(env):
    """dpkg --remove stops everything and keeps data and configuration; installed again all is there; --purge leaves only backups."""
    machine = healthy()
    machine.systemctl("enable", *UNITS)
    with connect(machine) as client:
        assert client.ask("put", b"kept", b"yes")[0] == b"OK"
    machine.systemctl("enable", "--now", "raft-backup.timer")
    machine.systemctl("start", "raft-backup.service")
    machine.run("dpkg", "--remove", "raft-kv")
    assert machine.show("raft-backup.timer", "ActiveState") == "inactive"
    assert not machine.path(SOCKET).exists() and machine.run("pgrep", "raft", check=False).stdout == ""
    for path in ("/var/lib/raft/1", "/etc/raft/raft.conf"):
        assert machine.path(path).exists(), path
    assert not machine.path("/usr/sbin/raftd").exists()
    install(machine, package())
    wait_healthy(machine)
    with connect(machine) as client:
        assert client.ask("get", b"kept")[2] == b"yes"
    machine.run("dpkg", "--purge", "raft-kv")
    left = machine.run("find", "/etc", "/var/lib", "/run", "/usr", "-name", "*raft*", "-not", "-path", "/run/systemd/*").stdout
    left = [line for line in left.splitlines() if "/dpkg/" not in line and "/sys/" not in line]
    assert left == ["/var/lib/raft-backup"], f"left behind: {left}"
    units = machine.systemctl("list-units", "--all", "--no-legend", "--plain", "raft*").stdout
    assert all(" not-found inactive " in line for line in units.splitlines()), units  # systemd forgets these when it likes


@shows_journal
def test_a_removed_member_leaves_no_failed_unit():
    """raftd exits with 69, also when it is started again as at a boot. systemd neither restarts it nor counts that as a failure."""
    machine = healthy()
    machine.run("raftctl", "member", "remove", "5")
    for _ in range(2):
        wait_for(lambda: machine.show("raft@5", "ActiveState") in ("inactive", "failed"), "the member to stop")
        assert machine.show("raft@5", "ActiveState") == "inactive" and machine.show("raft@5", "NRestarts") == "0"
        machine.systemctl("start", "raft@5")
    machine.run("dpkg", "--purge", "raft-kv")


@pytest.mark.expensive
def test_the_package_on_debian_13():
    """The package that was built here installs on Debian 13, and its members run there under systemd."""
    check_host()
    machine = Machine(prepared("debian-13-system"))
    try:
        machine.boot()
        install(machine, package())
        machine.run("sh", "-c", (ROOT / "packaging/debian/tests/cluster").read_text(encoding="ascii"))
    finally:
        machine.stop()
