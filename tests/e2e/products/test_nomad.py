"""Nomad runs a job with the settings of docs/guides/http.md, on a booted host whose network has no route to other machines."""

import json
import re
import shutil

import manual
import pytest
from booted.installed_package import package
from booted.service_hosts import ServiceHosts, form_cluster
from cluster import wait_for
from deadline import DEADLINE_S
from third_party.conda_programs import conda_program
from third_party.other_products import isolated

# The cloud fingerprinters would query metadata services.
SETTINGS = """
data_dir             = "/var/lib/nomad/data"
bind_addr            = "10.0.0.1"
disable_update_check = true
server {
  enabled          = true
  bootstrap_expect = 1
}
client {
  enabled           = true
  network_interface = "eth0"
  cpu_total_compute = 1000
  options = {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,vault"
    "driver.allowlist"     = "raw_exec"
  }
}
plugin "raw_exec" {
  config { enabled = true }
}
"""
JOB = """
job "web" {
  update { min_healthy_time = "1s" }
  group "web" {
    service { name = "web" }
    task "web" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "cat local/greeting >/var/lib/nomad/seen; exec sleep infinity"]
      }
      template {
        destination = "local/greeting"
        data        = "{{key `greeting`}}"
        splay       = "0s"
      }
    }
  }
}
"""


def start_nomad(host):
    """Gives Nomad the token only in the places that the manual names."""
    recipe = dict(manual.rows(manual.section("special-setups", "Application frameworks")))["Nomad"]
    token = host.shell("head -n 1 /etc/raft/private/http.token").strip()
    setting, block = re.search(r"Set `(\w+)` in the block `(\w+)`", recipe).groups()
    variables = dict.fromkeys(re.findall(r"`(\w+)` in Nomad's environment", recipe), token)
    host.path("/etc/nomad.hcl").write_text(f'{SETTINGS}{block} {{ {setting} = "{token}" }}\n', encoding="ascii")
    host.run("systemd-run", "--unit=nomad", "--uid=daemon", "--property=StateDirectory=nomad",
             *isolated("/var/lib/nomad", "nomad", "agent", "-config=/etc/nomad.hcl", **variables))
    wait_for(lambda: "node registration complete" in host.shell("journalctl -u nomad"), "Nomad to start", timeout=2 * DEADLINE_S, interval=0.5)


@pytest.mark.expensive
def test_a_job_with_a_template():
    """The job deploys, its service is in DNS, and its task restarts with the new value after a key has changed."""
    program = conda_program("nomad")
    with ServiceHosts() as world:
        (host,) = world.add(1, debs=[package(), package("raft-kv-http"), package("raft-kv-agent")])
        form_cluster([host])
        shutil.copy(program, host.path("/usr/bin"))
        start_nomad(host)

        def nomad(*words, **options):
            return host.run(*isolated("/root", "nomad", *words, NOMAD_ADDR=f"http://{host.address}:4646"), **options).stdout

        def deliver(value):
            host.raftctl("put", "greeting", value)
            wait_for(lambda: host.run("cat", "/var/lib/nomad/seen", check=False).stdout == value, f"the task to read {value}", interval=0.5)

        nomad("job", "run", "-detach", "-", input=JOB)
        deliver("hello")
        wait_for(lambda: json.loads(nomad("deployment", "list", "-json"))[0]["Status"] == "successful", "the deployment", interval=1)
        assert host.shell("dig @127.0.0.1 -p 8600 +short web.service.consul").split() == [host.address]
        deliver("goodbye")
