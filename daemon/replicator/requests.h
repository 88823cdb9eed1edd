/* Proposals and reads of the owner, from the call to the answer. */
#ifndef RAFT_KV_REPLICA_REQUESTS_H
#define RAFT_KV_REPLICA_REQUESTS_H

#include "daemon/replicator/pending.h"
#include "daemon/replicator/replica_internal.h"

struct replica_requests {
	struct pending_queue runs;  /* struct pending_run */
	struct pending_queue reads; /* struct pending_read, with consecutive read ids */
	uint64_t next_read_id;
	uint64_t n_proposed;
	uint64_t n_leased_reads;
};

void replica_requests_start(struct replica *replica);
void replica_requests_fini(struct replica *replica);
/* 0: this member leads and takes commands now. Otherwise the result that refuses them. */
int replica_admit(struct replica *replica, struct raft_status *ret_status) __attribute__((warn_unused_result));
/* After replica_admit: appends commands that have their term and time, and their sizes in replica->sizes.
 * Results as replicator_propose. */
int replica_append_commands(struct replica *replica, const struct raft_status *status,
			    const struct raft_entry *entries, uint32_t n) __attribute__((warn_unused_result));
/* Has the core confirm the leadership for a read that a member has submitted. Results as replicator_read. */
int replica_confirm_submitted_read(struct replica *replica) __attribute__((warn_unused_result));
/* The ticket of the entry, if it was proposed here, else 0. Each ticket is taken once. */
uint64_t replica_take_ticket(struct replica *replica, uint64_t index, uint64_t term);
/* After a loss of leadership: tells the owner of its proposals that their outcome is unknown. */
void replica_drop_proposals(struct replica *replica);
/* Notes which reads the core has confirmed or given up. */
void replica_mark_reads(struct replica *replica, const struct raft_update *update);
/* Answers the reads that are confirmed and whose entries are applied. */
void replica_release_reads(struct replica *replica);

#endif
