"""Proxies between a gateway and its bridge."""

import contextlib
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
        # A gateway also sends requests of its own, even while the cluster stops.
        with contextlib.suppress(OSError), gateway, gateway.makefile("rb") as requests, cluster.connect() as bridge:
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


class Recorder:
    """Records a gateway's requests as they arrive, even while earlier ones have no reply.

    Each connection of the gateway uses one of the given connections to the bridge."""

    def __init__(self, path, connections):
        self.path, self.requests = path, []
        self.listener = socket.create_server(path, family=socket.AF_UNIX)
        threading.Thread(target=self.accept, args=(connections,), daemon=True).start()

    def accept(self, connections):
        for connection in connections:
            gateway = self.listener.accept()[0]
            for target in self.pass_requests, self.pass_replies:
                threading.Thread(target=target, args=(gateway, connection.socket), daemon=True).start()

    def pass_requests(self, gateway, bridge):
        with contextlib.suppress(OSError), gateway.makefile("rb") as requests:
            for request in requests:
                self.requests.append(request)
                bridge.sendall(request)

    @staticmethod
    def pass_replies(gateway, bridge):
        with contextlib.suppress(OSError):
            while data := bridge.recv(65536):
                gateway.sendall(data)


class Relay:
    """Connects a gateway to the bridge, also for watches. It counts the pages of keys, and the bytes of the replies.

    It calls `before_page` before each page, and `before_request` with each request."""

    def __init__(self, cluster):
        self.path, self.pages, self.received = f"{cluster.dir}/relay.sock", 0, 0
        self.before_page, self.before_request = lambda: None, lambda _request: None
        listener = socket.create_server(self.path, family=socket.AF_UNIX)
        threading.Thread(target=self.accept, args=(listener, cluster.socket), daemon=True).start()

    def accept(self, listener, path):
        while True:
            gateway, bridge = listener.accept()[0], socket.socket(socket.AF_UNIX)
            bridge.connect_ex(path)  # If the bridge has stopped, the first request fails and closes the gateway's connection.
            for direction in (self.pass_requests, self.pass_replies):
                threading.Thread(target=direction, args=(gateway, bridge), daemon=True).start()

    def pass_requests(self, gateway, bridge):
        with contextlib.suppress(OSError), gateway, bridge, gateway.makefile("rb") as requests:
            for request in requests:
                self.before_request(request)
                if request.startswith((b"scan ", b"range ")):
                    self.pages += 1
                    self.before_page()
                bridge.sendall(request)
            bridge.shutdown(socket.SHUT_RDWR)

    def pass_replies(self, gateway, bridge):
        with contextlib.suppress(OSError):
            while data := bridge.recv(1 << 16):
                self.received += len(data)
                gateway.sendall(data)
