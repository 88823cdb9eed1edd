"""Sends the same command sequences to Redis and to another server that speaks its protocol, and compares the replies."""

import collections
import dataclasses
import time

import rules
from commands import Commands
from databases import ConnectionState, DatabaseSequences
from resp import Connection, encode, parse
from sequences import Sequences, Step

EXPIRY_SECONDS = 5
BUSY_SECONDS = 60
BUSY = (b"NOMAJORITY", b"UNKNOWN", b"OVERLOADED")  # These errors mean that the machine was too loaded for the cluster to reply in time.
SHRINK_STEPS = 200


@dataclasses.dataclass
class Difference:
    step: Step
    expected: bytes
    actual: bytes

    def kind(self):
        return rules.kind_of(self.step.words, self.expected, self.actual)


class Side:
    """One of the two compared servers, with the connections that the current sequence uses."""

    def __init__(self, address, password=None):
        self.address, self.password = address, password
        self.control = self.connect()
        self.connections = {}

    def connect(self):
        connection = Connection(self.address)
        if self.password is not None:
            reply = connection.ask("AUTH", self.password)
            assert reply.content == b"OK", reply
        return connection

    def names(self):
        """Returns the names of the commands that the server supports, in lower case."""
        return {item.content[0].content.decode() for item in self.control.ask("COMMAND").content}

    def begin(self):
        """Resets the server for a new sequence: closes all connections and deletes all keys."""
        for connection in self.connections.values():
            connection.hang_up()
        self.connections = {}
        deadline = time.monotonic() + BUSY_SECONDS
        # FLUSHALL also removes expired keys that Redis would still count.
        while (reply := self.control.ask("FLUSHALL")).kind == b"-" and reply.content.startswith(BUSY) and time.monotonic() < deadline:
            pass
        if reply.kind == b"-":
            keys = [key.content for key in self.control.ask("KEYS", "*").content]
            if keys:
                self.control.ask("DEL", *keys)

    def send(self, steps):
        connection = self.connections.get(steps[0].connection)
        if connection is None:
            connection = self.connections[steps[0].connection] = self.connect()
        connection.send(b"".join(step.request() for step in steps))

    def receive(self, steps):
        connection = self.connections[steps[0].connection]
        return [self.all_pages(connection, step, connection.receive()) for step in steps]

    @staticmethod
    def all_pages(connection, step, reply):
        """Follows a SCAN's cursor, and returns a single reply with the keys of all pages. SCAN replies inside transactions are
        unchanged."""
        if step.words[0].upper() != b"SCAN" or not reply.startswith(b"*2"):
            return reply
        keys, page = set(), parse(reply)
        while True:
            keys |= {key.content for key in page.content[1].content}
            if page.content[0].content == b"0":
                return b"*2\r\n$1\r\n0\r\n" + encode(sorted(keys))
            page = connection.ask(step.words[0], page.content[0].content, *step.words[2:])
            if not page.is_list():
                return b"-(for a later page) " + page.content + b"\r\n"

    def ask_in(self, database, *words):
        """Sends a command to a database. The control connection is in database 0 again afterwards."""
        self.control.ask("SELECT", database)
        reply = self.control.ask(*words)
        self.control.ask("SELECT", 0)
        return reply

    def wait_gone(self, key):
        deadline = time.monotonic() + EXPIRY_SECONDS
        while self.control.ask("EXISTS", key).content != b"0" and time.monotonic() < deadline:
            time.sleep(0.002)


