/* What the engine counts, for metrics. */
#ifndef RAFT_KV_BRIDGE_ENGINE_STATS_H
#define RAFT_KV_BRIDGE_ENGINE_STATS_H

#include "bridge/engine/watch.h"

#include <stdint.h>

struct session_counters {
	uint64_t writes, reads, stale_reads; /* the numbers of submitted requests; a repeated read is counted each time */
	uint64_t frames;		     /* sent to members */
	uint64_t restarts;		     /* how often all unanswered writes were sent again */
	uint64_t unknown, failed;	     /* requests answered with "unknown", and with other errors */
	uint64_t sessions;		     /* the number of sessions registered */
};

/* The lengths of the session's queues, and their limits. */
struct session_queues {
	uint64_t writes_waiting, writes_waiting_max; /* queued writes that have no sequence number in the session yet */
	uint64_t writes_sent, writes_sent_max;	     /* writes that were sent, and are not yet known to be applied */
	uint64_t reads, reads_max;
	uint64_t waiting_bytes, waiting_bytes_max; /* the encoded size of the waiting writes */
	uint64_t sent_bytes, sent_bytes_max;
};

#define HOLDS_MAX 65536u /* the limit on the locks that all clients together hold or wait for */

struct holds_stats {
	uint64_t held, waiting; /* the numbers of clients that hold a lock, and that wait for a lock */
	uint64_t lost;		/* the number of locks that clients have lost since the bridge started */
	/* when the bridge submitted the last confirmed renewal of the lease for its clients' locks; 0: there is no lease */
	uint64_t renewed_ms;
};

struct engine_stats {
	struct session_counters counters;
	struct session_queues queues;
	struct holds_stats holds;
	struct watches_stats watches;
};

struct engine;
struct engine_stats engine_get_stats(const struct engine *engine);
size_t engine_kept_bytes(const struct engine *engine); /* Returns the sum of stream_kept_bytes() over all streams. */

#endif
