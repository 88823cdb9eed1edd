"""The key browser's deletions and their undo, in Chromium."""

import shlex
import subprocess

import pytest
from cluster import words_ok
from gateway import Gateway
from operating.exports import ctl
from operating.key_browser import visit
from operating.membership_commands import fill
from third_party.browser import ESCAPE

pytestmark = pytest.mark.xdist_group("browser")


def run_undo(cluster, page):
    script = f'raftctl() {{ {shlex.join(cluster.raftctl_command())} "$@"; }}\n' + page.texts("#undo-commands")[0]
    subprocess.run(["bash", "-ec", script], cwd=cluster.dir, check=True)


def exported(cluster):
    return ctl(cluster, "export", "").stdout.decode().splitlines()[1:-1]


def write(client, *requests):
    for request in requests:
        words_ok(client.ask(request))


@pytest.mark.cluster(n_members=1, sockets={"shop": {"prefix": "shop/", "path": "{dir}/shop.sock"}})
@pytest.mark.parametrize("ending, deleted", [("stop", 1000), ("escape", 1000), ("failure", 0), ("complete", 1100)])
def test_endings_of_a_deletion(cluster, page, ending, deleted):
    """However a deletion ends, the page says how many keys went, and offers commands that bring them back only if there are any."""
    gateway = Gateway(cluster, socket=f"{cluster.dir}/shop.sock")
    fill(cluster, 1100, size=4, prefix=b"shop/it's $(id)/key")
    visit(page, gateway, "folder=it's%20$(id)/")
    page.press("Delete folder")
    page.find("#confirm-deletion")
    gateway.process.pause()
    page.press("Delete")
    if ending == "stop":
        page.press("Stop")
    if ending == "escape":
        page.type(ESCAPE, ESCAPE)
    if ending == "failure":
        gateway.process.kill()
    else:
        gateway.process.resume()
    page.expect("#cancel-deletion", ["Close"])
    page.expect("#deletion", f"Deleted {deleted:,} key")
    assert int(cluster.raftctl("count", "shop/").stdout) == 1100 - deleted
    if deleted > 0:
        run_undo(cluster, page)
    else:
        page.expect("#undo", [])
    assert int(cluster.raftctl("count", "shop/").stdout) == 1100


@pytest.mark.cluster(n_members=1)
def test_undo_of_one_key(cluster, client, gateway, page):
    """The undo of a key leaves alone the keys that begin with its name. A deletion that met a changed key offers none."""
    write(client, "put svc/db first", "put svc/db_password old", "put svc/dbhost old")
    visit(page, gateway, "key=svc/db")
    page.press("Delete")
    write(client, "put -f 7 svc/db second")
    page.press("Delete")
    page.expect("#question, #undo", ["Deleted 0 keys"])
    page.press("Close")
    page.expect("#value", ["second"])
    page.press("Delete")
    page.press("Delete")
    page.expect("#question", ["Deleted 1 key"])
    write(client, "put svc/db_password new", "delete svc/dbhost")
    run_undo(cluster, page)
    assert exported(cluster) == ["put -f 7 svc/db second", "put svc/db_password new"]


@pytest.mark.cluster(n_members=1)
def test_undo_of_a_folder(cluster, client, gateway, page):
    """The question leaves out locks, and the result names what has stayed. The undo brings back nothing but the deleted keys."""
    expiring = "put -t @4102444800000 a/expiring old"
    write(client, *(f"put {key} old" for key in ("a/plain", "a/changed", "a/recreated", "a/withdrawn", ".raft-http/db/a/@2/key")), expiring)
    write(client, "hold a/lock me", "lease grant a/.raft-http/session/1 1h")
    visit(page, gateway, "folder=a/")
    page.press("Delete folder")
    page.expect("#question, #progress", ["Delete 5 keys in a/?", "This includes all subfolders, and ignores the search. 1 locked key will stay."])
    write(client, "put a/changed new", "put a/late new", "delete a/withdrawn")
    page.press("Delete")
    page.expect("#question, #progress, #spared li",
                ["Deleted 3 keys", "3 keys stayed:", "a/lock is locked.", "a/changed was written after the count.", "a/late was written after the count."])
    page.check_layout("undo")
    write(client, "put a/recreated new", "delete a/late", "delete .raft-http/db/a/@2/key")
    run_undo(cluster, page)
    assert exported(cluster) == ["put a/changed new", expiring, "put a/plain old", "put a/recreated new"]


@pytest.mark.cluster(n_members=1)
def test_keys_that_expire_before_the_confirmation(client, gateway, page):
    """A key that has expired since the count is not reported as one that has stayed."""
    write(client, "put -t 1h a/brief v", "put a/plain v")
    visit(page, gateway, "folder=a/")
    page.press("Delete folder")
    page.expect("#question", ["Delete 2 keys in a/?"])
    write(client, "expire a/brief 1ms")
    page.expect("#rows a", ["plain"])
    page.press("Delete")
    page.expect("#question, #progress, #spared", ["Deleted 1 key"])
