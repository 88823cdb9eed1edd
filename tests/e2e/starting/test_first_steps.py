"""Runs the README's lines of the library, and the commands with which Getting started looks into a cluster."""

import pathlib
import select
import subprocess

import manual
import pytest
from cluster import end_with_parent, free_ports
from deadline import DEADLINE_S
from shown_output import wait_shown

# This is the rest of a program around the README's function and statements.
PROGRAM = """
#include "daemon/replicator/replicator.h"
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
FUNCTION
static void failed(void *arg, uint64_t ticket, int why) { exit(1); }
static void readable(void *arg, uint64_t ticket) {}
static void say(void *arg, const struct replicator_event *event) {}
int main(int argc, char **argv)
{
    struct replicator_machine machine = {.size = sizeof machine, .dropped = failed, .readable = readable, .unreadable = failed, .log = say};
    struct replicator_address member = {.id = 1, .peer = argv[1]};
    struct replicator_config config = {.size = sizeof config, .cluster = "readme", .id = 1, .directory = argv[2], .members = &member, .n_members = 1};
    struct replicator *r;
    char error[REPLICATOR_MESSAGE_MAX];
    setvbuf(stdout, NULL, _IOLBF, 0);
    STATEMENTS
    puts(error);
    return 1;
}
"""


def test_the_library_lines_of_the_readme(env, tmp_path):
    """The README's lines compile without a warning, and `apply` gets the command that they submit."""
    function, statements = manual.block("README", "The library", "replicator_open").split("\n\n")
    source = PROGRAM.replace("FUNCTION", function).replace("STATEMENTS", statements)
    program, data = tmp_path / "program", tmp_path / "data"
    data.mkdir()
    subprocess.run(["cc", "-Wall", "-Werror", f"-I{manual.ROOT}", "-o", program, "-xc", "-", f"-L{env.bin}", "-l:libreplicator.so.0",
                    f"-Wl,-rpath,{env.bin}"], input=source, text=True, timeout=DEADLINE_S, check=True)
    command = [program, f"tcp://127.0.0.1:{free_ports(1)[0]}", data]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, preexec_fn=end_with_parent) as process:
        try:
            assert select.select([process.stdout], [], [], DEADLINE_S)[0] and process.stdout.readline() == "hello\n"
        finally:
            process.kill()


@pytest.mark.cluster(n_members=5)
def test_the_heartbeat_and_the_log(env, cluster, client, tmp_path):
    """With RAFT_CONFIG, `watch-cluster` and `log` print what Getting started shows."""
    (tmp_path / "build").mkdir()
    (tmp_path / "build/raftctl").symlink_to(f"{env.bin}/raftctl")
    (tmp_path / "build/run").symlink_to(pathlib.Path(cluster.config).parent)
    export, watch, log = manual.commands("getting-started", "See the heartbeat and the log")

    def output(command):
        return subprocess.run(["sh", "-c", f"{export}\n{command}"], cwd=tmp_path,
                              capture_output=True, text=True, timeout=DEADLINE_S, check=False).stdout

    assert client.ask('put greeting "hello world"')[0] == b"OK"
    wait_shown("getting-started-watch", lambda: output(watch))
    wait_shown("getting-started-log", lambda: output(log))
