/* Tells the owner who leads. */
#ifndef RAFT_KV_REPLICA_LEADER_NEWS_H
#define RAFT_KV_REPLICA_LEADER_NEWS_H

#include "daemon/replicator/replica_internal.h"

struct replica_leader_news {
	struct replicator_member told; /* id 0: the owner knows of no leader */
};

/* At the end of a turn, if the machine has leader_changed. */
void replica_tell_leader_news(struct replica *replica);

#endif
