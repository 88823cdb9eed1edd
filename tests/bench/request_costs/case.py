"""A case of the benchmark, the sizes that it can vary, and the checks that the tables of all protocols share."""
import dataclasses
from collections.abc import Callable

FACTOR = 10  # The large site has this many times the data of the usual one.


@dataclasses.dataclass(frozen=True)
class Size:
    """A quantity that differs between the two sites. It is part of the request or its answer, unless it only surrounds them."""
    usual: int
    unit: str
    is_answer: bool = True

    @property
    def expected_growth(self):
        return FACTOR if self.is_answer else 1

    def around(self):
        return dataclasses.replace(self, is_answer=False)


ALL_KEYS = Size(10_000, "keys")
STORE = ALL_KEYS.around()
TREE = Size(2000, "keys")
FOLDERS = Size(25, "folders")  # The keys of TREE are spread over these.
SETTINGS = Size(200, "keys")  # Some cases write a file for each, which takes long on a busy disk.
BATCH = Size(100, "keys")
OPERATIONS = Size(12, "operations")  # A transaction over HTTP has at most 128.
VALUE = Size(40_000, "bytes")
LEASES = Size(200, "leases")
PIPELINE = Size(400, "requests")  # A transaction has at most 4,096 operations.
NAMES = Size(1000, "names")  # One connection has this many channels or patterns.
LEASED = Size(500, "keys")
SESSIONS = Size(100, "sessions")
CLIENTS = Size(100, "clients")
APPLICATIONS = Size(5, "apps")
INSTANCES = Size(300, "instances")
REPLICAS = Size(20, "instances")  # These belong to one service.
LOCAL = Size(30, "instances")  # These are registered at the measured agent.


@dataclasses.dataclass(frozen=True)
class Case:
    """All functions get the site. Only `run` is measured, and `check` also gets its result."""
    name: str  # It begins with the protocol and the request, which is how coverage.py finds it.
    grows: Size
    run: Callable
    check: Callable
    prepare: Callable | None = None  # It runs before each round.
    needs: Callable | None = None  # This context manager of surroundings.py is entered once for all cases that name it.
    also: tuple = ()  # These are the further requests that the case sends.
    is_pipelined: bool = False  # Its reads are sent together, and so are its writes. Each kind counts as one round trip.


def needing(surroundings, *cases):
    return [dataclasses.replace(case, needs=surroundings) for case in cases]


def stored(key, value):
    """Checks the value of a key. `value` is bytes, None for a missing key, or a function of the site."""
    return lambda site, _answer: site.redis.ask("GET", key).content == (value(site) if callable(value) else value)


def counted(prefix, size):
    """Checks the number of keys with a prefix. `size` is a Size or a number."""
    return lambda site, _answer: site.count(prefix) == site.n(size)


def expires(site, _answer):
    return site.redis.ask("TTL", "scratch/key").number() > 0


def reset_key(site):
    site.store({b"scratch/key": b"10"})


def clear_scratch(site):
    site.ask("delete", "-p", "scratch/")


def copy_tree(site):
    site.store({b"scratch/" + key: value for key, value in site.data.tree.items()})


def store_batch(site):
    site.store(site.data.batch)


def grant_lease(site, size=0):
    """Grants scratch-lease anew, and puts this many keys under it."""
    site.ask("lease", "revoke", "scratch-lease")
    clear_scratch(site)
    site.ask("lease", "grant", "scratch-lease", "1h")
    site.transact([("put", "-l", "scratch-lease", f"scratch/{k}", "x") for k in range(site.n(size))])


def grant_large_lease(site):
    grant_lease(site, LEASED)


def lease_ends(site, _answer):
    """The keys of a large lease are deleted in steps after the reply."""
    return site.launcher.wait("the deletion of the lease's keys", lambda: site.count("scratch/") == 0)


ONE_KEY_WRITTEN = stored("scratch/key", b"new")
ONE_KEY_DELETED = stored("scratch/key", None)
SCRATCH_IS_EMPTY = counted("scratch/", 0)
