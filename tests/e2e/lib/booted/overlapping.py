"""Runs tests that mostly wait at the same time, on one booted host, even if they are in different files.

The first of them that pytest calls runs all that were selected, each in a thread. Every test then reports its own outcome."""

import concurrent.futures
import functools
import inspect

import pytest
from booted.installed_package import package
from booted.service_hosts import ServiceHosts, form_cluster
from booted.shared_hosts import lifetime, shared

# Each file uses these as its pytestmark. The first test lasts as long as all of them, including the waits of those that fail.
MARKS = [pytest.mark.xdist_group("overlapping"), pytest.mark.long, pytest.mark.timeout(480)]


@shared
def booted():
    hosts = lifetime.enter_context(ServiceHosts()).add(1, debs=[package()])
    form_cluster(hosts)
    return hosts[0]


def run_case(host, item):
    arguments = item.callspec.params if hasattr(item, "callspec") else {}
    name = "-".join([item.function.unit_name, *map(str, arguments.values())])
    try:
        item.function.case(host, name, **arguments)
    except (AssertionError, TimeoutError) as error:
        journal = host.run("journalctl", "--lines=80", f"--unit={name}*", f"--unit=raft-sync@{name}*", check=False).stdout
        raise AssertionError(f"{error}\n{journal}") from error


@functools.cache
def run_all(session):
    items = [item for item in session.items if hasattr(item.function, "case")]
    host = booted()
    with concurrent.futures.ThreadPoolExecutor(len(items)) as pool:
        return {item: pool.submit(run_case, host, item) for item in items}


def overlapping(unit_name):
    """Decorates a function of the host, a name for its units, and the test's parameters. The name consists of unit_name and these."""

    def decorate(case):
        def test(request, **_parameters):
            run_all(request.session)[request.node].result()

        parameters = list(inspect.signature(case).parameters.values())[2:]
        test.__signature__ = inspect.Signature([inspect.Parameter("request", inspect.Parameter.POSITIONAL_OR_KEYWORD), *parameters])
        test.__name__, test.__doc__, test.case, test.unit_name = case.__name__, case.__doc__, case, unit_name
        return test

    return decorate
