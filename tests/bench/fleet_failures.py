"""The failures that both fleets of fleet.py go through."""
from stores import RaftKv


def start_missing(store: RaftKv) -> None:
    for member in store.members.values():
        if not member.running():
            member.start(wait=False)


def kill_leader(store: RaftKv, leader: int) -> None:
    store.members[leader].kill()


def restart_all(store: RaftKv, _leader: int) -> None:
    for member in store.members.values():
        member.kill(wait=False)
    for member in store.members.values():
        member.reap()
    start_missing(store)
