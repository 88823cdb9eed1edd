"""A temporary folder with a host's raft.conf, in which raftctl makes key files."""

import contextlib
import pathlib
import re
import subprocess
import tempfile

from deadline import DEADLINE_S
from namespaces.offline import offline


class Folder:
    """A temporary directory that plays the role of /etc/raft, with raft.conf and the key files."""

    def __init__(self, env, path):
        self.env = env
        self.path = pathlib.Path(path)
        self.authorized = self.path / "authorized_keys"

    def run(self, *words, umask=-1):
        command = [f"{self.env.bin}/raftctl", "--config", f"{self.path}/raft.conf", "--timeout", "200", *words]
        return subprocess.run(offline(command), capture_output=True, text=True, timeout=DEADLINE_S, check=False, umask=umask)

    def expect(self, *words, **options):
        result = self.run(*words, **options)
        assert result.returncode == 0, result
        return result.stdout

    def lines(self, role):
        text = self.authorized.read_text(encoding="utf-8")
        return [line.split()[len(role.split()) :] for line in text.splitlines() if re.match(rf"{role}\s", line)]

    def files(self):
        return {str(path.relative_to(self.path)): path.stat().st_mode & 0o777 for path in self.path.rglob("*")}


@contextlib.contextmanager
def folder(env):
    with tempfile.TemporaryDirectory(prefix="raft-e2e-") as path:
        yield Folder(env, path)
