"""The cases of the line protocol."""
import contextlib

from kvclient import join
from request_costs import surroundings
from request_costs.case import (APPLICATIONS, BATCH, CLIENTS, LEASED, LEASES, ONE_KEY_DELETED, ONE_KEY_WRITTEN, OPERATIONS, PIPELINE, SCRATCH_IS_EMPTY,
                                STORE, TREE, VALUE, Case, clear_scratch, copy_tree, counted, expires, grant_large_lease, grant_lease, lease_ends, needing,
                                reset_key, store_batch, stored)


def line(text, grows, check, prepare=None, *, more=None, remark=""):
    """`text` has the words of the request, and `more` returns further ones. The answer has the lines of all pages."""

    def run(site):
        words = [b"" if word == '""' else word for word in text.split()] + list(more(site) if more else ())
        command, lines = words[: 2 if words[0] == "lease" else 1], site.ask(*words)
        while lines[-1][0] == b"MORE":
            lines[-1:] = site.ask(*command, "-a", lines[-1][2], *words[len(command) :])
        return lines

    return Case(f"line {text} {remark}".strip(), grows, run, check, prepare)


def ends_with(word):
    return lambda _site, lines: lines[-1][0] == word.encode()


def has_value(name):
    return lambda site, lines: lines[0][-1] == getattr(site.data, name)


def has_rows(size):
    return lambda site, lines: len(lines) == site.n(size) + 1


def lists(name):
    return lambda site, lines: [tuple(words[2:4]) for words in lines if words[0] in (b"KEY", b"PUT")] == list(getattr(site.data, name).items())


def watch(site, *words):
    """Returns the lines of a new watch until it has caught up."""
    with site.cluster.connect() as connection:
        connection.send(join("watch", *words))
        lines = [connection.receive()]
        while lines[-1][0] == b"PUT":
            lines.append(connection.receive())
    return lines


def change_few_keys(site):
    """Changes the watched keys, and then many others."""
    site.memo["revision"] = site.revision()
    site.store(site.data.few)
    copy_tree(site)


def remember_revision(site):
    site.memo["revision"] = int(site.ask("put", "scratch/key", "old")[0][1])


def hold_and_release(site):
    return site.ask("hold", "scratch/lock", "me") + site.ask("release", "scratch/lock")


def hold_many(site):
    """Takes many locks on one connection, and releases them in the opposite order."""
    keys = [f"scratch/{k}" for k in range(site.n(OPERATIONS))]
    site.pipeline([("hold", key, "me") for key in keys] + [("release", key) for key in reversed(keys)])


def change_watched_key(site):
    """Returns the line that each of the CLIENTS gets for one change. Opening their watches is part of the cost."""
    with contextlib.ExitStack() as stack:
        watchers = [stack.enter_context(site.cluster.connect()) for _ in range(site.n(CLIENTS))]
        for watcher in watchers:
            watcher.send(join("watch", "scratch/key"))
        for watcher in watchers:
            watcher.receive()
        site.ask("put", "scratch/key", "new")
        return [next(words for words in iter(watcher.receive, None) if words[0] == b"PUT") for watcher in watchers]


