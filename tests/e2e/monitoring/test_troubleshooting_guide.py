"""Causes the problems that the troubleshooting page shows, and compares what its commands print."""

import contextlib
import subprocess

import manual
import pytest
from cluster import wait_for, words_ok
from namespaces.terminal import terminal
from namespaces.fresh_hosts import FreshHosts
from shown_output import expect_shown, wait_shown


def output_of_section(host, heading):
    """Runs the only command of a section, which may fail, and returns its output."""
    [command] = manual.commands("troubleshooting", heading)
    return terminal(host, f"{command} || true")


def start_agent(host):
    host.path("/etc/hostname").write_text(f"host{host.k}", encoding="ascii")
    host.path("/etc/raft/services").mkdir(exist_ok=True)
    host.run("systemctl", "start", "raft-agent")
    wait_for(lambda: host.raftctl("service", "list").returncode == 0, "the agent", interval=0.1)


@contextlib.contextmanager
def connected_nginx(host):
    """Runs sync as `raftctl connect` would. The pid file makes nginx count as active, and the check fails once /run/broken exists."""
    host.path("/run/nginx.pid").write_text("none", encoding="ascii")
    host.path("/var/lib/raft-sync").mkdir()
    drop_in = host.path("/etc/systemd/system/raft-sync@nginx.service.d/raft-sync.conf")
    drop_in.parent.mkdir(parents=True)
    drop_in.write_text("[Service]\n", encoding="ascii")
    sync = "raftctl sync --check 'cat $RAFT_SYNC_DIR/* && test ! -e /run/broken' web/ /var/lib/raft-sync/nginx -- true"
    with subprocess.Popen(host.inside("unshare", "--uts", "sh", "-ec", f"hostname host{host.k}; exec {sync}")) as process:
        try:
            yield
        finally:
            process.terminate()


@pytest.mark.faults
def test_health_with_problems(env):
    """`health` shows a member that is down and a definition that the agent has rejected."""
    with FreshHosts(env) as hosts:
        first = hosts.form(3)
        first.expect("init", "--from-cluster")
        first.path("/etc/raft/services").mkdir()
        first.path("/etc/raft/services/web.json").write_text('{"service": {"port": 8080}}', encoding="ascii")
        start_agent(first)
        hosts[3].kill()
        wait_shown("troubleshooting-health", lambda: output_of_section(first, "Find the problem"))
        assert first.raftctl("health", patient=True).returncode == 1


def test_the_three_symptoms(env):
    """The commands show a write that was overwritten, an instance whose port is closed, and a change that the check of one host has rejected."""
    with FreshHosts(env) as hosts:
        first, second = hosts.form(1), hosts[2]
        second.expect("join", first.invite("--client")["token"])
        for host, value in (first, "hello"), (second, "goodbye"):
            words_ok(host.ask("put", "greeting", value))
        entries = output_of_section(first, "An acknowledged write is missing")
        expect_shown("troubleshooting-log", entries)
        session = entries.splitlines()[-1].split()[3].partition(":")[0]
        wait_for(lambda: f"registered session {session}" in second.log("bridge"), "the second host's bridge to name the session")

        start_agent(first)
        first.expect("service", "add", "web", 8080)
        wait_shown("troubleshooting-services", lambda: output_of_section(first, "A name does not resolve"))

        first.expect("put", "web/site.conf", "old")
        with connected_nginx(first), connected_nginx(second):
            wait_for(second.path("/var/lib/raft-sync/nginx/current").is_symlink, "the first files")
            second.path("/run/broken").touch()
            first.expect("put", "web/site.conf", "new")
            wait_shown("troubleshooting-connections", lambda: output_of_section(first, "A service lacks a change"))
