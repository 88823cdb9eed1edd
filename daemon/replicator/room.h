/* A member whose disk is full, or does not make progress. */
#ifndef RAFT_KV_REPLICA_ROOM_H
#define RAFT_KV_REPLICA_ROOM_H

#include "daemon/replicator/replica_internal.h"

struct replica_room {
	uint64_t tick_held_us; /* no tick before: there would be no room for its write */
	bool full;	       /* as last reported */
	bool refused_entries;  /* since the disk is full; smaller ones may still fit */
	uint64_t tried;	       /* the voter that leadership was offered to last */
	uint64_t again_us;     /* no other voter is tried before */

	/* A proposal was refused because too much waits for the disk, and the disk has written nothing since. */
	bool refused;
	uint64_t refused_us;
	uint64_t written_bytes; /* to the log, by then */
};

/* False: the step may have to write more than there is room for. */
bool replica_has_room(struct replica *replica, const struct raft_event *event);
uint64_t replica_tick_deadline_us(const struct replica *replica);
int replica_tick(struct replica *replica) __attribute__((warn_unused_result));
int replica_tend_room(struct replica *replica) __attribute__((warn_unused_result));
/* The core refused a proposal because too much waits. If it waits for this member's disk, the disk should make progress soon. */
void replica_note_refusal(struct replica *replica);

#endif
