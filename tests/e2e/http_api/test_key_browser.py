"""The key browser in Chromium. The tests share one browser, and each has a gateway, and so an origin, of its own."""

import base64
import functools
import shlex
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
from agent import Agent
from third_party.browser import CONTROL, ENTER, ESCAPE, TAB
from cluster import Cluster, wait_for, words_ok
from gateway import Gateway, Reply, operation, value_of
from operating.membership_commands import fill

pytestmark = pytest.mark.xdist_group("browser")
MARKUP = "<img src=x onerror=alert(1)>&amp;\"'#?%41+ü"


def visit(page, http, place=""):
    page.driver.get(f"{http.url}/#token={http.token}&{place}")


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
    page.expect("#question", ["Delete 72 keys in app/?"])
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
    page.expect("#problem", "no quorum, or it replies slowly")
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


@pytest.mark.cluster(n_members=1, sockets={"shop": {"prefix": "shop/", "path": "{dir}/shop.sock"}})
@pytest.mark.parametrize("ending, deleted", [("stop", 60), ("escape", 60), ("failure", 0), ("complete", 100), ("one key", 1)])
def test_undo_of_a_deletion(cluster, page, ending, deleted):
    """However a deletion ends, the page says how many keys went, and its commands bring them back."""
    gateway = Gateway(cluster, socket=f"{cluster.dir}/shop.sock")
    fill(cluster, 100, prefix=b"shop/it's $(id)/key")
    visit(page, gateway, "key=it's%20$(id)/key-000000")
    page.press("Delete" if ending == "one key" else "Delete folder")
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
    page.expect("#deletion", f"Deleted {deleted} key")
    page.check_layout("undo")
    assert int(cluster.raftctl("count", "shop/").stdout) == 100 - deleted
    script = f'raftctl() {{ {shlex.join(cluster.raftctl_command())} "$@"; }}\n' + page.texts("#undo-commands")[0]
    subprocess.run(["bash", "-ec", script], cwd=cluster.dir, check=True)
    assert int(cluster.raftctl("count", "shop/").stdout) == 100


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


@pytest.mark.faults
@pytest.mark.cluster(n_members=1, patient=False)
def test_services_and_hosts(cluster, agent, page):
    """Both views follow the catalog, put failing instances first with their reason, show markup as text, and say when they are outdated."""
    other = Agent(cluster, "host2", "127.0.0.2")
    agent.define("api", port=9000, tags=["v2", MARKUP])
    agent.define("web", port=8080)
    assert other.request("PUT", "/v1/agent/service/register", {"Name": "web", "Port": 8080, "Check": {"TTL": "1h", "Status": "passing"}}).status == 200
    visit(page, Gateway(cluster, agent=agent), "view=services")
    page.expect("#state, #rows :is(h2, strong)", ["Live", "api", "passing", "web", "passing", "passing"])
    assert other.request("PUT", "/v1/agent/check/update/service:web", {"Status": "critical", "Output": MARKUP}).status == 200
    page.expect("#rows :is(h2, strong)", ["web", "critical", "passing", "api", "passing"])
    page.expect(".reason", MARKUP)
    page.expect(".tag, img", ["v2", MARKUP])
    page.check_layout("services")
    page.press("Hosts")
    page.expect("#rows h2", ["host2", "host1"])
    page.check_layout("hosts")
    page.find("#filter").send_keys("V2")
    page.expect("#rows a", ["host1", "api"])
    page.press("Keys")
    page.expect("#rows", ["There are no keys here."])
    page.press("Services")
    cluster.members[1].kill()
    page.expect("#problem", "You see its last copy")
    page.expect("main.old #rows h2", ["web", "api"])


def define_services(agent, services):
    """Defines instances in one file. Each is a tuple of the name, the ID, the status of its TTL check and its tags."""
    agent.write("all", {"services": [{"name": name, "id": id, "port": 8000 + k, "tags": tags, "check": {"ttl": "1h", "status": status}}
                                     for k, (name, id, status, tags) in enumerate(services)]})


def search_for(page, text):
    page.find("#filter").send_keys(CONTROL, "a")
    page.type(text)


def page_height(page):
    return page.run("return document.documentElement.scrollHeight")


