"""Tests `raftctl lock`, which runs a command while it holds a key."""

import os
import pathlib
import pty
import signal
import socket
import subprocess
import sys

import pytest
from cluster import Cluster, wait_for, words_ok
from deadline import DEADLINE_S
from namespaces.hosts import unshare
from scrape import Metrics

ONCE_A_DAY = pathlib.Path(__file__).resolve().parents[3] / "packaging/examples/locks/once-a-day"
# A shell that ends on SIGTERM. It starts a child and a detached process, which both ignore SIGTERM.
STUBBORN_JOB = '''
exec >/dev/null 2>&1
program='trap "" TERM; echo $$ >>"$0"; while [ -e "$0" ]; do sleep 0.1; done'
setsid -f sh -c "$program" "$0"
sh -c "$program" "$0" &
while [ ! -e "$0.end" ] && [ -e "$0" ]; do sleep 0.1; done
'''
LOOK_FOR_JOB = 'for pid in $(cat "$0"); do [ ! -e /proc/$pid ] || echo "$pid runs"; done; echo alone'


class Locks:
    """A cluster whose bridge keeps its lease across restarts, with helpers to run `raftctl lock`."""

    def __init__(self, env, metrics=False, **options):
        self.cluster = Cluster(env, n_members=3, bridge={"metrics_listen": "{dir}/bridge.metrics"} if metrics else None, **options)
        self.metrics = f"{self.cluster.dir}/bridge.metrics"
        self.running = []
        self.scripts = []  # Each script has its own process group, so that the cleanup also kills the raftctl that it started.

    def __enter__(self):
        cluster = self.cluster
        cluster.bridge.command = ["env", f"STATE_DIRECTORY={cluster.dir}", *cluster.bridge.command]
        cluster.__enter__()
        self.client = cluster.connect()
        return self

    def __exit__(self, *error):
        for script in self.scripts:
            if script.poll() is None:
                os.killpg(script.pid, signal.SIGKILL)
            script.wait()
        for process in self.running:
            if process.poll() is None:
                process.kill()
            process.communicate()
        self.client.close()
        return self.cluster.__exit__(*error)

    def other_host(self, name="other"):
        """Starts another bridge, and returns the path of a raft.conf that points to it."""
        _, path = self.cluster.add_bridge(name)
        config = pathlib.Path(self.cluster.dir, f"{name}-host.conf")
        config.write_text(pathlib.Path(self.cluster.config).read_text(encoding="ascii").replace(self.cluster.socket, path), encoding="ascii")
        return config

    def start_stubborn(self, key, there, *options):
        """Runs STUBBORN_JOB under a lock. A second raftctl on the other host waits for the lock, and then checks if the job still runs.
        Returns (holder process, waiting process, file with the job's pids)."""
        pids = pathlib.Path(self.cluster.dir, f"{key}.pids")
        pids.touch()
        holder = self.start(*options, key, "--", "sh", "-c", STUBBORN_JOB, pids)
        wait_for(lambda: len(pids.read_text().split()) == 2, "the job to run")
        return holder, self.start(key, "--", "sh", "-c", LOOK_FOR_JOB, pids, config=there), pids

    def start(self, *arguments, config=None):
        command = self.cluster.raftctl_command("lock", *arguments, config=config)
        process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.running.append(process)
        return process

    def run(self, *arguments):
        process = self.start(*arguments)
        out, error = process.communicate(timeout=DEADLINE_S)
        return process.returncode, out, error

    def restart_bridge(self):
        self.client.close()
        self.cluster.bridge.stop()
        self.cluster.bridge.start()
        self.client = self.cluster.connect()

    def wait_held(self, key, value):
        wait_for(lambda: self.client.ask("get", key)[2:] == [value], f"{key!r} to be {value!r}")

    def wait_gone(self, key):
        wait_for(lambda: self.client.ask("get", key) == [b"NOT_FOUND"], f"{key!r} to be released")