def guarded_puts(site):
    keys = [f"scratch/{k}" for k in range(site.n(PIPELINE) // 2)]
    return [word for key in keys for word in ("if", key, 0)] + [word for key in keys for word in ("put", key, "new")]


def are_ok(_site, lines):
    return all(words[0] == b"OK" for words in lines)


def writes(name):
    return stored("scratch/key", lambda site: getattr(site.data, name))


def store_large_value(site):
    site.store({b"scratch/key": site.data.binary})


CASES = [
    line("get one", STORE, has_value("one")),
    line("get -s one", STORE, has_value("one")),
    line("get large/text", VALUE, has_value("text")),
    line("get large/binary", VALUE, has_value("binary")),
    line("inspect one", STORE, has_value("one")),
    line("put scratch/key new", STORE, ONE_KEY_WRITTEN, reset_key),
    line("put scratch/key", VALUE, writes("text"), reset_key, more=lambda site: [site.data.text], remark="TEXT"),
    line("put scratch/key", VALUE, writes("binary"), reset_key, more=lambda site: [site.data.binary], remark="BINARY"),
    line("put -t 1h scratch/key new", STORE, expires, reset_key),
    line("update scratch/key new", STORE, ONE_KEY_WRITTEN, reset_key),
    line("cas scratch/key", STORE, ONE_KEY_WRITTEN, remember_revision, more=lambda site: [site.memo["revision"], "new"]),
    line("delete scratch/key", VALUE.around(), ONE_KEY_DELETED, store_large_value),
    line("delete -p scratch/", TREE, SCRATCH_IS_EMPTY, copy_tree),
    line("expire scratch/key 1h", VALUE.around(), expires, store_large_value),
    line("ttl large/binary", VALUE.around(), ends_with("TTL")),
    line("scan few/", STORE, lists("few")),
    line("scan tree/", TREE, lists("tree")),
    line("scan -x tree/", TREE, lists("tree")),
    line("scan -k tree/", TREE, has_rows(TREE)),
    line("scan -k large/", VALUE.around(), has_rows(2)),
    line('scan -l ""', STORE, lambda _site, lines: any(b"few-locks/report" in words for words in lines)),
    line("range tree/ tree0", TREE, lists("tree")),
    line("count tree/", TREE.around(), lambda site, lines: int(lines[0][2]) == site.n(TREE)),
    line("txn", BATCH, counted("scratch/", BATCH), clear_scratch, remark="of puts",
         more=lambda site: [word for pair in site.data.batch.items() for word in ("put", "--", *pair)]),
    line("txn", BATCH, lists("batch"), store_batch, more=lambda site: [word for key in site.data.batch for word in ("get", key)], remark="of gets"),
    line("txn", PIPELINE, ends_with("OK"), clear_scratch, more=guarded_puts, remark="with conditions"),
    line("txn clear scratch/", BATCH, SCRATCH_IS_EMPTY, lambda site: clear_scratch(site) or store_batch(site)),
    line("txn atmost tree/ 1 get one", TREE.around(), ends_with("MISMATCH")),
    line("lease grant scratch-lease 1h", STORE, ends_with("OK"), lambda site: site.ask("lease", "revoke", "scratch-lease")),
    line("lease renew scratch-lease", LEASED.around(), ends_with("TTL"), grant_large_lease),
    line("lease ttl scratch-lease", LEASED.around(), ends_with("TTL"), grant_large_lease),
    line("lease lock scratch-lease scratch/key new", STORE, ONE_KEY_WRITTEN, grant_lease),
    line("lease keys scratch-lease", LEASED, has_rows(LEASED), grant_large_lease),
    line("lease revoke scratch-lease", LEASED, lease_ends, grant_large_lease),
    line('lease list ""', STORE, lambda _site, lines: any(b"few-leases/web" in words for words in lines)),
    Case("line hold and release", STORE, hold_and_release, are_ok, also=("line release",)),
    Case("line hold and release (pipeline)", OPERATIONS, hold_many, SCRATCH_IS_EMPTY, clear_scratch),
    Case("line watch -i few/", STORE, lambda site: watch(site, "-i", "few/"), lists("few")),
    Case("line watch -i tree/", TREE, lambda site: watch(site, "-i", "tree/"), lists("tree")),
    Case("line watch few/ AFTER", TREE.around(), lambda site: watch(site, "few/", site.memo["revision"]), lists("few"), change_few_keys),
    Case("line watch by many clients", CLIENTS, change_watched_key, lambda _site, lines: {words[3] for words in lines} == {b"new"}, is_pipelined=True),
    line("status", STORE, ends_with("OK")),
    line("health", STORE, ends_with("OK")),
    line("diagnose", STORE, ends_with("OK")),
    line("whoami", STORE, ends_with("IDENTITY")),
    line("generation", STORE, ends_with("NOT_FOUND")),
    line("ping", STORE, ends_with("PONG")),
    *needing(
        surroundings.leases,
        line("lease list leases/", LEASES, has_rows(LEASES)),
        line("lease list few-leases/", LEASES.around(), has_rows(1)),
        line("lease keys leases/0", LEASES.around(), has_rows(1)),
        line("scan -l locks/", LEASES, has_rows(LEASES)),
    ),
    *needing(
        surroundings.clients,
        line("put scratch/key new", CLIENTS.around(), ONE_KEY_WRITTEN, reset_key, remark="beside watches"),
        Case("line hold and release beside locks", CLIENTS.around(), hold_and_release, are_ok),
        Case("line watch -i few/ beside watches", CLIENTS.around(), lambda site: watch(site, "-i", "few/"), lists("few")),
    ),
    *needing(surroundings.applications, line("apps -x", APPLICATIONS, has_rows(APPLICATIONS))),
]
