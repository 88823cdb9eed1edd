/* Writes a history into an empty directory, as the data of a new cluster with one member. README.md says what changes on the way. */
#ifndef RAFT_KV_DAEMON_REPLICATOR_RECOVERY_REWRITE_H
#define RAFT_KV_DAEMON_REPLICATOR_RECOVERY_REWRITE_H

#include "daemon/replicator/recovery/history.h"

struct rewrite {
	/* The caller sets these fields. */
	const struct member_history *history;
	struct raft_config config; /* the first configuration of the new cluster */

	struct storage *storage;
	uint64_t index; /* the last entry that has been written; 0 until the snapshot is complete */
	uint64_t seq;
	int result; /* the first error: a STORAGE_E_ value or a negative errno */
};

/* Returns the term of all entries in the new log. */
uint64_t rewrite_term(const struct member_history *history);

/* Both functions return rewrite->result. Call rewrite_close also after an error. */
int rewrite_open(struct rewrite *rewrite, const char *directory, const struct storage_options *options) __attribute__((warn_unused_result));
/* This is a history_visit for a struct rewrite. After the last part, all files are durable. */
int rewrite_part(void *arg, const struct raft_entry *part) __attribute__((warn_unused_result));
void rewrite_close(struct rewrite *rewrite);

#endif
