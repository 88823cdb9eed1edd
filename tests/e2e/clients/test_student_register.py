"""The student register of packaging/examples: many clerks against seven members, one bridge for each, while members die."""

import datetime
import json
import pathlib
import random
import re
import socket
import subprocess
import sys

import pytest
from cluster import Cluster, wait_for
from deadline import DEADLINE_S

PACKAGING = pathlib.Path(__file__).resolve().parents[3] / "packaging"
sys.path.append(str(PACKAGING))
from local.audit import Difference, audit
from local.clerks import SAMPLE, Clerk, Office, Request
from local.members import read_copies

PROGRAM = PACKAGING / "examples/student-register/student-register"
MEMBERS, CLERKS, KILLS = 7, 12, 4
REQUESTS_PER_KILL = 1000


@pytest.mark.elections
@pytest.mark.expensive
def test_many_clerks_while_members_die(env):
    """Seven members, clerks at random bridges, members killed: all agree, and all logs tell one story that explains the store."""
    rng = random.Random(7)
    with Cluster(env, n_members=MEMBERS) as cluster:
        office = Office({1: cluster.socket} | {k: cluster.add_bridge(f"bridge-{k}")[1] for k in range(2, MEMBERS + 1)})
        clerks = [Clerk(office, f"clerk-{k}", pause_s=0) for k in range(CLERKS)]
        try:
            for clerk in clerks:
                clerk.start()
            for number in range(KILLS):
                victim = cluster.wait_leader() if number % 2 == 0 else rng.choice(cluster.ids)
                cluster.members[victim].kill()
                cluster.members[victim].start()
                goal = len(office.requests) + REQUESTS_PER_KILL
                wait_for(lambda: len(office.requests) >= goal, "the clerks to go on")
        finally:
            for clerk in clerks:
                clerk.dismissed.set()
        for clerk in clerks:
            clerk.finish()
        assert not [str(request) for request in office.requests if request.reply[0] == "ERR"]
        logs, dumps = wait_for(lambda: read_copies(cluster.raftctl_command(), cluster.ids), "the logs of all members, with no election between them")
        audit(office.requests, logs, dumps)
        env.note(f"{len(office.requests)} requests of clerks, {len(logs[1].splitlines())} entries")


# Entry 2 is repeated as entry 3, and entry 4 has lost against it. Of the two puts in doubt, the first was executed. A no-op has replaced
# the second in its session, whose next write is entry 7.
HISTORY = {
    "log": "1 1 T 8:1 nothing\n2 1 T 9:1 cas a 0 x\n3 1 T 9:1 cas a 0 x\n4 1 T 9:2 cas a 0 y\n5 1 T 9:3 put b z\n6 1 T 9:4 put c v\n7 1 T 8:2 delete c\n8 2 T - leader\n",
    "dump": "2 put a x\n5 put b z\n",
    "requests": "0 get a: NOT_FOUND\n0 cas a 0 x: OK 2\n2 cas a 0 y: MISMATCH 2\n2 put b z: ERR unknown\n2 put d z: ERR unknown\n"
    "2 put c v: OK 6\n6 get c: VALUE 6 v\n6 delete c: OK 7\n7 get a: VALUE 2 x\n",
}


def audit_history(part="", old="", new="", members=(1, 2)):
    """Audits HISTORY after a replacement in one of its parts. Each of its requests begins with the newest revision that was acknowledged before."""
    changed = {name: text.replace(old, new) if name == part else text for name, text in HISTORY.items()}
    requests = [Request(datetime.datetime.now(), "clerk", 1, line, reply.split(), int(floor))
                for floor, line, reply in re.findall(r"(\d+) (.*): (.*)", changed["requests"])]
    return audit(requests, *({k: (changed if k in members else HISTORY)[name] for k in (1, 2)} for name in ("log", "dump")))


