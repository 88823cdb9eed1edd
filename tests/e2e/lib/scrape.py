"""Metrics and health over HTTP as a monitoring system asks for them: a Unix socket or an address, one request a
connection, Prometheus' text taken apart."""

import re
import socket

import manual
from deadline import DEADLINE_S

SAMPLE = re.compile(r'([a-zA-Z_][a-zA-Z0-9_]*)(?:\{(.*)\})? (\S+)')
LABEL = re.compile(r'([a-zA-Z_][a-zA-Z0-9_]*)="((?:[^"\\]|\\.)*)"')


def dial(where, timeout=DEADLINE_S):
    """A connected socket. where: a path, or (host, port)."""
    family = socket.AF_UNIX if isinstance(where, str) else socket.AF_INET
    connection = socket.socket(family, socket.SOCK_STREAM)
    connection.connect(where)  # blocking: a full backlog is waited for
    connection.settimeout(timeout)
    return connection


def exchange(where, path, timeout=DEADLINE_S):
    """(status, {header in lower case: value}, body)."""
    with dial(where, timeout) as connection:
        connection.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n".encode())
        reply = b""
        while True:
            some = connection.recv(65536)
            if not some:
                break
            reply += some
    head, _, body = reply.partition(b"\r\n\r\n")
    first, *lines = head.decode().split("\r\n")
    headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
    return int(first.split()[1]), headers, body.decode()


def get(where, path, timeout=DEADLINE_S):
    """(status, body)."""
    status, _, body = exchange(where, path, timeout)
    return status, body


def own_port_setting(program):
    """Returns the manual's setting that gives a program a metrics port of its own."""
    return dict(manual.rows(manual.section("metrics", "A port for each program")))[program].split("`")[1]


class Metrics:
    """One scrape."""

    def __init__(self, where, timeout=DEADLINE_S):
        status, self.text = get(where, "/metrics", timeout)
        assert status == 200, f"/metrics: {status} {self.text}"
        self.types = {}
        self.helps = {}
        self.samples = {}
        for line in self.text.splitlines():
            if line.startswith("# HELP "):
                _, _, name, text = line.split(" ", 3)
                assert name not in self.helps, f"{name} comes twice"
                self.helps[name] = text
            elif line.startswith("# TYPE "):
                _, _, name, kind = line.split(" ", 3)
                self.types[name] = kind
            else:
                match = SAMPLE.fullmatch(line)
                assert match, f"no sample: {line!r}"
                labels = frozenset(LABEL.findall(match[2] or ""))
                assert (match[1], labels) not in self.samples, f"{line!r} comes twice"
                self.samples[match[1], labels] = float(match[3])

    def value(self, name, **labels):
        return self.samples[name, frozenset((key, str(value)) for key, value in labels.items())]

    def family(self, name):
        """{labels: value} of all samples of the name."""
        return {labels: value for (sample, labels), value in self.samples.items() if sample == name}
