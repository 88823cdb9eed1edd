"""Starts a bridge or a gateway whose listening socket outlives it, as with raft-bridge.socket. Clients that connect during a restart wait."""

import socket

from cluster import Process


def pass_socket(process, listener):
    fd = listener.detach()  # The socket stays open until the test process ends.
    # Socket activation passes the socket as descriptor 3, and sets LISTEN_PID to the receiving process.
    process.command = ["bash", "-c", f'LISTEN_PID=$$ LISTEN_FDS=1 exec "$@" 3<&{fd}', "sh", *process.command]
    process.pass_fds = (fd,)


def hold_port(gateway):
    """Restarts a Gateway with a port that stays open from now on."""
    gateway.process.stop()
    pass_socket(gateway.process, socket.create_server(("127.0.0.1", gateway.port)))
    gateway.process.start()


def held_bridge(cluster, name="held"):
    """Starts the bridge, and returns (process, socket path)."""
    path = f"{cluster.dir}/{name}.sock"
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(path)
    listener.listen(1024)
    bridge = Process(name, [cluster.program("raft-bridge"), "--config", cluster.config], f"{cluster.dir}/{name}.log", lambda _process: True)
    pass_socket(bridge, listener)
    cluster.processes.append(bridge)
    bridge.start()
    return bridge, path
