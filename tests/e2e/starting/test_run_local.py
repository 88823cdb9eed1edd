"""What `make run` starts: a cluster for a person, without systemd."""

import contextlib
import dataclasses
import json
import os
import pathlib
import re
import shlex
import signal
import socket
import subprocess
import sys
import tempfile

import pytest
import curve
import manual
import zmtp
from cluster import Skip, free_ports, wait_for, words_ok, words_value
from deadline import DEADLINE_S
from kvclient import Connection, Pipeline, ask_all, join, run_pipelines, split_reply
from shown_output import expect_shown, shown, wait_shown

# Two runs that start together would both find the default ports free, and one of them would lose its agent or gateway.
pytestmark = pytest.mark.xdist_group("run-local")
ROOT = pathlib.Path(__file__).resolve().parents[3]
SCRIPT = ROOT / "packaging" / "run-local"


class LocalRun:
    """packaging/run-local in a directory; its output goes to a file."""

    def __init__(self, env, directory, nodes):
        self.directory = directory
        self.log = os.path.join(directory, "output")
        command = [str(SCRIPT), "--bin", env.bin, "--nodes", str(nodes), "--dir", os.path.join(directory, "run")]
        with open(self.log, "ab") as output:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    @property
    def socket(self):
        return os.path.join(self.directory, "run", "kv.sock")

    def output(self):
        with open(self.log, encoding="utf-8", errors="replace") as file:
            return file.read()

    def wait_hints(self, runs=1):
        """Waits for the hints of this run, which is the last of `runs` in its directory. Returns the further hints, from the file that they name."""
        wait_for(lambda: self.output().count("stop it all") >= runs, "run-local to print its hints")
        return subprocess.check_output(self.hint("more to try"), shell=True, text=True, timeout=DEADLINE_S)

    def hint(self, title):
        """Returns the command of the latest hint with this title."""
        return re.findall(rf"^  {title}: +(.*?)(?:    .*)?$", self.output(), re.M)[-1]

    def children(self):
        pid = self.process.pid
        with open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as file:
            return [int(word) for word in file.read().split()]

    def ask(self, *words):
        def connected():
            assert self.process.poll() is None, f"run-local ended: {self.output()}"
            try:
                return Connection(self.socket)
            except (FileNotFoundError, ConnectionRefusedError):
                return None

        with wait_for(connected, "the socket of the local bridge") as client:
            return client.ask(*words)

    def stop(self, number):
        children = self.children()
        self.process.send_signal(number)
        code = self.process.wait(DEADLINE_S)
        assert code == 0, f"run-local ended with {code}: {self.output()}"
        left = [pid for pid in children if os.path.exists(f"/proc/{pid}")]
        assert not left, f"processes {left} are left"

    def end(self):
        if self.process.poll() is None:
            self.process.terminate()
            self.process.wait(DEADLINE_S)


def test_run_local_serves_stops_and_keeps_its_data(env):
    """run-local starts members and bridge, says how to talk, stops all on a signal, and uses its data again."""
    if not SCRIPT.exists():
        raise Skip(f"there is no {SCRIPT}")
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as directory:
        for number, stop_signal in enumerate((signal.SIGTERM, signal.SIGINT)):
            local = LocalRun(env, directory, 3)
            try:
                if number:
                    assert words_value(local.ask("get", b"hello"))[1] == b"world"
                words_ok(local.ask("put", b"hello", b"world"))
                # It is printed when run-local has seen the bridge answer, which may be after our answer.
                more = local.wait_hints(number + 1)
                assert len(local.children()) == 6, f"{local.children()}"
                wait_for(lambda: local.output().count("raft-agent is ready") > number, "the agent")
                add, resolve = re.findall(r"(?:add a service|resolve it): +(.*)", more)
                if not number:
                    subprocess.check_output(shlex.split(add))
                assert subprocess.check_output(shlex.split(resolve)) == b"127.0.0.1\n"
                local.stop(stop_signal)
            finally:
                local.end()
        output = local.output()
        for text in ("nc -U", "raftctl", "status", "leader", "raftd@1"):
            assert text in output, f"{text!r} is not in {output}"
        assert re.search(r"in a browser: +http://127\.0\.0\.1:\d+/$", more, re.M), more


