"""Lists the settings that the text of a raft.conf names."""

import re
import subprocess
import tempfile

from deadline import DEADLINE_S


def ask(*command, **options):
    command = [str(word) for word in command]
    return subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False, **options)


def keys_of(env, section):
    """Returns the settings of a section, which raftd lists for an unknown one."""
    with tempfile.NamedTemporaryFile("w", suffix=".conf") as file:
        file.write(f"[{section}]\nno_such_key = 1\n")
        file.flush()
        said = ask(f"{env.bin}/raftd", "--check-config", "--config", file.name)
    line = next(line for line in (said.stdout + said.stderr).splitlines() if "no_such_key" in line)
    return set(re.findall(r"[a-z_]+", line.rpartition(" accepts ")[2]))
