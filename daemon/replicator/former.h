/* Members that come back with the data from before `raftctl recover`. */
#ifndef RAFT_KV_REPLICA_FORMER_H
#define RAFT_KV_REPLICA_FORMER_H

#include "daemon/replicator/replica_internal.h"

struct replica_former {
	/* Signs that the cluster was recovered without this member. */
	uint64_t first_us, last_us; /* 0: none */
	bool is_certain;

	uint64_t reported_us; /* when another member with such data was last reported */
	uint64_t refused;     /* the member whose message was refused last for such data */
	uint64_t refused_us;
};

/* A leader or candidate with the data from before this cluster was recovered sent the message: it counts for nothing. */
bool replica_refuse_former(struct replica *replica, const struct wire_message *wire);
/* A message of that member was refused lately for that reason. */
bool replica_refused_lately(const struct replica *replica, uint64_t id);
/* The answer of a member whose configuration does not name this one. True: one of the two has the data from before a recovery. */
bool replica_note_recovery(struct replica *replica, const struct wire_message *wire);
/* The core refused the entries of that leader. True: it leads a cluster that was recovered without this member. */
bool replica_note_recovered_leader(struct replica *replica, const struct raft_message *message);
/* This member has the data from before: it serves nobody. */
bool replica_is_former(const struct replica *replica);
/* This member learned that a moment ago. It announces no endpoint: the recovered cluster has one connection at a time for such members, and
 * others need it, too. */
bool replica_lets_others_ask(const struct replica *replica);
/* A member that only the configuration file has may have such data: tells it. */
void replica_tell_former(struct replica *replica, uint64_t id);

#endif
