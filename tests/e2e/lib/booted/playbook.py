"""Runs an Ansible playbook on booted hosts. These have neither SSH nor Python, so nsenter stands in for ssh, and Python is copied in."""

import json
import os
import pathlib
import re
import subprocess
import tempfile

from namespaces.hosts import need_programs

PYTHON = pathlib.Path("/usr/bin/python3").resolve()
# The last two arguments of ssh are the host and the command. Beside the script, a file for each running host has the pid of its init.
SSH = """#!/bin/bash
[ -e "${0%/*}/${@: -2:1}" ] || exit 255
exec nsenter -t "$(cat "${0%/*}/${@: -2:1}")" -a -- env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin sh -c "${@: -1}"
"""


def copy_python(host):
    libraries = re.findall(r"=> (/\S+)", subprocess.check_output(["ldd", PYTHON], text=True))
    for source in (str(PYTHON), f"/usr/lib/{PYTHON.name}", *libraries):
        if host.run("test", "-e", source, check=False).returncode != 0:
            subprocess.run(["cp", "-rpL", source, f"{host.root}{source}"], check=True)


def attempt_playbook(text, groups, *options):
    """Runs the playbook with an inventory of these groups of hosts, and returns the finished process."""
    need_programs("ansible-playbook")
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        inventory = {group: {"hosts": {host.name: {"ansible_host": host.address} for host in hosts}} for group, hosts in groups.items()}
        files = {"ssh": SSH, "playbook.yml": text, "inventory.json": json.dumps(inventory), "ansible.cfg": ""}
        for host in (host for hosts in groups.values() for host in hosts if host.is_running()):
            copy_python(host)
            files[host.address] = str(host.pid)
        for file, content in files.items():
            (folder / file).write_text(content, encoding="utf-8")
        (folder / "ssh").chmod(0o755)
        environ = {"PATH": os.environ["PATH"], "HOME": name, "LC_ALL": "C.UTF-8", "ANSIBLE_SSH_EXECUTABLE": f"{name}/ssh",
                   "ANSIBLE_PIPELINING": "1", "ANSIBLE_PYTHON_INTERPRETER": str(PYTHON)}
        return subprocess.run(["ansible-playbook", "--connection=ssh", "--user=root", "--inventory=inventory.json", *options, "playbook.yml"],
                              cwd=folder, env=environ, input="", capture_output=True, text=True, check=False)


def run_playbook(text, groups, *options):
    """Runs a playbook that must succeed. Returns the number of changed tasks for each host's name."""
    result = attempt_playbook(text, groups, *options)
    assert result.returncode == 0, result.stdout + result.stderr
    return {host: int(n) for host, n in re.findall(r"^(\S+) +: ok=\d+ +changed=(\d+)", result.stdout, re.M)}
