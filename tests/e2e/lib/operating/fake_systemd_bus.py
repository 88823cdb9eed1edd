"""Answers raftctl's queries about units, as systemd does on its private D-Bus socket."""

import contextlib
import fnmatch
import pathlib
import re
import socket
import struct
import threading

from namespaces.hosts import unshare

METHOD_RETURN = 2
PATH, MEMBER, REPLY_SERIAL, SIGNATURE = 1, 3, 5, 8  # These are the codes of header fields.
NUMBERS = {"y": "<B", "b": "<I", "u": "<I", "t": "<Q"}
PROPERTY_TYPES = {str: "s", int: "t", bool: "b", bytes: "ay", list: "as"}
# raftctl would otherwise ask no systemd if the tests run in a chroot, and it must never find the machine's bus.
ENVIRONMENT = ["env", "-u", "DBUS_SYSTEM_BUS_ADDRESS", "SYSTEMD_OFFLINE=0"]


def pad(data, alignment):
    data += bytes(-len(data) % alignment)


def encode(data, signature, value):
    """Appends a value in the wire format. A variant is a pair of a signature and a value. A structure has only basic types and variants."""
    kind = signature[0]
    if kind in NUMBERS:
        pad(data, struct.calcsize(NUMBERS[kind]))
        data += struct.pack(NUMBERS[kind], value)
    elif kind in "sog":
        encode(data, "y" if kind == "g" else "u", len(value.encode()))
        data += value.encode() + b"\0"
    elif kind == "v":
        encode(data, "g", value[0])
        encode(data, *value)
    elif kind == "a":
        encode(data, "u", 0)
        size_offset = len(data) - 4
        pad(data, 8 if signature[1] in "({" else 1)
        start = len(data)
        for element in value:
            encode(data, signature[1:], element)
        struct.pack_into("<I", data, size_offset, len(data) - start)
    else:
        pad(data, 8)
        for field_signature, field in zip(signature[1:-1], value):
            encode(data, field_signature, field)


def as_variant(value):
    """A property whose signature does not follow from its Python type is given as a variant already."""
    return value if isinstance(value, tuple) else (PROPERTY_TYPES[type(value)], value)


def encode_reply(serial, signature, value):
    body, header = bytearray(), bytearray()
    encode(body, signature, value)
    header += struct.pack("<cBBBII", b"l", METHOD_RETURN, 0, 1, len(body), 1)
    encode(header, "a(yv)", [(REPLY_SERIAL, ("u", serial)), (SIGNATURE, ("g", signature))])
    pad(header, 8)
    return header + body


def read_call(stream):
    """Returns the serial number, the object path, the method and the body of the next call."""
    body_size, serial, fields_size = struct.unpack("<4xIII", stream.read(16))
    data = stream.read(fields_size + -fields_size % 8 + body_size)
    fields, offset = {}, 0
    while offset < fields_size:
        code, size_format = data[offset], "<B" if data[offset] == SIGNATURE else "<I"
        (size,) = struct.unpack_from(size_format, data, offset + 4)
        start = offset + 4 + struct.calcsize(size_format)
        fields[code] = data[start:start + size].decode()
        offset = (start + size + 1 + 7) // 8 * 8
    return serial, fields[PATH], fields[MEMBER], data[len(data) - body_size:]


def authenticate(stream):
    replies = {b"AUTH": b"DATA", b"DATA": b"OK " + b"1" * 32, b"NEGOTIATE_UNIX_FD": b"AGREE_UNIX_FD"}
    while (words := stream.readline().lstrip(b"\0").split()) and words != [b"BEGIN"]:
        has_identity = words[0] == b"AUTH" and len(words) == 3
        stream.write(replies[b"DATA" if has_identity else words[0]] + b"\r\n")
        stream.flush()


def with_run_folder(folder, *command):
    """Returns a command line for which the folder replaces /run, so that the command cannot reach the machine's systemd."""
    return [*unshare("--mount"), "sh", "-c", 'mount -n --bind "$0" /run && exec "$@"', str(folder), *ENVIRONMENT, *command]


class FakeBus:
    """Listens in a folder that stands for /run, until that is removed.

    read_unit(name) returns the properties of a unit, and list_units() returns (name, active state, job id) for each. None means no reply."""

    def __init__(self, run_folder, read_unit, list_units=list):
        self.run_folder, self.read_unit, self.list_units = pathlib.Path(run_folder), read_unit, list_units
        (self.run_folder / "systemd/system").mkdir(parents=True)
        self.path = self.run_folder / "systemd/private"
        self.listener = socket.create_server(str(self.path), family=socket.AF_UNIX)
        self.listener.settimeout(1)
        threading.Thread(target=self.serve, daemon=True).start()

    def inside(self, *command):
        return with_run_folder(self.run_folder, *command)

    def serve(self):
        with self.listener:
            while self.path.exists():
                # A client may be killed at any point, which shortens its call or breaks the connection.
                with contextlib.suppress(OSError, struct.error), self.listener.accept()[0] as client, client.makefile("rwb") as stream:
                    authenticate(stream)
                    stream.write(self.answer(*read_call(stream)))
                    stream.flush()
                    stream.read()

    def answer(self, serial, path, method, body):
        if method == "ListUnitsByPatterns":
            if (units := self.list_units()) is None:
                return b""
            pattern = body[12:-1].decode()  # The call has no states and one pattern, so three lengths precede that.
            rows = [(name, "", "loaded", state, "", "", "/", job, "", "/") for name, state, job in units if fnmatch.fnmatch(name, pattern)]
            return encode_reply(serial, "a(ssssssouso)", rows)
        assert method == "GetAll", method
        name = re.sub("_(..)", lambda match: chr(int(match[1], 16)), path.removeprefix("/org/freedesktop/systemd1/unit/"))
        properties = self.read_unit(name)
        if properties is None:
            return b""
        properties = {"Id": name, "Slice": "raftctl skips this property", "LoadState": "loaded"} | properties
        return encode_reply(serial, "a{sv}", [(key, as_variant(value)) for key, value in properties.items()])
