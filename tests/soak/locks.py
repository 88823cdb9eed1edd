"""Holders of all kinds compete for a few locks beside an operator's imports. No two may ever believe that they hold the same one."""

import collections
import contextlib
import itertools

from deployment import APP_PREFIX, MEMBERS
from protocols import Failed, LeaseEnded, Rejected

KEYS = "lock-a", "lock-b", "lock-c"
RENEW_INTERVAL_S = 0.2
MEAN_ABANDONED_S = 0.15  # Holders abandon their locks so rarely that this much waiting falls on each one.


class Claim:
    """The time from `start` to `end` during which a holder may believe that it holds a key. That can be longer than the key exists."""

    def __init__(self, clock, holder, key, name):
        self.clock, self.holder, self.key, self.name = clock, holder, key, name
        self.renewed = clock()  # This is when the last successful renewal was sent.
        self.start = self.end = self.token = self.early_loss = None

    @property
    def deadline(self):
        return self.renewed + self.holder.trust_s

    def acquire(self):
        try:
            if not self.holder.acquire(self.key, self.name):
                raise Rejected(f"{self.key} is held")
        except LeaseEnded:
            assert self.clock() >= self.deadline, f"{self.name} expired {self.clock() - self.renewed:.2f} s after its creation"
            raise
        self.start = self.end = self.clock()

    def believes(self):
        """Extends the claim up to now, as far as the manual allows. Returns True if it still lasts."""
        now = self.clock()
        if not self.holder.was_told():
            self.end = min(now, self.deadline)
        return self.end == now

    def renew(self):
        """Returns False if the lock is lost. A renewal that succeeds after the deadline shows that the lock was held all the time."""
        sent = self.clock()
        self.believes()
        try:
            value = self.holder.renew()
        except LeaseEnded as error:
            return self.lose(error)
        if value != self.name.encode():
            return self.lose(f"its value is {value}")
        self.renewed, self.token = sent, self.token or self.holder.token
        self.believes()
        return True

    def lose(self, reason):
        if self.believes():
            self.early_loss = f"{self} lost {self.key} {self.end - self.renewed:.2f} s after a renewal: {reason}"
        return False

    def __str__(self):
        return f"{self.name} ({self.start:.3f} to {self.end:.3f} s)"


class Locks:
    def __init__(self, clock, stopping):
        self.clock, self.stopping = clock, stopping
        self.numbers = itertools.count()
        self.claims = []
        self.reserved = False  # While this is set, the contenders take no new locks.

    def acquire(self, holder):
        """Returns a claim to one of the keys, or raises Failed."""
        claim = Claim(self.clock, holder, holder.rng.choice(KEYS), f"{holder.name}-{next(self.numbers)}")
        try:
            claim.acquire()
        except Failed:
            self.release(holder)
            raise
        self.claims.append(claim)
        return claim

    def release(self, holder, explicitly=False):
        """If this fails, the lock is left to expire."""
        with contextlib.suppress(Failed):
            holder.release(explicitly)

    def compete(self, holder):
        if self.reserved:
            return
        claim, rng = self.acquire(holder), holder.rng
        if not self.work(claim, claim.start + rng.uniform(0.1, 1.5)):
            self.release(holder)
        elif rng.random() < MEAN_ABANDONED_S / holder.trust_s:
            self.stopping.wait(claim.deadline - self.clock())
            claim.believes()
            holder.client.close()
        else:
            self.release(holder, explicitly=rng.random() < 0.5)

    def work(self, claim, until):
        """Renews the claim, also throughout an outage. Returns True if it still held the lock at this time."""
        while not self.stopping.is_set():
            with contextlib.suppress(Failed):
                if not claim.renew():
                    break
                if claim.renewed >= until:
                    return True
            self.stopping.wait(RENEW_INTERVAL_S)
        return False

    def count(self):
        """Returns the number of claims for each key and for each kind of holder."""
        return dict(collections.Counter(name for claim in list(self.claims) for name in (claim.key, claim.holder.kind)))

    def check(self):
        for key in KEYS:
            # A claim is empty if the reply to its acquisition came after its deadline.
            claims = sorted((claim for claim in list(self.claims) if claim.key == key and claim.end > claim.start), key=lambda claim: claim.start)
            for first, second in itertools.pairwise(claims):
                assert first.end <= second.start, f"two clients held {key}: {first} and {second}"
            for first, second in itertools.pairwise(claim for claim in claims if claim.token):
                assert first.token < second.token, f"the fencing token of {key} went from {first.token} for {first} to {second.token} for {second}"
        for claim in list(self.claims):
            assert not claim.early_loss, claim.early_loss


class Editor:
    """Exports the prefix of the locks, and imports the file with a changed setting after the locks have changed hands."""

    kind = "import"

    def __init__(self, deployment, stopping):
        self.deployment, self.stopping = deployment, stopping
        self.n_imports = 0

    def raftctl(self, host, *words):
        result = self.deployment.raftctl(host, *words)
        assert result.returncode >= 0, f"raftctl crashed: {result}"
        if result.returncode != 0:
            with open(self.deployment.dir / "editor.log", "a", encoding="utf-8") as log:
                log.write(f"{words[0]} exited with {result.returncode}: {result.stderr}")
            raise Failed(result.stderr)
        return result.stdout

    def export_and_import(self, rng):
        host, path = rng.choice(MEMBERS), self.deployment.dir / "export.txt"
        self.raftctl(host, "put", f"{APP_PREFIX}setting", "unedited")
        path.write_text(self.raftctl(host, "export", APP_PREFIX).replace("unedited", "edited"), encoding="utf-8")
        self.stopping.wait(rng.uniform(0, 2))
        self.raftctl(host, "import", "--revert", *rng.choice([[], ["--delete", APP_PREFIX]]), path)
        self.n_imports += 1
