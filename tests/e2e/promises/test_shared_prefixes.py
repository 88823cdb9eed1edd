"""A prefix is shared only on request: between applications, existing keys, and the services that sync delivers keys to."""

import pathlib
import shutil

import pytest
from cluster import GENEROUS_TIMEOUT_MS, wait_for, words_ok
from kvclient import ask_all, join
from operating.applications import app, fails, listed

pytestmark = pytest.mark.cluster(n_members=1)
PATIENT = ("--timeout", GENEROUS_TIMEOUT_MS)


def put(cluster, key, value="1"):
    with cluster.connect() as client:
        words_ok(client.ask("put", key, value.encode()))


def is_rejected(cluster, text, *words):
    """Returns the option that the error advises."""
    return fails(cluster, 2, text, *PATIENT, *words).stderr.decode().strip().rpartition(" with ")[2].split()


def test_an_application_gets_used_keys_only_on_request(cluster):
    """Keys, Redis databases and other applications each occupy a prefix. The advised option shares it, and a repetition needs none."""
    put(cluster, "web/site.key")
    put(cluster, "website/a")
    put(cluster, ".raft-http/db/blog/@2/a")
    app(cluster, "add", "cart", "--prefix", "shop/cart/")
    app(cluster, "add", "observer", "--prefix", "*")
    app(cluster, "add", "report", "--prefix", "mail/", "--access", "read")
    for text, *words in (("has 1 key", "web", "--access", "read"), ("has 1 key", "blog"), ("the application cart", "shop"),
                         ("has 1 key", "wide", "--prefix", "webs")):
        option = is_rejected(cluster, text, "app", "add", *words)
        assert words[0] not in listed(cluster)
        assert app(cluster, "add", *words, *option)["changed"] and not app(cluster, "add", *words)["changed"]
    app(cluster, "add", "mail")
    put(cluster, "mail/a")
    app(cluster, "remove", "mail")
    is_rejected(cluster, "has 1 key", "app", "add", "mail")


def test_an_application_controls_a_service_only_on_request(cluster):
    """The service's prefix has no keys yet, and its record is not on the first page of the records."""
    others = [join("put", f".raft-http/sync/hosts/a/{k}/other.service", f"prefix other/ hash 0 status {'x' * 8000}".encode()) for k in range(200)]
    for reply in ask_all(cluster.socket, others, connections=1):
        words_ok(reply)
    put(cluster, ".raft-http/sync/hosts/b/1/nginx.service", "prefix web/nginx/ hash 0")
    for options in (), ("--access", "read"), ("--prefix", "web/"), ("--prefix", "web/nginx/sites/"):
        is_rejected(cluster, "connected to web/nginx/", "app", "add", "web", *options)
    app(cluster, "add", "web", "--prefix", "web/", "--access", "read")
    is_rejected(cluster, "add --force", "app", "set", "web", "--access", "write")
    assert app(cluster, "set", "web", "--access", "write", "--force")["changed"]
    assert app(cluster, "set", "web", "--access", "write", "--quota", "1MiB")["changed"]


def test_sync_delivers_an_applications_keys_only_on_request(cluster):
    """A directory that has the files of the prefix goes on, also if release 1.1 has written it. Another prefix is checked again."""
    folder = pathlib.Path(cluster.dir, "files")

    def sync(prefix, *options):
        assert cluster.raftctl(*PATIENT, "sync", "--once", prefix, folder, *options).returncode == 0

    app(cluster, "add", "shop", "--prefix", "sites/shop/")
    app(cluster, "add", "observer", "--prefix", "*")
    app(cluster, "add", "report", "--prefix", "config/", "--access", "read")
    put(cluster, "config/a")
    put(cluster, "sites/shop/config/a", "from the site")
    sync("config/")
    for prefix in "sites/", "sites/shop/config/":
        is_rejected(cluster, "the application shop writes", "sync", "--once", prefix, folder)
    assert (folder / "current/a").read_text() == "1"
    sync("sites/shop/config/", "--force")
    sync("sites/shop/config/")
    (folder / "sync.lock").write_text("")
    sync("sites/shop/config/")

    shutil.rmtree(folder)
    process = cluster.launch("sync", cluster.raftctl_command("sync", "sites/shop/config/", folder))
    wait_for(lambda: "the application shop writes" in process.log_since_start(), "the rejection")
    assert not (folder / "current").exists()
    app(cluster, "set", "shop", "--access", "read")
    wait_for((folder / "current/a").exists, "the files")
