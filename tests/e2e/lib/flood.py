"""Floods members with connections that never authenticate: unknown keys, another cluster's key, and unfinished handshakes.

Usage: flood.py --rate 1000 --seconds 10 --server KEY ADDRESS:PORT...

The program runs only in an isolated network. It prints the outcomes of its connections as JSON."""

import argparse
import collections
import contextlib
import json
import pathlib
import resource
import selectors
import socket
import sys
import time

import curve

RATE_MAX, SECONDS_MAX, OPEN_MAX = 20000, 900, 8000
KINDS = ("unknown key", "unknown key", "other cluster", "half open")


def is_isolated():
    """Returns True if this network namespace has no default route."""
    routes = pathlib.Path("/proc/net/route").read_text(encoding="ascii").splitlines()[1:]
    return all(line.split()[1] != "00000000" for line in routes)


class Flood:
    """Opens connections at a given rate, and closes the oldest connection when more than OPEN_MAX are open."""

    def __init__(self, targets, server):
        self.targets = targets
        self.clients = {"unknown key": curve.Client(server), "other cluster": curve.Client(curve.new_pair()[0])}
        self.selector = selectors.DefaultSelector()
        self.open = collections.OrderedDict()
        self.counts = collections.Counter()

    def begin(self, number):
        kind = KINDS[number % len(KINDS)]
        connection = socket.socket()
        connection.setblocking(False)
        connection.connect_ex(self.targets[number // len(KINDS) % len(self.targets)])
        self.open[connection] = [kind, b""]
        self.selector.register(connection, selectors.EVENT_WRITE)
        self.counts["begun"] += 1
        if len(self.open) > OPEN_MAX:
            self.end(next(iter(self.open)), "given up")

    def end(self, connection, how):
        self.selector.unregister(connection)
        connection.close()
        self.counts[f"{self.open.pop(connection)[0]}: {how}"] += 1

    def step(self, connection, writable):
        kind, received = self.open[connection]
        if writable:
            client = self.clients.get(kind)
            connection.send(curve.GREETING + client.hello if client else curve.GREETING[:20])
            self.selector.modify(connection, selectors.EVENT_READ)
            return
        data = connection.recv(4096)
        if not data:
            self.end(connection, "closed")
            return
        self.open[connection][1] = received = received + data
        size = len(curve.GREETING) + curve.WELCOME_SIZE
        if kind == "unknown key" and len(received) == size:
            connection.send(self.clients[kind].initiate(received[len(curve.GREETING) :])[0])
        elif len(received) > size:
            assert b"\x05ERROR" in received[size:], received
            self.end(connection, "refused")

    def run(self, rate, seconds):
        began = time.monotonic()
        number = 0
        while (now := time.monotonic()) < began + seconds:
            for _ in range(min(int((now - began) * rate) - number, 100)):
                self.begin(number)
                number += 1
            for key, events in self.selector.select(0.002):
                if key.fileobj in self.open:
                    try:
                        self.step(key.fileobj, events & selectors.EVENT_WRITE)
                    except OSError:
                        self.end(key.fileobj, "reset")
        for connection in list(self.open):
            self.end(connection, "open at the end")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rate", type=int, required=True, help="connections a second")
    parser.add_argument("--seconds", type=float, required=True)
    parser.add_argument("--server", type=curve.parse_key, required=True, help="the cluster's public key")
    parser.add_argument("targets", nargs="+", metavar="ADDRESS:PORT")
    options = parser.parse_args()
    if not is_isolated():
        sys.exit("flood.py: this network has a way out; use the network of a test")
    if not (0 < options.rate <= RATE_MAX and 0 < options.seconds <= SECONDS_MAX):
        parser.error(f"at most {RATE_MAX} a second for {SECONDS_MAX} seconds")
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    targets = [(host, int(port)) for host, port in (target.rsplit(":", 1) for target in options.targets)]
    flood = Flood(targets, options.server)
    with contextlib.suppress(KeyboardInterrupt):
        flood.run(options.rate, options.seconds)
    json.dump(flood.counts, sys.stdout, indent=1)


if __name__ == "__main__":
    main()
