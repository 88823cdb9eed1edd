"""Runs tests that mostly wait at the same time, on a few booted hosts, even if they are in different files.

The first of them that pytest calls runs all that were selected, each in a thread. Every test then reports its own outcome."""

import concurrent.futures
import functools
import inspect
import itertools
import math

import pytest
from booted.booted_hosts import on_each
from booted.installed_package import package
from booted.service_hosts import ServiceHosts, form_cluster
from booted.shared_hosts import lifetime, shared

# Each file uses these as its pytestmark. The first test lasts as long as all of them, including the waits of those that fail.
MARKS = [pytest.mark.xdist_group("overlapping"), pytest.mark.long, pytest.mark.timeout(1500)]
TESTS_PER_HOST = 24  # Each `connect` reloads all units of its host, so the cost grows with the square of this number.
# Each test runs on a host with this machine's release, and on one with Debian 13, whose systemd restarts services in another way.
NATIVE = pytest.param("services-system", id="native")
SYSTEMS = (NATIVE, pytest.param("debian-13-system", id="debian-13", marks=pytest.mark.expensive))


def add_hosts(site, count):
    """Each host has a cluster of its own."""
    hosts = site.add(*range(1, count + 1), debs=[package()])
    on_each(hosts, lambda host: form_cluster([host]))
    return hosts


@shared
def booted():
    return add_hosts(lifetime.enter_context(ServiceHosts()), 1)[0]


def run_case(host, item):
    arguments = {key: value for key, value in item.callspec.params.items() if key != "system"}
    name = "-".join([item.function.unit_name, *map(str, arguments.values())])
    try:
        item.function.case(host, name, **arguments)
    except (AssertionError, TimeoutError) as error:
        journal = host.run("journalctl", "--lines=80", f"--unit={name}*", f"--unit=raft-sync@{name}*", check=False).stdout
        raise AssertionError(f"{error}\n{journal}") from error


@functools.cache
def run_all(session, system):
    items = [item for item in session.items if hasattr(item.function, "case") and item.callspec.params["system"] == system]
    with ServiceHosts(system) as site, concurrent.futures.ThreadPoolExecutor(len(items)) as pool:
        hosts = add_hosts(site, math.ceil(len(items) / TESTS_PER_HOST))
        return {item: pool.submit(run_case, host, item) for item, host in zip(items, itertools.cycle(hosts))}


def overlapping(unit_name, systems=SYSTEMS):
    """Decorates a function of the host, a name for its units, and the test's parameters. The name consists of unit_name and these."""

    def decorate(case):
        def test(request, system, **_parameters):
            run_all(request.session, system)[request.node].result()

        parameters = list(inspect.signature(case).parameters.values())[2:]
        test.__signature__ = inspect.Signature([*list(inspect.signature(test).parameters.values())[:2], *parameters])
        test.__name__, test.__doc__, test.case, test.unit_name = case.__name__, case.__doc__, case, unit_name
        return pytest.mark.parametrize("system", systems)(test)

    return decorate
