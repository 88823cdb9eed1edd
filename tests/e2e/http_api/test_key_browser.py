"""The key browser in Chromium. The tests share one browser, and each has a gateway, and so an origin, of its own."""

import functools
import tempfile
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
from browser import CONTROL, ENTER, ESCAPE, TAB, Browser
from cluster import Cluster, wait_for, words_ok
from gateway import Gateway, operation, value_of

pytestmark = pytest.mark.xdist_group("browser")
MARKUP = "<img src=x onerror=alert(1)>&amp;\"'#?%41+ü"


@pytest.fixture(scope="module")
def chromium():
    with tempfile.TemporaryDirectory(prefix="raft-e2e-", ignore_cleanup_errors=True) as directory:
        browser = Browser(directory)
        yield browser
        browser.driver.quit()


@pytest.fixture
def page(chromium):
    yield chromium
    chromium.driver.get("about:blank")
    assert chromium.script_errors() == []


def visit(page, http, place=""):
    page.driver.get(f"{http.url}/ui#token={http.token}&{place}")


def test_browsing(env, page):
    """Folders, pages, the filter, bookmarks, values and sessions work, follow changes, and show markup as text."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
        http = Gateway(cluster)
        session = http.session(Name=MARKUP)
        assert http.put(f"shop/leader?acquire={session}", "web1") and http.txn(*(operation("set", f"many/{k:03}") for k in range(102))).status == 200
        words_ok(client.ask("put", "-t", "150m", "-f", 2**64 - 1, b"shop/config", b'{"id":18446744073709551615,"1":["a,\\"{",{ }]}'))
        for key, value in ((MARKUP.encode(), MARKUP.encode()), (b"logo", bytes(range(256))), (b"../\xff", b"odd")):
            words_ok(client.ask("put", b"shop/" + key, value))
        visit(page, http)
        page.expect("#rows a", ["many/", "shop/"])
        assert http.token not in page.driver.current_url and not page.driver.get_cookies()
        page.press("many/")
        page.press("Next page")
        page.expect("#rows a", ["100", "101"])
        page.press("Previous page")
        page.expect("#rows a", [f"{k:03}" for k in range(100)])
        page.find("#filter").send_keys("10")
        assert http.delete("many/100") and http.put("many/10x")
        page.expect("#rows a", ["101", "10x"])

        visit(page, http, "folder=shop")
        page.press(MARKUP)
        page.expect("#value", [MARKUP])
        page.driver.refresh()
        page.expect("#key-name, #value, img", [f"shop/{MARKUP}", MARKUP])
        page.press("config")
        page.expect("#value", ['{\n  "id": 18446744073709551615,\n  "1": [\n    "a,\\"{",\n    {}\n  ]\n}'])
        for fact in (f"Revision{http.get('shop/config')['ModifyIndex']}", "TTL2 h", f"Flags{2**64 - 1}"):
            page.expect("#facts", fact)
        page.check_layout("key")
        page.press("logo")
        page.expect("#facts", "binary, 256 bytes")
        page.press("Download")
        saved = page.downloads / "logo"
        wait_for(lambda: saved.exists() and saved.read_bytes() == bytes(range(256)), 60, "the download")
        page.press("../")
        page.press("\\xff")
        page.expect("#value", ["odd"])

        page.press("Sessions")
        page.expect("#rows h2", [MARKUP])
        page.check_layout("sessions")
        page.press("shop/leader")
        page.expect("#facts", session)
        page.expect("#key button:disabled", ["Edit", "Delete"])
        assert http.destroy(session)
        page.expect("#key button:disabled", [])
        assert http.token not in page.run("return performance.getEntriesByType('resource').map((entry) => entry.name).join()")


def test_editing(env, page):
    """The keyboard alone creates, edits and deletes keys. A conflict shows both versions, and saving keeps the line ends."""
    with Cluster(env, n_members=1) as cluster:
        http = Gateway(cluster)
        assert http.put("app/ini", "\ufeffa=1\nb=2\r\n".encode()) and http.put(f"app/sub/lock?acquire={http.session()}") and http.put("apple")
        visit(page, http, "key=app/ini")
        page.press("Edit")
        page.type("c=3", ENTER, TAB, ENTER)
        page.expect("ins, del", ["+ c=3"])
        assert http.put("app/ini", "\ufeffa=1\nb=9\r\n".encode())
        page.type(ENTER)
        page.expect("textarea", ["a=1\nb=2\nc=3\n", "a=1\nb=9\n"])
        page.expect("ins, del", ["- b=9", "+ b=2", "+ c=3"])
        assert b"b=9" in value_of(http.get("app/ini"))
        page.check_layout("conflict")
        page.type(ESCAPE)
        page.driver.switch_to.alert.dismiss()
        page.type(CONTROL, ENTER)
        page.expect("dialog", [])
        assert value_of(http.get("app/ini")) == "\ufeffa=1\nb=2\r\nc=3\r\n".encode()

        page.press("New key")
        page.type("ini", TAB, "né", TAB, ENTER, ENTER)
        page.expect("#editor-problem", "This key exists")
        page.find("#name").send_keys("2", ENTER, ENTER)
        page.expect("#key-name, #value", ["app/ini2", "né"])
        assert value_of(http.get("app/ini2")) == "né".encode()
        page.press("Delete")
        page.type(TAB, ENTER)
        page.expect("#rows a, dialog", ["ini", "sub/"])

        assert http.txn(*(operation("set", f"app/sub/{k}") for k in range(70))).status == 200
        page.press("Delete folder")
        page.expect("#question", ["Delete 72 keys in app/?"])
        page.check_layout("deletion")
        page.press("Delete")
        page.expect("#question", ["Deleted 71 keys"])
        assert http.read("?keys").json() == ["app/sub/lock", "apple"]


def test_warnings(env, page):
    """The page shows spaces that tell keys apart, names the size limit before an edit, and warns before an expired key becomes permanent."""
    with Cluster(env, n_members=1) as cluster, cluster.connect() as client:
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


def test_outages(env, page):
    """The page follows a key across a killed leader, says when the quorum or the gateway is gone, and keeps the typed text."""
    with Cluster(env, n_members=3) as cluster:
        cluster.wait_voters(cluster.ids)
        http = Gateway(cluster)
        assert http.put("mode", "old")
        visit(page, http, "key=mode")
        page.expect("#value", ["old"])
        first = cluster.wait_leader()
        cluster.members[first].kill()
        wait_for(lambda: http.request("PUT", "/v1/kv/mode", "new").status == 200, 60, "a write after the election")
        page.expect("#state, #value", ["Live", "new"])
        cluster.members[cluster.wait_leader(other_than=first)].kill()
        page.expect("#problem", "no quorum, or it replies slowly")
        page.check_layout("outage")
        cluster.members[first].start()
        page.expect("#state, #value", ["Live", "new"])
        wait_for(lambda: http.request("PUT", "/v1/kv/other").status == 200, 60, "a write after the outage")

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
