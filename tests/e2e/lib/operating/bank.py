"""Builds the library's sample bank, and runs its members."""

import os
import pathlib
import re
import subprocess

from cluster import Process, free_ports, wait_for
from deadline import DEADLINE_S
from environment import SLOW_ELECTIONS

ROOT = pathlib.Path(__file__).resolve().parents[4]
OPENING = 1000000
# This replacement in the source keeps requests from timing out, so that a stall cannot make an outcome unknown.
PATIENT = (r"int r = serve\(", "replicator_set_submit_timeout(replicator, 0); int r = serve(")
# No stall causes an election, which could undo a membership change that has begun.
SETTINGS = "\n".join(["segment_size = 4MiB", *(f"{name} = {value}" for name, value in SLOW_ELECTIONS.items())])


class Bank(Process):
    """One member. The replies to its input lines go to a file."""

    def __init__(self, site, k, command):
        super().__init__(f"bank {k}", command, f"{site.dir}/{k}.log", None)
        self.out, self.n_lines = pathlib.Path(f"{site.dir}/{k}.out"), 0
        with open(self.log_path, "wb") as log, open(self.out, "wb") as out:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=out, stderr=log, bufsize=0, cwd=site.dir, env=site.environ)
        site.banks.append(self)

    def has_logged(self, words):
        assert self.running(), pathlib.Path(self.log_path).read_text(encoding="utf-8")
        return words in pathlib.Path(self.log_path).read_text(encoding="utf-8")

    def wait_logged(self, words):
        wait_for(lambda: self.has_logged(words), f"{self.name} to log {words!r}")

    def send(self, line, times=1):
        self.process.stdin.write(f"{line}\n".encode() * times)
        self.n_lines += times

    def reply(self):
        """Returns the reply to the last line, or None if there is none yet."""
        assert self.running(), pathlib.Path(self.log_path).read_text(encoding="utf-8")
        found = re.search(rf"^{self.n_lines} (.*)\n", self.out.read_text(encoding="utf-8"), re.M)
        return found and found[1]

    def ask(self, line, times=1):
        self.send(line, times)
        return wait_for(self.reply, f"{self.name} to reply to {line}")

    def pay(self, times=1):
        """Moves 1 from account 0 to account 1, so many times."""
        assert self.ask("move 0 1 1", times).startswith(("ok", "applied"))

    def paid(self):
        return int(self.ask("balance 1").removeprefix("balance ")) - OPENING


class Site:
    """A directory with the bank's program, and the data of its members."""

    def __init__(self, env, directory):
        self.bin, self.dir, self.banks = pathlib.Path(env.bin).resolve(), directory, []
        self.peers = {k: f"tcp://127.0.0.1:{port}" for k, port in enumerate(free_ports(4), 1)}
        self.environ = os.environ | {"LD_LIBRARY_PATH": str(self.bin), "PATH": f"{self.bin}:{os.environ['PATH']}", "BANK_SETTINGS": SETTINGS}

    def compile(self, *replacements):
        source = (ROOT / "packaging/examples/bank/bank.c").read_text(encoding="utf-8")
        for pattern, replacement in (PATIENT, *replacements):
            source, n_replaced = re.subn(pattern, replacement, source)
            assert n_replaced > 0, pattern
        sanitizers = [f"-fsanitize={self.bin.name[4:].replace('-', ',')}"] if self.bin.name.startswith("san-") else []
        subprocess.run(["cc", *sanitizers, f"-I{ROOT}/daemon", "-o", self.dir / "bank", "-x", "c", "-", "-x", "none", self.bin / "libreplicator.so.0"],
                       input=source, text=True, check=True)

    def arguments(self, k, directory, listed):
        (self.dir / directory).mkdir(exist_ok=True)
        return [str(k), directory, *(f"{n}={self.peers[n]}" for n in listed)]

    def start(self, k, directory, listed):
        return Bank(self, k, ["./bank", *self.arguments(k, directory, listed)])

    def run(self, *command):
        return subprocess.run(command, cwd=self.dir, env=self.environ, capture_output=True, text=True, timeout=DEADLINE_S, check=False)

    def with_ports(self, text):
        """Replaces the manual's ports by those of this site."""
        return re.sub(r"tcp://127.0.0.1:740(\d)", lambda port: self.peers[int(port[1])], text)

    def start_script(self, k, script):
        """Runs shell commands of the manual, of which the last starts member k."""
        script = self.with_ports(script).replace("BANK_SETTINGS='", f"BANK_SETTINGS='{SETTINGS}\n").replace("./bank", "exec ./bank")
        return Bank(self, k, ["bash", "-ec", script])

    def start_cluster(self):
        """Starts three voters. Member 1 has the directory that the manual uses."""
        banks = [self.start(k, directory, (1, 2, 3)) for k, directory in enumerate(("data", "2", "3"), 1)]
        wait_for(lambda: all(bank.has_logged("became a voter") for bank in banks[1:]), "three voters")
        return banks

    def kill_all(self):
        for bank in self.banks:
            if bank.running():
                bank.kill()

    def files(self):
        return {path: path.is_file() and path.read_bytes() for path in self.dir.rglob("*")}
