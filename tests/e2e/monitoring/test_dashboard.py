"""The dashboard in Chromium. The tests share one browser."""

import pytest
from cluster import Cluster, free_ports, words_ok
from operating.applications import app
from operating.monitored_host import MonitoredHost

pytestmark = pytest.mark.xdist_group("dashboard")
APPLICATION, SOCKET = "w" * 20, "w" * 64  # These are the longest names that `raftctl app` and raft.conf accept.


def serve(env, n_members, **options):
    """Returns a cluster whose bridge serves the dashboard at `cluster.url`."""
    address = f"127.0.0.1:{free_ports(1)[0]}"
    cluster = Cluster(env, n_members=n_members, bridge={"metrics_listen": f"tcp://{address}"}, **options)
    cluster.url = f"http://{address}/"
    return cluster


def add_application_with_cache(cluster, name):
    """The application gets a key in database 0, a key in database 2, and three keys in its cache."""
    app(cluster, "add", name, "--quota", "100MiB", "--cache", "64MiB")
    with cluster.connect() as client:
        for key in (f"{name}/a", *(f".raft-http/db/{name}/@{rest}" for rest in ("2/a", "1/a", "1/b", "1/c"))):
            words_ok(client.ask("put", key.encode(), b"value"))


def expect_cache(page, name):
    page.expect("#applications tbody tr:first-child :is(th, td:nth-of-type(2))", [name, "2"])
    page.expect("#caches tbody :is(th, td:first-of-type)", [name, "3"])
    page.expect("#caches tbody", "of 64 MiB")


def test_applications_and_caches_fit(env, page):
    """The page shows the keys of an application and of its cache apart, and fits a laptop and a phone with the longest names."""
    with serve(env, 1, sockets={SOCKET: {"path": "{dir}/long.sock", "prefix": "w" * 200 + "/"}}) as cluster:
        add_application_with_cache(cluster, APPLICATION)
        page.driver.get(cluster.url)
        page.expect("#applications tbody th", [APPLICATION, SOCKET])
        for width in (390, 704, 1152, 1280):
            page.emulate(width, "light")
            assert page.run("return [...document.querySelectorAll('html, section')].every((box) => box.scrollWidth <= box.clientWidth)"), width
        page.check_layout("dashboard")
        page.expect("#applications thead th:first-child", ["Application"])
        page.expect("#applications p", "all of an application's databases except its cache")
        expect_cache(page, APPLICATION)


@pytest.mark.faults
def test_the_headline_agrees_with_the_members(env, page):
    """Members believe in a leader until an election timeout ends. The page claims no more than it can see itself."""
    with serve(env, 3) as cluster:
        leader = cluster.wait_leader()
        first, second = cluster.followers(leader)
        page.driver.get(cluster.url)
        page.expect("#leader", f"Member {leader} leads")
        cluster.members[leader].pause()
        page.expect("#verdict", ["No leader is reachable"])
        assert "leads" not in page.texts("#leader")[0]
        cluster.members[leader].resume()
        cluster.members[first].kill()
        page.expect("#verdict", "Available, with")
        cluster.members[second].kill()
        page.expect("#verdict", ["No quorum is reachable"])
        page.expect("#leader", ["Reachable members: 1 of 3. A quorum needs 2 of the 3 voters."])
        page.check_layout("outage")


def test_a_single_sample_is_visible(env, page):
    """A latency has samples only while there are requests. A sample without neighbours is painted, and the chart has its value."""
    with serve(env, 1) as cluster:
        page.driver.get(cluster.url)
        page.expect("#charts figcaption", "Write latency")
        is_painted, caption = page.run("""
            const chart = new Chart("Sparse", "ms");
            [null, 3, null].forEach((value, k) => chart.add(k, value));
            chart.draw(61, []);
            chart.svg.scrollIntoView();
            const box = chart.svg.getBoundingClientRect();
            const hit = document.elementFromPoint(box.x + box.width / 2 + 1, box.y + box.height * 0.06 + 1);
            return [hit.matches("path"), chart.top.textContent];""")
        assert is_painted and caption == "max 3"


@pytest.mark.faults
def test_through_the_monitoring_port(env, page):
    """The page links to the bridge's metrics. If the bridge hangs or is down, the page names it, and leads to a member's view."""
    with MonitoredHost(env) as host:
        add_application_with_cache(host, "shop")
        url = "http://{}:{}/".format(*host.port)
        page.driver.get(url)
        expect_cache(page, "shop")
        page.find("footer a[href='raft-bridge/metrics']")
        host.bridge.pause()
        page.expect("#verdict", "No response from the bridge since")
        host.bridge.resume()
        page.expect("#leader", "leads in term")
        host.bridge.kill()
        page.press("raft@2")
        page.expect("#place", "seen by member 2")
        expect_cache(page, "shop")
        host.members[2].stop()
        page.expect("#verdict", "No response from member 2 since")
        page.driver.get(url)
        page.expect("body", "raft-bridge is down or hangs")
        page.expect("body", "/raft@ID/")
