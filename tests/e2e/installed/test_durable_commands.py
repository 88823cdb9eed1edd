"""What a command changes on a host is on the disk when it exits with 0.

A power cut would show little, because any sync of a running member also commits the file system's journal. So these tests apply the rule
of POSIX to the system calls: each directory whose entries have changed, even through systemd, must have been synced afterwards."""

import re
import subprocess

import pytest
from booted.connected_services import add_service
from booted.installed_package import package
from booted.service_hosts import ServiceHosts
from namespaces.hosts import need_programs

# Running programs write below the other folders of /var/lib, and sync by themselves.
LIST_FOLDERS = r"find /etc /srv -type d -printf '%T@ %p\n'; find /var/lib/raft /var/lib/raft-sync -maxdepth 0 -printf '%T@ %p\n' || true"


def folder_times(host):
    return {path: float(time) for time, path in (line.split(" ", 1) for line in host.shell(LIST_FOLDERS).splitlines())}


def unsynced_folders(host, command, log):
    """Runs the command, which must change a folder. Returns the changed folders that it has not synced after their last change."""
    before = folder_times(host)
    strace = ["strace", "--follow-forks", "--seccomp-bpf", "-ttt", "--decode-fds=path", "--trace=fsync", f"--output={log}"]
    result = subprocess.run([*strace, "nsenter", "-t", str(host.pid), "-a", "sh", "-c", command], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result
    synced = {path: float(time) for time, path in re.findall(r"([\d.]+) fsync\(\d+<([^>]+)>", log.read_text(encoding="utf-8"))}
    changed = {path: time for path, time in folder_times(host).items() if before.get(path) != time}
    assert changed, f"{command} has changed no folder"
    return sorted(path for path, time in changed.items() if synced.get(path, 0) < time)


COMMANDS = [
    "init --name shop --start --ignore-peers 10.0.0.1",
    "init --add 10.0.0.9",
    "key remove 10.0.0.9",
    "key new operator",
    "app grant billing nobody",
    "app revoke billing nobody",
    "app grant billing shop.service",
    "app revoke billing shop.service",
    "app password billing /srv/billing.password",
    "app token billing",
    "app http billing 8510",
    "app http billing off",
    "connect shop shop/",
    "connect --list --metrics /srv/sync.prom",
    "disconnect shop",
    "sync --once shop/ /srv/files",
    "service add web",
    "service allow billing api",
    "service remove web",
    "service resolver",
    "service resolver --off",
    "backup /srv/one.backup",
    "backup --keep 1 /srv",
    "backup --keep 1 /srv",
    "recover --yes --no-wait --id 1",
    "restore --yes --no-wait --force --id 1 /srv/one.backup",
]
PREPARATIONS = {
    "init --add": "raftctl app add billing; raftctl put shop/a 1",
    "service resolver": """rm -f /etc/resolv.conf /sbin/resolvconf; echo nameserver 127.0.0.1 >/etc/resolv.conf
                           printf 'no-resolv\\nbind-interfaces\\nlisten-address=127.0.0.1\\n' >/etc/dnsmasq.d/site.conf
                           systemctl stop systemd-resolved; systemctl restart dnsmasq""",
    "backup --keep": "sleep 1",  # The names of these backups have the time in seconds.
    "recover": "systemctl stop raft@1",
    "restore": "systemctl stop raft@1",
}


@pytest.mark.long
@pytest.mark.expensive
def test_changed_folders_are_synced(tmp_path):
    """The commands that write, rename or remove files sync each folder that they have changed."""
    need_programs("strace")
    unsynced = {}
    with ServiceHosts() as site:
        first, second = site.add(1, 2, debs=[package(), package("raft-kv-http"), package("raft-kv-agent")])
        add_service(first, "shop", "[Unit]", "Wants=raft-wanted@%n.target")  # Otherwise sync adds this, where strace does not see it.
        for host in (first, second):
            host.shell(f"mkdir -p /var/lib/raft/{host.k}")  # Otherwise systemd creates it whenever the member starts.
        for command in COMMANDS:
            for beginning, script in PREPARATIONS.items():
                if command.startswith(beginning):
                    first.shell(script)
            unsynced[command] = unsynced_folders(first, f"raftctl {command}", tmp_path / "strace")
        unsynced["join"] = unsynced_folders(second, first.raftctl("invite"), tmp_path / "strace")
    assert not any(unsynced.values()), {command: folders for command, folders in unsynced.items() if folders}
