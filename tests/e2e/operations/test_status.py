"""Tests what `status` concludes when members are missing, or cannot be asked yet."""

import socket
import subprocess

from cluster import Cluster, wait_for

NEGATIVE = 1


def test_the_first_status_of_a_new_bridge_is_complete(env):
    """The request that starts a socket-activated bridge sees all members, even those that its raft.conf does not list."""
    with Cluster(env, n_members=3) as cluster, socket.socket(socket.AF_UNIX) as listener, socket.socket(socket.AF_UNIX) as client:
        cluster.wait_voters(cluster.ids)
        path, config = f"{cluster.dir}/activated.sock", f"{cluster.dir}/short.conf"
        peer, endpoint = cluster.endpoints[1]
        with open(config, "w", encoding="ascii") as file:
            file.write(f"[cluster]\nname = e2e\n[member 1]\npeer = {peer}\nclient = {endpoint}\n")
        listener.bind(path)
        listener.listen()
        client.settimeout(30)
        client.connect(path)
        client.sendall(b"status\n")
        client.shutdown(socket.SHUT_WR)
        script = f'exec 3<&{listener.fileno()}; LISTEN_PID=$$ LISTEN_FDS=1 exec "$@"'
        command = ["bash", "-c", script, "bash", f"{env.bin}/raft-bridge", "--config", config]
        with subprocess.Popen(command, pass_fds=[listener.fileno()], stderr=subprocess.DEVNULL) as bridge:
            try:
                lines = client.makefile().read().splitlines()
            finally:
                bridge.terminate()
        assert lines[-1] == "OK" and sorted(line.split()[1] for line in lines[:-1]) == ["1", "2", "3"], lines
        assert not any("unreachable" in line for line in lines), lines
