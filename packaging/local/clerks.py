"""Clerks who work in parallel with the sample student-register, and record each request with its reply."""

from __future__ import annotations

import dataclasses
import datetime
import pathlib
import random
import runpy
import threading

SAMPLE = runpy.run_path(str(pathlib.Path(__file__).resolve().parents[1] / "examples/student-register/student-register"))
ROLLS = range(1001, 1026)
STREETS = ("Main Street", "Mill Lane", "King's Road", "Rue de l'École", 'the "Old Yard"')


@dataclasses.dataclass(frozen=True)
class Request:
    time: datetime.datetime
    clerk: str
    member: int
    line: str
    reply: list[str]
    floor: int  # The newest revision that any clerk had seen acknowledged when this request was sent.

    @property
    def is_acknowledged_write(self) -> bool:
        return self.reply[0] == "OK"

    def __str__(self) -> str:
        reply = self.reply if self.reply[0] != "VALUE" else [*self.reply[:2], SAMPLE["quoted"](self.reply[2])]
        return f"{self.time.time().isoformat('milliseconds')}  {self.clerk:8}  member {self.member}  {self.line}  ->  {' '.join(reply)}"


class Office:
    """The sockets of the members' bridges, by member id, and all requests that were sent to them, in the order of their replies."""

    def __init__(self, sockets: dict[int, str]) -> None:
        self.sockets = sockets
        self.requests: list[Request] = []
        self.newest = 0
        self.lock = threading.Lock()

    def send(self, clerk: str, member: int, *words: str) -> list[str]:
        floor = self.newest
        store = SAMPLE["Store"](self.sockets[member])
        reply: list[str] = store.ask(*words)
        store.close()
        with self.lock:
            request = Request(datetime.datetime.now(), clerk, member, " ".join(words), reply, floor)
            self.requests.append(request)
            if request.is_acknowledged_write:
                self.newest = max(self.newest, int(reply[1]))
        return reply


class Clerk(threading.Thread):
    """Does random tasks with a pause between them, until it is dismissed. The clerk itself replaces the register's connection."""

    def __init__(self, office: Office, name: str, pause_s: float) -> None:
        super().__init__(name=name, daemon=True)
        self.office, self.pause_s = office, pause_s
        self.dismissed = threading.Event()
        self.register = SAMPLE["Register"](None, name)
        self.register.store = self
        self.failure: Exception | None = None

    def ask(self, *words: str) -> list[str]:
        """Sends each request, and each repetition of it, to a random member."""
        return self.office.send(self.name, random.choice(list(self.office.sockets)), *words)

    def do_task(self, roll: int) -> None:
        fields = {"address": f"{random.randint(1, 999)} {random.choice(STREETS)}", "phone": f"555-{random.randrange(10000):04}"}
        task = random.choice(("register", "register", "fill", "change", "change", "show", "show", "delete"))
        if task == "fill":
            self.register.update(roll, fields)
        elif task == "change":
            self.register.update(roll, dict([random.choice(list(fields.items()))]))
        else:
            getattr(self.register, task)(roll)

    def run(self) -> None:
        while not self.dismissed.wait(self.pause_s):
            try:
                self.do_task(random.choice(ROLLS))
            except SAMPLE["Refused"]:
                pass  # The student does not exist, or the cluster has no quorum. The office has recorded the replies.
            except Exception as error:
                self.failure = error
                return

    def finish(self) -> None:
        """Waits for the end of the current task, and raises the exception that has ended the clerk, if there is one."""
        self.dismissed.set()
        self.join()
        if self.failure is not None:
            raise self.failure
