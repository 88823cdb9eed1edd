"""Defines which replies may differ. RULES allows differences per command, such as those between two Redis servers. STATED has
differences that raft-redis(7) documents.

A rule gets both parsed replies, Redis' first, and returns True if they are equivalent."""

import re

from resp import CLOSED, SILENT, Tree, parse

SAME, DIFFERENT = "", "different"


sequence = {"seconds": 0.0}  # time since the current command sequence started


def near(per_second):
    """Returns a rule for numbers that change with time. The two numbers may differ by `per_second` for each elapsed second."""

    def rule(expected, actual):
        numbers = expected.number(), actual.number()
        return None not in numbers and min(numbers) > 0 and abs(numbers[0] - numbers[1]) <= per_second * (1 + sequence["seconds"])

    return rule


def any_order(expected, actual):
    """Accepts two lists with the same items in any order."""
    return expected.is_list() and actual.is_list() and sorted(map(repr, expected.content)) == sorted(map(repr, actual.content))


def page_of_scan(expected, actual):
    """Accepts any two SCAN pages, because servers split pages differently.
    Outside transactions, comparison.py compares the keys of all pages."""
    return [tree.is_list() and len(tree.content) == 2 and tree.content[1].is_list() for tree in (expected, actual)] == [True, True]


def same_kind(expected, actual):
    """Accepts any two scalar replies of the same type, for values that each server chooses freely."""
    return expected.kind == actual.kind and not expected.is_list() and (expected.content is None) == (actual.content is None)


def same_shape(expected, actual):
    return expected.kind == actual.kind and expected.is_list() and actual.is_list() and len(expected.content) == len(actual.content)


def greeting(expected, actual):
    """Compares HELLO replies, ignoring the server's version and the connection's id. Redis 8 also lists a built-in module, and Valkey
    has its own name."""
    is_valkey = "valkey" in repr(expected)
    own = {b"version", b"id"} | ({b"modules"} if is_valkey or "vectorset" in repr(expected) else set()) | ({b"server"} if is_valkey else set())
    if not same_shape(expected, actual):
        return False
    pairs = [list(zip(tree.content[0::2], tree.content[1::2])) for tree in (expected, actual)]
    return [(name, value) for name, value in pairs[0] if name.content not in own] == [
        (name, value) for name, value in pairs[1] if name.content not in own
    ]


def same_fraction(expected, actual):
    """Compares INCRBYFLOAT results as doubles, because Redis rounds to a 64-bit mantissa and so may print other final digits."""
    try:
        return float(expected.content) == float(actual.content)
    except (TypeError, ValueError):
        return False


def same_double(expected, actual):
    """Compares integers beyond 2^53 as doubles, because Lua rounds them.
    The sign is ignored, because Lua turns the largest integer into the smallest."""
    numbers = expected.number(), actual.number()
    return None not in numbers and abs(float(numbers[0])) == abs(float(numbers[1])) >= 2**53


def same_fields(pattern):
    """Returns a rule for two texts, which compares only the parts that match the pattern."""
    return lambda expected, actual: same_kind(expected, actual) and re.findall(pattern, expected.content) == re.findall(pattern, actual.content)


# Maps each command to (name of the difference, rule).
RULES = {
    b"TTL": ("expiry", near(5)),
    b"EXPIRETIME": ("expiry", near(5)),
    b"PTTL": ("expiry", near(5000)),
    b"PEXPIRETIME": ("expiry", near(5000)),
    b"KEYS": ("order", any_order),
    b"SCAN": ("order", page_of_scan),
    b"RANDOMKEY": ("random", same_kind),
    b"TIME": ("clock", same_shape),
    b"HELLO": ("identity", greeting),
    b"INCRBYFLOAT": ("INCRBYFLOAT", same_fraction),
    b"WAIT": ("WAIT", same_kind),
    b"EVAL": ("scripts", same_double),
}
# A difference with one of these names ends the command sequence, because the two servers hold different data afterwards.
ENDING = {"INCRBYFLOAT"}
SUBCOMMAND_RULES = {
    (b"PUBSUB", b"CHANNELS"): ("order", any_order),
    (b"CLIENT", b"ID"): ("identity", same_kind),
    (b"CLIENT", b"INFO"): ("identity", same_fields(rb" (?:name|db)=\S*")),
    (b"INFO", b"KEYSPACE"): ("INFO", same_fields(rb"db\d+:keys=\d+,expires=\d+")),
    (b"OBJECT", b"IDLETIME"): ("clock", same_kind),
    (b"OBJECT", b"ENCODING"): ("OBJECT ENCODING", same_kind),
}


def is_tiny(text):
    """Returns True if the text is a nonzero number that Redis rounds to 0."""
    match = re.fullmatch(rb"[+-]?[0-9.]*[1-9][0-9.]*[eE]-([0-9]+)", text or b"")
    return bool(match) and int(match[1]) > 4900


def only_in(expected_part, actual_part):
    return lambda expected, actual: expected_part in expected and actual_part in actual


