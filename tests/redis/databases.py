"""Generates sequences that use several databases, and follows the state of a connection that restricts its choice of a database."""

import dataclasses
import random

from commands import Words
from sequences import EXPIRING, LAST, Sequences, Step

# Database 10 is among these, because the name of its folder begins like that of database 1.
USED = (b"0", b"1", b"2", b"10", b"15")


@dataclasses.dataclass
class ConnectionState:
    """What a connection to Redis has done so far."""

    database: int = 0
    is_in_multi: bool = False
    is_watching: bool = False
    has_failed_select: bool = False

    def follow(self, words, reply):
        name = words[0].upper()
        if name == b"SELECT" and reply == b"+OK\r\n":
            self.database, self.has_failed_select = int(words[1]), False
        elif name == b"RESET" and reply == b"+RESET\r\n":
            self.database, self.is_in_multi, self.is_watching, self.has_failed_select = 0, False, False, False
        elif name in (b"EXEC", b"DISCARD") and not reply.startswith(b"-ERR"):
            self.is_in_multi = self.is_watching = False
        elif name == b"MULTI" and reply == b"+OK\r\n":
            self.is_in_multi = True
        elif name in (b"WATCH", b"UNWATCH") and reply == b"+OK\r\n":
            self.is_watching = name == b"WATCH"
        self.has_failed_select |= name == b"SELECT" and reply.startswith(b"-")

    def explains(self, words, actual):
        """Returns False if the bridge has given one of its documented rejections in a state to which that does not apply."""
        if b"the database cannot change during" in actual:
            return (self.is_in_multi or self.is_watching) and words[1] != b"%d" % self.database
        return self.has_failed_select or b"was rejected; nothing was done" not in actual


class DatabaseSequences(Sequences):
    """The connections log in with a password, and change their database between the commands of an ordinary sequence."""

    def __init__(self, commands, password):
        super().__init__(commands)
        self.password = password

    def make(self, seed):
        rng = random.Random(f"databases {seed}")
        databases = rng.sample(USED, rng.randint(2, 3))
        steps, selected, in_transaction = [], {}, set()

        def add(connection, *words):
            steps.append(Step(connection, words))

        def select(connection, database):
            selected[connection] = database
            add(connection, b"SELECT", database)

        for step in super().make(seed):
            number, name = step.connection, step.words[0].upper()
            if number == LAST:
                break
            if b"AUTH" in (word.upper() for word in step.words):
                continue  # A wrong password closes a connection to the applications' port, where Redis keeps the previous login.
            if number == EXPIRING:
                pass  # It stays in database 0, where the comparison waits for its keys to expire.
            elif number not in selected or (number not in in_transaction and rng.random() < 0.15):
                select(number, rng.choice(databases))
            elif rng.random() < 0.05:
                select(number, selected[number])
            elif number not in in_transaction and rng.random() < 0.05:
                add(number, *rng.choice([(b"CLIENT", b"INFO"), (b"COPY", b"a", b"b", b"DB", selected[number]), (b"FLUSHDB",), (b"DBSIZE",)]))
            steps.append(step)
            if name in (b"WATCH", b"MULTI"):
                in_transaction.add(number)
            elif name in (b"EXEC", b"DISCARD", b"RESET"):
                in_transaction.discard(number)
            if name == b"RESET":
                selected[number] = b"0"
                add(number, b"AUTH", self.password)
        for database in USED:
            select(LAST, database)
            add(LAST, b"KEYS", b"*")
            add(LAST, b"MGET", *Words.KEYS)
        add(LAST, b"INFO", b"keyspace")
        return steps
