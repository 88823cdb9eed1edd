"""Services that run a shell script on a booted host, and record the variable MODE at each start. Many threads can use them at once."""

import functools
import re
import threading
import time

from booted.connected_services import add_service, eventually, listed, put

RUNS = "exec sleep infinity"
CRASHES = "test $MODE != bad && exec sleep infinity"
FAILS_AT_STOP = "trap 'exit 143' TERM; touch $FILE.ready; sleep infinity & wait"
FAILED = "has failed|the reload will be tried again"
LIST_INTERVAL_S = 0.5
CONNECTING = threading.Lock()  # Each `connect` reloads systemd, which answers nobody meanwhile.

# These are the arguments of Service for each way in which MODE=bad can break a unit.
DAEMON = "(test $MODE = bad || exec sleep infinity; sleep 1) &"
NOTIFY = "Type=notify\nNotifyAccess=all"
FAILURES = {
    "start": (RUNS, "ExecStartPre=test ${MODE} != bad"),
    "crash": (CRASHES,),
    "exit": ("test $MODE = bad || exec sleep infinity",),
    "signal": ("test $MODE = bad && kill $$; exec sleep infinity",),
    "backoff": (CRASHES, "Restart=always", "RestartSec=1h"),
    "loop": (f"{CRASHES}; sleep 2; exit 1", "Restart=always", "RestartSec=0"),
    "limit": (CRASHES, "Restart=always", "RestartMode=direct", "[Unit]", "StartLimitIntervalSec=1h"),  # systemd 254 introduces the mode.
    "unready": (f"test $MODE != bad || exit 1; systemd-notify --ready; {RUNS}", NOTIFY, "Restart=always", "RestartSec=2"),
    "orderly": (f"systemd-notify --ready; {CRASHES}; sleep 1; systemd-notify STOPPING=1; exit 1", NOTIFY),
    "condition": (RUNS, "ExecCondition=test ${MODE} != bad"),
    "forking": (DAEMON, "Type=forking", "GuessMainPID=no"),
    "script": (DAEMON, "Type=forking", "GuessMainPID=no", "RemainAfterExit=yes"),  # This is what systemd makes of an init script.
}


class SharedList:
    """Answers all waiting threads with one call of `connect --list`, which has begun after they asked."""

    def __init__(self, host):
        self.host, self.lock, self.began, self.result = host, threading.Lock(), 0, None

    def read(self):
        asked = time.monotonic()
        with self.lock:
            if self.began <= asked:
                time.sleep(max(0, self.began + LIST_INTERVAL_S - time.monotonic()))
                self.began = time.monotonic()
                self.result = eventually(lambda: listed(self.host), "the list")
            return self.result


shared_list = functools.cache(SharedList)


class Service:
    """The script finds the path /run/NAME in $FILE. `lines` are settings of the section [Service], unless they open another one."""

    def __init__(self, host, name, script, *lines, prefix=None):
        self.host, self.name, self.prefix, self.sync = host, name, prefix or f"{name}/", f"raft-sync@{name}"
        self.file("starts").touch()
        host.path(f"/usr/local/bin/{name}").write_text(f"FILE=/run/{name}\necho ${{MODE:-none}} >>$FILE.starts\n{script}\n")
        # With Type=exec, a script that fails at once would sometimes fail its start too, which sync repeats.
        add_service(host, name, "Type=simple", "DynamicUser=no", "ExecStart=", f"ExecStart=sh /usr/local/bin/{name}", *lines)

    @property
    def directory(self):
        return self.host.path(f"/var/lib/raft-sync/{self.name}")

    def file(self, suffix):
        return self.host.path(f"/run/{self.name}.{suffix}")

    def systemctl(self, *words, check=True):
        return self.host.systemctl(*words, self.name, check=check)

    def show(self, name):
        return self.host.show(self.name, name)

    def connect(self, *options, program="raftctl", trial="5s"):
        """Connects the service with --format env, to a prefix that has MODE=good. With trial=None, it passes no --trial."""
        self.put("good")
        with CONNECTING:
            self.host.run(program, "connect", self.name, self.prefix, "--format", "env", *(["--trial", trial] if trial else []), *options)
        return self

    def start(self):
        n_starts = len(self.starts())
        self.systemctl("start")
        eventually(lambda: len(self.starts()) > n_starts, f"{self.name} to start")
        return self

    def put(self, mode):
        put(self.host, self.prefix, {"MODE": mode})

    def change(self, mode):
        """Returns when sync has replaced the files."""
        self.put(mode)
        eventually(lambda: self.mode_in_files() == mode, f"the files of {self.name} to have {mode}")

    def mode_in_files(self):
        return re.search('MODE="(.*)"', (self.directory / "current/env").read_text())[1]

    def starts(self):
        return self.file("starts").read_text().split()

    def wait_start(self, mode):
        eventually(lambda: self.starts()[-1:] == [mode], f"{self.name} to start with {mode}")

    def wait_state(self, state):
        eventually(lambda: self.show("ActiveState") == state, f"{self.name} to be {state}")

    def row(self):
        rows = shared_list(self.host).read()["connections"]
        return next((row for row in rows if row["unit"] == f"{self.name}.service"), {"status": "", "up_to_date": None})

    def has_turn(self):
        return any(turn["unit"] == f"{self.name}.service" for turn in shared_list(self.host).read()["turns"])

    def wait_listed(self, pattern, up_to_date):
        row = {}

        def is_shown():
            row.update(self.row())
            return row["up_to_date"] == up_to_date and re.search(pattern, row["status"])

        try:
            eventually(is_shown, f"the list to show {pattern!r} for {self.name}")
        except TimeoutError as error:
            raise TimeoutError(f"{error}. It shows {row.get('status')!r}") from None

    def wait_behind(self, pattern):
        self.wait_listed(pattern, False)

    def wait_up_to_date(self, remark=r"revision \d+$"):
        self.wait_listed(remark, True)

    def wait_steady(self, mode):
        self.wait_start(mode)
        self.wait_up_to_date()
        assert self.show("SubState") == "running"


def requires(name):
    """Returns the lines for a unit that needs this service."""
    return f"[Unit]\nRequires={name}.service\nAfter={name}.service\n[Service]"


def start_slow_dependent(service):
    """Returns a unit that delays each stop or restart of the service, until its own file `end` exists."""
    name = f"{service.name}-slow"
    stop = f"ExecStop=sh -c 'until test -e /run/{name}.end; do sleep 0.5; done'"
    return Service(service.host, name, RUNS, requires(service.name), stop).start()


def pair(host, name, script, *lines):
    """Returns two services on one prefix, which take turns as two hosts do."""
    return [Service(host, f"{name}-{letter}", script, *lines, prefix=f"{name}/") for letter in "ab"]


def find_canary(services, mode):
    """Returns the service that has started with this mode, and the other one."""
    first = eventually(lambda: next((service for service in services if mode in service.starts()), None), f"a start with {mode}")
    return first, next(service for service in services if service is not first)