def long_fraction(expected, actual):
    """Detects that raft-kv rejected a number with more digits before the point than it supports."""
    return re.search(rb"[$]\d+\r\n-?\d{21}", expected) and b"-ERR value is not a valid float\r\n" in actual


# Each key is an entry under DIFFERENCES FROM REDIS in raft-redis(7). Its function returns True if two raw replies show that difference.
# After such a difference, the servers may hold different data.
STATED = {
    "transactions": only_in(b"+QUEUED", b"-ERR Command not allowed inside a transaction"),
    "INCRBYFLOAT": long_fraction,
    "scripts": lambda expected, actual: b"-ERR the script needs more keys" in actual or b"-UNSUPPORTED only scripts of common" in actual
    or (b", on @user_script:" in expected and (expected.split(b" script: ")[0] in actual or b"number in script" in actual)),
    "SCAN": lambda expected, actual: b"-ERR invalid cursor" in actual or b"-LIMIT invalid cursor" in actual,
    "sizes": lambda expected, actual: b"-ERR string exceeds" in expected and re.search(rb"-LIMIT (string exceeds|nothing was written)", actual),
    "SELECT": lambda expected, actual: re.search(rb"-UNSUPPORTED (the database cannot change during|this would use database)", actual),
}

# The bridge replies like Redis 7.0 and 8.0, which Debian 12 and 13 have. Later releases and Valkey, which Fedora has, depart from those in
# these ways. After such a difference, the servers may hold different data.
OF_LATER_SERVERS = (
    only_in(b"-NOSCRIPT No matching script.\r\n", b"-NOSCRIPT No matching script. Please use EVAL."),
    only_in(b" not allowed inside a transaction", b"-ERR MULTI calls can not be nested"),
    only_in(b" not allowed inside a transaction", b"-ERR WATCH inside MULTI is not allowed"),
    only_in(b"-ERR invalid expire time in 'getex' command", b"$-1\r\n"),
    only_in(b" script: on @user_script:", b"number in script"),
    only_in(b"-ERR unknown type name", b"*2\r\n$1\r\n0\r\n*0\r\n"),
    only_in(b"-ERR unknown command", b", with args beginning with: \r\n"),
    only_in(SILENT, b"-ERR Protocol error: too big bulk count string"),
)


def is_later_server(info):
    """Returns True if this reply to INFO comes from Valkey, or from a Redis after 8.0."""
    version = tuple(map(int, re.search(rb"redis_version:(\d+)[.](\d+)", info).groups()))
    return b"valkey_version:" in info or version > (8, 0)


# The names of the differences that also occur between two real Redis servers.
INNATE = {"clock", "order", "random", "identity"}


def in_manual():
    """Returns the names of the differences that raft-redis(7) must document."""
    return {name for name, _ in [*RULES.values(), *SUBCOMMAND_RULES.values()]} - INNATE | set(STATED) | {"WATCH"}


def stated(expected, actual):
    """Returns the name of the documented difference that the two replies show, or ""."""
    return next((name for name, shows in STATED.items() if shows(expected, actual)), "")


def compare(words, expected, actual, queued=()):
    """Returns SAME, DIFFERENT, or the name of the rule that allows the difference. For EXEC, `queued` has the transaction's commands."""
    if expected == actual:
        return SAME
    if {expected, actual} & {CLOSED, SILENT}:
        return DIFFERENT
    return compare_trees(words, parse(expected), parse(actual), queued)


def compare_trees(words, expected, actual, queued=()):
    if expected == actual:
        return SAME
    name = words[0].upper() if words else b""
    if name == b"EXEC" and same_shape(expected, actual) and len(expected.content) == len(queued):
        results = []
        for item in zip(queued, expected.content, actual.content):
            results.append(compare_trees(*item))
            if results[-1] in ENDING:  # The servers' data have diverged, so later replies may differ.
                return results[-1]
        return DIFFERENT if DIFFERENT in results else max(results)
    if expected.kind == actual.kind == b"-" and expected.content.split(b" script: ")[0] == actual.content:
        return "scripts"
    if b"-" in (expected.kind, actual.kind):
        return DIFFERENT
    rule_name, rule = SUBCOMMAND_RULES.get((name, words[1].upper() if len(words) > 1 else b""), RULES.get(name, (DIFFERENT, None)))
    return rule_name if rule and rule(expected, actual) else DIFFERENT


def kind_of(words, expected, actual):
    """Returns a name that groups differences with the same likely cause: the command, and both replies without numbers or quoted text."""

    def class_of(reply):
        text = re.sub(rb"'[^']*'|[0-9]+", b"", reply[:60].split(b"\r\n")[0])
        return re.sub(r"[^a-zA-Z]+", "-", text.decode("ascii", "replace")).strip("-")[:40] or {"$": "text", ":": "number", "*": "list", "+": "ok"}.get(
            chr(reply[0]), "other")

    name = re.sub(r"[^a-z]+", "-", words[0].decode("ascii", "replace").lower())[:20] or "empty"
    return f"{name}_{class_of(expected)}_{class_of(actual)}"


__all__ = ["DIFFERENT", "SAME", "Tree", "compare", "kind_of"]
