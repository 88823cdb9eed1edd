"""`raftctl connect` on booted hosts: what real units and nginx receive."""

import concurrent.futures
import http.client
import json
import random
import ssl
import subprocess
import threading
import time

import manual
import pytest
from booted.connected_services import add_service, eventually, listed, put, variables, wait_listed, wait_status, wait_variable
from booted.installed_package import install, package
from booted.interruptions import interrupt
from booted.service_hosts import ServiceHosts, form_cluster
from booted.shared_hosts import lifetime, shared
from deadline import DEADLINE_S
from prerequisites import prepared
from shown_output import expect_shown

pytestmark = [pytest.mark.xdist_group("connect"), pytest.mark.long]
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


def test_connect_and_disconnect(host):
    """The manual's commands connect a service, whose files nobody else can read. Failures and repetitions change nothing."""
    add_service(host, "shop", "ExecStartPre=cat ${RAFT_SYNC_DIR}/env")
    store, connect, show = manual.commands("configuration", "Connect a service")
    assert "has no keys" in host.run("sh", "-c", connect, check=False).stderr
    assert "no unit shpo.service" in host.run("raftctl", "connect", "shpo", "config/shop/", check=False).stderr
    assert host.show("shop", "DropInPaths") == ""
    expect_shown("shop-stored", host.terminal(store))
    expect_shown("shop-connected", host.terminal(f"umask 077; {connect}"))
    expect_shown("shop-variables", host.terminal(show))
    host.run("journalctl", "--sync")
    assert "has no ExecStart=" not in host.run("journalctl", "--unit=raft-sync@shop").stdout
    host.systemctl("start", "shop")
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

    expect_shown("shop-disconnected", host.terminal(manual.block("configuration", "Change or end a connection", "disconnect")))
    assert "shop.service" not in host.raftctl("connect", "--list", check=False)
    assert "nothing was changed" in host.raftctl("disconnect", "shop.service")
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
    for seed in range(4):
        rng = random.Random(seed)
        values = {f"v_{k}": "".join(rng.choices(pieces, k=rng.randrange(12))) for k in range(300)}
        values |= {"SEED": str(seed), "L": "$" * (127 * 1024 - 1)}
        put(host, "random/", values)
        received = wait_variable(host, "random", "SEED", str(seed))
        assert {name: value for name, value in received.items() if name not in usual} == values


def test_a_corrected_prefix(host):
    """A service that has failed with the wrong prefix runs again once it is connected to the right one."""
    add_service(host, "moved", "Environment=MODE=good", "ExecStartPre=test ${MODE} = good")
    put(host, "moved/", {"wrong/MODE": "bad", "right/MODE": "good"})
    host.systemctl("start", "moved")
    assert "has not restarted" in host.run("raftctl", "connect", "moved", "moved/wrong/", "--format", "env", check=False).stderr
    assert "the prefix moved/right/ replaces moved/wrong/" in host.shell("raftctl connect moved moved/right/ --format env 2>&1")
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
    host.raftctl("put", "other/a", "1")
    assert f'replaces "{prefix}"' in host.run("raftctl", "connect", unit, "other/").stderr


def health(host, *words):
    """Returns the output of a run that succeeds, as it does despite warnings."""
    return eventually(lambda: (result := host.run("raftctl", "health", *words, check=False)).returncode == 0 and result.stdout, "health to pass")


