"""Writes the saved setup of a host with a connected service, a published service, an application and a timer."""

from booted.scripted_services import RUNS, Service
from operating.releases import numbers
from stored import archives
from writers.old_host import old_host

SET_UP = """
useradd --system carol
systemctl start raft-agent
raftctl app add billing
raftctl app grant billing shop.service
raftctl app http billing
gpasswd --add carol raft-app-billing
raftctl service add web --unit shop
raftctl service allow billing api
systemctl enable raft-backup.timer
"""
# Release 0.9 has no raft-host-setup. These are the commands of its manual.
SAVE_FOLDER = """
saved=/run/saved
install -d -m 700 $saved
cp /etc/raft/raft.conf /etc/group $saved
find /etc/raft /etc/systemd/system -path '/etc/raft/services/*' \\
    -o -name raft-sync.conf -o -name raft-app.conf -o -name 'raft-http@*.socket' |
    tar -cvPf $saved/setup.tar -T -
"""
# A setup needs no raft-wanted.conf, because sync writes that drop-in again.
LIST_FILES = "stat --format='%n %a %U %G' /etc/raft/services/* /etc/systemd/system/*.d/raft-{app,sync}.conf"


def write(env, version):
    is_folder = numbers(version) == (0, 9)
    with old_host(env) as host:
        Service(host, "shop", RUNS).connect(trial=None)
        host.shell(SET_UP)
        host.shell(SAVE_FOLDER if is_folder else "raft-host-setup save /run/saved")
        rows = [line.split(" ", 1) for line in host.shell(LIST_FILES).splitlines()]
        report = {"files": {path: [attributes, host.path(path).read_text()] for path, attributes in rows},
                  "groups": host.shell("getent group | grep -E '^raft-(app|sync)-' | cut -d : -f 1,4").split()}
        archives.pack("setups", version, host.path("/run"), ["saved"], report)
