"""Ansible's module `consul` runs with the tasks of docs/guides/http.md, and with Debian's python3-consul."""

import pathlib
import re
import textwrap

import manual
import pytest
from gateway import Gateway
from namespaces.hosts import need_programs
from prerequisites import prepared
from third_party.other_products import isolated, must


@pytest.mark.cluster(n_members=1)
def test_ansible(cluster, agent):
    """The module registers a service with its check. It cannot see the service, so only the manual's second task removes it."""
    need_programs("ansible-playbook")
    pytest.importorskip("consul")
    gateway = Gateway(cluster, agent=agent)
    register, remove = manual.blocks(manual.section("special-setups", "Register a service with Ansible"))
    register += f"\n    port: {gateway.port}"

    def run_task(task):
        """Returns the IDs of this host's services afterwards."""
        playbook = pathlib.Path(cluster.dir, "playbook.yml")
        playbook.write_text("- hosts: localhost\n  gather_facts: false\n  tasks:\n" + textwrap.indent(task, "  "), encoding="ascii")
        said = must(isolated(cluster.dir, "ansible-playbook", playbook, "--extra-vars", f"http_token={gateway.token}",
                             ANSIBLE_COLLECTIONS_PATH=prepared("ansible-collections")))
        assert re.search(r"ok=1 +changed=0", said), said
        return list(gateway.request("GET", "/v1/agent/services").json())

    # The check must not reach a port that this test does not own.
    assert run_task(register.replace("localhost:8080", f"localhost:{gateway.port}")) == ["web"]
    assert gateway.request("GET", "/v1/agent/checks").json()["service:web"]["Type"] == "http"
    assert run_task(register + "\n    state: absent") == ["web"], "the manual says that this task removes nothing"
    assert run_task(remove.replace("127.0.0.1:8500", f"127.0.0.1:{gateway.port}")) == []
