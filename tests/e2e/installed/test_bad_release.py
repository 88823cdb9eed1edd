"""apt upgrades booted hosts from the previous release to packages in which one program fails. Hosts 1 to 3 have members, and 4 and 5 are client hosts."""

import json
import pathlib
import tempfile

import pytest
from booted.booted_hosts import is_healthy, on_each
from booted.booted_site import new_packages
from booted.connected_services import eventually
from booted.installed_package import upload
from booted.package_builds import run
from booted.service_hosts import CURL, GATEWAY, ServiceHosts, form_cluster
from manual import block
from operating.releases import NEWEST_LEVEL, PREVIOUS, release_debs

pytestmark = [pytest.mark.expensive, pytest.mark.long, pytest.mark.timeout(1500)]
CANNOT_START = "exit 1"
CRASHES = "(sleep 8; kill -9 $$) &"
UNITS = {"raftd": "raft@*.service", "raft-bridge": "raft-bridge.service", "raft-http": "raft-http.service", "raft-agent": "raft-agent.service"}
UNFINISHED = "did not finish"


def break_program(folder, program, fault):
    """Returns the new packages, in which a script runs this shell code before it starts the program as a service."""
    debs = new_packages()
    k = {"raft-http": 1, "raft-agent": 2}.get(program, 0)
    tree = pathlib.Path(tempfile.mkdtemp(dir=folder)) / "tree"
    run("dpkg-deb", "--raw-extract", debs[k], tree)
    path = tree / "usr/sbin" / program
    path.rename(f"{path}.real")
    path.write_text(f'#!/bin/sh\ncase "$*" in *--check* | *--version* | *--reserve*) ;; *) {fault}\n;; esac\nexec "$0.real" "$@"\n', encoding="ascii")
    path.chmod(0o755)
    debs[k] = folder / debs[k].name
    run("dpkg-deb", "--root-owner-group", "-Znone", "--build", tree, debs[k])
    return debs


def apt_install(host, debs):
    host.shell("rm -f /root/*.deb")
    upload(host, *debs)
    command = "DEBIAN_FRONTEND=noninteractive apt-get --yes --reinstall --allow-downgrades install /root/*.deb 2>&1"
    return host.run("sh", "-c", command, timeout=600).stdout


def invocations(host):
    return {program: host.show(unit, "InvocationID") for program, unit in UNITS.items()}


def level(host):
    return json.loads(host.raftctl("status", "--json", check=False))["feature_level"]


def wait_serving(host):
    eventually(lambda: is_healthy(host), f"{host.name} to be healthy")
    eventually(lambda: host.run("sh", "-c", f"{CURL} -X PUT -d v {GATEWAY}/kv/k", check=False).stdout.strip() == "true", f"a write on {host.name}")


def start_hosts(world, n_hosts):
    hosts = world.add(*range(1, n_hosts + 1), debs=release_debs(PREVIOUS.version))
    form_cluster(hosts[:3])
    for host in hosts[3:]:
        host.shell(hosts[0].raftctl("invite", "--client"))
    on_each(hosts, wait_serving)
    return hosts


def install_bad_release(hosts, debs):
    """Installs the packages on all these hosts at once. Returns the only one that has restarted anything."""
    before = on_each(hosts, invocations)
    said = on_each(hosts, lambda host: apt_install(host, debs))
    assert all(text.count(UNFINISHED) == 1 for text in said), said
    restarted = [host for host, old in zip(hosts, before) if invocations(host) != old]
    assert len(restarted) == 1, said
    for host in set(hosts) - set(restarted):
        assert host.writes()
    return restarted[0]


def repair(host):
    before, said = invocations(host), apt_install(host, new_packages())
    assert UNFINISHED not in said and said.count("trial: passed") == 1, said
    assert all(not old or old != new for old, new in zip(before.values(), invocations(host).values()))
    wait_serving(host)


def test_each_program_stops_one_host(tmp_path):
    """Each program fails in one of the two ways, on hosts with or without a member. The corrected packages alone repair the host."""
    with ServiceHosts() as world:
        hosts = start_hosts(world, 5)
        members, clients = hosts[:3], hosts[3:]
        cases = (members, "raft-bridge", CANNOT_START), (clients, "raft-http", CRASHES), (clients, "raft-agent", CANNOT_START), (members, "raftd", CRASHES)
        for group, program, fault in cases:
            repair(install_bad_release(group, break_program(tmp_path, program, fault)))
        on_each(hosts, repair)
        eventually(lambda: level(hosts[0]) == NEWEST_LEVEL, "the level to rise")

        # A gateway that is upgraded by itself also takes a turn. A client host has no data, so it rolls back at any level.
        install_bad_release(clients, [break_program(tmp_path, "raft-http", CANNOT_START)[1]])
        for host in clients:
            apt_install(host, release_debs(PREVIOUS.version))
            wait_serving(host)


def test_rollbacks_without_a_pin(tmp_path):
    """A failure on the last member's host holds the level. A raftd that cannot start is rolled back even after it has stopped all members."""
    old = release_debs(PREVIOUS.version)
    with ServiceHosts() as world:
        hosts = start_hosts(world, 3)
        on_each(hosts[:2], repair)
        install_bad_release(hosts[2:], break_program(tmp_path, "raft-agent", CRASHES))
        assert f"feature level {PREVIOUS.level}; held because the restart of the host host3 has failed" in hosts[0].raftctl("status")
        for host in reversed(hosts):
            assert UNFINISHED not in apt_install(host, old)
            wait_serving(host)

        hosts[0].raftctl("put", "kept", "yes")
        failed = install_bad_release(hosts, break_program(tmp_path, "raftd", CANNOT_START))
        for host in set(hosts) - {failed}:
            host.systemctl("restart", "raft@*", check=False)  # A reboot has the same effect.
        for host in hosts:
            eventually(lambda host=host: host.show("raft@*", "ActiveState") == "failed", "the member to fail")
        for host in hosts:
            apt_install(host, old)
            host.shell(block("upgrading", "Roll back (downgrade)", "systemctl"))
        on_each(hosts, wait_serving)
        assert hosts[2].raftctl("get", "kept") == "yes" and level(hosts[0]) == PREVIOUS.level
