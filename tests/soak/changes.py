"""The rare changes for which the quiet tenants wait. They are numbered from 1, and each one concerns every quiet client.

Change N is one transaction, followed by a message with the text N on each tenant's channel. Below each tenant's prefix, it does this:

    watched/SLOT/key   gets the value N
    queried/SLOT/key   gets the value N, but in odd slots the even changes delete it
    events/N           is created, and events/N-1 is deleted
    gates/N/WAITER     is deleted, which frees the lock, and gates/N+1/WAITER is created
"""

from deployment import CLIENT_HOST, TENANTS
from protocols import LineClient, RedisClient

WATCHED_SLOTS, QUERIED_SLOTS = 150, 100
CHANNEL = "news"


def is_deleted(slot, number):
    return slot % 2 == 1 and number % 2 == 0


class Changes:
    def __init__(self, deployment):
        self.writer = LineClient(deployment.socket(CLIENT_HOST))
        self.publishers = [RedisClient(deployment.tenant_socket(CLIENT_HOST, tenant)) for tenant in TENANTS]
        self.waiters = []  # These are the (tenant, name) pairs for which there are gates.
        self.wanted = self.started = self.acknowledged = 0
        self.repeated = set()  # The messages of these changes may have been published more than once.

    def request(self):
        """Returns the number of a change that has not started yet, and that will be written as soon as possible."""
        self.wanted = self.started + 1
        return self.wanted

    def write_next(self):
        """Writes the change that was requested. After a failure, the next call repeats it."""
        number = self.acknowledged + 1
        if number > self.wanted:
            return
        if self.started == number:
            self.repeated.add(number)
        self.started = number
        # The condition keeps an attempt whose outcome was unknown from being applied as well.
        condition = f"equal last-change {number - 1}" if number > 1 else "if last-change 0"
        reply = self.writer.ask("txn", condition, f"put last-change {number}", *self.operations(number))
        assert reply[0] == b"OK" or number in self.repeated, f"change {number} got the reply {reply}"
        for publisher in self.publishers:
            publisher.ask("PUBLISH", CHANNEL, number)
        self.acknowledged = number

    def operations(self, number):
        for tenant in TENANTS:
            for slot in range(WATCHED_SLOTS):
                yield f"put {tenant}/watched/{slot}/key {number}"
            for slot in range(QUERIED_SLOTS):
                yield f"delete {tenant}/queried/{slot}/key" if is_deleted(slot, number) else f"put {tenant}/queried/{slot}/key {number}"
                if number == 1:  # A deletion then leaves a result that is not empty, and whose keys are all old.
                    yield f"put {tenant}/queried/{slot}/other 0"
            yield f"put {tenant}/events/{number} 1 delete {tenant}/events/{number - 1}"
        for tenant, name in self.waiters:
            yield f"delete {tenant}/gates/{number}/{name} put {tenant}/gates/{number + 1}/{name} closed"
