"""Tests a cluster whose third member is 60 ms away from the other two and from the clients."""

import json
import re

import pytest
from cluster import wait_for
from namespaces.hosts import HostsCluster

NEAR, DISTANT = (2, 3), 1  # The distant member has the lowest id, so it would come first if only the ids decided.


class SiteCluster(HostsCluster):
    def __init__(self, env):
        super().__init__(env, bridge_host=NEAR[0], round_trip_ms=60, sites="ab")

    def raftctl_command(self, *arguments, **options):
        return self.inside(NEAR[0], super(HostsCluster, self).raftctl_command(*arguments, **options))

    def lead_and_measure(self, k):
        """Makes member k the leader, and waits until it knows how distant the farthest member is."""
        self.wait_voters(self.ids)
        self.make_leader(k)
        wait_for(lambda: self.member_status()[k]["round_trip_us"] >= 50_000, "the leader to measure its round trips")


def test_health_names_a_distant_leader(env):
    """The warning changes no exit status, and its command ends it."""
    with SiteCluster(env) as cluster:
        cluster.lead_and_measure(DISTANT)

        def warning():
            health = cluster.raftctl("health")
            return health.returncode == 0 and re.search(r"^leader: \[!\]distant: member 1 is .* run 'raftctl (transfer 2)'$", health.stdout.decode(), re.M)

        command = wait_for(warning, "the warning").group(1)
        wait_for(lambda: json.loads(cluster.raftctl("health", "--json").stdout).get("distant_leader", {}).get("transfer_to") == 2, "the warning in JSON")
        assert cluster.raftctl(*command.split()).returncode == 0
        cluster.lead_and_measure(2)
        wait_for(lambda: b"distant" not in cluster.raftctl("health").stdout, "the warning to end")


@pytest.mark.alone
def test_a_leader_that_stops_hands_over_to_the_near_member(env):
    """The near member comes first. For a second after a stall, however, its round trips make it look distant."""
    with SiteCluster(env) as cluster:
        cluster.lead_and_measure(2)
        cluster.wait_agreement()
        cluster.members[2].stop()
        target = re.search(r"transferring leadership to member (\d)", cluster.members[2].log_since_start().rpartition("stopping on")[2]).group(1)
        assert target == "3", f"the leader has chosen member {target}"