def test_run_local_restarts_a_killed_member(env):
    """The hint restarts a killed member, also for a second time. The member catches up, and Ctrl-C stops it with the others."""
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as directory:
        local = LocalRun(env, directory, 3)
        dump = [f"{env.bin}/raftctl", "--config", f"{directory}/run/raft.conf", "dump", "--id", "2"]
        try:
            local.wait_hints()
            pid = re.search(r"of the leader .* 2: (\d+)", local.output())[1]
            for number in range(2):
                os.kill(int(pid), signal.SIGKILL)
                advice = wait_for(lambda: re.search(rf"member 2 \(pid {pid}\) was killed by SIGKILL; .*: (.*)\n", local.output()), "the report")[1]
                assert advice == local.hint("restart it")
                wait_for(lambda: local.ask("put", f"missed-{number}", "1")[0] == b"OK", "a write without the member")
                subprocess.run(advice, shell=True, check=True, timeout=DEADLINE_S)
                [pid] = wait_for(lambda: re.findall(r"restarted member 2 \(pid (\d+)\)", local.output())[number:], "the restart")
                wait_for(lambda: b"missed-%d" % number in subprocess.run(dump, capture_output=True, check=False).stdout, "the member to catch up")
            subprocess.run(advice, shell=True, check=True, timeout=DEADLINE_S)
            wait_for(lambda: "nothing to restart" in local.output(), "the reply to a needless restart")
            assert int(pid) in local.children() and len(local.children()) == 6
            local.stop(signal.SIGINT)
        finally:
            local.end()


@pytest.mark.quick
def test_run_local_encrypts_and_survives_a_killed_leader(env):
    """Every port of run-local requires keys. A bulk import loses nothing when the leader is killed in the middle of it."""
    pairs = [(b"import/%05d" % k, (b"%d " % k) * (20 + k % 80)) for k in range(30000)]
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as directory:
        config = pathlib.Path(directory, "run", "raft.conf")

        def leader_pid():
            said = subprocess.run([f"{env.bin}/raftctl", "--config", config, "status", "--json"], capture_output=True, timeout=DEADLINE_S, check=False)
            members = json.loads(said.stdout)["members"]
            listed = subprocess.run([*said.args[:3], "member", "list", "--json"], capture_output=True, timeout=DEADLINE_S, check=False)
            if listed.returncode != 0 or [member["role"] for member in json.loads(listed.stdout)["members"]] != 5 * ["voter"]:
                return None
            return next((member["pid"] for member in members if member.get("role") == "leader"), None)

        local = LocalRun(env, directory, 5)
        try:
            words_ok(local.ask("put", b"hello", b"world"))
            endpoints = re.findall(r"^(?:peer|client) = (.*)$", config.read_text(encoding="utf-8"), re.M)
            assert len(endpoints) == 10, endpoints
            for endpoint in endpoints:
                with zmtp.connect(endpoint) as connection, connection.makefile("rb") as greeting:
                    connection.sendall(curve.GREETING)
                    assert b"CURVE" in greeting.read(len(curve.GREETING)), endpoint

            victim = wait_for(leader_pid, "five voters and a leader", interval=0.05)
            assert victim in local.children()
            replies = []

            def take(_pipeline, _tag, line):
                replies.append(words_ok(split_reply(line)))
                if len(replies) == len(pairs) // 3:
                    os.kill(victim, signal.SIGKILL)

            pipelines = [Pipeline(local.socket, depth=500) for _ in range(20)]
            for k, pipeline in enumerate(pipelines):
                pipeline.give([(key, join("put", key, value)) for key, value in pairs[k :: len(pipelines)]])
            run_pipelines(pipelines, take, timeout=120)
            for pipeline in pipelines:
                pipeline.close()
            assert len(set(replies)) == len(pairs)
            found = ask_all(local.socket, [join("get", key) for key, _ in pairs])
            assert [words_value(words)[1] for words in found] == [value for _, value in pairs]
            wait_for(lambda: f"(pid {victim}) was killed by SIGKILL" in local.output(), "run-local to report the kill")
            local.stop(signal.SIGTERM)
        finally:
            local.end()


