"""packaging/upgrade-check.sh rejects an upgrade that would stop the service. The first tests give it stand-ins, and the others booted hosts."""

import contextlib
import dataclasses
import json
import re

import pytest
import resp
from booted.booted_hosts import is_healthy, on_each
from booted.booted_site import new_packages
from booted.connected_services import eventually
from booted.installed_package import SOCKET, upload
from booted.maintainer_scripts import Scripts, packed_scripts
from booted.package_builds import needs
from booted.service_hosts import CURL, GATEWAY, ServiceHosts
from manual import block
from operating.app_port import ask
from operating.releases import NEWEST_LEVEL, PREVIOUS, RELEASES, release_debs
from prerequisites import ROOT, prepared

CHECK = ROOT / "packaging/upgrade-check.sh"
NEW = RELEASES[-1].version
OLD_PROGRAMS, SETTINGS, LEVEL, SIDE_KEYS, REDIS = "only with 1.1", "these lines", "only from level 10", "upgrade-http", "upgrade-redis"
PASSWORD, OPEN_PORTS = "keeps that port closed", "outside loopback"
CAUSES = (OLD_PROGRAMS, SETTINGS, LEVEL, SIDE_KEYS, REDIS, PASSWORD, OPEN_PORTS)


def causes_in(said):
    return [cause for cause in CAUSES if cause in said]


@dataclasses.dataclass
class State:
    """A host and its cluster, as the installed programs report them. `leader` is the leader's version, or None if no member replies."""

    installed: str = "1.1.0"
    running: str = "raft@*.service raft-bridge.service"
    leader: str | None = "1.1.0"
    level: int = 10
    converted: int = 1
    has_databases: bool = True
    setting: str = ""
    preparation: str = ""  # These commands run before the check.

    def status(self):
        members = [{"id": k, "version": version, "role": role, "feature_level": self.level, "http_converted": converted}
                   for k, version, role, converted in ((1, NEW, "follower", 0), (2, self.leader, "leader", self.converted), (3, NEW, "follower", 1))]
        whole = {"leader": 2, "feature_level": self.level, "members": members} if self.leader else {"leader": None, "feature_level": None}
        return json.dumps(whole, separators=(",", ":"))

    def run(self, scripts, command=f"sh -e {CHECK}"):
        """Returns the causes for which the command has rejected the upgrade."""
        scripts.answers["raftctl"] = f"""case $1 in
            --version) echo raftctl {self.installed} ;;
            status) [ ! -e /run/election ] || {{ rm /run/election; exit 1; }}; echo '{self.status()}'; exit {0 if self.leader else 3} ;;
            upgrade-redis) [ $# = 1 ] && exit {0 if self.has_databases else 2} ;;
            esac"""
        scripts.answers["systemctl"] = f"""case '{self.running}' in *"$4"*) echo "$4 loaded active" ;; esac"""
        (scripts.directory / "check").write_text(f"echo '[raft]\n{self.setting}' >/etc/raft/raft.conf\n{self.preparation}\n{command}", encoding="ascii")
        status, calls, _, said = scripts.run(scripts.directory / "check")
        assert all(before.startswith("timeout") for before, call in zip(["", *calls], calls) if call.startswith(("raftctl", "systemctl"))), calls
        assert status == len(causes_in(said)) and bool(said) == bool(status), said
        return causes_in(said)


@pytest.fixture
def scripts(tmp_path):
    needs("unshare")
    made = Scripts(tmp_path)
    made.answers["systemd-detect-virt"] = "[ -e /run/chroot ]"
    made.answers["timeout"] = '[ ! -e /run/hangs ] || [ "$4" = --version ] || exit 124; case $1 in -*) shift ;; esac; shift; exec "$@"'
    return made


