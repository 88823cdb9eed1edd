"""Fills a store as an undeclared cache does, and uses up the reserve above store_max as a program that leaks leases does."""

import itertools
import uuid

import resp
from cluster import words_error

PAGE_SIZE = 200_000
TRIES_APART = 256


def leader_status(cluster):
    return cluster.member_status()[cluster.wait_leader()]


def expect_oom(reply):
    assert reply.kind == b"-" and reply.content.startswith(b"OOM"), reply


def expect_full(cluster, prefix="cache/"):
    """Checks that the cache with this prefix cannot add even a small page."""
    with resp.Connection(cluster.socket) as cache:
        expect_oom(cache.ask("SET", f"{prefix}page/new", "x", "EX", 3600))


def fill_with_pages(cluster, prefix="cache/"):
    """Fills a store of at most 8 MiB up to store_max.

    A store counts as full 5 % earlier. The last page fills that margin too, so that later writes really exceed store_max."""
    with resp.Connection(cluster.socket) as cache:
        for number in itertools.count():
            status = leader_status(cluster)
            free = status["store_max_bytes"] - status["store_bytes"]
            if free < 4 * PAGE_SIZE:
                break
            for part in range(max(1, free // PAGE_SIZE - 4)):
                assert cache.ask("SET", f"{prefix}page/{number}-{part}", b"x" * PAGE_SIZE, "EX", 3600).content == b"OK"
        while (reply := cache.ask("SET", f"{prefix}page/last", b"x" * free, "EX", 3600)).content != b"OK":
            expect_oom(reply)
            free -= TRIES_APART
    expect_full(cluster, prefix)


def leak_lease(client, value_size=1):
    """Grants a lease that nobody revokes. Returns False if the store rejects it."""
    reply = client.ask("lease", "grant", "-v", b"x" * value_size, f"leaked/{uuid.uuid4()}", "1h")
    if reply[0] != b"OK":
        assert "store_max" in words_error(reply, "store_full")
    return reply[0] == b"OK"


def use_up_reserve(client):
    """Leaks leases until not even the smallest one fits, and returns their number."""
    n_leases = 0
    for value_size in 16_000, 1000, 1:
        while leak_lease(client, value_size):
            n_leases += 1
            assert n_leases < 1000, "the reserve does not end"
    return n_leases
