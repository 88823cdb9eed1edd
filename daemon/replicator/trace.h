/* What the core reports about elections, leaders and the log, as lines in the journal. */
#ifndef RAFT_KV_REPLICA_TRACE_H
#define RAFT_KV_REPLICA_TRACE_H

#include "daemon/replicator/replica_internal.h"

struct replica_trace {
	uint64_t n_elections;
	uint64_t n_leader_changes;
	unsigned own_role;     /* enum replicator_member_role, as last reported */
	bool is_leader_missed; /* the loss of the last leader was reported */
};

void replica_trace_start(struct replica *replica);
void replica_trace(struct replica *replica, const struct raft_trace *trace);

#endif