@pytest.mark.quick
def test_a_command_runs_while_its_host_holds_the_key(env):
    """The command receives the lock's token, raftctl returns the command's exit status, and the key is deleted when raftctl ends."""
    with Locks(env) as locks:
        token = locks.client.ask("get", b"job")
        assert token == [b"NOT_FOUND"]
        code, out, error = locks.run("job", "--value", "me", "--", "sh", "-c", "echo $RAFT_LOCK_KEY $RAFT_LOCK_TOKEN $RAFT_LOCK_VALUE; exit 7")
        assert code == 7 and error == "" and out.split()[::2] == ["job", "me"] and int(out.split()[1]) > 0, (code, out, error)
        assert locks.client.ask("get", b"job") == [b"NOT_FOUND"]
        assert locks.run("job", "--", "sh", "-c", "yes | head -n 1") == (0, "y\n", ""), "the command has other signals than without raftctl"
        assert locks.run("job", "no-such-command")[0] == 127
        assert locks.run("job", "--", "sh", "-c", "kill -9 $$")[0] == 128 + 9
        words_ok(locks.client.ask("hold", b"job", b"another"))
        code, out, error = locks.run("job", "--wait", "0", "--", "echo", "ran")
        assert code == 75 and out == "" and "another" in error, (code, out, error)
        assert locks.run("job", "--wait", "500ms", "true")[0] == 75
        assert locks.run("job", "--wait", "soon", "true")[0] == 2
        result = locks.cluster.raftctl("lock", "job", "true", config="/nowhere/raft.conf")
        assert result.returncode == 2, f"a lock in the cluster of another configuration: {result}"
        waiting = locks.start("job", "--", "echo", "ran")
        words_ok(locks.client.ask("release", b"job"))
        assert waiting.communicate(timeout=DEADLINE_S) == ("ran\n", "") and waiting.returncode == 0


def test_quit_from_a_terminal_ends_the_whole_job(env):
    """SIGQUIT from the terminal ends the command. Processes of the job that ignore it are gone before another host gets the lock."""
    with Locks(env) as locks:
        pids = pathlib.Path(locks.cluster.dir, "pids")
        pids.touch()
        command = locks.cluster.raftctl_command("lock", "job", "--", "sh", "-c", STUBBORN_JOB, pids)
        holder = subprocess.Popen(["prlimit", "--core=0", "env", "--default-signal=QUIT", *command], start_new_session=True)
        locks.running.append(holder)
        wait_for(lambda: len(pids.read_text().split()) == 2, "the job to run")
        waiting = locks.start("job", "--", "sh", "-c", LOOK_FOR_JOB, pids, config=locks.other_host())
        os.killpg(holder.pid, signal.SIGQUIT)
        assert waiting.communicate(timeout=DEADLINE_S)[0] == "alone\n"


def test_without_a_command_the_key_is_held_until_a_signal(env):
    """Without a command, raftctl prints the token and holds the key until SIGTERM. The key survives a bridge restart, with a new token."""
    with Locks(env) as locks:
        process = locks.start("services/web", "--value", "10.0.0.1:80")
        assert process.stdout.readline().startswith("OK ")
        locks.wait_held(b"services/web", b"10.0.0.1:80")
        before = locks.client.ask("get", b"services/web")
        locks.restart_bridge()
        wait_for(lambda: int(locks.client.ask("get", b"services/web")[1]) > int(before[1]), "the key to be held again")
        _, token, value = locks.client.ask("get", b"services/web")
        assert value == b"10.0.0.1:80" and process.poll() is None
        assert process.stdout.readline() == f"OK {token.decode()}\n"
        process.send_signal(signal.SIGTERM)
        assert process.wait(DEADLINE_S) == 0
        locks.wait_gone(b"services/web")


