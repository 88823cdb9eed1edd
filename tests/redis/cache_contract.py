"""Compares a declared cache with a Redis that evicts every value above 1 MiB at once, on requests that exceed the limits of one transaction.

The cache is never full, so the replies must be equal. The only exceptions are the rejections that raft-redis(7) lists under "Large requests to a cache"."""

import dataclasses
import random

import resp

MIB = 1 << 20
OPERATIONS_MAX = 4096
ADD = b"return redis.call('exists',KEYS[1])<1 and redis.call('setex',KEYS[1],ARGV[2],ARGV[1])"  # Laravel's add() sends this script.
EVICT = b"for _, key in ipairs(KEYS) do if redis.call('strlen', key) > 1048576 then redis.call('del', key) end end"
TTL_UNIT_S = 10000  # All TTLs are multiples of this, so that the time between the two servers' replies does not matter.


class Error(bytes):
    """The text of an error reply."""


class Server:
    """A connection that sends whole requests, and parses large replies in linear time."""

    def __init__(self, connection):
        self.socket, self.file = connection.socket, connection.socket.makefile("rb")

    def read(self):
        line = self.file.readline()
        assert line.endswith(b"\r\n"), f"the connection has ended after {line!r}"
        kind, rest = line[:1], line[1:-2]
        if kind in b"$*" and rest == b"-1":
            return None
        if kind == b"$":
            return self.file.read(int(rest) + 2)[:-2]
        if kind == b"*":
            return [self.read() for _ in range(int(rest))]
        return int(rest) if kind == b":" else Error(rest) if kind == b"-" else rest

    def pipeline(self, commands):
        self.socket.sendall(b"".join(map(resp.encode, commands)))
        return [self.read() for _ in commands]

    def transaction(self, commands, watched):
        """Returns the replies of the commands, or the first error of the transaction."""
        *queued, replies = self.pipeline([[b"WATCH", watched]] * bool(watched) + [[b"MULTI"], *commands, [b"EXEC"]])
        return next((reply for reply in queued if isinstance(reply, Error)), replies)

    def run(self, request):
        return self.transaction(request.commands, request.watched) if request.is_transaction else self.pipeline(request.commands)


@dataclasses.dataclass
class Request:
    commands: list
    is_transaction: bool = False
    watched: bytes = b""

    def __str__(self):
        def show(word):
            return word.decode() if len(word) <= 20 else f"<{len(word)} bytes>"

        shown = "; ".join(" ".join(map(show, words[:8])) + " ..." * (len(words) > 8) for words in self.commands[:8])
        return "WATCH, " * bool(self.watched) + ("MULTI" if self.is_transaction else "pipeline") + f" of {len(self.commands)} commands: {shown}"

    def is_batch(self):
        names = {words[0] for words in self.commands}
        has_options = any(word in (b"NX", b"XX", b"GET", b"KEEPTTL") for words in self.commands for word in words[3:])
        is_plain = names <= {b"GET", b"MGET", b"EXISTS"} or (names <= {b"SET", b"SETEX", b"MSET", b"DEL", b"UNLINK", b"EXPIRE"} and not has_options)
        return is_plain and not self.watched


def keys_of(words):
    if words[0] in (b"MGET", b"EXISTS", b"DEL", b"UNLINK"):
        return words[1:]
    return words[1::2] if words[0] == b"MSET" else [words[3] if words[0] == b"EVAL" else words[1]]


