"""Kills a command on a booted host at a chosen call of systemctl."""

import signal

FOLDER = "/run/interrupting"
SYSTEMCTL = f"""#!/bin/sh
echo "$*" >>{FOLDER}/calls
[ "$(wc -l <{FOLDER}/calls)" -lt "$LAST_CALL" ] && exec /usr/bin/systemctl "$@"
kill -s KILL "$COMMAND_PID"
exit 1
"""


def interrupt(host, command, call):
    """Runs the command, and ends it in place of its nth call of systemctl. Returns False if it has succeeded with fewer calls."""
    host.shell(f"rm -rf {FOLDER}; mkdir {FOLDER}; touch {FOLDER}/calls")
    host.path(f"{FOLDER}/systemctl").write_text(SYSTEMCTL, encoding="ascii")
    host.path(f"{FOLDER}/systemctl").chmod(0o755)
    result = host.run("sh", "-c", f"export PATH={FOLDER}:$PATH LAST_CALL={call} COMMAND_PID=$$; exec {command}", check=False)
    assert result.returncode in (0, -signal.SIGKILL), result
    return result.returncode != 0
