#include "common/service/outbox.h"

#include "common/base/thread.h"

#include <pthread.h>
#include <stdlib.h>

#define FLUSH_US 1000000u

static struct {
	pthread_mutex_t lock;
	pthread_cond_t filled, emptied;
	void (*deliver)(const struct outbox_line *line); /* NULL until the thread is started */
	unsigned first, count;				 /* The line at index `first` stays in the queue while it is being delivered. */
	struct outbox_line lines[OUTBOX_LINES];
} outbox = {.lock = PTHREAD_MUTEX_INITIALIZER, .filled = PTHREAD_COND_INITIALIZER, .emptied = PTHREAD_COND_INITIALIZER};

static void *deliver_lines(void *arg)
{
	(void)pthread_mutex_lock(&outbox.lock);
	for (;;) {
		while (outbox.count == 0)
			(void)pthread_cond_wait(&outbox.filled, &outbox.lock);
		const struct outbox_line *line = &outbox.lines[outbox.first];
		(void)pthread_mutex_unlock(&outbox.lock);
		outbox.deliver(line);
		(void)pthread_mutex_lock(&outbox.lock);
		outbox.count--;
		outbox.first =
			/* An empty queue restarts at slot 0, so that most slots are never touched and take no physical memory. */
			outbox.count == 0 ? 0 : (outbox.first + 1) % OUTBOX_LINES;
		if (outbox.count == 0)
			(void)pthread_cond_signal(&outbox.emptied);
	}
	return arg;
}

/* A forked child does not inherit the thread. The child's first log line starts a new thread. */
static void reset_after_fork(void)
{
	outbox.lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
	outbox.filled = outbox.emptied = (pthread_cond_t)PTHREAD_COND_INITIALIZER;
	outbox.deliver = NULL;
	outbox.first = outbox.count = 0;
}

static bool start(void (*deliver)(const struct outbox_line *line))
{
	pthread_t thread;
	outbox.deliver = deliver;
	if (thread_start(&thread, "raft-journal", deliver_lines, NULL) < 0) {
		outbox.deliver = NULL;
		return false;
	}
	(void)pthread_detach(thread);
	(void)pthread_atfork(NULL, NULL, reset_after_fork);
	(void)atexit(outbox_flush); /* If atexit fails, only the lines still queued at exit are lost. */
	return true;
}

/* The caller holds the lock. */
static void wait_until_empty(uint64_t timeout_us)
{
	struct timespec end;
	(void)clock_gettime(CLOCK_MONOTONIC, &end);
	uint64_t ns = (uint64_t)end.tv_nsec + timeout_us * 1000u;
	end.tv_sec += (time_t)(ns / 1000000000u);
	end.tv_nsec = (long)(ns % 1000000000u);
	while (outbox.count > 0 && pthread_cond_clockwait(&outbox.emptied, &outbox.lock, CLOCK_MONOTONIC, &end) == 0)
		continue;
}

bool outbox_add(const struct outbox_line *line, void (*deliver)(const struct outbox_line *line), uint64_t timeout_us)
{
	if (outbox.deliver == NULL && !start(deliver)) {
		deliver(line); /* Write the line directly, because a process that cannot create threads must still log its errors. */
		return true;
	}
	(void)pthread_mutex_lock(&outbox.lock);
	bool has_space = outbox.count < OUTBOX_LINES;
	if (has_space)
		outbox.lines[(outbox.first + outbox.count++) % OUTBOX_LINES] = *line;
	if (outbox.count == 1) {
		(void)pthread_cond_signal(&outbox.filled);
		wait_until_empty(timeout_us);
	}
	(void)pthread_mutex_unlock(&outbox.lock);
	return has_space;
}

bool outbox_is_empty(void)
{
	(void)pthread_mutex_lock(&outbox.lock);
	bool is_empty = outbox.count == 0;
	(void)pthread_mutex_unlock(&outbox.lock);
	return is_empty;
}

void outbox_flush(void)
{
	(void)pthread_mutex_lock(&outbox.lock);
	wait_until_empty(FLUSH_US);
	(void)pthread_mutex_unlock(&outbox.lock);
}