def type_session(name):
    """Sends the lowercase lines of a session that the manual shows, and returns them together with the real replies."""
    requests = [line + "\n" for line in shown(name).splitlines() if line[0].islower()]
    with socket.socket(socket.AF_UNIX) as client, client.makefile(encoding="utf-8") as replies:
        client.connect("build/run/kv.sock")
        session = ""
        for request in requests:
            client.sendall(request.encode())
            session += request + replies.readline()
    return session


def test_getting_started(env, monkeypatch):
    """The README's first steps and those of docs/guides/getting-started.md print what these pages show, including the failover."""
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as directory:
        pathlib.Path(directory, "build").mkdir()
        for name in ("raftd", "raft-bridge", "raft-agent", "raft-http", "raftctl"):
            pathlib.Path(directory, "build", name).symlink_to(os.path.abspath(f"{env.bin}/{name}"))
        monkeypatch.chdir(directory)
        [status_command] = manual.commands("getting-started", "Watch a failover")

        def status():
            return subprocess.run(status_command.split(), capture_output=True, text=True, timeout=DEADLINE_S, check=False).stdout

        local = LocalRun(dataclasses.replace(env, bin="build"), "build", 5)
        try:
            wait_for(lambda: "stop it all" in local.output(), "run-local to print its suggestions")
            suggestions = re.search(r"^ *talk to it.*stop it all[^\n]*", local.output(), re.M | re.S)[0]
            expect_shown("getting-started-suggestions", suggestions)
            wait_shown("readme-session", lambda: type_session("readme-session"))
            wait_shown("getting-started-session", lambda: type_session("getting-started-session"))
            wait_shown("getting-started-status", status)

            leader = wait_for(lambda: re.match(r"cluster \w+: leader (\d)", status()), "a leader")[1]
            os.kill(int(re.search(rf"[( ]{leader}: (\d+)", suggestions)[1]), signal.SIGKILL)
            wait_shown("getting-started-failover", status)
            program = manual.block("getting-started", "Connect a program", "import socket").replace("/run/raft/kv.sock", "build/run/kv.sock")
            wait_shown("getting-started-program", lambda: subprocess.check_output([sys.executable, "-c", program], text=True, timeout=DEADLINE_S))
            local.stop(signal.SIGTERM)
        finally:
            local.end()


def test_run_local_prints_its_suggestions_last(env, tmp_path):
    """The suggestions follow the log lines of the start, also if the gateway, the agent or a member is slow to start."""
    for program in ("raftd", "raft-bridge", "raft-http", "raft-agent", "raftctl"):
        delay = {"raft-http": "sleep 2", "raft-agent": "sleep 3", "raftd": '[ "$4" != 3 ] || sleep 1'}.get(program, "")
        (tmp_path / program).write_text(f'#!/bin/sh\n{delay}\nexec {shlex.quote(env.bin)}/{program} "$@"\n', encoding="utf-8")
        (tmp_path / program).chmod(0o755)
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as directory:
        local = LocalRun(dataclasses.replace(env, bin=str(tmp_path)), directory, 3)
        try:
            wait_for(lambda: "stop it all" in local.output(), "run-local to print its suggestions")
            before, _, after = local.output().partition("talk to it")
            assert "raft-http is ready" in before and "raft-agent is ready" in before and before.count("became a voter") == 2, before
            assert after.strip().splitlines()[-1].lstrip().startswith("stop it all"), after
            local.stop(signal.SIGTERM)
        finally:
            local.end()


def test_run_local_waits_for_its_raftctl_when_it_stops(env):
    """A signal during the start leaves no raftctl behind. The stand-in sends that signal itself, so it always arrives while the stand-in runs."""
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as directory:
        programs, ended = pathlib.Path(directory, "bin"), pathlib.Path(directory, "ended")
        programs.mkdir()
        for name in ("raftd", "raft-bridge", "raft-agent", "raft-http"):
            (programs / name).symlink_to(os.path.abspath(f"{env.bin}/{name}"))
        (programs / "raftctl").write_text(f'#!/bin/sh\ncase "$*" in *"member list"*) kill $PPID; sleep 1; : >{ended};; esac\n'
                                          f'exec {shlex.quote(env.bin)}/raftctl "$@"\n', encoding="utf-8")
        (programs / "raftctl").chmod(0o755)
        local = LocalRun(dataclasses.replace(env, bin=str(programs)), directory, 1)
        try:
            assert local.process.wait(DEADLINE_S) == 0 and ended.exists(), local.output()
        finally:
            local.end()