def test_the_list_and_health(hosts, host):
    """Another host's list, this host's health and the metrics show a rejected change and a stopped sync, and then the delivery."""
    add_service(host, "listed")
    put(host, "listed/", {"mode": "good"})
    host.shell("raftctl connect listed listed/ --check 'grep good $RAFT_SYNC_DIR/mode'; systemctl start listed")
    wait_listed(hosts[0], host, "listed", "up to date", up_to_date=True)
    assert "listed.service" not in health(host)

    put(host, "listed/", {"mode": "bad"})
    assert "up to date" not in next(line for line in hosts[0].raftctl("connect", "--list", check=False).splitlines() if "listed/" in line)
    wait_listed(hosts[0], host, "listed", "the check failed")
    assert "configuration on this host: [!]listed.service: keeping the last files: the check failed" in health(host)
    assert "listed.service" in [problem["unit"] for problem in json.loads(health(host, "--json"))["sync_problems"]]

    metrics = hosts[0].path("/var/lib/prometheus/node-exporter/raft-sync.prom")
    hosts[0].shell("install -d -o nobody /var/lib/prometheus/node-exporter; " + manual.commands("monitoring", "Monitor connected services")[0])
    eventually(metrics.exists, "the metrics")
    hosts[0].systemctl("disable", "--now", "raft-sync-metrics.timer")
    assert f'host="{host.name}",machine_id="{host.path("/etc/machine-id").read_text().strip()}",unit="listed.service"}} 1\n' in metrics.read_text()
    subprocess.run([prepared("promtool") / "promtool", "check", "metrics"], input=metrics.read_bytes(), check=True)

    host.systemctl("stop", "raft-sync@listed")
    put(host, "listed/", {"mode": "good again"})
    wait_listed(hosts[0], host, "listed", "its sync has not reported on this change")
    assert "raft-sync@listed.service does not run" in health(host)
    advice = next(line for line in hosts[0].raftctl("connect", "--list", check=False).splitlines() if line.startswith("If listed.service on"))
    hosts[0].shell(advice.partition("run: ")[2])
    assert "listed.service" not in [row["unit"] for row in listed(host)["connections"]]

    assert "nothing was changed" not in host.shell("raftctl connect listed listed/ --check 'grep good $RAFT_SYNC_DIR/mode'")
    wait_listed(hosts[0], host, "listed", "up to date", up_to_date=True)
    hosts[0].shell(advice.partition("run: ")[2])
    wait_listed(hosts[0], host, "listed", "up to date", up_to_date=True)


def test_the_list_of_one_prefix(host):
    """The list of a prefix ignores all others. A held turn is behind, whether its holder reports no problem, or another prefix."""
    add_service(host, "single")
    put(host, "single/", {"a": "1"})
    host.shell("raftctl connect single single/; raftctl put .raft-http/sync/tried/single/ 1")
    wait_listed(host, host, "single", "up to date", up_to_date=True)
    [key] = (row["key"] for row in listed(host)["connections"] if row["unit"] == "single.service")

    def shown(prefix):
        result = host.run("raftctl", "connect", "--list", "--json", prefix, check=False)
        found = json.loads(result.stdout)
        return result.returncode, found["behind"], [(row["unit"], row["up_to_date"]) for row in found["connections"]], len(found["turns"])

    missing = host.run("raftctl", "connect", "--list", "single", check=False)
    assert missing.returncode == 1 and "exactly the prefix single." in missing.stderr
    for prefix in "single/former/", "single/":
        assert host.raftctl("connect", "--list", "single/").splitlines()[2:] == ["OK all connections are up to date"]
        host.raftctl("put", f".raft-http/sync/turns/{prefix}", key.removeprefix(".raft-http/sync/hosts/"))
        assert shown(prefix) == (1, 1, [("single.service", False)], 1)
        assert host.shell("raftctl connect --list --metrics /run/single.prom; grep single.service /run/single.prom").split()[1:] == ["1"]
    host.shell("raftctl delete -p .raft-http/sync/turns/single/")
    assert shown("single/") == (0, 0, [("single.service", True)], 0)


def test_warnings_of_rolling(host):
    """`connect --rolling` warns where it could miss a failure, and nowhere else."""
    forking = ["Type=forking", "RemainAfterExit=yes", "ExecStart="]
    units = {"reloaded": ["ExecReload=true"], "triggered": [], "remaining": ["Type=oneshot", "RemainAfterExit=yes", "ExecStart=", "ExecStart=true"],
             "emptied": [*forking, "ExecStart=true"], "forked": [*forking, "ExecStart=sh -c 'sleep infinity &'"]}
    for name, lines in units.items():
        add_service(host, name, *lines)
    host.path("/etc/systemd/system/triggered.socket").write_text("[Socket]\nListenStream=/run/triggered.sock\n")
    host.systemctl("start", "triggered.socket", "emptied", "forked")
    eventually(lambda: host.show("emptied", "SubState") == "exited", "the unit to lose its process")

    def warnings(name, *options):
        """The prefix has no keys, so the command ends soon after its warnings."""
        said = host.run("raftctl", "connect", name, "no-keys/", *options, check=False).stderr
        assert "has no keys" in said
        return "".join(line for line in said.splitlines() if "warning" in line)

    assert "Add --restart" in warnings("reloaded", "--rolling")
    assert "triggered.socket" in warnings("triggered", "--rolling")
    assert "without a process" in warnings("remaining", "--rolling") and "without a process" in warnings("emptied", "--rolling")
    assert warnings("reloaded") == warnings("reloaded", "--rolling", "--restart") == warnings("forked", "--rolling") == ""


