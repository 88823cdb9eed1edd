"""Makes test cases of releases, and marks those that CI leaves out."""

import pytest

from operating.releases import RELEASED, runs_in_ci


def case(version, in_ci):
    return pytest.param(version, marks=[] if in_ci else [pytest.mark.expensive])


def cheap_cases(releases):
    """Returns a test case for the version of each release. CI runs those whose programs it builds."""
    return [case(row.version, runs_in_ci(row.version)) for row in releases]


def costly_cases(releases):
    """Returns a test case for the version of each release. CI runs only that of the last release."""
    return [case(row.version, row == RELEASED[-1]) for row in releases]
