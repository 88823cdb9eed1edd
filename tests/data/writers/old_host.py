"""Boots a host on which the programs of a release run a cluster."""

import contextlib
import pathlib
import shutil

from booted.installed_package import package
from booted.service_hosts import ServiceHosts, form_cluster


@contextlib.contextmanager
def old_host(env):
    """The users and units come from this tree's packages, whose programs are then replaced."""
    with ServiceHosts() as hosts:
        (host,) = hosts.add(1, debs=[package(name) for name in ("raft-kv", "raft-kv-http", "raft-kv-agent")])
        host.systemctl("stop", "raft-agent.service", "raft-bridge.service", "raft-http.service")
        for program in pathlib.Path(env.bin).glob("raft*"):
            installed = host.path(host.shell(f"command -v {program.name}").strip())
            installed.unlink()
            shutil.copy(program, installed)
        form_cluster([host])
        yield host
