"""Measures for how long each host had a quorum. The deadlines of the quiet tenants count only that time.

A witness sends a probe at each tick of the observer, and its clock advances only when the probe succeeds promptly. The clock therefore
stands still during a fault, and also while the test machine starves the cluster or the observer."""

import time

from observer import HttpStream, LineStream

PROMPT_S = 2  # A probe counts if it is answered within this time after the previous one was answered.
STEP_MAX_S = 1  # One probe advances the clock by no more than this, so the clock runs slowly while the replies are slow.
AFTERMATH_S = 10  # An interruption excuses errors for this long.
FOREWARNING_S = 2  # A client may notice a fault this much earlier than the witness does.


class Witness:
    def __init__(self, name, path):
        super().__init__(name, path)
        self.served = 0  # This is the clock, in seconds.
        self.interrupted = 0  # This is what the clock showed at the last interruption.
        self.is_suspended = False  # A fault sets this while small requests succeed, but prove nothing about others.
        self.dependents = []  # An interruption of this witness also interrupts these.
        self.suspicions = []
        self.sent = self.previous_sent = self.answered = time.monotonic()
        self.is_probing = False

    def now(self):
        """Returns the most that the clock can show for the present moment, once the next probe has succeeded."""
        return self.served + min(time.monotonic() - self.previous_sent, STEP_MAX_S)

    def is_steady(self):
        return self.served - self.interrupted >= AFTERMATH_S

    def suspect(self, text):
        """Fails the test soon, unless an interruption shortly before or after this moment explains the event."""
        if self.is_steady():
            self.suspicions.append((self.served + FOREWARNING_S, text))

    def interrupt(self):
        self.interrupted = self.served
        self.suspicions.clear()
        for witness in self.dependents:
            witness.interrupt()

    def on_connect(self):
        self.is_probing = False

    def on_hangup(self):
        self.interrupt()

    def on_outcome(self, has_succeeded):
        now = time.monotonic()
        if has_succeeded and now - self.answered < PROMPT_S and not self.is_suspended:
            self.served += min(self.sent - self.previous_sent, STEP_MAX_S)
        else:
            self.interrupt()
        self.previous_sent, self.answered, self.is_probing = self.sent, now, False

    def tick(self):
        if time.monotonic() - self.answered >= PROMPT_S:
            self.interrupt()
        for deadline, text in self.suspicions:
            assert self.served < deadline, f"{text}, although {self.name} had been serving for {self.served - self.interrupted:.0f} s without a break"
        if self.socket is not None and not self.is_probing:
            self.sent, self.is_probing = time.monotonic(), True
            self.probe()


class BridgeWitness(Witness, LineStream):
    """A probe is a write and a read, because locks need commits and watches need confirmed reads."""

    def probe(self):
        self.replies = []
        self.send(b"put probe 1\nget probe\n")

    def on_reply(self, reply):
        self.replies.append(reply[0])
        if len(self.replies) == 2:
            self.on_outcome(self.replies == [b"OK", b"VALUE"])


class GatewayWitness(Witness, HttpStream):
    def probe(self):
        self.ask("kv/probe?consistent")

    def on_reply(self, reply):
        self.on_outcome(reply[0] == 200)