BAD = {"level": 9, "converted": 0, "has_databases": False}
WORST = BAD | {"installed": "1.0.0", "setting": "local_sockets = on"}
REDIS_PORT, MEMBER = "redis_listen = tcp://127.0.0.1:6380", "peer = tcp://10.0.0.1:7401"
PASSWORD_FILE, DROP_IN = "/etc/raft/private/redis.password", "/etc/systemd/system/raft-bridge.service.d/own.conf"
LOOPBACK = 'peer = tcp://127.0.0.2:1 # ours\nclient = "tcp://[::1]:2"\nalso_peer = tcp://localhost:3\nalso_client = ipc:///run/c\nlisten = ::1'
CASES = {
    "ready": (State(setting="feature_level_max = 10\n#local_sockets = on\n# feature_level_max = 9"), None),
    "old member": (State(installed="1.0.0", leader="1.0.0", level=9), OLD_PROGRAMS),
    "old member without a quorum": (State(installed="0.11.0", leader=None), OLD_PROGRAMS),
    "old client host": (State(installed="1.0.2", running="raft-bridge.service"), OLD_PROGRAMS),
    "old host of a stopped cluster": (State(installed="0.8.0", running="raft-bridge.service", leader=None), None),
    "old stopped host of a running cluster": (State(installed="1.0.0", running="", leader="1.0.0", level=9), LEVEL),
    "old host for which the new leader waits": (State(installed="1.0.0", running="raft-bridge.service", leader=NEW, **BAD), None),
    "pin": (State(setting=' Feature_Level_Max="9" # until May', level=9), SETTINGS),
    "pin of a stopped cluster": (State(setting="feature_level_max = 2", running="", leader=None), SETTINGS),
    "local_sockets": (State(setting="local_sockets = off"), SETTINGS),
    "Redis port of a stopped bridge": (State(setting=REDIS_PORT, running="", leader=None), PASSWORD),
    "empty password": (State(setting=' Redis_Listen="tcp://[::1]:6380"', preparation=f"install -D /dev/null {PASSWORD_FILE}"), PASSWORD),
    "password": (State(setting=REDIS_PORT, preparation=f"install -D /dev/null {PASSWORD_FILE}; echo secret >{PASSWORD_FILE}"), None),
    "password from a drop-in": (State(setting=REDIS_PORT, preparation=f"install -D /dev/null {DROP_IN}; echo LoadCredential=redis.password >{DROP_IN}"), None),
    "no Redis port": (State(setting=f"redis_listen = off # tcp://127.0.0.1:6380\n#{REDIS_PORT}"), None),
    "open ports of a stopped cluster": (State(setting=f"{MEMBER}\n#keyed_ports = none", running="", leader=None), OPEN_PORTS),
    "open ports through listen": (State(setting="peer = tcp://127.0.0.1:1\nlisten = ::"), OPEN_PORTS),
    "open ports on request": (State(setting=f"{MEMBER}\nkeyed_ports = none"), None),
    "credentials": (State(setting=MEMBER, preparation="touch /etc/raft/authorized_keys"), None),
    "loopback": (State(setting=f"{LOOPBACK}\nmetrics_listen = open-to-network tcp://0.0.0.0:7601"), None),
    "low level": (State(level=9), LEVEL),
    "low level on a client host": (State(level=9, running=""), LEVEL),
    "low level in an election": (State(level=9, preparation="touch /run/election"), LEVEL),
    "side keys": (State(converted=0), SIDE_KEYS),
    "side keys that the new leader converts": (State(converted=0, leader=NEW), None),
    "no databases": (State(has_databases=False), REDIS),
    "no databases on a client host": (State(has_databases=False, running=""), REDIS),
    "no databases after an outage": (State(has_databases=False, leader=NEW, level=NEWEST_LEVEL), None),
    "unreachable cluster": (State(leader=None, **BAD), None),
    "raftctl hangs": (State(preparation="touch /run/hangs", **BAD), None),
    "reinstallation": (State(**WORST | {"installed": NEW}), None),
    "no systemd": (State(preparation="rm -r /run/systemd", **WORST), None),
    "chroot": (State(preparation="touch /run/chroot", **WORST), None),
    "another root": (State(preparation="export DPKG_ROOT=/mnt", **WORST), None),
}


@pytest.mark.parametrize("case", CASES, ids=lambda name: name.replace(" ", "-"))
def test_the_check_names_the_cause(scripts, case):
    """The check rejects exactly the upgrades that would stop the service, and gives each of its queries a time limit."""
    state, cause = CASES[case]
    assert state.run(scripts) == ([cause] if cause else [])


def test_the_packages_of_one_run_share_a_verdict(scripts):
    """A cluster that changes between two packages leaves no mix of releases on the host. Another run, or a later one, decides anew."""
    def second_check(first_finds_cause, between="", second=f"sh -e {CHECK}"):
        hide, show = "touch /run/hangs", "rm -f /run/hangs"
        steps = [show if first_finds_cause else hide, f"sh -e {CHECK} 2>/dev/null", hide if first_finds_cause else show, between]
        State(level=9).run(scripts, "\n".join([*steps, f"{second} 2>/dev/null; echo $? >{scripts.directory}/status"]))
        return int((scripts.directory / "status").read_text(encoding="ascii"))

    assert (second_check(True), second_check(False)) == (1, 0)
    assert second_check(True, second=f"sh -c 'sh -e {CHECK}; exit $?'") == 0
    assert second_check(True, between="touch -d '2 minutes ago' /run/raft-kv.upgrade") == 0


