/* Entries of the log that can no longer be read. */
#ifndef RAFT_KV_REPLICA_DAMAGE_H
#define RAFT_KV_REPLICA_DAMAGE_H

#include "daemon/replicator/replica_internal.h"

/* Entries that are applied need no log once a snapshot holds them. Both are 0 without damage. */
struct replica_damage {
	uint64_t at;	/* a snapshot of this entry or a later one is due at once: other members may need it */
	uint64_t until; /* … and one of this entry or a later one when this entry is applied */
};

/* storage_read failed for this entry. Either the log heals itself, or replica->failed says that the member must stop. */
void replica_on_unreadable(struct replica *replica, uint64_t index, int error);

#endif
