"""Starts a bridge whose listening socket outlives it, as with raft-bridge.socket. Clients that connect during a restart wait."""

import socket

from cluster import Process


def held_bridge(cluster, name="held"):
    """Starts the bridge, and returns (process, socket path)."""
    path = f"{cluster.dir}/{name}.sock"
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(path)
    listener.listen(1024)
    fd = listener.detach()  # The socket stays open until the test process ends.
    # Socket activation passes the socket as descriptor 3, and sets LISTEN_PID to the receiving process.
    script = f'LISTEN_PID=$$ LISTEN_FDS=1 exec "$@" 3<&{fd}'
    command = ["bash", "-c", script, "sh", cluster.program("raft-bridge"), "--config", cluster.config]
    bridge = Process(name, command, f"{cluster.dir}/{name}.log", lambda _process: True)
    bridge.pass_fds = (fd,)
    cluster.processes.append(bridge)
    bridge.start()
    return bridge, path
