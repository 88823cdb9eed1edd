"""Runs the shell examples of the manual against a test cluster."""

import os
import pathlib
import shlex
import subprocess

from deadline import DEADLINE_S

SOCKET = "/run/raft/kv.sock"


def run_example(cluster, script, replacements=None, status=0):
    """Runs the script in the cluster's directory, checks its exit status, and returns standard output and standard error together.

    The script's raftctl and the bridge's socket are those of the cluster. `replacements` maps further text of the manual to that of the test."""
    for written, real in (replacements or {}).items():
        assert written in script, f"the example no longer contains {written}: {script}"
        script = script.replace(written, real)
    wrapper = pathlib.Path(cluster.dir, "example-bin/raftctl")
    wrapper.parent.mkdir(exist_ok=True)
    wrapper.write_text(f'#!/bin/sh\nexec {shlex.join(cluster.raftctl_command())} "$@"\n', encoding="utf-8")
    wrapper.chmod(0o755)
    result = subprocess.run(["sh", "-ec", script.replace(SOCKET, cluster.socket)], cwd=cluster.dir,
                            env=os.environ | {"PATH": f"{wrapper.parent}:{os.environ['PATH']}"}, stdin=subprocess.DEVNULL,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=DEADLINE_S, check=False)
    assert result.returncode == status, result
    return result.stdout
