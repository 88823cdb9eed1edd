"""The key browser in Chromium. The tests share one browser, and each has a gateway, and so an origin, of its own."""

import base64
import functools
import socket
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
from third_party.browser import CONTROL, ENTER, ESCAPE, TAB
from cluster import Cluster, wait_for, words_ok
from gateway import Gateway, Reply, operation, value_of
from operating.app_port import PortCluster, ask
from operating.key_browser import MARKUP, search_for, visit
from operating.membership_commands import fill

pytestmark = pytest.mark.xdist_group("browser")


@pytest.mark.cluster(n_members=1)
def test_browsing(client, gateway, page):
    """Folders, pages, the filter, bookmarks, values and sessions work, follow changes, and show markup as text."""
    session = gateway.session(Name=MARKUP)
    assert gateway.put(f"shop/leader?acquire={session}", "web1") and gateway.txn(*(operation("set", f"many/{k:03}") for k in range(102))).status == 200
    words_ok(client.ask("put", "-t", "150m", "-f", 2**64 - 1, b"shop/config", b'{"id":18446744073709551615,"1":["a,\\"{",{ }]}'))
    for key, value in ((MARKUP.encode(), MARKUP.encode()), (b"logo", bytes(range(256))), (b"../\xff", b"odd")):
        words_ok(client.ask("put", b"shop/" + key, value))
    visit(page, gateway)
    page.expect("#rows a", ["many/", "shop/"])
    assert gateway.token not in page.driver.current_url and not page.driver.get_cookies()
    page.press("many/")
    page.press("Next page")
    page.expect("#rows a", ["100", "101"])
    page.press("Previous page")
    page.expect("#rows a", [f"{k:03}" for k in range(100)])
    page.find("#filter").send_keys("10")
    assert gateway.delete("many/100") and gateway.put("many/10x")
    page.expect("#rows a", ["010", "101", "10x"])

    visit(page, gateway, "folder=shop")
    page.press(MARKUP)
    page.expect("#value", [MARKUP])
    page.driver.refresh()
    page.expect("#key-name, #value, img", [f"shop/{MARKUP}", MARKUP])
    page.press("config")
    page.expect("#value", ['{\n  "id": 18446744073709551615,\n  "1": [\n    "a,\\"{",\n    {}\n  ]\n}'])
    for fact in (f"Revision{gateway.get('shop/config')['ModifyIndex']}", "TTL2 h", f"Flags{2**64 - 1}"):
        page.expect("#facts", fact)
    page.check_layout("key")
    page.press("logo")
    page.expect("#facts", "binary, 256 bytes")
    page.press("Download")
    saved = page.downloads / "logo"
    wait_for(lambda: saved.exists() and saved.read_bytes() == bytes(range(256)), "the download")
    page.press("../")
    page.press("\\xff")
    page.expect("#value", ["odd"])

    page.press("Sessions")
    page.expect("#rows h2", [MARKUP])
    page.check_layout("sessions")
    page.press("shop/leader")
    page.expect("#facts", session)
    page.expect("#key button:disabled", ["Edit", "Delete"])
    assert gateway.destroy(session)
    page.expect("#key button:disabled", [])
    assert gateway.token not in page.run("return performance.getEntriesByType('resource').map((entry) => entry.name).join()")


