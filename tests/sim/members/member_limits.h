/*
 * Gives the simulated members raftd's quotas, eviction and reserve (daemon/raftd/limits/write_limits.h) while sim.store_max is set. At
 * other times they have only the single limit of member_requests.c.
 */
#ifndef RAFT_KV_TESTS_SIM_MEMBERS_MEMBER_LIMITS_H
#define RAFT_KV_TESTS_SIM_MEMBERS_MEMBER_LIMITS_H

#include "tests/sim/sim.h"

/* Decides on the leading commands like count_admitted in member_requests.c. */
uint32_t sim_limits_admit(struct sim *sim, unsigned number, const struct replicator_command *commands, uint32_t n,
			  enum admission_verdict *ret_verdict);
/* Proposes the evictions that are due. Returns true if the member has had another event loop iteration for that. Otherwise *ret_wait_us is
 * the time until the next call is due, or UINT64_MAX. */
bool sim_limits_tick(struct sim *sim, unsigned number, uint64_t *ret_wait_us);
void sim_limits_evicted(struct sim *sim, unsigned number, const struct kv_reply *reply); /* `reply` is NULL for a dropped command. */
void sim_limits_free(struct sim_member *member);

#endif
