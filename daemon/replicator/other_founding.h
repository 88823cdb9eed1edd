/* Members that belong to another founding of this cluster. */
#ifndef RAFT_KV_REPLICA_OTHER_FOUNDING_H
#define RAFT_KV_REPLICA_OTHER_FOUNDING_H

#include "daemon/replicator/replica_internal.h"

struct replica_other_founding {
	uint64_t leader_incarnation; /* of the directory that the last leader's entries came from */

	uint64_t peer;		    /* the member that showed the last sign */
	uint64_t first_us, last_us; /* the first and the last sign; 0: none */
	bool is_certain;	    /* and reported */
	uint64_t told_us;	    /* when a leader was last told that its entries contradict the log here */
	uint64_t greeted_us;	    /* when members that only the file has were last sent a hello */
};

/* The core refused the message. True: it shows another founding. */
bool replica_note_contradiction(struct replica *replica, const struct raft_message *message);
void replica_note_leader_directory(struct replica *replica, const struct wire_message *wire); /* the core accepted it */
uint64_t replica_leader_directory(const struct replica *replica); /* incarnation; 0: there is no leader */
/* A member whose configuration does not name this one says which leader it follows. */
void replica_note_other_leader(struct replica *replica, const struct wire_message *wire);
bool replica_meets_other_founding(const struct replica *replica);
/* There is another founding, or a recovered cluster, and this member's founding has no majority: it takes neither writes nor reads. */
bool replica_yields_to_other_founding(const struct replica *replica);
void replica_tend_other_founding(struct replica *replica);

#endif