@pytest.mark.cluster(n_members=1)
def test_editing(gateway, page):
    """The keyboard alone creates, edits and deletes keys. A conflict shows both versions, and saving keeps the line ends."""
    assert gateway.put("app/ini", "\ufeffa=1\nb=2\r\n".encode()) and gateway.put(f"app/sub/lock?acquire={gateway.session()}") and gateway.put("apple")
    visit(page, gateway, "key=app/ini")
    page.press("Edit")
    page.type("c=3", ENTER, TAB, ENTER)
    page.expect("ins, del", ["+ c=3"])
    assert gateway.put("app/ini", "\ufeffa=1\nb=9\r\n".encode())
    page.type(ENTER)
    page.expect("textarea", ["a=1\nb=2\nc=3\n", "a=1\nb=9\n"])
    page.expect("ins, del", ["- b=9", "+ b=2", "+ c=3"])
    assert b"b=9" in value_of(gateway.get("app/ini"))
    page.check_layout("conflict")
    page.type(ESCAPE)
    page.driver.switch_to.alert.dismiss()
    page.type(CONTROL, ENTER)
    page.expect("dialog", [])
    assert value_of(gateway.get("app/ini")) == "\ufeffa=1\nb=2\r\nc=3\r\n".encode()

    page.press("New key")
    page.type("ini", TAB, "né", TAB, ENTER, ENTER)
    page.expect("#editor-problem", "This key exists")
    page.find("#name").send_keys("2", ENTER, ENTER)
    page.expect("#key-name, #value", ["app/ini2", "né"])
    assert value_of(gateway.get("app/ini2")) == "né".encode()
    page.press("Delete")
    page.type(TAB, ENTER)
    page.expect("#question", ["Deleted 1 key"])
    page.press("Close")
    page.expect("#rows a, dialog", ["ini", "sub/"])

    assert gateway.txn(*(operation("set", f"app/sub/{k}") for k in range(70))).status == 200
    page.press("Delete folder")
    page.expect("#question", ["Delete 71 keys in app/?"])
    page.check_layout("deletion")
    page.press("Delete")
    page.expect("#question", ["Deleted 71 keys"])
    assert gateway.read("?keys").json() == ["app/sub/lock", "apple"]


@pytest.mark.cluster(n_members=1)
def test_warnings(cluster, client, page):
    """The page shows spaces that tell keys apart, names the size limit before an edit, and warns before an expired key becomes permanent."""
    for key in (" ", "a", "a ", "a b", "a\u00a0b"):
        words_ok(client.ask("put", "-t", "1h", key.encode(), b"old"))
    words_ok(client.ask("put", b"large", b"x" * (512 * 1024 + 1)))
    visit(page, Gateway(cluster), "key=large")
    page.expect("#rows a", [r"\u{20}", "a", r"a\u{20}", "a b", r"a\u{a0}b", "large"])
    page.expect("#key-note", "512 KiB")
    page.expect("#key button:disabled", ["Edit"])
    page.press("a")
    page.press("Edit")
    words_ok(client.ask("delete", b"a"))
    page.type("er", TAB, ENTER, ENTER)
    page.expect("#editor-problem", "without a TTL")
    page.press("Save")
    page.expect("#value", ["older"])


def test_line_ends_and_differences(env, page):
    """For all short texts, the difference contains both versions, and restoring the line ends changes no typed line."""
    with Cluster(env, n_members=1) as cluster:
        visit(page, Gateway(cluster))
        assert page.run(r"""return import("./text.js").then(({ difference, editable, restoreLineEnds }) => {
            const texts = (parts, n) => (n === 0 ? [""] : ["", ...texts(parts, n - 1).flatMap((text) => parts.map((part) => text + part))]);
            const side = (lines, other) => lines.filter((line) => line.sign !== other).map((line) => line.text).join("\n");
            for (const stored of texts(["a", "\n", "\r", "\r\n"], 4)) {
                if (restoreLineEnds(stored, editable(stored)) !== stored) return [stored];
                for (const typed of texts(["a", "b", "\n"], 4)) {
                    const lines = difference(stored, typed);
                    if (side(lines, "+") !== editable(stored) || side(lines, "-") !== typed || editable(restoreLineEnds(stored, typed)) !== typed)
                        return [stored, typed];
                }
            }
            return [];
        })""") == []


@pytest.mark.elections
@pytest.mark.cluster(patient=False)
def test_outages(cluster, page):
    """The page follows a key across a killed leader, says when the quorum or the gateway is gone, and keeps the typed text."""
    cluster.wait_voters(cluster.ids)
    http = Gateway(cluster)
    assert http.put("mode", "old")
    visit(page, http, "key=mode")
    page.expect("#value", ["old"])
    first = cluster.wait_leader()
    cluster.members[first].kill()
    wait_for(lambda: http.request("PUT", "/v1/kv/mode", "new").status == 200, "a write after the election")
    page.expect("#state, #value", ["Live", "new"])
    cluster.members[cluster.wait_leader(other_than=first)].kill()
    page.expect("#problem", "No quorum has replied in time")
    page.expect("main.old #value, #identity", ["cluster e2e", "new"])
    page.check_layout("outage")
    cluster.members[first].start()
    page.expect("#state, #value", ["Live", "new"])
    wait_for(lambda: http.request("PUT", "/v1/kv/other").status == 200, "a write after the outage")

    page.press("Edit")
    http.process.kill()
    page.type("er", TAB, ENTER, ENTER)
    page.expect("#editor-problem", "does not reply")
    page.expect("#problem", "does not reply")
    http.process.start()
    page.press("Save")
    page.expect("#state, #value", ["Live", "newer"])


