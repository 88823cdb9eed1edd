"""Tests that a lasting problem does not fill the journal."""

import collections
import pathlib
import re

from cluster import wait_for


def test_another_cluster_name_is_logged_once(cluster):
    """A member with another cluster name closes the others' connections again and again. No program repeats a line because of that."""
    cluster.wait_voters(cluster.ids)
    stranger = cluster.members[3]
    stranger.stop()
    cluster.wipe(3)
    text = pathlib.Path(cluster.config).read_text(encoding="ascii")
    config = pathlib.Path(cluster.dir, "other.conf")
    config.write_text(text.replace(f"name = {cluster.name}", "name = other").replace("[raft]", "[raft]\nlog_level = debug"), encoding="ascii")
    stranger.command = [str(config) if word == cluster.config else word for word in stranger.command]
    stranger.start()
    wait_for(lambda: stranger.log_since_start().count("connected to member") >= 16, "many reconnections")
    for process in (*cluster.members.values(), cluster.bridge):
        lines = collections.Counter(re.findall(r"^\S+ \S+ (.*(?:closed|ignored|dropped).*)", process.log_since_start(), re.M))
        assert max(lines.values(), default=0) <= 1, lines
    assert "the connection to member 1 closed again" in stranger.log_since_start()