def test_a_command_does_not_outlive_its_token(env):
    """A bridge restart terminates the command. The token stays valid until the command has ended, and then the lock is free at once."""
    with Locks(env) as locks:
        ready = pathlib.Path(locks.cluster.dir, "ready")
        write = " ".join(locks.cluster.raftctl_command("txn", "if", "$RAFT_LOCK_KEY", "$RAFT_LOCK_TOKEN", "put", "state", "saved"))
        process = locks.start("job", "--", "sh", "-c", f"exec >/dev/null 2>&1; trap '{write} && exit 0' TERM; : >{ready}; while :; do sleep 0.1; done")
        wait_for(ready.exists, "the command to run")
        locks.restart_bridge()
        _, error = process.communicate(timeout=DEADLINE_S)
        assert process.returncode == 4 and "token of job" in error, (process.returncode, error)
        assert locks.client.ask("get", b"state")[2:] == [b"saved"]
        words_ok(locks.client.ask("hold", b"job", b"another"))


def test_nobody_gets_the_key_while_a_command_ends(env):
    """After a bridge restart, a command that is slow to terminate keeps its lock for up to --timeout."""
    with Locks(env) as locks:
        ready, may_end = (pathlib.Path(locks.cluster.dir, name) for name in ("ready", "may-end"))
        wait = f"trap 'until [ -e {may_end} ]; do sleep 0.1; done; exit 3' TERM"
        process = locks.start("--timeout", "60000", "job", "--value", "me", "--", "sh", "-c", f"exec >/dev/null 2>&1; {wait}; : >{ready}; while :; do sleep 0.1; done")
        wait_for(ready.exists, "the command to run")
        before = int(locks.client.ask("get", b"job")[1])
        locks.restart_bridge()
        wait_for(lambda: int(locks.client.ask("get", b"job")[1]) > before, "the key to be held again")
        assert locks.client.ask("hold", b"job", b"another")[::2] == [b"HELD", b"me"]
        may_end.touch()
        assert process.wait(DEADLINE_S) == 3
        locks.wait_gone(b"job")


def test_a_command_goes_on_while_the_bridge_restarts(env):
    """With --keep-running, the command survives a bridge restart, as an upgrade under a lock requires. The lock gets a new token."""
    with Locks(env) as locks:
        ready, may_end = (pathlib.Path(locks.cluster.dir, name) for name in ("ready", "may-end"))
        wait = f": >{ready}; until [ -e {may_end} ]; do sleep 0.1; done; exit 3"
        process = locks.start("--keep-running", "job", "--value", "me", "--", "sh", "-c", f"exec >/dev/null 2>&1; {wait}")
        wait_for(ready.exists, "the command to run")
        before = int(locks.client.ask("get", b"job")[1])
        locks.restart_bridge()
        wait_for(lambda: int(locks.client.ask("get", b"job")[1]) > before, "the key to be held again")
        may_end.touch()
        assert process.communicate(timeout=DEADLINE_S) == ("", "") and process.returncode == 3
        locks.wait_gone(b"job")


COUNTS_INTERRUPTS = """
import os, signal
signal.signal(signal.SIGINT, lambda *_: os.write(1, b"interrupted "))
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
os.write(1, b"ready ")
while True:
    signal.pause()
"""


def test_a_terminal_interrupts_the_command_once(env):
    """Ctrl-C reaches the command only once, because many programs abort their cleanup on a second SIGINT. Other signals are forwarded."""
    with Locks(env) as locks:
        path = pathlib.Path(locks.cluster.dir, "said")
        terminal, end = pty.openpty()
        command = locks.cluster.raftctl_command("lock", "job", "--", sys.executable, "-c", COUNTS_INTERRUPTS)
        with open(path, "wb") as output:
            shell = ["setsid", "--ctty", "--wait", *command]
            process = subprocess.Popen(shell, stdin=end, stdout=output, stderr=subprocess.PIPE, text=True)
        locks.running.append(process)
        wait_for(lambda: path.read_text() == "ready ", "the command to run")
        os.write(terminal, b"\x03")
        wait_for(lambda: "interrupted" in path.read_text(), "the command to be interrupted")
        holder = int(locks.client.ask("get", b"job")[2].split(b":")[1])
        os.kill(holder, signal.SIGTERM)
        assert process.wait(DEADLINE_S) == 0
        assert path.read_text() == "ready interrupted "
        os.close(terminal)
        os.close(end)


