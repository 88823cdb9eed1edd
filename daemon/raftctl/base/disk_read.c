/* Runs a read in a child process, so that raftctl can give up on a disk that hangs. */
#include "daemon/raftctl/base/disk_read.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

/* A child in an uninterruptible sleep outlives SIGKILL. A command that runs for days must not pile up such children, so it begins no read
 * while this many are left. */
#define CHILDREN_MAX 64U

static pid_t children[CHILDREN_MAX]; /* A free slot is 0. */

/* Reaps the children that have ended. Returns a free slot, or NULL. */
static pid_t *find_free_slot(void)
{
	pid_t *slot = NULL;
	for (unsigned k = 0; k < CHILDREN_MAX; k++) {
		if (children[k] != 0 && waitpid(children[k], NULL, WNOHANG) != 0)
			children[k] = 0;
		if (children[k] == 0)
			slot = &children[k];
	}
	return slot;
}

/* The child keeps no descriptor but its pipe. Otherwise, whoever reads the output of raftctl would wait for the child to end. */
static _Noreturn void run_child(int fd, void (*read_disk)(void *data), void *data, size_t size)
{
	if (dup2(fd, STDIN_FILENO) < 0)
		_exit(1);
	closefrom(STDIN_FILENO + 1);
	read_disk(data);
	for (size_t at = 0; at < size;) {
		ssize_t n = write(STDIN_FILENO, (const char *)data + at, size - at);
		if (n < 0 && errno != EINTR)
			_exit(1);
		at += n > 0 ? (size_t)n : 0;
	}
	_exit(0);
}

/* Returns false if the host has no process or descriptor to spare. */
static bool start_child(struct disk_read *job, void (*read_disk)(void *data))
{
	int fds[2];
	if (pipe2(fds, O_CLOEXEC) < 0)
		return false;
	pid_t pid = fork();
	if (pid == 0)
		run_child(fds[1], read_disk, job->data, job->size);
	(void)close(fds[1]);
	if (pid < 0) {
		(void)close(fds[0]);
		return false;
	}
	job->pid = pid;
	job->fd = fds[0];
	return true;
}

struct disk_read disk_read_begin(void (*read_disk)(void *data), void *data, size_t size, uint64_t wait_ms)
{
	struct disk_read job = {.data = data, .size = size, .fd = -1};
	pid_t *slot = find_free_slot();
	if (slot == NULL)
		job.pid = -1;
	else if (start_child(&job, read_disk))
		*slot = job.pid;
	else
		read_disk(data); /* A read without a limit is better than blaming a disk that probably works. */
	job.deadline_us = clock_us(CLOCK_MONOTONIC) + wait_ms * 1000U;
	return job;
}

static bool receive_result(const struct disk_read *job)
{
	for (size_t at = 0; at < job->size;) {
		uint64_t now_us = clock_us(CLOCK_MONOTONIC);
		uint64_t left_ms = job->deadline_us > now_us ? (job->deadline_us - now_us) / 1000U + 1 : 0;
		int n_ready = poll(&(struct pollfd){.fd = job->fd, .events = POLLIN}, 1, (int)min_u64(left_ms, INT32_MAX));
		if (n_ready < 0 && errno == EINTR)
			continue;
		ssize_t n = n_ready > 0 ? read(job->fd, (char *)job->data + at, job->size - at) : 0;
		if (n <= 0)
			return false;
		at += (size_t)n;
	}
	return true;
}

bool disk_read_finish(struct disk_read *job)
{
	if (job->pid <= 0)
		return job->pid == 0;
	bool is_complete = receive_result(job);
	/* Only a child that still runs is killed, because the pid of one that was reaped may belong to another process by now. */
	if (!is_complete && waitpid(job->pid, NULL, WNOHANG) == 0)
		(void)kill(job->pid, SIGKILL);
	if (is_complete)
		(void)waitpid(job->pid, NULL, 0);
	(void)close(job->fd);
	return is_complete;
}

bool disk_read_run(void (*read_disk)(void *data), void *data, size_t size, uint64_t wait_ms)
{
	struct disk_read job = disk_read_begin(read_disk, data, size, wait_ms);
	return disk_read_finish(&job);
}