class Comparison:
    def __init__(self, redis, other, password=None):
        """With the password of an application, which Redis must require too, the sequences use several databases."""
        self.sides = [Side(redis, password), Side(other, password)]
        commands = Commands(set.intersection(*(side.names() for side in self.sides)))
        self.uses_databases = password is not None
        self.sequences = DatabaseSequences(commands, password.encode()) if self.uses_databases else Sequences(commands)
        self.departures = rules.OF_LATER_SERVERS if rules.is_later_server(self.sides[0].control.ask("INFO", "server").content) else ()
        self.n_commands = 0
        self.allowed = collections.Counter()

    def play(self, steps, depth=100, trace=None):
        """Runs the steps on both servers, and returns the first difference that no rule allows, or None. `depth` is the pipeline depth."""
        for side in self.sides:
            side.begin()
        queued, states = collections.defaultdict(list), collections.defaultdict(ConnectionState)
        played, began = [], time.monotonic()
        while steps:
            n_batch = 1
            while n_batch < min(depth, len(steps)) and together(steps[n_batch - 1], steps[n_batch]):
                n_batch += 1
            batch, steps = steps[:n_batch], steps[n_batch:]
            for side in self.sides:
                side.send(batch)
            for step, expected, actual in zip(batch, *(side.receive(batch) for side in self.sides)):
                self.n_commands += 1
                played.append(step)
                rules.sequence["seconds"] = time.monotonic() - began
                result = rules.compare(step.words, expected, actual, queued[step.connection])
                if trace:
                    trace(step, expected, actual, result)
                if result == rules.DIFFERENT and actual[1:].startswith(BUSY):
                    self.allowed["busy"] += 1
                    return None
                state = states[step.connection]
                if result == rules.DIFFERENT and not state.explains(step.words, actual):
                    return Difference(step, expected, actual)
                if result == rules.DIFFERENT:
                    name = (rules.stated(expected, actual) or self.missed_watch(played, step, expected, state.database)
                            or self.tiny_number(played, expected, state.database))
                    if not name and any(shows(expected, actual) for shows in self.departures):
                        name = "later server"
                    if not name:
                        return Difference(step, expected, actual)
                    self.allowed[name] += 1
                    return None
                if result:
                    self.allowed[result] += 1
                if result in rules.ENDING:
                    return None
                state.follow(step.words, expected)
                if state.database != 0 and not self.uses_databases:
                    self.allowed["main socket"] += 1  # Its database 0 contains the keys of all other databases.
                    return None
                if expected == b"+QUEUED\r\n":
                    queued[step.connection].append(step.words)
                elif step.words[0].upper() in (b"EXEC", b"DISCARD", b"RESET"):
                    queued[step.connection].clear()
            if batch[-1].gone:
                for side in self.sides:
                    side.wait_gone(batch[-1].gone)
        return None

    def replay(self, steps):
        """Runs the steps on Redis alone, and yields each step with its reply."""
        redis = self.sides[0]
        redis.begin()
        for step in steps:
            redis.send([step])
            reply = redis.receive([step])[0]
            if step.gone:
                redis.wait_gone(step.gone)
            yield step, reply

    def tiny_number(self, steps, expected, database):
        """Returns "INCRBYFLOAT" if Redis rejected that command because the stored number is too close to zero. Otherwise returns ""."""
        if b"-ERR value is not a valid float" not in expected:
            return ""
        keys = {step.words[1] for step, _ in self.replay(steps) if step.words[0].upper() == b"INCRBYFLOAT" and len(step.words) > 1}
        return "INCRBYFLOAT" if any(rules.is_tiny(self.sides[0].ask_in(database, "GET", key).content) for key in keys) else ""

    def missed_watch(self, steps, last, expected, database):
        """Returns "WATCH" if Redis aborted this EXEC although each watched key has the same value and expiry time as when it was watched.
        Otherwise returns ""."""
        redis, watched = self.sides[0], {}
        if last.words[0].upper() != b"EXEC" or expected not in (b"*-1\r\n", b"_\r\n"):
            return ""

        def state(key):
            return [redis.ask_in(database, command, key).content for command in ("GET", "PEXPIRETIME")]

        for step, reply in self.replay(steps):
            # A command that was only queued or was rejected, such as EXEC without MULTI, does not end the WATCH.
            unchanged, name = reply.startswith((b"+QUEUED", b"-ERR ")), step.words[0].upper()
            if not unchanged and step is not last and step.connection == last.connection and name in (b"EXEC", b"DISCARD", b"UNWATCH", b"RESET"):
                watched.clear()
            elif step.connection == last.connection and name == b"WATCH":
                watched = {key: state(key) for key in step.words[1:]} | watched
        return "WATCH" if watched and all(state(key) == before for key, before in watched.items()) else ""

    def shrink(self, steps, depth, kind):
        """Removes as many steps as possible while the sequence still shows a difference of this kind."""
        size, tries = max(1, len(steps) // 2), 0
        while tries < SHRINK_STEPS:
            start, shorter = 0, False
            while start < len(steps) and tries < SHRINK_STEPS:
                candidate = steps[:start] + steps[start + size :]
                tries += 1
                difference = self.play(candidate, depth)
                if difference and difference.kind() == kind:
                    steps, shorter = candidate, True
                else:
                    start += size
            if size == 1 and not shorter:
                break
            size = max(1, size // 2)
        return steps

    def run(self, seed):
        """Runs the sequence of this seed. Returns None, or (difference, steps) with the steps shrunk to a minimum."""
        steps = self.sequences.make(seed)
        depth = (1, 100)[seed % 2]
        difference = self.play(steps, depth)
        if difference is None:
            return None
        steps = self.shrink(steps, depth, difference.kind())
        return self.play(steps, depth) or difference, steps


def together(step, following):
    """Returns True if `following` may be pipelined after `step`.
    A malformed request is sent alone, because Redis may drop the replies before it.
    AUTH always starts a new pipeline, because Redis 8 drops the error for a wrong password if other replies precede it."""
    if b"AUTH" in (word.upper() for word in following.words):
        return False
    return following.connection == step.connection and not step.gone and step.words[0].upper() != b"SCAN" and following.words != (b"",)


def report(seed, difference, steps):
    lines = [f"difference of kind {difference.kind()}, seed {seed}. CONNECTION: COMMAND of the shortest sequence:"]
    lines += [f"  {step}" for step in steps]
    lines += [f"the reply to {difference.step}", f"  expected {difference.expected[:600]!r}", f"  received {difference.actual[:600]!r}"]
    return "\n".join(lines)
