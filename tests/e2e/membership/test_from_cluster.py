"""`raftctl init --from-cluster` finds the cluster through the endpoint of any member."""

from namespaces.fresh_hosts import FreshHosts


def test_the_endpoint_of_a_follower(env):
    """The endpoint on the command line must not hide member 1, which is the leader."""
    with FreshHosts(env) as hosts:
        assert "member 2: added" in hosts.form(2).expect("init", "--from-cluster", "tcp://10.0.0.2:7501")