def test_access(env, page, tmp_path):
    """The page asks for the token, and offers no changes on a read-only socket. Another origin gets nothing, even with the token."""
    with Cluster(env, n_members=1, sockets={"reader": {"prefix": "app/", "path": "{dir}/reader.sock", "access": "read"}}) as cluster:
        http, reader = Gateway(cluster), Gateway(cluster, "reader", f"{cluster.dir}/reader.sock")
        assert http.put("app/secret", "42")
        page.driver.get(f"{reader.url}/ui/#key=secret")
        page.type("wrong", ENTER)
        page.expect("#problem", "the token is wrong")
        page.check_layout("sign-in")
        page.type(f" {reader.token} ", ENTER)
        page.expect("#state, main button, #value", ["Read-only", "Download", "42"])
        page.expect("#identity", ["cluster e2e, application reader"])
        page.driver.get(f"{reader.url}/ui/#key=.raft-http/x")
        page.expect("#problem", "are reserved")  # This error also has the status 403, but the user stays signed in.
        page.press("Sign out")
        assert "42" not in page.run("return document.body.textContent + Object.values(sessionStorage)")
        assert page.script_errors() == []

        with ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(SimpleHTTPRequestHandler, directory=tmp_path)) as other:
            (tmp_path / "index.html").write_text(f'<iframe src="{http.url}/ui/"></iframe>')
            threading.Thread(target=other.serve_forever, daemon=True).start()
            page.driver.get(f"http://127.0.0.1:{other.server_port}/")
            other.shutdown()
        for method, path in (("GET", "/ui/api/key?key=app/secret"), ("PUT", "/ui/api/key?key=new"), ("DELETE", "/v1/kv/app/secret")):
            options = {"method": method, "headers": {"X-Consul-Token": http.token}}
            assert page.run("return fetch(...arguments).then(() => 'served', () => 'rejected')", http.url + path, options) == "rejected"
        assert "frame-ancestors" in "".join(page.script_errors())
        assert http.read("?keys").json() == ["app/secret"] and "only through the page" in http.process.log_since_start()


@pytest.mark.cluster(n_members=1)
def test_search(cluster, client, gateway, page):
    """A search finds a part of a name in any case and at any depth. A long one says that it is not live, and can be repeated."""
    fill(cluster, 12000, size=4, prefix=b"many/key")
    for key in ("a/Ärger.conf", "z/deep/VERÄRGERT", "z/arger"):
        words_ok(client.ask("put", key.encode(), b""))
    visit(page, gateway)
    page.find("#filter").send_keys("äRGER")
    page.expect("#state, #rows a", ["Not live", "a/Ärger.conf", "z/deep/VERÄRGERT"])
    words_ok(client.ask("delete", "a/Ärger.conf".encode()))
    page.type(ENTER)
    page.expect("#rows a", ["z/deep/VERÄRGERT"])
    visit(page, gateway, "folder=z/&filter=RGER")
    page.expect("#state, #rows a", ["Live", "arger", "deep/VERÄRGERT"])
    boundary = base64.b64decode(gateway.request("GET", "/ui/api/search?text=none").json()["next"]).decode()
    visit(page, gateway, f"filter={boundary}")
    page.expect("#rows a", [boundary])


