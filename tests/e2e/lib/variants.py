"""Lets CI run only some variants of a case, and leaves the others to `make check-all`."""

import pytest


def variants(values, in_ci):
    """Returns a parameter for each value. Those that are not among `in_ci` have the marker expensive."""
    assert all(value in values for value in in_ci)
    return [pytest.param(value, marks=() if value in in_ci else pytest.mark.expensive) for value in values]
