"""Tests the comparison between the output in the manual and the output of the programs."""

import pytest
from shown_output import has_form

pytestmark = pytest.mark.quick


@pytest.mark.parametrize("example, real", [
    ("OK 8", "OK 1,024\n"),
    ("ID  ROLE\n1   leader", "ID    ROLE\n\n12    leader\n"),
    ("wrote 512 bytes in 3 ms", "wrote 1.5 MiB in 2.1 s"),
    ("cluster 3fa9c01d", "cluster 12345678"),
    ("cluster 12345678", "cluster 3fa9c01d"),
    ("token raftkv1_…", "token raftkv1_AbC"),
    ("first\n…\nlast", "first\nlast"),
    ("first\n…\nlast", "first\nsecond\nthird\nlast"),
])
def test_what_varies_between_runs_is_accepted(example, real):
    """Numbers, units, ids, spacing and omitted text may differ from the example."""
    assert has_form(example, real)


@pytest.mark.parametrize("example, real", [
    ("OK 8", "ERR 8"),
    ("OK 8", "OK"),
    ("OK 8", "OK 8 keys"),
    ("OK 8", "OK 8\nwarning"),
    ("OK 8\nwarning", "OK 8"),
    ("ID ROLE", "ROLE ID"),
    ("after 3 ms", "after 3 MiB"),
    ("a.c", "abc"),
    ("token …", "token a\nb"),
    ("first\n…\nlast", "first\nsecond"),
])
def test_another_form_is_rejected(example, real):
    """A changed word, and a missing or additional word or line, make the example outdated."""
    assert not has_form(example, real)