PRINTS_SIGNALS = """
import signal
wanted = {signal.SIGUSR1, signal.SIGUSR2, signal.SIGQUIT, signal.SIGWINCH, signal.SIGHUP}
assert not signal.pthread_sigmask(signal.SIG_BLOCK, wanted)
print("ready", flush=True)
while True:
    print(signal.sigwait(wanted).name, flush=True)
"""


def start_in_container(locks, *arguments):
    """Runs `raftctl lock` as process 1 of a pid namespace, and returns the process of unshare, which is its parent."""
    container = unshare("--map-root-user", "--pid", "--fork", "--kill-child")
    process = subprocess.Popen([*container, *locks.cluster.raftctl_command("lock", *arguments)], stdout=subprocess.PIPE, text=True)
    locks.running.append(process)
    return process


def child_of(process):
    """Returns the pid of the only child, which must be known to run: polling for a child can miss one that exits by itself."""
    return int(pathlib.Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text(encoding="ascii"))


def wait_for_waiters(locks, number):
    wait_for(lambda: Metrics(locks.metrics).value("raftkv_bridge_holds", state="waiting") == number, f"{number} clients to wait for a key")


def expect_forwarding(locks, process, pid):
    assert process.stdout.readline() == "ready\n"
    held = locks.client.ask("get", b"job")
    for number in signal.SIGUSR1, signal.SIGUSR2, signal.SIGQUIT, signal.SIGWINCH, signal.SIGHUP:
        os.kill(pid, number)
        assert process.stdout.readline() == f"{number.name}\n"
    assert locks.client.ask("get", b"job") == held
    os.kill(pid, signal.SIGTERM)
    assert process.wait(DEADLINE_S) == 128 + signal.SIGTERM


def test_signals_reach_the_command(env):
    """raftctl forwards signals and keeps the lock. SIGUSR1 does not end a raftctl that still waits, nor reach its command later."""
    with Locks(env, metrics=True) as locks:
        words_ok(locks.client.ask("hold", b"job", b"another"))
        process = locks.start("job", "--", sys.executable, "-c", PRINTS_SIGNALS)
        wait_for_waiters(locks, 1)
        process.send_signal(signal.SIGUSR1)
        words_ok(locks.client.ask("release", b"job"))
        expect_forwarding(locks, process, process.pid)


def test_as_process_one_of_containers(env):
    """Containers with the same host name get different values. SIGTERM ends a process 1 that waits, and signals reach the command."""
    with Locks(env, metrics=True) as locks:
        values = [start_in_container(locks, "job", "--", "printenv", "RAFT_LOCK_VALUE").stdout.read() for _ in range(2)]
        assert values[0].split(":")[:2] == values[1].split(":")[:2] and values[0] != values[1], values
        wait_for(lambda: locks.client.ask("get", b"job")[0] != b"VALUE", "the key to be released")
        holder = start_in_container(locks, "job", "--", sys.executable, "-c", PRINTS_SIGNALS)
        wait_for(lambda: locks.client.ask("get", b"job")[0] == b"VALUE", "the key to be held")
        waiter = start_in_container(locks, "job", "--", "true")
        wait_for_waiters(locks, 1)
        os.kill(child_of(waiter), signal.SIGTERM)
        assert waiter.wait(DEADLINE_S) == 128 + signal.SIGTERM
        expect_forwarding(locks, holder, child_of(holder))


