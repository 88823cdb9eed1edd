/* Lines for the journal. The owner of the member writes them. */
#ifndef RAFT_KV_REPLICA_JOURNAL_H
#define RAFT_KV_REPLICA_JOURNAL_H

#include "daemon/replicator/replica_internal.h"

/* level: as in syslog(3). event: the name that raft.catalog explains. */
void replica_log(const struct replica *replica, int level, const char *event, const char *format, ...)
	__attribute__((format(printf, 4, 5)));

/* What the line is about. 0: no entry, no member. */
struct replica_about {
	uint64_t index; /* of an entry or a snapshot */
	uint64_t peer;
};
void replica_log_about(const struct replica *replica, struct replica_about about, int level, const char *event,
		       const char *format, ...) __attribute__((format(printf, 5, 6)));

/* For a condition that is noticed again and again while it lasts: the owner writes one line now and then. */
void replica_log_lasting(const struct replica *replica, struct replica_about about, int level, const char *event,
			 const char *format, ...) __attribute__((format(printf, 5, 6)));

#endif
