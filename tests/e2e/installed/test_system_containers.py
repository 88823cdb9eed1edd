"""The packages under the drop-in that images for LXC and Incus apply to all services. LXC itself does not run here."""

import manual
from booted.service_hosts import ServiceHosts
from cluster import wait_for


def test_a_reset_of_load_credential_is_named():
    """The member, the bridge and the gateway name the cause, and all work after the manual's remedy."""
    with ServiceHosts() as world:
        host, = world.add(1)
        host.path("/etc/systemd/system/service.d").mkdir()
        host.path("/etc/systemd/system/service.d/zzz-lxc-service.conf").write_text("[Service]\nLoadCredential=\n")
        init = "raftctl init --name shop --start 127.0.0.1"
        assert "journalctl" in host.shell(f"systemctl daemon-reload; ! {init} 2>&1")
        host.systemctl("start", "raft-bridge", "raft-http", check=False)
        for program in "raftd@1", "raft-bridge", "raft-http":
            wait_for(lambda: '"Credentials in a container"' in host.journal_text("-t", program), f"the advice of {program}", interval=0.2)
            assert "LoadCredential=" in host.journal_text("-t", program)
        host.shell(manual.blocks(manual.section("troubleshooting", "Credentials in a container"))[0])
        host.shell(f"systemctl restart raft-bridge raft-http; {init}")
        assert host.shell('curl -s -H "X-Consul-Token: $(head -n 1 /etc/raft/private/http.token)" -X PUT -d 1 127.0.0.1:8500/v1/kv/a').strip() == "true"
