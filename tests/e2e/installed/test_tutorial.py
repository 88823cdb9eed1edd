"""Runs docs/guides/tutorial.md as printed, on three booted hosts, and compares the output with the page.

docs/guides/configuration.md shows `raftctl connect --list` for the same connections, so this test also compares those lists."""

import json

import manual
import pytest
from booted.booted_hosts import on_each
from booted.clean_health import back_up_and_expect_no_warning
from booted.connected_services import eventually, listed, wait_listed
from booted.installed_package import package, upload
from booted.service_hosts import ServiceHosts, form_cluster
from shown_output import expect_shown

BEHIND = 1


def steps(heading):
    return manual.blocks(manual.section("tutorial", heading))


def on_every_host(hosts, script):
    """Runs the script on all hosts, and returns what it printed on the first host."""
    return on_each(hosts, lambda host: host.terminal(script))[0]


def wait_output(host, script, condition, what):
    """Repeats the script until its output meets the condition, and returns that output."""
    return eventually(lambda: condition(said := host.run("bash", "-c", f"exec 2>&1\n{script}", check=False).stdout) and said, what)


def wait_all_listed(hosts, pattern, up_to_date=False):
    for host in hosts:
        wait_listed(hosts[0], host, "nginx", pattern, up_to_date)


def wait_serving(hosts, text):
    """Waits until each of these hosts serves the text, and its DNS names exactly these hosts. Returns the output of the page's lookup and request."""
    request = steps("Find it through DNS")[-1]
    addresses = [host.address for host in hosts]

    def is_served(said):
        *found, reply = said.splitlines() or [""]
        return sorted(line.split()[0] for line in found if line) == addresses and reply == text

    for host in hosts:
        wait_output(host, "curl -s 127.0.0.1:8080", lambda said: said == f"{text}\n", f"{host.name} to serve {text!r}")
    return [wait_output(host, request, is_served, f"{host.name} to find {addresses}") for host in hosts][0]


def install(hosts):
    (status,) = steps("What you need")
    expect_shown("tutorial-status", wait_output(hosts[0], status, lambda said: "3 of 3 voters" in said, "three healthy voters"))
    apt, verify = steps("Install the agent and nginx")
    # The hosts already have nginx, curl and systemd-resolved, but their services are disabled. A new installation would start them.
    on_every_host(hosts, "ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf; systemctl enable --now systemd-resolved nginx")
    on_each(hosts, lambda host: upload(host, package("raft-kv-agent")))
    on_every_host(hosts, f"cd /root; echo y | {apt}")
    expect_shown("tutorial-installed", on_every_host(hosts, verify))


def configure_and_publish(hosts):
    store, connect, show = steps("Configure the service")
    expect_shown("tutorial-stored", hosts[0].terminal(store))
    expect_shown("tutorial-connected", on_every_host(hosts, connect))
    wait_all_listed(hosts, "up to date", up_to_date=True)
    said = hosts[0].terminal(show)
    expect_shown("tutorial-up-to-date", said)
    expect_shown("connections-up-to-date", said)
    publish, _ = steps("Find it through DNS")
    expect_shown("tutorial-published", on_every_host(hosts, publish))
    expect_shown("tutorial-found", wait_serving(hosts, "Hello"))


def reject_a_change(hosts):
    misspell, show, journal, correct = steps("See the check reject a change")
    assert hosts[0].terminal(misspell).startswith("OK")
    wait_all_listed(hosts, "the check failed")
    said = hosts[0].terminal(show, status=BEHIND)
    expect_shown("tutorial-rejected", said)
    wait_serving(hosts, "Hello")
    expect_shown("tutorial-check-error", wait_output(hosts[0], journal, lambda said: "test failed" in said, "the error of the check"))
    expect_shown("tutorial-corrected", hosts[0].terminal(correct))


def stop_a_change(hosts):
    connect, move, show, request = steps("Stop a wrong change at one host")
    assert [connect] == manual.commands("configuration", "Change one host at a time") and request == steps("Find it through DNS")[-1]
    expect_shown("tutorial-connected", on_every_host(hosts, connect))
    hosts[0].terminal(move)
    (turn,) = eventually(lambda: (listed(hosts[0]) or {}).get("turns"), "a host to take the turn")
    failed = next(host for host in hosts if host.name == turn["host"])
    others = [host for host in hosts if host is not failed]
    wait_listed(hosts[0], failed, "nginx", "'systemctl restart nginx.service' failed")
    wait_all_listed(others, "waiting for the turn")

    # Any host can take the turn, but the pages show the failed host in the first row.
    heading, *lines = hosts[0].terminal(show, status=BEHIND).splitlines(keepends=True)
    lines.insert(0, lines.pop(hosts.index(failed)))
    said = "".join([heading, *lines])
    expect_shown("tutorial-stopped", said)
    expect_shown("tutorial-still-served", wait_serving(others, "Hello again"))


def go_back(hosts):
    history, revert, wait = steps("Go back to the earlier settings")
    said = hosts[0].terminal(history)
    expect_shown("tutorial-history", said)
    revision = said.splitlines()[2].split()[0]
    expect_shown("tutorial-reverted", hosts[0].terminal(revert.replace("REVISION", revision)))
    expect_shown("tutorial-recovered", hosts[0].terminal(wait))
    wait_serving(hosts, "Hello again")


def run_a_job(hosts):
    job, count = steps("Run a nightly job once")
    on_every_host(hosts, job)
    said = hosts[0].terminal(count)
    expect_shown("tutorial-reports", said)
    assert said == "1\n"


def lose_the_leader(hosts):
    change, request, wait = steps("Lose a host")
    assert request == steps("Find it through DNS")[-1]
    lost = hosts[eventually(lambda: json.loads(hosts[0].raftctl("status", "--json", check=False))["leader"], "a leader") - 1]
    others = [host for host in hosts if host is not lost]
    lost.cut_power()
    others[0].terminal(change)
    expect_shown("tutorial-host-lost", wait_serving(others, "Still here"))
    lost.power_on()
    expect_shown("tutorial-host-back", others[0].terminal(wait))
    wait_serving(hosts, "Still here")


@pytest.mark.long
def test_tutorial():
    """A web service gets its configuration, is found through DNS, survives two wrong changes, runs its job once, and survives the loss of the
    leader's host. With backups set up, `health` then has no warning."""
    with ServiceHosts() as world:
        hosts = world.add(1, 2, 3, debs=[package()])
        form_cluster(hosts)
        install(hosts)
        configure_and_publish(hosts)
        reject_a_change(hosts)
        stop_a_change(hosts)
        go_back(hosts)
        run_a_job(hosts)
        lose_the_leader(hosts)
        back_up_and_expect_no_warning(hosts)