@pytest.mark.cluster(n_members=1)
def test_json_review(gateway, page):
    """The review of JSON on one line shows only the changed member, and warns if the edit broke the syntax."""
    assert gateway.put("routes", '{"a":1,"timeout":25,"z":3}')
    visit(page, gateway, "key=routes")
    page.press("Edit")
    page.find("#text").clear()
    page.find("#text").send_keys('{"a":1,"timeout":35,"z":3', TAB, ENTER)
    page.expect("#json-warning", "your version is not")
    page.expect("#save", ["Save anyway"])
    page.check_layout("json")
    page.find("#text").send_keys("}")
    page.find("#text").send_keys(CONTROL, ENTER)
    page.expect("#json-warning, ins, del", ['-   "timeout": 25,', '+   "timeout": 35,'])
    page.press("Save")
    page.expect("dialog", [])
    assert gateway.read("routes?raw").body == b'{"a":1,"timeout":35,"z":3}'


@pytest.mark.cluster(n_members=1)
def test_silent_gateway(cluster, gateway, page):
    """While a request hangs, the data are dimmed, and the warning is in view at the end of a long folder."""
    fill(cluster, 100)
    visit(page, gateway)
    page.press("fill-000099")
    page.expect("#value", "99")
    gateway.process.pause()
    page.expect("#problem", "Waiting for the gateway")
    page.expect("main.old #value", "99")
    assert page.run("return getComputedStyle(document.querySelector('main')).opacity < 1"), "the data are not dimmed"
    assert page.run("scrollTo(0, 2000); return scrollY > 1000 && document.getElementById('problem').getBoundingClientRect().top >= 0")
    gateway.process.resume()
    page.expect("#state, main.old", ["Live"])


@pytest.mark.cluster(n_members=1)
def test_proxy_with_a_login(gateway, page):
    """The page's own requests carry the login of a proxy."""
    class Proxy(BaseHTTPRequestHandler):
        def do_GET(self):
            if "Authorization" not in self.headers:
                reply = Reply(401, {"WWW-Authenticate": 'Basic realm="kv"'}, b"")
            else:
                reply = gateway.request("GET", self.path, headers=dict(self.headers) | {"Connection": "close"})
            self.send_response_only(reply.status)
            for header in reply.headers.items():
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(reply.body)

    assert gateway.put("greeting")
    with ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        page.driver.get(f"http://admin:secret@127.0.0.1:{proxy.server_port}/ui/page.css")  # This stands for the password dialog.
        page.driver.get(f"http://127.0.0.1:{proxy.server_port}/#token={gateway.token}")
        page.expect("#rows a", ["greeting"])
        proxy.shutdown()


@pytest.mark.cluster(n_members=1)
def test_line_ends(gateway, page):
    """A value is stored with the line ends that the editor shows. A paste over the whole text selects its own."""
    def save(key, *remarks):
        page.press("Review changes")
        page.expect("#difference .warn", list(remarks))
        page.press("Save")
        page.expect("dialog", [])
        return gateway.read(f"{key}?raw").body

    assert gateway.put("script", "\ufeff@echo off\r\ndir\r\n".encode())
    visit(page, gateway, "key=script")
    page.expect("#facts", "CRLF line ends, byte order mark")
    page.press("Edit")
    assert page.find("#line-ends").get_property("value") == "CRLF" and page.find("#bom").is_selected()
    page.check_layout("line-ends")
    page.paste_over("#text", "#!/bin/sh\nls\n")
    assert save("script", "The line ends change from CRLF to LF.", "The byte order mark is removed.") == b"#!/bin/sh\nls\n"
    page.expect("#facts", "13 bytes, LF line ends")
    page.press("Edit")
    page.find("#line-ends").send_keys("CRLF")
    assert save("script", "The line ends change from LF to CRLF.") == b"#!/bin/sh\r\nls\r\n"
    for key, pasted in (("windows", "a\r\nb\r\n"), ("mixed", "a\r\nb\n")):
        page.press("New key")
        page.type(key)
        page.paste_over("#text", pasted)
        assert save(key) == pasted.encode()


