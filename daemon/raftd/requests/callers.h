/*
 * Counts the clients that reach this member, and those among them that cannot reach the leader. The replicator uses the counts to transfer
 * leadership to a member that more clients reach.
 *
 * Bridges ask the leader for the membership every few seconds. A bridge that cannot connect to the leader asks all other members who leads,
 * at least once a second. All bridges ask at once during an election, so a query takes amortised constant time.
 */
#ifndef RAFT_KV_DAEMON_RAFTD_REQUESTS_CALLERS_H
#define RAFT_KV_DAEMON_RAFTD_REQUESTS_CALLERS_H

#include "daemon/raftd/limits/bridges.h"

#include <stdbool.h>
#include <sys/queue.h>

struct caller {
	LIST_ENTRY(caller) bucket_link;
	TAILQ_ENTRY(caller) link, asking_link;
	uint64_t connection;
	uint64_t last_us; /* the time of the client's last query of either kind */
	/* These are the times of the first and the last query in a series of queries for the leader. They are valid while is_asking is set.
	 */
	uint64_t asks_since_us, asked_us;
	bool is_asking, is_lost;
};

/* Zero-initialise this, and call callers_init. */
struct callers {
	unsigned n_present, n_lost;
	uint64_t leader;		      /* the member that led at the last query, or 0 */
	TAILQ_HEAD(, caller) present, asking; /* ordered by last_us and by asked_us, oldest first */
	LIST_HEAD(, caller) buckets[CLIENT_BUCKETS], unused;
	unsigned n_slots; /* The slots from this index on were never used, and take no resident memory. */
	struct caller slots[CLIENTS_MAX];
};

void callers_init(struct callers *callers);
/* Records a query for the leader or for the membership, and updates the counts. `leader` is the leader that this member knows, or 0. */
void callers_record(struct callers *callers, uint64_t connection, bool asks_leader, uint64_t leader, uint64_t now_us);

#endif