def test_a_command_does_not_outlive_raftctl(env):
    """When raftctl is killed, its command gets SIGTERM, and the key is released."""
    with Locks(env) as locks:
        ready, ended = (pathlib.Path(locks.cluster.dir, name) for name in ("ready", "ended"))
        process = locks.start("job", "--", "sh", "-c", f"exec >&- 2>&-; trap ': >{ended}; exit' TERM; : >{ready}; while :; do sleep 0.1; done")
        wait_for(ready.exists, "the command to run")
        process.kill()
        locks.wait_gone(b"job")
        wait_for(ended.exists, "the command to end")


# A fork() wrapper for LD_PRELOAD that blocks the child until its parent has died.
LATE_CHILD = """
#include <dlfcn.h>
#include <unistd.h>
pid_t fork(void)
{
	pid_t parent = getpid(), pid = ((pid_t (*)(void))dlsym(RTLD_NEXT, "fork"))();
	while (pid == 0 && getppid() == parent)
		usleep(1000);
	return pid;
}
"""


def test_no_command_begins_after_raftctl_was_killed(env):
    """If raftctl is killed between fork and exec, the command must not start, because the lock is already free."""
    with Locks(env) as locks:
        library, begun = f"{locks.cluster.dir}/late.so", pathlib.Path(locks.cluster.dir, "begun")
        subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-xc", "-", "-o", library], input=LATE_CHILD.encode(), check=True)
        command = ["env", f"LD_PRELOAD={library}", *locks.cluster.raftctl_command("lock", "job", "--", "touch", str(begun))]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            children = pathlib.Path(f"/proc/{process.pid}/task/{process.pid}/children")
            wait_for(lambda: children.read_text(encoding="ascii"), "the process for the command")
            process.kill()
            process.communicate(timeout=DEADLINE_S)  # This returns only when the forked child has also closed its output.
        assert not begun.exists()


@pytest.mark.faults
def test_a_command_is_ended_when_no_bridge_gives_the_key_back(env):
    """The command is terminated if the bridge restarts and reaches no quorum, because another host may soon get the lock."""
    with Locks(env, patient=False) as locks:
        ready = pathlib.Path(locks.cluster.dir, "ready")
        process = locks.start("job", "--value", "me", "--", "sh", "-c", f": >{ready}; exec sleep 600 >&- 2>&-")
        wait_for(ready.exists, "the command to run")
        locks.client.close()
        for k in locks.cluster.ids[1:]:
            locks.cluster.members[k].pause()
        locks.cluster.bridge.kill()
        locks.cluster.bridge.start()
        _, error = process.communicate(timeout=DEADLINE_S)
        assert process.returncode == 128 + 15 and "token of job" in error, (process.returncode, error)
        for k in locks.cluster.ids[1:]:
            locks.cluster.members[k].resume()


def test_a_command_is_ended_when_its_lock_is_lost(env):
    """When the lock is lost, the command gets SIGTERM, and then SIGKILL if it does not end."""
    with Locks(env) as locks:
        for trap, status in (("trap 'exit 3' TERM", 3), ("trap '' TERM", 128 + 9)):
            ready = pathlib.Path(locks.cluster.dir, f"ready-{status}")
            process = locks.start("--timeout", "1000", "job", "--value", "me", "--", "sh", "-c", f"{trap}; : >{ready}; while :; do sleep 0.1; done")
            wait_for(ready.exists, "the command to run")
            words_ok(locks.client.ask("txn equal job me delete job"))
            _, error = process.communicate(timeout=DEADLINE_S)
            assert process.returncode == status and "lost job" in error, (process.returncode, error)