@pytest.mark.cluster(n_members=1)
def test_results_of_a_search(gateway, page):
    """A result opens beside the other results. Inside a folder, a full name matches, but the folder's own name does not."""
    assert all(gateway.put(key, key) for key in ("app1/db/host", "app2/db/host", "app2/mapping"))
    visit(page, gateway, "filter=db/host")
    page.press("app1/db/host")
    page.expect("#path a, #rows a, #delete-folder, #value", ["Keys", "app1/db/host", "app2/db/host", "app1/db/host"])
    visit(page, gateway, "folder=app2/&filter=app2/db/host")
    page.expect("#rows a", ["db/host"])
    search_for(page, "app")
    page.expect("#rows a", ["mapping"])


@pytest.mark.cluster(n_members=1)
def test_marks_and_holders(cluster, client, gateway, page):
    """The list marks locked and expiring keys, and the page names the process that holds a `raftctl lock`."""
    for request in ("put -t 1h brief v", "put plain v", "put -t 1h sub/brief v", 'hold named "nightly backup"'):
        words_ok(client.ask(request))
    with subprocess.Popen([*cluster.raftctl_command(), "lock", "job", "cat"], stdin=subprocess.PIPE) as holder:
        visit(page, gateway, "key=job")
        page.expect("#rows :is(a, .mark)", ["brief", "expires", "job", "locked", "named", "locked", "plain", "sub/"])
        page.expect("#facts", f"process {holder.pid} on {socket.gethostname()}")
        page.check_layout("marks")
    page.expect("#rows a", ["brief", "named", "plain", "sub/"])
    page.press("named")
    page.expect("#facts", "Lock holdernightly backup")
    search_for(page, "brief")
    page.expect("#rows :is(a, .mark)", ["brief", "expires", "sub/brief", "expires"])


def test_redis_databases(env, page):
    """The main gateway shows the databases of all applications, and an application's gateway only its own. Neither can change them."""
    with PortCluster(env, n_members=1) as cluster:
        shop, blog = (cluster.add_application(name, "--cache", "1MiB") for name in ("shop", "blog"))
        for login in (shop, blog):
            login.write({number: {"user:7": f"{login.name} {number}"} for number in (0, 1, 2)})
        with shop.connect(2) as connection:
            ask(connection, "EXPIRE", "user:7", 9000)
        main = Gateway(cluster)
        own = Gateway(cluster, "shop-http", socket=cluster.app_socket, wrapper=["env", "RAFT_TOKEN_GENERATION=", *cluster.in_group("shop")])
        assert main.session() and own.session()
        names = [f".raft-http/db/{name}/@{number}/user:7" for name in ("blog", "shop") for number in (1, 2)]

        visit(page, main, "filter=s")
        page.expect("#rows a", ["blog/user:7", "shop/user:7", *names])
        page.press(names[0])
        page.expect("#key button, #value", ["Download", "blog 1"])
        page.press("Redis databases")
        page.expect("#rows a, main button", ["blog/", "shop/"])

        visit(page, own, "filter=s")
        page.expect("#identity, #rows a", ["cluster e2e, application shop", "user:7", *names[2:]])
        page.press("Redis databases")
        page.expect("#rows :is(a, .mark)", ["@1/", "database 1", "@2/", "database 2"])
        page.press("@2/")
        page.press("user:7")
        page.expect("#key button, #value", ["Download", "shop 2"])
        page.expect("#facts", "TTL2 h")
        page.check_layout("databases")
        visit(page, own, f"key={names[0]}")
        page.expect("#rows, #key-note", ["There are no keys here.", "This key does not exist."])
        for gateway in (main, own):
            for method, request in (("PUT", f"key?key={names[2]}"), ("DELETE", f"key?key={names[2]}"), ("PUT", "delete-batch?key=.raft-http/db/shop/"),
                                    ("GET", "folder?key=.raft-http/"), ("GET", "search?key=.raft-http/session/")):
                assert gateway.request(method, f"/ui/api/{request}").status == 403, request


@pytest.mark.faults
@pytest.mark.cluster(n_members=1)
def test_silent_bridge(cluster, gateway, page):
    """If the bridge hangs while the members are healthy, the page blames the bridge, and recovers with it."""
    visit(page, gateway)
    page.expect("#state", ["Live"])
    cluster.bridge.pause()
    page.expect("#problem", "The local raft-bridge does not reply")
    cluster.bridge.resume()
    page.expect("#state", ["Live"])
