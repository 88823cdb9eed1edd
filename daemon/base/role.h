/*
 * Roles of a member in Raft, and their names. The numbers travel between programs (kv/protocol/facts.def): never change one.
 */
#ifndef RAFT_KV_ROLE_H
#define RAFT_KV_ROLE_H

#include <stdint.h>

/* RAFT_LEARNER is every member that may not campaign: learners, blank and removed members, and a member whose id stands in the
 * configuration under another incarnation. */
enum raft_role { RAFT_FOLLOWER, RAFT_PRE_CANDIDATE, RAFT_CANDIDATE, RAFT_LEADER, RAFT_LEARNER };
#define RAFT_ROLES 5u

static inline const char *raft_role_name(uint64_t role)
{
	static const char *const names[RAFT_ROLES] = {"follower", "pre-candidate", "candidate", "leader", "learner"};

	return role < RAFT_ROLES ? names[role] : "unknown";
}

#endif