@pytest.mark.parametrize("name", ["raft-kv", "raft-kv-http", "raft-kv-agent"])
def test_each_debian_package_has_the_check(scripts, name):
    """apt unpacks the packages in any order. A first installation is never rejected."""
    preinst = packed_scripts(scripts.directory, name)["preinst"]
    assert State(converted=0).run(scripts, f"sh {preinst} upgrade 1.1.0 {NEW}") == [SIDE_KEYS]
    assert State(**WORST).run(scripts, f"sh {preinst} install") == []


# Booted hosts --------------------------------------------------------------------------------------------------------------------------

PROGRAMS = ("raftctl", "raftd", "raft-bridge", "raft-http", "raft-agent")


def form_old_cluster(members, client_hosts=()):
    """The pin gives the cluster the data of 0.6: it has side keys and no Redis databases. Returns the session that holds the key "lock"."""
    first = members[0]
    first.raftctl("init", "--name", "shop", first.address)
    first.write_config(first.read_config().replace("[raft]\n", "[raft]\nfeature_level_max = 6\n"))
    first.shell("systemctl enable --now raft@1 raft-bridge.socket; systemctl try-restart raft-bridge")
    eventually(first.writes, "a write")
    for host in members[1:]:
        host.shell(first.raftctl("invite"))
    for host in client_hosts:
        host.shell(first.raftctl("invite", "--client"))
    eventually(lambda: is_healthy(first, len(members)), "all members to be ready")
    first.systemctl("start", "raft-http.socket")
    session = json.loads(first.shell(f"""{CURL} -X PUT -d '{{"TTL": "1h"}}' {GATEWAY}/session/create"""))["ID"]
    assert first.shell(f"{CURL} -X PUT -d mine '{GATEWAY}/kv/lock?acquire={session}'").strip() == "true"
    return session


def expect_lock(host, session):
    assert json.loads(host.shell(f"{CURL} {GATEWAY}/kv/lock"))[0]["Session"] == session


def versions(host):
    return {host.run(program, "--version").stdout.split()[-1] for program in PROGRAMS}


def wait_level(host, level):
    eventually(lambda: json.loads(host.raftctl("status", "--json", check=False))["feature_level"] == level, f"feature level {level}")


def install_with_apt(host, status=0):
    host.shell("rm /root/*.deb")
    upload(host, *new_packages())
    return host.terminal(f"cd /root\n{block('upgrading', 'Upgrade one host at a time', 'raft-kv-http')} -y </dev/null", status=status)


def expect_rejection(host, cause):
    """Returns the message, after checking that the host has the same packages, programs and processes as before."""
    state = f"dpkg-query -W -f '${{Version}} ${{Status}}\\n' 'raft-kv*'; systemctl show -p InvocationID raft@{host.k} raft-bridge raft-agent"
    before = host.shell(state)
    said = install_with_apt(host, status=100)
    assert causes_in(said) == [cause] and host.shell(state) == before and versions(host) == {PREVIOUS.version}, said
    return said


def follow_advice(host, said, command):
    host.shell(re.search(rf'run "({command}[^"]*)"', said)[1])


def delete_settings(host):
    host.shell("sed -i '/^feature_level_max/d; /^local_sockets/d' /etc/raft/raft.conf")


@pytest.mark.expensive
@pytest.mark.long
def test_each_rejection_leads_to_the_upgrade():
    """apt replaces nothing while a cause remains. After the advised steps, the same command succeeds, and an HTTP session keeps its lock."""
    with ServiceHosts() as world:
        first, second, third, client = hosts = world.add(1, 2, 3, 4, debs=release_debs(PREVIOUS.version))
        session = form_old_cluster(hosts[:3], [client])
        expect_rejection(client, LEVEL)
        first.write_config(first.read_config().replace("[raft]\n", "[raft]\nlocal_sockets = off\n"))
        said = expect_rejection(first, SETTINGS)
        assert "local_sockets = off" in said and "feature_level_max = 6" in said, said

        third.systemctl("stop", "raft@3")
        on_each(hosts, delete_settings)
        for host in first, second:
            follow_advice(host, said, "systemctl reload")
        expect_rejection(client, LEVEL)
        assert "start member 3" in client.raftctl("status")
        third.systemctl("start", "raft@3")
        wait_level(client, 10)

        follow_advice(first, expect_rejection(client, SIDE_KEYS), "raftctl upgrade-http")
        with resp.Connection(str(second.path(SOCKET))) as careless:
            assert careless.ask("SELECT", 3).kind == b"-"
            ask(careless, "SET", "cart", "full")
        expect_rejection(client, REDIS)
        said = expect_rejection(second, REDIS)
        assert "ignored SELECT" in second.raftctl("health", check=False)
        follow_advice(first, said, "raftctl upgrade-redis")

        for host in second, client, first, third:
            assert "did not finish" not in install_with_apt(host) and versions(host) == {NEW}
            expect_lock(host, session)
        wait_level(first, NEWEST_LEVEL)
        assert client.raftctl("get", "cart") == "full"


