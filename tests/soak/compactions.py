"""Decides whether a watch was allowed to end with `compacted`.

It was allowed only if the watch's host has just been without a quorum, and the changes that the watch needed have left a member's log."""

import collections

from deployment import MEMBERS

Compaction = collections.namedtuple("Compaction", "name position text")


class Compactions:
    def __init__(self, deployment):
        self.deployment = deployment
        self.unchecked = collections.deque()
        self.n_allowed = 0

    def record(self, name, witness, position, text):
        """`position` is the revision of the watch's last AT, or None during a listing. This does not block, so the observer can call it."""
        assert not witness.is_steady(), f"{name} ended with '{text}', although its host had not been without a quorum"
        self.unchecked.append(Compaction(name, position, text))

    def check(self):
        """Raises Failed while a member is down, because that member may have been the leader that ended the watch."""
        if not (count := len(self.unchecked)):
            return
        begins = [int(self.deployment.metrics(member).value("raftkv_first_index")) - 1 for member in MEMBERS]
        for name, position, text in (self.unchecked.popleft() for _ in range(count)):
            assert position is None or position < max(begins), (
                f"{name} ended with '{text}' at revision {position}, although the members' logs reach back to the revisions {begins}")
            self.n_allowed += 1
