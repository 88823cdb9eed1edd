"""Checks that a cluster which was set up by the manual gets no warning from `raftctl health`."""

import manual
from booted.connected_services import eventually


def warnings(host):
    """Returns the findings of `health`, and its exit status if that is not 0."""
    result = host.run("raftctl", "health", check=False)
    return [line for line in result.stdout.splitlines() if "[!]" in line or "[-]" in line] + ([result.returncode] if result.returncode else [])


def back_up_and_expect_no_warning(hosts):
    """All hosts miss a backup until one of them follows the manual. The waits outlast the alarms about a slow test machine."""
    for host in hosts:
        eventually(lambda host=host: "backups: [!]none" in str(warnings(host)), f"{host.name} to miss a backup")
    hosts[1].terminal(manual.blocks(manual.section("backup", "Back up"))[0])
    for host in hosts:
        eventually(lambda host=host: not warnings(host), f"{host.name} to have no warning")
