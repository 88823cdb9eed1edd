"""Runs the sessions, locks and caches of web frameworks through the applications' port, with the commands and settings of "Move a web site" in the manual.

Each site has two web servers, which use different bridges as if they ran on two hosts."""

import contextlib
import pathlib

import manual
import pytest
from cluster import GENEROUS_TIMEOUT_MS, free_ports, wait_for, words_ok
from resp import Connection
from shown_output import expect_shown
from store_clients.example_shell import run_example
from third_party.web_sites import SiteError, web_server
from variants import variants

pytestmark = pytest.mark.cluster(n_members=1)
WITH_SESSIONS = ["django-redis", "django", "laravel", "express"]
WITH_LOCKS = ["django-redis", "laravel"]
ALL = [*WITH_SESSIONS, "flask", "rails"]
# There are too many of these names for one transaction, and together they exceed what MULTI can queue for other commands.
PAGES = [f"page:{k:0120}" for k in range(20000)]
BATCHES = [PAGES[first:first + 1000] for first in range(0, len(PAGES), 1000)]
CACHE_FOLDER = ".raft-http/db/shop/@1/"
PATIENT = {"raftctl ": f"raftctl --timeout {GENEROUS_TIMEOUT_MS} "}


def for_frameworks(names):
    return pytest.mark.parametrize("framework", variants(names, in_ci={"django-redis"} & set(names)))


def add_host(cluster, name):
    """Starts a bridge with the setting that `raftctl app listen` would write, and returns its port."""
    [port] = free_ports(1)
    cluster.settings["bridge"]["app_listen"] = f"tcp://127.0.0.1:{port}"
    cluster.add_bridge(name)
    return port


@pytest.fixture
def ports(cluster):
    """The applications' ports of two hosts, after the manual's commands. installed/test_grants.py runs the third command, which needs systemd."""
    add, set_password, _ = manual.block("web-site", "Move a web site", "app add").splitlines()
    run_example(cluster, f"{add}\n{set_password}", PATIENT)
    return [add_host(cluster, name) for name in ("host1", "host2")]


def address(cluster, port, password_file="shop.password"):
    password = pathlib.Path(cluster.dir, password_file).read_text(encoding="ascii").strip()
    return f"redis://shop:{password}@127.0.0.1:{port}"


@pytest.fixture
def servers(cluster, framework, ports):
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(web_server(cluster, framework, address(cluster, port))) for port in ports]


def stored_keys(cluster, prefix):
    with Connection(cluster.socket) as everything:
        return [key.content for key in everything.ask("KEYS", f"{prefix}*").content]


def count_pages(server):
    return sum(server.ask("count", batch) for batch in BATCHES)


def store_pages(writer, reader):
    for batch in BATCHES:
        writer.ask("store", batch)
    assert count_pages(reader) == len(PAGES)


@for_frameworks(WITH_SESSIONS)
def test_a_session_is_valid_on_both_hosts(cluster, servers):
    """A user who has logged in on one host is known on the other until the logout. The session is a key of the application's database 0."""
    first, second = servers
    session = first.ask("log_in", "carol")
    assert second.ask("user", session) == "carol"
    assert len(stored_keys(cluster, "shop/")) == 1 and not stored_keys(cluster, CACHE_FOLDER)
    second.ask("log_out", session)
    assert first.ask("user", session) is None


@for_frameworks(WITH_LOCKS)
def test_a_lock_has_one_holder(servers):
    """The second host gets a lock only after the first has released it."""
    first, second = servers
    assert first.ask("lock", "report") and not second.ask("lock", "report")
    first.ask("unlock", "report")
    assert second.ask("lock", "report") and not first.ask("lock", "report")


@for_frameworks(ALL)
def test_both_hosts_share_the_cache(cluster, servers):
    """Entries and counters are the same on both hosts, are stored in database 1, and expire."""
    first, second = servers
    assert first.ask("add", "title", "Shoes", 600) and not second.ask("add", "title", "Hats", 600)
    assert second.ask("get", "title") == "Shoes"
    assert [server.ask("increment", "hits") for server in (first, second, first)] == [1, 2, 3]
    assert stored_keys(cluster, CACHE_FOLDER) and not stored_keys(cluster, "shop/")
    assert first.ask("add", "offer", "today", 1)
    wait_for(lambda: second.ask("get", "offer") is None, "the entry to expire")


@for_frameworks(ALL)
def test_clearing_deletes_only_the_cache(client, servers, framework):
    """The framework's way to clear the cache deletes 20,000 entries. Sessions, locks, configuration and another application's cache stay."""
    first, second = servers
    bystanders = ["shop/config/currency", "blog/title", ".raft-http/db/blog/@1/page", ".raft-http/db/shop/@2/page"]
    for key in bystanders:
        words_ok(client.ask("put", key, "kept"))
    session = first.ask("log_in", "carol") if framework in WITH_SESSIONS else None
    assert framework not in WITH_LOCKS or first.ask("lock", "report")
    store_pages(first, second)

    first.ask("clear")

    assert count_pages(second) == 0
    assert framework not in WITH_SESSIONS or second.ask("user", session) == "carol"
    assert framework not in WITH_LOCKS or not second.ask("lock", "report")
    assert all(client.ask("get", key)[2:] == [b"kept"] for key in bystanders)


def check_invalidation(servers, *request):
    first, second = servers
    assert first.ask("add", "title", "Shoes", 600)
    store_pages(first, second)
    first.ask(*request)
    assert count_pages(second) == 0 and second.ask("get", "title") == "Shoes"


@for_frameworks(["django-redis", "django", "express", "rails"])
def test_many_entries_are_deleted_by_name(servers):
    """One call deletes a list of 20,000 entries, and leaves another entry alone."""
    check_invalidation(servers, "delete_many", PAGES)


@for_frameworks(["newer-django-redis", "express", "rails"])
def test_many_entries_are_deleted_by_pattern(servers):
    """One call deletes the 20,000 entries that match a pattern, and leaves another entry alone.

    Debian 13's django-redis sends one MULTI for that, whereas Debian 12's deletes each entry separately."""
    check_invalidation(servers, "delete_matching", "page:*")


def test_a_rotation_logs_nobody_out(cluster, ports):
    """During the manual's rotation, servers with the old and the new password share a session. Afterwards only the new password works."""
    add_new, end_old = manual.blocks(manual.section("web-site", "Rotate a password"))
    with web_server(cluster, "django-redis", address(cluster, ports[0])) as old:
        session = old.ask("log_in", "carol")
        expect_shown("redis-password-added", run_example(cluster, add_new, PATIENT))
        with web_server(cluster, "django-redis", address(cluster, ports[1], "new.password")) as new:
            assert old.ask("user", session) == new.ask("user", session) == "carol"
            expect_shown("redis-password-rotated", run_example(cluster, end_old, PATIENT))
            # Django hides the errors of reading a session, but not those of its cache.
            with pytest.raises(SiteError, match="redis.exceptions"):
                wait_for(lambda: old.ask("get", "missing"), "the old password to end")
            assert new.ask("user", session) == "carol"
