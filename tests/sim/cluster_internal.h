/* What the files about the simulated members share: cluster.c, membership.c, member_requests.c. */
#ifndef RAFT_KV_SIM_CLUSTER_INTERNAL_H
#define RAFT_KV_SIM_CLUSTER_INTERNAL_H

#include "tests/sim/sim.h"

/* cluster.c: after a call of the replica that returned r. The work that the call has left is done at once, as the daemon's loop does. A slow
 * member has no time for it yet. */
void sim_member_go_on(struct sim *sim, unsigned number, int r);

/* membership.c */
void sim_membership_update(struct sim *sim, unsigned number); /* after each turn of the member */
/* It votes, and has all that it voted and wrote. */
bool sim_member_is_whole(const struct sim *sim, unsigned number);

#endif
