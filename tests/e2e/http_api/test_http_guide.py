"""Runs the curl commands of docs/guides/http.md, and compares the replies with those that the page shows."""

import manual
import pytest
from cluster import wait_for
from namespaces.hosts import need_programs
from shown_output import expect_shown
from third_party.other_products import isolated, must


@pytest.mark.cluster(n_members=1)
def test_the_curl_examples(cluster, gateway):
    """The request for the leader needs no token, and the other requests take the token from its file."""
    need_programs("curl")

    def shell(*lines):
        script = "\n".join(lines).replace(":8500", f":{gateway.port}").replace("/etc/raft/private/http.token", gateway.token_file)
        return must(isolated(cluster.dir, "sh", "-ec", script))

    leader = manual.block("http", "Install the gateway", "curl")
    wait_for(lambda: shell(leader).strip() != '""', "the gateway to reach the leader")
    expect_shown("http-leader", shell(leader))
    auth, put, get = manual.commands("http", "Put and get with curl")
    expect_shown("http-put-and-get", shell(auth, put, get))
