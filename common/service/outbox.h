/*
 * A queue of log lines that a background thread writes. Writing can block on a full pipe, a stopped terminal or a hanging journal. Lines
 * are dropped while the queue is full.
 *
 * Only one thread may call these functions. This code must not depend on where log lines go.
 */
#ifndef RAFT_KV_COMMON_SERVICE_OUTBOX_H
#define RAFT_KV_COMMON_SERVICE_OUTBOX_H

#include "common/service/service.h"

#include <time.h>

#define OUTBOX_LINES 64u
#define OUTBOX_MESSAGE_MAX 2048u

struct outbox_line {
	int level;
	struct timespec time;	      /* wall clock time */
	struct service_fields fields; /* fields.role must point to a static string. */
	char event[96];		      /* empty if the line has no event name */
	char message[OUTBOX_MESSAGE_MAX];
};

/*
 * Queues a log line, which a background thread passes to `deliver`. All calls must give the same `deliver`. If the queue was empty, waits
 * up to timeout_us for the delivery, so that a crash right after the call does not lose the line. Returns false if the line was dropped.
 */
bool outbox_add(const struct outbox_line *line, void (*deliver)(const struct outbox_line *line), uint64_t timeout_us);
bool outbox_is_empty(void);
/* Waits up to a second until all lines are delivered. This also runs at exit. */
void outbox_flush(void);

#endif
