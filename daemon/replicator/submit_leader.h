/* What a leader does for members that submit commands and reads. */
#ifndef RAFT_KV_REPLICA_SUBMIT_LEADER_H
#define RAFT_KV_REPLICA_SUBMIT_LEADER_H

#include "daemon/replicator/pending.h"
#include "daemon/replicator/replica_internal.h"

/* One more than there can be members: the run that makes room for a new one has ended. */
#define REPLICA_RUNS_MAX (RAFT_MEMBERS_MAX + 1u)

/* One start of one member, whose commands this leader has appended. */
struct replica_run {
	uint64_t run, member;
	uint64_t next;	     /* commands with lower numbers are not appended any more */
	uint64_t last_index; /* of its newest command; 0: the slot is free */
	uint64_t told_index; /* the member need not be told of commits up to here */
};

struct replica_submitters {
	uint64_t term; /* of the runs and the refusals */
	struct replica_run runs[REPLICA_RUNS_MAX];
	uint64_t refusals[REPLICA_RUNS_MAX]; /* by member id, modulo their number: never forgotten within a term */
	struct pending_queue askers; /* one for each submitted read in replica_requests.reads, in the same order */
	bool some_wait;		     /* a member waits to hear of a commit */
	uint32_t n_readers;
	uint64_t readers[RAFT_MEMBERS_MAX]; /* members that may lack the commit index of their read */
};

void replica_submitters_start(struct replica *replica);
void replica_submitters_fini(struct replica *replica);
/* The entries of a WIRE_SUBMIT are commands of one run, with consecutive numbers. */
bool replica_is_submission(const struct wire_message *wire);
/* A WIRE_SUBMIT, whose entries are in replica->entries, or a WIRE_READ_REQUEST; also this member's own. 0: it is taken, or was before.
 * Otherwise nothing was appended. */
int replica_serve_submission(struct replica *replica, const struct wire_message *wire)
	__attribute__((warn_unused_result));
/* Such a frame has arrived. Returns why this member must stop, or 0. */
int replica_on_submission(struct replica *replica, const struct wire_message *wire) __attribute__((warn_unused_result));
/* The oldest submitted read is confirmed, or has failed. */
void replica_reply_to_read(struct replica *replica, const struct pending_read *read);
/* Sends the commit index to members that wait for it. Otherwise they would learn it from the next heartbeat. */
int replica_tell_submitters(struct replica *replica) __attribute__((warn_unused_result));

#endif
