/* Waits for a child process for a limited time. */
#ifndef RAFT_KV_COMMON_HOST_CHILD_H
#define RAFT_KV_COMMON_HOST_CHILD_H

#include <stdint.h>
#include <sys/types.h>

/* Returns the child's exit status, or -EINTR if a signal has ended it. At the deadline, it sends `stop_signal`, waits
 * for the child's end, and returns -ETIMEDOUT. If waiting fails, or if `pid` is the -1 of a failed fork, it returns a negative errno. */
int child_wait(pid_t pid, uint64_t deadline_us, int stop_signal);

#endif
