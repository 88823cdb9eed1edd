"""A hand-written ZeroMQ CURVE client (ZMTP 3.0, DEALER). It can stop at any point of the handshake, and send arbitrary frames.

The cryptography comes from libsodium, which is installed with libzmq."""

import base64
import ctypes
import ctypes.util
import functools
import os
import struct

import zmtp
from deadline import DEADLINE_S

GREETING = b"\xff" + b"\0" * 8 + b"\x7f" + b"\x03\x00" + b"CURVE".ljust(20, b"\0") + b"\0" + b"\0" * 31
WELCOME_SIZE = 2 + 168
MAC = 16


@functools.cache
def sodium():
    return ctypes.CDLL(ctypes.util.find_library("sodium") or "libsodium.so.23")


def parse_key(text):
    return base64.b64decode(text)


def new_pair():
    """Returns a new key pair as (public, private)."""
    public, private = ctypes.create_string_buffer(32), ctypes.create_string_buffer(32)
    sodium().crypto_box_keypair(public, private)
    return public.raw, private.raw


def public_of(private):
    public = ctypes.create_string_buffer(32)
    sodium().crypto_scalarmult_base(public, private)
    return public.raw


def secret(public, private):
    """Returns the shared secret of one side's private key and the other side's public key."""
    found = ctypes.create_string_buffer(32)
    assert sodium().crypto_box_beforenm(found, public, private) == 0
    return found.raw


def seal(data, nonce, shared):
    sealed = ctypes.create_string_buffer(len(data) + MAC)
    sodium().crypto_box_easy_afternm(sealed, data, ctypes.c_ulonglong(len(data)), nonce, shared)
    return sealed.raw


def unseal(sealed, nonce, shared):
    """Returns the decrypted data, or None if they were encrypted with a different key."""
    data = ctypes.create_string_buffer(len(sealed) - MAC)
    wrong = sodium().crypto_box_open_easy_afternm(data, sealed, ctypes.c_ulonglong(len(sealed)), nonce, shared)
    return None if wrong else data.raw


def command(body):
    if len(body) < 256:
        return bytes([4, len(body)]) + body
    return b"\x06" + struct.pack(">Q", len(body)) + body


class Client:
    """A client's key pair and the server's public key. A Client can be reused for any number of connections."""

    def __init__(self, server, private=None):
        self.server = server
        self.private = private or new_pair()[1]
        self.public = public_of(self.private)
        self.short_public, self.short_private = new_pair()
        self.shared = secret(server, self.short_private)
        box = seal(b"\0" * 64, b"CurveZMQHELLO---" + struct.pack(">Q", 1), self.shared)
        self.hello = command(b"\x05HELLO\x01\0" + b"\0" * 72 + self.short_public + struct.pack(">Q", 1) + box)

    def initiate(self, welcome):
        """Returns the INITIATE command that answers a WELCOME, and the shared secret for later messages."""
        assert welcome[2:10] == b"\x07WELCOME", welcome
        opened = unseal(welcome[26:], b"WELCOME-" + welcome[10:26], self.shared)
        assert opened, "the members have another key"
        server_short, cookie = opened[:32], opened[32:]
        shared = secret(server_short, self.short_private)
        nonce = os.urandom(16)
        vouch = nonce + seal(self.short_public + self.server, b"VOUCH---" + nonce, secret(server_short, self.private))
        box = seal(self.public + vouch + zmtp.metadata(), b"CurveZMQINITIATE" + struct.pack(">Q", 2), shared)
        return command(b"\x08INITIATE" + cookie + struct.pack(">Q", 2) + box), shared


class Connection(zmtp.Connection):
    """A connection with a completed handshake. The constructor raises ConnectionError if the server rejects the key."""

    def __init__(self, endpoint, client, timeout=DEADLINE_S):
        self.client = client
        self.nonce = 3
        super().__init__(endpoint, timeout)

    def shake_hands(self):
        self.socket.sendall(GREETING + self.client.hello)
        answer = self.read(len(GREETING) + WELCOME_SIZE)
        initiate, self.shared = self.client.initiate(answer[len(GREETING) :])
        self.socket.sendall(initiate)
        ready = super().receive()
        if not ready.startswith(b"\x05READY"):
            raise ConnectionError(f"refused: {ready}")

    def encode(self, payload, flags=0):
        nonce = struct.pack(">Q", self.nonce)
        self.nonce += 1
        return zmtp.message(b"\x07MESSAGE" + nonce + seal(bytes([flags]) + payload, b"CurveZMQMESSAGEC" + nonce, self.shared))

    def receive(self):
        body = super().receive()
        return unseal(body[16:], b"CurveZMQMESSAGES" + body[8:16], self.shared)[1:]
