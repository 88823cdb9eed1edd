/*
 * Reads from a disk that may hang, and gives up after a time. Commands for a running cluster use this for every look at a data directory
 * that they can do without, because a disk that hangs is one of the reasons to run them.
 *
 * The read runs in a child process. A thread would not do: a process cannot end while one of its threads is in an uninterruptible sleep.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_BASE_DISK_READ_H
#define RAFT_KV_DAEMON_RAFTCTL_BASE_DISK_READ_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct disk_read {
	void *data;
	size_t size;
	pid_t pid; /* This is 0 if the read has already run in this process, and -1 if it was not begun. */
	int fd;
	uint64_t deadline_us;
};

/* Begins to run `read_disk` on a copy of the `size` bytes at `data`. The function can use no open descriptor, and must not print. Several
 * reads can be under way at once. The time `wait_ms` counts from now. */
struct disk_read disk_read_begin(void (*read_disk)(void *data), void *data, size_t size, uint64_t wait_ms);

/* Waits for the read, and copies its result to `data`. Returns false if it has not ended in time. The input
 * in `data` is still valid then, but the result is not. */
bool disk_read_finish(struct disk_read *job) __attribute__((warn_unused_result));

/* Begins a read and finishes it. */
bool disk_read_run(void (*read_disk)(void *data), void *data, size_t size, uint64_t wait_ms) __attribute__((warn_unused_result));

#endif
