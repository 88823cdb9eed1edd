"""Walks the table in "What stays stable", whose outputs scripts may parse. The expected lines in this file must never change."""

import re

import manual
import pytest
from namespaces.fresh_hosts import FreshHosts
from namespaces.terminal import terminal

OK = r"OK \d+\n"
PAIRS = 'a/1 "x y"\na/2 z\n'
LINES = r'put a/1 "x y"\nput a/2 z\n'
# Each command has a script, and the pattern of its standard output. Before each script, the store has the two keys of PAIRS.
CASES = {
    "get": ("raftctl get a/1", "x y"),
    "count": ("raftctl count a/", "2\n"),
    "delete -p": ("raftctl delete -p a/", "2\n"),
    "scan": ("raftctl scan a/; raftctl scan -k a/2; raftctl scan --revisions a/2", PAIRS + r"a/2\n\d+ a/2 z\n"),
    "range": ("raftctl range a/ a/3", PAIRS),
    "put": ("raftctl put a/1 new", OK),
    "delete": ("raftctl delete a/1", OK),
    "expire": ("raftctl expire a/1 1h", OK),
    "lock": ('coproc raftctl lock job; read -r line <&"${COPROC[0]}"; kill $!; wait; echo "$line"', OK),
    "lease lock": ("raftctl lease grant lease 1h >&2; raftctl lease lock lease locked value; raftctl lease revoke lease >&2", OK),
    "watch": ("after=$(raftctl put b 1); { raftctl delete a/1; raftctl put -t 1ms a/2 'x y'; } >&2; raftctl watch --count 3 a/ ${after#OK }",
              r'(AT \d+\n)*DELETE \d+ a/1\n(AT \d+\n)*PUT \d+ a/2 "x y"\n(AT \d+\n)*EXPIRE \d+ a/2\n(AT \d+\n)*'),
    "dump": ("raftctl dump --id 1 >saved; raftctl delete -p a/ >&2; raftctl import saved >&2; raftctl scan a/; grep a/ saved", PAIRS + LINES),
    "export": ("raftctl export a/ >saved; raftctl delete -p a/ >&2; raftctl import --revert saved >&2; raftctl scan a/; grep ^put saved", PAIRS + LINES),
    "invite": ("raftctl invite", r"raftctl join \S+\n"),
    "--version": ("raftctl --version", r"raftctl \d+\.\d+\.\d+\n"),
}


@pytest.mark.quick
def test_each_promised_output_has_a_case():
    """A command cannot enter or leave the table unnoticed."""
    assert manual.terms(manual.section("upgrading", "What stays stable")) == list(CASES)


def test_the_promised_outputs(env):
    """Each command prints exactly the expected lines. Where the table shows the form of a line, the output has such a line."""
    with FreshHosts(env) as hosts:
        host = hosts.form(1)
        for command, description in manual.entries(manual.section("upgrading", "What stays stable")):
            script, pattern = CASES[command]
            host.expect("txn", "put", "a/1", "x y", "put", "a/2", "z")
            output = terminal(host, f"exec 2>/run/errors.log; {script}")
            assert re.fullmatch(pattern, output), (command, output)
            for form in re.findall(r"`([a-z ]*[A-Z][A-Z ]*)`", description):
                line = re.sub("KEY|VALUE|TOKEN|VERSION", '("[^"]*"|[^ \n]+)', re.sub("NUMBER|REVISION", "[0-9]+", form))
                assert re.search(f"^{line}$", output, re.M), (command, form, output)
