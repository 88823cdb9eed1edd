/* How a cluster begins. */
#ifndef RAFT_KV_REPLICA_FOUNDING_H
#define RAFT_KV_REPLICA_FOUNDING_H

#include "daemon/replicator/replica_internal.h"

struct replica_founding {
	uint64_t number;	  /* in the hellos of the founder: a member that repeats it is blank now */
	uint64_t number_until_us; /* then the founder takes another one */
	uint64_t missing_told_us; /* when missing members were last reported; 0: this member has just begun to wait */
};

/* This directory never belonged to a cluster, and has promised nothing. */
bool replica_is_blank(const struct replica *replica);
bool replica_is_first_founder(const struct replica *replica);
void replica_number_hellos(struct replica *replica); /* before they are sent */
int replica_tend_founding(struct replica *replica) __attribute__((warn_unused_result));
/* A configured member that was not heard, while there is no cluster yet; 0: none. */
uint64_t replica_missing_founder(const struct replica *replica);

#endif
