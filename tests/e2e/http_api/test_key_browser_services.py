"""The key browser's views of services and hosts, in Chromium."""

import pytest
from agent import CATALOG, Agent
from cluster import words_ok
from gateway import Gateway
from operating.key_browser import MARKUP, search_for, visit

pytestmark = pytest.mark.xdist_group("browser")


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


@pytest.mark.cluster(n_members=1)
def test_instances_of_a_dead_host(cluster, client, agent, page):
    """An instance that DNS keeps after its host's death does not count as passing, and the page names the likely cause."""
    other = Agent(cluster, "host2", "127.0.0.2")
    agent.define("web")
    other.define("db")
    visit(page, Gateway(cluster, agent=agent), "view=services")
    page.expect("#totals > *", ["2 instances of 2 services on 2 hosts:", "2 passing"])
    other.process.kill()
    words_ok(client.ask("lease revoke", CATALOG + b"node/host2"))  # The lease would otherwise last for 15 seconds.
    page.expect("#rows :is(h2, .counts, strong)", ["db", "0 of 1 instance passing, 1 unconfirmed", "unconfirmed", "web", "1 of 1 instance passing", "passing"])
    page.expect(".reason", "Its host has stopped reporting")
    page.check_layout("dead-host")
    page.press("host2")
    page.expect("#totals > *", ["1 instance of 1 service:", "1 unconfirmed"])
