/* The feature level: what all members understand. */
#ifndef RAFT_KV_REPLICA_LEVEL_H
#define RAFT_KV_REPLICA_LEVEL_H

#include "daemon/replicator/receive.h"
#include "daemon/replicator/replica_internal.h"

struct replica_levels {
	uint64_t look_us;	    /* when this member next asks others, or tells the leader; UINT64_MAX: no need */
	unsigned reported;	    /* the cluster's level, as the journal has it */
	unsigned heard;		    /* the cluster's level, from a member whose log is newer */
	uint64_t too_old_told_us;   /* when another member's old program was last reported */
	uint64_t too_new_told_us;   /* when entries of a newer level from a stranger were last reported */
	struct replica_claim newer; /* the cluster is at a level that this program does not support */
};

void replica_adopt_level(struct replica *replica, unsigned level);
/* The newest level to which this member lets the cluster rise. */
unsigned replica_agreed_level(const struct replica *replica);
/* False: the frame needs a newer program, and must not be looked at. replica->failed may say that the member must stop. */
bool replica_may_take(struct replica *replica, const struct wire_message *wire);
/* This program is too old for the cluster's level: the member must stop. 0: the level is unknown. */
void replica_fail_level(struct replica *replica, unsigned level);
/* False: that member would misread the log, or may. */
bool replica_may_send_log(struct replica *replica, uint64_t peer);
/* For a hello. False: its sender and this member cannot work together. */
bool replica_note_level(struct replica *replica, const struct wire_message *wire);
void replica_greet(struct replica *replica, struct replica_peer *peer);
/* The level that all members of the configuration agree to. RAFT_LEVEL_MIN if a member was not heard under the incarnation named there. */
unsigned replica_level_of_all(struct replica *replica, const struct raft_config *config);
/* The members have changed: the leader is told what this member knows, and may have to ask a new one. */
void replica_note_members(struct replica *replica);
int replica_tend_level(struct replica *replica) __attribute__((warn_unused_result));

#endif