@pytest.mark.expensive
@pytest.mark.long
def test_a_stopped_cluster_is_upgraded():
    """Its level and its side keys are no obstacle. Nor are the new members that were started too early, and wait for the last host."""
    with ServiceHosts() as world:
        hosts = world.add(1, 2, 3, debs=release_debs(PREVIOUS.version))
        session = form_old_cluster(hosts)
        on_each(hosts, delete_settings)
        said = expect_rejection(hosts[2], LEVEL)
        on_each(hosts, lambda host: follow_advice(host, said, "systemctl stop"))
        for host in hosts:
            if host.k == 3:
                wait_level(host, 6)
            before = host.read_config()
            install_with_apt(host)
            assert host.read_config() == before and host.show(f"raft@{host.k}", "ActiveState") == "inactive"
            follow_advice(host, said, "raftctl restart")
            assert "(deleted)" not in host.shell(f"readlink /proc/{host.show('raft-bridge', 'MainPID')}/exe")
        wait_level(hosts[0], NEWEST_LEVEL)
        for host in hosts:
            eventually(host.writes, "a write")
            expect_lock(host, session)


@pytest.mark.expensive
@pytest.mark.long
def test_ports_without_secrets():
    """Both advised steps work on 1.1. The Redis port then serves its password after the upgrade, and again after a rollback."""
    def accepts_password():
        with contextlib.suppress(ConnectionError), host.namespace.entered(), resp.Connection(("127.0.0.1", 6380)) as client:
            return client.ask("PING").kind == b"-" and client.ask("AUTH", host.shell(f"cat {PASSWORD_FILE}").strip()).kind == b"+"
        return False

    with ServiceHosts() as world:
        (host,) = world.add(1, debs=release_debs(PREVIOUS.version))
        host.shell(f"raftctl init --name shop {host.address}; rm /etc/raft/authorized_keys /etc/raft/private/*.key")
        host.write_config(host.read_config().replace("[raft]\n", "[raft]\nfeature_level_max = 10\n").replace("[bridge]\n", f"[bridge]\n{REDIS_PORT}\n"))
        host.shell("systemctl enable --now raft@1; systemctl restart raft-bridge raft-agent")
        eventually(host.writes, "a write")
        heading = re.search(r'"(.*)" in raft-redis', expect_rejection(host, PASSWORD))[1]
        host.shell(block("redis", heading, "umask"))
        setting = re.search(r'write "(.*)" into', expect_rejection(host, OPEN_PORTS))[1]
        host.write_config(host.read_config().replace("[cluster]\n", f"[cluster]\n{setting}\n"))
        host.systemctl("restart", "raft@1", "raft-bridge")
        eventually(lambda: is_healthy(host, 1), "the member")

        assert "did not finish" not in install_with_apt(host) and versions(host) == {NEW}
        eventually(lambda: host.writes() and accepts_password(), "the Redis port")
        assert host.show("raft-bridge-ports", "NFileDescriptorStore") == "1"
        host.shell("rm /root/*.deb")
        upload(host, *release_debs(PREVIOUS.version))
        host.shell("dpkg --install /root/*.deb")
        assert versions(host) == {PREVIOUS.version}
        eventually(lambda: host.writes() and accepts_password(), "the Redis port of 1.1")


@pytest.mark.expensive
@pytest.mark.long
def test_the_rpms_have_the_check():
    """rpm goes on after a package has failed, but replaces none of the three."""
    def install_with_rpm(prerequisite):
        host.shell("rm -f /root/*.rpm")
        upload(host, *prepared(prerequisite).glob("*/raft-kv-*.x86_64.rpm"))
        return host.run("sh", "-c", "rpm --upgrade --nodeps /root/*.rpm 2>&1", check=False)

    with ServiceHosts() as world:
        (host,) = world.add(1, debs=[])
        assert install_with_rpm(f"{PREVIOUS.version}-rpms").returncode == 0
        session = form_old_cluster([host])
        delete_settings(host)
        host.systemctl("reload", "raft@1")
        wait_level(host, 10)
        result = install_with_rpm("rpms")
        assert result.returncode != 0 and causes_in(result.stdout) == [SIDE_KEYS] and versions(host) == {PREVIOUS.version}, result
        follow_advice(host, result.stdout, "raftctl upgrade-http")
        follow_advice(host, install_with_rpm("rpms").stdout, "raftctl upgrade-redis")
        result = install_with_rpm("rpms")
        assert result.returncode == 0 and versions(host) == {NEW}, result
        wait_level(host, NEWEST_LEVEL)
        expect_lock(host, session)
