"""Runs an Ansible playbook on booted hosts. These have neither SSH nor Python, so nsenter stands in for ssh, and Python is copied in."""

import json
import os
import pathlib
import re
import subprocess
import tempfile

from hosts import need_programs

PYTHON = pathlib.Path("/usr/bin/python3").resolve()
# The last two arguments of ssh are the host and the command. Beside the script, a file for each host has the pid of its init.
SSH = """#!/bin/bash
exec nsenter -t "$(cat "${0%/*}/${@: -2:1}")" -a -- env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin sh -c "${@: -1}"
"""


def copy_python(host):
    libraries = re.findall(r"=> (/\S+)", subprocess.check_output(["ldd", PYTHON], text=True))
    for source in (str(PYTHON), f"/usr/lib/{PYTHON.name}", *libraries):
        if host.run("test", "-e", source, check=False).returncode != 0:
            subprocess.run(["cp", "-rpL", source, f"{host.root}{source}"], check=True)


def run_playbook(text, groups):
    """Runs the playbook with an inventory of these groups of hosts. Returns the number of changed tasks for each host's name."""
    need_programs("ansible-playbook")
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        inventory = {group: {"hosts": {host.name: {"ansible_host": host.address} for host in hosts}} for group, hosts in groups.items()}
        files = {"ssh": SSH, "playbook.yml": text, "inventory.json": json.dumps(inventory), "ansible.cfg": ""}
        for host in (host for hosts in groups.values() for host in hosts):
            copy_python(host)
            files[host.address] = str(host.pid)
        for file, content in files.items():
            (folder / file).write_text(content, encoding="utf-8")
        (folder / "ssh").chmod(0o755)
        environ = {"PATH": os.environ["PATH"], "HOME": name, "LC_ALL": "C.UTF-8", "ANSIBLE_SSH_EXECUTABLE": f"{name}/ssh",
                   "ANSIBLE_PIPELINING": "1", "ANSIBLE_PYTHON_INTERPRETER": str(PYTHON)}
        result = subprocess.run(["ansible-playbook", "--connection=ssh", "--user=root", "--inventory=inventory.json", "playbook.yml"],
                                cwd=folder, env=environ, input="", capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return {host: int(n) for host, n in re.findall(r"^(\S+) +: ok=\d+ +changed=(\d+)", result.stdout, re.M)}
