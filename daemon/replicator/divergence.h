/* Comparing the states of the members. */
#ifndef RAFT_KV_REPLICA_DIVERGENCE_H
#define RAFT_KV_REPLICA_DIVERGENCE_H

#include "daemon/replicator/peers.h"
#include "daemon/replicator/replica_internal.h"

#define REPLICA_CHECKPOINTS 64u /* remembered: some heartbeats' worth of entries under the heaviest load */
struct replica_divergence {
	struct replica_checkpoint ring[REPLICA_CHECKPOINTS]; /* by number */
	uint64_t newest;

	/* The leader's question about an entry that is not applied yet. */
	uint64_t wanted; /* 0: none */
	uint64_t wanted_by, wanted_term;

	/* On the leader: the current round, or the last one. */
	bool open;
	uint64_t asked, asked_hash, asked_us, asked_term;
	uint64_t again_us;
	uint64_t reported; /* the entry whose differences were reported */
};

void replica_note_checkpoint(struct replica *replica); /* after each entry that was applied */
/* replica->failed may say that this member must stop. The same holds for replica_tend_divergence. */
void replica_on_checkpoint(struct replica *replica, const struct wire_message *wire);
void replica_tend_divergence(struct replica *replica);

#endif