class EvictingRedis(Server):
    """The reference: each command with a large value is followed by the eviction of that value."""

    def run(self, request):
        commands, positions = [], []
        for words in request.commands:
            positions.append(len(commands))
            commands.append(words)
            if any(len(word) > MIB for word in words):
                commands.append([b"EVAL", EVICT, b"%d" % len(keys_of(words)), *keys_of(words)])
        replies = super().run(dataclasses.replace(request, commands=commands))
        return [replies[position] for position in positions]

    def may_exceed_a_transaction(self, request):
        """Counts every value that the request names as both sent and returned."""
        keys = [key for words in request.commands for key in keys_of(words)]
        sent = sum(len(word) + 64 for words in request.commands for word in words if len(word) <= MIB)
        stored = sum(self.pipeline([[b"STRLEN", key] for key in keys]))
        return len(keys) >= OPERATIONS_MAX or stored + sent * len(request.commands) > MIB


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.noise = self.random.randbytes(MIB)
        start = self.noise[:70000]  # The long keys differ only in their length or in their last byte.
        self.keys = [b"key:%d" % k for k in range(8)] + [start[:size] + end for size in (249, 1001, 1002, 1023, 65535) for end in (b"a", b"b")]

    def value(self, size=None):
        if size is None:
            size = self.random.choices((0, 2, 3000, 50_000, 400_000, MIB, MIB + 1, 3 * MIB), (1, 25, 25, 25, 8, 2, 4, 2))[0]
        if size == 2:
            return b"%d" % self.random.randrange(10, 100)
        start = self.random.randrange(MIB)
        return (self.noise[start : start + size] + self.noise * ((start + size) // MIB))[:size]

    def ttl(self):
        return b"%d" % (TTL_UNIT_S * self.random.randint(1, 9))

    def plain_write(self, keys, size=None):
        pick = self.random.choice
        key, some = pick(keys), self.random.sample(keys, self.random.randint(1, 4))
        return pick((lambda: [b"SET", key, self.value(size)], lambda: [b"SET", key, self.value(size), b"EX", self.ttl()],
                     lambda: [b"SETEX", key, self.ttl(), self.value(size)], lambda: self.mset(some, size),
                     lambda: [pick((b"DEL", b"UNLINK")), *some[:2]], lambda: [b"EXPIRE", key, self.ttl()]))()

    def plain_read(self, keys):
        return self.random.choice(([b"GET", self.random.choice(keys)], [b"MGET", *self.random.choices(keys, k=self.random.randint(1, 8))],
                                   [b"EXISTS", *self.random.choices(keys, k=3)]))

    def other_command(self):
        pick = self.random.choice
        key = pick(self.keys)
        options = pick(([], [b"NX"], [b"XX"])) + pick(([], [b"GET"])) + pick(([], [b"KEEPTTL"], [b"EX", self.ttl()]))
        return pick((lambda: [b"SET", key, self.value(), *options], lambda: [pick((b"SETNX", b"GETSET")), key, self.value()],
                     lambda: [b"EVAL", ADD, b"1", key, self.value(), self.ttl()], lambda: [pick((b"INCR", b"TTL", b"STRLEN", b"GETDEL")), key],
                     lambda: [b"RENAME", key, pick(self.keys)]))()

    def mset(self, keys, size):
        return [b"MSET", *(word for key in keys for word in (key, self.value(size)))]

    def mixture(self):
        """Returns a few commands on the few keys, as a pipeline or a transaction."""
        makers = [lambda: self.plain_write(self.keys), lambda: self.plain_read(self.keys), self.other_command]
        makers = self.random.choice((makers, makers, makers[:1], makers[1:2]))
        commands = [self.random.choice(makers)() for _ in range(self.random.choice((1, 2, 4, 8)))]
        is_transaction = self.random.random() < 0.4
        return Request(commands, is_transaction, self.random.choice(self.keys) if is_transaction and self.random.random() < 0.3 else b"")

    def batches(self, n, size):
        """Yields each kind of batch for n keys with values of this size."""
        keys = [b"page:%d" % k for k in range(n - 1)] + self.keys[-1:]
        yield Request([self.mset(keys, size)])
        yield Request([[b"MGET", *keys], [b"SET", keys[0], b"next"], [b"EXISTS", *keys]])
        yield Request([self.mset(keys, size), *([b"EXPIRE", key, self.ttl()] for key in keys[:50000])], True)
        yield Request([[b"GET", key] for key in keys], True)
        yield Request([[b"SETEX", key, self.ttl(), self.value(size)] for key in keys], True)
        yield Request([[b"SET", key, self.value(size)] for key in keys] + [[b"INCR", b"version"]], True)
        yield Request([self.plain_write(keys, size) for _ in range(n // 2)], True)
        yield Request([self.plain_read(keys) for _ in range(n // 4)], True)
        yield Request([words for key in keys[:20000] for words in ([b"GET", key], [b"SET", key, self.value(size)])])
        yield Request([[b"UNLINK", *keys[1::2]]])

    def small_values_over_large_ones(self):
        """The old values exceed what one transaction may replace."""
        keys = [b"large:%d" % k for k in range(70)]
        fill = Request([[b"SETRANGE", key, b"%d" % (MIB - 1), b"x"] for key in keys])
        yield from (fill, Request([self.mset(keys, 20)]), fill, Request([[b"EXPIRE", key, self.ttl()] for key in keys], True))
        yield Request([[b"DEL", *keys[:68]], self.mset(keys[68:], 20)], True)

    def huge_value(self, size):
        yield Request([[b"SET", key, b"old"] for key in self.keys[:3]])
        yield Request([[b"MSET", self.keys[0], b"new", self.keys[1], self.value(size), self.keys[2], b"new"]])


def normalise(words, reply):
    if words[0] == b"TTL" and isinstance(reply, int) and reply > 0:
        return round(reply / TTL_UNIT_S)
    return reply


def is_rejection(reply):
    return isinstance(reply, Error) and reply.startswith(b"LIMIT")


class Comparison:
    def __init__(self, cache, reference):
        self.cache, self.reference = cache, reference

    def find_difference(self, request):
        """Runs the request on both servers. Returns a description of the first difference, or None."""
        may_be_rejected = request.is_transaction and not request.is_batch() and self.reference.may_exceed_a_transaction(request)
        replies = self.cache.run(request)
        if may_be_rejected and is_rejection(replies):
            return None
        expected = self.reference.run(request)
        if not isinstance(replies, list):
            return f"{request}: the reply is {replies!r:.200}"
        only_reads = all(words[0] in (b"GET", b"MGET", b"EXISTS", b"TTL", b"STRLEN") for words in request.commands)
        for number, (words, reply, wanted) in enumerate(zip(request.commands, replies, expected, strict=True), 1):
            is_skipped = may_be_rejected and is_rejection(reply) and (only_reads or len(request.commands) == 1)
            if not is_skipped and normalise(words, reply) != normalise(words, wanted):
                return f"{request}: command {number} gets {reply!r:.200} instead of {wanted!r:.200}"
        return None

    def run(self, requests, sample):
        """Compares the requests, and after each of them the values and TTLs of some of its keys, which `sample` chooses."""
        for request in requests:
            keys = [key for words in request.commands for key in keys_of(words)]
            keys = {*keys[:1], *keys[-1:], *sample(keys, min(len(keys), 30))}
            check = Request([[name, key] for key in sorted(keys) for name in (b"GET", b"TTL")])
            if found := self.find_difference(request):
                return found
            if found := self.find_difference(check):
                return f"after {request}, {found}"
        return None
