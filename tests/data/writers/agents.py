"""Writes the folders of an agent that has services and drains of each kind, and a saved copy of another host's services."""

import pathlib

from agent import Agent
from cluster import Cluster, wait_for
from operating.releases import numbers
from stored import archives, views


def put(agent, path, body=None):
    reply = agent.request("PUT", f"/v1/agent/{path}", body)
    assert reply.status == 200, reply


def register(agent):
    """A check's TTL begins again when the agent starts, so it does not depend on the date."""
    agent.define("web", port=8080, tags=["blue", "v2"], meta={"team": "shop"})
    agent.define("mail", port=25)
    for instance, status in ("db-1", "pass"), ("db-2", "warn"), ("db-3", "fail"):
        put(agent, "service/register", {"Name": "db", "ID": instance, "Port": 5432, "Address": f"10.1.0.{instance[-1]}", "Tags": [status],
                                        "Meta": {"zone": "a"}, "Check": {"TTL": "24h"}})
        put(agent, f"check/{status}/service:{instance}?note=note+of+{instance}")
    for name in "cache", "queue":
        put(agent, "service/register", {"Name": name, "Port": 6379})
    put(agent, "service/maintenance/cache?enable=true&reason=by+a+client")


def write(env, version):
    with Cluster(env, n_members=1, name="stored", keys=False, patient=False) as cluster:
        own, other = Agent(cluster, "host1", "10.0.0.1"), Agent(cluster, "host2", "10.0.0.2")
        pathlib.Path(cluster.dir, "services").symlink_to(own.services)
        for agent in own, other:
            register(agent)
            if numbers(version) >= (2, 0):  # The state folder has the checks of the host in a list of their own.
                put(agent, "check/register", {"Name": "disk", "TTL": "24h", "Status": "passing"})
            wait_for(lambda: len(agent.request("GET", "/v1/agent/services").json()) == 7, "the agent to read its files")
        for instance in "mail", "queue":
            views.output(cluster, "service", "drain", instance, "--reason", "by raftctl")
        wait_for(lambda: views.catalog(own) == views.catalog(other), "both agents to have the same catalog")
        report = {"catalog": views.catalog(own), "own": views.own_services(own)}
        own.process.stop()
        archives.pack("agents", version, own.dir, ("services", "state", "run"), report)
