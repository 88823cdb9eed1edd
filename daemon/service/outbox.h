/*
 * Log lines on their way out. A thread writes them, because a write blocks while nobody reads: a full pipe, a stopped terminal, a journal
 * that hangs. Lines that find the outbox full are dropped.
 *
 * One thread calls these functions. What this must not know: where lines go.
 */
#ifndef RAFT_KV_SERVICE_OUTBOX_H
#define RAFT_KV_SERVICE_OUTBOX_H

#include "daemon/service/service.h"

#include <time.h>

#define OUTBOX_LINES 64u
#define OUTBOX_MESSAGE_MAX 2048u

struct outbox_line {
	int level;
	struct timespec time;	      /* of the wall clock */
	struct service_fields fields; /* role is static */
	char event[96];		      /* empty: none */
	char message[OUTBOX_MESSAGE_MAX];
};

/* Queues the line for `deliver`, which is the same function in all calls. If no other line waits, the caller waits up to patience_us for the
 * delivery, so that a crash does not lose the lines before it. False: the line was dropped. */
bool outbox_add(const struct outbox_line *line, void (*deliver)(const struct outbox_line *line), uint64_t patience_us);
bool outbox_is_empty(void);
/* Waits until all lines are delivered, for a second at most. Called at exit, too. */
void outbox_flush(void);

#endif
