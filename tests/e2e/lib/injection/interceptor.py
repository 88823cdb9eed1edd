"""A proxy between a gateway and its bridge."""

import socket
import threading

COMMIT = (b"txn if ", b"txn unleased ")


class Interceptor:
    """Passes the gateway's requests to the bridge, and lets a test interfere.

    `reply` replaces the reply to writes, after they were executed. `before` is a pair of a request's beginning and a function, which runs once
    before such a request."""

    def __init__(self, cluster):
        self.path, self.reply, self.before = f"{cluster.dir}/interceptor.sock", None, None
        self.requests = []
        self.listener = socket.create_server(self.path, family=socket.AF_UNIX)
        threading.Thread(target=self.accept, args=(cluster,), daemon=True).start()

    def accept(self, cluster):
        while True:
            threading.Thread(target=self.serve, args=(cluster, self.listener.accept()[0]), daemon=True).start()

    def serve(self, cluster, gateway):
        with gateway, gateway.makefile("rb") as requests, cluster.connect() as bridge:
            for request in requests:
                if self.before is not None and request.startswith(self.before[0]):
                    action, self.before = self.before[1], None
                    action()
                self.requests.append(request)
                bridge.send(request)
                lines = [bridge.receive_line()]
                while lines[-1].startswith(b"KEY "):
                    lines.append(bridge.receive_line())
                if self.reply is not None and request.startswith(COMMIT):
                    lines = [self.reply]
                if lines == [b""]:
                    return
                gateway.sendall(b"".join(line.rstrip(b"\n") + b"\n" for line in lines))
