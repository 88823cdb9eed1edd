"""Tests the sample units in /usr/share/doc/raft-kv/examples on three hosts with their own systemd.
The samples are a job that runs on one host at a time, a daily job, and a service registration."""

import pytest
from cluster import wait_for
from booted.booted_hosts import healthy, on_each, shows_journals

pytestmark = pytest.mark.xdist_group("hosts_locks")
EXAMPLES = "/usr/share/doc/raft-kv/examples"
JOB = "#!/bin/sh\nexec sleep infinity\n"
STUBBORN_JOB = "#!/bin/sh\ntrap '' TERM\nwhile [ -e /usr/local/bin/scheduler ]; do sleep 1; done\n"
WEB = "[Service]\nExecStart=/bin/sleep infinity\n"


def install_unit(host, name):
    host.run("cp", f"{EXAMPLES}/{name}", "/etc/systemd/system/")
    host.systemctl("daemon-reload")


def get(host, key):
    """Returns the key's (revision, value), or None if the key does not exist."""
    with host.connect() as client:
        words = client.ask("get", key)
    return (int(words[1]), words[2]) if words[0] == b"VALUE" else None


def runs_job(host):
    """Returns True if the job runs on this host. The hosts share their cgroups, but /proc shows only this host's processes."""
    names = "for pid in $(cat /sys/fs/cgroup/system.slice/scheduler.service/cgroup.procs); do cat /proc/$pid/comm; done"
    return "sleep" in host.run("sh", "-c", names, check=False).stdout.split()


def wait_job(hosts, other_than=None):
    """Waits until exactly one host runs the job, and returns that host."""

    def found():
        running = [host for host in hosts if runs_job(host)]
        assert len(running) <= 1, f"the job runs on {[host.name for host in running]}"
        return running[0] if running and running[0] is not other_than else None

    return wait_for(found, "a host to run the job", interval=0.2)


@shows_journals
def test_a_job_runs_on_one_host_at_a_time():
    """scheduler.service runs its program on one of three hosts.
    Another host takes over if the service is killed or stopped, or its host dies."""
    hosts = healthy()
    for host in hosts:
        host.path("/usr/local/bin/scheduler").write_text(JOB, encoding="ascii")
        host.run("chmod", "+x", "/usr/local/bin/scheduler")
        install_unit(host, "scheduler.service")
    on_each(hosts, lambda host: host.systemctl("enable", "--now", "scheduler"))
    first = wait_job(hosts)
    token = get(first, "locks/scheduler")[0]
    first.systemctl("kill", "--kill-whom=main", "--signal=KILL", "scheduler")
    wait_for(lambda: (get(first, "locks/scheduler") or (0,))[0] > token, "a new token")
    second = wait_job(hosts)
    second.systemctl("disable", "--now", "scheduler")
    third = wait_job(hosts, other_than=second)
    third.cut_power()
    left = [host for host in hosts if host is not third]
    assert wait_job(left) not in (second, third)
    third.boot()
    third.plug()
    on_each(hosts, lambda host: host.systemctl("disable", "--now", "scheduler"))
    healthy()
    assert get(first, "locks/scheduler") is None


@shows_journals
def test_a_service_is_registered_while_it_runs():
    """web-registration.service keeps a key while web.service runs.
    The key disappears if web.service is killed or stopped, or its host dies."""
    hosts = healthy()
    host, other = hosts[0], hosts[1]
    key, value = f"services/web/{host.name}", f"{host.name}:80".encode()
    host.path("/etc/systemd/system/web.service").write_text(WEB, encoding="ascii")
    install_unit(host, "web-registration.service")
    host.systemctl("enable", "web-registration")

    def register():
        host.systemctl("start", "web")
        wait_for(lambda: (get(other, key) or (0, b""))[1] == value, "the registration")

    def wait_gone(after):
        wait_for(lambda: get(other, key) is None, f"the registration to end after {after}")

    register()
    host.systemctl("kill", "--kill-whom=main", "--signal=KILL", "web")
    wait_gone("the service was killed")
    register()
    host.systemctl("stop", "web")
    wait_gone("the service was stopped")
    register()
    host.cut_power()
    wait_gone("the host has died")
    host.boot()
    host.plug()
    host.systemctl("disable", "web-registration")
    healthy()


@shows_journals
def test_a_job_has_ended_when_its_host_is_cut_off():
    """When the host of scheduler.service loses its network, its job ends before another host starts it, even if it ignores SIGTERM."""
    hosts = healthy()
    for host in hosts:
        host.path("/usr/local/bin/scheduler").write_text(STUBBORN_JOB, encoding="ascii")
        host.run("chmod", "+x", "/usr/local/bin/scheduler")
        install_unit(host, "scheduler.service")
    on_each(hosts, lambda host: host.systemctl("start", "scheduler"))
    first = wait_job(hosts)
    first.set_link("down")
    wait_job(hosts, other_than=first)
    first.set_link("up")
    on_each(hosts, lambda host: host.path("/usr/local/bin/scheduler").unlink())
    on_each(hosts, lambda host: host.systemctl("stop", "scheduler"))
    healthy()


@pytest.mark.expensive
@shows_journals
def test_a_job_runs_once_a_day():
    """All hosts start nightly-report.service, installed as raftctl(1) says, but only one host runs the job."""
    hosts = healthy()
    for host in hosts:
        host.path("/usr/local/bin/report").write_text("#!/bin/sh\nexec raftctl put report/$(uname -n) done\n", encoding="ascii")
        host.run("chmod", "+x", "/usr/local/bin/report")
        host.run("cp", f"{EXAMPLES}/once-a-day", "/usr/local/bin/")
        install_unit(host, "nightly-report.service")
        install_unit(host, "nightly-report.timer")
        host.systemctl("enable", "--now", "nightly-report.timer")
    on_each(hosts, lambda host: host.systemctl("start", "--wait", "nightly-report.service"))
    assert sum(get(hosts[0], f"report/{host.name}") is not None for host in hosts) == 1
    on_each(hosts, lambda host: host.systemctl("disable", "--now", "nightly-report.timer"))