def test_a_command_has_ended_before_another_host_gets_the_key(env):
    """If the bridge hangs and stops renewing its lease, the command ends before another host gets the lock, even if it ignores SIGTERM."""
    with Locks(env) as locks:
        cluster = locks.cluster
        config = locks.other_host()
        here, there = [], []
        for trap in ("exit 3", ""):
            key = f"job-{len(here)}"
            pid = pathlib.Path(cluster.dir, f"{key}.pid")
            here.append(locks.start(key, "--", "sh", "-c", f"exec >/dev/null 2>&1; trap '{trap}' TERM; echo $$ >{pid}; while [ -e {pid} ]; do sleep 0.1; done"))
            number = wait_for(lambda file=pid: file.exists() and file.read_text(), "the command to run").strip()
            looks = f"if [ -e /proc/{number} ]; then echo both; else echo one; fi"
            command = cluster.raftctl_command("lock", key, "--", "sh", "-c", looks, config=config)
            there.append(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        locks.running += there
        cluster.bridge.pause()
        for process in there:
            assert process.communicate(timeout=DEADLINE_S) == ("one\n", ""), "the commands of two hosts ran at the same time"
        for process, status in zip(here, (3, 128 + 9)):
            _, error = process.communicate(timeout=DEADLINE_S)
            assert process.returncode == status and "does not reply" in error, (process.returncode, error)


def test_no_command_begins_with_an_old_answer(env):
    """The command does not run if raftctl is granted the lock and loses it again, all while raftctl is paused by SIGSTOP."""
    with Locks(env, metrics=True) as locks:
        begun = pathlib.Path(locks.cluster.dir, "begun")
        words_ok(locks.client.ask("hold", b"job", b"another"))
        process = locks.start("job", "--value", "me", "--", "touch", begun)
        wait_for(lambda: Metrics(locks.metrics).value("raftkv_bridge_holds", state="waiting") == 1, "raftctl to wait for the key")
        process.send_signal(signal.SIGSTOP)
        words_ok(locks.client.ask("release", b"job"))
        locks.wait_held(b"job", b"me")
        words_ok(locks.client.ask("txn equal job me put job", b"taken away"))
        process.send_signal(signal.SIGCONT)
        assert process.wait(DEADLINE_S) == 4 and not begun.exists()


def expect_alone(successor):
    assert successor.communicate(timeout=DEADLINE_S)[0] == "alone\n", "the jobs of two hosts ran at the same time"


def test_the_whole_job_ends_before_the_key_is_released(env):
    """The command's leftover processes end before the lock is released.
    This holds when the command exits, and when either of raftctl's two processes is killed."""
    with Locks(env) as locks:
        there = locks.other_host()
        holder, successor, pids = locks.start_stubborn("ends", there, "--timeout", "500")
        pathlib.Path(f"{pids}.end").touch()
        expect_alone(successor)
        assert holder.wait(DEADLINE_S) == 0
        holder, successor, _ = locks.start_stubborn("keeper", there)
        os.kill(child_of(holder), signal.SIGKILL)
        expect_alone(successor)
        assert holder.wait(DEADLINE_S) == 128 + 9
        holder, successor, _ = locks.start_stubborn("killed", there, "--timeout", "1000", "--keep-running")
        token = locks.client.ask("get", b"killed")[1]
        locks.restart_bridge()
        wait_for(lambda: locks.client.ask("get", b"killed")[1] != token, "the key to be held again")
        wait_for(lambda: int(locks.client.ask("put", b"later", b"")[1]) > int(token) + 50, "raftctl to have the answer, too")
        holder.kill()
        expect_alone(successor)


def test_the_whole_job_ends_before_its_lease(env):
    """If the bridge hangs or is killed, a job that ignores SIGTERM ends before another host gets the lock, despite a long --timeout."""
    for harm in ("pause", "kill"):
        with Locks(env) as locks:
            there = locks.other_host()
            jobs = [locks.start_stubborn(f"job{len(more)}", there, "--timeout", "60000", *more) for more in ([], ["--keep-running"])]
            getattr(locks.cluster.bridge, harm)()
            for holder, successor, _ in jobs:
                expect_alone(successor)
                assert holder.wait(DEADLINE_S) == 128 + 15


class Night:
    """Simulates three hosts that each run the sample script `once-a-day`. A failed script is restarted, as its systemd unit would do."""

    def __init__(self, locks):
        self.locks, self.dir = locks, pathlib.Path(locks.cluster.dir)
        self.paths = []
        for number, config in enumerate((locks.cluster.config, locks.other_host("second"), locks.other_host("third"))):
            folder = self.dir / f"bin{number}"
            folder.mkdir()
            (folder / "raftctl").write_text(f'#!/bin/sh\nexec {" ".join(locks.cluster.raftctl_command(config=str(config)))} "$@"\n')
            (folder / "raftctl").chmod(0o755)
            self.paths.append(f"{folder}:{os.environ['PATH']}")

    def start(self, name, host):
        job = f'echo began >>{name}; until [ -e {name}.may-end ] || [ ! -e {name} ]; do sleep 0.1; done; echo ended >>{name}'
        again = f'until "$@" || [ ! -e {self.dir} ]; do sleep 0.1; done'
        command = ["sh", "-c", again, "sh", ONCE_A_DAY, name, "sh", "-c", job]
        environ = os.environ | {"PATH": self.paths[host]}
        self.locks.scripts.append(subprocess.Popen(command, cwd=self.dir, env=environ, stderr=subprocess.DEVNULL, start_new_session=True))
        return self.locks.scripts[-1]

    def runs(self, name, harm):
        """Calls harm() while the job runs on the first host, and returns the job's output. The third host starts after the job has
        finished."""
        hosts = [self.start(name, 0)]
        wait_for((self.dir / name).exists, "the job to begin")
        hosts.append(self.start(name, 1))
        harm()
        (self.dir / f"{name}.may-end").touch()
        assert [host.wait(DEADLINE_S) for host in hosts] == [0, 0]
        assert self.start(name, 2).wait(DEADLINE_S) == 0
        return (self.dir / name).read_text().split()


@pytest.mark.elections
def test_a_job_once_a_night(env):
    """The sample once-a-day completes its job exactly once, even if the leader dies, the bridge restarts or the quorum is lost."""
    with Locks(env) as locks:
        cluster, night = locks.cluster, Night(locks)

        def kill_leader():
            leader = cluster.wait_leader()
            cluster.members[leader].kill()
            cluster.wait_leader()
            cluster.members[leader].start()

        def lose_majority():
            holder = int(locks.client.ask("get", b"locks/outage")[2].split(b":")[1])
            for k in cluster.ids[1:]:
                cluster.members[k].pause()
            wait_for(lambda: not os.path.exists(f"/proc/{holder}"), "the job to be ended")
            for k in cluster.ids[1:]:
                cluster.members[k].resume()

        assert night.runs("election", kill_leader) == ["began", "ended"]
        assert night.runs("upgrade", locks.restart_bridge) == ["began", "ended"]
        assert night.runs("outage", lose_majority) == ["began", "began", "ended"]


def test_loss_that_arrives_with_a_reply(env, tmp_path):
    """raftctl notices the loss of its lock even if it has received that line together with an earlier one, so that poll reports nothing."""
    path = str(tmp_path / "kv.sock")
    with socket.socket(socket.AF_UNIX) as bridge:
        bridge.bind(path)
        bridge.listen()
        bridge.settimeout(DEADLINE_S)
        with subprocess.Popen([os.path.join(env.bin, "raftctl"), "--socket", path, "lock", "k"], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as lock:
            with bridge.accept()[0] as connection, connection.makefile("rb") as requests:
                assert requests.readline().startswith(b"hold ")
                connection.sendall(b"OK 5\nVALUE 5 holder\nERR lost the key was deleted\n")
                assert b"ERR lost the key was deleted" in lock.communicate(timeout=DEADLINE_S)[1]