def test_only_some_hosts_roll(hosts):
    """`connect` and its list name the host that lacks --rolling, until it has the option. A host of 1.0 does not tell, and is not named."""
    member, other = hosts
    connect, lacks = "raftctl connect half half/ --restart", f"warning: half.service on {other.name} gets each change of half/ at once"
    put(member, "half/", {"a": "1"})
    for host in hosts:
        add_service(host, "half")
        assert "at once" not in host.terminal(connect)
        wait_listed(member, host, "half", "", up_to_date=True)
    assert lacks in member.terminal(f"{connect} --rolling")
    eventually(lambda: lacks in other.run("raftctl", "connect", "--list", "half/", check=False).stderr, "the list to warn")
    assert "at once" not in other.terminal(f"{connect} --rolling")
    old = ".raft-http/sync/hosts/old/1/half.service"
    member.raftctl("put", old, "prefix half/ hash 1 up_to_date 1 status fine")
    eventually(lambda: "at once" not in member.run("raftctl", "connect", "--list", "half/", check=False).stderr, "the warning to end")
    member.raftctl("delete", old)
    assert lacks in other.terminal(connect)
    for host in hosts:
        host.raftctl("disconnect", "half")


def test_an_interrupted_check_leaves_sync_running(host):
    """Ctrl-C during the check of changed options ends `connect`, and the service goes on getting changes."""
    add_service(host, "patient")
    put(host, "patient/", {"MODE": "old"})
    host.systemctl("start", "patient")
    connect = "raftctl connect patient patient/ --format env"
    host.shell(connect)
    host.terminal(f"""env --default-signal=INT bash -c 'exec {connect} --check "kill -INT $$; sleep 600"' || exit""", status=130)
    put(host, "patient/", {"MODE": "new"})
    wait_variable(host, "patient", "MODE", "new")


def test_a_repetition_restarts_only_for_a_change(host):
    """Options that do not change what the service gets restart nothing, and leave a waiting change to the turn."""
    add_service(host, "again", "ExecReload=true")
    put(host, "again/", {"a": "1"})
    connect, turn = "raftctl connect again again/", ".raft-http/sync/turns/again/"
    host.shell(f"{connect}; systemctl start again")

    def state():
        return host.show("again", "InvocationID"), host.shell("cd /var/lib/raft-sync/again; readlink current; cat current/a")

    before = state()
    host.shell(f"{connect} --format files --mode 640; {connect} --timeout 9000 --restart --rolling --allow-empty --trial 10s --command-timeout 1m")
    assert state() == before
    assert (' sync --command-timeout "1m" --trial "10s" --restart "again.service" --timeout 9000 --allow-empty --rolling "again/" "/var/lib/raft-sync/again"\n'
            in host.systemctl("cat", "raft-sync@again").stdout)

    host.raftctl("put", turn, "elsewhere/1/again.service")
    put(host, "again/", {"a": "2"})
    assert "the check failed" in host.run("sh", "-c", f"{connect} --rolling --check 'grep -q 1 $RAFT_SYNC_DIR/a'", check=False).stderr
    connect += " --rolling --check 'grep -q 2 $RAFT_SYNC_DIR/a'"
    assert json.loads(host.shell(f"{connect} --json"))["changed"] and state() == before
    assert "has the turn" in host.run("sh", "-c", f"{connect} --mode 644", check=False).stderr

    host.shell(f"systemctl revert again; {connect}")
    assert "raft-sync.conf" in host.show("again", "DropInPaths") and state()[0] != before[0] and state()[1] == before[1]
    host.shell(f"raftctl disconnect again; raftctl delete {turn}; raftctl connect again again/")
    before = state()
    host.shell("raftctl connect again again/ --mode 644")
    assert state()[0] != before[0]


