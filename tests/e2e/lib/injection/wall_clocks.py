"""Gives each member of a cluster a wall clock that a test can set."""

import os
import pathlib
import subprocess
import tempfile

from cluster import Cluster

# An LD_PRELOAD library that adds the milliseconds in the file $WALL_CLOCK to CLOCK_REALTIME. Timers and other clocks are unaffected.
WALL_CLOCK = r"""
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *now)
{
    char text[32] = "";
    int r = (int)syscall(SYS_clock_gettime, clock, now);
    int fd = clock == CLOCK_REALTIME ? open(getenv("WALL_CLOCK"), O_RDONLY | O_CLOEXEC) : -1;
    if (fd >= 0 && read(fd, text, sizeof text - 1) > 0) {
        long long ns = now->tv_sec * 1000000000LL + now->tv_nsec + atoll(text) * 1000000;
        *now = (struct timespec){ns / 1000000000, ns % 1000000000};
    }
    if (fd >= 0)
        close(fd);
    return r;
}
"""


class WallClocks(Cluster):
    """A cluster whose members each have their own wall clock offset."""

    def __init__(self, env, offsets=(0, 0, 0), **more):
        super().__init__(env, len(offsets), **more)
        library = f"{self.dir}/wall_clock.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, "-x", "c", "-"], input=WALL_CLOCK.encode(), check=True)
        preload = ["env", f"LD_PRELOAD={library}", "ASAN_OPTIONS=verify_asan_link_order=0"]
        for k, member in self.members.items():
            member.command = [*preload, f"WALL_CLOCK={self.dir}/clocks/{k}", *member.command]
        self.set_clocks(*offsets)

    def set_clocks(self, *offsets):
        """Sets all clocks with one rename. A leader whose clock was set first would rightly take it for the only wrong one."""
        folder = tempfile.mkdtemp(prefix="clocks-", dir=self.dir)
        for k, offset in zip(self.ids, offsets, strict=True):
            pathlib.Path(folder, str(k)).write_text(str(round(offset * 1000)), encoding="ascii")
        os.symlink(folder, f"{self.dir}/clocks.new")
        os.rename(f"{self.dir}/clocks.new", f"{self.dir}/clocks")
