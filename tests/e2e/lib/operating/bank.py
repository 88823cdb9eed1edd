"""Runs the library's sample bank with the shell commands of the manual."""

import pathlib
import re
import subprocess

from cluster import Process, free_ports, wait_for

ROOT = pathlib.Path(__file__).resolve().parents[4]


class Bank(Process):
    """One member, which gets requests on its standard input."""

    def __init__(self, directory, k, script):
        super().__init__(f"bank {k}", ["bash", "-c", script.replace("./bank", "exec ./bank")], f"{directory}/{k}.log", None)
        self.replies_path, self.asked = pathlib.Path(directory, f"{k}.out"), 0
        with open(self.log_path, "ab") as log, self.replies_path.open("wb") as replies:
            self.log_start = log.tell()
            self.process = subprocess.Popen(self.command, cwd=directory, stdin=subprocess.PIPE, stdout=replies, stderr=log, bufsize=0,
                                            **self.popen_options)

    def ask(self, request):
        self.process.stdin.write(f"{request}\n".encode())
        self.asked += 1
        pattern = re.compile(rf"^{self.asked} (.*)\n", re.M)
        return wait_for(lambda: pattern.search(self.replies_path.read_text(encoding="ascii")), f"{self.name} to answer {request!r}")[1]

    def insist(self, request):
        """Repeats the request while it is refused, which has no effect."""
        return wait_for(lambda: not (reply := self.ask(request)).startswith("refused") and reply, f"{self.name} to take {request!r}")

    def wait_logged(self, text):
        wait_for(lambda: text in self.log_since_start(), f"{self.name} to log {text!r}")


class Banks:
    """Builds the bank in a directory, and ends all its members at the end of a `with` block."""

    def __init__(self, env, directory):
        build = pathlib.Path(env.bin).resolve()
        build = build.parent if build.name.startswith("san-") else build
        subprocess.run(["cc", f"-I{ROOT}/daemon", "-o", f"{directory}/bank", ROOT / "packaging/examples/bank/bank.c",
                        build / "libreplicator.so.0", f"-Wl,-rpath,{build}"], check=True)
        self.directory, self.ports, self.members = pathlib.Path(directory), free_ports(3), {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for member in self.members.values():
            if member.running():
                member.kill()

    def with_ports(self, text):
        """Replaces the manual's ports 7401 to 7403."""
        return re.sub(r":740([123])\b", lambda port: f":{self.ports[int(port[1]) - 1]}", text)

    def start(self, script):
        k = int(re.search(r"\./bank (\d)", script)[1])
        assert k not in self.members or not self.members[k].running()
        self.members[k] = Bank(self.directory, k, self.with_ports(script))
        return self.members[k]

    def add(self, request):
        """Sends the request `add` to whichever member leads."""
        running = [member for member in self.members.values() if member.running()]
        wait_for(lambda: any(member.ask(self.with_ports(request)).startswith("begun") for member in running), f"a leader to take {request!r}")
