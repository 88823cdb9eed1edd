"""Runs raftctl on a cluster to change and verify its membership, and checks the outcome."""

from cluster import Cluster, wait_for, words_ok, words_value
from kvclient import ask_all, join

EXIT_REMOVED = 69
CTL_NEGATIVE, CTL_FAILED = 1, 4


class Unstarted(Cluster):
    """A cluster whose test starts the members."""

    def start(self):
        pass


def done(result):
    """Runs a raftctl command that must succeed, and returns the words of its output."""
    assert result.returncode == 0, f"{result.args[3:]}: {result.returncode} {result.stderr.decode()}"
    return result.stdout.split()


def refused(result, text):
    """Checks that a member rejected the raftctl command with this text."""
    assert result.returncode == CTL_FAILED, f"{result.args[3:]}: {result.returncode} {result.stdout} {result.stderr}"
    assert text in result.stderr.decode(), f"{result.args[3:]} says {result.stderr.decode()!r}"


def add(cluster, k):
    """Starts a new member and adds it. Returns when it votes."""
    cluster.new_member(k).start()
    done(cluster.raftctl("member", "add", k, *cluster.endpoints[k]))
    wait_for(lambda: k in (cluster.voters() or {}), f"member {k} to vote", interval=0.05)


def remove(cluster, k):
    """Removes a running member. Returns when it has stopped."""
    done(cluster.raftctl("member", "remove", k))
    cluster.members[k].wait_exit(EXIT_REMOVED)
    cluster.forget_member(k)


def fill(cluster, count, size=100, prefix=b"fill", path=None):
    """Puts this number of keys, and returns {key: value}."""
    pairs = {b"%s-%06d" % (prefix, n): (b"%d " % n) * (size // 4) for n in range(count)}
    for reply in ask_all(path or cluster.socket, [join("put", key, value) for key, value in pairs.items()]):
        words_ok(reply)
    return pairs


def verify(cluster, pairs, path=None):
    """Checks that the store has all these keys and values."""
    replies = ask_all(path or cluster.socket, [join("get", key) for key in pairs])
    for (key, value), reply in zip(pairs.items(), replies):
        assert words_value(reply)[1] == value, f"{key}: {reply!r:.200}"