def test_a_repetition_finishes_an_interrupted_command(host):
    """The interrupted command has written its drop-ins, but has not reloaded systemd, or has not restarted the service."""
    add_service(host, "cut")
    put(host, "cut/", {"MODE": "on"})
    host.systemctl("start", "cut")
    connect = "raftctl connect cut cut/ --format env"
    for command, call in (connect, 4), (f"{connect} --check true", 2):
        assert interrupt(host, command, call)
        host.shell(command)
        assert variables(host, "cut").get("MODE") == "on"
    assert "--check" in host.show("raft-sync@cut", "ExecStart")
    assert "nothing was changed" in host.shell(f"{connect} --check true")

    assert interrupt(host, "raftctl disconnect cut", 3)
    host.raftctl("disconnect", "cut")
    assert host.show("cut", "DropInPaths") == "" and "cut.service" not in host.raftctl("connect", "--list", check=False)


def test_the_list_fails_without_its_output(host):
    """A script must not take a lost list for an empty one."""
    host.shell("raftctl put listed/a 1")
    add_service(host, "listed")
    host.raftctl("connect", "listed", "listed/")
    eventually(lambda: host.run("raftctl", "connect", "--list", "listed/", check=False).returncode == 0, "the list to show the service")
    assert "cannot write the output" in host.terminal("raftctl connect --list --json listed/ >/dev/full", status=4)
    host.raftctl("disconnect", "listed")


def test_a_repetition_keeps_a_pending_reload(host):
    """A reload that has failed is still owed after `connect` has corrected its command."""
    add_service(host, "owed")
    put(host, "owed/", {"a": "1"})
    host.shell("raftctl connect owed owed/ -- false; systemctl start owed")
    put(host, "owed/", {"a": "2"})
    wait_status(host, "owed", "the command failed")
    host.shell("raftctl connect owed owed/ -- touch /run/owed")
    eventually(host.path("/run/owed").exists, "the command")


def test_advice_on_access(host):
    """`connect` says truly who can read the files, and that an owner can change them."""
    add_service(host, "advised")
    put(host, "advised/", {"a": "1"})
    connect = "2>&1 raftctl connect advised advised/"
    assert "needs --owner root:GROUP" in host.shell(connect)
    assert "Only root can read" in host.shell(f"{connect} --mode 600")
    assert "can change" in host.shell(f"{connect} --owner nobody") and "can change" not in host.shell(f"{connect} --owner root:nogroup")


def test_the_socket_of_an_application(hosts, host):
    """`connect` succeeds only while the unit of sync has a grant, whatever the operator's own groups are."""
    add_service(host, "billed")
    hosts[0].raftctl("app", "add", "billing", "--connections", "1")
    put(host, "billing/config/", {"a": "1"})
    connect, grant = "raftctl connect billed config/ --socket /run/raft/app/kv.sock", "raftctl app grant APP raft-sync@billed.service"
    host.raftctl("app", "grant", "billing", "nobody")
    denied = host.run("sg", "raft-app-billing", "-c", connect, check=False)
    assert denied.returncode == 4 and grant in denied.stderr and host.show("billed", "DropInPaths") == ""
    host.shell(f"{grant.replace('APP', 'billing')}; {connect}")
    put(host, "billing/config/", {"a": "2"})
    eventually(lambda: host.shell("cat /var/lib/raft-sync/billed/current/a") == "2", "the change")
    assert "OK" in host.shell(connect)
    host.shell("raftctl app revoke billing raft-sync@billed.service")
    assert grant in host.run("sh", "-c", connect, check=False).stderr
    host.raftctl("disconnect", "billed")


def test_the_keys_of_an_application(hosts, host):
    """Only the first `connect` to an application's keys needs --force. The drop-in lacks that option, so release 1.1 can run it too."""
    add_service(host, "shared")
    hosts[0].raftctl("app", "add", "shared")
    put(host, "shared/", {"a": "1"})
    connect = "raftctl connect shared shared/"
    rejected = host.run("sh", "-c", connect, check=False)
    assert rejected.returncode == 2 and "add --force" in rejected.stderr and host.show("shared", "DropInPaths") == ""
    assert "--force" not in host.shell(f"{connect} --force; {connect} --mode 600; systemctl cat raft-sync@shared")
    host.shell("systemctl stop raft-sync@shared; rm -r /var/lib/raft-sync/shared; systemctl start raft-sync@shared; raftctl disconnect shared")
    assert host.run("sh", "-c", connect, check=False).returncode == 2


