"""Generates random sequences of commands, spread over several connections. The same seed gives the same sequence."""

import dataclasses
import random

from commands import Words
from resp import encode

CONNECTIONS_MAX = 3
EXPIRING = 98  # id of a separate connection, which sets keys that expire at once and never uses transactions
LAST = 99  # id of the connection that reads all keys at the end

# Malformed or unusual raw requests. Each gets one reply, and most close the connection.
MALFORMED = (
    b"*x\r\n", b"*99999999999\r\n", b"*1\r\n$-5\r\n", b"*1\r\n$x\r\n", b"*2\r\n$3\r\nGET\r\n$99999999999\r\n", b"*2\r\n$3\r\nGET\r\n:1\r\n",
    b"*1\r\n$600000000\r\n", b"*1\r\n" + b"$" * 70000, b"*" + b"1" * 70000, b"GET \"a\r\n", b"GET 'a'b\r\n",
    b"\r\n\r\n*0\r\n*-1\r\nPING\r\n", b"POST / HTTP/1.1\r\nHost: a\r\n\r\n", b"Host: a\r\n\r\n",
    b"ECHO \"\\x41\\n\\\"\"\r\n", b"ECHO 'it\\'s \\n'\r\n", b"*1\r\n$4\r\nPINGxx",
)


@dataclasses.dataclass(frozen=True)
class Step:
    """A command, and the number of the connection that sends it."""

    connection: int
    words: tuple
    raw: bytes = b""  # If set, these bytes are sent instead of the encoded words.
    gone: bytes = b""  # The key that this command sets with a short TTL. The sequence pauses until it has expired.

    def request(self):
        return self.raw or encode(self.words)

    def __str__(self):
        return f"{self.connection}: {self.raw[:400]!r}" if self.raw else f"{self.connection}: {' '.join(show(word) for word in self.words)}"


def show(data):
    """Formats bytes as an argument for redis-cli."""
    text = "".join(chr(byte) if 32 <= byte < 127 and byte not in b'"\\' else f"\\x{byte:02x}" for byte in data[:400])
    return text if text and " " not in text and "\\" not in text else f'"{text}"'


class Sequences:
    def __init__(self, commands):
        self.commands = commands

    def make(self, seed):
        """Returns the steps for a seed: interleaved commands of several connections, then reads of all keys."""
        rng = random.Random(seed)
        words = Words(rng)
        lists = [self.make_connection(rng, words, number) for number in range(rng.choice((1, 1, 1, 2, CONNECTIONS_MAX)))]
        steps = []
        while any(lists):
            chosen = rng.choice([one for one in lists if one])
            n_steps = rng.randint(1, 5)
            steps += chosen[:n_steps]
            del chosen[:n_steps]
        end = [(b"KEYS", b"*"), (b"MGET", *Words.KEYS), *((b"PEXPIRETIME", key) for key in Words.KEYS)]
        return steps + [Step(LAST, command) for command in end]

    def make_connection(self, rng, words, number):
        steps = [Step(number, (b"HELLO", b"3"))] if rng.random() < 0.4 else [Step(number, (b"PING",))]
        for _ in range(rng.randint(1, 8)):
            kind = rng.random()
            if kind < 0.3:
                steps += self.make_transaction(rng, words, number)
            elif kind < 0.33:
                key = words.key()
                steps.append(Step(EXPIRING, (b"SET", key, words.value(), b"PX", b"10"), gone=key))
            elif kind < 0.36:
                steps.append(inline(rng, number, self.commands.make(words)))
            else:
                steps += [Step(number, tuple(self.commands.make(words))) for _ in range(rng.randint(1, 6))]
        end = rng.random()
        if end < 0.1:
            steps += [Step(number, (b"QUIT",)), Step(number, (b"PING",))]
        elif end < 0.2:
            steps += [Step(number, (b"",), rng.choice(MALFORMED)), Step(number, (b"PING",))]
        return steps

    def make_transaction(self, rng, words, number):
        commands = [(b"WATCH", words.key(), words.key())] if rng.random() < 0.6 else []
        commands += [self.commands.make(words)] if rng.random() < 0.3 else []
        commands += [(b"MULTI",), *(self.commands.make(words) for _ in range(rng.randint(0, 5)))]
        commands.append((b"EXEC",) if rng.random() < 0.9 else (b"DISCARD",))
        return [Step(number, tuple(command)) for command in commands]


def inline(rng, number, words):
    """Returns a step that sends the command inline, as a person would type it, unless its words would need quoting."""
    if any(byte < 32 or byte > 126 or byte in b"\"'\\ " for word in words for byte in word) or b"" in words:
        return Step(number, tuple(words))
    separator = rng.choice((b" ", b"  ", b" \t"))
    return Step(number, tuple(words), separator.join(words) + rng.choice((b"\r\n", b"\n")))