def test_the_audit_finds_planted_differences():
    """The audit accepts writes in doubt with either outcome, and names each kind of difference."""
    assert audit_history() == 1
    for message, *change in [
        ("the logs differ", "log", "cas a 0 y", "cas a 0 w", [2]),
        ("the logs differ", "log", "7 1 T 8:2 delete c\n", "", [2]),
        ("the registers differ", "dump", "b z", "b w", [2]),
        ("acknowledged change is lost", "log", "7 1 T 8:2 delete c\n", ""),
        ("acknowledged change is lost", "log", "put c v", "put c w"),
        ("entry 5 .* rejected", "requests", "b z: ERR unknown", "b z: ERR no_quorum"),
        ("entry 8 .* twice", "log", "- leader", "9:5 put b z"),
        ("the register has None .* of a", "dump", "2 put a x\n", ""),
        ("the register has .* of c", "dump", "b z\n", "b z\n6 put c v\n"),
        ("stale", "requests", "6 get c", "7 get c"),
        ("stale", "requests", "0 get a", "2 get a"),
        ("wrong value", "requests", "VALUE 2 x", "VALUE 2 y"),
    ]:
        with pytest.raises(Difference, match=message):
            audit_history(*change)


def test_the_program_as_a_clerk_types_it(env):
    """Register, fill in, change a field, show, delete; what cannot be done is said and changes nothing."""
    with Cluster(env, n_members=3) as cluster:

        def clerk(*words):
            command = [sys.executable, str(PROGRAM), "--socket", cluster.socket, *words]
            return subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)

        assert clerk("register", "4711").returncode == 0
        assert "registered already" in clerk("register", "4711").stderr
        assert clerk("fill", "4711", '12 "Main" Street\\\n', "555-0199").returncode == 0
        assert clerk("change", "4711", "phone", "555-0123 ü\u0092").returncode == 0
        shown = clerk("show", "4711")
        assert json.loads(shown.stdout) == {"address": '12 "Main" Street\\\n', "phone": "555-0123 ü\u0092"}, shown
        assert clerk("delete", "4711").returncode == 0
        for verb in (("delete",), ("show",), ("change",)):
            words = (*verb, "4711") if verb != ("change",) else ("change", "4711", "phone", "1")
            result = clerk(*words)
            assert result.returncode == 1 and "not registered" in result.stderr, result


@pytest.mark.parametrize("name, reason", [("missing", "No such file"), ("stale", "Connection refused"), (120 * "x", "too long")], ids=["missing", "stale", "long"])
def test_the_register_says_why_it_cannot_connect(tmp_path, monkeypatch, name, reason):
    """The message names the socket and the reason. It does not call the outcome unknown, because nothing was sent."""
    monkeypatch.chdir(tmp_path)
    with socket.socket(socket.AF_UNIX) as stale:
        stale.bind("stale")
    command = [sys.executable, PROGRAM, "--socket", name, "register", "1"]
    result = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert result.returncode == 1 and result.stderr.startswith(f"student-register: cannot connect to {name}: "), result
    assert reason in result.stderr and "unknown" not in result.stderr, result


def test_the_register_reports_a_write_in_doubt(tmp_path, monkeypatch):
    """If the bridge dies after it has received a write, the failed attempts to reconnect do not hide that the outcome is unknown."""
    monkeypatch.chdir(tmp_path)
    with socket.create_server("kv.sock", family=socket.AF_UNIX) as server:
        server.settimeout(DEADLINE_S)
        clerk = subprocess.Popen([sys.executable, PROGRAM, "--socket", "kv.sock", "register", "1"], stderr=subprocess.PIPE, text=True)
        connection, _ = server.accept()
    with connection:
        assert connection.recv(100).startswith(b"cas student/1 ")
    message = clerk.communicate(timeout=DEADLINE_S)[1]
    assert clerk.returncode == 1 and "cannot connect to kv.sock" in message and "outcome is unknown" in message, message


def test_a_restart_of_the_bridge_is_waited_for(env):
    """A bridge without systemd has no socket while it restarts: the register asks again until the next one answers."""
    with Cluster(env, n_members=1) as cluster:
        register = SAMPLE["Register"](cluster.socket)
        register.register(4711)
        cluster.bridge.stop()
        ask = register.store.ask

        def ask_and_start(*words):
            answer = ask(*words)
            if not cluster.bridge.running():
                cluster.bridge.start(wait=False)
            return answer

        register.store.ask = ask_and_start
        register.update(4711, {"phone": "555-0199"})
        assert register.show(4711) == {"phone": "555-0199"}
        register.store.close()