def test_run_local_starts_the_members_of_its_configuration(env):
    """After a member was replaced, the next run starts the new one, with all data."""
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as directory:
        folder = os.path.join(directory, "run")
        config = os.path.join(folder, "raft.conf")
        endpoints = [f"tcp://127.0.0.1:{port}" for port in free_ports(2)]

        def raftctl(*words):
            subprocess.run([f"{env.bin}/raftctl", "--config", config, *words], check=True, capture_output=True, timeout=DEADLINE_S)

        local = LocalRun(env, directory, 1)
        try:
            words_ok(local.ask("put", b"hello", b"world"))
            wait_for(lambda: "stop it all" in local.output(), "run-local to finish its start, during which it edits raft.conf")
            with open(config, "a", encoding="utf-8") as file:
                file.write("\n[member 5]\npeer = {}\nclient = {}\n".format(*endpoints))
            os.mkdir(os.path.join(folder, "data", "5"))
            raftctl("key", "new", "member", "5")
            with open(local.log, "ab") as output:
                added = subprocess.Popen([f"{env.bin}/raftd", "--config", config, "--id", "5"], stdout=output, stderr=output)
            try:
                raftctl("--timeout", "30000", "member", "replace", "1", "5", *endpoints)
                raftctl("init", "--from-cluster")
            finally:
                added.terminate()
                added.wait(DEADLINE_S)
            local.stop(signal.SIGTERM)
        finally:
            local.end()
        local = LocalRun(env, directory, 1)
        try:
            assert words_value(local.ask("get", b"hello"))[1] == b"world"
            local.stop(signal.SIGTERM)
        finally:
            local.end()


def test_run_local_names_no_page_of_another_program(env):
    """The port of the page was free when the configuration was written, and is taken later."""
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as directory, socket.socket() as other:
        for number in range(2):
            local = LocalRun(env, directory, 1)
            try:
                more = local.wait_hints(number + 1)
                local.stop(signal.SIGTERM)
            finally:
                local.end()
            if number == 0:
                port = int(re.search(r"browser: +http://127\.0\.0\.1:(\d+)/", more).group(1))
                other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                other.bind(("127.0.0.1", port))
                other.listen()
        assert f"no page: another program uses port {port}" in more and not re.search("browser: +http://", more), more


