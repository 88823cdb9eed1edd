"""Runs the protocol examples of raft-kv-line-protocol(7) and compares the replies with the manual. Also runs the watcher program of raft-redis(7)."""

import pathlib
import re
import subprocess

import manual
from cluster import Cluster, wait_for
from kvclient import Connection
from system_python import PYTHON

# These requests take no arguments, so the manual describes only their replies.
WITHOUT_EXAMPLE = {"apps", "diagnose", "generation", "help", "status", "health", "ping", "quit", "whoami"}


def protocol():
    return "".join(map(manual.page, ("line-protocol", "locks", "locks-and-watches", "leases")))


def examples():
    """Returns the manual's examples, each as a list of (request, reply lines). Requests begin in lower case, and replies in upper case."""
    found = []
    for block in manual.blocks(protocol()):
        if not re.match(r".*\n[A-Z]", block):
            continue  # These are shell commands.
        dialogue = []
        for line in block.splitlines():
            if line[0].islower():
                dialogue.append((line, []))
            else:
                dialogue[-1][1].append(line)
        found.append(dialogue)
    return found


class Revisions:
    """Maps the revisions in the manual to the revisions of the test cluster. The mapping must preserve order and equality."""

    def __init__(self):
        self.real = {0: 0}
        self.at = None  # the revision in a watch's last AT line, as (manual, real); not in self.real, because it may belong to no write

    def learn(self, written, real):
        assert self.real.setdefault(written, real) == real, f"{written} is {self.real[written]}, and now {real}"
        order = [self.real[number] for number in sorted(self.real)]
        assert order == sorted(set(order)), f"revisions in another order: {self.real}"

    def translate(self, request):
        """Replaces the manual's revisions after `cas KEY`, `watch PREFIX` and `if KEY` with the real revisions."""
        return re.sub(r"(^(?:cas|watch) \S+ |\bif \S+ )(\d+)", lambda match: match[1] + str(self.real[int(match[2])]), request)


def compare(revisions, written, real):
    """Compares a reply line with the line in the manual. The first number in each line is a revision.
    A TTL need not match: it only has to be positive and at most 30 s."""
    pattern = r"^([A-Z_]+)(?: (\d+))?(.*)$"
    word, number, rest = re.match(pattern, written).groups()
    real_word, real_number, real_rest = re.match(pattern, real).groups()
    if word == "TTL" and rest != " never":
        assert 0 < int(real_rest) <= 30_000 and int(rest) <= 30_000, f"{written}: {real}"
        rest = real_rest
    assert (word, rest, number is None) == (real_word, real_rest, real_number is None), f"the manual has {written}, and here is {real}"
    if word == "AT":
        revisions.at = (number, real_number)
    elif number is not None and (word != "OK" or revisions.at != (number, real_number)):
        revisions.learn(int(number), int(real_number))


def test_the_examples_of_the_manual(env):
    """Every request that takes arguments has an example in raft-kv-line-protocol(7), and each example gets the reply that the manual shows."""
    dialogues = examples()
    requests = {term.split()[0] for term in manual.terms(protocol())} - set(manual.terms(manual.section("line-protocol", "Errors")))
    shown = {request.split()[0] for dialogue in dialogues for request, _ in dialogue}
    assert requests - shown == WITHOUT_EXAMPLE, f"no example: {sorted(requests - shown)}"
    revisions = Revisions()
    with Cluster(env, n_members=3) as cluster, Connection(cluster.socket) as client:
        n = 0
        for dialogue in dialogues:
            for request, answer in dialogue:
                client.send(revisions.translate(request).encode() + b"\n")
                for written in answer:
                    compare(revisions, written, client.receive_line().decode())
                    n += 1
        client.send(b"ping\n")
        assert client.receive_line() == b"PONG", "an answer has more lines than the manual shows"
    env.note(f"{n} lines of answers")


def test_the_watcher_of_the_manual(env):
    """The watcher in raft-redis(7) prints every change, even if the bridge is stopped or killed, or the cluster is recreated."""
    (program,) = (block for block in manual.blocks(manual.page("redis")) if block.startswith("import redis"))
    with Cluster(env, n_members=1) as cluster, open(f"{cluster.dir}/watcher", "w+b") as output:

        def put(key):
            with Connection(cluster.socket) as client:
                assert client.ask("put", f"config/{key}".encode(), b"1")[0] == b"OK"

        def wait_told(*keys):
            expected = [f"b'put' b'config/{key}' b'1'" for key in keys]

            def told():  # Removes duplicates, because the watcher may print a change twice.
                return list(dict.fromkeys(pathlib.Path(output.name).read_text(encoding="ascii").splitlines()))

            wait_for(lambda: told() == expected, f"{keys} to be told")

        put("a")
        command = [PYTHON, "-u", "-c", program.replace("/run/raft/kv.sock", cluster.socket)]
        with subprocess.Popen(command, stdout=output) as watcher:
            try:
                wait_told("a")
                put("b")
                wait_told("a", "b")
                cluster.bridge.stop()
                cluster.bridge.start()
                put("c")
                wait_told("a", "b", "c")
                cluster.bridge.kill()
                cluster.bridge.start()
                put("d")
                wait_told("a", "b", "c", "d")
                cluster.members[1].stop()
                cluster.wipe(1)
                cluster.members[1].start()
                cluster.wait_bridge_moved()
                put("e")
                wait_told("a", "b", "c", "d", "e")
                assert watcher.poll() is None
            finally:
                watcher.kill()