def test_local_damage_is_repaired(host):
    """A repeated connect repairs edited and deleted files, and the next start of sync a deleted directory, with their group or owner."""
    add_service(host, "damaged", "ExecStartPre=grep -x good ${RAFT_SYNC_DIR}/a ${RAFT_SYNC_DIR}/b")
    put(host, "damaged/", {"a": "good", "b": "good"})
    connect, show = "raftctl connect damaged damaged/", "cd /var/lib/raft-sync/damaged/current; cat a b; stat -c ' %U:%G %a' a"
    host.shell(connect)
    for damage in "rm current/a; echo edited >current/b", "chown root: current/a", "chmod 600 current/a", "rm current; mkdir -p current/a":
        said = host.shell(f"cd /var/lib/raft-sync/damaged; {damage}; {connect}")
        assert "nothing was changed" not in said or damage.startswith("rm"), "only a file's content is also repaired by the running sync"
        assert host.shell(show) == "goodgood root:raft-sync-damaged 640\n"
    host.shell("systemctl stop raft-sync@damaged; rm -r /var/lib/raft-sync/damaged; systemctl start damaged; systemctl stop damaged")
    host.shell(f"{connect} --owner nobody; systemctl stop raft-sync@damaged; rm -r /var/lib/raft-sync/damaged; systemctl start raft-sync@damaged")
    assert host.run("runuser", "-u", "nobody", "--", "sh", "-c", show).stdout == "goodgood nobody:nogroup 600\n"
    assert "was not changed" in host.run("sh", "-c", f"{connect} --check false", check=False).stderr
    assert host.run("runuser", "-u", "nobody", "--", "sh", "-c", show).returncode == 0


def test_a_masked_sync_keeps_the_files(hosts, host):
    """The manual's mask keeps a client host's files from `connect` and from raft-sync-start, and the previous version can be imported."""
    add_service(host, "kept")
    connect = "raftctl connect kept kept/ --format json"
    values = {"db/port": "5432", "greeting": 'a "b"\\\n$c'}
    put(host, "kept/", values)
    host.shell(f"{connect}; systemctl start kept")
    document = host.path("/var/lib/raft-sync/kept/current/config.json")
    before = document.read_text(encoding="utf-8")
    mask = manual.block("recovery", "Keep the files of connected services", "systemctl mask")
    try:
        assert "Warning" not in host.shell(f"exec 2>&1\n{mask}")
        put(host, "kept/", {"db/port": "1"})
        for options in "", "--allow-empty":
            assert "is masked" in host.run("sh", "-c", f"{connect} {options}", check=False).stderr
        host.shell("systemctl start raft-sync-start; systemctl restart kept")
        assert document.read_text(encoding="utf-8") == before
        warnings = [line for line in host.raftctl("health", check=False).splitlines() if "kept.service" in line]
        assert warnings == ["configuration on this host: [!]kept.service: it gets no changes, because raft-sync@kept.service is masked"]
    finally:
        host.shell(manual.blocks(manual.section("recovery", "Put the newer files back"))[-1])
    eventually(lambda: document.read_text(encoding="utf-8") != before, "sync to replace the files")
    host.shell("raftctl import --format json --prefix kept/ --delete kept/ /var/lib/raft-sync/kept/version-1/current/config.json")
    assert {name: hosts[0].raftctl("get", f"kept/{name}") for name in values} == values
    host.raftctl("disconnect", "kept")


def test_the_backup_of_a_client_host(host):
    """The timer's service says that this host cannot take backups, and does not advise running it as root."""
    assert host.systemctl("start", "raft-backup", check=False).returncode != 0
    host.shell("systemctl stop raft-backup-retry.timer; systemctl reset-failed raft-backup")
    said = eventually(lambda: host.journal_text("--quiet", "--identifier=raftctl", "--unit=raft-backup"), "the error")
    assert "on a host with a member" in said and "as root" not in said, said


def test_a_mount_of_the_parent(host):
    """A service that mounts the directory as the manual says finds each change at a reload, also after its first version is deleted."""
    add_service(host, "boxed", "BindReadOnlyPaths=/var/lib/raft-sync/boxed:/mnt", "RuntimeDirectory=boxed", "ExecReload=true",
                "ExecStart=", "ExecStart=sh -c 'while sleep 0.2; do cat /mnt/current/a >/run/boxed/seen; done'")
    put(host, "boxed/", {"a": "0"})
    host.shell("raftctl connect boxed boxed/; systemctl start boxed")
    pid = host.show("boxed", "MainPID")
    for value in "123":
        put(host, "boxed/", {"a": value})
        eventually(lambda: host.run("cat", "/run/boxed/seen", check=False).stdout == value, "the change")
    assert host.show("boxed", "MainPID") == pid
    host.systemctl("stop", "boxed")


