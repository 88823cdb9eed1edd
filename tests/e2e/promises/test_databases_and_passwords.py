"""Crosses Redis databases and passwords with the other features. Each test is one row of that table.

Every row begins with two applications, shop and blog, which each have a quota, a cache, a password, and keys in four databases. After
every row, blog's password must still work, and its databases above 0 must be unchanged.
"""

import base64
import pathlib
import re
import shlex
import subprocess
from urllib.parse import urlencode

import manual
import pytest
import resp
from agent import Agent
from cluster import wait_for, words_error
from deadline import DEADLINE_S
from gateway import Gateway
from kvclient import Connection
from operating.app_port import Login, PortCluster, ask, error_of, read_databases, write_databases
from operating.applications import app, listed
from operating.exports import ctl, load, put, state
from operating.without_databases import cluster_without_databases
from store_clients.watcher import Watcher
from third_party.redis_server import RedisServer, copy_from_redis

FOLDER = ".raft-http/db/"
LIMIT = 256 * 1024
VALUE = "v" * 8000
SOCKETS = {"twin": {"prefix": "shop/", "path": "{dir}/twin.sock"}, "viewer": {"prefix": "shop/", "access": "read", "path": "{dir}/viewer.sock"},
           "legacy": {"prefix": "legacy/", "max": "256KiB", "path": "{dir}/legacy.sock"}}


def keys_of(name, numbers=(0, 1, 2, 15)):
    return {number: {"key": f"{name} {number}"} for number in numbers}


SHOP, BLOG = keys_of("shop"), keys_of("blog")


def without(databases, *numbers):
    return {number: keys for number, keys in databases.items() if number not in numbers}


class Site(PortCluster):
    def start(self):
        super().start()
        self.shop, self.blog = (self.add_application(name, "--quota", LIMIT, "--cache", LIMIT) for name in ("shop", "blog"))
        self.shop.write(SHOP)
        self.blog.write(BLOG)

    def gateway_of(self, name):
        return Gateway(self, f"{name}-http", socket=self.app_socket, wrapper=["env", "RAFT_TOKEN_GENERATION=", *self.in_group(name)])

    def fill_cache(self, count):
        app(self, "set", "shop", "--cache", "64MiB")
        for first in range(0, count, 500):
            self.shop.write({1: {f"page{k}": "" for k in range(first, first + 500)}})


@pytest.fixture
def site(env, request):
    marker = request.node.get_closest_marker("cluster")
    with Site(env, n_members=1, **(marker.kwargs if marker else {})) as started:
        yield started
        assert without(started.blog.read(), 0) == without(BLOG, 0)