def test_run_local_in_a_folder_with_blanks_and_marks(env):
    """A folder may be called what people call folders; what run-local says to type can be typed."""
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as parent:
        directory = os.path.join(parent, "it's #1; new")
        os.mkdir(directory)
        for number in range(2):
            local = LocalRun(env, directory, 1)
            try:
                words_ok(local.ask("put", b"hello", b"world"))
                local.wait_hints(number + 1)
                status = subprocess.run(local.hint("who leads"), shell=True, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
                assert status.stdout.startswith("cluster local: leader 1"), status
                local.stop(signal.SIGTERM)
            finally:
                local.end()
        line = next(line for line in local.output().splitlines() if "nc -U" in line)
        path = shlex.split(line.split("then type")[0])[-1]
        assert os.path.abspath(path) == local.socket, f"{line!r} names {path}"


def test_run_local_prints_curl_commands_that_work(env):
    """The printed put and get work in any folder, also in a second cluster, which finds the gateway's usual port taken."""
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as parent, contextlib.ExitStack() as running:
        for name in ("first", "it's #2; $new"):
            os.mkdir(os.path.join(parent, name))
            local = LocalRun(env, os.path.join(parent, name), 1)
            running.callback(local.end)
            more = local.wait_hints()
            wait_for(lambda: "raft-http is ready" in local.output(), "the gateway")
            assert local.ask("get", b"hello") == [b"NOT_FOUND"]
            commands = re.findall(r"over HTTP: +(curl .*)", more)
            replies = [subprocess.run(command, shell=True, cwd="/", capture_output=True, timeout=DEADLINE_S, check=True).stdout.strip() for command in commands]
            assert replies == [b"true", b"world"], f"{replies} {local.output()}"
            page, token = re.search(r"browse the keys: +(\S+)#token=(\S+)", more).groups()
            assert os.stat(f"{local.directory}/run/more.txt").st_mode & 0o077 == 0, "others can read the token"
            assert b"names" in subprocess.check_output(["curl", "-fsSH", f"X-Consul-Token: {token}", f"{page}api/folder"], timeout=DEADLINE_S)
            assert words_value(local.ask("get", b"hello"))[1] == b"world"


def test_run_local_prints_a_redis_address_that_works(env):
    """The printed command works in any folder. A later run keeps the password, and moves the port if another program has taken it."""
    with tempfile.TemporaryDirectory(prefix="raft-e2e-it's $") as directory, contextlib.ExitStack() as stack:
        passwords = set()
        for number in range(2):
            local = LocalRun(env, directory, 1)
            stack.callback(local.end)
            more = local.wait_hints(number + 1)
            port = int(re.search(r"Redis address: +redis://demo:PASSWORD@127\.0\.0\.1:(\d+) ", more)[1])
            command = re.search(r"try it: +(.*)", more)[1]
            for words in (command, command.replace(" set ", " -n 1 set ")):
                assert subprocess.check_output(words, shell=True, cwd="/", timeout=DEADLINE_S) == b"OK\n"
            assert words_value(local.ask("get", b"demo/hello"))[1] == b"world"
            passwords.add(pathlib.Path(directory, "run/private/demo.password").read_text(encoding="ascii").strip())
            local.stop(signal.SIGTERM)
            stack.enter_context(socket.create_server(("127.0.0.1", port)))
        [password] = passwords
        assert password not in local.output() + more


def test_run_local_stopped_while_it_starts_leaves_nobody(env):
    """Ctrl-C in the moment in which a process begins: it is stopped as well, and is gone when run-local is."""
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as directory:
        for _ in range(3):
            local = LocalRun(env, directory, 1)
            try:
                wait_for(local.children, "the first process", interval=0.0001)
                local.stop(signal.SIGINT)
            finally:
                local.end()


def dry_make(*words):
    """What make would do, as in a shell that calls it for the first time."""
    environ = {name: text for name, text in os.environ.items() if name not in ("MAKEFLAGS", "MAKELEVEL", "BUILD", "SAN", "CFLAGS")}
    command = ["make", "-C", str(ROOT), "--no-print-directory", "--dry-run", "--always-make", "V=1", *words]
    result = subprocess.run(command, env=environ, check=True, capture_output=True, text=True, timeout=DEADLINE_S)
    return result.stdout.strip().splitlines()


def test_make_with_blanks_in_paths():
    """make run takes a DIR with a blank, and the tree may lie below a folder with one."""
    last = dry_make("run", "DIR=my data")[-1]
    assert shlex.split(last)[-2:] == ["--dir", "my data"], last
    last = dry_make("CURDIR=/my trees/raft-kv", "build/obj/kv/store/ring.o")[-1]
    assert "-ffile-prefix-map=/my trees/raft-kv=." in shlex.split(last), last


@pytest.mark.expensive
def test_the_advice_for_a_moved_directory(env):
    """The data survive the removal of the file that the message names."""
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as old, tempfile.TemporaryDirectory(prefix="raft-e2e-") as new, contextlib.ExitStack() as stack:

        def start(directory):
            local = LocalRun(env, directory, 1)
            stack.callback(local.end)
            return local

        first = start(old)
        words_ok(first.ask("put", "k", "v"))
        first.end()
        os.rename(f"{old}/run", f"{new}/run")
        rejected = start(new)
        rejected.process.wait(DEADLINE_S)
        os.remove(re.search(r"(\S+) was written for another directory", rejected.output())[1])
        assert words_value(start(new).ask("get", "k"))[1] == b"v"
