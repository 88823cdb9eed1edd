"""`raftctl connect --rolling` on three booted hosts, while a client finds their nginx through DNS."""

import collections
import contextlib
import http.client
import threading
import time

import manual
import pytest
from booted.booted_hosts import is_healthy, on_each
from booted.connected_services import eventually, listed, put, wait_listed, wait_status
from booted.installed_package import package
from booted.service_hosts import ServiceHosts, form_cluster
from store_clients import dns_client

pytestmark = pytest.mark.long
CONNECT = "raftctl connect nginx web/ --restart --rolling --trial 5s"


def site(text):
    return f'pid /run/nginx.pid; events {{}} http {{ server {{ listen 8080; return 200 "{text}"; }} }}'


def files(host):
    return host.path("/var/lib/raft-sync/nginx/current/nginx.conf").read_text()


def get(address):
    with contextlib.closing(http.client.HTTPConnection(address, 8080, timeout=2)) as connection, contextlib.suppress(OSError, http.client.HTTPException):
        connection.request("GET", "/")
        return connection.getresponse().read().decode()
    return None


class Client:
    """Requests the site from `host` over and over. Like curl, it tries the next address if one fails."""

    def __init__(self, host):
        self.host, self.counts, self.ended, self.lock = host, collections.Counter(), threading.Event(), threading.Lock()
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        while not self.ended.wait(0.05):
            position = None
            with self.lock, self.host.namespace.entered(), contextlib.suppress(OSError):
                addresses = [record.value for record in dns_client.ask(8600, dns_client.encode("web.service.consul")).answers]
                position = next((k for k, address in enumerate(addresses) if get(address)), None)
            self.counts["failed" if position is None else "retried" if position else "served"] += 1

    def move_to(self, host):
        with self.lock:
            self.host = host

    def wait_served(self):
        n = self.counts["served"]
        eventually(lambda: self.counts["served"] >= n + 5, "requests to be served")

    def close(self):
        self.ended.set()
        self.thread.join()


def set_up(world):
    hosts = world.add(1, 2, 3, debs=[package(), package("raft-kv-agent")])
    form_cluster(hosts)
    put(hosts[0], "web/", {"nginx.conf": site("first")})
    link = "ln -sf /var/lib/raft-sync/nginx/current/nginx.conf /etc/nginx/nginx.conf"
    on_each(hosts, lambda host: host.shell(f"{CONNECT}; {link}; systemctl enable --now nginx; raftctl service add web 8080 --unit nginx"))
    return hosts


def deploy(hosts, text):
    """Changes the site, waits as the manual says, and returns the seconds that this took."""
    began = time.monotonic()
    put(hosts[0], "web/", {"nginx.conf": site(text)})
    hosts[0].run("sh", "-c", manual.commands("configuration", "See whether a change has arrived")[-1], timeout=330)
    took = time.monotonic() - began
    with hosts[0].namespace.entered():
        assert [get(host.address) for host in hosts] == [text] * 3
    assert not listed(hosts[0])["turns"]
    return took


def assert_contained(broken, others, client):
    """The broken host has reported on the present state, and keeps the turn. The others wait for it, and serve their last good site."""
    wait_listed(others[0], broken, "nginx", "the reload will be tried again|has failed")
    assert [turn["host"] for turn in eventually(lambda: listed(others[0]), "the list")["turns"]] == [broken.name]
    for host in others:
        wait_listed(others[0], host, "nginx", "waiting for the turn")
        eventually(lambda: host.show("nginx", "ActiveState") == "active", "nginx to run")
        assert files(host) == site("second")
    client.wait_served()


def reboot(host, hosts, shut_down):
    shut_down()
    host.power_on()
    eventually(lambda: all(map(is_healthy, hosts)), "three healthy hosts")


def restore(hosts):
    """Follows the manual with the backup that the first host has."""
    stop, restoration, rejoin, _health = manual.commands("recovery", "Restore a backup")
    on_each(hosts, lambda host: host.shell(stop))
    hosts[0].shell(manual.agreeing([restoration.replace("FILE", "/root/backup")]))
    on_each(hosts[1:], lambda host: host.shell(manual.agreeing([rejoin])))
    eventually(lambda: all(map(is_healthy, hosts)), "the restored cluster")


def break_and_disturb(hosts, client):
    put(hosts[0], "web/", {"nginx.conf": "wrong"})
    broken = eventually(lambda: next((host for host in hosts if files(host) == "wrong"), None), "a host to try the change")
    others = [host for host in hosts if host is not broken]
    client.move_to(others[0])
    assert_contained(broken, others, client)

    put(hosts[0], "web/", {"nginx.conf": "wrong again"})
    eventually(lambda: files(broken) == "wrong again", "the broken host to try the next change")
    assert_contained(broken, others, client)

    assert "has the turn" in others[1].run("sh", "-c", f"{CONNECT} --mode 644", check=False).stderr
    assert "nothing was changed" not in others[1].shell(CONNECT)
    for host in hosts:
        host.systemctl("kill", "--signal=KILL", "raft-sync@nginx")
    for host in hosts:
        eventually(lambda: host.show("raft-sync@nginx", "NRestarts") == "1", "sync to be restarted")
    for host in others:
        wait_status(host, "nginx", "waiting for the turn")

    others[1].systemctl("kill", "--signal=KILL", "nginx")
    eventually(lambda: others[1].journal("RAFT_EVENT=sync-unit-failed"), "sync to notice a crash during its wait")
    others[1].systemctl("start", "nginx")

    leader = next(host for host in hosts if host.status_line().startswith("leader"))
    leader.systemctl("kill", "--signal=KILL", f"raft@{leader.k}")
    eventually(lambda: leader.show(f"raft@{leader.k}", "NRestarts") == "1" and all(map(is_healthy, hosts)), "a new leader")
    assert_contained(broken, others, client)

    reboot(broken, hosts, broken.cut_power)
    reboot(others[1], hosts, others[1].power_off)
    wait_status(others[1], "nginx", "waiting for the turn")
    wait_status(broken, "nginx", "failed")
    assert_contained(broken, others, client)

    hosts[0].raftctl("backup", "/root/backup")
    others[1].systemctl("stop", "raft-sync@nginx")
    restore(hosts)
    wait_listed(others[0], others[1], "nginx", "has not reported since the cluster was restored")
    others[1].systemctl("start", "raft-sync@nginx")
    assert_contained(broken, others, client)


@pytest.mark.expensive
def test_a_wrong_value_stops_at_the_first_host(env):
    """A wrong value takes down one host, also through a second one, killed syncs, a crash, a lost leader, reboots and a restore. Its
    correction then reaches all hosts."""
    with ServiceHosts() as world:
        hosts = set_up(world)
        eventually(lambda: hosts[0].raftctl("service", "list", "web", check=False).count("passing") == 3, "three instances")
        with contextlib.closing(Client(hosts[0])) as client:
            good_s = deploy(hosts, "second")
            during_good = dict(client.counts)
            break_and_disturb(hosts, client)
            corrected_s = deploy(hosts, "corrected")
            client.wait_served()
        env.note(f"a good change took {good_s:.0f} s, with the requests {during_good}; the correction {corrected_s:.0f} s; in all {dict(client.counts)}")
