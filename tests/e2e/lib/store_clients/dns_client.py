"""A small DNS client, which fails on a reply whose sizes or counts are wrong."""

import collections
import socket
import struct

from deadline import DEADLINE_S

TYPES = {"A": 1, "CNAME": 5, "SOA": 6, "TXT": 16, "AAAA": 28, "SRV": 33, "OPT": 41, "AXFR": 252, "ANY": 255}
CODES = ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"]
Record = collections.namedtuple("Record", "name type value")  # The value of SRV is (weight, port, target).
Reply = collections.namedtuple("Reply", "code truncated size answers authority additional")


def encode(name, kind="A", edns=None):
    """`edns` is the size of the largest reply that the query offers to receive."""
    labels = b"".join(bytes([len(label)]) + label for label in name.encode().split(b"."))
    option = struct.pack("!xHHIH", TYPES["OPT"], edns, 0, 0) if edns else b""
    return struct.pack("!6H", 0x1234, 0x100, 1, 0, 0, bool(edns)) + labels + struct.pack("!xHH", TYPES[kind], 1) + option


def framed(message):
    return struct.pack("!H", len(message)) + message


def read_name(message, at):
    """Returns the name, and the offset after it."""
    size = message[at]
    if size == 0:
        return "", at + 1
    if size >= 0xC0:
        return read_name(message, struct.unpack_from("!H", message, at)[0] & 0x3FFF)[0], at + 2
    rest, end = read_name(message, at + 1 + size)
    return f"{message[at + 1 : at + 1 + size].decode(errors='replace')}.{rest}".rstrip("."), end


def read_record(message, at):
    name, at = read_name(message, at)
    number, _class, _ttl, size = struct.unpack_from("!HHIH", message, at)
    at += 10
    kind, value = next(kind for kind in TYPES if TYPES[kind] == number), message[at : at + size]
    if kind in ("A", "AAAA"):
        value = socket.inet_ntop(socket.AF_INET if kind == "A" else socket.AF_INET6, value)
    elif kind == "SRV":
        value = (*struct.unpack_from("!2xHH", value), read_name(message, at + 6)[0])
    elif kind == "CNAME":
        value = read_name(message, at)[0]
    return Record(name, kind, value), at + size


def decode(message):
    _id, flags, n_questions, *counts = struct.unpack_from("!6H", message)
    at = read_name(message, 12)[1] + 4 if n_questions else 12
    sections = [], [], []
    for section, count in zip(sections, counts):
        for _ in range(count):
            record, at = read_record(message, at)
            section.append(record)
    assert at == len(message), message
    return Reply(CODES[flags & 15], bool(flags & 0x200), len(message), *sections)


def read_framed(stream):
    return decode(stream.read(struct.unpack("!H", stream.read(2))[0]))


def ask(port, message, tcp=False):
    with socket.socket(socket.AF_INET, socket.SOCK_STREAM if tcp else socket.SOCK_DGRAM) as connection:
        connection.settimeout(DEADLINE_S)
        connection.connect(("127.0.0.1", port))
        connection.sendall(framed(message) if tcp else message)
        if not tcp:
            return decode(connection.recv(65535))
        with connection.makefile("rb") as stream:
            return read_framed(stream)
