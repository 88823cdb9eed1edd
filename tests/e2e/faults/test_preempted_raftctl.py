"""Tests raftctl on a busy host, where time passes between any two of its steps."""

import subprocess

from operating.keyed_cluster import WithKeys

# This LD_PRELOAD library makes the main thread sleep whenever it reads a clock. The sleep outlasts the first backoff of the client engine.
PREEMPTION = """
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *time)
{
	if (gettid() == getpid())
		usleep(6000);
	return syscall(SYS_clock_gettime, clock, time);
}
"""


def test_a_backoff_that_ends_before_the_sleep_is_not_lost(env):
    """raftctl retries a rejected request although the backoff has ended before raftctl goes to sleep.

    The leader always rejects the first request for a new cluster key, because it must ask the other members first."""
    with WithKeys(env, n_members=2) as cluster:
        cluster.wait_voters(cluster.ids)
        library = f"{cluster.dir}/preemption.so"
        subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-xc", "-", "-o", library], input=PREEMPTION.encode(), check=True)
        command = ["env", f"LD_PRELOAD={library}", *cluster.raftctl_command("--timeout", 20000, "key", "new", "cluster")]
        result = subprocess.run(command, capture_output=True, timeout=120, check=False)
        assert result.returncode == 0, result