def test_postgresql(host):
    """The manual's recipe connects a running database, which gets a change by a reload and never a wrong one. A wrong unit is reported."""
    version = host.shell("ls /usr/lib/postgresql").strip()
    unit = f"postgresql@{version}-main"
    store, include, connect, show = (line.replace("15", version) for line in manual.commands("configuration", "Connect PostgreSQL"))
    host.shell(f"pg_createcluster {version} main -- --no-sync; systemctl daemon-reload; systemctl start postgresql {unit}; {store}; {include}")

    def work_mem():
        return host.run("runuser", "-u", "postgres", "--", "psql", "-Atc", "show work_mem", check=False).stdout.strip()

    assert "only groups other units" in host.run("raftctl", "connect", "postgresql", "pg/", "--rolling", check=False).stderr
    mistake = host.run("raftctl", "connect", "postgresql", "pg/", check=False)
    assert mistake.returncode == 4 and f"{unit}.service has failed" in mistake.stderr and "--owner" in mistake.stderr
    host.raftctl("disconnect", "postgresql")

    assert "warning" not in host.shell(f"{connect} 2>&1")
    assert work_mem() == "16MB"
    expect_shown("postgresql-setting", host.shell(show))
    pid = host.show(unit, "MainPID")
    put(host, "pg/", {"tuning.conf": "work_mem = much"})
    wait_status(host, unit, "the check failed")
    put(host, "pg/", {"tuning.conf": "work_mem = 17MB"})
    eventually(lambda: work_mem() == "17MB", "the reload")
    assert host.show(unit, "MainPID") == pid
    host.systemctl("stop", "postgresql", unit)


def test_a_check_of_variables(host):
    """The manual's check rejects a variable that would stop HAProxy, and connect warns of a check that cannot."""
    connect = manual.commands("sync", "Check variables, or check in a unit or a container")[0]
    host.path("/etc/haproxy/haproxy.cfg").write_text('defaults\n timeout client 5s\nfrontend shop\n bind "127.0.0.1:${PORT-8000}"\n')
    put(host, "lb/", {"PORT": "8081"})
    assert "set -a" in host.shell(connect.replace("set -a; . $RAFT_SYNC_DIR/env; ", "") + " 2>&1").partition("opened none of the new files")[2]
    assert "warning" not in host.shell(f"{connect} 2>&1")
    put(host, "lb/", {"PORT": "80820"})
    wait_status(host, "haproxy", "the check failed")


def test_a_check_in_a_unit(host):
    """The manual's check in a unit rejects a wrong file, and accepts its correction. One that tests the old files is reported."""
    connect = manual.commands("sync", "Check variables, or check in a unit or a container")[1].replace("connect nginx web/", "connect proxy proxy/")
    add_service(host, "proxy")
    put(host, "proxy/", {"nginx.conf": "events {}"})
    assert "warning" not in host.shell(f"{connect} 2>&1")
    put(host, "proxy/", {"nginx.conf": "wrong"})
    wait_status(host, "proxy", "the check failed")
    put(host, "proxy/", {"nginx.conf": "events { }"})
    wait_status(host, "proxy", "up to date")
    blind = connect.replace("$RAFT_SYNC_DIR", "/var/lib/raft-sync/proxy/current")
    assert "opened none of the new files" in host.shell(f"{blind} 2>&1")
    put(host, "proxy/", {"nginx.conf": "wrong"})
    wait_status(host, "proxy", "the check has opened none of the files")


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
            connection = http.client.HTTPSConnection("127.0.0.1", timeout=DEADLINE_S, context=context)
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
    expect_shown("site-imported", host.terminal(f"cd /root; {store}"))
    for each in hosts:
        each.systemctl("start", "nginx")
        expect_shown("site-connected", each.terminal("\n".join(connect)))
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
    """After a power cut, a service starts with its last files. One that has none waits for them, and then starts only once. The sync
    of a service that does not start at boot runs, too."""
    put(host, "boot/", {"MODE": "old"})
    for name in ("kept", "bare", "idle"):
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
    wait_listed(hosts[0], host, "idle", "is stopped", up_to_date=True)


# This test comes last, because it leaves the host without the package.
def test_upgrade_and_removal(host):
    """An upgrade restarts sync but not the service. The service can start after a removal."""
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