def fill(connection):
    """Writes new keys until a limit rejects one. Returns the bytes that were written, and the error."""
    for k in range(2 * LIMIT // len(VALUE)):
        if (reply := connection.ask("SET", f"filler{k}", VALUE)).kind == b"-":
            return k * len(VALUE), reply.content.decode()
    raise AssertionError("no limit has rejected a write")


def overflow(connection):
    """Writes twice the size of the cache, which must accept all of it and then evict about half."""
    count = 2 * LIMIT // len(VALUE)
    for k in range(count):
        ask(connection, "SET", f"filler{k}", VALUE)
    wait_for(lambda: count / 4 < int(ask(connection, "DBSIZE")) <= count / 2, "the cache to evict keys")


def wait_closed(connection):
    wait_for(lambda: connection.send(b"PING\r\n") or connection.receive() == resp.CLOSED, "the bridge to close the connection")


# Quotas


def test_quota_covers_all_databases_but_the_cache(site):
    """A full database 2 also stops writes to the databases 0 and 15, but not to the cache. Flushing it makes space again."""
    with site.shop.connect(2) as second, site.shop.connect(0) as first, site.shop.connect(15) as last, site.shop.connect(1) as cache:
        written, error = fill(second)
        assert LIMIT / 2 < written <= LIMIT and error.startswith("QUOTA") and listed(site)["shop"]["bytes"] >= written
        assert all(error_of(client, "SET", "more", VALUE).startswith("QUOTA") for client in (first, last))
        overflow(cache)
        ask(second, "FLUSHDB")
        assert fill(first)[0] > LIMIT / 2


def test_quota_leaves_the_cache_its_own_limit(site):
    """A full cache takes nothing from the quota or from another cache. Once it is no cache any more, its keys count."""
    with site.shop.connect(1) as cache, site.shop.connect(0) as sessions, site.blog.connect(1) as other_cache:
        overflow(cache)
        for client in (sessions, other_cache):
            ask(client, "SET", "new", VALUE)
            ask(client, "DEL", "new")
        app(site, "set", "shop", "--cache", "none", "--quota", 2 * LIMIT)
        app(site, "set", "shop", "--quota", LIMIT)
        assert error_of(sessions, "SET", "new", VALUE).startswith("QUOTA")


def test_quota_holds_for_whole_keys(site):
    """raftctl cannot exceed a quota by writing into the folder of a database."""
    line = f"put {FOLDER}shop/@2/large {'v' * LIMIT}\n"
    assert b"nothing was written" in load(site, line.encode(), code=4).stderr
    assert site.shop.read() == SHOP


# Other applications and sockets


def test_read_only_application(site):
    """A read-only application reads the databases of its prefix with its own password, and can change none of them."""
    reports = site.add_application("reports", "--prefix", "shop/", "--access", "read")
    assert reports.read() == SHOP
    for number in SHOP:
        with reports.connect(number) as client:
            for words in (["SET", "key", "x"], ["DEL", "key"], ["EXPIRE", "key", 1], ["FLUSHDB"], ["FLUSHALL"]):
                error_of(client, *words)
    assert site.shop.read() == SHOP


def test_application_that_becomes_read_only(site):
    """A connection that has selected a database loses its right to write there, too."""
    with site.shop.connect(2) as client:
        app(site, "set", "shop", "--access", "read")
        wait_closed(client)
    with site.shop.connect(2) as client:
        error_of(client, "SET", "key", "x")
    assert site.shop.read() == SHOP


def test_nested_application(site):
    """An outer application sees only database 0 of an inner one, and its flushes reach none of the inner one's keys."""
    admin = site.add_application("admin", "--prefix", "shop/admin/")
    admin.write(keys_of("admin"))
    assert site.shop.read() == SHOP | {0: {"key": "shop 0", "admin/key": "admin 0"}}
    with site.shop.connect() as outer:
        for words in (["FLUSHDB"], ["FLUSHALL"]):
            error_of(outer, *words)
        for number in (1, 2, 15):
            ask(outer, "SELECT", number)
            ask(outer, "FLUSHDB")
    assert admin.read() == keys_of("admin")
    site.shop.write(SHOP)
    with admin.connect() as inner:
        ask(inner, "FLUSHALL")
    assert (admin.read(), site.shop.read()) == ({}, SHOP)


def test_nested_application_shares_the_outer_quota(site):
    """Like its database 0, the other databases of an inner application count against the quota of the outer one."""
    with site.add_application("admin", "--prefix", "shop/admin/").connect(1) as inner:
        assert fill(inner)[1].startswith("QUOTA")


def test_equal_prefixes(site):
    """Two applications with one prefix share the databases and the cache, but neither their passwords nor their names."""
    worker = site.add_application("worker", "--prefix", "shop/")
    assert worker.read() == SHOP and not Login("shop", worker.password_file, site.app_port).is_accepted()
    with worker.connect(1) as cache:
        overflow(cache)
        ask(cache, "FLUSHDB")
        app(site, "remove", "worker")
        wait_closed(cache)
    assert site.shop.read() == without(SHOP, 1)


def test_unix_socket_of_the_applications(site):
    """A member of the application's group has the same databases without a password."""
    with site.connect_as("shop", kind=resp.Connection) as client:
        assert read_databases(client) == SHOP


@pytest.mark.cluster(sockets=SOCKETS)
def test_socket_sections(site):
    """A section has the databases of its prefix with its own access, and its `max` covers them. No password changes its prefix."""
    with resp.Connection(f"{site.dir}/twin.sock") as twin, resp.Connection(f"{site.dir}/viewer.sock") as viewer:
        write_databases(twin, keys_of("twin", [3]))
        viewer.ask("AUTH", "blog", site.blog.password)
        assert read_databases(viewer) == site.shop.read() == SHOP | keys_of("twin", [3])
        for words in (["SET", "key", "x"], ["FLUSHDB"]):
            error_of(viewer, *words)
    with resp.Connection(f"{site.dir}/legacy.sock") as legacy:
        assert read_databases(legacy) == {} and fill(legacy)[1].startswith("QUOTA")


def test_main_socket(site):
    """The main socket has databases of its own, and flushing them reaches no application."""
    with resp.Connection(site.socket) as main:
        write_databases(main, keys_of("main", [1, 2]))
        assert without(read_databases(main), 0) == keys_of("main", [1, 2])
        for number in (1, 2):
            ask(main, "SELECT", number)
            ask(main, "FLUSHDB")
        error_of(main, "FLUSHALL")
    assert site.shop.read() == SHOP


def test_app_remove(site):
    """The password ends for good, and the keys stay until the advised command deletes exactly the application's databases."""
    admin = site.add_application("admin", "--prefix", "shop/admin/")
    admin.write(keys_of("admin"))
    with site.shop.connect(2) as client:
        advice = re.search(r"run: raftctl (.*)", ctl(site, "app", "remove", "shop").stderr.decode())[1]
        wait_closed(client)
    app(site, "add", "shop", "--prefix", "shop/")
    assert not site.shop.is_accepted()
    renewed = site.add_password("shop", "new.password")
    assert without(renewed.read(), 0) == without(SHOP, 0)
    ctl(site, *shlex.split(advice))
    assert list(renewed.read()) == [0] and admin.read() == keys_of("admin")


# Copies of the data


def test_export_and_import_of_an_application(site):
    """An export and the commands that it advises bring back all that FLUSHALL has deleted."""
    first = ctl(site, "export", "shop/")
    others = [ctl(site, *shlex.split(command)) for command in re.findall(r"run: raftctl (.*)", first.stderr.decode())]
    with site.shop.connect() as client:
        ask(client, "FLUSHALL")
    assert site.shop.read() == {}
    for result in (first, *others):
        load(site, result.stdout, "--revert")
    assert site.shop.read() == SHOP


def test_export_and_import_of_everything(site):
    """The import undoes the changes in all databases but the caches. The export contains no password."""
    exported = ctl(site, "export", "").stdout
    site.shop.write(keys_of("later", [0, 1, 2, 3]))
    load(site, exported, "--revert", "--yes", "--delete", "")
    assert site.shop.read() == SHOP | keys_of("later", [1]) and site.shop.password.encode() not in exported


def test_backup_and_restore(env, site):
    """The restored cluster has the backup's keys, empty caches, and databases on its Unix sockets. Passwords must be registered again."""
    backup = pathlib.Path(site.dir, "backup")
    ctl(site, "backup", backup)
    assert site.shop.password.encode() not in backup.read_bytes()
    newer = site.add_password("shop", "new.password")
    restored = PortCluster(env, n_members=1)
    ctl(restored, "restore", "--no-wait", "--data", restored.data(1), backup)
    with restored, resp.Connection(restored.socket) as main:
        shop = Login("shop", site.shop.password_file, restored.app_port)
        assert not shop.is_accepted()
        app(restored, "password", "shop", shop.password_file)
        assert shop.read() == without(SHOP, 1) and not Login("shop", newer.password_file, restored.app_port).is_accepted()
        with shop.connect(1) as cache:
            overflow(cache)
        ask(main, "SELECT", 1)


def test_backup_of_an_upgraded_cluster(env):
    """A restore does not switch databases on for the old addresses of a cluster that had none there."""
    with cluster_without_databases(env, PortCluster) as upgraded:
        shop = upgraded.add_application("shop")
        shop.write(SHOP)
        ctl(upgraded, "backup", f"{upgraded.dir}/backup")
        restored = PortCluster(env, n_members=1)
        ctl(restored, "restore", "--no-wait", "--data", restored.data(1), f"{upgraded.dir}/backup")
        with restored, resp.Connection(restored.socket) as main:
            app(restored, "password", "shop", shop.password_file)
            assert Login("shop", shop.password_file, restored.app_port).read() == SHOP
            error_of(main, "SELECT", 1)


def check_sync(site):
    for prefix, files in (("", {"blog/key", "shop/key"}), ("shop/", {"key"})):
        folder = pathlib.Path(site.dir, f"sync-{len(files)}")
        command = [site.program("raftctl"), "--config", site.config, "sync", "--once", "--force", "--timeout", "60000", prefix, folder]
        subprocess.run(command, timeout=DEADLINE_S, check=True)
        current = (folder / "current").resolve()
        assert {str(path.relative_to(current)) for path in current.rglob("*") if path.is_file()} == files


def test_sync(site):
    """Sync writes no key of a database above 0 to a file, not even for the empty prefix."""
    check_sync(site)


def test_copy_from_redis(site):
    """All databases but the cache arrive through the applications' port. A second run deletes the keys that are gone, also in an emptied database."""
    with RedisServer("--databases", "16") as redis, resp.Connection(redis.socket) as old:
        shown = manual.block("redis", "Choose the application and the databases", "--to")
        target = shown.replace(":6381", f":{site.app_port}").replace("shop.password", str(site.shop.password_file)).split()
        write_databases(old, keys_of("redis", [0, 2, 7, 15]))
        result = copy_from_redis(redis.socket, *target)
        assert (result.returncode, result.stdout) == (0, "4 keys copied, 0 deleted\n"), result
        assert site.shop.read() == SHOP | keys_of("redis", [0, 2, 7, 15])
        ask(old, "FLUSHDB")
        assert copy_from_redis(redis.socket, *target, "--match", "*", "--delete").stdout == "3 keys copied, 1 deleted\n"
        assert site.shop.read() == keys_of("redis", [0, 2, 7]) | {1: SHOP[1]}


def test_copy_from_redis_to_the_main_socket(site):
    """--delete through the main socket leaves the applications' databases and the sessions of all gateways alone."""
    gateways = [Gateway(site), site.gateway_of("shop")]
    sessions = [gateway.session() for gateway in gateways]
    with RedisServer() as redis:
        assert copy_from_redis(redis.socket, "--to", site.socket, "--match", "*", "--delete").stdout == "0 keys copied, 2 deleted\n"
    assert without(site.shop.read(), 0) == without(SHOP, 0) and state(site, "shop/key") == {}
    assert [gateway.renew(session).status for gateway, session in zip(gateways, sessions)] == [200, 200]


# HTTP, watches and discovery


def check_gateway(site, gateway, visible):
    """The gateway lists and deletes only the keys `visible`, also beside a cache that has more keys than its transactions hold."""
    site.fill_cache(1500)
    before = state(site, FOLDER)
    assert gateway.read("?keys").json() == [entry["Key"] for entry in gateway.read("?recurse").json()] == visible
    for method in ("GET", "PUT", "DELETE"):
        assert gateway.request(method, f"/v1/kv/{FOLDER}shop/@2/key").status == 403
    assert gateway.request("DELETE", f"/v1/kv/{FOLDER}?recurse").status == 403
    assert gateway.delete(".?recurse") and gateway.delete("?recurse")
    assert gateway.read("?keys").json() == [] and state(site, FOLDER) == before


def test_http_gateway(site):
    """The main gateway neither shows nor deletes a database, but does delete the keys that sort next to them."""
    neighbours = [".raft-http.", ".raft-http0"]
    for key in neighbours:
        put(site, key, "1")
    check_gateway(site, Gateway(site), [*neighbours, "blog/key", "shop/key"])


def test_http_gateway_of_an_application(site):
    """An application's gateway has only database 0."""
    check_gateway(site, site.gateway_of("shop"), ["key"])


def test_http_tokens(site):
    """A password is no token, and a token is no password. Ending the passwords leaves the token valid."""
    gateway = site.gateway_of("shop")
    assert gateway.request("GET", "/v1/kv/key", headers={"X-Consul-Token": site.shop.password}).status == 403
    assert not Login("shop", pathlib.Path(gateway.token_file), site.app_port).is_accepted()
    app(site, "password", "shop", "--off")
    wait_for(lambda: not site.shop.is_accepted(), "the password to end")
    assert gateway.read("key?raw").body == b"shop 0"


def test_key_browser(site):
    """The browser's list passes over the databases, and its search reaches them after all other keys. No deletion reaches them."""
    gateway = Gateway(site)
    site.fill_cache(22000)

    def pages(method, name, **options):
        found, options["from"] = [], b""
        while not found or options["from"]:
            found.append(gateway.request(method, f"/ui/api/{name}?{urlencode(options)}").json())
            options["from"] = base64.b64decode(found[-1].get("next", ""))
        return found

    def names(found):
        return [base64.b64decode(name).decode() for page in found for name in page["names"]]

    assert names(pages("GET", "folder", key="")) == ["blog/", "shop/"]
    search = pages("GET", "search", key="", text="key")
    assert names(search[:2]) == ["blog/key", "shop/key", *(f"{FOLDER}blog/@{number}/key" for number in (1, 15, 2)), f"{FOLDER}shop/@1/key"]
    assert names(search[2:]) == [f"{FOLDER}shop/@{number}/key" for number in (15, 2)]
    for folder, status in ((".", 400), (".raft-http/", 403), (FOLDER, 403)):
        assert gateway.request("PUT", f"/ui/api/delete-batch?key={folder}&index={2**60}").status == status


@pytest.mark.cluster(sockets=SOCKETS)
def test_scan_of_databases(site):
    """`scan -d` and `range -d` read the databases of the connection's own prefix, and no other key."""
    def names(client, request):
        return [line[2].decode() for line in client.ask_lines(request)[:-1]]

    put(site, f"{FOLDER}shop/eu/@2/key", "of a longer prefix")
    own = [f"{FOLDER}shop/@{number}/key" for number in (1, 15, 2)]
    with Connection(f"{site.dir}/viewer.sock") as viewer, site.connect() as main:
        assert names(viewer, 'scan -d ""') == names(viewer, 'range -d -s -a . . z') == own
        assert names(viewer, f'scan -d -a {own[0]} ""') == own[1:] and names(viewer, f"range -d . {own[1]}") == own[:1]
        for request in (f"scan -d {FOLDER}blog/", f"scan -d {FOLDER}shop/eu/", "scan -d shop/", "scan -d .raft-http/apps/", 'range -d blog/ ""'):
            assert names(viewer, request) == [], request
        words_error(viewer.ask('lease list -d ""'), "bad_request")
        assert names(viewer, 'scan ""') == ["key"]
        assert names(main, 'scan -d ""') == names(main, f"scan {FOLDER}")


def test_watches(site):
    """A watch of an application's prefix gets only database 0, and a watch of a database's folder gets its flush."""
    with Watcher(site.socket, "watch", b"shop/") as plain, Watcher(site.socket, "watch", f"{FOLDER}shop/@2/".encode()) as second:
        for watcher in (plain, second):
            watcher.wait_at()
        with site.shop.connect(2) as client:
            ask(client, "FLUSHDB")
        site.shop.write(keys_of("later", [1, 0]))
        assert plain.texts(1) == ["PUT shop/key later 0"] and second.texts(1) == [f"DELETE {FOLDER}shop/@2/key"]


def test_agent(site):
    """The catalog shares the reserved folder with the databases. No client of a database can see, forge or flush a service."""
    agent = Agent(site)
    agent.define("web", port=80)
    agent.wait_resolves("web", ["127.0.0.1"])
    catalog = state(site, ".raft-http/catalog/")
    with site.shop.connect(2) as client:
        assert read_databases(client) == SHOP
        write_databases(client, {2: dict.fromkeys(catalog, "forged")})
        ask(client, "FLUSHALL")
    agent.define("mail", port=25)
    agent.wait_resolves("mail", ["127.0.0.1"])
    assert agent.resolve("web") == ["127.0.0.1"] and catalog and catalog.items() <= state(site, ".raft-http/catalog/").items()
