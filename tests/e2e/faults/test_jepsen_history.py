"""Tests the histories that `make history` exports for Jepsen and Porcupine, by checking them with raft-linearizability."""

import pathlib
import re
import subprocess
import sys
import pytest
import tempfile


SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "linearizability/jepsen-history"
EVENT = r"(\d+){0}:(invoke|ok|fail|info){1}:(read|write|cas){2}(nil|\d+|\[\d+ \d+\])"
# Maps each file suffix to the pattern of a line, and to the outcome that a failed cas stands for in that format.
FORMS = {".edn": (r"\{:process " + EVENT.format(", :type ", ", :f ", ", :value ") + r"\}", "failed"),
         ".log": (r"INFO  jepsen\.util - " + EVENT.format("\t", "\t", "\t"), "mismatch")}


def read_back(path):
    """Reads an exported history, and yields its events as input lines for raft-linearizability."""
    pattern, failed = FORMS[path.suffix]
    ended = set()
    for time, line in enumerate(path.read_text(encoding="ascii").splitlines()):
        process, kind, function, value = re.fullmatch(pattern, line).groups()
        assert process not in ended, f"{path}: a process goes on after an unknown outcome: {line}"
        if kind == "invoke":
            event = "call " + {"read": "get k", "write": f"put k {value}", "cas": f"cas k value {value.strip('[]')}"}[function]
        elif kind == "ok" and function == "read":
            event = "return not_found" if value == "nil" else f"return value {value}"
        else:
            event = "return " + {"ok": "ok", "fail": failed, "info": "unknown"}[kind]
        if kind == "info":
            ended.add(process)
        yield f"{time} {process} {event}\n"


@pytest.mark.expensive
@pytest.mark.long
def test_histories_for_jepsen_and_porcupine(env):
    """Every exported history is linearizable, in both file formats.
    The check fails when the result of the last read is replaced with the result of the first read."""

    def verdict(lines):
        file = pathlib.Path(folder, "history.txt")
        file.write_text("".join(lines), encoding="ascii")
        return subprocess.run([f"{env.bin}/raft-linearizability", file], capture_output=True, check=False).returncode

    with tempfile.TemporaryDirectory(prefix="raft-history-") as folder:
        subprocess.run([sys.executable, SCRIPT, "--bin", env.bin, folder], stdout=subprocess.DEVNULL, check=True)
        histories = {path.name: list(read_back(path)) for path in pathlib.Path(folder).iterdir()}
        assert len(histories) >= 10
        for name, lines in histories.items():
            assert verdict(lines) == 0, name
            first, *_, last = (k for k, line in enumerate(lines) if " return value " in line)
            lines[last] = " ".join([*lines[last].split()[:-1], lines[first].split()[-1]]) + "\n"
            assert verdict(lines) == 1, name
