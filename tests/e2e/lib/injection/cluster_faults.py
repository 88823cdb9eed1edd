"""Faults that tests inject into a running cluster: kills, pauses and the loss of the quorum."""


CLIENTS = 8


def kill_leader(cluster, load):
    leader = cluster.wait_leader()
    cluster.members[leader].kill()
    load.wait_progress(200)
    cluster.members[leader].start()


def pause_leader(cluster, load):
    """The paused leader wakes up deposed, with requests still in its sockets."""
    leader = cluster.wait_leader()
    cluster.members[leader].pause()
    load.wait_progress(200)
    cluster.members[leader].resume()


def restart_follower(cluster, load):
    follower = cluster.followers(cluster.wait_leader())[0]
    cluster.members[follower].stop()
    load.wait_progress(100)
    cluster.members[follower].start()


def lose_majority(cluster, load):
    """Pauses three of five members for longer than the request timeout. Reads fail, and the outcome of writes is unknown."""
    paused = [cluster.wait_leader()]
    paused += cluster.followers(paused[0])[:2]
    for member in paused:
        cluster.members[member].pause()
    load.wait_progress(2 * CLIENTS)  # one reply for each client may have been in flight
    for member in paused:
        cluster.members[member].resume()


def kill_all(cluster, _load):
    for member in cluster.members.values():
        member.kill(wait=False)
    for member in cluster.members.values():
        member.reap()
    for member in cluster.members.values():
        member.start(wait=False)
    for member in cluster.members.values():
        member.wait_ready()