@pytest.mark.cluster(n_members=1)
def test_services_are_counted_whatever_the_search_matches(cluster, agent, page):
    """A search selects rows, also by status, but changes neither the totals nor the counts of a service or a host."""
    define_services(agent, [("web", "web-1", "passing", ["blue"]), ("web", "web-2", "critical", []), ("web", "web-3", "critical", []),
                            ("api", "api-1", "warning", []), ("api", "api-2", "passing", [])])
    agent.wait_log("registered the instance 'api-2'")
    assert agent.request("PUT", "/v1/agent/service/maintenance/api-2?enable=true").status == 200
    totals = ["5 instances of 2 services on 1 host:", "2 critical", "1 warning", "1 drained", "1 passing"]
    visit(page, Gateway(cluster, agent=agent), "view=services&filter=blue")
    page.expect("#rows :is(h2, .counts, strong)", ["web", "1 of 3 instances passing, 2 critical", "passing"])
    page.expect("#totals > *", [*totals, "The search matches 1."])
    page.check_layout("services-search")
    search_for(page, "Crit")
    page.expect("#rows :is(h2, .counts, strong)", ["web", "1 of 3 instances passing, 2 critical", "critical", "critical"])
    page.press("1 drained")
    page.expect("#rows :is(h2, .counts, strong)", ["api", "0 of 2 instances passing, 1 warning, 1 drained", "drained"])
    search_for(page, "nothing")
    page.expect("#rows", ["No instance matches."])
    page.expect("#totals > *", [*totals, "The search matches 0."])
    page.press("Hosts")
    page.expect("#totals > *", totals)
    search_for(page, "blue")
    page.expect("#rows :is(.counts, strong)", ["1 of 5 instances passing, 2 critical, 1 warning, 1 drained", "passing"])
    page.press("Keys")
    page.expect("#totals, #rows", ["There are no keys here."])


@pytest.mark.cluster(n_members=1)
def test_services_ignore_case_and_explain_a_silent_check(cluster, agent, page):
    """Names that differ only in case are one service, as in the API. The default name of a check is not shown as a reason."""
    agent.define("Web", id="a", check={"ttl": "1h"})
    agent.define("web", id="b")
    agent.define("web2")
    gateway = Gateway(cluster, agent=agent)
    visit(page, gateway, "view=services")
    page.expect("#rows :is(h2, strong)", ["Web", "critical", "passing", "web2", "passing"])
    page.expect(".reason", ["the check 'service:a' has not reported yet, or gave no reason"])
    page.press("Hosts")
    page.press("web")
    page.expect("#path a, #rows strong", ["Services", "web", "critical", "passing"])
    visit(page, gateway, "view=services&group=gone")
    page.expect("#totals, #rows", ["This service has no instances."])


@pytest.mark.cluster(n_members=1)
def test_a_service_with_a_thousand_instances(cluster, agent, page):
    """The list shows the worst instances of a large service, and the service's own pages have the others."""
    define_services(agent, [("web", f"web-{k}", "critical" if k > 993 else "passing", []) for k in range(1, 1001)])
    visit(page, Gateway(cluster, agent=agent), "view=services")
    page.expect("#totals > *", ["1,000 instances of 1 service on 1 host:", "7 critical", "993 passing"])
    page.expect("#rows strong", ["critical"] * 5)
    page.press("7 critical")
    page.press("Show all 7 matching instances")
    page.expect("#rows strong", ["critical"] * 7)
    page.press("Services")
    page.press("Show all 1,000 instances")
    page.expect("#rows .id", [f"web-{k}" for k in (*range(994, 1001), *range(1, 44))])
    assert page_height(page) < 3000
    page.check_layout("large-service")
    page.press("Next page")
    page.expect("#rows .id", [f"web-{k}" for k in range(44, 94)])
    page.expect("#pages span", ["Instances 51 to 100 of 1,000"])
    search_for(page, "web-100")
    page.expect("#rows .id, #pages *", ["web-1000", "web-100"])


@pytest.mark.expensive
@pytest.mark.cluster(n_members=1)
def test_a_thousand_services(cluster, agent, page):
    """Many services come in pages, with the failing ones first. A page beyond the end of the list shows the last one."""
    services = [(f"app-{k}", f"app-{k}", "critical" if k == 1000 else "passing", []) for k in range(1, 1001)]
    define_services(agent, services)
    visit(page, Gateway(cluster, agent=agent), "view=services")
    page.expect("#totals > *", ["1,000 instances of 1,000 services on 1 host:", "1 critical", "999 passing"])
    page.expect("#rows h2", [f"app-{k}" for k in (1000, *range(1, 20))])
    assert page_height(page) < 3000
    page.check_layout("many-services")
    for link, shown in (("Next page", "21 to 40"), ("Next page", "41 to 60"), ("Previous page", "21 to 40"), ("Next page", "41 to 60")):
        page.press(link)
        page.expect("#pages span", [f"Services {shown} of 1,000"])
    define_services(agent, services[:22])
    page.expect("#rows h2, #pages *", ["app-21", "app-22", "Services 21 to 22 of 22", "First page", "Previous page"])
