"""Runs the manual's commands on simulated hosts, and returns what an operator would see in a terminal."""

import re
import subprocess

import manual


def terminal(host, script, status=0, typed=""):
    """Runs a script in the host's /run, and returns standard output and standard error together. It must end with this status, unless that is None."""
    result = subprocess.run(host.inside("bash", "-ec", f"cd /run\n{script}"), input=typed, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                            encoding="utf-8", timeout=120, check=False)
    assert status in (None, result.returncode), f"{script}: exit status {result.returncode} instead of {status}\n{result.stdout}"
    return result.stdout


def terminal_without_the_wait(host, line):
    """Agrees to `restore` or `recover`, and returns the whole output, but spares the test their minute of waiting.

    As their message allows, the command is interrupted when the wait begins, and is repeated with --no-wait."""
    before = []
    with subprocess.Popen(host.inside("sh", "-c", f"exec {line} <<EOF\ny\nEOF"), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, encoding="utf-8") as command:
        for printed in command.stdout:
            before.append(printed)
            if "you can interrupt this and add --no-wait" in printed:
                command.terminate()
    repeated = terminal(host, manual.agreeing([line])).splitlines(keepends=True)
    n_repeated = next(k for k, printed in enumerate(repeated) if "[y/N]" in printed) + 1
    return "".join(before + repeated[n_repeated:])


def in_seconds(text):
    """Rewrites durations such as 1m05s in seconds, so that the output has the same form on a slow machine."""
    return re.sub(r"\b(\d+)m(\d\d)s\b", lambda span: f"{int(span[1]) * 60 + int(span[2])}s", text)
