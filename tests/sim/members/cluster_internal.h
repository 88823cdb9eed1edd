/* Internal functions for simulated members, shared by cluster.c, membership.c and member_requests.c. */
#ifndef RAFT_KV_TESTS_SIM_MEMBERS_CLUSTER_INTERNAL_H
#define RAFT_KV_TESTS_SIM_MEMBERS_CLUSTER_INTERNAL_H

#include "tests/sim/sim.h"

/* Handles the result `r` of a call into the replica. Then runs the replica's pending work, as raftd's event loop would, unless the
 * member is slow. */
void sim_member_go_on(struct sim *sim, unsigned number, int r);

void sim_membership_update(struct sim *sim, unsigned number); /* call after each event loop iteration of the member */
/* Returns true if the member is a voter whose stored vote and log entries have not been lost. */
bool sim_member_is_whole(const struct sim *sim, unsigned number);
/* Calls replicator_propose with copies of the commands, which it marks as raftd does. */
int sim_member_propose(struct sim *sim, unsigned number, const struct replicator_command *commands, uint32_t n, uint64_t first_ticket);

#endif
