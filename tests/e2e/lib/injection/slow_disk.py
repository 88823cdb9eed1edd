"""Makes the syncs of a member take longer, by preloading tests/soak/slow_disk.c."""

import os

from cluster import Cluster, built


class SlowDisk:
    """`wrapper` is the command prefix for a program that uses this disk. The size of the file at `path` is the delay of its syncs."""

    def __init__(self, library, path):
        self.path = path
        # AddressSanitizer's runtime otherwise insists on being loaded first.
        sanitizer = f"ASAN_OPTIONS=verify_asan_link_order=0:{os.environ.get('ASAN_OPTIONS', '')}"
        self.wrapper = ["env", f"LD_PRELOAD={library}", f"SLOW_DISK={path}", sanitizer]
        self.set_sync_ms(0)

    def set_sync_ms(self, milliseconds):
        with open(self.path, "ab") as file:
            file.truncate(milliseconds)


class SlowDisks(Cluster):
    """Three members, each of which has a SlowDisk."""

    def __init__(self, env, **more):
        library = built(env.bin, "libslow-disk.so")
        super().__init__(env, n_members=3, **more)
        self.disks = {k: SlowDisk(library, f"{self.dir}/delay-{k}") for k in self.ids}
        for k, member in self.members.items():
            member.command[:0] = self.disks[k].wrapper

    def set_sync_ms(self, milliseconds, ids=None):
        for k in ids or self.ids:
            self.disks[k].set_sync_ms(milliseconds)
